//! Durability for logs whose segments a host writes itself.
//!
//! A host with a log implementation of its own (Apache Kafka is one) keeps it: it appends record batches to
//! `<base offset>.log` files, rolls, truncates and deletes as ever, and says after each step where the log
//! ends. One thread reads what is new back from the page cache and makes it durable through the journal: one
//! device write for all partitions. After a crash an open writes it to the segments again, before the host
//! looks at them.
//!
//! ```text
//! host: write to 0….log ─▶ HostedLog::ends_at ─▶ queue ─▶ thread: read back, one frame ─▶ SegmentJournal::wait
//!                                                             └▶ more than 256 KiB: fdatasync of the segment
//! ```
//!
//! Invariants:
//! - What is durable of a log is a prefix: a stretch is taken when all before it was.
//! - A frame holds whole batches only; one that does not would end the journal for all others.
//! - After a truncation nothing of the log is taken until the files as they are then are synced, and the
//!   journal has a cut that undoes all it had: what comes later is never mixed with what was there before.
//! - All that was ever called durable is below `loglane-synced` or in the journal: past both a hole ends the log
//!   at a restart, below it is one that the host left.
//! - The recovery point stays the host's: the journal never says that a segment's index files are synced.

#![forbid(unsafe_code)]

mod core;
mod recover;
#[cfg(all(test, not(loom)))]
mod tests;

use crate::checkpoint;
use crate::config::Config;
use crate::engine::{LOCK_FILE, Threads};
use crate::error::{Error, Result};
use crate::folders;
use crate::io::{
    self, BackendChoice, DirLock, Disk, OpenHere, Waker, is_this_process, this_process,
};
use crate::offset::{FilePosition, Offset};
use crate::recovery::RecoveryReport;
use crate::sync::{Condvar, Mutex, MutexGuard};
use crate::topic::TopicPartition;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// Smallest `journal_bytes`.
const JOURNAL_BYTES_MIN: u64 = 1 << 20;

/// Settings of a [`SegmentJournal`].
#[derive(Clone, Debug)]
pub struct SegmentJournalConfig {
    /// The directory that the host's partition folders are in, `<topic>-<partition>` each.
    pub dir: PathBuf,
    /// io_uring, plain calls, or whichever the probe finds usable (default).
    pub backend: BackendChoice,
    /// Disk space of the journal, and so the most that an open after a power cut writes again. When half of
    /// it is used segments are synced. 1 MiB to 64 GiB, default 256 MiB; less if the disk is nearly full.
    pub journal_bytes: u64,
    /// The host reads, removes and writes Kafka's mark of a clean shutdown (`.kafka_cleanshutdown`) itself,
    /// as Kafka does, after the open and before the close. Default false: the open removes it, the close
    /// writes it.
    pub host_keeps_mark: bool,
}

impl SegmentJournalConfig {
    /// Defaults for a directory.
    pub fn new(dir: impl Into<PathBuf>) -> SegmentJournalConfig {
        SegmentJournalConfig {
            dir: dir.into(),
            backend: BackendChoice::Auto,
            journal_bytes: 256 << 20,
            host_keeps_mark: false,
        }
    }
}

/// Where a log ends, or how far it is durable: an offset, and its place in the files.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LogPlace {
    /// One past the last record.
    pub offset: Offset,
    /// Base offset of the segment that it is in.
    pub segment_base: Offset,
    /// Bytes of that segment up to there, always whole batches.
    pub position: FilePosition,
}

/// What a journal has done since it was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SegmentJournalStat {
    /// Device writes of the journal.
    pub writes: u64,
    /// Bytes of them, padding included.
    pub bytes: u64,
    /// Stretches of logs in them.
    pub stretches: u64,
    /// Files that were synced, because a log had more than 256 KiB new, or to use the journal again.
    pub syncs: u64,
    /// Truncations and resets of logs.
    pub cuts: u64,
}

/// The journal of a directory whose segments a host writes.
pub struct SegmentJournal {
    shared: Arc<Shared>,
    /// Taken by the close.
    running: Mutex<Option<JournalThread>>,
    recovered: BTreeMap<TopicPartition, RecoveryReport>,
}

/// The thread of an open journal.
struct JournalThread {
    thread: JoinHandle<()>,
    _here: OpenHere,
}

/// A log that the host writes; dropped, the journal forgets it.
pub struct HostedLog {
    state: Arc<LogState>,
    shared: Arc<Shared>,
}

impl std::fmt::Debug for SegmentJournal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SegmentJournal").field("dir", &self.shared.dir).finish_non_exhaustive()
    }
}

impl std::fmt::Debug for HostedLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HostedLog").field("name", &self.state.name).finish_non_exhaustive()
    }
}

impl SegmentJournal {
    /// Recovers the directory if it was not closed cleanly, so that the host finds it as after a clean
    /// shutdown, and begins a journal. To be called before the host opens its logs, and before it takes its
    /// own lock: `.lock` is locked only while this runs.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process has the directory, [`Error::Config`], [`Error::NoSpace`],
    /// [`Error::Format`] for a checkpoint file that does not add up, [`Error::Io`].
    pub fn open(config: SegmentJournalConfig) -> Result<SegmentJournal> {
        if !(JOURNAL_BYTES_MIN..=64 << 30).contains(&config.journal_bytes) {
            let reason = format!("{} is not within 1 MiB to 64 GiB", config.journal_bytes);
            return Err(Error::Config { key: "journal_bytes", reason });
        }
        let here = OpenHere::begin();
        std::fs::create_dir_all(&config.dir).map_err(|e| Error::io("create", &config.dir, e))?;
        let lock = DirLock::acquire(&config.dir.join(LOCK_FILE))?;
        let disk = io::open(&config.dir, config.backend)
            .map_err(|e| Error::io("set up the backend for", &config.dir, e))?;
        let (mut core, recovered) =
            core::Core::open(&config, disk, Config::new(&config.dir).clock, Threads::Own)?;
        drop(lock);
        let shared = Arc::clone(core.shared());
        let thread = io::start_thread("loglane-hosted", move || core.run())
            .map_err(|e| Error::io("start a thread for", &config.dir, e))?;
        let running = Mutex::new(Some(JournalThread { thread, _here: here }));
        Ok(SegmentJournal { shared, running, recovered })
    }

    /// What the open found and did to each partition; empty after a clean shutdown.
    #[must_use]
    pub fn recovered(&self) -> &BTreeMap<TopicPartition, RecoveryReport> {
        &self.recovered
    }

    /// Takes a log up. Up to `end` it is on disk already: it is new and empty, or was there when the journal
    /// was opened and has not changed. `folder` is its directory's name; `token` is what
    /// [`SegmentJournal::wait`] calls it.
    ///
    /// # Errors
    /// [`Error::TopicName`] if the folder's name does not begin with that of a partition.
    pub fn log(&self, folder: &str, end: LogPlace, token: u64) -> Result<HostedLog> {
        self.shared.log(folder, end, token)
    }

    /// Waits until logs have become durable further than before and gives their tokens, each once; or until
    /// `timeout` is over, and gives none. How far says [`HostedLog::durable`]. One thread of the host is
    /// enough for all logs.
    ///
    /// # Errors
    /// The disk failed, and nothing becomes durable any more: take the directory out of use, and open it anew.
    /// [`Error::Closed`] after the close.
    pub fn wait(&self, tokens: &mut Vec<u64>, timeout: Duration) -> Result<()> {
        self.shared.wait(tokens, timeout)
    }

    /// What it has done.
    #[must_use]
    pub fn stat(&self) -> SegmentJournalStat {
        let counts = &self.shared.counts;
        let count = |n: &AtomicU64| n.load(Ordering::Relaxed);
        SegmentJournalStat {
            writes: count(&counts.writes),
            bytes: count(&counts.bytes),
            stretches: count(&counts.stretches),
            syncs: count(&counts.syncs),
            cuts: count(&counts.cuts),
        }
    }

    /// Syncs what is only in the journal and removes it. Call it when the host has closed its logs.
    ///
    /// # Errors
    /// The first failure since the open. Then the journal stays, and the next open recovers.
    pub fn close(&self) -> Result<()> {
        self.shared.check_process()?;
        self.shared.stop.store(true, Ordering::Release);
        self.shared.waker.wake();
        let running = self.running.lock().take();
        if running.is_some_and(|running| running.thread.join().is_err()) {
            tracing::error!("the thread of a segment journal panicked");
        }
        let mut news = self.shared.news();
        match news.ended.take() {
            Some(error @ Error::Closed { .. }) => {
                news.ended = Some(error);
                Ok(())
            }
            error => {
                news.ended = Some(Error::Closed { what: self.shared.dir.display().to_string() });
                error.map_or(Ok(()), Err)
            }
        }
    }
}

impl Drop for SegmentJournal {
    fn drop(&mut self) {
        if self.shared.check_process().is_err() {
            // Its thread and its files are the parent's.
            return;
        }
        if let Err(error) = self.close() {
            tracing::error!(%error, "a segment journal did not close; the next open recovers");
        }
    }
}

impl HostedLog {
    /// To be called before bytes change that the journal was told of: in a truncation, a reset or a compaction.
    /// Waits until the log is in synced segments and nothing of it in the journal, so that a power cut in the
    /// middle puts nothing old beside the new. Up to `offset` the log is going to stay, and from the call on a
    /// crash may leave it cut there, until a later append is durable. `Offset(i64::MAX)` for a compaction: all
    /// stays, and others may append meanwhile.
    ///
    /// # Errors
    /// As [`SegmentJournal::wait`].
    pub fn before_cut(&self, offset: Offset) -> Result<()> {
        self.shared.check_process()?;
        self.state.told().cutting = TruncationState::Asked(offset);
        self.shared.notify(&self.state, u64::MAX);
        let mut news = self.shared.news();
        loop {
            {
                let told = self.state.told();
                // Not only `Done`: beside a compaction an append may have come first, and then it is `No` again.
                if !matches!(told.cutting, TruncationState::Asked(_)) || told.released {
                    return Ok(());
                }
            }
            if let Some(error) = &news.ended {
                return Err(error.repeat());
            }
            news = self.shared.cut.wait(news);
        }
    }

    /// The log ends here now: to be called after each append, roll, truncation and reset, by one thread at a
    /// time. Takes a lock for moments and never waits for the disk.
    pub fn ends_at(&self, end: LogPlace) {
        let bytes = self.state.ends_at(end);
        self.shared.notify(&self.state, bytes);
    }

    /// Everything below is on disk. Goes back in a truncation, before `ends_at` returns.
    #[must_use]
    pub fn durable(&self) -> LogPlace {
        self.state.told().durable
    }

    /// Its directory has another name now.
    pub fn renamed(&self, folder: &str) {
        self.state.told().folder = folder.to_owned();
        self.shared.notify(&self.state, 0);
    }

    /// The journal forgets it, as when it is dropped: the host has deleted it, or synced all of it. Who waits in
    /// [`HostedLog::before_cut`] goes on.
    pub fn release(&self) {
        if self.shared.check_process().is_err() {
            return;
        }
        if !std::mem::replace(&mut self.state.told().released, true) {
            self.shared.notify(&self.state, 0);
            // This takes the lock, since the waiter may be between its check and its sleep.
            drop(self.shared.news());
            self.shared.cut.notify_all();
        }
    }
}

impl Drop for HostedLog {
    fn drop(&mut self) {
        self.release();
    }
}

/// What the host's threads and the journal's share.
struct Shared {
    dir: PathBuf,
    process: u32,
    next_log: AtomicUsize,
    queue: Mutex<Queue>,
    waker: Arc<Waker>,
    stop: AtomicBool,
    news: Mutex<Notifications>,
    /// Wakes a thread that waits for durable offsets. One such thread takes all notifications.
    came: Condvar,
    /// Wakes the threads that wait in [`HostedLog::before_cut`].
    cut: Condvar,
    counts: Counts,
}

/// The logs with changes that the journal's thread has not processed yet.
#[derive(Default)]
struct Queue {
    /// Logs of which something is new.
    logs: Vec<Arc<LogState>>,
    /// How much was appended to them.
    bytes: u64,
    /// What is worth a wake-up of the thread. Anything while it sleeps; less than some while a write is under
    /// way, after which it looks here; only what cannot wait while it is awake.
    worth: u64,
    /// It was woken and has not looked yet.
    woken: bool,
}

#[derive(Default)]
struct Counts {
    writes: AtomicU64,
    bytes: AtomicU64,
    stretches: AtomicU64,
    syncs: AtomicU64,
    cuts: AtomicU64,
}

#[derive(Default)]
struct Notifications {
    /// Tokens of logs that have become durable further.
    tokens: Vec<u64>,
    /// Why nothing will any more.
    ended: Option<Error>,
}

impl Shared {
    fn new(dir: PathBuf, waker: Arc<Waker>) -> Shared {
        Shared {
            dir,
            process: this_process(),
            next_log: AtomicUsize::new(0),
            queue: Mutex::default(),
            waker,
            stop: AtomicBool::new(false),
            news: Mutex::default(),
            came: Condvar::new(),
            cut: Condvar::new(),
            counts: Counts::default(),
        }
    }

    fn log(self: &Arc<Shared>, folder: &str, end: LogPlace, token: u64) -> Result<HostedLog> {
        // `<topic>-<partition>.<id>-future` while Kafka moves it to another disk.
        let plain = folder.rsplit_once('.').filter(|(_, rest)| rest.ends_with("-future"));
        let name = plain.map_or(folder, |(name, _)| name);
        let name = TopicPartition::from_dir_name(name).ok_or_else(|| Error::TopicName {
            name: folder.chars().take(300).collect(),
            reason: "is not the name of a partition's directory",
        })?;
        let told = HostReport {
            folder: folder.to_owned(),
            end,
            rolled: Vec::new(),
            cut: None,
            cutting: TruncationState::No,
            durable: end,
            queued: false,
            released: false,
        };
        let number = self.next_log.fetch_add(1, Ordering::Relaxed);
        let state = Arc::new(LogState { number, token, name, told: Mutex::new(told) });
        Ok(HostedLog { state, shared: Arc::clone(self) })
    }

    /// Something is new of a log, of which `bytes` were appended.
    fn notify(&self, state: &Arc<LogState>, bytes: u64) {
        let queued = std::mem::replace(&mut state.told().queued, true);
        let mut queue = self.queue();
        if !queued {
            queue.logs.push(Arc::clone(state));
        }
        queue.bytes = queue.bytes.saturating_add(bytes);
        if queue.bytes >= queue.worth && !std::mem::replace(&mut queue.woken, true) {
            drop(queue);
            self.waker.wake();
        }
    }

    fn take_queue(&self) -> Vec<Arc<LogState>> {
        let mut queue = self.queue();
        let logs = std::mem::take(&mut queue.logs);
        *queue = Queue { worth: u64::MAX, ..Queue::default() };
        logs
    }

    /// The journal's thread is going to sleep. False if it must not.
    fn sleeps(&self, worth: u64) -> bool {
        let mut queue = self.queue();
        queue.worth = worth;
        queue.logs.is_empty()
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }

    fn news(&self) -> MutexGuard<'_, Notifications> {
        self.news.lock()
    }

    /// An error in a fork of the process that opened the journal.
    fn check_process(&self) -> Result<()> {
        if is_this_process(self.process) { Ok(()) } else { Err(Error::Forked) }
    }

    fn wait(&self, tokens: &mut Vec<u64>, timeout: Duration) -> Result<()> {
        tokens.clear();
        self.check_process()?;
        let nothing = |news: &mut Notifications| news.tokens.is_empty() && news.ended.is_none();
        let mut news = self.came.wait_timeout_while(self.news(), timeout, nothing);
        // What became durable before the end counts.
        if news.tokens.is_empty()
            && let Some(error) = &news.ended
        {
            return Err(error.repeat());
        }
        tokens.append(&mut news.tokens);
        tokens.sort_unstable();
        tokens.dedup();
        Ok(())
    }
}

/// A log as the host has reported it.
struct LogState {
    number: usize,
    token: u64,
    name: TopicPartition,
    told: Mutex<HostReport>,
}

struct HostReport {
    folder: String,
    end: LogPlace,
    /// Ends of segments that were rolled since the journal looked, oldest first.
    rolled: Vec<LogPlace>,
    /// The log was truncated or reset since the journal looked; the lowest segment that it ended in then.
    cut: Option<Offset>,
    cutting: TruncationState,
    durable: LogPlace,
    /// It is in the queue.
    queued: bool,
    released: bool,
}

/// Whether the host waits to truncate a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum TruncationState {
    No,
    /// To this offset.
    Asked(Offset),
    /// The host may truncate now.
    Done,
}

impl LogState {
    fn told(&self) -> MutexGuard<'_, HostReport> {
        self.told.lock()
    }

    /// Gives how much was appended.
    fn ends_at(&self, end: LogPlace) -> u64 {
        let mut told = self.told();
        let before = std::mem::replace(&mut told.end, end);
        if told.cutting == TruncationState::Done {
            told.cutting = TruncationState::No;
        }
        let same_segment = end.segment_base == before.segment_base;
        let continues = match same_segment {
            true => end.offset >= before.offset && end.position >= before.position,
            // A new segment begins where the last one ended, or later if offsets are missing there; an empty
            // one that moves the end of the log is a reset.
            false => {
                end.segment_base >= before.offset
                    && end.offset >= before.offset
                    && (end.offset == before.offset || end.position > FilePosition(0))
            }
        };
        if !continues {
            told.cut = Some(told.cut.map_or(end.segment_base, |cut| cut.min(end.segment_base)));
            told.rolled.clear();
            if told.durable.offset > end.offset {
                told.durable = end;
            }
            // The host may wait to write on.
            return u64::MAX;
        }
        if !same_segment {
            told.rolled.push(before);
            return end.position.0.into();
        }
        u64::from(end.position.0 - before.position.0)
    }
}

/// True if the directory was closed cleanly, or nothing is in it.
fn is_clean(disk: &dyn Disk, dir: &std::path::Path) -> Result<bool> {
    let entries = disk.list(dir).map_err(|e| Error::io("list", dir, e))?;
    let partitions = entries.iter().filter_map(|e| folders::partition_of(disk, dir, e));
    let any =
        partitions.filter(|name| name.topic() != crate::topic::CLUSTER_METADATA_TOPIC).count();
    Ok(any == 0 || checkpoint::read_clean_shutdown(disk, dir)?.is_some())
}
