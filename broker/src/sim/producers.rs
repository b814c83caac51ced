//! Idempotent and transactional producers with `acks=all`. Each acknowledgement has to name the offset at which the history has the record.

#![forbid(unsafe_code)]

use super::clients::{
    Client, OF_TRANSACTION, Phase, REQUEST_TIMEOUT_MS, Route, TRANSACTIONAL, UNCLEAN, any_broker,
    backoff, think,
};
use super::{text, world};
use loglane::format::{BatchBuilder, Codec};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use loglane_protocol::messages::{EndTxnRequest, InitProducerIdRequest, ProduceRequest};

const TRANSACTIONAL_ID: &str = "transactions";
/// After these errors Kafka's clients send the same request again.
const RETRIABLE: [Code; 12] = [
    Code::ConcurrentTransactions,
    Code::CoordinatorLoadInProgress,
    Code::CoordinatorNotAvailable,
    Code::KafkaStorageError,
    Code::LeaderNotAvailable,
    Code::NetworkException,
    Code::NotCoordinator,
    Code::NotEnoughReplicas,
    Code::NotEnoughReplicasAfterAppend,
    Code::NotLeaderOrFollower,
    Code::RequestTimedOut,
    Code::UnknownTopicOrPartition,
];

/// What a transactional producer knows of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    /// It has not asked for a commit.
    Aborted,
    Unknown,
    Committed,
}

pub(super) struct Transaction {
    pub(super) outcome: Outcome,
    /// Its acknowledged records.
    pub(super) values: Vec<String>,
}

/// Why a request has failed.
enum Failure {
    Retry,
    Fatal(Code),
}

fn checked(code: Option<i16>) -> Result<(), Failure> {
    match Code::try_from_code(code.ok_or(Failure::Retry)?) {
        None => Ok(()),
        Some(code) if RETRIABLE.contains(&code) => Err(Failure::Retry),
        Some(code) => Err(Failure::Fatal(code)),
    }
}

/// Repeats a request while that may help, but only so often.
fn retrying<T>(tries: u32, mut call: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    let last = (0..tries).map(|_| call()).find(|result| !matches!(result, Err(Failure::Retry)));
    last.unwrap_or(Err(Failure::Retry))
}

#[derive(Default)]
struct Producer {
    client: Client,
    is_transactional: bool,
    id: (i64, i16),
    coordinator: Option<usize>,
    /// The leader and the next sequence number of each partition.
    partitions: [(Option<Route>, i32); 2],
}

impl Producer {
    fn init(&mut self) -> Result<(), Failure> {
        let id = self.is_transactional.then(|| text(TRANSACTIONAL_ID).into());
        let request = InitProducerIdRequest::default()
            .with_transactional_id(id)
            .with_transaction_timeout_ms(8_000);
        let node = match self.is_transactional {
            true => {
                self.client.coordinator(&mut self.coordinator, OF_TRANSACTION, TRANSACTIONAL_ID)
            }
            false => Some(any_broker()),
        };
        let response = node.and_then(|node| self.client.call(node, &request, 5));
        checked(response.as_ref().map(|it| it.error_code)).inspect_err(|_| {
            self.coordinator = None;
            backoff();
        })?;
        response.inspect(|it| self.set_id(it.producer_id.0, it.producer_epoch));
        Ok(())
    }

    fn set_id(&mut self, id: i64, epoch: i16) {
        self.id = (id, epoch);
        self.partitions.iter_mut().for_each(|(_, sequence)| *sequence = 0);
    }

    fn send(&mut self, topic: &str, index: i32, values: &[String]) -> Result<(), Failure> {
        let (route, sequence) = &mut self.partitions[index as usize];
        let leader = self.client.leader(route, topic, index).ok_or(Failure::Retry)?;
        let mut batch = BatchBuilder::new(Codec::None);
        batch.producer(self.id.0, self.id.1, *sequence).transactional(self.is_transactional);
        for (value, number) in values.iter().zip(*sequence..) {
            let key = format!("k{}", number % 5);
            batch
                .append(world().date_ms(), Some(key.as_bytes()), Some(value.as_bytes()), &[])
                .unwrap();
        }
        let data = PartitionProduceData::default().with_index(index);
        let data = vec![data.with_records(Some(batch.build().unwrap().into()))];
        let request = ProduceRequest::default()
            .with_transactional_id(self.is_transactional.then(|| text(TRANSACTIONAL_ID).into()))
            .with_acks(-1)
            .with_timeout_ms(REQUEST_TIMEOUT_MS)
            .with_topic_data(vec![
                TopicProduceData::default().with_name(text(topic).into()).with_partition_data(data),
            ]);
        let epoch = world().epoch_if_led_by(leader.node, topic, index);
        let response = self.client.call(leader.node, &request, 12);
        let response = response.map(|mut it| it.responses.remove(0).partition_responses.remove(0));
        // A deposed leader lacks the batches that its successor has acknowledged, so it sees a gap in the sequence, as in Kafka.
        let is_deposed =
            epoch.is_none() || epoch != world().epoch_if_led_by(leader.node, topic, index);
        let is_believed =
            |code: &i16| !is_deposed || *code != Code::OutOfOrderSequenceNumber.code();
        checked(response.as_ref().map(|it| it.error_code).filter(is_believed))
            .inspect_err(|_| *route = None)?;
        *sequence += values.len() as i32;
        if topic == UNCLEAN {
            return Ok(());
        }
        let offset = response.map_or(0, |it| it.base_offset);
        let committed: Vec<String> = world().history(topic, index, |history| {
            let records = history.records.iter().skip(offset as usize).take(values.len());
            records.filter_map(|record| record.value.clone()).collect()
        });
        if committed != values {
            let node = leader.node;
            world().violate(format!("broker {node} has acknowledged {values:?} at offset {offset} of {topic}-{index}, where {committed:?} is committed"));
        }
        world().seen.borrow_mut().acknowledged += values.len() as u64;
        Ok(())
    }

    fn end(&mut self, commits: bool) -> Result<(), Failure> {
        let request = EndTxnRequest::default()
            .with_transactional_id(text(TRANSACTIONAL_ID).into())
            .with_producer_id(self.id.0.into())
            .with_producer_epoch(self.id.1)
            .with_committed(commits);
        let node = self.client.coordinator(&mut self.coordinator, OF_TRANSACTION, TRANSACTIONAL_ID);
        let response = node.and_then(|node| self.client.call(node, &request, 5));
        checked(response.as_ref().map(|it| it.error_code))
            .inspect_err(|_| self.coordinator = None)?;
        response.inspect(|it| self.set_id(it.producer_id.0, it.producer_epoch));
        Ok(())
    }

    /// Returns whether it has committed.
    fn transact(&mut self) -> Result<bool, Failure> {
        let world = world();
        let number = world.transactions.borrow().len();
        world
            .transactions
            .borrow_mut()
            .push(Transaction { outcome: Outcome::Aborted, values: Vec::new() });
        for batch in 0..=world.below(3) {
            let (index, values) = (world.index(2) as i32, [format!("{number} {batch}")]);
            retrying(20, || self.send(TRANSACTIONAL, index, &values))?;
            world.transactions.borrow_mut()[number].values.extend(values);
            think();
        }
        if world.one_in(12) {
            // The producer crashes, and the next one fences it.
            return Err(Failure::Retry);
        }
        let commits = !world.one_in(4);
        let set = |outcome| world.transactions.borrow_mut()[number].outcome = outcome;
        set(if commits { Outcome::Unknown } else { Outcome::Aborted });
        retrying(20, || self.end(commits))?;
        set(if commits { Outcome::Committed } else { Outcome::Aborted });
        Ok(commits)
    }
}

/// Sends each batch until it is acknowledged.
pub(super) fn produce(topic: &str) {
    let (world, mut producer) = (world(), Producer::default());
    let _ = retrying(u32::MAX, || producer.init());
    for batch in 0.. {
        let (is_last, now) = (world.phase.get() > Phase::Faults, world.now.get().as_millis());
        let values: Vec<String> =
            (0..=world.below(3)).map(|at| format!("{now} {batch} {at}")).collect();
        if let Err(Failure::Fatal(code)) = retrying(u32::MAX, || producer.send(topic, 0, &values)) {
            // A replica knows no producer whose records have all expired, and Kafka's clients then begin again too.
            if topic != super::clients::EXPIRING || code != Code::OutOfOrderSequenceNumber {
                return world.violate(format!("the producer of {topic} ends with {code:?}"));
            }
            let _ = retrying(u32::MAX, || producer.init());
        } else if is_last {
            return;
        }
        think();
    }
}

/// Tries to write some records that an unclean election is going to lose.
pub(super) fn produce_some(count: u64) {
    let mut producer = Producer::default();
    let _ = retrying(5, || producer.init()).and_then(|()| {
        (0..count).try_for_each(|at| retrying(5, || producer.send(UNCLEAN, 0, &[at.to_string()])))
    });
}

/// Commits and aborts transactions, and begins anew after an error.
pub(super) fn transact() {
    let (world, mut producer) =
        (world(), Producer { is_transactional: true, ..Producer::default() });
    producer.client.aborts = world.one_in(2);
    loop {
        if let Err(Failure::Fatal(code)) = retrying(u32::MAX, || producer.init()) {
            return world.violate(format!("InitProducerId ends with {code:?}"));
        }
        loop {
            let is_last = world.phase.get() > Phase::Faults;
            match producer.transact() {
                Ok(true) if is_last => return,
                Ok(_) => think(),
                Err(Failure::Retry) => break,
                // The transaction has timed out, or an InitProducerId that was given up has arrived after all.
                Err(Failure::Fatal(
                    Code::ProducerFenced
                    | Code::InvalidProducerEpoch
                    | Code::InvalidTxnState
                    | Code::TransactionAbortable,
                )) => break,
                Err(Failure::Fatal(code)) => {
                    return world.violate(format!("a transaction ends with {code:?}"));
                }
            }
        }
    }
}
