//! Appends the changes of a coordinator, completes their requests when they are committed, and rolls them back if the append fails (Kafka's
//! `CoordinatorRuntime` and `SnapshottableCoordinator`).
//!
//! ```text
//! store ─▶ unwritten ── one append at a time ─▶ written ── the ISR has it ─▶ Committed
//!   │          ├── the append fails ─▶ RolledBack, from the last change to the first
//!   │          └── the disk is full ─▶ postponed, if the change allows that: it is answered, and written later
//!   └── too large ─▶ RolledBack, at once
//! ```
//!
//! A change may build on any change before it. So the next append begins only when the last one has succeeded, and has all changes that have
//! come meanwhile. The log therefore never has a change without those that it builds on.
//!
//! A written change is never rolled back, since another leader may find it. If the ISR takes too long, its request fails and the change stays, as in
//! Kafka (`CoordinatorRuntime`).

#![forbid(unsafe_code)]

use super::append::{AppendError, Change, batches, coordinator_code, too_large};
use super::partition::CoordinatorShard;
use super::shard_context::ShardContext;
use crate::planted::{Bug, planted};
use bytes::Bytes;
use loglane::Offset;
use loglane_protocol::ResponseError as Code;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// An append takes no further changes when it has this size.
const APPEND_BYTES: usize = 1 << 20;
/// The postponed changes of a partition have this size at most. Further ones are rolled back.
const POSTPONED_BYTES_MAX: usize = 16 << 20;
/// Without further requests, postponed changes and late commits are retried after this time.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The outcome of a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WriteOutcome {
    /// With the offset of its last record.
    Committed(i64),
    /// The log does not have it, and the state has to be as it was before. All later changes are rolled back already.
    RolledBack,
}

type Settle<S> = Box<dyn FnOnce(&mut ShardContext<'_, S>, WriteOutcome) + Send>;
type Answer<S> = Box<dyn FnOnce(&mut ShardContext<'_, S>, Result<(), Code>) + Send>;

pub(super) struct Writes<S: CoordinatorShard> {
    /// The postponed changes come first.
    unwritten: VecDeque<Write<S>>,
    /// How many of them are postponed, and their size.
    postponed: usize,
    postponed_bytes: usize,
    /// How many of them the append has that is under way.
    appending: usize,
    /// Changes that wait for the ISR, each with the offset behind it.
    written: VecDeque<(i64, Write<S>)>,
    has_timer: bool,
    is_disk_full: bool,
    has_resigned: bool,
    /// A test has all appends fail with this.
    #[cfg(test)]
    refusal: Option<AppendError>,
}

/// The records of one request.
struct Write<S: CoordinatorShard> {
    batches: Bytes,
    count: usize,
    may_postpone: bool,
    settle: Settle<S>,
    /// `None` when the request is answered.
    answer: Option<Answer<S>>,
}

impl<S: CoordinatorShard> Writes<S> {
    pub(super) fn new() -> Writes<S> {
        Writes {
            unwritten: VecDeque::new(),
            postponed: 0,
            postponed_bytes: 0,
            appending: 0,
            written: VecDeque::new(),
            has_timer: false,
            is_disk_full: false,
            has_resigned: false,
            #[cfg(test)]
            refusal: None,
        }
    }
}

impl<S: CoordinatorShard> ShardContext<'_, S> {
    /// Refuses a batch of at least this size if the log would.
    pub(crate) fn check_batch_size(&self, bytes: usize) -> Result<(), Code> {
        let log = self.leader().log();
        let fits = bytes <= log.config().batch_bytes_max as usize;
        fits.then_some(()).ok_or_else(|| too_large(log, bytes).code())
    }

    /// Appends the records of a change in one batch.
    ///
    /// `settle` runs when the outcome of the change is known, however long that takes. It does not run after the coordinator has resigned, since the
    /// state is dropped then. `answer` always runs: after `settle`, or before it with an error. Both may run before this returns.
    pub(crate) fn store(
        &mut self,
        changes: &[Change],
        settle: impl FnOnce(&mut ShardContext<'_, S>, WriteOutcome) + Send + 'static,
        answer: impl FnOnce(&mut ShardContext<'_, S>, Result<(), Code>) + Send + 'static,
    ) {
        self.add(changes, false, Box::new(settle), Box::new(answer));
    }

    /// Does the same as [`ShardContext::store`], for a change that clients can recover from if a crash loses it or a part of it. It gets as many batches
    /// as it needs. On a full disk it is answered as if it were committed, and is written when there is room.
    pub(crate) fn store_or_postpone(
        &mut self,
        changes: &[Change],
        settle: impl FnOnce(&mut ShardContext<'_, S>, WriteOutcome) + Send + 'static,
        answer: impl FnOnce(&mut ShardContext<'_, S>, Result<(), Code>) + Send + 'static,
    ) {
        self.add(changes, true, Box::new(settle), Box::new(answer));
    }

    /// Runs `answer` when all changes so far are committed. It gets an error if one of them is not.
    pub(crate) fn after_all(
        &mut self,
        answer: impl FnOnce(&mut ShardContext<'_, S>, Result<(), Code>) + Send + 'static,
    ) {
        self.store(&[], |_, _| {}, answer);
    }

    /// Does the same as [`ShardContext::after_all`], but postponed changes count as committed.
    pub(crate) fn after_all_or_postponed(
        &mut self,
        answer: impl FnOnce(&mut ShardContext<'_, S>, Result<(), Code>) + Send + 'static,
    ) {
        self.store_or_postpone(&[], |_, _| {}, answer);
    }

    fn add(
        &mut self,
        changes: &[Change],
        may_postpone: bool,
        settle: Settle<S>,
        answer: Answer<S>,
    ) {
        if self.log.writes.has_resigned {
            return answer(self, Err(Code::NotCoordinator));
        }
        match batches(self.leader().log(), self.context.now_ms(), changes, may_postpone) {
            Ok(batches) => {
                let (count, answer) = (changes.len(), Some(answer));
                let write = Write { batches, count, may_postpone, settle, answer };
                self.log.writes.unwritten.push_back(write);
                self.append();
            }
            Err(why) => {
                settle(self, WriteOutcome::RolledBack);
                answer(self, Err(why.code()));
            }
        }
    }

    /// Starts the next append, unless one is under way.
    fn append(&mut self) {
        let writes = &mut self.log.writes;
        if writes.appending > 0 || writes.unwritten.is_empty() {
            return;
        }
        // One change is enough to find out whether the disk has room again.
        let bytes_max = match writes.postponed > 0 && writes.is_disk_full {
            true => 0,
            false => APPEND_BYTES.min(self.log.leader.log().config().segment_bytes as usize),
        };
        let mut bytes = Vec::new();
        for write in &writes.unwritten {
            if !bytes.is_empty() && bytes.len() + write.batches.len() > bytes_max {
                break;
            }
            bytes.extend_from_slice(&write.batches);
            writes.appending += 1;
        }
        if bytes.is_empty() {
            let end = writes.written.back().map_or(0, |(end, _)| *end);
            return self.was_written(end);
        }
        let partition = Arc::clone(self.partition);
        #[cfg(test)]
        if let Some(why) = writes.refusal {
            return partition.resume(move |shard| shard.was_refused(why));
        }
        let callback = move |end: Result<Offset, _>| {
            partition.resume(move |shard| match end {
                Ok(Offset(end)) => {
                    if std::mem::take(&mut shard.log.writes.is_disk_full) {
                        let partition = shard.leader().log().name();
                        tracing::info!(%partition, "the disk has room again for a coordinator");
                    }
                    shard.was_written(end);
                }
                Err(why) => shard.was_refused(AppendError::of(why)),
            });
        };
        self.leader().write(|log, options| log.start_append(bytes, options), callback);
    }

    /// The log has the changes of the append, and ends behind them at `end`.
    fn was_written(&mut self, end: i64) {
        let writes = &mut self.log.writes;
        let count = std::mem::take(&mut writes.appending);
        let records: usize = writes.unwritten.iter().take(count).map(|write| write.count).sum();
        let mut offset = end - records as i64;
        let is_committed = records == 0 && writes.written.is_empty();
        for mut write in writes.unwritten.drain(..count) {
            let bytes = std::mem::take(&mut write.batches).len();
            if writes.postponed > 0 {
                writes.postponed -= 1;
                writes.postponed_bytes -= bytes;
            }
            offset += write.count as i64;
            writes.written.push_back((offset, write));
        }
        match is_committed {
            true => self.was_committed(end),
            false => self.commit_below(end),
        }
        self.append();
    }

    /// Waits until the records below `end` are committed.
    fn commit_below(&self, end: i64) {
        let partition = Arc::clone(self.partition);
        self.leader().commit(Offset(end), move |committed| {
            partition.resume(move |shard| match committed {
                Ok(()) => shard.was_committed(end),
                Err(code) => shard.is_late(end, coordinator_code(code)),
            });
        });
    }

    fn was_committed(&mut self, end: i64) {
        while let Some((behind, write)) =
            self.log.writes.written.pop_front_if(|(behind, _)| *behind <= end)
        {
            (write.settle)(self, WriteOutcome::Committed(behind - 1));
            if let Some(answer) = write.answer {
                answer(self, Ok(()));
            }
        }
    }

    /// Fails the requests whose records the ISR has not copied in time. Their changes wait on.
    fn is_late(&mut self, end: i64, code: Code) {
        let written = &mut self.log.writes.written;
        let late = written.iter_mut().take_while(|(behind, _)| *behind <= end);
        let answers: Vec<_> = late.filter_map(|(_, write)| write.answer.take()).collect();
        written.retain(|(_, write)| write.count > 0 || write.answer.is_some());
        answers.into_iter().for_each(|answer| answer(self, Err(code)));
        self.retry_later();
    }

    /// The log has nothing of the append. Each unwritten change is rolled back or postponed.
    fn was_refused(&mut self, why: AppendError) {
        let (writes, code) = (&mut self.log.writes, why.code());
        writes.appending = 0;
        let mut may_postpone = why == AppendError::DiskIsFull;
        if may_postpone && !std::mem::replace(&mut writes.is_disk_full, true) {
            let partition = self.log.leader.log().name();
            tracing::warn!(%partition, "the disk is full: a coordinator refuses commits, and keeps the members of groups in memory");
        }
        if code != Code::CoordinatorNotAvailable {
            // Waiting does not help after this error.
            (writes.postponed, writes.postponed_bytes) = (0, 0);
        }
        let (mut undone, mut answers) = (Vec::new(), Vec::new());
        for mut write in writes.unwritten.split_off(writes.postponed) {
            let bytes = writes.postponed_bytes + write.batches.len();
            may_postpone &= !write.may_postpone || bytes <= POSTPONED_BYTES_MAX;
            let stays = may_postpone && write.may_postpone;
            let result = if stays { Ok(()) } else { Err(code) };
            answers.extend(write.answer.take().map(|answer| (answer, result)));
            if !stays {
                undone.push(write.settle);
            } else if write.count > 0 {
                (writes.postponed, writes.postponed_bytes) = (writes.postponed + 1, bytes);
                writes.unwritten.push_back(write);
            }
        }
        undone.retain(|_| !planted(Bug::RefusedChangeKept));
        undone.into_iter().rev().for_each(|settle| settle(self, WriteOutcome::RolledBack));
        answers.into_iter().for_each(|(answer, result)| answer(self, result));
        if self.log.writes.postponed > 0 {
            self.retry_later();
        }
    }

    /// Goes on with postponed and late changes after a while.
    fn retry_later(&mut self) {
        if std::mem::replace(&mut self.log.writes.has_timer, true) {
            return;
        }
        let partition = Arc::clone(self.partition);
        self.context.timers.run_in(RETRY_BACKOFF, move || {
            partition.resume(|shard| {
                let writes = &mut shard.log.writes;
                writes.has_timer = false;
                let late = writes.written.iter().rfind(|(_, write)| write.answer.is_none());
                if let Some(end) = late.map(|(end, _)| *end) {
                    shard.commit_below(end);
                }
                shard.append();
            });
        });
    }

    /// Has the log refuse all appends from now on, or take them again.
    #[cfg(test)]
    pub(crate) fn refuse_appends(&mut self, why: Option<AppendError>) {
        self.log.writes.refusal = why;
    }

    /// Fails all requests that wait, and all later ones, since the coordinator resigns.
    pub(super) fn fail_writes(&mut self) {
        let resigned = Writes { has_resigned: true, ..Writes::new() };
        let Writes { written, unwritten, .. } = std::mem::replace(&mut self.log.writes, resigned);
        let all = written.into_iter().map(|(_, write)| write).chain(unwritten);
        for answer in all.filter_map(|write| write.answer) {
            let refuses = planted(Bug::ResignedCoordinatorRefuses);
            answer(
                self,
                Err(if refuses { Code::InvalidProducerIdMapping } else { Code::NotCoordinator }),
            );
        }
    }
}
