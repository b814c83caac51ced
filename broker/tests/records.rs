//! Records go in by Produce and come out by Fetch as they were sent, in every version, also after a restart.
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

use bytes::Bytes;
use client::{Client, batch, produce, produced, start, text};
use loglane::Uuid;
use loglane::format::{BatchBuilder, Batches, Codec};
use loglane_protocol::Message;
use loglane_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::{
    ApiVersionsRequest, CreateTopicsRequest, FetchRequest, FetchResponse, ListOffsetsRequest,
    MetadataRequest, ProduceRequest, TopicName,
};
use std::io::Write;

/// A fetch of some partitions of one topic, from these offsets.
fn fetch(topic: &str, id: Uuid, version: i16, from: &[(i32, i64)]) -> FetchRequest {
    let partitions = from.iter().map(|(number, offset)| {
        FetchPartition::default()
            .with_partition(*number)
            .with_fetch_offset(*offset)
            .with_partition_max_bytes(1 << 20)
    });
    let wanted = FetchTopic::default().with_partitions(partitions.collect());
    let wanted = match version {
        13.. => wanted.with_topic_id(id),
        _ => wanted.with_topic(TopicName(text(topic))),
    };
    let topics = if from.is_empty() { vec![] } else { vec![wanted] };
    FetchRequest::default().with_max_bytes(1 << 20).with_min_bytes(1).with_topics(topics)
}

/// The values in a response, partition by partition.
fn values(response: &FetchResponse) -> Vec<(i32, Vec<String>)> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let values = |records: &Bytes| {
        let batches = Batches::new(records).map(|batch| batch.unwrap().1.decode().unwrap());
        let mut values = Vec::new();
        for records in batches {
            let texts = records
                .records()
                .map(|record| String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap());
            values.extend(texts);
        }
        values
    };
    partitions
        .map(|partition| {
            assert_eq!(partition.error_code, 0);
            (partition.partition_index, partition.records.as_ref().map(values).unwrap_or_default())
        })
        .collect()
}

fn id_of(client: &mut Client, topic: &str) -> Uuid {
    let topics = client.call(&MetadataRequest::default().with_topics(None), 12).topics;
    topics.iter().find(|found| found.name.as_ref().unwrap().as_str() == topic).unwrap().topic_id
}

#[test]
fn records_come_back_in_every_version_and_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    let id = id_of(&mut client, "t");
    let versions = ProduceRequest::VERSIONS;
    let mut expected = Vec::new();
    for version in versions.min..=versions.max {
        let value = format!("by version {version}");
        let mut request = produce("t", batch(&[&value]));
        if version >= 13 {
            request.topic_data[0].topic_id = id;
            request.topic_data[0].name = TopicName::default();
        }
        assert_eq!(produced(&client.call(&request, version)), (0, expected.len() as i64));
        expected.push(value);
    }
    // Larger than what is copied into a response, so it goes out by sendfile.
    expected.push("x".repeat(100_000));
    let large = produce("t", batch(&[expected.last().unwrap()]));
    assert_eq!(produced(&client.call(&large, 9)).0, 0);
    let check = |client: &mut Client| {
        let versions = FetchRequest::VERSIONS;
        for version in versions.min..=versions.max {
            let response = client.call(&fetch("t", id, version, &[(0, 0)]), version);
            assert_eq!(values(&response), [(0, expected.clone())], "version {version}");
        }
    };
    check(&mut client);
    server.stop().unwrap();
    let server = start(dir.path());
    check(&mut Client::new(&server));
}

#[test]
fn offsets_are_listed_in_every_version() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    assert_eq!(produced(&client.call(&produce("t", batch(&["a", "b"])), 9)), (0, 0));
    let versions = ListOffsetsRequest::VERSIONS;
    for version in versions.min..=versions.max {
        for (time, offset) in [(-2, 0), (-1, 2), (1_700_000_000_000, 0)] {
            let partition = ListOffsetsPartition::default().with_timestamp(time);
            let topic = ListOffsetsTopic::default().with_name(TopicName(text("t")));
            let topic = topic.with_partitions(vec![partition]);
            let request = ListOffsetsRequest::default().with_topics(vec![topic]);
            let listed = client.call(&request, version).topics[0].partitions[0].clone();
            let epoch = if version < 4 { -1 } else { 0 };
            let found = (listed.error_code, listed.offset, listed.leader_epoch);
            assert_eq!(found, (0, offset, epoch), "version {version}, time {time}");
        }
    }
}

#[test]
fn appends_that_are_sent_together_are_answered_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    for number in 0..200 {
        client.send(&produce("t", batch(&[&number.to_string()])), 9);
    }
    client.send(&fetch("t", Uuid::nil(), 11, &[(0, 0)]), 11);
    for number in 0..200 {
        assert_eq!(produced(&client.receive::<ProduceRequest>(9)), (0, number));
    }
    let all = values(&client.receive::<FetchRequest>(11));
    assert_eq!(all[0].1, (0..200).map(|number| number.to_string()).collect::<Vec<_>>());
}

#[test]
fn a_fetch_at_the_end_waits_for_the_next_record() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let (mut reader, mut writer) = (Client::new(&server), Client::new(&server));
    writer.make_topic("t");
    // Method: the test would take an hour if the record did not wake it.
    reader.send(&fetch("t", Uuid::nil(), 11, &[(0, 0)]).with_max_wait_ms(3_600_000), 11);
    assert_eq!(produced(&writer.call(&produce("t", batch(&["a"])), 9)), (0, 0));
    assert_eq!(values(&reader.receive::<FetchRequest>(11)), [(0, vec!["a".to_owned()])]);
}

#[test]
fn a_session_gives_what_is_new_of_what_it_knows() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    client.make_topic("u");
    client.call(&produce("t", batch(&["a"])), 9);
    let new = fetch("t", Uuid::nil(), 11, &[(0, 0)]).with_session_epoch(0);
    let first = client.call(&new, 11);
    let next = |epoch, request: FetchRequest| {
        request.with_session_id(first.session_id).with_session_epoch(epoch)
    };
    assert_ne!(first.session_id, 0);
    // The client has read one record of t, and begins with u.
    let moved = fetch("t", Uuid::nil(), 11, &[(0, 1)]);
    let mut both = next(1, moved);
    both.topics.extend(fetch("u", Uuid::nil(), 11, &[(0, 0)]).topics);
    assert_eq!(values(&client.call(&both, 11)), [(0, vec![])], "u was not told yet");
    client.call(&produce("t", batch(&["b"])), 9);
    let nothing_new = || fetch("", Uuid::nil(), 11, &[]);
    assert_eq!(values(&client.call(&next(2, nothing_new()), 11)), [(0, vec!["b".to_owned()])]);
    let forgotten =
        ForgottenTopic::default().with_topic(TopicName(text("t"))).with_partitions(vec![0]);
    let without = next(3, nothing_new()).with_forgotten_topics_data(vec![forgotten]);
    assert_eq!(values(&client.call(&without, 11)), []);
    assert_eq!(client.call(&next(3, nothing_new()), 11).error_code, 71, "an epoch that is over");
    assert_eq!(Client::new(&server).call(&next(4, nothing_new()), 11).error_code, 70);
}

#[test]
fn a_session_goes_on_when_its_topic_is_deleted_and_made_again() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    let id = id_of(&mut client, "t");
    let error = |response: &FetchResponse| response.responses[0].partitions[0].error_code;
    // By name, and by id.
    for version in [12, 13] {
        let topic = if version == 12 { "t" } else { "" };
        let first = fetch(topic, id_of(&mut client, "t"), version, &[(0, 0)]).with_session_epoch(0);
        let first = client.call(&first, version);
        let next = |epoch| {
            let next = fetch("", Uuid::nil(), version, &[]).with_session_id(first.session_id);
            next.with_session_epoch(epoch)
        };
        client.delete_topics(&["t"]);
        let expected = if version == 12 { 3 } else { 100 };
        assert_eq!(error(&client.call(&next(1), version)), expected, "version {version}");
        client.make_topic("t");
        assert_eq!(produced(&client.call(&produce("t", batch(&["new"])), 9)), (0, 0));
        let found = client.call(&next(2), version);
        match version {
            12 => assert_eq!(values(&found), [(0, vec!["new".to_owned()])]),
            // It is another topic, and its client has to ask for it.
            _ => assert_eq!(error(&found), expected),
        }
    }
    assert_ne!(id_of(&mut client, "t"), id);
}

#[test]
fn what_is_not_kafkas_protocol_ends_its_connection_and_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    for request in ["GET / HTTP/1.1\r\n\r\n", "\0\0\0\x02ab", "\0\0\0\x08\0\x01\0\x04abcd"] {
        let mut other = Client::new(&server);
        other.socket.write_all(request.as_bytes()).unwrap();
        assert!(other.is_ended(), "{request:?}");
    }
    // An unknown version of this one request gets the versions that there are.
    client.send(&ApiVersionsRequest::default(), 4);
    assert_eq!(client.receive::<ApiVersionsRequest>(4).error_code, 0);
}

#[test]
fn a_batch_that_is_damaged_is_refused_alone() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    let mut damaged = batch(&["abc"]).to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    assert_eq!(produced(&client.call(&produce("t", damaged.into()), 9)).0, 2);
    assert_eq!(produced(&client.call(&produce("t", Bytes::new()), 9)).0, 87);
    assert_eq!(produced(&client.call(&produce("no", batch(&["a"])), 9)).0, 3);
    assert_eq!(produced(&client.call(&produce("t", batch(&["abc"])), 9)), (0, 0));
}

#[test]
fn a_producer_learns_which_records_of_a_batch_a_topic_does_not_take() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let mut create = |name, setting, value| {
        let config = CreatableTopicConfig::default().with_name(text(setting));
        let topic = CreatableTopic::default()
            .with_name(TopicName(text(name)))
            .with_num_partitions(1)
            .with_replication_factor(1)
            .with_configs(vec![config.with_value(Some(text(value)))]);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]);
        assert_eq!(client.call(&request.with_timeout_ms(10_000), 7).topics[0].error_code, 0);
    };
    create("compacted", "cleanup.policy", "compact");
    create("timely", "message.timestamp.before.max.ms", "1000");
    for codec in [Codec::None, Codec::Lz4] {
        let mut batch = BatchBuilder::new(codec);
        for key in [Some("a"), None, Some("b"), None] {
            // Without a time, or from 1970.
            let time = if key.is_some() { -1 } else { 0 };
            batch.append(time, key.map(str::as_bytes), Some(b"v"), &[]).unwrap();
        }
        let batch = Bytes::copy_from_slice(batch.build().unwrap().as_ref());
        for version in ProduceRequest::VERSIONS.min.max(3)..=12 {
            for (topic, code) in [("compacted", 87), ("timely", 32)] {
                let response = client.call(&produce(topic, batch.clone()), version);
                assert_eq!(produced(&response), (code, -1), "{topic}");
                let errors = &response.responses[0].partition_responses[0].record_errors;
                let refused: Vec<i32> = errors.iter().map(|error| error.batch_index).collect();
                let told: &[i32] = if version < 8 { &[] } else { &[1, 3] };
                assert_eq!(refused, told, "{topic}, version {version}, {codec}");
            }
        }
    }
}

#[test]
fn only_the_first_batch_of_a_response_may_be_larger_than_the_client_asked_for() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let value = "v".repeat(900);
    for topic in ["a", "b"] {
        client.make_topic(topic);
        for _ in 0..3 {
            assert_eq!(produced(&client.call(&produce(topic, batch(&[&value])), 9)).0, 0);
        }
    }
    let mut count = |response_max, partition_max| {
        let mut request = fetch("a", Uuid::nil(), 11, &[(0, 0)]).with_max_bytes(response_max);
        request.topics.extend(fetch("b", Uuid::nil(), 11, &[(0, 0)]).topics);
        for topic in &mut request.topics {
            topic.partitions[0].partition_max_bytes = partition_max;
        }
        let found = values(&client.call(&request, 11));
        (found[0].1.len(), found[1].1.len())
    };
    assert_eq!(count(1, 1 << 20), (1, 0));
    assert_eq!(count(1_500, 1 << 20), (1, 0), "what is left has no room for a batch");
    assert_eq!(count(2_500, 1_000), (1, 1));
    assert_eq!(count(1 << 20, 500), (1, 0), "the limit of a partition holds too");
}

#[test]
fn a_leader_epoch_that_a_client_names_is_checked() {
    let dir = tempfile::tempdir().unwrap();
    // A leader of Apache Kafka has written to the directory in epoch 3.
    let engine = loglane::Engine::open(loglane::Config::new(dir.path())).unwrap();
    let leader_epoch = Some(loglane::LeaderEpoch(3));
    let options = loglane::AppendOptions { leader_epoch, ..loglane::AppendOptions::durable() };
    engine.create_topic("t", 1).unwrap()[0].append_records(["a"], options).unwrap();
    engine.close().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let (fenced, unknown) = (74, 75);
    for (epoch, code) in [(-1, 0), (2, fenced), (3, 0), (4, unknown)] {
        let mut request = fetch("t", Uuid::nil(), 11, &[(0, 0)]);
        request.topics[0].partitions[0].current_leader_epoch = epoch;
        let fetched = client.call(&request, 11).responses[0].partitions[0].error_code;
        let partition = ListOffsetsPartition::default().with_current_leader_epoch(epoch);
        let topic = ListOffsetsTopic::default().with_name(TopicName(text("t")));
        let topic = topic.with_partitions(vec![partition.with_timestamp(-1)]);
        let listed = client.call(&ListOffsetsRequest::default().with_topics(vec![topic]), 7);
        assert_eq!(
            [fetched, listed.topics[0].partitions[0].error_code],
            [code; 2],
            "epoch {epoch}"
        );
    }
}

#[test]
fn topics_from_a_kafka_without_topic_ids_keep_their_own_records() {
    let dir = tempfile::tempdir().unwrap();
    let engine = loglane::Engine::open(loglane::Config::new(dir.path())).unwrap();
    for name in ["a", "b"] {
        let durable = loglane::AppendOptions::durable();
        engine.create_topic(name, 1).unwrap()[0].append_records([name], durable).unwrap();
    }
    engine.close().unwrap();
    for file in ["a-0/partition.metadata", "b-0/partition.metadata", "loglane-settings"] {
        std::fs::remove_file(dir.path().join(file)).unwrap();
    }
    let server = start(dir.path());
    let mut client = Client::new(&server);
    for name in ["a", "b"] {
        assert!(id_of(&mut client, name).is_nil());
        let response = client.call(&fetch(name, Uuid::nil(), 11, &[(0, 0)]), 11);
        assert_eq!(values(&response), [(0, vec![name.to_owned()])]);
    }
}
