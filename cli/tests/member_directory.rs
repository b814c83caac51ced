//! The directory of a broker in a cluster: commands read it, and write to it only after it has left its cluster.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

mod rig;

use loglane::{AppendOptions, Config, Engine, EngineOptions, HighWatermark, Offset};
use rig::{fails, feed, ok, produce, run, values};
use std::path::Path;

fn open(dir: &Path) -> Engine {
    let mut config = Config::new(dir);
    config.partition.high_watermark = HighWatermark::SetByHost;
    Engine::open_with(EngineOptions::from(config).cluster_member(true)).unwrap()
}

/// Has two records, of which the cluster has committed one.
fn stopped(dir: &Path) {
    let engine = open(dir);
    engine.join_cluster("LoglaneTestsAAAAAAAAAA", 3, 41).unwrap();
    let log = engine.create_topic("t", 1).unwrap().remove(0);
    log.append_records(["one"], AppendOptions::durable()).unwrap();
    log.append_records(["two"], AppendOptions::durable()).unwrap();
    log.set_high_watermark(Offset(1));
    engine.close().unwrap();
}

#[test]
fn commands_that_write_refuse_it_and_the_others_leave_it_as_it_was() {
    let home = tempfile::tempdir().unwrap();
    let (dir, copy) = (home.path().join("data"), home.path().join("copy"));
    stopped(&dir);
    let segment = dir.join("t-0/00000000000000000000.log");
    for command in [
        &["produce", "--topic", "t"][..],
        &["import", "t", segment.to_str().unwrap()],
        &["topics", "create", "u"],
        &["topics", "delete", "t"],
        &["topics", "alter", "t", "--retention-bytes", "1"],
        &["retain"],
        &["compact", "t"],
        &["consume", "--topic", "t", "--group", "g"],
        &["serve", "--listen", "127.0.0.1:0"],
    ] {
        let says = ["broker 3", "LoglaneTestsAAAAAAAAAA", "loglane kafka leave"];
        fails(&feed(&dir, command, b"three\n"), 1, &says);
    }
    for command in [&["recover"][..], &["verify"], &["doctor", "--memory"]] {
        ok(&run(&dir, command));
    }
    ok(&run(&dir, &["backup", copy.to_str().unwrap()]));
    let engine = open(&dir);
    let log = engine.partition("t", 0).unwrap();
    assert_eq!((log.high_watermark(), log.log_end_offset()), (Offset(1), Offset(2)));
    assert_eq!(engine.previous_broker_epoch().unwrap(), Some(41));

    fails(&produce(&copy, &["--topic", "t"], "three\n"), 1, &["loglane kafka leave"]);
    assert!(ok(&run(&copy, &["kafka", "leave"])).contains("has left the cluster"));
    ok(&produce(&copy, &["--topic", "t"], "three\n"));
    assert_eq!(values(&copy, "t"), "one\ntwo\nthree\n");
}
