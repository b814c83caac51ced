//! Which records of a batch a topic does not take (Kafka: `LogValidator`). Their producer then tells those who sent them from those whose records were
//! only in the same batch, and may be sent again.

#![forbid(unsafe_code)]

use bytes::Bytes;
use loglane::format::{Batch, BatchFault, Codec, HEADER_BYTES, Record, decompress};
use loglane_protocol::StrBytes;
use loglane_protocol::messages::produce_response::BatchIndexAndErrorMessage;

/// Most bytes of records that are looked through. Of a larger batch the producer is told of one record.
const BYTES_MAX: usize = 64 << 20;
/// Most records that a response names.
const RECORDS_MAX: usize = 100_000;

/// Whether it is records that are refused, and not the whole batch.
pub(super) fn is_about_records(error: &loglane::Error) -> bool {
    use BatchFault::{KeyMissing, Timestamp};
    matches!(
        error,
        loglane::Error::InvalidBatch { fault: KeyMissing { .. } | Timestamp { .. }, .. }
    )
}

/// Every record that has the fault which `error` tells of the first one. This can take a while.
pub(super) fn records(batch: &Bytes, error: &loglane::Error) -> Vec<BatchIndexAndErrorMessage> {
    let loglane::Error::InvalidBatch { fault, .. } = error else { return Vec::new() };
    let told = |number: i32, why: &'static str| {
        BatchIndexAndErrorMessage::default()
            .with_batch_index(number)
            .with_batch_index_error_message(Some(StrBytes::from_static_str(why)))
    };
    match *fault {
        BatchFault::KeyMissing { record } => {
            let numbers = numbers(batch, record, |record| record.key.is_none());
            let why = "A record of a compacted topic needs a key";
            numbers.into_iter().map(|number| told(number, why)).collect()
        }
        BatchFault::Timestamp { record, earliest, latest, .. } => {
            let numbers = numbers(batch, record, |record| {
                record.timestamp != -1 && !(earliest..=latest).contains(&record.timestamp)
            });
            let why = "The topic does not take a record of this time";
            numbers.into_iter().map(|number| told(number, why)).collect()
        }
        _ => Vec::new(),
    }
}

/// The places of records in their batch, by a test that the first of them has failed.
fn numbers(batch: &[u8], first: i32, is_refused: impl Fn(&Record<'_>) -> bool) -> Vec<i32> {
    let Some(decoded) = bounded(batch).and_then(|batch| batch.decode().ok()) else {
        return vec![first];
    };
    let records = (0..).zip(decoded.records().map_while(Result::ok));
    let refused = records.filter(|(_, record)| is_refused(record));
    refused.map(|(number, _)| number).take(RECORDS_MAX).collect()
}

/// The batch, if its records are no larger than what is looked through.
fn bounded(bytes: &[u8]) -> Option<Batch<'_>> {
    let batch = Batch::check(bytes).ok()?;
    let records = bytes.get(HEADER_BYTES..)?;
    let is_small = match batch.header().attributes.codec().ok()? {
        Codec::None => true,
        codec => decompress(codec, records, BYTES_MAX).is_ok(),
    };
    is_small.then_some(batch)
}
