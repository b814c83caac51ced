//! DescribeLogDirs and AlterReplicaLogDirs: how much room replicas take in the data directories, how much is left, and that none moves (Kafka:
//! `ReplicaManager.describeLogDirs`).

#![forbid(unsafe_code)]

use super::{Request, query};
use crate::broker::Broker;
use crate::cluster::Dir;
use crate::error::error_code;
use crate::security::Operation;
use crate::topics::Topic;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use loglane_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use loglane_protocol::messages::{
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, DescribeLogDirsRequest,
    DescribeLogDirsResponse,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The data directory by the name that clients are told.
fn told(dir: &Path) -> PathBuf {
    dir.canonicalize().unwrap_or_else(|_| dir.to_owned())
}

pub(super) fn describe(broker: &Arc<Broker>, from: Request<DescribeLogDirsRequest>) {
    if let Err(code) = from.access.cluster(Operation::Describe) {
        return from.answer.send(&DescribeLogDirsResponse::default().with_error_code(code.code()));
    }
    query(broker, from, |broker, from| {
        let results = broker.replicas.dirs.iter().map(|dir| {
            described(dir.engine.dir(), || topics_in(broker, dir, &from.body))
                .with_is_cordoned(dir.is_cordoned())
        });
        from.answer.send(&DescribeLogDirsResponse::default().with_results(results.collect()));
    });
}

pub(super) fn alter(broker: &Arc<Broker>, from: Request<AlterReplicaLogDirsRequest>) {
    query(broker, from, |broker, from| {
        from.answer.send(&place(broker, from.access.cluster(Operation::Alter), from.body));
    });
}

/// The replicas that a directory has of the topics that are asked for, and how large they are.
fn topics_in(
    broker: &Broker,
    dir: &Dir,
    request: &DescribeLogDirsRequest,
) -> Vec<DescribeLogDirsTopic> {
    let sizes = |topic: &Topic, numbers: &mut dyn Iterator<Item = i32>| {
        let hosted = broker.replicas.of(topic);
        let here =
            numbers.filter(|number| hosted.dir_of(*number).is_some_and(|has| has.id == dir.id));
        let partitions = here.map(|number| {
            DescribeLogDirsPartition::default()
                .with_partition_index(number)
                .with_partition_size(i64::try_from(hosted.size_of(number)).unwrap_or(i64::MAX))
        });
        let partitions = partitions.collect();
        let topic = DescribeLogDirsTopic::default().with_name(topic.name.clone());
        Some(topic.with_partitions(partitions)).filter(|topic| !topic.partitions.is_empty())
    };
    let image = broker.image();
    match &request.topics {
        None => {
            image.topics.all().filter_map(|topic| sizes(topic, &mut (0..topic.count()))).collect()
        }
        Some(asked) => {
            let asked = asked.iter().filter_map(|asked| {
                sizes(image.topics.by_name(&asked.topic)?, &mut asked.partitions.iter().copied())
            });
            asked.collect()
        }
    }
}

/// A directory, with what `topics` says of its partitions.
fn described(
    dir: &Path,
    topics: impl FnOnce() -> Vec<DescribeLogDirsTopic>,
) -> DescribeLogDirsResult {
    let dir = told(dir);
    let result = DescribeLogDirsResult::default()
        .with_log_dir(StrBytes::from_string(dir.display().to_string()));
    match rustix::fs::statvfs(&dir) {
        Ok(stat) => {
            let bytes = |blocks: u64| i64::try_from(blocks.saturating_mul(stat.f_frsize));
            let (total, usable) = (bytes(stat.f_blocks), bytes(stat.f_bavail));
            result
                .with_topics(topics())
                .with_total_bytes(total.unwrap_or(i64::MAX))
                .with_usable_bytes(usable.unwrap_or(i64::MAX))
        }
        Err(error) => {
            tracing::error!(%error, dir = %dir.display(), "cannot look at the data directory");
            result.with_error_code(Code::KafkaStorageError.code())
        }
    }
}

/// A partition may be moved only to the directory where it is.
fn place(
    broker: &Broker,
    allowed: Result<(), Code>,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let dirs: Vec<_> =
        broker.replicas.dirs.iter().map(|dir| (told(dir.engine.dir()), dir.id)).collect();
    let one = |dir: &str, topic: &str, number: i32| {
        allowed?;
        let wanted = dirs.iter().find(|(path, _)| path == Path::new(dir));
        let (_, wanted) = wanted.ok_or(Code::LogDirNotFound)?;
        let topic = broker.topics.by_name(topic);
        let now = topic.and_then(|topic| Some(broker.replicas.of(&topic).dir_of(number)?.id));
        let is_there = now.ok_or(Code::ReplicaNotAvailable)? == *wanted;
        is_there.then_some(()).ok_or(Code::UnsupportedVersion)
    };
    let topics = request.dirs.into_iter().flat_map(|dir| {
        let path = dir.path;
        dir.topics.into_iter().map(move |topic| (path.clone(), topic))
    });
    let results = topics.map(|(dir, topic)| {
        let partitions = topic.partitions.iter().map(|number| {
            AlterReplicaLogDirPartitionResult::default()
                .with_partition_index(*number)
                .with_error_code(error_code(one(&dir, &topic.name, *number)))
        });
        let partitions = partitions.collect();
        AlterReplicaLogDirTopicResult::default()
            .with_topic_name(topic.name.clone())
            .with_partitions(partitions)
    });
    AlterReplicaLogDirsResponse::default().with_results(results.collect())
}
