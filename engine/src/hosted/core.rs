//! The thread of a segment journal: writes new bytes to the journal or syncs their segments, then reports durable offsets.

#![forbid(unsafe_code)]

mod settle;

use super::recover::recover;
use super::{LogPlace, LogState, SegmentJournalConfig, Shared, TruncationState, is_clean};
use crate::checkpoint::{self, PartitionOffsets};
use crate::engine::Threads;
use crate::error::{Error, Result};
use crate::format::Batch;
use crate::hosts::{self, SYNCED, synced_of};
use crate::io::{Clock, Disk, FileRef, HealthProbe, OpenMode};
use crate::journal::{
    self, Availability, CATCH_UP_BYTES_MAX, Committer, EntryKind, EntryRef, FILES, FileMaker,
    JournalFiles, JournalFilesRequest, Mark, Reaped, is_journal_name, session_of,
};
use crate::offset::FilePosition;
use crate::planted::{Bug, planted};
use crate::recovery::RecoveryReport;
use crate::segment::names;
use crate::session::{self, Session};
use crate::topic::TopicPartition;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use uuid::Uuid;

/// For each frame that is under way the next one gathers this much, so that small appends share a write.
const FRAME_BYTES_WORTH: u64 = 32 << 10;
/// The disk begins on a segment when this much of it is in the journal: an open after the process died, which syncs what is
/// left, finds little.
const WRITEBACK_BYTES: u32 = 1 << 20;
/// An idle journal wakes this often, in case a wake-up was lost.
const SLEEP_MAX: Duration = Duration::from_secs(1);
/// How soon it looks again for a file whose directory is being renamed.
const RENAME_WAIT: Duration = Duration::from_millis(5);

/// The state of the journal's thread.
pub(super) struct Core {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    commit: Committer,
    shared: Arc<Shared>,
    logs: BTreeMap<usize, TrackedLog>,
    /// Logs with something that was not taken.
    waiting: BTreeSet<usize>,
    /// Bytes in the open frame.
    open_bytes: u64,
    /// A log is to be cut when no frame is under way: others wait, or it would for as long as they are busy.
    draining: bool,
    /// A file was not found, since its directory has another name.
    lost_sight: bool,
    /// What `loglane-synced` says.
    stated: PartitionOffsets,
    /// It has lines of logs that are gone.
    forgot: bool,
    marks_clean: bool,
    session: Session,
    reaped: Reaped,
    buffer: Vec<u8>,
}

/// A log, as far as the journal has followed it.
struct TrackedLog {
    state: Arc<LogState>,
    topic_id: Option<Uuid>,
    /// All below was handed to the journal or synced.
    taken: LogPlace,
    /// Ends of rolled segments past it.
    rolled: VecDeque<LogPlace>,
    /// Ends of its stretches in frames that are under way.
    in_frames: VecDeque<LogPlace>,
    /// Files with bytes that are not synced, by base offset. Held open from before the first writeback can
    /// fail, so that a failure is told to them.
    files: BTreeMap<i64, FileRef>,
    /// Files up to this base have a name on disk.
    named: i64,
    synced: LogPlace,
    /// The disk has begun on this segment up to here.
    written_back: (i64, u32),
    sync: Option<SyncInFlight>,
    /// The host waits for the cut that is under way.
    asked: bool,
    /// The file says that it is being truncated.
    says_cut: bool,
    /// Synced up to here, which the journal is to say before it counts.
    unstated: Option<LogPlace>,
}

struct SyncInFlight {
    up_to: LogPlace,
    left: usize,
}

/// How far the new bytes of a log were journalled.
#[derive(PartialEq, Eq)]
enum JournalProgress {
    All,
    /// They wait for a frame, a sync, or the host.
    Later,
}

impl Core {
    /// Recovers a directory if need be, and makes a journal in it.
    pub(super) fn open(
        config: &SegmentJournalConfig,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        threads: Threads,
    ) -> Result<(Core, BTreeMap<TopicPartition, RecoveryReport>)> {
        let dir = config.dir.clone();
        let recovered = match is_clean(disk.as_ref(), &dir)? {
            true => hosts::outlive_mark(disk.as_ref(), &dir).map(|()| BTreeMap::new())?,
            false => recover(&disk, &dir, Arc::clone(&clock), threads)?,
        };
        let entries = disk.list(&dir).map_err(|e| Error::io("list", &dir, e))?;
        let left: Vec<&str> =
            entries.iter().map(|e| &*e.name).filter(|name| is_journal_name(name)).collect();
        let before = session::read(disk.as_ref(), &dir)?.map_or(0, |session| session.number);
        let number = left.iter().filter_map(|name| session_of(name)).fold(before, u64::max) + 2;
        let paths: Vec<PathBuf> = left.iter().map(|name| dir.join(name)).collect();
        // Nothing of them is needed, and a crash must not read them.
        journal::blank(disk.as_ref(), &paths)?;
        let session =
            Session { number, mount: disk.mount_id(&dir), hosted: true, ..Session::default() };
        // After a clean shutdown recovery points are where the logs end.
        let stated =
            checkpoint::read_offsets(disk.as_ref(), &dir.join(checkpoint::RECOVERY_POINTS))?;
        checkpoint::write_offsets(disk.as_ref(), &dir.join(SYNCED), &stated)?;
        session::write(disk.as_ref(), &dir, &session)?;
        if !config.host_keeps_mark {
            checkpoint::remove_clean_shutdown(disk.as_ref(), &dir)?;
            hosts::forget_registration(disk.as_ref(), &dir)?;
        }
        let lane = disk.lane().map_err(|e| Error::io("set up a lane for", &dir, e))?;
        let waker = lane.waker();
        let maker = FileMaker {
            disk: Arc::clone(&disk),
            clock,
            dir: dir.clone(),
            session: number,
            file_bytes: config.journal_bytes / u64::from(FILES),
            beside: threads == Threads::Own,
        };
        let files = first_files(&maker, &paths)?;
        let health_probe = HealthProbe::new(disk.as_ref(), &dir, 0)
            .map_err(|e| Error::io("create a file in", &dir, e))?;
        let mut commit = Committer::new(0, lane, maker, health_probe, FRAME_BYTES_WORTH);
        commit.add_files(files);
        let core = Core {
            shared: Arc::new(Shared::new(dir.clone(), waker)),
            disk,
            dir,
            commit,
            logs: BTreeMap::new(),
            waiting: BTreeSet::new(),
            open_bytes: 0,
            draining: false,
            lost_sight: false,
            stated,
            forgot: false,
            marks_clean: !config.host_keeps_mark,
            session,
            reaped: Reaped::default(),
            buffer: Vec::new(),
        };
        Ok((core, recovered))
    }

    pub(super) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// Works until the host closes the journal, or the disk fails.
    pub(super) fn run(&mut self) {
        let ended = loop {
            match self.turn() {
                Ok(true) => {}
                Ok(false) if self.shared.stop.load(Ordering::Acquire) => break self.finish(),
                Ok(false) => {
                    // What comes while a frame is under way goes with the next one, without a wake-up for each.
                    let worth = self.commit.frame_worth().saturating_sub(self.open_bytes);
                    if !self.shared.sleeps(worth) {
                        continue;
                    }
                    let most = if self.lost_sight { RENAME_WAIT } else { SLEEP_MAX };
                    if let Err(error) = self.commit.lane.wait(Some(most)) {
                        break Err(Error::io("wait for", &self.dir, error));
                    }
                }
                Err(error) => break Err(error),
            }
        };
        self.end(ended);
    }

    /// Nothing becomes durable any more.
    pub(super) fn end(&self, ended: Result<()>) {
        let closed = || Error::Closed { what: self.dir.display().to_string() };
        let error = match ended {
            Ok(()) => closed(),
            Err(error) => {
                tracing::error!(dir = %self.dir.display(), %error, "the segment journal failed; nothing becomes durable any more");
                // The page cache may hold what the disk never will.
                if let Err(error) = session::doubt(self.disk.as_ref(), &self.dir) {
                    tracing::error!(%error, "a failed sync could not be noted for the next open");
                }
                error
            }
        };
        self.shared.news().ended = Some(error);
        self.shared.came.notify_all();
        self.shared.cut.notify_all();
    }

    /// Does what can be done now. True if there may be more at once.
    pub(super) fn turn(&mut self) -> Result<bool> {
        let mut any = self.reap()?;
        self.commit.grow();
        let told = self.shared.take_queue();
        any |= !told.is_empty();
        self.follow(told)?;
        (self.lost_sight, self.draining) = (false, false);
        let wants_cut = |number: &usize| self.logs.get(number).is_some_and(TrackedLog::wants_cut);
        let (cuts, others): (Vec<usize>, Vec<usize>) =
            std::mem::take(&mut self.waiting).into_iter().partition(wants_cut);
        for number in cuts.into_iter().chain(others) {
            if self.draining || self.take(number)? == JournalProgress::Later {
                self.waiting.insert(number);
            }
        }
        if std::mem::take(&mut self.forgot) {
            // Once for all partitions of a topic.
            self.write_stated()?;
        }
        if !self.commit.should_accumulate(self.open_bytes) {
            self.submit();
        }
        self.checkpoint()?;
        Ok(any)
    }

    /// Takes note of logs of which something is new.
    fn follow(&mut self, told: Vec<Arc<LogState>>) -> Result<()> {
        let (mut new, mut another) = (false, false);
        for state in told {
            let number = state.number;
            state.told().queued = false;
            self.waiting.insert(number);
            if self.logs.contains_key(&number) {
                continue;
            }
            // Where it was when it was taken up: durable, by the host's word.
            let start = state.told().durable;
            new = true;
            // The name of its first segment: of one that is missing there nobody knows whether it was deleted.
            let folder = self.dir.join(&state.told().folder);
            match self.disk.sync_dir(&folder) {
                Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
                    return Err(Error::io("sync", folder, e));
                }
                _ => {}
            }
            // What the file has may be of a deleted log of this name.
            let stated = self.stated.insert(state.name.clone(), start.offset.0);
            another |= stated.is_some_and(|stated| synced_of(stated) > start.offset.0);
            self.logs.insert(
                number,
                TrackedLog {
                    topic_id: None,
                    taken: start,
                    rolled: VecDeque::new(),
                    in_frames: VecDeque::new(),
                    files: BTreeMap::new(),
                    named: if start.position > FilePosition(0) { start.segment_base.0 } else { -1 },
                    synced: start,
                    written_back: (start.segment_base.0, start.position.0),
                    sync: None,
                    asked: false,
                    says_cut: false,
                    unstated: None,
                    state,
                },
            );
        }
        if new {
            // A folder without a name on disk would take what the journal has of it along.
            self.disk.sync_dir(&self.dir).map_err(|e| Error::io("sync", &self.dir, e))?;
        }
        if another { self.write_stated() } else { Ok(()) }
    }

    fn write_stated(&self) -> Result<()> {
        checkpoint::write_offsets(self.disk.as_ref(), &self.dir.join(SYNCED), &self.stated)
    }

    /// Hands what is new of a log to the journal, or has it synced.
    fn take(&mut self, number: usize) -> Result<JournalProgress> {
        let Some(log) = self.logs.get_mut(&number) else { return Ok(JournalProgress::All) };
        let (end, folder) = {
            let mut told = log.state.told();
            if told.released {
                drop(told);
                self.forget(number);
                return Ok(JournalProgress::All);
            }
            if told.cut.is_some() || matches!(told.cutting, TruncationState::Asked(_)) {
                drop(told);
                return self.cut(number);
            }
            if log.says_cut && told.cutting == TruncationState::Done {
                return Ok(JournalProgress::Later);
            }
            log.rolled.extend(told.rolled.drain(..));
            (told.end, self.dir.join(&told.folder))
        };
        if log.says_cut {
            // The host has withdrawn its truncation. Later appends must not be lost with the range that it meant to truncate.
            log.says_cut = false;
            self.stated.insert(log.state.name.clone(), log.synced.offset.0);
            checkpoint::write_offsets(self.disk.as_ref(), &self.dir.join(SYNCED), &self.stated)?;
        }
        if log.sync.is_some() {
            // A stretch behind it would count before it does.
            return Ok(JournalProgress::Later);
        }
        if let Some(place) = log.unstated {
            // Without a byte: only that the log is on disk up to there.
            let from = place.position;
            self.buffer.clear();
            match self.add_stretch(number, place, from)? {
                FrameOutcome::Yes => {}
                FrameOutcome::Later | FrameOutcome::No => return Ok(JournalProgress::Later),
            }
        }
        let Some(log) = self.logs.get_mut(&number) else { return Ok(JournalProgress::All) };
        log.unstated = None;
        if new_bytes(log, end) > CATCH_UP_BYTES_MAX.into() {
            return self.sync(number, end, &folder);
        }
        while let Some(log) = self.logs.get_mut(&number) {
            let next = log.rolled.front().copied().unwrap_or(end);
            let same = next.segment_base == log.taken.segment_base;
            let from = if same { log.taken.position } else { FilePosition(0) };
            let length = next.position.0.saturating_sub(from.0);
            if length > 0 {
                match self.journal_stretch(number, next, from, length, &folder)? {
                    FrameOutcome::Yes => {}
                    FrameOutcome::Later => return Ok(JournalProgress::Later),
                    FrameOutcome::No => return self.sync(number, end, &folder),
                }
            }
            let Some(log) = self.logs.get_mut(&number) else { break };
            log.taken = next;
            if log.rolled.pop_front().is_none() {
                break;
            }
        }
        Ok(JournalProgress::All)
    }

    /// Reads a stretch back and puts it into a frame.
    fn journal_stretch(
        &mut self,
        number: usize,
        next: LogPlace,
        from: FilePosition,
        length: u32,
        folder: &Path,
    ) -> Result<FrameOutcome> {
        let Some(log) = self.logs.get_mut(&number) else { return Ok(FrameOutcome::Later) };
        let base = next.segment_base.0;
        let file = open_segment(self.disk.as_ref(), &mut log.files, folder, base)?;
        let Some(file) = file.cloned() else {
            self.lost_sight = true;
            return Ok(FrameOutcome::Later);
        };
        self.buffer.resize(length as usize, 0);
        let read = file.read_exact_at(&mut self.buffer, from.0.into());
        if read.is_err() || !are_batches(&self.buffer) {
            if log.state.told().cut.is_some() {
                // They were cut away while they were read.
                return Ok(FrameOutcome::Later);
            }
            // A sync does not care what they are; a frame with them would end the journal for all.
            return Ok(FrameOutcome::No);
        }
        let stretched = self.add_stretch(number, next, from)?;
        if stretched == FrameOutcome::Yes {
            self.write_back(number, &file, base, from.0 + length);
        }
        Ok(stretched)
    }

    fn write_back(&mut self, number: usize, file: &FileRef, base: i64, end: u32) {
        let Some(log) = self.logs.get_mut(&number) else { return };
        let position = if log.written_back.0 == base { log.written_back.1 } else { 0 };
        // It is behind the end after a truncation.
        let length = end.checked_sub(position).unwrap_or(end);
        if length >= WRITEBACK_BYTES {
            self.commit.write_back(Arc::clone(file), (end - length).into(), length.into());
            log.written_back = (base, end);
        }
    }

    /// Puts the bytes of the buffer into a frame, as the stretch of a log that ends at `next`.
    fn add_stretch(
        &mut self,
        number: usize,
        next: LogPlace,
        from: FilePosition,
    ) -> Result<FrameOutcome> {
        let Some(log) = self.logs.get_mut(&number) else { return Ok(FrameOutcome::Later) };
        let folder = self.dir.join(&log.state.told().folder);
        if log.topic_id.is_none() {
            log.topic_id = checkpoint::read_topic_id(self.disk.as_ref(), &folder)?;
        }
        let stretch = EntryRef {
            kind: EntryKind::Append,
            partition: &log.state.name,
            topic_id: log.topic_id,
            segment_base: next.segment_base.0,
            position: from.0,
            offset: log.taken.offset.0.min(next.offset.0),
            next_offset: next.offset.0,
        };
        let frames = self.commit.journal.stats().frames;
        if self.commit.add(number, &stretch, &self.buffer) {
            let is_same = self.commit.journal.stats().frames == frames;
            self.open_bytes = if is_same { self.open_bytes } else { 0 } + self.buffer.len() as u64;
            log.in_frames.push_back(next);
            return Ok(FrameOutcome::Yes);
        }
        Ok(match self.commit.journal.availability() {
            Availability::Busy => FrameOutcome::Later,
            Availability::Ready | Availability::Off => FrameOutcome::No,
        })
    }

    /// Starts a sync of all that a log has unsynced up to `end`.
    fn sync(&mut self, number: usize, end: LogPlace, folder: &Path) -> Result<JournalProgress> {
        let Some(log) = self.logs.get_mut(&number) else { return Ok(JournalProgress::All) };
        let bases = log.rolled.iter().map(|place| place.segment_base.0);
        for base in bases.chain([log.taken.segment_base.0, end.segment_base.0]).collect::<Vec<_>>()
        {
            if base >= log.synced.segment_base.0
                && open_segment(self.disk.as_ref(), &mut log.files, folder, base)?.is_none()
                && base == end.segment_base.0
            {
                self.lost_sight = true;
                return Ok(JournalProgress::Later);
            }
        }
        if log.named < end.segment_base.0 {
            self.disk.sync_dir(folder).map_err(|e| Error::io("sync", folder, e))?;
            log.named = end.segment_base.0;
        }
        self.commit.sync_started();
        log.sync = Some(SyncInFlight { up_to: end, left: log.files.len() });
        self.shared.counts.syncs.fetch_add(log.files.len() as u64, Ordering::Relaxed);
        for file in log.files.values() {
            self.commit.sync(Arc::clone(file), number as u64);
        }
        Ok(JournalProgress::Later)
    }

    /// The host has deleted a log, or closed it.
    fn forget(&mut self, number: usize) {
        let Some(log) = self.logs.remove(&number) else { return };
        if log.sync.is_some() {
            self.commit.sync_ended();
        }
        self.commit.due().remove(&number);
        self.commit.note_progress();
        self.stated.remove(&log.state.name);
        self.forgot = true;
    }

    fn submit(&mut self) {
        self.commit.submit();
        self.open_bytes = 0;
    }

    /// Processes completed frames and syncs. Returns true if there were any.
    fn reap(&mut self) -> Result<bool> {
        let mut reaped = std::mem::take(&mut self.reaped);
        let any = self.commit.reap(&mut reaped);
        let mut tokens = Vec::new();
        for (number, mark) in reaped.marks.drain(..) {
            let Some(log) = self.logs.get_mut(&number) else { continue };
            let Some(place) = log.in_frames.pop_front() else { continue };
            tokens.extend(match mark {
                Mark::Cut(_) => log.is_cut(place, &self.shared),
                Mark::Durable(_) | Mark::State(_) => log.is_durable(place),
            });
        }
        if let Some(error) = reaped.lost.take() {
            return Err(Error::io("write the journal of", &self.dir, error));
        }
        for crate::io::Done { token, result, .. } in reaped.synced.drain(..) {
            result.map_err(|e| Error::io("sync a segment in", &self.dir, e))?;
            let number = usize::try_from(token).unwrap_or(usize::MAX);
            let Some(log) = self.logs.get_mut(&number) else { continue };
            let Some(running) = &mut log.sync else { continue };
            running.left -= 1;
            if running.left == 0 {
                let up_to = running.up_to;
                self.commit.sync_ended();
                log.on_synced(up_to);
                self.waiting.insert(number);
            }
        }
        self.reaped = reaped;
        let stats = self.commit.journal.stats();
        let counts = &self.shared.counts;
        counts.writes.store(stats.frames, Ordering::Relaxed);
        counts.bytes.store(stats.bytes, Ordering::Relaxed);
        counts.stretches.store(stats.entries, Ordering::Relaxed);
        self.tell(tokens);
        Ok(any)
    }

    fn tell(&self, mut tokens: Vec<u64>) {
        if !tokens.is_empty() {
            self.shared.news().tokens.append(&mut tokens);
            self.shared.came.notify_one();
        }
    }

    /// Sees to it that journal files can be used again.
    fn checkpoint(&mut self) -> Result<()> {
        let logs = &self.logs;
        let synced = |number| logs.get(&number).map(|log: &TrackedLog| log.synced.offset.0);
        self.commit.free_files(synced, || {
            if planted(Bug::HostedUnstated) {
                return Ok(());
            }
            // Of a log that is being truncated the file says so until that is done.
            let settled = |log: &&TrackedLog| {
                let told = log.state.told();
                told.cut.is_none() && told.cutting == TruncationState::No
            };
            let stated = logs.values().filter(settled);
            self.stated.extend(stated.map(|log| (log.state.name.clone(), log.synced.offset.0)));
            checkpoint::write_offsets(self.disk.as_ref(), &self.dir.join(SYNCED), &self.stated)
        })?;
        while let Some(number) = self.commit.next_due() {
            let Some(log) = self.logs.get(&number).filter(|log| log.sync.is_none()) else {
                continue;
            };
            let (end, folder) = {
                let told = log.state.told();
                if told.cut.is_some()
                    || told.released
                    || matches!(told.cutting, TruncationState::Asked(_))
                {
                    continue;
                }
                (log.taken, self.dir.join(&told.folder))
            };
            self.sync(number, end, &folder)?;
        }
        Ok(())
    }
}

/// The journal's first files: those that the journal before it left, if they will do.
fn first_files(maker: &FileMaker, left: &[PathBuf]) -> Result<JournalFiles> {
    let (disk, dir) = (maker.disk.as_ref(), &maker.dir);
    if let Some(files) = journal::take_files(disk, dir, maker.session, left, maker.file_bytes)? {
        return Ok(files);
    }
    let order = JournalFilesRequest { have: 0, file_bytes: None };
    journal::create_files(disk, (dir, maker.session, 0), order, maker.file_bytes, &|| true)
}

/// Whether a stretch went into a frame.
#[derive(PartialEq, Eq)]
enum FrameOutcome {
    Yes,
    Later,
    /// Only a sync can make it durable.
    No,
}

impl TrackedLog {
    fn wants_cut(&self) -> bool {
        let told = self.state.told();
        !told.released && (told.cut.is_some() || matches!(told.cutting, TruncationState::Asked(_)))
    }

    /// Gives the token of the log if it has become durable further.
    fn is_durable(&self, place: LogPlace) -> Option<u64> {
        let mut told = self.state.told();
        // Marks from before a truncation are of other records.
        if told.cut.is_some() || place.offset <= told.durable.offset {
            return None;
        }
        told.durable = place;
        Some(self.state.token)
    }

    /// The log is on disk as the host has it, and the journal has nothing of it. Who waits for that goes on.
    fn is_cut(&mut self, place: LogPlace, shared: &Shared) -> Option<u64> {
        let mut told = self.state.told();
        if std::mem::take(&mut self.asked) && matches!(told.cutting, TruncationState::Asked(_)) {
            told.cutting = TruncationState::Done;
            drop(told);
            // This takes the lock, since the waiter may be between its check and its sleep.
            drop(shared.news());
            shared.cut.notify_all();
        } else {
            drop(told);
        }
        self.is_durable(place)
    }

    fn on_synced(&mut self, up_to: LogPlace) {
        self.sync = None;
        self.synced = up_to;
        self.files.retain(|base, _| *base >= up_to.segment_base.0);
        if up_to.offset >= self.taken.offset {
            self.taken = up_to;
            self.rolled.retain(|place| place.offset > up_to.offset);
        }
        if self.state.told().end == up_to {
            self.files.clear();
        }
        if up_to.offset > self.state.told().durable.offset {
            self.unstated = Some(up_to);
        }
    }
}

/// Bytes of a log past what was taken.
fn new_bytes(log: &TrackedLog, end: LogPlace) -> u64 {
    let mut from = log.taken;
    let mut bytes = 0;
    for place in log.rolled.iter().copied().chain([end]) {
        let before = if place.segment_base == from.segment_base { from.position.0 } else { 0 };
        bytes += u64::from(place.position.0.saturating_sub(before));
        from = place;
    }
    bytes
}

/// The file of a segment; `None` if there is none of that name, since its directory has another, or it is
/// deleted.
fn open_segment<'a>(
    disk: &dyn Disk,
    files: &'a mut BTreeMap<i64, FileRef>,
    folder: &Path,
    base: i64,
) -> Result<Option<&'a FileRef>> {
    if let std::collections::btree_map::Entry::Vacant(place) = files.entry(base) {
        let path = names::path(folder, base, names::LOG);
        match disk.open(&path, OpenMode::Read) {
            Ok(file) => drop(place.insert(file)),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(Error::io("open", &path, e)),
        }
    }
    Ok(files.get(&base))
}

fn segments_of(disk: &dyn Disk, folder: &Path) -> Result<Vec<i64>> {
    match disk.list(folder) {
        Ok(entries) => {
            Ok(entries.iter().filter_map(|e| names::base_offset(&e.name, names::LOG)).collect())
        }
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(e) => Err(Error::io("list", folder, e)),
    }
}

/// True if these bytes are whole batches from end to end.
fn are_batches(mut bytes: &[u8]) -> bool {
    while !bytes.is_empty() {
        let Ok(batch) = Batch::check(bytes) else { return false };
        bytes = bytes.get(batch.bytes().len()..).unwrap_or_default();
    }
    true
}
