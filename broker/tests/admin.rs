//! What tools ask and change: topics with their settings, partitions, the cluster; in every version of each API.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests use real time, threads and sockets"
)]
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

mod client;

use bytes::{BufMut, BytesMut};
use client::{Client, batch, produce, produced, start, text};
use loglane_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use loglane_protocol::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use loglane_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use loglane_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use loglane_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use loglane_protocol::messages::{
    AlterClientQuotasRequest, AlterConfigsRequest, AlterPartitionReassignmentsRequest,
    AlterReplicaLogDirsRequest, AlterUserScramCredentialsRequest, ApiVersionsRequest,
    CreateAclsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest,
    DeleteRecordsRequest, DeleteTopicsRequest, DescribeAclsRequest, DescribeClientQuotasRequest,
    DescribeClusterRequest, DescribeConfigsRequest, DescribeLogDirsRequest,
    DescribeLogDirsResponse, DescribeQuorumRequest, DescribeTopicPartitionsRequest,
    DescribeUserScramCredentialsRequest, ElectLeadersRequest, IncrementalAlterConfigsRequest,
    ListConfigResourcesRequest, ListOffsetsRequest, ListPartitionReassignmentsRequest,
    MetadataRequest, OffsetForLeaderEpochRequest, ProduceRequest, RequestHeader, ResponseHeader,
    TopicName, UnregisterBrokerRequest, describe_quorum_request, metadata_request,
};
use loglane_protocol::{Message, Request};

const TOPIC: i8 = 2;
/// Where a value was set: for the topic, or nowhere.
const OF_TOPIC: i8 = 1;
const DEFAULT: i8 = 5;

fn name(name: &str) -> TopicName {
    TopicName(text(name))
}

fn create(client: &mut Client, topic: &str, count: i32, settings: &[(&str, &str)]) -> i16 {
    let configs = settings.iter().map(|(name, value)| {
        CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
    });
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(count)
        .with_replication_factor(-1)
        .with_configs(configs.collect());
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    client.call(&request, 7).topics[0].error_code
}

/// Value and source of a topic's setting.
fn setting(client: &mut Client, topic: &str, name: &str) -> (String, i8) {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic))
        .with_configuration_keys(Some(vec![text(name)]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let configs = client.call(&request, 4).results.remove(0).configs;
    assert_eq!(configs.len(), 1, "{name}");
    (configs[0].value.as_ref().unwrap().to_string(), configs[0].config_source)
}

#[test]
fn a_topics_settings_are_told_as_they_were_set_also_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let given = [("retention.ms", "1000"), ("min.insync.replicas", "1"), ("flush.ms", "7")];
    assert_eq!(create(&mut client, "t", 1, &given), 0);
    assert_eq!(create(&mut client, "u", 1, &[("retention.ms", "a day")]), 40);
    assert_eq!(create(&mut client, "u", 1, &[("retentoin.ms", "1")]), 40);
    server.stop().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    for (name, value) in given {
        assert_eq!(setting(&mut client, "t", name), (value.into(), OF_TOPIC));
    }
    assert_eq!(setting(&mut client, "t", "cleanup.policy"), ("delete".into(), DEFAULT));
    // What the older request does not name is taken back.
    let config = AlterableConfig::default().with_name(text("flush.ms")).with_value(Some(text("8")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("t"))
        .with_configs(vec![config]);
    let alter = AlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(client.call(&alter.clone().with_validate_only(true), 2).responses[0].error_code, 0);
    assert_eq!(setting(&mut client, "t", "flush.ms"), ("7".into(), OF_TOPIC));
    assert_eq!(client.call(&alter, 2).responses[0].error_code, 0);
    assert_eq!(setting(&mut client, "t", "flush.ms"), ("8".into(), OF_TOPIC));
    assert_eq!(setting(&mut client, "t", "retention.ms"), ("604800000".into(), DEFAULT));
}

#[test]
fn who_asks_for_a_topic_that_cannot_be_is_told_so() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let long = "x".repeat(250);
    for (may_create, missing) in [(false, 3), (true, 0)] {
        let names = ["not a name", &long, "", "..", "missing"];
        let topics = names.map(|topic| {
            metadata_request::MetadataRequestTopic::default().with_name(Some(name(topic)))
        });
        let request = MetadataRequest::default()
            .with_topics(Some(topics.to_vec()))
            .with_allow_auto_topic_creation(may_create);
        let topics = client.call(&request, 12).topics;
        let codes: Vec<i16> = topics.iter().map(|topic| topic.error_code).collect();
        assert_eq!(codes, [17, 17, 17, 17, missing]);
    }
}

#[test]
fn a_producer_learns_the_time_that_the_broker_gave_its_records() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let settings = [("message.timestamp.type", "LogAppendTime")];
    assert_eq!(create(&mut client, "t", 1, &settings), 0);
    let response = client.call(&produce("t", batch(&["one", "two"])), 9);
    assert_eq!(produced(&response), (0, 0));
    let told = response.responses[0].partition_responses[0].log_append_time_ms;
    assert!(told > 1_700_000_000_000, "the producer's own time is {told}");
    server.stop().unwrap();
    let view = loglane::View::open(dir.path()).unwrap();
    let stored = view.partition("t", 0).unwrap().records(0).next().unwrap().unwrap();
    assert_eq!(stored.timestamp, told);
}

#[test]
fn partitions_are_added_and_listed_page_by_page() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    assert_eq!(create(&mut client, "a.b", 2, &[]), 0);
    assert_eq!(create(&mut client, "a_b", 2, &[]), 17, "their names collide");
    assert_eq!(create(&mut client, "c", 2, &[]), 0);
    let mut grow = |count| {
        let topic = CreatePartitionsTopic::default().with_name(name("a.b")).with_count(count);
        let request = CreatePartitionsRequest::default()
            .with_topics(vec![topic.with_assignments(None)])
            .with_timeout_ms(10_000);
        client.call(&request, 3).results[0].error_code
    };
    assert_eq!((grow(5), grow(5), grow(1)), (0, 37, 37));
    server.stop().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let (mut found, mut cursor) = (Vec::new(), None);
    loop {
        let request = DescribeTopicPartitionsRequest::default()
            .with_response_partition_limit(3)
            .with_cursor(cursor.take());
        let page = client.call(&request, 0);
        for topic in page.topics {
            let name = topic.name.unwrap().to_string();
            found.extend(topic.partitions.iter().map(|one| (name.clone(), one.partition_index)));
        }
        let Some(next) = page.next_cursor else { break };
        let asked =
            loglane_protocol::messages::describe_topic_partitions_request::Cursor::default();
        let asked = asked.with_topic_name(next.topic_name);
        cursor = Some(asked.with_partition_index(next.partition_index));
    }
    let expected = [("a.b", 0), ("a.b", 1), ("a.b", 2), ("a.b", 3), ("a.b", 4), ("c", 0), ("c", 1)];
    assert_eq!(found, expected.map(|(name, number)| (name.to_owned(), number)));
}

#[test]
fn deleted_records_stay_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    assert_eq!(produced(&client.call(&produce("t", batch(&["a", "b", "c"])), 9)), (0, 0));
    let mut delete = |offset| {
        let partition = DeleteRecordsPartition::default().with_offset(offset);
        let topic =
            DeleteRecordsTopic::default().with_name(name("t")).with_partitions(vec![partition]);
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]);
        let result = client.call(&request, 2).topics[0].partitions[0].clone();
        (result.error_code, result.low_watermark)
    };
    assert_eq!((delete(2), delete(9), delete(-1)), ((0, 2), (1, -1), (0, 3)));
    server.stop().unwrap();
    let view = loglane::View::open(dir.path()).unwrap();
    assert_eq!(view.partition("t", 0).unwrap().log_start_offset().0, 3);
}

/// Sends a request in every version.
fn every_version<R: Request + Message>(client: &mut Client, request: &R) {
    for version in R::VERSIONS.min..=R::VERSIONS.max {
        client.call(request, version);
    }
}

#[test]
fn every_version_has_a_response_that_clients_can_read() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let client = &mut Client::new(&server);
    let topic = |topic| CreatableTopic::default().with_name(name(topic));
    let create = CreateTopicsRequest::default()
        .with_topics(vec![topic("t").with_num_partitions(1).with_replication_factor(1), topic("")]);
    every_version(client, &create);
    let resource = |kind, name| {
        DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configuration_keys(None)
    };
    let resources = vec![resource(TOPIC, "t"), resource(4, "1"), resource(4, ""), resource(99, "")];
    every_version(client, &DescribeConfigsRequest::default().with_resources(resources));
    every_version(client, &AlterConfigsRequest::default());
    every_version(client, &IncrementalAlterConfigsRequest::default());
    every_version(client, &ListConfigResourcesRequest::default());
    every_version(client, &DescribeClusterRequest::default());
    every_version(client, &DescribeLogDirsRequest::default().with_topics(None));
    every_version(client, &DescribeTopicPartitionsRequest::default());
    every_version(client, &ListPartitionReassignmentsRequest::default());
    every_version(client, &AlterPartitionReassignmentsRequest::default());
    every_version(client, &ElectLeadersRequest::default());
    every_version(client, &OffsetForLeaderEpochRequest::default());
    every_version(client, &DescribeAclsRequest::default());
    every_version(client, &CreateAclsRequest::default());
    every_version(client, &DeleteAclsRequest::default());
    every_version(client, &DescribeClientQuotasRequest::default());
    every_version(client, &AlterClientQuotasRequest::default());
    every_version(client, &AlterUserScramCredentialsRequest::default());
    every_version(client, &DescribeUserScramCredentialsRequest::default());
    every_version(client, &DeleteTopicsRequest::default());
    // Not in the list of APIs, and answered all the same.
    assert_eq!(client.call(&UnregisterBrokerRequest::default(), 0).error_code, 35);
    let told = client.call(&ApiVersionsRequest::default(), 3).api_keys;
    assert!(told.iter().all(|api| api.api_key != UnregisterBrokerRequest::KEY));
    let newest = |key| told.iter().find(|api| api.api_key == key).unwrap().max_version;
    assert_eq!(newest(ListOffsetsRequest::KEY), 11);
    let oldest = |key| told.iter().find(|api| api.api_key == key).unwrap().min_version;
    assert_eq!(oldest(ProduceRequest::KEY), 0, "older librdkafka would not compress");
    assert_eq!(newest(DescribeLogDirsRequest::KEY), 5);
}

#[test]
fn log_dirs_are_told_in_a_version_that_the_messages_crate_lacks() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let client = &mut Client::new(&server);
    client.make_topic("t");
    let header = RequestHeader::default()
        .with_request_api_key(DescribeLogDirsRequest::KEY)
        .with_request_api_version(5);
    let mut request = BytesMut::new();
    request.put_i32(0);
    header.encode(&mut request, DescribeLogDirsRequest::header_version(5)).unwrap();
    DescribeLogDirsRequest::default().with_topics(None).encode(&mut request, 4).unwrap();
    let size = i32::try_from(request.len() - 4).unwrap();
    request[..4].copy_from_slice(&size.to_be_bytes());
    std::io::Write::write_all(&mut client.socket, &request).unwrap();
    let mut bytes = client.receive_bytes();
    ResponseHeader::decode(&mut bytes, DescribeLogDirsResponse::header_version(5)).unwrap();
    let response = DescribeLogDirsResponse::decode(&mut bytes, 4).unwrap();
    assert_eq!(response.results[0].topics[0].name.as_str(), "t");
    // The directory is not cordoned. Its tagged fields, and those of the response, are two more zeros.
    assert_eq!(bytes[..], [0]);
}

#[test]
fn a_partition_may_be_moved_to_the_directory_where_it_is() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let client = &mut Client::new(&server);
    client.make_topic("t");
    let told = client.call(&DescribeLogDirsRequest::default().with_topics(None), 4);
    let mut place = |path: &str, topic, number| {
        let topic =
            AlterReplicaLogDirTopic::default().with_name(name(topic)).with_partitions(vec![number]);
        let dir = AlterReplicaLogDir::default().with_path(text(path)).with_topics(vec![topic]);
        let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]);
        client.call(&request, 2).results[0].partitions[0].error_code
    };
    let here = told.results[0].log_dir.as_str();
    assert_eq!(place(here, "t", 0), 0);
    assert_eq!((place(here, "t", 1), place(here, "u", 0)), (9, 9), "there is no such replica");
    assert_eq!(place("/elsewhere", "t", 0), 57, "there is no such directory");
}

#[test]
fn the_broker_alone_decides_about_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let client = &mut Client::new(&server);
    let mut ask = |topic| {
        let partitions = vec![describe_quorum_request::PartitionData::default()];
        let topic = describe_quorum_request::TopicData::default().with_topic_name(name(topic));
        let request =
            DescribeQuorumRequest::default().with_topics(vec![topic.with_partitions(partitions)]);
        every_version(client, &request);
        client.call(&request, 2).topics.remove(0).partitions.remove(0)
    };
    let quorum = ask("__cluster_metadata");
    let voters: Vec<i32> = quorum.current_voters.iter().map(|voter| voter.replica_id.0).collect();
    assert_eq!((quorum.error_code, quorum.leader_id.0, voters), (0, 1, vec![1]));
    assert_eq!(ask("t").error_code, 3);
}

#[test]
fn a_client_that_asks_is_told_what_it_may_do() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let client = &mut Client::new(&server);
    client.make_topic("t");
    let asked = MetadataRequest::default().with_topics(None);
    let mut told = |request: &MetadataRequest, version| {
        let response = client.call(request, version);
        (response.cluster_authorized_operations, response.topics[0].topic_authorized_operations)
    };
    assert_eq!(told(&asked, 8), (i32::MIN, i32::MIN));
    let asked = asked.with_include_topic_authorized_operations(true);
    // What Kafka 4.3.1 tells a client without limits.
    let (cluster, topic) = (0b1_1111_1010_0000, 0b1101_1111_1000);
    assert_eq!(told(&asked, 12), (i32::MIN, topic));
    let asked = asked.with_include_cluster_authorized_operations(true);
    assert_eq!(told(&asked, 8), (cluster, topic));
}

#[test]
fn a_topic_that_collides_with_another_is_not_made_for_a_client_that_asks_for_it() {
    use loglane_protocol::messages::{MetadataRequest, metadata_request::MetadataRequestTopic};
    let dir = tempfile::tempdir().unwrap();
    let server = client::start(dir.path());
    let mut client = Client::new(&server);
    let codes = ["a.b", "a_b", "a.b"].map(|name| {
        let topic = MetadataRequestTopic::default().with_name(Some(text(name).into()));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        client.call(&request.with_allow_auto_topic_creation(true), 12).topics[0].error_code
    });
    assert_eq!(codes, [0, 17, 0]);
    server.stop().unwrap();
}
