//! Applies a fetch response to the log of a follower: appends or truncates, and takes over the high watermark (Kafka's `ReplicaFetcherThread`). The
//! caller has checked that the replica still follows this leader.

#![forbid(unsafe_code)]

use bytes::Bytes;
use loglane::format::BatchHeader;
use loglane::{AppendInfo, Pending};
use loglane::{Durability, Error, LeaderEpoch, Offset, Partition, Result};
use loglane_protocol::messages::fetch_response::{EpochEndOffset, PartitionData};

const MAGIC_POSITION: usize = 16;

/// How a replica stands after a response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Copied {
    /// Its log has changed. It is behind if it still lacks records that the leader has committed.
    Some { is_behind: bool },
    /// The response had nothing new.
    Nothing,
    /// There are records, and none of them can be taken now.
    Unusable,
}

/// Begins to take over what the leader has answered to a fetch in the epoch `epoch`. The appends of all partitions of a response share their
/// writes to the disk, so the caller starts all of them before it waits for one. [`finish`] comes after that.
pub(super) fn start(
    log: &Partition,
    epoch: i32,
    data: &PartitionData,
) -> Result<Option<Pending<AppendInfo>>> {
    if data.diverging_epoch.epoch >= 0 {
        return truncate_diverging(log, &data.diverging_epoch).map(|()| None);
    }
    let records = usable(&data.records.clone().unwrap_or_default(), epoch);
    let Ok(first) = BatchHeader::read(&records) else { return Ok(None) };
    // The leader's log starts within a batch, which has to come whole.
    if first.base_offset < log.log_end_offset().0 && log.log_start_offset() == log.log_end_offset()
    {
        log.reset(Offset(first.base_offset))?;
    }
    match log.start_append_as_follower(records.clone(), Durability::Durable) {
        Err(Error::Busy { .. }) => {
            log.append_as_follower(records, Durability::Durable).map(|_| None)
        }
        started => started.map(Some),
    }
}

/// Takes over the leader's high watermark and the start of its log.
pub(super) fn finish(log: &Partition, epoch: i32, data: &PartitionData) -> Result<Copied> {
    if data.diverging_epoch.epoch >= 0 {
        return Ok(Copied::Some { is_behind: true });
    }
    let sent = data.records.clone().unwrap_or_default();
    let records = usable(&sent, epoch);
    log.set_high_watermark(Offset(data.high_watermark));
    let start = Offset(data.log_start_offset).min(log.high_watermark());
    if start > log.log_start_offset() {
        log.delete_records_over_pins(start)?;
    }
    Ok(match (records.is_empty(), sent.is_empty()) {
        (false, _) => Copied::Some { is_behind: log.log_end_offset().0 < data.high_watermark },
        (true, true) => Copied::Nothing,
        (true, false) => Copied::Unusable,
    })
}

/// Whether the leader's records begin above the offset that was asked for.
pub(super) fn skips(from: Offset, data: &PartitionData) -> bool {
    let first = BatchHeader::read(data.records.as_deref().unwrap_or_default());
    first.is_ok_and(|first| first.base_offset > from.0)
}

/// Why the first batch of a response is [`Copied::Unusable`].
pub(super) fn why_unusable(epoch: i32, data: &PartitionData) -> String {
    let records = data.records.as_deref().unwrap_or_default();
    // A message of an old format may be shorter than the header of a batch. All formats have their number in the same place.
    match (records.get(MAGIC_POSITION), BatchHeader::read(records)) {
        (Some(magic @ (0 | 1)), _) => {
            format!(
                "the leader has records of message format {magic}, from before Kafka 0.11, and only format 2 is supported"
            )
        }
        (_, Err(fault)) => format!("the leader sends no record batch: {fault}"),
        (_, Ok(first)) if first.leader_epoch > epoch => {
            format!("the leader of epoch {epoch} sends a batch of epoch {}", first.leader_epoch)
        }
        (_, Ok(_)) => "the leader sends only a part of a batch".to_owned(),
    }
}

/// The batches that come whole, up to the first one of a later epoch: what is before that one may have changed since the fetch was sent, and
/// only the next fetch finds out (KAFKA-18723).
fn usable(records: &Bytes, epoch: i32) -> Bytes {
    let mut end = 0;
    while let Some(rest) = records.get(end..)
        && let Ok(header) = BatchHeader::read(rest)
        && header.leader_epoch <= epoch
        && header.total_bytes() <= rest.len()
    {
        end += header.total_bytes();
    }
    records.slice(..end)
}

/// Truncates what the leader does not have. In its log the epoch ends at this offset, and this log has no later epoch in common with it. The high
/// watermark says nothing about that, since it lags: records above it may be acknowledged.
fn truncate_diverging(log: &Partition, leader: &EpochEndOffset) -> Result<()> {
    let own = log.end_offset_for_epoch(LeaderEpoch(leader.epoch));
    let to = own.map_or(leader.end_offset, |(_, own)| own.0.min(leader.end_offset));
    truncate_to(
        log,
        Offset(to),
        &format!("it diverges from the leader's in epoch {}", leader.epoch),
    )
}

/// Truncates the log to an offset, which may lie before its start.
pub(super) fn truncate_to(log: &Partition, to: Offset, why: &str) -> Result<()> {
    let (partition, end) = (log.name(), log.log_end_offset());
    let to = to.min(end);
    if to < log.high_watermark() {
        let high_watermark = log.high_watermark().0;
        let or = if log.config().cleanup_policy.compacts() { " or its compaction" } else { "" };
        tracing::warn!(%partition, from = end.0, to = to.0, high_watermark, "truncating committed records that the leader lacks, as after an unclean election{or}: {why}");
    } else if to < end {
        tracing::info!(%partition, from = end.0, to = to.0, "truncating the log: {why}");
    }
    match to < log.log_start_offset() {
        true => log.reset(to).map(drop),
        false => log.truncate(to).map(drop),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::tests::numbered as batch;
    use loglane::{AppendOptions, Config, Engine, HighWatermark};

    /// A log with these batches: offset, epoch and number of records.
    fn log(dir: &tempfile::TempDir, batches: &[(i64, i32, u8)]) -> (Engine, Partition) {
        let mut config = Config::new(dir.path());
        config.partition.high_watermark = HighWatermark::SetByHost;
        let engine = Engine::open(config).unwrap();
        let log = engine.create_topic("t", 1).unwrap().remove(0);
        for (offset, epoch, count) in batches {
            log.append_as_follower(batch(*offset, *epoch, *count), Durability::Written).unwrap();
        }
        (engine, log)
    }

    fn answer(records: Vec<u8>, high_watermark: i64, log_start: i64) -> PartitionData {
        PartitionData::default()
            .with_records(Some(records.into()))
            .with_high_watermark(high_watermark)
            .with_log_start_offset(log_start)
    }

    fn take(log: &Partition, epoch: i32, data: &PartitionData) -> Result<Copied> {
        start(log, epoch, data)?.map(Pending::wait).transpose()?;
        finish(log, epoch, data)
    }

    #[test]
    fn records_are_taken_with_the_leaders_bounds() {
        let dir = tempfile::tempdir().unwrap();
        let (_engine, log) = log(&dir, &[(0, 1, 3)]);
        let mut records = batch(3, 1, 2);
        records.extend(batch(5, 2, 1));
        let cut_short = records.len();
        records.extend(&batch(6, 2, 1)[..65]);
        assert!(records.len() > cut_short);
        let copied = take(&log, 2, &answer(records, 9, 2)).unwrap();
        assert_eq!(copied, Copied::Some { is_behind: true });
        let offsets = (log.log_start_offset(), log.high_watermark(), log.log_end_offset());
        assert_eq!(offsets, (Offset(2), Offset(6), Offset(6)));
        assert_eq!(log.leader_epoch(), Some(LeaderEpoch(2)));
        assert_eq!(take(&log, 2, &answer(Vec::new(), 6, 2)).unwrap(), Copied::Nothing);
    }

    #[test]
    fn batches_of_a_later_epoch_than_that_of_the_fetch_are_left_out() {
        let dir = tempfile::tempdir().unwrap();
        let (_engine, log) = log(&dir, &[(0, 1, 3)]);
        let mut records = batch(3, 1, 1);
        records.extend(batch(4, 2, 1));
        take(&log, 1, &answer(records, 3, 0)).unwrap();
        assert_eq!(log.log_end_offset(), Offset(4));
        assert_eq!(take(&log, 1, &answer(batch(4, 2, 1), 3, 0)).unwrap(), Copied::Unusable);
        assert_eq!(log.log_end_offset(), Offset(4));
    }

    #[test]
    fn a_log_is_cut_where_it_parts_from_the_leaders() {
        for (epoch, end, to) in [
            // The leader's epoch 2 is shorter.
            (2, 4, 4),
            // It has no records of epoch 2.
            (1, 3, 3),
            // It has records of epoch 3 in place of ours of 4, and nothing is known here of 3.
            (3, 7, 5),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let (_engine, log) = log(&dir, &[(0, 1, 3), (3, 2, 1), (4, 2, 1), (5, 4, 3)]);
            log.set_high_watermark(Offset(3));
            let diverging = EpochEndOffset::default().with_epoch(epoch).with_end_offset(end);
            take(&log, 5, &PartitionData::default().with_diverging_epoch(diverging)).unwrap();
            assert_eq!(log.log_end_offset(), Offset(to), "{epoch} ends at {end}");
        }
    }

    #[test]
    fn a_log_can_start_within_a_batch_of_the_leader() {
        let dir = tempfile::tempdir().unwrap();
        let (_engine, log) = log(&dir, &[(0, 1, 3)]);
        truncate_to(&log, Offset(0), "a test").unwrap();
        log.reset(Offset(12)).unwrap();
        take(&log, 1, &answer(batch(10, 1, 5), 15, 12)).unwrap();
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (Offset(12), Offset(15)));
        assert!(log.append(batch(0, 0, 1), AppendOptions::durable()).is_ok(), "it goes on");
    }
}
