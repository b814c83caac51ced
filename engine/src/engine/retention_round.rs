//! The engine's round of retention over all partitions, and when it runs: at an interval, and at once
//! when space is short.

#![forbid(unsafe_code)]

use crate::checkpoint;
use crate::error::{Error, Result};
use crate::events::EventKind;
use crate::io::{Clock, DateWatch, Disk};
use crate::partition::Partition;
use crate::registry::{Entry, Registry};
use crate::retention::apply::DeletedSegment;
use crate::retention::policy::Limits;
use crate::retention::{RetentionContext, RetentionStat, TopicIdPartition, dormant, facts};
use crate::sync::Mutex;
use crate::topic::TopicPartition;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

/// The first round comes this long after the open at the earliest, as Kafka's does: a host that opens
/// a directory can still change settings and set pins.
pub(super) const FIRST_AFTER: Duration = Duration::from_secs(30);

/// The least pause between two rounds while space is short. Rounds that somebody asks for rest eight times as long as the one
/// before took.
const LOW_SPACE_INTERVAL: Duration = Duration::from_millis(250);

/// What one round of retention did.
#[derive(Debug, Default)]
pub struct Round {
    /// What it deleted.
    pub deleted: RetentionStat,
    /// Partitions it could not look at or delete from, and why; the next round tries again.
    pub failed: Vec<(TopicPartition, Error)>,
}

/// Opens a partition.
pub(crate) type Opener<'a> = dyn Fn(&Entry) -> Result<Partition> + 'a;

/// What a round works on.
pub(crate) struct Scope<'a> {
    pub(crate) retention_context: &'a RetentionContext,
    pub(crate) disk: &'a dyn Disk,
    pub(crate) registry: &'a Registry,
    /// Most bytes of all `.log` files together.
    pub(crate) total_bytes: Option<u64>,
    /// Opens a partition that nobody has touched; `None` while such are being recovered anyway.
    pub(crate) open: Option<&'a Opener<'a>>,
}

impl Scope<'_> {
    /// Runs the round.
    pub(super) fn round(&self, is_stopping: impl Fn() -> bool) -> Round {
        let mut round = Round::default();
        for entry in self.registry.all() {
            if is_stopping() {
                return round;
            }
            if let Err(error) = self.retain(&entry, &mut round) {
                round.fail(&entry, error);
            }
        }
        if let Some(limit) = self.total_bytes {
            self.keep_total(limit, &mut round, is_stopping);
        }
        if let Err(error) =
            self.retention_context.pins.drop_expired(self.retention_context.clock.now_ms())
        {
            tracing::warn!(%error, "cannot remove expired pins from their file; they have no effect");
        }
        round
    }

    /// Deletes what a partition's own limits want gone.
    fn retain(&self, entry: &Entry, round: &mut Round) -> Result<()> {
        let partition = match (entry.touched(), self.open) {
            (Some(partition), _) if partition.is_awake() => partition.clone(),
            // Parked: opened again by what follows.
            (Some(partition), _) if self.is_worth_opening(entry)? => partition.clone(),
            (None, Some(open)) if self.is_worth_opening(entry)? => open(entry)?,
            _ => return Ok(()),
        };
        let deleted = partition.retain()?;
        deleted.iter().for_each(|gone| round.deleted.count(gone));
        note(&partition, &deleted);
        Ok(())
    }

    fn is_worth_opening(&self, entry: &Entry) -> Result<bool> {
        let id = checkpoint::read_topic_id(self.disk, &entry.dir)?;
        let settings = self.retention_context.settings.effective(&entry.name, id);
        let limits = Limits::of(&settings.to_config());
        // A partition that was open since is parked only when it has nothing to compact.
        let may_be_dirty = entry.touched().is_none()
            && settings.cleanup_policy.compacts()
            && self.retention_context.settings.compacts_by_itself(&entry.name, id);
        if limits.is_none() && !may_be_dirty {
            return Ok(false);
        }
        let now_ms = self.retention_context.clock.now_ms();
        let pinned = self
            .retention_context
            .pins
            .floor(TopicIdPartition { name: &entry.name, topic_id: id }, now_ms);
        let on_disk = dormant::read(self.disk, &entry.dir)?;
        Ok(on_disk.is_some_and(|on_disk| {
            let cleaned = entry.found().cleaned;
            dormant::may_be_due(&limits, &on_disk, pinned, now_ms)
                || may_be_dirty && on_disk.is_dirty(cleaned, settings.min_cleanable_dirty_ratio)
        }))
    }

    /// Deletes the oldest segment of any partition, by its last append, while all together have more
    /// than `limit` bytes.
    fn keep_total(&self, limit: u64, round: &mut Round, is_stopping: impl Fn() -> bool) {
        let entries = self.registry.all();
        let mut total = 0_u64;
        let mut oldest = BinaryHeap::new();
        for (at, entry) in entries.iter().enumerate() {
            match self.first_of(entry) {
                Ok(Some((bytes, first))) => {
                    total += bytes;
                    match checkpoint::read_topic_id(self.disk, &entry.dir) {
                        Ok(id) if self.retention_context.settings.gives_room(&entry.name, id) => {
                            oldest.push(Reverse((first, at)));
                        }
                        Ok(_) => {}
                        Err(error) => round.fail(entry, error),
                    }
                }
                Ok(None) => {}
                Err(error) => round.fail(entry, error),
            }
        }
        while total > limit
            && !is_stopping()
            && let Some(Reverse((OldestSegment { base_offset, .. }, at))) = oldest.pop()
        {
            let Some(entry) = entries.get(at) else { continue };
            let deleted = self.open_now(entry).and_then(|partition| {
                let Some(partition) = partition else { return Ok(None) };
                let gone = partition.delete_first(base_offset, total - limit)?;
                note(&partition, gone.as_slice());
                Ok(gone)
            });
            match deleted {
                Ok(Some(gone)) => {
                    total = total.saturating_sub(gone.bytes);
                    round.deleted.count(&gone);
                    if let Ok(Some((_, next))) = self.first_of(entry) {
                        oldest.push(Reverse((next, at)));
                    }
                }
                // Something holds it: then what is behind it stays too.
                Ok(None) => {}
                Err(error) => round.fail(entry, error),
            }
        }
    }

    fn open_now(&self, entry: &Entry) -> Result<Option<Partition>> {
        match (entry.touched(), self.open) {
            (Some(partition), _) => Ok(Some(partition.clone())),
            (None, Some(open)) => open(entry).map(Some),
            (None, None) => Ok(None),
        }
    }

    /// Bytes of a partition, and its first segment.
    fn first_of(&self, entry: &Entry) -> Result<Option<(u64, OldestSegment)>> {
        let Some(partition) = entry.touched().filter(|partition| partition.is_awake()) else {
            let on_disk = dormant::read(self.disk, &entry.dir)?;
            return Ok(on_disk.map(|on_disk| (on_disk.bytes, OldestSegment::new(&on_disk.first))));
        };
        let shared = &*partition.log_aside()?;
        let segments = shared.segments.load_full();
        let log_end = shared.offsets.log_end();
        let bytes = segments.iter().map(|s| u64::from(s.tail().bytes)).sum();
        let first = facts::of_segments(shared, &segments, log_end, facts::Effort::ReadOnly)
            .next()
            .transpose()?;
        Ok(first.map(|first| (bytes, OldestSegment::new(&first))))
    }
}

/// Reports the deletion as an event.
fn note(partition: &Partition, deleted: &[DeletedSegment]) {
    if deleted.is_empty() {
        return;
    }
    let bytes: u64 = deleted.iter().map(|gone| gone.bytes).sum();
    let start = partition.log_start_offset();
    let text = format_args!("{} segments, {bytes} bytes; the log starts at {start}", deleted.len());
    if let Ok(log) = partition.log_aside() {
        log.space.events.note_of(&log.name, EventKind::RetentionDeleted, text);
    }
}

/// The first segment of a partition, ordered by when it was last appended to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OldestSegment {
    last_append_ms: i64,
    base_offset: i64,
}

impl OldestSegment {
    fn new(facts: &crate::retention::policy::SegmentFacts) -> OldestSegment {
        // A segment of unknown age is deleted last.
        let last_append_ms = facts.last_append_ms.unwrap_or(i64::MAX);
        OldestSegment { last_append_ms, base_offset: facts.base_offset }
    }
}

impl Round {
    fn fail(&mut self, entry: &Entry, error: Error) {
        match error {
            // Deleted or closed meanwhile.
            Error::Closed { .. } => {}
            error => self.failed.push((entry.name.clone(), error)),
        }
    }
}

/// How soon the date is looked at again after it was set.
const DATE_WAIT: Duration = Duration::from_secs(60);

/// Rounds of retention, one at a time.
pub(crate) struct RetentionRunner {
    date: DateWatch,
    running: Mutex<()>,
    /// No round begins before, however short space is.
    not_before: Mutex<Duration>,
}

impl RetentionRunner {
    pub(crate) fn new(clock: &dyn Clock) -> RetentionRunner {
        let (date, running, not_before) =
            (DateWatch::new(clock), Mutex::default(), Mutex::default());
        RetentionRunner { date, running, not_before }
    }

    /// When the next round may begin that something asks for, such as a lack of space.
    pub(crate) fn may_begin(&self) -> Duration {
        *self.not_before.lock()
    }

    fn begin_not_before(&self, at: Duration) {
        *self.not_before.lock() = at;
    }

    /// One round, when no other runs.
    pub(crate) fn round(&self, scope: &Scope<'_>, is_stopping: impl Fn() -> bool) -> Round {
        let _running = self.running.lock();
        let round = scope.round(is_stopping);
        for (partition, error) in &round.failed {
            tracing::warn!(%partition, %error, "retention failed; retrying in the next round");
        }
        let deleted = round.deleted.total();
        if deleted.segments > 0 {
            tracing::info!(segments = deleted.segments, bytes = deleted.bytes, "retention");
        }
        round
    }

    /// Deletes what a partition has over its limits of size, when no round runs.
    pub(crate) fn keep_size(&self, partition: &Partition) -> Result<()> {
        let _running = self.running.lock();
        note(partition, &partition.keep_size()?);
        Ok(())
    }

    /// The round of the background: `round` does it, and says whether space is short. Gives when the next one is due.
    pub(crate) fn work(
        &self,
        interval: Duration,
        clock: &dyn Clock,
        round: impl FnOnce() -> bool,
    ) -> Duration {
        if self.date.was_set(clock) {
            tracing::info!("the clock was set: old records are deleted from the next round on");
            return interval.min(DATE_WAIT);
        }
        let start = clock.monotonic();
        // Appends meet the lack of space again and again: that must not make rounds follow each other.
        self.begin_not_before(Duration::MAX);
        let is_low = round();
        let now = clock.monotonic();
        let rest = (now - start) * 8;
        let pause = if is_low { LOW_SPACE_INTERVAL.max(rest) } else { rest };
        self.begin_not_before(now + pause);
        if is_low { interval.min(pause) } else { interval }
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::NewRecord;
    use crate::config::{Config, SettingsChange};
    use crate::engine::{Engine, Threads};
    use crate::io::sim::SimWorld;
    use crate::partition::AppendOptions;

    #[test]
    fn limits_of_size_hold_when_a_segment_rolls_and_those_of_age_wait_for_a_round() {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let mut config = Config::new("/data");
        (config.shards, config.reserve_bytes, config.clock) = (1, 0, world.clock());
        let engine = Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap();
        let small = SettingsChange::new().segment_bytes(4096);
        let aged = small.clone().retention_ms(Some(1));
        let by_bytes = small.clone().retention_bytes(Some(16_384));
        let by_records = small.retention_records(Some(20));
        for (topic, settings, kept) in [
            ("aged", &aged, 100..101),
            ("bytes", &by_bytes, 16..22),
            ("records", &by_records, 20..26),
        ] {
            let partition = engine.create_topic_with(topic, 1, settings).unwrap().remove(0);
            for _ in 0..100 {
                world.clock().advance(Duration::from_millis(10));
                partition.append_records([&[7; 900][..]], AppendOptions::default()).unwrap();
                engine.core.housekeeping.run_due(&|job| engine.core.work(job));
            }
            let records = partition.log_end_offset().0 - partition.log_start_offset().0;
            assert!(kept.contains(&records), "{topic}: {records} records");
            // Their files go before `file_delete_delay_ms` is over.
            world.clock().advance(Duration::from_secs(1));
            engine.core.housekeeping.run_due(&|job| engine.core.work(job));
            let files = world.disk().list(format!("/data/{topic}-0").as_ref()).unwrap();
            assert!(!files.iter().any(|file| file.name.ends_with(".deleted")), "{topic}");
        }
        engine.close().unwrap();
    }

    #[test]
    fn the_limit_of_the_directory_holds_when_a_segment_rolls() {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let mut config = Config::new("/data");
        (config.shards, config.reserve_bytes, config.clock) = (1, 0, world.clock());
        config.retention_total_bytes = Some(20_000);
        let engine = Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap();
        let small = SettingsChange::new().segment_bytes(4096).retention_ms(None);
        let partitions = engine.create_topic_with("t", 2, &small).unwrap();
        for number in 0..200 {
            world.clock().advance(Duration::from_millis(10));
            let partition = &partitions[number % 2];
            partition.append_records([&[7; 900][..]], AppendOptions::default()).unwrap();
            engine.core.housekeeping.run_due(&|job| engine.core.work(job));
        }
        let bytes: u64 = partitions.iter().map(|partition| partition.stat().bytes).sum();
        assert!(bytes < 20_000 + 2 * 4096, "{bytes} bytes");
        engine.close().unwrap();
    }

    #[test]
    fn a_partition_that_nobody_has_used_since_the_open_is_opened_if_it_has_to_be_compacted() {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let open = || {
            let mut config = Config::new("/data");
            (config.shards, config.reserve_bytes, config.clock) = (1, 0, world.clock());
            Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap()
        };
        let engine = open();
        let small = SettingsChange::new().segment_bytes(4096).retention_ms(None);
        let compacted = small.clone().set("cleanup_policy", "compact").unwrap();
        for (topic, settings, records) in
            [("dirty", &compacted, 20), ("short", &compacted, 1), ("kept", &small, 20)]
        {
            let partition = engine.create_topic_with(topic, 1, settings).unwrap().remove(0);
            for _ in 0..records {
                let record = NewRecord { key: Some(b"key"), ..NewRecord::of(&[7; 900]) };
                partition.append_records([record], AppendOptions::default()).unwrap();
            }
        }
        engine.close().unwrap();
        let engine = open();
        engine.core.retain();
        let entries = engine.core.registry.all();
        let opened = entries.iter().filter(|entry| entry.touched().is_some());
        let opened: Vec<String> = opened.map(|entry| entry.name.to_string()).collect();
        assert_eq!(opened, ["dirty-0"]);
        engine.close().unwrap();
    }

    #[test]
    fn a_clock_that_is_wrong_for_a_moment_deletes_nothing() {
        let (clock, interval) = (SimWorld::new(1).clock(), Duration::from_secs(300));
        let sweep = RetentionRunner::new(clock.as_ref());
        let rounds = std::cell::Cell::new(0);
        let tick = || {
            let count = || {
                rounds.set(rounds.get() + 1);
                false
            };
            (sweep.work(interval, clock.as_ref(), count), rounds.get())
        };
        clock.advance(interval);
        assert_eq!(tick(), (interval, 1));
        clock.jump_wall(30 * 24 * 60 * 60 * 1000);
        assert_eq!(tick(), (DATE_WAIT, 1));
        clock.jump_wall(-30 * 24 * 60 * 60 * 1000);
        assert_eq!(tick(), (DATE_WAIT, 1));
        // A date that stays is taken for right.
        clock.advance(DATE_WAIT);
        assert_eq!(tick(), (interval, 2));
    }
}
