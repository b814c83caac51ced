//! The state of a data directory beside its partitions: its last writer, its checkpoint files, and the journal entries that segments may
//! lack.
//!
//! ```text
//! closed cleanly                       the segments have everything
//! a live writer, or one that died      the page cache has everything; a frame may be ahead of its segment
//! the machine died                     what is durable may be in journals only, until a writer has recovered it
//! ```
//!
//! All of it is read before the partitions are, and must still hold when they were ([`DirState::holds`]):
//! a writer that came meanwhile may have moved what journals and checkpoints tell of.

#![forbid(unsafe_code)]

use crate::checkpoint::{self, PartitionOffsets};
use crate::engine::StoredOffsets;
use crate::error::{Error, Result};
use crate::folders;
use crate::hosts;
use crate::io::{Disk, EntryKind, FileId};
use crate::journal::{self, Replay};
use crate::log::intent;
use crate::planted::{Bug, planted};
use crate::presence::{Present, present};
use crate::recovery::{Checkpoints, Mode};
use crate::session::{self, SessionFiles};
use crate::topic::TopicPartition;
use crate::topic_changes::passing;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// What a directory says beside its partitions.
pub(crate) struct DirState {
    pub(super) is_clean: bool,
    pub(crate) mode: Mode,
    /// It is a copy that was made while another directory was in use.
    pub(super) is_copied: bool,
    /// This engine wrote last.
    pub(super) ours: bool,
    /// The segments are a host's: how far they were synced.
    pub(super) hosted: Option<PartitionOffsets>,
    pub(crate) partitions: Partitions,
    pub(crate) replay: Replay,
    offsets: StoredOffsets,
    session: SessionFiles,
    /// Log starts say what was deleted, also of topics that were deleted and made anew. After a crash the
    /// recovery points say which part of the journals counts: compaction may have moved what is below.
    checkpoint_files: [Present; 2],
    /// Truncations, as they stood before the journals were read.
    cuts: BTreeMap<TopicPartition, CutMark>,
}

impl DirState {
    /// Reads it all. `is_live` tells whether somebody has the directory open for writing.
    pub(super) fn read(disk: &dyn Disk, dir: &Path, is_live: bool) -> Result<DirState> {
        folders::check_is_complete(disk, dir)?;
        let session = SessionFiles::read(disk, dir)?;
        let checkpoint_files = checkpoint_files(disk, dir)?;
        let is_clean = checkpoint::read_clean_shutdown(disk, dir)?.is_some();
        let before = session::read(disk, dir)?;
        let mount = disk.mount_id(dir);
        let mode = match &before {
            _ if is_clean => Mode::Clean,
            Some(before) if before.is_of(mount.as_ref()) => Mode::Killed,
            _ => Mode::Crashed,
        };
        let ((listed, journals), passing) = passing(disk, dir, || list(disk, dir))?;
        // After a clean close the next open takes the topics as they are.
        let mut partitions = Vec::new();
        for (name, path) in listed {
            if is_clean || !passing.try_has(disk, &path, &name)? {
                partitions.push((name, path));
            }
        }
        let is_hosted = before.as_ref().is_some_and(|before| before.hosted);
        let hosted = match is_hosted {
            true => {
                let synced = checkpoint::read_numbers(disk, &dir.join(hosts::SYNCED), i64::MIN);
                Some(checkpoint::sound(synced)?.0)
            }
            false => None,
        };
        // What a live writer has published is in the page cache.
        let has_all =
            mode == Mode::Killed && (is_live || is_hosted) || planted(Bug::JournalsOverlooked);
        let (mut cuts, mut replay) = (BTreeMap::new(), Replay::default());
        if !has_all && mode != Mode::Clean && !journals.is_empty() {
            for (name, path) in &partitions {
                match CutMark::read(disk, path) {
                    Err(Error::NotFound { .. }) => continue,
                    cut => cuts.insert(name.clone(), cut?),
                };
            }
            replay = journal::scan(disk, dir, &journals, mode == Mode::Crashed)?;
        }
        Ok(DirState {
            is_clean,
            mode,
            is_copied: mode == Mode::Crashed && before.as_ref().is_some_and(|before| before.copied),
            ours: before.is_some(),
            hosted,
            partitions,
            replay,
            // A corrupt one is reported by `inspect::verify_text_file`; records do not depend on it.
            offsets: StoredOffsets::read(disk, dir)?,
            session,
            checkpoint_files,
            cuts,
        })
    }

    /// True if nobody has opened or closed the directory since, and no journal or checkpoint that counts
    /// has changed.
    pub(super) fn holds(&self, disk: &dyn Disk, dir: &Path) -> Result<bool> {
        if !self.is_same_session(disk, dir)? {
            return Ok(false);
        }
        let [starts, points] = checkpoint_files(disk, dir)?;
        let [starts_then, points_then] = self.checkpoint_files;
        Ok(starts == starts_then && (self.mode != Mode::Crashed || points == points_then))
    }

    /// True if nobody has opened or closed the directory since.
    pub(crate) fn is_same_session(&self, disk: &dyn Disk, dir: &Path) -> Result<bool> {
        Ok(SessionFiles::read(disk, dir)? == self.session)
    }

    /// True if no truncation of a partition came between the journals and this snapshot of it.
    pub(super) fn agrees_with(&self, name: &TopicPartition, cut: &CutMark) -> bool {
        self.cuts.get(name).is_none_or(|before| before == cut)
    }

    /// What the checkpoint files say of a partition, as the next open takes it.
    pub(crate) fn checkpoints(&self, name: &TopicPartition) -> Checkpoints {
        self.offsets.of(name, self.ours)
    }
}

/// Which truncation of a partition was the last: its intent, and the file that it is in.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct CutMark {
    /// The directory itself: a topic may be deleted and made anew under its name.
    dir: Option<FileId>,
    file: Present,
    content: Vec<u8>,
}

impl CutMark {
    /// Reads it from a partition's directory.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such directory any more; [`Error::Io`].
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Result<CutMark> {
        let id = disk.file_id(dir).map_err(|e| match e.kind() {
            ErrorKind::NotFound => {
                Error::NotFound { what: format!("partition directory {}", dir.display()) }
            }
            _ => Error::io("stat", dir, e),
        })?;
        let (file, content) = intent::read_bytes(disk, dir)?.unzip();
        Ok(CutMark { dir: id, file, content: content.unwrap_or_default() })
    }

    /// True if that truncation is still under way: what the log has past it is going to be cut off.
    pub(crate) fn is_under_way(&self) -> bool {
        intent::is_standing(&self.content)
    }
}

fn checkpoint_files(disk: &dyn Disk, dir: &Path) -> Result<[Present; 2]> {
    let log_starts = present(disk, &dir.join(checkpoint::LOG_STARTS))?;
    Ok([log_starts, present(disk, &dir.join(checkpoint::RECOVERY_POINTS))?])
}

type Partitions = Vec<(TopicPartition, PathBuf)>;

/// The partitions of a directory, and the names of its journal files.
fn list(disk: &dyn Disk, dir: &Path) -> Result<(Partitions, Vec<String>)> {
    let (mut partitions, mut journals) = (Vec::new(), Vec::new());
    for entry in disk.list(dir).map_err(|e| Error::io("list", dir, e))? {
        if entry.kind == EntryKind::File {
            journals.extend(journal::is_journal_name(&entry.name).then_some(entry.name));
        } else if let Some(name) = folders::partition_of(disk, dir, &entry) {
            partitions.push((name, dir.join(&entry.name)));
        }
    }
    partitions.sort();
    journals.sort();
    Ok((partitions, journals))
}
