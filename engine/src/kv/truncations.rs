//! Lowers committed offsets at a truncation: a group that had read past the new log end resumes there, and so reads the records that come
//! next.
//!
//! Cursors are lowered here. Groups in `__consumer_offsets` are records of another log, which the engine does not read:
//! for them each partition keeps its lowest end, until somebody has lowered them too (`engine/handover.rs`).
//! It is a cursor of the group with the empty name, which no host can have. Its leader epoch is the number of truncations.

#![forbid(unsafe_code)]

use super::cursor::moved;
use super::values::Values;
use super::{Change, ChangeKind, Cursor, Scope, cursor_key, is_handed_over};
use crate::offset::{LeaderEpoch, Offset};
use crate::topic::TopicPartition;
use bytes::Bytes;
use uuid::Uuid;

/// The group that has the ends of truncated partitions.
pub(crate) const CUTS: &str = "";

/// What is known of a partition's truncations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Cut {
    /// The lowest end that the log had since groups in `__consumer_offsets` were lowered last.
    pub end: Offset,
    /// How many truncations there have been.
    pub count: i32,
    /// Those groups were lowered since.
    pub is_handed_over: bool,
}

impl Cut {
    /// What is known after one more truncation.
    fn next(before: Option<Cut>, end: Offset) -> Cut {
        let Some(before) = before else { return Cut { end, count: 1, is_handed_over: false } };
        let end = if before.is_handed_over { end } else { end.min(before.end) };
        Cut { end, count: before.count.saturating_add(1), is_handed_over: false }
    }

    fn encode(self, topic_id: Option<Uuid>) -> Bytes {
        let leader_epoch = Some(LeaderEpoch(self.count));
        Cursor { leader_epoch, ..Cursor::at(self.end) }.encode(topic_id, 0)
    }

    pub(crate) fn decode(value: &[u8]) -> Option<Cut> {
        let (cursor, _) = Cursor::decode(value)?;
        let count = cursor.leader_epoch.map_or(0, |count| count.0);
        Some(Cut { end: cursor.offset, count, is_handed_over: is_handed_over(value) })
    }
}

/// A partition that was truncated.
pub(super) struct CutLog<'a> {
    pub(super) name: &'a TopicPartition,
    pub(super) topic_id: Option<Uuid>,
    /// Its new end.
    pub(super) end: Offset,
    /// Groups in `__consumer_offsets` may have read further, too.
    pub(super) concerns_others: bool,
}

impl Values {
    /// What takes groups back to the end of a log that were further, and how many these are.
    pub(super) fn lowered(&self, log: &CutLog<'_>) -> (Vec<Change>, usize) {
        let key = cursor_key(log.name);
        let cuts = Scope::Group(CUTS.into());
        let is_further = |value: &Bytes| {
            Cursor::decode(value).is_some_and(|(cursor, _)| cursor.offset > log.end)
        };
        let mut changes = Vec::new();
        for (scope, values) in self.groups_with_values().filter(|(scope, _)| **scope != cuts) {
            if let Some(value) = values.get(&key).filter(|value| is_further(value)) {
                let what = ChangeKind::Put { key: key.clone(), value: moved(value, log.end) };
                changes.push(Change { scope: scope.clone(), what });
            }
        }
        let count = changes.len();
        if log.concerns_others || count > 0 {
            let before = self.get(&cuts, &key).and_then(|value| Cut::decode(value));
            let value = Cut::next(before, log.end).encode(log.topic_id);
            changes.push(Change { scope: cuts, what: ChangeKind::Put { key, value } });
        }
        (changes, count)
    }
}

#[cfg(test)]
mod tests {
    use super::super::handed_over;
    use super::*;

    #[test]
    fn groups_that_were_further_go_back_and_the_lowest_end_is_kept_until_it_is_handed_over() {
        let name = TopicPartition::new("t", 3).unwrap();
        let (key, topic_id) = (cursor_key(&name), Some(Uuid::from_u128(5)));
        let mut values = Values::default();
        let put = |values: &mut Values, group: &str, value: Bytes| {
            let what = ChangeKind::Put { key: key.clone(), value };
            values.apply(&Change { scope: Scope::Group(group.into()), what });
        };
        for (group, offset) in [("far", 100), ("near", 7)] {
            let cursor = Cursor { metadata: "m".into(), ..Cursor::at(Offset(offset)) };
            put(&mut values, group, handed_over(&cursor.encode(topic_id, 9)));
        }
        let cut = |values: &mut Values, end: i64, concerns_others: bool| {
            let log = CutLog { name: &name, topic_id, end: Offset(end), concerns_others };
            let (changes, count) = values.lowered(&log);
            changes.iter().for_each(|change| values.apply(change));
            let noted =
                values.get(&Scope::Group(CUTS.into()), &key).map(|value| Cut::decode(value));
            (count, noted.flatten().map(|cut| (cut.end.0, cut.count)))
        };
        assert_eq!(cut(&mut values, 100, false), (0, None), "nobody is concerned");
        assert_eq!(cut(&mut values, 50, false), (1, Some((50, 1))));
        let far = values.get(&Scope::Group("far".into()), &key).unwrap();
        let (cursor, id) = Cursor::decode(far).unwrap();
        assert_eq!((cursor.offset.0, cursor.committed_ms, id), (50, 9, topic_id));
        assert!(cursor.metadata == "m" && is_handed_over(far));
        assert_eq!(cut(&mut values, 20, true), (1, Some((20, 2))));
        assert_eq!(cut(&mut values, 30, true), (0, Some((20, 3))), "the lowest one counts");
        let noted = handed_over(values.get(&Scope::Group(CUTS.into()), &key).unwrap());
        put(&mut values, CUTS, noted);
        assert_eq!(cut(&mut values, 30, true), (0, Some((30, 4))), "those before were handed over");
        assert!(values.groups().eq(["far", "near"]));
    }
}
