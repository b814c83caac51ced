//! Scans records as a stream, for their deltas and whether they have a key. It never holds a whole record, so a batch that inflates to
//! gigabytes takes 64 KiB of memory.

#![forbid(unsafe_code)]

use super::batch::Batch;
use super::codec::Codec;
use super::fault::BatchFault;
use super::inflate;
use std::io::{BufRead, BufReader, Read};

/// Most bytes that the records of a batch may have when they are decompressed: more than that no reader can hold.
pub(super) const INFLATED_BYTES_MAX: usize = i32::MAX as usize;

/// Bytes decompressed at a time.
const BUFFER_BYTES: usize = 64 << 10;

/// What is told of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Skimmed {
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) has_key: bool,
}

/// Reads the records of a batch in passing.
pub(super) struct Skimmer<'a> {
    codec: Codec,
    from: BufReader<Box<dyn Read + 'a>>,
    /// Number of the record at hand.
    record: i32,
    /// Bytes of it that are left.
    left: i64,
    /// Bytes that may still come of the batch.
    budget: usize,
}

impl<'a> Skimmer<'a> {
    /// Of a client's batch, or of one that is stored: what was taken once is read as long as it can be.
    pub(super) fn new(batch: &Batch<'a>, is_stored: bool) -> Result<Skimmer<'a>, BatchFault> {
        let codec = batch.header().attributes.codec()?;
        let from = inflate::reader(codec, batch.payload(), is_stored)?;
        let from = BufReader::with_capacity(BUFFER_BYTES, from);
        Ok(Skimmer { codec, from, record: 0, left: 0, budget: INFLATED_BYTES_MAX })
    }

    /// The next record, which there must be.
    pub(super) fn next(&mut self) -> Result<Skimmed, BatchFault> {
        // A length stands before the record and is no part of it.
        self.left = i64::MAX;
        self.left = self.read_i32()?.into();
        self.skip(1)?;
        let timestamp_delta = self.read_varint(10)?;
        let timestamp_delta =
            (timestamp_delta >> 1).cast_signed() ^ -(timestamp_delta & 1).cast_signed();
        let offset_delta = self.read_i32()?;
        let has_key = self.skip_nullable()?;
        self.skip_nullable()?;
        let headers = self.read_i32()?;
        if headers < 0 {
            return Err(self.too_long(headers.into()));
        }
        for _ in 0..headers {
            if !self.skip_nullable()? {
                return Err(BatchFault::HeaderKey { record: self.record });
            }
            self.skip_nullable()?;
        }
        if self.left != 0 {
            return Err(BatchFault::TrailingBytes(
                usize::try_from(self.left).unwrap_or(usize::MAX),
            ));
        }
        self.record += 1;
        Ok(Skimmed { timestamp_delta, offset_delta, has_key })
    }

    /// Checks that nothing is behind the last record.
    pub(super) fn end(&mut self) -> Result<(), BatchFault> {
        match self.buffer()?.len() {
            0 => Ok(()),
            more => Err(BatchFault::TrailingBytes(more)),
        }
    }

    fn buffer(&mut self) -> Result<&[u8], BatchFault> {
        self.from.fill_buf().map_err(|error| inflate::fault_of(self.codec, error))
    }

    fn skip(&mut self, length: i64) -> Result<(), BatchFault> {
        if length > self.left {
            return Err(self.too_long(length));
        }
        self.left -= length;
        let mut rest = usize::try_from(length).unwrap_or(0);
        self.budget = self
            .budget
            .checked_sub(rest)
            .ok_or(BatchFault::DecompressedSize { max: INFLATED_BYTES_MAX })?;
        while rest > 0 {
            let have = self.buffer()?.len().min(rest);
            if have == 0 {
                return Err(self.too_long(length));
            }
            self.from.consume(have);
            rest -= have;
        }
        Ok(())
    }

    /// Skips bytes with their length before them. False if they are null.
    fn skip_nullable(&mut self) -> Result<bool, BatchFault> {
        let length = self.read_i32()?;
        self.skip(length.max(0).into())?;
        Ok(length >= 0)
    }

    fn read_i32(&mut self) -> Result<i32, BatchFault> {
        #[expect(clippy::cast_possible_truncation, reason = "as Kafka reads it")]
        let raw = self.read_varint(5)? as u32;
        Ok((raw >> 1).cast_signed() ^ -(raw & 1).cast_signed())
    }

    fn read_varint(&mut self, bytes_max: u32) -> Result<u64, BatchFault> {
        let mut value = 0;
        for at in 0..bytes_max {
            let byte = self.buffer()?.first().copied();
            let byte = byte.ok_or(BatchFault::Varint { record: self.record })?;
            self.skip(1)?;
            value |= u64::from(byte & 0x7f) << (7 * at);
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(BatchFault::Varint { record: self.record })
    }

    fn too_long(&self, length: i64) -> BatchFault {
        let have = usize::try_from(self.left).unwrap_or(0);
        BatchFault::RecordLength { record: self.record, length, have }
    }
}
