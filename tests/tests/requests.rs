//! Random requests for every API and version that `loglane serve` names: the broker stays the same process, in little memory, and serves
//! others afterwards. A single broker and a member of a cluster get the same requests.
//!
//! Method: requests from a seed, whose bodies are random bytes, damaged messages, and messages with odd values.
//!
//! | variable | |
//! |---|---|
//! | `REQUESTS` | how many requests of each version: 24, and 10,000 with `make requests` |
//! | `APIS` | the numbers of the APIs, such as `0,3`; without it, all that the broker names |
//! | `PROGRAM` | another `loglane` than the one beside this test |
//! | `SEED` | another seed |
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "a test that meets the unexpected should panic"
)]

#[path = "../../broker/tests/client/mod.rs"]
mod client;
#[path = "requests/fields.rs"]
mod fields;
#[path = "../../broker/tests/scripted/mod.rs"]
mod scripted;
#[path = "requests/sender.rs"]
mod sender;

use client::{Client, batch, produce, produced, text};
use fields::{INTERNAL, TOPICS};
use loglane::Uuid;
use loglane_protocol::ResponseError;
use loglane_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use loglane_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use loglane_protocol::messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic;
use loglane_protocol::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;
use loglane_protocol::messages::delete_share_group_state_request::{
    DeleteStateData, PartitionData,
};
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use loglane_protocol::messages::offset_commit_request::OffsetCommitRequestTopic;
use loglane_protocol::messages::{
    AddPartitionsToTxnRequest, AlterClientQuotasRequest, AlterShareGroupOffsetsRequest,
    AlterUserScramCredentialsRequest, ApiKey, ApiVersionsRequest, DeleteShareGroupStateRequest,
    FeatureLevelRecord, FetchRequest, GroupId, OffsetCommitRequest, TopicName, TransactionalId,
};
use rustix::process::{Pid, Signal, kill_process};
use scripted::Controller;
use sender::Sender;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The broker may take this much memory, and [`PARTITION_KIB_MAX`] more for each partition that the requests have asked for.
const MEMORY_MIB_MAX: u64 = 200;
const PARTITION_KIB_MAX: u64 = 8;
/// Clients that send at the same time, each other versions.
const SENDERS: usize = 8;
/// The client that comes after the random requests, and its topic. No request has this name.
const LAST: &str = "last";

#[test]
fn any_request_leaves_a_single_broker_as_it_was() {
    let Some(program) = program() else { return };
    let dir = tempfile::tempdir().unwrap();
    let mut broker = Broker::start(&program, dir.path());
    send_any_requests(&mut broker);
    lift_quotas(broker.address);
    serves_others(broker.address);
    broker.stop();
}

/// Its controller is scripted, and refuses what is forwarded to it. So the topics stay as they are.
#[test]
fn any_request_leaves_a_member_of_a_cluster_as_it_was() {
    let Some(program) = program() else { return };
    let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
    let mut state = controller.state();
    state.refuses_envelopes = true;
    let features = [
        ("group.version", 1),
        ("share.version", 2),
        ("streams.version", 1),
        ("transaction.version", 2),
    ];
    for (name, level) in features {
        state.add(FeatureLevelRecord::default().with_name(name.into()).with_feature_level(level));
    }
    let others = ["__share_group_state", LAST];
    for (name, id) in TOPICS.into_iter().chain(INTERNAL).chain(others).zip(200..) {
        state.add_topic(name, Uuid::from_u128(id));
    }
    drop(state);
    let mut broker = Broker::join(&program, dir.path(), &controller);
    send_any_requests(&mut broker);
    serves_others(broker.address);
    broker.stop();
}

fn send_any_requests(broker: &mut Broker) {
    let versions = versions(broker.address);
    let requests = variable("REQUESTS").map_or(24, |count| count.parse().unwrap());
    let seed = variable("SEED").map_or(1, |seed| seed.parse().unwrap());
    let (next, began) = (AtomicUsize::new(0), Instant::now());
    let send = || {
        while let Some(&(key, version)) = versions.get(next.fetch_add(1, Ordering::Relaxed)) {
            let began = Instant::now();
            if !Sender::new(broker.address, key, version, seed).send(requests) {
                return;
            }
            let (took, now) = (began.elapsed(), broker.memory_mib("VmRSS:"));
            println!("{:?} {version}: {took:.1?}, {now} MiB", ApiKey::try_from(key).unwrap());
        }
    };
    let mut partitions = 0;
    let are_right = std::thread::scope(|scope| {
        let senders: Vec<_> = (0..SENDERS).map(|_| scope.spawn(send)).collect();
        // Some senders create partitions while others delete them.
        while !senders.iter().all(|sender| sender.is_finished()) {
            std::thread::sleep(Duration::from_millis(250));
            partitions = partitions.max(broker.partitions());
        }
        // All of them, since the end of the broker is the end of each.
        senders.into_iter().map(|sender| sender.join().is_ok()).fold(true, bool::min)
    });
    let (sent, took) = (versions.len() as u64 * requests, began.elapsed());
    let said = broker.said();
    assert!(broker.child.try_wait().unwrap().is_none() && !said.contains("panicked"), "{said}");
    assert!(are_right, "the lines above have the answer that is wrong");
    let peak = broker.memory_mib("VmHWM:");
    let partitions = partitions.max(broker.partitions());
    let memory = format!("peak {peak} MiB with up to {partitions} partitions");
    println!("{sent} requests of {} versions took {took:.1?}; {memory}", versions.len());
    assert!(peak < MEMORY_MIB_MAX + partitions * PARTITION_KIB_MAX / 1024, "{memory}");
}

/// Lists of a request take time for each element, not for each pair of elements: a client could keep a core busy for minutes otherwise.
#[test]
fn eight_times_as_many_elements_take_about_eight_times_as_long() {
    let Some(program) = program() else { return };
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(&program, dir.path());
    let mut client = Client::connect(broker.address);
    let name = |number: usize| text(&number.to_string());
    let mut check = |what: &str, send: &dyn Fn(&mut Client, usize)| {
        let [few, many] = [5_000, 40_000].map(|count| {
            let before = broker.processor_ticks();
            send(&mut client, count);
            // So little is not measured well.
            (broker.processor_ticks() - before).max(5)
        });
        assert!(many < 25 * few, "{what}: {few} ticks, and then {many}");
    };
    check("users", &|client, count| {
        let deletions =
            (0..count).map(|number| ScramCredentialDeletion::default().with_name(name(number)));
        let request =
            AlterUserScramCredentialsRequest::default().with_deletions(deletions.collect());
        assert_eq!(client.call(&request, 0).results.len(), count);
    });
    check("transactions", &|client, count| {
        let missing = AddPartitionsToTxnTopic::default().with_name(TopicName(text("missing")));
        let transactions = (0..count).map(|number| {
            AddPartitionsToTxnTransaction::default()
                .with_transactional_id(TransactionalId(name(number)))
                .with_topics(vec![missing.clone().with_partitions(vec![0])])
        });
        let request =
            AddPartitionsToTxnRequest::default().with_transactions(transactions.collect());
        assert_eq!(client.call(&request, 4).results_by_transaction.len(), count);
    });
    broker.stop();
}

/// A request of 100 KB could take 600 MB otherwise.
#[test]
fn a_long_group_id_is_not_copied_for_any_number_of_share_partitions() {
    let Some(program) = program() else { return };
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(&program, dir.path());
    let mut client = Client::connect(broker.address);
    for (count, is_refused) in [(512, false), (513, true)] {
        let partitions = (0..count).map(|index| PartitionData::default().with_partition(index));
        let request = DeleteShareGroupStateRequest::default()
            .with_group_id(text(&"g".repeat(0x7fff)))
            .with_topics(vec![DeleteStateData::default().with_partitions(partitions.collect())]);
        let code = client.call(&request, 0).results[0].partitions[0].error_code;
        assert_eq!(code == ResponseError::InvalidRequest.code(), is_refused, "{count}: {code}");
    }
    broker.stop();
}

/// Each of these requests of 200 KB could take 300 MB and more otherwise.
#[test]
fn a_long_group_id_is_not_copied_for_all_offsets_of_a_request_at_once() {
    let Some(program) = program() else { return };
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(&program, dir.path());
    let mut client = Client::connect(broker.address);
    client.make_topic(LAST);
    let (group, topic) = (GroupId(text(&"g".repeat(0x7fff))), TopicName(text(LAST)));
    let before = broker.memory_mib("VmHWM:");
    let mut commit = |count| {
        let topic = OffsetCommitRequestTopic::default().with_name(topic.clone());
        let topics = vec![topic.with_partitions(vec![Default::default(); count])];
        let request = OffsetCommitRequest::default().with_group_id(group.clone());
        client.call(&request.with_topics(topics), 8).topics[0].partitions[0].error_code
    };
    client::until("the coordinator is there", || commit(1) == 0);
    assert_eq!(commit(10_000), ResponseError::UnknownServerError.code());

    let topic = AlterShareGroupOffsetsRequestTopic::default().with_topic_name(topic);
    let reset = AlterShareGroupOffsetsRequest::default()
        .with_group_id(GroupId(text(&"s".repeat(0x7fff))))
        .with_topics(vec![topic.with_partitions(vec![Default::default(); 3_000])]);
    let partitions = &client.call(&reset, 0).responses[0].partitions;
    assert!(partitions.len() == 3_000 && partitions.iter().all(|one| one.error_code == 0));
    let more = broker.memory_mib("VmHWM:") - before;
    assert!(more < 60, "{more} MiB");
    broker.stop();
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The program, which Cargo builds into the folder above that of the tests.
fn program() -> Option<PathBuf> {
    let test = std::env::current_exe().unwrap();
    let beside = || test.ancestors().nth(2).unwrap().join("loglane");
    let program = variable("PROGRAM").map_or_else(beside, PathBuf::from);
    if !program.exists() {
        let what = format!("{} is missing: cargo build -p loglane-cli", program.display());
        loglane_tests::skipped(&what);
        return None;
    }
    Some(program)
}

/// Every API and version that the broker names, or those of `APIS`.
fn versions(address: SocketAddr) -> Vec<(i16, i16)> {
    let apis = Client::connect(address).call(&ApiVersionsRequest::default(), 4).api_keys;
    let chosen = variable("APIS")
        .map(|apis| apis.split(',').map(|key| key.parse().unwrap()).collect::<Vec<i16>>());
    let chosen = apis
        .iter()
        .filter(|api| chosen.as_ref().is_none_or(|chosen| chosen.contains(&api.api_key)));
    let mut versions: Vec<(i16, i16)> = chosen
        .flat_map(|api| (api.min_version..=api.max_version).map(|version| (api.api_key, version)))
        .collect();
    assert!(!versions.is_empty(), "no such API");
    // A quota makes the other senders wait, so these come last.
    versions.sort_by_key(|(key, _)| *key == ApiKey::AlterClientQuotas as i16);
    versions
}

/// Gives the last client a quota of its own, which goes before those that the requests may have set for all clients.
fn lift_quotas(address: SocketAddr) {
    let mut client = Client::connect(address);
    client.id = LAST;
    let entity = [("user", "ANONYMOUS"), ("client-id", LAST)].map(|(kind, name)| {
        EntityData::default().with_entity_type(text(kind)).with_entity_name(Some(text(name)))
    });
    let rates = ["producer_byte_rate", "consumer_byte_rate"]
        .map(|rate| OpData::default().with_key(text(rate)).with_value(1e12));
    let entry = EntryData::default().with_entity(entity.into()).with_ops(rates.into());
    let quotas = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    assert_eq!(client.call(&quotas, 1).entries[0].error_code, 0);
}

/// A client makes a topic if it is missing, writes to it and reads everything.
fn serves_others(address: SocketAddr) {
    let mut client = Client::connect(address);
    client.id = LAST;
    client.make_topic(LAST);
    let records = batch(&["one", "two", "three"]);
    for i in 0..10 {
        let response = client.call(&produce(LAST, records.clone()), 12);
        assert_eq!(produced(&response), (0, 3 * i));
    }
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(TopicName(text(LAST)));
    let topics = vec![topic.with_partitions(vec![partition])];
    let fetch = FetchRequest::default().with_max_wait_ms(1_000).with_topics(topics);
    let response = client.call(&fetch, 12);
    let partition = &response.responses[0].partitions[0];
    assert_eq!((partition.error_code, partition.high_watermark), (0, 30));
    let read = partition.records.as_ref().unwrap();
    assert_eq!(read.len(), 10 * records.len());
    assert_eq!(read.windows(5).filter(|bytes| bytes == b"three").count(), 10);
}

/// `loglane serve` as a process.
struct Broker {
    child: Child,
    address: SocketAddr,
    dir: PathBuf,
}

impl Broker {
    fn start(program: &Path, dir: &Path) -> Broker {
        let mut serve = Command::new(program);
        serve.args(["serve", "--listen", "127.0.0.1:0", "--dir"]).arg(dir.join("data"));
        Broker::spawn(serve, dir)
    }

    fn join(program: &Path, dir: &Path, controller: &Controller) -> Broker {
        let (data, properties) = (dir.join("data"), dir.join("server.properties"));
        std::fs::create_dir(&data).unwrap();
        std::fs::write(&properties, controller.format(&data)).unwrap();
        let mut serve = Command::new(program);
        serve.args(["serve", "--config"]).arg(properties);
        Broker::spawn(serve, dir)
    }

    fn spawn(mut serve: Command, dir: &Path) -> Broker {
        let mut child = serve
            .env_remove("RUST_LOG")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(File::create(dir.join("log")).unwrap())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let address = line.split([' ', ',']).nth(2).and_then(|address| address.parse().ok());
        let mut broker = Broker { child, address: ([127, 0, 0, 1], 0).into(), dir: dir.into() };
        broker.address = address.unwrap_or_else(|| panic!("{line}{}", broker.said()));
        broker
    }

    fn said(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.dir.join("log")).unwrap()).into_owned()
    }

    /// The number of partitions that have a folder. That of a deleted partition has a suffix behind its number.
    fn partitions(&self) -> u64 {
        let names = std::fs::read_dir(self.dir.join("data"))
            .unwrap()
            .flatten()
            .filter(|entry| entry.path().is_dir())
            .map(|entry| entry.file_name());
        let is_partition = |name: &str| {
            name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok())
        };
        names.filter(|name| name.to_str().is_some_and(is_partition)).count() as u64
    }

    /// What the kernel says of its memory.
    fn memory_mib(&self, name: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        // There is none after its end.
        let size = status.lines().find_map(|line| line.strip_prefix(name)).unwrap_or("0");
        size.trim().trim_end_matches(" kB").parse::<u64>().unwrap() / 1024
    }

    /// How long it has kept processors busy, in hundredths of a second.
    fn processor_ticks(&self) -> u64 {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.child.id())).unwrap();
        let (_, behind_name) = stat.rsplit_once(')').unwrap();
        // Those in user mode and in the kernel.
        let ticks = behind_name.split_whitespace().skip(11).take(2);
        ticks.map(|ticks| ticks.parse::<u64>().unwrap()).sum()
    }

    /// Asks it to end, as systemd does.
    fn stop(mut self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        let status = self.child.wait().unwrap();
        let said = self.said();
        assert!(status.success() && !said.contains("panicked"), "{status}: {said}");
        assert!(self.dir.join("data/.kafka_cleanshutdown").exists(), "{said}");
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
