//! A point-in-time snapshot of a whole data directory: where each log started and ended at one instant, with the values, the
//! offsets of groups and the settings of that instant.
//!
//! A snapshot holds no records and keeps no file from being deleted, so it costs the writer nothing after it was taken. Who
//! copies the records (`backup/`) takes a second snapshot afterwards, which says whether they were still the same.
//!
//! | file | what |
//! |---|---|
//! | `barrier.rs` | the write barrier, which keeps log starts and ends from moving while they are read |
//! | `rewrites.rs` | truncations, compactions and deletions between two snapshots |
//! | `format.rs` | a snapshot as bytes |
//! | `exchange.rs` | how another process asks the writer for one |
//!
//! `engine/snapshot.rs` takes them.

#![forbid(unsafe_code)]

mod barrier;
mod exchange;
mod format;
mod rewrites;

pub(crate) use barrier::WriteBarrier;
pub(crate) use exchange::{Requester, Responder, SNAPSHOT_FILE};
pub(crate) use rewrites::{RewriteHistory, Rewrites};

use crate::topic::TopicPartition;
use std::collections::BTreeMap;
use uuid::Uuid;

/// A data directory at one instant.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct DirSnapshot {
    /// All partitions. One without bounds is as its files say: the engine has not opened it, or it has failed.
    pub(crate) logs: BTreeMap<TopicPartition, Option<LogBounds>>,
    /// The content of `loglane-settings`; empty if there is no such file.
    pub(crate) settings: String,
    /// The content of `loglane-state`; empty if there is no such file.
    pub(crate) state: Vec<u8>,
    pub(crate) history: RewriteHistory,
}

/// The offsets of a log in a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LogBounds {
    pub(crate) topic_id: Option<Uuid>,
    /// Where the log begins in a remote store (`log/remote_start.rs`).
    pub(crate) remote_start: Option<i64>,
    pub(crate) log_start: i64,
    pub(crate) last_stable: i64,
    pub(crate) high_watermark: i64,
    pub(crate) log_end: i64,
    /// Where the log ended when the engine opened it first.
    pub(crate) end_at_open: i64,
}
