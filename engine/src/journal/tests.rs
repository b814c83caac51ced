//! When a journal gets more files, and the order in which they are begun again.

#![forbid(unsafe_code)]

use super::*;
use crate::io::OpenMode;
use crate::io::sim::SimWorld;
use crate::planted::plant;
use crate::topic::TopicPartition;
use std::path::Path;

const DIR: &str = "/data";

/// A journal that is driven by hand.
struct Driven {
    journal: Journal,
    lane: Box<dyn Lane>,
    topic: TopicPartition,
}

impl Driven {
    fn new() -> Driven {
        Driven::with_files_of(32 << 10)
    }

    fn with_files_of(bytes: u64) -> Driven {
        let world = SimWorld::new(1);
        world.make_dir_all(DIR);
        let disk = world.disk();
        let mut lane = disk.lane().unwrap();
        let mut journal = Journal::new(0, 1);
        for have in [0, 2] {
            let order = JournalFilesRequest { have, file_bytes: (have > 0).then_some(bytes) };
            let made = create_files(disk.as_ref(), (Path::new(DIR), 1, 0), order, bytes, &|| true);
            journal.add_files(made.unwrap(), lane.as_mut());
        }
        Driven { journal, lane, topic: TopicPartition::new("t", 0).unwrap() }
    }

    /// One frame with one entry of a partition, on disk.
    fn frame(&mut self, owner: usize, kind: EntryKind, next_offset: i64) {
        let stretch = EntryRef {
            kind,
            partition: &self.topic,
            topic_id: None,
            segment_base: 0,
            position: 0,
            offset: 0,
            next_offset,
        };
        assert!(self.journal.add(owner, &stretch, &[]));
        self.journal.submit(self.lane.as_mut(), |sequence| sequence);
        let mut done = Vec::new();
        while done.is_empty() {
            self.lane.wait(None).unwrap();
            self.lane.reap(&mut done);
        }
        for crate::io::Done { token, result, buffer } in done {
            self.journal.on_written(token, result, buffer, &mut Vec::new()).unwrap();
        }
    }

    /// Fills the current file, with what nobody needs.
    fn fill(&mut self) {
        let full = |journal: &Journal| {
            journal.files.iter().filter(|file| file.state == FileState::Full).count()
        };
        let before = full(&self.journal);
        while full(&self.journal) == before {
            self.frame(9, EntryKind::Append, 0);
        }
    }

    fn state_of(&self, generation: u64) -> FileState {
        self.journal.files.iter().find(|file| file.generation == generation).unwrap().state
    }
}

#[test]
fn a_journal_grows_only_if_no_file_becomes_free_soon() {
    let mut driven = Driven::with_files_of(256 << 10);
    (0..3).for_each(|_| driven.fill());
    assert_eq!(driven.journal.order(), None, "the last file has just begun");
    (0..8).for_each(|_| driven.frame(9, EntryKind::Append, 0));
    assert_eq!(driven.journal.order().map(JournalFilesRequest::numbers), Some(4..8));
    driven.journal.recycle(|_| Some(0));
    assert_eq!(driven.journal.order(), None);
}

/// True if a file with a cut is free while one with what it undoes is not.
fn a_cut_is_freed_before_what_it_undoes() -> bool {
    let mut driven = Driven::new();
    driven.frame(0, EntryKind::Append, 100);
    driven.frame(1, EntryKind::Append, 10);
    driven.fill();
    driven.frame(0, EntryKind::Cut, 50);
    driven.fill();
    // The first partition has all that the cut left, the second lacks something.
    driven.journal.recycle(|owner| Some(if owner == 1 { 9 } else { 60 }));
    assert_eq!(driven.state_of(1), FileState::Full);
    driven.state_of(2) == FileState::Free
}

#[test]
fn a_journal_file_with_a_cut_outlives_those_with_what_it_undoes() {
    assert!(!a_cut_is_freed_before_what_it_undoes());
    plant(Some(Bug::RecycledOutOfOrder));
    let caught = a_cut_is_freed_before_what_it_undoes();
    plant(None);
    assert!(caught, "the twin was not caught");
}

#[test]
fn what_was_cut_does_not_keep_a_journal_file() {
    let mut driven = Driven::new();
    driven.frame(0, EntryKind::Append, 100);
    driven.fill();
    driven.frame(0, EntryKind::Cut, 50);
    driven.journal.recycle(|owner| Some(if owner == 0 { 50 } else { 0 }));
    assert_eq!(driven.state_of(1), FileState::Free, "nothing past 50 will ever be synced");
}

#[test]
fn a_cut_for_earlier_journals_never_takes_the_file_of_another() {
    let world = SimWorld::new(1);
    world.make_dir_all(DIR);
    let (disk, topic) = (world.disk(), TopicPartition::new("t", 0).unwrap());
    let cut = EntryRef {
        kind: EntryKind::Cut,
        partition: &topic,
        topic_id: None,
        segment_base: 0,
        position: 0,
        offset: 7,
        next_offset: 7,
    };
    // As an earlier process would have left them, which counted from 1 too.
    let names: Vec<_> = (1..200).map(|n| format!("{}00000004-void-{n}", files::PREFIX)).collect();
    for name in &names {
        disk.open(&Path::new(DIR).join(name), OpenMode::CreateNew).unwrap();
    }
    void(disk.as_ref(), Path::new(DIR), 4, &cut).unwrap();
    let length = |name: &str| disk.stat(&Path::new(DIR).join(name)).unwrap().len;
    assert!(names.iter().all(|name| length(name) == 0), "one was written over");
    assert_eq!(disk.list(Path::new(DIR)).unwrap().len(), names.len() + 1);
}
