//! The intent record of a truncation, which is synced before anything changes: `loglane-truncation` beside the segments.
//!
//! ```text
//! intent written and synced ─▶ journals cut, files cut, checkpoints lowered ─▶ intent cleared, synced
//! ```
//!
//! An open after a crash that finds an intent carries it out to its end before it looks at the log
//! (`recovery/truncation.rs`): so the log ends where it ended before, or where it was to be cut, and nowhere
//! between. No append comes between an intent and its clearing, so all that journals and files hold
//! then is older than it.
//!
//! The file is overwritten in place, so that only the first truncation of a session syncs a name. A clean
//! close removes it. Kafka passes over files that it does not know (`LogLoader.loadSegmentFiles`).
//!
//! A counter of truncations follows the intent. Clearing an intent keeps the counter, so that a process that only reads the directory
//! notices a truncation since its last snapshot.

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::format::crc32c;
use crate::io::send::detach_pages;
use crate::io::{Disk, FileId, FileRef, OpenMode};
use crate::planted::{Bug, planted};
use std::io;
use std::path::Path;

/// The file's name in a partition's folder.
pub(crate) const INTENT_FILE: &str = "loglane-truncation";
/// The magic number of an intent. Integers are little-endian, since only this engine reads them.
const MAGIC: &[u8; 8] = b"LGLCUT01";
/// Bytes of the file: one sector, which does not tear; and a record that does is told by its CRC.
const BYTES: usize = 512;
/// Bytes of the record in it.
const RECORD_BYTES: usize = 40;
/// Where the number of intents so far stands: 8 bytes.
const COUNT_AT: usize = RECORD_BYTES;

/// Where a log is going to end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct CutPoint {
    /// The log end after it: where what stays ends.
    pub(crate) offset: i64,
    /// The segment that is going to be the last.
    pub(crate) segment_base: i64,
    /// Its size then.
    pub(crate) position: u32,
    pub(crate) kind: CutKind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CutKind {
    /// What stays may be in journals.
    Journalled,
    /// What stays is in synced segment files.
    Synced,
    /// Nothing stays: the log begins anew at the offset.
    Reset,
}

impl CutPoint {
    /// Everything goes, and the log begins anew at `offset`.
    pub(crate) fn reset(offset: i64) -> CutPoint {
        CutPoint { offset, segment_base: 0, position: 0, kind: CutKind::Reset }
    }

    /// From which place on, a segment's base and a position in it, journals hold nothing any more.
    ///
    /// Compaction may have moved what was journalled for the segment: of what is synced anyway journals
    /// keep nothing, so that no entry is left whose position is not true any more.
    pub(crate) fn in_journals(&self) -> (i64, u32) {
        match self.kind {
            CutKind::Journalled => (self.segment_base, self.position),
            CutKind::Synced => (self.segment_base, 0),
            CutKind::Reset => (0, 0),
        }
    }

    fn encode(&self) -> [u8; BYTES] {
        let kind: u32 = match self.kind {
            CutKind::Journalled => 1,
            CutKind::Synced => 2,
            CutKind::Reset => 3,
        };
        let mut record = Vec::with_capacity(RECORD_BYTES);
        record.extend_from_slice(MAGIC);
        record.extend_from_slice(&[0; 4]);
        record.extend_from_slice(&kind.to_le_bytes());
        record.extend_from_slice(&self.offset.to_le_bytes());
        record.extend_from_slice(&self.segment_base.to_le_bytes());
        record.extend_from_slice(&self.position.to_le_bytes());
        record.extend_from_slice(&[0; 4]);
        let crc = crc32c(record.get(12..).unwrap_or_default());
        let mut block = [0; BYTES];
        if let Some(place) = block.get_mut(..record.len()) {
            place.copy_from_slice(&record);
        }
        if let Some(place) = block.get_mut(8..12) {
            place.copy_from_slice(&crc.to_le_bytes());
        }
        block
    }

    /// `None` if these bytes are no intent: it was cleared, or never whole.
    fn decode(block: &[u8]) -> Option<CutPoint> {
        let record = block.get(..RECORD_BYTES)?;
        let u32_at = |at: usize| Some(u32::from_le_bytes(record.get(at..at + 4)?.try_into().ok()?));
        let i64_at = |at: usize| Some(i64::from_le_bytes(record.get(at..at + 8)?.try_into().ok()?));
        if record.get(..8)? != MAGIC || u32_at(8)? != crc32c(record.get(12..)?) {
            return None;
        }
        let kind = match u32_at(12)? {
            1 => CutKind::Journalled,
            2 => CutKind::Synced,
            3 => CutKind::Reset,
            _ => return None,
        };
        let cut = CutPoint {
            offset: i64_at(16)?,
            segment_base: i64_at(24)?,
            position: u32_at(32)?,
            kind,
        };
        (cut.offset >= 0 && cut.segment_base >= 0).then_some(cut)
    }
}

/// How a write of an intent failed.
pub(crate) enum IntentError {
    /// Nothing is written: the log is as it was.
    Before(Error),
    /// It may be on disk or not: only a restart tells.
    Unknown(Error),
}

/// Writes and syncs an intent. It also syncs the directory if `names` is set.
pub(crate) fn write(
    disk: &dyn Disk,
    dir: &Path,
    cut: &CutPoint,
    names: bool,
) -> std::result::Result<(), IntentError> {
    let path = dir.join(INTENT_FILE);
    let failed = |op: &'static str| {
        let path = path.clone();
        move |e: io::Error| Error::io(op, path, e)
    };
    let file = match disk.open(&path, OpenMode::ReadWrite) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            disk.open(&path, OpenMode::CreateOrTruncate)
        }
        opened => opened,
    };
    let file = file.map_err(failed("create")).map_err(IntentError::Before)?;
    let mut before = [0; BYTES];
    file.read_up_to(&mut before, 0).map_err(failed("read")).map_err(IntentError::Before)?;
    let count = before.get(COUNT_AT..).and_then(|rest| rest.first_chunk().copied());
    let count = u64::from_le_bytes(count.unwrap_or_default()).wrapping_add(1).to_le_bytes();
    let mut block = cut.encode();
    if let Some(place) = block.get_mut(COUNT_AT..COUNT_AT + count.len()) {
        place.copy_from_slice(&count);
    }
    if let Err(error) = file.write_all_at(&block, 0).map_err(failed("write")) {
        // After a crash the same intent stands there already. Part of it may be carried out, so it stays.
        if is_standing(&before) {
            return Err(IntentError::Unknown(error));
        }
        // The disk may be full. If no part of the intent can be found, nothing has happened.
        return Err(match file.set_len(0).and_then(|()| file.sync_data()) {
            Ok(()) => IntentError::Before(error),
            Err(_) => IntentError::Unknown(error),
        });
    }
    if !planted(Bug::IntentUnsynced) {
        file.sync_data().map_err(failed("sync")).map_err(IntentError::Unknown)?;
    }
    if names {
        let synced = disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e));
        synced.map_err(IntentError::Unknown)?;
    }
    Ok(())
}

/// What is in the file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum IntentFile {
    /// There is no file.
    NoFile,
    /// It holds no intent, as far as the page cache says: the disk may not agree.
    NoIntent,
    /// A truncation was interrupted.
    Intent(CutPoint),
}

/// Looks for an intent that a crash left.
///
/// # Errors
/// [`Error::Io`]. Bytes that are no intent are no error.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<IntentFile> {
    let Some((_, block)) = read_bytes(disk, dir)? else { return Ok(IntentFile::NoFile) };
    Ok(CutPoint::decode(&block).map_or(IntentFile::NoIntent, IntentFile::Intent))
}

/// The bytes of the file, which differ after each truncation, and which file it is. `None` if there is none.
///
/// # Errors
/// [`Error::Io`].
pub(crate) fn read_bytes(disk: &dyn Disk, dir: &Path) -> Result<Option<(Option<FileId>, Vec<u8>)>> {
    let path = dir.join(INTENT_FILE);
    let file = match disk.open(&path, OpenMode::Read) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(|e| Error::io("open", &path, e))?,
    };
    let mut block = vec![0; BYTES];
    let read = file.read_up_to(&mut block, 0).map_err(|e| Error::io("read", &path, e))?;
    block.truncate(read);
    let id = file.id().map_err(|e| Error::io("stat", &path, e))?;
    Ok(Some((id, block)))
}

/// True if these bytes of the file are an intent: a truncation is under way, or was interrupted.
pub(crate) fn is_standing(block: &[u8]) -> bool {
    CutPoint::decode(block).is_some()
}

/// Clears an intent that was carried out, and syncs the file.
pub(crate) fn clear(disk: &dyn Disk, dir: &Path) -> Result<()> {
    let path = dir.join(INTENT_FILE);
    let file = disk.open(&path, OpenMode::ReadWrite).map_err(|e| Error::io("open", &path, e))?;
    file.write_all_at(&[0; RECORD_BYTES], 0).map_err(|e| Error::io("write", &path, e))?;
    if planted(Bug::IntentClearUnsynced) {
        return Ok(());
    }
    file.sync_data().map_err(|e| Error::io("sync", &path, e))
}

/// Removes the file, which holds no intent.
pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> Result<()> {
    let path = dir.join(INTENT_FILE);
    match disk.remove_file(&path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(Error::io("remove", &path, e)),
        _ => Ok(()),
    }
}

/// Cuts a segment's file, on disk. One that a branch has too is left to it, and a copy takes its place.
/// Gives the file; never makes one longer.
///
/// `may_be_queued` is for an open log, whose pages sockets may hold. Recovery does not set it: after a failed writeback the page
/// cache may have the only copy of what stays.
pub(crate) fn cut_file(
    disk: &dyn Disk,
    dir: &Path,
    path: &Path,
    position: u64,
    may_be_queued: bool,
) -> Result<FileRef> {
    let failed = |op: &'static str| move |e: io::Error| Error::io(op, path, e);
    let stat = disk.stat(path).map_err(failed("stat"))?;
    if stat.links > 1 {
        super::fsync_recovery::replace_by_copy(disk, dir, path, position.min(stat.len))?;
    }
    let file = disk.open(path, OpenMode::ReadWrite).map_err(failed("open for writing"))?;
    if file.len().map_err(failed("stat"))? > position {
        if may_be_queued {
            detach_pages(file.as_ref(), position).map_err(failed("write"))?;
        }
        file.set_len(position).map_err(failed("cut"))?;
    }
    // A file that is short already is synced too, since the process that truncated it may have died before its sync.
    file.sync_data().map_err(failed("sync"))?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::sim::SimWorld;
    use proptest::prelude::*;

    #[test]
    fn an_intent_comes_back_and_one_of_which_a_bit_is_wrong_is_none() {
        for kind in [CutKind::Journalled, CutKind::Synced, CutKind::Reset] {
            let cut = CutPoint { offset: 1 << 40, segment_base: 77, position: 4097, kind };
            let block = cut.encode();
            assert_eq!(CutPoint::decode(&block), Some(cut));
            for at in 0..RECORD_BYTES * 8 {
                let mut bad = block;
                bad[at / 8] ^= 1 << (at % 8);
                assert_eq!(CutPoint::decode(&bad), None, "bit {at}");
            }
            for length in 0..RECORD_BYTES {
                assert_eq!(CutPoint::decode(&block[..length]), None);
            }
        }
        assert_eq!(CutPoint::decode(&[0; BYTES]), None, "cleared");
    }

    #[test]
    fn an_intent_stays_if_a_restart_cannot_write_it_again() {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let (disk, dir) = (world.disk(), Path::new("/data"));
        let cut = CutPoint::reset(13);
        assert!(write(disk.as_ref(), dir, &cut, true).is_ok());
        // The file is opened and read first.
        world.fail_at(world.ios() + 2, libc::ENOSPC);
        assert!(matches!(write(disk.as_ref(), dir, &cut, true), Err(IntentError::Unknown(_))));
        assert_eq!(read(disk.as_ref(), dir).unwrap(), IntentFile::Intent(cut));
    }

    proptest! {
        #[test]
        fn no_bytes_make_the_decoder_panic(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            let _ = CutPoint::decode(&bytes);
        }
    }
}
