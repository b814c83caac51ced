//! One replica: its log, and what this broker does with it (Kafka: `kafka.cluster.Partition`).
//!
//! A replica has three locks. `changing` is held while its role changes, and while a follower appends or truncates, so that an answer of an old leader
//! never reaches the log of a new one. Whoever holds it may wait for the disk. `state` is held for moments, so that event loops can use it.
//! `changing` comes first. `health` is held for moments, and comes last.
//!
//! A sole replica takes none of them. Its ISR is itself and never changes, so its records are committed as soon as they are on its disk.

#![forbid(unsafe_code)]

use super::alter_partition::{ReplicaContext, ask};
use super::counters::TopicTraffic;
use super::health::Health;
use super::leader_state::{Answered, Assignment, Fetched, IsrProposal, LeaderState};
use super::purgatory::{Callback, Purgatory};
use super::verification_guards::VerificationGuards;
use crate::cluster::Dir;
use crate::cluster::image::Topic;
use crate::planted::{Bug, planted};
use crate::runtime;
use crate::sync::{Mutex, MutexGuard};
use loglane::{LeaderEpoch, Offset, Partition, Uuid};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{BrokerId, TopicName};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

pub(crate) struct Replica {
    pub(crate) topic: TopicName,
    /// [`Topic::key`].
    pub(crate) topic_id: Uuid,
    pub(crate) number: i32,
    pub(crate) log: Partition,
    pub(crate) dir: Arc<Dir>,
    pub(super) context: Arc<ReplicaContext>,
    /// The producers that may append records of a transaction.
    pub(crate) guards: VerificationGuards,
    /// The replicas of a topic share it.
    pub(crate) traffic: Arc<TopicTraffic>,
    /// The leader epoch of a sole replica, which never changes.
    sole_epoch: Option<i32>,
    /// It is made when it is first needed, so that sole replicas take no memory for it.
    replication: OnceLock<Box<Replication>>,
}

#[derive(Default)]
struct Replication {
    changing: Mutex<()>,
    state: Mutex<ReplicaState>,
    health: Mutex<Health>,
}

#[derive(Default)]
struct ReplicaState {
    role: Role,
    /// Producers that wait until their records are committed.
    waiting: Purgatory,
    /// Administrators who wait until the followers have deleted records.
    deleting: Purgatory,
    /// The controller did not answer, and is to be asked again.
    asks_again: bool,
    /// It is in [`ReplicaContext::with_deadlines`].
    is_listed: bool,
}

impl ReplicaState {
    /// Takes all requests that wait for followers, since this broker does not lead any more.
    fn take_waiting(&mut self) -> Vec<Callback> {
        self.waiting.take_all().into_iter().chain(self.deleting.take_all()).collect()
    }
}

#[derive(Default)]
enum Role {
    /// The metadata has not said yet.
    #[default]
    Unknown,
    /// Another broker leads, or none does.
    Following {
        epoch: i32,
    },
    Leading(LeaderState),
    /// The topic is deleted, or the replica is elsewhere now.
    Gone,
}

impl Role {
    fn epoch(&self) -> i32 {
        match self {
            Role::Unknown => -1,
            Role::Following { epoch } => *epoch,
            Role::Leading(leading) => leading.epoch(),
            Role::Gone => i32::MAX,
        }
    }

    /// The epoch of the leader, if the replica has a role. `asked` is the epoch that a client knows, or −1.
    fn checked_epoch(&self, asked: i32) -> Result<i32, Code> {
        match self {
            Role::Unknown | Role::Gone => Err(Code::NotLeaderOrFollower),
            _ => check_epoch(self.epoch(), asked),
        }
    }
}

/// Compares the leader epoch that a client knows, or −1, with the present one.
fn check_epoch(epoch: i32, asked: i32) -> Result<i32, Code> {
    match asked {
        0.. if asked < epoch => Err(Code::FencedLeaderEpoch),
        _ if asked > epoch => Err(Code::UnknownLeaderEpoch),
        _ => Ok(epoch),
    }
}

/// The effects of a change of the state. They are applied when the lock is free.
#[derive(Default)]
struct Effects {
    high_watermark: Option<i64>,
    /// Requests that have waited, with their results.
    answers: Vec<(Callback, Result<(), Code>)>,
    wanted: Option<IsrProposal>,
}

impl Effects {
    fn answer(&mut self, all: Vec<Callback>, with: Result<(), Code>) {
        self.answers.extend(all.into_iter().map(|then| (then, with)));
    }
}

impl Replica {
    pub(super) fn new(
        topic: TopicName,
        topic_id: Uuid,
        number: i32,
        log: Partition,
        dir: Arc<Dir>,
        context: &Arc<ReplicaContext>,
    ) -> Replica {
        let (context, traffic) = (Arc::clone(context), context.counters.add_topic(topic_id));
        let (guards, sole_epoch, replication) = Default::default();
        Replica {
            topic,
            topic_id,
            number,
            log,
            dir,
            context,
            guards,
            traffic,
            sole_epoch,
            replication,
        }
    }

    /// Opens the only replica of a partition. It goes on in the last leader epoch of its log.
    pub(super) fn open_sole(
        topic: &Topic,
        number: i32,
        dir: Arc<Dir>,
        context: &Arc<ReplicaContext>,
    ) -> loglane::Result<Replica> {
        let log = dir.engine.partition(&topic.name, number.unsigned_abs())?;
        // Consumers may see only what is on disk. That holds for records of an earlier start too.
        if log.durable_offset() < log.log_end_offset() {
            log.flush()?;
        }
        log.set_high_watermark(log.durable_offset());
        let sole_epoch = Some(log.leader_epoch().map_or(0, |epoch| epoch.0));
        let replica = Replica::new(topic.name.clone(), topic.key, number, log, dir, context);
        Ok(Replica { sole_epoch, ..replica })
    }

    /// Whether the partition has no other replica, and never gets one.
    pub(crate) fn is_sole(&self) -> bool {
        self.sole_epoch.is_some()
    }

    fn replication(&self) -> &Replication {
        self.replication.get_or_init(Box::default)
    }

    fn state(&self) -> MutexGuard<'_, ReplicaState> {
        self.replication().state.lock()
    }

    pub(super) fn health(&self) -> MutexGuard<'_, Health> {
        self.replication().health.lock()
    }

    /// Does something with the log while this broker follows in this leader epoch. `None` if it does not any more. A change of the role waits
    /// meanwhile.
    pub(crate) fn while_following<T>(
        &self,
        epoch: i32,
        work: impl FnOnce(&Partition) -> T,
    ) -> Option<T> {
        let _changing = self.replication().changing.lock();
        let follows = matches!(self.state().role, Role::Following { epoch: now } if now == epoch);
        follows.then(|| work(&self.log))
    }

    /// The epoch in which this broker leads. `asked` is the one that the client knows, or −1.
    pub(crate) fn leads(&self, asked: i32) -> Result<i32, Code> {
        if let Some(epoch) = self.sole_epoch {
            return check_epoch(epoch, asked);
        }
        let state = self.state();
        let epoch = state.role.checked_epoch(asked)?;
        matches!(state.role, Role::Leading(_)).then_some(epoch).ok_or(Code::NotLeaderOrFollower)
    }

    /// Does the same as [`Replica::leads`], but also if this broker follows with a replica that has no fault.
    pub(crate) fn leads_or_follows(&self, asked: i32) -> Result<i32, Code> {
        if let Some(epoch) = self.sole_epoch {
            return check_epoch(epoch, asked);
        }
        let state = self.state();
        let epoch = state.role.checked_epoch(asked)?;
        let may_serve = matches!(state.role, Role::Leading(_)) || self.health().is_healthy();
        may_serve.then_some(epoch).ok_or(Code::NotLeaderOrFollower)
    }

    /// The follower in this rack that can serve a consumer from this offset on. There is none if this broker is in the rack itself.
    pub(crate) fn follower_in(&self, rack: &str, offset: i64) -> Option<BrokerId> {
        let image = self.context.image.load();
        let is_near = |id| {
            let node = image.nodes.get(&id).filter(|node| !node.is_fenced);
            node.is_some_and(|node| node.rack.as_deref() == Some(rack))
        };
        match &self.state().role {
            Role::Leading(leading) if !is_near(self.context.me.0) => {
                leading.nearest(offset, is_near)
            }
            _ => None,
        }
    }

    /// The epoch to append records with. Producers that want all replicas to have them are refused if the ISR is too small.
    pub(crate) fn may_append(&self, wants_all: bool) -> Result<LeaderEpoch, Code> {
        if let Some(epoch) = self.sole_epoch {
            return Ok(LeaderEpoch(epoch));
        }
        match &self.state().role {
            Role::Leading(leading) if wants_all && !leading.has_enough() => {
                Err(Code::NotEnoughReplicas)
            }
            Role::Leading(leading) => Ok(LeaderEpoch(leading.epoch())),
            _ => Err(Code::NotLeaderOrFollower),
        }
    }

    /// Records that were appended in this epoch, up to `end`, are on disk here. Calls `then` at once, or with a time when all replicas of the ISR
    /// have them, too, and at this time at the latest.
    pub(crate) fn when_committed(
        self: &Arc<Replica>,
        epoch: LeaderEpoch,
        end: i64,
        until: Option<Instant>,
        then: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        if self.is_sole() {
            self.log.set_high_watermark(Offset(end));
            return then(Ok(()));
        }
        let then: Callback = Box::new(then);
        let mut state = self.state();
        let mut effects = Effects::default();
        match (&state.role, until) {
            (Role::Leading(leading), Some(until)) if leading.epoch() == epoch.0 => {
                state.waiting.add(end, until, then);
            }
            // Another leader may have truncated them.
            (_, Some(_)) => effects.answers.push((then, Err(Code::NotLeaderOrFollower))),
            (_, None) => effects.answers.push((then, Ok(()))),
        }
        self.settle(&mut state, &mut effects);
        drop(state);
        self.apply(effects);
    }

    /// The records below `start` are deleted here. Calls `then` when all followers at work have deleted them too, or at the time `until`.
    pub(crate) fn when_deleted(self: &Arc<Replica>, start: i64, until: Instant, then: Callback) {
        if self.is_sole() {
            return then(Ok(()));
        }
        let mut state = self.state();
        let mut effects = Effects::default();
        match state.role {
            Role::Leading(_) => state.deleting.add(start, until, then),
            _ => effects.answers.push((then, Err(Code::NotLeaderOrFollower))),
        }
        self.settle(&mut state, &mut effects);
        drop(state);
        self.apply(effects);
    }

    /// A follower fetches from this offset on, so it has everything below. Its log begins at `start`.
    pub(crate) fn fetched(
        self: &Arc<Replica>,
        by: BrokerId,
        broker_epoch: i64,
        start: i64,
        offset: i64,
    ) -> Result<(), Code> {
        if self.is_sole() {
            // Any leader answers so to a broker that has no replica.
            return Err(Code::UnknownLeaderEpoch);
        }
        let log_end = self.log.log_end_offset().0;
        if !(self.log.log_start_offset().0..=log_end).contains(&offset) {
            // It is told when it reads.
            return Ok(());
        }
        let may_join = self.context.may_join(by, broker_epoch);
        let mut state = self.state();
        let Role::Leading(leading) = &mut state.role else {
            return Err(Code::NotLeaderOrFollower);
        };
        let now = runtime::now();
        leading.fetched(&Fetched { by, broker_epoch, may_join, offset, start, log_end, now })?;
        let mut effects = Effects::default();
        self.settle(&mut state, &mut effects);
        drop(state);
        self.apply(effects);
        Ok(())
    }

    /// Whether a follower is in the ISR, as far as the controller has told.
    pub(crate) fn is_in_isr(&self, id: BrokerId) -> bool {
        matches!(&self.state().role, Role::Leading(leading) if leading.is_in_isr(id))
    }

    /// What is due after a while: producers that have waited too long, followers that do not keep up, requests that were not answered.
    pub(super) fn tick(self: &Arc<Replica>, now: Instant) {
        let mut state = self.state();
        let mut effects = Effects::default();
        state.is_listed = false;
        if let Role::Leading(leading) = &mut state.role {
            self.know_brokers(leading);
        }
        self.settle(&mut state, &mut effects);
        effects.answer(state.waiting.take_late(now), Err(Code::RequestTimedOut));
        effects.answer(state.deleting.take_late(now), Err(Code::RequestTimedOut));
        if std::mem::take(&mut state.asks_again)
            && let Role::Leading(leading) = &state.role
        {
            effects.wanted = effects.wanted.or_else(|| leading.wanted());
        }
        drop(state);
        self.apply(effects);
    }

    /// Asks the controller for another ISR.
    pub(super) fn propose(self: &Arc<Replica>, wanted: IsrProposal) {
        let this = Arc::clone(self);
        let outcome = Box::new(move |to: &IsrProposal, answer| this.answered(to, answer));
        ask(&self.context, (self.topic_id, self.number), wanted, outcome);
    }

    /// The controller has answered. After an error it has to be asked again.
    fn answered(self: &Arc<Replica>, to: &IsrProposal, answer: Result<Answered, Code>) {
        let partition = self.log.name();
        match &answer {
            Ok(Answered::Done { isr, partition_epoch }) => {
                let counters = &self.context.counters;
                if to.is_shrink { &counters.isr_shrinks } else { &counters.isr_expansions }.add(1);
                let isr: Vec<i32> = isr.iter().map(|id| id.0).collect();
                tracing::info!(%partition, leader_epoch = to.epoch, partition_epoch, "ISR changed to {isr:?}");
            }
            Ok(Answered::Refused | Answered::Superseded) => {
                tracing::debug!(%partition, proposal = ?to, "the controller has not accepted the proposed ISR");
            }
            Err(code) => {
                tracing::warn!(%partition, leader_epoch = to.epoch, ?code, "AlterPartition failed; retrying");
            }
        }
        let mut state = self.state();
        let ReplicaState { role: Role::Leading(leading), asks_again, .. } = &mut *state else {
            return;
        };
        match answer {
            Ok(answer) => leading.answered(to, answer),
            Err(_) => *asks_again = true,
        }
        let mut effects = Effects::default();
        self.settle(&mut state, &mut effects);
        drop(state);
        self.apply(effects);
    }

    fn know_brokers(&self, leading: &mut LeaderState) {
        leading.know_brokers(|id, epoch| self.context.may_join(id, epoch));
    }

    /// Advances the high watermark, completes waiting requests, and proposes a new ISR.
    fn settle(&self, state: &mut ReplicaState, effects: &mut Effects) {
        let ReplicaState { role: Role::Leading(leading), waiting, deleting, asks_again, is_listed } =
            state
        else {
            return;
        };
        let now = runtime::now();
        let Offset(durable) = match planted(Bug::LogEndAsDurable) {
            true => self.log.log_end_offset(),
            false => self.log.durable_offset(),
        };
        let has_moved = leading.commit(durable, now);
        debug_assert!(
            leading.high_watermark() <= self.log.log_end_offset().0,
            "the high watermark is past the log end"
        );
        debug_assert!(
            !has_moved || leading.has_enough(),
            "a record is committed below the minimum ISR"
        );
        debug_assert!(
            !has_moved || leading.high_watermark() <= durable,
            "a committed record is not durable"
        );
        let with = match leading.had_enough() {
            true => Ok(()),
            false => Err(Code::NotEnoughReplicasAfterAppend),
        };
        effects.answer(waiting.take_below(leading.high_watermark()), with);
        // The thread that has moved it may not have told the log yet, and a client that gets an answer must find its records.
        if has_moved || !effects.answers.is_empty() {
            effects.high_watermark = Some(leading.high_watermark());
        }
        effects.answer(deleting.take_below(leading.deleted()), Ok(()));
        let log_end = self.log.log_end_offset().0;
        effects.wanted = leading.ask(log_end, now);
        let has_deadline = *asks_again
            || !waiting.is_empty()
            || !deleting.is_empty()
            || leading.is_unsettled(log_end);
        if has_deadline && !std::mem::replace(is_listed, true) {
            self.context.with_deadlines.lock().push((self.topic_id, self.number));
        }
        debug_assert!(leading.is_in_isr(self.context.me.0), "the leader is not in its ISR");
    }

    fn apply(self: &Arc<Replica>, effects: Effects) {
        if let Some(high_watermark) = effects.high_watermark {
            self.log.set_high_watermark(Offset(high_watermark));
        }
        for (then, with) in effects.answers {
            then(with);
        }
        if let Some(wanted) = effects.wanted {
            self.propose(wanted);
        }
    }

    /// The metadata has this broker lead. It notes the epoch before it appends a record: its followers ask where the epochs end.
    ///
    /// # Errors
    /// If the epoch cannot be noted.
    pub(super) fn lead(self: &Arc<Replica>, now: Assignment) -> loglane::Result<()> {
        let _changing = self.replication().changing.lock();
        let mut effects = Effects::default();
        let mut state = self.state();
        if state.role.epoch() > now.epoch {
            return Ok(());
        }
        let at = runtime::now();
        match &mut state.role {
            Role::Leading(leading) if leading.epoch() == now.epoch => {
                leading.update(now, at);
                self.know_brokers(leading);
            }
            _ => {
                drop(state);
                // What was copied last counts only when it is on disk.
                self.log.flush()?;
                let Offset(start) = self.log.begin_epoch(LeaderEpoch(now.epoch))?;
                let me = self.context.me;
                let high_watermark = self.log.high_watermark().0;
                state = self.state();
                state.role = Role::Leading(LeaderState::new(me, now, start, high_watermark, at));
                state.asks_again = false;
            }
        }
        self.settle(&mut state, &mut effects);
        drop(state);
        self.apply(effects);
        Ok(())
    }

    /// The metadata has another broker lead, or none. True if this is news.
    pub(super) fn follow(&self, epoch: i32) -> bool {
        let _changing = self.replication().changing.lock();
        let mut state = self.state();
        if state.role.epoch() >= epoch {
            return false;
        }
        state.role = Role::Following { epoch };
        let waiting = state.take_waiting();
        drop(state);
        // Appends that are on their way are refused.
        self.log.set_leader_epoch(LeaderEpoch(epoch));
        // Records of the last leader may be on their way too, and the first fetch has to name the end behind them. If the log has failed, that
        // fetch finds out.
        let _ = self.log.flush();
        self.guards.clear();
        waiting.into_iter().for_each(|then| then(Err(Code::NotLeaderOrFollower)));
        true
    }

    /// This broker does not have the replica any more.
    pub(super) fn leave(&self) {
        let _changing = self.replication().changing.lock();
        let mut state = self.state();
        state.role = Role::Gone;
        let waiting = state.take_waiting();
        drop(state);
        self.guards.clear();
        waiting.into_iter().for_each(|then| then(Err(Code::NotLeaderOrFollower)));
    }
}
