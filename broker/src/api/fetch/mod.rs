//! Fetch: records as they are stored, by sendfile. One that finds too little waits for more (Kafka: `DelayedFetch`).

#![forbid(unsafe_code)]

mod closed;
mod session;
mod source;

use super::{Client, Request, charge};
use crate::broker::Broker;
use crate::cluster::Replica;
use crate::error::code_of;
use crate::net::Responder;
use crate::runtime;
use crate::security::{Direction, Operation};
use loglane::{FetchOptions, Isolation, Lease, Offset, Partition, Pending, Uuid, Watch, Woken};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::fetch_request::FetchPartition;
use loglane_protocol::messages::fetch_response::{
    AbortedTransaction, FetchableTopicResponse, PartitionData,
};
use loglane_protocol::messages::{ApiKey, FetchRequest, FetchResponse, TopicName};
pub(crate) use session::Sessions;
use session::{Lookup, Session};
use source::{Reader, Source};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Most bytes of a response (`fetch.max.bytes` of a broker).
const BYTES_MAX: u64 = 55 << 20;

/// A fetch that may have to wait.
struct Fetch {
    broker: Arc<Broker>,
    client: Arc<Client>,
    answer: Responder,
    client_id: StrBytes,
    isolation: Isolation,
    bytes_max: u64,
    session: Session,
    reader: Reader,
    /// It runs on a thread that may wait for the disk.
    may_wait: bool,
}

/// What is asked of one partition.
struct CachedPartition {
    topic: TopicName,
    topic_id: Uuid,
    number: i32,
    /// `None` while its log is not open.
    replica: Result<Option<Arc<Replica>>, Code>,
    from: Offset,
    /// The leader epoch that the client knows, and that of the last record that it has. Each may be −1.
    leader_epoch: i32,
    last_fetched_epoch: i32,
    /// Where the log of a follower begins.
    log_start: i64,
    bytes_max: u64,
    /// High watermark and log start offset that the client knows.
    told: (i64, i64),
    source: Result<Source, Code>,
    /// How many responses in a row had nothing to tell of it.
    quiet_responses: u8,
    /// It is idle, and no request reads it.
    watch: Option<Watch>,
}

/// What one partition gives.
struct PartitionResult {
    data: PartitionData,
    lease: Option<Lease>,
}

pub(super) fn handle(broker: &Arc<Broker>, from: Request<FetchRequest>) {
    let Request { body: request, access, client_id, client, answer, .. } = from;
    let (fetch, bytes_min, wait) = Fetch::new(broker, &client, client_id, &request, answer);
    let allowed = match fetch.reader {
        Reader::Follower { .. } => access.cluster(Operation::ClusterAction),
        Reader::Consumer { .. } => Ok(()),
    };
    let lookup =
        Lookup { broker, access: &access, reader: &fetch.reader, isolation: fetch.isolation };
    match allowed.and_then(|()| client.sessions.fetches.take(&lookup, request)) {
        Ok(session) => {
            let closed = closed::of_session(&broker.topics, session.active());
            let fetch = Fetch { session, ..fetch };
            match closed.is_empty() {
                true => fetch.answer_or_wait(bytes_min, wait),
                false => fetch.answer_beside(closed, access, bytes_min, wait),
            }
        }
        Err(code) => fetch.answer.send(&FetchResponse::default().with_error_code(code.code())),
    }
}

impl Fetch {
    /// A fetch that has no partitions yet, with how many bytes it wants at least, and how long it waits for them.
    fn new(
        broker: &Arc<Broker>,
        client: &Arc<Client>,
        client_id: StrBytes,
        request: &FetchRequest,
        answer: Responder,
    ) -> (Fetch, u64, Duration) {
        let reader = Reader::of(broker, request, answer.version());
        let isolation = match request.isolation_level {
            _ if reader.is_follower() => Isolation::LogEnd,
            0 => Isolation::HighWatermark,
            _ => Isolation::ReadCommitted,
        };
        let bytes_max = u64::try_from(request.max_bytes).unwrap_or(1).clamp(1, BYTES_MAX);
        let bytes_min = u64::try_from(request.min_bytes).unwrap_or(0);
        let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
        let quotas = &broker.security.quotas;
        let user = client.login.user();
        let of_quota = user.and_then(|user| quotas.response_bytes_max(user, &client_id));
        let bytes_max = bytes_max.min(of_quota.unwrap_or(u64::MAX)).max(1);
        let (broker, client) = (Arc::clone(broker), Arc::clone(client));
        let (session, may_wait) = (Session::default(), false);
        let fetch = Fetch {
            broker,
            client,
            answer,
            client_id,
            isolation,
            bytes_max,
            session,
            reader,
            may_wait,
        };
        (fetch, bytes_min.min(bytes_max), wait)
    }

    fn answer_or_wait(self, bytes_min: u64, wait: Duration) {
        let Some(found) = self.read_all() else {
            return self.on_disk(move |fetch| fetch.answer_or_wait(bytes_min, wait));
        };
        let bytes: u64 = found.iter().map(PartitionResult::bytes).sum();
        let has_error = found.iter().any(PartitionResult::is_urgent);
        if bytes >= bytes_min || has_error || wait.is_zero() {
            return self.send(found);
        }
        let interests = self.interests();
        // The look says what is wrong.
        let Ok(woken) = self.long_poll(&interests, bytes_min, wait) else {
            return self.answer_now();
        };
        let until = runtime::now() + wait;
        woken.on_ready(move |_| {
            let outbox = Arc::clone(self.answer.outbox());
            outbox.run(move || Fetch { may_wait: false, ..self }.on_woken(bytes_min, until));
        });
    }

    /// Waits for the active partitions. A change of an idle one ends the wait, too.
    fn long_poll(
        &self,
        interests: &[(Partition, Offset)],
        bytes_min: u64,
        wait: Duration,
    ) -> loglane::Result<Pending<Woken>> {
        let (woken, disarm) =
            self.broker.engine.arm_long_poll(interests, bytes_min, wait, self.isolation)?;
        self.session.changes.interrupt(disarm);
        Ok(woken)
    }

    fn on_woken(mut self, bytes_min: u64, until: Instant) {
        match self.session.take_changes() && !self.client.is_gone() {
            true => self.answer_or_wait(bytes_min, until.saturating_duration_since(runtime::now())),
            false => self.answer_now(),
        }
    }

    fn answer_now(self) {
        if self.client.is_gone() {
            return self.answer.without_response();
        }
        match self.read_all() {
            Some(found) => self.send(found),
            None => self.on_disk(Fetch::answer_now),
        }
    }

    /// Goes on with the fetch on a thread that may wait for the disk.
    fn on_disk(mut self, then: impl FnOnce(Fetch) + Send + 'static) {
        self.may_wait = true;
        Arc::clone(&self.broker).disk.run(move || then(self));
    }

    /// The partitions that may get more records, and from where on.
    fn interests(&self) -> Vec<(Partition, Offset)> {
        let interest = |wanted: &CachedPartition| {
            let log =
                wanted.served().ok().filter(|(source, _)| !source.is_throttled)?.1.log.clone();
            // A consumer that is ahead of a new leader's high watermark waits until that moves.
            let from = if self.reader.is_follower() {
                wanted.from
            } else {
                wanted.from.min(log.high_watermark())
            };
            Some((log, from))
        };
        self.session.active().filter_map(interest).collect()
    }

    /// What each active partition has, in their order. `None` if this thread would have to wait for the disk,
    /// and must not.
    fn read_all(&self) -> Option<Vec<PartitionResult>> {
        let (mut left, mut has_some) = (self.bytes_max, false);
        let read = |wanted: &CachedPartition| {
            let found = match wanted.served() {
                Ok((source, replica)) => self.find_at(wanted, source, replica, left, has_some)?,
                Err(code) => wanted.failed(code),
            };
            has_some |= found.bytes() > 0;
            left = left.saturating_sub(found.bytes());
            Some(found)
        };
        self.session.active().map(read).collect()
    }

    /// `left` is how much the response still takes. Its first batch comes whole, however large it is; behind it (`has_some`)
    /// the limits hold, since clients refuse responses that are much larger than they asked for.
    fn find(
        &self,
        wanted: &CachedPartition,
        from: Offset,
        partition: &Partition,
        left: u64,
        has_some: bool,
    ) -> Option<PartitionResult> {
        let limit = wanted.bytes_max.min(left);
        let (max_bytes, isolation) = (limit.max(1), self.isolation);
        let options = FetchOptions { max_bytes, isolation, ..Default::default() };
        let fetched = match self.may_wait {
            // An event loop sends them, and would wait for the disk.
            true => partition.fetch(from, &options).and_then(|lease| {
                lease.read_ahead()?;
                Ok(Some(lease))
            }),
            false => partition.try_fetch(from, &options),
        };
        let lease = match fetched {
            Ok(lease) => lease?,
            Err(error) => return Some(wanted.failed(code_of(&error))),
        };
        let aborted = (self.isolation == Isolation::ReadCommitted).then(|| {
            let aborted = lease.aborted_transactions().iter();
            let aborted = aborted.map(|transaction| {
                AbortedTransaction::default()
                    .with_producer_id(transaction.producer_id.into())
                    .with_first_offset(transaction.first_offset)
            });
            aborted.collect()
        });
        let data = wanted
            .data()
            .with_high_watermark(lease.high_watermark().0)
            .with_last_stable_offset(lease.last_stable_offset().0)
            .with_log_start_offset(lease.log_start_offset().0)
            .with_aborted_transactions(aborted);
        let fits = !has_some || lease.bytes() <= limit;
        Some(PartitionResult { data, lease: fits.then_some(lease) })
    }

    fn send(mut self, found: Vec<PartitionResult>) {
        let goes_on = self.session.goes_on();
        let last = found.iter().rposition(|found| found.bytes() > 0);
        let bytes = found.iter().map(PartitionResult::bytes).sum();
        let (broker, client, id) = (&self.broker, &self.client, &self.client_id);
        let throttle_ms = match self.reader.is_follower() {
            true => 0,
            false => charge(broker, client, id, Direction::Consume, bytes, &self.answer),
        };
        let (mut topics, mut leases) = (Vec::<FetchableTopicResponse>::new(), Vec::new());
        let mut found = found.into_iter();
        self.session.for_each_active(|wanted| {
            let Some(found) = found.next() else { return };
            if found.bytes() > 0
                && let Ok((_, replica)) = wanted.served()
            {
                broker
                    .shard_of(replica)
                    .into_iter()
                    .for_each(|shard| client.affinity.note(shard, bytes));
                if !self.reader.is_follower() {
                    replica.traffic.fetched_bytes.add(found.bytes());
                }
            }
            let now = (found.data.high_watermark, found.data.log_start_offset);
            let is_new = found.bytes() > 0 || found.is_urgent() || now != wanted.told;
            wanted.told = now;
            wanted.quiet_responses =
                if is_new { 0 } else { wanted.quiet_responses.saturating_add(1) };
            if goes_on && !is_new {
                return;
            }
            leases.push(found.lease);
            match topics.last_mut().filter(|last| wanted.is_of(&last.topic, last.topic_id)) {
                Some(last) => last.partitions.push(found.data),
                None => {
                    let (topic, topic_id) = (wanted.topic.clone(), wanted.topic_id);
                    topics.push(FetchableTopicResponse {
                        topic,
                        topic_id,
                        partitions: vec![found.data],
                    });
                }
            }
        });
        let codes = topics.iter().flat_map(|topic| &topic.partitions).map(|data| data.error_code);
        self.answer.outbox().traffic.errors(ApiKey::Fetch as i16, codes);
        let response = FetchResponse::default().with_throttle_time_ms(throttle_ms);
        let response = response.with_session_id(self.session.id).with_responses(topics);
        self.session.on_response(last.map_or(0, |last| last + 1), self.isolation);
        self.client.sessions.fetches.give_back(self.session);
        self.answer.send_fetched(&response, leases);
    }
}

impl PartitionResult {
    /// Whether it has something to tell without records.
    fn is_urgent(&self) -> bool {
        let PartitionData { error_code, diverging_epoch, preferred_read_replica, .. } = &self.data;
        *error_code != 0 || diverging_epoch.epoch != -1 || preferred_read_replica.0 != -1
    }

    fn bytes(&self) -> u64 {
        self.lease.as_ref().map_or(0, Lease::bytes)
    }
}

impl CachedPartition {
    fn new(
        topic: &TopicName,
        topic_id: Uuid,
        asked: &FetchPartition,
        replica: Result<Option<Arc<Replica>>, Code>,
    ) -> CachedPartition {
        CachedPartition {
            topic: topic.clone(),
            topic_id,
            number: asked.partition,
            replica,
            from: Offset(asked.fetch_offset),
            leader_epoch: asked.current_leader_epoch,
            last_fetched_epoch: asked.last_fetched_epoch,
            log_start: asked.log_start_offset,
            bytes_max: u64::try_from(asked.partition_max_bytes).unwrap_or(1).max(1),
            told: (-1, -1),
            source: Err(closed::NOT_OPEN),
            quiet_responses: 0,
            watch: None,
        }
    }

    fn served(&self) -> Result<(&Source, &Replica), Code> {
        let source = self.source.as_ref().map_err(|code| *code)?;
        let replica = self.replica.as_ref().ok().and_then(Option::as_deref);
        Ok((source, replica.ok_or(closed::NOT_OPEN)?))
    }

    fn is_closed(&self) -> bool {
        matches!(self.replica, Ok(None))
    }

    fn is_of(&self, topic: &TopicName, topic_id: Uuid) -> bool {
        self.topic_id == topic_id && self.topic == *topic
    }

    fn place(&self) -> (Uuid, TopicName, i32) {
        (self.topic_id, self.topic.clone(), self.number)
    }

    fn data(&self) -> PartitionData {
        PartitionData::default().with_partition_index(self.number)
    }

    fn failed(&self, code: Code) -> PartitionResult {
        let data = self.data().with_error_code(code.code());
        let data =
            data.with_high_watermark(-1).with_last_stable_offset(-1).with_log_start_offset(-1);
        PartitionResult { data, lease: None }
    }
}
