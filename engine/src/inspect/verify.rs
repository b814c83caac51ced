//! Everything that can be checked of a partition's directory, without changing it.

#![forbid(unsafe_code)]

use super::partition::{PartitionLocation, check};
use super::{disk_of, leader_epochs, offset_checkpoint, topic_id};
use crate::checkpoint;
use crate::engine::LOCK_FILE;
use crate::error::Result;
use crate::io::DirLock;
use crate::offset::Offset;
use crate::view::NextOpens;
use std::path::{Path, PathBuf};

/// How bad a finding is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Severity {
    /// As it may be while a writer is at work or after it was killed; the next open mends it.
    Note,
    /// Bytes on disk are not what was written.
    Damage,
}

/// Something found in a file.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Finding {
    /// How bad it is.
    pub severity: Severity,
    /// The file.
    pub path: PathBuf,
    /// Where in it.
    pub position: Option<u64>,
    /// The offsets it is about, the second exclusive.
    pub offsets: Option<(Offset, Offset)>,
    /// What was found.
    pub what: String,
    /// What to do.
    pub advice: &'static str,
}

impl Finding {
    pub(super) fn is_damage(&self) -> bool {
        self.severity == Severity::Damage
    }
}

/// In which state the directory is: it decides what is damage and what is work in progress.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    /// Closed cleanly: everything must be whole.
    Clean,
    /// Not closed cleanly, or open in another process: the last segment may end in the middle of a
    /// write and index files may lag behind.
    InUse,
}

/// What [`verify_partition`] found.
#[derive(Clone, Debug, Default)]
pub struct PartitionFindings {
    /// Segments walked.
    pub segments: usize,
    /// Whole batches.
    pub batches: u64,
    /// Their records.
    pub records: u64,
    /// Bytes of `.log` files.
    pub bytes: u64,
    /// Entries of both indexes.
    pub index_entries: u64,
    /// Everything that was found.
    pub findings: Vec<Finding>,
}

pub(super) const RESTORE: &str =
    "restore the range from a replica or a backup; the rest can be read";
pub(super) const REBUILD: &str =
    "remove the index file while the log is closed: the next open builds it anew";
pub(super) const NEXT_OPEN: &str = "nothing: the next open mends it";

/// Checks partitions one after the other. What their data directory says of all of them is read once, so that 10,000
/// partitions take ten times as long as 1,000.
#[derive(Default)]
pub struct Verifier {
    next_opens: NextOpens,
}

impl std::fmt::Debug for Verifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}

impl Verifier {
    /// As [`verify_partition`].
    ///
    /// # Errors
    /// As [`verify_partition`].
    pub fn partition(
        &mut self,
        dir: &Path,
        state: State,
        progress: &mut dyn FnMut(u64) -> bool,
    ) -> Result<PartitionFindings> {
        let disk = disk_of(&dir.join("x"))?;
        // `.` and `..` have no name that could be left out.
        let named = dir.file_name().and(dir.parent());
        let data_dir = &named.map_or_else(|| dir.join(".."), Path::to_owned);
        let is_live = &|| DirLock::is_held(&data_dir.join(LOCK_FILE)).unwrap_or(false);
        let next_open = &mut || self.next_opens.of(dir).ok();
        check(
            PartitionLocation { disk: disk.as_ref(), dir, data_dir, is_live, next_open },
            state,
            progress,
        )
    }
}

/// Checks every byte of a partition's directory. `progress` is told the bytes walked since its last
/// call, and may stop the check by giving false.
///
/// Another process may write meanwhile, whatever `state` says. Damage is reported if two passes in a row find it while the files that it
/// rests on stay the same, and the next open does not mend it.
///
/// # Errors
/// [`crate::Error::NotFound`] if the partition is not there, or is deleted during the call; [`crate::Error::Io`]: what could
/// not be read. Damage is not an error here.
pub fn verify_partition(
    dir: &Path,
    state: State,
    progress: &mut dyn FnMut(u64) -> bool,
) -> Result<PartitionFindings> {
    Verifier::default().partition(dir, state, progress)
}

/// Checks one of Kafka's text files by its name; names that are not known pass.
///
/// # Errors
/// [`crate::Error::Format`] with what is wrong, [`crate::Error::Io`].
pub fn verify_text_file(path: &Path) -> Result<()> {
    let dir = path.parent().unwrap_or(Path::new("."));
    match path.file_name().and_then(|name| name.to_str()).unwrap_or_default() {
        checkpoint::LEADER_EPOCHS => leader_epochs(dir).map(drop),
        checkpoint::PARTITION_METADATA => topic_id(dir).map(drop),
        name if name.ends_with("-offset-checkpoint") => offset_checkpoint(path).map(drop),
        _ => Ok(()),
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::{AppendOptions, Config, Engine, Error};

    /// Checks a log of three sealed segments, and runs `change` on it when the check has begun. Returns what is reported as damage.
    fn damage_beside(change: impl FnOnce(&crate::Partition, &Path)) -> Vec<Finding> {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        for _ in 0..3 {
            partition.append_records(["value"], AppendOptions::default()).unwrap();
            partition.roll().unwrap();
        }
        let (folder, mut change) = (dir.path().join("t-0"), Some(change));
        let mut progress = |_| {
            change.take().into_iter().for_each(|change| change(&partition, &folder));
            true
        };
        let mut found = verify_partition(&folder, State::InUse, &mut progress).unwrap().findings;
        found.retain(|finding| finding.severity == Severity::Damage);
        found
    }

    #[test]
    fn a_segment_that_a_truncation_makes_the_last_one_may_end_in_reserved_space() {
        let damage = damage_beside(|partition, folder| {
            partition.truncate(Offset(1)).unwrap();
            partition.roll().unwrap();
            partition.append_records(["value"], AppendOptions::default()).unwrap();
            let log = folder.join("00000000000000000001.log");
            std::fs::File::options().write(true).open(log).unwrap().set_len(4096).unwrap();
        });
        assert_eq!(damage, []);
    }

    #[test]
    fn a_missing_index_is_damage_unless_its_segment_is_being_deleted() {
        for (name, damaged) in [("00000000000000000001.index.deleted", 0), ("other", 1)] {
            let damage = damage_beside(|_, folder| {
                std::fs::rename(folder.join("00000000000000000001.index"), folder.join(name))
                    .unwrap();
            });
            assert_eq!(damage.len(), damaged, "{damage:?}");
        }
    }

    #[test]
    fn a_partition_that_goes_while_it_is_checked_is_no_damage() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        let make = |records: usize| {
            let partition = engine.create_topic("t", 1).unwrap().remove(0);
            let values = vec!["value"; records];
            partition.append_records(values, AppendOptions::default()).unwrap();
        };
        make(100);
        let folder = dir.path().join("t-0");
        for is_made_again in [true, false] {
            let mut is_first = true;
            let mut progress = |_| {
                if std::mem::take(&mut is_first) {
                    engine.delete_topic("t").unwrap();
                    if is_made_again {
                        make(7);
                    }
                }
                true
            };
            let found = verify_partition(&folder, State::InUse, &mut progress);
            match is_made_again {
                true => {
                    let found = found.unwrap();
                    assert_eq!((found.records, found.findings), (7, Vec::new()));
                }
                false => assert!(matches!(found, Err(Error::NotFound { .. })), "{found:?}"),
            }
        }
        engine.close().unwrap();
    }
}
