//! Retention: how long records stay, who may keep them longer, and why a segment is still here.
//!
//! ```text
//! round:  each partition ─▶ its shard: facts ─▶ policy ─▶ delete below an offset
//!         over the limit of the directory? the oldest segment of any partition, again and again
//! ```
//!
//! | file | what |
//! |---|---|
//! | `policy.rs` | which segments may go: a pure decision |
//! | `facts.rs` | what is known of segments |
//! | `apply.rs` | facts, policy and deletion on the shard that owns a log |
//! | `pins.rs` | who needs records, what for, until when; durable |
//! | `explain.rs` | why each segment is still here |
//! | `dormant.rs` | the same for a partition that is not open |
//! | `stat.rs` | what went, and why |
//!
//! `partition/retain.rs` is what a [`crate::Partition`] offers of it, `engine/retention_round.rs` the round over all partitions.
//!
//! Deletion is Kafka's, in two steps: files get their `.deleted` names at once and are unlinked after
//! `file_delete_delay_ms`, when no lease holds them; at once when space is short.

#![forbid(unsafe_code)]

pub(crate) mod apply;
pub(crate) mod dormant;
pub(crate) mod explain;
pub(crate) mod facts;
pub(crate) mod pins;
pub(crate) mod policy;
pub(crate) mod stat;
#[cfg(all(test, not(loom)))]
mod tests;

pub(crate) use explain::explain;
pub use explain::{Explanation, KeptBy, SegmentExplanation};
pub use pins::{Pin, PinId};
pub(crate) use pins::{Pins, TopicIdPartition};
pub use policy::DeleteReason;
pub(crate) use stat::Counters;
pub use stat::{Deleted, RetentionStat};

use crate::checkpoint;
use crate::config::PartitionSettings;
use crate::error::Result;
use crate::io::{Clock, Disk};
use crate::settings::Store;
use std::path::Path;
use std::sync::Arc;

/// What retention needs for a directory: the settings, the pins and its counters.
pub(crate) struct RetentionContext {
    pub(crate) settings: Store,
    pub(crate) pins: Pins,
    pub(crate) counters: Counters,
    pub(crate) clock: Arc<dyn Clock>,
}

/// The files that they are read from.
pub(crate) const CONTEXT_FILES: [&str; 3] =
    [crate::settings::SETTINGS_FILE, pins::PINS_FILE, checkpoint::CLEANER_OFFSETS];

/// Reads settings and pins of a directory.
pub(crate) fn open_retention_context(
    dir: &Path,
    defaults: &PartitionSettings,
    clock: &Arc<dyn Clock>,
    disk: &Arc<dyn Disk>,
) -> Result<RetentionContext> {
    let cleaned = dir.join(checkpoint::CLEANER_OFFSETS);
    // The open of the directory reports a corrupt file.
    let (cleaned, _) = checkpoint::read_sound_offsets(disk.as_ref(), &cleaned)?;
    let compacted = cleaned.into_keys().collect();
    Ok(RetentionContext {
        settings: Store::open(Arc::clone(disk), dir, defaults.clone(), compacted)?,
        pins: Pins::open(Arc::clone(disk), dir)?,
        counters: Counters::default(),
        clock: Arc::clone(clock),
    })
}
