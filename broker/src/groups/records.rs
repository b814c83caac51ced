//! The records of `__consumer_offsets`, byte for byte as Kafka 4.3.1 writes them (Kafka's `GroupCoordinatorRecordSerde`). A key begins with the
//! record type, a value with its version.
//!
//! | kind | key | value |
//! |---|---|---|
//! | 0, 1 | group, topic, partition | committed offset; versions 0 to 4 are read, 4 is written, or 1 if it has its own time to expire. One that never does has a tagged field that Kafka passes over |
//! | 2 | group | generation and members; versions 0 to 4 are read, 3 is written |
//! | 3 to 8, 16 | group, then more | state of groups of the consumer protocol: see `consumer::records` |
//! | 10 to 15 | group, then more | state of share groups: see `share::records` |
//! | 17, 19 to 23 | group, then more | state of groups of Kafka Streams: see `streams::records` |
//! | others | group, then more | state of other protocols, which is kept as it is |

#![forbid(unsafe_code)]

use super::consumer::RecordKey;
use super::recorded::GroupRecordKey;
use super::share;
use super::{own, streams};
use crate::coordinator::{numbered, read_key, read_value, write_key, write_value};
use bytes::Bytes;
use loglane::Uuid;
pub(super) use loglane_protocol::messages::group_metadata_value::MemberMetadata as StoredMember;
use loglane_protocol::messages::{
    GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue,
};
use loglane_protocol::{Mark, StrBytes};

const OFFSET_OF_OLD: i16 = 0;
const OFFSET: i16 = 1;
const GROUP: i16 = 2;
/// The time to expire of an offset that stays until somebody deletes it.
pub(crate) const NEVER: i64 = i64::MAX;

/// What a record is about.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Key {
    Offset {
        group: StrBytes,
        topic: StrBytes,
        partition: i32,
    },
    Group {
        group: StrBytes,
    },
    /// Of a group of the consumer protocol.
    Consumer {
        group: StrBytes,
        record: RecordKey,
    },
    /// Of a group of Kafka Streams.
    Streams {
        group: StrBytes,
        record: streams::RecordKey,
    },
    /// Of a share group.
    Share {
        group: StrBytes,
        record: share::RecordKey,
    },
    /// Of a kind that this broker does not know.
    Other,
}

/// An offset that a group has committed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Committed {
    pub(crate) offset: i64,
    /// −1 if the client did not say it.
    pub(crate) leader_epoch: i32,
    pub(crate) metadata: StrBytes,
    pub(crate) committed_ms: i64,
    /// If the client has chosen it, which old ones can.
    pub(crate) expires_ms: Option<i64>,
    /// Nil if it is not known.
    pub(crate) topic_id: Uuid,
}

/// A group as it was when its last rebalance was complete.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct StoredGroup {
    pub(super) protocol_type: StrBytes,
    pub(super) generation: i32,
    pub(super) protocol: Option<StrBytes>,
    pub(super) leader: Option<StrBytes>,
    /// Since when it is in its state.
    pub(super) since_ms: Option<i64>,
    pub(super) members: Vec<StoredMember>,
}

impl Key {
    /// `None` if the key is damaged.
    pub(super) fn read(key: &[u8]) -> Option<Key> {
        let (kind, fields) = numbered(key)?;
        Some(match kind {
            OFFSET_OF_OLD | OFFSET => {
                let OffsetCommitKey { group, topic, partition } = read_key(fields)?;
                Key::Offset { group, topic, partition }
            }
            GROUP => Key::Group { group: read_key::<GroupMetadataKey>(fields)?.group },
            3..=8 | 16 => {
                let (group, record) = RecordKey::read(kind, fields)?;
                Key::Consumer { group, record }
            }
            10..=15 => {
                let (group, record) = share::RecordKey::read(kind, fields)?;
                Key::Share { group, record }
            }
            17 | 19..=23 => {
                let (group, record) = streams::RecordKey::read(kind, fields)?;
                Key::Streams { group, record }
            }
            _ => Key::Other,
        })
    }
}

pub(crate) fn offset_key(
    group: impl Into<StrBytes>,
    topic: impl Into<StrBytes>,
    partition: i32,
) -> Bytes {
    let (group, topic) = (group.into(), topic.into());
    write_key(OFFSET, &OffsetCommitKey { group, topic, partition })
}

pub(super) fn group_key(group: impl Into<StrBytes>) -> Bytes {
    write_key(GROUP, &GroupMetadataKey { group: group.into() })
}

impl Committed {
    /// `None` if the value is damaged or of a version that is not known.
    pub(super) fn read(value: &[u8]) -> Option<Committed> {
        let value: OffsetCommitValue = read_value(value)?;
        let expires_ms = Some(value.expire_timestamp).filter(|time| *time >= 0);
        Some(Committed {
            offset: value.offset,
            leader_epoch: value.leader_epoch,
            // Most are empty. The others need not keep the whole value in memory.
            metadata: own(&value.metadata),
            committed_ms: value.commit_timestamp,
            expires_ms: if value.stays.0 { Some(NEVER) } else { expires_ms },
            topic_id: value.topic_id,
        })
    }

    pub(crate) fn write(&self) -> Bytes {
        // Version 1 has a time to expire, and no id.
        let is_old = |time: i64| time != NEVER || self.topic_id.is_nil();
        let version = if self.expires_ms.is_some_and(is_old) { 1 } else { 4 };
        let value = OffsetCommitValue {
            offset: self.offset,
            leader_epoch: self.leader_epoch,
            metadata: self.metadata.clone(),
            commit_timestamp: self.committed_ms,
            expire_timestamp: self.expires_ms.unwrap_or(-1),
            topic_id: self.topic_id,
            stays: Mark(self.expires_ms.is_some()),
        };
        write_value(&value, version)
    }
}

impl StoredGroup {
    /// `None` if the value is damaged or of a version that is not known.
    pub(super) fn read(value: &[u8]) -> Option<StoredGroup> {
        let value: GroupMetadataValue = read_value(value)?;
        Some(StoredGroup {
            protocol_type: value.protocol_type,
            generation: value.generation,
            protocol: value.protocol,
            leader: value.leader,
            since_ms: Some(value.current_state_timestamp).filter(|time| *time >= 0),
            members: value.members,
        })
    }

    pub(super) fn write(&self) -> Bytes {
        let value = GroupMetadataValue {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            current_state_timestamp: self.since_ms.unwrap_or(-1),
            members: self.members.clone(),
        };
        write_value(&value, 3)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Reads hexadecimal digits.
    pub(crate) fn bytes(digits: &str) -> Vec<u8> {
        let pairs = digits.as_bytes().chunks(2);
        pairs
            .map(|two| u8::from_str_radix(std::str::from_utf8(two).unwrap(), 16).unwrap())
            .collect()
    }

    /// What Kafka 4.3.1 has written for a console consumer.
    const GROUP_KEY: &str = "00020007636c6173736963";
    const GROUP_VALUE: &str = "00030008636f6e73756d657200000001000572616e67650035636f6e736f6c652d636f6e73756d65722d3863353731\
        3732622d613735632d343464382d623437332d396235393261366433626231000001a29870a071000000010035636f6e736f6c652d636f6e7375\
        6d65722d38633537313732622d613735632d343464382d623437332d396235393261366433626231ffff0010636f6e736f6c652d636f6e73756d\
        6572000a2f3132372e302e302e31000493e00000afc800000017000300000001000174ffffffff00000000ffffffffffff0000001d0003000000\
        0100017400000003000000000000000100000002ffffffff";
    const OFFSET_KEY: &str = "000100036e657700017400000002";
    const OFFSET_VALUE: &str =
        "0004000000000000000fffffffff01000001a29870a319010010a94395cbaa8d482182ecd5f0d6b63c84";

    #[test]
    fn records_are_those_of_kafka_byte_for_byte() {
        let (key, value) = (bytes(OFFSET_KEY), bytes(OFFSET_VALUE));
        let offset = Committed::read(&value).unwrap();
        assert_eq!((offset.offset, offset.leader_epoch, offset.metadata.as_str()), (15, -1, ""));
        assert_eq!((offset.write(), offset_key("new", "t", 2)), (value.into(), key.clone().into()));
        let (group, topic) = ("new".into(), "t".into());
        assert_eq!(Key::read(&key), Some(Key::Offset { group, topic, partition: 2 }));

        let (key, value) = (bytes(GROUP_KEY), bytes(GROUP_VALUE));
        let group = StoredGroup::read(&value).unwrap();
        assert_eq!((group.generation, group.members.len()), (1, 1));
        assert_eq!(group.members[0].client_host.as_str(), "/127.0.0.1");
        assert_eq!((group.write(), group_key("classic")), (value.into(), key.clone().into()));
        assert_eq!(Key::read(&key), Some(Key::Group { group: "classic".into() }));
    }

    #[test]
    fn an_offset_with_its_own_time_to_expire_keeps_it() {
        let mut offset = Committed::read(&bytes(OFFSET_VALUE)).unwrap();
        offset.expires_ms = Some(NEVER);
        assert_eq!(Committed::read(&offset.write()), Some(offset.clone()));
        (offset.expires_ms, offset.topic_id) = (Some(9), Uuid::nil());
        assert_eq!(Committed::read(&offset.write()), Some(offset));
    }

    #[test]
    fn an_offset_that_stays_has_a_tagged_field_of_its_own() {
        let (fields, id) = OFFSET_VALUE.split_at(OFFSET_VALUE.len() - 38);
        let mut offset = Committed::read(&bytes(OFFSET_VALUE)).unwrap();
        offset.expires_ms = Some(NEVER);
        // Two tagged fields instead of one: the second is number 100, and has no bytes.
        let stays = bytes(&format!("{fields}02{}6400", &id[2..]));
        assert_eq!((Committed::read(&stays), offset.write()), (Some(offset.clone()), stays.into()));
        // A field that came later is passed over.
        offset.expires_ms = None;
        let later = bytes(&format!("{fields}02{}6501ff", &id[2..]));
        assert_eq!(Committed::read(&later), Some(offset));
    }

    #[test]
    fn what_is_cut_or_of_a_version_to_come_is_not_read() {
        for value in [bytes(OFFSET_VALUE), bytes(GROUP_VALUE)] {
            for length in 0..value.len() {
                assert_eq!(Committed::read(&value[..length]).filter(|_| value.len() < 50), None);
                assert_eq!(StoredGroup::read(&value[..length]), None);
            }
            let mut later = value;
            later[1] = 5;
            assert_eq!((Committed::read(&later), StoredGroup::read(&later)), (None, None));
        }
        assert_eq!(Key::read(&[0, 9, 0, 1, b'g']), Some(Key::Other));
        assert_eq!((Key::read(&[0]), Key::read(&[0, 2, 0, 9])), (None, None));
    }
}
