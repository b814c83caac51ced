//! AddPartitionsToTxn: asks the coordinators of transactions whether producers may write to partitions that this broker leads
//! (Kafka: `AddPartitionsToTxnManager`).

#![forbid(unsafe_code)]

use super::sender::{BrokerClient, Lane, QueuedRequest};
use crate::collections::HashMap;
use crate::runtime;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use loglane_protocol::messages::add_partitions_to_txn_response::AddPartitionsToTxnResult;
use loglane_protocol::messages::{
    AddPartitionsToTxnRequest, ProducerId, TopicName, TransactionalId,
};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// While the transaction before is being ended, the coordinator is asked again for this long, as with Kafka.
const AGAIN_MAX: Duration = Duration::from_millis(100);

/// Gets the answer for each partition, in the order of the question.
pub(super) type Callback = Box<dyn FnOnce(Vec<Result<(), Code>>) + Send>;

/// A producer that wants to write records of its transaction.
pub(crate) struct VerifyRequest {
    pub(crate) id: TransactionalId,
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    /// The partitions become part of the transaction. Otherwise the producer has seen to that, and they are only looked up.
    pub(crate) adds: bool,
    pub(crate) partitions: Vec<(TopicName, i32)>,
    pub(crate) then: Callback,
    /// When the producer's request came.
    pub(crate) since: Instant,
}

impl QueuedRequest for VerifyRequest {
    const LANE: Lane = Lane::Coordinator;
    type Key = TransactionalId;

    fn key(&self) -> TransactionalId {
        self.id.clone()
    }

    fn send_batch(
        to: &mut BrokerClient,
        mut asked: BTreeMap<TransactionalId, VerifyRequest>,
    ) -> Vec<VerifyRequest> {
        let transactions = asked.values().map(transaction).collect();
        let request = AddPartitionsToTxnRequest::default().with_transactions(transactions);
        let response = to.call(&request).unwrap_or_default();
        if response.error_code != 0 {
            let (broker, code) = (to.broker().0, response.error_code);
            tracing::error!(broker, code, "the coordinator of transactions refuses this broker");
        }
        let mut again = Vec::new();
        for result in response.results_by_transaction {
            let Some(question) = asked.remove(&result.transactional_id) else { continue };
            let answers = answers(&question, &result);
            let is_busy = answers.contains(&Err(Code::ConcurrentTransactions));
            match is_busy && question.adds && runtime::since(question.since) < AGAIN_MAX {
                true => again.push(question),
                false => (question.then)(answers),
            }
        }
        asked.into_values().for_each(VerifyRequest::unanswered);
        again
    }
}

impl VerifyRequest {
    /// Tells the producer that no coordinator has answered.
    pub(crate) fn unanswered(self) {
        (self.then)(vec![Err(Code::CoordinatorNotAvailable); self.partitions.len()]);
    }
}

/// Sorts partitions by their topics, as requests name them.
pub(super) fn by_topic(
    partitions: &[(TopicName, i32)],
) -> impl Iterator<Item = (TopicName, Vec<i32>)> {
    let mut topics: BTreeMap<TopicName, Vec<i32>> = BTreeMap::new();
    for (topic, number) in partitions {
        topics.entry(topic.clone()).or_default().push(*number);
    }
    topics.into_iter()
}

fn transaction(question: &VerifyRequest) -> AddPartitionsToTxnTransaction {
    let topics = by_topic(&question.partitions).map(|(name, numbers)| {
        AddPartitionsToTxnTopic::default().with_name(name).with_partitions(numbers)
    });
    AddPartitionsToTxnTransaction::default()
        .with_transactional_id(question.id.clone())
        .with_producer_id(ProducerId(question.producer_id))
        .with_producer_epoch(question.producer_epoch)
        .with_verify_only(!question.adds)
        .with_topics(topics.collect())
}

fn answers(question: &VerifyRequest, result: &AddPartitionsToTxnResult) -> Vec<Result<(), Code>> {
    let topics = result.topic_results.iter();
    let codes = topics.flat_map(|topic| {
        let partitions = topic.results_by_partition.iter();
        partitions.map(|one| ((&topic.name, one.partition_index), one.partition_error_code))
    });
    answers_of(&question.partitions, &codes.collect())
}

/// The answer for each partition. One that the response lacks gets a code after which the request is repeated.
pub(super) fn answers_of(
    partitions: &[(TopicName, i32)],
    codes: &HashMap<(&TopicName, i32), i16>,
) -> Vec<Result<(), Code>> {
    let answers = partitions.iter().map(|(topic, number)| {
        let code = codes.get(&(topic, *number)).ok_or(Code::CoordinatorNotAvailable)?;
        Code::try_from_code(*code).map_or(Ok(()), Err)
    });
    answers.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::sender::{Broker, Job, Queue, Unbatched, take_batch};
    use loglane_protocol::StrBytes;
    use loglane_protocol::messages::add_partitions_to_txn_response::{
        AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
    };

    fn open(id: &'static str, due: Instant) -> (Instant, VerifyRequest) {
        let topic = TopicName(StrBytes::from_static_str("t"));
        let question = VerifyRequest {
            id: TransactionalId(StrBytes::from_static_str(id)),
            producer_id: 1,
            producer_epoch: 0,
            adds: true,
            partitions: vec![(topic.clone(), 2), (topic, 0)],
            then: Box::new(|_| {}),
            since: due,
        };
        (due, question)
    }

    #[test]
    fn a_request_has_each_transaction_once() {
        let now = Instant::now();
        let later = now + AGAIN_MAX;
        let mut queue = Queue::from([(
            now,
            Box::new(Unbatched(|_: &mut BrokerClient| ())) as Box<dyn Job<Broker>>,
        )]);
        for (due, request) in [open("b", later), open("a", now), open("c", now)] {
            queue.push_back((due, Box::new(request)));
        }
        let batch = take_batch(open("a", now).1, &mut queue, now);
        assert_eq!(batch.keys().map(|id| id.as_str()).collect::<Vec<_>>(), ["a", "c"]);
        let left = queue.iter().map(|(_, job)| {
            <dyn std::any::Any>::downcast_ref::<VerifyRequest>(&**job).map(|left| left.id.as_str())
        });
        assert_eq!(left.collect::<Vec<_>>(), [None, Some("b"), Some("a")]);
    }

    #[test]
    fn answers_come_in_the_order_of_the_question() {
        let question = open("a", Instant::now()).1;
        let result = |number, code: i16| {
            let result = AddPartitionsToTxnPartitionResult::default();
            result.with_partition_index(number).with_partition_error_code(code)
        };
        let topic = |results| {
            let topic = AddPartitionsToTxnTopicResult::default();
            let topic = topic.with_name(question.partitions[0].0.clone());
            let topic = topic.with_results_by_partition(results);
            AddPartitionsToTxnResult::default().with_topic_results(vec![topic])
        };
        let fenced = Code::ProducerFenced;
        let whole = topic(vec![result(0, 0), result(2, fenced.code())]);
        assert_eq!(answers(&question, &whole), [Err(fenced), Ok(())]);
        let missing = Err(Code::CoordinatorNotAvailable);
        assert_eq!(answers(&question, &topic(vec![result(0, 0)])), [missing, Ok(())]);
    }
}
