//! What happens to a copy under way when something else happens to its log.

#![forbid(unsafe_code)]

use super::*;
use crate::config::{Config, PartitionConfig};
use crate::engine::{Engine, Threads};
use crate::format::{BatchBuilder, Batches, Codec};
use crate::io::File as _;
use crate::io::sim::SimWorld;
use crate::offset::Offset;
use crate::{FetchOptions, Isolation};
use std::fs::File;
use std::io::Write;
use std::os::fd::AsFd;

const LOG: &str = "/data/t-0/00000000000000000000.log";

struct Rig {
    world: SimWorld,
    engine: Engine,
    partition: Partition,
}

impl Rig {
    fn new() -> Rig {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let mut config = Config::new("/data");
        config.shards = 1;
        config.replay_bytes_max = 16 << 20;
        config.reserve_bytes = 0;
        config.clock = world.clock();
        let engine = Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap();
        let partition = engine.create_partition("t", 0, PartitionConfig::default()).unwrap();
        partition.append(batches(3), AppendOptions::default()).unwrap();
        Rig { world, engine, partition }
    }

    /// Gets room, and writes all batches of the source to it.
    fn begin(&self, file: &File, origin: AppendOrigin) -> Reservation {
        let borrowed = BorrowedFile(file.as_fd());
        let mut window = window(&borrowed);
        let order = Arc::new(self.partition.survey(&mut window, origin).unwrap());
        let CopyAdmission::Room(room) = self.partition.begin(&order).unwrap() else {
            panic!("no room")
        };
        self.partition.fill(&mut window, 0, &order, &room).unwrap();
        room
    }

    fn finish(&self, room: &Reservation) -> Result<bool> {
        let gate = Arc::clone(&room.gate);
        self.partition.on_log(move |log| log.finish_copy_in(&gate))
    }

    fn abandon(&self, room: &Reservation) {
        let gate = Arc::clone(&room.gate);
        let abandoned = self.partition.on_log(move |log| {
            log.abandon_copy_in(&gate);
            Ok(())
        });
        abandoned.unwrap();
    }

    fn size(&self) -> usize {
        self.world.peek(LOG).unwrap().len()
    }

    /// All that is published is whole; how many records.
    fn records(&self) -> i64 {
        let options = FetchOptions { isolation: Isolation::LogEnd, ..FetchOptions::default() };
        let bytes = self.partition.fetch(Offset(0), &options).unwrap().to_vec().unwrap();
        let batches = Batches::new(&bytes).map(|batch| batch.unwrap().1);
        batches.map(|batch| i64::from(batch.header().record_count)).sum()
    }
}

fn window<'a>(file: &'a BorrowedFile<'a>) -> Window<'a> {
    let length = file.len().unwrap();
    let given = SourceRange { file, position: 0, wanted: length, length };
    Window { given, buffer: Vec::new(), start: 0 }
}

fn batches(count: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    for _ in 0..count {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(1_000, Some(b"key"), Some(&[7; 100]), &[]).unwrap();
        bytes.extend_from_slice(&builder.build().unwrap());
    }
    bytes
}

fn source(count: usize) -> File {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(&batches(count)).unwrap();
    file
}

const LEADER: AppendOrigin = AppendOrigin::Leader(None);

#[test]
fn who_must_cut_the_log_cuts_a_copy_away_and_who_can_wait_is_told_so() {
    let rig = Rig::new();
    let before = rig.size();
    let file = source(5);
    let room = rig.begin(&file, LEADER);
    assert!(rig.size() > before, "it lies behind the tail");
    assert!(matches!(rig.partition.roll(), Err(Error::Busy { .. })));
    let end = rig.partition.log_end_offset();
    assert!(matches!(rig.partition.delete_records(end), Err(Error::Busy { .. })));
    assert_eq!(rig.partition.truncate(Offset(2)).unwrap(), Offset(2));
    assert!(room.gate.pass(|| ()).is_none(), "nobody writes behind the tail any more");
    assert!(!rig.finish(&room).unwrap());
    assert_eq!((rig.records(), rig.size()), (2, before / 3 * 2));
    rig.partition.append(batches(1), AppendOptions::default()).unwrap();
    let room = rig.begin(&file, LEADER);
    assert_eq!(rig.partition.reset(Offset(100)).unwrap(), Offset(100));
    assert!(!rig.finish(&room).unwrap());
    let room = rig.begin(&file, LEADER);
    rig.engine.shut_down().unwrap();
    assert!(room.gate.pass(|| ()).is_none());
    let left = rig.world.peek("/data/t-0/00000000000000000100.log").unwrap();
    assert!(left.is_empty(), "a clean close leaves what was published");
}

#[test]
fn appends_wait_for_a_copy_and_follow_it_or_take_its_place() {
    for copied in [true, false] {
        let rig = Rig::new();
        let file = source(5);
        let room = rig.begin(&file, LEADER);
        let waiting = rig.partition.start_append(batches(2), AppendOptions::durable()).unwrap();
        for _ in 0..50 {
            rig.engine.turn();
        }
        assert!(!waiting.is_ready());
        let end = rig.partition.flush().unwrap();
        assert_eq!(end, Offset(3), "a flush does not wait: it is for what was answered");
        if copied {
            assert!(rig.finish(&room).unwrap());
        } else {
            rig.abandon(&room);
        }
        while !waiting.is_ready() {
            rig.engine.turn();
        }
        let base = if copied { 8 } else { 3 };
        assert_eq!(waiting.wait().unwrap().base_offset, Offset(base));
        assert_eq!(rig.records(), base + 2);
    }
}

#[test]
fn a_file_that_changes_after_its_check_is_refused() {
    // Method: more than one window of batches, so that the first ones are read again.
    const COUNT: usize = 10_000;
    let rig = Rig::new();
    let (before, size) = (rig.size(), batches(1).len());
    let file = source(COUNT);
    let borrowed = BorrowedFile(file.as_fd());
    // Another whole batch of the same size in place of the second one: only its header tells.
    let mut builder = BatchBuilder::new(Codec::None);
    builder.append(2_000, Some(b"key"), Some(&[7; 100]), &[]).unwrap();
    let other = builder.build().unwrap();
    let last = (COUNT - 1) * size;
    let changes: [(&dyn Fn(), usize); 2] = [
        (&|| std::os::unix::fs::FileExt::write_all_at(&file, &other, size as u64).unwrap(), size),
        (&|| file.set_len((COUNT * size - 10) as u64).unwrap(), last),
    ];
    for (change, expected) in changes {
        let mut window = window(&borrowed);
        let order = Arc::new(rig.partition.survey(&mut window, LEADER).unwrap());
        change();
        let CopyAdmission::Room(room) = rig.partition.begin(&order).unwrap() else {
            panic!("no room")
        };
        match rig.partition.fill(&mut window, 0, &order, &room).unwrap_err() {
            Error::InvalidBatch { position, fault: BatchFault::Changed, .. } => {
                assert_eq!(position, expected);
            }
            error => panic!("{error}"),
        }
        rig.abandon(&room);
        assert_eq!((rig.records(), rig.size()), (3, before));
    }
}

#[test]
fn a_full_disk_leaves_nothing_of_a_copy() {
    for stream in [false, true] {
        let rig = Rig::new();
        let (before, used) = (rig.size(), 3 << 20);
        let mut file = source(5_000);
        rig.world.set_capacity(used);
        let length = batches(5_000).len() as u64;
        let taken = (0..20).map(|_| {
            std::io::Seek::rewind(&mut file).unwrap();
            let source = match stream {
                true => FdSource::stream(file.as_fd(), length),
                false => FdSource::file(file.as_fd(), 0, length),
            };
            rig.partition.append_from(source, AppendOptions::default())
        });
        let failed = taken.into_iter().find_map(std::result::Result::err).unwrap();
        assert!(matches!(failed, Error::NoSpace { .. }), "{failed}");
        let published = rig.partition.stat().bytes;
        assert_eq!(rig.size() as u64, published);
        assert!(published >= before as u64);
        rig.world.set_capacity(1 << 30);
        let more = rig.partition.append(batches(1), AppendOptions::default());
        assert!(more.is_ok() || matches!(more, Err(Error::NoSpace { .. })), "{more:?}");
    }
}

#[test]
fn a_sync_that_fails_under_a_copy_costs_another_try_and_no_record() {
    // Method: an I/O fails, another one each time, while a copy is there to be finished.
    let mut again = 0;
    for at in 0..40 {
        let rig = Rig::new();
        let file = source(5);
        let room = rig.begin(&file, LEADER);
        rig.world.fail_at(rig.world.ios() + at, libc::EIO);
        rig.world.clock().advance(Duration::from_secs(6));
        for _ in 0..20 {
            rig.engine.turn();
        }
        rig.world.clear_faults();
        let Ok(finished) = rig.finish(&room) else { continue };
        if !finished {
            again += 1;
            let length = batches(5).len() as u64;
            let source = FdSource::file(file.as_fd(), 0, length);
            rig.partition.append_from(source, AppendOptions::default()).unwrap();
        }
        assert_eq!(rig.records(), 8, "I/O {at}");
        assert_eq!(rig.partition.flush().unwrap(), Offset(8));
    }
    assert!(again > 0, "no sync failed");
}
