//! TxnOffsetCommit: offsets that are valid when the producer's transaction is committed (Kafka: `KafkaApis.handleTxnOffsetCommitRequest`).

#![forbid(unsafe_code)]

use super::{Arc, Broker, Request, Responder, check_partitions, may_commit};
use crate::cluster::TxnProducer;
use crate::groups::{Committer, NewOffset, Prepared, Stale};
use crate::security::{Access, Operation};
use crate::topics::TopicKey;
use crate::transactions::Producer;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use loglane_protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};

/// Producers of older versions do not know that groups are loaded, and would give up.
const KNOWS_LOADING: i16 = 2;
/// The version from which on they know the code for a transaction that they have to abort.
const KNOWS_ABORTABLE: i16 = 4;
/// The version from which on the request adds the group to the transaction by itself.
const ADDS_FROM: i16 = 5;

pub(in crate::api) fn handle(broker: &Arc<Broker>, from: Request<TxnOffsetCommitRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let (mut topics, mut offsets) = check(broker, &access, &request);
    if request.group_id.is_empty() {
        return respond(answer, topics, Err(Code::InvalidGroupId));
    }
    if offsets.is_empty() {
        return respond(answer, topics, Ok(()));
    }
    let this = Arc::clone(broker);
    broker.groups.run(&request.group_id.clone(), move |shard| {
        let checked = shard.and_then(|shard| {
            let by = Committer {
                member_id: &request.member_id,
                instance: request.group_instance_id.as_ref(),
                generation: request.generation_id_or_member_epoch,
                is_transactional: true,
                knows_epochs: true,
            };
            let (id, missing) = (&request.group_id, Code::IllegalGeneration);
            let stale = may_commit(shard, id, &by, &mut offsets, missing)?;
            Ok((shard, stale))
        });
        match checked {
            Ok((shard, stale)) => {
                mark(&mut topics, &stale);
                if offsets.is_empty() {
                    return respond(answer, topics, Ok(()));
                }
                let prepared = shard.prepare(&request.group_id, offsets);
                // Transactions have a coordinator of their own, which may have to be waited for: not in this turn.
                let outbox = Arc::clone(answer.outbox());
                outbox.run(move || commit(&this, &request, prepared, topics, answer));
            }
            Err(code) => respond(answer, topics, Err(code)),
        }
    });
}

/// Appends the offsets if the producer is in its transaction, and the group is a part of that: else nobody would end the
/// transaction there.
fn commit(
    broker: &Arc<Broker>,
    request: &TxnOffsetCommitRequest,
    prepared: Prepared,
    topics: Vec<TxnOffsetCommitResponseTopic>,
    answer: Responder,
) {
    let version = answer.version();
    let producer = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
    let (leader, now_ms) = (prepared.leader.clone(), broker.now_ms());
    let then = move |is_part: Result<(), Code>| {
        let done = move |result| respond(answer, topics, result);
        match is_part {
            Ok(()) => prepared.append((producer.id, producer.epoch), now_ms, done),
            Err(Code::ProducerFenced) => prepared.refuse(Code::InvalidProducerEpoch, done),
            Err(Code::TransactionAbortable) if version < KNOWS_ABORTABLE => {
                prepared.refuse(Code::InvalidTxnState, done);
            }
            // The producer sends the request again after this code, and stays with the coordinator of its group.
            Err(Code::NotCoordinator | Code::ConcurrentTransactions) => {
                prepared.refuse(Code::CoordinatorLoadInProgress, done)
            }
            Err(code) => prepared.refuse(code, done),
        }
    };
    let entrant = TxnProducer {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        leader_epoch: leader.epoch(),
        sequence: -1,
        counts_on: version < ADDS_FROM,
    };
    let entrants = vec![(leader.replica, entrant, Box::new(then) as _)];
    broker.transactions.admit(&request.transactional_id, entrants);
}

fn mark(topics: &mut [TxnOffsetCommitResponseTopic], stale: &Stale) {
    for topic in topics {
        for partition in &mut topic.partitions {
            let number = partition.partition_index;
            if let Some(code) = stale.code_of(&topic.name, &Uuid::nil(), number) {
                partition.error_code = code.code();
            }
        }
    }
}

/// The response if all is stored that can be, and what is to be stored.
fn check(
    broker: &Broker,
    access: &Access,
    request: &TxnOffsetCommitRequest,
) -> (Vec<TxnOffsetCommitResponseTopic>, Vec<NewOffset>) {
    let mut offsets: Vec<NewOffset> = Vec::new();
    let may_commit = access
        .transactional_id(Operation::Write, &request.transactional_id)
        .and_then(|()| access.group(Operation::Read, &request.group_id));
    let topics = request.topics.iter().map(|topic| {
        let found = may_commit.and_then(|()| {
            broker.topics.find_allowed(access, Operation::Read, TopicKey::Name(&topic.name))
        });
        let partitions =
            check_partitions!(broker, topic, found, offsets, TxnOffsetCommitResponsePartition);
        TxnOffsetCommitResponseTopic::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions)
    });
    let topics = topics.collect();
    // Kafka does not store the id here.
    offsets.iter_mut().for_each(|(_, _, offset)| offset.topic_id = Uuid::nil());
    (topics, offsets)
}

fn respond(
    answer: Responder,
    mut topics: Vec<TxnOffsetCommitResponseTopic>,
    result: Result<(), Code>,
) {
    if let Err(code) = result {
        let code = match code {
            Code::CoordinatorLoadInProgress if answer.version() < KNOWS_LOADING => {
                Code::CoordinatorNotAvailable
            }
            code => code,
        };
        let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.filter(|partition| partition.error_code == 0).for_each(|partition| {
            partition.error_code = code.code();
        });
    }
    // A producer aborts its transaction after the second code. The first one would end it for good.
    for partition in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if partition.error_code == Code::StaleMemberEpoch.code() {
            partition.error_code = Code::IllegalGeneration.code();
        }
    }
    answer.send(&TxnOffsetCommitResponse::default().with_topics(topics));
}
