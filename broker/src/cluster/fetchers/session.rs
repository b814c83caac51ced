//! A follower's side of a fetch session (KIP-227): a request names only the partitions in which the follower has moved, and a response
//! only those in which the leader has (Kafka: `FetchSessionHandler`).
//!
//! The leader repeats the last fetch of every other partition. So a replica that must not fetch has to be forgotten here.

#![forbid(unsafe_code)]

use crate::collections::{HashMap, HashSet};
use loglane::Uuid;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use loglane_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use loglane_protocol::messages::{FetchRequest, FetchResponse};

pub(super) type TopicIdPartition = (Uuid, i32);

/// The epoch of a full request, which names all partitions and asks for a new session.
const FULL: i32 = 0;

/// What the leader knows of a follower's partitions. The fetcher keeps a `T` with each.
pub(super) struct FetchSession<T> {
    id: i32,
    /// Of the next request.
    epoch: i32,
    partitions: HashMap<TopicIdPartition, Cached<T>>,
    /// What the next request has to say, in its order.
    changed: Vec<(Uuid, FetchPartition)>,
    forgotten: Vec<TopicIdPartition>,
    /// The partitions that were set since the last response.
    awaited: HashSet<TopicIdPartition>,
}

struct Cached<T> {
    value: T,
    asked: FetchPartition,
    /// The leader's high watermark and log start offset, as its last response had them.
    told: Option<(i64, i64)>,
}

impl<T> FetchSession<T> {
    pub(super) fn new() -> FetchSession<T> {
        let (partitions, changed, forgotten, awaited) = Default::default();
        FetchSession { id: 0, epoch: FULL, partitions, changed, forgotten, awaited }
    }

    /// Whether the next request begins a session, so that all partitions have to be set.
    pub(super) fn is_new(&self) -> bool {
        self.epoch == FULL
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Forgets all partitions. The next request closes the leader's session, and asks for another one.
    pub(super) fn reset(&mut self) {
        *self = FetchSession { id: self.id, ..FetchSession::new() };
    }

    pub(super) fn get(&self, id: &TopicIdPartition) -> Option<&T> {
        self.partitions.get(id).map(|cached| &cached.value)
    }

    /// Each partition with what the leader was last asked for.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&TopicIdPartition, &T, &FetchPartition)> {
        self.partitions.iter().map(|(id, cached)| (id, &cached.value, &cached.asked))
    }

    /// Fetches a partition from now on. Before one request a partition is either set or forgotten, and only once.
    pub(super) fn set(&mut self, topic: Uuid, asked: FetchPartition, value: T) {
        let id = (topic, asked.partition);
        let known = self.partitions.get(&id);
        if known.is_none_or(|known| known.asked != asked) {
            self.changed.push((topic, asked.clone()));
        }
        let told = known.and_then(|known| known.told);
        self.partitions.insert(id, Cached { value, asked, told });
        self.awaited.insert(id);
    }

    pub(super) fn forget(&mut self, id: &TopicIdPartition) {
        if self.partitions.remove(id).is_some() {
            self.forgotten.push(*id);
        }
    }

    /// The session's part of the next request.
    pub(super) fn request(&mut self) -> FetchRequest {
        let mut topics: Vec<FetchTopic> = Vec::new();
        for (topic_id, asked) in self.changed.drain(..) {
            match topics.last_mut().filter(|last| last.topic_id == topic_id) {
                Some(last) => last.partitions.push(asked),
                None => topics.push(
                    FetchTopic::default().with_topic_id(topic_id).with_partitions(vec![asked]),
                ),
            }
        }
        let forgotten = std::mem::take(&mut self.forgotten);
        let forgotten = forgotten.chunk_by(|a, b| a.0 == b.0).filter_map(|of_topic| {
            let numbers = of_topic.iter().map(|(_, number)| *number).collect();
            Some(
                ForgottenTopic::default()
                    .with_topic_id(of_topic.first()?.0)
                    .with_partitions(numbers),
            )
        });
        FetchRequest::default()
            .with_session_id(self.id)
            .with_session_epoch(self.epoch)
            .with_topics(topics)
            .with_forgotten_topics_data(forgotten.collect())
    }

    /// Takes a response that has no error. A partition that was set and is left out has no records and the offsets of its last response,
    /// and is added so.
    pub(super) fn on_response(&mut self, response: &mut FetchResponse) {
        for topic in &response.responses {
            for data in &topic.partitions {
                let id = (topic.topic_id, data.partition_index);
                self.awaited.remove(&id);
                if let Some(cached) = self.partitions.get_mut(&id) {
                    let offsets = (data.high_watermark, data.log_start_offset);
                    cached.told = (data.error_code == 0).then_some(offsets);
                }
            }
        }
        for id in std::mem::take(&mut self.awaited) {
            let told = self.partitions.get(&id).and_then(|cached| cached.told);
            let Some((high_watermark, log_start)) = told else { continue };
            let data = PartitionData::default()
                .with_partition_index(id.1)
                .with_high_watermark(high_watermark)
                .with_log_start_offset(log_start);
            let topic = FetchableTopicResponse::default().with_topic_id(id.0);
            response.responses.push(topic.with_partitions(vec![data]));
        }
        // A leader whose cache is full makes no session.
        self.id = response.session_id;
        self.epoch = if self.id == 0 { FULL } else { self.epoch.checked_add(1).unwrap_or(1) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC: Uuid = Uuid::from_u128(7);

    fn set(session: &mut FetchSession<()>, number: i32, offset: i64) {
        let asked = FetchPartition::default().with_partition(number).with_fetch_offset(offset);
        session.set(TOPIC, asked, ());
    }

    fn named(request: &FetchRequest) -> Vec<i32> {
        request.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.partition).collect()
    }

    /// Gives a response with these high watermarks, and returns those that the fetcher then sees.
    fn respond(session: &mut FetchSession<()>, id: i32, all: &[(i32, i64)]) -> Vec<(i32, i64)> {
        let data = all.iter().map(|(number, high_watermark)| {
            PartitionData::default()
                .with_partition_index(*number)
                .with_high_watermark(*high_watermark)
        });
        let topic = FetchableTopicResponse::default().with_topic_id(TOPIC);
        let topics = vec![topic.with_partitions(data.collect())];
        let mut response = FetchResponse::default().with_session_id(id).with_responses(topics);
        session.on_response(&mut response);
        let seen = response.responses.iter().flat_map(|topic| &topic.partitions);
        seen.map(|data| (data.partition_index, data.high_watermark)).collect()
    }

    #[test]
    fn a_request_names_what_has_changed_and_a_response_is_filled_up() {
        let mut session = FetchSession::new();
        (0..4).for_each(|number| set(&mut session, number, 10));
        assert_eq!(named(&session.request()), [0, 1, 2, 3]);
        respond(&mut session, 5, &[(0, 10), (1, 9), (2, 10), (3, 10)]);
        set(&mut session, 0, 11);
        set(&mut session, 1, 10);
        session.forget(&(TOPIC, 2));
        let request = session.request();
        assert_eq!((request.session_id, request.session_epoch, named(&request)), (5, 1, vec![0]));
        assert_eq!(request.forgotten_topics_data[0].partitions, [2]);
        assert_eq!(respond(&mut session, 5, &[(0, 11)]), [(0, 11), (1, 9)]);
        session.reset();
        set(&mut session, 1, 10);
        let request = session.request();
        assert_eq!((request.session_id, request.session_epoch, named(&request)), (5, 0, vec![1]));
        assert_eq!(respond(&mut session, 0, &[]), [], "nothing is known of another session");
        assert!(session.is_new());
    }
}
