//! A load on a broker that speaks Kafka's protocol, from a client that takes little of the processor itself.
//!
//! ```text
//! load create ADDRESS TOPIC PARTITIONS
//! load delete ADDRESS TOPIC
//! load produce ADDRESS TOPIC PARTITIONS CLIENTS RECORDS UNDER-WAY SECONDS
//!     idempotent producers, each with a connection: batches of RECORDS records of 1 KiB, UNDER-WAY requests at a time.
//!     Prints: records a second, median and 99th percentile of a request's time in ms, CPU seconds of this client for a GB
//! load consume ADDRESS TOPIC PARTITIONS CLIENTS
//!     consumers, each with a connection, read all records once. Prints: records a second, and the CPU seconds for a GB
//! load follow ADDRESS TOPIC PARTITIONS CLIENTS SECONDS
//!     consumers read for SECONDS, and wait for more at the end of the log. Prints the same
//! load work ADDRESS TOPIC PARTITIONS CLIENTS GROUP FETCH-RECORDS FETCH-BYTES RECORDS SECONDS
//!     workers of a share group fetch records and accept them, until RECORDS are done or SECONDS are over.
//!     Prints "joined" when all have joined, and then: records, seconds
//! ```
//!
//! With `tls://` before the address, producers and consumers use TLS, and trust `broker/tests/certificates/ca.pem`.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a client that meets the unexpected should panic"
)]

#[path = "../../../../broker/tests/client/mod.rs"]
mod client;
mod produce;
mod socket;
#[path = "../../../../broker/tests/tls/mod.rs"]
mod tls;
#[path = "../../../../broker/tests/client/worker.rs"]
mod worker;

use client::{Client, text};
use loglane::format::BatchHeader;
use loglane_protocol::messages::create_topics_request::CreatableTopic;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::{
    CreateTopicsRequest, FetchRequest, ListOffsetsRequest, TopicName,
};
use rustix::time::{ClockId, clock_gettime};
use socket::Socket;
use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::Barrier;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};
use worker::{ACCEPT, Worker};

/// Tansu 0.6 answers version 12 with a tagged field of a later version.
const FETCH: i16 = 11;
const VALUE: [u8; 1024] = [b'x'; 1024];
/// What a consumer of librdkafka asks for: of a partition, and in all.
const PARTITION_BYTES: i32 = 1 << 20;
const FETCH_BYTES: i32 = 50 << 20;
const USAGE: &str = "usage: load create|delete|produce|consume|follow|work ADDRESS TOPIC PARTITIONS CLIENTS …; the head of load/main.rs has the rest";

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["create", address, topic, partitions] => {
            create(address.parse()?, topic, partitions.parse()?)
        }
        ["delete", address, topic] => Client::connect(address.parse()?).delete_topics(&[topic]),
        ["produce", address, topic, partitions, clients, records, under_way, seconds] => {
            let load = Load::new(address, topic, partitions, clients)?;
            let time = Duration::from_secs(seconds.parse()?);
            let mut took = produce::run(&load, records.parse()?, under_way.parse()?, time);
            took.sort_unstable();
            let part =
                |of: usize| took.get(took.len() * of / 100).map_or(0.0, Duration::as_secs_f64);
            let count = took.len() as f64 * records.parse::<f64>()?;
            let rate = count / time.as_secs_f64();
            println!("{rate:.0} {:.2} {:.2} {:.2}", part(50) * 1e3, part(99) * 1e3, cpu_for(count));
        }
        ["consume", address, topic, partitions, clients] => {
            consume(&Load::new(address, topic, partitions, clients)?, None);
        }
        ["follow", address, topic, partitions, clients, seconds] => {
            let time = Duration::from_secs(seconds.parse()?);
            consume(&Load::new(address, topic, partitions, clients)?, Some(time));
        }
        [
            "work",
            address,
            topic,
            partitions,
            clients,
            group,
            fetch_records,
            fetch_bytes,
            records,
            seconds,
        ] => {
            let load = Load::new(address, topic, partitions, clients)?;
            let fetch = (fetch_records.parse()?, fetch_bytes.parse()?);
            let (done, took) =
                load.work(group, fetch, records.parse()?, Duration::from_secs(seconds.parse()?));
            println!("{done} {:.3}", took.as_secs_f64());
        }
        _ => return Err(USAGE.into()),
    }
    Ok(())
}

/// Creates a topic with one replica. A broker of Kafka that has just started refuses that until it is unfenced.
fn create(address: SocketAddr, name: &str, partitions: i32) {
    let topic = CreatableTopic::default().with_name(TopicName(text(name)));
    let topic = topic.with_num_partitions(partitions).with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let mut client = Client::connect(address);
    client::until("the topic is created", || client.call(&request, 5).topics[0].error_code == 0);
}

/// Runs the consumers for a time, or else to the ends of their partitions, and prints their figures.
fn consume(load: &Load, time: Option<Duration>) {
    let began = Instant::now();
    let until = time.map(|time| began + time);
    let counts = load.run(|client, partitions| vec![load.consume(client, partitions, until)]);
    let count = counts.iter().sum::<u64>() as f64;
    println!("{:.0} {:.2}", count / began.elapsed().as_secs_f64(), cpu_for(count));
}

/// CPU seconds of this process for each GB of so many records.
fn cpu_for(records: f64) -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    (time.tv_sec as f64 + time.tv_nsec as f64 / 1e9) / (records * VALUE.len() as f64 / 1e9)
}

struct Load {
    address: SocketAddr,
    is_encrypted: bool,
    topic: TopicName,
    partitions: i32,
    clients: i32,
}

impl Load {
    fn new(
        address: &str,
        topic: &str,
        partitions: &str,
        clients: &str,
    ) -> Result<Load, Box<dyn Error>> {
        let (partitions, clients) = (partitions.parse()?, clients.parse()?);
        let encrypted = address.strip_prefix("tls://");
        let (address, is_encrypted) = (encrypted.unwrap_or(address).parse()?, encrypted.is_some());
        Ok(Load { address, is_encrypted, topic: TopicName(text(topic)), partitions, clients })
    }

    /// Connects one of the clients, and returns its share of the partitions. More clients than partitions share them.
    fn connect(&self, number: i32) -> (Client<Socket>, Vec<i32>) {
        let mut client = Client::over(Socket::connect(self.address, self.is_encrypted));
        let own =
            (number % self.partitions..self.partitions).step_by(self.clients.try_into().unwrap());
        let own: Vec<i32> = own.collect();
        self.wait_for(&mut client, &own);
        (client, own)
    }

    /// Runs all clients at the same time, each on a thread and with its share of the partitions, and collects what they return.
    fn run<T: Send>(&self, work: impl Fn(Client<Socket>, Vec<i32>) -> Vec<T> + Sync) -> Vec<T> {
        let ready = Barrier::new(self.clients.try_into().unwrap());
        std::thread::scope(|scope| {
            let start = |number: i32| {
                let (work, ready) = (&work, &ready);
                scope.spawn(move || {
                    let (client, own) = self.connect(number);
                    ready.wait();
                    work(client, own)
                })
            };
            let threads: Vec<_> = (0..self.clients).map(start).collect();
            threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
        })
    }

    fn fetch(&self, places: &BTreeMap<i32, i64>) -> FetchRequest {
        let wanted = places.iter().map(|(number, offset)| {
            FetchPartition::default()
                .with_partition(*number)
                .with_fetch_offset(*offset)
                .with_partition_max_bytes(PARTITION_BYTES)
        });
        let topic =
            FetchTopic::default().with_topic(self.topic.clone()).with_partitions(wanted.collect());
        FetchRequest::default()
            .with_max_wait_ms(50)
            .with_min_bytes(1)
            .with_max_bytes(FETCH_BYTES)
            .with_session_epoch(-1)
            .with_topics(vec![topic])
    }

    /// Waits until the broker leads the partitions: Kafka's answers that a topic is made before it does. It does not ask by a fetch,
    /// after which Loglane would keep the partitions' appends in memory for that reader.
    fn wait_for(&self, client: &mut Client<Socket>, partitions: &[i32]) {
        let latest = ListOffsetsPartition::default().with_timestamp(-1);
        let ends = partitions.iter().map(|number| latest.clone().with_partition_index(*number));
        let topic = ListOffsetsTopic::default()
            .with_name(self.topic.clone())
            .with_partitions(ends.collect());
        let request =
            ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
        client::until("a leader", || {
            let response = client.call(&request, 7);
            let mut all = response.topics.iter().flat_map(|topic| &topic.partitions);
            all.all(|partition| partition.error_code == 0)
        });
    }

    /// Has workers take this many records, or as many as they can in the time. Returns their number, and how long they took after all had
    /// joined.
    fn work(
        &self,
        group: &str,
        (max_records, max_bytes): (i32, i32),
        records: i64,
        time: Duration,
    ) -> (i64, Duration) {
        let (done, joined) = (AtomicI64::new(0), Barrier::new(self.clients.try_into().unwrap()));
        let times = self.run(|client, _| {
            let mut worker = Worker::join(Client::over(client.socket.tcp), group, &self.topic);
            (worker.fetch.max_records, worker.fetch.batch_size) = (max_records, max_records);
            (worker.fetch.max_bytes, worker.fetch.max_wait_ms) = (max_bytes, 500);
            if joined.wait().is_leader() {
                println!("joined");
            }
            let (began, mut last) = (Instant::now(), Instant::now());
            while done.load(Ordering::Relaxed) < records && began.elapsed() < time {
                for found in worker.call() {
                    assert_eq!((found.error_code, found.acknowledge_error_code), (0, 0));
                    for locked in found.acquired_records {
                        let (first, last_offset) = (locked.first_offset, locked.last_offset);
                        worker.judge(found.partition_index, first, last_offset, ACCEPT);
                        done.fetch_add(last_offset - first + 1, Ordering::Relaxed);
                        last = Instant::now();
                    }
                }
            }
            worker.leave();
            vec![began, last]
        });
        (done.into_inner(), *times.iter().max().unwrap() - *times.iter().min().unwrap())
    }

    /// Reads partitions until a time, or else to their ends, and counts the records.
    fn consume(
        &self,
        mut client: Client<Socket>,
        partitions: Vec<i32>,
        until: Option<Instant>,
    ) -> u64 {
        let mut places: BTreeMap<i32, i64> =
            partitions.into_iter().map(|number| (number, 0)).collect();
        let mut count = 0;
        while !places.is_empty() && until.is_none_or(|until| Instant::now() < until) {
            let response = client.call(&self.fetch(&places), FETCH);
            assert_eq!(response.error_code, 0);
            for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
                assert_eq!(partition.error_code, 0);
                let place = places.get_mut(&partition.partition_index).unwrap();
                let mut rest = partition.records.as_deref().unwrap_or_default();
                // The last batch may be cut.
                while let Ok(header) = BatchHeader::read(rest)
                    && let Some(behind) = rest.get(header.total_bytes()..)
                {
                    count += u64::try_from(header.record_count).unwrap();
                    *place = header.next_offset();
                    rest = behind;
                }
                if until.is_none() && *place >= partition.high_watermark {
                    places.remove(&partition.partition_index);
                }
            }
        }
        count
    }
}
