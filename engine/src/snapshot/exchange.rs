//! How another process asks the writer of a directory for a snapshot: by locks on `loglane-snapshot`.
//!
//! ```text
//! writer      locks byte 0 while it has the directory open
//! requester   reads the serial number n in the file, and read-locks byte n + 1
//! writer      finds a lock above n ─▶ stores n + 1 ─▶ takes a snapshot ─▶ writes it behind the number
//! requester   reads the snapshot, and unlocks
//! ```
//!
//! The number is stored before the snapshot is taken, so the answer is never older than the request. A requester needs only the
//! right to read the directory. One that dies or stands still leaves nothing behind and delays nobody, and one snapshot answers
//! all who wait. A socket would not do: it has no place on some file systems, and programs that copy a directory fail on it.

#![forbid(unsafe_code)]

use super::DirSnapshot;
use crate::error::{Error, Result};
use crate::file_locks::{is_range_locked, share_byte};
use crate::io::{Disk, FileRef, OpenMode};
use std::io;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};

/// The file's name in the data directory.
pub(crate) const SNAPSHOT_FILE: &str = "loglane-snapshot";

const MAGIC: &[u8; 8] = b"LGLSNAP1";
/// The magic and the serial number.
const HEADER_BYTES: usize = 16;
/// Locked by the writer.
const WRITER: Range<u64> = 0..1;
/// No serial number reaches this.
const SERIAL_MAX: u64 = 1 << 62;

fn fd_of(file: &FileRef) -> io::Result<BorrowedFd<'_>> {
    file.fd().ok_or_else(|| io::ErrorKind::Unsupported.into())
}

/// The writer's side.
pub(crate) struct Responder {
    file: FileRef,
    /// Of the last snapshot that was begun.
    serial: u64,
    holds_snapshot: bool,
}

impl Responder {
    /// Makes the file, which is empty until the first request. It is a new one, so that a requester that has waited for an
    /// earlier writer finds that one gone.
    pub(crate) fn open(disk: &dyn Disk, dir: &Path) -> io::Result<Responder> {
        Responder::remove(disk, dir)?;
        let file = disk.open(&dir.join(SNAPSHOT_FILE), OpenMode::CreateNew)?;
        share_byte(fd_of(&file)?, WRITER.start)?;
        Ok(Responder { file, serial: 0, holds_snapshot: false })
    }

    /// Removes the file, if there is one.
    pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
        match disk.remove_file(&dir.join(SNAPSHOT_FILE)) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(e),
            _ => Ok(()),
        }
    }

    /// Answers with a snapshot from `take`, if somebody asks for one. True if so.
    pub(crate) fn respond(
        &mut self,
        take: impl FnOnce() -> Result<DirSnapshot>,
    ) -> io::Result<bool> {
        let fd = fd_of(&self.file)?;
        let is_asked = is_range_locked(fd, self.serial + 1..SERIAL_MAX)?;
        if self.holds_snapshot && (is_asked || !is_range_locked(fd, WRITER.end..SERIAL_MAX)?) {
            self.file.set_len(HEADER_BYTES as u64)?;
            self.holds_snapshot = false;
        }
        if is_asked {
            // After a failure the requester waits in vain. Trying again would stall the writers again and again.
            self.serial += 1;
            self.holds_snapshot = true;
            self.file.write_all_at(&[*MAGIC, self.serial.to_le_bytes()].concat(), 0)?;
            let snapshot = take().map_err(io::Error::other)?;
            self.file.write_all_at(&snapshot.encode(), HEADER_BYTES as u64)?;
        }
        Ok(is_asked)
    }
}

/// One request of another process. It ends when this is dropped.
pub(crate) struct Requester {
    file: FileRef,
    path: PathBuf,
    /// The first snapshot that is begun after the request.
    serial: u64,
}

impl Requester {
    /// Asks for a snapshot. `None` if no process answers such requests.
    ///
    /// # Errors
    /// [`Error::Format`] if a later version has the directory; [`Error::Io`].
    pub(crate) fn ask(disk: &dyn Disk, dir: &Path) -> Result<Option<Requester>> {
        let path = dir.join(SNAPSHOT_FILE);
        let file = match disk.open(&path, OpenMode::Read) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(|e| Error::io("open", &path, e))?,
        };
        let mut requester = Requester { file, path, serial: 0 };
        if !requester.has_writer()? {
            return Ok(None);
        }
        requester.serial = requester.stored_serial()? + 1;
        let locked = fd_of(&requester.file).and_then(|fd| share_byte(fd, requester.serial));
        locked.map_err(|e| Error::io("lock", &requester.path, e))?;
        Ok(Some(requester))
    }

    /// False if the writer has closed the directory, or has died.
    pub(crate) fn has_writer(&self) -> Result<bool> {
        let is_locked = fd_of(&self.file).and_then(|fd| is_range_locked(fd, WRITER));
        is_locked.map_err(|e| Error::io("query the locks of", &self.path, e))
    }

    /// The snapshot, if it is there by now.
    pub(crate) fn poll(&self) -> Result<Option<DirSnapshot>> {
        let serial = self.stored_serial()?;
        if serial < self.serial {
            return Ok(None);
        }
        let failed = |e| Error::io("read", &self.path, e);
        let length = self.file.len().map_err(failed)?.saturating_sub(HEADER_BYTES as u64);
        let mut bytes = vec![0; usize::try_from(length).unwrap_or_default()];
        let read = self.file.read_up_to(&mut bytes, HEADER_BYTES as u64).map_err(failed)?;
        bytes.truncate(read);
        Ok(DirSnapshot::decode(&bytes))
    }

    fn stored_serial(&self) -> Result<u64> {
        let mut header = [0; HEADER_BYTES];
        let read = self.file.read_up_to(&mut header, 0);
        if read.map_err(|e| Error::io("read", &self.path, e))? < HEADER_BYTES {
            return Ok(0);
        }
        let serial = header.strip_prefix(MAGIC).and_then(<[u8]>::first_chunk);
        let serial = serial.map(|bytes| u64::from_le_bytes(*bytes));
        serial.filter(|serial| *serial < SERIAL_MAX - 1).ok_or_else(|| Error::Format {
            path: self.path.clone(),
            reason: "another version of Loglane has the directory open; use that version".into(),
        })
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::{BackendChoice, open};

    fn numbered(number: u8) -> Result<DirSnapshot> {
        Ok(DirSnapshot { state: vec![number], ..DirSnapshot::default() })
    }

    #[test]
    fn an_answer_is_newer_than_its_request_and_is_removed_when_nobody_waits() {
        let dir = tempfile::tempdir().unwrap();
        let disk = open(dir.path(), BackendChoice::Plain).unwrap();
        let ask = || Requester::ask(disk.as_ref(), dir.path()).unwrap();
        let answer = |requester: &Requester| requester.poll().unwrap().map(|s| s.state[0]);
        assert!(ask().is_none(), "there is no writer");
        let mut responder = Responder::open(disk.as_ref(), dir.path()).unwrap();
        assert!(!responder.respond(|| unreachable!("nobody has asked")).unwrap());

        let (first, second, mut late) = (ask().unwrap(), ask().unwrap(), None);
        assert_eq!(answer(&first), None);
        let take = || {
            late = ask();
            numbered(1)
        };
        assert!(responder.respond(take).unwrap());
        let late = late.unwrap();
        assert_eq!((answer(&first), answer(&late)), (Some(1), None));
        assert!(responder.respond(|| numbered(2)).unwrap());
        assert!(!responder.respond(|| unreachable!("all are answered")).unwrap());
        assert_eq!((answer(&second), answer(&late)), (Some(2), Some(2)));

        drop((first, second, late));
        assert!(!responder.respond(|| unreachable!("nobody has asked")).unwrap());
        assert_eq!(disk.stat(&dir.path().join(SNAPSHOT_FILE)).unwrap().len, HEADER_BYTES as u64);
        let left = ask().unwrap();
        drop(responder);
        assert!(!left.has_writer().unwrap() && ask().is_none());
    }
}
