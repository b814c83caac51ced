//! What a host that writes segments itself leaves in a directory, for the next open: how far its logs are synced, and the epoch that a
//! Kafka broker registered with last, so that it stays an eligible leader after a crash.
//!
//! A broker that registers says which epoch it had before, and reads that from the marks of a clean shutdown. If it is
//! the one that the controller knows, the broker stays eligible as a leader; if not, it may have lost records. Here it
//! has lost none that it acknowledged. So the agent writes its epoch to `loglane-broker-epoch` before it is let in, and
//! whoever recovers the directory puts it into the mark.

#![forbid(unsafe_code)]

use crate::checkpoint;
use crate::error::{Error, Result};
use crate::io::Disk;
use crate::offset::Offset;
use std::io::ErrorKind;
use std::path::Path;

/// How far the segments of each log are synced, in the form of Kafka's offset checkpoints; −1 − offset while the
/// host truncates it to there. With what the journal has it tells what was durable; the host's recovery points
/// do not, for it writes them when it likes.
pub(crate) const SYNCED: &str = "loglane-synced";

/// What a line of the file says of a log that is truncated to an offset.
pub(crate) fn being_cut(to: Offset) -> i64 {
    -1 - to.0
}

pub(crate) fn is_being_cut(stated: i64) -> bool {
    stated < 0
}

/// The offset in a line of the file.
pub(crate) fn synced_of(stated: i64) -> i64 {
    if is_being_cut(stated) { -1 - stated } else { stated }
}

pub(crate) fn remove_synced(disk: &dyn Disk, dir: &Path) -> Result<()> {
    let path = dir.join(SYNCED);
    match disk.remove_file(&path) {
        Err(e) if e.kind() != ErrorKind::NotFound => Err(Error::io("remove", path, e)),
        _ => Ok(()),
    }
}

/// The epoch of a broker that did not stop cleanly; −1 if it is not known.
pub(crate) fn registered_as(disk: &dyn Disk, dir: &Path) -> Result<i64> {
    let epoch = checkpoint::read_broker_epoch(disk, &dir.join(checkpoint::BROKER_EPOCH))?;
    Ok(epoch.unwrap_or(-1))
}

/// The directory was closed: its mark says the epoch from now on.
pub(crate) fn forget_registration(disk: &dyn Disk, dir: &Path) -> Result<()> {
    let path = dir.join(checkpoint::BROKER_EPOCH);
    match disk.remove_file(&path) {
        Err(e) if e.kind() != ErrorKind::NotFound => Err(Error::io("remove", path, e)),
        _ => Ok(()),
    }
}

/// Notes the epoch of a mark that Kafka is about to remove: a broker that dies before it registers again is still known
/// by it. One that died between its registration and the removal has a higher one, which the mark then gets.
pub(crate) fn outlive_mark(disk: &dyn Disk, dir: &Path) -> Result<()> {
    // A directory without partitions is not marked, and has lost nothing.
    let Some(marked) = checkpoint::read_clean_shutdown(disk, dir)? else { return Ok(()) };
    let noted = registered_as(disk, dir)?;
    let epoch = marked.max(noted);
    if noted != epoch {
        checkpoint::write_broker_epoch(disk, &dir.join(checkpoint::BROKER_EPOCH), epoch)?;
    }
    if marked != epoch {
        checkpoint::write_clean_shutdown(disk, dir, epoch)?;
    }
    Ok(())
}
