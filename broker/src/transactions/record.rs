//! The records of `__transaction_state`: Kafka's `TransactionLogKey` and `TransactionLogValue`. Version 1 of the value is written. Version 0,
//! which Kafka wrote before its version 4, is read too.

#![forbid(unsafe_code)]

use super::transaction::{Transaction, TransactionState};
use crate::coordinator::{self, numbered, write_key, write_value};
use bytes::Bytes;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::transaction_log_value::PartitionsSchema;
use loglane_protocol::messages::{TransactionLogKey, TransactionLogValue};

/// The kind of the records of transactional ids.
const TRANSACTION: i16 = 0;

pub(super) fn key(id: &str) -> Bytes {
    let transactional_id = StrBytes::from_string(id.to_owned());
    write_key(TRANSACTION, &TransactionLogKey { transactional_id })
}

pub(super) fn value(transaction: &Transaction) -> Bytes {
    let partitions = transaction.partitions.iter().map(|(topic, indexes)| PartitionsSchema {
        topic: StrBytes::from_string(topic.clone()),
        partition_ids: indexes.iter().copied().collect(),
    });
    let is_empty = transaction.state == TransactionState::Empty;
    let value = TransactionLogValue::default()
        .with_producer_id(transaction.producer_id)
        .with_previous_producer_id(transaction.previous_producer_id)
        .with_next_producer_id(transaction.next_producer_id)
        .with_producer_epoch(transaction.epoch)
        .with_transaction_timeout_ms(transaction.timeout_ms)
        .with_transaction_status(transaction.state.code())
        .with_transaction_partitions((!is_empty).then(|| partitions.collect()))
        .with_transaction_last_update_timestamp_ms(transaction.updated_ms)
        .with_transaction_start_timestamp_ms(transaction.start_ms)
        .with_client_transaction_version(transaction.version);
    write_value(&value, 1)
}

/// `None` if it is of another kind, as an upgrade that was taken back may leave them.
pub(super) fn read_key(bytes: &[u8]) -> Option<StrBytes> {
    let (kind, fields) = numbered(bytes)?;
    let key = coordinator::read_key::<TransactionLogKey>(fields).filter(|_| kind == TRANSACTION);
    key.map(|key| key.transactional_id)
}

/// `None` if it is not as Kafka writes it.
pub(super) fn read_value(bytes: &[u8]) -> Option<Transaction> {
    let value: TransactionLogValue = coordinator::read_value(bytes)?;
    let partitions = value.transaction_partitions.into_iter().flatten();
    let partitions = partitions
        .map(|topic| (topic.topic.as_str().to_owned(), topic.partition_ids.into_iter().collect()));
    Some(Transaction {
        previous_producer_id: value.previous_producer_id,
        next_producer_id: value.next_producer_id,
        epoch: value.producer_epoch,
        timeout_ms: value.transaction_timeout_ms,
        state: TransactionState::from_code(value.transaction_status)?,
        partitions: partitions.collect(),
        start_ms: value.transaction_start_timestamp_ms,
        updated_ms: value.transaction_last_update_timestamp_ms,
        version: value.client_transaction_version,
        ..Transaction::new(value.producer_id)
    })
}

#[cfg(test)]
mod tests {
    use super::super::transaction::{NO_EPOCH, NO_ID, Partitions};
    use super::*;
    use std::collections::BTreeSet;

    fn sample() -> Transaction {
        Transaction {
            producer_id: 0x0102,
            previous_producer_id: 7,
            next_producer_id: NO_ID,
            epoch: 3,
            last_epoch: NO_EPOCH,
            timeout_ms: 60_000,
            state: TransactionState::PrepareCommit,
            partitions: Partitions::from([("ab".to_owned(), BTreeSet::from([1, 200]))]),
            start_ms: 1000,
            updated_ms: 2000,
            version: 2,
        }
    }

    #[test]
    fn records_are_kafkas() {
        assert_eq!(key("id")[..], *b"\0\0\0\x02id");
        let expected = [
            &[0, 1][..],
            &[0, 0, 0, 0, 0, 0, 1, 2],
            &[0, 3],
            &[0, 0, 0xea, 0x60],
            &[2],
            &[2, 3, b'a', b'b', 3, 0, 0, 0, 1, 0, 0, 0, 200, 0],
            &[0, 0, 0, 0, 0, 0, 0x07, 0xd0],
            &[0, 0, 0, 0, 0, 0, 0x03, 0xe8],
            &[2, 0, 8, 0, 0, 0, 0, 0, 0, 0, 7, 2, 2, 0, 2],
        ];
        assert_eq!(value(&sample())[..], expected.concat());
    }

    #[test]
    fn what_is_written_is_read_back_and_a_part_of_it_is_not() {
        let mut rotated = sample();
        (rotated.next_producer_id, rotated.version) = (9, 0);
        rotated.partitions.insert("x".repeat(200), (0..300).collect());
        let mut empty = Transaction::new(5);
        empty.timeout_ms = 1;
        for transaction in [sample(), rotated, empty] {
            let bytes = value(&transaction);
            assert_eq!(read_value(&bytes).as_ref(), Some(&transaction));
            assert!((0..bytes.len()).all(|length| read_value(&bytes[..length]).is_none()));
        }
        let id = "größe";
        assert_eq!(read_key(&key(id)).as_deref(), Some(id));
        assert_eq!(read_key(&[0, 1, 0, 0]), None, "another kind");
    }

    #[test]
    fn records_of_older_versions_of_kafka_are_read() {
        let bytes = [
            &[0, 0][..],
            &[0, 0, 0, 0, 0, 0, 1, 2],
            &[0, 3],
            &[0, 0, 0xea, 0x60],
            &[1],
            &[0, 0, 0, 1, 0, 2, b'a', b'b', 0, 0, 0, 2, 0, 0, 0, 1, 0, 0, 0, 200],
            &[0, 0, 0, 0, 0, 0, 0x07, 0xd0],
            &[0, 0, 0, 0, 0, 0, 0x03, 0xe8],
        ];
        let read = read_value(&bytes.concat()).unwrap();
        let expected = Transaction {
            previous_producer_id: NO_ID,
            state: TransactionState::Ongoing,
            version: 0,
            ..sample()
        };
        assert_eq!(read, expected);
    }
}
