//! Threads for work that event loops must not do, since it takes longer or is due later (Kafka: `KafkaScheduler`).

#![forbid(unsafe_code)]

use crate::runtime::{self, JoinHandle};
use crate::sync::{Condvar, Mutex};
use crate::threads::Threads;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

type Job = Box<dyn FnOnce() + Send>;

/// A thread that runs jobs when they are due. Jobs that are due at once run in the order in which they came.
pub(crate) struct Jobs {
    shared: Arc<Shared>,
    thread: Mutex<Option<JoinHandle>>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<JobQueue>,
    changed: Condvar,
}

#[derive(Default)]
struct JobQueue {
    /// The jobs by the time when they are due, and then by their number.
    due: BTreeMap<(Instant, u64), Job>,
    next: u64,
    is_over: bool,
}

impl Jobs {
    pub(crate) fn new(threads: &Threads, name: &str) -> std::io::Result<Jobs> {
        let shared = Arc::<Shared>::default();
        let run = {
            let shared = Arc::clone(&shared);
            move || shared.run()
        };
        let thread = threads.start(name, run)?;
        Ok(Jobs { shared, thread: Mutex::new(Some(thread)) })
    }

    /// Runs a job after all jobs that came before.
    pub(crate) fn run(&self, job: impl FnOnce() + Send + 'static) {
        self.run_in(Duration::ZERO, job);
    }

    /// Runs a job after a delay. A server that ends drops the jobs that are not due yet.
    pub(crate) fn run_in(&self, delay: Duration, job: impl FnOnce() + Send + 'static) {
        self.run_at(runtime::now() + delay, job);
    }

    fn run_at(&self, due: Instant, job: impl FnOnce() + Send + 'static) {
        let mut state = self.shared.state.lock();
        let number = state.next;
        state.next += 1;
        state.due.insert((due, number), Box::new(job));
        drop(state);
        self.shared.changed.notify_one();
    }

    /// Waits for the jobs that are due.
    pub(crate) fn end(&self) {
        self.shared.state.lock().is_over = true;
        self.shared.changed.notify_one();
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            thread.join();
        }
    }
}

impl Drop for Jobs {
    /// Ends the thread of a server that did not start. This may be the same thread, so nothing waits for its end.
    fn drop(&mut self) {
        self.shared.state.lock().is_over = true;
        self.shared.changed.notify_one();
    }
}

impl Shared {
    fn run(&self) {
        let mut state = self.state.lock();
        loop {
            let now = runtime::now();
            let first = state.due.first_key_value().map(|((due, _), _)| *due);
            state = match first {
                Some(due) if due <= now => {
                    let job = state.due.pop_first();
                    drop(state);
                    if let Some((_, job)) = job {
                        job();
                    }
                    self.state.lock()
                }
                _ if state.is_over => return state.due.clear(),
                Some(due) => self.changed.wait_timeout(state, due - now).0,
                None => self.changed.wait(state),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    #[test]
    fn jobs_run_in_order_of_their_time_and_what_is_due_is_done_at_the_end() {
        let (sender, done) = channel();
        let threads = Threads::new(|why| unreachable!("{why}"));
        let jobs = Jobs::new(&threads, "test").unwrap();
        let job = |number: i32| {
            let sender = sender.clone();
            move || sender.send(number).unwrap()
        };
        // The thread has something to do until all jobs are there.
        let (begin, may_begin) = channel::<()>();
        jobs.run(move || may_begin.recv().unwrap());
        let now = Instant::now();
        let after = |ms| now + Duration::from_millis(ms);
        jobs.run_at(after(3), job(3));
        jobs.run_at(after(2), job(2));
        jobs.run_in(Duration::from_secs(3600), job(9));
        jobs.run_at(now, job(0));
        jobs.run_at(now, job(1));
        begin.send(()).unwrap();
        let all: Vec<i32> = (0..4).map(|_| done.recv().unwrap()).collect();
        assert_eq!(all, [0, 1, 2, 3]);
        jobs.run(job(4));
        jobs.end();
        assert_eq!(done.try_iter().collect::<Vec<_>>(), [4]);
    }
}
