//! Takes over what Apache Kafka has changed while it had the directory: settings of topics and of the broker, users, rules and quotas.
//!
//! A directory that a single broker cannot serve as Kafka did is refused before anything in it is changed.

#![forbid(unsafe_code)]

use super::cluster::{Cluster, files};
use crate::cluster::image::{Image, Policies, Topic};
use crate::configs::resource::{GROUP, TOPIC};
use crate::configs::{self, Checked, Defaults, OfGroups, Remembered, Start, Values};
use crate::security::{Quotas, Users, rules_of};
use crate::store::Store;
use crate::{Error, Options, file, properties};
use loglane::{Engine, SettingsChange};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

/// Which metadata has been taken over.
const FILE: &str = "loglane-kafka.json";
/// Topics of the broker itself, whose settings are its own.
const INTERNAL: &str = "__";
/// Kafka has this topic as soon as it runs with tiered storage.
const OF_TIERED_STORAGE: &str = "__remote_log_metadata-";
const IS_TIERED: &str = "remote.storage.enable";

#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Taken {
    cluster: String,
    /// The files of its log, with their sizes: they grow whenever Kafka runs.
    files: BTreeMap<String, u64>,
}

/// What a single broker finds of Kafka in its directory.
pub(crate) struct Takeover {
    files: BTreeMap<String, u64>,
    /// `None` if Kafka's metadata has nothing new.
    cluster: Option<Cluster>,
    /// False if an earlier version of Loglane has taken this metadata over, which left some of it out.
    is_new: bool,
    /// The dynamic settings of the broker: its own, and those of all brokers.
    changed: [Values; 2],
}

impl Takeover {
    /// Reads the directory, and changes nothing in it.
    ///
    /// # Errors
    /// [`Error::Cluster`] if records of the directory are in tiered storage, or if it belongs to a larger cluster or another node.
    pub(crate) fn read(options: &Options) -> Result<Takeover, Error> {
        let (dir, metadata_dir) = (&options.dir, metadata_dir(options));
        let (files, remembered) = (files(metadata_dir)?, Remembered::read(dir)?);
        let is_new = Store::<Taken>::open(&**dir, FILE)?.cached().files != files;
        let cluster =
            (is_new || !remembered.exists()).then(|| Cluster::read(metadata_dir)).transpose()?;
        refuse_partitions_elsewhere(options)?;
        let id = node_id(options)?;
        let is_stated =
            ["node.id", "broker.id"].iter().any(|name| options.stated.contains_key(*name));
        if is_stated && id != options.node_id {
            return Err(Error::cluster(
                format!("{} belongs to node {id}, not to node {}", dir.display(), options.node_id),
                "set its node.id, or name another directory in log.dirs",
            ));
        }
        if let Some(cluster) = cluster.as_ref().filter(|_| is_new) {
            refuse_what_is_not_served(options, id, cluster)?;
        }
        let cluster = cluster.filter(Cluster::has_run);
        if cluster.is_none() && !remembered.exists() {
            refuse_unknown_tiers(dir)?;
        }
        let changed = match &cluster {
            Some(cluster) => {
                let changed = cluster.image().policies.of_broker(id);
                configs::tell_of_unserved(options, changed);
                changed.map(|(_, values)| {
                    let mut values = values.clone();
                    values.retain(|name, _| configs::holds(options, name));
                    values
                })
            }
            None => [remembered.of_broker, remembered.of_all_brokers],
        };
        Ok(Takeover { files, cluster, is_new, changed })
    }

    /// Kafka's metadata, if it has something new.
    pub(crate) fn image(&self) -> Option<&Image> {
        self.cluster.as_ref().map(Cluster::image)
    }

    /// Puts the dynamic settings into the options that hold only from a start on. Kafka passes over a value that it cannot read.
    pub(crate) fn change(&self, options: &mut Options) {
        let all = self.changed.iter().rev().flatten();
        for (name, value) in all.filter(|(name, _)| configs::holds_after_a_start(name)) {
            if let Some(Err(why)) = configs::set(options, name, value) {
                tracing::warn!(
                    setting = name,
                    why,
                    "a dynamic setting of the broker does not hold"
                );
            }
        }
    }

    /// Takes over what Kafka has changed since the broker was last here, and returns the defaults of topics.
    pub(crate) fn apply(
        self,
        options: &Options,
        engine: &Engine,
        cluster_id: &str,
    ) -> Result<Defaults, Error> {
        let dir = &options.dir;
        if files(metadata_dir(options))? != self.files {
            return Err(Error::cluster(
                "Apache Kafka has written its metadata while the broker started",
                "stop Kafka, and start again",
            ));
        }
        let mut start = Start::of(dir)?;
        let remembered = start.remembered();
        if self.cluster.is_none() && !remembered.exists() {
            take_formatted_users(options)?;
        }
        [remembered.of_broker, remembered.of_all_brokers] = self.changed;
        let mut defaults = options.topic_defaults.changed(remembered.changed());
        match &self.cluster {
            Some(cluster) if self.is_new => {
                start.taken_over = settings(engine, &defaults, cluster)?;
                take_policies(dir, &cluster.image().policies, start.taken_over.len())?;
            }
            Some(cluster) => keep_what_kafka_kept(engine, cluster)?,
            None => {}
        }
        start.finish(options, dir, engine, &mut defaults)?;
        if self.cluster.is_some() && self.is_new {
            Store::<Taken>::open(&**dir, FILE)?.change::<_, Error>(|all| {
                *all = Taken { cluster: cluster_id.to_owned(), files: self.files };
                Ok(())
            })?;
        }
        Ok(defaults)
    }
}

fn metadata_dir(options: &Options) -> &Path {
    options.metadata_dir.as_ref().unwrap_or(&options.dir)
}

/// The id that Kafka had on this directory.
fn node_id(options: &Options) -> io::Result<i32> {
    let path = options.dir.join("meta.properties");
    let text = match std::fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(options.node_id),
        read => read.map_err(|error| file::error_at(&path, &error))?,
    };
    let wrong = |why| file::error_at(&path, &io::Error::new(io::ErrorKind::InvalidData, why));
    let lines = properties::parse(&text).map_err(wrong)?;
    match lines.iter().find(|(name, _)| name == "node.id") {
        Some((_, id)) => {
            id.trim().parse().map_err(|_| wrong(format!("node.id={id} is not a number")))
        }
        None => Ok(options.node_id),
    }
}

fn is_tiered(settings: &Values) -> bool {
    settings.get(IS_TIERED).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn refuse_what_is_not_served(options: &Options, id: i32, cluster: &Cluster) -> Result<(), Error> {
    let dir = options.dir.display();
    if let Some((topic, _)) =
        cluster.image().policies.settings_of(TOPIC).find(|(_, own)| is_tiered(own))
    {
        return Err(Error::cluster(
            format!(
                "the topic {topic} of {dir} has {IS_TIERED}=true, and Loglane cannot read records in tiered storage"
            ),
            "leave the directory to Apache Kafka, or switch tiered storage off for the topic there",
        ));
    }
    let partitions = cluster.image().topics.shared().flat_map(|topic| topic.partitions.values());
    let other = partitions.flat_map(|one| &one.replicas).map(|id| id.0).find(|other| *other != id);
    let why = match other {
        _ if cluster.voters > 1 => {
            format!("{dir} belongs to a cluster whose quorum has {} voters", cluster.voters)
        }
        Some(other) => {
            format!("{dir} belongs to a cluster in which broker {other} has replicas too")
        }
        None => return Ok(()),
    };
    if options.replaces_controller {
        let help = "leave a node with process.roles=broker,controller to Apache Kafka, and start Loglane with process.roles=broker. If the \
                    directory never goes back to that cluster, leave process.roles out";
        return Err(Error::cluster(why, help));
    }
    tracing::warn!("{why}; what this broker acknowledges does not reach that cluster");
    Ok(())
}

/// The names in a directory, which may be missing.
fn names_in(dir: &Path) -> io::Result<Vec<String>> {
    let names = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.and_then(|entries| {
            entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
        }),
    };
    names.map_err(|error| file::error_at(dir, &error))
}

/// A single broker keeps all partitions in its first directory. It would serve one that is in another directory as empty.
fn refuse_partitions_elsewhere(options: &Options) -> Result<(), Error> {
    let is_partition = |name: &String| {
        let number = name.rsplit_once('-').map(|(_, number)| number.parse::<u32>());
        number.is_some_and(|number| number.is_ok()) && !name.starts_with("__cluster_metadata-")
    };
    let first = options.dir.display();
    for dir in options.unused_dirs.iter().filter(|dir| **dir != options.dir) {
        if let Some(partition) = names_in(dir)?.into_iter().find(is_partition) {
            return Err(Error::cluster(
                format!(
                    "log.dirs: {} has the partition {partition}, and a single broker uses only {first}",
                    dir.display()
                ),
                "let Apache Kafka move the partitions there with kafka-reassign-partitions.sh, or start Loglane with process.roles=broker \
                 beside a controller",
            ));
        }
        tracing::warn!(
            "log.dirs: a single broker keeps all partitions in {first}, and none in {}",
            dir.display()
        );
    }
    Ok(())
}

/// Without Kafka's metadata nobody knows which topics have records elsewhere.
fn refuse_unknown_tiers(dir: &Path) -> Result<(), Error> {
    let names = names_in(dir)?;
    let has = |start: &str| names.iter().any(|name| name.starts_with(start));
    // What Loglane has served so far stays served.
    if has(OF_TIERED_STORAGE) && !has("loglane-settings") && !has(FILE) {
        return Err(Error::cluster(
            format!(
                "Apache Kafka has used {} with tiered storage, and Loglane cannot read records in a remote store",
                dir.display()
            ),
            "leave the directory to Apache Kafka, or name Kafka's metadata.log.dir, which says whether a topic is tiered",
        ));
    }
    Ok(())
}

/// Adds the users of `kafka-storage.sh format --add-scram`. That is done at the first start only, so that a deleted user stays deleted.
fn take_formatted_users(options: &Options) -> io::Result<()> {
    let formatted = Cluster::formatted(metadata_dir(options))?;
    let users = &formatted.image().policies.users;
    if users.is_empty() {
        return Ok(());
    }
    Users::open(&options.dir)?.change(|all| {
        for (name, credentials) in users {
            all.entry(name.clone()).or_insert_with(|| credentials.clone());
        }
        Ok(())
    })
}

fn take_policies(dir: &Path, policies: &Policies, topics: usize) -> Result<(), Error> {
    let Policies { users, rules, quotas, .. } = policies.clone();
    let of_groups = policies.settings_of(GROUP);
    let of_groups = of_groups.map(|(group, values)| (group.to_owned(), values.clone()));
    OfGroups::open(dir)?.replace(of_groups.collect())?;
    let counts = [users.len(), rules.len(), quotas.len()];
    Users::open(dir)?.change(|all| {
        *all = users;
        Ok(())
    })?;
    rules_of(dir)?.change::<_, io::Error>(|all| {
        *all = rules.into_values().collect();
        Ok(())
    })?;
    Quotas::open(dir)?.change(|all| *all = quotas)?;
    let [users, rules, quotas] = counts;
    tracing::info!(topics, users, rules, quotas, "taken over from Apache Kafka's metadata");
    Ok(())
}

/// The topics of the directory that Kafka's metadata has, with their settings there.
fn topics_of<'c>(
    engine: &Engine,
    cluster: &'c Cluster,
) -> loglane::Result<Vec<(&'c str, &'c Values)>> {
    let mut found = Vec::new();
    for Topic { id, name: topic, .. } in
        cluster.image().topics.all().map(|one| &**one).filter(|one| !one.name.starts_with(INTERNAL))
    {
        match engine.topic_id(topic) {
            Ok(here) if here.is_none_or(|here| here == *id) => {
                found.push((topic.as_str(), cluster.image().policies.of_topic(topic)))
            }
            Ok(_) | Err(loglane::Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

/// Gives topics the settings that they have in Kafka. Returns their names.
fn settings(
    engine: &Engine,
    defaults: &Defaults,
    cluster: &Cluster,
) -> Result<BTreeSet<String>, Error> {
    let topics = topics_of(engine, cluster)?;
    configs::expect_settings(engine, topics.iter().map(|(topic, _)| *topic))?;
    for (topic, own) in &topics {
        Checked::of_own(defaults, own).store(engine, topic)?;
    }
    Ok(topics.into_iter().map(|(topic, _)| topic.to_owned()).collect())
}

/// An earlier version left out two settings that keep records. All others may have been changed since, and stay as they are.
fn keep_what_kafka_kept(engine: &Engine, cluster: &Cluster) -> Result<(), Error> {
    for (topic, own) in topics_of(engine, cluster)? {
        let mut change = SettingsChange::new();
        let has_none = own.get("cleanup.policy").is_some_and(|policy| policy.trim().is_empty());
        if has_none && !configs::held(engine, topic)?.contains_key("cleanup.policy") {
            change = change.set("cleanup.policy", "")?;
        }
        if is_tiered(own) {
            change = change.set(configs::PAUSED_BY, IS_TIERED)?;
        }
        if !change.is_empty() {
            engine.configure_topic(topic, &change)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_id_that_cannot_be_read_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options::new(dir.path());
        assert_eq!(node_id(&options).unwrap(), options.node_id);
        let id_in = |text: &str| {
            std::fs::write(dir.path().join("meta.properties"), text).unwrap();
            node_id(&options).map_err(|error| error.to_string())
        };
        assert_eq!(id_in("node.id = 7 \n"), Ok(7));
        assert_eq!(id_in("cluster.id=c\n"), Ok(options.node_id));
        for text in ["node.id=7x\n", "node.id=7\ncluster.id=\\u12\n"] {
            assert!(id_in(text).unwrap_err().contains("meta.properties"), "{text}");
        }
    }

    #[test]
    fn further_directories_of_a_single_broker_must_have_no_partitions() {
        let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let mut options = Options::new(first.path());
        options.unused_dirs = vec![second.path().to_owned(), second.path().join("missing")];
        std::fs::create_dir(second.path().join("__cluster_metadata-0")).unwrap();
        assert!(Takeover::read(&options).is_ok());
        std::fs::create_dir(second.path().join("orders-3")).unwrap();
        assert!(Takeover::read(&options).map(drop).unwrap_err().to_string().contains("orders-3"));
    }

    #[test]
    fn a_directory_that_cannot_be_listed_is_not_taken_for_one_without_tiers() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path().join("data");
        refuse_unknown_tiers(&dir).unwrap();
        // A link to itself cannot be listed, by root either.
        std::os::unix::fs::symlink(&dir, &dir).unwrap();
        let refused = refuse_unknown_tiers(&dir).unwrap_err().to_string();
        assert!(refused.contains(dir.to_str().unwrap()), "{refused}");
    }
}
