//! Copies a directory, round after round, until the copy is that of one snapshot.
//!
//! A directory without a writer gives no snapshot and needs none: its files are one instant, unless somebody opens it meanwhile.
//! The same holds beside a writer that does not answer, if a second look finds that nothing has changed.

#![forbid(unsafe_code)]

use super::log::{self, LogCopy};
use super::target::Target;
use crate::config::PartitionSettings;
use crate::error::{Error, Result};
use crate::kv::image;
use crate::planted::{Bug, planted};
use crate::retention::open_retention_context;
use crate::snapshot::DirSnapshot;
use crate::topic::TopicPartition;
use crate::view::{DirState, Source};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

/// After so many rounds the directory counts as too busy.
const ROUNDS: u32 = 24;
/// The same for rounds after which the next one has to copy everything again.
const FULL_ROUNDS: u32 = 4;
/// How long the first answer is waited for. Each round without an answer doubles the time, so all of them take two minutes.
const FIRST_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a writer is waited for that has answered before. Without its answer the round is lost.
const LONG_TIMEOUT: Duration = Duration::from_secs(60);

/// What came of a request for a snapshot.
pub(crate) enum SnapshotResponse {
    Snapshot(DirSnapshot),
    /// No process has the directory open that answers such requests.
    NoResponder,
    TimedOut,
}

/// Asks for a snapshot, and waits so long for it.
pub(crate) type Snapshots<'a> = &'a dyn Fn(Duration) -> Result<SnapshotResponse>;

/// Gives the snapshot that the target is a copy of.
pub(super) fn run(
    source: &Source,
    snapshots: Snapshots<'_>,
    target: &mut Target<'_>,
    progress: &mut dyn FnMut(u64),
) -> Result<DirSnapshot> {
    let (mut timeout, mut full_rounds, mut conflict) = (FIRST_TIMEOUT, 0, None);
    // The session whose writer has changed the directory in the last round, and had no responder before and after.
    let mut silent: Option<Files> = None;
    let mut answer = snapshots(timeout)?;
    for _ in 0..ROUNDS {
        source.renew()?;
        let has_timed_out = matches!(answer, SnapshotResponse::TimedOut);
        if let SnapshotResponse::Snapshot(snapshot) = answer {
            target.copy_round(&snapshot, progress)?;
            answer = snapshots(LONG_TIMEOUT)?;
            if let SnapshotResponse::Snapshot(next) = &answer
                && next.history.continues(&snapshot.history)
            {
                conflict = compare(target, &snapshot, next)?;
                match conflict {
                    None => return Ok(snapshot),
                    Some(_) => continue,
                }
            }
        } else {
            let files = Files::read(source)?;
            target.copy_round(&files.snapshot, progress)?;
            if !has_timed_out {
                answer = snapshots(timeout)?;
            }
            // A writer that was just opening the directory answers by now, and knows log starts that no file has yet.
            if !matches!(answer, SnapshotResponse::Snapshot(_))
                && files.are_unchanged(source, target)?
            {
                return Ok(files.snapshot);
            }
            if has_timed_out {
                timeout *= 2;
                answer = snapshots(timeout)?;
            }
            let is_silent = !has_timed_out && matches!(answer, SnapshotResponse::NoResponder);
            // One round proves nothing: a writer of this version has no responder while it opens and closes the directory.
            if let Some(before) = silent.take().filter(|_| is_silent)
                && before.is_same_session(source)?
                && files.is_copied(source, target)
            {
                tracing::warn!(
                    dir = %source.dir.display(),
                    "the program that writes to the directory gives no snapshots, so the partitions of the backup end at \
                     different times; for a backup of one instant, stop its appends or upgrade it"
                );
                return Ok(files.snapshot);
            }
            silent = is_silent.then_some(files);
        }
        // Nothing says which logs were truncated since.
        target.discard_all()?;
        full_rounds += 1;
        if full_rounds == FULL_ROUNDS {
            break;
        }
    }
    Err(match answer {
        SnapshotResponse::TimedOut => {
            Error::Timeout { what: "the snapshot of the process that writes" }
        }
        _ => {
            let what = conflict.map_or_else(|| source.dir.display().to_string(), |n| n.to_string());
            Error::Busy { partition: what, queued: 0 }
        }
    })
}

/// Finds a partition whose copy is not that of `snapshot`. Copies that the next round cannot build on are discarded.
fn compare(
    target: &mut Target<'_>,
    snapshot: &DirSnapshot,
    next: &DirSnapshot,
) -> Result<Option<TopicPartition>> {
    let mut conflict = None;
    for name in snapshot.logs.keys() {
        let verdict =
            target.log(name).map_or(CopyStatus::Unusable, |c| judge(c, name, snapshot, next));
        if verdict == CopyStatus::Unusable {
            target.discard(name)?;
        }
        if verdict != CopyStatus::Right {
            conflict.get_or_insert_with(|| name.clone());
        }
    }
    Ok(conflict)
}

/// What the copy of a log is worth.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum CopyStatus {
    /// It is the log of the snapshot.
    Right,
    /// It lacks records that retention or compaction has removed since. It is a beginning of the log of the next snapshot.
    Superseded,
    /// It may have records that the log does not have any more.
    Unusable,
}

fn judge(
    copy: &LogCopy,
    name: &TopicPartition,
    snapshot: &DirSnapshot,
    next: &DirSnapshot,
) -> CopyStatus {
    let (earlier, history) = (&snapshot.history, &next.history);
    if history.was_truncated(name, earlier) && !planted(Bug::BackupMissesTruncation) {
        return CopyStatus::Unusable;
    }
    let later = next.logs.get(name);
    let Some(bounds) = snapshot.logs.get(name).copied().flatten() else {
        // Its files were copied as they were. That is right if the engine has not changed them.
        let is_unchanged = match later {
            Some(None) => true,
            Some(Some(now)) => {
                [now.end_at_open, now.log_end] == [copy.log_end; 2]
                    && !history.has_deletion(earlier)
            }
            None => false,
        };
        return if is_unchanged { CopyStatus::Right } else { CopyStatus::Unusable };
    };
    let now = later.copied().flatten().filter(|now| now.topic_id == bounds.topic_id);
    let has_failed = matches!(later, Some(None));
    let is_in_doubt = now.is_none() && (has_failed || history.has_forgotten(earlier));
    if copy.topic_id != bounds.topic_id || copy.is_being_truncated || is_in_doubt {
        return CopyStatus::Unusable;
    }
    if copy.log_end < bounds.log_end && now.is_none_or(|now| now.log_end < bounds.log_end) {
        // It was deleted, and perhaps made again. Otherwise the files are damaged, and the copy has what they have.
        return CopyStatus::Unusable;
    }
    // A record may have gone in favour of one that is not in the snapshot, or whose transaction is still open there.
    let compacted_to = history.compacted_to(name, earlier);
    let is_compacted = compacted_to.is_some_and(|end| end > bounds.last_stable)
        && !planted(Bug::BackupMissesCompaction);
    // The file of leader epochs may follow a new log start sooner than the checkpoint does.
    let has_lost_epochs = copy.lacks_epoch_of(bounds.log_start)
        && now.is_none_or(|now| now.log_start > bounds.log_start);
    if is_compacted || has_lost_epochs || copy.log_start > bounds.log_start {
        return CopyStatus::Superseded;
    }
    CopyStatus::Right
}

/// A directory as its files say.
struct Files {
    snapshot: DirSnapshot,
    dir_state: Arc<DirState>,
    has_writer: bool,
}

impl Files {
    fn read(source: &Source) -> Result<Files> {
        let dir_state = source.dir_state()?;
        // After the session was read: a writer that comes later begins another one.
        let has_writer = (source.is_live)();
        // Before the records are copied, so that no group is ahead of them.
        let state = image::of_files(source.disk.as_ref(), &source.dir, &dir_state.replay.states)?;
        // Not those of the view, which stay as they were while their file cannot be read.
        let retention_context = open_retention_context(
            &source.dir,
            &PartitionSettings::default(),
            &source.clock,
            &source.disk,
        )?;
        let (settings, ()) = retention_context.settings.snapshot_with(|| ());
        let names = dir_state.partitions.iter().filter(|(name, _)| !name.is_cluster_metadata());
        let logs = names.map(|(name, _)| (name.clone(), None)).collect();
        let snapshot = DirSnapshot { logs, settings, state, ..DirSnapshot::default() };
        Ok(Files { snapshot, dir_state, has_writer })
    }

    fn is_same_session(&self, source: &Source) -> Result<bool> {
        self.dir_state.is_same_session(source.disk.as_ref(), &source.dir)
    }

    /// True if the target has every partition that still exists.
    fn is_copied(&self, source: &Source, target: &Target<'_>) -> bool {
        let is_gone = |name: &TopicPartition| {
            source
                .disk
                .stat(&log::folder(source, name))
                .is_err_and(|e| e.kind() == ErrorKind::NotFound)
        };
        self.snapshot.logs.keys().all(|name| target.log(name).is_some() || is_gone(name))
    }

    /// True if all that was copied is still so. Then it was so at one instant, between the copy and this look.
    fn are_unchanged(&self, source: &Source, target: &Target<'_>) -> Result<bool> {
        for name in self.snapshot.logs.keys() {
            match target.log(name) {
                Some(copy) if !self.has_writer || copy.is_current(source, name)? => {}
                _ => return Ok(false),
            }
        }
        if self.has_writer {
            source.renew()?;
            if Files::read(source)?.snapshot != self.snapshot {
                return Ok(false);
            }
        }
        self.is_same_session(source)
    }
}
