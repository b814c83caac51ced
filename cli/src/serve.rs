//! `loglane serve`: a broker for Kafka's clients on the data directory.

#![forbid(unsafe_code)]

use crate::Global;
use crate::dir_lock::{self, WaitPolicy};
use crate::failure::{Exit, Failure};
use crate::listener::SecurityArgs;
use crate::output::Output;
use crate::settings::pair;
use crate::stop;
use clap::Args;
use loglane_broker::{Environment, Error, Listener, LogLevels, Options, Properties, Server, Told};
use sd_notify::NotifyState;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tempfile::TempDir;

/// The program looks for a signal this often.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Run a broker for Kafka's clients. It acknowledges a record when the record is on disk. Without a directory it is a
/// broker for tests: its data is removed when it ends.
#[derive(Args)]
pub(crate) struct Serve {
    /// Kafka's server.properties. Arguments and --set override the file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Read settings from the KAFKA_* and KAFKA_CFG_* variables of Kafka's container images, and format an empty directory for CLUSTER_ID.
    /// Variables override the file
    #[arg(long)]
    from_env: bool,
    /// Run as the entry point of an image. With such variables, or a server.properties where those images have it, this is --from-env and
    /// --insecure, and --dir holds only if neither the settings nor a volume of Kafka's images say where the data is
    #[arg(long)]
    container: bool,
    /// One of Kafka's settings, e.g. num.partitions=6. Can be given more than once
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
    /// The address at which the broker listens [default: 127.0.0.1:9092, or the listeners of the settings]
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<String>,
    /// The address to which clients connect, if the broker listens at another one, e.g. logs.example.com:9092
    #[arg(long, value_name = "HOST:PORT", value_parser = advertised)]
    advertise: Option<Advertised>,
    #[command(flatten)]
    secured: SecurityArgs,
    /// Serve metrics for Prometheus and a web page, by default at 127.0.0.1:9644
    #[arg(long, value_name = "ADDRESS", value_parser = page, num_args = 0..=1, default_missing_value = "127.0.0.1:9644")]
    monitor: Option<SocketAddr>,
    /// Change nothing, and say whether this broker could take the place of the Java broker with these settings. That one may be running
    #[arg(long)]
    check: bool,
    /// Accept clients of other machines, though they need not log in
    #[arg(long)]
    insecure: bool,
    /// Let the defaults of topics, such as log.retention.bytes, also hold for the topics that have kept their records so far. This
    /// deletes records. Once is enough
    #[arg(long)]
    apply_defaults: bool,
}

/// Starts the broker as soon as no other process has the directory. The other process may be a broker at the same
/// address, so this one does not listen before.
fn start(options: &Options, global: &Global) -> Result<Server, Failure> {
    let wait_policy =
        WaitPolicy { longest: global.wait, tells: !global.quiet, ends_by_signal: true };
    dir_lock::retry(&options.dir, &wait_policy, || {
        if dir_lock::is_taken(&options.dir) {
            return Ok(None);
        }
        match Server::start(options.clone()) {
            Err(Error::Engine(loglane::Error::Locked { .. })) => Ok(None),
            Err(Error::Cluster { .. }) if let Some(signal) = stop::signal() => {
                Err(Failure::interrupted(signal, "while it joined the cluster"))
            }
            started => started.map(Some).map_err(failure),
        }
    })
}

/// Makes a panic in any thread end the process, with its reason on stderr. The work of that thread is half done, and
/// clients would wait for it for ever. The next start recovers the directory.
fn end_on_panic() {
    let told = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        told(panic);
        // If stderr is closed, nobody can read the line.
        let _ = writeln!(
            std::io::stderr(),
            "loglane: this is a fault in the program, please report it. The broker ends; what it has acknowledged is on disk"
        );
        // An ordinary exit would run code that may wait for the thread that has panicked.
        std::process::abort();
    }));
}

/// The address that the broker gives to its clients.
#[derive(Clone)]
enum Advertised {
    Address(String, u16),
    /// In the form of Kafka's `advertised.listeners`, with names: `PLAINTEXT://logs.example.com:9092`.
    Listeners(String),
}

fn advertised(text: &str) -> Result<Advertised, String> {
    let address = text.split_once("://").map_or(text, |(_, address)| address);
    let parts = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    let (host, port) = parts.ok_or("a host and a port are needed, e.g. localhost:9092")?;
    let port = port.parse().map_err(|_| format!("{port:?} is no port: 1 to 65535"))?;
    Ok(match text.contains("://") {
        true => Advertised::Listeners(text.to_owned()),
        false => Advertised::Address(host.trim_matches(['[', ']']).to_owned(), port),
    })
}

/// Reads the address of the web page, which may have the form of a URL.
fn page(text: &str) -> Result<SocketAddr, String> {
    let address = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
    let (host, port) = address.rsplit_once(':').unwrap_or(("", address));
    let address = match host {
        "" | "localhost" => format!("127.0.0.1:{port}"),
        _ => address.to_owned(),
    };
    address.parse().map_err(|_| "an address and a port are needed, e.g. 127.0.0.1:9644".to_owned())
}

impl Serve {
    pub(crate) fn run(
        self,
        global: &Global,
        out: &mut Output,
        log_levels: Option<Arc<dyn LogLevels>>,
    ) -> Result<Exit, Failure> {
        end_on_panic();
        let (mut options, told) = self.options(global)?;
        if self.check {
            return report(&options, &told, out);
        }
        if !told.without_effect.is_empty() {
            tracing::info!(
                "these settings have no effect here: {}",
                told.without_effect.join(", ")
            );
        }
        if !told.unknown.is_empty() {
            tracing::warn!(settings = ?told.unknown, "Kafka has no such settings, and they do nothing");
        }
        let has_hung_up = stop::listen_as_service()?;
        let for_tests = directory_for_tests(&mut options)?;
        options.log_levels = log_levels;
        options.gives_up = Some(stop::flag());
        let dir = options.dir.clone();
        let server = start(&options, global)?;
        if !global.quiet {
            let all = server.listeners().into_iter();
            let all = all.map(|(address, protocol)| format!("{address} ({protocol})"));
            let all = all.collect::<Vec<String>>().join(", ");
            let until = if for_tests.is_some() { " until it ends (--dir keeps it)" } else { "" };
            writeln!(out, "listening on {all}, data in {}{until}", dir.display())?;
            if let Some(address) = server.monitor_address() {
                writeln!(out, "metrics and a page on http://{address}/")?;
            }
            out.flush()?;
        }
        notify_systemd(&NotifyState::Ready);
        while !stop::requested() && server.is_running() {
            if has_hung_up.swap(false, Ordering::Relaxed) {
                tracing::info!("SIGHUP: reloading certificates");
                server.reload_certificates();
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let was_asked = stop::requested();
        notify_systemd(&NotifyState::Stopping);
        server.stop().map_err(failure)?;
        if was_asked {
            return Ok(Exit::Done);
        }
        Err(Failure::new("the broker stopped by itself", "the lines above say why"))
    }

    /// Reads the file, then the variables, then `--set`, then the other arguments. A later value overrides an earlier one.
    fn options(&self, global: &Global) -> Result<(Options, Told), Failure> {
        let mut properties = Properties::default();
        let variables = std::env::vars_os().map(|(name, value)| {
            (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())
        });
        let environment: Environment = variables.collect();
        let named = environment.names_of_settings();
        let mounted = self.container.then(Environment::mounted_file).flatten();
        let replaces_image = self.container && (!named.is_empty() || mounted.is_some());
        let is_insecure = self.insecure || replaces_image;
        if let Some(path) = self.config.as_ref().or(mounted.as_ref()) {
            let file = std::fs::read(path).map_err(|error| {
                let what = format!("cannot read {}: {error}", path.display());
                Failure::usage(what, "name Kafka's server.properties with --config")
            })?;
            let read = properties.read(&file);
            read.map_err(|error| wrong(&format!("{}: {error}", path.display())))?;
        }
        if self.from_env || replaces_image {
            let read = properties.read_environment(&environment);
            read.map_err(|error| wrong(&format!("KAFKA_* variables: {error}")))?;
        } else if !named.is_empty() {
            tracing::warn!("these variables are not read without --from-env: {}", named.join(", "));
        }
        properties.java_options(&std::env::var("KAFKA_OPTS").unwrap_or_default());
        for (name, value) in &self.set {
            properties.set(name, value).map_err(|error| wrong(&format!("--set: {error}")))?;
        }
        if let Some(address) = &self.listen {
            // This also replaces the addresses of the file that clients would learn.
            properties.listen(address).map_err(|error| wrong(&error.to_string()))?;
        }
        if let Some(Advertised::Listeners(told)) = &self.advertise {
            let set = properties.set("advertised.listeners", told);
            set.map_err(|error| wrong(&error.to_string()))?;
        }
        let mut options = Options::new("");
        let told = properties.apply(&mut options).map_err(|error| wrong(&error.to_string()))?;
        self.secured.set(&mut options.security);
        for listener in &mut options.more_listeners {
            listener.sasl |= self.secured.sasl();
            listener.tls |= self.secured.tls();
        }
        if let Some(Advertised::Address(host, port)) = &self.advertise {
            options.advertised = Some((host.clone(), *port));
        }
        if !is_insecure {
            stay_here(&mut options, &told.without_host);
        }
        options.monitor = self.monitor;
        options.applies_defaults = self.apply_defaults;
        if self.from_env || replaces_image {
            options.formats_for = Some(environment.cluster_id().to_owned());
        }
        let stated = Some(options.dir.clone()).filter(|dir| !dir.as_os_str().is_empty());
        let of_image = replaces_image.then(|| stated.or_else(Environment::mounted_dir)).flatten();
        if let Some(dir) = of_image.or_else(|| global.dir.clone()) {
            options.dir = dir;
        }
        check(&options, &told.without_host, is_insecure)?;
        Ok((options, told))
    }
}

/// Prints what `--check` finds.
fn report(options: &Options, told: &Told, out: &mut Output) -> Result<Exit, Failure> {
    let mut differences = loglane_broker::check(options).map_err(failure)?;
    for (names, what) in [
        (&told.without_effect, "these settings have no effect"),
        (&told.unknown, "Kafka does not have these settings either"),
    ] {
        if !names.is_empty() {
            differences.push(format!("{what}: {}", names.join(", ")));
        }
    }
    let id = options.node_id;
    out.item(
        || {
            let lines: String = differences.iter().map(|line| format!("\n- {line}")).collect();
            format!(
                "Loglane can take the place of broker {id}.{}{lines}",
                if lines.is_empty() { "" } else { " What differs:" }
            )
        },
        || serde_json::json!({ "node_id": id, "differences": differences }),
    )?;
    Ok(Exit::Done)
}

/// If the user has named no directory, makes one that is removed when the process ends.
fn directory_for_tests(options: &mut Options) -> Result<Option<TempDir>, Failure> {
    if !options.dir.as_os_str().is_empty() {
        return Ok(None);
    }
    let made = tempfile::Builder::new().prefix("loglane-serve-").tempdir().map_err(|error| {
        let what =
            format!("cannot make a directory in {}: {error}", std::env::temp_dir().display());
        Failure::new(what, "name one with --dir DIR")
    })?;
    options.dir = made.path().to_owned();
    Ok(Some(made))
}

/// Binds listeners without a host to this machine only, if their clients need not log in. A member of a cluster that advertises another
/// address would lead partitions where nobody reaches it, so its listener is left for [`check`] to refuse.
fn stay_here(options: &mut Options, without_host: &[SocketAddr]) {
    let is_reached_here = |(host, port): &(String, u16)| {
        let mut found = (host.as_str(), *port).to_socket_addrs().into_iter().flatten();
        found.any(|address| address.ip() == Ipv4Addr::LOCALHOST)
    };
    let is_member = options.joins_cluster();
    let open = options.open_listeners().into_iter();
    let open = open
        .filter(|listener| !is_member || listener.advertised.as_ref().is_none_or(is_reached_here));
    let open = open.filter(|listener| without_host.contains(&listener.listen));
    let open: Vec<SocketAddr> = open.map(|listener| listener.listen).collect();
    let further = options.more_listeners.iter_mut().map(|listener| &mut listener.listen);
    for listen in std::iter::once(&mut options.listen).chain(further) {
        if open.contains(listen) {
            listen.set_ip(Ipv4Addr::LOCALHOST.into());
            tracing::info!(
                address = %listen,
                "this listener names no host and its clients need no password, so this machine alone is served; --insecure serves others"
            );
        }
    }
}

/// Refuses an address that other machines can reach if clients need not log in there: anybody could read and delete all
/// records.
fn check(options: &Options, without_host: &[SocketAddr], is_insecure: bool) -> Result<(), Failure> {
    let is_far = |listener: &Listener| !listener.listen.ip().is_loopback() && !is_insecure;
    if let Some(listener) = options.open_listeners().into_iter().find(is_far) {
        return Err(Failure::usage(
            format!(
                "{} can be reached from other machines, and clients need no password",
                listener.listen
            ),
            "let them log in with --sasl, listen on 127.0.0.1, or say --insecure if only people whom you trust reach it",
        ));
    }
    for listener in options.listeners() {
        let ip = listener.listen.ip();
        if ip.is_unspecified()
            && listener.advertised.is_none()
            && !without_host.contains(&listener.listen)
        {
            return Err(Failure::usage(
                format!("clients cannot connect to {ip}"),
                "name the host that they reach with --advertise HOST:PORT, or in advertised.listeners",
            ));
        }
    }
    if let Some(monitor) =
        options.monitor.filter(|address| !address.ip().is_loopback() && !is_insecure)
    {
        return Err(Failure::usage(
            format!(
                "{monitor} can be reached from other machines, and the page with the records asks for no password"
            ),
            "let it listen on 127.0.0.1, or say --insecure if only people whom you trust reach it",
        ));
    }
    Ok(())
}

/// Tells systemd the state of the service. Without systemd this does nothing.
fn notify_systemd(state: &NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(std::slice::from_ref(state)) {
        tracing::warn!(%error, "cannot tell systemd: {state}");
    }
}

fn wrong(what: &str) -> Failure {
    Failure::usage(what, "docs/SERVE.md says which of Kafka's settings there are")
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Engine(error) => error.into(),
        Error::Tls(reason) => Failure::new(
            reason,
            "name the files with --tls-cert and --tls-key, or in the settings; docs/SERVE.md#certificates says which formats are read",
        ),
        Error::Setting(why) => wrong(&why),
        Error::Cluster { why, help } => Failure::new(why, help),
        Error::Listen { .. } => Failure::new(
            error.to_string(),
            "stop what listens there, or choose another address with --listen or --monitor",
        ),
        Error::Fault(_) => {
            let next = "the lines above say more; what it has acknowledged is on disk";
            Failure::new(error.to_string(), next)
        }
        other => Failure::new(other.to_string(), "look at the limits of the process"),
    }
}

#[cfg(test)]
mod tests {
    use crate::{Cli, Command, Output};
    use clap::Parser;
    use std::os::unix::process::ExitStatusExt;
    use std::time::{Duration, Instant};

    const CHILD: &str = "LOGLANE_TEST_PANIC";

    #[test]
    fn a_panic_in_any_thread_ends_the_process_with_its_reason() {
        if let Some(dir) = std::env::var_os(CHILD) {
            return serve_and_panic(dir.to_str().unwrap());
        }
        let dir = tempfile::tempdir().unwrap();
        let test = "serve::tests::a_panic_in_any_thread_ends_the_process_with_its_reason";
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        let ended = child.args(["--exact", test, "--nocapture"]).env(CHILD, dir.path()).output();
        let ended = ended.unwrap();
        let said = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.signal(), Some(rustix::process::Signal::ABORT.as_raw()), "{said}");
        assert!(said.contains("planned") && said.contains("loglane: "), "{said}");
    }

    /// Runs in a process of its own. Threads panic until `serve` has begun and one of them ends the process.
    fn serve_and_panic(dir: &str) {
        let dir = dir.to_owned();
        std::thread::spawn(move || {
            let cli =
                Cli::parse_from(["loglane", "--dir", &dir, "serve", "--listen", "127.0.0.1:0"]);
            let Command::Serve(serve) = cli.command else { return };
            let _ = serve.run(&cli.global, &mut Output::new(false), None);
        });
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(60) {
            let _ = std::thread::spawn(|| panic!("planned")).join();
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
