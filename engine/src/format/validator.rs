//! Validates a client's batch at the leader, and corrects its header. It does what Kafka's `LogValidator` does, in one pass over the
//! records and without copying them.
//!
//! | found | what becomes of it |
//! |---|---|
//! | the max timestamp is not that of the records | it is corrected |
//! | the client has set the flag for LogAppendTime | it is taken back |
//! | offset deltas do not count up | taken as they are; refused in compressed records |
//! | the topic has the time of the leader's clock | it is the batch's time, with the flag for LogAppendTime |
//! | a record's time is out of the topic's range, or it has no key on a compacted one | refused |

#![forbid(unsafe_code)]

use super::batch::{Attributes, Batch, BatchHeader, TimestampType};
use super::codec::{Codec, inflate};
use super::fault::BatchFault;
use super::record::read_checked_record;
use super::skim::{Skimmed, Skimmer};

/// Records of up to so many bytes are decompressed at once, which is quicker than to read them in passing.
pub(super) const WHOLE_BYTES_MAX: usize = 16 << 20;

/// No timestamp.
const NONE: i64 = -1;

/// What a topic asks of records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct ValidationRules {
    /// Every record has a key: the topic is compacted.
    pub(crate) keys: bool,
    /// Earliest and latest timestamp, Unix ms; `None` if all will do.
    pub(crate) times: Option<(i64, i64)>,
    /// The time that all records get; `None` if they keep their own.
    pub(crate) append_time: Option<i64>,
    /// How the records are to be compressed; `None` if they stay as they are.
    pub(crate) codec: Option<Codec>,
}

impl ValidationRules {
    /// Batches that were built here are not what the topic asks for either.
    pub(crate) fn changes_batches(&self) -> bool {
        self.append_time.is_some() || self.codec.is_some()
    }
}

/// What the header of a batch must say instead.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Correction {
    pub(crate) attributes: Attributes,
    pub(crate) max_timestamp: i64,
}

impl Batch<'_> {
    /// Checks a client's batch. Gives what must be put right in its header.
    pub(crate) fn check_sent(
        &self,
        asked: &ValidationRules,
    ) -> Result<Option<Correction>, BatchFault> {
        let header = self.header();
        header.check_sent()?;
        let codec = header.attributes.codec()?;
        let tally = BatchValidator::new(header, codec, asked)?;
        let whole = match codec {
            Codec::None => return tally.slice(self.payload()),
            codec => inflate(codec, self.payload(), WHOLE_BYTES_MAX),
        };
        match whole {
            Ok(bytes) => tally.slice(&bytes),
            Err(BatchFault::DecompressedSize { .. }) => tally.stream(Skimmer::new(self, false)?),
            Err(fault) => Err(fault),
        }
    }

    /// Reads stored records in passing, with little memory: calls `visit` with number, offset and timestamp of each, until it
    /// gives false.
    pub(crate) fn skim(
        &self,
        mut visit: impl FnMut(i32, i64, i64) -> bool,
    ) -> Result<(), BatchFault> {
        let header = self.header();
        let append_time = append_time(header);
        let mut records = Skimmer::new(self, true)?;
        for record in 0..header.record_count {
            let Skimmed { timestamp_delta, offset_delta, .. } = records.next()?;
            let offset = header.base_offset.saturating_add(offset_delta.into());
            let timestamp =
                append_time.unwrap_or_else(|| header.base_timestamp.wrapping_add(timestamp_delta));
            if !visit(record, offset, timestamp) {
                return Ok(());
            }
        }
        Ok(())
    }
}

/// The timestamp of all records, where they have the broker's.
fn append_time(header: &BatchHeader) -> Option<i64> {
    let of_broker = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
    of_broker.then_some(header.max_timestamp)
}

/// What is known of the records so far.
struct BatchValidator<'a> {
    header: &'a BatchHeader,
    asked: &'a ValidationRules,
    is_compressed: bool,
    append_time: Option<i64>,
    max_timestamp: i64,
}

impl<'a> BatchValidator<'a> {
    fn new(
        header: &'a BatchHeader,
        codec: Codec,
        asked: &'a ValidationRules,
    ) -> Result<BatchValidator<'a>, BatchFault> {
        let append_time = append_time(header);
        if append_time == Some(NONE) {
            return Err(BatchFault::AppendTime);
        }
        let is_compressed = codec != Codec::None || asked.codec.is_some_and(|c| c != Codec::None);
        Ok(BatchValidator { header, asked, is_compressed, append_time, max_timestamp: NONE })
    }

    /// All records, from memory.
    fn slice(mut self, mut bytes: &[u8]) -> Result<Option<Correction>, BatchFault> {
        for record in 0..self.header.record_count {
            self.add(record, read_checked_record(&mut bytes, record)?)?;
        }
        match bytes.len() {
            0 => Ok(self.correction()),
            more => Err(BatchFault::TrailingBytes(more)),
        }
    }

    /// All records, as they come.
    fn stream(mut self, mut records: Skimmer<'_>) -> Result<Option<Correction>, BatchFault> {
        for record in 0..self.header.record_count {
            self.add(record, records.next()?)?;
        }
        records.end()?;
        Ok(self.correction())
    }

    #[inline]
    fn add(&mut self, record: i32, skimmed: Skimmed) -> Result<(), BatchFault> {
        if self.is_compressed && skimmed.offset_delta != record {
            return Err(BatchFault::OffsetDelta { record, found: skimmed.offset_delta });
        }
        if self.asked.keys && !skimmed.has_key {
            return Err(BatchFault::KeyMissing { record });
        }
        let timestamp = match self.append_time {
            Some(time) => time,
            None => self.header.base_timestamp.wrapping_add(skimmed.timestamp_delta),
        };
        if let Some((earliest, latest)) = self.asked.times
            && timestamp != NONE
            && !(earliest..=latest).contains(&timestamp)
        {
            return Err(BatchFault::Timestamp { record, timestamp, earliest, latest });
        }
        self.max_timestamp = self.max_timestamp.max(timestamp);
        Ok(())
    }

    fn correction(&self) -> Option<Correction> {
        /// All bits but the timestamp type's and those that mean nothing.
        const KEPT_BITS: u16 = 0x77;
        /// The timestamp type's.
        const APPEND_TIME: u16 = 8;
        let attributes = self.header.attributes.0 & KEPT_BITS;
        if let Some(max_timestamp) = self.asked.append_time {
            let attributes = Attributes(attributes | APPEND_TIME);
            return Some(Correction { attributes, max_timestamp });
        }
        let is_right =
            self.append_time.is_none() && self.header.max_timestamp == self.max_timestamp;
        (!is_right).then_some(Correction {
            attributes: Attributes(attributes),
            max_timestamp: self.max_timestamp,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::{BatchBuilder, compress, crc32c};
    use super::*;

    /// A client's batch with another header, and its CRC made anew.
    fn changed(bytes: &[u8], at: usize, field: &[u8]) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        bytes[at..at + field.len()].copy_from_slice(field);
        let crc = crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        bytes
    }

    fn batch(codec: Codec) -> Vec<u8> {
        let mut builder = BatchBuilder::new(codec);
        for timestamp in [5_000, 9_000, 7_000] {
            builder.append(timestamp, Some(b"k"), Some(&[7; 100]), &[("h", None)]).unwrap();
        }
        builder.build().unwrap()
    }

    fn check(bytes: &[u8], asked: &ValidationRules) -> Result<Option<Correction>, BatchFault> {
        Batch::check(bytes).unwrap().check_sent(asked)
    }

    #[test]
    fn a_wrong_max_timestamp_is_corrected_and_the_flag_for_append_time_taken_back() {
        for codec in Codec::ALL {
            let good = batch(codec);
            assert_eq!(check(&good, &ValidationRules::default()), Ok(None));
            for wrong in [-1_i64, 5_000, 99_000] {
                let mut sent = changed(&good, 35, &wrong.to_be_bytes());
                let correction = check(&sent, &ValidationRules::default()).unwrap().unwrap();
                correction.put_into(&mut sent);
                assert_eq!(sent, good, "{codec} {wrong}");
            }
            let flagged = changed(&good, 21, &(u16::from(codec.id()) | 8).to_be_bytes());
            let mut sent = changed(&flagged, 35, &6_000_i64.to_be_bytes());
            check(&sent, &ValidationRules::default()).unwrap().unwrap().put_into(&mut sent);
            assert_eq!(sent, changed(&good, 35, &6_000_i64.to_be_bytes()));
            let timeless = changed(&flagged, 35, &(-1_i64).to_be_bytes());
            assert_eq!(check(&timeless, &ValidationRules::default()), Err(BatchFault::AppendTime));
        }
    }

    #[test]
    fn a_batch_gets_the_leaders_time_where_the_topic_asks_for_it() {
        let asked = ValidationRules { append_time: Some(77), ..ValidationRules::default() };
        for codec in Codec::ALL {
            let mut sent = batch(codec);
            check(&sent, &asked).unwrap().unwrap().put_into(&mut sent);
            let decoded = Batch::check(&sent).unwrap().decode().unwrap();
            let times: Vec<i64> =
                decoded.records().map(|record| record.unwrap().timestamp).collect();
            assert_eq!(times, [77; 3], "{codec}");
        }
    }

    #[test]
    fn timestamps_out_of_range_are_refused_and_none_is_never_out_of_range() {
        let asked = ValidationRules {
            keys: true,
            times: Some((5_000, 8_999)),
            ..ValidationRules::default()
        };
        let (record, timestamp, earliest, latest) = (1, 9_000, 5_000, 8_999);
        let fault = BatchFault::Timestamp { record, timestamp, earliest, latest };
        assert_eq!(check(&batch(Codec::Zstd), &asked), Err(fault));
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(-1, Some(b"k"), None, &[]).unwrap();
        assert_eq!(check(&builder.build().unwrap(), &asked), Ok(None));
    }

    #[test]
    fn records_read_in_passing_are_judged_as_those_in_memory() {
        // Method: every flipped bit of the records, in both ways to read them.
        let good = batch(Codec::None);
        let compressed = |records: &[u8]| {
            let mut bytes = good[..61].to_vec();
            compress(Codec::Snappy, records, &mut bytes).unwrap();
            let length = bytes.len() as i32 - 12;
            bytes[8..12].copy_from_slice(&length.to_be_bytes());
            changed(&bytes, 21, &2_u16.to_be_bytes())
        };
        let mut taken = 0;
        for bit in 0..8 * (good.len() - 61) {
            let mut records = good[61..].to_vec();
            records[bit / 8] ^= 1 << (bit % 8);
            let bytes = compressed(&records);
            let batch = Batch::check(&bytes).unwrap();
            let asked = ValidationRules { keys: true, ..ValidationRules::default() };
            let tally = || BatchValidator::new(batch.header(), Codec::Snappy, &asked).unwrap();
            let in_memory = tally().slice(&records);
            let in_passing = tally().stream(Skimmer::new(&batch, false).unwrap());
            assert_eq!(
                in_memory.is_ok(),
                in_passing.is_ok(),
                "bit {bit}: {in_memory:?} {in_passing:?}"
            );
            if let (Ok(one), Ok(other)) = (in_memory, in_passing) {
                assert_eq!(one, other);
                taken += 1;
            }
        }
        assert!(taken > 800, "values may have any bits");
    }

    #[test]
    fn a_record_that_inflates_past_all_limits_of_memory_is_read_in_passing() {
        let mut builder = BatchBuilder::new(Codec::Zstd);
        builder.append(1, None, Some(&vec![0; WHOLE_BYTES_MAX + 1]), &[]).unwrap();
        builder.append(2, None, Some(b"small"), &[]).unwrap();
        let bytes = builder.build().unwrap();
        assert!(bytes.len() < 10_000);
        assert_eq!(check(&bytes, &ValidationRules::default()), Ok(None));
        let mut seen = Vec::new();
        let batch = Batch::check(&bytes).unwrap();
        batch
            .skim(|_, offset, timestamp| {
                seen.push((offset, timestamp));
                true
            })
            .unwrap();
        assert_eq!(seen, [(0, 1), (1, 2)]);
        assert_eq!(batch.decode().unwrap().records().count(), 2);
    }
}
