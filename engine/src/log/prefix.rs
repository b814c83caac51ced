//! The part of a segment below an offset, for a backup that ends there.

#![forbid(unsafe_code)]

use super::LogShared;
use crate::error::Result;
use crate::segment::{Headers, Segment};
use std::sync::Arc;

/// The batches of a segment that end at or below an offset.
pub(crate) struct SegmentPrefix {
    /// Their bytes in the `.log` file.
    pub(crate) bytes: u32,
    /// The content of their `.index` file.
    pub(crate) offset_index: Vec<u8>,
    /// The content of their `.timeindex` file.
    pub(crate) time_index: Vec<u8>,
}

impl LogShared {
    /// Finds the batches of a segment that end at or below `end`.
    pub(crate) fn prefix(&self, segment: &Arc<Segment>, end: i64) -> Result<SegmentPrefix> {
        let tail = segment.tail();
        let mut bytes = tail.bytes;
        if end < tail.end_offset {
            let file = segment.file(&self.open_files)?;
            let mut headers = Headers::new(&file, tail.bytes.into());
            if let Some((position, _)) = self.locate(segment, &mut headers, end)? {
                bytes = u32::try_from(position).unwrap_or(bytes);
            }
        }
        let index = self.index(segment)?;
        let relative = u32::try_from(end - segment.base_offset()).unwrap_or(u32::MAX);
        let (offset_index, time_index) = index.files_before(bytes, relative);
        Ok(SegmentPrefix { bytes, offset_index, time_index })
    }
}
