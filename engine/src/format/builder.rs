//! Makes batches as a producer does.

#![forbid(unsafe_code)]

use super::batch::{BatchHeader, HEADER_BYTES};
use super::codec::{Codec, compress};
use super::fault::BatchFault;
use super::open::{NewRecord, OpenBatch, Stamp};
use bytes::{Bytes, BytesMut};

/// Batches up to this size are copied behind one another into shared memory. They are made by one thread and freed by
/// another, where each of a size that the allocator keeps no thread's own list for takes a lock on both sides.
const SMALL_BYTES: usize = 8 << 10;
/// Bytes that small batches share.
const SHARED_BYTES: usize = 64 << 10;

/// A batch as [`BatchBuilder::finish`] has made it. Nobody can have changed it since: it is appended without a look at
/// its CRC and its records, which is a quarter of the work with records of 100 bytes.
#[derive(Clone, Debug)]
pub struct BuiltBatch {
    bytes: Bytes,
    /// The first record without a key.
    keyless: Option<i32>,
}

impl BuiltBatch {
    /// Its bytes.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// What a leader checks that does not follow from how it was built.
    pub(crate) fn check(&self, keyed: bool) -> Result<(), BatchFault> {
        BatchHeader::read(&self.bytes)?.check_sent()?;
        match self.keyless.filter(|_| keyed) {
            Some(record) => Err(BatchFault::KeyMissing { record }),
            None => Ok(()),
        }
    }
}

impl AsRef<[u8]> for BuiltBatch {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Gathers records and builds a batch: base offset 0 and leader epoch −1, as clients send it.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    codec: Codec,
    /// Room for the header, then the records: without a codec this is the batch.
    batch: Vec<u8>,
    open: OpenBatch,
    /// What is left for small batches; `None` until one was built.
    shared: Option<BytesMut>,
    /// Bytes that the next batch is likely to have: as many as the last one.
    next_bytes: usize,
    stamp: Stamp,
    /// The first record without a key.
    keyless: Option<i32>,
}

impl BatchBuilder {
    /// An empty builder.
    #[must_use]
    pub fn new(codec: Codec) -> BatchBuilder {
        let stamp = Stamp { codec, ..Stamp::default() };
        let (batch, open) = (Vec::new(), OpenBatch::at(0));
        BatchBuilder { codec, batch, open, shared: None, next_bytes: 0, stamp, keyless: None }
    }

    /// Makes room for a next batch of so many bytes: one that fits is not moved while it grows.
    pub fn reserve(&mut self, bytes: usize) -> &mut BatchBuilder {
        self.next_bytes = bytes;
        self
    }

    /// Marks the next batch as an idempotent producer's. It stays so until changed.
    pub fn producer(&mut self, id: i64, epoch: i16, base_sequence: i32) -> &mut BatchBuilder {
        self.stamp.producer = (id, epoch, base_sequence);
        self
    }

    /// Marks the next batch as part of a transaction. It stays so until changed.
    pub fn transactional(&mut self, transactional: bool) -> &mut BatchBuilder {
        self.stamp.transactional = transactional;
        self
    }

    /// Marks batches as control batches: markers, which no client may send.
    pub(crate) fn control(&mut self) -> &mut BatchBuilder {
        self.stamp.control = true;
        self
    }

    /// Adds a record. `timestamp` is Unix ms; `None` for key or value is null.
    ///
    /// # Errors
    /// [`BatchFault::TooLarge`] if the batch would pass 2 GiB; it stays as it was.
    #[inline]
    pub fn append(
        &mut self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(&str, Option<&[u8]>)],
    ) -> Result<(), BatchFault> {
        self.add(&NewRecord { timestamp, key, value, headers })
    }

    #[inline]
    fn add(&mut self, record: &NewRecord<'_>) -> Result<(), BatchFault> {
        let measured = self.open.measure(record)?;
        let total = self.estimated_bytes() + measured.bytes;
        if i32::try_from(total).is_err() {
            return Err(BatchFault::TooLarge);
        }
        if self.open.is_empty() {
            self.batch.reserve_exact(total.max(self.next_bytes));
        }
        if record.key.is_none() && self.keyless.is_none() {
            self.keyless = i32::try_from(self.record_count()).ok();
        }
        self.open.write(&mut self.batch, &measured, record);
        Ok(())
    }

    /// Bytes the batch would have uncompressed.
    #[must_use]
    pub fn estimated_bytes(&self) -> usize {
        self.batch.len().max(HEADER_BYTES)
    }

    /// Records so far.
    #[must_use]
    pub fn record_count(&self) -> usize {
        self.open.record_count()
    }

    /// True without records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// The batch, ready to be appended; the builder is empty again. From the second on batches of up to 8 KiB share memory,
    /// 64 KiB that are free when all of them are dropped.
    ///
    /// # Errors
    /// [`BatchFault::Empty`] without records; what the codec says.
    pub fn finish(&mut self) -> Result<BuiltBatch, BatchFault> {
        let keyless = self.keyless;
        let batch = self.seal()?;
        // Many builders build one batch.
        let is_first = self.shared.is_none();
        let shared = self.shared.get_or_insert_default();
        if is_first || batch.len() > SMALL_BYTES {
            return Ok(BuiltBatch { bytes: trimmed(batch).into(), keyless });
        }
        if shared.capacity() < batch.len() {
            shared.reserve(SHARED_BYTES);
        }
        shared.extend_from_slice(&batch);
        let bytes = shared.split().freeze();
        self.reuse(batch);
        Ok(BuiltBatch { bytes, keyless })
    }

    /// Shows a small batch without a codec to `take`, where it was built. The builder is empty again if that gives something.
    #[inline]
    pub(crate) fn offer<T>(&mut self, take: impl FnOnce(&[u8]) -> Option<T>) -> Option<T> {
        if self.codec != Codec::None || self.is_empty() || self.batch.capacity() > SMALL_BYTES {
            return None;
        }
        self.open.seal(&mut self.batch, &self.stamp).ok()?;
        let taken = take(&self.batch)?;
        self.batch.clear();
        (self.open, self.keyless) = (OpenBatch::at(0), None);
        Some(taken)
    }

    /// As [`BatchBuilder::finish`], but the builder keeps no memory.
    pub(crate) fn finish_alone(&mut self) -> Result<BuiltBatch, BatchFault> {
        let (keyless, batch) = (self.keyless, self.build()?);
        self.next_bytes = 0;
        Ok(BuiltBatch { bytes: batch.into(), keyless })
    }

    /// As [`BatchBuilder::build`], behind what is in `out`: for batches that are appended together.
    ///
    /// # Errors
    /// As [`BatchBuilder::finish`].
    pub fn build_behind(&mut self, out: &mut Vec<u8>) -> Result<(), BatchFault> {
        let batch = self.seal()?;
        out.extend_from_slice(&batch);
        self.reuse(batch);
        Ok(())
    }

    /// Has the next batch built where this one was.
    fn reuse(&mut self, mut batch: Vec<u8>) {
        if self.codec == Codec::None && batch.capacity() <= SHARED_BYTES {
            batch.clear();
            self.batch = batch;
        }
    }

    /// As [`BatchBuilder::finish`], for hosts that do something else with the bytes: they are theirs alone.
    ///
    /// # Errors
    /// As [`BatchBuilder::finish`].
    pub fn build(&mut self) -> Result<Vec<u8>, BatchFault> {
        self.seal().map(trimmed)
    }

    fn seal(&mut self) -> Result<Vec<u8>, BatchFault> {
        self.keyless = None;
        if self.open.is_empty() {
            return Err(BatchFault::Empty);
        }
        let mut batch = if self.codec == Codec::None {
            self.next_bytes = self.batch.len();
            std::mem::take(&mut self.batch)
        } else {
            let mut batch = Vec::with_capacity(self.batch.len());
            batch.resize(HEADER_BYTES, 0);
            compress(self.codec, self.batch.get(HEADER_BYTES..).unwrap_or_default(), &mut batch)?;
            self.batch.clear();
            batch
        };
        let open = std::mem::replace(&mut self.open, OpenBatch::at(0));
        open.seal(&mut batch, &self.stamp)?;
        Ok(batch)
    }
}

/// Gives back what is much more than needed: batches wait in queues that count their bytes.
fn trimmed(mut batch: Vec<u8>) -> Vec<u8> {
    if batch.capacity() - batch.len() > batch.len() / 8 {
        batch.shrink_to_fit();
    }
    batch
}

#[cfg(test)]
mod tests {
    use super::super::{Batch, Header};
    use super::*;
    use proptest::prelude::*;

    type Parts = (i64, Option<Vec<u8>>, Option<Vec<u8>>, Vec<(String, Option<Vec<u8>>)>);

    fn parts() -> impl Strategy<Value = Parts> {
        let bytes = || prop::option::of(prop::collection::vec(any::<u8>(), 0..200));
        let headers = prop::collection::vec((".{0,9}", bytes()), 0..4);
        (0..i64::MAX / 2, bytes(), bytes(), headers)
    }

    proptest! {
        #[test]
        fn what_was_put_in_comes_out(records in prop::collection::vec(parts(), 1..30)) {
            for codec in Codec::ALL {
                let mut builder = BatchBuilder::new(codec);
                for (timestamp, key, value, headers) in &records {
                    let headers: Vec<_> =
                        headers.iter().map(|(k, v)| (k.as_str(), v.as_deref())).collect();
                    builder.append(*timestamp, key.as_deref(), value.as_deref(), &headers).unwrap();
                }
                let bytes = builder.build().unwrap();
                let batch = Batch::check(&bytes).unwrap();
                batch.check_records().unwrap();
                let newest = records.iter().map(|r| r.0).max().unwrap();
                prop_assert_eq!(batch.header().max_timestamp, newest);
                let decoded = batch.decode().unwrap();
                let mut count = 0;
                for (record, expected) in decoded.records().zip(&records) {
                    let record = record.unwrap();
                    prop_assert_eq!(record.offset, count);
                    prop_assert_eq!(record.timestamp, expected.0);
                    prop_assert_eq!(record.key, expected.1.as_deref());
                    prop_assert_eq!(record.value, expected.2.as_deref());
                    let headers: Vec<Header> = record.headers.map(Result::unwrap).collect();
                    let wanted: Vec<Header> = expected.3.iter()
                        .map(|(key, value)| Header { key, value: value.as_deref() }).collect();
                    prop_assert_eq!(headers, wanted);
                    count += 1;
                }
                prop_assert_eq!(count as usize, records.len());
            }
        }
    }

    #[test]
    fn a_builder_starts_afresh_after_a_batch_and_has_no_empty_one() {
        let mut builder = BatchBuilder::new(Codec::None);
        assert_eq!(builder.build(), Err(BatchFault::Empty));
        builder.producer(9, 1, 5).append(10, None, None, &[]).unwrap();
        let first = builder.build().unwrap();
        assert!(builder.is_empty());
        builder.append(10, None, None, &[]).unwrap();
        assert_eq!(builder.build().unwrap(), first);
        assert_eq!(Batch::check(&first).unwrap().header().base_sequence, 5);
        let mut together = first.clone();
        builder.append(10, None, None, &[]).unwrap();
        builder.build_behind(&mut together).unwrap();
        assert_eq!(together, [first.clone(), first].concat());
        assert_eq!(builder.build_behind(&mut together), Err(BatchFault::Empty));
    }

    #[test]
    fn batches_that_share_memory_stay_as_they_were_while_others_are_built() {
        for codec in Codec::ALL {
            let (mut sharing, mut alone) = (BatchBuilder::new(codec), BatchBuilder::new(codec));
            let mut pairs = Vec::new();
            for number in 0..400_usize {
                // Some are too large to share; of each ten one is dropped early.
                let value: Vec<u8> =
                    (0..number * 37 % 9_973).map(|at| (at * number) as u8).collect();
                for builder in [&mut sharing, &mut alone] {
                    builder.append(number as i64, None, Some(&value), &[]).unwrap();
                }
                let pair = (sharing.finish().unwrap(), alone.build().unwrap());
                if number % 10 > 0 {
                    pairs.push(pair);
                }
            }
            for (shared, alone) in pairs {
                assert_eq!(shared.as_ref(), alone);
            }
        }
    }

    #[test]
    fn a_built_batch_is_refused_for_what_its_making_does_not_rule_out() {
        let mut builder = BatchBuilder::new(Codec::Lz4);
        builder.append(1, Some(b"key"), None, &[]).unwrap();
        builder.finish().unwrap().check(true).unwrap();
        builder.append(1, Some(b"key"), None, &[]).unwrap();
        builder.append(1, None, None, &[]).unwrap();
        builder.append(1, None, None, &[]).unwrap();
        let batch = builder.finish().unwrap();
        batch.check(false).unwrap();
        assert_eq!(batch.check(true), Err(BatchFault::KeyMissing { record: 1 }));
        builder.append(1, Some(b"key"), None, &[]).unwrap();
        builder.finish().unwrap().check(true).unwrap();
        builder.producer(7, 0, -1).append(1, None, None, &[]).unwrap();
        let fault = BatchFault::Sequence { producer_id: 7, base_sequence: -1 };
        assert_eq!(builder.finish().unwrap().check(false), Err(fault));
    }
}
