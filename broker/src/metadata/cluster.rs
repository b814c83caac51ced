//! What the metadata log of a stopped Kafka comes to.
//!
//! ```text
//! __cluster_metadata-0/<offset>-<epoch>.checkpoint     everything up to an offset
//! __cluster_metadata-0/<first offset>.log              what came after it
//! ```

#![forbid(unsafe_code)]

use super::Policies;
use bytes::Bytes;
use loglane::Uuid;
use loglane::format::Batches;
use loglane_protocol::messages::{BrokerId, MetadataRecord};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

const LOG: &str = "__cluster_metadata-0";
const SNAPSHOT: &str = ".checkpoint";

/// The files that tell of a cluster, with their sizes. There are none if no Kafka has run on the directory.
pub(super) fn files(metadata_dir: &Path) -> io::Result<BTreeMap<String, u64>> {
    let mut files = BTreeMap::new();
    let entries = match fs::read_dir(metadata_dir.join(LOG)) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(files),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.ends_with(".log") || name.ends_with(SNAPSHOT) {
            files.insert(name, entry.metadata()?.len());
        }
    }
    Ok(files)
}

/// Types of records that say something about a directory. Of other types a later Kafka may have more, and other versions.
const NEEDED: [u8; 8] = [2, 4, 9, 11, 14, 18, 19, 22];

#[derive(Default)]
pub(super) struct Cluster {
    /// The offset after its last record.
    pub(super) end: i64,
    pub(super) topics: BTreeMap<Uuid, String>,
    pub(super) policies: Policies,
    /// The number of voters of its quorum; 0 if the log does not say it.
    pub(super) voters: usize,
    /// The brokers that have each partition.
    replicas: BTreeMap<Uuid, BTreeMap<i32, Vec<BrokerId>>>,
}

impl Cluster {
    /// Reads the latest snapshot, and the log behind it. A directory that was only formatted may have a snapshot that names the voters.
    pub(super) fn read(metadata_dir: &Path) -> io::Result<Cluster> {
        let (mut snapshot, mut logs) = (None, Vec::new());
        // In the order of their names, which begin with an offset of 20 digits.
        for name in files(metadata_dir)?.into_keys() {
            let offset =
                name.split(['-', '.']).next().and_then(|offset| offset.parse::<i64>().ok());
            let path = metadata_dir.join(LOG).join(&name);
            match offset {
                Some(offset) if name.ends_with(SNAPSHOT) => snapshot = Some((offset, path)),
                Some(_) => logs.push(path),
                None => {}
            }
        }
        let mut cluster = Cluster::default();
        if let Some((end, snapshot)) = snapshot {
            cluster.add(&snapshot, i64::MIN)?;
            cluster.end = end;
        }
        for log in logs {
            cluster.add(&log, cluster.end)?;
        }
        Ok(cluster)
    }

    /// False if no Kafka has run on the directory.
    pub(super) fn has_run(&self) -> bool {
        self.end > 0
    }

    /// Takes the records of a file from an offset on.
    fn add(&mut self, path: &Path, from: i64) -> io::Result<()> {
        let wrong = |why: String| {
            io::Error::new(ErrorKind::InvalidData, format!("{}: {why}", path.display()))
        };
        let bytes = fs::read(path)?;
        // The log ends where a crash cut it off, as Kafka has it.
        for (_, batch) in Batches::new(&bytes).map_while(Result::ok) {
            if batch.header().base_offset < from {
                continue;
            }
            self.end = batch.header().next_offset();
            let decoded = batch.decode().map_err(|fault| wrong(fault.to_string()))?;
            for record in decoded.records() {
                let record = record.map_err(|fault| wrong(fault.to_string()))?;
                let (key, value) =
                    (record.key.unwrap_or_default(), record.value.unwrap_or_default());
                match batch.header().attributes.is_control() {
                    true => self.voters = voters_in(key, value).unwrap_or(self.voters),
                    false => self.apply(value).map_err(wrong)?,
                }
            }
        }
        Ok(())
    }

    /// The ids of the brokers that have replicas. An id may come more than once.
    pub(super) fn brokers_with_replicas(&self) -> impl Iterator<Item = i32> {
        self.replicas.values().flat_map(BTreeMap::values).flatten().map(|broker| broker.0)
    }

    pub(super) fn apply(&mut self, value: &[u8]) -> Result<(), String> {
        let record = match MetadataRecord::decode(Bytes::copy_from_slice(value)) {
            Ok(record) => record,
            // The type is a varint, which has one byte up to 127.
            Err(_) if value.get(1).is_some_and(|kind| !NEEDED.contains(kind)) => return Ok(()),
            Err(error) => return Err(format!("a record cannot be read: {error}")),
        };
        match &record {
            MetadataRecord::Topic(topic) => {
                self.topics.insert(topic.topic_id, topic.name.to_string());
            }
            MetadataRecord::Partition(partition) => {
                let of_topic = self.replicas.entry(partition.topic_id).or_default();
                of_topic.insert(partition.partition_id, partition.replicas.clone());
            }
            MetadataRecord::PartitionChange(change) => {
                let of_topic = self.replicas.entry(change.topic_id).or_default();
                of_topic.extend(
                    change.replicas.clone().map(|replicas| (change.partition_id, replicas)),
                );
            }
            MetadataRecord::RemoveTopic(topic) => {
                self.replicas.remove(&topic.topic_id);
                if let Some(name) = self.topics.remove(&topic.topic_id) {
                    self.policies.topic_removed(&name);
                }
            }
            _ => self.policies.apply(&record)?,
        }
        Ok(())
    }
}

/// The number of voters that a control record lists. Its key is a version and a type, of two bytes each.
fn voters_in(key: &[u8], value: &[u8]) -> Option<usize> {
    // The list stands behind the version in a VotersRecord, and behind the version and the leader in a LeaderChangeMessage.
    let position = match key {
        [_, _, 0, 6] => 2,
        [_, _, 0, 2] => 6,
        _ => return None,
    };
    // A list begins with its length plus one.
    usize::from(*value.get(position)?).checked_sub(1)
}
