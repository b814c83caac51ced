//! A transaction is seen whole or not at all, by the clients of every version, also when the broker starts anew in its middle.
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
#[path = "client/producer.rs"]
mod producer;

use client::{Client, produce, produced, text, until};
use loglane_broker::{Options, Server};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{
    AddOffsetsToTxnRequest, ApiVersionsRequest, GroupId, InitProducerIdRequest,
    ListTransactionsRequest,
};
use producer::{Producer, id_of, stable_end};

/// A broker whose log of transactions is made in no time.
fn start(dir: &std::path::Path) -> Server {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    options.transaction_log_partitions = 2;
    Server::start(options).unwrap()
}

#[test]
fn a_committed_transaction_is_there_when_its_commit_is_answered_in_every_version() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("a");
    let features = client.call(&ApiVersionsRequest::default(), 4).finalized_features;
    assert_eq!((&*features[0].name, features[0].max_version_level), ("transaction.version", 2));
    let mut producer = Producer::new(&mut client, "id", 60_000);
    let mut end = 0;
    // New clients have Produce add the partition, and get a new epoch each time.
    for (version, end_version) in [(12, 5), (12, 5), (11, 4), (9, 3), (3, 0)] {
        let epoch = producer.epoch;
        if version < 12 {
            let early = producer.send(&mut client, "a", 0, version);
            let expected =
                if version == 11 { Code::TransactionAbortable } else { Code::InvalidTxnState };
            assert_eq!(early, expected.code(), "the partition is not part of the transaction");
            assert_eq!(producer.add(&mut client, "a", end_version.min(3)), 0);
        }
        let sequence = if version == 9 {
            1
        } else if version == 3 {
            2
        } else {
            0
        };
        assert_eq!(producer.send(&mut client, "a", sequence, version), 0, "version {version}");
        assert_eq!(stable_end(&mut client, "a"), end, "nothing is seen before the commit");
        assert_eq!(producer.state(&mut client), "Ongoing");
        assert_eq!(producer.end(&mut client, true, end_version), 0);
        end += 2;
        assert_eq!(stable_end(&mut client, "a"), end, "the record and the marker");
        assert_eq!(producer.epoch, epoch + i16::from(end_version == 5));
    }
    server.stop().unwrap();
}

#[test]
fn a_new_instance_fences_the_one_before_and_aborts_what_it_left() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("a");
    let mut old = Producer::new(&mut client, "id", 60_000);
    assert_eq!(old.send(&mut client, "a", 0, 12), 0);
    let new = Producer::new(&mut client, "id", 60_000);
    assert_eq!((new.id, new.epoch), (old.id, old.epoch + 2));
    assert_eq!(stable_end(&mut client, "a"), 2, "the old transaction is over");
    assert_eq!(old.send(&mut client, "a", 1, 12), Code::InvalidProducerEpoch.code());
    assert_eq!(old.end(&mut client, true, 5), Code::ProducerFenced.code());
    assert_eq!(old.end(&mut client, true, 1), Code::InvalidProducerEpoch.code());
    server.stop().unwrap();
}

#[test]
fn a_transaction_goes_on_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("a");
    // The longest time that there is: `transactions/expiration.rs` tests what ends by itself.
    let mut producer = Producer::new(&mut client, "id", 900_000);
    assert_eq!(producer.send(&mut client, "a", 0, 12), 0);
    drop(client);
    server.stop().unwrap();

    let server = start(dir.path());
    let mut client = Client::new(&server);
    assert_eq!(producer.state(&mut client), "Ongoing");
    assert_eq!(producer.send(&mut client, "a", 1, 12), 0);
    assert_eq!(producer.end(&mut client, true, 5), 0);
    assert_eq!(stable_end(&mut client, "a"), 3);
    server.stop().unwrap();
}

#[test]
fn a_batch_does_not_overtake_the_first_one_of_its_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("a");
    let mut producer = Producer::new(&mut client, "id", 900_000);
    let early = Code::OutOfOrderSequenceNumber.code();
    for offset in [0, 3] {
        // The first batch was refused, and the second one was on its way.
        assert_eq!(producer.send(&mut client, "a", 1, 12), early);
        assert_eq!(producer.send(&mut client, "a", 0, 12), 0);
        assert_eq!(producer.send(&mut client, "a", 1, 12), 0);
        assert_eq!(producer.end(&mut client, true, 5), 0);
        assert_eq!(stable_end(&mut client, "a"), offset + 3);
    }
    // Older clients count on from one transaction to the next: the partition may have forgotten them meanwhile.
    let old = Producer::new(&mut client, "old", 900_000);
    assert_eq!(old.add(&mut client, "a", 3), 0);
    assert_eq!(old.send(&mut client, "a", 7, 9), 0);
    server.stop().unwrap();
}

#[test]
fn transactions_begin_anew_when_somebody_deletes_all_topics() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("a");
    client.make_topic("b");
    let old = Producer::new(&mut client, "id", 900_000);
    for topic in ["a", "b"] {
        assert_eq!(old.send(&mut client, topic, 0, 12), 0);
    }
    client.delete_topics(&["a", "__transaction_state"]);
    // Nobody can end the transaction any more, so that it does not hold up those who read the other topic.
    until("the transaction ends", || stable_end(&mut client, "b") == 2);
    client.make_topic("a");
    let mut new = Producer::new(&mut client, "id", 900_000);
    assert_eq!(new.send(&mut client, "a", 0, 12), 0);
    assert_eq!(new.end(&mut client, true, 5), 0);
    assert_eq!(stable_end(&mut client, "a"), 2);
    server.stop().unwrap();
}

#[test]
fn odd_requests_get_kafkas_codes() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("a");
    let mut nobody = Producer { transactional_id: "nobody", id: 7, epoch: 0 };
    let unknown = Code::InvalidProducerIdMapping.code();
    assert_eq!(nobody.send(&mut client, "a", 0, 12), unknown);
    assert_eq!(nobody.end(&mut client, true, 5), unknown);
    let offsets = AddOffsetsToTxnRequest::default()
        .with_transactional_id(id_of("nobody"))
        .with_group_id(GroupId(text("group")));
    assert_eq!(client.call(&offsets, 4).error_code, unknown);
    let without_id = client.call(&produce("a", nobody.batch(0)), 12);
    let refused = Code::TransactionalIdAuthorizationFailed.code();
    assert_eq!(produced(&without_id).0, refused);

    for (id, timeout_ms, code) in [
        ("", 1000, Code::InvalidRequest),
        ("id", 0, Code::InvalidTransactionTimeout),
        ("id", 900_001, Code::InvalidTransactionTimeout),
    ] {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(id_of(id)))
            .with_transaction_timeout_ms(timeout_ms);
        assert_eq!(client.call(&request, 4).error_code, code.code());
    }
    let mut producer = Producer::new(&mut client, "id", 1000);
    assert_eq!(producer.add(&mut client, "missing", 5), Code::UnknownTopicOrPartition.code());
    assert_eq!(producer.end(&mut client, true, 5), Code::InvalidTxnState.code());
    for (pattern, code, count) in
        [("i.", 0, 1), ("i", 0, 0), ("(", Code::InvalidRegularExpression.code(), 0)]
    {
        let request = ListTransactionsRequest::default()
            .with_duration_filter(-1)
            .with_transactional_id_pattern(Some(text(pattern)));
        let response = client.call(&request, 2);
        assert_eq!((response.error_code, response.transaction_states.len()), (code, count));
    }
    server.stop().unwrap();
}
