//! How large the journal of a real engine gets.

#![allow(clippy::unwrap_used, reason = "a test that meets the unexpected should panic")]

mod support;

use loglane::{AppendOptions, Bytes, Config, Engine};
use std::collections::VecDeque;
use std::path::Path;
use std::time::{Duration, Instant};

fn journal_files(dir: &Path) -> usize {
    let entries = std::fs::read_dir(dir).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with("loglane-journal-")).count()
}

#[test]
fn a_journal_begins_with_two_files_and_gets_more_when_none_is_free() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::new(dir.path());
    config.shards = 1;
    config.replay_bytes_max = 16 << 20;
    let engine = Engine::open(config).unwrap();
    let partition = engine.create_topic("t", 1).unwrap().remove(0);
    assert_eq!(journal_files(dir.path()), 0, "nobody has waited for the disk");

    let batch = support::batch(0, 16, 1024);
    let append = |count: usize| {
        for _ in 0..count {
            partition.append(batch.clone(), AppendOptions::durable()).unwrap();
        }
    };
    let deadline = Instant::now() + Duration::from_secs(300);
    while journal_files(dir.path()) < 2 && Instant::now() < deadline {
        append(1);
    }
    append(3);
    assert_eq!(journal_files(dir.path()), 2, "a few appends need no more");

    // Each file has 512 KiB, and one is not free again before its checkpoint.
    // More are made one after the other, beside the appends.
    let mut more = 2;
    while !matches!(more, 4 | 8) && Instant::now() < deadline {
        append(16);
        more = journal_files(dir.path());
    }
    assert!(matches!(more, 4 | 8), "{more} files");
    engine.close().unwrap();
    assert_eq!(journal_files(dir.path()), 0, "closed cleanly");
}

#[test]
fn many_bytes_of_one_partition_go_past_the_journal_and_few_return_to_it() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(Config::new(dir.path())).unwrap();
    let partition = engine.create_topic("t", 1).unwrap().remove(0);
    let journalled = || engine.stat().journal_bytes_written;
    let append_until_journalled = || {
        let (before, deadline) = (journalled(), Instant::now() + Duration::from_secs(300));
        while journalled() < before + (32 << 10) {
            assert!(Instant::now() < deadline, "small appends do not reach the journal");
            partition.append(support::batch(0, 1, 1024), AppendOptions::durable()).unwrap();
        }
    };
    append_until_journalled();
    let before = journalled();
    for _ in 0..10 {
        partition.append(support::batch(0, 600, 1024), AppendOptions::durable()).unwrap();
    }
    assert!(journalled() - before < 300 << 10, "each of these is larger than a frame");
    append_until_journalled();

    // A steady load that syncs leaves the log far ahead of the journal, which has to get its trial all the same.
    let batch = Bytes::from(support::batch(0, 16, 1024));
    let start = || partition.start_append(batch.clone(), AppendOptions::durable()).unwrap();
    let mut under_way: VecDeque<_> = std::iter::repeat_with(start).take(400).collect();
    let mut go_on = |count: usize| {
        under_way.pop_front().unwrap().wait().unwrap();
        under_way.extend((under_way.len() < count).then(start));
    };
    (0..1000).for_each(|_| go_on(400));
    let (before, deadline) = (journalled(), Instant::now() + Duration::from_secs(300));
    while journalled() < before + (8 << 20) {
        assert!(Instant::now() < deadline, "1.5 MiB under way never reach the journal");
        go_on(96);
    }
}
