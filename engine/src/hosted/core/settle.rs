//! Syncs all of a hosted log to its segments: before and after the host changes bytes that it has reported, and at the close.

#![forbid(unsafe_code)]

use super::super::{LogPlace, TruncationState};
use super::{Core, JournalProgress, open_segment, segments_of};
use crate::checkpoint;
use crate::error::{Error, Result};
use crate::hosts::{SYNCED, being_cut, forget_registration, remove_synced};
use crate::io::{self, OpenMode};
use crate::journal::{self, EntryKind, EntryRef, session_of};
use crate::offset::Offset;
use crate::planted::{Bug, planted};
use crate::segment::names;
use crate::session;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Core {
    /// A log is going to be truncated or reset, or was: syncs it as it is, and undoes in the journal all it
    /// had of it. Before the host touches its files this leaves nothing that a restart could put beside what
    /// it makes of them; after it, nothing that was there before can come back behind what is appended next.
    pub(super) fn cut(&mut self, number: usize) -> Result<JournalProgress> {
        let Some(log) = self.logs.get_mut(&number) else { return Ok(JournalProgress::All) };
        if log.sync.is_some() {
            return Ok(JournalProgress::Later);
        }
        if self.commit.journal.in_flight() > 0 || self.commit.journal.has_open_frame() {
            // Their marks are of offsets that other records may get.
            self.submit();
            self.draining = true;
            return Ok(JournalProgress::Later);
        }
        let (end, folder, asked, log_end, from) = {
            let mut told = log.state.told();
            let from =
                told.cut.take().map_or(told.end.segment_base, |cut| cut.min(told.end.segment_base));
            told.rolled.clear();
            let (asked, log_end) = match told.cutting {
                TruncationState::Asked(offset) => (true, offset.min(told.end.offset)),
                TruncationState::No | TruncationState::Done => (false, told.end.offset),
            };
            (
                told.end,
                self.dir.join(&told.folder),
                asked,
                log_end,
                from.min(log.synced.segment_base),
            )
        };
        for base in segments_of(self.disk.as_ref(), &folder)? {
            if base >= from.0 {
                open_segment(self.disk.as_ref(), &mut log.files, &folder, base)?;
            }
        }
        if !log.files.contains_key(&end.segment_base.0) {
            self.lost_sight = true;
            log.state.told().cut.get_or_insert(from);
            return Ok(JournalProgress::Later);
        }
        if !planted(Bug::HostedCutUnsynced) {
            for (base, file) in &log.files {
                let path = names::path(&folder, *base, names::LOG);
                file.sync_data().map_err(|e| Error::io("sync", path, e))?;
            }
            self.disk.sync_dir(&folder).map_err(|e| Error::io("sync", &folder, e))?;
        }
        // Before the journal forgets it: what the log was, or keeps, is synced.
        let stated = if log_end < end.offset { being_cut(log_end) } else { log_end.0 };
        log.says_cut = stated < 0;
        self.stated.insert(log.state.name.clone(), stated);
        checkpoint::write_offsets(self.disk.as_ref(), &self.dir.join(SYNCED), &self.stated)?;
        let stretch = EntryRef {
            kind: EntryKind::Cut,
            partition: &log.state.name,
            topic_id: log.topic_id,
            segment_base: 0,
            position: 0,
            offset: log_end.0,
            next_offset: log_end.0,
        };
        if !self.commit.journal.add(number, &stretch, &[]) {
            // All that it holds of this log is synced or cut away, and need not keep a file from use.
            log.synced = LogPlace { offset: Offset(i64::MAX), ..end };
            self.commit.note_progress();
            log.state.told().cut.get_or_insert(from);
            return Ok(JournalProgress::Later);
        }
        self.shared.counts.cuts.fetch_add(1, Ordering::Relaxed);
        log.asked = asked;
        log.rolled.clear();
        log.files.clear();
        log.unstated = None;
        (log.taken, log.synced, log.named) = (end, end, end.segment_base.0);
        log.in_frames.push_back(end);
        self.submit();
        // Bytes may have come behind it.
        Ok(JournalProgress::Later)
    }

    /// The host is done: what is only in the journal goes to the segments, and the journal goes.
    pub(in crate::hosted) fn finish(&mut self) -> Result<()> {
        self.commit.end_growth();
        for log in self.logs.values() {
            let (folder, released) = {
                let told = log.state.told();
                (self.dir.join(&told.folder), told.released)
            };
            let bases =
                if released { Vec::new() } else { segments_of(self.disk.as_ref(), &folder)? };
            for base in bases.into_iter().filter(|base| *base >= log.synced.segment_base.0) {
                let path = names::path(&folder, base, names::LOG);
                let file = match log.files.get(&base) {
                    Some(file) => Ok(Arc::clone(file)),
                    None => self.disk.open(&path, OpenMode::Read),
                };
                let synced = file.and_then(|file| file.sync_data());
                synced.map_err(|e| Error::io("sync", path, e))?;
            }
            if !released {
                self.disk.sync_dir(&folder).map_err(|e| Error::io("sync", &folder, e))?;
            }
        }
        self.commit.check_fs_health().map_err(|e| Error::io("sync", &self.dir, e))?;
        let disk = self.disk.as_ref();
        let entries = disk.list(&self.dir).map_err(|e| Error::io("list", &self.dir, e))?;
        let ours = |name: &str| session_of(name) == Some(self.session.number);
        let paths: Vec<PathBuf> =
            entries.iter().filter(|e| ours(&e.name)).map(|e| self.dir.join(&e.name)).collect();
        journal::remove(disk, &self.dir, &paths)?;
        io::remove_health_probes(disk, &self.dir)
            .map_err(|e| Error::io("remove files in", &self.dir, e))?;
        if self.marks_clean {
            checkpoint::write_clean_shutdown(disk, &self.dir, -1)?;
        }
        match checkpoint::read_clean_shutdown(disk, &self.dir)? {
            Some(_) => {
                session::remove(disk, &self.dir)?;
                remove_synced(disk, &self.dir)?;
                forget_registration(disk, &self.dir)
            }
            // The host did not end well: the next open is to know how far its segments are good.
            None => {
                let ends =
                    self.logs.values().map(|log| (log.state.name.clone(), log.state.told().end));
                self.stated.extend(ends.map(|(name, end)| (name, end.offset.0)));
                self.write_stated()
            }
        }
    }
}
