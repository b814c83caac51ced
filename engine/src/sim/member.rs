//! Lives in which the directory is that of a broker in a cluster.

#![forbid(unsafe_code)]

use super::epochs::DIR;
use crate::checkpoint::{CLEAN_SHUTDOWN, LEADER_EPOCHS};
use crate::engine::{Engine, Threads};
use crate::format::{BatchBuilder, Codec, stamp};
use crate::io::OpenMode;
use crate::io::sim::{CrashKind, SimWorld};
use crate::session::SESSION_FILE;
use crate::{Config, Durability, EngineOptions, LeaderEpoch, Offset, Partition};
use std::path::Path;
use std::time::Duration;

const EPOCH: i64 = 7;

/// Starts a directory as a broker does. The scrubber finds nothing, and no crash may cost the broker its epoch, but for one after which
/// [`has_lost_session`] was true.
pub(super) fn join(engine: &Engine, may_lack_epoch: bool) -> Result<(), String> {
    let failed = |error| format!("join: {error}");
    let register = || engine.join_cluster("cluster", 1, EPOCH).map_err(failed);
    if engine.membership().is_none() {
        return register();
    }
    let all = engine.partitions().map_err(failed)?;
    engine.scrub_for(Duration::MAX).map_err(failed)?;
    let epoch = engine.previous_broker_epoch().map_err(failed)?;
    let damaged: Vec<_> = all.iter().flat_map(Partition::damaged_ranges).collect();
    match epoch {
        Some(EPOCH) => Ok(()),
        None if may_lack_epoch && damaged.is_empty() => register(),
        other => Err(format!("the epoch is {other:?}: {:?}, {damaged:?}", engine.membership())),
    }
}

/// True if a crash has hit an open that had removed the session file, or the clean-shutdown marker, to make room on a full disk.
/// The directory then looks as if a Java broker had crashed on it, so it is right to name no epoch.
pub(super) fn has_lost_session(world: &SimWorld) -> bool {
    let is_gone = |name: &str| world.peek(Path::new(DIR).join(name)).is_none();
    is_gone(SESSION_FILE)
        && is_gone(CLEAN_SHUTDOWN)
        && world.trace().contains(&std::io::Error::from_raw_os_error(libc::ENOSPC).to_string())
}

fn open(world: &SimWorld) -> crate::Result<Engine> {
    let mut config = Config::new(DIR);
    (config.shards, config.reserve_bytes, config.clock) = (1, 0, world.clock());
    config.replay_bytes_max = 4 * 8 * 32_768;
    let options = EngineOptions::from(config).cluster_member(true);
    Engine::open_on(options, world.disk(), None, Threads::Caller)
}

/// A broker that has registered, and its replica, which is empty.
fn new_member(seed: u64) -> (SimWorld, Engine, Partition) {
    let world = SimWorld::new(seed);
    world.make_dir_all(DIR);
    let engine = open(&world).unwrap();
    join(&engine, false).unwrap();
    let partition = engine.create_topic("t", 1).unwrap().remove(0);
    (world, engine, partition)
}

/// Appends a leader's batch of one record.
fn replicate(partition: &Partition, epoch: i32) {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(1, None, Some(b"value"), &[]).unwrap();
    let mut batch = batch.build().unwrap().to_vec();
    batch[..8].copy_from_slice(&partition.log_end_offset().0.to_be_bytes());
    batch[12..16].copy_from_slice(&epoch.to_be_bytes());
    partition.append_as_follower(batch, Durability::Durable).unwrap();
}

/// A follower whose deleted batch at offset 0 has epoch 5, and which has got epoch 3 at its log start from another leader.
fn follower_with_a_higher_epoch_below_its_log_start() -> (SimWorld, Engine, Partition) {
    let (world, engine, partition) = new_member(1);
    replicate(&partition, 5);
    replicate(&partition, 5);
    partition.delete_records(Offset(1)).unwrap();
    partition.truncate(Offset(1)).unwrap();
    replicate(&partition, 3);
    (world, engine, partition)
}

#[test]
fn a_higher_epoch_below_the_log_start_is_no_damage() {
    let (_world, engine, _) = follower_with_a_higher_epoch_below_its_log_start();
    join(&engine, false).unwrap();
}

#[test]
fn a_higher_epoch_below_the_log_start_hides_none_when_the_epochs_are_rebuilt() {
    let (world, engine, partition) = follower_with_a_higher_epoch_below_its_log_start();
    // Both segments begin with the same epoch.
    partition.roll().unwrap();
    replicate(&partition, 5);
    drop(partition);
    engine.close().unwrap();
    assert!(world.flip_bit(Path::new(DIR).join("t-0").join(LEADER_EPOCHS), 0));
    let engine = open(&world).unwrap();
    let epochs = engine.partition("t", 0).unwrap().leader_epochs();
    assert_eq!(epochs, [(LeaderEpoch(3), Offset(1)), (LeaderEpoch(5), Offset(2))]);
}

#[test]
fn a_crash_in_an_open_on_a_full_disk_costs_no_record_and_the_epoch_only_with_the_session_file() {
    let mut lost = 0;
    for at in 0.. {
        let (world, engine, partition) = new_member(at);
        replicate(&partition, 5);
        drop(partition);
        engine.abandon();
        world.crash(CrashKind::Process);
        let all = 1 << 40;
        world.set_capacity(all);
        world.set_capacity(all - world.disk().free_bytes(Path::new(DIR)).unwrap());
        world.cut_at(world.ios() + at, CrashKind::Process);
        let opened = open(&world).map(Engine::abandon);
        if world.died().is_none() {
            opened.unwrap();
            break;
        }
        world.crash(CrashKind::Process);
        world.set_capacity(all);
        let is_lost = has_lost_session(&world);
        lost += u32::from(is_lost);
        let engine = open(&world).unwrap();
        assert_eq!(engine.partition("t", 0).unwrap().log_end_offset(), Offset(1), "I/O {at}");
        let epoch = engine.previous_broker_epoch().unwrap();
        assert_eq!(epoch, (!is_lost).then_some(EPOCH), "I/O {at}");
    }
    assert!(lost > 0, "no crash came between the two session files");
}

#[test]
fn a_truncation_removes_a_last_batch_whose_base_offset_has_a_flipped_bit() {
    let (world, engine, partition) = new_member(1);
    (0..2).for_each(|_| replicate(&partition, 5));
    let last = partition.stat().bytes;
    drop(partition);
    engine.close().unwrap();
    // A third batch has offset 65,538 for 2. It lies past the mark, so recovery cannot tell that from a gap.
    let segment = Path::new(DIR).join("t-0/00000000000000000000.log");
    let mut third = world.peek(&segment).unwrap().split_off(last as usize / 2);
    stamp(&mut third, 65_538, 5);
    world.disk().open(&segment, OpenMode::ReadWrite).unwrap().write_all_at(&third, last).unwrap();
    let engine = open(&world).unwrap();
    let partition = engine.partition("t", 0).unwrap();
    engine.scrub_for(Duration::MAX).unwrap();
    assert_eq!(partition.first_damage().map(|damage| damage.offset), Some(Offset(2)));
    assert_eq!(partition.log_end_offset(), Offset(65_539));
    assert_eq!(partition.truncate(Offset(10)).unwrap(), Offset(2));
    assert_eq!(partition.stat().bytes, last);
}
