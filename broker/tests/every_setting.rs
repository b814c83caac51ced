//! Every setting and metadata record of Apache Kafka is served, harmless or refused. `kafka/verdicts.txt` says which, and the broker is
//! asked whether that is true. `make kafka-names` takes the names from Kafka's own classes.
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
#[path = "client/settings.rs"]
mod settings;

use client::{Client, start};
use loglane_broker::{Options, Properties};
use loglane_protocol::messages::MetadataRecord;
use settings::{GROUP, TOPIC};
use std::collections::BTreeMap;

const KAFKA: &str = include_str!("../src/configs/kafka.tsv");
const VERDICTS: &str = include_str!("kafka/verdicts.txt");

/// A setting or a record.
struct Row {
    name: &'static str,
    verdict: &'static str,
    /// A value to try.
    value: &'static str,
    /// Its line of Kafka's table, behind the name.
    cells: Vec<&'static str>,
}

/// All that Kafka has of one kind. Each is in exactly one row of the verdicts, which have nothing else.
fn rows(kind: &str) -> Vec<Row> {
    let (mut verdicts, mut heading) = (BTreeMap::new(), ("", ""));
    for line in VERDICTS.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if !line.starts_with(' ') {
            heading = line.split_once(':').unwrap().0.split_once(' ').unwrap();
            assert!(["served", "harmless", "refused"].contains(&heading.1), "{line}");
            continue;
        }
        for entry in line.split_whitespace().filter(|_| heading.0 == kind) {
            let (name, value) =
                entry.split_once('=').map_or((entry, None), |(name, value)| (name, Some(value)));
            assert!(verdicts.insert(name, (heading.1, value)).is_none(), "{name} is in two rows");
        }
    }
    let lines = KAFKA.lines().map(|line| line.split('\t').collect::<Vec<_>>());
    let rows = lines.filter(|cells| cells[0] == kind).map(|cells| {
        let name = cells[1];
        let (verdict, value) =
            verdicts.remove(name).unwrap_or_else(|| panic!("{kind} {name} is in no row"));
        let default =
            cells.get(4).map_or("", |default| if *default == "null" { "1" } else { default });
        Row { name, verdict, value: value.unwrap_or(default), cells: cells[2..].to_vec() }
    });
    let rows: Vec<Row> = rows.collect();
    assert!(verdicts.is_empty() && !rows.is_empty(), "Kafka does not have {verdicts:?}");
    rows
}

#[test]
fn every_setting_of_brokers_is_served_harmless_or_refused() {
    for Row { name, verdict, value, .. } in rows("broker") {
        // Whether a single broker and a member say that it has no effect, or why they do not start.
        let told = ["", "process.roles=broker\ncontroller.quorum.bootstrap.servers=localhost:1"]
            .map(|file| {
                let mut properties = Properties::default();
                properties.read(file.as_bytes()).unwrap();
                properties.set(name, value).unwrap();
                let told =
                    properties.apply(&mut Options::new("")).map_err(|why| why.to_string())?;
                assert_eq!(told.unknown, [""; 0]);
                Ok::<bool, String>(told.without_effect.iter().any(|known| known == name))
            });
        let is_so = match verdict {
            "served" => told.iter().any(|told| *told != Ok(true)),
            "harmless" => told.iter().all(|told| *told == Ok(true)),
            _ => told.iter().all(|told| told.as_ref().is_err_and(|why| why.contains(name))),
        };
        assert!(is_so, "{name}={value} is not {verdict}: {told:?}");
    }
}

#[test]
fn every_setting_of_topics_and_groups_is_served_harmless_or_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    for (kind, number) in [("topic", TOPIC), ("group", GROUP)] {
        for Row { name, verdict, value, .. } in rows(kind) {
            let code = client.alter(number, "t", &[(name, Some(value))]);
            assert_eq!(code != 0, verdict == "refused", "{kind} {name}={value}");
            if code == 0 {
                let told = client.setting(number, "t", name);
                assert_eq!(told.value.unwrap().as_str(), value, "{name}");
                let said = told.documentation.unwrap();
                let has_no_effect =
                    said.starts_with("Stored for tools") && !said.contains("In a cluster");
                assert_eq!(has_no_effect, verdict == "harmless", "{name}: {said:?}");
            }
        }
    }
    server.stop().unwrap();
}

/// The image of a cluster has an arm for each type that can be read, or it would not compile.
#[test]
fn every_metadata_record_can_be_read_in_its_latest_version() {
    for Row { name, cells, .. } in rows("record") {
        let [kind, version] = [cells[0], cells[1]].map(|number| number.parse::<u8>().unwrap());
        // A record without fields is too short. That is another error than for a type or a version that is not known.
        let why = MetadataRecord::decode(vec![1, kind, version].into()).unwrap_err().to_string();
        assert!(why.contains("ends too soon"), "{name}: {why}");
    }
}
