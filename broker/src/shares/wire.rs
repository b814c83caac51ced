//! The five APIs of the share coordinator (Kafka's `PersisterStateManager`). They differ only in the fields of a partition.

#![forbid(unsafe_code)]

use super::state::{PersisterApi, SharePartitionKey, ShareState, StateBatch, state_batches};
use crate::cluster::{BrokerClient, Lane, QueuedRequest};
use crate::collections::HashMap;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages as kafka;
use loglane_protocol::{Request, StrBytes};
use std::collections::BTreeMap;

type StateResult = Result<ShareState, Code>;
pub(crate) type Callback = Box<dyn FnOnce(StateResult) + Send>;

/// A request for one partition.
pub(crate) struct PersisterRequest {
    pub(super) key: SharePartitionKey,
    pub(super) api: PersisterApi,
    pub(super) given: ShareState,
    pub(super) callback: Callback,
}

/// A request of one of these APIs, for partitions of one group.
pub(crate) trait PersisterCall: Request {
    const API: PersisterApi;

    fn of(group: StrBytes, queued: &[PersisterRequest]) -> Self;
    fn entries(&self) -> Vec<(SharePartitionKey, ShareState)>;
    fn response(outcome: &[(SharePartitionKey, StateResult)]) -> Self::Response;
    fn answers(response: Self::Response) -> HashMap<(Uuid, i32), StateResult>;
}

/// Each pair is a field of the message and the field of [`ShareState`] that it stands for. The name in brackets is the field with the state batches.
macro_rules! call {
    (
        $api:ident: $request:ident,
        $asks:ident::$topic:ident { $($sent:ident: $given:ident),* } $([$changed:ident])?,
        $tells:ident::$result:ident { $($got:ident: $known:ident),* } $([$all:ident])?
    ) => {
        #[allow(unused_variables, clippy::needless_update, reason = "some orders have no fields, and one has all")]
        impl PersisterCall for kafka::$request {
            const API: PersisterApi = PersisterApi::$api;

            fn of(group_id: StrBytes, queued: &[PersisterRequest]) -> Self {
                let partition = |PersisterRequest { key, given, .. }: &PersisterRequest| kafka::$asks::PartitionData {
                    partition: key.partition,
                    $($sent: given.$given,)*
                    $($changed: state_batches!(given.state_batches => kafka::$asks::StateBatch),)?
                };
                let topics = queued.chunk_by(|a, b| a.key.topic == b.key.topic).filter_map(|all| {
                    Some(kafka::$asks::$topic { topic_id: all.first()?.key.topic, partitions: all.iter().map(partition).collect() })
                });
                Self { group_id, topics: topics.collect() }
            }

            fn entries(&self) -> Vec<(SharePartitionKey, ShareState)> {
                // The coordinator keeps the name, which must not keep the request in memory.
                let group = StrBytes::from_string(self.group_id.to_string());
                let all = self.topics.iter().flat_map(|topic| topic.partitions.iter().map(|one| (topic.topic_id, one)));
                let all = all.map(|(topic, one)| {
                    let given = ShareState { $($given: one.$sent,)* $(state_batches: state_batches!(one.$changed => StateBatch),)? ..ShareState::default() };
                    (SharePartitionKey { group: group.clone(), topic, partition: one.partition }, given)
                });
                all.collect()
            }

            fn response(outcome: &[(SharePartitionKey, StateResult)]) -> Self::Response {
                let partition = |(key, outcome): &(SharePartitionKey, StateResult)| {
                    let result = kafka::$tells::PartitionResult::default().with_partition(key.partition);
                    match outcome {
                        Ok(known) => kafka::$tells::PartitionResult {
                            $($got: known.$known,)*
                            $($all: state_batches!(known.state_batches => kafka::$tells::StateBatch),)?
                            ..result
                        },
                        Err(code) => result.with_error_code(code.code()),
                    }
                };
                let topics = outcome.chunk_by(|a, b| a.0.topic == b.0.topic).filter_map(|all| {
                    Some(kafka::$tells::$result { topic_id: all.first()?.0.topic, partitions: all.iter().map(partition).collect() })
                });
                Self::Response { results: topics.collect() }
            }

            fn answers(response: Self::Response) -> HashMap<(Uuid, i32), StateResult> {
                let all = response.results.iter().flat_map(|topic| topic.partitions.iter().map(|one| (topic.topic_id, one)));
                let all = all.map(|(topic, one)| {
                    let known = ShareState { $($known: one.$got,)* $(state_batches: state_batches!(one.$all => StateBatch),)? ..ShareState::default() };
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

impl QueuedRequest for PersisterRequest {
    const LANE: Lane = Lane::Coordinator;
    type Key = SharePartitionKey;

    fn key(&self) -> SharePartitionKey {
        self.key.clone()
    }

    fn send_batch(to: &mut BrokerClient, all: BTreeMap<SharePartitionKey, Self>) -> Vec<Self> {
        let mut requests: BTreeMap<(StrBytes, PersisterApi), Vec<Self>> = BTreeMap::new();
        for (key, queued) in all {
            requests.entry((key.group, queued.api)).or_default().push(queued);
        }
        for ((group, api), queued) in requests {
            let send = match api {
                PersisterApi::Initialize => send::<kafka::InitializeShareGroupStateRequest>,
                PersisterApi::Read => send::<kafka::ReadShareGroupStateRequest>,
                PersisterApi::Summary => send::<kafka::ReadShareGroupStateSummaryRequest>,
                PersisterApi::Write => send::<kafka::WriteShareGroupStateRequest>,
                PersisterApi::Delete => send::<kafka::DeleteShareGroupStateRequest>,
            };
            send(to, group, queued);
        }
        Vec::new()
    }
}

fn send<C: PersisterCall>(to: &mut BrokerClient, group: StrBytes, queued: Vec<PersisterRequest>) {
    let mut answers = to.call(&C::of(group, &queued)).map(C::answers).unwrap_or_default();
    for PersisterRequest { key, callback, .. } in queued {
        callback(
            answers
                .remove(&(key.topic, key.partition))
                .unwrap_or(Err(Code::CoordinatorNotAvailable)),
        );
    }
}
