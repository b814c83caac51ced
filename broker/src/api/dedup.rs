//! Drops repeated elements from requests that ask for descriptions.
//!
//! A description can be a million times as large as the name that asks for it. So a small request that names one large topic or group again and
//! again could fill the memory. Without its repeats, an answer is at most a few times as large as what the broker has.

#![forbid(unsafe_code)]

use super::Request;
use crate::collections::HashSet;
use loglane_protocol::Message;
use loglane_protocol::messages as kafka;
use std::hash::Hash;

/// This many repeats in a request get answers of their own, as with Kafka. Clients find the answer to a later one by its name.
const REPEATS_MAX: usize = 16;

/// A request with a list of things to describe.
pub(super) trait Asking: Message {
    fn drop_repeats(&mut self);
}

pub(super) fn drop_repeats<M: Asking>(mut request: Request<M>) -> Request<M> {
    request.body.drop_repeats();
    request
}

/// Returns a filter for the keys of one request. It is false for each repeat beyond [`REPEATS_MAX`].
fn filter<K: Eq + Hash>() -> impl FnMut(K) -> bool {
    let (mut known, mut repeats) = (HashSet::default(), 0);
    move |key| {
        let is_new = known.insert(key);
        repeats += usize::from(!is_new);
        is_new || repeats <= REPEATS_MAX
    }
}

/// Requests that have a list of names.
macro_rules! by_name {
    ($($request:ident.$list:ident),* $(,)?) => {$(
        impl Asking for kafka::$request {
            fn drop_repeats(&mut self) {
                let mut keeps = filter();
                self.$list.retain(|name| keeps(name.clone()));
            }
        }
    )*};
}

by_name!(
    ConsumerGroupDescribeRequest.group_ids,
    DescribeGroupsRequest.groups,
    DescribeTransactionsRequest.transactional_ids,
    ShareGroupDescribeRequest.group_ids,
    StreamsGroupDescribeRequest.group_ids,
);

impl Asking for kafka::MetadataRequest {
    fn drop_repeats(&mut self) {
        let Some(topics) = &mut self.topics else { return };
        let mut keeps = filter();
        // The name beside an id means nothing.
        topics.retain(|one| {
            keeps((one.topic_id, one.name.clone().filter(|_| one.topic_id.is_nil())))
        });
    }
}

impl Asking for kafka::DescribeConfigsRequest {
    fn drop_repeats(&mut self) {
        let mut keeps = filter();
        self.resources.retain(|one| keeps((one.resource_type, one.resource_name.clone())));
    }
}

impl Asking for kafka::DescribeProducersRequest {
    fn drop_repeats(&mut self) {
        let mut keeps = filter();
        for topic in &mut self.topics {
            topic.partition_indexes.retain(|number| keeps((topic.name.clone(), *number)));
        }
    }
}

impl Asking for kafka::DescribeShareGroupOffsetsRequest {
    fn drop_repeats(&mut self) {
        let mut keeps = filter();
        // The answer for a partition that is named has a fixed size.
        self.groups.retain(|group| group.topics.is_some() || keeps(group.group_id.clone()));
    }
}

impl Asking for kafka::OffsetFetchRequest {
    fn drop_repeats(&mut self) {
        let (mut keeps_group, mut keeps) = (filter(), filter());
        self.groups.retain(|group| group.topics.is_some() || keeps_group(group.group_id.clone()));
        // An offset comes with a text of its own, of up to `offset.metadata.max.bytes`.
        for group in &mut self.groups {
            for topic in group.topics.iter_mut().flatten() {
                let key =
                    |number| (group.group_id.clone(), topic.name.clone(), topic.topic_id, number);
                topic.partition_indexes.retain(|number| keeps(key(*number)));
            }
        }
        // Earlier versions ask for one group.
        let mut keeps = filter();
        for topic in self.topics.iter_mut().flatten() {
            topic.partition_indexes.retain(|number| keeps((topic.name.clone(), *number)));
        }
    }
}
