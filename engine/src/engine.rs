//! A data directory: open it, find or make its partitions, close it so that Kafka can open it.

#![forbid(unsafe_code)]

mod cursors;
mod truncations;

use crate::callback::EngineId;
use crate::checkpoint::{self, PartitionOffsets};
use crate::checkpointer::Checkpointer;
use crate::compaction::Compactor;
use crate::config::SettingsChange;
use crate::config::{Config, EngineOptions, MoreOptions, PartitionConfig};
use crate::deleter::FileDeleter;
use crate::error::{Error, Result};
use crate::events::Event;
use crate::folders;
use crate::hosts;
use crate::io::{self, Backend, DirLock, Disk, EntryKind, OpenHere};
use crate::journal::{self, Replay};
use crate::kv::Store;
use crate::log::Isolation;
use crate::longpoll::{LongPolls, Woken};
use crate::membership::{self, Membership};
use crate::offset::Offset;
use crate::partition::Partition;
use crate::recovery::{Mode, RecoveryReport};
use crate::registry::Registry;
use crate::retention::{RetentionContext, RetentionStat};
use crate::schedule::Schedule;
use crate::scrub::Scrubber;
use crate::segment::OpenFiles;
use crate::session::{self, Session};
use crate::shard::{Gauges, Outstanding, Pending, ShardHandle};
use crate::space::Space;
use crate::sync::Mutex;
use crate::topic::TopicPartition;
use crate::topic_changes::TopicChanges;
use names::name_before_deletion;
use park::Parking;
use retention_round::RetentionRunner;
use snapshot::SnapshotService;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// With less free space than this an open leaves it to what has to be written: a deletion, or a change of settings.
const KEEP_FREE_BYTES: u64 = 4 << 20;

mod background;
mod closing;
mod directories;
mod dropped;
mod events;
mod handover;
mod ids;
#[cfg(feature = "fault-injection")]
mod inject;
mod member;
mod names;
mod opening;
mod park;
mod partitions;
mod poll;
mod retain;
mod retention_round;
mod scrub;
mod shards;
#[cfg(feature = "fault-injection")]
pub mod simulation;
mod snapshot;
mod start;
mod stored;
mod waits;

pub(crate) use opening::as_hosted;
pub use poll::{Polled, Poller};
pub use retention_round::Round as RetentionRound;
pub(crate) use stored::StoredOffsets;

/// Kafka's lock file.
pub(crate) const LOCK_FILE: &str = ".lock";

/// What an engine has to do, and has done, for durability.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EngineStat {
    /// Bytes of journals that a restart after a power cut would read.
    pub journal_bytes: u64,
    /// Bytes in segments that no sync has covered.
    pub unsynced_bytes: u64,
    /// Both together: what a restart would read at most, below `replay_bytes_max`.
    pub replay_bytes: u64,
    /// Device writes of the journals since the open.
    pub journal_writes: u64,
    /// Bytes of them, padding included.
    pub journal_bytes_written: u64,
    /// Segments that were deleted since the open, by reason.
    pub deleted: RetentionStat,
    /// Size of the file of values and cursors.
    pub state_bytes: u64,
    /// Bytes of the values and cursors that are in it, about.
    pub state_live_bytes: u64,
    /// Damaged ranges that scrubs have found since the open ([`Engine::scrub_status`]).
    pub damaged_ranges: u64,
    /// Partitions whose log is open; the others cost a few hundred bytes each, and no file.
    pub open_partitions: u64,
}

/// An open data directory. One process has it at a time; others may read ([`crate::View`]).
pub struct Engine {
    core: Arc<Core>,
    /// `None` once it is closed.
    open: Mutex<Option<Open>>,
    /// What a host that runs the engine needs.
    host: Option<poll::Host>,
}

/// Held while an engine is open.
struct Open {
    lock: Option<Arc<DirLock>>,
    _here: OpenHere,
}

/// The state that the engine shares with its background jobs.
pub(crate) struct Core {
    /// A reference to this core, by which parked partitions reopen themselves.
    me: Weak<Core>,
    id: EngineId,
    config: Config,
    more: MoreOptions,
    disk: Arc<dyn Disk>,
    open_files: Arc<OpenFiles>,
    space: Arc<Space>,
    shards: Vec<Arc<ShardHandle>>,
    registry: Arc<Registry>,
    topic_changes: TopicChanges,
    checkpointer: Arc<Checkpointer>,
    deleter: Arc<FileDeleter>,
    retention_context: Arc<RetentionContext>,
    retention_runner: Arc<RetentionRunner>,
    outstanding: Arc<Outstanding>,
    polls: Arc<LongPolls>,
    compactor: Arc<Compactor>,
    scrubber: Arc<Scrubber>,
    timers: Arc<Schedule>,
    housekeeping: Arc<Schedule>,
    low_priority: Arc<Schedule>,
    parking: Mutex<Parking>,
    snapshots: Mutex<Option<SnapshotService>>,
    next_slot: AtomicUsize,
    broker_epoch: AtomicI64,
    /// The mark of a broker's directory, as it is on disk.
    membership: Mutex<Option<Membership>>,
    /// The number of this session.
    number: u64,
    mode: Mode,
    ours: bool,
    /// A host wrote the segments: how far its journal had synced them.
    hosted: Option<PartitionOffsets>,
    /// A sync of the session before failed: what is past the recovery points is written anew.
    doubt: bool,
    /// The directory is a copy that was made while another one was in use.
    is_copied: bool,
    /// Earlier sessions have journals that a crash would replay.
    old_journals: Arc<AtomicBool>,
    /// Journals that are done with are made blank instead of removed.
    blanks_journals: AtomicBool,
    /// The last one that was recovered in the background, or tried, of this pass over all.
    recovered: Mutex<Option<TopicPartition>>,
    /// To be written when every partition is recovered.
    session: Mutex<Option<Session>>,
    /// Partitions that were taken out of their topics since the open. Journals may still have their records.
    removed: Mutex<BTreeSet<TopicPartition>>,
    /// Values of partitions, cursors of groups.
    state: Arc<Store>,
    /// The faults that a test has injected.
    #[cfg(feature = "fault-injection")]
    faults: std::sync::OnceLock<io::Faults>,
    /// What earlier sessions left in journals; taken when it is not needed any more.
    replay: Mutex<Option<Arc<Replay>>>,
}

/// Who runs the shards and the background's jobs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Threads {
    /// Threads of the engine's own.
    Own,
    /// Callers, while they wait; between calls nothing happens.
    Caller,
    /// The host, by [`Engine::poll`], and callers while they wait.
    Host,
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine").field("dir", &self.core.config.dir).finish_non_exhaustive()
    }
}

impl Engine {
    /// Opens a data directory, creating it if it is missing. Partitions that a crash left are
    /// recovered when they are first touched, and one by one in the background.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process has it, [`Error::ClusterMember`], [`Error::Config`], [`Error::ReadOnly`],
    /// [`Error::Format`] for stored settings or pins that do not add up, [`Error::Io`].
    pub fn open(config: Config) -> Result<Engine> {
        Engine::open_with(config.into())
    }

    /// As [`Engine::open`], with the options that [`Config`] has no field for.
    ///
    /// # Errors
    /// As [`Engine::open`].
    pub fn open_with(options: EngineOptions) -> Result<Engine> {
        options.check()?;
        let (config, more, _) = options.clone().into_parts();
        std::fs::create_dir_all(&config.dir).map_err(|e| Error::io("create", &config.dir, e))?;
        let wait = Duration::from_millis(more.lock_wait_ms);
        let lock = DirLock::acquire_within(&config.dir.join(LOCK_FILE), wait)?;
        lock.give_space();
        let disk = io::open_own_with(&config.dir, config.backend, more.mapping())
            .map_err(|e| Error::io("set up the backend for", &config.dir, e))?;
        #[cfg(feature = "fault-injection")]
        let faults = io::Faults::default();
        #[cfg(feature = "fault-injection")]
        let disk: Arc<dyn Disk> = Arc::new(io::FaultyDisk::new(disk, faults.clone()));
        if !more.cluster_member || more.leave_cluster {
            membership::admit(disk.as_ref(), &config.dir, more.leave_cluster)?;
        }
        let told = mend_copy(&options, &disk)?;
        let threads = if config.host_driven { Threads::Host } else { Threads::Own };
        let free = disk.free_bytes(&config.dir);
        let engine = Engine::open_on(options, disk, Some(lock), threads)?;
        engine.core.space.events.take_over(&told);
        // For an open after a crash. On a disk that is nearly full the space is needed now, to delete something.
        if free.is_ok_and(|free| free > KEEP_FREE_BYTES) {
            engine.keep_space();
        }
        #[cfg(feature = "fault-injection")]
        let _ = engine.core.faults.set(faults);
        Ok(engine)
    }

    /// The data directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.core.config.dir
    }

    /// Which backend serves it, and why.
    #[must_use]
    pub fn backend(&self) -> &Backend {
        self.core.disk.backend()
    }

    /// True if it was closed cleanly before, or is new.
    #[must_use]
    pub fn was_clean(&self) -> bool {
        self.core.mode == Mode::Clean
    }

    /// The epoch of the last registration in an Apache Kafka cluster, if the broker has closed the directory cleanly since, and has lost no records.
    #[must_use]
    pub fn broker_epoch(&self) -> Option<i64> {
        let epoch = self.core.broker_epoch.load(Ordering::Relaxed);
        (self.was_clean() && epoch >= 0).then_some(epoch)
    }

    /// Has the next clean close store this epoch, with which a broker has registered. By it the controllers know a broker that has lost nothing.
    pub fn set_broker_epoch(&self, epoch: i64) {
        self.core.broker_epoch.store(epoch, Ordering::Relaxed);
    }

    /// What opening each partition found and did; those not yet opened are not in it.
    #[must_use]
    pub fn recovery_reports(&self) -> BTreeMap<TopicPartition, RecoveryReport> {
        let entries = self.core.registry.all();
        entries.iter().filter_map(|e| Some((e.name.clone(), e.report()?))).collect()
    }

    /// What a restart after a power cut would have to read now, and what the journal has done.
    #[must_use]
    pub fn stat(&self) -> EngineStat {
        let gauges = || self.core.shards.iter().map(|shard| shard.gauges());
        let sum = |gauge: fn(&Gauges) -> &AtomicU64| -> u64 {
            gauges().map(|g| gauge(g).load(Ordering::Relaxed)).sum()
        };
        let journal_bytes = sum(|g| &g.journal_bytes);
        let unsynced_bytes = self.core.outstanding.unsynced_bytes.load(Ordering::Relaxed);
        EngineStat {
            journal_bytes,
            unsynced_bytes,
            replay_bytes: journal_bytes + unsynced_bytes,
            journal_writes: sum(|g| &g.frames),
            journal_bytes_written: sum(|g| &g.frame_bytes),
            deleted: self.core.retention_context.counters.stat(),
            state_bytes: self.core.state.file_bytes(),
            state_live_bytes: self.core.state.live_bytes(),
            damaged_ranges: self.core.scrubber.status().damaged_ranges,
            open_partitions: sum(|g| &g.logs),
        }
    }

    /// Waits until the partitions together have `bytes_min` bytes or more to be fetched from these
    /// offsets, or until `timeout` has passed: what a broker does with a fetch that finds too little.
    /// It wakes once, through the [`Pending`]; also when an offset can no longer be read, which the
    /// fetch that follows then reports. With nothing to wait for it is answered at once.
    ///
    /// # Errors
    /// As [`Partition::fetch`] for an offset out of range; [`Error::Closed`].
    pub fn long_poll(
        &self,
        interests: &[(Partition, Offset)],
        bytes_min: u64,
        timeout: Duration,
        isolation: Isolation,
    ) -> Result<Pending<Woken>> {
        let (answer, _) = self.core.polls.arm(interests, bytes_min, timeout, isolation)?;
        Ok(answer)
    }

    /// The names of all partitions, open or not.
    #[must_use]
    pub fn partition_names(&self) -> Vec<TopicPartition> {
        self.core.registry.all().iter().map(|entry| entry.name.clone()).collect()
    }

    /// All partitions; those that are not open are opened.
    ///
    /// # Errors
    /// The first that opening one met.
    pub fn partitions(&self) -> Result<Vec<Partition>> {
        self.core.open_all()
    }

    /// The partitions of a topic, by number; none if there is no such topic.
    ///
    /// # Errors
    /// The first that opening one met.
    pub fn topic(&self, topic: &str) -> Result<Vec<Partition>> {
        let entries = self.core.registry.of_topic(topic);
        entries.iter().map(|entry| self.core.open_entry(entry)).collect()
    }

    /// A partition that exists. The first call opens it, and recovers it if a crash left it.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::TopicName`], what opening it met.
    pub fn partition(&self, topic: &str, partition: u32) -> Result<Partition> {
        let name = TopicPartition::new(topic, partition)?;
        let entry = self.core.registry.get(&name)?;
        self.core.open_entry(&entry)
    }

    /// Makes the partitions 0 to `count` − 1 of a new topic, with the engine's default settings. If it fails, or a crash
    /// comes between, none is left behind.
    ///
    /// # Errors
    /// [`Error::AlreadyExists`] if the topic has a partition, and those of
    /// [`Engine::create_partition`].
    pub fn create_topic(&self, topic: &str, count: u32) -> Result<Vec<Partition>> {
        self.create_topic_with(topic, count, &SettingsChange::new())
    }

    /// The partitions of a topic, which is created with `count` of them if it is missing.
    ///
    /// # Errors
    /// As [`Engine::create_topic`] and [`Engine::topic`].
    pub fn open_topic(&self, topic: &str, count: u32) -> Result<Vec<Partition>> {
        self.open_topic_with(topic, count, &SettingsChange::new())
    }

    /// Makes one partition, with settings of its own. It joins its topic's id, or starts a new one.
    ///
    /// # Errors
    /// [`Error::TopicName`], [`Error::AlreadyExists`], [`Error::Config`], [`Error::NoSpace`],
    /// [`Error::TooManyOpenFiles`], [`Error::Io`].
    pub fn create_partition(
        &self,
        topic: &str,
        partition: u32,
        config: PartitionConfig,
    ) -> Result<Partition> {
        config.check()?;
        let stored = &self.core.retention_context.settings;
        self.make_one(topic, partition, None, |name| Ok(stored.of_config(name, config.clone())))
    }

    /// Deletes a topic: its directories are renamed at once and removed in the background. After a crash meanwhile it is
    /// there whole, or gone.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Io`].
    pub fn delete_topic(&self, topic: &str) -> Result<()> {
        self.core.id.check("to delete a topic")?;
        let mut change = self.core.topic_changes.begin(topic);
        let doomed = self.core.registry.of_topic(topic);
        if doomed.is_empty() {
            return Err(Error::NotFound { what: format!("topic {topic}") });
        }
        self.core.delete_partitions(&mut change, &doomed)?;
        // If this fails they stay, and mean nothing: a topic of that name has another id.
        self.core.retention_context.settings.forget(topic)?;
        self.core.retention_context.pins.forget(topic)
    }

    /// Writes the checkpoint files now.
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::Io`].
    pub fn checkpoint(&self) -> Result<()> {
        self.core.id.check_process()?;
        self.core.checkpointer.write_checkpoints(&self.core.registry)
    }

    /// Flushes everything, writes what Kafka needs to open the directory without recovery, and lets
    /// go of it. Handles on partitions are closed from then on; leases stay valid.
    ///
    /// # Errors
    /// The first that was met. Then the mark of a clean close is not written, and the next open
    /// recovers; nothing acknowledged as durable is lost. [`Error::InCallback`] in a callback of this engine,
    /// which is then closed by another thread.
    pub fn close(self) -> Result<()> {
        self.shut_down()
    }

    /// An error once it is closed, and in a forked process.
    fn check_open(&self) -> Result<()> {
        // First of all: in a fork another thread may have held the lock.
        self.core.id.check_process()?;
        match *self.open.lock() {
            Some(_) => Ok(()),
            None => Err(Error::Closed { what: "the engine".into() }),
        }
    }

    /// As [`Engine::close`], for hosts that share the engine. Does nothing the second time.
    ///
    /// # Errors
    /// As [`Engine::close`]; but in a callback of this engine nothing has changed.
    pub fn shut_down(&self) -> Result<()> {
        self.core.id.check("a close")?;
        // Gone after the first call, so that dropping a closed engine does nothing.
        let Some(open) = self.open.lock().take() else {
            return Ok(());
        };
        let core = &self.core;
        // Those that make a topic find the engine closed, and take back what they have made.
        core.topic_changes.wait();
        core.polls.stop();
        core.end_work();
        if let Err(error) = core.space.dir_fence.verify() {
            // Whoever has the directory now must not find it changed.
            core.shards.iter().for_each(|shard| shard.stop());
            return Err(error);
        }
        if let Some(lock) = &open.lock {
            lock.give_space();
        }
        let mut result = core.close_partitions();
        for shard in &core.shards {
            shard.stop();
        }
        // Before the files that a close writes: on a full disk they need the space.
        core.deleter.unlink_all();
        result = result.and_then(|()| self.checkpoint());
        result = result.and_then(|()| core.state.close());
        result = result.and(core.end_snapshot_service());
        result = result.and_then(|()| core.leave_plain());
        if let Some(lock) = open.lock.as_ref().filter(|_| result.is_ok()) {
            lock.keep_space(core.checkpointer.checkpoint_bytes());
        }
        drop(open);
        result
    }

    /// The disk and the clock that it works with.
    pub(crate) fn disk_and_clock(&self) -> (Arc<dyn Disk>, Arc<dyn io::Clock>) {
        (Arc::clone(&self.core.disk), Arc::clone(&self.core.config.clock))
    }

    /// Takes groups back to the end of a partition, as a recovery does after a power cut, or when it finishes a truncation.
    pub(crate) fn lower_groups(&self, partition: &Partition, was_cut: bool) -> Result<()> {
        let log = partition.log_aside()?;
        log.lower_groups(&self.core.state, log.offsets.log_end(), was_cut)
    }

    fn keep_space(&self) {
        let open = self.open.lock();
        if let Some(lock) = open.as_ref().and_then(|open| open.lock.as_ref()) {
            lock.keep_space(self.core.checkpointer.checkpoint_bytes());
        }
    }

    /// Has the files of journals stay, blank, for who makes a journal there next.
    pub(crate) fn blank_journals(&self) {
        self.core.blanks_journals.store(true, Ordering::Relaxed);
    }

    /// Runs one round of housekeeping, for callers that run the shards. Returns true if more is to be recovered.
    #[cfg(test)]
    pub(crate) fn keep(&self) -> Result<bool> {
        self.core.deleter.unlink_now();
        self.core.write_files();
        self.core.recover_next()
    }

    /// Has the engine ask whether the directory is still its own.
    #[cfg(test)]
    pub(crate) fn watch_dir_fence(&self, ask: impl Fn() -> io::LockStatus + Send + Sync + 'static) {
        self.core.space.dir_fence.watch(ask);
    }

    /// Abandons the directory without a close, as a crash of the process does.
    #[cfg(test)]
    pub(crate) fn abandon(self) {
        *self.open.lock() = None;
        self.core.shards.iter().for_each(|shard| shard.stop());
    }

    /// One turn of every shard, for callers who run them.
    #[cfg(test)]
    pub(crate) fn turn(&self) {
        for shard in &self.core.shards {
            shard.drive(Duration::from_millis(1));
        }
    }
}

impl Core {
    /// All partitions; those that are not open are opened.
    pub(crate) fn open_all(&self) -> Result<Vec<Partition>> {
        self.registry.all().iter().map(|entry| self.open_entry(entry)).collect()
    }

    /// Recovers one partition that nobody has touched yet. False if there is none; then journals of
    /// earlier sessions go as soon as all is synced.
    fn recover_next(&self) -> Result<bool> {
        if self.mode == Mode::Clean {
            return Ok(false);
        }
        let mut recovered = self.recovered.lock();
        if let Some(entry) = self.registry.unopened_after(recovered.as_ref()) {
            // Also if it fails: the next one's turn must come.
            *recovered = Some(entry.name.clone());
            drop(recovered);
            if let Err(error) = self.open_entry(&entry) {
                // Whoever asks for it is told; the next round and the close try it again.
                tracing::error!(%error, partition = %entry.name, "background recovery of the partition failed");
            }
            return Ok(true);
        }
        if recovered.take().is_some() && self.registry.unopened_after(None).is_some() {
            // Some failed: the journals stay, and the next round tries them again.
            return Ok(false);
        }
        drop(recovered);
        if let Some(session) = self.session.lock().take() {
            session::write(self.disk.as_ref(), &self.config.dir, &session)?;
        }
        self.drop_journals_if_settled()?;
        Ok(false)
    }

    /// Takes away everything that is not Kafka's and marks the directory as closed. Before this,
    /// every partition was closed and the recovery points are their log ends.
    fn leave_plain(&self) -> Result<()> {
        let (disk, dir) = (self.disk.as_ref(), &self.config.dir);
        let journals = list(disk, dir)?.journals;
        let journals: Vec<PathBuf> = journals.iter().map(|name| dir.join(name)).collect();
        self.end_journals(&journals)?;
        self.state.remove_if_empty()?;
        self.topic_changes.close()?;
        if let Err(error) = self.retention_context.settings.close() {
            tracing::warn!(%error, "earlier versions cannot read the settings of topics");
        }
        if let Err(error) = self.retention_context.pins.close() {
            tracing::warn!(%error, "earlier versions cannot read the pins");
        }
        self.space.close()?;
        // The reserve is gone, so a full disk has room now.
        self.retention_context.settings.store_raised_retention()?;
        io::remove_health_probes(disk, dir).map_err(|e| Error::io("remove files in", dir, e))?;
        session::remove(disk, dir)?;
        hosts::remove_synced(disk, dir)?;
        // Kafka's controller takes a broker that names its epoch for one that has lost nothing.
        let is_whole = !self.knows_damage();
        if !is_whole {
            hosts::forget_registration(disk, dir)?;
        }
        let broker_epoch = if is_whole { self.broker_epoch.load(Ordering::Relaxed) } else { -1 };
        checkpoint::write_clean_shutdown(disk, dir, broker_epoch)?;
        hosts::forget_registration(disk, dir)
    }
}

impl Drop for Engine {
    /// Closes, for hosts that forget; errors go to the log only. In a callback of this engine, which must not
    /// wait for it, another thread does that. In a forked process nothing happens: files, locks and the rings that lead to
    /// the kernel are the parent's, so that nothing of it may be dropped either.
    fn drop(&mut self) {
        if self.core.id.is_forked() {
            std::mem::forget(Arc::clone(&self.core));
            std::mem::forget(self.open.get_mut().take());
            return std::mem::forget(self.host.take());
        }
        if self.core.id.is_within() {
            return self.close_elsewhere();
        }
        if let Err(error) = self.shut_down() {
            tracing::error!(%error, dir = %self.core.config.dir.display(), "closed with an error");
        }
    }
}

/// Mends a directory that was copied while it was in use: opened and closed, each log ends where it is whole, and no file of
/// another moment is left that could say more of it. Gives what happened.
fn mend_copy(options: &EngineOptions, disk: &Arc<dyn Disk>) -> Result<Vec<Arc<Event>>> {
    let (config, _, _) = options.clone().into_parts();
    let dir = &config.dir;
    let is_copied = session::read(disk.as_ref(), dir)?.is_some_and(|session| session.copied);
    if !is_copied || checkpoint::read_clean_shutdown(disk.as_ref(), dir)?.is_some() {
        return Ok(Vec::new());
    }
    tracing::warn!(dir = %dir.display(), "the directory was copied while it was in use, and is mended");
    let engine = Engine::open_on(options.clone(), Arc::clone(disk), None, Threads::Own)?;
    let core = Arc::clone(&engine.core);
    engine.close()?;
    let mut told = core.space.events.read(0).events;
    told.retain(|event| event.partition.is_some());
    Ok(told)
}

/// What an open finds in a directory.
#[derive(Default)]
struct Names {
    /// Folders that are none of them.
    others: Vec<String>,
    partitions: Vec<(TopicPartition, PathBuf)>,
    journals: Vec<String>,
}

impl Names {
    /// True if there is a folder of this partition.
    fn has(&self, name: &TopicPartition) -> bool {
        self.partitions.binary_search_by(|(there, _)| there.cmp(name)).is_ok()
    }
}

/// Partition directories and journals; what deletions left behind is removed.
fn list(disk: &dyn Disk, dir: &Path) -> Result<Names> {
    let mut found = Names::default();
    for entry in disk.list(dir).map_err(|e| Error::io("list", dir, e))? {
        let path = dir.join(&entry.name);
        match entry.kind {
            EntryKind::File if journal::is_journal_name(&entry.name) => {
                found.journals.push(entry.name);
            }
            EntryKind::File => {}
            EntryKind::Dir | EntryKind::Other => {
                if let Some(before) = name_before_deletion(&entry.name) {
                    let removed = folders::remove_renamed(disk, &path, &dir.join(before));
                    removed.map_err(|e| Error::io("remove", &path, e))?;
                    continue;
                }
                let name = folders::partition_of(disk, dir, &entry);
                match name.filter(|name| !name.is_cluster_metadata()) {
                    Some(name) => found.partitions.push((name, path)),
                    None => found.others.push(entry.name),
                }
            }
        }
    }
    found.partitions.sort();
    found.journals.sort();
    Ok(found)
}
