//! Completes an interrupted truncation in the directory's checkpoints and journals, and removes the journals of earlier sessions when
//! recovery no longer needs them.

#![forbid(unsafe_code)]

use super::{Core, list};
use crate::error::{Error, Result};
use crate::io;
use crate::journal;
use crate::log::{CutPoint, LogShared, cut_stretch, intent};
use crate::registry::Entry;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

impl Core {
    /// Brings checkpoint files and journals in line with a partition's files, which are cut, and clears the
    /// intent. Nobody has the partition yet: nothing is appended before it is done.
    pub(super) fn finish_cut(
        &self,
        entry: &Entry,
        shared: &LogShared,
        cut: &CutPoint,
    ) -> Result<()> {
        let (disk, dir) = (self.disk.as_ref(), &self.config.dir);
        entry.set_found(cut.checkpoints(entry.found()));
        self.checkpointer.write_checkpoints(&self.registry)?;
        if self.old_journals.load(Ordering::Acquire) {
            let stretch = cut_stretch(shared, cut.in_journals(), cut.offset);
            journal::void(disk, dir, self.number - 1, &stretch)?;
        }
        shared.lower_groups(&self.state, cut.offset, true)?;
        intent::clear(disk, &entry.dir)?;
        io::check_fs_health(disk, dir).map_err(|e| Error::io("change a name in", dir, e))
    }

    /// Removes the journals of earlier sessions when synced segments have all of them.
    pub(super) fn drop_journals_if_settled(&self) -> Result<()> {
        let mut replay = self.replay.lock();
        let Some(old) = replay.as_ref() else { return Ok(()) };
        if !self.registry.all().iter().all(|entry| entry.is_settled()) {
            return Ok(());
        }
        // A later crash must not miss them: what they held is below these.
        self.checkpointer.write_checkpoints(&self.registry)?;
        self.end_journals(&self.with_voids(&old.paths)?)?;
        self.old_journals.store(false, Ordering::Release);
        *replay = None;
        Ok(())
    }

    /// Nothing of these is needed any more.
    pub(super) fn end_journals(&self, paths: &[PathBuf]) -> Result<()> {
        let disk = self.disk.as_ref();
        match self.blanks_journals.load(Ordering::Relaxed) {
            true => journal::blank(disk, paths),
            false => journal::remove(disk, &self.config.dir, paths),
        }
    }

    /// Journals of earlier sessions, with the cuts that this one made of them.
    fn with_voids(&self, old: &[PathBuf]) -> Result<Vec<PathBuf>> {
        let dir = &self.config.dir;
        let voids = list(self.disk.as_ref(), dir)?.journals.into_iter().filter(|name| {
            journal::session_of(name).is_some_and(|session| session + 1 == self.number)
        });
        Ok(old.iter().cloned().chain(voids.map(|name| dir.join(name))).collect())
    }
}
