//! The state file of a data directory, which has the cursors of groups and the values of partitions.

#![forbid(unsafe_code)]

use super::confirm::{CheckPass, Coverage, Subject, confirm};
use crate::error::{Error, Result};
use crate::io::{self, BackendChoice, Disk};
use crate::kv::{self, StateDamage};
use std::path::{Path, PathBuf};

/// Bytes of a directory's state file that were synced and are not what was written. Another process may write meanwhile.
///
/// # Errors
/// [`Error::Format`] for a file of another version, [`Error::Io`].
pub fn verify_state(dir: &Path) -> Result<Vec<StateDamage>> {
    let disk = io::open(dir, BackendChoice::Plain).map_err(|e| Error::io("open", dir, e))?;
    let mut holes = Vec::from_iter(confirm(&mut StateFile { disk: disk.as_ref(), dir })?);
    holes.sort_unstable();
    let damage = |(path, position, length)| StateDamage { path, position, length };
    Ok(holes.into_iter().map(damage).collect())
}

struct StateFile<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
}

/// A pass reads one file through one descriptor, and a writer only appends to that file. So there is no listing to compare.
impl Subject for StateFile<'_> {
    type Listing = ();
    /// The file, a position and a length.
    type Suspect = (PathBuf, u64, u64);

    fn listing(&mut self) -> Result<()> {
        Ok(())
    }

    fn check(&mut self, (): &()) -> Result<CheckPass<Self::Suspect>> {
        let (_, damage) = kv::read(self.disk, self.dir, &[])?;
        let suspects = damage.into_iter().map(|one| (one.path, one.position, one.length)).collect();
        Ok(CheckPass { suspects, reach: Coverage::Everything })
    }

    fn is_steady(_: &Self::Suspect, (): &(), (): &()) -> bool {
        true
    }
}
