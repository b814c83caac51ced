//! Promises of docs/RELIABILITY.md that one crash or one count shows, each in a test of its own.

#![forbid(unsafe_code)]

use crate::config::{Config, PartitionConfig};
use crate::engine::{Engine, Threads};
use crate::format::{BatchBuilder, Codec};
use crate::io::sim::{CrashKind, SimWorld};
use crate::{
    AppendOptions, Error, Offset, Partition, Pending, TransactionMarker, TransactionOutcome,
};

const DIR: &str = "/data";

fn config(world: &SimWorld) -> Config {
    let mut config = Config::new(DIR);
    config.shards = 1;
    config.replay_bytes_max = 4 << 20;
    config.reserve_bytes = 0;
    config.file_delete_delay_ms = 0;
    config.partition = PartitionConfig { segment_bytes: 64 << 10, ..PartitionConfig::default() };
    config.clock = world.clock();
    config
}

fn world() -> SimWorld {
    let world = SimWorld::new(1);
    world.make_dir_all(DIR);
    world
}

fn open(world: &SimWorld, config: Config) -> Engine {
    Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap()
}

/// One record.
fn batch(bytes: usize) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(1, None, Some(&vec![7; bytes]), &[]).unwrap();
    batch.build().unwrap()
}

fn cut_the_power(world: &SimWorld, engine: Engine) {
    engine.abandon();
    world.crash(CrashKind::Power);
}

#[test]
fn durable_appends_go_on_after_a_journal_write_has_failed_and_stay() {
    let mut failed_in_journal = 0;
    // Every I/O of one append fails in turn, the journal's write among them.
    for at in 0..12 {
        let world = world();
        let engine = open(&world, config(&world));
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        partition.append(batch(100), AppendOptions::durable()).unwrap();
        world.fail_at(world.ios() + at, libc::EIO);
        let mut answered = 1;
        for _ in 0..30 {
            answered += i64::from(partition.append(batch(100), AppendOptions::durable()).is_ok());
        }
        assert!(answered >= 30, "I/O {at}: only {answered} of 31 appends were answered");
        let trace = world.trace();
        let is_failed_write = |line: &str| {
            line.contains("loglane-journal") && line.contains("Write") && line.contains("->")
        };
        failed_in_journal += i32::from(trace.lines().any(is_failed_write));
        let end = partition.log_end_offset();
        drop(partition);
        cut_the_power(&world, engine);
        let engine = open(&world, config(&world));
        assert_eq!(engine.partition("t", 0).unwrap().log_end_offset(), end, "I/O {at}");
        engine.abandon();
    }
    assert!(failed_in_journal > 0, "no write of a journal has failed");
}

#[test]
fn a_restart_after_a_power_cut_reads_no_more_than_replay_bytes_max() {
    let world = world();
    let mut config = config(&world);
    config.replay_bytes_max = 1 << 20;
    let engine = open(&world, config.clone());
    let partitions = engine.create_topic("t", 8).unwrap();
    let (mut most, mut written) = (0, 0);
    for number in 0..1500 {
        let bytes = 500 + number * 37 % 3000;
        let options =
            if number % 3 == 0 { AppendOptions::default() } else { AppendOptions::durable() };
        partitions[number % 8].append(batch(bytes), options).unwrap();
        written += bytes as u64;
        // Without it nobody would run what the engine's own threads do.
        engine.turn();
        most = most.max(engine.stat().replay_bytes);
    }
    assert!(written > 2 * config.replay_bytes_max, "nothing had to be done for it");
    assert!(most > 100_000 && most <= config.replay_bytes_max, "{most} bytes at most");
    drop(partitions);
    cut_the_power(&world, engine);
    let engine = open(&world, config.clone());
    while engine.keep().unwrap() {}
    let replayed: u64 =
        engine.recovery_reports().values().map(|report| report.replayed_bytes).sum();
    assert!(replayed > 0 && replayed <= config.replay_bytes_max, "{replayed} bytes replayed");
    engine.abandon();
}

#[test]
fn the_next_checkpoint_puts_a_log_start_inside_of_a_segment_on_disk() {
    // A round of housekeeping, which comes every `checkpoint_interval_ms`; then the power is cut.
    let survives = |round: bool| {
        let world = world();
        let config = config(&world);
        let engine = open(&world, config.clone());
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        for _ in 0..20 {
            partition.append(batch(100), AppendOptions::durable()).unwrap();
        }
        engine.checkpoint().unwrap();
        assert_eq!(partition.delete_records(Offset(7)).unwrap(), Offset(7));
        if round {
            engine.keep().unwrap();
        }
        drop(partition);
        cut_the_power(&world, engine);
        let engine = open(&world, config);
        let partition = engine.partition("t", 0).unwrap();
        assert_eq!(partition.log_end_offset(), Offset(20));
        let start = partition.log_start_offset();
        engine.abandon();
        assert!(start == Offset(7) || start == Offset(0), "{start}");
        start == Offset(7)
    };
    assert!(survives(true));
    assert!(!survives(false), "the test would not notice: it is written at once");
}

#[test]
fn appends_to_a_thousand_partitions_share_one_journal_write_and_those_to_one_share_a_page_cache_write()
 {
    let world = world();
    let mut config = config(&world);
    // A frame fits into one of its files.
    config.replay_bytes_max = 32 << 20;
    let engine = open(&world, config);
    let partitions = engine.create_topic("t", 1000).unwrap();
    // The calls of a round with so many appends for each partition, and journal writes in it.
    let round = |appends: usize| {
        let (ios, writes) = (world.ios(), engine.stat().journal_writes);
        let mut answers: Vec<Pending<_>> = Vec::new();
        for partition in &partitions {
            for _ in 0..appends {
                answers.push(partition.start_append(batch(10), AppendOptions::durable()).unwrap());
            }
        }
        while !answers.iter().all(Pending::is_ready) {
            engine.turn();
        }
        assert!(answers.into_iter().all(|answer| answer.wait().is_ok()));
        (world.ios() - ios, engine.stat().journal_writes - writes)
    };
    // The first ones open files, and map them.
    for _ in 0..6 {
        round(1);
    }
    let (ios, writes) = round(1);
    assert_eq!(writes, 1, "journal writes for 1000 partitions");
    assert!(ios < 1100, "{ios} calls for 1000 partitions");
    let (ios_of_two, writes) = round(2);
    assert_eq!(writes, 1, "journal writes for 2000 appends");
    assert!(ios_of_two < ios + 100, "{ios_of_two} calls for two appends each, {ios} for one");
    drop(partitions);
    engine.abandon();
}

#[test]
fn a_truncation_works_on_a_full_disk_within_reserve_bytes() {
    let world = world();
    let mut config = config(&world);
    config.reserve_bytes = 256 << 10;
    world.set_capacity(8 << 20);
    let engine = open(&world, config.clone());
    let partition = engine.create_topic("t", 1).unwrap().remove(0);
    let fill = |partition: &Partition| loop {
        match partition.append(batch(20_000), AppendOptions::durable()) {
            Ok(_) => engine.turn(),
            Err(error) => break error,
        }
    };
    let error = fill(&partition);
    assert!(matches!(error, Error::NoSpace { .. }), "{error}");
    let end = partition.log_end_offset();
    assert!(end > Offset(50), "{end}");
    assert_eq!(partition.truncate(Offset(end.0 - 3)).unwrap(), Offset(end.0 - 3));
    drop(partition);
    cut_the_power(&world, engine);
    let engine = open(&world, config);
    let partition = engine.partition("t", 0).unwrap();
    assert_eq!(partition.log_end_offset(), Offset(end.0 - 3));
    drop(partition);
    engine.abandon();
}

#[test]
fn a_truncation_does_not_wait_for_a_journal_that_no_sync_can_free() {
    let world = world();
    let mut config = config(&world);
    config.partition.segment_bytes = 64 << 20;
    let engine = open(&world, config);
    let [stuck, other] = engine.create_topic("t", 2).unwrap().try_into().ok().unwrap();
    other.append(batch(100), AppendOptions::durable()).unwrap();
    // The transaction index cannot be created, as on a full disk.
    world.make_dir_all("/data/t-0/00000000000000000000.txnindex");
    let mut aborted = BatchBuilder::new(Codec::None);
    aborted.producer(7, 0, 0).transactional(true).append(1, None, Some(b"v"), &[]).unwrap();
    stuck.append(aborted.build().unwrap(), AppendOptions::durable()).unwrap();
    let marker = TransactionMarker {
        producer_id: 7,
        producer_epoch: 0,
        coordinator_epoch: 0,
        outcome: TransactionOutcome::Abort,
        transaction_version: 1,
        timestamp: 1,
    };
    stuck.append_marker(&marker, AppendOptions::durable()).unwrap();
    // Each round takes room in the journal.
    let refused = (0..2_000).find_map(|_| {
        let end = other.log_end_offset();
        let _appended = other.start_append(batch(10_000), AppendOptions::durable()).unwrap();
        other.truncate(end).err()
    });
    assert!(refused.is_some_and(|error| error.to_string().contains(".txnindex")));
    world.disk().remove_dir_all("/data/t-0/00000000000000000000.txnindex".as_ref()).unwrap();
    assert_eq!(other.truncate(Offset(1)).unwrap(), Offset(1));
}

#[test]
fn a_failed_partition_with_entries_in_the_journal_holds_up_no_other() {
    let world = world();
    let engine = open(&world, config(&world));
    let [failed, other] = engine.create_topic("t", 2).unwrap().try_into().ok().unwrap();
    failed.append(batch(100), AppendOptions::durable()).unwrap();
    // The next segment can neither be created nor removed.
    let obstacle = "/data/t-0/00000000000000000001.log";
    world.make_dir_all(obstacle);
    failed.roll().unwrap_err();
    let refused = failed.append(batch(100), AppendOptions::durable()).unwrap_err();
    assert!(matches!(refused, Error::PartitionFailed { .. }), "{refused}");
    // These are five times as many bytes as the journal takes.
    for number in 0..2_000 {
        let answer = other.start_append(batch(10_000), AppendOptions::durable()).unwrap();
        let is_answered = (0..1_000).any(|_| {
            engine.turn();
            answer.is_ready()
        });
        assert!(is_answered, "append {number} waits for the journal");
        answer.wait().unwrap();
    }
    assert_eq!(other.truncate(Offset(1_500)).unwrap(), Offset(1_500));
    world.disk().remove_dir_all(obstacle.as_ref()).unwrap();
    drop((failed, other));
    cut_the_power(&world, engine);
    let engine = open(&world, config(&world));
    let ends = [0, 1].map(|number| engine.partition("t", number).unwrap().log_end_offset());
    assert_eq!(ends, [Offset(1), Offset(1_500)]);
    engine.abandon();
}
