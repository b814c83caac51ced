//! CreatePartitions: gives a topic of a single broker more partitions (Kafka: `ReplicationControlManager.createPartitions`).

#![forbid(unsafe_code)]

use super::LocalController;
use super::topics::{PARTITIONS_MAX, check_replicas};
use crate::error::refused;
use crate::error::{Refused, described};
use crate::security::{Access, Operation};
use crate::topics::TopicKey;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use loglane_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use loglane_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};

pub(super) fn create(
    controller: &LocalController,
    access: &Access,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let results = request.topics.iter().map(|topic| {
        let result = CreatePartitionsTopicResult::default().with_name(topic.name.clone());
        match create_some(controller, access, topic, request.validate_only) {
            Ok(()) => result,
            Err(why) => refused!(result, why),
        }
    });
    CreatePartitionsResponse::default().with_results(results.collect())
}

fn create_some(
    controller: &LocalController,
    access: &Access,
    topic: &CreatePartitionsTopic,
    validate_only: bool,
) -> Result<(), Refused> {
    let refuse = |code, message: String| Err((code, Some(message)));
    let found =
        controller.topics.find_allowed(access, Operation::Alter, TopicKey::Name(&topic.name));
    let found = found.map_err(|code| (code, None))?;
    let (now, wanted) = (found.count(), topic.count);
    if wanted == now {
        return refuse(Code::InvalidPartitions, format!("Topic already has {now} partition(s)."));
    }
    if wanted < now {
        let message = format!(
            "The topic {} currently has {now} partition(s); {wanted} would not be an increase.",
            topic.name.as_str()
        );
        return refuse(Code::InvalidPartitions, message);
    }
    if found.is_internal() {
        let message = "Groups and transactions are looked for by this number of partitions: with another one \
                       they would not be found any more.";
        return refuse(Code::InvalidPartitions, message.to_owned());
    }
    let more = usize::try_from(wanted - now).unwrap_or(usize::MAX);
    if let Some(assignments) = &topic.assignments {
        if assignments.len() != more {
            let message = format!(
                "Attempted to add {more} additional partition(s), but only {} assignment(s) were specified.",
                assignments.len()
            );
            return refuse(Code::InvalidReplicaAssignment, message);
        }
        assignments.iter().try_for_each(|one| check_replicas(controller, &one.broker_ids))?;
    }
    if more > PARTITIONS_MAX {
        let message = "Excessively large number of partitions per request.".to_owned();
        return refuse(Code::PolicyViolation, message);
    }
    match validate_only {
        true => Ok(()),
        false => controller.store.grow(&found, wanted.unsigned_abs()).map_err(described),
    }
}
