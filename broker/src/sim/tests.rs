//! How many lives are run, and the planted bugs that they have to catch.

#![forbid(unsafe_code)]

use super::faults::Fault::{self, *};
use super::life::Plan;
use super::life::Workload::{self, *};
use super::trace::Printer;
use super::{Seen, run};
use crate::planted::{Bug, PLANTED};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use tracing::Level;

/// The lives of `make test`. LOGLANE_SIM_LIVES sets more.
const LIVES: u64 = 30;
/// A life takes a fraction of a second.
const LIFE_TIMEOUT: Duration = Duration::from_secs(120);
/// A run ends after so many violations.
const VIOLATIONS_MAX: usize = 20;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

#[test]
fn no_life_of_a_cluster_violates_an_invariant() {
    if let Some(seed) = number("SEED") {
        let is_named = |bug: &Bug| std::env::var("BUG") == Ok(format!("{bug:?}"));
        PLANTED.set(PLANTED_BUGS.into_iter().map(|(bug, ..)| bug).find(is_named));
        let plan = PLANTED.get().map_or_else(|| Plan::random(seed), |bug| plan_for(bug, seed));
        let level = if std::env::var_os("DEBUG").is_some() { Level::DEBUG } else { Level::INFO };
        let seen = tracing::subscriber::with_default(Printer(Some(level)), || run(plan));
        return println!(
            "seed {seed}: {:?}",
            seen.unwrap_or_else(|what| panic!("seed {seed} {what}"))
        );
    }
    let first = number("LOGLANE_SIM_FIRST_SEED").unwrap_or(1);
    let (lives, next) = (number("LOGLANE_SIM_LIVES").unwrap_or(LIVES), AtomicU64::new(0));
    let (sum, violations, start) =
        (Mutex::new(Seen::default()), Mutex::new(Vec::new()), Instant::now());
    let live = || {
        let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for life in numbers
            .take_while(|life| *life < lives && violations.lock().unwrap().len() < VIOLATIONS_MAX)
        {
            let _watchdog = watch(first + life);
            match run(Plan::random(first + life)) {
                Ok(seen) => add(&mut sum.lock().unwrap(), &seen),
                Err(what) => {
                    println!("SEED={} {what}", first + life);
                    violations.lock().unwrap().push(first + life);
                }
            }
            if life % 1_000 == 999 {
                println!("{} lives, {:.0} s", life + 1, start.elapsed().as_secs_f64());
            }
        }
    };
    let threads = number("LOGLANE_SIM_THREADS").map_or_else(
        || std::thread::available_parallelism().map_or(1, usize::from),
        |count| count as usize,
    );
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(live))));
    let sum = sum.into_inner().unwrap();
    println!("{lives} lives from seed {first} in {:.0} s: {sum:?}", start.elapsed().as_secs_f64());
    assert_eq!(violations.into_inner().unwrap(), [0; 0], "these seeds violate an invariant");
    let work = [sum.elections, sum.acknowledged, sum.transactions, sum.commits, sum.accepted];
    assert!(lives < LIVES || work.iter().all(|count| *count > 0), "{sum:?}");
}

/// Names the seed and ends the process, unless the result is dropped in time. No invariant is checked while a task loops.
fn watch(seed: u64) -> Sender<()> {
    let (alive, dropped) = channel();
    std::thread::spawn(move || {
        if dropped.recv_timeout(LIFE_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
            println!("SEED={seed} does not end");
            std::process::exit(1);
        }
    });
    alive
}

fn add(sum: &mut Seen, seen: &Seen) {
    *sum = Seen {
        faults: sum.faults + seen.faults,
        elections: sum.elections + seen.elections,
        acknowledged: sum.acknowledged + seen.acknowledged,
        transactions: sum.transactions + seen.transactions,
        commits: sum.commits + seen.commits,
        accepted: sum.accepted + seen.accepted,
        seconds: sum.seconds + seen.seconds,
        switches: sum.switches + seen.switches,
        trace: sum.trace ^ seen.trace,
    };
}

#[test]
fn a_seed_gives_the_same_trace_twice() {
    let every_kind =
        |seed| Plan { faults: super::faults::FAULTS.into(), fault_count: 12, ..Plan::random(seed) };
    let traces = [1, 2, 3].map(|seed| {
        // The second run is on another thread, which has other addresses and other state, and it logs as a run by its seed does.
        let again = std::thread::spawn(move || {
            tracing::subscriber::with_default(Printer(None), || run(every_kind(seed)))
        });
        let first = run(every_kind(seed)).unwrap();
        assert_eq!(again.join().unwrap(), Ok(first), "seed {seed}");
        first.trace
    });
    assert!(traces[0] != traces[1] && traces[1] != traces[2]);
}

/// Each bug, with the faults and workloads of the lives in which it is looked for.
const PLANTED_BUGS: [(Bug, &[Fault], &[Workload]); 15] = [
    (Bug::AcksAllAsOne, &[Election], &[]),
    (Bug::DivergingFetchCounts, &[Election, LateMetadata], &[Compaction, Retention]),
    (Bug::LogEndAsDurable, &[SlowDisk], &[]),
    (Bug::NoDivergingEpoch, &[Isolation], &[]),
    (Bug::LongerLogKept, &[UncleanElection], &[]),
    (Bug::DeposedLeaderServes, &[Election], &[]),
    (Bug::EndOffsetGoesBack, &[Election, OneWayPartition], &[EndOffsets]),
    (Bug::WipedBrokerLeads, &[WipedDisk], &[Compaction]),
    (Bug::DamageIgnored, &[DamagedDisk], &[]),
    (Bug::FullDiskKeepsLeading, &[Election], &[]),
    (Bug::StrayKept, &[Kill, Reassignment], &[]),
    (Bug::ResignedCoordinatorRefuses, &[Election, SlowDisk], &[Transactions]),
    (Bug::GapHidesDivergence, &[LongAbsence], &[Compaction]),
    (Bug::SilentControllerAwaited, &[ControllerFailover], &[]),
    (Bug::RefusedChangeKept, &[FullDisk], &[Transactions, Group]),
];

fn plan_for(bug: Bug, seed: u64) -> Plan {
    let (_, faults, workloads) = PLANTED_BUGS.into_iter().find(|(one, ..)| *one == bug).unwrap();
    Plan {
        faults: faults.to_vec(),
        workloads: workloads.to_vec(),
        fault_count: if matches!(
            faults,
            [UncleanElection | DamagedDisk | LongAbsence | ControllerFailover]
        ) {
            1
        } else {
            10
        },
        fault_interval_ms: 1_000,
        think_ms: 150,
        stays_full: bug == Bug::FullDiskKeepsLeading,
        ..Plan::random(seed)
    }
}

#[test]
fn each_planted_bug_is_caught() {
    for (bug, ..) in PLANTED_BUGS {
        PLANTED.set(Some(bug));
        let caught = (1..=100).find_map(|seed| Some((seed, run(plan_for(bug, seed)).err()?)));
        PLANTED.set(None);
        let (seed, what) = caught.unwrap_or_else(|| panic!("no life catches {bug:?}"));
        println!("BUG={bug:?} SEED={seed} {}", what.lines().next().unwrap());
        run(plan_for(bug, seed)).expect("the same life without the bug");
    }
}
