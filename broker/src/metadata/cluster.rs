//! Reads the metadata log of a stopped Kafka into an image (Kafka: `SnapshotFileReader`).
//!
//! ```text
//! __cluster_metadata-0/<offset>-<epoch>.checkpoint     everything up to an offset
//! __cluster_metadata-0/<first offset>.log              what came after it
//! ```

#![forbid(unsafe_code)]

use crate::cluster::image::Building;
use crate::cluster::{Fault, Image};
use bytes::Bytes;
use loglane::format::Batches;
use loglane_protocol::messages::MetadataRecord;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

const LOG: &str = "__cluster_metadata-0";
const SNAPSHOT: &str = ".checkpoint";
const BOOTSTRAP: &str = "bootstrap.checkpoint";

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

/// Types of records that say something about a directory, and the bounds of their transactions. Of other types a later Kafka may have
/// more, and other versions.
const NEEDED: [u8; 13] = [2, 3, 4, 5, 9, 11, 14, 18, 19, 22, 23, 24, 25];

#[derive(Default)]
pub(super) struct Cluster {
    /// The offset after its last record.
    pub(super) end: i64,
    records: Building,
    /// The number of voters of its quorum; 0 if the log does not say it.
    pub(super) voters: usize,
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

    /// What `kafka-storage.sh format` has written for a new cluster. Kafka 4.3 has it in a file of its own, and not in the first snapshot.
    pub(super) fn formatted(metadata_dir: &Path) -> io::Result<Cluster> {
        let (mut cluster, path) = (Cluster::read(metadata_dir)?, metadata_dir.join(BOOTSTRAP));
        if path.try_exists()? {
            cluster.add(&path, i64::MIN)?;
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

    pub(super) fn image(&self) -> &Image {
        self.records.committed()
    }

    pub(super) fn apply(&mut self, value: &[u8]) -> Result<(), String> {
        // The type is a varint, which has one byte up to 127.
        if value.get(1).is_some_and(|kind| !NEEDED.contains(kind)) {
            return Ok(());
        }
        let record = MetadataRecord::decode(Bytes::copy_from_slice(value));
        let record = record.map_err(|error| format!("a record cannot be read: {error}"))?;
        self.records.add(record).map_err(|Fault(why)| why)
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
