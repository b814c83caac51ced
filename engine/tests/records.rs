//! Records without batches: what goes in comes out from the offset asked for, and nothing that a consumer does not see.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

mod support;

use loglane::FetchOptions;
use loglane::format::{BatchBuilder, Codec};
use loglane::{
    AppendOptions, Config, Engine, Error, Isolation, NewRecord, Offset, Partition, SettingsChange,
    StoredRecord, TransactionMarker, TransactionOutcome, View,
};
use std::path::Path;
use std::time::Duration;
use support::small_segments;

fn one(config: Config) -> (Engine, Partition) {
    let engine = Engine::open(config).unwrap();
    let partition = engine.open_topic("t", 1).unwrap().remove(0);
    (engine, partition)
}

fn texts(records: impl Iterator<Item = loglane::Result<StoredRecord>>) -> Vec<String> {
    records.map(|record| record.unwrap().value_text().into_owned()).collect()
}

/// Numbers in batches of 10, each with another codec.
fn fill(partition: &Partition, count: usize) {
    for first in (0..count).step_by(10) {
        let mut batch = BatchBuilder::new(Codec::ALL[first / 10 % Codec::ALL.len()]);
        for number in first..first + 10 {
            batch.append(1, None, Some(number.to_string().as_bytes()), &[]).unwrap();
        }
        partition.append(batch.finish().unwrap(), AppendOptions::default()).unwrap();
    }
}

#[test]
fn records_are_read_as_they_were_appended() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, partition) = one(Config::new(dir.path()));
    let headers: &[(&str, Option<&[u8]>)] = &[("name", Some(b"x")), ("none", None)];
    let whole = NewRecord { timestamp: 7, key: None, value: None, headers };
    let info = partition.append_records([whole], AppendOptions::durable()).unwrap();
    assert_eq!(info.base_offset, Offset(0));
    partition.append_records([("key", "value")], AppendOptions::default()).unwrap();
    let found: Vec<StoredRecord> = partition.records(0).map(Result::unwrap).collect();
    let [first, second] = &found[..] else { panic!("{found:?}") };
    assert_eq!(
        (first.offset, first.timestamp, &first.key, &first.value),
        (Offset(0), 7, &None, &None)
    );
    let names: Vec<_> = first.headers().map(|header| header.unwrap()).collect();
    assert_eq!(names.iter().map(|h| (h.key, h.value)).collect::<Vec<_>>(), headers);
    assert_eq!((second.key_text(), second.value_text()), ("key".into(), "value".into()));
    assert!(second.timestamp > 1_700_000_000_000, "it is dated when it is appended");
    let nothing: [&str; 0] = [];
    let refused = partition.append_records(nothing, AppendOptions::default());
    assert!(matches!(refused, Err(Error::InvalidBatch { .. })), "{refused:?}");
    engine.close().unwrap();
}

#[test]
fn the_settings_of_a_topic_hold_for_a_stream_of_small_appends() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(Config::new(dir.path())).unwrap();
    let fits = NewRecord::from(("key", "value"));
    let cases = [
        ("cleanup.policy", "compact", NewRecord::from("no key")),
        ("max.message.bytes", "200", NewRecord::from(&[0; 200])),
        ("message.timestamp.after.max.ms", "1000", NewRecord { timestamp: 1 << 42, ..fits }),
    ];
    for (name, value, wrong) in cases {
        // The segment lives so long that the late record causes no roll, which would send it the long way.
        let settings = SettingsChange::new().segment_ms(1 << 50).set(name, value).unwrap();
        let partition = engine.create_topic_with(name, 1, &settings).unwrap().remove(0);
        // The engine maps the end of the segment after the first of these appends.
        for number in 0..20_000 {
            let appended = partition.append_records([fits], AppendOptions::default());
            assert_eq!(appended.unwrap().base_offset, Offset(number));
            assert!(partition.append_records([wrong], AppendOptions::default()).is_err(), "{name}");
        }
    }
}

#[test]
fn an_iterator_of_records_may_append_records_itself() {
    let dir = tempfile::tempdir().unwrap();
    let (_engine, partition) = one(Config::new(dir.path()));
    let append = |_: &&str| {
        partition.append_records(["inner"], AppendOptions::default()).unwrap();
    };
    for _ in 0..2 {
        partition
            .append_records(["a", "b"].into_iter().inspect(append), AppendOptions::default())
            .unwrap();
    }
    assert_eq!(texts(partition.records(0)), ["inner", "inner", "a", "b"].repeat(2));
}

#[test]
fn reading_begins_inside_of_batches_and_goes_on_over_segments_fetches_and_a_reopen() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, partition) = one(small_segments(dir.path()));
    fill(&partition, 5000);
    let numbers = |from: usize| (from..5000).map(|n| n.to_string()).collect::<Vec<_>>();
    for from in [0, 1, 9, 10, 2345, 4999, 5000] {
        let offset = i64::try_from(from).unwrap();
        assert_eq!(texts(partition.records(offset)), numbers(from), "from {from}");
    }
    let mut records = partition.records(0);
    assert_eq!(records.by_ref().take(25).count(), 25);
    assert_eq!(records.next_offset(), Offset(25));
    let view = View::open(dir.path()).unwrap();
    assert_eq!(texts(view.partition("t", 0).unwrap().records(2345)), numbers(2345));
    engine.close().unwrap();
    let (_engine, partition) = one(small_segments(dir.path()));
    assert_eq!(texts(partition.records(2345)), numbers(2345));
}

#[test]
fn single_records_are_found_in_memory_as_a_fetch_finds_them() {
    // Method: every record is asked for by its number, so often that segments are read from memory, before and after compaction.
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(Config::new(dir.path())).unwrap();
    let compacted = SettingsChange::new().set("cleanup.policy", "compact").unwrap();
    let partition = engine.create_topic_with("t", 1, &compacted).unwrap().remove(0);
    for first in (0..6000).step_by(6) {
        let keys: Vec<String> = (first..first + 6).map(|n| format!("{}", n % 4001)).collect();
        let values: Vec<String> = (first..first + 6).map(|n| "v".repeat(n % 300)).collect();
        let records = keys.iter().zip(&values).map(|(key, value)| (key.as_str(), value.as_str()));
        partition.append_records(records, AppendOptions::default()).unwrap();
    }
    let check = |all: &[StoredRecord]| {
        for round in 0..3 {
            let mut expected = all.iter().peekable();
            for offset in 0..6000 {
                let right = expected.next_if(|record| record.offset == Offset(offset));
                assert_eq!(partition.record(offset).unwrap().as_ref(), right, "{offset}, {round}");
                let next = right.or(expected.peek().copied());
                let first = partition.records(offset).next().transpose().unwrap();
                assert_eq!(first.as_ref(), next, "from {offset}, {round}");
                let one_batch = FetchOptions { max_bytes: 1, ..FetchOptions::default() };
                let lease = partition.fetch(Offset(offset), &one_batch).unwrap();
                let fetched: Vec<_> = lease.records().map(Result::unwrap).collect();
                let rest = right.into_iter().chain(expected.clone());
                let in_lease = rest.take_while(|record| record.offset < lease.next_offset());
                assert!(fetched.iter().eq(in_lease), "fetched from {offset}, {round}");
                assert_eq!(lease.to_vec().unwrap(), lease.contents().unwrap(), "{offset}, {round}");
            }
        }
        assert_eq!(partition.record(6000).unwrap(), None);
        assert!(matches!(partition.record(6001), Err(Error::OffsetOutOfRange { .. })));
    };
    let all: Vec<StoredRecord> = partition.records(0).map(Result::unwrap).collect();
    assert_eq!(all.len(), 6000);
    check(&all);
    partition.roll().unwrap();
    partition.compact().unwrap();
    let kept: Vec<StoredRecord> = partition.records(0).map(Result::unwrap).collect();
    assert_eq!(kept.len(), 4001);
    check(&kept);
    engine.close().unwrap();
}

#[test]
fn markers_and_aborted_records_are_left_out() {
    let dir = tempfile::tempdir().unwrap();
    let (_engine, partition) = one(Config::new(dir.path()));
    let write = |value: &str, sequence| {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.producer(5, 0, sequence).transactional(true);
        batch.append(1, None, Some(value.as_bytes()), &[]).unwrap();
        partition.append(batch.finish().unwrap(), AppendOptions::default()).unwrap();
    };
    let end = |outcome| {
        let marker = TransactionMarker {
            producer_id: 5,
            producer_epoch: 0,
            coordinator_epoch: 0,
            outcome,
            timestamp: 1,
            transaction_version: 0,
        };
        partition.append_marker(&marker, AppendOptions::default()).unwrap();
    };
    partition.append_records(["plain"], AppendOptions::default()).unwrap();
    write("aborted", 0);
    end(TransactionOutcome::Abort);
    write("committed", 1);
    end(TransactionOutcome::Commit);
    write("open", 2);
    assert_eq!(texts(partition.records(0)), ["plain", "committed"]);
    let all = partition.records(0).isolation(Isolation::LogEnd);
    assert_eq!(texts(all), ["plain", "aborted", "committed", "open"]);
}

#[test]
fn a_follower_gets_what_comes_and_is_told_of_the_end() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, partition) = one(Config::new(dir.path()));
    let mut records = partition.records(0).follow();
    let reader = std::thread::spawn(move || {
        let found: Vec<String> =
            records.by_ref().take(100).map(|r| r.unwrap().value_text().into_owned()).collect();
        (found, records.next().unwrap().unwrap_err(), records.next().is_none())
    });
    for number in 0..100 {
        partition.append_records([&number.to_string()], AppendOptions::default()).unwrap();
        std::thread::sleep(Duration::from_micros(number * 10));
    }
    // It waits for another record by now, or soon.
    std::thread::sleep(Duration::from_millis(20));
    engine.close().unwrap();
    let (found, error, is_over) = reader.join().unwrap();
    assert_eq!(found, (0..100).map(|n| n.to_string()).collect::<Vec<_>>());
    assert!(matches!(error, Error::Closed { .. }) && is_over, "{error}");
}

#[test]
fn damaged_and_deleted_records_are_told_and_the_rest_is_read() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, partition) = one(small_segments(dir.path()));
    fill(&partition, 3000);
    partition.delete_records(Offset(100)).unwrap();
    let mut records = partition.records(0);
    let error = records.next().unwrap().unwrap_err();
    assert!(matches!(error, Error::OffsetOutOfRange { log_start: Offset(100), .. }), "{error}");
    assert_eq!(records.count(), 2900);
    engine.close().unwrap();

    flip_in_first_segment(dir.path());
    let (_engine, partition) = one(small_segments(dir.path()));
    let (good, bad): (Vec<_>, Vec<_>) = partition.records(100).partition(|record| record.is_ok());
    assert_eq!(bad.len(), 1, "{bad:?}");
    let Err(Error::Damaged { offset, next_offset, .. }) = &bad[0] else { panic!("{bad:?}") };
    let lost = usize::try_from(next_offset.0 - offset.0).unwrap();
    assert_eq!((lost, good.len()), (10, 2890));
}

/// Changes a byte of a batch above offset 100.
fn flip_in_first_segment(dir: &Path) {
    let log = dir.join("t-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&log).unwrap();
    let at = bytes.len() * 3 / 4;
    bytes[at] ^= 1;
    std::fs::write(&log, bytes).unwrap();
}
