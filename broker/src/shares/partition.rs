//! One partition of one share group, at the broker that leads it (Kafka's `SharePartition`).
//!
//! Each call changes the in-flight records under a lock, and then [`SharePartition::poll`] starts what is due, without the lock. One write at a time
//! is on its way to the coordinator. The acknowledgements that come meanwhile share the next one.

#![forbid(unsafe_code)]

use super::Shares;
use super::acquire::{AcquireLimits, Acquired, Availability, end_of, find, measure};
use super::in_flight::{AcknowledgementBatch, InFlightRecords};
use super::letters::DeadLetters;
use super::state::{PersisterApi, SharePartitionKey, ShareState};
use crate::configs::{QueueRules, QueueStart};
use crate::context::Context;
use crate::error::code_of;
use crate::leader::Leader;
use crate::sync::Mutex;
use crate::topics::Topic;
use loglane::{Error, Offset, OffsetQuery};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::TopicName;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// A share partition with locks or with waiting consumers looks at the clock and at its leader at least this often.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A request that waits for records of some share partitions.
pub(crate) trait Waiter: Send + Sync {
    /// Has the request look again. False if it does not wait any more.
    fn wake(&self) -> bool;
}

type Callback = Box<dyn FnOnce(Result<(), Code>) + Send>;

/// Only an open share partition keeps the partition's log, so a session keeps no file of a deleted topic.
pub(crate) struct SharePartition {
    pub(super) key: SharePartitionKey,
    topic: TopicName,
    shares: Arc<Shares>,
    inner: Mutex<SharePartitionState>,
}

struct SharePartitionState {
    /// `None` while it is loaded. After an error a new share partition takes its place.
    open: Result<Option<Loaded>, Code>,
    waiters: VecDeque<Weak<dyn Waiter>>,
    /// These wait for the next write.
    unstored: Vec<Callback>,
}

struct Loaded {
    leader: Leader,
    state_epoch: i32,
    in_flight: InFlightRecords,
    is_writing: bool,
    dead_letters: DeadLetterState,
    is_watching: bool,
    has_timer: bool,
}

/// What the dead letters of a share partition do.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DeadLetterState {
    Idle,
    UnderWay,
    /// The last attempt has failed, and the next one is not due yet.
    Paused,
}

impl SharePartition {
    pub(super) fn new(shares: &Arc<Shares>, key: SharePartitionKey, topic: &Topic) -> Arc<Self> {
        let inner = Mutex::new(SharePartitionState {
            open: Ok(None),
            waiters: VecDeque::new(),
            unstored: Vec::new(),
        });
        Arc::new(Self { key, topic: topic.name.clone(), shares: Arc::clone(shares), inner })
    }

    fn context(&self) -> &Arc<Context> {
        &self.shares.persister.context
    }

    fn rules(&self) -> QueueRules {
        self.context().group_settings.queue(&self.context().options, &self.key.group)
    }

    pub(super) fn is_alive(&self) -> bool {
        self.inner.lock().open().is_ok()
    }

    /// Asks the coordinator how far the group has got.
    pub(super) fn load(self: &Arc<Self>, topic: &Arc<Topic>) {
        let this = Arc::clone(self);
        self.context().with_leader(topic, self.key.partition, move |leader| {
            let Ok(leader) = leader.inspect_err(|code| this.fail(*code)) else { return };
            let given = ShareState { leader_epoch: leader.epoch(), ..ShareState::default() };
            Arc::clone(&this.shares.persister).ask(
                this.key.clone(),
                PersisterApi::Read,
                given,
                move |stored| {
                    Arc::clone(&this.context().disk).run(move || {
                        let open = stored.and_then(|stored| this.open(leader, &stored));
                        // The topic may have been deleted meanwhile.
                        if let loading @ Ok(None) = &mut this.inner.lock().open {
                            *loading = open.map(Some).map_err(for_consumers);
                        }
                        this.poll();
                    });
                },
            );
        });
    }

    fn open(&self, leader: Leader, stored: &ShareState) -> Result<Loaded, Code> {
        let (log, rules) = (leader.log(), self.rules());
        let start = match rules.start {
            _ if stored.start >= 0 => stored.start,
            QueueStart::Earliest => log.log_start_offset().0,
            QueueStart::Latest => end_of(log, &rules),
            QueueStart::AgeMs(age_ms) => {
                let end = end_of(log, &rules);
                let found = log.list_offset(
                    OffsetQuery::At((self.context().now_ms() - age_ms).max(0)),
                    rules.isolation,
                );
                found.map_err(|error| code_of(&error))?.map_or(end, |found| found.offset.0)
            }
        };
        let in_flight = InFlightRecords::new(
            stored,
            start,
            self.shares.counts_of(&self.key.group, &self.topic),
        );
        Ok(Loaded {
            leader,
            state_epoch: stored.state_epoch,
            in_flight,
            is_writing: false,
            dead_letters: DeadLetterState::Idle,
            is_watching: false,
            has_timer: false,
        })
    }

    /// Ends the share partition. The next request of a consumer loads a new one.
    pub(super) fn fail(self: &Arc<Self>, code: Code) {
        self.inner.lock().open = Err(for_consumers(code));
        self.poll();
    }

    /// Changes the share partition if it is open, and starts what is due then.
    fn change(self: &Arc<Self>, change: impl FnOnce(&mut Loaded)) {
        if let Ok(Some(open)) = self.inner.lock().open() {
            change(open);
        }
        self.poll();
    }

    /// Acquires records for a consumer. The caller calls [`SharePartition::poll`] or [`SharePartition::wait`] afterwards.
    pub(crate) fn acquire(
        &self,
        member_id: &StrBytes,
        mut limits: AcquireLimits,
    ) -> Result<Acquired, Code> {
        let (rules, mut inner) = (self.rules(), self.inner.lock());
        let Some(open) = inner.open()? else { return Ok(Acquired::Nothing) };
        let log = open.leader.log().clone();
        open.in_flight.follow_log_start(log.log_start_offset().0);
        let offer = open
            .in_flight
            .offer(limits.records, &rules)
            .filter(|(offsets, _)| offsets.start < end_of(&log, &rules));
        let Some((offsets, may_round)) = offer else { return Ok(Acquired::Nothing) };
        limits.is_strict |= !may_round;
        // Event loops take the lock, so a thread that waits for the disk lets go of it.
        let held = (!limits.may_wait).then_some(inner);
        let found = match find(&log, offsets, limits, rules.isolation) {
            Ok(Some(found)) => found,
            Ok(None) => return Ok(Acquired::OnDisk),
            // Retention or a truncation has just taken them.
            Err(Error::OffsetOutOfRange { .. } | Error::Truncated { .. }) => {
                return Ok(Acquired::Nothing);
            }
            Err(error) => return Err(code_of(&error)),
        };
        let until_ms = self.context().now().steady_ms + rules.lock_ms;
        let mut inner = held.unwrap_or_else(|| self.inner.lock());
        Ok(inner
            .open()?
            .map_or(Acquired::Nothing, |open| found.lock(&mut open.in_flight, member_id, until_ms)))
    }

    /// Tells how much a consumer would find, without locking records for it.
    pub(crate) fn availability(&self, bytes_min: u64) -> Result<Availability, Code> {
        let (rules, mut inner) = (self.rules(), self.inner.lock());
        let Some(open) = inner.open()? else { return Ok(Availability::Nothing) };
        let log = open.leader.log().clone();
        open.in_flight.follow_log_start(log.log_start_offset().0);
        let next = open.in_flight.next(&rules);
        drop(inner);
        Ok(next.map_or(Availability::Nothing, |next| measure(log, next, bytes_min, &rules)))
    }

    /// Wakes a request when there may be records for it. Requests have their turns in the order in which they came.
    pub(crate) fn wait(self: &Arc<Self>, waiter: Weak<dyn Waiter>) {
        let mut inner = self.inner.lock();
        if inner.waiters.len() == inner.waiters.capacity() {
            inner.waiters.retain(|waiter| waiter.strong_count() > 0);
        }
        inner.waiters.push_back(waiter);
        drop(inner);
        self.poll();
    }

    /// Calls `callback` when the share partition is loaded, and the coordinator has committed its changes so far.
    pub(super) fn when_open(self: &Arc<Self>, callback: Callback) {
        self.inner.lock().unstored.push(callback);
        self.poll();
    }

    /// Takes the acknowledgements of a consumer. `callback` runs when the coordinator has committed them.
    pub(crate) fn acknowledge(
        self: &Arc<Self>,
        member_id: &StrBytes,
        all: &[AcknowledgementBatch],
        callback: Callback,
    ) {
        if all.is_empty() {
            return self.when_open(callback);
        }
        let (rules, now_ms, mut inner) =
            (self.rules(), self.context().now().steady_ms, self.inner.lock());
        let open = inner.open().and_then(|open| open.ok_or(Code::InvalidRecordState));
        if let Err(code) =
            open.and_then(|open| open.in_flight.acknowledge(member_id, all, now_ms, &rules))
        {
            drop(inner);
            return callback(Err(code));
        }
        inner.unstored.push(callback);
        drop(inner);
        self.poll();
    }

    /// Releases the records of a consumer that has left.
    pub(super) fn release(self: &Arc<Self>, member_id: &StrBytes) {
        self.change(|open| open.in_flight.release(|owner, _| owner == member_id, &self.rules()));
    }

    /// Starts what is due after a change.
    pub(crate) fn poll(self: &Arc<Self>) {
        self.write();
        self.set_timer();
        self.wake();
    }

    fn write(self: &Arc<Self>) {
        let mut inner = self.inner.lock();
        let change = match inner.open() {
            Ok(Some(open)) if !open.is_writing => {
                let (state_epoch, leader_epoch) = (open.state_epoch, open.leader.epoch());
                let change = open.in_flight.take_changes().map(|change| ShareState {
                    state_epoch,
                    leader_epoch,
                    ..change
                });
                open.is_writing = change.is_some();
                self.copy(open);
                Ok(change)
            }
            Ok(_) => return,
            Err(code) => Err(code),
        };
        let waiting = std::mem::take(&mut inner.unstored);
        drop(inner);
        let answer =
            move |with: Result<(), Code>| waiting.into_iter().for_each(|callback| callback(with));
        let Ok(Some(change)) = change else { return answer(change.map(drop)) };
        let (this, sent) = (Arc::clone(self), change.state_batches.clone());
        self.shares.persister.ask(self.key.clone(), PersisterApi::Write, change, move |stored| {
            match stored {
                Err(code) if !this.shares.persister.is_retriable(code, &this.key) => {
                    this.fail(code)
                }
                _ => this.change(|open| {
                    open.is_writing = false;
                    if stored.is_err() {
                        open.in_flight.keep_changes(&sent);
                    }
                }),
            }
            answer(stored.map(drop).map_err(for_consumers));
        });
    }

    /// Has another thread write the dead letters of the first records that wait for them.
    fn copy(self: &Arc<Self>, open: &mut Loaded) {
        if open.dead_letters != DeadLetterState::Idle {
            return;
        }
        let Some(records) = open.in_flight.to_copy() else { return };
        open.dead_letters = DeadLetterState::UnderWay;
        let (this, offsets) = (Arc::clone(self), records.offsets.clone());
        let letters =
            DeadLetters::new(self.key.clone(), open.leader.log().clone(), records, &self.rules());
        self.context().disk.run(move || {
            Arc::clone(&this.shares).send_letters(this.key.clone(), letters, move |end| {
                let has_failed = end < offsets.end;
                this.change(|open| {
                    open.dead_letters =
                        if has_failed { DeadLetterState::Paused } else { DeadLetterState::Idle };
                    open.in_flight.copied(offsets.start..end);
                });
                if has_failed {
                    this.shares.retry_letters(this.key.clone());
                }
            });
        });
    }

    /// Tries the dead letters again after a failure.
    pub(super) fn resume_letters(self: &Arc<Self>) {
        self.change(|open| {
            if open.dead_letters == DeadLetterState::Paused {
                open.dead_letters = DeadLetterState::Idle;
            }
        });
    }

    fn set_timer(self: &Arc<Self>) {
        let mut inner = self.inner.lock();
        let Ok(Some(open @ Loaded { has_timer: false, .. })) = &mut inner.open else { return };
        let Some(due_ms) = open.in_flight.next_due_ms() else { return };
        open.has_timer = true;
        let delay = Duration::from_millis(
            u64::try_from(due_ms - self.context().now().steady_ms).unwrap_or(0),
        );
        let this = Arc::downgrade(self);
        self.context().timers.run_in(delay.min(POLL_INTERVAL), move || {
            let Some(this) = this.upgrade() else { return };
            let now_ms = this.context().now().steady_ms;
            this.change(|open| {
                open.has_timer = false;
                open.in_flight.release(|_, until_ms| until_ms <= now_ms, &this.rules());
            });
        });
    }

    /// Wakes one request if there is something for it; that one wakes the next. Otherwise the share partition watches the log for all of them.
    fn wake(self: &Arc<Self>) {
        loop {
            let mut inner = self.inner.lock();
            if inner.waiters.is_empty() {
                return;
            }
            if let Ok(open) = inner.open() {
                let rules = self.rules();
                let Some((next, open)) =
                    open.and_then(|open| Some((open.in_flight.next(&rules)?, open)))
                else {
                    return;
                };
                let end = end_of(open.leader.log(), &rules);
                if next >= end {
                    let interest = (open.leader.log().clone(), Offset(end));
                    let is_watching = std::mem::replace(&mut open.is_watching, true);
                    drop(inner);
                    if !is_watching {
                        self.watch(interest, &rules);
                    }
                    return;
                }
            }
            let first = inner.waiters.pop_front();
            drop(inner);
            if first.and_then(|first| first.upgrade()).is_some_and(|first| first.wake()) {
                return;
            }
        }
    }

    fn watch(self: &Arc<Self>, interest: (loglane::Partition, Offset), rules: &QueueRules) {
        let (this, timers) = (Arc::downgrade(self), Arc::clone(&self.context().timers));
        match self.context().engine.long_poll(&[interest], 1, POLL_INTERVAL, rules.isolation) {
            // The engine may answer at once, and the next watch must not begin within this one.
            Ok(woken) => woken.on_ready(move |woken| {
                timers.run(move || match (this.upgrade(), woken) {
                    (Some(this), Ok(_))
                        if this.context().topics.by_id(&this.key.topic).is_some() =>
                    {
                        this.change(|open| open.is_watching = false)
                    }
                    (Some(this), _) => this.fail(Code::NotLeaderOrFollower),
                    (None, _) => {}
                });
            }),
            Err(error) => self.fail(code_of(&error)),
        }
    }
}

impl SharePartitionState {
    fn open(&mut self) -> Result<Option<&mut Loaded>, Code> {
        if matches!(&self.open, Ok(Some(open)) if !open.leader.is_current()) {
            self.open = Err(Code::NotLeaderOrFollower);
        }
        self.open.as_mut().map(Option::as_mut).map_err(|code| *code)
    }
}

/// Consumers know no codes of coordinators. After these two they ask for metadata, and try again.
fn for_consumers(code: Code) -> Code {
    match code {
        Code::UnknownTopicOrPartition | Code::InvalidRequest => Code::UnknownTopicOrPartition,
        _ => Code::NotLeaderOrFollower,
    }
}
