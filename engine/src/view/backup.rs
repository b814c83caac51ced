//! A whole copy of a data directory, also while another process writes to it.
//!
//! It is made as a branch is (`engine/branch.rs`), of what a view sees: each partition ends where its log ended at one moment.
//! The topics of coordinators come first, and values and offsets of groups before them: so nobody's place is beyond the records
//! of the copy.

#![forbid(unsafe_code)]

use super::View;
use super::around::CutMark;
use crate::checkpoint;
use crate::config::Config;
use crate::engine::{BranchSync, Branched, LOCK_FILE, Target, make_in};
use crate::error::{Error, Result};
use crate::hosts;
use crate::io::{ALIVE_PREFIX, EntryKind};
use crate::journal;
use crate::membership::FIRST_SEGMENTS;
use crate::session::SESSION_FILE;
use crate::space::RESERVE_FILE;
use crate::topic::TopicPartition;
use crate::topic_changes::TOPICS_FILE;
use std::path::Path;

/// Looks at a partition of which segments are deleted or compacted over and over.
const LOOKS: usize = 16;

/// Files of the data directory that say how it is used just now, or that the copy gets anew.
const PASSING: [&str; 13] = [
    LOCK_FILE,
    checkpoint::CLEAN_SHUTDOWN,
    checkpoint::RECOVERY_POINTS,
    checkpoint::HIGH_WATERMARKS,
    checkpoint::LOG_STARTS,
    checkpoint::BROKER_EPOCH,
    FIRST_SEGMENTS,
    hosts::SYNCED,
    SESSION_FILE,
    RESERVE_FILE,
    TOPICS_FILE,
    "loglane-topics.tmp",
    "loglane-locks",
];

impl View {
    /// Makes a copy of the directory in `to`, which must be empty or missing, while other processes write to it: segments that
    /// do not change any more by hard links where the file system has them, the rest by copying. The copy has everything that
    /// the directory has, and is closed cleanly and on disk when this returns. `progress` is told how many bytes of segments
    /// came since its last call.
    ///
    /// # Errors
    /// As [`crate::Engine::branch`].
    pub fn back_up(&self, to: impl AsRef<Path>, mut progress: impl FnMut(u64)) -> Result<Branched> {
        let (disk, dir, to) = (self.source.disk.as_ref(), &self.source.dir, to.as_ref());
        make_in(disk, dir, to, || {
            let mut target = Target::begin(disk, to)?;
            self.copy_files(dir, to)?;
            let mut partitions: Vec<_> = self.source.around()?.partitions.clone();
            partitions.sort_by_key(|(name, _)| rank(name));
            for (name, folder) in &partitions {
                if name.is_cluster_metadata() {
                    // Kafka's controller has it, and nobody writes to it here.
                    self.copy_files(folder, &to.join(name.to_string()))?;
                    continue;
                }
                let before = target.branched();
                self.copy_partition(&mut target, name, folder, to)?;
                let now = target.branched();
                progress(
                    now.linked_bytes - before.linked_bytes + now.copied_bytes - before.copied_bytes,
                );
            }
            target.end(&Config::new(to), BranchSync::Durable)
        })
    }

    /// Copies a partition as it is now. One that was deleted since it was listed is passed over.
    fn copy_partition(
        &self,
        target: &mut Target<'_>,
        name: &TopicPartition,
        folder: &Path,
        to: &Path,
    ) -> Result<()> {
        let disk = self.source.disk.as_ref();
        for _ in 0..LOOKS {
            let copied = self
                .source
                .look(name, folder, None)
                .and_then(|seen| target.add(&seen.shared, || CutMark::read(disk, folder)));
            match copied {
                Err(Error::NotFound { .. }) => {
                    // Half of it may have been copied.
                    let half = to.join(name.to_string());
                    return match std::fs::remove_dir_all(&half) {
                        Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
                            Err(Error::io("remove", half, e))
                        }
                        _ => Ok(()),
                    };
                }
                Err(Error::Busy { .. }) => {}
                copied => return copied,
            }
        }
        Err(Error::Busy { partition: name.to_string(), queued: 0 })
    }

    /// Copies the plain files of a folder, with their permissions: some of them have the keys of users.
    fn copy_files(&self, from: &Path, to: &Path) -> Result<()> {
        std::fs::create_dir_all(to).map_err(|e| Error::io("create", to, e))?;
        let entries = self.source.disk.list(from).map_err(|e| Error::io("list", from, e))?;
        let stays = |name: &str| {
            !PASSING.contains(&name)
                && !journal::is_journal_name(name)
                && !name.starts_with(ALIVE_PREFIX)
                && !name.ends_with(".tmp")
        };
        let files = entries.iter().filter(|e| e.kind == EntryKind::File && stays(&e.name));
        for entry in files {
            let path = from.join(&entry.name);
            match std::fs::copy(&path, to.join(&entry.name)) {
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
                copied => copied.map(drop).map_err(|e| Error::io("copy", path, e))?,
            }
        }
        Ok(())
    }
}

/// Transactions first, since they say what has to happen to the others; then the offsets of groups.
fn rank(name: &TopicPartition) -> u8 {
    match name.topic() {
        "__transaction_state" => 0,
        "__consumer_offsets" => 1,
        _ => 2,
    }
}
