//! The state of a share partition, as its leader and the share coordinator exchange it (Kafka's `ShareGroupOffset` and
//! `PersisterStateBatchCombiner`).

#![forbid(unsafe_code)]

use loglane::{Uuid, topic_id_text};
use loglane_protocol::StrBytes;
use std::collections::BTreeMap;
use std::ops::Range;

/// Kafka's numbers of the states that a record is stored with.
pub(super) const AVAILABLE: i8 = 0;
pub(super) const ACCEPTED: i8 = 2;
/// The record waits for its copy to the topic of dead letters.
pub(super) const ARCHIVING: i8 = 3;
pub(super) const ARCHIVED: i8 = 4;

/// A partition of a group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct SharePartitionKey {
    pub(crate) group: StrBytes,
    pub(crate) topic: Uuid,
    pub(crate) partition: i32,
}

impl SharePartitionKey {
    /// The text whose hash chooses the partition of `__share_group_state`.
    pub(super) fn text(&self) -> String {
        format!("{}:{}:{}", self.group.as_str(), topic_id_text(self.topic), self.partition)
    }
}

/// What a coordinator is asked to do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum PersisterApi {
    /// Begin anew, with a state epoch and a start.
    Initialize,
    /// Tell everything to a leader, and refuse earlier leaders from now on.
    Read,
    /// Tell the start to a tool.
    Summary,
    /// Add what has changed.
    Write,
    Delete,
}

/// Consecutive records with the same state, which were delivered equally often.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct StateBatch {
    pub(super) first_offset: i64,
    pub(super) last_offset: i64,
    pub(super) delivery_state: i8,
    pub(super) delivery_count: i16,
}

/// Copies a list of state batches to a list of another type. Each of Kafka's messages has a type of its own with the same fields.
macro_rules! state_batches {
    ($from:expr => $to:ty) => {{
        type To = $to;
        let all = $from.iter().map(|one| To {
            first_offset: one.first_offset,
            last_offset: one.last_offset,
            delivery_state: one.delivery_state,
            delivery_count: one.delivery_count,
        });
        all.collect::<Vec<To>>()
    }};
}
pub(super) use state_batches;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ShareState {
    /// It rises when an administrator resets the offsets.
    pub(crate) state_epoch: i32,
    pub(crate) leader_epoch: i32,
    /// All records below are done. −1 if the group has not begun.
    pub(crate) start: i64,
    /// How many records from `start` on are done; −1 if that is not known.
    pub(crate) complete: i32,
    pub(crate) state_batches: Vec<StateBatch>,
}

impl Default for ShareState {
    fn default() -> ShareState {
        ShareState {
            state_epoch: 0,
            leader_epoch: 0,
            start: -1,
            complete: -1,
            state_batches: Vec::new(),
        }
    }
}

impl ShareState {
    /// The state of a group that begins at this offset.
    pub(crate) fn at(start: i64, state_epoch: i32) -> ShareState {
        ShareState { state_epoch, start, complete: 0, ..ShareState::default() }
    }

    /// The offset behind the last record that it knows of.
    pub(crate) fn end(&self) -> i64 {
        self.state_batches.iter().map(|one| one.last_offset + 1).fold(self.start, i64::max)
    }

    /// How many of these offsets from `start` on are done.
    pub(crate) fn done_among(&self, offsets: &Range<i64>) -> i64 {
        self.count(offsets, &[ACCEPTED, ARCHIVED])
    }

    /// How many records wait for their dead letters.
    pub(crate) fn archiving(&self) -> i64 {
        self.count(&(0..i64::MAX), &[ARCHIVING])
    }

    fn count(&self, offsets: &Range<i64>, states: &[i8]) -> i64 {
        let all = merged(self.state_batches.iter(), self.start.max(offsets.start)).into_iter();
        let all = all.filter(|one| states.contains(&one.delivery_state));
        all.map(|one| (offsets.end.min(one.last_offset + 1) - one.first_offset).max(0)).sum()
    }

    /// What is left of it when the log is truncated to `end`. `None` if it knows of no record from there on.
    pub(crate) fn cut_at(&self, end: i64) -> Option<ShareState> {
        if self.end() <= end {
            return None;
        }
        let left = self.state_batches.iter().filter(|one| one.first_offset < end);
        let left = left.map(|one| StateBatch { last_offset: one.last_offset.min(end - 1), ..*one });
        Some(ShareState {
            complete: i32::try_from(self.done_among(&(0..end))).unwrap_or(i32::MAX),
            state_batches: left.collect(),
            ..ShareState::at(self.start.min(end), self.state_epoch)
        })
    }

    /// Adds changes. They may come twice or late, so nothing goes back.
    pub(super) fn add(&mut self, change: &ShareState) {
        (self.start, self.complete) =
            (self.start, self.complete).max((change.start, change.complete));
        self.state_batches =
            merged(self.state_batches.iter().chain(&change.state_batches), self.start);
    }
}

/// Sorts state batches, and cuts them at `start`. Where they overlap the higher count wins, and then the higher state, as in Kafka.
pub(super) fn merged<'s>(all: impl Iterator<Item = &'s StateBatch>, start: i64) -> Vec<StateBatch> {
    let mut edges = Vec::new();
    for one in all.filter(|one| one.last_offset >= one.first_offset.max(start)) {
        let rank = (one.delivery_count, one.delivery_state);
        edges.extend([
            (one.first_offset.max(start), rank, 1),
            (one.last_offset.saturating_add(1), rank, -1),
        ]);
    }
    edges.sort_unstable();
    let (mut open, mut merged, mut from) =
        (BTreeMap::<(i16, i8), i32>::new(), Vec::<StateBatch>::new(), start);
    for (offset, rank, step) in edges {
        if let Some((&(delivery_count, delivery_state), _)) =
            open.last_key_value().filter(|_| offset > from)
        {
            match merged.last_mut() {
                Some(last)
                    if (last.last_offset + 1, last.delivery_count, last.delivery_state)
                        == (from, delivery_count, delivery_state) =>
                {
                    last.last_offset = offset - 1;
                }
                _ => merged.push(StateBatch {
                    first_offset: from,
                    last_offset: offset - 1,
                    delivery_state,
                    delivery_count,
                }),
            }
        }
        from = offset;
        if *open.entry(rank).and_modify(|count| *count += step).or_insert(step) == 0 {
            open.remove(&rank);
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(all: &[(i64, i64, i8, i16)]) -> Vec<StateBatch> {
        let one = |&(first_offset, last_offset, delivery_state, delivery_count)| StateBatch {
            first_offset,
            last_offset,
            delivery_state,
            delivery_count,
        };
        all.iter().map(one).collect()
    }

    #[test]
    fn a_truncation_leaves_what_is_known_of_earlier_records() {
        let state_batches = of(&[(5, 5, ARCHIVING, 1), (6, 9, ACCEPTED, 1), (12, 13, ARCHIVED, 1)]);
        let state = ShareState { state_batches, ..ShareState::at(5, 1) };
        assert_eq!((state.done_among(&(8..13)), state.archiving()), (3, 1));
        assert_eq!(state.cut_at(14), None);
        let state_batches = of(&[(5, 5, ARCHIVING, 1), (6, 7, ACCEPTED, 1)]);
        assert_eq!(
            state.cut_at(8),
            Some(ShareState { state_batches, complete: 2, ..ShareState::at(5, 1) })
        );
        assert_eq!(state.cut_at(3), Some(ShareState::at(3, 1)));
    }

    #[test]
    fn the_later_delivery_wins_in_whichever_order_changes_come() {
        let all = of(&[
            (0, 9, AVAILABLE, 1),
            (4, 5, ACCEPTED, 2),
            (6, 6, ACCEPTED, 2),
            (9, 9, ARCHIVED, 1),
            (20, 21, ACCEPTED, 1),
        ]);
        let expected = of(&[
            (2, 3, AVAILABLE, 1),
            (4, 6, ACCEPTED, 2),
            (7, 8, AVAILABLE, 1),
            (9, 9, ARCHIVED, 1),
            (20, 21, ACCEPTED, 1),
        ]);
        assert_eq!(merged(all.iter(), 2), expected);
        assert_eq!(merged(all.iter().rev(), 2), expected);
    }
}
