//! Opens a data directory: reads what the last session left there, and builds the parts of the engine.

#![forbid(unsafe_code)]

use super::background::compactor;
use super::retention_round::RetentionRunner;
use super::shards::Shards;
use super::stored::StoredOffsets;
use super::{Core, Engine, Names, Open, Threads, list, poll};
use crate::callback::EngineId;
use crate::checkpoint::{self, PartitionOffsets};
use crate::checkpointer::Checkpointer;
use crate::config::{Config, EngineOptions};
use crate::deleter::FileDeleter;
use crate::error::{Error, Result};
use crate::folders;
use crate::hosts;
use crate::io::{DirLock, Disk, LockStatus, MountId, OpenHere};
use crate::journal::{self, Replay};
use crate::kv::{self, LastShutdown, Store};
use crate::longpoll::LongPolls;
use crate::membership::{self, Membership};
use crate::recovery::Mode;
use crate::registry::{Entry, Registry};
use crate::retention::{RetentionContext, open_retention_context};
use crate::schedule::Schedule;
use crate::scrub::Scrubber;
use crate::segment::{OpenFiles, Windows};
use crate::session::{self, Session};
use crate::shard::Outstanding;
use crate::space::Space;
use crate::sync::Mutex;
use crate::topic::TopicPartition;
use crate::topic_changes::{self, Intent, TopicChanges};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// What a directory holds when it is opened.
struct PreviousRun {
    /// Topics that a crash had interrupted the creation or the deletion of.
    interrupted: Vec<Intent>,
    names: Names,
    offsets: StoredOffsets,
    /// The previous session, if an engine had the directory open.
    before: Option<Session>,
    /// How far the logs of a host are synced, if a host wrote them.
    synced: Option<PartitionOffsets>,
    mount: Option<MountId>,
    mode: Mode,
    replay: Replay,
    broker_epoch: i64,
    /// The mark of a broker's directory, if its broker opens it.
    membership: Option<Membership>,
}

impl PreviousRun {
    fn read(disk: &dyn Disk, dir: &Path, is_member: bool) -> Result<PreviousRun> {
        let marked = checkpoint::read_clean_shutdown(disk, dir)?;
        let broker_epoch = match marked {
            Some(epoch) => epoch,
            None => hosts::registered_as(disk, dir)?,
        };
        let interrupted = match marked {
            None => topic_changes::finish(disk, dir)?,
            // Whoever closed the directory, perhaps another program, took its topics as they were.
            Some(_) => topic_changes::remove(disk, dir).map(|()| Vec::new())?,
        };
        let names = list(disk, dir)?;
        let offsets = StoredOffsets::read(disk, dir)?;
        let before = session::read(disk, dir)?;
        let synced = match &before {
            Some(before) if before.hosted => {
                Some(checkpoint::read_numbers(disk, &dir.join(hosts::SYNCED), i64::MIN)?)
            }
            _ => None,
        };
        let mount = disk.mount_id(dir);
        let mode = match &before {
            _ if marked.is_some() || names.partitions.is_empty() => Mode::Clean,
            Some(before) if before.is_of(mount.as_ref()) => Mode::Killed,
            _ => Mode::Crashed,
        };
        let replay = match mode {
            Mode::Crashed => journal::scan(disk, dir, &names.journals, true)?,
            // A host's segments have in the page cache all that the journal read back from them, and more.
            // A replica has to know where each of its logs ended, which only all of the journal says.
            Mode::Killed if synced.is_none() => {
                journal::scan(disk, dir, &names.journals, is_member)?
            }
            // After a clean close journals are leftovers.
            _ => Replay::unread(dir, &names.journals),
        };
        let mut left = PreviousRun {
            interrupted,
            names,
            offsets,
            before,
            synced,
            mount,
            mode,
            replay,
            broker_epoch,
            membership: None,
        };
        if is_member {
            left.read_membership(disk, dir, marked.is_some())?;
        }
        Ok(left)
    }

    /// Reads the mark of a broker's directory, and decides whether the epoch of its last registration still holds.
    fn read_membership(&mut self, disk: &dyn Disk, dir: &Path, was_closed: bool) -> Result<()> {
        self.membership = Membership::read(disk, dir)?;
        if let Some(mark) = &mut self.membership {
            // A Java broker may have had the directory since. It has registered with another epoch, and it leaves no session.
            let is_ours = match was_closed {
                true => self.broker_epoch == mark.broker_epoch,
                false => self.before.as_ref().is_some_and(|before| !before.hosted),
            };
            if is_ours {
                self.broker_epoch = mark.broker_epoch;
                self.offsets.read_first_segments(disk, dir)?;
            } else {
                membership::forget_first_segments(disk, dir)?;
            }
            // Nothing tells which logs had their last records in a damaged frame.
            if self.mode == Mode::Crashed && !self.replay.damaged.is_empty() {
                mark.may_lack_records = true;
                membership::unless_full(mark.write(disk, dir))?;
            }
            if mark.may_lack_records {
                self.broker_epoch = -1;
            }
        }
        if self.offsets.is_log_missing(&self.names) {
            self.broker_epoch = -1;
        }
        let epoch = self.broker_epoch;
        self.membership.as_mut().map_or(Ok(()), |mark| mark.store_epoch(disk, dir, epoch))
    }

    /// Forgets what is stored of topics that are gone with the crash.
    fn forget_topics(&self, retention_context: &RetentionContext) {
        let is_there =
            |topic: &str| self.names.partitions.iter().any(|(name, _)| name.topic() == topic);
        for Intent { topic, .. } in self.interrupted.iter().filter(|it| !is_there(&it.topic)) {
            if let Err(error) = retention_context
                .settings
                .forget(topic)
                .and_then(|()| retention_context.pins.forget(topic))
            {
                // It means nothing for another topic of that name, which has another id.
                tracing::warn!(topic, %error, "cannot remove the settings or pins of a deleted topic");
            }
        }
    }

    /// The session that begins.
    fn session(&self) -> Session {
        // One session number is skipped. It is for truncations of what earlier sessions have in their journals (`journal/void.rs`).
        let before = self.before.as_ref().map_or(0, |before| before.number + 1);
        let number = self.replay.next_session.max(before) + 1;
        let (mount, hosted) = (self.mount.clone(), self.synced.is_some());
        Session { number, mount, hosted, ..Session::default() }
    }

    /// True if the directory is a copy that was made while another one was in use.
    fn is_copied(&self) -> bool {
        self.mode == Mode::Crashed && self.before.as_ref().is_some_and(|before| before.copied)
    }

    fn doubt(&self) -> bool {
        self.before.as_ref().is_some_and(|before| before.doubt)
    }

    /// Opens the values, and says on disk that the directory is in use: from here on a crash means recovery, also one
    /// in the middle of this open.
    fn take_over(&mut self, disk: &Arc<dyn Disk>, dir: &Path, session: &Session) -> Result<Store> {
        let found =
            if self.mode == Mode::Clean { LastShutdown::Clean } else { LastShutdown::Crashed };
        if self.mode == Mode::Clean && !self.replay.paths.is_empty() {
            // Before the mark goes: a crash must not find journals that nobody reads.
            journal::remove(disk.as_ref(), dir, &self.replay.paths)?;
        }
        let journalled = std::mem::take(&mut self.replay.states);
        let partitions = &self.names.partitions;
        let lives = |name: &TopicPartition| {
            partitions.binary_search_by(|(there, _)| there.cmp(name)).is_ok()
        };
        let state = kv::open(Arc::clone(disk), dir, found, &journalled, &lives)?;
        // After a power cut the page cache is to be trusted only when all is recovered.
        let mount = session.mount.clone().filter(|_| self.mode != Mode::Crashed);
        let trusted =
            Session { mount, doubt: self.doubt(), copied: self.is_copied(), ..session.clone() };
        begin_session(disk.as_ref(), dir, &trusted, self.mode)?;
        Ok(state)
    }

    /// The partitions that are there. None is opened yet.
    fn registry(&mut self) -> Arc<Registry> {
        let registry = Arc::new(Registry::default());
        for (name, path) in std::mem::take(&mut self.names.partitions) {
            let checkpoints = self.offsets.of(&name, self.before.is_some());
            registry.insert(Entry::new(name, path, checkpoints));
        }
        registry
    }
}

fn begin_session(disk: &dyn Disk, dir: &Path, session: &Session, mode: Mode) -> Result<()> {
    match session::write(disk, dir, session) {
        // The mark's own block is room enough. A crash in between is taken for a power cut, which costs time.
        Err(Error::NoSpace { .. }) if mode == Mode::Clean => {
            checkpoint::remove_clean_shutdown(disk, dir)?;
            session::write(disk, dir, session)
        }
        // The same with the file of the last session, unless it says more than a power cut does.
        Err(Error::NoSpace { .. }) if !session.doubt && !session.hosted => {
            session::remove(disk, dir)?;
            session::write(disk, dir, session)
        }
        written => written.and_then(|()| checkpoint::remove_clean_shutdown(disk, dir)),
    }
}

/// The segment files, with windows on the ends of those that get many small appends.
fn open_files(
    config: &Config,
    recycling: crate::io::Switch,
    disk: &Arc<dyn Disk>,
    threads: Threads,
) -> Arc<OpenFiles> {
    let windows = Windows::new(disk.as_ref(), &config.clock, threads != Threads::Caller);
    let open_files = OpenFiles::new(Arc::clone(disk), config.open_files());
    Arc::new(open_files.with_windows(windows).with_recycling(recycling))
}

fn checkpointer_and_deleter(
    config: &Config,
    disk: &Arc<dyn Disk>,
    housekeeping: &Arc<Schedule>,
    space: &Space,
) -> (Arc<Checkpointer>, Arc<FileDeleter>) {
    let (dir, dir_fence) = (config.dir.clone(), Arc::clone(&space.dir_fence));
    let checkpointer = Arc::new(Checkpointer::new(dir, Arc::clone(disk), dir_fence));
    let deleter = FileDeleter::new(
        Arc::clone(disk),
        Arc::clone(&config.clock),
        Arc::clone(housekeeping),
        Arc::clone(&checkpointer),
        Duration::from_millis(config.file_delete_delay_ms),
    );
    (checkpointer, Arc::new(deleter))
}

impl Engine {
    /// Opens a directory that exists, on this disk.
    pub(crate) fn open_on(
        options: impl Into<EngineOptions>,
        disk: Arc<dyn Disk>,
        lock: Option<DirLock>,
        threads: Threads,
    ) -> Result<Engine> {
        let options = options.into();
        folders::check_is_complete(disk.as_ref(), &options.clone().into_parts().0.dir)?;
        Engine::open_incomplete(options, disk, lock, threads)
    }

    /// As [`Engine::open_on`], also for a backup that is not complete yet.
    pub(crate) fn open_incomplete(
        options: EngineOptions,
        disk: Arc<dyn Disk>,
        lock: Option<DirLock>,
        threads: Threads,
    ) -> Result<Engine> {
        let (config, more, defaults) = options.into_parts();
        let (dir, clock) = (config.dir.clone(), Arc::clone(&config.clock));
        let open = Open { lock: lock.map(Arc::new), _here: OpenHere::begin() };
        let mut left = PreviousRun::read(disk.as_ref(), &dir, more.cluster_member)?;
        let retention_context = Arc::new(open_retention_context(&dir, &defaults, &clock, &disk)?);
        let reserve = config.reserve_bytes;
        let space = Arc::new(Space::open(Arc::clone(&disk), Arc::clone(&clock), &dir, reserve)?);
        let open_files = open_files(&config, more.recycle_segments, &disk, threads);
        let [timers, housekeeping, low_priority] = [(); 3].map(|()| Schedule::new(&clock));
        let (checkpointer, deleter) =
            checkpointer_and_deleter(&config, &disk, &housekeeping, &space);
        let session = left.session();
        let state = Arc::new(left.take_over(&disk, &dir, &session)?);
        retention_context.settings.take_defaults();
        left.forget_topics(&retention_context);
        left.offsets.tell(&space.events, left.mode, &left.names);
        checkpointer.on_deleted(left.offsets.without(&left.names));
        let registry = left.registry();
        if more.cluster_member {
            checkpointer.note_first_segments(&registry);
        }
        let id = EngineId::new(&space.events);
        let outstanding = Arc::<Outstanding>::default();
        let unread = left.mode != Mode::Clean && !left.replay.paths.is_empty();
        let old_journals = Arc::new(AtomicBool::new(unread));
        let shards = Shards {
            config: &config,
            direct_writes: more.direct_writes,
            disk: &disk,
            number: session.number,
            outstanding: &outstanding,
            old_journals: &old_journals,
            state: &state,
            space: &space,
            engine: id,
        };
        let shards = shards.make(&checkpointer, &deleter, &registry, threads)?;
        let polls = Arc::new(LongPolls::new(id, clock, Arc::clone(&timers)));
        let compactor = compactor(&config, &disk, &low_priority, &checkpointer, &registry);
        let topic_changes = TopicChanges::new(&disk, &dir);
        let retention_runner = Arc::new(RetentionRunner::new(config.clock.as_ref()));
        let scrubber = Arc::new(Scrubber::new(&disk, &config.clock, dir));
        let core = Arc::new_cyclic(|me: &Weak<Core>| Core {
            me: Weak::clone(me),
            id,
            config,
            more,
            disk,
            open_files,
            space,
            shards,
            registry,
            topic_changes,
            checkpointer,
            deleter,
            retention_context,
            retention_runner,
            outstanding,
            polls,
            compactor,
            scrubber,
            timers,
            housekeeping,
            low_priority,
            parking: Mutex::default(),
            snapshots: Mutex::default(),
            next_slot: AtomicUsize::new(0),
            number: session.number,
            old_journals,
            blanks_journals: AtomicBool::new(false),
            state,
            #[cfg(feature = "fault-injection")]
            faults: std::sync::OnceLock::new(),
            recovered: Mutex::default(),
            removed: Mutex::default(),
            session: Mutex::new((left.mode == Mode::Crashed).then_some(session)),
            broker_epoch: AtomicI64::new(left.broker_epoch),
            membership: Mutex::new(left.membership.take()),
            mode: left.mode,
            ours: left.before.is_some(),
            doubt: left.doubt(),
            is_copied: left.is_copied(),
            hosted: left.synced,
            replay: Mutex::new((left.mode != Mode::Clean).then(|| Arc::new(left.replay))),
        });
        core.log_backend();
        Engine::run(core, open, threads)
    }

    /// Starts the threads that the engine is to have.
    fn run(core: Arc<Core>, open: Open, threads: Threads) -> Result<Engine> {
        if let Some(lock) = &open.lock {
            core.watch(lock);
            core.begin_snapshot_service();
        }
        let engine = Engine {
            open: Mutex::new(Some(open)),
            host: match threads {
                Threads::Host => Some(poll::Host::new(&core)?),
                Threads::Own | Threads::Caller => None,
            },
            core,
        };
        engine.core.begin_work(threads)?;
        Ok(engine)
    }
}

impl Core {
    /// Has the lock compared with the file at its path from here on.
    fn watch(&self, lock: &Arc<DirLock>) {
        let (lock, disk) = (Arc::downgrade(lock), Arc::clone(&self.disk));
        let (dir, number) = (self.config.dir.clone(), self.number);
        let was_opened = move || {
            let is_marked = checkpoint::read_clean_shutdown(disk.as_ref(), &dir);
            is_marked.is_ok_and(|mark| mark.is_some())
                || session::read(disk.as_ref(), &dir)
                    .is_ok_and(|session| session.is_none_or(|session| session.number != number))
        };
        self.space.dir_fence.watch(move || match lock.upgrade() {
            Some(lock) => lock.standing(&was_opened),
            // The engine is closed.
            None => LockStatus::Kept,
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::engine::{Engine, Threads};
    use crate::format::{BatchBuilder, Codec};
    use crate::io::sim::{CrashKind, SimWorld};
    use crate::{AppendOptions, Config, FetchOptions, Offset};
    use std::path::Path;

    #[test]
    fn a_directory_opens_after_a_crash_though_others_have_filled_the_disk() {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let open = || {
            let mut config = Config::new("/data");
            (config.shards, config.reserve_bytes, config.clock) = (1, 0, world.clock());
            Engine::open_on(config, world.disk(), None, Threads::Caller)
        };
        let engine = open().unwrap();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(1, None, Some(b"record"), &[]).unwrap();
        partition.append(batch.build().unwrap(), AppendOptions::durable()).unwrap();
        drop(partition);
        engine.abandon();
        world.crash(CrashKind::Process);
        let (all, dir) = (1 << 40, Path::new("/data"));
        world.set_capacity(all);
        world.set_capacity(all - world.disk().free_bytes(dir).unwrap());
        assert_eq!(world.disk().free_bytes(dir).unwrap(), 0);

        let engine = open().unwrap();
        let partition = engine.partition("t", 0).unwrap();
        assert_eq!(partition.log_end_offset(), Offset(1));
        assert!(!partition.fetch(Offset(0), &FetchOptions::default()).unwrap().is_empty());
    }
}
