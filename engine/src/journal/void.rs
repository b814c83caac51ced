//! Keeps a restart from replaying the journals of earlier sessions past a truncation.
//!
//! A session records a truncation as an entry of its own journal. That does not work against entries of earlier sessions, because its files
//! are reused while theirs may still exist. So such a truncation gets a small file of its own, with a session number between theirs and the
//! current one, and is removed together with their files.

#![forbid(unsafe_code)]

use super::Journal;
use super::files::PREFIX;
use super::format::{EntryRef, FRAME_HEADER_BYTES, FileHeader, FrameHeader, Prefixes};
use crate::error::{Error, Result};
use crate::io::{BLOCK_BYTES, Disk, OpenMode};
use crate::planted::{Bug, planted};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

impl Journal {
    /// The session of a file that is to be read behind all earlier sessions' and before this one's; behind
    /// this one's if it has failed, and has no cut of its own.
    pub(crate) fn void_session(&self) -> u64 {
        match self.failed {
            true => self.session + 1,
            false => self.session.saturating_sub(1),
        }
    }
}

/// Writes a journal file that has nothing but a cut.
pub(crate) fn void(disk: &dyn Disk, dir: &Path, session: u64, cut: &EntryRef<'_>) -> Result<()> {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    if planted(Bug::OldJournalsNotVoided) {
        return Ok(());
    }
    // An earlier process may have left some of this session, which still count.
    let (generation, path, file) = loop {
        let generation = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = dir.join(format!("{PREFIX}{session:08}-void-{generation}"));
        match disk.open(&path, OpenMode::CreateNew) {
            Err(e) if e.kind() == ErrorKind::AlreadyExists => {}
            opened => {
                let file = opened.map_err(|e| Error::io("create", &path, e))?;
                break (generation, path, file);
            }
        }
    };
    let mut table = Vec::new();
    cut.encode(&[], &mut table, &mut Prefixes::default());
    let frame = FrameHeader {
        session,
        generation,
        sequence: 0,
        durable_below: 0,
        payload_bytes: 0,
        table_bytes: u32::try_from(table.len()).unwrap_or(u32::MAX),
        entries: 1,
    };
    let mut bytes = FileHeader { session, lane: 0, generation }.encode().to_vec();
    bytes.resize(BLOCK_BYTES, 0);
    bytes.extend_from_slice(&frame.encode(&table));
    debug_assert_eq!(bytes.len(), BLOCK_BYTES + FRAME_HEADER_BYTES);
    bytes.extend_from_slice(&table);
    bytes.resize(BLOCK_BYTES + frame.total_bytes(), 0);
    let written = file.write_all_at(&bytes, 0).and_then(|()| file.sync_data());
    if let Err(error) = written {
        let _ = disk.remove_file(&path);
        return Err(Error::io("write", &path, error));
    }
    disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))
}
