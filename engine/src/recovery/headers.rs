//! Rebuilds the indexes of a host's active segment from batch headers, after a crash of the process alone.
//!
//! The page cache has all that was written, whole but for the last write, so only the last batch is checked. Index files that
//! the host left are not believed: Kafka makes room for entries before they come, and leaves those of what it truncated
//! behind the ones that count (`AbstractIndex.truncateToEntries0`).

#![forbid(unsafe_code)]

use super::Opening;
use super::segments::{Loaded, write_indexes};
use crate::error::{Error, Result};
use crate::log::{KnownHeaders, LogShared};
use crate::segment::{Headers, IndexWriter, Scanned, Scanner, Segment, Tail, names};
use std::sync::Arc;

/// `None` if the file is not whole batches up to its end.
pub(super) fn walk(
    shared: &LogShared,
    opening: &Opening<'_>,
    base: i64,
    bytes: u32,
) -> Result<Option<Loaded>> {
    let path = names::path(&opening.dir, base, names::LOG);
    let segment = Segment::new(path, base, Vec::new());
    let file = segment.file(&shared.open_files)?;
    let read = |e| Error::io("read", segment.path(), e);
    let (index, mut writer) = IndexWriter::new(base, opening.config.index_interval_bytes);
    let mut headers = Headers::new(&file, bytes.into());
    let mut known = KnownHeaders::new(base);
    let (mut position, mut last, mut end_offset) = (0, 0, base);
    while position < bytes {
        let Some(header) = headers.at(position.into()).map_err(read)? else { return Ok(None) };
        let end = u32::try_from(header.total_bytes()).ok().and_then(|n| position.checked_add(n));
        let in_order = header.base_offset >= end_offset
            && header.last_offset_delta >= 0
            && header.last_offset() - base <= i64::from(i32::MAX);
        let Some(end) = end.filter(|end| in_order && *end <= bytes) else { return Ok(None) };
        writer.on_batch(&header, position);
        known.push(position, header);
        (last, position, end_offset) = (position, end, header.next_offset());
    }
    let mut scanner = Scanner::new(Arc::clone(&file), base, last.into(), base, bytes.into());
    if !matches!(scanner.step().map_err(read)?, Scanned::Batch { .. } | Scanned::End) {
        return Ok(None);
    }
    writer.seal();
    write_indexes(opening, base, &index, false)?;
    let entries_on_disk = (index.offset_entries(), index.time_entries());
    segment.trust_from(last);
    segment.set_max_timestamp(writer.max_timestamp());
    segment.set_index(index);
    let tail = Tail { end_offset, bytes };
    segment.publish_tail(tail);
    let whole = Loaded::whole(Arc::new(segment), Some(writer), entries_on_disk, tail);
    Ok(Some(Loaded { known, ..whole }))
}
