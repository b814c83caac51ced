//! What the group, transaction and share coordinators have in common: each keeps its state in an internal topic (Kafka's `CoordinatorRuntime`).
//!
//! | file | what |
//! |---|---|
//! | `topic.rs` | the topic, and what the coordinator has for each of its partitions |
//! | `partition.rs` | one partition: it is loaded when somebody needs it, and tasks run one at a time |
//! | `shard_context.rs` | what a task has while it runs, and the timer |
//! | `writes.rs` | changes on their way into the log: they are committed, rolled back or postponed |
//! | `append.rs` | makes batches of changes, and reads them back |
//! | `record.rs` | keys and values as Kafka writes them |
//!
//! In a cluster the leader of a partition is its coordinator. Each election makes a new `CoordinatorPartition`, so that no late answer of the disk or of another
//! broker reaches the state of a later epoch.
//!
//! When the coordinator resigns, its partition drops the state and the log. All requests that wait, and all later tasks, get NOT_COORDINATOR.
//!
//! The state in memory is ahead of the log while appends are under way, and an answer waits until the log has what it tells. Each change comes with a
//! function that rolls it back. `writes.rs` alone decides when that runs.

#![forbid(unsafe_code)]

mod append;
mod partition;
mod record;
mod shard_context;
#[cfg(test)]
mod tests;
mod topic;
mod writes;

pub(crate) use append::{
    AppendError, Change, built, coordinator_code, records, split, write_in_transaction,
};
pub(crate) use partition::{CoordinatorPartition, CoordinatorShard};
pub(crate) use record::{numbered, read_key, read_value, write_key, write_value};
pub(crate) use shard_context::ShardContext;
pub(crate) use topic::{
    InternalTopic, complete_settings, coordinator_of, find_partition, load_all, partition_of,
};
pub(crate) use writes::WriteOutcome;
