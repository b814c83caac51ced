//! Share groups from the shell: workers, and `loglane groups` with and without a running broker.
#![allow(clippy::unwrap_used, reason = "a test that meets the unexpected should panic")]

mod rig;

use loglane::{Config, Engine, Offset};
use rig::{Killed, fails, numbers, ok, produce, run, start, stderr};
use rustix::process::Signal;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Output;

const WORK: [&str; 5] = ["consume", "--topic", "t", "--share-group", "g"];

/// Starts a command, and waits for its first line.
fn started(dir: &Path, args: &[&str]) -> Killed {
    let mut child = start(dir, args);
    BufReader::new(child.0.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    child
}

fn serve(dir: &Path) -> Killed {
    let settings = [
        "offsets.topic.num.partitions=2",
        "share.coordinator.state.topic.num.partitions=3",
        "group.share.session.timeout.ms=900000",
        "group.share.record.lock.duration.ms=900000",
        // Kafka 4.3 lacks these two, and `--set` takes them all the same.
        "errors.deadletterqueue.auto.create.topics.enable=true",
        "errors.deadletterqueue.topic.name.prefix=dead.",
    ];
    let settings = settings.into_iter().flat_map(|setting| ["--set", setting]);
    let args: Vec<_> = ["serve", "--listen", "127.0.0.1:0"].into_iter().chain(settings).collect();
    started(dir, &args)
}

fn stop(mut broker: Killed) {
    broker.signal(Signal::TERM);
    assert!(broker.0.wait().unwrap().success());
}

fn work(dir: &Path, more: &[&str]) -> Output {
    run(dir, &[&WORK, more].concat())
}

fn groups(dir: &Path, args: &str) -> Output {
    run(dir, &["groups"].into_iter().chain(args.split(' ')).collect::<Vec<_>>())
}

#[test]
fn a_share_group_is_shown_reset_and_deleted_with_and_without_a_broker() {
    for has_broker in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        ok(&produce(dir, &["--topic", "t"], numbers(0..10)));
        let mut broker = Some(serve(dir));
        let mut between = |commands: &dyn Fn()| {
            broker.take_if(|_| !has_broker).into_iter().for_each(stop);
            commands();
            broker.get_or_insert_with(|| serve(dir));
        };
        assert_eq!(ok(&work(dir, &["--max-records", "4"])), numbers(0..4));
        between(&|| {
            assert_eq!(ok(&groups(dir, "list")), "g partitions=1 type=share\n");
            let described = "t-0 offset=4 lag=6 offsets=0..10 type=share\n";
            assert_eq!(ok(&groups(dir, "describe g")), described);
            fails(&run(dir, &["consume", "--topic", "t", "--group", "g"]), 1, &["--share-group"]);
            ok(&groups(dir, "reset g --topic t --to-offset 2"));
        });
        assert_eq!(ok(&work(dir, &[])), numbers(2..10));
        between(&|| {
            ok(&groups(dir, "delete g --topic t"));
            assert_eq!(ok(&groups(dir, "list")), "g partitions=0 type=share\n");
        });
        assert_eq!(ok(&work(dir, &[])), numbers(0..10));
        between(&|| {
            ok(&groups(dir, "delete g"));
            assert_eq!(ok(&groups(dir, "list")), "");
        });
        assert_eq!(ok(&work(dir, &[])), numbers(0..10));
    }
}

#[test]
fn a_worker_takes_the_partitions_of_a_killed_one_that_is_still_a_member() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    ok(&run(dir, &["topics", "create", "t", "--partitions", "4"]));
    ok(&produce(dir, &["--topic", "t"], "first\n"));
    let broker = serve(dir);
    drop(started(dir, &[&WORK[..], &["--follow", "--from-beginning"]].concat()));
    fails(&groups(dir, "delete g"), 1, &["has workers"]);
    stop(broker);
    for number in ["0", "1", "2", "3"] {
        ok(&produce(dir, &["--topic", "t", "--partition", number], "job\n"));
    }
    let _broker = serve(dir);
    assert_eq!(ok(&work(dir, &[])).matches("job").count(), 4);
}

#[test]
fn a_worker_that_ends_before_all_records_are_done_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    // The record does not fit into the pipe, so the first worker keeps it.
    ok(&produce(dir, &["--topic", "t"], format!("first\n{}\n", "x".repeat(500_000))));
    let _broker = serve(dir);
    let mut slow = started(dir, &WORK);
    assert!(!BufReader::new(slow.0.stdout.as_mut().unwrap()).fill_buf().unwrap().is_empty());
    let other = work(dir, &[]);
    assert_eq!(ok(&other), "");
    assert!(stderr(&other).contains("1 record of t is not done"), "{}", stderr(&other));
}

#[test]
fn a_share_group_goes_on_at_the_end_of_a_truncated_partition() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    ok(&produce(dir, &["--topic", "t"], numbers(0..3)));
    ok(&produce(dir, &["--topic", "t"], numbers(3..10)));
    let broker = serve(dir);
    assert_eq!(ok(&work(dir, &[])), numbers(0..10));
    stop(broker);
    let engine = Engine::open(Config::new(dir)).unwrap();
    engine.partition("t", 0).unwrap().truncate(Offset(3)).unwrap();
    engine.close().unwrap();
    ok(&produce(dir, &["--topic", "t"], numbers(20..30)));
    assert_eq!(ok(&groups(dir, "describe g")), "t-0 offset=3 lag=10 offsets=0..13 type=share\n");
    let _broker = serve(dir);
    assert_eq!(ok(&work(dir, &[])), numbers(20..30));
}
