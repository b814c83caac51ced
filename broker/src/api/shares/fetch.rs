//! ShareFetch: stores the acknowledgements that come with it, and then locks further records for the worker (Kafka: `DelayedShareFetch`). One that finds too
//! few waits for them, and locks none meanwhile.
//!
//! An error of a partition ends the wait only if it is news to the worker. Otherwise a worker that keeps the partition would ask without a pause.

#![forbid(unsafe_code)]

use super::acknowledge::{FIRST, LAST, ShareConsumer, TopicIdPartition, acknowledgements_of};
use super::invalid;
use super::leaders::Leaders;
use crate::api::{Client, Request, charge};
use crate::broker::Broker;
use crate::error::refused;
use crate::net::Responder;
use crate::runtime;
use crate::security::Direction;
use crate::shares::{AcquireLimits, Acquired, Availability, SharePartition, Waiter};
use crate::sync::Mutex;
use loglane::{Lease, Offset, Partition, Uuid};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::share_fetch_response::{
    AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchableTopicResponse,
};
use loglane_protocol::messages::{ApiKey, ShareFetchRequest, ShareFetchResponse};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A fetch that waits looks this often whether its client is still there.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A session ends if it names more partitions that do not exist.
const UNKNOWN_MAX: usize = 1_000;
/// Kafka's number of the mode in which a worker gets no more records than it has asked for.
const RECORD_LIMIT: i8 = 1;

struct Fetch {
    consumer: ShareConsumer,
    client: Arc<Client>,
    client_id: StrBytes,
    answer: Responder,
    limits: AcquireLimits,
    bytes_min: u64,
    until: Instant,
    queues: Vec<(TopicIdPartition, Arc<SharePartition>)>,
    found: BTreeMap<Uuid, BTreeMap<i32, PartitionResult>>,
}

/// The logs of the queues that have too few records, each with its first available offset.
type ShortLogs = BTreeMap<TopicIdPartition, (Partition, Offset)>;

/// What the response tells of a partition.
#[derive(Default)]
struct PartitionResult {
    code: i16,
    acknowledge_code: i16,
    lease: Option<Lease>,
    locked: Vec<AcquiredRecords>,
}

pub(in crate::api) fn handle(broker: &Arc<Broker>, from: Request<ShareFetchRequest>) {
    let Request { body: request, access, client_id, client, answer, .. } = from;
    let (epoch, mut acknowledgements) =
        (request.share_session_epoch, acknowledgements_of!(request.topics));
    let named: Vec<TopicIdPartition> = acknowledgements.iter().map(|(place, _)| *place).collect();
    acknowledgements.retain(|(_, acknowledgements)| !acknowledgements.is_empty());
    let consumer = match epoch {
        FIRST if !acknowledgements.is_empty() => {
            Err(invalid("the first request of a session cannot acknowledge records"))
        }
        _ => ShareConsumer::find(
            broker,
            (&client, access),
            request.group_id,
            request.member_id,
            epoch,
        ),
    };
    let consumer = match consumer {
        Ok(consumer) => consumer,
        Err(refusal) => {
            // A worker asks for a session again at once, so this answer takes as long as an empty one.
            let wait_ms = u64::try_from(request.max_wait_ms).unwrap_or(0);
            let delay = Duration::from_millis(wait_ms).min(POLL_INTERVAL);
            let is_full = refusal.code == Code::ShareSessionLimitReached;
            let send = move || answer.send(&refused!(ShareFetchResponse::default(), refusal));
            if is_full {
                broker.timers.run_in(delay, send)
            } else {
                send()
            }
            return;
        }
    };
    let forgotten = request
        .forgotten_topics_data
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|number| (topic.topic_id, *number)));
    let wanted = consumer.session.want(named.iter().copied(), forgotten);
    let takes_records = epoch != LAST && !request.is_renew_ack && request.max_records > 0;
    let wait = Duration::from_millis(
        u64::try_from(request.max_wait_ms).ok().filter(|_| takes_records).unwrap_or(0),
    );
    let (records, bytes) =
        (request.max_records.into(), u64::try_from(request.max_bytes).unwrap_or(0).max(1));
    let mut fetch = Fetch {
        consumer: consumer.clone(),
        client,
        client_id,
        answer,
        limits: AcquireLimits {
            records,
            bytes,
            range_records: if request.batch_size > 0 {
                request.batch_size.into()
            } else {
                i64::MAX
            },
            is_strict: request.share_acquire_mode == RECORD_LIMIT,
            may_wait: false,
        },
        bytes_min: u64::try_from(request.min_bytes).unwrap_or(0).min(bytes),
        until: runtime::now() + wait,
        queues: Vec::new(),
        found: BTreeMap::new(),
    };
    for place in named {
        fetch.of(place);
    }
    fetch.find_queues(&wanted);
    if !takes_records {
        fetch.queues.clear();
    }
    consumer.acknowledge(acknowledgements, epoch, move |codes| {
        codes.into_iter().for_each(|(place, code)| fetch.of(place).acknowledge_code = code);
        fetch.poll_soon();
    });
}

impl Fetch {
    fn of(&mut self, (topic, number): TopicIdPartition) -> &mut PartitionResult {
        self.found.entry(topic).or_default().entry(number).or_default()
    }

    fn all(&self) -> impl Iterator<Item = &PartitionResult> {
        self.found.values().flat_map(BTreeMap::values)
    }

    fn find_queues(&mut self, wanted: &[TopicIdPartition]) {
        let mut has_news = false;
        for place in wanted {
            match self.consumer.queue(*place) {
                Ok(queue) => self.queues.push((*place, queue)),
                Err(code) => {
                    has_news |= !self.consumer.session.was_reported(*place, code);
                    self.of(*place).code = code.code();
                }
            }
        }
        // As in Kafka, a partition that is missing or forbidden does not end the wait for the others.
        if has_news && self.queues.is_empty() {
            self.until = runtime::now();
        }
        if wanted.len() - self.queues.len() > UNKNOWN_MAX {
            self.consumer.session.close();
        }
    }

    /// Notes that a queue has failed. The next request loads it anew, so this one does not wait long.
    fn lose_queue(&mut self, place: TopicIdPartition, code: Code) {
        let is_news = !self.consumer.session.was_reported(place, code);
        let left = if is_news { Duration::ZERO } else { POLL_INTERVAL };
        self.until = self.until.min(runtime::now() + left);
        self.of(place).code = code.code();
        for (_, queue) in self.queues.extract_if(.., |(other, _)| *other == place) {
            queue.poll();
        }
    }

    fn time_left(&self) -> Duration {
        self.until.saturating_duration_since(runtime::now())
    }

    /// Goes on on the event loop of the client.
    fn poll_soon(mut self) {
        self.limits.may_wait = false;
        Arc::clone(self.answer.outbox()).run(move || self.poll());
    }

    fn poll(mut self) {
        let is_over = self.client.is_gone() || !self.consumer.session.is_open();
        if self.bytes_min > 1
            && !is_over
            && !self.limits.may_wait
            && let Some(few) = self.too_few()
            && !self.time_left().is_zero()
        {
            return self.wait(few);
        }
        let (mut limits, mut is_on_disk) = (self.limits, false);
        for (place, queue) in self.queues.clone() {
            if is_over || limits.records <= 0 || limits.bytes == 0 {
                break;
            }
            match queue.acquire(&self.consumer.session.member_id, limits) {
                Ok(Acquired::Records(lease, locked)) => {
                    limits.records -= locked
                        .iter()
                        .map(|one| one.last_offset - one.first_offset + 1)
                        .sum::<i64>();
                    limits.bytes = limits.bytes.saturating_sub(lease.bytes());
                    let found = self.of(place);
                    (found.lease, found.locked) = (Some(lease), locked);
                }
                Ok(Acquired::Nothing) => {}
                Ok(Acquired::OnDisk) => {
                    is_on_disk = true;
                    break;
                }
                Err(code) => self.lose_queue(place, code),
            }
        }
        if is_on_disk && limits.records == self.limits.records {
            self.limits.may_wait = true;
            return Arc::clone(&self.consumer.broker).disk.run(move || self.poll());
        }
        match is_over || self.time_left().is_zero() || self.all().any(|found| found.lease.is_some())
        {
            true => self.send(),
            false => self.wait(ShortLogs::new()),
        }
    }

    /// Returns the queues that have records, unless these reach the least number of bytes together.
    fn too_few(&mut self) -> Option<ShortLogs> {
        let (mut few, mut total) = (ShortLogs::new(), 0);
        for (place, queue) in self.queues.clone() {
            match queue.availability(self.bytes_min) {
                Ok(Availability::Nothing) => {}
                Ok(Availability::Few(from, bytes)) => {
                    total += bytes;
                    few.insert(place, from);
                }
                Ok(Availability::Enough) => return None,
                Err(code) => self.lose_queue(place, code),
            }
        }
        (total < self.bytes_min).then_some(few)
    }

    /// Waits for records. A queue would wake the request at once if it has a few, so the engine watches the logs of such queues.
    fn wait(self, few: ShortLogs) {
        let (queues, broker) = (self.queues.clone(), Arc::clone(&self.consumer.broker));
        let (time, bytes_min) = (self.time_left().min(POLL_INTERVAL), self.bytes_min);
        let session = Arc::clone(&self.consumer.session);
        let waiter: Arc<dyn Waiter> = Arc::new(Mutex::new(Some(self)));
        for (place, queue) in &queues {
            match few.contains_key(place) {
                true => queue.poll(),
                false => queue.wait(Arc::downgrade(&waiter)),
            }
        }
        if !few.is_empty() {
            let isolation = broker.group_settings.queue(&broker.options, &session.group).isolation;
            let (logs, waiter) = (Vec::from_iter(few.into_values()), Arc::clone(&waiter));
            // After an error the timer wakes the request, which then finds the error itself.
            if let Ok(woken) = broker.engine.long_poll(&logs, bytes_min, time, isolation) {
                woken.on_ready(move |_| {
                    waiter.wake();
                });
            }
        }
        broker.timers.run_in(time, move || {
            waiter.wake();
        });
    }

    fn send(self) {
        self.queues.iter().for_each(|(_, queue)| queue.poll());
        self.consumer.session.set_reported(self.found.iter().flat_map(|(topic, partitions)| {
            partitions.iter().map(|(number, found)| ((*topic, *number), found.code))
        }));
        let bytes = self.all().flat_map(|found| &found.lease).map(Lease::bytes).sum();
        let throttle_ms = charge(
            &self.consumer.broker,
            &self.client,
            &self.client_id,
            Direction::Consume,
            bytes,
            &self.answer,
        );
        self.answer.outbox().traffic.errors(
            ApiKey::ShareFetch as i16,
            self.all().flat_map(|found| [found.code, found.acknowledge_code]),
        );
        let image = self.consumer.broker.image();
        let (mut leaders, mut leases) = (Leaders::new(&image), Vec::new());
        let topics = self.found.into_iter().map(|(topic_id, partitions)| {
            let partitions = partitions.into_iter().map(|(number, found)| {
                leases.push(found.lease);
                let codes = [found.code, found.acknowledge_code];
                let (leader_id, leader_epoch) = leaders.of((topic_id, number), &codes);
                PartitionData::default()
                    .with_partition_index(number)
                    .with_error_code(found.code)
                    .with_acknowledge_error_code(found.acknowledge_code)
                    .with_current_leader(LeaderIdAndEpoch { leader_id, leader_epoch })
                    .with_acquired_records(found.locked)
            });
            ShareFetchableTopicResponse { topic_id, partitions: partitions.collect() }
        });
        let response = ShareFetchResponse::default()
            .with_throttle_time_ms(throttle_ms)
            .with_acquisition_lock_timeout_ms(self.consumer.lock_ms())
            .with_responses(topics.collect());
        let nodes = leaders.endpoints(&self.client.endpoint.name);
        let nodes =
            nodes.map(|(node_id, host, port, rack)| NodeEndpoint { node_id, host, port, rack });
        self.answer.send_fetched(&response.with_node_endpoints(nodes.collect()), leases);
    }
}

impl Waiter for Mutex<Option<Fetch>> {
    fn wake(&self) -> bool {
        let fetch = self.lock().take();
        fetch.map(Fetch::poll_soon).is_some()
    }
}
