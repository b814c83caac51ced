//! Lets the host run the engine: it has no threads of its own, and works when the host polls it.
//!
//! ```text
//! host:  poll(budget) ─▶ turns of shards ─▶ deadlines and chores that are due ─▶ shards rest
//!           ▲                                                                        │
//!           └── its own epoll: poll_fd readable, or the time that poll said is over ◀┘
//! ```
//!
//! A host that also serves others asks for a housekeeping thread ([`crate::EngineOptions::chores_thread`]). Then a poll runs the shards
//! alone, and leaves a shard out that another thread runs while it waits for an answer.
//!
//! Some threads come when there is work that takes too long for a poll: one that writes journal files from end
//! to end when durable appends begin; those of the plain backend for calls that block on the disk; the one that
//! compacts, when a topic is compacted; the one that looks for bit rot, if there is a rate for it.

#![forbid(unsafe_code)]

use super::{Core, Engine};
use crate::error::{Error, Result};
use crate::io::Waker;
use crate::schedule::Schedule;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

/// A host polls at least this often, for the timers.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The event of the host's own waker; shards have their numbers.
const WAKER: u64 = u64::MAX;
/// The most events that one call of epoll returns.
const WOKEN_MAX: usize = 32;

/// What a poll leaves to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Polled {
    /// There is work: poll again as soon as possible.
    pub more: bool,
    /// Poll again after this time at the latest, also if the descriptor is not readable.
    pub within: Duration,
}

/// What a host that runs the engine needs.
pub(super) struct Host {
    /// Readable when one of the shards, or `waker`, has something to do.
    epoll: OwnedFd,
    waker: Arc<Waker>,
}

impl Host {
    pub(super) fn new(core: &Arc<Core>) -> Result<Host> {
        let failed = |e: std::io::Error| Error::io("set up a poll of", &core.config.dir, e);
        let waker = Arc::new(Waker::new().map_err(failed)?);
        let epoll = epoll::create(CreateFlags::CLOEXEC).map_err(|e| failed(e.into()))?;
        let watch = |fd: BorrowedFd<'_>, number: u64| {
            let added = epoll::add(&epoll, fd, EventData::new_u64(number), EventFlags::IN);
            added.map_err(|e| failed(e.into()))
        };
        watch(waker.as_fd(), WAKER)?;
        for (shard, number) in core.shards.iter().zip(0..) {
            watch(shard.wake_fd(), number)?;
        }
        for schedule in core.polled() {
            let waker = Arc::clone(&waker);
            schedule.on_earlier(move || waker.wake());
        }
        if core.more.chores_thread {
            for shard in &core.shards {
                let waker = Arc::clone(&waker);
                shard.poll_beside_drivers(move || waker.wake());
            }
        }
        Ok(Host { epoll, waker })
    }

    /// Which shards were woken. Those that do not fit are readable the next time.
    fn woken(&self) -> Vec<u64> {
        let mut events = [const { MaybeUninit::<Event>::uninit() }; WOKEN_MAX];
        let now = Timespec { tv_sec: 0, tv_nsec: 0 };
        // A signal has interrupted the call, and they stay readable.
        let Ok((events, _)) = epoll::wait(&self.epoll, &mut events[..], Some(&now)) else {
            return Vec::new();
        };
        let woken: Vec<u64> = events.iter().map(|event| event.data.u64()).collect();
        if woken.contains(&WAKER) {
            self.waker.drain();
        }
        woken
    }
}

impl Engine {
    /// Runs an engine that was opened with [`crate::Config::host_driven`], on this thread: until there is
    /// nothing to do, or about as long as `budget`. Any thread may poll; one at a time runs a shard.
    /// What it says holds until the next call.
    ///
    /// # Errors
    /// [`Error::Config`] for an engine with threads of its own, [`Error::Closed`].
    pub fn poll(&self, budget: Duration) -> Result<Polled> {
        self.core.id.check("a poll")?;
        let host = self.host()?;
        let core = &self.core;
        let clock = &core.config.clock;
        let until = clock.monotonic().saturating_add(budget);
        let mut woken = host.woken();
        loop {
            let mut busy = false;
            for (shard, number) in core.shards.iter().zip(0..) {
                busy |= shard.turn(woken.contains(&number));
            }
            woken.clear();
            let work = |job| core.work(job);
            let next = core.polled().filter_map(|schedule| schedule.run_due(&work)).min();
            let now = clock.monotonic();
            let within = next.map(|next| next.saturating_sub(now));
            let within = within.map_or(POLL_INTERVAL, |within| within.min(POLL_INTERVAL));
            // Both looks: a shard that rests is woken by what comes.
            let rests =
                core.shards.iter().map(|shard| shard.rest()).fold(true, |all, one| all & one);
            if !busy && rests && !within.is_zero() {
                return Ok(Polled { more: false, within });
            }
            if now >= until {
                return Ok(Polled { more: true, within: Duration::ZERO });
            }
        }
    }

    /// This thread polls after what it does now. What it hands the engine until then wakes no other thread, which
    /// spares two system calls and a change of threads for each append.
    ///
    /// # Errors
    /// As [`Engine::poll`].
    pub fn will_poll(&self) -> Result<()> {
        self.host()?;
        self.core.shards.iter().for_each(|shard| shard.expects_turn());
        Ok(())
    }

    /// A descriptor that is readable when an engine whose host runs it has something to do: for poll and
    /// epoll. Do not read it: [`Engine::poll`] resets it.
    ///
    /// # Errors
    /// As [`Engine::poll`].
    pub fn poll_fd(&self) -> Result<BorrowedFd<'_>> {
        Ok(self.host()?.epoll.as_fd())
    }

    /// True if its host runs it.
    #[must_use]
    pub fn is_host_driven(&self) -> bool {
        self.host.is_some()
    }

    fn host(&self) -> Result<&Host> {
        self.check_open()?;
        self.host.as_ref().ok_or_else(|| Error::Config {
            key: "host_driven",
            reason: "this engine has threads of its own".into(),
        })
    }
}

impl Core {
    /// The schedules whose jobs are done by polls.
    fn polled(&self) -> impl Iterator<Item = &Arc<Schedule>> {
        let housekeeping = Some(&self.housekeeping).filter(|_| !self.more.chores_thread);
        std::iter::once(&self.timers).chain(housekeeping)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::BackendChoice;
    use crate::{
        AppendOptions, Completion, CompletionQueue, Config, EngineOptions, Isolation, Offset,
        Partition, SettingsChange,
    };
    use rustix::event::{PollFd, PollFlags, Timespec};
    use std::time::Instant;

    fn config(dir: &std::path::Path, backend: BackendChoice) -> Config {
        Config { host_driven: true, backend, shards: 2, ..Config::new(dir) }
    }

    fn batch() -> Vec<u8> {
        let mut builder = crate::format::BatchBuilder::new(crate::format::Codec::None);
        builder.append(1, None, Some(b"v"), &[]).unwrap();
        builder.build().unwrap()
    }

    /// The host's loop, until `done`; it sleeps only when the engine says so.
    fn run(engine: &Engine, mut done: impl FnMut() -> bool) {
        let start = Instant::now();
        while !done() {
            assert!(start.elapsed() < Duration::from_secs(30), "the engine sleeps over its work");
            let polled = engine.poll(Duration::from_millis(1)).unwrap();
            if polled.more || done() {
                continue;
            }
            let fd = engine.poll_fd().unwrap();
            let nanos = i64::from(polled.within.subsec_nanos());
            let time = Timespec { tv_sec: polled.within.as_secs().cast_signed(), tv_nsec: nanos };
            let _ = rustix::event::poll(&mut [PollFd::new(&fd, PollFlags::IN)], Some(&time));
        }
    }

    #[test]
    fn a_host_that_polls_gets_its_appends_durable_without_a_thread_of_the_engine() {
        for backend in [BackendChoice::Plain, BackendChoice::Auto] {
            let dir = tempfile::tempdir().unwrap();
            let engine = Engine::open(config(dir.path(), backend)).unwrap();
            let partitions = engine.create_topic("t", 3).unwrap();
            let queue = CompletionQueue::new().unwrap();
            for (token, partition) in partitions.iter().cycle().take(30).enumerate() {
                let options = AppendOptions::durable();
                partition.submit(batch(), options, &queue, token as u64).unwrap();
            }
            let mut done: Vec<Completion> = Vec::new();
            assert_eq!(queue.drain(&mut done), 0, "nothing happens before a poll");
            run(&engine, || {
                queue.drain(&mut done);
                done.len() == 30
            });
            assert!(done.iter().all(|completion| completion.result.is_ok()));
            assert!(partitions.iter().all(|p| p.durable_offset() == Offset(10)));
            engine.close().unwrap();
            let engine = Engine::open(Config::new(dir.path())).unwrap();
            assert!(engine.was_clean());
            assert_eq!(engine.partition("t", 2).unwrap().log_end_offset(), Offset(10));
        }
    }

    #[test]
    fn who_polls_soon_is_not_woken_for_what_it_hands_over() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(config(dir.path(), BackendChoice::Plain)).unwrap();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        run(&engine, || !engine.poll(Duration::ZERO).unwrap().more && !is_readable(&engine));
        let queue = CompletionQueue::new().unwrap();
        let submit = || partition.submit(batch(), AppendOptions::default(), &queue, 0).unwrap();
        let mut done: Vec<Completion> = Vec::new();
        let mut has_done = |count: usize| {
            queue.drain(&mut done);
            done.len() == count
        };
        submit();
        assert!(is_readable(&engine));
        run(&engine, || has_done(1));
        run(&engine, || !engine.poll(Duration::ZERO).unwrap().more && !is_readable(&engine));
        engine.will_poll().unwrap();
        submit();
        assert!(!is_readable(&engine));
        run(&engine, || has_done(2));
        engine.close().unwrap();
    }

    fn is_readable(engine: &Engine) -> bool {
        let fd = engine.poll_fd().unwrap();
        rustix::event::poll(&mut [PollFd::new(&fd, PollFlags::IN)], Some(&Timespec::default()))
            .unwrap()
            > 0
    }

    #[test]
    fn other_threads_that_wait_and_a_host_that_sleeps_do_not_lose_each_others_work() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(config(dir.path(), BackendChoice::Auto)).unwrap();
        let partitions = engine.create_topic("t", 4).unwrap();
        let appends = |partition: &Partition| {
            for _ in 0..50 {
                partition.append(batch(), AppendOptions::durable()).unwrap();
            }
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = partitions
                .iter()
                .map(|partition| scope.spawn(move || appends(partition)))
                .collect();
            run(&engine, || threads.iter().all(|thread| thread.is_finished()));
        });
        assert!(partitions.iter().all(|p| p.durable_offset() == Offset(50)));
        engine.close().unwrap();
    }

    #[test]
    fn deadlines_of_long_polls_pass_when_the_host_polls() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(config(dir.path(), BackendChoice::Plain)).unwrap();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        let wanted = [(partition.clone(), Offset(0))];
        let arm = |time| engine.long_poll(&wanted, 1, time, Isolation::HighWatermark).unwrap();
        let timed = arm(Duration::from_millis(5));
        run(&engine, || timed.is_ready());
        assert!(timed.wait().unwrap().timed_out);
        let woken = arm(Duration::from_secs(3600));
        partition.append(batch(), AppendOptions::default()).unwrap();
        run(&engine, || woken.is_ready());
        assert!(!woken.wait().unwrap().timed_out);
    }

    #[test]
    fn a_host_that_polls_gets_retention_compaction_and_the_search_for_bit_rot() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = config(dir.path(), BackendChoice::Auto);
        config.checkpoint_interval_ms = 100;
        config.retention_check_interval_ms = 100;
        config.compaction_interval_ms = 10;
        (config.scrub_bytes_per_s, config.scrub_interval_ms) = (1 << 30, 1000);
        let engine = Engine::open(config).unwrap();
        let old = SettingsChange::new().retention_records(Some(1));
        let old = engine.create_topic_with("old", 1, &old).unwrap().remove(0);
        let keyed = SettingsChange::new().set("cleanup.policy", "compact").unwrap();
        // It may begin before the last segment is sealed, and has to come back for that.
        let keyed = keyed.set("min.cleanable.dirty.ratio", "0").unwrap();
        let keyed = engine.create_topic_with("keyed", 1, &keyed).unwrap().remove(0);
        for value in 0..3_u8 {
            old.append(batch(), AppendOptions::default()).unwrap();
            let record = [(&b"key"[..], &[value][..])];
            keyed.append_records(record, AppendOptions::default()).unwrap();
            old.roll().unwrap();
            keyed.roll().unwrap();
        }
        run(&engine, || {
            let compacted = keyed.compaction_status().unwrap().cleaned_offset == Some(Offset(3));
            let deleted = old.log_start_offset() == Offset(2);
            compacted && deleted && engine.scrub_status().rounds > 0
        });
        assert_eq!(keyed.records(0).count(), 1);
        engine.close().unwrap();
    }

    #[test]
    fn a_thread_for_chores_recovers_while_the_host_does_not_poll() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        for partition in engine.create_topic("t", 3).unwrap() {
            partition.append(batch(), AppendOptions::default()).unwrap();
        }
        engine.abandon();
        let options = EngineOptions::from(config(dir.path(), BackendChoice::Plain));
        let engine = Engine::open_with(options.chores_thread(true)).unwrap();
        let start = Instant::now();
        while engine.recovery_reports().len() < 3 {
            assert!(start.elapsed() < Duration::from_secs(30), "nobody recovers");
            std::thread::sleep(Duration::from_millis(1));
        }
        engine.close().unwrap();
    }

    #[test]
    fn a_poll_goes_on_beside_a_thread_that_runs_a_shard_and_takes_the_shard_up_after_it() {
        let dir = tempfile::tempdir().unwrap();
        let config = Config { shards: 1, ..config(dir.path(), BackendChoice::Auto) };
        let engine = Engine::open_with(EngineOptions::from(config).chores_thread(true)).unwrap();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        let queue = CompletionQueue::new().unwrap();
        let (begun, has_begun) = std::sync::mpsc::channel();
        let (go_on, may_go_on) = std::sync::mpsc::channel::<()>();
        std::thread::scope(|scope| {
            let slow = partition.clone();
            scope.spawn(move || {
                slow.on_log(move |_| {
                    begun.send(()).unwrap();
                    may_go_on.recv().unwrap();
                    Ok(())
                })
                .unwrap();
            });
            has_begun.recv().unwrap();
            partition.submit(batch(), AppendOptions::durable(), &queue, 0).unwrap();
            // It would wait for ever.
            engine.poll(Duration::ZERO).unwrap();
            go_on.send(()).unwrap();
            let mut done: Vec<Completion> = Vec::new();
            run(&engine, || {
                queue.drain(&mut done);
                !done.is_empty()
            });
            assert!(done.remove(0).result.is_ok());
        });
        engine.close().unwrap();
    }

    #[test]
    fn an_engine_with_threads_is_not_polled() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        assert!(matches!(engine.poll(Duration::ZERO), Err(Error::Config { .. })));
        engine.shut_down().unwrap();
        assert!(matches!(engine.poll(Duration::ZERO), Err(Error::Closed { .. })));
    }
}
