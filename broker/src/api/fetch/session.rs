//! Fetch sessions: a client says once which partitions it reads, and then only what changes. The response has the
//! partitions with something new (Kafka: `FetchSession`).
//!
//! A session belongs to its connection and ends with it: a client that connects again begins a new one anyway.
//!
//! A request reads only the *active* partitions of its session. One that has had nothing to tell for some requests becomes *idle*: the
//! engine watches it, and it is active again when its log changes or the client names it. Idle partitions are checked against their
//! replicas when the metadata or the ACLs change, and else in turn, which keeps an idle follower in the ISR.

#![forbid(unsafe_code)]

use super::CachedPartition;
use super::source::Reader;
use crate::broker::Broker;
use crate::collections::HashMap;
use crate::runtime;
use crate::security::Access;
use crate::sync::Mutex;
use crate::topics::TopicKey;
use loglane::{Isolation, Partition, Uuid, WatchSet};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::fetch_request::{FetchTopic, ForgottenTopic};
use loglane_protocol::messages::{FetchRequest, TopicName};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Sessions of one connection; a client has one for each of its consumers.
const SESSIONS_MAX: usize = 16;
/// Epochs that are none of a session that goes on.
const NEW: i32 = 0;
const NONE: i32 = -1;
/// A partition becomes idle after so many responses without it. A watch costs more than a read that finds nothing.
const QUIET_RESPONSES: u8 = 2;

/// The sessions of a connection.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<HashMap<i32, Session>>);

/// What a client reads.
#[derive(Default)]
pub(super) struct Session {
    /// 0 if there is no session: the client names all partitions each time.
    pub(super) id: i32,
    /// Of the next request.
    epoch: i32,
    /// Each partition keeps its slot, whose number is the token of its watch.
    slots: Vec<Option<CachedPartition>>,
    free_slots: Vec<usize>,
    slot_of: HashMap<(Uuid, TopicName, i32), usize>,
    /// The slots of the active partitions, in the order in which they are read.
    active: Vec<usize>,
    pub(super) changes: WatchSet,
    /// The version of topics and replicas, the ACLs and the isolation for which its partitions were last looked up.
    looked_up: Option<(u64, Access, Isolation)>,
    sweep: Sweep,
}

/// Gives each slot a turn in every interval, spread over that time.
#[derive(Default)]
struct Sweep {
    began: Option<Instant>,
    next: usize,
}

impl Sweep {
    /// The slots among `count` whose turn has come since the last call.
    fn due(&mut self, count: usize, interval: Duration, now: Instant) -> Range<usize> {
        let elapsed = now.saturating_duration_since(*self.began.get_or_insert(now));
        if elapsed >= interval {
            self.began = Some(now);
            return std::mem::take(&mut self.next)..count;
        }
        let until = count as u128 * elapsed.as_micros() / interval.as_micros().max(1);
        let until = usize::try_from(until).unwrap_or(count).max(self.next);
        std::mem::replace(&mut self.next, until)..until
    }
}

/// Who looks partitions up, and where.
pub(super) struct Lookup<'a> {
    pub(super) broker: &'a Broker,
    pub(super) access: &'a Access,
    pub(super) reader: &'a Reader,
    pub(super) isolation: Isolation,
}

impl Sessions {
    /// What a request reads. The session is away until it is given back.
    pub(super) fn take(&self, lookup: &Lookup<'_>, request: FetchRequest) -> Result<Session, Code> {
        let mut sessions = self.0.lock();
        if matches!(request.session_epoch, NEW | NONE) {
            sessions.remove(&request.session_id);
            let has_room = request.session_epoch == NEW && sessions.len() < SESSIONS_MAX;
            let id = if has_room { new_id() } else { 0 };
            drop(sessions);
            let mut session = Session { id, ..Session::default() };
            session.is_outdated(lookup);
            session.add(lookup, request.topics);
            session.arrive(lookup);
            return Ok(session);
        }
        let Some(known) = sessions.get(&request.session_id) else {
            return Err(Code::FetchSessionIdNotFound);
        };
        if known.epoch != request.session_epoch {
            return Err(Code::InvalidFetchSessionEpoch);
        }
        let mut session =
            sessions.remove(&request.session_id).ok_or(Code::FetchSessionIdNotFound)?;
        drop(sessions);
        session.forget(&request.forgotten_topics_data);
        session.add(lookup, request.topics);
        session.refresh(lookup);
        Ok(session)
    }

    /// Keeps a session for the next request.
    pub(super) fn give_back(&self, mut session: Session) {
        if session.id != 0 {
            session.epoch = session.epoch.checked_add(1).unwrap_or(1);
            let mut sessions = self.0.lock();
            sessions.insert(session.id, session);
        }
    }
}

fn new_id() -> i32 {
    let [a, b, c, d, ..] = *runtime::random_id().as_bytes();
    i32::from_be_bytes([a & 0x7f, b, c, d]).max(1)
}

impl Session {
    /// True if the response has only what is new.
    pub(super) fn goes_on(&self) -> bool {
        self.epoch > 0
    }

    /// The partitions that a request reads, in their order.
    pub(super) fn active(&self) -> impl Iterator<Item = &CachedPartition> {
        self.active.iter().filter_map(|slot| self.slots.get(*slot)?.as_ref())
    }

    /// Visits the same partitions.
    pub(super) fn for_each_active(&mut self, mut visit: impl FnMut(&mut CachedPartition)) {
        for slot in &self.active {
            self.slots.get_mut(*slot).and_then(Option::as_mut).into_iter().for_each(&mut visit);
        }
    }

    fn add(&mut self, Lookup { broker, access, reader, .. }: &Lookup<'_>, asked: Vec<FetchTopic>) {
        for topic in asked {
            let found = reader.topic(broker, access, TopicKey::of(&topic.topic, topic.topic_id));
            let hosted = found.as_ref().map(|topic| broker.replicas.of(topic));
            for asked in topic.partitions {
                let replica = match &hosted {
                    Ok(hosted) => hosted.if_open(asked.partition).map(Option::<&_>::cloned),
                    Err(code) => Err(**code),
                };
                self.insert(CachedPartition::new(&topic.topic, topic.topic_id, &asked, replica));
            }
        }
    }

    /// Adds a partition or replaces it, and makes it active.
    fn insert(&mut self, mut wanted: CachedPartition) {
        let slot = *self.slot_of.entry(wanted.place()).or_insert_with(|| {
            self.free_slots.pop().unwrap_or_else(|| {
                self.slots.push(None);
                self.slots.len() - 1
            })
        });
        let Some(known) = self.slots.get_mut(slot) else { return };
        if known.as_ref().is_none_or(|known| known.watch.is_some()) {
            self.active.push(slot);
        }
        wanted.told = known.as_ref().map_or(wanted.told, |known| known.told);
        *known = Some(wanted);
    }

    fn forget(&mut self, forgotten: &[ForgottenTopic]) {
        if forgotten.is_empty() {
            return;
        }
        for topic in forgotten {
            for number in &topic.partitions {
                let place = (topic.topic_id, topic.topic.clone(), *number);
                let Some(slot) = self.slot_of.remove(&place) else { continue };
                self.slots.get_mut(slot).map(Option::take);
                self.free_slots.push(slot);
            }
        }
        self.active.retain(|slot| self.slots.get(*slot).is_some_and(Option::is_some));
    }

    /// Makes the partitions active whose logs have changed. True if there are any.
    pub(super) fn take_changes(&mut self) -> bool {
        let before = self.active.len();
        for slot in self.changes.take().into_iter().filter_map(|token| token.try_into().ok()) {
            self.activate(slot);
        }
        self.active.len() > before
    }

    fn activate(&mut self, slot: usize) {
        let wanted = self.slots.get_mut(slot).and_then(Option::as_mut);
        if wanted.and_then(|wanted| wanted.watch.take()).is_some() {
            self.active.push(slot);
        }
    }

    /// Whether the partitions have to be looked up again: a topic of the same name may be another topic now, or be forbidden.
    fn is_outdated(&mut self, lookup: &Lookup<'_>) -> bool {
        let version = lookup.broker.version();
        let holds = self.looked_up.as_ref().is_some_and(|(known, access, isolation)| {
            (*known, *isolation) == (version, lookup.isolation) && access.is_same_as(lookup.access)
        });
        if !holds
            && let Some((_, _, isolation)) =
                self.looked_up.replace((version, lookup.access.clone(), lookup.isolation))
            && isolation != lookup.isolation
        {
            (0..self.slots.len()).for_each(|slot| self.activate(slot));
        }
        !holds
    }

    /// Prepares a further request: finds the partitions that it has to read, and checks them against their replicas.
    pub(super) fn refresh(&mut self, lookup: &Lookup<'_>) {
        self.take_changes();
        let is_outdated = self.is_outdated(lookup);
        let due = match lookup.broker.replicas.idle_check_interval() {
            _ if is_outdated => 0..self.slots.len(),
            Some(interval) => self.sweep.due(self.slots.len(), interval, runtime::now()),
            None => 0..0,
        };
        for slot in due {
            let wanted = self.slots.get_mut(slot).and_then(Option::as_mut);
            let Some(wanted) = wanted.filter(|wanted| wanted.watch.is_some()) else { continue };
            if !is_outdated || !wanted.look_up(lookup) {
                wanted.source = lookup.reader.arrive(lookup.broker, wanted);
                if wanted.source.is_ok_and(|source| source.may_idle) {
                    continue;
                }
            }
            self.activate(slot);
        }
        self.for_each_active(|wanted| {
            if is_outdated || !matches!(wanted.replica, Ok(Some(_))) {
                wanted.look_up(lookup);
            }
        });
        self.arrive(lookup);
    }

    fn arrive(&mut self, lookup: &Lookup<'_>) {
        self.for_each_active(|wanted| wanted.source = lookup.reader.arrive(lookup.broker, wanted));
    }

    /// Ends a request. The first `served` active partitions go behind the others, so that each gets its turn when a response is full.
    pub(super) fn on_response(&mut self, served: usize, isolation: Isolation) {
        if self.id == 0 {
            return;
        }
        self.active.rotate_left(served);
        self.active.retain(|slot| {
            let Some(wanted) = self.slots.get_mut(*slot).and_then(Option::as_mut) else {
                return false;
            };
            if wanted.quiet_responses >= QUIET_RESPONSES
                && let Ok((source, replica)) = wanted.served()
                && source.may_idle
                && wanted.has_all(&replica.log, isolation)
            {
                let watch = self.changes.watch(&replica.log, isolation, *slot as u64);
                // The watch misses what came just before it.
                wanted.watch = watch.filter(|_| wanted.has_all(&replica.log, isolation));
            }
            wanted.watch.is_none()
        });
    }
}

impl CachedPartition {
    /// Finds its replica. True if that is another one than before.
    fn look_up(&mut self, Lookup { broker, access, reader, .. }: &Lookup<'_>) -> bool {
        let topic = reader.topic(broker, access, TopicKey::of(&self.topic, self.topic_id));
        let now =
            topic.and_then(|topic| Ok(broker.replicas.of(&topic).if_open(self.number)?.cloned()));
        let before = std::mem::replace(&mut self.replica, now);
        !matches!((&before, &self.replica), (Ok(Some(a)), Ok(Some(b))) if Arc::ptr_eq(a, b))
    }

    /// Whether the client has all the records that it may read, and knows the high watermark and the log start offset.
    fn has_all(&self, log: &Partition, isolation: Isolation) -> bool {
        let limit = match isolation {
            Isolation::LogEnd => log.log_end_offset(),
            Isolation::HighWatermark => log.high_watermark(),
            Isolation::ReadCommitted => log.last_stable_offset(),
        };
        (limit..=log.log_end_offset()).contains(&self.from)
            && self.told == (log.high_watermark().0, log.log_start_offset().0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_gives_each_slot_one_turn_in_an_interval_however_often_requests_come() {
        let (interval, start) = (Duration::from_secs(4), runtime::now());
        for (step_ms, most) in [(1, 1), (500, 125), (4000, 1000)] {
            let (mut sweep, mut turns) = (Sweep::default(), [0; 1000]);
            for ms in (0..=12_000).step_by(step_ms) {
                let due = sweep.due(turns.len(), interval, start + Duration::from_millis(ms));
                assert!(due.len() <= most);
                turns[due].iter_mut().for_each(|turns| *turns += 1);
            }
            assert_eq!(turns, [3; 1000]);
        }
    }
}
