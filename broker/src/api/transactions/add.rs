//! AddPartitionsToTxn: of one transaction up to version 3, as clients send it, and of several from version 4 on, as Kafka's
//! brokers do (Kafka: `KafkaApis.handleAddPartitionsToTxnRequest`).

#![forbid(unsafe_code)]

use super::code_for;
use crate::api::Request;
use crate::broker::Broker;
use crate::gather::gather;
use crate::internal::is_internal;
use crate::net::Responder;
use crate::security::{Access, Operation};
use crate::transactions::{EPOCH_FOR_EACH, Partitions, Producer, Transaction};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use loglane_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use loglane_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use std::sync::Arc;

pub(in crate::api) fn add_partitions(
    broker: &Arc<Broker>,
    from: Request<AddPartitionsToTxnRequest>,
) {
    let Request { body: request, access, answer, .. } = from;
    let version = answer.version();
    let transactions = match version {
        0..=3 => vec![
            AddPartitionsToTxnTransaction::default()
                .with_transactional_id(request.v3_and_below_transactional_id)
                .with_producer_id(request.v3_and_below_producer_id)
                .with_producer_epoch(request.v3_and_below_producer_epoch)
                .with_topics(request.v3_and_below_topics),
        ],
        _ => request.transactions,
    };
    for (transaction, slot) in gather(transactions, move |results| respond(answer, results)) {
        add(broker, &access, transaction, version, move |result| slot.set(result));
    }
}

fn respond(answer: Responder, mut results: Vec<AddPartitionsToTxnResult>) {
    let response = AddPartitionsToTxnResponse::default();
    let response = match answer.version() {
        0..=3 => {
            let topics = results.pop().map(|result| result.topic_results);
            response.with_results_by_topic_v3_and_below(topics.unwrap_or_default())
        }
        _ => response.with_results_by_transaction(results),
    };
    answer.send(&response);
}

fn add(
    broker: &Arc<Broker>,
    access: &Access,
    asked: AddPartitionsToTxnTransaction,
    version: i16,
    done: impl FnOnce(AddPartitionsToTxnResult) + Send + 'static,
) {
    // From version 4 on this is a request of brokers.
    let may_add = match version {
        0..=3 => access.transactional_id(Operation::Write, &asked.transactional_id),
        _ => access.cluster(Operation::ClusterAction),
    };
    if let Err(code) = may_add {
        return done(result(&asked, |_, _| code.code()));
    }
    // Clients write to topics of coordinators by other requests.
    let may_write = |topic: &AddPartitionsToTxnTopic| match is_internal(&topic.name) {
        // The broker that asks has checked what its client may do.
        _ if version > 3 => Ok(()),
        true => Err(Code::TopicAuthorizationFailed),
        _ => access.topic(Operation::Write, &topic.name),
    };
    if asked.topics.iter().any(|topic| may_write(topic).is_err()) {
        let code = |topic: &AddPartitionsToTxnTopic| {
            may_write(topic).err().unwrap_or(Code::OperationNotAttempted).code()
        };
        return done(result(&asked, |topic, _| code(topic)));
    }
    let is_there = |topic: &AddPartitionsToTxnTopic, partition: i32| {
        let found = broker.topics.by_name(&topic.name);
        found.is_some_and(|found| found.has(partition))
    };
    let is_whole = |topic: &AddPartitionsToTxnTopic| {
        topic.partitions.iter().all(|partition| is_there(topic, *partition))
    };
    if !asked.topics.iter().all(is_whole) {
        // One that is missing keeps all of them out.
        return done(result(&asked, |topic, partition| match is_there(topic, partition) {
            true => Code::OperationNotAttempted.code(),
            false => Code::UnknownTopicOrPartition.code(),
        }));
    }
    let mut partitions = Partitions::new();
    for topic in &asked.topics {
        partitions.entry(topic.name.to_string()).or_default().extend(&topic.partitions);
    }
    let producer = Producer { id: asked.producer_id.0, epoch: asked.producer_epoch };
    let its_version = match version {
        _ if asked.verify_only => None,
        0..=3 => Some(0),
        _ => Some(EPOCH_FOR_EACH),
    };
    let id = asked.transactional_id.clone();
    let then = move |entered: Result<&Transaction, Code>| {
        done(result(&asked, |topic, partition| match entered {
            Ok(transaction) if transaction.has(&topic.name, partition) => 0,
            Ok(_) => Code::TransactionAbortable.code(),
            Err(code) => code_for(code, version, 2),
        }));
    };
    broker.transactions.enter(&id, producer, partitions, its_version, then);
}

fn result(
    asked: &AddPartitionsToTxnTransaction,
    code: impl Fn(&AddPartitionsToTxnTopic, i32) -> i16,
) -> AddPartitionsToTxnResult {
    let topics = asked.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(*partition)
                .with_partition_error_code(code(topic, *partition))
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name.clone())
            .with_results_by_partition(partitions.collect())
    });
    AddPartitionsToTxnResult::default()
        .with_transactional_id(asked.transactional_id.clone())
        .with_topic_results(topics.collect())
}
