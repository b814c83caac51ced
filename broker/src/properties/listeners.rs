//! Where the broker listens, and where clients connect to: the settings that say it together (Kafka: `SocketServerConfigs`).

#![forbid(unsafe_code)]

use super::Given;
use crate::listener::host_name;
use crate::{Listener, Options};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;

/// The settings that are read here.
pub(super) const NAMES: [&str; 8] = [
    "advertised.listeners",
    "controller.listener.names",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
];

/// One entry, such as `PLAINTEXT://localhost:9092`.
struct Entry<'a> {
    name: &'a str,
    host: &'a str,
    port: u16,
}

/// What is known of the listeners of clients.
pub(super) struct Listeners {
    /// In the order of [`Options::listeners`]. Empty if none are given: there is one then.
    names: Vec<String>,
    /// Those that the settings know besides, such as those of controllers.
    others: Vec<String>,
    /// Those that name no host: they are to listen on all addresses of the machine.
    pub(super) without_host: Vec<SocketAddr>,
}

impl Listeners {
    /// The names of the listeners of clients, in small letters.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.names.iter().map(String::as_str)
    }

    /// The place of a listener. `None` for one of controllers, or that is not listened on.
    ///
    /// # Errors
    /// If the name differs from that of a listener by a slip of the pen: what is set for it must not get lost.
    pub(super) fn find(&self, name: &str) -> Result<Option<usize>, String> {
        if self.names.is_empty() {
            return Ok(Some(0));
        }
        let name = name.to_ascii_lowercase();
        let found = self.names.iter().position(|known| *known == name);
        if found.is_some() || self.others.contains(&name) {
            return Ok(found);
        }
        match self.names.iter().find(|known| strsim::osa_distance(known, &name) == 1) {
            Some(meant) => Err(format!(
                "listener.name.{name}: listeners has no {name:?}; the nearest is {meant:?}"
            )),
            None => Ok(None),
        }
    }
}

/// `listeners` for an address as people type it: `localhost:9092`, `9092`, or `SSL://:9092`. One without a name has that of the first
/// listener so far.
pub(super) fn typed(given: &Given, address: &str) -> Result<String, String> {
    if address.contains("://") {
        return Ok(address.to_owned());
    }
    let first = of_clients(given, "listeners")?;
    let name = first.first().map_or("PLAINTEXT", |listener| listener.name);
    let sign = if address.contains(':') { "" } else { ":" };
    Ok(format!("{name}://{sign}{address}"))
}

/// Puts them into the options.
pub(super) fn apply(given: &Given, options: &mut Options) -> Result<Listeners, String> {
    if let Some(dir) = dirs(given).next() {
        options.dir = dir;
    }
    options.metadata_dir = given.get("metadata.log.dir").map(|dir| dir.trim().into());
    let advertised = of_clients(given, "advertised.listeners")?;
    if advertised.iter().any(|told| told.host == "0.0.0.0") {
        let why = "advertised.listeners: clients cannot connect to 0.0.0.0; name a host";
        return Err(why.into());
    }
    let entries = of_clients(given, "listeners")?;
    let is_listener = |told: &&Entry<'_>| {
        entries.len() < 2 || entries.iter().any(|entry| entry.name.eq_ignore_ascii_case(told.name))
    };
    if let Some(told) = advertised.iter().find(|told| !is_listener(told)) {
        return Err(format!("advertised.listeners: listeners has no {:?}", told.name));
    }
    let (mut all, mut without_host) = (Vec::new(), Vec::new());
    for entry in &entries {
        // Clients of a listener are told its own address. If there is one listener, it need not have the same name there.
        let same = advertised.iter().find(|told| told.name.eq_ignore_ascii_case(entry.name));
        let told = same.or(advertised.first().filter(|_| entries.len() == 1));
        let told = told.filter(|told| !told.host.is_empty() || told.port != entry.port);
        let (sasl, tls) = protocol(given, entry.name).map_err(|why| format!("listeners: {why}"))?;
        let listen = entry.address()?;
        if entry.host.is_empty() {
            without_host.push(listen);
        }
        let advertised = told.map(|told| match told.host {
            "" => (host_name(), told.port),
            host => (host.to_owned(), told.port),
        });
        all.push(Listener { listen, advertised, sasl, tls });
    }
    let mut all = all.into_iter();
    if let Some(first) = all.next() {
        (options.listen, options.advertised) = (first.listen, first.advertised);
        (options.security.sasl, options.security.tls) = (first.sasl, first.tls);
        options.more_listeners = all.collect();
    } else if let Some(told) = advertised.first().filter(|told| !told.host.is_empty()) {
        options.advertised = Some((told.host.to_owned(), told.port));
    }
    options.listener_names = entries.iter().map(|entry| entry.name.to_ascii_uppercase()).collect();
    let names = entries.iter().map(|entry| entry.name.to_ascii_lowercase()).collect();
    let map = list(given.get("listener.security.protocol.map").map_or("", String::as_str));
    let others = map.filter_map(|pair| Some(pair.split_once(':')?.0.to_ascii_lowercase()));
    Ok(Listeners { names, others: others.collect(), without_host })
}

/// The data directories. `log.dirs` goes before `log.dir`.
pub(super) fn dirs(given: &Given) -> impl Iterator<Item = PathBuf> {
    let dirs = given.get("log.dirs").or_else(|| given.get("log.dir"));
    list(dirs.map_or("", String::as_str)).map(PathBuf::from)
}

/// The entries that are not for controllers, which there are none of here.
fn of_clients<'a>(given: &'a Given, setting: &str) -> Result<Vec<Entry<'a>>, String> {
    let text = |name| given.get(name).map_or("", String::as_str);
    let of_controllers: Vec<&str> = list(text("controller.listener.names")).collect();
    let entries = list(given.get(setting).map_or("", String::as_str));
    let mut found = Vec::new();
    for entry in entries {
        let parsed = Entry::parse(entry);
        let listener = parsed.ok_or_else(|| {
            format!("{setting}: {entry:?} is not of the form PLAINTEXT://localhost:9092")
        })?;
        if !of_controllers.iter().any(|name| name.eq_ignore_ascii_case(listener.name)) {
            found.push(listener);
        }
    }
    Ok(found)
}

/// The listeners that have SASL, also those of controllers, in small letters.
pub(super) fn with_sasl(given: &Given) -> Vec<String> {
    let of = |name| list(given.get(name).map_or("", String::as_str));
    let names = of("listeners").filter_map(|entry| Some(Entry::parse(entry)?.name));
    let names = names.chain(of("controller.listener.names"));
    let names = names.filter(|name| protocol(given, name).is_ok_and(|(sasl, _)| sasl));
    names.map(str::to_ascii_lowercase).collect()
}

/// The entries of a list with commas.
pub(super) fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty())
}

/// Whether clients log in, and whether they are encrypted. What a listener speaks is in the map, or is its name.
pub(super) fn protocol(given: &Given, listener: &str) -> Result<(bool, bool), String> {
    let map = given.get("listener.security.protocol.map").map_or("", String::as_str);
    let mut pairs = list(map).filter_map(|pair| pair.split_once(':'));
    let mapped = pairs.find(|(name, _)| name.eq_ignore_ascii_case(listener));
    let name = mapped.map_or(listener, |(_, protocol)| protocol);
    match name.to_ascii_uppercase().as_str() {
        "PLAINTEXT" => Ok((false, false)),
        "SASL_PLAINTEXT" => Ok((true, false)),
        "SSL" => Ok((false, true)),
        "SASL_SSL" => Ok((true, true)),
        _ => Err(format!(
            "{name:?} is no security protocol: PLAINTEXT, SASL_PLAINTEXT, SSL and SASL_SSL are. Name one for the listener in \
                 listener.security.protocol.map"
        )),
    }
}

impl<'a> Entry<'a> {
    fn parse(entry: &'a str) -> Option<Entry<'a>> {
        let (name, address) = entry.split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        let port = port.parse().ok()?;
        (!name.is_empty()).then(|| Entry { name, host: host.trim_matches(['[', ']']), port })
    }

    fn address(&self) -> Result<SocketAddr, String> {
        let ip = match self.host {
            "" => Some(IpAddr::V4(Ipv4Addr::UNSPECIFIED)),
            "localhost" => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            host => host.parse().ok(),
        };
        if let Some(ip) = ip {
            return Ok(SocketAddr::new(ip, self.port));
        }
        let found = (self.host, self.port).to_socket_addrs();
        let why = match found.map(|mut all| all.next()) {
            Ok(Some(address)) => return Ok(address),
            Ok(None) => "it has no address".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(format!("listeners: cannot look up {}: {why}", self.host))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(given: &[(&str, &str)]) -> Result<(Options, Vec<SocketAddr>), String> {
        let given = given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let mut options = Options::new("");
        apply(&given.collect(), &mut options).map(|found| (options, found.without_host))
    }

    #[test]
    fn clients_are_told_the_address_of_the_listener_that_is_theirs() {
        let (options, without_host) = applied(&[
            ("listeners", "controller://127.0.0.1:9093, OUT://[::1]:19092"),
            ("controller.listener.names", "CONTROLLER"),
            ("advertised.listeners", "CONTROLLER://c:9093,OUT://logs.example.com:443"),
            ("listener.security.protocol.map", "CONTROLLER:SSL,OUT:PLAINTEXT"),
        ])
        .unwrap();
        assert_eq!((options.listen, without_host.len()), ("[::1]:19092".parse().unwrap(), 0));
        assert_eq!(options.advertised, Some(("logs.example.com".into(), 443)));
        let (options, _) = applied(&[("listeners", "PLAINTEXT://localhost:9")]).unwrap();
        assert_eq!((options.listen, options.advertised), ("127.0.0.1:9".parse().unwrap(), None));
    }

    #[test]
    fn each_listener_has_its_address_and_its_protocol() {
        let (options, without_host) = applied(&[
            ("listeners", "IN://:29092,OUT://127.0.0.1:9092"),
            ("advertised.listeners", "OUT://localhost:9092,IN://broker:29092"),
            ("listener.security.protocol.map", "IN:PLAINTEXT,OUT:SASL_SSL"),
        ])
        .unwrap();
        let all = options.listeners().into_iter().map(|listener| {
            let (protocol, (host, port)) = (listener.protocol(), listener.advertised.unwrap());
            format!("{protocol} {} {host}:{port}", listener.listen)
        });
        let all: Vec<String> = all.collect();
        assert_eq!(
            all,
            ["PLAINTEXT 0.0.0.0:29092 broker:29092", "SASL_SSL 127.0.0.1:9092 localhost:9092"]
        );
        assert_eq!(without_host, ["0.0.0.0:29092".parse().unwrap()]);
    }

    #[test]
    fn addresses_are_taken_as_people_type_them() {
        let of_file = [("listeners", "C://:1,IN://:2"), ("controller.listener.names", "C")];
        let of_file = of_file.map(|(name, value)| (name.to_owned(), value.to_owned()));
        for (typed_here, listeners) in [
            ("localhost:9093", "localhost:9093"),
            ("9093", ":9093"),
            (":9093", ":9093"),
            ("[::1]:9093", "[::1]:9093"),
        ] {
            let of = |given: &Given| typed(given, typed_here).unwrap();
            assert_eq!(of(&Given::new()), format!("PLAINTEXT://{listeners}"));
            assert_eq!(of(&of_file.clone().into()), format!("IN://{listeners}"));
        }
        assert_eq!(typed(&of_file.into(), "SSL://a:1").unwrap(), "SSL://a:1");
    }

    #[test]
    fn what_cannot_be_served_is_refused() {
        for (given, says) in [
            (&[("listeners", "HTTP://127.0.0.1:1")][..], "HTTP"),
            (&[("listeners", "127.0.0.1:1")], "of the form"),
            (&[("listeners", "PLAINTEXT://127.0.0.1:99999")], "of the form"),
            (&[("advertised.listeners", "PLAINTEXT://0.0.0.0:1")], "0.0.0.0"),
            (
                &[
                    ("listeners", "SSL://127.0.0.1:1,PLAINTEXT://127.0.0.1:2"),
                    ("advertised.listeners", "OUT://a:1"),
                ],
                "OUT",
            ),
        ] {
            let error = applied(given).map(|(options, _)| options.listen).unwrap_err();
            assert!(error.contains(says), "{error}");
        }
    }
}
