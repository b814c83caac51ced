//! Compaction reads headers to learn of transactions; what a damaged marker says, it does not believe.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "a test that meets the unexpected should panic"
)]

use loglane::format::{BatchBuilder, Codec, crc32c};
use loglane::inspect::{LogWalk, Step};
use loglane::{
    AppendOptions, CleanupPolicy, Config, Engine, Error, EventKind, TransactionMarker,
    TransactionOutcome,
};
use std::fs;
use std::path::Path;

fn config(dir: &Path) -> Config {
    let mut config = Config::new(dir);
    config.reserve_bytes = 0;
    config.compaction_interval_ms = 86_400_000;
    config.partition.cleanup_policy = CleanupPolicy::Compact;
    config
}

/// A committed transaction in a sealed segment, closed; the marker's type is turned into an abort, its CRC
/// made right again or not. Gives what compaction does, and how many records stay.
fn compact_with_turned_marker(forge_crc: bool) -> (Result<u64, Error>, bool) {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(config(dir.path())).unwrap();
    let partition = engine.create_partition("t", 0, config(dir.path()).partition).unwrap();
    let mut batch = BatchBuilder::new(Codec::None);
    batch.producer(7, 0, 0).transactional(true);
    for key in 0..5_u8 {
        batch.append(1_000, Some(&[key]), Some(b"committed"), &[]).unwrap();
    }
    partition.append(batch.build().unwrap(), AppendOptions::default()).unwrap();
    let marker = TransactionMarker {
        producer_id: 7,
        producer_epoch: 0,
        coordinator_epoch: 0,
        outcome: TransactionOutcome::Commit,
        transaction_version: 1,
        timestamp: 1_000,
    };
    partition.append_marker(&marker, AppendOptions::default()).unwrap();
    partition.roll().unwrap();
    engine.close().unwrap();

    let path = dir.path().join("t-0/00000000000000000000.log");
    let mut at = None;
    let mut walk = LogWalk::open(&path).unwrap();
    while let Some(step) = walk.step().unwrap() {
        if let Step::Batch { position, batch } = step
            && batch.header().attributes.is_control()
        {
            at = Some((position as usize, batch.bytes().len()));
        }
    }
    let (at, length) = at.unwrap();
    let mut bytes = fs::read(&path).unwrap();
    // The last byte of the record's key: length, attributes, two deltas and the key's length come before.
    let kind = at + 61 + 5 + 3;
    assert_eq!(bytes[kind], 1, "the type of a commit");
    bytes[kind] = 0;
    if forge_crc {
        let crc = crc32c(&bytes[at + 21..at + length]);
        bytes[at + 17..at + 21].copy_from_slice(&crc.to_be_bytes());
    }
    fs::write(&path, bytes).unwrap();

    let engine = Engine::open(config(dir.path())).unwrap();
    let partition = engine.partition("t", 0).unwrap();
    let done = partition.compact().map(|run| run.records_kept);
    let events = engine.events(0).events;
    let told = events.iter().any(|event| event.kind == EventKind::CompactionFailed);
    // The log of one that failed holds what it held.
    let stat = partition.stat();
    assert!(done.is_ok() || stat.bytes == (at + length) as u64);
    engine.close().unwrap();
    (done, told)
}

#[test]
fn a_marker_that_is_not_what_was_written_takes_no_records_with_it() {
    let (done, told) = compact_with_turned_marker(false);
    assert!(matches!(done, Err(Error::Damaged { .. })), "{done:?}");
    assert!(told);
    // The twin: believed, it takes the committed records with it; the marker alone stays.
    let (done, _) = compact_with_turned_marker(true);
    assert_eq!(done.unwrap(), 1);
}

#[test]
fn a_batch_with_a_base_offset_that_is_too_high_takes_no_newer_record_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(config(dir.path())).unwrap();
    let partition = engine.create_partition("t", 0, config(dir.path()).partition).unwrap();
    for value in ["old", "new"] {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(1_000, Some(b"key"), Some(value.as_bytes()), &[]).unwrap();
        partition.append(batch.build().unwrap(), AppendOptions::default()).unwrap();
        partition.roll().unwrap();
    }
    engine.close().unwrap();
    let [old, new] = [0, 1].map(|base| dir.path().join(format!("t-0/{base:020}.log")));
    let (mut bytes, before) = (fs::read(&old).unwrap(), fs::read(&new).unwrap());
    bytes[7] ^= 2;
    fs::write(&old, bytes).unwrap();

    let engine = Engine::open(config(dir.path())).unwrap();
    let done = engine.partition("t", 0).unwrap().compact();
    assert!(matches!(done, Err(Error::Damaged { .. })), "{done:?}");
    assert_eq!(fs::read(&new).unwrap(), before);
}
