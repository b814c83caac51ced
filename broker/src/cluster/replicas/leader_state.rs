//! What the leader of a partition knows of the other replicas, and what follows from it: the high watermark and the ISR (Kafka: `PartitionState`
//! and `Replica`).
//!
//! ```text
//! a follower fetches ─▶ its position ─┬▶ high watermark ─▶ producers with acks=all
//!                                     └▶ it may join ─▶ the controller is asked ─▶ it is in the ISR
//! ```
//!
//! A record is committed when every member of the *maximal* ISR has it: everybody whom the controller has in the ISR, and everybody
//! whom the controller was asked to admit. It may have admitted them before it answers. Nothing here waits, and nothing calls others.

#![forbid(unsafe_code)]

use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::BrokerId;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// What the cluster's metadata says of a partition that is led here.
pub(super) struct Assignment {
    pub(super) epoch: i32,
    pub(super) partition_epoch: i32,
    pub(super) replicas: Vec<BrokerId>,
    pub(super) isr: Vec<BrokerId>,
    /// The topic's `min.insync.replicas`.
    pub(super) min_isr: usize,
    /// A replica that has not been at the end of the log for this long leaves the ISR (`replica.lag.time.max.ms`).
    pub(super) lag_max: Duration,
}

/// How often a fetch session repeats a follower's fetch for a partition in which nothing happens.
pub(super) fn idle_check_interval(lag_max: Duration) -> Duration {
    (lag_max / 8).min(Duration::from_secs(5))
}

/// Another replica.
struct FollowerState {
    /// It has everything below, on its own account. −1 before its first fetch in this epoch.
    end: i64,
    /// It has deleted everything below. −1 before its first fetch in this epoch.
    start: i64,
    /// When it last had everything that was there; `None` if that is not known.
    caught_up: Option<Instant>,
    /// Its last fetch, and where the log ended then.
    fetched: Option<(Instant, i64)>,
    broker_epoch: i64,
    /// Its broker is at work, and stays.
    may_join: bool,
}

impl FollowerState {
    fn new(caught_up: Option<Instant>) -> FollowerState {
        FollowerState {
            end: -1,
            start: -1,
            caught_up,
            fetched: None,
            broker_epoch: -1,
            may_join: false,
        }
    }

    fn is_caught_up(&self, log_end: i64, now: Instant, lag_max: Duration) -> bool {
        let is_recent = |at: Instant| now.saturating_duration_since(at) <= lag_max;
        self.end == log_end || self.caught_up.is_some_and(is_recent)
    }
}

/// A fetch of a follower.
pub(super) struct Fetched {
    pub(super) by: BrokerId,
    pub(super) broker_epoch: i64,
    pub(super) may_join: bool,
    /// It has everything below.
    pub(super) offset: i64,
    /// Its log starts here.
    pub(super) start: i64,
    /// Where the log ends here.
    pub(super) log_end: i64,
    pub(super) now: Instant,
}

/// What the controller is asked for: the new ISR, with the epochs of their brokers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct IsrProposal {
    pub(super) epoch: i32,
    pub(super) partition_epoch: i32,
    pub(super) isr: Vec<(BrokerId, i64)>,
    /// It lacks a replica that the ISR has now.
    pub(super) is_shrink: bool,
}

/// What the controller has answered.
pub(super) enum Answered {
    /// This is the ISR now.
    Done { partition_epoch: i32, isr: Vec<BrokerId> },
    /// One of them may not join. All stays as it was.
    Refused,
    /// The metadata will say more.
    Superseded,
}

pub(super) struct LeaderState {
    me: (BrokerId, i64),
    /// Where the epoch begins.
    start: i64,
    now: Assignment,
    /// Whom the controller was asked to have in the ISR, until it is known what became of that.
    asked: Option<Vec<BrokerId>>,
    followers: BTreeMap<BrokerId, FollowerState>,
    /// Everything below is committed.
    high_watermark: i64,
}

impl LeaderState {
    /// `high_watermark` is what this broker knew to be committed as a follower.
    pub(super) fn new(
        me: (BrokerId, i64),
        now: Assignment,
        start: i64,
        high_watermark: i64,
        at: Instant,
    ) -> LeaderState {
        let mut leading =
            LeaderState { me, start, now, asked: None, followers: BTreeMap::new(), high_watermark };
        leading.know_others(at);
        leading
    }

    fn know_others(&mut self, at: Instant) {
        let LeaderState { me, now, followers, .. } = self;
        followers.retain(|id, _| now.replicas.contains(id));
        for id in now.replicas.iter().filter(|id| **id != me.0) {
            // Who is in sync has time to say so.
            let caught_up = now.isr.contains(id).then_some(at);
            followers.entry(*id).or_insert_with(|| FollowerState::new(caught_up));
        }
    }

    pub(super) fn epoch(&self) -> i32 {
        self.now.epoch
    }

    pub(super) fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// Takes over what the metadata says without a new election. What is older than an answer of the controller changes nobody's place.
    pub(super) fn update(&mut self, mut now: Assignment, at: Instant) {
        if now.partition_epoch > self.now.partition_epoch {
            self.asked = None;
            // The controller has removed these from the ISR, perhaps because they have gone offline. They have to fetch again to return.
            let removed = self.now.isr.iter().filter(|id| !now.isr.contains(id));
            for id in removed {
                if let Some(follower) = self.followers.get_mut(id) {
                    *follower = FollowerState {
                        broker_epoch: follower.broker_epoch,
                        ..FollowerState::new(None)
                    };
                }
            }
        } else {
            now.partition_epoch = self.now.partition_epoch;
            now.isr = std::mem::take(&mut self.now.isr);
        }
        self.now = now;
        self.know_others(at);
    }

    /// Notes how far a follower has got.
    ///
    /// # Errors
    /// If it is none of the replicas, or a process of its broker that has ended since.
    pub(super) fn fetched(&mut self, fetch: &Fetched) -> Result<(), Code> {
        let follower = self.followers.get_mut(&fetch.by).ok_or(Code::UnknownLeaderEpoch)?;
        if fetch.broker_epoch != -1 && fetch.broker_epoch < follower.broker_epoch {
            return Err(Code::NotLeaderOrFollower);
        }
        let since = match follower.fetched {
            // If the partition is idle, the follower's next fetches are not reported until then.
            _ if fetch.offset >= fetch.log_end => {
                Some(fetch.now + idle_check_interval(self.now.lag_max))
            }
            // It has all that was there when it last asked.
            Some((at, end)) if fetch.offset >= end => Some(at),
            _ => None,
        };
        follower.caught_up = follower.caught_up.max(since);
        follower.fetched = Some((fetch.now, fetch.log_end));
        (follower.start, follower.end, follower.may_join) =
            (fetch.start, fetch.offset, fetch.may_join);
        follower.broker_epoch = fetch.broker_epoch;
        Ok(())
    }

    /// Notes which followers may be in sync by what the metadata says of their brokers now: nobody waits for one that has died.
    pub(super) fn know_brokers(&mut self, may_join: impl Fn(BrokerId, i64) -> bool) {
        for (id, follower) in &mut self.followers {
            follower.may_join &= may_join(*id, follower.broker_epoch);
        }
    }

    pub(super) fn is_in_isr(&self, id: BrokerId) -> bool {
        self.now.isr.contains(&id)
    }

    /// Whether time or a fenced broker may change something: a follower that may hold the high watermark back lacks records, or a proposal
    /// is under way, which must not be repeated for a broker that is fenced by then.
    pub(super) fn is_unsettled(&self, log_end: i64) -> bool {
        self.asked.is_some() || self.at_work().any(|follower| follower.end != log_end)
    }

    fn at_work(&self) -> impl Iterator<Item = &FollowerState> {
        let is_at_work = |(id, follower): &(&BrokerId, &FollowerState)| {
            follower.may_join || self.maximal().any(|member| member == *id)
        };
        self.followers.iter().filter(is_at_work).map(|(_, follower)| follower)
    }

    /// The offset below which no follower at work has records any more.
    pub(super) fn deleted(&self) -> i64 {
        self.at_work().map(|follower| follower.start).fold(i64::MAX, i64::min)
    }

    /// Chooses the follower from which a consumer is to read this offset: of the near ones that are in sync and have the offset, the one that
    /// has got furthest.
    pub(super) fn nearest(
        &self,
        offset: i64,
        is_near: impl Fn(BrokerId) -> bool,
    ) -> Option<BrokerId> {
        let can_serve = |(id, follower): &(&BrokerId, &FollowerState)| {
            self.is_in_isr(**id)
                && (follower.start.max(0)..=follower.end).contains(&offset)
                && is_near(**id)
        };
        self.followers
            .iter()
            .filter(can_serve)
            .max_by_key(|(_, follower)| follower.end)
            .map(|(id, _)| *id)
    }

    /// The smallest ISR that can commit a record.
    fn least(&self) -> usize {
        self.now.min_isr.min(self.now.replicas.len())
    }

    /// Whether a record can be committed that is appended now.
    pub(super) fn has_enough(&self) -> bool {
        self.now.isr.len() >= self.least()
    }

    /// Whether a record has been committed by enough replicas.
    pub(super) fn had_enough(&self) -> bool {
        self.maximal().count() >= self.least()
    }

    fn maximal(&self) -> impl Iterator<Item = &BrokerId> {
        let isr = &self.now.isr;
        let asked = self.asked.iter().flatten().filter(|id| !isr.contains(id));
        isr.iter().chain(asked)
    }

    /// Raises the high watermark as far as it may go. `durable`: this broker has everything below on disk. True if it has moved.
    pub(super) fn commit(&mut self, durable: i64, now: Instant) -> bool {
        if !self.has_enough() {
            return false;
        }
        let counts = |id: &BrokerId, follower: &FollowerState| {
            // Wait for a follower that is about to join the ISR, or it never catches up.
            let is_joining =
                follower.may_join && follower.is_caught_up(durable, now, self.now.lag_max);
            is_joining || self.maximal().any(|member| member == id)
        };
        let ends = self.followers.iter().filter(|(id, follower)| counts(id, follower));
        let least = ends.map(|(_, follower)| follower.end).fold(durable, i64::min);
        let has_moved = least > self.high_watermark;
        self.high_watermark = self.high_watermark.max(least);
        has_moved
    }

    /// Proposes a new ISR, if one is due and none is under way: a follower has come so far that it may lead, or one has
    /// not kept up.
    pub(super) fn ask(&mut self, log_end: i64, now: Instant) -> Option<IsrProposal> {
        if self.asked.is_some() {
            return None;
        }
        let isr = &self.now.isr;
        let from = self.high_watermark.max(self.start);
        let keeps_up = |id: &BrokerId| match self.followers.get(id) {
            Some(follower) => follower.is_caught_up(log_end, now, self.now.lag_max),
            None => *id == self.me.0,
        };
        let mut wanted: Vec<BrokerId> = isr.iter().filter(|id| keeps_up(id)).copied().collect();
        let may_come = |id: &BrokerId, follower: &FollowerState| {
            follower.may_join && follower.end >= from && !isr.contains(id) && keeps_up(id)
        };
        let new = self.followers.iter().filter(|(id, follower)| may_come(id, follower));
        wanted.extend(new.map(|(id, _)| *id));
        if wanted == *isr {
            return None;
        }
        self.asked = Some(wanted);
        self.wanted()
    }

    /// What the controller was asked for, to be sent again.
    pub(super) fn wanted(&self) -> Option<IsrProposal> {
        let epoch_of = |id: &BrokerId| match self.followers.get(id) {
            Some(follower) => follower.broker_epoch,
            None => self.me.1,
        };
        let asked = self.asked.as_ref()?;
        let isr = asked.iter().map(|id| (*id, epoch_of(id))).collect();
        let Assignment { epoch, partition_epoch, .. } = self.now;
        let is_shrink = self.now.isr.iter().any(|id| !asked.contains(id));
        Some(IsrProposal { epoch, partition_epoch, isr, is_shrink })
    }

    /// Takes the controller's answer, unless the metadata has said more since.
    pub(super) fn answered(&mut self, to: &IsrProposal, answer: Answered) {
        if self.now.epoch != to.epoch || self.now.partition_epoch != to.partition_epoch {
            return;
        }
        match answer {
            Answered::Done { partition_epoch, isr } => {
                self.asked = None;
                (self.now.partition_epoch, self.now.isr) = (partition_epoch, isr);
            }
            Answered::Refused => self.asked = None,
            Answered::Superseded => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAG_MAX: Duration = Duration::from_secs(30);

    const ME: (BrokerId, i64) = (BrokerId(1), 10);

    fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    fn assignment(partition_epoch: i32, isr: &[i32]) -> Assignment {
        let (replicas, isr) = (ids(&[1, 2, 3]), ids(isr));
        Assignment { epoch: 4, partition_epoch, replicas, isr, min_isr: 2, lag_max: LAG_MAX }
    }

    fn leading(isr: &[i32], now: Instant) -> LeaderState {
        LeaderState::new(ME, assignment(7, isr), 100, 90, now)
    }

    fn fetch(leading: &mut LeaderState, by: i32, offset: i64, log_end: i64, now: Instant) {
        let (broker_epoch, may_join) = (i64::from(by) * 10, true);
        let by = BrokerId(by);
        let fetch = Fetched { by, broker_epoch, may_join, offset, start: 50, log_end, now };
        leading.fetched(&fetch).unwrap();
    }

    #[test]
    fn what_all_in_sync_have_is_committed() {
        let now = Instant::now();
        let mut leading = leading(&[1, 2, 3], now);
        assert!(!leading.commit(105, now), "nobody else has told how far it is");
        fetch(&mut leading, 2, 105, 105, now);
        assert!(!leading.commit(105, now));
        fetch(&mut leading, 3, 102, 105, now);
        assert!(leading.commit(105, now));
        assert_eq!(leading.high_watermark(), 102);
        assert!(!leading.commit(101, now), "it never goes back");
    }

    #[test]
    fn it_counts_who_may_be_in_sync_already() {
        let now = Instant::now();
        let mut leading = leading(&[1, 2], now);
        fetch(&mut leading, 2, 100, 100, now);
        assert!(leading.commit(100, now));
        fetch(&mut leading, 3, 99, 100, now);
        assert_eq!(leading.ask(100, now), None, "it lacks a record that is committed");
        fetch(&mut leading, 3, 100, 100, now);
        let wanted = leading.ask(100, now).unwrap();
        assert_eq!(wanted.isr, [(BrokerId(1), 10), (BrokerId(2), 20), (BrokerId(3), 30)]);
        assert_eq!(leading.ask(100, now), None, "one after the other");
        fetch(&mut leading, 2, 110, 110, now);
        let later = now + 2 * LAG_MAX;
        assert!(!leading.commit(110, later), "the controller may have admitted the third");
        leading.answered(&wanted, Answered::Refused);
        assert!(leading.commit(110, later));
    }

    #[test]
    fn who_falls_behind_leaves_and_the_rest_may_be_too_few() {
        let now = Instant::now();
        let mut leading = leading(&[1, 2], now);
        fetch(&mut leading, 2, 100, 100, now);
        leading.commit(100, now);
        let last = now + idle_check_interval(LAG_MAX) + LAG_MAX;
        assert_eq!(leading.ask(105, last), None, "its session may have gone on fetching");
        let later = last + Duration::from_millis(1);
        assert_eq!(leading.ask(100, later), None, "it has everything");
        let wanted = leading.ask(105, later).unwrap();
        assert_eq!(wanted.isr, [(BrokerId(1), 10)]);
        assert!(!leading.commit(105, later), "it is in sync until the controller says otherwise");
        let isr = ids(&[1]);
        leading.answered(&wanted, Answered::Done { partition_epoch: 8, isr });
        assert!(!leading.has_enough() && !leading.had_enough());
        assert!(!leading.commit(105, later), "nothing is committed by too few");
        leading.update(assignment(7, &[1, 2]), later);
        assert!(!leading.has_enough(), "the metadata is older than the answer");
        leading.update(assignment(9, &[1, 3]), later);
        assert!(leading.has_enough());
    }

    #[test]
    fn nobody_waits_for_a_broker_that_has_died() {
        let now = Instant::now();
        let mut leading = leading(&[1, 2, 3], now);
        fetch(&mut leading, 2, 100, 100, now);
        fetch(&mut leading, 3, 100, 100, now);
        assert!(leading.commit(100, now));
        fetch(&mut leading, 2, 105, 105, now);
        leading.update(assignment(8, &[1, 2]), now);
        fetch(&mut leading, 3, 100, 100, now);
        assert!(!leading.commit(105, now), "the third was there just now, and may join again");
        leading.know_brokers(|id, _| id != BrokerId(3));
        assert!(leading.commit(105, now));
        assert_eq!(leading.high_watermark(), 105);
    }

    #[test]
    fn a_follower_that_has_gone_offline_neither_returns_nor_is_waited_for_until_it_fetches() {
        let now = Instant::now();
        let mut leading = leading(&[1, 2, 3], now);
        fetch(&mut leading, 2, 100, 100, now);
        fetch(&mut leading, 3, 100, 100, now);
        leading.update(assignment(8, &[1, 2]), now);
        assert_eq!(leading.ask(100, now), None);
        fetch(&mut leading, 2, 105, 105, now);
        assert!(leading.commit(105, now) && leading.high_watermark() == 105);
        fetch(&mut leading, 3, 105, 105, now);
        assert!(leading.ask(105, now).is_some());
    }

    #[test]
    fn a_consumer_is_sent_only_to_a_near_follower_in_sync_that_has_its_offset() {
        let now = Instant::now();
        let mut leading = leading(&[1, 2, 3], now);
        assert_eq!(leading.nearest(0, |_| true), None, "no follower has fetched yet");
        fetch(&mut leading, 2, 100, 105, now);
        fetch(&mut leading, 3, 102, 105, now);
        assert_eq!(leading.nearest(60, |_| true), Some(BrokerId(3)));
        assert_eq!(leading.nearest(60, |id| id.0 == 2), Some(BrokerId(2)));
        assert_eq!(leading.nearest(101, |id| id.0 == 2), None);
        assert_eq!(leading.nearest(49, |_| true), None, "both have deleted this offset");
        leading.update(assignment(8, &[1, 2]), now);
        assert_eq!(leading.nearest(60, |id| id.0 == 3), None);
    }

    #[test]
    fn a_process_that_has_ended_does_not_count() {
        let now = Instant::now();
        let mut leading = leading(&[1, 2], now);
        fetch(&mut leading, 2, 100, 100, now);
        let old = Fetched {
            by: BrokerId(2),
            broker_epoch: 19,
            may_join: true,
            offset: 100,
            start: 0,
            log_end: 100,
            now,
        };
        assert_eq!(leading.fetched(&old), Err(Code::NotLeaderOrFollower));
        let stranger = Fetched { by: BrokerId(9), ..old };
        assert_eq!(leading.fetched(&stranger), Err(Code::UnknownLeaderEpoch));
    }
}
