//! Settings in the variables by which the container images of Apache Kafka, Confluent and Bitnami are set up (Kafka: `KafkaDockerWrapper`).
//!
//! `KAFKA_LOG_RETENTION_MS` and `KAFKA_CFG_LOG_RETENTION_MS` are `log.retention.ms`. Two underscores are one, and three are a dash.

#![forbid(unsafe_code)]

use super::listeners::list;
use super::{Given, names, text};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Variables that begin so are for the JVM and its scripts.
const OF_JAVA: [&str; 11] = [
    "DEBUG",
    "GC_LOG",
    "HEAP_",
    "HOME",
    "JMX_",
    "JVM_",
    "LOG4J_",
    "OPTS",
    "TOOLS_",
    "VERSION",
    "KRAFT_CLUSTER_ID",
];
/// Bitnami's scripts make users and stores of these. Each is refused, with the settings that say the same.
const OF_BITNAMI: [(&str, &str); 7] = [
    ("CERTIFICATE_PASSWORD", "SSL_KEYSTORE_LOCATION and KAFKA_CFG_SSL_KEYSTORE_PASSWORD"),
    ("CLIENT_USERS", "LISTENER_NAME_…_PLAIN_SASL_JAAS_CONFIG"),
    ("CONTROLLER_USER", "LISTENER_NAME_…_PLAIN_SASL_JAAS_CONFIG"),
    ("INTER_BROKER_USER", "LISTENER_NAME_…_PLAIN_SASL_JAAS_CONFIG"),
    ("TLS_CLIENT_AUTH", "SSL_CLIENT_AUTH"),
    ("TLS_TRUSTSTORE_FILE", "SSL_TRUSTSTORE_LOCATION"),
    ("TLS_TYPE", "SSL_KEYSTORE_LOCATION"),
];
/// Where the images of Apache Kafka and Confluent look for stores, and for files with their passwords.
pub(super) const SECRETS: &str = "/etc/kafka/secrets";
/// The cluster of Apache Kafka's image if `CLUSTER_ID` is not set.
const DEFAULT_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";

/// The variables of a process.
#[derive(Clone, Default)]
pub struct Environment(BTreeMap<String, String>);

impl FromIterator<(String, String)> for Environment {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(variables: I) -> Environment {
        Environment(variables.into_iter().collect())
    }
}

impl Environment {
    /// The names of the variables that stand for a setting of Kafka.
    #[must_use]
    pub fn names_of_settings(&self) -> Vec<&str> {
        let variables = self.0.keys().map(String::as_str);
        variables
            .filter(|variable| setting_of(variable).is_some_and(|name| names::is_known(&name)))
            .collect()
    }

    /// The id of the cluster that an empty directory is formatted for.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        let mut ids = ["CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID", "KAFKA_CLUSTER_ID"].into_iter();
        let id = ids.find_map(|name| Some(self.0.get(name)?.trim()).filter(|id| !id.is_empty()));
        id.unwrap_or(DEFAULT_CLUSTER_ID)
    }

    /// The `server.properties` that is mounted where one of those images looks for it. A place that cannot be searched counts as having one,
    /// so that the start fails there: the file may say who gets in.
    #[must_use]
    pub fn mounted_file() -> Option<PathBuf> {
        let files = ["/mnt/shared/config", "/bitnami/kafka/config", "/opt/bitnami/kafka/config"];
        files
            .map(|dir| Path::new(dir).join("server.properties"))
            .into_iter()
            .find(|file| file.try_exists().unwrap_or(true))
    }

    /// The default data directory of one of those images, if a volume is mounted there.
    #[must_use]
    pub fn mounted_dir() -> Option<PathBuf> {
        let volumes = [
            ("/var/lib/kafka/data", "/var/lib/kafka/data"),
            ("/var/lib/kafka", "/var/lib/kafka/data"),
            ("/bitnami", "/bitnami/kafka/data"),
            ("/tmp/kafka-logs", "/tmp/kafka-logs"),
            ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
        ];
        volumes
            .into_iter()
            .find(|(volume, _)| Path::new(volume).is_dir())
            .map(|(_, dir)| dir.into())
    }

    /// The settings, with those that the scripts of the images derive from them. `known` has those of a file.
    pub(super) fn settings(&self, known: &Given, secrets: &Path) -> Result<Given, String> {
        if let Some((name, instead)) =
            OF_BITNAMI.iter().find(|(name, _)| self.0.contains_key(&format!("KAFKA_{name}")))
        {
            return Err(format!(
                "KAFKA_{name} is for the scripts of Bitnami's image, and is not served; set KAFKA_CFG_{instead}"
            ));
        }
        let all = self
            .0
            .iter()
            .filter_map(|(variable, value)| Some((setting_of(variable)?, unescaped(value))));
        let mut settings: Given = all.collect();
        settings.remove("cluster.id");
        for store in ["keystore", "truststore"] {
            if let Some(file) = settings.remove(&format!("ssl.{store}.filename")) {
                settings.insert(
                    format!("ssl.{store}.location"),
                    secrets.join(file).display().to_string(),
                );
            }
        }
        for owner in ["key", "keystore", "truststore"] {
            if let Some(file) = settings.remove(&format!("ssl.{owner}.credentials")) {
                let path = secrets.join(file);
                let password = std::fs::read_to_string(&path);
                let password =
                    password.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
                settings.insert(format!("ssl.{owner}.password"), password.trim().to_owned());
            }
        }
        if !known.contains_key("listeners")
            && let Some(advertised) = settings.get("advertised.listeners")
        {
            let on_all = list(advertised).filter_map(|entry| {
                Some(format!(
                    "{}://0.0.0.0:{}",
                    entry.split_once("://")?.0,
                    entry.rsplit_once(':')?.1
                ))
            });
            let listeners = on_all.collect::<Vec<_>>().join(",");
            settings.entry("listeners".to_owned()).or_insert(listeners);
        }
        Ok(settings)
    }
}

fn setting_of(variable: &str) -> Option<String> {
    let name = variable
        .strip_prefix("KAFKA_")
        .filter(|name| !OF_JAVA.iter().any(|start| name.starts_with(start)))?;
    let name = name.strip_prefix("CFG_").unwrap_or(name).to_ascii_lowercase();
    let name = name.replace('_', ".").replace("...", "-").replace("..", "_");
    // Compose files name the listeners SASL_SSL and SASL_PLAINTEXT with one underscore, and the mechanisms of SCRAM too.
    let parts = [".sasl_ssl.", ".sasl_plaintext.", ".scram-sha-256.", ".scram-sha-512."];
    Some(
        parts
            .into_iter()
            .fold(name, |name, part| name.replace(&part.replace(['_', '-'], "."), part)),
    )
}

/// The images write values into a properties file, so backslashes mean what they mean there.
fn unescaped(value: &str) -> String {
    match text::parse(format!("name={value}").as_bytes()).as_deref() {
        Ok([(_, parsed)]) => parsed.clone(),
        _ => value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(variables: &[(&str, &str)]) -> Environment {
        variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn variables_become_the_settings_that_the_images_make_of_them() {
        let secrets = tempfile::tempdir().unwrap();
        std::fs::write(secrets.path().join("word"), "secret\n").unwrap();
        let environment = environment(&[
            ("CLUSTER_ID", "c"),
            ("KAFKA_ADVERTISED_LISTENERS", "IN://kafka:29092, OUT://[::1]:9092"),
            ("KAFKA_CFG_NODE_ID", "0"),
            ("KAFKA_HEAP_OPTS", "-Xmx1g"),
            (
                "KAFKA_LISTENER_NAME_A__B_SCRAM___SHA___256_SASL_JAAS_CONFIG",
                "M required \\\n  a=b;\n",
            ),
            ("KAFKA_LISTENER_NAME_SASL_SSL_PLAIN_SASL_JAAS_CONFIG", "M required\na=b;"),
            ("KAFKA_SSL_KEYSTORE_FILENAME", "/keys.jks"),
            ("KAFKA_SSL_KEY_CREDENTIALS", "word"),
        ]);
        let settings = environment.settings(&Given::new(), secrets.path()).unwrap();
        let lines: Vec<String> =
            settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let expected = [
            "advertised.listeners=IN://kafka:29092, OUT://[::1]:9092",
            "listener.name.a_b.scram-sha-256.sasl.jaas.config=M required a=b;",
            "listener.name.sasl_ssl.plain.sasl.jaas.config=M required\na=b;",
            "listeners=IN://0.0.0.0:29092,OUT://0.0.0.0:9092",
            "node.id=0",
            "ssl.key.password=secret",
            "ssl.keystore.location=/keys.jks",
        ];
        assert_eq!((lines, environment.cluster_id()), (expected.map(str::to_owned).into(), "c"));
    }

    #[test]
    fn what_bitnamis_scripts_would_protect_the_broker_with_is_refused() {
        let refused = environment(&[("KAFKA_TLS_CLIENT_AUTH", "required")])
            .settings(&Given::new(), Path::new(""));
        assert!(refused.unwrap_err().contains("KAFKA_CFG_SSL_CLIENT_AUTH"));
    }
}
