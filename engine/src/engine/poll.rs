//! Lets the host run the engine: it has no threads of its own, and works when the host polls it.
//!
//! ```text
//! host:  poll(budget) ─▶ turns of shards ─▶ deadlines and chores that are due ─▶ shards rest
//!           ▲                                                                        │
//!           └── its own epoll: poll_fd readable, or the time that poll said is over ◀┘
//! ```
//!
//! A host with an event loop for each core gives each loop a [`Poller`], which runs a part of the shards and wakes for no others.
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
use crate::shard::ShardHandle;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::io::Errno;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

/// A host polls at least this often, for the timers.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Marks the event of a shard's waker in [`Host::wakers`]. The rest is the shard's number.
const WAKER: u64 = 1 << 63;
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
    all: PollSet,
    /// Each asks for another poll of its shard. The first one also says that a timer is due earlier.
    wakers: Vec<Arc<Waker>>,
}

/// Shards that are polled together.
struct PollSet {
    /// Readable when one of them has something to do.
    epoll: OwnedFd,
    shards: Vec<usize>,
}

/// Runs a part of the shards of an engine for one event loop of its host. See [`Engine::poller`].
pub struct Poller {
    engine: Arc<Engine>,
    set: PollSet,
}

impl Host {
    pub(super) fn new(core: &Arc<Core>) -> Result<Host> {
        let wakers: io::Result<Vec<_>> =
            core.shards.iter().map(|_| Waker::new().map(Arc::new)).collect();
        let wakers = wakers.map_err(|e| Error::io("set up a poll of", &core.config.dir, e))?;
        let all = PollSet::new(core, &wakers, (0..wakers.len()).collect(), EventFlags::IN)?;
        for (schedule, waker) in core.polled().zip(wakers.iter().take(1).cycle().cloned()) {
            schedule.on_earlier(move || waker.wake());
        }
        if core.more.chores_thread {
            for (shard, waker) in core.shards.iter().zip(wakers.iter().cloned()) {
                shard.poll_beside_drivers(move || waker.wake());
            }
        }
        Ok(Host { all, wakers })
    }
}

impl PollSet {
    /// `flags` are those for the descriptors of the shards.
    fn new(
        core: &Core,
        wakers: &[Arc<Waker>],
        shards: Vec<usize>,
        flags: EventFlags,
    ) -> Result<PollSet> {
        let failed = |e: Errno| Error::io("set up a poll of", &core.config.dir, e.into());
        let epoll = epoll::create(CreateFlags::CLOEXEC).map_err(failed)?;
        for (number, (shard, waker)) in core.shards.iter().zip(wakers).enumerate() {
            if shards.contains(&number) {
                let event = |mark: u64| EventData::new_u64(number as u64 | mark);
                epoll::add(&epoll, shard.wake_fd(), event(0), flags).map_err(failed)?;
                epoll::add(&epoll, waker, event(WAKER), EventFlags::IN).map_err(failed)?;
            }
        }
        Ok(PollSet { epoll, shards })
    }

    fn of<'a>(&'a self, core: &'a Core) -> impl Iterator<Item = (usize, &'a Arc<ShardHandle>)> {
        self.shards.iter().filter_map(|number| Some((*number, core.shards.get(*number)?)))
    }

    /// Which shards were woken. Those that do not fit are readable the next time.
    fn woken(&self, wakers: &[Arc<Waker>]) -> Vec<usize> {
        let mut events = [const { MaybeUninit::<Event>::uninit() }; WOKEN_MAX];
        let now = Timespec { tv_sec: 0, tv_nsec: 0 };
        // A signal has interrupted the call, and they stay readable.
        let Ok((events, _)) = epoll::wait(&self.epoll, &mut events[..], Some(&now)) else {
            return Vec::new();
        };
        let shard_of = |event: &Event| {
            let number = usize::try_from(event.data.u64() & !WAKER).ok()?;
            if event.data.u64() & WAKER != 0 {
                wakers.get(number)?.drain();
            }
            Some(number)
        };
        events.iter().filter_map(shard_of).collect()
    }

    /// Runs the shards, and with the first one the timers.
    fn poll(&self, engine: &Engine, is_readable: bool, budget: Duration) -> Result<Polled> {
        let core = &engine.core;
        core.id.check("a poll")?;
        let host = engine.host()?;
        let clock = &core.config.clock;
        let until = clock.monotonic().saturating_add(budget);
        let mut woken = if is_readable { self.woken(&host.wakers) } else { Vec::new() };
        loop {
            let mut busy = false;
            for (number, shard) in self.of(core) {
                busy |= shard.turn(woken.contains(&number));
            }
            woken.clear();
            let work = |job| core.work(job);
            let schedules = core.polled().filter(|_| self.shards.first() == Some(&0));
            let next = schedules.filter_map(|schedule| schedule.run_due(&work)).min();
            let now = clock.monotonic();
            let within = next.map(|next| next.saturating_sub(now));
            let within = within.map_or(POLL_INTERVAL, |within| within.min(POLL_INTERVAL));
            // Both looks: a shard that rests is woken by what comes.
            let rests = self.of(core).fold(true, |all, (_, shard)| all & shard.rest());
            if !busy && rests && !within.is_zero() {
                return Ok(Polled { more: false, within });
            }
            if now >= until {
                return Ok(Polled { more: true, within: Duration::ZERO });
            }
        }
    }

    fn will_poll(&self, core: &Core) {
        self.of(core).for_each(|(_, shard)| shard.expects_turn());
    }
}

impl Poller {
    /// As [`Engine::poll`], for its own shards. `is_readable` says whether [`Poller::fd`] was reported since the last call.
    ///
    /// # Errors
    /// As [`Engine::poll`].
    pub fn poll(&mut self, is_readable: bool, budget: Duration) -> Result<Polled> {
        self.set.poll(&self.engine, is_readable, budget)
    }

    /// As [`Engine::will_poll`], for its own shards.
    pub fn will_poll(&self) {
        self.set.will_poll(&self.engine.core);
    }

    /// As [`Engine::poll_fd`], for its own shards.
    #[must_use]
    pub fn fd(&self) -> BorrowedFd<'_> {
        self.set.epoll.as_fd()
    }

    /// The numbers of its shards, as [`crate::Partition::shard`] gives them.
    #[must_use]
    pub fn shards(&self) -> &[usize] {
        &self.set.shards
    }
}

impl std::fmt::Debug for Poller {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Poller").field("shards", &self.set.shards).finish_non_exhaustive()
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
        self.host()?.all.poll(self, true, budget)
    }

    /// Divides the work of [`Engine::poll`] among `count` event loops, and returns the part of one: the shards whose number leaves the
    /// remainder `index`. The first part has the timers too. A host polls each part from one loop, and does not call [`Engine::poll`] then.
    ///
    /// An append is cheapest on the loop that runs the shard of its partition.
    ///
    /// # Errors
    /// As [`Engine::poll`]; [`Error::Config`] unless `index` is below `count`; [`Error::Io`] if no descriptor is left.
    pub fn poller(self: &Arc<Engine>, index: usize, count: usize) -> Result<Poller> {
        let host = self.host()?;
        if index >= count {
            let reason = format!("there is no poller {index} among {count}");
            return Err(Error::Config { key: "host_driven", reason });
        }
        let shards = (index..self.core.shards.len()).step_by(count).collect();
        // A shard stays readable while a thread that waits runs it, and a level-triggered loop would spin for so long.
        let set = PollSet::new(&self.core, &host.wakers, shards, EventFlags::IN | EventFlags::ET)?;
        Ok(Poller { engine: Arc::clone(self), set })
    }

    /// This thread polls after what it does now. What it hands the engine until then wakes no other thread, which
    /// spares two system calls and a change of threads for each append.
    ///
    /// # Errors
    /// As [`Engine::poll`].
    pub fn will_poll(&self) -> Result<()> {
        self.host()?.all.will_poll(&self.core);
        Ok(())
    }

    /// A descriptor that is readable when an engine whose host runs it has something to do: for poll and
    /// epoll. Do not read it: [`Engine::poll`] resets it.
    ///
    /// # Errors
    /// As [`Engine::poll`].
    pub fn poll_fd(&self) -> Result<BorrowedFd<'_>> {
        Ok(self.host()?.all.epoll.as_fd())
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
    fn a_poller_wakes_for_its_own_shards_and_runs_no_others() {
        let dir = tempfile::tempdir().unwrap();
        let options = EngineOptions::from(config(dir.path(), BackendChoice::Auto));
        let engine = Arc::new(Engine::open_with(options.chores_thread(true)).unwrap());
        let partitions = engine.create_topic("t", 2).unwrap();
        let mut pollers = [0, 1, 2].map(|index| engine.poller(index, 3).unwrap());
        assert_eq!(pollers.each_ref().map(Poller::shards), [&[0][..], &[1], &[]]);
        let wait = |poller: &Poller, seconds| {
            let (fd, time) = (poller.fd(), Timespec { tv_sec: seconds, tv_nsec: 0 });
            rustix::event::poll(&mut [PollFd::new(&fd, PollFlags::IN)], Some(&time)).unwrap() > 0
        };
        let settle = |poller: &mut Poller| while poller.poll(true, Duration::ZERO).unwrap().more {};
        pollers.iter_mut().for_each(settle);
        let second = partitions.iter().find(|partition| partition.shard() == 1).unwrap();
        let append = second.start_append(batch(), AppendOptions::durable()).unwrap();
        settle(&mut pollers[0]);
        assert!(!wait(&pollers[2], 0) && second.log_end_offset() == Offset(0));
        while !append.is_ready() {
            assert!(wait(&pollers[1], 30), "the poller sleeps over its work");
            settle(&mut pollers[1]);
        }
        assert_eq!(second.durable_offset(), Offset(1));
        assert!(matches!(engine.poller(3, 3), Err(Error::Config { .. })));
        engine.shut_down().unwrap();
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
