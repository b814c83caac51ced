//! A million crashes in memory: the production engine on a disk that tears, reorders, loses and
//! fails, against an oracle. `make sim`; `SEED=n make sim` runs one seed again and says what it did.
//!
//! | file | what |
//! |---|---|
//! | `model.rs` | what a partition must hold |
//! | `values.rs` | what its values, and the cursors of a group, must be |
//! | `producers.rs` | clients with sequences and transactions, and what must be known of them |
//! | `run.rs` | one life of a directory: work, crash, recovery |
//! | `plan.rs` | what such a life does |
//! | `recycle.rs` | recycled segments in such a life |
//! | `cuts.rs` | truncations and resets in such a life |
//! | `leases.rs` | leases that are held across them, also half sent |
//! | `promises.rs` | promises that one crash or one count shows |
//! | `retain.rs` | retention, compaction, pins and settings in such a life |
//! | `appender.rs` | records handed over one by one, in such a life |
//! | `copy_in.rs` | appends from descriptors in such a life |
//! | `park.rs` | partitions that nobody uses, in such a life |
//! | `state.rs` | values and cursors over a crash at a chosen moment |
//! | `compaction.rs` | compaction without crashes, record by record |
//! | `direct.rs` | direct writes over a crash at a chosen moment |
//! | `epochs.rs` | a fault at every I/O of a close or a change of leader epochs |
//! | `topics.rs` | a crash at every I/O while a topic is made, grown or deleted |
//! | `truncation.rs` | a crash at every I/O of a truncation |
//! | `views.rs` | a second process that reads, beside a writer and after its crash |
//! | `backups.rs` | backups beside a writer, after its crash, and interrupted at every I/O |
//! | `mod.rs` | how many lives, every fault at every I/O, planted bugs |

#![forbid(unsafe_code)]

mod appender;
mod backups;
mod compaction;
mod copy_in;
mod cuts;
mod direct;
mod epochs;
mod events;
mod leases;
mod member;
mod model;
mod park;
mod plan;
mod producers;
mod promises;
mod read_only;
mod recycle;
mod replicas;
mod retain;
mod run;
mod state;
mod topics;
mod truncation;
mod values;
mod views;

use crate::planted::{Bug, plant};
use plan::{Plan, Seen};
use run::Life;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Crashes of one run of this test; LOGLANE_SIM_CRASHES sets more.
const CRASHES: u64 = 20_000;

fn live(plan: Plan) -> Result<Seen, String> {
    run(plan, Life::live)
}

fn run(plan: Plan, way: fn(Life) -> Result<Seen, String>) -> Result<Seen, String> {
    let life = Life::new(plan);
    let world = life.world().clone();
    match catch_unwind(AssertUnwindSafe(|| way(life))) {
        Ok(Ok(seen)) => Ok(seen),
        Ok(Err(what)) => Err(format!("{what}\n{plan:?}\n{}", world.trace())),
        Err(panic) => {
            let what = panic.downcast_ref::<String>().cloned();
            let what = what.or_else(|| panic.downcast_ref::<&str>().map(|s| (*s).to_owned()));
            Err(format!("panic: {}\n{plan:?}\n{}", what.unwrap_or_default(), world.trace()))
        }
    }
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

#[test]
fn no_crash_loses_invents_or_reorders_a_record() {
    if let Some(seed) = number("SEED") {
        let seen = live(Plan::random(seed)).unwrap_or_else(|what| panic!("seed {seed}: {what}"));
        println!("seed {seed}: {seen:?}");
        return;
    }
    let wanted = number("LOGLANE_SIM_CRASHES").unwrap_or(CRASHES);
    let first = number("LOGLANE_SIM_FIRST_SEED").unwrap_or(1);
    let (next, crashes, acknowledged, ios, replayed, deleted, parked) = (
        AtomicU64::new(first),
        AtomicU64::new(0),
        AtomicU64::new(0),
        AtomicU64::new(0),
        AtomicU64::new(0),
        AtomicU64::new(0),
        AtomicU64::new(0),
    );
    let (leases_cut, recycled) = (AtomicU64::new(0), AtomicU64::new(0));
    let start = Instant::now();
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while crashes.load(Ordering::Relaxed) < wanted {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    let seen = live(Plan::random(seed))
                        .unwrap_or_else(|what| panic!("SEED={seed}: {what}"));
                    acknowledged.fetch_add(seen.acknowledged, Ordering::Relaxed);
                    ios.fetch_add(seen.ios, Ordering::Relaxed);
                    deleted.fetch_add(seen.deleted, Ordering::Relaxed);
                    parked.fetch_add(seen.parked, Ordering::Relaxed);
                    leases_cut.fetch_add(seen.leases_cut, Ordering::Relaxed);
                    recycled.fetch_add(seen.recycled, Ordering::Relaxed);
                    replayed.fetch_add(seen.replayed_bytes, Ordering::Relaxed);
                    let before = crashes.fetch_add(seen.crashes, Ordering::Relaxed);
                    if before / 100_000 != (before + seen.crashes) / 100_000 {
                        println!("{} crashes, {:.0} s", before, start.elapsed().as_secs_f64());
                    }
                }
            });
        }
    });
    println!(
        "{} crashes over {} seeds from {first}: {} durable acknowledgements, 0 lost; {} I/Os, \
         {} bytes replayed, {} segments deleted by retention, {} times parked, \
         {} reads of leases that were cut, {} operations on recycled segments, {:.0} s",
        crashes.into_inner(),
        next.into_inner() - first,
        acknowledged.into_inner(),
        ios.into_inner(),
        replayed.into_inner(),
        deleted.into_inner(),
        parked.into_inner(),
        leases_cut.into_inner(),
        recycled.into_inner(),
        start.elapsed().as_secs_f64()
    );
}

#[test]
fn what_a_failed_write_leaves_behind_a_shorter_one_is_no_damage() {
    let only_appends = Plan {
        power_only: true,
        faults: 20_000,
        retention: false,
        compacts: false,
        cuts: false,
        copies: false,
        gathers: false,
        parks: false,
        frames: false,
        direct: false,
        ..Plan::random(1367)
    };
    live(only_appends).unwrap();
}

/// A short life that appends, rolls, truncates, deletes, checkpoints and closes.
fn short(seed: u64) -> Plan {
    Plan {
        seed,
        partitions: 2,
        operations: 30,
        crashes: 1,
        power_only: true,
        faults: 0,
        retention: seed == 4,
        compacts: false,
        cuts: false,
        copies: seed == 3,
        gathers: seed == 4,
        parks: false,
        frames: false,
        direct: false,
        recycles: false,
        is_member: false,
        cut_at: None,
        fail_at: None,
    }
}

#[test]
fn a_cut_and_every_fault_at_every_io_of_a_short_life_lose_nothing() {
    let mut lives = 0;
    // Compaction needs a longer life to meet with something to do.
    let compacting = Plan { compacts: true, operations: 60, ..short(5) };
    let recycling = Plan { direct: true, recycles: true, partitions: 1, ..short(6) };
    for short in [short(3), short(4), compacting, recycling] {
        let seen = run(short, Life::live_through).unwrap();
        assert_eq!(seen.compacted > 0, short.compacts, "{seen:?}");
        assert!(seen.copied > 0 || !short.copies, "{seen:?}");
        assert_eq!(seen.handed_over > 0, short.gathers, "{seen:?}");
        assert_eq!(seen.recycled > 0, short.recycles, "{seen:?}");
        for at in 0..seen.ios {
            let errnos =
                [libc::EIO, libc::ENOSPC, libc::EINTR, libc::EROFS, libc::EMFILE, libc::EFBIG];
            // The engine tells few of them apart: every I/O gets each in `make sim`, else one or two.
            let turn = usize::try_from(at).unwrap() % errnos.len();
            let chosen = match number("LOGLANE_SIM_CRASHES") {
                Some(_) => &errnos[..],
                None => &errnos[turn..=turn],
            };
            for errno in [0].iter().chain(chosen).copied() {
                let plan = match errno {
                    0 => Plan { cut_at: Some(at), ..short },
                    errno => Plan { fail_at: Some((at, errno)), ..short },
                };
                run(plan, Life::live_through)
                    .unwrap_or_else(|what| panic!("I/O {at}, errno {errno}: {what}"));
                lives += 1;
            }
        }
    }
    println!("{lives} lives, each with a cut or a fault at another I/O");
}

/// Runs lives with a bug planted until one is caught; gives how many that took.
fn lives_until_caught(bug: Bug, lives: u64) -> Option<u64> {
    let plan = |seed| {
        let (cuts, direct) = (bug.is_of_truncation(), bug == Bug::DirectWritePastUnsynced);
        let mut plan = Plan { power_only: true, cuts, direct, ..Plan::ordinary(seed) };
        let by_faults = [
            Bug::SyncAgain,
            Bug::SyncBelieved,
            Bug::KeepStagedProducers,
            Bug::SnapshotPastSynced,
            Bug::TakePastFailure,
        ];
        if by_faults.contains(&bug) {
            plan.faults = 20_000;
        }
        // Each shows in its own work; other work would only make it rarer.
        plan.retention = bug.is_of_retention() || bug == Bug::UnreplicatedForgotten;
        plan.copies = matches!(bug, Bug::CopyInUnchecked | Bug::CopyInUnstamped);
        plan.gathers = bug == Bug::TakePastFailure;
        plan.compacts = matches!(bug, Bug::SwapBeforeSync | Bug::SourcesBeforeNames);
        plan.parks = matches!(
            bug,
            Bug::ParkedUnsynced | Bug::ParkedWithoutLogStart | Bug::SnapshotOfLastBatches
        );
        if bug == Bug::SnapshotOfLastBatches {
            (plan.partitions, plan.operations) = (1, 150);
        }
        plan.frames = bug == Bug::FramesOutOfOrder;
        if bug.is_of_truncation() {
            plan.crashes = 3;
        }
        if bug.is_of_recycling() {
            Plan { direct: direct || seed % 2 == 0, ..plan.recycling() }
        } else {
            plan
        }
    };
    plant(Some(bug));
    let caught = (1..=lives).find(|seed| live(plan(*seed)).is_err());
    plant(None);
    if let Some(seed) = caught {
        live(plan(seed)).unwrap_or_else(|what| panic!("{bug:?} is not to blame: {what}"));
    }
    caught
}

#[test]
fn each_planted_bug_of_copies_is_caught() {
    for bug in [Bug::CopyInUnchecked, Bug::CopyInUnstamped] {
        let lives = lives_until_caught(bug, 20_000);
        println!("{bug:?}: caught after {lives:?} lives");
        assert!(lives.is_some(), "{bug:?} was not caught");
    }
}

#[test]
fn each_planted_bug_of_direct_writes_and_recycling_is_caught() {
    for bug in [
        Bug::DirectWritePastUnsynced,
        Bug::RecycledTimestampsIgnored,
        Bug::RecycledTakesOldTimestamp,
        Bug::RecycledMarkerComesBack,
    ] {
        let lives = lives_until_caught(bug, 3_000);
        println!("{bug:?}: caught after {lives:?} lives");
        assert!(lives.is_some(), "{bug:?} was not caught");
    }
}

#[test]
fn the_planted_bug_of_appenders_is_caught() {
    let lives = lives_until_caught(Bug::TakePastFailure, 20_000);
    println!("{:?}: caught after {lives:?} lives", Bug::TakePastFailure);
    assert!(lives.is_some(), "it was not caught");
}

#[test]
fn each_planted_bug_of_parking_is_caught() {
    for bug in [Bug::ParkedUnsynced, Bug::ParkedWithoutLogStart] {
        let lives = lives_until_caught(bug, 20_000);
        println!("{bug:?}: caught after {lives:?} lives");
        assert!(lives.is_some(), "{bug:?} was not caught");
    }
}

#[test]
fn each_planted_bug_of_leases_is_caught() {
    for bug in [Bug::LeaseIgnoresCut, Bug::SecondCutUnnoticed, Bug::LentFileCut] {
        let lives = lives_until_caught(bug, 20_000);
        println!("{bug:?}: caught after {lives:?} lives");
        assert!(lives.is_some(), "{bug:?} was not caught");
    }
}

#[test]
fn each_planted_bug_is_caught() {
    for bug in [
        Bug::AckBeforeSync,
        Bug::NoDirectorySync,
        Bug::FramesOutOfOrder,
        Bug::SyncAgain,
        Bug::SyncBelieved,
        Bug::RetentionPassesHighWatermark,
        Bug::RetentionIgnoresPins,
        Bug::StateRenamedUnsynced,
        Bug::ChangeBeforeAppends,
        Bug::AppendBeforeChanges,
        Bug::KeepStagedProducers,
        Bug::SnapshotPastLogEnd,
        Bug::SnapshotPastSynced,
        Bug::SnapshotOfLastBatches,
        Bug::ForgetAborted,
        Bug::UnreplicatedForgotten,
        Bug::SwapBeforeSync,
        Bug::SourcesBeforeNames,
        Bug::OnlyEpochForgotten,
    ] {
        let lives = lives_until_caught(bug, 20_000);
        println!("{bug:?}: caught after {lives:?} lives");
        assert!(lives.is_some(), "{bug:?} was not caught");
    }
}

#[test]
fn each_planted_bug_of_truncation_is_caught() {
    for bug in [
        Bug::IntentUnsynced,
        Bug::IntentClearedEarly,
        Bug::IntentClearUnsynced,
        Bug::CutNotJournalled,
        Bug::OldJournalsNotVoided,
        Bug::CutInsideBatch,
        Bug::ResetPointsNotStored,
        Bug::LogStartNotStored,
    ] {
        let lives = lives_until_caught(bug, 20_000);
        println!("{bug:?}: caught after {lives:?} lives");
        assert!(lives.is_some(), "{bug:?} was not caught");
    }
}
