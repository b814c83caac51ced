//! `loglane kafka`: commands for people who run Apache Kafka on a directory.

#![forbid(unsafe_code)]

mod bootstrap;
mod leave;
mod split;

use crate::Global;
use crate::failure::{Exit, Failure};
use crate::output::Output;
use clap::{Args, Subcommand};
use loglane::{Engine, HighWatermark, Partition, Uuid, parse_topic_id};
use loglane_broker::directory::GroupLog;
use loglane_broker::metadata::{self, AdoptedPartition, KafkaNode};
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The folder in `metadata.log.dir` that has the segments of Kafka's metadata log.
const METADATA_LOG: &str = "__cluster_metadata-0";
/// Kafka 4 refuses smaller segments.
const KAFKA_SEGMENT_BYTES_MIN: u64 = 1 << 20;
const RETENTION: &str = "retention.ms";
/// The value of retention.ms that keeps records for ever.
const FOR_EVER: &str = "-1";
/// The name for records that are about no topic. No topic can have this name.
const OTHERS: &str = "users, rules, quotas and settings of groups";

#[derive(Subcommand)]
pub(crate) enum Kafka {
    /// Hand the topics of a directory over to a new Kafka cluster, before its first start
    Adopt(Adopt),
    /// Take the directory of a cluster's broker out of its cluster, so that other commands can write to it
    Leave(leave::Leave),
    /// Let Kafka go on as the controller of a stopped node that is a broker and a controller, so that Loglane can be its broker
    Split(split::Combined),
    /// Undo `split`, when both processes are stopped
    Merge(split::Combined),
}

/// A Kafka broker does not serve topics that its cluster does not know. This command writes the topics of a directory
/// into the first metadata of a new cluster.
///
/// 1. kafka-storage.sh format --standalone --cluster-id "$(kafka-storage.sh random-uuid)" --config server.properties,
///    where log.dirs is the directory
///
/// 2. loglane kafka adopt DIR
///
/// 3. kafka-server-start.sh server.properties
///
/// Settings, groups, users, ACLs and quotas are handed over too. Kafka counts the age of records from their timestamps.
/// If it would therefore delete records at once, their topic gets retention.ms=-1, which keeps them. So does a topic
/// without a limit of its own.
#[derive(Args)]
pub(crate) struct Adopt {
    /// The data directory, which is in log.dirs of the broker; default: --dir
    #[arg(value_name = "DIR")]
    path: Option<PathBuf>,
    /// metadata.log.dir of the broker, if it is not the data directory
    #[arg(long, value_name = "DIR")]
    metadata_dir: Option<PathBuf>,
}

impl Kafka {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        match self {
            Kafka::Adopt(command) => command.run(global, out),
            Kafka::Leave(command) => command.run(global, out),
            Kafka::Split(node) => node.split(out),
            Kafka::Merge(node) => node.merge(out),
        }
    }
}

impl Adopt {
    fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let dir = self.path.map_or_else(|| global.data_dir(), Ok)?;
        let broker = node(&dir)?;
        let metadata_dir = self.metadata_dir.unwrap_or_else(|| dir.clone());
        check_not_started(&metadata_dir)?;
        let checkpoint = bootstrap::read(&metadata_dir)?;
        let topics = topics(&dir)?;
        let failed = |error: io::Error| Failure::new(error.to_string(), "look at that file");
        let others = metadata::records_of_others(&dir).map_err(failed)?;
        let mut groups = BTreeMap::from([(OTHERS, others)]);
        for (name, topic) in &topics {
            let partitions = &topic.partitions;
            let records =
                metadata::records_of_topic(broker, name, topic.id, partitions, &topic.settings);
            groups.insert(name, records.map_err(failed)?);
        }
        bootstrap::write(&metadata_dir, &checkpoint, &groups)?;
        for (name, topic) in &topics {
            let partitions = topic.partitions.len();
            let retention = topic.settings.get(RETENTION).map_or(FOR_EVER, String::as_str);
            out.item(
                || format!("{name}: {partitions} partitions, {RETENTION}={retention}"),
                || json!({ "topic": name, "partitions": partitions, "retention_ms": retention }),
            )?;
        }
        if !global.quiet && !out.json {
            writeln!(
                out,
                "{} topics are in {}. The broker reads it at its first start, if that is its metadata.log.dir \
                 (default: the first of log.dirs); if not, run this again with --metadata-dir",
                topics.len(),
                metadata_dir.join(bootstrap::NAME).display()
            )?;
        }
        Ok(Exit::Done)
    }
}

/// Reads what `kafka-storage.sh format` has written into a log directory.
fn node(dir: &Path) -> Result<KafkaNode, Failure> {
    let path = dir.join("meta.properties");
    let format = format!(
        "with log.dirs={} in server.properties, run first: kafka-storage.sh format --standalone \
             --cluster-id \"$(kafka-storage.sh random-uuid)\" --config server.properties",
        dir.display()
    );
    let text = fs::read_to_string(&path).map_err(|error| match error.kind() {
        ErrorKind::NotFound if dir.is_dir() => {
            Failure::new(format!("{} belongs to no Kafka broker yet", dir.display()), &format)
        }
        _ => Failure::new(
            format!("cannot read {}: {error}", path.display()),
            "name a data directory",
        ),
    })?;
    let value = |name: &str| {
        text.lines().find_map(|line| line.strip_prefix(name)?.trim_start().strip_prefix('='))
    };
    let node_id = value("node.id").and_then(|id| id.trim().parse().ok());
    let directory_id = value("directory.id").and_then(|id| parse_topic_id(id.trim()));
    match (node_id, directory_id) {
        (Some(id), Some(directory)) => Ok(KafkaNode { id, directory }),
        _ => Err(Failure::new(
            format!("{} has no node.id or no directory.id", path.display()),
            "take kafka-storage.sh of Kafka 4 to format the directory",
        )),
    }
}

/// Refuses a cluster that has started before, because it reads this metadata only at its first start.
fn check_not_started(metadata_dir: &Path) -> Result<(), Failure> {
    let log = metadata_dir.join(METADATA_LOG);
    let entries = match fs::read_dir(&log) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(unreadable(&log, &error)),
    };
    for entry in entries {
        let entry = entry.map_err(|error| unreadable(&log, &error))?;
        let is_log = entry.path().extension().is_some_and(|extension| extension == "log");
        if is_log && entry.metadata().map_err(|error| unreadable(&log, &error))?.len() > 0 {
            return Err(Failure::new(
                format!("the cluster of {} has started already", metadata_dir.display()),
                "create the topic there, stop its broker, and bring the records in with `loglane import`; \
                 docs/OPERATIONS.md has the steps",
            ));
        }
    }
    Ok(())
}

fn unreadable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(
        format!("cannot read {}: {error}", path.display()),
        "look at the directory's owner and mode",
    )
}

/// A topic for the new cluster.
struct AdoptedTopic {
    id: Uuid,
    partitions: Vec<AdoptedPartition>,
    /// The settings by Kafka's names.
    settings: BTreeMap<&'static str, String>,
}

/// Opens the directory, which recovers it after a crash, and closes it cleanly, so that Kafka can open it.
fn topics(dir: &Path) -> Result<BTreeMap<String, AdoptedTopic>, Failure> {
    let mut config = crate::config(dir);
    config.partition.high_watermark = HighWatermark::SetByHost;
    let engine = Engine::open(config)?;
    GroupLog::open(&engine)?.0.hand_to_kafka()?;
    let mut topics: BTreeMap<String, AdoptedTopic> = BTreeMap::new();
    for name in engine.partition_names() {
        let partition = engine.partition(name.topic(), name.partition())?;
        let Some(id) = partition.topic_id() else {
            return Err(Failure::new(
                format!("{name} has no topic id, and Kafka takes no log without one"),
                "give it one by copying partition.metadata from another partition of the topic",
            ));
        };
        let topic = topics.entry(name.topic().to_owned()).or_insert_with(|| AdoptedTopic {
            id,
            partitions: Vec::new(),
            settings: settings(&partition),
        });
        if topic.id != id {
            return Err(Failure::new(
                format!(
                    "{name} is of another topic than the partitions before it: their ids differ"
                ),
                "move one of them to a directory of its own",
            ));
        }
        if would_delete(&partition)? {
            topic.settings.insert(RETENTION, FOR_EVER.to_owned());
        }
        let leader_epoch = partition.leader_epoch().map_or(0, |epoch| epoch.0);
        topic.partitions.push(AdoptedPartition { number: name.partition(), leader_epoch });
    }
    engine.close()?;
    if topics.is_empty() {
        let what = format!("there is no topic in {}", dir.display());
        return Err(Failure::new(what, "name the directory that has the topics"));
    }
    for (name, topic) in &mut topics {
        topic.partitions.sort_by_key(|partition| partition.number);
        let numbers = topic.partitions.iter().map(|partition| partition.number);
        if let Some((missing, _)) = (0..).zip(numbers).find(|(expected, there)| expected != there) {
            return Err(Failure::new(
                format!("partition {missing} of {name} is not in {}", dir.display()),
                "bring it back, or rename the others: Kafka's partitions count from 0 without a gap",
            ));
        }
    }
    Ok(topics)
}

/// The settings that are stored for a topic. The directory does not say which default for retention the last broker
/// had, so a topic without a limit keeps its records.
fn settings(partition: &Partition) -> BTreeMap<&'static str, String> {
    let mut settings = metadata::stored_settings(&partition.stored_settings());
    if settings
        .get("segment.bytes")
        .is_some_and(|bytes| bytes.parse().is_ok_and(|bytes: u64| bytes < KAFKA_SEGMENT_BYTES_MIN))
    {
        settings.remove("segment.bytes");
    }
    settings.entry(RETENTION).or_insert_with(|| FOR_EVER.to_owned());
    settings
}

/// True if Kafka would find records too old that are not too old for Loglane, because Kafka counts from timestamps.
fn would_delete(partition: &Partition) -> Result<bool, Failure> {
    let explanation = partition.explain()?;
    let Some(limit) = explanation.config.retention_ms else { return Ok(false) };
    let oldest = explanation.now_ms.saturating_sub(i64::try_from(limit).unwrap_or(i64::MAX));
    let is_old = |time: Option<i64>| time.is_some_and(|time| time < oldest);
    let mut segments = explanation.segments.iter();
    Ok(segments.any(|segment| is_old(segment.largest_timestamp) && !is_old(segment.last_append_ms)))
}
