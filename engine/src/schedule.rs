//! Background work: when each job is due, and the thread that does it.
//!
//! An engine has three schedules, so that a long job delays no short one:
//!
//! | schedule | jobs | thread |
//! |---|---|---|
//! | timers | deadlines of long polls | as any other |
//! | chores | checkpoint files, recovery, parking, unlinking, retention, snapshots | gives way when others wake up |
//! | patient | compaction, the search for bit rot | `nice` 10 |
//!
//! A schedule without a thread is run by the host: [`crate::Engine::poll`] does what is due.

#![forbid(unsafe_code)]

use crate::io::{Clock, give_way, start_thread};
use crate::sync::{Condvar, Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

/// Work that an engine does by itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Job {
    /// Ends the long polls whose time is over.
    Deadlines,
    /// Writes the checkpoint files, and finds out what there is to recover and to park.
    Checkpoint,
    /// Answers other processes that ask for a snapshot.
    Snapshot,
    /// Recovers one partition that nobody has opened since a crash.
    Recover,
    /// Parks some of the partitions that nobody uses.
    Park,
    /// Removes the files of deleted segments.
    Unlink,
    /// Runs a round of retention.
    Retain,
    /// Deletes what partitions have over their limits of size since they rolled.
    KeepSize,
    /// Compacts the dirtiest partition.
    Compact,
    /// Runs a round of the search for bit rot.
    Scrub,
}

/// Does a job, and says after how long it is due again. After `None` it is due when somebody asks for it.
pub(crate) type Work<'a> = &'a dyn Fn(Job) -> Option<Duration>;

/// Jobs that are done one after the other.
pub(crate) struct Schedule {
    clock: Arc<dyn Clock>,
    state: Mutex<ScheduleState>,
    changed: Condvar,
    thread: Mutex<Option<JoinHandle<()>>>,
    /// Called when a job becomes due earlier than all others: wakes the host that runs the schedule.
    on_earlier: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

#[derive(Default)]
struct ScheduleState {
    due: BTreeMap<Job, Duration>,
    stopping: bool,
    /// A simulation runs the jobs: there is no thread, and rests take no time.
    is_simulated: bool,
}

impl ScheduleState {
    /// When the first job is due.
    fn next(&self) -> Option<Duration> {
        self.due.values().min().copied()
    }

    /// Gives true if the job is due before all others now. A job that was due earlier stays so.
    fn put(&mut self, job: Job, at: Duration) -> bool {
        if self.stopping {
            return false;
        }
        let is_first = self.next().is_none_or(|next| at < next);
        let due = self.due.entry(job).or_insert(at);
        *due = at.min(*due);
        is_first
    }
}

/// An idle thread wakes this often.
const SLEEP_MAX: Duration = Duration::from_secs(3600);

impl Schedule {
    pub(crate) fn new(clock: &Arc<dyn Clock>) -> Arc<Schedule> {
        Arc::new(Schedule {
            clock: Arc::clone(clock),
            state: Mutex::default(),
            changed: Condvar::new(),
            thread: Mutex::new(None),
            on_earlier: OnceLock::new(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, ScheduleState> {
        self.state.lock()
    }

    /// Has a job done at `at`, or earlier if it is due earlier.
    pub(crate) fn add(&self, job: Job, at: Duration) {
        if self.lock().put(job, at) {
            self.changed.notify_all();
            if let Some(hook) = self.on_earlier.get() {
                hook();
            }
        }
    }

    /// Has a job done after `pause`.
    pub(crate) fn add_after(&self, job: Job, pause: Duration) {
        self.add(job, self.clock.monotonic().saturating_add(pause));
    }

    /// Has a job done now.
    pub(crate) fn hurry(&self, job: Job) {
        self.add(job, Duration::ZERO);
    }

    /// Has `hook` called when a job becomes due before all others.
    pub(crate) fn on_earlier(&self, hook: impl Fn() + Send + Sync + 'static) {
        let _ = self.on_earlier.set(Box::new(hook));
    }

    /// Does each job that is due, once. Gives when the next one is.
    pub(crate) fn run_due(&self, work: Work<'_>) -> Option<Duration> {
        let now = self.clock.monotonic();
        let state = self.lock();
        let mut due: Vec<(Duration, Job)> =
            state.due.iter().filter(|(_, at)| **at <= now).map(|(job, at)| (*at, *job)).collect();
        drop(state);
        due.sort_unstable();
        for (_, job) in due {
            // Taken out first: if somebody asks for it meanwhile, it is done again.
            if self.lock().due.remove(&job).is_none() {
                continue;
            }
            if let Some(pause) = work(job) {
                let at = self.clock.monotonic().saturating_add(pause);
                self.lock().put(job, at);
            }
        }
        self.lock().next()
    }

    /// Starts the thread that does the jobs, unless it runs. `nice`: it gives way to threads that keep the host waiting.
    pub(crate) fn start(
        self: &Arc<Self>,
        name: &str,
        nice: Option<i32>,
        work: impl Fn(Job) -> Option<Duration> + Send + 'static,
    ) -> io::Result<()> {
        let mut thread = self.thread.lock();
        if thread.is_some() || self.is_stopping() || self.lock().is_simulated {
            return Ok(());
        }
        let schedule = Arc::clone(self);
        let run = move || {
            if let Some(nice) = nice {
                give_way(nice);
            }
            while schedule.rest_beside(SLEEP_MAX, &work) {}
        };
        *thread = Some(start_thread(name, run)?);
        Ok(())
    }

    /// Leaves the jobs to a simulation, which calls [`Schedule::run_due`].
    #[cfg(feature = "fault-injection")]
    pub(crate) fn simulate(&self) {
        self.lock().is_simulated = true;
    }

    /// True while it has a thread of its own.
    pub(crate) fn has_thread(&self) -> bool {
        self.thread.lock().is_some()
    }

    /// Waits that long; false if it is time to stop.
    pub(crate) fn rest(&self, time: Duration) -> bool {
        let stops = |state: &mut ScheduleState| !state.stopping && !state.is_simulated;
        let waited = self.changed.wait_timeout_while(self.lock(), time, stops);
        !waited.stopping
    }

    /// As [`Schedule::rest`], and does what is due meanwhile.
    pub(crate) fn rest_beside(&self, time: Duration, work: Work<'_>) -> bool {
        let until = self.clock.monotonic().saturating_add(time);
        loop {
            self.run_due(work);
            let state = self.lock();
            let now = self.clock.monotonic();
            if state.stopping || state.is_simulated || now >= until {
                return !state.stopping;
            }
            let next = state.next().map_or(until, |next| next.min(until));
            if next > now {
                drop(self.changed.wait_timeout(state, next - now));
            }
        }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.lock().stopping
    }

    /// Ends rests, and takes no more jobs.
    pub(crate) fn begin_stop(&self) {
        let mut state = self.lock();
        state.stopping = true;
        state.due.clear();
        self.changed.notify_all();
    }

    /// Waits for the job under way.
    pub(crate) fn stop(&self) {
        self.begin_stop();
        let thread = self.thread.lock().take();
        if thread.is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("a thread of the background panicked");
        }
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::SystemClock;
    use crate::io::sim::SimWorld;
    use std::sync::mpsc::channel;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn jobs_are_done_when_they_are_due_and_again_when_they_say() {
        let world = SimWorld::new(1);
        let clock: Arc<dyn Clock> = world.clock();
        let schedule = Schedule::new(&clock);
        let done = Mutex::new(Vec::new());
        let work = |job| {
            done.lock().push(job);
            if job == Job::Retain && done.lock().len() == 2 {
                schedule.hurry(Job::Retain);
            }
            (job == Job::Unlink).then_some(2 * SECOND)
        };
        schedule.add_after(Job::Retain, SECOND);
        schedule.add_after(Job::Unlink, SECOND / 2);
        schedule.add_after(Job::Retain, 5 * SECOND);
        let begin = clock.monotonic();
        assert_eq!(schedule.run_due(&work), Some(begin + SECOND / 2));
        assert!(done.lock().is_empty(), "nothing is due");
        world.clock().advance(SECOND);
        schedule.run_due(&work);
        assert_eq!(*done.lock(), [Job::Unlink, Job::Retain], "the earlier one first");
        let next = schedule.run_due(&work);
        assert_eq!(done.lock().len(), 3, "what is asked for during a job comes after it");
        assert_eq!(next, Some(begin + 3 * SECOND));
    }

    #[test]
    fn a_job_that_rests_lets_others_run_and_a_stop_ends_it() {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let schedule = Schedule::new(&clock);
        let (tell, told) = channel();
        let resting = Arc::clone(&schedule);
        let work = move |job| {
            tell.send(job).unwrap();
            if job == Job::Scrub {
                let beside = |job| {
                    tell.send(job).unwrap();
                    None
                };
                assert!(!resting.rest_beside(3600 * SECOND, &beside), "only the stop ends it");
            }
            None
        };
        schedule.start("loglane-test", None, work).unwrap();
        assert!(schedule.has_thread());
        schedule.hurry(Job::Scrub);
        assert_eq!(told.recv_timeout(30 * SECOND), Ok(Job::Scrub));
        schedule.hurry(Job::Compact);
        assert_eq!(told.recv_timeout(30 * SECOND), Ok(Job::Compact));
        schedule.stop();
        schedule.hurry(Job::Compact);
        assert_eq!(schedule.run_due(&|_| panic!("it has stopped")), None);
        assert!(!schedule.rest(3600 * SECOND));
    }
}
