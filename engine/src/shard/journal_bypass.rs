//! Decides when the durable appends of a partition bypass the journal, and sync their segment instead.
//!
//! A record in the journal reaches the disk twice, but a frame changes no metadata, and several can be under way. So the journal is faster
//! until many bytes wait on one partition, and how many depends on the disk. A shard finds that limit by trials: under such a load it uses
//! each way for a moment, and compares their throughput. Trials become rare while they confirm the limit.

#![forbid(unsafe_code)]

use crate::journal::FRAMES_IN_FLIGHT;
use std::time::Duration;

/// A partition returns to the journal after this many syncs for which fewer bytes have waited.
const SMALL_SYNCS_MAX: u8 = 4;

/// Up to this part of a frame the journal is always used. A write to a recycled segment changes no metadata either, so it may pay sooner.
const FLOOR_PART: u64 = 4;
const RECYCLED_FLOOR_PART: u64 = 16;
/// A trial measures each way for at least so long, and for so many times the bytes that wait. It begins after a change of ways is over.
const PHASE_TIME: Duration = Duration::from_millis(25);
const PHASE_ROUNDS: u64 = 16;
const SETTLE_ROUNDS: u64 = SMALL_SYNCS_MAX as u64 + 2;
/// The time between two trials doubles from the first of these to the second.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// A trial that sees no appends for so long is dropped, since it would measure the pause.
const TRIAL_GAP_MAX: Duration = Duration::from_millis(200);
/// The other way has to be so much faster. Where both keep up with the load, nothing changes.
const MARGIN: f64 = 1.15;

/// Whether one partition bypasses the journal.
#[derive(Default)]
pub(super) struct JournalBypass {
    syncs_left: u8,
    /// It has bypassed the journal, and has not written to it since.
    has_left: bool,
}

impl JournalBypass {
    pub(super) fn is_on(&self) -> bool {
        self.syncs_left > 0
    }

    pub(super) fn turn_on(&mut self) {
        (self.syncs_left, self.has_left) = (SMALL_SYNCS_MAX, true);
    }

    pub(super) fn on_synced(&mut self) {
        self.syncs_left = self.syncs_left.saturating_sub(1);
    }

    /// Whether appends wait for the running sync. The journal continues only a log that is nearly synced, which under a steady load it
    /// would never be.
    pub(super) fn awaits_sync(&mut self, is_far_behind_and_syncing: bool) -> bool {
        self.has_left &= self.is_on() || is_far_behind_and_syncing;
        self.has_left && !self.is_on()
    }
}

/// The durable appends of one partition that a tick is about to write.
#[derive(Clone, Copy, Default)]
pub(super) struct Load {
    bytes: u64,
    largest: u64,
    /// With the earlier appends that still wait for the disk, which are taken to be of the same size.
    waiting_bytes: u64,
}

impl Load {
    pub(super) fn of(sizes: impl Iterator<Item = u64>, waiters: usize) -> Load {
        let (count, bytes, largest) = sizes
            .fold((0, 0, 0), |(count, sum, largest), one| (count + 1, sum + one, one.max(largest)));
        Load { bytes, largest, waiting_bytes: bytes / count.max(1) * (count + waiters as u64) }
    }

    /// True if a recycled segment may be faster for it than a journal whose frames take so many bytes.
    pub(super) fn is_heavy(self, frame: u64) -> bool {
        self.waiting_bytes > frame / RECYCLED_FLOOR_PART
    }
}

/// The number of waiting bytes from which the partitions of a shard bypass its journal.
#[derive(Default)]
pub(super) struct BypassLimit {
    /// It is that of recycled segments.
    is_recycled: bool,
    /// What trials have found.
    bytes: Option<u64>,
    trial: Option<Trial>,
    next_trial: Duration,
    pause: Duration,
    /// The last trial has contradicted the limit. A single one may have met a pause of the machine.
    is_in_doubt: bool,
}

struct Trial {
    /// The most bytes that have waited on one partition.
    waiting_bytes: u64,
    /// Bytes a second through the journal, which comes first.
    journal_rate: Option<f64>,
    /// When the measurement of this way began, and the bytes since then, or else since the change of ways.
    began: Option<Duration>,
    bytes: u64,
    /// When it last counted appends.
    seen: Duration,
}

impl BypassLimit {
    /// The limit of partitions whose active segment is recycled.
    pub(super) fn of_recycled() -> BypassLimit {
        BypassLimit { is_recycled: true, ..BypassLimit::default() }
    }

    /// Whether a partition with this load has to bypass a journal whose frames take so many bytes.
    pub(super) fn is_exceeded(
        &mut self,
        load: Load,
        frame: u64,
        now: impl Fn() -> Duration,
    ) -> bool {
        let floor_part = if self.is_recycled { RECYCLED_FLOOR_PART } else { FLOOR_PART };
        let is_light = load.waiting_bytes <= frame / floor_part;
        let is_too_heavy =
            load.largest > frame || load.waiting_bytes > frame * u64::from(FRAMES_IN_FLIGHT);
        if is_too_heavy && !is_light {
            return true;
        }
        self.trial.take_if(|trial| now().saturating_sub(trial.seen) > TRIAL_GAP_MAX);
        if self.trial.is_none() && !is_light && now() >= self.next_trial {
            let seen = now();
            self.trial =
                Some(Trial { waiting_bytes: 0, journal_rate: None, began: None, bytes: 0, seen });
        }
        if let Some(trial) = &mut self.trial
            && let Some(sync_ratio) = trial.count(load, now())
        {
            let waiting_bytes = trial.waiting_bytes;
            self.conclude(sync_ratio, waiting_bytes, frame, now());
        }
        match &self.trial {
            _ if is_light => false,
            Some(trial) => trial.journal_rate.is_some(),
            None => load.waiting_bytes > self.bytes(frame),
        }
    }

    /// Until a trial says otherwise it is one frame, or the floor for recycled segments, which take one write where the journal needs two.
    fn bytes(&self, frame: u64) -> u64 {
        self.bytes.unwrap_or(if self.is_recycled { frame / RECYCLED_FLOOR_PART } else { frame })
    }

    fn conclude(&mut self, sync_ratio: f64, waiting_bytes: u64, frame: u64, now: Duration) {
        let limit = self.bytes(frame);
        let syncs = waiting_bytes > limit;
        let prefers_sync = sync_ratio > if syncs { 1.0 / MARGIN } else { MARGIN };
        let confirms = prefers_sync == syncs;
        let is_believed = confirms || self.is_in_doubt;
        if is_believed {
            // The load moves, so the limit keeps a distance from it.
            self.bytes = Some(match prefers_sync {
                true => limit.min(waiting_bytes / 2),
                false => limit.max(2 * waiting_bytes),
            });
        }
        self.pause = match confirms {
            true => (2 * self.pause).clamp(PAUSE_MIN, PAUSE_MAX),
            false if is_believed => PAUSE_MIN,
            false => self.pause,
        };
        self.next_trial = if is_believed { now + self.pause } else { now };
        (self.trial, self.is_in_doubt) = (None, !is_believed);
    }
}

impl Trial {
    /// Counts appends. At the end of the trial it returns the throughput of syncs as a part of the journal's.
    fn count(&mut self, load: Load, now: Duration) -> Option<f64> {
        self.waiting_bytes = self.waiting_bytes.max(load.waiting_bytes);
        (self.bytes, self.seen) = (self.bytes + load.bytes, now);
        let Some(began) = self.began else {
            if self.bytes >= SETTLE_ROUNDS * self.waiting_bytes {
                (self.began, self.bytes) = (Some(now), 0);
            }
            return None;
        };
        let time = now.saturating_sub(began);
        if time < PHASE_TIME || self.bytes < PHASE_ROUNDS * self.waiting_bytes {
            return None;
        }
        let rate = self.bytes as f64 / time.as_secs_f64();
        (self.began, self.bytes) = (None, 0);
        self.journal_rate.replace(rate).map(|journal_rate| rate / journal_rate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAME: u64 = 512 << 10;

    /// A client that keeps `waiting` bytes under way, on a disk that takes these microseconds for them by the journal and by a sync.
    #[derive(Default)]
    struct Client {
        limit: BypassLimit,
        now: Duration,
    }

    impl Client {
        /// Returns the part of its rounds that have bypassed the journal, in per cent.
        fn run(&mut self, waiting: u64, [journal, sync]: [u64; 2], seconds: u64) -> u64 {
            let (until, mut rounds, mut bypassed) = (self.now + Duration::from_secs(seconds), 0, 0);
            while self.now < until {
                let load = Load::of(std::iter::repeat_n(waiting / 16, 16), 0);
                let bypasses = self.limit.is_exceeded(load, FRAME, || self.now);
                self.now += Duration::from_micros(if bypasses { sync } else { journal });
                (rounds, bypassed) = (rounds + 1, bypassed + u64::from(bypasses));
            }
            100 * bypassed / rounds
        }
    }

    #[test]
    fn the_limit_follows_the_disk_and_trials_become_rare() {
        for waiting in [200 << 10, 1 << 20] {
            let mut client = Client::default();
            for (times, expected) in
                [([500, 1000], 0), ([500, 500], 0), ([1000, 500], 99), ([500, 500], 99)]
            {
                client.run(waiting, times, 20);
                assert_eq!(client.run(waiting, times, 60), expected, "{waiting} bytes, {times:?}");
            }
        }
    }

    #[test]
    fn a_recycled_segment_keeps_its_appends_unless_the_journal_is_faster() {
        let mut client = Client { limit: BypassLimit::of_recycled(), now: Duration::ZERO };
        for (times, expected) in [([500, 500], 99), ([500, 1000], 0)] {
            client.run(64 << 10, times, 20);
            assert_eq!(client.run(64 << 10, times, 60), expected, "{times:?}");
        }
    }

    #[test]
    fn few_bytes_always_take_the_journal_and_very_many_never() {
        assert_eq!(Client::default().run(100 << 10, [1000, 100], 1), 0);
        assert_eq!(Client::default().run(3 << 20, [100, 1000], 1), 100);
    }

    #[test]
    fn pauses_of_the_load_do_not_count_against_the_journal() {
        let mut client = Client::default();
        // Each burst ends before a trial has measured the journal.
        for _ in 0..1000 {
            let load = Load::of(std::iter::repeat_n(16 << 10, 16), 0);
            for _ in 0..10 {
                assert!(!client.limit.is_exceeded(load, FRAME, || client.now));
                client.now += Duration::from_micros(500);
            }
            client.now += Duration::from_secs(1);
        }
    }

    #[test]
    fn one_trial_that_meets_a_pause_of_the_machine_changes_nothing() {
        let mut limit = BypassLimit::default();
        limit.conclude(2.0, 300 << 10, FRAME, Duration::ZERO);
        assert_eq!(limit.bytes, None);
        limit.conclude(2.0, 300 << 10, FRAME, Duration::ZERO);
        assert_eq!(limit.bytes, Some(150 << 10));
    }
}
