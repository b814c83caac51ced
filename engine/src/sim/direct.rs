//! Direct writes, and the zeros that they leave behind a log, over a crash at a chosen moment.

#![forbid(unsafe_code)]

use super::recycle::{uniform_batch, with_switches};
use crate::engine::{Engine, Threads};
use crate::io::sim::{CrashKind, SimWorld};
use crate::{AppendOptions, Config};

const SEGMENT: &str = "/data/t-0/00000000000000000000.log";

fn open(world: &SimWorld) -> Engine {
    let mut config = Config::new("/data");
    (config.shards, config.reserve_bytes, config.clock) = (1, 0, world.clock());
    config.replay_bytes_max = 4 * 8 * 32_768;
    let options = with_switches(config.into(), true, false);
    Engine::open_on(options, world.disk(), None, Threads::Caller).unwrap()
}

#[test]
fn a_segment_that_is_sealed_at_the_recovery_point_does_not_get_its_zeros_back() {
    let world = SimWorld::new(1);
    world.make_dir_all("/data");
    let engine = open(&world);
    let partition = engine.create_topic("t", 1).unwrap().remove(0);
    let batch = uniform_batch(1, 1);
    partition.append(batch.clone(), AppendOptions::durable()).unwrap();
    assert!(world.peek(SEGMENT).unwrap().len() > batch.len(), "it was written directly");
    engine.keep().unwrap();
    partition.roll().unwrap();
    for seed in 0..20 {
        let after = world.crashed_copy(CrashKind::Power, seed);
        let engine = open(&after);
        assert_eq!(engine.partition("t", 0).unwrap().log_end_offset().0, 1);
        assert_eq!(after.peek(SEGMENT).unwrap().len(), batch.len(), "seed {seed}");
        engine.abandon();
    }
    engine.abandon();
}
