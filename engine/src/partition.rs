//! A handle on one partition: append through its shard, read from any thread.

#![forbid(unsafe_code)]

mod appender;
mod batches;
mod check;
mod conditional;
mod copy_in;
mod nonblocking;
mod park;
mod records;
mod repair;
mod retain;
mod stat;
mod submit;
mod values;
mod wait;

pub use appender::{Appender, AppenderOptions};
pub use batches::{ClientBatch, ToAppend};
pub use copy_in::FdSource;
pub(crate) use park::{Dormant, Parked, Reopen};
pub use repair::DamageTruncation;
pub use stat::PartitionStat;
pub use submit::Appends;
pub(crate) use wait::Wait;
pub use wait::{Reached, Watched};

use crate::compaction::{
    self, CompactionRun, CompactionStatus, Compactor, LatestRecord, StatusCell,
};
use crate::error::{Error, Result};
use crate::format::BatchFault;
use crate::log::{
    AppendOrigin, AppendRequest, Blocking, FetchOptions, Isolation, Lease, ListedOffset, Log,
    LogShared, OffsetQuery, SharedSync,
};
use crate::offset::{LeaderEpoch, Offset};
use crate::producers::{AbortedTransaction, ProducerState, TransactionMarker};
use crate::retention::RetentionContext;
use crate::segment::DamagedRange;
use crate::shard::{
    AppendInfo, AppendReply, CompletionQueue, Durability, Message, Pending, Promise, Reply,
    ShardHandle, Slot, WaitMode, pending,
};
use crate::topic::TopicPartition;
use bytes::Bytes;
use park::LogCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use uuid::Uuid;

/// How an append is done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AppendOptions {
    /// How far it must have got before it is answered.
    pub durability: Durability,
    /// The epoch of the leader that appends. `None` takes the latest the partition knows; an older
    /// one is [`Error::EpochFenced`].
    pub leader_epoch: Option<LeaderEpoch>,
}

impl AppendOptions {
    /// Answered when it is on disk.
    #[must_use]
    pub fn durable() -> AppendOptions {
        AppendOptions { durability: Durability::Durable, leader_epoch: None }
    }
}

/// A partition of an open engine. Clones are handles on the same partition.
///
/// One that nobody uses for a while is parked ([`crate::Config::partition_idle_ms`]): its log is closed, and
/// the next call that needs it opens it again, which may fail as opening does. Offsets, sizes and settings are
/// told without that.
#[derive(Clone)]
pub struct Partition {
    inner: Arc<Inner>,
}

struct Inner {
    name: TopicPartition,
    topic_id: Option<Uuid>,
    place: LogCell,
    engine: Weak<dyn Reopen>,
    shard: Arc<ShardHandle>,
    slot: Slot,
    closed: AtomicBool,
    retention_context: Arc<RetentionContext>,
    compactor: Arc<Compactor>,
    compaction: StatusCell,
}

impl std::fmt::Debug for Partition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Partition").field("name", self.name()).field("stat", &self.stat()).finish()
    }
}

impl Partition {
    pub(crate) fn new(
        shared: Arc<LogShared>,
        shard: Arc<ShardHandle>,
        slot: Slot,
        retention_context: Arc<RetentionContext>,
        compactor: Arc<Compactor>,
        engine: Weak<dyn Reopen>,
    ) -> Partition {
        let inner = Inner {
            name: shared.name.clone(),
            topic_id: shared.topic_id,
            place: LogCell::new(shared),
            engine,
            shard,
            slot,
            closed: AtomicBool::new(false),
            retention_context,
            compactor,
            compaction: StatusCell::default(),
        };
        Partition { inner: Arc::new(inner) }
    }

    /// Topic and number.
    #[must_use]
    pub fn name(&self) -> &TopicPartition {
        &self.inner.name
    }

    /// The topic's id, from `partition.metadata`.
    #[must_use]
    pub fn topic_id(&self) -> Option<Uuid> {
        self.inner.topic_id
    }

    /// Appends batches as the leader and waits for the receipt: the log assigns their offsets and
    /// stamps the epoch. `batches` are one or more record batches, one behind the other, stored as
    /// they are. Only a max timestamp that is not that of the records is corrected, and a flag
    /// for LogAppendTime taken back, as Kafka does. All or none of the batches are appended.
    ///
    /// A [`crate::format::BuiltBatch`] is not checked again. A broker appends what its clients sent as a
    /// [`crate::ClientBatch`], which is held to more.
    ///
    /// Waits while the shard is full instead of failing with [`Error::Busy`].
    ///
    /// # Errors
    /// [`Error::InvalidBatch`], [`Error::TooLarge`], [`Error::EpochFenced`], [`Error::NoSpace`],
    /// [`Error::Io`], [`Error::PartitionFailed`], [`Error::Closed`].
    pub fn append(
        &self,
        batches: impl Into<ToAppend>,
        options: AppendOptions,
    ) -> Result<AppendInfo> {
        let log = self.log()?;
        let (bytes, origin) = self.checked(&log, batches.into(), leader(options))?;
        self.append_waiting(bytes, origin, options.durability)
    }

    /// Appends batches that a leader elsewhere has given offsets and epochs, and waits for the
    /// receipt. The first offset must be the log end offset or above (compaction leaves gaps).
    ///
    /// # Errors
    /// [`Error::OffsetMismatch`], and those of [`Partition::append`].
    pub fn append_as_follower(
        &self,
        batches: impl Into<Bytes>,
        durability: Durability,
    ) -> Result<AppendInfo> {
        let log = self.log()?;
        let (bytes, origin) =
            self.checked(&log, ToAppend::Sent(batches.into()), AppendOrigin::Follower)?;
        self.append_waiting(bytes, origin, durability)
    }

    /// As [`Partition::append_as_follower`], without waiting. A follower that starts the appends to all its partitions before it waits for one
    /// has them share a write to the disk.
    ///
    /// # Errors
    /// As [`Partition::start_append`]; through the [`Pending`], also [`Error::OffsetMismatch`].
    pub fn start_append_as_follower(
        &self,
        batches: impl Into<Bytes>,
        durability: Durability,
    ) -> Result<Pending<AppendInfo>> {
        self.start_as(ToAppend::Sent(batches.into()), AppendOrigin::Follower, durability)
    }

    /// Starts an append; the receipt comes through the [`Pending`].
    ///
    /// # Errors
    /// [`Error::Busy`] when the shard has too much queued; what is wrong with the batches.
    pub fn start_append(
        &self,
        batches: impl Into<ToAppend>,
        options: AppendOptions,
    ) -> Result<Pending<AppendInfo>> {
        self.start_as(batches.into(), leader(options), options.durability)
    }

    /// As [`Partition::start_append`], for a client that gets a new epoch with each transaction (Kafka's `transaction.version`
    /// 2). Such a producer counts anew in each partition: if the partition does not know it, only sequence 0 is in order. So a
    /// batch does not take the place of the one before it, which was refused.
    ///
    /// # Errors
    /// As [`Partition::start_append`].
    pub fn start_append_in_transaction(
        &self,
        batch: ClientBatch,
        options: AppendOptions,
    ) -> Result<Pending<AppendInfo>> {
        let origin = AppendOrigin::Transaction(options.leader_epoch.map(|epoch| epoch.0));
        self.start_as(batch.into(), origin, options.durability)
    }

    fn start_as(
        &self,
        batches: ToAppend,
        origin: AppendOrigin,
        durability: Durability,
    ) -> Result<Pending<AppendInfo>> {
        let log = self.log()?;
        let (bytes, origin) = self.checked(&log, batches, origin)?;
        let (promise, pending) = pending(self.inner.shard.engine);
        self.enqueue(bytes, origin, durability, Reply::One(promise), WaitMode::of_thread())
            .map_err(|_| self.busy())?;
        Ok(pending)
    }

    /// Starts an append; the receipt goes to `queue` with `token`. The way to keep many under way.
    ///
    /// # Errors
    /// As [`Partition::start_append`]; then nothing goes to the queue.
    pub fn submit(
        &self,
        batches: impl Into<ToAppend>,
        options: AppendOptions,
        queue: &Arc<CompletionQueue>,
        token: u64,
    ) -> Result<()> {
        let log = self.log()?;
        let (bytes, origin) = self.checked(&log, batches.into(), leader(options))?;
        let queue = Arc::clone(queue);
        let reply = Reply::queue(self.inner.shard.engine, queue, token);
        self.enqueue(bytes, origin, options.durability, reply, WaitMode::of_thread())
            .map_err(|reply| self.refused(reply))
    }

    /// Ends a producer's transaction: writes the marker that a transaction coordinator decided on, and
    /// waits for the receipt. Without an open transaction the marker is written all the same.
    ///
    /// # Errors
    /// [`Error::Producer`] if producer or coordinator are fenced, and those of [`Partition::append`].
    pub fn append_marker(
        &self,
        marker: &TransactionMarker,
        options: AppendOptions,
    ) -> Result<AppendInfo> {
        let log = self.log()?;
        let (bytes, origin) = self.marker(&log, marker, options)?;
        self.append_waiting(bytes, origin, options.durability)
    }

    /// Starts [`Partition::append_marker`]; the receipt comes through the [`Pending`].
    ///
    /// # Errors
    /// [`Error::Busy`] when the shard has too much queued, [`Error::Closed`].
    pub fn start_append_marker(
        &self,
        marker: &TransactionMarker,
        options: AppendOptions,
    ) -> Result<Pending<AppendInfo>> {
        let log = self.log()?;
        let (bytes, origin) = self.marker(&log, marker, options)?;
        let (promise, pending) = pending(self.inner.shard.engine);
        self.enqueue(bytes, origin, options.durability, Reply::One(promise), WaitMode::of_thread())
            .map_err(|_| self.busy())?;
        Ok(pending)
    }

    /// Every producer that is remembered, with its last batch and its open transaction, as Kafka's
    /// `DescribeProducers` tells it; in order of their ids, after all appends handed in before.
    ///
    /// # Errors
    /// [`Error::Closed`].
    pub fn producers(&self) -> Result<Vec<ProducerState>> {
        self.ask(Message::Producers)
    }

    /// The aborted transactions that have records in `[from, to)`, in the order of their markers.
    /// Below the last stable offset there will be no others.
    ///
    /// # Errors
    /// [`Error::Io`] if an index file, or the log it is made from, cannot be read.
    pub fn aborted_transactions(
        &self,
        from: Offset,
        to: Offset,
    ) -> Result<Vec<AbortedTransaction>> {
        self.log()?.aborted(from.0, to.0, Blocking::Long)
    }

    /// What consumers of committed transactions may read up to: the high watermark, or where the first
    /// transaction begins that is not decided below it.
    #[must_use]
    pub fn last_stable_offset(&self) -> Offset {
        self.peek(|log| Offset(log.offsets.last_stable()), |d| d.stat.last_stable_offset)
    }

    /// Makes everything appended so far durable and waits for it. Returns the durable offset.
    ///
    /// # Errors
    /// [`Error::PartitionFailed`] if the disk refused, [`Error::Closed`].
    pub fn flush(&self) -> Result<Offset> {
        self.ask(Message::Flush)
    }

    /// Starts a flush; the durable offset comes through the [`Pending`].
    ///
    /// # Errors
    /// [`Error::Closed`]; through the [`Pending`], as [`Partition::flush`].
    pub fn start_flush(&self) -> Result<Pending<Offset>> {
        self.start(Message::Flush)
    }

    /// Finds the bytes from `offset` on, as a lease. An offset at the end gives an empty lease.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`], [`Error::Damaged`] if the first batch is not whole,
    /// [`Error::TooManyOpenFiles`], [`Error::Io`].
    pub fn fetch(&self, offset: Offset, options: &FetchOptions) -> Result<Lease> {
        self.log()?.fetch(offset.0, options, Blocking::Long)
    }

    /// Answers Kafka's ListOffsets. `None` if no record that the isolation lets be read fits.
    ///
    /// # Errors
    /// [`Error::Damaged`], [`Error::Io`], [`Error::Closed`].
    pub fn list_offset(
        &self,
        query: OffsetQuery,
        isolation: Isolation,
    ) -> Result<Option<ListedOffset>> {
        self.log()?.list_offset(query, isolation)
    }

    /// First offset that can be read.
    #[must_use]
    pub fn log_start_offset(&self) -> Offset {
        self.peek(|log| Offset(log.offsets.log_start()), |d| d.stat.log_start_offset)
    }

    /// What consumers may read up to.
    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.peek(|log| Offset(log.offsets.high_watermark()), |d| d.stat.high_watermark)
    }

    /// The next record's offset.
    #[must_use]
    pub fn log_end_offset(&self) -> Offset {
        self.peek(|log| Offset(log.offsets.log_end()), |d| d.stat.log_end_offset)
    }

    /// Everything below is on disk.
    #[must_use]
    pub fn durable_offset(&self) -> Offset {
        self.peek(|log| Offset(log.offsets.durable()), |d| d.stat.durable_offset)
    }

    /// The number of the shard that writes it. It stays the same until the engine is closed.
    #[must_use]
    pub fn shard(&self) -> usize {
        self.inner.shard.number
    }

    /// Moves the high watermark up, at most to the log end offset. Returns where it is now. For
    /// partitions whose [`crate::HighWatermark`] is set by the host.
    pub fn set_high_watermark(&self, offset: Offset) -> Offset {
        let open = |log: &LogShared| Offset(log.set_high_watermark(offset.0));
        self.peek(open, |dormant| dormant.raise_high_watermark(offset))
    }

    /// Notes that a leader of this epoch begins at the log end, and gives the log end. Appends with an older epoch are fenced from now on.
    /// A leader calls this when it is elected: its followers ask where epochs end before it has appended anything.
    ///
    /// The note stays until the engine is closed, also while the partition is parked. After that only epochs with records are known, as with Kafka.
    ///
    /// # Errors
    /// [`Error::EpochFenced`] if a later epoch is known, [`Error::PartitionFailed`], [`Error::Io`], [`Error::Closed`].
    pub fn begin_epoch(&self, epoch: LeaderEpoch) -> Result<Offset> {
        self.on_log(move |log| log.begin_epoch(epoch.0)).map(Offset)
    }

    /// Says that a leader of this epoch exists: appends with an older one are fenced from now on.
    pub fn set_leader_epoch(&self, epoch: LeaderEpoch) {
        let raise = |dormant: &mut Dormant| {
            dormant.leader_epoch = dormant.leader_epoch.max(epoch.0);
        };
        self.peek(|log| log.leader_epoch.raise(epoch.0), raise);
    }

    /// The latest leader epoch that has appended, or that [`Partition::begin_epoch`] has noted; `None` before the first.
    #[must_use]
    pub fn leader_epoch(&self) -> Option<LeaderEpoch> {
        self.peek(|log| log.epochs.load().latest(), |d| d.latest_epoch).map(LeaderEpoch)
    }

    /// Leader epochs with the offset each began at. Those of a parked partition are on disk: if they cannot
    /// be read, an error is logged, and this and the next two calls know of none.
    #[must_use]
    pub fn leader_epochs(&self) -> Vec<(LeaderEpoch, Offset)> {
        self.with_epochs(|epochs, _| {
            epochs.entries().iter().map(|(e, o)| (LeaderEpoch(*e), Offset(*o))).collect()
        })
    }

    /// The epoch of the record at `offset`.
    #[must_use]
    pub fn leader_epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.with_epochs(|epochs, _| epochs.at(offset.0)).map(LeaderEpoch)
    }

    /// The largest epoch at or below `epoch`, and the offset where it ends: where a follower that
    /// was at `epoch` has to truncate. `None` if the epoch is later than any seen.
    #[must_use]
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let found = self.with_epochs(|epochs, end| epochs.end_offset_for(epoch.0, end));
        found.map(|(epoch, end)| (LeaderEpoch(epoch), Offset(end)))
    }

    /// Cuts the log at its end: records at and above `to` go, with the whole batch if `to` lies
    /// inside one. For followers whose leader has other records. Returns the log end offset, which the
    /// next append gets: `to`, or less where `to` lies inside a batch or behind a gap that compaction
    /// left (Kafka's is `to` until it restarts). If the log start lies in the batch that goes, the log
    /// is empty then, at its log start.
    ///
    /// On disk when it returns: what it deleted is never read again. After a crash during the call the
    /// log ends where it did or where it was to end, nowhere between. Records that wait for the disk are
    /// answered first. Leases whose bytes are cut (see [`Lease`]), and fetches and cursors past the end,
    /// get [`Error::Truncated`]. At or past the log end no record goes: it forgets epochs that were noted
    /// and begin at `to` or above, and makes sure that a failed append does not come back.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] below the log start, [`Error::Damaged`], [`Error::Closed`],
    /// [`Error::NoSpace`] and [`Error::Io`]. Where it could not be finished the partition is failed
    /// ([`Error::PartitionFailed`]) until the engine is reopened, which finishes it or finds it not begun.
    pub fn truncate(&self, to: Offset) -> Result<Offset> {
        self.ask(|slot, promise| Message::Truncate(slot, to, promise))
    }

    /// Forgets every record and begins anew at `offset`, which may be anywhere: what a replica does
    /// whose leader gives it a snapshot instead of records. Leader epochs are forgotten too. Returns
    /// the offset. On disk when it returns. After a crash during the call the log is as it was, or empty
    /// and at the offset. Files go as in [`Partition::delete_records`]; pins stay, and hold nothing.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] for a negative offset, else those of [`Partition::truncate`].
    pub fn reset(&self, offset: Offset) -> Result<Offset> {
        if offset.0 < 0 {
            let log_start = self.log_start_offset();
            return Err(self.log()?.out_of_range(offset.0, log_start.0, i64::MAX));
        }
        self.ask(|slot, promise| Message::Reset(slot, offset, promise))
    }

    /// Starts a new segment now, unless the active one is empty. Returns the active base offset.
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::Io`], [`Error::Closed`].
    pub fn roll(&self) -> Result<Offset> {
        self.ask(Message::Roll)
    }

    /// Compacts all that can be now, and waits for it: sealed segments below the high watermark, younger
    /// records than `min_compaction_lag_ms` left out. Of each key the newest record stays; tombstones
    /// go `delete_retention_ms` after the first compaction that saw them (Kafka's `Cleaner`). Waits for
    /// another partition's run, and keeps to `compaction_bytes_per_s`. The active segment is never
    /// compacted: [`Partition::roll`] first if it should be.
    ///
    /// # Errors
    /// [`Error::Config`] if the partition's policy is not to compact, [`Error::NoSpace`] without room
    /// for a copy of a segment, [`Error::Damaged`], [`Error::Busy`] if the log is truncated again and
    /// again meanwhile, [`Error::Io`], [`Error::Closed`]. The log holds what it held, whatever comes.
    pub fn compact(&self) -> Result<CompactionRun> {
        self.check_may_wait()?;
        self.inner.compactor.compact_now(Box::new(self.held()?))
    }

    /// How far the partition is compacted, and how the last run went. Looks at the indexes of sealed
    /// segments if `min_compaction_lag_ms` is set.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Damaged`], [`Error::Closed`].
    pub fn compaction_status(&self) -> Result<CompactionStatus> {
        self.inner.compaction.status(self.log()?.as_ref(), self.inner.compactor.now_ms())
    }

    /// The newest record with this key below the high watermark; `None` if there is none, or if it is
    /// a tombstone. Transactions are not looked at: an aborted record counts until it is compacted.
    ///
    /// Reads the log backwards, segment by segment, each from its start: as long as what lies behind
    /// the record's segment takes to read and decompress; a key that is not there costs the whole log.
    ///
    /// # Errors
    /// [`Error::Config`] if the partition is not compacted, [`Error::Damaged`], [`Error::Io`],
    /// [`Error::Closed`].
    pub fn last_by_key(&self, key: &[u8]) -> Result<Option<LatestRecord>> {
        let log = self.log()?;
        if !log.config.load().cleanup_policy.compacts() {
            let reason = format!("{} is not compacted", self.name());
            return Err(Error::Config { key: "cleanup_policy", reason });
        }
        compaction::last_by_key(&log, key)
    }

    /// Every damaged range that is known.
    #[must_use]
    pub fn damaged_ranges(&self) -> Vec<DamagedRange> {
        // While there is any it is not parked.
        self.peek(LogShared::damaged_ranges, |_| Vec::new())
    }

    /// Sizes and offsets.
    #[must_use]
    pub fn stat(&self) -> PartitionStat {
        self.peek(PartitionStat::of, |dormant| dormant.stat)
    }

    /// Writes what a close leaves, to be synced together with others. Appends are refused from then on.
    pub(crate) fn begin_close(&self) -> Result<()> {
        let _changing = self.inner.place.changing();
        if self.is_awake() { self.ask_aside(Message::BeginClose) } else { Ok(()) }
    }

    /// Closes the partition in its shard: everything is flushed, index files are whole. `shared` is what a sync said that
    /// came after [`Partition::begin_close`].
    pub(crate) fn close(&self, shared: Option<SharedSync>) -> Result<()> {
        self.end(|slot, promise| Message::Close(slot, shared, promise))
    }

    /// Lets go of the partition without a flush: its files are about to be removed.
    pub(crate) fn drop_from_shard(&self) -> Result<()> {
        self.end(Message::Drop)
    }

    fn end(&self, message: impl FnOnce(Slot, Promise<()>) -> Message) -> Result<()> {
        let _changing = self.inner.place.changing();
        // Not woken, if it is parked: then nobody waits for it.
        let log = if self.is_awake() { self.log_aside().ok() } else { None };
        // The files of one that is parked are as a close leaves them.
        let ended = if self.is_awake() { self.ask_aside(message) } else { Ok(()) };
        self.inner.closed.store(true, Ordering::Release);
        if let Some(log) = log {
            log.watchers.end(closed(self.name()));
        }
        ended
    }

    pub(crate) fn retention_context(&self) -> &Arc<RetentionContext> {
        &self.inner.retention_context
    }

    /// Does something with the log, on its shard.
    pub(crate) fn on_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Log) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let _log = self.log()?;
        self.on_log_for(WaitMode::GoesOn, work)
    }

    /// As [`Partition::on_log`], and on this thread if the shard sleeps: for short work.
    pub(crate) fn on_log_here<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Log) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let _log = self.log()?;
        self.on_log_for(WaitMode::Waits, work)
    }

    /// As [`Partition::on_log`], for what the engine does by itself.
    pub(crate) fn on_log_aside<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Log) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.on_log_for(WaitMode::GoesOn, work)
    }

    fn on_log_for<T: Send + 'static>(
        &self,
        wait_mode: WaitMode,
        work: impl FnOnce(&mut Log) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.ask_for(wait_mode, |slot, promise: Promise<T>| {
            Message::With(slot, Box::new(move |log| promise.answer(work(log))))
        })
    }

    /// Has the offsets in the checkpoint files, on disk.
    pub(crate) fn store_points(&self) -> Result<()> {
        self.ask(|_, promise| Message::StorePoints(promise))
    }

    fn start<T>(&self, message: impl FnOnce(Slot, Promise<T>) -> Message) -> Result<Pending<T>> {
        let _log = self.log()?;
        let (promise, pending) = pending(self.inner.shard.engine);
        self.inner.shard.send_anywhere(message(self.inner.slot, promise));
        Ok(pending)
    }

    fn ask<T>(&self, message: impl FnOnce(Slot, Promise<T>) -> Message) -> Result<T> {
        let _log = self.log()?;
        self.ask_aside(message)
    }

    fn ask_aside<T>(&self, message: impl FnOnce(Slot, Promise<T>) -> Message) -> Result<T> {
        self.ask_for(WaitMode::GoesOn, message)
    }

    fn ask_for<T>(
        &self,
        wait_mode: WaitMode,
        message: impl FnOnce(Slot, Promise<T>) -> Message,
    ) -> Result<T> {
        self.check_may_wait()?;
        let _log = self.log_aside()?;
        let (promise, pending) = pending(self.inner.shard.engine);
        self.inner.shard.ask(wait_mode, message(self.inner.slot, promise), pending)
    }

    #[inline]
    pub(crate) fn check_open(&self) -> Result<()> {
        self.inner.shard.engine.check_process()?;
        if self.inner.closed.load(Ordering::Acquire) {
            return Err(closed(self.name()));
        }
        Ok(())
    }

    /// Runs code of the host for which the engine may have to wait: calls in it that wait for the engine are errors.
    pub(crate) fn within<T>(&self, call: impl FnOnce() -> T) -> T {
        self.inner.shard.engine.within(call)
    }

    /// An error in a callback of the engine, which must not wait for it.
    fn check_may_wait(&self) -> Result<()> {
        self.inner.shard.engine.check("this call")
    }

    /// Its shard, for a call that waits for an answer of it.
    pub(crate) fn shard_to_wait_for(&self) -> Result<&ShardHandle> {
        self.check_may_wait()?;
        Ok(&self.inner.shard)
    }

    fn append_waiting(
        &self,
        bytes: Bytes,
        origin: AppendOrigin,
        durability: Durability,
    ) -> Result<AppendInfo> {
        /// As long as one tick takes when the shard is full.
        const RETRY: Duration = Duration::from_micros(100);
        self.check_may_wait()?;
        let bytes = match durability {
            Durability::Durable => bytes,
            Durability::Written => {
                match self.inner.shard.append_here(self.inner.slot, bytes, origin) {
                    Ok(result) => return result,
                    Err(back) => back,
                }
            }
        };
        let (promise, pending) = pending(self.inner.shard.engine);
        let mut reply = Reply::One(promise);
        loop {
            match self.enqueue(bytes.clone(), origin, durability, reply, WaitMode::Waits) {
                Ok(()) => return self.inner.shard.wait(pending),
                Err(back) => reply = back,
            }
            self.check_open()?;
            self.inner.shard.make_room(RETRY);
        }
    }

    /// Hands an append to the shard; a reply that comes back says that the shard is full.
    fn enqueue(
        &self,
        bytes: Bytes,
        origin: AppendOrigin,
        durability: Durability,
        reply: Reply,
        wait_mode: WaitMode,
    ) -> std::result::Result<(), Reply> {
        let reply = AppendReply { reply, durability, bytes: bytes.len() as u64 };
        let request = AppendRequest { bytes, origin, reply };
        let sent = self.inner.shard.send_append(self.inner.slot, request, wait_mode);
        sent.map_err(|back| back.reply.reply)
    }

    fn marker(
        &self,
        log: &LogShared,
        marker: &TransactionMarker,
        options: AppendOptions,
    ) -> Result<(Bytes, AppendOrigin)> {
        let batch = marker.batch().map_err(|fault| self.invalid(0, fault))?;
        let origin = AppendOrigin::Marker {
            leader_epoch: options.leader_epoch.map(|epoch| epoch.0),
            transaction_version: marker.transaction_version,
        };
        self.checked(log, ToAppend::Sent(batch.into()), origin)
    }

    fn invalid(&self, position: usize, fault: BatchFault) -> Error {
        Error::InvalidBatch { partition: self.name().to_string(), position, fault }
    }

    fn too_large(&self, bytes: usize, max: usize) -> Error {
        Error::TooLarge { partition: self.name().to_string(), bytes, max }
    }

    /// The shard is full: whoever asked is told by the call.
    fn refused(&self, reply: Reply) -> Error {
        reply.forget();
        self.busy()
    }

    fn busy(&self) -> Error {
        Error::Busy { partition: self.name().to_string(), queued: self.inner.shard.capacity() }
    }
}

fn closed(name: &TopicPartition) -> Error {
    Error::Closed { what: name.to_string() }
}

fn leader(options: AppendOptions) -> AppendOrigin {
    AppendOrigin::Leader(options.leader_epoch.map(|epoch| epoch.0))
}
