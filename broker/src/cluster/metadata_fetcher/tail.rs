//! The end of the metadata log: records above its high watermark, which may still be truncated (Kafka: `KafkaRaftLog`).

#![forbid(unsafe_code)]

use crate::cluster::Fault;
use bytes::Bytes;
use loglane::format::{BatchFault, Batches};
use std::collections::VecDeque;
use std::io;

/// An offset, and the epoch of the record before it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Position {
    pub(super) offset: i64,
    pub(super) epoch: i32,
}

#[derive(Default)]
pub(super) struct Tail {
    /// Everything before it was handed on.
    applied: Position,
    /// What came after it, as whole batches with their ends.
    batches: VecDeque<(Position, Bytes)>,
}

impl Tail {
    /// Behind a snapshot.
    pub(super) fn behind(applied: Position) -> Tail {
        Tail { applied, batches: VecDeque::new() }
    }

    /// Where the next records belong.
    pub(super) fn end(&self) -> Position {
        self.batches.back().map_or(self.applied, |(end, _)| *end)
    }

    /// Takes records from the leader. The last batch may be cut short; it comes again.
    ///
    /// # Errors
    /// If bytes were changed on their way. What came before them is kept.
    pub(super) fn append(&mut self, records: &Bytes) -> io::Result<()> {
        for batch in Batches::new(records) {
            let batch = match batch {
                Ok((_, batch)) => batch,
                Err((_, BatchFault::Truncated { .. })) => break,
                Err((_, fault)) => return Err(io::Error::other(fault)),
            };
            let header = batch.header();
            let end = Position { offset: header.next_offset(), epoch: header.leader_epoch };
            let expected = self.end().offset;
            if end.offset <= expected {
                continue;
            }
            if header.base_offset != expected {
                let why = format!("a batch begins at {}, not at {expected}", header.base_offset);
                return Err(io::Error::other(why));
            }
            self.batches.push_back((end, records.slice_ref(batch.bytes())));
        }
        Ok(())
    }

    /// Drops what the leader does not have: its epoch `to.epoch` ends at `to.offset`, and no later one that is known here is in its log.
    ///
    /// # Errors
    /// If that was handed on: then a committed record is gone.
    pub(super) fn cut(&mut self, to: Position) -> Result<(), Fault> {
        while self
            .batches
            .back()
            .is_some_and(|(end, _)| end.offset > to.offset || end.epoch > to.epoch)
        {
            self.batches.pop_back();
        }
        let Position { offset, epoch } = self.applied;
        if offset > to.offset || epoch > to.epoch {
            return Err(Fault(format!(
                "the controllers have lost committed metadata: their log ends at offset {} in epoch {}, and this broker has read it up to \
                 offset {offset} in epoch {epoch}",
                to.offset, to.epoch
            )));
        }
        Ok(())
    }

    /// The first batch that was not handed on, if it is committed.
    pub(super) fn next(&mut self, high_watermark: i64) -> Option<(Position, Bytes)> {
        let (end, batch) = self.batches.pop_front_if(|(end, _)| end.offset <= high_watermark)?;
        self.applied = end;
        Some((end, batch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::tests::numbered as batch;

    fn at(offset: i64, epoch: i32) -> Position {
        Position { offset, epoch }
    }

    fn tail(batches: &[(i64, i32, u8)]) -> Tail {
        let mut tail = Tail::default();
        for (offset, epoch, count) in batches {
            tail.append(&batch(*offset, *epoch, *count).into()).unwrap();
        }
        tail
    }

    #[test]
    fn only_committed_batches_are_handed_on_and_in_order() {
        let mut tail = tail(&[(0, 1, 2), (2, 1, 3), (5, 2, 1)]);
        assert_eq!(tail.end(), at(6, 2));
        assert_eq!(tail.next(1), None, "half of a batch is none");
        let ends: Vec<Position> = std::iter::from_fn(|| Some(tail.next(5)?.0)).collect();
        assert_eq!(ends, [at(2, 1), at(5, 1)]);
        assert_eq!((tail.next(6).map(|next| next.0), tail.next(9)), (Some(at(6, 2)), None));
    }

    #[test]
    fn a_batch_that_comes_in_parts_or_twice_is_taken_once() {
        let mut all = batch(0, 1, 2);
        all.extend(batch(2, 1, 2));
        let mut tail = Tail::default();
        tail.append(&all.clone()[..all.len() - 1].to_vec().into()).unwrap();
        assert_eq!(tail.end(), at(2, 1));
        tail.append(&all.clone().into()).unwrap();
        assert_eq!((tail.end(), tail.batches.len()), (at(4, 1), 2));
        let last = all.len() - 1;
        all[last] ^= 1;
        assert!(Tail::default().append(&all.into()).is_err(), "a changed byte");
        assert!(tail.append(&batch(9, 1, 1).into()).is_err(), "a gap");
    }

    #[test]
    fn what_another_leader_does_not_have_is_cut_and_committed_records_never_are() {
        let cut_to = |to| {
            let mut tail = tail(&[(0, 1, 2), (2, 1, 2), (4, 3, 1)]);
            assert!(tail.next(2).is_some());
            tail.cut(to).map(|()| tail.end())
        };
        assert_eq!(cut_to(at(4, 1)), Ok(at(4, 1)));
        assert_eq!(cut_to(at(9, 2)), Ok(at(4, 1)), "the leader has another epoch there");
        // A batch is kept whole or not at all; the leader sends the rest again.
        assert_eq!(cut_to(at(3, 1)), Ok(at(2, 1)));
        assert!(cut_to(at(1, 1)).unwrap_err().0.contains("lost"));
        assert!(cut_to(at(2, 0)).is_err());
    }
}
