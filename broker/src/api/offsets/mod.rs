//! Offsets that consumer groups have committed.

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

/// An offset as a client commits it.
struct RequestedOffset<'a> {
    partition: i32,
    offset: i64,
    leader_epoch: i32,
    metadata: Option<&'a StrBytes>,
}

/// What is to be stored of an offset, if it may be. Nothing of it keeps the request in memory.
fn new_offset(
    broker: &Broker,
    topic: &Result<Arc<Topic>, Code>,
    wanted: &RequestedOffset<'_>,
) -> Result<NewOffset, Code> {
    let topic = with_partition(topic, wanted.partition)?;
    let metadata = wanted.metadata.map_or("", |text| text.as_str());
    // Kafka counts as Java does.
    if metadata.encode_utf16().count() > broker.options.offset_metadata_max {
        return Err(Code::OffsetMetadataTooLarge);
    }
    let offset = Committed {
        offset: wanted.offset,
        leader_epoch: wanted.leader_epoch.max(-1),
        metadata: StrBytes::from_string(metadata.to_owned()),
        committed_ms: broker.now_ms(),
        expires_ms: None,
        topic_id: topic.id,
    };
    Ok((topic.name.0.clone(), wanted.partition, offset))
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
    Ok(shard.take_stale(group, by, offsets))
}

/// A topic that was found, if it has this partition.
fn with_partition(found: &Result<Arc<Topic>, Code>, number: i32) -> Result<&Topic, Code> {
    let found = found.as_deref().map_err(|code| *code)?;
    found.has(number).then_some(found).ok_or(Code::UnknownTopicOrPartition)
}
