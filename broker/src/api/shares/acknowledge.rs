//! ShareAcknowledge, and the part of ShareFetch that does the same: a worker says what has become of its records (Kafka: `SharePartitionManager.acknowledge`).

#![forbid(unsafe_code)]

use super::leaders::Leaders;
use super::{invalid, is_id, may};
use crate::api::Client;
use crate::api::Request;
use crate::broker::Broker;
use crate::error::{error_code, refused};
use crate::gather::gather;
use crate::groups::Refusal;
use crate::security::{Access, Operation};
use crate::shares::{AcknowledgementBatch, Session, SharePartition};
use crate::topics::TopicKey;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::share_acknowledge_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
};
use loglane_protocol::messages::{GroupId, ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use std::sync::Arc;

/// The epochs of the requests that open and close a session.
pub(super) const FIRST: i32 = 0;
pub(super) const LAST: i32 = -1;

/// A topic's id, and the number of a partition.
pub(super) type TopicIdPartition = (Uuid, i32);

/// Takes the acknowledgements for each partition out of the topics of either request.
macro_rules! acknowledgements_of {
    ($topics:expr) => {{
        let all = $topics
            .into_iter()
            .flat_map(|topic| topic.partitions.into_iter().map(move |one| (topic.topic_id, one)));
        let all = all.map(|(topic, one)| {
            let batches = one.acknowledgement_batches.into_iter();
            let acknowledgements = batches.map(|batch| crate::shares::AcknowledgementBatch {
                first: batch.first_offset,
                last: batch.last_offset,
                kinds: batch.acknowledge_types,
            });
            ((topic, one.partition_index), acknowledgements.collect::<Vec<_>>())
        });
        all.collect::<Vec<_>>()
    }};
}
pub(super) use acknowledgements_of;

/// The sender of a request, with its session.
#[derive(Clone)]
pub(super) struct ShareConsumer {
    pub(super) broker: Arc<Broker>,
    pub(super) session: Arc<Session>,
    access: Access,
}

impl ShareConsumer {
    pub(super) fn find(
        broker: &Arc<Broker>,
        (client, access): (&Client, Access),
        group: Option<GroupId>,
        worker: Option<StrBytes>,
        epoch: i32,
    ) -> Result<ShareConsumer, Refusal> {
        let (group, worker) = (group.unwrap_or_default(), worker.unwrap_or_default());
        may(broker, &access, Operation::Read, &group)?;
        if !is_id(&worker) {
            return Err(invalid("the member's id is empty or too long"));
        }
        let sessions = &broker.shares.sessions;
        let session = match epoch {
            FIRST => {
                sessions.open(&group, &worker, broker.options.shares.sessions_max).inspect(|new| {
                    let mut own = client.sessions.shares.lock();
                    own.retain(|session| session.is_open());
                    own.push(Arc::clone(new));
                })
            }
            _ => sessions.find(&group, &worker, epoch),
        };
        let session = session.map_err(|code| Refusal {
            code,
            message: format!("the broker has no share session for epoch {epoch}"),
        })?;
        Ok(ShareConsumer { broker: Arc::clone(broker), session, access })
    }

    pub(super) fn queue(
        &self,
        (topic, number): TopicIdPartition,
    ) -> Result<Arc<SharePartition>, Code> {
        let topic =
            self.broker.topics.find_allowed(&self.access, Operation::Read, TopicKey::Id(topic))?;
        topic
            .has(number)
            .then(|| self.session.share_partition(&self.broker.shares, &topic, number))
            .ok_or(Code::UnknownTopicOrPartition)
    }

    /// How long the worker may keep a record.
    pub(super) fn lock_ms(&self) -> i32 {
        let rules = self.broker.group_settings.queue(&self.broker.options, &self.session.group);
        i32::try_from(rules.lock_ms).unwrap_or(i32::MAX)
    }

    /// Hands acknowledgements to their queues, and closes the session if this is its last request. `then` gets the code for each partition when they are stored.
    pub(super) fn acknowledge(
        &self,
        all: Vec<(TopicIdPartition, Vec<AcknowledgementBatch>)>,
        epoch: i32,
        then: impl FnOnce(Vec<(TopicIdPartition, i16)>) + Send + 'static,
    ) {
        for ((place, acknowledgements), slot) in gather(all, then) {
            let then = move |stored| slot.set((place, error_code(stored)));
            match self.queue(place) {
                Ok(queue) => {
                    queue.acknowledge(&self.session.member_id, &acknowledgements, Box::new(then))
                }
                Err(code) => then(Err(code)),
            }
        }
        if epoch == LAST {
            self.session.close();
        }
    }
}

pub(in crate::api) fn handle(broker: &Arc<Broker>, from: Request<ShareAcknowledgeRequest>) {
    let Request { body: request, access, client, answer, .. } = from;
    let (response, epoch) = (ShareAcknowledgeResponse::default(), request.share_session_epoch);
    let consumer = match epoch {
        FIRST => Err(Refusal {
            code: Code::InvalidShareSessionEpoch,
            message: "only a fetch opens a session".to_owned(),
        }),
        _ => ShareConsumer::find(
            broker,
            (&client, access),
            request.group_id,
            request.member_id,
            epoch,
        ),
    };
    match consumer {
        Ok(consumer) => {
            let lock_ms = if answer.version() >= 2 { consumer.lock_ms() } else { 0 };
            let response = response.with_acquisition_lock_timeout_ms(lock_ms);
            let context = Arc::clone(&broker.context);
            consumer.acknowledge(acknowledgements_of!(request.topics), epoch, move |codes| {
                let image = context.image();
                let mut leaders = Leaders::new(&image);
                let response = response.with_responses(topics(&codes, &mut leaders));
                let nodes = leaders.endpoints(&client.endpoint.name);
                let nodes = nodes.map(|(node_id, host, port, rack)| NodeEndpoint {
                    node_id,
                    host,
                    port,
                    rack,
                });
                answer.send(&response.with_node_endpoints(nodes.collect()));
            });
        }
        Err(refusal) => answer.send(&refused!(response, refusal)),
    }
}

fn topics(
    codes: &[(TopicIdPartition, i16)],
    leaders: &mut Leaders<'_>,
) -> Vec<ShareAcknowledgeTopicResponse> {
    let mut partition = |&(place, error_code): &(TopicIdPartition, i16)| {
        let (leader_id, leader_epoch) = leaders.of(place, &[error_code]);
        let current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
        PartitionData { partition_index: place.1, error_code, error_message: None, current_leader }
    };
    let topics = codes.chunk_by(|(a, _), (b, _)| a.0 == b.0).filter_map(|all| {
        Some(ShareAcknowledgeTopicResponse {
            topic_id: all.first()?.0.0,
            partitions: all.iter().map(&mut partition).collect(),
        })
    });
    topics.collect()
}
