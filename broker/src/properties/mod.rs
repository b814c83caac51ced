//! Kafka's settings of a broker, as its `server.properties` has them (Kafka: `KafkaConfig`).
//!
//! | file | what |
//! |---|---|
//! | `text.rs` | the syntax of the file |
//! | `names.rs` | all names that Kafka has, and the nearest one to a name that it has not |
//! | `environment.rs` | settings in the variables of container images |
//! | `providers.rs` | values from variables, files and directories |
//! | `listeners.rs` | where the broker listens, and where clients connect to |
//! | `roles.rs` | whether the broker can play the part that the settings give this node |
//! | `combined.rs` | the controller's part of a node that is a broker and a controller |
//! | `membership.rs` | the Apache Kafka cluster that the broker joins |
//!
//! `configs/broker.rs` has the settings that do something here, `configs/defaults.rs` those that topics take over.

#![forbid(unsafe_code)]

mod combined;
mod environment;
mod listeners;
mod membership;
mod names;
mod providers;
mod roles;
mod text;

pub use combined::CombinedNode;
pub use environment::Environment;
pub(crate) use text::parse;

use crate::error::Error;
use crate::security::{jaas_file, of_one_listener};
use crate::{ClientCertificate, Options, configs};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Settings by their names.
type Given = BTreeMap<String, String>;

/// Settings by Kafka's names, from files and one by one. The later of two with one name holds.
///
/// ```
/// # use loglane_broker::{Options, Properties};
/// let mut properties = Properties::default();
/// properties.read(b"num.partitions=3\nnum.io.threads=8")?;
/// properties.set("log.retention.hours", "24")?;
/// let mut options = Options::new("data");
/// let told = properties.apply(&mut options)?;
/// assert_eq!((options.partitions, told.without_effect), (3, vec!["num.io.threads".to_owned()]));
/// # Ok::<(), loglane_broker::Error>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Properties {
    given: Given,
    jaas_file: Option<PathBuf>,
}

/// What whoever starts the broker should know of their settings.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Told {
    /// Those that Kafka has and that mean nothing here.
    pub without_effect: Vec<String>,
    /// Those that Kafka does not have either.
    pub unknown: Vec<String>,
    /// Those of `listeners` that name a port and no host. Kafka then listens on all addresses of the machine, and so do the options.
    pub without_host: Vec<SocketAddr>,
}

impl Properties {
    /// Takes what a file says. Names that Kafka does not have may be those of its plugins, so they are kept for
    /// [`Told::unknown`], unless they look like a misspelling of a setting that protects records or access.
    ///
    /// # Errors
    /// [`Error::Setting`].
    pub fn read(&mut self, file: &[u8]) -> Result<(), Error> {
        self.extend(text::parse(file).map_err(Error::Setting)?)
    }

    /// Takes the settings of `KAFKA_*` and `KAFKA_CFG_*` variables, as [`Properties::read`] takes those of a file.
    ///
    /// # Errors
    /// [`Error::Setting`].
    pub fn read_environment(&mut self, environment: &Environment) -> Result<(), Error> {
        let settings = environment.settings(&self.given, environment::SECRETS.as_ref());
        self.extend(settings.map_err(Error::Setting)?.into_iter().collect())
    }

    fn extend(&mut self, settings: Vec<(String, String)>) -> Result<(), Error> {
        let slips =
            settings.iter().filter_map(|(name, _)| Some((name.clone(), names::misspelt(name)?)));
        let slips: Vec<(String, &str)> = slips.collect();
        self.given.extend(settings);
        for (name, meant) in slips {
            // A well-known chart has logs.dir beside log.dir, for the messages of its process.
            let is_of_chart = name == "logs.dir" && listeners::dirs(&self.given).next().is_some();
            if is_of_chart {
                continue;
            }
            if names::protects(meant) {
                return Err(unknown(&name, Some(meant)));
            }
            tracing::warn!("{}", unknown(&name, Some(meant)));
        }
        Ok(())
    }

    /// Takes one setting.
    ///
    /// # Errors
    /// [`Error::Setting`] for a name that Kafka does not have.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), Error> {
        if !names::is_known(name) {
            return Err(unknown(name, names::nearest(name)));
        }
        self.given.insert(name.to_owned(), value.to_owned());
        Ok(())
    }

    /// Where to listen, and where clients are told to connect to, in place of `listeners` and `advertised.listeners`. The address may be
    /// written as there, or be a host and a port, or a port alone.
    ///
    /// # Errors
    /// [`Error::Setting`] if `listeners` is malformed. [`Properties::apply`] looks at the address.
    pub fn listen(&mut self, address: &str) -> Result<(), Error> {
        let listeners = listeners::typed(&self.given, address).map_err(Error::Setting)?;
        self.set("listeners", &listeners)?;
        self.set("advertised.listeners", "")
    }

    /// Takes options of Java, as `KAFKA_OPTS` has them. The file of `-Djava.security.auth.login.config` holds for each listener and mechanism
    /// without a `sasl.jaas.config`. No other option means anything here.
    pub fn java_options(&mut self, options: &str) {
        let mut paths = options.split_whitespace().filter_map(|option| {
            option.trim_matches(['"', '\'']).strip_prefix("-Djava.security.auth.login.config=")
        });
        self.jaas_file = paths.next_back().map(|path| {
            let path = path.trim_matches(['=', '"', '\'']);
            path.strip_prefix("file:").unwrap_or(path).into()
        });
    }

    /// Puts them into options, where they replace what is there.
    ///
    /// # Errors
    /// [`Error::Setting`] for a value that does not fit.
    pub fn apply(&self, options: &mut Options) -> Result<Told, Error> {
        let resolved = providers::resolve(&self.given, |name| std::env::var(name).ok());
        let (given, provided) = resolved.map_err(Error::Setting)?;
        options.provided = provided;
        let mut resolved = Properties { given, jaas_file: self.jaas_file.clone() };
        resolved.add_jaas_file().map_err(Error::Setting)?;
        let mut told =
            resolved.apply_resolved(options).map_err(|error| options.provided.hidden(error))?;
        told.without_effect.retain(|name| self.given.contains_key(name));
        Ok(told)
    }

    /// Adds the settings that the JAAS file stands for.
    fn add_jaas_file(&mut self) -> Result<(), String> {
        let Some(path) = &self.jaas_file else { return Ok(()) };
        for listener in listeners::with_sasl(&self.given) {
            let text = std::fs::read(path).map_err(|error| error.to_string());
            let configs = text
                .and_then(|text| jaas_file::configs_of_listener(&text::decoded(&text), &listener));
            let configs =
                configs.map_err(|why| format!("the JAAS file {}: {why}", path.display()))?;
            for (mechanism, config) in configs {
                let name = format!("listener.name.{listener}.{mechanism}.sasl.jaas.config");
                if !self.given.keys().any(|given| given.eq_ignore_ascii_case(&name)) {
                    self.given.insert(name, config);
                }
            }
        }
        Ok(())
    }

    fn apply_resolved(&self, options: &mut Options) -> Result<Told, Error> {
        self.check_tiers()?;
        let mut told = Told::default();
        let listeners = listeners::apply(&self.given, options).map_err(Error::Setting)?;
        let is_member = membership::apply(&self.given, options).map_err(Error::Setting)?;
        let is_done = |name: &str| {
            listeners::NAMES.contains(&name)
                || providers::reads(name)
                || (is_member && membership::reads(&self.given, name))
        };
        for (name, value) in &self.given {
            if configs::kafka::find(name).is_some_and(|known| known.is_plain()) {
                options.stated.insert(name.clone(), value.trim().to_owned());
            }
            if is_done(name) {
                continue;
            }
            let set = match of_one_listener(name) {
                Some((listener, own)) => match listeners.find(listener).map_err(Error::Setting)? {
                    Some(number) => options
                        .security
                        .set_for(number, own, value)
                        .or_else(|| configs::set_for(options, number, own, value)),
                    None => None,
                },
                None => options.security.set(name, value),
            };
            let set = set.map(|set| set.map(|()| true));
            let set = set.or_else(|| configs::set(options, name, value));
            match set.transpose().map_err(|why| options.provided.refusal(name, why))? {
                Some(true) => {}
                // Whoever leads partitions of a cluster keeps to it.
                Some(false) if is_member && name == "min.insync.replicas" => {}
                None if !names::is_known(name) => told.unknown.push(name.clone()),
                Some(false) | None => told.without_effect.push(name.clone()),
            }
        }
        self.limit_client_auth(&listeners, options);
        told.without_host = listeners.without_host;
        Ok(told)
    }

    /// `ssl.client.auth` holds for a listener with SASL only if it is set for that listener (Kafka: `ChannelBuilders`).
    fn limit_client_auth(&self, listeners: &listeners::Listeners, options: &mut Options) {
        const NAME: &str = "ssl.client.auth";
        if options.security.tls_client_certificate == ClientCertificate::None
            || !self.given.contains_key(NAME)
        {
            return;
        }
        for (number, listener) in listeners.names().enumerate() {
            let own = format!("listener.name.{listener}.{NAME}");
            let has_own = self.given.keys().any(|name| name.eq_ignore_ascii_case(&own));
            if !has_own && listeners::protocol(&self.given, listener) == Ok((true, true)) {
                tracing::warn!(
                    "{NAME} does not hold for a listener with SASL_SSL, as in Kafka; {own} asks its clients for certificates"
                );
                options.security.set_for(number, NAME, "none");
            }
        }
    }

    /// A leader without tiered storage would report its local start as the start of the log, and the next leader would delete all before it.
    fn check_tiers(&self) -> Result<(), Error> {
        const NAME: &str = "remote.log.storage.system.enable";
        let checked = self
            .given
            .get(NAME)
            .zip(configs::kafka::find(NAME))
            .map(|(value, known)| known.check(value));
        match checked.transpose().map_err(Error::Setting)?.as_deref() {
            Some("true") => Err(Error::Setting(format!(
                "{NAME}=true: Loglane has no tiered storage, and records in the remote store would be lost. Leave this node to Apache \
                 Kafka, or switch tiered storage off for all topics and then for the brokers"
            ))),
            _ => Ok(()),
        }
    }
}

fn unknown(name: &str, nearest: Option<&str>) -> Error {
    let hint = nearest.map_or(String::new(), |nearest| format!("; the nearest is {nearest}"));
    Error::Setting(format!("Kafka has no setting {name:?}{hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the file of Apache Kafka 4.3.1 sets, as it comes.
    const STOCK: &str = "\
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";

    #[test]
    fn settings_of_kafkas_authorizer_can_be_given_one_by_one() {
        let mut properties = Properties::default();
        properties.set("super.users", "User:admin").unwrap();
        properties.set("allow.everyone.if.no.acl.found", "true").unwrap();
        let mut options = Options::new("");
        assert_eq!(properties.apply(&mut options).unwrap(), Told::default());
        assert!(options.security.allow_without_rule);
        assert!(options.security.super_users.contains("User:admin"));
    }

    fn applied(file: &str) -> Result<(Options, Told), String> {
        let (mut properties, mut options) = (Properties::default(), Options::new(""));
        let told = properties.read(file.as_bytes()).and_then(|()| properties.apply(&mut options));
        told.map(|told| (options, told)).map_err(|error| error.to_string())
    }

    #[test]
    fn the_file_that_comes_with_kafka_is_taken_as_it_is() {
        let (options, told) = applied(STOCK).unwrap();
        assert_eq!(options.dir, std::path::Path::new("/tmp/kraft-combined-logs"));
        assert_eq!(options.listen, "0.0.0.0:9092".parse().unwrap());
        assert_eq!(options.advertised, Some(("localhost".into(), 9092)));
        assert!(told.without_host == [options.listen] && told.unknown.is_empty(), "{told:?}");
        assert!(told.without_effect.contains(&"num.io.threads".into()), "{told:?}");
        assert!(!told.without_effect.contains(&"transaction.state.log.min.isr".into()));
    }

    #[test]
    fn a_slip_of_the_pen_is_an_error_and_a_plugins_setting_is_not() {
        let slip = applied("log.retention.hour=1000").unwrap_err();
        assert!(slip.contains("log.retention.hours"), "{slip}");
        assert!(applied("logs.dir=/a").is_err(), "the records would be in a temporary directory");
        let (_, told) = applied("logs.dir=/a\nlog.dir=/b\nnum.io.thread=8").unwrap();
        assert_eq!(told.unknown, ["logs.dir", "num.io.thread"]);
        let (_, told) = applied("confluent.metrics.reporter.topic.replicas=1").unwrap();
        assert_eq!(told.unknown, ["confluent.metrics.reporter.topic.replicas"]);
        assert!(Properties::default().set("confluent.metrics", "1").is_err(), "nobody types that");
    }

    #[test]
    fn a_node_with_tiered_storage_is_refused() {
        for value in ["true", "TRUE ", "\"true\""] {
            let why = applied(&format!("remote.log.storage.system.enable={value}")).unwrap_err();
            assert!(why.contains("remote.log.storage.system.enable"), "{why}");
        }
        assert!(applied("remote.log.storage.system.enable=false").is_ok());
    }

    #[test]
    fn who_counts_on_acls_is_not_left_open() {
        let error = applied("authorizer.class.name=org.example.Authorizer").unwrap_err();
        assert!(error.contains("StandardAuthorizer"), "{error}");
        let kafkas =
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        assert!(applied(kafkas).unwrap().0.security.authorize);
    }
}
