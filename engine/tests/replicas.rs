//! The directory of a broker in a cluster: only the broker writes to it, it knows whether it has lost records, and a damaged log
//! can be copied again.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

mod support;

use loglane::format::stamp;
use loglane::{
    AppendOptions, Durability, Engine, EngineOptions, Error, FetchOptions, Isolation, LeaderEpoch,
    Offset, Partition, SettingsChange, Uuid,
};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use support::{batch, read_dense, small_segments};

const EPOCH: i64 = 77;
const BATCHES: i64 = 40;
const END: i64 = 2 * BATCHES;

fn open(dir: &Path) -> Engine {
    let mut config = small_segments(dir);
    // After a kill the journal alone knows where the logs end.
    config.checkpoint_interval_ms = 3_600_000;
    Engine::open_with(EngineOptions::from(config).cluster_member(true)).unwrap()
}

/// Copies from a leader that has led in three epochs.
fn copy(log: &Partition) {
    for number in log.log_end_offset().0 / 2..BATCHES {
        let mut batch = batch(2 * number, 2, 1000);
        stamp(&mut batch, 2 * number, 3 + i32::try_from(number / 15).unwrap());
        log.append_as_follower(batch, Durability::Durable).unwrap();
    }
}

fn joined(dir: &Path) -> Engine {
    let engine = open(dir);
    engine.join_cluster("cluster", 3, EPOCH).unwrap();
    let log = engine.create_replica("t", Uuid::from_u128(7), 0, &SettingsChange::new()).unwrap();
    copy(&log);
    engine.checkpoint().unwrap();
    engine
}

/// Not a test: the process that [`killed`] starts.
#[test]
#[ignore = "another test runs it"]
fn joins_and_is_killed() {
    let dir = PathBuf::from(std::env::var_os("MEMBER_DIR").unwrap());
    let _engine = if dir.join("t-0").exists() { open(&dir) } else { joined(&dir) };
    std::process::abort();
}

/// Has a broker fill the directory, or open it if it is filled, and die.
fn killed(dir: &Path) {
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--ignored", "joins_and_is_killed"]).env("MEMBER_DIR", dir);
    assert_eq!(test.output().unwrap().status.code(), None);
}

fn stopped(dir: &Path) {
    joined(dir).close().unwrap();
}

fn segments(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir.join("t-0")).unwrap().map(|entry| entry.unwrap().path());
    let mut logs: Vec<_> = files.filter(|file| file.extension() == Some("log".as_ref())).collect();
    logs.sort();
    logs
}

fn change(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    change(&mut bytes);
    fs::write(file, bytes).unwrap();
}

fn remove_segment(log: &Path) {
    for kind in ["log", "index", "timeindex"] {
        fs::remove_file(log.with_extension(kind)).unwrap();
    }
}

fn batch_bytes() -> usize {
    batch(0, 2, 1000).len()
}

/// What a bad disk or an operator does to the segments of a log.
type Harm = (&'static str, fn(&[PathBuf]));

const HARMS: [Harm; 17] = [
    ("a bit of the list of epochs", |logs| {
        let list = logs[0].with_file_name("leader-epoch-checkpoint");
        fs::write(&list, fs::read_to_string(&list).unwrap().replace("5 60", "7 60")).unwrap();
    }),
    ("a bit of a record", |logs| change(&logs[1], |bytes| bytes[3000] ^= 4)),
    ("a bit of the first batch", |logs| change(&logs[0], |bytes| bytes[100] ^= 4)),
    ("a bit of a length", |logs| change(&logs[2], |bytes| bytes[batch_bytes() + 9] ^= 64)),
    ("a bit of a magic", |logs| change(&logs[2], |bytes| bytes[16] ^= 2)),
    ("a bit of an epoch", |logs| change(&logs[1], |bytes| bytes[batch_bytes() + 15] ^= 2)),
    ("a bit of the first epoch", |logs| change(&logs[0], |bytes| bytes[14] ^= 1)),
    ("a bit of an offset", |logs| change(&logs[1], |bytes| bytes[batch_bytes() + 6] ^= 1)),
    ("a bit of a segment's last offset", |logs| {
        change(&logs[1], |bytes| {
            let last = bytes.len() - batch_bytes();
            bytes[last + 5] ^= 1;
        });
    }),
    ("a bit of the last segment's first offset", |logs| {
        change(logs.last().unwrap(), |bytes| bytes[5] ^= 1)
    }),
    ("a bit of the last offset", |logs| {
        change(logs.last().unwrap(), |bytes| {
            let last = bytes.iter().rposition(|byte| *byte != 0).unwrap() / batch_bytes();
            bytes[last * batch_bytes() + 5] ^= 1;
        });
    }),
    ("the end of an old segment", |logs| change(&logs[1], |bytes| bytes.truncate(batch_bytes()))),
    ("all of an old segment", |logs| change(&logs[1], Vec::clear)),
    ("the end of the log", |logs| change(logs.last().unwrap(), |bytes| bytes.truncate(3000))),
    ("a segment in the middle", |logs| fs::remove_file(&logs[2]).unwrap()),
    ("the first segment", |logs| remove_segment(&logs[0])),
    ("all segments", |logs| logs.iter().for_each(|log| remove_segment(log))),
];

#[test]
fn a_broker_that_has_lost_nothing_knows_its_epoch_after_any_stop() {
    for stop in [stopped, killed] {
        let dir = tempfile::tempdir().unwrap();
        stop(dir.path());
        // It dies once more before it has registered.
        killed(dir.path());
        let engine = open(dir.path());
        assert!(engine.scrub_for(Duration::MAX).unwrap());
        assert_eq!(engine.previous_broker_epoch().unwrap(), Some(EPOCH));
        let mark = engine.membership().unwrap();
        assert_eq!((&*mark.cluster_id, mark.node_id, mark.may_lack_records), ("cluster", 3, false));
        engine.close().unwrap();
        let clean = fs::read_to_string(dir.path().join(".kafka_cleanshutdown")).unwrap();
        assert!(clean.contains(":77}"), "a Java broker names it too: {clean}");
    }
}

#[test]
fn a_damaged_log_costs_the_epoch_and_is_whole_when_it_was_copied_again() {
    for (what, harm) in HARMS {
        let dir = tempfile::tempdir().unwrap();
        stopped(dir.path());
        let before: Vec<u8> = segments(dir.path()).iter().flat_map(fs::read).flatten().collect();
        harm(&segments(dir.path()));
        // The second open still knows what the first one has found.
        for is_last in [false, true] {
            let engine = open(dir.path());
            let log = engine.partition("t", 0).unwrap();
            engine.scrub_for(Duration::MAX).unwrap();
            assert_eq!(engine.previous_broker_epoch().unwrap(), None, "{what}");
            assert_eq!(log.log_start_offset(), Offset(0), "{what}: followers would delete records");
            assert!(log.first_damage().is_some(), "{what}");
            if is_last {
                let truncation = log.truncate_at_damage().unwrap().unwrap();
                assert!(truncation.damaged.to_string_lossy().ends_with("-stray"), "{what}");
                assert!(fs::read_dir(&truncation.damaged).unwrap().count() > 1, "{what}");
                assert_eq!((log.first_damage(), log.log_end_offset()), (None, truncation.log_end));
                copy(&log);
                engine.join_cluster("cluster", 3, EPOCH + 1).unwrap();
            }
            engine.close().unwrap();
        }
        let after: Vec<u8> = segments(dir.path()).iter().flat_map(fs::read).flatten().collect();
        assert!(before == after, "{what}: the bytes differ");
        let engine = open(dir.path());
        engine.scrub_for(Duration::MAX).unwrap();
        assert_eq!(engine.previous_broker_epoch().unwrap(), Some(EPOCH + 1), "{what}");
        assert_eq!(read_dense(&engine.partition("t", 0).unwrap(), 0, 1 << 20), END, "{what}");
    }
}

#[test]
fn after_a_kill_a_log_is_restored_from_the_journal_or_known_to_be_damaged() {
    for (what, harm) in HARMS {
        let dir = tempfile::tempdir().unwrap();
        killed(dir.path());
        harm(&segments(dir.path()));
        let engine = open(dir.path());
        let log = engine.partition("t", 0).unwrap();
        engine.scrub_for(Duration::MAX).unwrap();
        let is_whole = log.truncate_at_damage().unwrap().is_none();
        assert!(!is_whole || log.log_end_offset() == Offset(END), "{what}");
        copy(&log);
        assert_eq!(read_dense(&log, 0, 1 << 20), END, "{what}");
    }
}

#[test]
fn past_the_recovery_point_a_flipped_bit_costs_the_epoch_and_a_torn_write_does_not() {
    // With byte 16 the batch would pass for one of a later message format.
    for flipped in [&[1000][..], &[16, 1000], &[]] {
        let (dir, is_torn) = (tempfile::tempdir().unwrap(), flipped.is_empty());
        killed(dir.path());
        // As if the last batch had been synced in its segment, of which neither the journal nor a checkpoint knows.
        let mut last = batch(END, 2, 1000);
        stamp(&mut last, END, 5);
        flipped.iter().for_each(|at| last[*at] ^= 1);
        if is_torn {
            last[1000..].fill(0);
        }
        change(segments(dir.path()).last().unwrap(), |bytes| {
            let batches = bytes.iter().rposition(|byte| *byte != 0).unwrap() / batch_bytes() + 1;
            bytes.truncate(batches * batch_bytes());
            bytes.append(&mut last);
        });
        let engine = open(dir.path());
        assert_eq!(engine.previous_broker_epoch().unwrap(), is_torn.then_some(EPOCH));
        let log = engine.partition("t", 0).unwrap();
        assert_eq!(
            log.first_damage().map(|it| (it.offset.0, it.next_offset.0)),
            (!is_torn).then_some((END, END + 2))
        );
        assert_eq!(log.truncate_at_damage().unwrap().is_none(), is_torn);
        log.append(batch(0, 2, 1000), AppendOptions::durable()).unwrap();
    }
}

/// Otherwise recovery would read it from that batch, where a flipped bit cannot be found.
#[test]
fn the_first_epoch_of_a_replica_is_in_its_checkpoint_before_the_first_batch() {
    for leads in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let engine = open(dir.path());
        let log = engine.create_replica("t", Uuid::from_u128(7), 0, &SettingsChange::new());
        let (log, mut first) = (log.unwrap(), batch(0, 2, 1000));
        let stored = || fs::read_to_string(dir.path().join("t-0/leader-epoch-checkpoint"));
        if leads {
            log.begin_epoch(LeaderEpoch(7)).unwrap();
            assert!(!stored().is_ok_and(|text| text.contains('7')), "an empty log needs no sync");
            log.append(first, AppendOptions::durable()).unwrap();
        } else {
            stamp(&mut first, 0, 7);
            log.append_as_follower(first, Durability::Durable).unwrap();
        }
        assert_eq!(stored().unwrap(), "0\n1\n7 0\n");
    }
}

#[test]
fn lost_records_that_a_truncation_or_a_reset_has_removed_are_not_missed_again() {
    for resets in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        stopped(dir.path());
        change(segments(dir.path()).last().unwrap(), |bytes| bytes.truncate(batch_bytes()));
        let engine = open(dir.path());
        let log = engine.partition("t", 0).unwrap();
        assert!(log.first_damage().is_some());
        if resets { log.reset(Offset(0)) } else { log.truncate(Offset(4)) }.unwrap();
        copy(&log);
        log.roll().unwrap();
        engine.close().unwrap();
        let engine = open(dir.path());
        let log = engine.partition("t", 0).unwrap();
        assert_eq!(log.first_damage(), None);
        assert_eq!(read_dense(&log, 0, 1 << 20), END);
    }
}

#[test]
fn segments_behind_the_damage_are_kept_until_the_caller_deletes_them() {
    let dir = tempfile::tempdir().unwrap();
    stopped(dir.path());
    let logs = segments(dir.path());
    change(&logs[1], |bytes| bytes[batch_bytes() + 9] ^= 64);
    let before: Vec<_> = logs.iter().map(|log| fs::read(log).unwrap()).collect();
    let engine = open(dir.path());
    let log = engine.partition("t", 0).unwrap();
    // A fetch that begins at the damage finds it without the scrubber.
    let base: i64 = logs[1].file_stem().unwrap().to_str().unwrap().parse().unwrap();
    let options = FetchOptions { isolation: Isolation::LogEnd, ..FetchOptions::default() };
    assert!(matches!(log.fetch(Offset(base + 2), &options), Err(Error::Damaged { .. })));
    let truncation = log.truncate_at_damage().unwrap().unwrap();
    assert_eq!(truncation.log_end, Offset(base));
    copy(&log);
    engine.close().unwrap();
    for (at, (log, bytes)) in logs.iter().zip(before).enumerate().skip(1) {
        let folder =
            if at == 1 { &truncation.damaged } else { truncation.intact.as_ref().unwrap() };
        assert!(fs::read(folder.join(log.file_name().unwrap())).unwrap() == bytes, "segment {at}");
    }
}

#[test]
fn segments_that_were_deleted_on_purpose_are_no_loss() {
    let dir = tempfile::tempdir().unwrap();
    let engine = joined(dir.path());
    engine.partition("t", 0).unwrap().delete_records(Offset(30)).unwrap();
    engine.close().unwrap();
    let engine = open(dir.path());
    assert_eq!(engine.previous_broker_epoch().unwrap(), Some(EPOCH));
    engine.close().unwrap();

    // A crash came between the deletion and the next checkpoint.
    let first = segments(dir.path()).remove(0);
    fs::rename(&first, first.with_extension("log.deleted")).unwrap();
    let engine = open(dir.path());
    assert_eq!(engine.previous_broker_epoch().unwrap(), Some(EPOCH));
    engine.close().unwrap();

    // A Java broker has had the directory, and its retention has deleted a segment.
    remove_segment(&segments(dir.path())[0]);
    fs::write(dir.path().join(".kafka_cleanshutdown"), r#"{"version":0,"brokerEpoch":90}"#)
        .unwrap();
    assert_eq!(open(dir.path()).previous_broker_epoch().unwrap(), Some(90));
}

#[test]
fn a_copy_a_missing_folder_and_a_crash_of_another_broker_cost_the_epoch() {
    for stop in [stopped, killed] {
        let home = tempfile::tempdir().unwrap();
        let (dir, copy) = (home.path().join("data"), home.path().join("copy"));
        stop(&dir);
        assert!(Command::new("cp").arg("-a").args([&dir, &copy]).status().unwrap().success());
        for _ in 0..2 {
            let engine = open(&copy);
            assert!(engine.membership().unwrap().may_lack_records);
            assert_eq!(engine.previous_broker_epoch().unwrap(), None);
            engine.close().unwrap();
        }
    }
    let harms: [fn(&Path); 2] = [
        |dir| fs::remove_dir_all(dir.join("t-0")).unwrap(),
        |dir| fs::remove_file(dir.join(".kafka_cleanshutdown")).unwrap(),
    ];
    for harm in harms {
        let dir = tempfile::tempdir().unwrap();
        stopped(dir.path());
        harm(dir.path());
        for _ in 0..2 {
            assert_eq!(open(dir.path()).previous_broker_epoch().unwrap(), None);
        }
    }
}

#[test]
fn other_programs_write_only_when_the_directory_leaves_its_cluster() {
    let dir = tempfile::tempdir().unwrap();
    stopped(dir.path());
    let refused = Engine::open(small_segments(dir.path())).unwrap_err();
    assert!(matches!(&refused, Error::ClusterMember { node_id: 3, .. }), "{refused}");
    assert_eq!(open(dir.path()).previous_broker_epoch().unwrap(), Some(EPOCH));

    let leaving = EngineOptions::new(dir.path()).set("leave_cluster", "true").unwrap();
    Engine::open_with(leaving).unwrap().close().unwrap();
    let engine = Engine::open(small_segments(dir.path())).unwrap();
    let log = engine.partition("t", 0).unwrap();
    assert_eq!(read_dense(&log, 0, 1 << 20), END);
    log.append_records(["mine"], AppendOptions::durable()).unwrap();
    engine.close().unwrap();
    let engine = open(dir.path());
    assert!(engine.membership().unwrap().has_left);
    assert_eq!(engine.previous_broker_epoch().unwrap(), None);
}

#[test]
fn a_stray_partition_keeps_its_records() {
    let dir = tempfile::tempdir().unwrap();
    killed(dir.path());
    let engine = open(dir.path());
    let folder = engine.mark_partition_stray("t", 0).unwrap();
    assert!(engine.partition_names().is_empty() && folder.to_string_lossy().ends_with("-stray"));
    engine.close().unwrap();
    fs::rename(folder, dir.path().join("t-0")).unwrap();
    assert_eq!(read_dense(&open(dir.path()).partition("t", 0).unwrap(), 0, 1 << 20), END);
}
