//! Which folders of a data directory are partitions, and which files in them are a log's.
//!
//! People keep other folders beside their logs, and some are named like a partition: `backup-2024`. So the
//! name alone decides nothing. A folder is a partition if it also holds a segment or `partition.metadata`.
//! Everything that opens, lists, checks or removes partitions asks here.

#![forbid(unsafe_code)]

use crate::checkpoint::{LEADER_EPOCHS, PARTITION_METADATA};
use crate::error::{Error, Result};
use crate::io::{DirEntry, Disk, EntryKind};
use crate::log::intent::INTENT_FILE;
use crate::segment::names;
use crate::topic::TopicPartition;
use std::io;
use std::path::Path;
use uuid::Uuid;

/// The partition that an entry of the data directory `dir` is; `None` if it is something else. A link to a
/// folder counts as the folder, as in Kafka.
pub(crate) fn partition_of(
    disk: &dyn Disk,
    dir: &Path,
    entry: &DirEntry,
) -> Option<TopicPartition> {
    let name = TopicPartition::from_dir_name(&entry.name)?;
    let may_be = entry.kind != EntryKind::File && holds_a_log(disk, &dir.join(&entry.name));
    may_be.then_some(name)
}

/// An empty folder in a backup or a branch while it is made. It is a folder because Kafka does not start beside one that is no
/// partition (`LogManager.loadLogs`, `LocalLog.parseTopicPartitionName`).
pub(crate) const BACKUP_INCOMPLETE: &str = "loglane-backup-incomplete";

/// Refuses a backup or a branch that was interrupted, or is still being made.
///
/// # Errors
/// [`Error::Format`], [`Error::Io`].
pub(crate) fn check_is_complete(disk: &dyn Disk, dir: &Path) -> Result<()> {
    match disk.stat(&dir.join(BACKUP_INCOMPLETE)) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(Error::io("list", dir, e)),
        Ok(_) => Err(Error::Format {
            path: dir.to_owned(),
            reason: "this backup was interrupted, or is still being made, and lacks records; delete it and make another one".into(),
        }),
    }
}

/// A name for a folder with files of a partition that are kept and not served. Kafka and the engine leave such folders alone.
pub(crate) fn stray_name(name: &TopicPartition) -> String {
    unique_name(name, "stray")
}

/// `<topic>-<partition>.<32 hex digits>-<kind>`, cut to 255 bytes as Kafka does.
pub(crate) fn unique_name(name: &TopicPartition, kind: &str) -> String {
    let suffix = format!("-{}.{}-{kind}", name.partition(), Uuid::new_v4().simple());
    let room = 255 - suffix.len();
    let topic = name.topic();
    format!("{}{suffix}", topic.get(..topic.len().min(room)).unwrap_or(topic))
}

/// True if a folder has what makes it a partition.
pub(crate) fn holds_a_log(disk: &dyn Disk, folder: &Path) -> bool {
    // Nearly every partition has this file, and one `stat` is quicker than a listing.
    if disk.stat(&folder.join(PARTITION_METADATA)).is_ok() {
        return true;
    }
    match disk.list(folder) {
        // The `stat` above may have met an error of the disk.
        Ok(entries) => entries.iter().any(|DirEntry { name, .. }| {
            name == PARTITION_METADATA || names::base_offset(name, names::LOG).is_some()
        }),
        // Its name is all that can be told: whoever opens it meets the reason.
        Err(e) => !matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory),
    }
}

/// Makes the folder of a new partition. One that is there is used if nothing but leftovers of a log is in it.
///
/// # Errors
/// [`Error::AlreadyExists`] for a partition, and for a folder with files of somebody else.
pub(crate) fn create(disk: &dyn Disk, folder: &Path, name: &TopicPartition) -> Result<()> {
    match disk.create_dir(folder) {
        Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {}
        made => return made.map_err(|e| Error::io("create", folder, e)),
    }
    if holds_a_log(disk, folder) {
        return Err(Error::AlreadyExists { what: name.to_string() });
    }
    let entries = disk.list(folder).map_err(|e| Error::io("list", folder, e))?;
    // Records may be in a `.cut` file: only who deletes the partition removes it.
    let stays = |entry: &&DirEntry| !is_of_a_log(entry) || entry.name.ends_with(names::CUT);
    if let Some(other) = entries.iter().find(stays) {
        let (folder, other) = (folder.display(), &other.name);
        let what = format!("{folder}, a folder that is no partition and holds {other:?},");
        return Err(Error::AlreadyExists { what });
    }
    remove_files(disk, folder, &entries).map_err(|e| Error::io("remove files of", folder, e))
}

/// Removes a log's files from a folder, and the folder if it is empty then. False if something else is in
/// it: that stays, and so does the folder.
pub(crate) fn remove(disk: &dyn Disk, folder: &Path) -> io::Result<bool> {
    remove_files(disk, folder, &disk.list(folder)?)?;
    match disk.remove_dir(folder) {
        Err(e) if e.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(false),
        removed => removed.map(|()| true),
    }
}

/// Removes a partition's folder that was renamed to `folder` for it. If something that is no log's is in it,
/// the folder gets its name back.
pub(crate) fn remove_renamed(disk: &dyn Disk, folder: &Path, before: &Path) -> io::Result<()> {
    if remove(disk, folder)? {
        return Ok(());
    }
    if disk.stat(before).is_ok() {
        let (folder, before) = (folder.display(), before.display());
        tracing::warn!(%folder, %before, "a folder with other files keeps this name: its own is taken");
        return Ok(());
    }
    tracing::info!(folder = %before.display(), "its log is deleted; other files in it stay");
    disk.rename(folder, before)
}

fn remove_files(disk: &dyn Disk, folder: &Path, entries: &[DirEntry]) -> io::Result<()> {
    for entry in entries.iter().filter(|entry| is_of_a_log(entry)) {
        match disk.remove_file(&folder.join(&entry.name)) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
            _ => {}
        }
    }
    Ok(())
}

/// True for a file that Kafka or Loglane makes in a partition's folder.
fn is_of_a_log(entry: &DirEntry) -> bool {
    entry.kind == EntryKind::File && is_name_of_a_log(&entry.name)
}

fn is_name_of_a_log(name: &str) -> bool {
    let whole = name.strip_suffix(".tmp").unwrap_or(name);
    if [PARTITION_METADATA, LEADER_EPOCHS, INTENT_FILE].contains(&whole) {
        return true;
    }
    let mut words = whole.split('.');
    let is_number = |word: &str| !word.is_empty() && word.bytes().all(|b| b.is_ascii_digit());
    let starts = words.next().is_some_and(|base| base.len() == 20 && is_number(base));
    let kinds =
        ["log", "index", "timeindex", "txnindex", "snapshot", "lost", "received", "recycled"];
    // `<base>.log.<n>.deleted` is the second deleted file of that base, `<base>.log.<position>.cut` has bytes of it.
    let follows =
        |word: &str| ["deleted", "cleaned", "swap", "cut"].contains(&word) || is_number(word);
    starts && words.next().is_some_and(|kind| kinds.contains(&kind)) && words.all(follows)
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::BackendChoice;
    use std::fs;
    use std::sync::Arc;

    const SEGMENT: &str = "00000000000000000000.log";

    fn rig() -> (tempfile::TempDir, Arc<dyn Disk>) {
        let dir = tempfile::tempdir().unwrap();
        let disk = crate::io::open(dir.path(), BackendChoice::Plain).unwrap();
        (dir, disk)
    }

    fn found(disk: &dyn Disk, dir: &Path) -> Vec<String> {
        let entries = disk.list(dir).unwrap();
        let names = entries.iter().filter_map(|entry| partition_of(disk, dir, entry));
        let mut names: Vec<String> = names.map(|name| name.to_string()).collect();
        names.sort();
        names
    }

    #[test]
    fn a_folder_is_a_partition_only_if_it_holds_a_log() {
        let (dir, disk) = rig();
        for (folder, file) in [
            ("segment-0", Some(SEGMENT)),
            ("metadata-0", Some(PARTITION_METADATA)),
            ("backup-2024", Some("a.txt")),
            ("short-1", Some("0.log")),
            ("index-1", Some("00000000000000000000.index")),
            ("empty-1", None),
            ("plain", Some(SEGMENT)),
        ] {
            fs::create_dir(dir.path().join(folder)).unwrap();
            if let Some(file) = file {
                fs::write(dir.path().join(folder).join(file), "").unwrap();
            }
        }
        fs::write(dir.path().join("file-1"), "").unwrap();
        let elsewhere = tempfile::tempdir().unwrap();
        fs::write(elsewhere.path().join(SEGMENT), "").unwrap();
        std::os::unix::fs::symlink(elsewhere.path(), dir.path().join("linked-3")).unwrap();
        std::os::unix::fs::symlink("/nowhere", dir.path().join("broken-3")).unwrap();
        assert_eq!(found(disk.as_ref(), dir.path()), ["linked-3", "metadata-0", "segment-0"]);
    }

    #[test]
    fn only_names_that_a_log_gives_are_a_logs() {
        for name in [
            SEGMENT,
            "00000000000000000007.timeindex",
            "00000000000000000007.log.deleted",
            "00000000000000000007.log.3.deleted",
            "00000000000000000007.index.cleaned",
            "00000000000000000007.snapshot",
            "00000000000000000007.received.deleted",
            "00000000000000000007.log.4096.cut",
            "00000000000000000007.log.4096.2.cut",
            "partition.metadata.tmp",
            "leader-epoch-checkpoint",
            "loglane-truncation",
        ] {
            assert!(is_name_of_a_log(name), "{name}");
        }
        for name in [
            "notes.txt",
            "00000000000000000000.log.bak",
            "00000000000000000000.log~",
            "00000000000000000000",
            "00000000000000000000.txt",
            "00000000000000000000.cut",
            "notes.cut",
            "0.log",
            "a0000000000000000000.log",
            ".log",
            "",
        ] {
            assert!(!is_name_of_a_log(name), "{name}");
        }
    }

    #[test]
    fn what_is_not_a_logs_outlives_its_removal_under_its_own_name() {
        let (dir, disk) = rig();
        let (folder, renamed) = (dir.path().join("t-0"), dir.path().join("t-0.x-delete"));
        for other in [None, Some("note.txt".as_ref()), Some(not_utf8())] {
            fs::create_dir(&renamed).unwrap();
            fs::write(renamed.join(SEGMENT), "").unwrap();
            if let Some(other) = other {
                fs::write(renamed.join(other), "mine").unwrap();
            }
            remove_renamed(disk.as_ref(), &renamed, &folder).unwrap();
            assert!(!renamed.exists());
            assert_eq!(folder.exists(), other.is_some());
            if let Some(other) = other {
                assert_eq!(fs::read(folder.join(other)).unwrap(), b"mine");
                assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
                fs::remove_dir_all(&folder).unwrap();
            }
        }
    }

    /// Names that are not UTF-8 are not listed.
    fn not_utf8() -> &'static std::ffi::OsStr {
        std::os::unix::ffi::OsStrExt::from_bytes(b"\xff.txt")
    }

    #[test]
    fn a_new_partition_takes_an_empty_folder_and_no_other() {
        let (dir, disk) = rig();
        let name = TopicPartition::new("t", 0).unwrap();
        let folder = dir.path().join("t-0");
        create(disk.as_ref(), &folder, &name).unwrap();
        create(disk.as_ref(), &folder, &name).unwrap();
        fs::write(folder.join("partition.metadata.tmp"), "half").unwrap();
        create(disk.as_ref(), &folder, &name).unwrap();
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0, "a crash had left it");
        for file in ["a.txt", SEGMENT, "00000000000000000000.log.0.cut"] {
            fs::write(folder.join(file), "mine").unwrap();
            let error = create(disk.as_ref(), &folder, &name).unwrap_err();
            assert!(matches!(error, Error::AlreadyExists { .. }), "{error}");
            assert_eq!(fs::read(folder.join(file)).unwrap(), b"mine");
            fs::remove_file(folder.join(file)).unwrap();
        }
    }
}
