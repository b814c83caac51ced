//! Builds batches of dead letters (KIP-1191). The headers of a letter say which record was archived, and why.
//!
//! When the topic refuses a batch, the next one asks less of it:
//!
//! | the topic refuses | the next batch has |
//! |---|---|
//! | the size of several letters | half as many bytes |
//! | the size of one letter | no value, and then no key either |
//! | a letter without a key, since it is compacted | a key that names the group and the record |

#![forbid(unsafe_code)]

use super::in_flight::{Archiving, Reason};
use super::state::SharePartitionKey;
use crate::configs::QueueRules;
use loglane::format::{BatchBuilder, Codec};
use loglane::{Error, Isolation, Partition, StoredRecord};
use loglane_protocol::ResponseError as Code;
use std::ops::Range;

/// A batch has at most this many bytes of keys, values and headers, or one letter.
const BATCH_BYTES: usize = 64 << 10;

/// The letters that consecutive records still need.
pub(super) struct DeadLetters {
    key: SharePartitionKey,
    log: Partition,
    pub(super) offsets: Range<i64>,
    delivery_count: i16,
    reason: Reason,
    copies_records: bool,
    bytes_max: usize,
    /// What the first letter has of its record.
    content: Content,
    makes_keys: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Content {
    KeyAndValue,
    SharePartitionKey,
    Nothing,
}

/// The size of a batch of letters.
#[derive(Clone, Copy)]
pub(super) struct Size {
    count: i64,
    bytes: usize,
}

impl DeadLetters {
    pub(super) fn new(
        key: SharePartitionKey,
        log: Partition,
        records: Archiving,
        rules: &QueueRules,
    ) -> DeadLetters {
        let Archiving { offsets, delivery_count, reason } = records;
        // The coordinator stores no reason, so an earlier leader's is inferred from the count.
        let reason = reason.unwrap_or(match delivery_count >= rules.deliveries_max {
            true => Reason::TooManyDeliveries,
            false => Reason::Rejected,
        });
        DeadLetters {
            key,
            log,
            offsets,
            delivery_count,
            reason,
            copies_records: rules.copies_records,
            bytes_max: BATCH_BYTES,
            content: Content::KeyAndValue,
            makes_keys: false,
        }
    }

    /// Builds a batch for the first records. This waits for the disk. A record that is deleted or damaged gets only the headers.
    pub(super) fn batch(&self, now_ms: i64) -> Result<(Vec<u8>, Size), Error> {
        // The records were committed, but the high watermark of a new leader may be below them for a moment.
        let records = self.log.records(self.offsets.start).isolation(Isolation::LogEnd);
        let mut records = records.filter(|read| !read.as_ref().is_err_and(is_lost)).peekable();
        let (mut batch, mut size) = (BatchBuilder::new(Codec::None), Size { count: 0, bytes: 0 });
        let invalid = |fault| Error::InvalidBatch {
            partition: self.log.name().to_string(),
            position: 0,
            fault,
        };
        for offset in self.offsets.clone() {
            let is_next = |read: &Result<StoredRecord, Error>| {
                read.as_ref().map_or(true, |record| record.offset.0 == offset)
            };
            let record = self.copies_records.then(|| records.next_if(is_next)).flatten();
            let (key, value) = match (record.transpose()?, self.content) {
                (Some(record), Content::KeyAndValue) => (record.key, record.value),
                (Some(record), Content::SharePartitionKey) => (record.key, None),
                _ => (None, None),
            };
            let key = key.or_else(|| self.makes_keys.then(|| self.key_of(offset).into()));
            let headers = self.headers(offset);
            let bytes = key.iter().chain(&value).map(|part| part.len()).sum::<usize>()
                + headers.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
            if size.count > 0
                && (size.bytes + bytes > self.bytes_max || self.content != Content::KeyAndValue)
            {
                break;
            }
            let headers = headers.each_ref().map(|(name, value)| (*name, Some(value.as_bytes())));
            batch.append(now_ms, key.as_deref(), value.as_deref(), &headers).map_err(invalid)?;
            size = Size { count: size.count + 1, bytes: size.bytes + bytes };
        }
        Ok((batch.build().map_err(invalid)?, size))
    }

    fn key_of(&self, offset: i64) -> String {
        format!("{}:{}:{offset}", self.key.group.as_str(), self.log.name())
    }

    fn headers(&self, offset: i64) -> [(&'static str, String); 6] {
        // Programs that read dead letters compare these two texts, so they are Kafka's.
        let why = match self.reason {
            Reason::TooManyDeliveries => "Offset delivery count exceeded the threshold.",
            Reason::Rejected => "Offset rejected by client.",
        };
        [
            ("__dlq.errors.topic", self.log.name().topic().to_owned()),
            ("__dlq.errors.partition", self.key.partition.to_string()),
            ("__dlq.errors.offset", offset.to_string()),
            ("__dlq.errors.group", self.key.group.to_string()),
            ("__dlq.errors.delivery.count", self.delivery_count.to_string()),
            ("__dlq.errors.message", why.to_owned()),
        ]
    }

    /// Notes that the topic has stored the last batch.
    pub(super) fn stored(&mut self, size: Size) {
        if self.content != Content::KeyAndValue && self.copies_records {
            tracing::warn!(
                group = %self.key.group, partition = %self.log.name(), offset = self.offsets.start,
                "a dead letter lacks the value of its record, which is larger than max.message.bytes of the topic of dead letters"
            );
        }
        self.offsets.start += size.count;
        self.content = Content::KeyAndValue;
    }

    /// Notes that the topic has refused the last batch. False if no other batch would do better.
    pub(super) fn refused(&mut self, size: Size, code: Code) -> bool {
        let is_too_large = matches!(code, Code::MessageTooLarge | Code::RecordListTooLarge);
        match self.content {
            _ if code == Code::InvalidRecord && !self.makes_keys => self.makes_keys = true,
            _ if !is_too_large => return false,
            _ if size.count > 1 => self.bytes_max = size.bytes / 2,
            Content::KeyAndValue => self.content = Content::SharePartitionKey,
            Content::SharePartitionKey => self.content = Content::Nothing,
            Content::Nothing => return false,
        }
        true
    }
}

/// Whether a later read would not find the records either.
fn is_lost(error: &Error) -> bool {
    matches!(
        error,
        Error::OffsetOutOfRange { .. } | Error::Damaged { .. } | Error::InvalidBatch { .. }
    )
}
