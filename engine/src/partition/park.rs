//! A partition that nobody uses is parked: its log is closed, and the next use opens it again.
//!
//! ```text
//! open ─▶ closing: nobody finds the log; who has it still keeps it ─▶ dormant: some offsets, no file
//!   ▲         │ in use after all                                          │
//!   └─────────┴──────────────── opened by the next use ◀──────────────────┘
//! ```
//!
//! Whoever uses the log holds it, and takes no lock for that while it is open. It is parked only if nobody
//! holds it when it cannot be found any more: then all that was ever sent to its shard is in the mailbox, and
//! the shard, which has the last word, has seen it before it lets go. What waits for records holds the log too.

#![forbid(unsafe_code)]

use super::{Partition, PartitionStat, closed};
use crate::compaction::{CompactionTarget, StatusCell, will_be_due};
use crate::config::PartitionSettings;
use crate::error::Result;
use crate::log::{Epochs, Log, LogShared, ParkedState, SwapRequest, SwapState};
use crate::memory::{self, EngineMemory};
use crate::offset::Offset;
use crate::planted::{Bug, planted};
use crate::producers::ProducerState;
use crate::recovery::Checkpoints;
use crate::shard::{Message, ParkProgress, WaitMode, pending};
use crate::snapshot::LogBounds;
use crate::sync::{Mutex, MutexGuard};
use crate::topic::TopicPartition;
use arc_swap::ArcSwapOption;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering, fence};
use std::time::Duration;

/// The references to an unused log: its writer's, and the two that the close holds.
const HOLDERS: usize = 3;

/// After this time without a use a producer does not send an old batch again: clients give up after two
/// minutes, unless they are told otherwise.
const FORGETS_AFTER: Duration = Duration::from_secs(3600);

/// Opens logs again.
pub(crate) trait Reopen: Send + Sync {
    /// The log of a partition that was parked.
    fn reopen(
        &self,
        name: &TopicPartition,
        dormant: &Dormant,
    ) -> Result<(Arc<LogShared>, Box<Log>)>;

    /// What is stored of its leader epochs.
    fn stored_epochs(&self, name: &TopicPartition) -> Result<Vec<(i32, i64)>>;
}

/// What is known of a partition whose log is closed.
#[derive(Clone, Debug)]
pub(crate) struct Dormant {
    pub(super) stat: PartitionStat,
    /// Base offset of its first segment.
    first: i64,
    /// Where it begins in a remote store.
    remote_start: Option<i64>,
    /// Compacted below.
    cleaned: Option<i64>,
    /// Appends of older leaders are fenced.
    pub(crate) leader_epoch: i32,
    pub(super) latest_epoch: Option<i32>,
    /// The highest log end that a truncation has cut away.
    pub(crate) cut_from: i64,
    pub(crate) kept: ParkedState,
}

impl Dormant {
    fn new(log: &LogShared, kept: ParkedState) -> Dormant {
        Dormant {
            stat: PartitionStat { index_memory_bytes: 0, ..PartitionStat::of(log) },
            first: log.segments.load().first().map_or(0, |segment| segment.base_offset()),
            remote_start: log.remote_start.get(),
            cleaned: log.cleaned.offset(),
            leader_epoch: log.leader_epoch.get(),
            latest_epoch: log.epochs.load().latest(),
            cut_from: log.cut_from.load(Ordering::Acquire),
            kept,
        }
    }

    /// What the checkpoint files are to say of it.
    pub(crate) fn checkpoints(&self) -> Checkpoints {
        let start = self.stat.log_start_offset.0;
        let first = if planted(Bug::ParkedWithoutLogStart) { i64::MAX } else { self.first };
        Checkpoints {
            recovery_point: self.stat.log_end_offset.0,
            high_watermark: self.stat.high_watermark.0,
            log_start: Some(start).filter(|start| *start > first).or(self.remote_start),
            cleaned: self.cleaned,
            first_segment: Some(self.first),
            is_known: true,
        }
    }

    pub(super) fn raise_high_watermark(&mut self, to: Offset) -> Offset {
        // No transaction is undecided, so all below it is stable.
        let stat = &mut self.stat;
        stat.high_watermark = stat.high_watermark.max(to.min(stat.log_end_offset));
        stat.last_stable_offset = stat.high_watermark;
        stat.high_watermark
    }

    pub(crate) fn indexes_rebuilt(&self) -> u32 {
        self.stat.indexes_rebuilt
    }

    fn memory_bytes(&self) -> u64 {
        size_of::<Dormant>() as u64 + self.kept.memory_bytes()
    }
}

/// Holds the log of a partition while it is open, and its offsets while it is parked.
pub(super) struct LogCell {
    /// `None` while it is closed, and before.
    log: ArcSwapOption<LogShared>,
    state: Mutex<LogState>,
    /// Held while it is closed or opened.
    changing: Mutex<()>,
    /// The partition was used since the last call of [`Partition::idle_for`].
    used: AtomicBool,
    idle_since_ms: AtomicU64,
}

enum LogState {
    Open,
    Closing(Arc<LogShared>),
    Dormant(Box<Dormant>),
}

impl LogCell {
    pub(super) fn new(log: Arc<LogShared>) -> LogCell {
        LogCell {
            log: ArcSwapOption::from(Some(log)),
            state: Mutex::new(LogState::Open),
            changing: Mutex::default(),
            used: AtomicBool::new(true),
            idle_since_ms: AtomicU64::new(0),
        }
    }

    pub(super) fn changing(&self) -> MutexGuard<'_, ()> {
        self.changing.lock()
    }

    /// `None` while somebody closes or opens it.
    fn try_changing(&self) -> Option<MutexGuard<'_, ()>> {
        self.changing.try_lock()
    }

    pub(super) fn touch(&self) {
        // The flag is mostly set already, and a write would take the cache line from other cores.
        if !self.used.load(Ordering::Relaxed) {
            self.used.store(true, Ordering::Relaxed);
        }
    }

    /// Nobody finds the log from here on.
    fn close(&self) -> Option<Arc<LogShared>> {
        let log = self.log.load_full()?;
        *self.state.lock() = LogState::Closing(log);
        self.log.swap(None)
    }

    /// It can be found again.
    fn open(&self, log: &Arc<LogShared>) {
        let mut state = self.state.lock();
        if let LogState::Dormant(dormant) = &*state {
            // The host may have moved them while it was being opened.
            log.leader_epoch.raise(dormant.leader_epoch);
            log.set_high_watermark(dormant.stat.high_watermark.0);
        }
        self.log.store(Some(Arc::clone(log)));
        *state = LogState::Open;
    }

    fn let_go(&self, log: &LogShared, kept: ParkedState) {
        // Under the lock: who moves an offset while it is closing does so under it too.
        let mut state = self.state.lock();
        *state = LogState::Dormant(Box::new(Dormant::new(log, kept)));
    }
}

/// The result of an attempt to park a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Parked {
    /// Its log is closed.
    Yes,
    /// The disk does not have all of it yet: worth another try soon.
    Waits,
    /// It is in use, or holds what would be lost.
    No,
}

impl Partition {
    /// The log, for a use: opened first if the partition was parked. It is not parked while this is held.
    pub(crate) fn log(&self) -> Result<Arc<LogShared>> {
        self.inner.place.touch();
        self.log_aside()
    }

    /// As [`Partition::log`], for what the engine does by itself: that keeps no partition from being parked.
    pub(crate) fn log_aside(&self) -> Result<Arc<LogShared>> {
        self.check_open()?;
        match self.inner.place.log.load_full() {
            Some(log) => Ok(log),
            None => self.wake(),
        }
    }

    /// The log, if it is open.
    pub(crate) fn log_if_awake(&self) -> Option<Arc<LogShared>> {
        self.inner.place.log.load_full()
    }

    /// The log with its partition, if it is open.
    pub(crate) fn held_if_awake(&self) -> Option<OpenGuard> {
        Some(OpenGuard { log: self.log_if_awake()?, partition: self.clone() })
    }

    pub(super) fn held(&self) -> Result<OpenGuard> {
        Ok(OpenGuard { log: self.log()?, partition: self.clone() })
    }

    /// False while the partition is parked.
    pub(crate) fn is_awake(&self) -> bool {
        self.inner.place.log.load().is_some()
    }

    /// Runs one closure on the log if it is open, or the other on its parked state. It never opens the log.
    pub(crate) fn peek<T>(
        &self,
        open: impl Fn(&LogShared) -> T,
        dormant: impl Fn(&mut Dormant) -> T,
    ) -> T {
        loop {
            if let Some(log) = self.inner.place.log.load().as_deref() {
                return open(log);
            }
            match &mut *self.inner.place.state.lock() {
                LogState::Closing(log) => return open(log),
                LogState::Dormant(known) => return dormant(known),
                // It was opened in between.
                LogState::Open => {}
            }
        }
    }

    /// Runs a closure on the leader epochs and the log end. While the log is closed they are read from their file.
    pub(super) fn with_epochs<T>(&self, visit: impl Fn(&Epochs, i64) -> T) -> T {
        let open = |log: &LogShared| Ok(visit(&log.epochs.load(), log.offsets.log_end()));
        let range = |d: &mut Dormant| {
            let start = d.stat.log_start_offset.0;
            Err((d.remote_start.map_or(start, |stated| stated.min(start)), d.stat.log_end_offset.0))
        };
        self.peek(open, range).unwrap_or_else(|(start, end)| {
            let stored = self.reopener().and_then(|engine| engine.stored_epochs(self.name()));
            let stored = stored.unwrap_or_else(|error| {
                tracing::error!(partition = %self.name(), %error, "leader epochs cannot be read");
                Vec::new()
            });
            // They may begin at the log end, as while it was open.
            visit(&Epochs::new(stored, start, end + 1), end)
        })
    }

    /// Its offsets, for a snapshot. `None` if the log has failed: then only its files say where it ends.
    pub(crate) fn bounds(&self, end_at_open: i64) -> Option<LogBounds> {
        let topic_id = self.topic_id();
        let open = |log: &LogShared| {
            let (last_stable, offsets) = (log.offsets.last_stable(), log.offsets.snapshot());
            (!log.has_failed.load(Ordering::Acquire)).then_some(LogBounds {
                topic_id,
                remote_start: log.remote_start.get(),
                log_start: offsets.log_start,
                last_stable,
                high_watermark: offsets.high_watermark,
                log_end: offsets.log_end,
                end_at_open,
            })
        };
        let dormant = |Dormant { stat, remote_start, .. }: &mut Dormant| {
            Some(LogBounds {
                topic_id,
                remote_start: *remote_start,
                log_start: stat.log_start_offset.0,
                last_stable: stat.last_stable_offset.0,
                high_watermark: stat.high_watermark.0,
                log_end: stat.log_end_offset.0,
                end_at_open,
            })
        };
        self.peek(open, dormant)
    }

    /// What the checkpoint files are to say now.
    pub(crate) fn checkpoints(&self) -> Checkpoints {
        self.peek(Checkpoints::of, |dormant| dormant.checkpoints())
    }

    /// How long nobody has used it, as far as calls of this one tell. `now` is on the monotonic clock.
    pub(crate) fn idle_for(&self, now: Duration) -> Duration {
        let place = &self.inner.place;
        let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        if place.used.swap(false, Ordering::Relaxed) {
            place.idle_since_ms.store(now_ms, Ordering::Relaxed);
        }
        let since_ms = place.idle_since_ms.load(Ordering::Relaxed);
        Duration::from_millis(now_ms.saturating_sub(since_ms))
    }

    /// Closes the log, if nobody uses it and the disk has all of it. It was idle for so long.
    pub(crate) fn park(&self, idle_for: Duration) -> Result<Parked> {
        let place = &self.inner.place;
        let Some(log) = place.log.load_full() else { return Ok(Parked::Yes) };
        // Those whose answer was dropped hold it too.
        log.watchers.forget_over();
        // It seems to be in use, so it is not worth hiding the log from others to find out.
        let is_free = Arc::strong_count(&log) <= HOLDERS && log.is_unheld();
        let awaits_cleaner = || will_be_due(&log) && self.compacts_by_itself();
        if !is_free || !self.is_as_stored(&log) || awaits_cleaner() {
            return Ok(Parked::No);
        }
        match self.ask_aside(Message::Rest)? {
            // Only what is synced is compacted, and more of it may be by now.
            ParkProgress::Done if awaits_cleaner() => return Ok(Parked::No),
            ParkProgress::Done => {}
            ParkProgress::Syncs => return Ok(Parked::Waits),
            ParkProgress::Busy => return Ok(Parked::No),
        }
        drop(log);
        let _changing = place.changing();
        self.check_open()?;
        let Some(log) = place.close() else { return Ok(Parked::Yes) };
        // All that the earlier holders did happens before this point, and the count includes every holder.
        fence(Ordering::SeqCst);
        let is_free = Arc::strong_count(&log) <= HOLDERS;
        fence(Ordering::SeqCst);
        let kept = match is_free && log.is_unheld() {
            true => {
                let (promise, answer) = pending(self.inner.shard.engine);
                let forgets = idle_for >= FORGETS_AFTER;
                self.inner.shard.send(Message::Park(self.inner.slot, forgets, promise));
                self.inner.shard.wait(answer)
            }
            false => Ok(None),
        };
        match kept {
            Ok(Some(kept)) => {
                place.let_go(&log, kept);
                log.segments.load().iter().for_each(|segment| segment.close_file());
                Ok(Parked::Yes)
            }
            kept => {
                place.open(&log);
                kept.map(|_| Parked::No)
            }
        }
    }

    /// True if its settings are those that it will be opened with.
    fn is_as_stored(&self, log: &LogShared) -> bool {
        **log.config.load() == self.stored_config()
    }

    pub(crate) fn stored_config(&self) -> PartitionSettings {
        self.retention_context().settings.effective(self.name(), self.topic_id())
    }

    /// Opens the log of a partition that was parked.
    fn wake(&self) -> Result<Arc<LogShared>> {
        let place = &self.inner.place;
        let _changing = match self.inner.shard.engine.is_within() {
            // The thread that is parking it may wait for this one.
            true => place.try_changing().ok_or_else(|| self.busy())?,
            false => place.changing(),
        };
        if let Some(log) = place.log.load_full() {
            return Ok(log);
        }
        self.check_open()?;
        let dormant = match &*place.state.lock() {
            LogState::Dormant(dormant) => Dormant::clone(dormant),
            LogState::Open | LogState::Closing(_) => {
                unreachable!("both are left under the same lock")
            }
        };
        let (log, writer) = self.reopener()?.reopen(self.name(), &dormant)?;
        if !self
            .inner
            .shard
            .send_in_order(WaitMode::GoesOn, Message::Adopt(self.inner.slot, writer))
        {
            return Err(self.busy());
        }
        place.open(&log);
        // A change that came while it was being opened found nobody to tell.
        self.take_settings();
        Ok(log)
    }

    fn reopener(&self) -> Result<Arc<dyn Reopen>> {
        self.inner.engine.upgrade().ok_or_else(|| closed(self.name()))
    }

    /// Adds the bytes of memory of the handle and of what readers see.
    pub(crate) fn count_memory(&self, memory: &mut EngineMemory) {
        let handle = memory::arc::<super::Inner>() + memory::name(self.name());
        if let Some(log) = self.inner.place.log.load_full() {
            memory.partitions += handle;
            log.count_memory(memory);
        } else {
            memory.registry += handle + self.peek(|_| 0, |dormant| dormant.memory_bytes());
        }
    }
}

/// A partition whose log stays open as long as this is kept: for work that takes a while.
pub(crate) struct OpenGuard {
    partition: Partition,
    log: Arc<LogShared>,
}

impl CompactionTarget for OpenGuard {
    fn shared(&self) -> &Arc<LogShared> {
        &self.log
    }

    fn order(&self, order: SwapRequest) -> Result<SwapState> {
        self.partition.ask_aside(|slot, promise| Message::Swap(slot, order, promise))
    }

    fn producers(&self) -> Result<Vec<ProducerState>> {
        self.partition.ask_aside(Message::Producers)
    }

    fn sync_sealed(&self) -> Result<()> {
        self.partition.ask_aside(Message::SyncSealed).map(drop)
    }

    fn status_cell(&self) -> &StatusCell {
        &self.partition.inner.compaction
    }
}
