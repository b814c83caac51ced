//! Lists the files of a partition at one time, and identifies those on which the check of one segment depends.
//!
//! | what a writer does | what differs afterwards |
//! |---|---|
//! | appends | nothing: what was written before stays as it is |
//! | rolls | the segment has a successor |
//! | deletes or compacts a segment | its indexes are missing, and then its log is missing or another file |
//! | truncates, resets | the successor is missing or another file, since newer segments go first; for the last one the file of intents |
//! | opens or closes the directory, or dies | the lock and the files of the session |
//!
//! The version of a sealed segment has nothing that changes with work on other segments, so its damage is confirmed beside any writer.

#![forbid(unsafe_code)]

use super::verify::State;
use crate::error::{Error, Result};
use crate::io::{Disk, FileId};
use crate::log::intent;
use crate::presence::{Present, present};
use crate::segment::names;
use crate::session::SessionFiles;
use std::path::Path;

/// The writer that has the data directory, or had it last. It differs after each open, each close and each crash.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct WriterState {
    pub(super) is_live: bool,
    pub(super) files: SessionFiles,
}

impl WriterState {
    /// True if the directory is closed cleanly, as the caller has said: no writer has come since.
    pub(super) fn is_closed(&self, state: State) -> bool {
        state == State::Clean && !self.is_live && !self.files.is_open()
    }
}

/// The files of a partition at one time.
pub(super) struct Listing {
    /// All files have to be whole: no writer has come since the directory was closed cleanly.
    pub(super) is_closed: bool,
    session: WriterState,
    /// The file of truncation intents, whose bytes differ after each truncation.
    intents: Option<(Option<FileId>, Vec<u8>)>,
    /// In order.
    pub(super) names: Vec<String>,
    /// A compacted segment is taking the place of others.
    pub(super) has_swap: bool,
    /// The logs by base offset. One that went after it was listed has no file.
    logs: Vec<(i64, Present)>,
}

/// All that the check of one segment assumes, and the files that tell so.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct SegmentVersion {
    pub(super) base: i64,
    log: Option<FileId>,
    has_indexes: [bool; 2],
    after: Successor,
    pub(super) is_closed: bool,
    /// An index is missing because a writer is deleting or replacing the segment, and renames the indexes before the log. If the
    /// writer has died, the next open finishes its work.
    pub(super) is_being_removed: bool,
    /// A truncation is under way, which cuts the log before the indexes.
    pub(super) is_being_cut: bool,
}

/// What tells that the end of a segment is the same.
#[derive(Clone, PartialEq, Eq)]
enum Successor {
    Segment { base: i64, log: Option<FileId> },
    Nothing { session: WriterState, intents: Option<(Option<FileId>, Vec<u8>)> },
}

impl SegmentVersion {
    /// The base offset of the next segment; `None` for the last one.
    pub(super) fn next_base(&self) -> Option<i64> {
        match self.after {
            Successor::Segment { base, .. } => Some(base),
            Successor::Nothing { .. } => None,
        }
    }
}

impl Listing {
    /// Lists a partition's directory once, and asks for each log which file it is.
    pub(super) fn read(
        disk: &dyn Disk,
        dir: &Path,
        session: WriterState,
        is_closed: bool,
    ) -> Result<Listing> {
        let intents = intent::read_bytes(disk, dir)?;
        let entries = disk.list(dir).map_err(|e| Error::io("list", dir, e))?;
        let mut names: Vec<String> = entries.into_iter().map(|entry| entry.name).collect();
        names.sort();
        let bases = names.iter().filter_map(|name| names::base_offset(name, names::LOG));
        let log = |base| Ok((base, present(disk, &names::path(dir, base, names::LOG))?));
        let logs = bases.map(log).collect::<Result<_>>()?;
        let has_swap = names.iter().any(|name| name.ends_with(names::SWAP));
        Ok(Listing { is_closed, session, intents, names, has_swap, logs })
    }

    /// The base offsets of the segments, in order.
    pub(super) fn bases(&self) -> impl DoubleEndedIterator<Item = i64> {
        self.logs.iter().map(|(base, _)| *base)
    }

    /// The version of the segment that has an offset. `None` if there is none, or if it or the next one went while they were listed.
    pub(super) fn segment_version_at(&self, offset: i64) -> Option<SegmentVersion> {
        let next = self.logs.partition_point(|(base, _)| *base <= offset);
        let (base, log) = *self.logs.get(next.checked_sub(1)?)?;
        let after = match self.logs.get(next) {
            Some((base, log)) => Successor::Segment { base: *base, log: (*log)? },
            None => Successor::Nothing { session: self.session, intents: self.intents.clone() },
        };
        let has_intent = self.intents.as_ref().is_some_and(|(_, bytes)| intent::is_standing(bytes));
        let indexes = [names::INDEX, names::TIME_INDEX].map(|suffix| format!("{base:020}{suffix}"));
        let has = |name: &String| self.names.binary_search(name).is_ok();
        let mut missing = indexes.iter().filter(|name| !has(name)).peekable();
        let is_being_removed = missing.peek().is_some()
            && (self.has_swap || has_intent || missing.all(|name| self.is_deleted(name)));
        Some(SegmentVersion {
            base,
            log: log?,
            has_indexes: indexes.each_ref().map(has),
            is_closed: self.is_closed,
            is_being_removed,
            is_being_cut: has_intent && matches!(after, Successor::Nothing { .. }),
            after,
        })
    }

    /// True if a file of this name was renamed, and waits to be unlinked.
    fn is_deleted(&self, name: &str) -> bool {
        let from = self.names.partition_point(|other| other.as_str() < name);
        let longer = self.names.get(from..).unwrap_or_default().iter();
        longer
            .take_while(|other| other.starts_with(name))
            .any(|other| other.ends_with(names::DELETED))
    }
}
