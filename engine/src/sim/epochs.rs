//! What a fault leaves of leader epochs: at a close, which stores the first one, and when they change.

#![forbid(unsafe_code)]

use crate::engine::{Engine, Threads};
use crate::format::{BatchBuilder, Codec};
use crate::io::sim::{CrashKind, SimWorld};
use crate::{AppendOptions, Config, Durability, LeaderEpoch, Offset};

pub(super) const DIR: &str = "/data";

pub(super) fn engine(world: &SimWorld) -> Engine {
    let mut config = Config::new(DIR);
    config.shards = 1;
    config.replay_bytes_max = 4 * 8 * 32_768;
    config.reserve_bytes = 0;
    config.clock = world.clock();
    Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap()
}

#[test]
fn an_epoch_is_known_whichever_call_of_a_close_fails() {
    let (mut failed, mut is_over) = (0, false);
    for at in 0.. {
        let world = SimWorld::new(at);
        world.make_dir_all(DIR);
        let running = engine(&world);
        let partition = running.create_topic("t", 1).unwrap().remove(0);
        partition.set_leader_epoch(LeaderEpoch(3));
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(1, None, Some(b"value"), &[]).unwrap();
        partition.append(batch.build().unwrap(), AppendOptions::durable()).unwrap();
        drop(partition);
        let ios = world.ios();
        world.fail_at(ios + at, libc::EIO);
        failed += u32::from(running.close().is_err());
        is_over |= world.ios() <= ios + at;
        world.clear_faults();
        world.crash(CrashKind::Process);
        let partition = engine(&world).partition("t", 0).unwrap();
        assert_eq!(partition.leader_epochs(), [(LeaderEpoch(3), Offset(0))], "call {at} failed");
        if is_over {
            break;
        }
    }
    assert!(failed > 3, "{failed} closes failed");
}

#[test]
fn a_record_keeps_its_epoch_whichever_call_fails_of_a_new_epoch_and_of_its_truncation() {
    let (mut failed, mut is_over) = (0, false);
    for at in 0.. {
        let world = SimWorld::new(at);
        world.make_dir_all(DIR);
        let running = engine(&world);
        let partition = running.create_topic("t", 1).unwrap().remove(0);
        let append = |epoch: LeaderEpoch, offset: i64| {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(1, None, Some(b"value"), &[]).unwrap();
            let mut batch = batch.build().unwrap().to_vec();
            batch[..8].copy_from_slice(&offset.to_be_bytes());
            batch[12..16].copy_from_slice(&epoch.0.to_be_bytes());
            partition.append_as_follower(batch, Durability::Durable).unwrap();
        };
        append(LeaderEpoch(3), 0);
        let ios = world.ios();
        world.fail_at(ios + at, libc::ENOSPC);
        let changed =
            partition.begin_epoch(LeaderEpoch(5)).and_then(|_| partition.truncate(Offset(1)));
        failed += u32::from(changed.is_err());
        is_over |= world.ios() <= ios + at;
        world.clear_faults();
        let known = partition.leader_epochs();
        assert_eq!(known, [(LeaderEpoch(3), Offset(0))], "call {at} failed");
        append(LeaderEpoch(3), 1);
        world.crash(CrashKind::Process);
        drop((partition, running));
        let partition = engine(&world).partition("t", 0).unwrap();
        assert_eq!(partition.leader_epochs(), known, "after a crash; call {at} failed");
        if is_over {
            break;
        }
    }
    assert!(failed > 3, "{failed} changes failed");
}

#[test]
fn an_election_writes_nothing_and_no_record_of_its_epoch_is_stored_before_the_epoch() {
    let (mut failed, mut is_over) = (0, false);
    for at in 0.. {
        let world = SimWorld::new(at);
        world.make_dir_all(DIR);
        let running = engine(&world);
        let partition = running.create_topic("t", 1).unwrap().remove(0);
        let append =
            || partition.append_records([(&b"k"[..], &b"v"[..])], AppendOptions::durable());
        partition.begin_epoch(LeaderEpoch(3)).and_then(|_| append()).unwrap();
        let ios = world.ios();
        assert_eq!(partition.begin_epoch(LeaderEpoch(5)).unwrap(), Offset(1));
        assert_eq!(world.ios(), ios);
        world.fail_at(ios + at, libc::ENOSPC);
        failed += u32::from(append().is_err());
        is_over |= world.ios() <= ios + at;
        world.clear_faults();
        world.crash(CrashKind::Process);
        drop((partition, running));
        let partition = engine(&world).partition("t", 0).unwrap();
        let records = usize::try_from(partition.log_end_offset().0).unwrap();
        let epochs = [(LeaderEpoch(3), Offset(0)), (LeaderEpoch(5), Offset(1))];
        assert_eq!(partition.leader_epochs(), epochs[..records], "call {at} failed");
        if is_over {
            break;
        }
    }
    assert!(failed > 3, "{failed} appends failed");
}
