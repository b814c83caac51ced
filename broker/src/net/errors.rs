//! Finds the error codes in a response, for the metrics. Each API has them in other fields. In Kafka this is
//! `AbstractResponse.errorCounts`.

#![forbid(unsafe_code)]

use loglane_protocol::messages::*;
use std::any::Any;

/// Kafka's codes of the errors in a response. An API that is not in these lists has its errors uncounted.
pub(super) fn codes(response: &dyn Any) -> Vec<i16> {
    /// Responses that have a code themselves, lists with one, and lists of lists.
    macro_rules! codes_of {
        (
            $($outer_type:ty: $outer:ident of $inner:ident,)*;
            $($own_type:ty,)*;
            $($list_type:ty: $list:ident,)*
        ) => {
            $(if let Some(response) = response.downcast_ref::<$outer_type>() {
                let all = response.$outer.iter().flat_map(|one| &one.$inner);
                return all.map(|one| one.error_code).filter(|code| *code != 0).collect();
            })*
            $(if let Some(response) = response.downcast_ref::<$own_type>() {
                return Some(response.error_code).filter(|code| *code != 0).into_iter().collect();
            })*
            $(if let Some(response) = response.downcast_ref::<$list_type>() {
                let all = response.$list.iter();
                return all.map(|one| one.error_code).filter(|code| *code != 0).collect();
            })*
        };
    }
    codes_of! {
        ProduceResponse: responses of partition_responses,
        OffsetCommitResponse: topics of partitions,
        DeleteRecordsResponse: topics of partitions,
        DescribeProducersResponse: topics of partitions,
        ListOffsetsResponse: topics of partitions,
        OffsetForLeaderEpochResponse: topics of partitions,
        TxnOffsetCommitResponse: topics of partitions,;
        FetchResponse,
        HeartbeatResponse,
        AddOffsetsToTxnResponse,
        AddPartitionsToTxnResponse,
        ApiVersionsResponse,
        ConsumerGroupHeartbeatResponse,
        DescribeClusterResponse,
        EndTxnResponse,
        InitProducerIdResponse,
        JoinGroupResponse,
        LeaveGroupResponse,
        ListGroupsResponse,
        ListTransactionsResponse,
        OffsetDeleteResponse,
        SaslAuthenticateResponse,
        SaslHandshakeResponse,
        SyncGroupResponse,;
        MetadataResponse: topics,
        AlterConfigsResponse: responses,
        ConsumerGroupDescribeResponse: groups,
        CreatePartitionsResponse: results,
        CreateTopicsResponse: topics,
        DeleteGroupsResponse: results,
        DeleteTopicsResponse: responses,
        DescribeConfigsResponse: results,
        DescribeGroupsResponse: groups,
        DescribeLogDirsResponse: results,
        DescribeTransactionsResponse: transaction_states,
        FindCoordinatorResponse: coordinators,
        IncrementalAlterConfigsResponse: responses,
        OffsetFetchResponse: groups,
    }
    Vec::new()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_found_at_each_depth() {
        let mut response = JoinGroupResponse::default();
        assert!(codes(&response).is_empty());
        response.error_code = 25;
        assert_eq!(codes(&response), [25]);
        let topic = metadata_response::MetadataResponseTopic::default().with_error_code(3);
        assert_eq!(codes(&MetadataResponse::default().with_topics(vec![topic])), [3]);
        let partition = produce_response::PartitionProduceResponse::default();
        let partitions = vec![partition.clone().with_error_code(10), partition];
        let topic = produce_response::TopicProduceResponse::default();
        let topic = topic.with_partition_responses(partitions);
        assert_eq!(codes(&ProduceResponse::default().with_responses(vec![topic])), [10]);
    }
}
