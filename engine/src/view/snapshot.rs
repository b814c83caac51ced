//! A snapshot of a partition: its log as recovery would find it if the writer stopped now.
//!
//! Taking a snapshot takes time, and the writer does not wait for it. So all that a snapshot depends on is read before and after it, and if
//! it differs the snapshot is taken again:
//!
//! | what a writer does | how a look finds out |
//! |---|---|
//! | appends, rolls | it need not: the log it has seen is a beginning of the log |
//! | deletes old segments | those that were seen are the newest, or a file is missing |
//! | compacts | a log has another file, or segments are missing between others |
//! | truncates, resets | the file of its intents has changed ([`CutMark`]) |
//! | deletes the topic and makes it anew | the directory is another one |
//! | closes, dies, is followed by another | the files of a session have changed ([`DirState::holds`]) |

#![forbid(unsafe_code)]

use super::OPEN_FILES;
use super::dir_state::{CutMark, DirState};
use super::follow::Follow;
use super::overlay::{Overlay, is_passing};
use crate::checkpoint;
use crate::config::{HighWatermark, PartitionConfig, PartitionSettings};
use crate::engine::{LOCK_FILE, as_hosted};
use crate::error::{Error, Result};
use crate::hosts;
use crate::io::{self, BackendChoice, Clock, DirLock, Disk, SystemClock};
use crate::log::{LogShared, Offsets};
use crate::planted::{Bug, planted};
use crate::presence::{Present, present};
use crate::recovery::{Opened, Opening, RecoveryReport, open_partition};
use crate::retention::{self, RetentionContext, open_retention_context};
use crate::segment::{DamagedRange, OpenFiles};
use crate::space::Space;
use crate::sync::{Mutex, MutexGuard};
use crate::topic::TopicPartition;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The most attempts at a partition that changes all the time. Later ones back off longer.
const ATTEMPTS_MAX: u32 = 400;
/// So many attempts come without a backoff.
const ATTEMPTS_WITHOUT_BACKOFF: u32 = 8;
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Where a view reads.
pub(crate) struct Source {
    pub(crate) dir: PathBuf,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(super) open_files: OpenFiles,
    /// Whether somebody has the directory open for writing.
    pub(crate) is_live: Box<dyn Fn() -> bool + Send + Sync>,
    retention_context: Mutex<RetentionCache>,
    dir_state: Mutex<Arc<DirState>>,
}

/// Settings and pins, and the files that they were read from.
struct RetentionCache {
    files: ContextFiles,
    retention_context: Arc<RetentionContext>,
}

/// Each is replaced by a new file when it changes. That of settings may grow as well, so its length tells too.
type ContextFiles = ([Present; 3], Option<u64>);

impl RetentionCache {
    fn read(disk: &Arc<dyn Disk>, dir: &Path, clock: &Arc<dyn Clock>) -> Result<RetentionCache> {
        let files = RetentionCache::files(disk.as_ref(), dir)?;
        let retention_context =
            Arc::new(open_retention_context(dir, &PartitionSettings::default(), clock, disk)?);
        Ok(RetentionCache { files, retention_context })
    }

    fn files(disk: &dyn Disk, dir: &Path) -> Result<ContextFiles> {
        let [settings, pins, cleaned] = retention::CONTEXT_FILES;
        let settings_bytes = disk.stat(&dir.join(settings)).ok().map(|stat| stat.len);
        let present = |name| present(disk, &dir.join(name));
        Ok(([present(settings)?, present(pins)?, present(cleaned)?], settings_bytes))
    }
}

/// A corrupt file, and what is wrong with it.
type Fault = (PathBuf, String);

/// The log of a partition as a view sees it.
pub(crate) struct LogSnapshot {
    pub(crate) shared: Arc<LogShared>,
    pub(super) report: RecoveryReport,
    pub(super) follow: Mutex<Follow>,
    pub(crate) overlay: Arc<Overlay>,
    /// Compaction may have taken records out of it.
    pub(super) is_compacted: bool,
    pub(crate) dir_state: Arc<DirState>,
    pub(crate) cut: CutMark,
}

impl Source {
    /// A data directory of the operating system.
    pub(super) fn on_disk(dir: PathBuf) -> Result<Source> {
        if !dir.is_dir() {
            return Err(Error::NotFound { what: format!("data directory {}", dir.display()) });
        }
        let disk = io::open(&dir, BackendChoice::Plain).map_err(|e| Error::io("open", &dir, e))?;
        let lock = dir.join(LOCK_FILE);
        let is_live = Box::new(move || DirLock::is_held(&lock).unwrap_or(false));
        // The rest is for the host.
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
        let open_files = OPEN_FILES.min(limit.current.unwrap_or(u64::MAX) / 4);
        let open_files = usize::try_from(open_files).unwrap_or(1);
        Source::new(dir, disk, Arc::new(SystemClock::default()), open_files, is_live)
    }

    pub(crate) fn new(
        dir: PathBuf,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        open_files: usize,
        is_live: Box<dyn Fn() -> bool + Send + Sync>,
    ) -> Result<Source> {
        let dir_state = Mutex::new(Arc::new(DirState::read(disk.as_ref(), &dir, is_live())?));
        let retention_context = Mutex::new(RetentionCache::read(&disk, &dir, &clock)?);
        let open_files = OpenFiles::new(Arc::clone(&disk), open_files);
        Ok(Source { dir, disk, clock, open_files, is_live, retention_context, dir_state })
    }

    /// Settings and pins as they are now. While they cannot be read, those that were read last hold.
    pub(super) fn retention_context(&self) -> Arc<RetentionContext> {
        let mut known = self.retention_context.lock();
        let is_same = |files| files == known.files;
        if !RetentionCache::files(self.disk.as_ref(), &self.dir).is_ok_and(is_same)
            && let Ok(read) = RetentionCache::read(&self.disk, &self.dir, &self.clock)
        {
            *known = read;
        }
        Arc::clone(&known.retention_context)
    }

    /// The settings that hold for a partition.
    pub(super) fn settings_of(&self, name: &TopicPartition, id: Option<Uuid>) -> PartitionSettings {
        self.retention_context().settings.effective(name, id)
    }

    /// What the directory says beside its partitions, read again if it has changed.
    pub(crate) fn dir_state(&self) -> Result<Arc<DirState>> {
        let mut dir_state = self.lock();
        while !dir_state.holds(self.disk.as_ref(), &self.dir)? {
            *dir_state = Arc::new(DirState::read(self.disk.as_ref(), &self.dir, (self.is_live)())?);
        }
        Ok(Arc::clone(&dir_state))
    }

    /// Has all of it read again.
    pub(crate) fn renew(&self) -> Result<()> {
        let dir_state = DirState::read(self.disk.as_ref(), &self.dir, (self.is_live)())?;
        *self.lock() = Arc::new(dir_state);
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Arc<DirState>> {
        self.dir_state.lock()
    }

    /// Takes a snapshot of a partition, and retries until no change has interfered. It shows nothing past `end_max`.
    ///
    /// # Errors
    /// [`Error::NotFound`] if it is gone; [`Error::Timeout`] if it never holds still; [`Error::Format`],
    /// [`Error::Io`].
    pub(crate) fn snapshot(
        &self,
        name: &TopicPartition,
        dir: &Path,
        end_max: Option<i64>,
    ) -> Result<Arc<LogSnapshot>> {
        let mut damaged: Option<Vec<DamagedRange>> = None;
        for number in 0..ATTEMPTS_MAX {
            if let Some(number) = number.checked_sub(ATTEMPTS_WITHOUT_BACKOFF) {
                std::thread::sleep(Duration::from_millis(number.into()).min(PAUSE_MAX));
            }
            let dir_state = self.dir_state()?;
            let cut = CutMark::read(self.disk.as_ref(), dir)?;
            if !dir_state.agrees_with(name, &cut) {
                self.renew()?;
                continue;
            }
            let found = self.try_snapshot(&dir_state, name, dir, end_max);
            let holds = planted(Bug::SwapPassedOver)
                || dir_state.holds(self.disk.as_ref(), &self.dir)?
                    && CutMark::read(self.disk.as_ref(), dir)? == cut;
            let (shared, report, follow, overlay) = match found {
                _ if !holds => continue,
                // A file went or came while it was looked for.
                Err(error) if is_passing(&error) && number + 1 < ATTEMPTS_MAX => continue,
                found => found?,
            };
            match overlay.is_current() {
                _ if planted(Bug::SwapPassedOver) => {}
                Ok(true) => {}
                Err(error) if !is_passing(&error) => return Err(error),
                _ => continue,
            }
            if !report.damaged.is_empty()
                && (self.is_live)()
                && damaged.as_ref() != Some(&report.damaged)
            {
                // A write under way looks like damage for a moment; damage looks the same twice.
                damaged = Some(report.damaged);
                continue;
            }
            let policy = self.settings_of(name, shared.topic_id).cleanup_policy;
            let is_compacted = policy.compacts() || shared.cleaned.offset().is_some();
            let follow = Mutex::new(follow);
            return Ok(Arc::new(LogSnapshot {
                shared,
                report,
                follow,
                overlay,
                is_compacted,
                dir_state,
                cut,
            }));
        }
        Err(Error::Timeout {
            what: "a snapshot of a partition that another process changes all the time",
        })
    }

    fn try_snapshot(
        &self,
        dir_state: &DirState,
        name: &TopicPartition,
        dir: &Path,
        end_max: Option<i64>,
    ) -> Result<(Arc<LogShared>, RecoveryReport, Follow, Arc<Overlay>)> {
        let overlay = Arc::new(Overlay::new(&self.disk, dir)?);
        let disk = Arc::clone(&overlay) as Arc<dyn Disk>;
        let (id, lost_id) = self.topic_id(dir_state, name, disk.as_ref(), dir)?;
        let (mode, checkpoints, hosted) =
            as_hosted(dir_state.hosted.as_ref(), name, dir_state.mode, dir_state.checkpoints(name));
        let settings = self.settings_of(name, id);
        let config =
            PartitionConfig { high_watermark: HighWatermark::FollowsLogEnd, ..settings.config };
        let opening = Opening {
            name: name.clone(),
            dir: dir.to_owned(),
            mode,
            config: PartitionSettings { config, ..settings },
            checkpoints,
            replayed: dir_state.replay.logs.get(&(name.clone(), id)),
            hosted,
            ours: dir_state.ours,
            is_replica: false,
            is_copied: dir_state.is_copied,
            // What the page cache holds is read, not kept.
            doubt: false,
            damaged_to: 0.into(),
            open_files: Arc::new(self.open_files.on(Arc::clone(&disk))),
            space: Arc::new(Space::unwatched(disk, Arc::clone(&self.clock), dir)),
            clock: &self.clock,
        };
        // What recovery logs it has not done: the report says what there is to know.
        let silent = tracing::subscriber::NoSubscriber::new();
        let opened = tracing::subscriber::with_default(silent, || open_partition(opening))?;
        let Opened { mut shared, log, mut report, .. } = opened;
        report.indexes_rebuilt.extend(lost_id);
        let follow = Follow::new(log.into_active(), &overlay)?;
        let stated = dir_state.hosted.as_ref().and_then(|synced| synced.get(name)).copied();
        let host_cuts_to = stated.filter(|at| hosts::is_being_cut(*at)).map(hosts::synced_of);
        let ends: Vec<i64> = host_cuts_to.into_iter().chain(end_max).collect();
        if let (Some(end), Some(shared)) = (ends.into_iter().min(), Arc::get_mut(&mut shared)) {
            let offsets = shared.offsets.snapshot();
            let end = end.min(offsets.log_end);
            let start = offsets.log_start.min(end);
            shared.offsets =
                Offsets::new(start, end, end, offsets.durable, shared.offsets.synced());
        }
        Ok((shared, report, follow, overlay))
    }

    /// The id of a partition's topic. If the file that has it is corrupt, the id is found again in the stored settings or the journals, and
    /// the overlay gets a sound file; the second value then says what was wrong.
    fn topic_id(
        &self,
        dir_state: &DirState,
        name: &TopicPartition,
        overlay: &dyn Disk,
        dir: &Path,
    ) -> Result<(Option<Uuid>, Option<Fault>)> {
        let (path, reason) = match checkpoint::read_topic_id(overlay, dir) {
            Err(Error::Format { path, reason }) => (path, reason),
            read => return Ok((read?, None)),
        };
        let journalled = || dir_state.replay.logs.keys().find(|(logged, _)| logged == name)?.1;
        let found = self.retention_context().settings.topic_id(name.topic()).or_else(journalled);
        match found {
            Some(id) => checkpoint::write_topic_id(overlay, dir, id)?,
            None => overlay.remove_file(&path).map_err(|e| Error::io("leave out", &path, e))?,
        }
        Ok((found, Some((path, reason))))
    }
}

impl LogSnapshot {
    /// True if what was seen is still a beginning of the log, apart from what retention and compaction take.
    pub(crate) fn holds(&self, source: &Source) -> Result<bool> {
        let disk = source.disk.as_ref();
        Ok(self.dir_state.is_same_session(disk, &source.dir)?
            && CutMark::read(disk, &self.shared.dir)? == self.cut)
    }

    /// True if the log was being truncated: it has been seen cut, and gets no more until that is done.
    pub(super) fn is_being_cut(&self) -> bool {
        self.cut.is_under_way()
    }

    /// True if the checkpoint files say what they said.
    pub(super) fn is_up_to_date(&self, source: &Source) -> Result<bool> {
        self.dir_state.holds(source.disk.as_ref(), &source.dir)
    }
}
