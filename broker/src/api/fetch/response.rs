//! A fetch response, written around the records: the encoder of the messages would want them in memory.

#![forbid(unsafe_code)]

use super::{CachedPartition, PartitionResult};
use crate::fields::put_varint;
use crate::net::Response;
use bytes::{BufMut, BytesMut};
use loglane_protocol::messages::FetchResponse;

/// Versions from which strings and counts are compact, and topics have ids instead of names.
const COMPACT: i16 = 12;
const BY_ID: i16 = 13;

pub(super) fn write(
    response: &mut Response,
    version: i16,
    throttle_ms: i32,
    session_id: i32,
    found: Vec<(&CachedPartition, PartitionResult)>,
) -> Result<(), String> {
    let is_compact = version >= COMPACT;
    let bytes = response.bytes();
    bytes.put_i32(throttle_ms);
    if version >= 7 {
        bytes.put_i16(0); // no error
        bytes.put_i32(session_id);
    }
    // Partitions of a topic stand together as they were asked for.
    let is_same_topic =
        |(a, _): &(&CachedPartition, PartitionResult),
         (b, _): &(&CachedPartition, PartitionResult)| a.is_of(&b.topic, b.topic_id);
    let counts: Vec<usize> = found.chunk_by(is_same_topic).map(<[_]>::len).collect();
    put_count(bytes, is_compact, counts.len());
    let mut found = found.into_iter();
    for count in counts {
        let mut partitions = found.by_ref().take(count).peekable();
        let Some((topic, _)) = partitions.peek() else { break };
        put_topic(response.bytes(), version, topic)?;
        put_count(response.bytes(), is_compact, count);
        for (_, found) in partitions {
            put_partition(response, version, found)?;
        }
        end_struct(response, is_compact);
    }
    end_struct(response, is_compact);
    Ok(())
}

fn put_topic(bytes: &mut BytesMut, version: i16, topic: &CachedPartition) -> Result<(), String> {
    if version >= BY_ID {
        bytes.put_slice(topic.topic_id.as_bytes());
        return Ok(());
    }
    if version >= COMPACT {
        put_varint(bytes, topic.topic.len() + 1);
    } else {
        bytes.put_i16(i16::try_from(topic.topic.len()).map_err(|error| error.to_string())?);
    }
    bytes.put_slice(topic.topic.as_bytes());
    Ok(())
}

fn put_partition(
    response: &mut Response,
    version: i16,
    found: PartitionResult,
) -> Result<(), String> {
    let bytes = response.bytes();
    found.data.encode_in::<FetchResponse>(bytes, version).map_err(|error| error.to_string())?;
    let Some(lease) = found.lease.filter(|lease| lease.bytes() > 0) else { return Ok(()) };
    // It ends with its records, which are empty here, and with tagged fields, of which it has none.
    let length = i32::try_from(lease.bytes()).map_err(|error| error.to_string())?;
    if version >= COMPACT {
        bytes.truncate(bytes.len() - 2);
        put_varint(bytes, length.unsigned_abs() as usize + 1);
    } else {
        bytes.truncate(bytes.len() - 4);
        bytes.put_i32(length);
    }
    response.put_records(lease).map_err(|error| error.to_string())?;
    end_struct(response, version >= COMPACT);
    Ok(())
}

/// No tagged fields.
fn end_struct(response: &mut Response, is_compact: bool) {
    if is_compact {
        response.bytes().put_u8(0);
    }
}

fn put_count(bytes: &mut BytesMut, is_compact: bool, count: usize) {
    if is_compact {
        put_varint(bytes, count + 1);
    } else {
        bytes.put_i32(i32::try_from(count).unwrap_or(i32::MAX));
    }
}
