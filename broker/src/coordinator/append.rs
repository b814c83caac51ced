//! Builds batches of a coordinator's records, and maps the errors of their append (Kafka's `CoordinatorPartitionWriter`).

#![forbid(unsafe_code)]

use crate::leader::{Leader, Uncommitted};
use bytes::Bytes;
use loglane::format::{BatchBuilder, BatchFault, Codec, HEADER_BYTES};
use loglane::{Offset, Partition, Records};
use loglane_protocol::ResponseError as Code;

/// A record has at most this number of bytes beside its key and its value.
const RECORD_BYTES: usize = 24;

/// A key, and its value or a tombstone.
pub(crate) type Change = (Bytes, Option<Bytes>);

/// Why changes are not in the log of a coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AppendError {
    /// Nothing was written. The same changes can be written when there is room again.
    DiskIsFull,
    Failed(Code),
}

impl AppendError {
    pub(super) fn of(why: Uncommitted) -> AppendError {
        match why {
            Uncommitted::Log(loglane::Error::NoSpace { .. }) => AppendError::DiskIsFull,
            why => AppendError::Failed(why.code()),
        }
    }

    /// The code that clients of the coordinator get. After most of these codes they try again.
    pub(crate) fn code(self) -> Code {
        match self {
            AppendError::DiskIsFull => Code::CoordinatorNotAvailable,
            AppendError::Failed(code) => coordinator_code(code),
        }
    }
}

/// Turns an error of the coordinator's log into a code that its clients know how to handle.
pub(crate) fn coordinator_code(code: Code) -> Code {
    match code {
        Code::UnknownTopicOrPartition
        | Code::LeaderNotAvailable
        | Code::NotEnoughReplicas
        | Code::NotEnoughReplicasAfterAppend
        // Another replica may take a damaged partition over.
        | Code::CorruptMessage
        | Code::RequestTimedOut => Code::CoordinatorNotAvailable,
        Code::NotLeaderOrFollower | Code::KafkaStorageError => Code::NotCoordinator,
        Code::MessageTooLarge | Code::RecordListTooLarge => Code::UnknownServerError,
        code => code,
    }
}

/// The batches for changes, which are one unless `may_split` is set. It is an error if the log would refuse them for their size.
pub(super) fn batches(
    log: &Partition,
    now_ms: i64,
    changes: &[Change],
    may_split: bool,
) -> Result<Bytes, AppendError> {
    let config = log.config();
    let (batch_max, all_max) = (config.batch_bytes_max as usize, config.segment_bytes as usize);
    let mut all = Vec::new();
    for some in split(changes, if may_split { batch_max } else { usize::MAX }) {
        let batch = batch_of(BatchBuilder::new(Codec::None), now_ms, some)?;
        if batch.len() > batch_max || all.len() + batch.len() > all_max {
            return Err(too_large(log, all.len() + batch.len()));
        }
        all.extend_from_slice(&batch);
    }
    Ok(all.into())
}

pub(super) fn too_large(log: &Partition, bytes: usize) -> AppendError {
    tracing::warn!(partition = %log.name(), bytes, "a request is refused, since its records are too large for max.message.bytes or segment.bytes");
    AppendError::Failed(Code::MessageTooLarge)
}

/// Splits changes into those of one batch each. A batch has at most `bytes_max` bytes, or one change.
pub(crate) fn split(mut rest: &[Change], bytes_max: usize) -> impl Iterator<Item = &[Change]> {
    std::iter::from_fn(move || {
        let mut bytes = HEADER_BYTES;
        let fitting = rest.iter().take_while(|(key, value)| {
            bytes += RECORD_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len);
            bytes <= bytes_max
        });
        rest.split_off(..fitting.count().max(1))
    })
}

/// Appends changes that become valid when the transaction of this producer is committed. `done` runs when they are on this broker's disk, and
/// gets the offset behind them for [`Leader::commit`].
pub(crate) fn write_in_transaction(
    leader: &Leader,
    (producer_id, producer_epoch): (i64, i16),
    now_ms: i64,
    changes: &[Change],
    done: impl FnOnce(Result<Offset, AppendError>) + Send + 'static,
) {
    let mut batch = BatchBuilder::new(Codec::None);
    // The producer numbers only the batches that it sends to partitions itself, so this batch has no number.
    batch.producer(producer_id, producer_epoch, -1).transactional(true);
    match batch_of(batch, now_ms, changes) {
        Ok(batch) => leader.write(
            |log, options| log.start_append(batch, options),
            |end| done(end.map_err(AppendError::of)),
        ),
        Err(why) => done(Err(why)),
    }
}

fn batch_of(batch: BatchBuilder, now_ms: i64, changes: &[Change]) -> Result<Vec<u8>, AppendError> {
    built(batch, now_ms, changes).map_err(|error| {
        tracing::error!(%error, "a coordinator's batch cannot be built");
        AppendError::Failed(Code::UnknownServerError)
    })
}

/// A batch with changes.
pub(crate) fn built(
    mut batch: BatchBuilder,
    now_ms: i64,
    changes: &[Change],
) -> Result<Vec<u8>, BatchFault> {
    changes.iter().try_for_each(|(key, value)| {
        batch.append(now_ms, Some(key.as_ref()), value.as_deref(), &[]).map(drop)
    })?;
    batch.build()
}

/// All records that are valid, from the first on. Later ones replace earlier ones of the same key.
pub(crate) fn records(partition: &Partition) -> Records {
    partition.records(partition.log_start_offset())
}
