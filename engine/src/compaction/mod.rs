//! Compaction by key: of each key the newest record stays (Kafka's `Cleaner`, `LogCleaner` and
//! `LogCleanerManager`, docs/FORMAT.md "Compaction").
//!
//! ```text
//! plan ─▶ history of transactions, map: key ─▶ newest offset       dirty part, as far as keys fit
//!      ─▶ for each group of segments: filter ─▶ .cleaned ─▶ swap   from the start of the log
//!      ─▶ cleaner-offset-checkpoint                                again, if keys did not fit
//! ```
//!
//! | file | what |
//! |---|---|
//! | `mod.rs` | one partition, all passes |
//! | `plan.rs` | which ranges, which groups |
//! | `map.rs` `fill.rs` | from keys to offsets, bounded |
//! | `transactions.rs` | aborted, open, last batches of producers |
//! | `dead.rs` | batches of which nothing stays, told without reading them |
//! | `filter.rs` | which records stay, and their batches |
//! | `swap.rs` | one group's files |
//! | `compactor.rs` | which partition next, how fast |
//! | `status.rs` `find.rs` | what hosts see; the newest record of a key |
//!
//! Only sealed segments below the recovery point are read, and it is on disk before the first of them is replaced: a restart writes nothing
//! from the journal into a segment that is not the one it was written for. The work is done on the cleaner's thread or on the caller's; the
//! shard only exchanges names. What a partition's compaction meets is its own: others go on.

#![forbid(unsafe_code)]

mod compactor;
mod dead;
mod fill;
mod filter;
mod find;
mod map;
mod plan;
mod scan;
mod status;
mod swap;
mod transactions;

pub(crate) use compactor::Compactor;
pub use find::LatestRecord;
pub(crate) use find::last_by_key;
pub(crate) use plan::will_be_due;
pub(crate) use status::StatusCell;
pub use status::{CompactionRun, CompactionStatus};

use crate::error::{Error, Result};
use crate::format::Rewriter;
use crate::io::Disk;
use crate::log::{LogShared, SwapRequest, SwapState};
use crate::planted::{Bug, planted};
use crate::producers::ProducerState;
use crate::segment::Segment;
use compactor::Throttle;
use dead::{HeaderDigests, LatestOffsets};
use fill::MapBuilder;
use filter::Filter;
use map::OffsetMap;
use plan::Plan;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use transactions::{CleanedTransactions, History, fault_at, last_stable_offset};

/// A partition, as compaction sees it: the readers' side, and its shard behind a call.
pub(crate) trait CompactionTarget: Send + Sync {
    fn shared(&self) -> &Arc<LogShared>;
    /// Has the shard take a step of a swap.
    fn order(&self, order: SwapRequest) -> Result<SwapState>;
    /// The producers that the log remembers.
    fn producers(&self) -> Result<Vec<ProducerState>>;
    /// Waits until all sealed segments are synced.
    fn sync_sealed(&self) -> Result<()>;
    /// What is remembered of its runs.
    fn status_cell(&self) -> &StatusCell;
}

/// What a run works with.
pub(crate) struct CleanerContext<'a> {
    pub(crate) disk: &'a dyn Disk,
    pub(crate) memory_bytes: u64,
    /// Of them in use.
    pub(crate) map_bytes: &'a AtomicU64,
    pub(crate) throttle: &'a Throttle,
    /// Unix ms.
    pub(crate) now_ms: i64,
    /// Writes the checkpoint files of the directory.
    pub(crate) store_points: &'a dyn Fn() -> Result<()>,
}

/// How a run ended that met no error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    /// All that could be compacted is.
    Done(CompactionRun),
    /// The log was cut or shortened meanwhile; what was done holds.
    Stale,
}

/// Compacts all of a partition that can be now, in as many passes as its keys need.
pub(crate) fn compact(
    target: &dyn CompactionTarget,
    tools: &CleanerContext<'_>,
) -> Result<Outcome> {
    let shared = target.shared();
    target.order(SwapRequest::Settle)?;
    let cuts = shared.cleaned.cuts();
    let mut run = CompactionRun::default();
    // Read once; what comes behind is for the next run.
    let bound = shared.offsets.synced().min(last_stable_offset(shared));
    let segments = shared.segments.load_full();
    let first = Plan::make(shared, &segments, bound, tools.now_ms)?;
    let mut map = OffsetMap::new(tools.memory_bytes, first.dirty_offsets());
    let _in_use = InUse::new(tools.map_bytes, map.memory_bytes());
    let mut filling = MapBuilder::new(&mut map, first);
    let mut history = match History::read(shared, &segments, &mut filling, tools.throttle) {
        Err(_) if has_changed(shared, &segments, cuts) => return Ok(Outcome::Stale),
        history => history?,
    };
    history.set_active(&target.producers()?);
    let mut filled =
        Some(filling.finish()).filter(|_| !history.has_aborted_from(first.first_dirty));
    let bound = history.open_from().map_or(bound, |open| open.min(bound));
    // From here on no journal entry below is redone, whatever happens to its segment.
    (tools.store_points)()?;
    loop {
        let segments = shared.segments.load_full();
        let plan = Plan::make(shared, &segments, bound, tools.now_ms)?;
        if plan.is_clean() {
            return Ok(Outcome::Done(run));
        }
        if run.passes == 0 && !planted(Bug::CompactionBelievesNames) {
            // A killed process may have left the last renames of a swap unsynced. If a power cut undid them and kept a new
            // `.cleaned` file, recovery would drop that swap as unfinished, though its sources are gone.
            tools.disk.sync_dir(&shared.dir).map_err(|e| Error::io("sync", &shared.dir, e))?;
        }
        shared.space.rewrites.on_compaction(&shared.name, plan.end);
        let pass = Pass { target, tools, segments: &segments, plan, history: &history, cuts };
        let filled = filled.take().filter(|_| plan.is_same_range(&first));
        let state = match pass.run(&mut map, filled, &mut run) {
            Err(_) if has_changed(shared, &segments, cuts) => SwapState::Stale,
            state => state?,
        };
        if state == SwapState::Stale {
            return Ok(Outcome::Stale);
        }
        run.passes += 1;
        (tools.store_points)()?;
    }
}

/// Says how much memory a map has, as long as it lives.
struct InUse<'a>(&'a AtomicU64);

impl<'a> InUse<'a> {
    fn new(gauge: &'a AtomicU64, bytes: u64) -> InUse<'a> {
        gauge.store(bytes, Ordering::Relaxed);
        InUse(gauge)
    }
}

impl Drop for InUse<'_> {
    fn drop(&mut self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

/// True if an error may be due to a segment that went away.
fn has_changed(shared: &LogShared, segments: &[Arc<Segment>], cuts: u64) -> bool {
    shared.cleaned.cuts() != cuts
        || shared.segments.load().first().map(|s| s.base_offset())
            != segments.first().map(|s| s.base_offset())
}

/// One pass: as many keys as fit the map.
struct Pass<'a> {
    target: &'a dyn CompactionTarget,
    tools: &'a CleanerContext<'a>,
    segments: &'a [Arc<Segment>],
    plan: Plan,
    history: &'a History,
    cuts: u64,
}

impl Pass<'_> {
    /// `filled` is what the walk that filled the map learned, if there was one for this pass.
    fn run(
        &self,
        map: &mut OffsetMap,
        filled: Option<HeaderDigests>,
        run: &mut CompactionRun,
    ) -> Result<SwapState> {
        let shared = self.target.shared();
        let walked = match filled {
            Some(walked) => walked,
            None => self.fill(map)?,
        };
        let newest = LatestOffsets::of(map, self.plan.first_dirty);
        let end = map.latest_offset() + 1;
        let from = self.segments.first().map_or(0, |first| first.base_offset());
        let mut cleaned = CleanedTransactions::new(self.history, from);
        let mut filter = Filter {
            map,
            walked: &walked,
            newest: &newest,
            history: self.history,
            now_ms: self.tools.now_ms,
            delete_retention_ms: shared.config.load().delete_retention_ms,
            upper_bound: self.plan.end,
            rewriter: Rewriter::default(),
            hashes: Vec::new(),
            records_read: 0,
            records_kept: 0,
        };
        for group in plan::groups(shared, self.segments, end, self.plan.end)? {
            let last = group.last().map_or(0, |last| last.base_offset());
            let behind = self.segments.partition_point(|segment| segment.base_offset() <= last);
            let Some(next) = self.segments.get(behind) else { break };
            let (tools, cuts, next) = (self.tools, self.cuts, next.base_offset());
            let target = self.target;
            let swapped =
                swap::clean_group(target, tools, &group, next, cuts, &mut filter, &mut cleaned)?;
            if swapped.state == SwapState::Stale {
                return Ok(SwapState::Stale);
            }
            run.bytes_read += group.iter().map(|s| u64::from(s.tail().bytes)).sum::<u64>();
            run.bytes_written += swapped.bytes;
        }
        run.records_read += filter.records_read;
        run.records_kept += filter.records_kept;
        self.target.order(SwapRequest::Cleaned { offset: end, cuts: self.cuts })
    }

    /// Puts the keys of the dirty part into the map, until they do not fit.
    fn fill(&self, map: &mut OffsetMap) -> Result<HeaderDigests> {
        let first_dirty = self.plan.first_dirty;
        let mut cleaned = CleanedTransactions::new(self.history, first_dirty);
        let mut filling = MapBuilder::new(map, self.plan);
        for (segment, next) in with_next(self.segments, self.plan.end) {
            if !filling.begin(segment.base_offset(), next) {
                continue;
            }
            scan::each_batch(self.target.shared(), segment, |batch, _| {
                self.tools.throttle.spend(batch.bytes().len() as u64)?;
                let header = batch.header();
                let failed = |fault| fault_at(segment, header, fault);
                let is_dirty = header.last_offset() >= first_dirty;
                let aborted = is_dirty && cleaned.on_batch(batch).map_err(failed)?;
                filling.take(batch, aborted).map_err(failed)
            })?;
            filling.end(segment.base_offset(), next);
        }
        Ok(filling.finish())
    }
}

/// Each segment with the offset where the next one begins, the last with `end`.
fn with_next(segments: &[Arc<Segment>], end: i64) -> impl Iterator<Item = (&Arc<Segment>, i64)> {
    let next = segments.iter().skip(1).map(|segment| segment.base_offset());
    segments.iter().zip(next.chain([end]))
}
