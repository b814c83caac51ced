//! Threads for work that may wait for the disk for long, such as the recovery of a partition. There are several, so that one
//! long job does not hold up the others. A thread starts when there is work for it, and ends when it has had none for a while.

#![forbid(unsafe_code)]

use crate::runtime::JoinHandle;
use crate::sync::{Condvar, Mutex};
use crate::threads::Threads;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

type Job = Box<dyn FnOnce() + Send>;

/// Most threads. More would only take turns on the disk.
const THREADS_MAX: usize = 8;
/// Most threads that read whole partitions, so that the others open partitions meanwhile.
const READERS_MAX: usize = THREADS_MAX / 2;
/// A thread ends after so long without a job.
const IDLE: Duration = Duration::from_secs(10);

/// A few threads that share one queue.
pub(crate) struct Pool {
    shared: Arc<Shared>,
    starter: Threads,
}

#[derive(Default)]
struct Shared {
    state: Mutex<PoolState>,
    /// There is a job, or the pool ends.
    changed: Condvar,
}

#[derive(Default)]
struct PoolState {
    /// With their numbers: the first of both queues is next.
    jobs: VecDeque<(u64, Job)>,
    reads: VecDeque<(u64, Job)>,
    next: u64,
    /// Threads that do one of `reads`.
    reading: usize,
    threads: Vec<JoinHandle>,
    /// Threads that run.
    running: usize,
    /// Those among them that wait for a job.
    idle: usize,
    is_over: bool,
}

impl Pool {
    pub(crate) fn new(threads: &Threads) -> Pool {
        Pool { shared: Arc::default(), starter: threads.clone() }
    }

    /// Does a job on a thread of the pool. Jobs begin in their order, and run beside each other.
    pub(crate) fn run(&self, job: impl FnOnce() + Send + 'static) {
        self.add(Box::new(job), |state| &mut state.jobs);
    }

    /// Does a job that reads all of a partition, which may take minutes. It waits while half of the threads do such jobs.
    pub(crate) fn read(&self, job: impl FnOnce() + Send + 'static) {
        self.add(Box::new(job), |state| &mut state.reads);
    }

    fn add(&self, job: Job, queue: impl FnOnce(&mut PoolState) -> &mut VecDeque<(u64, Job)>) {
        let mut state = self.shared.state.lock();
        if state.is_over {
            return;
        }
        let number = state.next;
        state.next += 1;
        queue(&mut state).push_back((number, job));
        if state.startable() > state.idle && state.running < THREADS_MAX {
            self.start(&mut state);
        }
        let nobody = state.running == 0;
        drop(state);
        self.shared.changed.notify_one();
        if nobody {
            // The system has no thread for it: better late here than never.
            self.shared.run_next();
        }
    }

    fn start(&self, state: &mut PoolState) {
        state.threads.retain(|thread| !thread.is_finished());
        let shared = Arc::clone(&self.shared);
        match self.starter.start("loglane-disk", move || shared.work()) {
            Ok(thread) => {
                state.threads.push(thread);
                state.running += 1;
            }
            Err(error) => tracing::warn!(%error, "cannot start a thread for work on the disk"),
        }
    }

    /// Waits for the jobs that have begun, and drops the others.
    pub(crate) fn end(&self) {
        let mut state = self.shared.state.lock();
        state.is_over = true;
        let jobs = (std::mem::take(&mut state.jobs), std::mem::take(&mut state.reads));
        let threads = std::mem::take(&mut state.threads);
        drop(state);
        drop(jobs);
        self.shared.changed.notify_all();
        for thread in threads {
            thread.join();
        }
    }
}

impl Shared {
    fn work(&self) {
        let mut state = self.state.lock();
        while !state.is_over {
            if let Some((job, is_read)) = state.take() {
                drop(state);
                job();
                state = self.state.lock();
                state.reading -= usize::from(is_read);
                continue;
            }
            state.idle += 1;
            let (woken, has_waited) = self.changed.wait_timeout(state, IDLE);
            state = woken;
            state.idle -= 1;
            if has_waited && state.startable() == 0 {
                break;
            }
        }
        state.running -= 1;
    }

    fn run_next(&self) {
        let job = self.state.lock().take();
        if let Some((job, is_read)) = job {
            job();
            self.state.lock().reading -= usize::from(is_read);
        }
    }
}

impl PoolState {
    /// How many jobs could begin if there were threads for them.
    fn startable(&self) -> usize {
        self.jobs.len() + self.reads.len().min(READERS_MAX - self.reading)
    }

    /// The next job, and whether it is one of `reads`.
    fn take(&mut self) -> Option<(Job, bool)> {
        let number = |queue: &VecDeque<(u64, Job)>| queue.front().map(|(number, _)| *number);
        let read = number(&self.reads).filter(|_| self.reading < READERS_MAX);
        let is_read = read.is_some_and(|read| number(&self.jobs).is_none_or(|job| read < job));
        let queue = if is_read { &mut self.reads } else { &mut self.jobs };
        let (_, job) = queue.pop_front()?;
        self.reading += usize::from(is_read);
        Some((job, is_read))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    #[test]
    fn a_long_job_holds_up_no_other_and_is_waited_for_at_the_end() {
        let pool = Pool::new(&Threads::new(|why| unreachable!("{why}")));
        let (go_on, may_go_on) = channel::<()>();
        let (tell, told) = channel();
        let long = tell.clone();
        pool.run(move || {
            may_go_on.recv().unwrap();
            long.send(0).unwrap();
        });
        for number in 1..100 {
            let tell = tell.clone();
            pool.run(move || tell.send(number).unwrap());
        }
        let mut others: Vec<i32> = (1..100).map(|_| told.recv().unwrap()).collect();
        others.sort_unstable();
        assert!(others.into_iter().eq(1..100), "while the first job still waits");
        go_on.send(()).unwrap();
        pool.end();
        assert_eq!(told.try_recv(), Ok(0));
        pool.run(|| panic!("the pool has ended"));
    }

    #[test]
    fn partitions_that_are_read_leave_threads_to_others() {
        let pool = Pool::new(&Threads::new(|why| unreachable!("{why}")));
        let (tell, told) = channel();
        let go_on: Vec<_> = (0..2 * THREADS_MAX)
            .map(|number| {
                let (go_on, may_go_on) = channel::<()>();
                let tell = tell.clone();
                pool.read(move || {
                    tell.send(number).unwrap();
                    may_go_on.recv().unwrap();
                });
                go_on
            })
            .collect();
        let mut begun: Vec<usize> = (0..READERS_MAX).map(|_| told.recv().unwrap()).collect();
        begun.sort_unstable();
        assert!(begun.into_iter().eq(0..READERS_MAX));
        let other = tell.clone();
        pool.run(move || other.send(100).unwrap());
        assert_eq!(told.recv(), Ok(100), "it overtakes those that have to wait");
        // Each that ends makes room for the next one.
        for (number, go_on) in go_on.into_iter().enumerate() {
            go_on.send(()).unwrap();
            if number + READERS_MAX < 2 * THREADS_MAX {
                assert_eq!(told.recv(), Ok(number + READERS_MAX));
            }
        }
        pool.end();
    }
}
