//! The session file, which tells the next open how a session ended that was not closed cleanly.
//!
//! ```text
//! loglane-session    "version 1\n" "session <number>\n" "mount <id>\n" "doubt\n" "hosted\n" "copied\n" "file <number> <made>\n"
//! ```
//!
//! The mount is there if the system tells it and nothing waits for recovery; the doubt if a sync
//! failed: then what the page cache holds past the recovery points may never reach the disk, however
//! often it is synced, and the next open writes it anew.
//!
//! The file names itself, by its number in the file system and the time when it was made. In a copy of a directory that was
//! in use these are others: its files are of different moments, and nobody promised anything of it (`recovery/`). A crash
//! changes neither, nor does a snapshot of the disk.
//!
//! Equal mount ids say that the kernel has run and the file system has stayed mounted since: the
//! process alone died, and what it wrote is in the page cache. That there is such a file says that
//! this engine wrote last: its segments follow each other without a gap. Not if it is hosted: then a host
//! wrote the segments, and the journal what it read back from them (`hosted/`).

#![forbid(unsafe_code)]

use crate::checkpoint;
use crate::error::{Error, Result};
use crate::io::{Disk, FileId, MountId, OpenMode};
use crate::presence::{Present, present};
use std::io;
use std::path::Path;
use std::time::UNIX_EPOCH;

/// The file's name in the data directory.
pub(crate) const SESSION_FILE: &str = "loglane-session";

/// The session before this one, if it did not end with a clean close.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Session {
    pub(crate) number: u64,
    pub(crate) mount: Option<MountId>,
    pub(crate) doubt: bool,
    /// A host writes the segments.
    pub(crate) hosted: bool,
    /// The directory is a copy that was made while another one was in use, and is not mended yet.
    pub(crate) copied: bool,
}

impl Session {
    /// True if what this session wrote is in the page cache still: the process alone died.
    pub(crate) fn is_of(&self, mount: Option<&MountId>) -> bool {
        !self.copied && self.mount.is_some() && self.mount.as_ref() == mount
    }
}

/// Which session file and which clean-shutdown marker a directory has. Each open and each close changes this.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionFiles {
    clean_mark: Present,
    session: Present,
}

impl SessionFiles {
    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<SessionFiles> {
        let clean_mark = present(disk, &dir.join(checkpoint::CLEAN_SHUTDOWN))?;
        Ok(SessionFiles { clean_mark, session: present(disk, &dir.join(SESSION_FILE))? })
    }

    /// True if a session of this engine has begun, and has not ended with a clean close.
    pub(crate) fn is_open(&self) -> bool {
        self.clean_mark.is_none() && self.session.is_some()
    }
}

pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Session>> {
    let path = dir.join(SESSION_FILE);
    let file = match disk.open(&path, OpenMode::Read) {
        Ok(file) => file,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(Error::io("open", path, e)),
    };
    let mut bytes = vec![0; 512];
    let read = file.read_up_to(&mut bytes, 0).map_err(|e| Error::io("read", &path, e))?;
    bytes.truncate(read);
    // Torn or of another version: then it says nothing, which costs time, not records.
    let Some(text) = std::str::from_utf8(&bytes).ok() else { return Ok(None) };
    let id = file.id().map_err(|e| Error::io("stat", &path, e))?;
    let signed = text.lines().find(|line| line.starts_with("file "));
    let is_other = signed.is_some_and(|line| id.is_some_and(|id| !is_signature_of(line, id)));
    Ok(parse(text)
        .map(|found| Session { copied: found.copied || is_other && !found.hosted, ..found }))
}

/// The line that names the file that it is in.
pub(crate) fn signature(id: Option<FileId>) -> String {
    let Some(FileId { number, born }) = id else { return String::new() };
    let made = born.and_then(|born| born.duration_since(UNIX_EPOCH).ok());
    format!("file {number} {}\n", made.map_or(0, |made| made.as_nanos()))
}

/// True if a line names this file. A writer that could not tell when its file was made, as earlier builds with musl, has named only
/// its number.
fn is_signature_of(line: &str, id: FileId) -> bool {
    [id, FileId { born: None, ..id }].into_iter().any(|id| signature(Some(id)).trim_end() == line)
}

fn parse(text: &str) -> Option<Session> {
    let mut lines = text.split_inclusive('\n').map_while(|line| line.strip_suffix('\n'));
    (lines.next()? == "version 1").then_some(())?;
    let number = lines.next()?.strip_prefix("session ")?.parse().ok()?;
    let rest: Vec<&str> = lines.collect();
    let mount = rest.iter().find_map(|line| line.strip_prefix("mount "));
    let [doubt, hosted, copied] = ["doubt", "hosted", "copied"].map(|word| rest.contains(&word));
    Some(Session { number, mount: mount.map(|id| MountId(id.to_owned())), doubt, hosted, copied })
}

pub(crate) fn write(disk: &dyn Disk, dir: &Path, session: &Session) -> Result<()> {
    let path = dir.join(SESSION_FILE);
    let mut text = format!("version 1\nsession {}\n", session.number);
    if let Some(MountId(id)) = &session.mount {
        text.push_str(&format!("mount {id}\n"));
    }
    if session.doubt {
        text.push_str("doubt\n");
    }
    if session.hosted {
        text.push_str("hosted\n");
    }
    if session.copied {
        text.push_str("copied\n");
    }
    checkpoint::replace_signed(disk, &path, |id| text + &signature(id))
}

/// A sync failed: the next open must not trust the page cache.
pub(crate) fn doubt(disk: &dyn Disk, dir: &Path) -> Result<()> {
    let none = Session::default();
    let session = read(disk, dir)?.unwrap_or(none);
    match session.doubt {
        true => Ok(()),
        false => write(disk, dir, &Session { mount: None, doubt: true, ..session }),
    }
}

pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> Result<()> {
    let path = dir.join(SESSION_FILE);
    match disk.remove_file(&path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(Error::io("remove", path, e)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_without_a_time_names_the_file_of_that_number() {
        let id = FileId { number: 7, born: Some(UNIX_EPOCH + std::time::Duration::from_nanos(5)) };
        let names_it = |line| is_signature_of(line, id);
        assert_eq!(["file 7 5", "file 7 0"].map(names_it), [true; 2]);
        assert_eq!(["file 7 6", "file 8 5", "file 8 0"].map(names_it), [false; 3]);
    }

    #[test]
    fn a_session_comes_back_and_a_torn_one_says_nothing() {
        let whole = "version 1\nsession 7\nmount a b\n";
        let mount = Some(MountId("a b".into()));
        assert_eq!(parse(whole), Some(Session { number: 7, mount, ..Session::default() }));
        let both = parse("version 1\nsession 7\ndoubt\nhosted\n").unwrap();
        assert!(both.doubt && both.hosted);
        for cut in 0..whole.len() {
            let parsed = parse(&whole[..cut]);
            assert!(parsed.is_none_or(|s| s.number == 7 && s.mount.is_none()), "cut at {cut}");
        }
        assert_eq!(parse("version 2\nsession 7\n"), None);
    }
}
