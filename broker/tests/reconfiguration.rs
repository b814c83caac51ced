//! Dynamic settings hold while the broker runs and after a restart, or are refused: on a single broker, and on a member of a cluster.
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
mod tls;

use client::{Client, until};
use loglane_broker::{Error, LogLevels, Options, Properties, Server};
use loglane_protocol::messages::DescribeConfigsRequest;
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use scripted::Controller;
use settings::BROKER;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use tls::{certificate, connect};
use tracing::level_filters::LevelFilter;

const INVALID_REQUEST: i16 = 42;

fn is_served<S: Read + Write>(mut client: Client<S>) -> bool {
    let api_versions = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255];
    matches!(
        client.socket.write_all(&api_versions).and_then(|()| client.socket.read(&mut [0])),
        Ok(1)
    )
}

/// Runs a test on a single broker and on a member. It gets what starts the broker, again and again on one directory.
fn on_both(test: impl Fn(&dyn Fn() -> Result<Server, Error>, &Path)) {
    let file = format!(
        "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0\nssl.client.auth=required\nssl.keystore.location={}\nssl.truststore.location={}\n",
        certificate("server.pem").display(),
        certificate("ca.pem").display()
    );
    for controller in [None, Some(Controller::start())] {
        let dir = tempfile::tempdir().unwrap();
        let of_member = controller.as_ref().map_or(String::new(), |one| one.format(dir.path()));
        let start = || {
            let (mut properties, mut options) = (Properties::default(), Options::new(dir.path()));
            properties.read(format!("{of_member}{file}").as_bytes()).unwrap();
            properties.apply(&mut options).unwrap();
            Server::start(options)
        };
        test(&start, dir.path());
    }
}

#[test]
fn another_truststore_keeps_the_old_authority_out() {
    on_both(|start, dir| {
        const NAME: &str = "listener.name.ssl.ssl.truststore.location";
        let who = |server: &Server| {
            ["client.pem", "self-signed.pem"]
                .map(|shows| is_served(connect(server.listeners()[1].0, Some(shows))))
        };
        let set = |server: &Server, name, file: Option<&str>| {
            let path = file.map(certificate);
            Client::new(server).alter(
                BROKER,
                "1",
                &[(name, path.as_ref().and_then(|path| path.to_str()))],
            )
        };
        let server = start().unwrap();
        assert_eq!(who(&server), [true, false]);
        assert_eq!(set(&server, NAME, Some("missing.pem")), INVALID_REQUEST);
        assert_eq!(
            set(&server, "listener.name.sl.ssl.truststore.location", Some("ca.pem")),
            INVALID_REQUEST
        );
        assert_eq!(set(&server, NAME, Some("self-signed.pem")), 0);
        until("the new truststore holds", || who(&server) == [false, true]);
        until("tools are told of it", || {
            let request = DescribeConfigsRequest::default().with_resources(vec![
                DescribeConfigsResource::default()
                    .with_resource_type(BROKER)
                    .with_resource_name(client::text("1"))
                    .with_configuration_keys(None),
            ]);
            let told = Client::new(&server).call(&request, 4).results.remove(0).configs;
            told.iter()
                .any(|one| one.name.as_str() == NAME && one.is_sensitive && one.value.is_none())
        });
        let kept = dir.join("loglane-defaults.json");
        let is_private = kept.metadata().unwrap().permissions().mode() & 0o077 == 0;
        assert!(is_private || !std::fs::read_to_string(kept).unwrap().contains(NAME));
        server.stop().unwrap();

        let server = start().unwrap();
        assert_eq!(who(&server), [false, true]);
        assert_eq!(set(&server, NAME, None), 0);
        until("the file holds again", || who(&server) == [true, false]);
        server.stop().unwrap();
    });
}

#[test]
fn limits_of_connections_change_and_what_is_not_served_is_refused() {
    on_both(|start, _| {
        let server = start().unwrap();
        let mut admin = Client::new(&server);
        const NAME: &str = "max.connections.per.ip.overrides";
        assert_eq!(admin.alter(BROKER, "", &[(NAME, Some("127.0.0.1:1"))]), 0);
        until("a second client is kept out", || !is_served(Client::new(&server)));
        assert_eq!(admin.alter(BROKER, "", &[(NAME, None)]), 0);
        until("it gets in again", || is_served(Client::new(&server)));
        for (name, value) in
            [("num.io.threads", "16"), ("listener.name.ssl.ssl.client.auth", "none")]
        {
            assert_eq!(admin.alter(BROKER, "1", &[(name, Some(value))]), INVALID_REQUEST, "{name}");
        }
        server.stop().unwrap();
    });
}

#[test]
fn a_member_tells_its_controllers_of_a_cordon() {
    let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
    let options = controller.options_with(dir.path(), "broker.heartbeat.interval.ms=100");
    let server = Server::start(options).unwrap();
    for value in [Some("*"), None] {
        assert_eq!(Client::new(&server).alter(BROKER, "1", &[("cordoned.log.dirs", value)]), 0);
        until("a heartbeat tells it", || controller.state().is_cordoned == value.is_some());
    }
    server.stop().unwrap();
}

#[test]
fn a_broker_does_not_start_with_the_old_truststore_when_the_new_one_is_gone() {
    on_both(|start, dir| {
        let path = dir.join("trusted.pem");
        std::fs::copy(certificate("self-signed.pem"), &path).unwrap();
        let server = start().unwrap();
        let change = [("listener.name.ssl.ssl.truststore.location", path.to_str())];
        assert_eq!(Client::new(&server).alter(BROKER, "1", &change), 0);
        server.stop().unwrap();
        std::fs::remove_file(path).unwrap();
        assert!(start().map(drop).unwrap_err().to_string().contains("trusted.pem"));
    });
}

#[derive(Debug, Default)]
struct Levels(Mutex<BTreeMap<String, Option<LevelFilter>>>);

impl LogLevels for Levels {
    fn level(&self, target: &str) -> LevelFilter {
        self.0.lock().unwrap().get(target).copied().flatten().unwrap_or(LevelFilter::WARN)
    }

    fn set_level(&self, target: &str, level: Option<LevelFilter>) {
        self.0.lock().unwrap().insert(target.to_owned(), level);
    }
}

#[test]
fn a_member_changes_the_levels_of_its_log_without_its_controller() {
    const LOGGER: i8 = 8;
    let (dir, controller, levels) =
        (tempfile::tempdir().unwrap(), Controller::start(), Arc::new(Levels::default()));
    controller.state().refuses_envelopes = true;
    let mut options = controller.options(dir.path());
    options.log_levels = Some(Arc::clone(&levels) as _);
    let server = Server::start(options).unwrap();
    let mut client = Client::new(&server);
    let changes = [
        ("loglane_broker.cluster", Some("DEBUG")),
        ("kafka.log", Some("DEBUG")),
        ("root", Some("LOUD")),
        ("root", None),
    ];
    assert_eq!(
        changes.map(|change| client.alter(LOGGER, "1", &[change])),
        [0, 40, 40, INVALID_REQUEST]
    );
    assert_eq!(levels.level("loglane_broker::cluster"), LevelFilter::DEBUG);
    assert_eq!(
        client.setting(LOGGER, "1", "loglane_broker.cluster").value.as_deref(),
        Some("DEBUG")
    );
    server.stop().unwrap();
}
