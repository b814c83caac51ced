//! Loads a partition of `__consumer_offsets` (Kafka's `CoordinatorLoaderImpl`).

#![forbid(unsafe_code)]

use super::table::Table;
use crate::clock::Now;
use crate::error::code_of;
use loglane::format::{Batch, BatchFault, Batches, ControlType};
use loglane::{FetchOptions, Isolation, Partition};
use loglane_protocol::ResponseError as Code;

const READ_BYTES: u64 = 1 << 20;

/// All groups of a partition. The records of a transaction count when it is committed.
///
/// Below the last stable offset the engine knows how each transaction has ended, also when compaction has removed
/// its marker. Behind it are the records of transactions that are still open, among others that are valid.
pub(crate) fn load(partition: &Partition, now: Now) -> Result<Table, Code> {
    let mut table = Table::default();
    let mut from = partition.log_start_offset();
    for isolation in [Isolation::ReadCommitted, Isolation::HighWatermark] {
        loop {
            let options = FetchOptions { max_bytes: READ_BYTES, isolation, ..Default::default() };
            let lease = partition.fetch(from, &options).map_err(|error| code_of(&error))?;
            if lease.is_empty() {
                break;
            }
            let bytes = lease.to_vec().map_err(|error| code_of(&error))?;
            let is_decided = isolation == Isolation::ReadCommitted;
            let replayed = Batches::new(&bytes).try_for_each(|batch| {
                let (_, batch) = batch.map_err(|(_, fault)| fault)?;
                let is_valid =
                    !is_decided || batch.header().is_visible(lease.aborted_transactions());
                // The first may begin before the offset that was asked for.
                if is_valid && batch.header().next_offset() > from.0 {
                    replay(&mut table, &batch, is_decided, now)?;
                }
                Ok::<_, BatchFault>(())
            });
            if let Err(fault) = replayed {
                tracing::error!(partition = %partition.name(), %fault, "cannot load groups");
                return Err(Code::CorruptMessage);
            }
            from = lease.next_offset();
        }
    }
    Ok(table)
}

/// Takes in the records of a batch. Those of a transaction that is not decided wait for its marker.
pub(crate) fn replay(
    table: &mut Table,
    batch: &Batch<'_>,
    is_decided: bool,
    now: Now,
) -> Result<(), BatchFault> {
    let header = batch.header();
    let is_pending = header.attributes.is_transactional() && !is_decided;
    let producer = is_pending.then_some(header.producer_id);
    for record in batch.decode()?.records() {
        let record = record?;
        let key = record.key.unwrap_or_default();
        if !header.attributes.is_control() {
            table.replay(record.offset, producer, key, record.value, now);
        } else if let Some(ending @ (ControlType::Commit | ControlType::Abort)) =
            ControlType::from_key(key)
        {
            table.end_transaction(header.producer_id, ending == ControlType::Commit);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::{built, write_in_transaction};
    use crate::groups::OffsetLookup;
    use crate::groups::records::{Committed, offset_key};
    use crate::leader::Leader;
    use loglane::format::{BatchBuilder, Codec};
    use loglane::{AppendOptions, TransactionMarker, TransactionOutcome, Uuid};
    use loglane_protocol::StrBytes;
    use std::sync::mpsc::channel;

    /// A partition to which offsets are committed, by producers or by nobody.
    struct Log(Partition, Leader);

    impl Log {
        fn commit(&self, partition: i32, offset: i64, producer: Option<i64>) {
            let (metadata, topic_id) = (StrBytes::new(), Uuid::nil());
            let (leader_epoch, committed_ms, expires_ms) = (-1, 0, None);
            let value =
                Committed { offset, leader_epoch, metadata, committed_ms, expires_ms, topic_id };
            let changes = [(offset_key("g", "t", partition), Some(value.write()))];
            let (sender, stored) = channel();
            let leader = self.1.clone();
            match producer {
                Some(id) => write_in_transaction(&leader, (id, 0), 0, &changes, move |end| {
                    sender.send(end.is_ok()).unwrap()
                }),
                None => {
                    let batch = built(BatchBuilder::new(Codec::None), 0, &changes).unwrap();
                    leader.append(
                        |log, options| log.start_append(batch, options),
                        move |end| sender.send(end.is_ok()).unwrap(),
                    );
                }
            }
            assert!(stored.recv().unwrap());
        }

        fn end(&self, producer_id: i64, outcome: TransactionOutcome) {
            let marker = TransactionMarker {
                producer_id,
                producer_epoch: 0,
                coordinator_epoch: 0,
                outcome,
                transaction_version: 1,
                timestamp: 0,
            };
            let info = self.0.append_marker(&marker, AppendOptions::durable()).unwrap();
            self.0.set_high_watermark(loglane::Offset(info.last_offset.0 + 1));
        }

        fn offsets(&self) -> Vec<Option<i64>> {
            let table = load(&self.0, Now::default()).unwrap();
            let offsets = &table.groups[&StrBytes::from("g")].offsets;
            let found = (0..6).map(|partition| match offsets.get(&"t".into(), partition, true) {
                OffsetLookup::Offset(offset) => Some(offset.offset),
                OffsetLookup::Unstable => None,
                OffsetLookup::Nothing => Some(-1),
            });
            found.collect()
        }
    }

    #[test]
    fn offsets_of_transactions_are_loaded_as_their_markers_say() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = crate::Options::new(dir.path());
        options.listen.set_port(0);
        let server = crate::Server::start(options).unwrap();
        let broker = server.broker();
        let replica = broker.replicas.find(&broker.make_topic("o").unwrap(), 0).unwrap();
        let log = Log(replica.log.clone(), Leader::of(replica).unwrap());
        log.commit(0, 10, Some(1));
        log.commit(1, 11, Some(2));
        log.end(1, TransactionOutcome::Commit);
        log.end(2, TransactionOutcome::Abort);
        // From here on nothing is stable: producer 3 does not end.
        log.commit(2, 12, Some(3));
        log.commit(3, 13, None);
        log.commit(4, 14, Some(4));
        log.commit(5, 15, Some(5));
        log.end(4, TransactionOutcome::Commit);
        log.end(5, TransactionOutcome::Abort);
        assert_eq!(log.offsets(), [Some(10), Some(-1), None, Some(13), Some(14), Some(-1)]);
        log.end(3, TransactionOutcome::Commit);
        assert_eq!(log.offsets(), [Some(10), Some(-1), Some(12), Some(13), Some(14), Some(-1)]);
    }
}
