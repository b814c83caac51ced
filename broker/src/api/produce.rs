//! Produce: appends what clients send, and answers when it is on disk. With `acks=all` it answers when the whole ISR has it (Kafka:
//! `ReplicaManager.handleProduceAppend`).

#![forbid(unsafe_code)]

mod refused;
mod transactional;

use super::Request;
use super::charge;
use crate::broker::Broker;
use crate::cluster::Replica;
use crate::error::code_of;
use crate::leader::{Leader, Uncommitted};
use crate::net::Responder;
use crate::planted::{Bug, planted};
use crate::runtime;
use crate::security::Direction;
use crate::security::Operation;
use crate::sync::Mutex;
use crate::topics::{Topic, TopicKey};
use bytes::Bytes;
use loglane::{AppendInfo, ClientBatch, Offset, Partition};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::produce_request::PartitionProduceData;
use loglane_protocol::messages::produce_response::{
    PartitionProduceResponse, TopicProduceResponse,
};
use loglane_protocol::messages::{ProduceRequest, ProduceResponse, TransactionalId};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The client id of those who may write to the topics of coordinators, as with Kafka: its tools mend what coordinators have stored.
const ADMIN_CLIENT: &str = "__admin_client";

/// Producers that want the whole ISR to have their records.
const ACKS_ALL: i16 = -1;

/// A batch for a partition that is led here.
struct Batch {
    /// Its place in the response.
    place: (usize, usize),
    data: PartitionProduceData,
    leader: Leader,
}

/// A request whose appends are under way.
struct PendingProduce {
    /// Appends without a result, and one for the request itself until all are submitted.
    left: AtomicUsize,
    responses: Mutex<Vec<TopicProduceResponse>>,
    answer: Mutex<Option<Responder>>,
    wants_response: bool,
    /// With `acks=all`: the time by which the whole ISR has to have the records.
    until: Option<Instant>,
    /// How long the client's next requests wait.
    throttle_ms: i32,
}

pub(super) fn handle(broker: &Arc<Broker>, from: Request<ProduceRequest>) {
    let Request { body: request, whole, access, client_id, client, answer, .. } = from;
    let throttle_ms =
        charge(broker, &client, &client_id, Direction::Produce, whole.len() as u64, &answer);
    let may_be_internal = client_id.as_str() == ADMIN_CLIENT;
    let acks_are_known = matches!(request.acks, -1..=1);
    let version = answer.version();
    let pending_produce = PendingProduce::new(&request, throttle_ms, answer);
    let id = request.transactional_id.as_ref();
    let id = id.filter(|id| access.transactional_id(Operation::Write, id).is_ok());
    let mut of_transaction = Vec::new();
    for (topic_at, topic) in request.topic_data.into_iter().enumerate() {
        let key = TopicKey::of(&topic.name, topic.topic_id);
        let found = broker.topics.find_allowed(&access, Operation::Write, key);
        let hosted = found.as_ref().map(|topic| (topic, broker.replicas.of(topic)));
        for (at, data) in topic.partition_data.into_iter().enumerate() {
            let place = (topic_at, at);
            let replica = match &hosted {
                _ if !acks_are_known => Err(Code::InvalidRequiredAcks),
                // Else any producer could move what groups have committed.
                Ok((topic, _))
                    if topic.is_internal() && topic.has(data.index) && !may_be_internal =>
                {
                    Err(Code::InvalidTopicException)
                }
                Ok((topic, hosted)) => match hosted.if_ready(data.index).transpose() {
                    Some(replica) => replica.cloned(),
                    None => {
                        append_when_open(
                            broker,
                            &pending_produce,
                            place,
                            topic,
                            data,
                            version,
                            id.cloned(),
                        );
                        continue;
                    }
                },
                Err(code) => Err(**code),
            };
            if let Some(shard) = replica.as_ref().ok().and_then(|replica| broker.shard_of(replica))
            {
                client.affinity.note(shard, whole.len() as u64);
            }
            append_or_defer(broker, &pending_produce, place, data, replica, &mut of_transaction);
        }
    }
    if !of_transaction.is_empty() {
        transactional::append_all(broker, &pending_produce, version, id, of_transaction);
    }
    pending_produce.one_less();
}

/// How a producer numbers its batches.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SequenceMode {
    /// From one transaction to the next.
    Continues,
    /// From 0 in each transaction.
    RestartsPerTransaction,
}

/// Appends to a partition that is not open yet. Others of the request do not wait for it.
fn append_when_open(
    broker: &Arc<Broker>,
    pending_produce: &Arc<PendingProduce>,
    place: (usize, usize),
    topic: &Arc<Topic>,
    data: PartitionProduceData,
    version: i16,
    id: Option<TransactionalId>,
) {
    pending_produce.left.fetch_add(1, Ordering::Relaxed);
    let (on, pending_produce) = (Arc::clone(broker), Arc::clone(pending_produce));
    broker.replicas.with_open(topic, data.index, move |replica| {
        let mut of_transaction = Vec::new();
        append_or_defer(&on, &pending_produce, place, data, replica, &mut of_transaction);
        if !of_transaction.is_empty() {
            transactional::append_all(&on, &pending_produce, version, id.as_ref(), of_transaction);
        }
        pending_produce.one_less();
    });
}

/// Appends a batch if this broker leads its partition. A batch of a transaction is put into `of_transaction` instead.
fn append_or_defer(
    broker: &Broker,
    pending_produce: &Arc<PendingProduce>,
    place: (usize, usize),
    data: PartitionProduceData,
    replica: Result<Arc<Replica>, Code>,
    of_transaction: &mut Vec<Batch>,
) {
    match replica.and_then(|replica| Leader::for_append(replica, pending_produce.until.is_some())) {
        Ok(leader) if transactional::is_transactional(&data) => {
            of_transaction.push(Batch { place, data, leader });
        }
        Ok(leader) => {
            append(broker, pending_produce, Batch { place, data, leader }, SequenceMode::Continues)
        }
        Err(code) => pending_produce.set(place, |response| response.error_code = code.code()),
    }
}

/// Starts an append, and puts its result into the response.
fn append(
    broker: &Broker,
    pending_produce: &Arc<PendingProduce>,
    batch: Batch,
    sequence_mode: SequenceMode,
) {
    let Batch { place, data, leader } = batch;
    let records = data.records.unwrap_or_default();
    let batch = match checked(records.clone()) {
        Ok(batch) => batch,
        Err((code, message)) => {
            pending_produce.set(place, |response| refuse(response, code, message));
            return;
        }
    };
    let started = match sequence_mode {
        SequenceMode::Continues => leader.log().start_append(batch, leader.options()),
        SequenceMode::RestartsPerTransaction => {
            leader.log().start_append_in_transaction(batch, leader.options())
        }
    };
    match started {
        Ok(pending) => {
            leader.replica.traffic.produced_bytes.add(records.len() as u64);
            drop(records);
            pending_produce.left.fetch_add(1, Ordering::Relaxed);
            let pending_produce = Arc::clone(pending_produce);
            pending.on_ready(move |appended| on_disk(pending_produce, place, &leader, appended));
        }
        Err(error) if refused::is_about_records(&error) => {
            pending_produce.left.fetch_add(1, Ordering::Relaxed);
            let pending_produce = Arc::clone(pending_produce);
            broker.jobs.run(move || {
                let refused = refused::records(&records, &error);
                pending_produce.set(place, |response| {
                    refuse(response, code_of(&error), error.to_string());
                    response.record_errors = refused;
                });
                pending_produce.one_less();
            });
        }
        Err(error) => {
            pending_produce
                .set(place, |response| refuse(response, code_of(&error), error.to_string()));
        }
    }
}

fn refuse(response: &mut PartitionProduceResponse, code: Code, message: String) {
    response.error_code = code.code();
    response.error_message = Some(StrBytes::from_string(message));
}

fn checked(records: Bytes) -> Result<ClientBatch, (Code, String)> {
    ClientBatch::new(records).map_err(|fault| (Code::InvalidRecord, fault.to_string()))
}

fn on_disk(
    pending_produce: Arc<PendingProduce>,
    place: (usize, usize),
    leader: &Leader,
    appended: loglane::Result<AppendInfo>,
) {
    let info = match appended {
        Ok(info) => info,
        Err(error) => {
            let (message, code) = (error.to_string(), Uncommitted::Log(error).code());
            pending_produce.set(place, |response| refuse(response, code, message));
            return pending_produce.one_less();
        }
    };
    let count = info.last_offset.0 + 1 - info.base_offset.0;
    leader.replica.traffic.produced_records.add(count.try_into().unwrap_or_default());
    let (log, until) = (leader.log().clone(), pending_produce.until);
    leader.commit_until(Offset(info.last_offset.0 + 1), until, move |committed| {
        pending_produce.set(place, |response| match committed {
            Ok(()) => acknowledge(response, &log, info),
            Err(code) => response.error_code = code.code(),
        });
        pending_produce.one_less();
    });
}

fn acknowledge(response: &mut PartitionProduceResponse, partition: &Partition, info: AppendInfo) {
    response.base_offset = info.base_offset.0;
    response.log_start_offset = partition.log_start_offset().0;
    // The records keep their own time if the topic does not have the broker's.
    let append_time = partition.log_append_time(info.base_offset);
    response.log_append_time_ms = append_time.ok().flatten().unwrap_or(-1);
}

fn response_of(index: i32) -> PartitionProduceResponse {
    PartitionProduceResponse::default()
        .with_index(index)
        .with_base_offset(-1)
        .with_log_append_time_ms(-1)
        .with_log_start_offset(-1)
}

impl PendingProduce {
    /// With a response for each partition, and nothing submitted yet.
    fn new(request: &ProduceRequest, throttle_ms: i32, answer: Responder) -> Arc<PendingProduce> {
        let by_id = answer.version() >= 13;
        let mut responses = Vec::with_capacity(request.topic_data.len());
        for topic in &request.topic_data {
            let response = TopicProduceResponse::default();
            let partitions = topic.partition_data.iter();
            let partitions = partitions.map(|data| response_of(data.index)).collect();
            let response = response.with_partition_responses(partitions);
            responses.push(match by_id {
                true => response.with_topic_id(topic.topic_id),
                false => response.with_name(topic.name.clone()),
            });
        }
        let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        Arc::new(PendingProduce {
            left: AtomicUsize::new(1),
            responses: Mutex::new(responses),
            answer: Mutex::new(Some(answer)),
            wants_response: request.acks != 0,
            until: (request.acks == ACKS_ALL && !planted(Bug::AcksAllAsOne))
                .then(|| runtime::now() + timeout),
            throttle_ms,
        })
    }

    fn set(&self, (topic, at): (usize, usize), set: impl FnOnce(&mut PartitionProduceResponse)) {
        let mut responses = self.responses.lock();
        let topic = responses.get_mut(topic);
        if let Some(response) = topic.and_then(|topic| topic.partition_responses.get_mut(at)) {
            set(response);
        }
    }

    /// One append is done, or all are submitted. The last one answers.
    fn one_less(&self) {
        if self.left.fetch_sub(1, Ordering::AcqRel) > 1 {
            return;
        }
        let answer = self.answer.lock().take();
        let Some(answer) = answer else { return };
        let mut responses = self.responses.lock();
        let responses = std::mem::take(&mut *responses);
        if self.wants_response {
            let response = ProduceResponse::default().with_throttle_time_ms(self.throttle_ms);
            answer.send(&response.with_responses(responses));
            return;
        }
        let mut partitions = responses.iter().flat_map(|topic| &topic.partition_responses);
        // Who asks for no response learns of an error when the connection ends, as with Kafka.
        if partitions.all(|response| response.error_code == 0) {
            answer.without_response();
        }
    }
}
