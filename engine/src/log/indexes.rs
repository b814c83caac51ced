//! Loads the index files of a segment on first use, checks them against the log, and rebuilds them if they are corrupt.

#![forbid(unsafe_code)]

use super::shared::LogShared;
use crate::error::{Error, Result};
use crate::io::OpenMode;
use crate::segment::{
    Headers, IndexWriter, OpenFiles, Scanned, Scanner, Segment, SegmentIndex, names,
};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl LogShared {
    /// The index of a segment, read from its files on first use and rebuilt if they are not sound.
    pub(crate) fn index<'s>(&self, segment: &'s Arc<Segment>) -> Result<&'s SegmentIndex> {
        if let Some(index) = segment.loaded_index() {
            return Ok(index);
        }
        let index = segment.index_or_load(|| {
            let tail = segment.tail();
            match read_index(self, segment, tail.bytes.into(), Lag::None) {
                Ok((index, _)) => Ok(index),
                Err(reason) => self.rebuild_index(segment, &reason),
            }
        })?;
        self.note_gap_after(segment, index)?;
        Ok(index)
    }

    fn rebuild_index(&self, segment: &Arc<Segment>, reason: &str) -> Result<SegmentIndex> {
        tracing::warn!(
            partition = %self.name, segment = %segment.path().display(), reason,
            "index rebuilt from the log"
        );
        self.indexes_rebuilt.fetch_add(1, Ordering::Relaxed);
        let file = segment.file(&self.open_files)?;
        let (index, mut writer) =
            IndexWriter::new(segment.base_offset(), self.config.load().index_interval_bytes);
        let base = segment.base_offset();
        let mut scanner = Scanner::new(file, base, 0, base, segment.tail().bytes.into());
        let mut has_batches = false;
        loop {
            match scanner.step().map_err(|e| Error::io("read", segment.path(), e))? {
                Scanned::Batch { position, batch } => {
                    let position = u32::try_from(position).unwrap_or(u32::MAX);
                    writer.on_batch(batch.header(), position);
                    has_batches = true;
                }
                Scanned::Damage { .. } => {}
                Scanned::TornTail { .. } | Scanned::End => break,
            }
        }
        writer.seal();
        // One without any batch may be of another format: its files are left to who reads that.
        if has_batches {
            // A segment that was replaced meanwhile has no files of this name any more.
            let _renaming = self.cleaned.renaming();
            if !segment.is_retired() {
                self.store_index(base, &index)?;
            }
        }
        Ok(index)
    }

    /// Replaces a sealed segment's index files: whoever opens the directory next believes them.
    fn store_index(&self, base: i64, index: &SegmentIndex) -> Result<()> {
        let disk = self.open_files.disk();
        for (suffix, bytes) in
            [(names::INDEX, index.offset_file(0)), (names::TIME_INDEX, index.time_file(0))]
        {
            let path = names::path(&self.dir, base, suffix);
            super::write_index(disk.as_ref(), &path, &bytes, 0)?
                .sync_data()
                .map_err(|e| Error::io("sync", &path, e))?;
        }
        Ok(())
    }
}

/// Whether index files may end before their log does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lag {
    None,
    /// Those of a process that was killed: it brought them up to date every few megabytes.
    Some,
}

/// Reads a segment's two index files.
///
/// # Errors
/// A sentence that says why they cannot be used.
pub(crate) fn read_index(
    log: &LogShared,
    segment: &Segment,
    log_bytes: u64,
    lag: Lag,
) -> std::result::Result<(SegmentIndex, IndexWriter), String> {
    let read = |suffix: &str| -> std::result::Result<Vec<u8>, String> {
        let path = names::path(&log.dir, segment.base_offset(), suffix);
        read_file(&log.open_files, &path).map_err(|e| format!("{suffix} file: {e}"))
    };
    let (offsets, times) = (read(names::INDEX)?, read(names::TIME_INDEX)?);
    let loaded = IndexWriter::from_files(
        segment.base_offset(),
        log.config.load().index_interval_bytes,
        &offsets,
        &times,
        log_bytes,
    )?;
    // A log with timestamps always ends its time index with the largest; an emptied file shows.
    let (index, _) = &loaded;
    if index.time_entries() == 0 && index.offset_entries() > 0 {
        return Err("the time index is empty though the offset index is not".into());
    }
    if lag == Lag::None && entries_are_missing(log, segment, index, log_bytes)? {
        return Err("the offset index ends long before the log does".into());
    }
    check_entries_against_log(log, segment, index, log_bytes)?;
    Ok(loaded)
}

/// Compares the first, the last and some entries between with the batches they point at.
fn check_entries_against_log(
    log: &LogShared,
    segment: &Segment,
    index: &SegmentIndex,
    log_bytes: u64,
) -> std::result::Result<(), String> {
    /// A full comparison would read the log; this many reads find a shifted or stale file.
    const SAMPLES: usize = 8;
    let entries = index.offset_entries();
    let file = segment.file(&log.open_files).map_err(|e| e.to_string())?;
    let mut headers = Headers::new(&file, log_bytes);
    for sample in 0..SAMPLES.min(entries) {
        let at = if sample == 0 { entries - 1 } else { sample * entries / SAMPLES };
        let Some(entry) = index.offset_entry(at) else { continue };
        let header = headers.whole_at(entry.position.into()).map_err(|e| e.to_string())?.map_err(
            |fault| format!("entry {at} of the offset index points at no batch: {fault}"),
        )?;
        // An append of several batches may have one entry, for the last offset of them all (4.0).
        let offset = segment.base_offset() + i64::from(entry.relative_offset);
        if header.base_offset > offset || header.base_offset < segment.base_offset() {
            return Err(format!("entry {at} of the offset index points at another batch"));
        }
    }
    check_last_time(segment, index, &mut headers)
}

/// Compares the last entry of the time index with its batch: it says how late the records of the segment are.
fn check_last_time(
    segment: &Segment,
    index: &SegmentIndex,
    headers: &mut Headers<'_>,
) -> std::result::Result<(), String> {
    let Some(entry) = index.last_time_entry() else { return Ok(()) };
    let offset = segment.base_offset() + i64::from(entry.relative_offset);
    let (before, _) = index.entries_around(entry.relative_offset);
    let mut position = before.map_or(0, |before| u64::from(before.position));
    // Where the log is damaged, nothing can be compared.
    while let Ok(header) = headers.whole_at(position).map_err(|e| e.to_string())? {
        if header.last_offset() >= offset {
            return match header.max_timestamp == entry.timestamp {
                true => Ok(()),
                false => Err("the last entry of the time index is not that of its batch".into()),
            };
        }
        position += header.total_bytes() as u64;
    }
    Ok(())
}

/// True if two or more entries should follow the last one. One may be missing in a sound file: the
/// distance to the next entry restarts at 0 when a log is reopened.
fn entries_are_missing(
    log: &LogShared,
    segment: &Segment,
    index: &SegmentIndex,
    log_bytes: u64,
) -> std::result::Result<bool, String> {
    let file = segment.file(&log.open_files).map_err(|e| e.to_string())?;
    let interval = u64::from(log.config.load().index_interval_bytes);
    let mut position = index.last_offset_entry().map_or(0, |e| u64::from(e.position));
    let (mut since, mut due, mut headers) = (0, 0, Headers::new(&file, log_bytes));
    while position < log_bytes && due < 2 {
        let header = headers.whole_at(position).map_err(|e| e.to_string())?;
        let Ok(header) = header else { break };
        if since > interval {
            (since, due) = (0, due + 1);
        }
        since += header.total_bytes() as u64;
        position += header.total_bytes() as u64;
    }
    Ok(due >= 2)
}

fn read_file(open_files: &OpenFiles, path: &Path) -> std::io::Result<Vec<u8>> {
    let file = open_files.disk().open(path, OpenMode::Read)?;
    let len = usize::try_from(file.len()?).map_err(std::io::Error::other)?;
    let mut bytes = vec![0; len];
    let read = file.read_up_to(&mut bytes, 0)?;
    bytes.truncate(read);
    Ok(bytes)
}
