//! `loglane compact`: compacts a topic by key, now.

#![forbid(unsafe_code)]

use crate::arguments::{bytes, bytes_u32};
use crate::failure::{Exit, Failure};
use crate::output::{Output, bytes_human};
use crate::times::duration_ms;
use crate::topics::topic_name;
use crate::{Global, dir_lock};
use clap::Args;
use loglane::format::Batches;
use loglane::{CleanupPolicy, Engine, Error, FetchOptions, Isolation, Offset, Partition};
use serde_json::json;

/// Keeps of each key the newest record, as Kafka does with cleanup.policy=compact. No other process may
/// have the directory open. A topic that is not a compacted one is refused if it has records without a key, which
/// compaction drops.
#[derive(Args)]
pub(crate) struct Compact {
    /// The topic
    #[arg(value_parser = topic_name)]
    name: String,
    /// Only this partition
    #[arg(long, value_name = "N")]
    partition: Option<u32>,
    /// Start a new segment first, so that the newest records are compacted too
    #[arg(long)]
    roll: bool,
    /// Memory for keys; those that do not fit take another pass
    #[arg(long, value_name = "BYTES", default_value_t = 128 << 20, value_parser = bytes)]
    memory_bytes: u64,
    /// Most bytes read and written in a second; 0 for no limit
    #[arg(long, value_name = "BYTES", default_value_t = 0, value_parser = bytes)]
    bytes_per_s: u64,
    /// How long tombstones stay after the first compaction that saw them, in ms, or e.g. 1d
    #[arg(long, value_name = "TIME", default_value_t = 24 * 3600 * 1000, value_parser = duration_ms)]
    delete_retention_ms: u64,
    /// Leave out segments with records younger than this
    #[arg(long, value_name = "TIME", default_value_t = 0, value_parser = duration_ms)]
    min_compaction_lag_ms: u64,
    /// Largest segment file that smaller ones are merged to
    #[arg(long, value_name = "BYTES", value_parser = bytes_u32)]
    segment_bytes: Option<u32>,
}

impl Compact {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let dir = global.data_dir()?;
        // `Engine::open` would create a missing directory.
        if !dir.is_dir() {
            let what = format!("data directory {}", dir.display());
            return Err(Error::NotFound { what }.into());
        }
        let mut config = crate::config(&dir);
        config.compaction_memory_bytes = self.memory_bytes;
        config.compaction_bytes_per_s = self.bytes_per_s;
        config.partition.cleanup_policy = CleanupPolicy::Compact;
        config.partition.delete_retention_ms = self.delete_retention_ms;
        config.partition.min_compaction_lag_ms = self.min_compaction_lag_ms;
        config.partition.segment_bytes =
            self.segment_bytes.unwrap_or(config.partition.segment_bytes);
        let engine = dir_lock::open(&config, global)?;
        let done = self.compact(&engine, global, out);
        // If both fail, the error of the compaction says more.
        let closed = engine.close();
        done?;
        closed?;
        Ok(Exit::Done)
    }

    fn compact(&self, engine: &Engine, global: &Global, out: &mut Output) -> Result<(), Failure> {
        let partitions = match self.partition {
            Some(partition_index) => vec![engine.partition(&self.name, partition_index)?],
            None => engine.topic(&self.name)?,
        };
        if partitions.is_empty() {
            return Err(Error::NotFound { what: format!("topic {}", self.name) }.into());
        }
        let mut is_ordinary = false;
        // All partitions are checked before the first one changes.
        for partition in &partitions {
            is_ordinary |= self.check(partition)?;
        }
        if is_ordinary && !global.quiet {
            let name = &self.name;
            eprintln!(
                "note: {name} is not a compacted topic: what comes is not compacted by itself"
            );
            eprintln!("  loglane topics alter {name} --set cleanup.policy=compact makes it one");
        }
        for partition in partitions {
            if self.roll {
                partition.roll()?;
            }
            self.one(&partition, global, out)?;
        }
        Ok(())
    }

    /// True if the topic is not set to be compacted. The command compacts it all the same, but only if each record has
    /// a key, because compaction deletes records without one.
    fn check(&self, partition: &Partition) -> Result<bool, Failure> {
        let stored = partition.stored_settings();
        let name = &self.name;
        let next = format!(
            "if it is to be a compacted topic, say so: loglane topics alter {name} --set cleanup.policy=compact"
        );
        if let Some(policy) = stored.get("cleanup_policy") {
            return match policy.contains("compact") {
                true => Ok(false),
                false => Err(Failure::new(format!("{name} has cleanup.policy={policy}"), next)),
            };
        }
        // Kafka has compacted it before.
        if partition.compaction_status()?.cleaned_offset.is_some() {
            return Ok(false);
        }
        match first_without_key(partition)? {
            None => Ok(true),
            Some(offset) => {
                let partition = partition.name();
                let what = format!(
                    "{name} is not a compacted topic, and compaction would drop its records without a key, such as \
                     offset {offset} of {partition}"
                );
                Err(Failure::new(what, next))
            }
        }
    }

    fn one(&self, partition: &Partition, global: &Global, out: &mut Output) -> Result<(), Failure> {
        let before = partition.stat();
        let run = partition.compact()?;
        let (after, status) = (partition.stat(), partition.compaction_status()?);
        let name = partition.name();
        let cleaned = status.cleaned_offset.map(|offset| offset.0);
        if global.quiet {
            return Ok(());
        }
        let text = || {
            format!(
                "{name}: bytes={} -> {} ({}) segments={} -> {} passes={} compacted-below={}",
                before.bytes,
                after.bytes,
                bytes_human(after.bytes),
                before.segments,
                after.segments,
                run.passes,
                cleaned.map_or("none".into(), |offset| offset.to_string()),
            )
        };
        let object = || {
            json!({
                "topic": name.topic(), "partition": name.partition(), "passes": run.passes,
                "bytes_before": before.bytes, "bytes_after": after.bytes,
                "segments_before": before.segments, "segments_after": after.segments,
                "records_read": run.records_read, "records_kept": run.records_kept,
                "cleaned_offset": cleaned,
            })
        };
        Ok(out.item(text, object)?)
    }
}

/// The offset of the first record without a key, which compaction would delete.
fn first_without_key(partition: &Partition) -> Result<Option<Offset>, Failure> {
    let options = FetchOptions {
        max_bytes: 4 << 20,
        isolation: Isolation::LogEnd,
        ..FetchOptions::default()
    };
    let mut offset = partition.log_start_offset();
    while offset < partition.log_end_offset() {
        let lease = partition.fetch(offset, &options)?;
        let bytes = lease.to_vec()?;
        for batch in Batches::new(&bytes) {
            let (_, batch) = batch.map_err(|(_, fault)| unsound(&fault))?;
            if batch.header().attributes.is_control() {
                continue;
            }
            let records = batch.decode().map_err(|fault| unsound(&fault))?;
            for record in records.records() {
                let record = record.map_err(|fault| unsound(&fault))?;
                if record.key.is_none() && record.offset >= offset.0 {
                    return Ok(Some(Offset(record.offset)));
                }
            }
        }
        offset = lease.next_offset();
    }
    Ok(None)
}

fn unsound(fault: &dyn std::fmt::Display) -> Failure {
    Failure::new(format!("cannot read a batch: {fault}"), "loglane verify says where it is")
}
