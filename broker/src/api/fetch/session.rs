//! Fetch sessions: a client says once which partitions it reads, and then only what changes. The response has the
//! partitions with something new (Kafka: `FetchSession`).
//!
//! A session belongs to its connection and ends with it: a client that connects again begins a new one anyway.

#![forbid(unsafe_code)]

use super::CachedPartition;
use super::source::Reader;
use crate::broker::Broker;
use crate::collections::HashMap;
use crate::runtime;
use crate::security::Access;
use crate::sync::Mutex;
use crate::topics::TopicKey;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::fetch_request::{FetchTopic, ForgottenTopic};
use loglane_protocol::messages::{FetchRequest, TopicName};

/// Sessions of one connection; a client has one for each of its consumers.
const SESSIONS_MAX: usize = 16;
/// Epochs that are none of a session that goes on.
const NEW: i32 = 0;
const NONE: i32 = -1;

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
    pub(super) wanted: Vec<CachedPartition>,
    /// Where each partition is in `wanted`.
    places: HashMap<(Uuid, TopicName, i32), usize>,
    /// The first to look at, so that each gets its turn when a response is full.
    pub(super) first: usize,
    /// The version of topics and replicas for which its partitions were last looked up.
    version: u64,
}

/// Who looks partitions up, and where.
pub(super) struct Lookup<'a> {
    pub(super) broker: &'a Broker,
    pub(super) access: &'a Access,
    pub(super) reader: &'a Reader,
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
            let mut session =
                Session { id, version: lookup.broker.version(), ..Session::default() };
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

    fn add(&mut self, Lookup { broker, access, reader }: &Lookup<'_>, asked: Vec<FetchTopic>) {
        for topic in asked {
            let found = reader.topic(broker, access, TopicKey::of(&topic.topic, topic.topic_id));
            let hosted = found.as_ref().map(|topic| broker.replicas.of(topic));
            for asked in topic.partitions {
                let replica = match &hosted {
                    Ok(hosted) => hosted.if_open(asked.partition).map(Option::<&_>::cloned),
                    Err(code) => Err(**code),
                };
                let wanted = CachedPartition::new(&topic.topic, topic.topic_id, &asked, replica);
                let known =
                    self.places.get(&wanted.place()).and_then(|at| self.wanted.get_mut(*at));
                match known {
                    Some(known) => *known = CachedPartition { told: known.told, ..wanted },
                    None => {
                        self.places.insert(wanted.place(), self.wanted.len());
                        self.wanted.push(wanted);
                    }
                }
            }
        }
    }

    fn forget(&mut self, forgotten: &[ForgottenTopic]) {
        if forgotten.is_empty() {
            return;
        }
        for topic in forgotten {
            for number in &topic.partitions {
                self.places.remove(&(topic.topic_id, topic.topic.clone(), *number));
            }
        }
        self.wanted.retain(|wanted| self.places.contains_key(&wanted.place()));
        for (at, wanted) in self.wanted.iter().enumerate() {
            self.places.insert(wanted.place(), at);
        }
    }

    /// Looks again for partitions that were not served, and for all when topics or replicas have changed since: a topic of the same name is
    /// another topic. Where rules hold they may have changed.
    pub(super) fn refresh(&mut self, lookup: &Lookup<'_>) {
        let Lookup { broker, access, reader } = lookup;
        let version = broker.version();
        let is_new = std::mem::replace(&mut self.version, version) != version;
        let may_differ = |wanted: &&mut CachedPartition| {
            is_new || !matches!(wanted.replica, Ok(Some(_))) || access.is_limited()
        };
        for wanted in self.wanted.iter_mut().filter(may_differ) {
            let topic = reader.topic(broker, access, TopicKey::of(&wanted.topic, wanted.topic_id));
            wanted.replica = topic
                .and_then(|topic| Ok(broker.replicas.of(&topic).if_open(wanted.number)?.cloned()));
        }
        self.arrive(lookup);
    }

    fn arrive(&mut self, lookup: &Lookup<'_>) {
        for wanted in &mut self.wanted {
            wanted.source = lookup.reader.arrive(lookup.broker, wanted);
        }
    }
}
