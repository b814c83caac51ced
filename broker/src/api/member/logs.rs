//! What clients ask about the logs of partitions: ListOffsets, OffsetForLeaderEpoch, DeleteRecords, DescribeProducers and DescribeLogDirs.

#![forbid(unsafe_code)]

use super::{led, member};
use crate::api::Api;
use crate::api::list_offsets::{isolation, list, look, reads};
use crate::api::log_dirs::described;
use crate::api::partitions::{deleted, ends_of_epochs};
use crate::api::producers::describe;
use crate::cluster::{Dir, Member, Replica};
use crate::gather::Gather;
use crate::net::Responder;
use crate::runtime;
use crate::security::{Access, Operation};
use crate::topics::TopicKey;
use loglane::{Isolation, ListedOffset};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsTopic,
};
use loglane_protocol::messages::list_offsets_request::ListOffsetsPartition;
use loglane_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use loglane_protocol::messages::{
    ApiKey, DeleteRecordsRequest, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeProducersRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest, TopicName,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(super) const APIS: &[Api] = &[
    Api::new::<ListOffsetsRequest>(ApiKey::ListOffsets, |broker, request, answer| {
        let (on, access) = (Arc::clone(member(broker)?), request.access(broker));
        let request = request.read::<ListOffsetsRequest>()?;
        match reads(&request) {
            true => broker.disk.run(move || list_offsets(&on, &access, request, answer)),
            false => list_offsets(&on, &access, request, answer),
        }
        Ok(())
    }),
    Api::new::<OffsetForLeaderEpochRequest>(
        ApiKey::OffsetForLeaderEpoch,
        |broker, request, answer| {
            let (on, access) = (member(broker)?, request.access(broker));
            let of = |topic: &TopicName| {
                let (key, access) = (topic.clone(), &access);
                move |asked: &OffsetForLeaderPartition| {
                    let (number, epoch) = (asked.partition, asked.current_leader_epoch);
                    let key = TopicKey::Name(&key);
                    let replica = led(on, access, Operation::Describe, key, number, epoch)?;
                    Ok(replica.log.clone())
                }
            };
            answer.send(&ends_of_epochs(request.read()?, of));
            Ok(())
        },
    ),
    Api::new::<DeleteRecordsRequest>(ApiKey::DeleteRecords, |broker, request, answer| {
        let (on, access) = (Arc::clone(member(broker)?), request.access(broker));
        let request = request.read()?;
        broker.disk.run(move || delete_records(&on, &access, request, answer));
        Ok(())
    }),
    Api::new::<DescribeProducersRequest>(ApiKey::DescribeProducers, |broker, request, answer| {
        let (on, access) = (Arc::clone(member(broker)?), request.access(broker));
        let request = request.read_asking()?;
        broker.disk.run(move || {
            answer.send(&describe(&access, request, |topic, number| {
                // Followers know their producers, too.
                let image = on.image();
                let topic = image.topics.by_name(topic).ok_or(Code::UnknownTopicOrPartition)?;
                let replica = on.replicas.get(&topic.id, number);
                Ok(replica.ok_or(Code::NotLeaderOrFollower)?.log.clone())
            }));
        });
        Ok(())
    }),
    Api::new::<DescribeLogDirsRequest>(ApiKey::DescribeLogDirs, |broker, request, answer| {
        if let Err(code) = request.access(broker).cluster(Operation::Describe) {
            answer.send(&DescribeLogDirsResponse::default().with_error_code(code.code()));
            return Ok(());
        }
        let (on, broker, request) =
            (Arc::clone(member(broker)?), Arc::clone(broker), request.read()?);
        Arc::clone(&broker).jobs.run(move || {
            let results = on.replicas.dirs.iter().map(|dir| {
                described(dir.engine.dir(), |_| sizes(&on, dir, &request))
                    .with_is_cordoned(dir.is_cordoned)
            });
            answer.send(&DescribeLogDirsResponse::default().with_results(results.collect()));
        });
        Ok(())
    }),
];

/// Deletes records, and answers when the followers have deleted them too. Otherwise the next leader could serve them again.
fn delete_records(
    member: &Member,
    access: &Access,
    request: DeleteRecordsRequest,
    answer: Responder,
) {
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let until = runtime::now() + timeout;
    let led = |topic: &TopicName, number| member.replicas.led(TopicKey::Name(topic), number, -1);
    let mut response =
        deleted(access, request, |topic, number| Ok(led(topic, number)?.log.clone()));
    let results = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|one| match Code::try_from_code(one.error_code) {
            None => {
                led(&topic.name, one.partition_index).map(|replica| (replica, one.low_watermark))
            }
            Some(code) => Err(code),
        })
    });
    let results: Vec<_> = results.collect();
    let gather = Gather::new(results.len(), move |results: Vec<Result<(), Code>>| {
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for (partition, result) in partitions.zip(results) {
            partition.error_code = result.err().map_or(0, |code| code.code());
        }
        answer.send(&response);
    });
    for (place, result) in results.into_iter().enumerate() {
        let gather = Arc::clone(&gather);
        let then = move |result| gather.set(place, result);
        match result {
            Ok((replica, start)) => replica.when_deleted(start, until, Box::new(then)),
            Err(code) => then(Err(code)),
        }
    }
}

/// What ListOffsets has in place of a time for the end of a log.
const LATEST: i64 = -1;
/// Earlier versions of ListOffsets do not know that an offset is not there yet.
const KNOWS_LATER: i16 = 5;

fn list_offsets(member: &Member, access: &Access, request: ListOffsetsRequest, answer: Responder) {
    let (isolation, version) = (isolation(&request), answer.version());
    let is_follower = request.replica_id.0 >= 0;
    let response = list(request, version, |topic| {
        let topic = topic.clone();
        move |asked| {
            let key = TopicKey::Name(&topic);
            let (number, epoch) = (asked.partition_index, asked.current_leader_epoch);
            let replica = led(member, access, Operation::Describe, key, number, epoch)?;
            match is_follower && asked.timestamp == LATEST {
                true => Ok(Some(end_of(&replica))),
                false => find_committed(&replica, asked, isolation).map_err(|code| match code {
                    Code::OffsetNotAvailable if version < KNOWS_LATER => Code::LeaderNotAvailable,
                    code => code,
                }),
            }
        }
    });
    answer.send(&response);
}

/// The end of the log, with records that are not committed.
fn end_of(replica: &Replica) -> ListedOffset {
    let (offset, leader_epoch) = (replica.log.log_end_offset(), replica.log.leader_epoch());
    ListedOffset { offset, timestamp: None, leader_epoch }
}

/// Answers a consumer. A new leader does not know at once which records of its predecessor are committed: until it does, it must not name an
/// end that lies before what consumers have read already.
fn find_committed(
    replica: &Replica,
    asked: &ListOffsetsPartition,
    isolation: Isolation,
) -> Result<Option<ListedOffset>, Code> {
    let log = &replica.log;
    let is_behind =
        log.leader_epochs().last().is_some_and(|(_, start)| *start > log.high_watermark());
    if is_behind && asked.timestamp == LATEST {
        return Err(Code::OffsetNotAvailable);
    }
    match look(log, asked, isolation)? {
        None if is_behind => Err(Code::OffsetNotAvailable),
        found => Ok(found),
    }
}

/// The replicas that a directory has, and how large they are.
fn sizes(
    member: &Member,
    dir: &Dir,
    request: &DescribeLogDirsRequest,
) -> Vec<DescribeLogDirsTopic> {
    let asked = request.topics.as_ref().map(|topics| {
        let topics = topics.iter().map(|topic| (&topic.topic, &topic.partitions));
        topics.collect::<BTreeMap<_, _>>()
    });
    let is_asked = |replica: &Replica| {
        asked.as_ref().is_none_or(|asked| {
            asked.get(&replica.topic).is_some_and(|numbers| numbers.contains(&replica.number))
        })
    };
    let mut topics: BTreeMap<TopicName, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    for replica in
        member.replicas.all().iter().filter(|replica| replica.dir.id == dir.id && is_asked(replica))
    {
        let stat = replica.log.stat();
        let partition = DescribeLogDirsPartition::default()
            .with_partition_index(replica.number)
            .with_partition_size(i64::try_from(stat.bytes).unwrap_or(i64::MAX));
        topics.entry(replica.topic.clone()).or_default().push(partition);
    }
    let topics = topics.into_iter().map(|(name, mut partitions)| {
        partitions.sort_unstable_by_key(|partition| partition.partition_index);
        DescribeLogDirsTopic::default().with_name(name).with_partitions(partitions)
    });
    topics.collect()
}
