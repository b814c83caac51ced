//! A batch that is being written, record by record, at the end of a buffer.

#![forbid(unsafe_code)]

use super::batch::HEADER_BYTES;
use super::codec::Codec;
use super::crc::crc32c;
use super::fault::BatchFault;
use super::varint::{length_i32, length_i64, put, put_i32, put_i64};

/// A record to be appended. A text, bytes, or a key with a value become one with `into`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NewRecord<'a> {
    /// Unix ms, or [`NewRecord::NOW`].
    pub timestamp: i64,
    /// `None` for null.
    pub key: Option<&'a [u8]>,
    /// `None` for null.
    pub value: Option<&'a [u8]>,
    /// Names, each with its value; `None` for null.
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
}

impl<'a> NewRecord<'a> {
    /// The timestamp of a record that is dated when it is appended.
    pub const NOW: i64 = i64::MIN;

    /// A record without key and headers, dated now.
    #[must_use]
    pub fn of(value: &'a [u8]) -> NewRecord<'a> {
        NewRecord { timestamp: NewRecord::NOW, key: None, value: Some(value), headers: &[] }
    }

    /// The same with its time, if it has none yet.
    #[must_use]
    pub(crate) fn dated(self, now_ms: impl FnOnce() -> i64) -> NewRecord<'a> {
        let timestamp = if self.timestamp == NewRecord::NOW { now_ms() } else { self.timestamp };
        NewRecord { timestamp, ..self }
    }
}

impl<'a> From<&'a str> for NewRecord<'a> {
    fn from(value: &'a str) -> NewRecord<'a> {
        NewRecord::of(value.as_bytes())
    }
}

impl<'a> From<&'a [u8]> for NewRecord<'a> {
    fn from(value: &'a [u8]) -> NewRecord<'a> {
        NewRecord::of(value)
    }
}

impl<'a, const N: usize> From<&'a [u8; N]> for NewRecord<'a> {
    fn from(value: &'a [u8; N]) -> NewRecord<'a> {
        NewRecord::of(value)
    }
}

impl<'a> From<&'a String> for NewRecord<'a> {
    fn from(value: &'a String) -> NewRecord<'a> {
        NewRecord::of(value.as_bytes())
    }
}

impl<'a> From<&'a Vec<u8>> for NewRecord<'a> {
    fn from(value: &'a Vec<u8>) -> NewRecord<'a> {
        NewRecord::of(value)
    }
}

impl<'a, K: AsRef<[u8]> + ?Sized, V: AsRef<[u8]> + ?Sized> From<(&'a K, &'a V)> for NewRecord<'a> {
    fn from((key, value): (&'a K, &'a V)) -> NewRecord<'a> {
        NewRecord { key: Some(key.as_ref()), ..NewRecord::of(value.as_ref()) }
    }
}

/// Where it begins, and what its header will say.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenBatch {
    start: usize,
    count: i32,
    base_timestamp: i64,
    max_timestamp: i64,
}

impl Default for OpenBatch {
    fn default() -> OpenBatch {
        OpenBatch::at(0)
    }
}

/// What a header says that does not follow from the records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) codec: Codec,
    /// Id, epoch and the sequence of the first record; −1 each without one.
    pub(crate) producer: (i64, i16, i32),
    pub(crate) transactional: bool,
    pub(crate) control: bool,
}

impl Default for Stamp {
    fn default() -> Stamp {
        let producer = (-1, -1, -1);
        Stamp { codec: Codec::None, producer, transactional: false, control: false }
    }
}

/// A record that fits, and its lengths: they stand in front, and so nothing is written twice.
pub(crate) struct Measured {
    timestamp: i64,
    delta: i64,
    length: i32,
    /// It takes, with its length in front.
    pub(crate) bytes: usize,
}

impl OpenBatch {
    /// A batch without records, whose header is to be at `start`.
    pub(crate) fn at(start: usize) -> OpenBatch {
        OpenBatch { start, count: 0, base_timestamp: -1, max_timestamp: -1 }
    }

    /// Where its header is.
    pub(crate) fn start(&self) -> usize {
        self.start
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(crate) fn record_count(&self) -> usize {
        usize::try_from(self.count).unwrap_or(0)
    }

    /// How long a record would be as the next one.
    // What it returns goes through memory otherwise, and waits for the stores. Without `always` that depends on code elsewhere.
    #[inline(always)]
    pub(crate) fn measure(&self, record: &NewRecord<'_>) -> Result<Measured, BatchFault> {
        let timestamp = record.timestamp;
        let base_timestamp = if self.count == 0 { timestamp } else { self.base_timestamp };
        let delta = timestamp.wrapping_sub(base_timestamp);
        let bytes = length_of(record)
            .and_then(|parts| parts.checked_add(1 + length_i64(delta) + length_i32(self.count)))
            .filter(|_| self.count < i32::MAX)
            .ok_or(BatchFault::TooLarge)?;
        let length = i32::try_from(bytes).map_err(|_| BatchFault::TooLarge)?;
        Ok(Measured { timestamp, delta, length, bytes: length_i32(length) + bytes })
    }

    /// Writes the record that was measured, and before the first one room for the header.
    #[inline]
    pub(crate) fn write(&mut self, out: &mut Vec<u8>, measured: &Measured, record: &NewRecord<'_>) {
        if self.count == 0 {
            (self.base_timestamp, self.max_timestamp) = (measured.timestamp, measured.timestamp);
            out.resize(self.start + HEADER_BYTES, 0);
        }
        // Room for all at once: a Vec that grows by each byte has its length in memory, and the next byte waits for it.
        let at = out.len();
        out.resize(at + measured.bytes, 0);
        let mut room = out.get_mut(at..).unwrap_or_default();
        put_i32(&mut room, measured.length);
        // No attribute has a meaning yet.
        put(&mut room, 0);
        put_i64(&mut room, measured.delta);
        put_i32(&mut room, self.count);
        put_parts(&mut room, record);
        self.count += 1;
        self.max_timestamp = self.max_timestamp.max(measured.timestamp);
    }

    /// Writes the header in front of the records: base offset 0 and leader epoch −1, as clients send it.
    #[inline]
    pub(crate) fn seal(self, out: &mut [u8], stamp: &Stamp) -> Result<(), BatchFault> {
        let batch = out.get_mut(self.start..).unwrap_or_default();
        let length =
            i32::try_from(batch.len().saturating_sub(12)).map_err(|_| BatchFault::TooLarge)?;
        let (producer_id, producer_epoch, base_sequence) = stamp.producer;
        let attributes = u16::from(stamp.codec.id())
            | if stamp.transactional { 16 } else { 0 }
            | if stamp.control { 32 } else { 0 };
        let mut put = |at: usize, bytes: &[u8]| {
            if let Some(field) = batch.get_mut(at..at + bytes.len()) {
                field.copy_from_slice(bytes);
            }
        };
        put(8, &length.to_be_bytes());
        put(12, &(-1_i32).to_be_bytes());
        put(16, &[2]);
        put(21, &attributes.to_be_bytes());
        put(23, &(self.count - 1).to_be_bytes());
        put(27, &self.base_timestamp.to_be_bytes());
        put(35, &self.max_timestamp.to_be_bytes());
        put(43, &producer_id.to_be_bytes());
        put(51, &producer_epoch.to_be_bytes());
        put(53, &base_sequence.to_be_bytes());
        put(57, &self.count.to_be_bytes());
        let crc = crc32c(batch.get(21..).unwrap_or_default());
        if let Some(field) = batch.get_mut(17..21) {
            field.copy_from_slice(&crc.to_be_bytes());
        }
        Ok(())
    }
}

/// Bytes of key, value and headers; `None` if a length does not fit 31 bits.
#[inline]
fn length_of(record: &NewRecord<'_>) -> Option<usize> {
    let NewRecord { key, value, headers, .. } = *record;
    let mut length = length_of_nullable(key)?.checked_add(length_of_nullable(value)?)?;
    length += length_i32(i32::try_from(headers.len()).ok()?);
    for (key, value) in headers {
        length = length.checked_add(length_of_nullable(Some(key.as_bytes()))?)?;
        length = length.checked_add(length_of_nullable(*value)?)?;
    }
    Some(length)
}

#[inline]
fn length_of_nullable(bytes: Option<&[u8]>) -> Option<usize> {
    let Some(bytes) = bytes else { return Some(length_i32(-1)) };
    Some(length_i32(i32::try_from(bytes.len()).ok()?) + bytes.len())
}

#[inline]
fn put_parts(room: &mut &mut [u8], record: &NewRecord<'_>) {
    let NewRecord { key, value, headers, .. } = *record;
    put_nullable(room, key);
    put_nullable(room, value);
    put_i32(room, length_that_fits(headers.len()));
    for (key, value) in headers {
        put_nullable(room, Some(key.as_bytes()));
        put_nullable(room, *value);
    }
}

#[inline]
fn put_nullable(room: &mut &mut [u8], bytes: Option<&[u8]>) {
    match bytes {
        None => put_i32(room, -1),
        Some(bytes) => {
            put_i32(room, length_that_fits(bytes.len()));
            if let Some(room) = room.split_off_mut(..bytes.len()) {
                room.copy_from_slice(bytes);
            }
        }
    }
}

/// A length that [`length_of`] has let pass.
fn length_that_fits(length: usize) -> i32 {
    i32::try_from(length).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::super::varint::read_i32;
    use super::*;

    #[test]
    fn the_widest_integers_in_a_row_are_all_written() {
        let mut open =
            OpenBatch { start: 0, count: i32::MAX - 1, base_timestamp: 0, max_timestamp: 0 };
        let headers = &[("name", None)];
        let record = NewRecord { timestamp: i64::MIN, key: None, value: None, headers };
        let measured = open.measure(&record).unwrap();
        let mut out = Vec::new();
        open.write(&mut out, &measured, &record);
        assert_eq!(out.len(), measured.bytes);
        let mut rest = out.as_slice();
        assert_eq!(read_i32(&mut rest), Some(measured.length));
        // Attributes, ten bytes of timestamp, five of offset, no key, no value, one header without a value.
        assert_eq!(rest.len(), 1 + 10 + 5 + 1 + 1 + 1 + 5 + 1);
        assert!(rest.ends_with(b"\x08name\x01"), "{rest:?}");
    }
}
