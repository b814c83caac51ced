//! A member checks changes of settings before its controller gets them. The controller is scripted, and stores whatever it gets.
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
mod scripted;
#[path = "client/settings.rs"]
mod settings;

use client::{Client, text, until};
use loglane::Uuid;
use loglane_broker::Server;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use loglane_protocol::messages::{IncrementalAlterConfigsRequest, RegisterControllerRecord};
use scripted::Controller;
use settings::{BROKER, TOPIC};

#[test]
fn only_the_resources_that_pass_the_check_reach_the_controller() {
    let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
    controller.state().add_topic("t", Uuid::from_u128(201));
    let server = Server::start(controller.options(dir.path())).unwrap();
    let mut client = Client::new(&server);
    let invalid = Code::InvalidRequest.code();
    assert_eq!(client.alter(BROKER, "", &[("log.retention.ms", Some("-1"))]), 0);
    assert_eq!(client.alter(BROKER, "", &[("log.retention.ms", Some("365d"))]), invalid);

    let resources = [
        (BROKER, "", "min.insync.replicas", "two"),
        (TOPIC, "t", "segment.ms", "77"),
        (BROKER, "2", "min.insync.replicas", "2"),
    ];
    let resources = resources.map(|(kind, name, setting, value)| {
        let config =
            AlterableConfig::default().with_name(text(setting)).with_value(Some(text(value)));
        AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configs(vec![config])
    });
    let request = IncrementalAlterConfigsRequest::default().with_resources(resources.into());
    let codes: Vec<i16> =
        client.call(&request, 1).responses.iter().map(|one| one.error_code).collect();
    assert_eq!(codes, [invalid, 0, invalid]);

    let mut told =
        |kind, name, setting| client.setting(kind, name, setting).value.unwrap().to_string();
    until("the last change has come back", || told(TOPIC, "t", "segment.ms") == "77");
    assert_eq!(
        [told(BROKER, "1", "log.retention.ms"), told(BROKER, "1", "min.insync.replicas")],
        ["-1", "1"]
    );
    server.stop().unwrap();
}

#[test]
fn a_large_request_reaches_the_controller_whole() {
    let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
    controller.state().add_topic("t", Uuid::from_u128(201));
    let server = Server::start(controller.options(dir.path())).unwrap();
    let (mut client, value) = (Client::new(&server), "x".repeat(16 << 10));
    let names: Vec<String> = (0..1100).map(|number| number.to_string()).collect();
    let changes: Vec<_> = names.iter().map(|name| (&**name, Some(&*value))).collect();
    assert_eq!(client.alter(TOPIC, "t", &changes), 0);
    server.stop().unwrap();
}

#[test]
fn a_broker_with_the_id_of_a_voter_does_not_fetch_as_that_voter() {
    for (voter, fetches_as) in [(100, 1), (1, -1)] {
        let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
        let voters = format!("controller.quorum.voters={voter}@127.0.0.1:1");
        Server::start(controller.options_with(dir.path(), &voters)).unwrap().stop().unwrap();
        assert_eq!(controller.state().fetchers, [fetches_as].into());
    }
    let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
    controller.state().add(RegisterControllerRecord::default().with_controller_id(1));
    let server = Server::start(controller.options(dir.path())).unwrap();
    controller.state().fetchers.clear();
    until("it fetches again", || !controller.state().fetchers.is_empty());
    assert_eq!(controller.state().fetchers, [-1].into());
    server.stop().unwrap();
}

#[test]
fn a_check_reads_the_cluster_without_joining_it_or_writing() {
    use loglane_protocol::messages::ConfigRecord;
    let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
    let set = |kind, of, name, value| {
        let record = ConfigRecord::default().with_resource_type(kind).with_resource_name(text(of));
        controller.state().add(record.with_name(text(name)).with_value(Some(text(value))));
    };
    controller.state().add_topic("t", Uuid::from_u128(201));
    set(BROKER, "", "num.io.threads", "9");
    set(TOPIC, "t", "of.a.later.kafka", "1");
    let options = controller.options(dir.path());
    let found = loglane_broker::check(&options).unwrap().join("\n");
    for says in ["num.io.threads", "topic t deletes", "under-replicated", "alone in their ISR"] {
        assert!(found.contains(says), "{found}");
    }
    set(TOPIC, "t", "remote.storage.enable", "true");
    assert!(loglane_broker::check(&options).unwrap_err().to_string().contains("would be offline"));
    let state = controller.state();
    assert_eq!((state.port, &state.fetchers), (None, &[-1].into()));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1, "only meta.properties is there");
}
