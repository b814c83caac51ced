//! Detects records that are missing between two segments, when no index or marker shows the loss.
//!
//! Offsets may be missing for good reasons: compaction leaves gaps, and so does a copy of a compacted log. Such gaps are everywhere in the
//! log. So a gap counts as a loss only if the topic is not compacted, and the offsets on both sides of it are contiguous. The check runs
//! when a segment is first read, which reads its end anyway: an open must not read every segment.

#![forbid(unsafe_code)]

use super::LogShared;
use crate::error::{Error, Result};
use crate::format::{BatchFault, BatchHeader};
use crate::offset::Offset;
use crate::segment::{DamagedRange, Headers, Segment, SegmentIndex, names};
use std::sync::Arc;

impl LogShared {
    /// Notes the records that are missing behind a segment whose index was just loaded.
    pub(super) fn note_gap_after(
        &self,
        segment: &Arc<Segment>,
        index: &SegmentIndex,
    ) -> Result<()> {
        if self.segment_behind(segment).is_none() {
            return Ok(());
        }
        let start = index.last_offset_entry().map_or(0, |entry| entry.position);
        self.dense_end(segment, start)?.map_or(Ok(()), |end| self.note_missing_behind(segment, end))
    }

    /// The next segment, if a gap before it may be a loss that is not known yet.
    fn segment_behind(&self, segment: &Arc<Segment>) -> Option<Arc<Segment>> {
        let segments = self.segments.load_full();
        let behind = segments.get(segments.place_of(segment)? + 1);
        let next = behind.filter(|_| !segment.ends_in_damage() && !self.may_have_gaps())?;
        let (from, to) = (segment.base_offset(), next.base_offset());
        // What lies further from the base could not have been in the segment: its records were given that place.
        let is_excused = to <= self.offsets.log_start() || to - from > i64::from(i32::MAX);
        (!is_excused).then(|| Arc::clone(next))
    }

    /// Notes the records that are missing between a segment whose records are dense up to `end`, and the next one.
    pub(super) fn note_missing_behind(&self, segment: &Arc<Segment>, end: i64) -> Result<()> {
        let Some(next) = self.segment_behind(segment) else { return Ok(()) };
        let to = next.base_offset();
        if end >= to || !self.begins_dense(&next)? {
            return Ok(());
        }
        let damage = DamagedRange {
            path: names::path(&self.dir, end, names::LOG),
            position: segment.tail().bytes.into(),
            length: 0,
            offset: Offset(end),
            next_offset: Offset(to),
            fault: BatchFault::Empty,
        };
        if segment.note_damage(damage.clone()) {
            self.report_damage(segment, &damage, "a segment is missing");
        }
        Ok(())
    }

    /// True if offsets may be missing with nothing lost.
    pub(super) fn may_have_gaps(&self) -> bool {
        self.config.load().cleanup_policy.compacts()
            || self.cleaned.offset().is_some()
            || self.name.topic().starts_with("__")
    }

    /// The offset after the last record, if from `start` on no record is missing.
    fn dense_end(&self, segment: &Arc<Segment>, start: u32) -> Result<Option<i64>> {
        let file = segment.file(&self.open_files)?;
        let mut headers = Headers::new(&file, segment.tail().bytes.into());
        let (mut position, mut end) = (u64::from(start), None);
        while position < headers.end() {
            let header = match segment.header(&mut headers, position) {
                Err(Error::Damaged { .. }) => return Ok(None),
                header => header?,
            };
            if !is_dense(&header) || end.is_some_and(|end| header.base_offset != end) {
                return Ok(None);
            }
            end = Some(header.next_offset());
            position += header.total_bytes() as u64;
        }
        Ok(end)
    }

    fn begins_dense(&self, segment: &Arc<Segment>) -> Result<bool> {
        if segment.tail().bytes == 0 {
            return Ok(true);
        }
        let file = segment.file(&self.open_files)?;
        let mut headers = Headers::new(&file, segment.tail().bytes.into());
        match segment.header(&mut headers, 0) {
            Err(Error::Damaged { .. }) => Ok(false),
            header => header.map(|h| is_dense(&h) && h.base_offset == segment.base_offset()),
        }
    }
}

/// True if no record of the batch is missing.
fn is_dense(header: &BatchHeader) -> bool {
    i64::from(header.record_count) == i64::from(header.last_offset_delta) + 1
}
