//! Classifies the bytes of a segment where the next batch should begin and no intact batch does.
//!
//! Only what an interrupted write leaves may be cut as a torn tail: a part of a batch, or zeros. Records of another
//! message format are somebody's data, and so is anything else that no crash leaves there.
//!
//! ```text
//! message formats 0 and 1      8 offset · 4 size · 4 CRC-32 of the rest · 1 magic · 1 attributes · …
//! message format 2             8 offset · 4 size · 4 leader epoch · 1 magic · 4 CRC-32C · …
//! ```

#![forbid(unsafe_code)]

use super::bit_rot::{BATCH_BYTES_MAX, bit_of};
use crate::format::{Batch, BatchFault};
use crate::io::FileRef;
use crate::segment::Headers;
use std::io;

/// Bytes before those that the size counts.
const OVERHEAD: u64 = 12;
/// Bytes up to the magic, with it.
const PRELUDE: usize = 17;
/// The smallest size of a message in format 0: checksum, magic, attributes and two lengths.
const SIZE_MIN: u64 = 14;
/// A larger first message is not read to check it; no broker takes one.
const CHECKED_BYTES_MAX: u64 = 256 << 20;
/// Later formats than this are taken for chance.
const MAGIC_MAX: i8 = 8;

/// What such bytes are.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum TailKind {
    /// A part of a batch, or zeros: an interrupted write leaves that.
    Torn,
    /// Whole records of another message format.
    OtherFormat(LegacyRange),
    /// No writer of logs leaves this, with or without a crash.
    Foreign,
}

/// Records of another message format that follow each other.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct LegacyRange {
    /// The byte after the last of them.
    pub(super) end: u64,
    /// The offset after the last of them.
    pub(super) next_offset: i64,
    /// Their format.
    pub(super) magic: i8,
}

impl LegacyRange {
    pub(super) fn fault(&self) -> BatchFault {
        BatchFault::Magic(self.magic)
    }
}

/// Classifies the bytes `[position, end)` of a segment, where a batch from `next_offset` on should begin.
pub(super) fn classify(
    file: &FileRef,
    position: u64,
    end: u64,
    next_offset: i64,
    is_replica: bool,
) -> io::Result<TailKind> {
    let mut headers = Headers::new(file, end);
    if let Some(stretch) = other_format(&mut headers, position, next_offset, is_replica)? {
        return Ok(TailKind::OtherFormat(stretch));
    }
    let length = usize::try_from(end - position).unwrap_or(usize::MAX).min(8);
    let Some(offset) = headers.bytes(position, length)?.first_chunk::<8>() else {
        return Ok(TailKind::Torn);
    };
    // If the offset spans two sectors, either may be lost, which makes it lower than it was.
    let highest = next_offset.saturating_add(i32::MAX.into());
    match (0..=highest).contains(&i64::from_be_bytes(*offset)) {
        true => Ok(TailKind::Torn),
        false => Ok(TailKind::Foreign),
    }
}

/// True if whole records of another message format begin at `position`.
pub(crate) fn is_other_format(file: &FileRef, position: u64, end: u64, is_replica: bool) -> bool {
    matches!(other_format(&mut Headers::new(file, end), position, 0, is_replica), Ok(Some(_)))
}

/// True if a byte of `[position, end)` is not zero.
pub(super) fn has_content(file: &FileRef, position: u64, end: u64) -> io::Result<bool> {
    let mut buffer = vec![0; 256 << 10];
    let mut at = position;
    while at < end {
        let most = usize::try_from(end - at).unwrap_or(usize::MAX).min(buffer.len());
        let part = buffer.get_mut(..most).unwrap_or_default();
        let read = file.read_up_to(part, at)?;
        if part.iter().take(read).any(|byte| *byte != 0) {
            return Ok(true);
        }
        if read == 0 {
            break;
        }
        at += read as u64;
    }
    Ok(false)
}

/// One message or batch, by the fields that all formats have.
struct Prelude {
    offset: i64,
    size: u64,
    magic: i8,
}

/// Reads them at `at`; `None` if what is there cannot be a whole message.
fn prelude(headers: &mut Headers<'_>, at: u64) -> io::Result<Option<Prelude>> {
    if headers.end().saturating_sub(at) < OVERHEAD + SIZE_MIN {
        return Ok(None);
    }
    let bytes = headers.bytes(at, PRELUDE)?;
    let (Some(offset), Some(size), Some(magic)) = (
        bytes.first_chunk::<8>(),
        bytes.get(8..).and_then(<[u8]>::first_chunk::<4>),
        bytes.get(16),
    ) else {
        return Ok(None);
    };
    let (offset, magic) = (i64::from_be_bytes(*offset), magic.cast_signed());
    let size = u64::try_from(i32::from_be_bytes(*size)).unwrap_or(0);
    let fits = size >= SIZE_MIN && at + OVERHEAD + size <= headers.end();
    Ok(Some(Prelude { offset, size, magic }).filter(|_| fits))
}

fn other_format(
    headers: &mut Headers<'_>,
    position: u64,
    next_offset: i64,
    is_replica: bool,
) -> io::Result<Option<LegacyRange>> {
    let Some(first) = prelude(headers, position)? else { return Ok(None) };
    let is_other = match first.magic {
        0 | 1 => old_checksum_holds(headers, position, &first)?,
        3..=MAGIC_MAX => !is_batch_with_bad_magic(headers, position, &first, is_replica)?,
        _ => false,
    };
    if !is_other {
        return Ok(None);
    }
    let mut stretch = LegacyRange { end: position, next_offset, magic: first.magic };
    while let Some(next) = prelude(headers, stretch.end)? {
        if next.magic != first.magic || next.offset < stretch.next_offset {
            break;
        }
        // An old compressed message has the offset of its last record.
        stretch.next_offset = next.offset.saturating_add(1);
        stretch.end += OVERHEAD + next.size;
    }
    // Only its size can tell a batch of a later format from random bytes: all of it has to follow.
    let is_sure = first.magic < 2 || stretch.end == headers.end();
    Ok(Some(stretch).filter(|stretch| is_sure && stretch.end > position))
}

fn old_checksum_holds(headers: &mut Headers<'_>, at: u64, first: &Prelude) -> io::Result<bool> {
    if first.size > CHECKED_BYTES_MAX {
        return Ok(false);
    }
    let total = usize::try_from(OVERHEAD + first.size).unwrap_or(usize::MAX);
    let bytes = headers.bytes(at, total)?;
    let stored = bytes.get(12..).and_then(<[u8]>::first_chunk::<4>).copied();
    let mut crc = flate2::Crc::new();
    crc.update(bytes.get(16..).unwrap_or_default());
    Ok(stored.map(u32::from_be_bytes) == Some(crc.sum()))
}

/// True for a batch of format 2 whose magic has changed. The last one of a replica's segment may have one more flipped bit: it is kept
/// as damage and copied again, where another log would cut it.
fn is_batch_with_bad_magic(
    headers: &mut Headers<'_>,
    at: u64,
    first: &Prelude,
    is_replica: bool,
) -> io::Result<bool> {
    if first.size > CHECKED_BYTES_MAX {
        return Ok(false);
    }
    let total = usize::try_from(OVERHEAD + first.size).unwrap_or(usize::MAX);
    let mut bytes = headers.bytes(at, total)?.to_vec();
    if let Some(magic) = bytes.get_mut(16) {
        *magic = 2;
    }
    Ok(match Batch::check(&bytes) {
        Err(BatchFault::Crc { expected, found })
            if is_replica && at + total as u64 == headers.end() =>
        {
            total as u64 <= BATCH_BYTES_MAX && bit_of(expected ^ found, total).is_some()
        }
        checked => checked.is_ok(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{BatchBuilder, Codec};
    use crate::io::{BackendChoice, OpenMode};

    /// A message as Kafka wrote it before version 0.11.
    pub(in crate::recovery) fn old_message(offset: i64, magic: u8, value: &[u8]) -> Vec<u8> {
        let mut rest = vec![magic, 0];
        if magic == 1 {
            rest.extend(1_400_000_000_000_i64.to_be_bytes());
        }
        rest.extend((-1_i32).to_be_bytes());
        rest.extend(u32::try_from(value.len()).unwrap().to_be_bytes());
        rest.extend(value);
        let mut crc = flate2::Crc::new();
        crc.update(&rest);
        let mut message = offset.to_be_bytes().to_vec();
        message.extend(u32::try_from(rest.len() + 4).unwrap().to_be_bytes());
        message.extend(crc.sum().to_be_bytes());
        message.extend(rest);
        message
    }

    fn met(bytes: &[u8], next_offset: i64) -> TailKind {
        met_in(bytes, next_offset, false)
    }

    fn met_in(bytes: &[u8], next_offset: i64, is_replica: bool) -> TailKind {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x");
        std::fs::write(&path, bytes).unwrap();
        let disk = crate::io::open(dir.path(), BackendChoice::Plain).unwrap();
        let file = disk.open(&path, OpenMode::Read).unwrap();
        classify(&file, 0, bytes.len() as u64, next_offset, is_replica).unwrap()
    }

    #[test]
    fn records_of_other_formats_are_told_from_torn_batches_and_from_what_is_no_log() {
        for magic in [0, 1] {
            let two = [old_message(7, magic, b"one"), old_message(9, magic, b"two")].concat();
            let stretch =
                LegacyRange { end: two.len() as u64, next_offset: 10, magic: magic.cast_signed() };
            assert_eq!(met(&two, 7), TailKind::OtherFormat(stretch.clone()));
            let torn = [&two[..], &two[..20]].concat();
            assert_eq!(met(&torn, 7), TailKind::OtherFormat(stretch), "up to the last whole one");
            let mut bad = two.clone();
            bad[25] ^= 1;
            assert_eq!(met(&bad, 7), TailKind::Torn, "a checksum that does not hold says nothing");
        }
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(1, None, Some(b"value"), &[]).unwrap();
        let batch = builder.build().unwrap();
        for cut in [1, 7, 8, 11, 17, 60, batch.len() - 1] {
            assert_eq!(met(&batch[..cut], 0), TailKind::Torn, "{cut} bytes of a batch");
        }
        let mut magic = batch.clone();
        magic[16] = 3;
        assert_eq!(met(&magic, 0), TailKind::Torn, "its checksum says that it is of format 2");
        magic[30] ^= 1;
        assert!(matches!(met(&magic, 0), TailKind::OtherFormat(_)), "a later format");
        assert_eq!(met_in(&magic, 0, true), TailKind::Torn, "one more bit is flipped");
        magic[31] ^= 1;
        assert!(matches!(met_in(&magic, 0, true), TailKind::OtherFormat(_)));
        assert_eq!(met(&[0; 100], 5), TailKind::Torn);
        for foreign in [&b"{\"a\": 1}\n{\"a\": 2}\n"[..], &[0x1f, 0x8b, 8, 0, 1, 2, 3, 4, 5, 6]] {
            assert_eq!(met(foreign, 5), TailKind::Foreign);
        }
    }
}
