//! Offsets that consumer groups have committed (Kafka: `OffsetMetadataManager`).

#![forbid(unsafe_code)]

pub(super) mod commit;
pub(super) mod delete;
pub(super) mod fetch;
pub(super) mod transactional;

use super::Request;
use crate::broker::Broker;
use crate::groups::{Committed, Committer, NewOffset, ShardContext, Stale};
use crate::net::Responder;
use crate::topics::Topic;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use std::sync::Arc;

/// The version in which topics have ids and no names.
const WITH_IDS: i16 = 10;

/// Checks the partitions of a topic in either kind of commit, and adds those that pass to `$offsets`. Gives each its part of the response.
macro_rules! check_partitions {
    ($broker:expr, $topic:expr, $found:expr, $offsets:expr, $response:ident) => {
        Vec::from_iter($topic.partitions.iter().map(|one| {
            let (partition_index, metadata) =
                (one.partition_index, one.committed_metadata.as_deref());
            let offset = (one.committed_offset, one.committed_leader_epoch);
            let new = super::new_offset($broker, &$found, partition_index, offset, metadata);
            $response {
                partition_index,
                error_code: crate::error::error_code(new.map(|new| $offsets.push(new))),
            }
        }))
    };
}
use check_partitions;

/// What is to be stored of an offset, if it may be. Nothing of it keeps the request in memory.
fn new_offset(
    broker: &Broker,
    topic: &Result<Arc<Topic>, Code>,
    partition: i32,
    (offset, leader_epoch): (i64, i32),
    metadata: Option<&str>,
) -> Result<NewOffset, Code> {
    let topic = with_partition(topic, partition)?;
    let metadata = metadata.unwrap_or_default();
    // Kafka counts as Java does.
    if metadata.encode_utf16().count() > broker.options.offset_metadata_max {
        return Err(Code::OffsetMetadataTooLarge);
    }
    let offset = Committed {
        offset,
        leader_epoch: leader_epoch.max(-1),
        metadata: StrBytes::from_string(metadata.to_owned()),
        committed_ms: broker.now_ms(),
        expires_ms: None,
        topic_id: topic.id,
    };
    Ok((topic.name.0.clone(), partition, offset))
}

/// Checks whether a client may commit. Takes out the offsets that it may not commit any more, or not yet. `missing` is the code for a group
/// that does not exist.
fn may_commit(
    shard: &mut ShardContext<'_>,
    group: &StrBytes,
    by: &Committer<'_>,
    offsets: &mut Vec<NewOffset>,
    missing: Code,
) -> Result<Stale, Code> {
    shard.check_commit(group, by).map_err(|code| match code {
        Code::GroupIdNotFound => missing,
        code => code,
    })?;
    let stale = shard.take_stale(group, by, offsets);
    // The record of each offset has the group's id in its key. A batch that the log would refuse for these alone is not built.
    shard.check_batch_size(group.len() * offsets.len()).map(|()| stale)
}

/// A topic that was found, if it has this partition.
fn with_partition(found: &Result<Arc<Topic>, Code>, number: i32) -> Result<&Topic, Code> {
    let found = found.as_deref().map_err(|code| *code)?;
    found.has(number).then_some(found).ok_or(Code::UnknownTopicOrPartition)
}
