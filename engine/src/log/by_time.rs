//! Finds the first record at or after a timestamp.

#![forbid(unsafe_code)]

use super::segments::SegmentList;
use super::shared::LogShared;
use super::summaries::count_step;
use crate::error::{Error, Result};
use crate::format::Batch;
use crate::offset::Offset;
use crate::segment::{Headers, Segment, TimeEntry};
use std::sync::Arc;

impl LogShared {
    /// The first record at or after `timestamp` (Unix ms): its offset and timestamp. `None` when
    /// every record below `limit` is older.
    pub(super) fn record_since(&self, timestamp: i64, limit: i64) -> Result<Option<(i64, i64)>> {
        self.with_segments(|segments| self.first_at(segments, timestamp, limit))
    }

    fn first_at(
        &self,
        segments: &SegmentList,
        timestamp: i64,
        limit: i64,
    ) -> Result<Option<(i64, i64)>> {
        let offsets = self.offsets.snapshot();
        let mut from = 0;
        loop {
            let at = segments.first_since(from, timestamp, |segment| self.newest_of(segment))?;
            let Some(segment) = segments.get(at) else { return Ok(None) };
            from = at + 1;
            let is_newer = self.newest_of(segment)? >= timestamp;
            if !is_newer || segment.tail().end_offset <= offsets.log_start {
                continue;
            }
            let entry = self.index(segment)?.entry_before_time(timestamp);
            if let Some(found) = self.record_at_time(segment, entry, timestamp)? {
                return Ok(Some(found).filter(|(offset, _)| *offset < limit));
            }
        }
    }

    /// The largest timestamp of a segment; −1 if no record has one.
    pub(super) fn newest_of(&self, segment: &Arc<Segment>) -> Result<i64> {
        count_step();
        let in_index = self.index(segment)?.last_time_entry().map_or(-1, |entry| entry.timestamp);
        Ok(in_index.max(segment.max_timestamp()))
    }

    fn record_at_time(
        &self,
        segment: &Arc<Segment>,
        entry: Option<TimeEntry>,
        timestamp: i64,
    ) -> Result<Option<(i64, i64)>> {
        let file = segment.file(&self.open_files)?;
        let log_start = self.offsets.log_start();
        let base_offset = segment.base_offset();
        let mut headers = Headers::new(&file, segment.tail().bytes.into());
        // An entry names its batch by offset and time. If a bit of it has flipped, they do not agree, and the search begins where
        // it would begin without an entry.
        let known = match entry {
            Some(entry) => {
                let offset = base_offset + i64::from(entry.relative_offset);
                let found = self.locate(segment, &mut headers, offset)?;
                found.filter(|(_, header)| header.max_timestamp == entry.timestamp)
            }
            None => None,
        };
        let found = match known {
            Some(found) => Some(found),
            None => self.locate(segment, &mut headers, log_start.max(base_offset))?,
        };
        let Some((mut position, _)) = found else { return Ok(None) };
        while position < headers.end() {
            let header = segment.header(&mut headers, position)?;
            let total = header.total_bytes();
            if header.max_timestamp >= timestamp {
                let mut bytes = vec![0; total];
                file.read_exact_at(&mut bytes, position)
                    .map_err(|e| Error::io("read", segment.path(), e))?;
                let found = first_record_from(&bytes, log_start, timestamp).map_err(|fault| {
                    Error::Damaged {
                        path: segment.path().to_owned(),
                        position,
                        offset: Offset(header.base_offset),
                        next_offset: Offset(header.next_offset()),
                        fault,
                    }
                })?;
                if found.is_some() {
                    return Ok(found);
                }
            }
            position += total as u64;
        }
        Ok(None)
    }
}

fn first_record_from(
    bytes: &[u8],
    offset_min: i64,
    timestamp: i64,
) -> std::result::Result<Option<(i64, i64)>, crate::format::BatchFault> {
    let mut found = None;
    Batch::check(bytes)?.skim(|_, offset, time| {
        found = (time >= timestamp && offset >= offset_min).then_some((offset, time));
        found.is_none()
    })?;
    Ok(found)
}
