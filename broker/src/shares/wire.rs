//! The five APIs by which brokers give orders to a share coordinator. They differ only in the fields of a partition.

#![forbid(unsafe_code)]

use super::progress::{Key, Order, Progress, Stretch, stretches};
use crate::cluster::{Errand, Peer};
use crate::collections::HashMap;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages as kafka;
use loglane_protocol::{Request, StrBytes};
use std::collections::BTreeMap;

type Told = Result<Progress, Code>;
pub(crate) type Then = Box<dyn FnOnce(Told) + Send>;

/// An order for one partition.
pub(crate) struct Asked {
    pub(super) key: Key,
    pub(super) order: Order,
    pub(super) given: Progress,
    pub(super) then: Then,
}

/// A request with one order for partitions of one group.
pub(crate) trait Call: Request {
    const ORDER: Order;

    fn of(group: StrBytes, asked: &[Asked]) -> Self;
    fn orders(&self) -> Vec<(Key, Progress)>;
    fn response(told: &[(Key, Told)]) -> Self::Response;
    fn answers(response: Self::Response) -> HashMap<(Uuid, i32), Told>;
}

/// Each pair is a field of the message and the field of [`Progress`] that it stands for. The name in brackets is the field with the stretches.
macro_rules! call {
    (
        $order:ident: $request:ident,
        $asks:ident::$topic:ident { $($sent:ident: $given:ident),* } $([$changed:ident])?,
        $tells:ident::$result:ident { $($got:ident: $known:ident),* } $([$all:ident])?
    ) => {
        #[allow(unused_variables, clippy::needless_update, reason = "some orders have no fields, and one has all")]
        impl Call for kafka::$request {
            const ORDER: Order = Order::$order;

            fn of(group_id: StrBytes, asked: &[Asked]) -> Self {
                let partition = |Asked { key, given, .. }: &Asked| kafka::$asks::PartitionData {
                    partition: key.number,
                    $($sent: given.$given,)*
                    $($changed: stretches!(given.stretches => kafka::$asks::StateBatch),)?
                };
                let topics = asked.chunk_by(|a, b| a.key.topic == b.key.topic).filter_map(|all| {
                    Some(kafka::$asks::$topic { topic_id: all.first()?.key.topic, partitions: all.iter().map(partition).collect() })
                });
                Self { group_id, topics: topics.collect() }
            }

            fn orders(&self) -> Vec<(Key, Progress)> {
                // The coordinator keeps the name, which must not keep the request in memory.
                let group = StrBytes::from_string(self.group_id.to_string());
                let all = self.topics.iter().flat_map(|topic| topic.partitions.iter().map(|one| (topic.topic_id, one)));
                let all = all.map(|(topic, one)| {
                    let given = Progress { $($given: one.$sent,)* $(stretches: stretches!(one.$changed => Stretch),)? ..Progress::default() };
                    (Key { group: group.clone(), topic, number: one.partition }, given)
                });
                all.collect()
            }

            fn response(told: &[(Key, Told)]) -> Self::Response {
                let partition = |(key, told): &(Key, Told)| {
                    let result = kafka::$tells::PartitionResult::default().with_partition(key.number);
                    match told {
                        Ok(known) => kafka::$tells::PartitionResult {
                            $($got: known.$known,)*
                            $($all: stretches!(known.stretches => kafka::$tells::StateBatch),)?
                            ..result
                        },
                        Err(code) => result.with_error_code(code.code()),
                    }
                };
                let topics = told.chunk_by(|a, b| a.0.topic == b.0.topic).filter_map(|all| {
                    Some(kafka::$tells::$result { topic_id: all.first()?.0.topic, partitions: all.iter().map(partition).collect() })
                });
                Self::Response { results: topics.collect() }
            }

            fn answers(response: Self::Response) -> HashMap<(Uuid, i32), Told> {
                let all = response.results.iter().flat_map(|topic| topic.partitions.iter().map(|one| (topic.topic_id, one)));
                let all = all.map(|(topic, one)| {
                    let known = Progress { $($known: one.$got,)* $(stretches: stretches!(one.$all => Stretch),)? ..Progress::default() };
                    ((topic, one.partition), Code::try_from_code(one.error_code).map_or(Ok(known), Err))
                });
                all.collect()
            }
        }
    };
}

call! {
    Initialize: InitializeShareGroupStateRequest,
    initialize_share_group_state_request::InitializeStateData { state_epoch: state_epoch, start_offset: start },
    initialize_share_group_state_response::InitializeStateResult {}
}
call! {
    Read: ReadShareGroupStateRequest,
    read_share_group_state_request::ReadStateData { leader_epoch: leader_epoch },
    read_share_group_state_response::ReadStateResult { state_epoch: state_epoch, start_offset: start } [state_batches]
}
call! {
    Summary: ReadShareGroupStateSummaryRequest,
    read_share_group_state_summary_request::ReadStateSummaryData { leader_epoch: leader_epoch },
    read_share_group_state_summary_response::ReadStateSummaryResult {
        state_epoch: state_epoch, leader_epoch: leader_epoch, start_offset: start, delivery_complete_count: complete
    }
}
call! {
    Write: WriteShareGroupStateRequest,
    write_share_group_state_request::WriteStateData {
        state_epoch: state_epoch, leader_epoch: leader_epoch, start_offset: start, delivery_complete_count: complete
    } [state_batches],
    write_share_group_state_response::WriteStateResult {}
}
call! {
    Delete: DeleteShareGroupStateRequest,
    delete_share_group_state_request::DeleteStateData {},
    delete_share_group_state_response::DeleteStateResult {}
}

impl Errand for Asked {
    const NAME: &str = "share";
    type Key = Key;

    fn key(&self) -> Key {
        self.key.clone()
    }

    fn carry(to: &mut Peer, all: BTreeMap<Key, Asked>) -> Vec<Asked> {
        let mut requests: BTreeMap<(StrBytes, Order), Vec<Asked>> = BTreeMap::new();
        for (key, asked) in all {
            requests.entry((key.group, asked.order)).or_default().push(asked);
        }
        for ((group, order), asked) in requests {
            let send = match order {
                Order::Initialize => send::<kafka::InitializeShareGroupStateRequest>,
                Order::Read => send::<kafka::ReadShareGroupStateRequest>,
                Order::Summary => send::<kafka::ReadShareGroupStateSummaryRequest>,
                Order::Write => send::<kafka::WriteShareGroupStateRequest>,
                Order::Delete => send::<kafka::DeleteShareGroupStateRequest>,
            };
            send(to, group, asked);
        }
        Vec::new()
    }
}

fn send<C: Call>(to: &mut Peer, group: StrBytes, asked: Vec<Asked>) {
    let mut answers = to.call(&C::of(group, &asked)).map(C::answers).unwrap_or_default();
    for Asked { key, then, .. } in asked {
        then(
            answers.remove(&(key.topic, key.number)).unwrap_or(Err(Code::CoordinatorNotAvailable)),
        );
    }
}
