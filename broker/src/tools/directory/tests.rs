//! What hosts of the engine do to their cursors and logs, and what groups make of it.

#![forbid(unsafe_code)]

use super::log::GROWN_BYTES;
use super::*;
use crate::coordinator::partition_of;
use crate::groups::recorded::to_log;
use crate::groups::share::ShareGroup;
use crate::internal::{OFFSETS, SHARE_GROUPS};
use loglane::{AppendOptions, Config, Cut, NewRecord, Partition, SettingsChange};
use std::path::Path;

fn engine(dir: &Path) -> Engine {
    let mut config = Config::new(dir);
    config.shards = 1;
    Engine::open(config).unwrap()
}

fn append(partition: &Partition, count: usize) {
    let records = vec![NewRecord::from("v"); count];
    partition.append_records(records, AppendOptions::durable()).unwrap();
}

/// Where group `g` is in `t-0`.
fn place(log: &GroupLog<'_>) -> Option<i64> {
    let name = TopicPartition::new("t", 0).unwrap();
    log.places("g").unwrap().and_then(|places| places.get(&name).map(|place| place.offset.0))
}

#[test]
fn cursors_are_taken_over_once_and_stay_for_their_hosts() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    let name = engine.create_topic("t", 1).unwrap()[0].name().clone();
    let cursor = || engine.cursor("g", &name).unwrap().map(|cursor| cursor.offset.0);
    engine.commit_cursor("g", &name, Offset(7), "here").unwrap();
    let seen = GroupsView::open(dir.path(), Some("g")).unwrap().groups().0;
    assert_eq!(seen["g"][&name].offset, Offset(7), "it is seen before it is taken over");

    let (log, lowered) = GroupLog::open(&engine).unwrap();
    assert_eq!((place(&log), cursor(), lowered.len()), (Some(7), Some(7), 0));
    assert_eq!(log.places("g").unwrap().unwrap()[&name].metadata, "here");
    log.commit("g", &[(name.clone(), Offset(9))]).unwrap();
    let (log, _) = GroupLog::open(&engine).unwrap();
    assert_eq!((place(&log), cursor()), (Some(9), Some(9)), "hosts see the same");

    // What a host commits later counts again, and what is deleted does not come back.
    engine.commit_cursor("g", &name, Offset(3), "").unwrap();
    let (log, _) = GroupLog::open(&engine).unwrap();
    assert_eq!(place(&log), Some(3));
    assert!(
        log.delete("g", Deletion::Group).unwrap() && !log.delete("g", Deletion::Group).unwrap()
    );
    let (log, _) = GroupLog::open(&engine).unwrap();
    assert_eq!((place(&log), cursor()), (None, None));
}

#[test]
fn groups_that_had_read_further_go_on_at_the_end_of_a_truncated_log() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    let partition = engine.create_topic("t", 1).unwrap().remove(0);
    let name = partition.name().clone();
    append(&partition, 10);
    let (log, _) = GroupLog::open(&engine).unwrap();
    log.commit("g", &[(name.clone(), Offset(10))]).unwrap();
    log.commit("h", &[(name.clone(), Offset(2))]).unwrap();
    partition.truncate(Offset(0)).unwrap();
    append(&partition, 20);

    let expected = [("g", 10), ("h", 2)].map(|(group, from)| Lowered {
        group: group.into(),
        partition: name.clone(),
        from: Offset(from),
        to: Offset(0),
    });
    let (seen, lowered) = GroupsView::open(dir.path(), None).unwrap().groups();
    assert_eq!(seen["g"][&name].offset, Offset(0));
    assert_eq!(lowered, expected);
    let (log, mut lowered) = GroupLog::open(&engine).unwrap();
    lowered.sort_by(|a, b| a.group.cmp(&b.group));
    assert_eq!((place(&log), lowered.as_slice()), (Some(0), expected.as_slice()));
    log.commit("g", &[(name, Offset(15))]).unwrap();
    let (log, lowered) = GroupLog::open(&engine).unwrap();
    assert_eq!((place(&log), lowered.len()), (Some(15), 0), "once");
}

#[test]
fn of_a_record_and_a_cursor_the_later_commit_counts() {
    let name = TopicPartition::new("t", 0).unwrap();
    for (cursor_ms, expected) in [(4, 100), (5, 7), (6, 7)] {
        let record = Place::new(Offset(100), Uuid::nil(), 5);
        let mut groups = BTreeMap::from([("g".to_owned(), Places::from([(name.clone(), record)]))]);
        let cursor = Cursor { committed_ms: cursor_ms, ..Cursor::at(Offset(7)) };
        let cursors = BTreeMap::from([(name.clone(), (cursor, None))]);
        // This truncation is known already.
        let cut = Cut { end: Offset(1), count: 1, is_handed_over: true };
        let cuts = BTreeMap::from([(name.clone(), cut)]);
        let cursors = BTreeMap::from([("g".to_owned(), cursors)]);
        assert!(bring_in_line(&mut groups, &Handover { cursors, cuts }).is_empty());
        assert_eq!(groups["g"][&name].offset, Offset(expected));
    }
}

#[test]
fn places_of_the_program_do_not_expire_in_kafka() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    let name = engine.create_topic("t", 1).unwrap()[0].name().clone();
    let (log, _) = GroupLog::open(&engine).unwrap();
    log.commit("g", &[(name, Offset(9))]).unwrap();
    log.hand_to_kafka().unwrap();
    assert_eq!(place(&log), Some(9));
    let partition = engine.partition(OFFSETS, partition_of("g", 50).unsigned_abs()).unwrap();
    let values = partition.records(0).map(|record| record.unwrap().value.unwrap().to_vec());
    let last = values.last().unwrap();
    // Version 1, and behind offset, empty metadata and time of the commit the time to expire.
    assert_eq!((&last[..2], &last[2..10]), (&[0, 1][..], &9_i64.to_be_bytes()[..]));
    assert_eq!(last[20..], i64::MAX.to_be_bytes());
}

#[test]
fn a_topic_that_is_deleted_leaves_no_places_behind() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    let name = engine.create_topic("t", 1).unwrap()[0].name().clone();
    let (log, _) = GroupLog::open(&engine).unwrap();
    log.commit("g", &[(name, Offset(9))]).unwrap();
    engine.delete_topic("t").unwrap();
    assert!(GroupsView::open(dir.path(), None).unwrap().groups().0.is_empty());
    GroupLog::forget_topic(&engine, "t").unwrap();
    engine.create_topic("t", 1).unwrap();
    assert!(GroupsView::open(dir.path(), None).unwrap().groups().0.is_empty());
}

#[test]
fn a_view_finds_a_group_whose_topic_was_being_made() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    let name = engine.create_topic("t", 1).unwrap()[0].name().clone();
    // With so few partitions the group would be in another one.
    engine.create_topic(OFFSETS, 3).unwrap();
    let mut view = GroupsView::open(dir.path(), Some("g")).unwrap();
    assert_ne!(partition_of("g", 3), partition_of("g", 50));
    for partition in 3..50 {
        engine.create_partition_with(OFFSETS, partition, &SettingsChange::new()).unwrap();
    }
    let (log, _) = GroupLog::open(&engine).unwrap();
    log.commit("g", &[(name.clone(), Offset(9))]).unwrap();
    view.refresh().unwrap();
    assert_eq!(view.groups().0["g"][&name].offset, Offset(9));
}

#[test]
fn commits_without_end_do_not_fill_the_disk() {
    const PARTITIONS: u32 = 20;
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    let names = engine.create_topic("t", PARTITIONS).unwrap();
    let (log, _) = GroupLog::open(&engine).unwrap();
    for offset in 0..30 {
        let all = names.iter().map(|partition| (partition.name().clone(), Offset(offset)));
        log.commit("g", &all.collect::<Vec<_>>()).unwrap();
    }
    let index = partition_of("g", 50).unsigned_abs();
    let bytes = engine.partition(OFFSETS, index).unwrap().stat().bytes;
    assert!(bytes < 5 * GROWN_BYTES, "{bytes} bytes");
    assert!(log.places("g").unwrap().unwrap().values().all(|place| place.offset == Offset(29)));
}

#[test]
fn share_states_are_not_changed_after_a_record_that_cannot_be_read() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    let starts = [(engine.create_topic("t", 1).unwrap()[0].name().clone(), Offset(0))];
    let (log, _) = GroupLog::open(&engine).unwrap();
    let mut group = ShareGroup::default();
    group.next_epoch();
    log.append("g", to_log(&"g".into(), &group.take_changes())).unwrap();
    assert!(log.reset_share("g", &starts).unwrap());

    // The group's snapshot again, with a value of a version that does not exist.
    let states = (0..log.count_of(SHARE_GROUPS))
        .map(|partition| log.partition(SHARE_GROUPS, partition).unwrap());
    let states = states.max_by_key(Partition::log_end_offset).unwrap();
    let key = states.records(Offset(0)).next().unwrap().unwrap().key.unwrap();
    log.append_to(&states, &[(key.to_vec().into(), Some(vec![0, 99].into()))]).unwrap();
    let end = states.log_end_offset();
    let cause = format!("{}: the record at offset {} is no share state", states.name(), end.0 - 1);

    let refused = log.reset_share("g", &starts).unwrap_err().to_string();
    assert!(refused.contains(&cause), "{refused}");
    assert!(log.delete("g", Deletion::Group).is_err());
    assert_eq!(states.log_end_offset(), end);
    let mut view = GroupsView::open(dir.path(), Some("g")).unwrap();
    assert_eq!(
        view.share_places("g").unwrap().unwrap().len(),
        1,
        "the group has its partition still"
    );
    assert!(view.damage().any(|damage| damage.contains(&cause)));
}
