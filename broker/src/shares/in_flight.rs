//! The in-flight records of a share partition, as a state machine without I/O, clock or threads (Kafka's `InFlightBatch` and `InFlightState`).
//!
//! ```text
//!            ┌── released, or the lock expires ──┐
//! Available ─┴─▶ Acquired by one consumer ───────┼─▶ Acknowledged
//!                                                └─▶ rejected, or delivered too often ─▶ (Archiving ─▶) Archived
//! ```
//!
//! The batches cover all offsets from `start` to `end`. Records below `start` are done, and those from `end` on were never delivered.
//!
//! The limit of records in flight counts from the first record that consumers still have to finish. So neither a record that waits for its dead
//! letter nor a lock on a deleted record holds the consumers back, though both hold `start` back.

#![forbid(unsafe_code)]

use super::state::{ACCEPTED, ARCHIVED, ARCHIVING, AVAILABLE, ShareState, StateBatch, merged};
use crate::configs::QueueRules;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::share_fetch_response::AcquiredRecords;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Kafka's numbers of the acknowledge types. A gap is an offset without a record.
const GAP: i8 = 0;
pub(crate) const ACCEPT: i8 = 1;
pub(crate) const RELEASE: i8 = 2;
const REJECT: i8 = 3;
pub(crate) const RENEW: i8 = 4;
/// A response passes over at most this many records of other consumers, since it has their bytes too.
const PASSED_MAX: i64 = 64;
/// At most this many batches lie before the records in flight, since each snapshot of the coordinator has them all.
const BATCHES_BEHIND_MAX: usize = 4_000;

/// The acknowledgement of consecutive records: one type for all of them, or one for each.
pub(crate) struct AcknowledgementBatch {
    pub(crate) first: i64,
    pub(crate) last: i64,
    pub(crate) kinds: Vec<i8>,
}

/// Why a record is archived with a dead letter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Reason {
    Rejected,
    TooManyDeliveries,
}

/// Consecutive records that wait for their dead letters.
pub(super) struct Archiving {
    pub(super) offsets: Range<i64>,
    pub(super) delivery_count: i16,
    /// `None` if an earlier leader has decided on them.
    pub(super) reason: Option<Reason>,
}

/// Counts records for the monitor.
#[derive(Default)]
pub(crate) struct Counts {
    locked: AtomicU64,
    redelivered: AtomicU64,
    archived: AtomicU64,
}

impl Counts {
    pub(super) fn read(&self) -> [u64; 3] {
        [&self.locked, &self.redelivered, &self.archived].map(|count| count.load(Relaxed))
    }
}

/// Consecutive records that have the same state so far.
#[derive(Clone, PartialEq, Eq, Debug)]
struct InFlightBatch {
    end: i64,
    /// It stays `AVAILABLE` under a lock.
    state: i8,
    /// How often the records were delivered.
    count: i16,
    /// How many records were delivered together at first.
    together: i64,
    /// The consumer that has them, and until when on the steady clock.
    lock: Option<(StrBytes, i64)>,
    /// Why the records wait for dead letters.
    reason: Option<Reason>,
}

impl InFlightBatch {
    fn is_free(&self) -> bool {
        self.state == AVAILABLE && self.lock.is_none()
    }

    fn is_done(&self) -> bool {
        self.state == ACCEPTED || self.state == ARCHIVED
    }

    fn stored(&self, first_offset: i64) -> StateBatch {
        StateBatch {
            first_offset,
            last_offset: self.end - 1,
            delivery_state: self.state,
            delivery_count: self.count,
        }
    }
}

pub(super) struct InFlightRecords {
    start: i64,
    end: i64,
    /// The log has no records below this offset.
    log_start: i64,
    /// By their first offsets.
    batches: BTreeMap<i64, InFlightBatch>,
    /// What the coordinator has not heard yet. An empty list means that only the start has moved.
    changes: Option<Vec<StateBatch>>,
    counts: Arc<Counts>,
}

impl InFlightRecords {
    /// Goes on from what the coordinator has stored. `start` takes the place of its start.
    pub(super) fn new(stored: &ShareState, start: i64, counts: Arc<Counts>) -> Self {
        let changes = (start != stored.start).then(Vec::new);
        let mut in_flight =
            Self { start, end: start, log_start: 0, batches: BTreeMap::new(), changes, counts };
        for one in merged(stored.state_batches.iter(), start) {
            let state =
                Some(one.delivery_state).filter(|state| (ACCEPTED..=ARCHIVED).contains(state));
            for (_, batch) in in_flight.batches_of(one.first_offset..one.last_offset + 1) {
                (batch.state, batch.count) = (state.unwrap_or(AVAILABLE), one.delivery_count);
            }
        }
        in_flight.advance();
        in_flight
    }

    /// The batches that cover exactly these offsets, as far as they are not below the start.
    fn batches_of(
        &mut self,
        offsets: Range<i64>,
    ) -> impl Iterator<Item = (i64, &mut InFlightBatch)> {
        let from = offsets.start.max(self.start);
        let to = offsets.end.max(from);
        if to > self.end {
            self.batches.insert(
                self.end,
                InFlightBatch {
                    end: to,
                    state: AVAILABLE,
                    count: 0,
                    together: to - self.end,
                    lock: None,
                    reason: None,
                },
            );
            self.end = to;
        }
        for at in [from, to] {
            if let Some((_, batch)) =
                self.batches.range_mut(..at).next_back().filter(|(_, batch)| batch.end > at)
            {
                let rest = batch.clone();
                batch.end = at;
                self.batches.insert(at, rest);
            }
        }
        self.batches.range_mut(from..to).map(|(first, batch)| (*first, batch))
    }

    fn advance(&mut self) {
        while let Some(first) = self.batches.first_entry().filter(|first| first.get().is_done()) {
            self.start = first.remove().end;
        }
    }

    /// How many records from `end` on may be delivered now.
    fn room(&self, rules: &QueueRules) -> i64 {
        let mut batches = self.batches.iter().take(BATCHES_BEHIND_MAX);
        let from = match batches
            .find(|(_, batch)| batch.state == AVAILABLE && batch.end > self.log_start)
        {
            Some((first, _)) => *first,
            None if self.batches.len() < BATCHES_BEHIND_MAX => self.end,
            None => return 0,
        };
        rules.locks_max - (self.end - from)
    }

    /// The first offset that a consumer could get. `None` while the in-flight records are at their limit.
    pub(super) fn next(&self, rules: &QueueRules) -> Option<i64> {
        let free = self.batches.iter().find(|(_, batch)| batch.is_free()).map(|(first, _)| *first);
        free.or_else(|| (self.room(rules) > 0).then_some(self.end))
    }

    /// The offsets among which a consumer finds `wanted` records, and whether it may get the rest of their last batch too.
    ///
    /// Records that have failed often come in ever smaller portions, and alone in their last delivery. So one that kills its consumers does not take
    /// its neighbours along.
    pub(super) fn offer(&self, mut wanted: i64, rules: &QueueRules) -> Option<(Range<i64>, bool)> {
        let from = self.next(rules)?;
        let often = ((rules.deliveries_max + 1) / 2).max(2);
        let (mut to, mut passed) = (from, 0);
        for (first, batch) in self.batches.range(from..) {
            let length = batch.end - first;
            if batch.is_free() && batch.count >= often {
                let portion = if batch.count >= rules.deliveries_max - 1 {
                    1
                } else {
                    length.min(batch.together >> (batch.count - often + 1).min(32))
                };
                return Some((
                    from..if to == from { from + portion.clamp(1, wanted) } else { to },
                    false,
                ));
            }
            match batch.is_free() {
                true => (to, wanted) = (first + length.min(wanted), wanted - length),
                false => passed += length,
            }
            if wanted <= 0 || passed > PASSED_MAX {
                return Some((from..to, true));
            }
        }
        let new = wanted.min(self.room(rules));
        Some((from..if new > 0 { self.end.saturating_add(new) } else { to }, true))
    }

    /// Acquires the available records among these offsets for a consumer.
    pub(super) fn lock(
        &mut self,
        offsets: Range<i64>,
        member_id: &StrBytes,
        until_ms: i64,
    ) -> Vec<AcquiredRecords> {
        let counts = Arc::clone(&self.counts);
        let locked =
            self.batches_of(offsets).filter(|(_, batch)| batch.is_free()).map(|(first, batch)| {
                let length = batch.end.abs_diff(first);
                counts.locked.fetch_add(length, Relaxed);
                counts.redelivered.fetch_add(if batch.count > 0 { length } else { 0 }, Relaxed);
                (batch.count, batch.lock) =
                    (batch.count.saturating_add(1), Some((member_id.clone(), until_ms)));
                AcquiredRecords {
                    first_offset: first,
                    last_offset: batch.end - 1,
                    delivery_count: batch.count,
                }
            });
        locked.collect()
    }

    /// Ends the locks among these offsets for which `next` gives a new state.
    fn settle(
        &mut self,
        offsets: Range<i64>,
        mut next: impl FnMut(i64, &mut InFlightBatch) -> Option<i8>,
    ) {
        let (counts, mut changes) = (Arc::clone(&self.counts), self.changes.take());
        for (first, batch) in self.batches_of(offsets) {
            let Some(state) = next(first, batch) else { continue };
            batch.state = state;
            if batch.lock.take().is_some() {
                counts.locked.fetch_sub(batch.end.abs_diff(first), Relaxed);
            }
            changes.get_or_insert_default().push(batch.stored(first));
        }
        self.changes = changes;
        self.advance();
    }

    /// Passes over offsets that have nothing for consumers: aborted records, and what retention or compaction has removed.
    pub(super) fn skip(&mut self, offsets: Range<i64>) {
        if !offsets.is_empty() {
            self.settle(offsets, |_, batch| batch.is_free().then_some(ARCHIVED));
        }
    }

    /// Passes over what the log has deleted. A consumer that has such a record may still finish it.
    pub(super) fn follow_log_start(&mut self, log_start: i64) {
        self.log_start = log_start;
        self.skip(self.start..log_start);
    }

    /// Takes all acknowledgements of a consumer, or none of them.
    pub(super) fn acknowledge(
        &mut self,
        member_id: &StrBytes,
        all: &[AcknowledgementBatch],
        now_ms: i64,
        rules: &QueueRules,
    ) -> Result<(), Code> {
        // The last offset of the acknowledgements before, and whether they leave it locked.
        let (mut before, mut is_renewed) = (0, true);
        for AcknowledgementBatch { first, last, kinds } in all {
            let is_known = |kind: &i8| (GAP..=RENEW).contains(kind);
            let is_whole = || kinds.len() == 1 || kinds.len() as u64 == last.abs_diff(*first) + 1;
            if *first < before || last < first || !is_whole() || !kinds.iter().all(is_known) {
                return Err(Code::InvalidRequest);
            }
            // Acknowledgements may begin at the offset where those before them end, as in Kafka.
            let is_settled = *first == before && !is_renewed && *first >= self.start;
            (before, is_renewed) = (*last, kinds.last() == Some(&RENEW));
            // Records below the start are done, so an acknowledgement that comes twice does no harm.
            let mut batches =
                self.batches.range(..=last).rev().take_while(|(_, batch)| batch.end > *first);
            let is_own = batches
                .all(|(_, batch)| batch.lock.as_ref().is_some_and(|(owner, _)| owner == member_id));
            if *last >= self.end
                || !is_own
                || is_settled
                || (kinds.contains(&RENEW) && !rules.renews)
            {
                return Err(Code::InvalidRecordState);
            }
        }
        let counts = Arc::clone(&self.counts);
        for AcknowledgementBatch { first, last, kinds } in all {
            let mut from = *first;
            for same in kinds.chunk_by(|a, b| a == b) {
                let to = if kinds.len() == 1 { last + 1 } else { from + same.len() as i64 };
                self.settle(from..to, |first, batch| match *same.first()? {
                    RENEW => {
                        batch.lock = Some((member_id.clone(), now_ms + rules.lock_ms));
                        None
                    }
                    kind => Some(state_after(kind, first, batch, rules, &counts)),
                });
                from = to;
            }
        }
        Ok(())
    }

    /// Releases the records whose lock has ended, by its consumer and its time.
    pub(super) fn release(
        &mut self,
        has_ended: impl Fn(&StrBytes, i64) -> bool,
        rules: &QueueRules,
    ) {
        let counts = Arc::clone(&self.counts);
        self.settle(self.start..self.end, |first, batch| {
            let (member_id, until_ms) = batch.lock.as_ref()?;
            has_ended(member_id, *until_ms)
                .then(|| state_after(RELEASE, first, batch, rules, &counts))
        });
    }

    /// When the next lock expires.
    pub(super) fn next_due_ms(&self) -> Option<i64> {
        self.batches.values().filter_map(|batch| Some(batch.lock.as_ref()?.1)).min()
    }

    /// The first records that wait for their copy to the topic of dead letters.
    pub(super) fn to_copy(&self) -> Option<Archiving> {
        let (first, batch) = self.batches.iter().find(|(_, batch)| batch.state == ARCHIVING)?;
        Some(Archiving {
            offsets: *first..batch.end,
            delivery_count: batch.count,
            reason: batch.reason,
        })
    }

    pub(super) fn copied(&mut self, offsets: Range<i64>) {
        self.settle(offsets, |_, batch| {
            batch.reason = None;
            (batch.state == ARCHIVING).then_some(ARCHIVED)
        });
    }

    /// Joins the batches that have the same state, as far as consumers have finished all of them.
    fn join_batches(&mut self) {
        let in_flight = self.batches.iter().find(|(_, batch)| batch.state == AVAILABLE);
        let to = in_flight.map_or(self.end, |(first, _)| *first);
        let mut joined: Vec<(i64, InFlightBatch)> = Vec::new();
        for (first, batch) in self.batches.extract_if(..to, |_, _| true) {
            let state_of = |batch: &InFlightBatch| (batch.state, batch.count, batch.reason);
            match joined.last_mut() {
                Some((_, last)) if state_of(last) == state_of(&batch) => last.end = batch.end,
                _ => joined.push((first, batch)),
            }
        }
        self.batches.extend(joined);
    }

    /// What has changed since the last call, for the coordinator.
    pub(super) fn take_changes(&mut self) -> Option<ShareState> {
        let state_batches = self.changes.take()?;
        self.join_batches();
        let complete: i64 = self
            .batches
            .iter()
            .filter(|(_, batch)| batch.is_done())
            .map(|(first, batch)| batch.end - first)
            .sum();
        Some(ShareState {
            start: self.start,
            complete: i32::try_from(complete).unwrap_or(i32::MAX),
            state_batches,
            ..ShareState::default()
        })
    }

    /// Takes changes back that have not reached the coordinator. They go out again with the next ones.
    pub(super) fn keep_changes(&mut self, unstored: &[StateBatch]) {
        self.changes = Some(merged(self.changes.iter().flatten().chain(unstored), self.start));
    }
}

fn state_after(
    acknowledgement: i8,
    first: i64,
    batch: &mut InFlightBatch,
    rules: &QueueRules,
    counts: &Counts,
) -> i8 {
    match acknowledgement {
        ACCEPT => ACCEPTED,
        RELEASE if batch.count < rules.deliveries_max => AVAILABLE,
        RELEASE | REJECT => {
            counts.archived.fetch_add(batch.end.abs_diff(first), Relaxed);
            let reason = if acknowledgement == REJECT {
                Reason::Rejected
            } else {
                Reason::TooManyDeliveries
            };
            batch.reason = rules.dead_letters.is_some().then_some(reason);
            if batch.reason.is_some() { ARCHIVING } else { ARCHIVED }
        }
        _ => ARCHIVED,
    }
}

impl Drop for InFlightRecords {
    fn drop(&mut self) {
        let locked = self.batches.iter().filter(|(_, batch)| batch.lock.is_some());
        self.counts
            .locked
            .fetch_sub(locked.map(|(first, batch)| batch.end.abs_diff(*first)).sum(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn verdicts(first: i64, last: i64, kinds: &[i8]) -> AcknowledgementBatch {
        AcknowledgementBatch { first, last, kinds: kinds.to_vec() }
    }

    fn new() -> (InFlightRecords, QueueRules, [StrBytes; 2]) {
        let rules = QueueRules { locks_max: 100, ..QueueRules::default() };
        (
            InFlightRecords::new(&ShareState::default(), 0, Arc::default()),
            rules,
            ["a".into(), "b".into()],
        )
    }

    #[test]
    fn a_worker_judges_only_its_own_records_and_a_refusal_changes_nothing() {
        let (mut in_flight, rules, [a, b]) = new();
        in_flight.lock(0..50, &a, 10);
        in_flight.lock(0..100, &b, 10);
        assert_eq!(in_flight.next(&rules), None, "the window is full");
        let both = [verdicts(0, 9, &[ACCEPT]), verdicts(49, 50, &[ACCEPT])];
        assert_eq!(in_flight.acknowledge(&a, &both, 0, &rules), Err(Code::InvalidRecordState));
        assert_eq!(
            in_flight.acknowledge(&a, &[verdicts(0, 2, &[ACCEPT; 2])], 0, &rules),
            Err(Code::InvalidRequest)
        );
        assert_eq!(in_flight.counts.read(), [100, 0, 0]);
        in_flight.acknowledge(&a, &[verdicts(0, 2, &[ACCEPT, REJECT, RENEW])], 5, &rules).unwrap();
        in_flight.release(|_, until_ms| until_ms <= 10, &rules);
        assert_eq!(
            (in_flight.start, in_flight.next(&rules), in_flight.counts.read()),
            (2, Some(3), [1, 0, 1])
        );
    }

    #[test]
    fn a_record_that_kills_its_workers_is_put_aside_alone() {
        let (mut in_flight, rules, [a, _]) = new();
        while in_flight.start < 40 {
            let (offsets, _) = in_flight.offer(40, &rules).unwrap();
            let locked = in_flight.lock(offsets.clone(), &a, 0);
            let all: Vec<_> = locked
                .iter()
                .map(|one| verdicts(one.first_offset, one.last_offset, &[ACCEPT]))
                .collect();
            match offsets.contains(&17) {
                true => in_flight.release(|_, _| true, &rules),
                false => in_flight.acknowledge(&a, &all, 0, &rules).unwrap(),
            }
        }
        assert_eq!(in_flight.counts.read()[2], 1);
    }

    #[test]
    fn workers_pass_waiting_dead_letters_until_the_state_would_be_too_large() {
        let (mut in_flight, mut rules, [a, _]) = new();
        rules.dead_letters = Some("dlq.t".to_owned());
        // One record of 200 is rejected.
        let rejecting = [[REJECT].as_slice(), &[ACCEPT; 99]].concat();
        while let Some((offsets, _)) = in_flight.offer(100, &rules) {
            let (first, last) = (offsets.start, offsets.end - 1);
            in_flight.lock(offsets, &a, 0);
            let kinds = if first % 200 == 0 { rejecting.as_slice() } else { &[ACCEPT] };
            in_flight.acknowledge(&a, &[verdicts(first, last, kinds)], 0, &rules).unwrap();
            if first % 10_000 == 0 || in_flight.batches.len() >= BATCHES_BEHIND_MAX {
                in_flight.take_changes();
            }
        }
        assert_eq!((in_flight.start, in_flight.end), (0, 399_900));
        in_flight.copied(0..1);
        assert_eq!((in_flight.start, in_flight.next(&rules)), (200, Some(399_900)));
    }

    #[test]
    fn under_random_work_and_restarts_no_record_has_two_workers_or_is_left_out() {
        for mut seed in 1..50_u64 {
            let mut below = |end: i64| {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (seed >> 33).cast_signed() % end
            };
            let (mut in_flight, mut rules, workers) = new();
            rules.deliveries_max = 1_000;
            let (mut stored, mut held, mut accepted) =
                (ShareState::default(), BTreeMap::new(), BTreeSet::new());
            for _ in 0..500 {
                let member_id = &workers[usize::from(below(2) == 0)];
                if let Some((offsets, _)) = in_flight.offer(1 + below(20), &rules) {
                    for offset in in_flight
                        .lock(offsets, member_id, 0)
                        .iter()
                        .flat_map(|one| one.first_offset..=one.last_offset)
                    {
                        assert!(
                            held.insert(offset, member_id).is_none() && !accepted.contains(&offset),
                            "{offset}"
                        );
                    }
                }
                for (offset, member_id) in
                    held.extract_if(.., |_, _| below(3) == 0).collect::<Vec<_>>()
                {
                    let kind = if below(4) == 0 { RELEASE } else { ACCEPT };
                    in_flight
                        .acknowledge(member_id, &[verdicts(offset, offset, &[kind])], 0, &rules)
                        .unwrap();
                    accepted.extend(Some(offset).filter(|_| kind == ACCEPT));
                }
                in_flight.take_changes().iter().for_each(|change| stored.add(change));
                if below(30) == 0 {
                    in_flight = InFlightRecords::new(&stored, stored.start, Arc::default());
                    held.clear();
                }
            }
            assert!(
                in_flight.start > 1_000
                    && (0..in_flight.start).all(|offset| accepted.contains(&offset))
            );
        }
    }
}
