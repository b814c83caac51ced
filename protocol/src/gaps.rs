//! Writes a fetch response around records that are not in memory, so that a broker can send them from their files.

#![forbid(unsafe_code)]

use crate::messages::{FetchResponse, ShareFetchResponse};
use crate::values::Value;
use crate::writer::Writer;
use crate::{Error, Message};
use bytes::BytesMut;

/// Supplies the records of a response. Both methods are called once for each partition, in the order of the response.
pub trait Gaps {
    /// How many bytes of records the next partition has.
    fn next_length(&mut self) -> usize;

    /// Those records belong at the end of `bytes`. This appends them, or notes the position.
    fn fill(&mut self, bytes: &mut BytesMut);
}

/// A response that has records for each partition, and no other field of bytes.
pub trait WithRecords: Message {
    /// Does the same as [`Message::encode`], but takes the records from `gaps` and ignores those of the message.
    fn encode_with_gaps(
        &self,
        bytes: &mut BytesMut,
        version: i16,
        gaps: &mut dyn Gaps,
    ) -> Result<(), Error>;
}

macro_rules! with_records {
    ($($name:ty),*) => {$(
        impl WithRecords for $name {
            fn encode_with_gaps(
                &self,
                bytes: &mut BytesMut,
                version: i16,
                gaps: &mut dyn Gaps,
            ) -> Result<(), Error> {
                let mut to = Writer::new(bytes, Self::VERSIONS.known(version)?, version >= Self::FLEXIBLE);
                to.gaps = Some(gaps);
                self.write(&mut to)
            }
        }
    )*};
}

with_records!(FetchResponse, ShareFetchResponse);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::{fetch_response, share_fetch_response};
    use bytes::Bytes;

    struct Copied(std::vec::IntoIter<Bytes>, Bytes);

    impl Gaps for Copied {
        fn next_length(&mut self) -> usize {
            self.1 = self.0.next().unwrap();
            self.1.len()
        }

        fn fill(&mut self, bytes: &mut BytesMut) {
            bytes.extend_from_slice(&self.1);
        }
    }

    fn check<M: WithRecords>(with: impl Fn(&[Bytes]) -> M) {
        let records = [0, 1, 127, 20_000].map(|length| Bytes::from(vec![7; length]));
        for version in M::VERSIONS.min..=M::VERSIONS.max {
            let (mut whole, mut around) = (BytesMut::new(), BytesMut::new());
            with(&records).encode(&mut whole, version).unwrap();
            let mut gaps = Copied(Vec::from(records.clone()).into_iter(), Bytes::new());
            let without = with(&vec![Bytes::new(); records.len()]);
            without.encode_with_gaps(&mut around, version, &mut gaps).unwrap();
            assert!(around == whole, "version {version}");
        }
    }

    #[test]
    fn a_response_with_its_gaps_filled_is_the_response_with_its_records() {
        check(|records| {
            let partition = |records: &Bytes| {
                fetch_response::PartitionData::default().with_records(Some(records.clone()))
            };
            let topics = records.chunks(2).map(|two| {
                let topic = fetch_response::FetchableTopicResponse::default();
                topic.with_partitions(two.iter().map(partition).collect())
            });
            FetchResponse::default().with_responses(topics.collect())
        });
        check(|records| {
            let partitions = records.iter().map(|records| {
                let partition = share_fetch_response::PartitionData::default();
                partition
                    .with_records(Some(records.clone()))
                    .with_acquired_records(vec![Default::default()])
            });
            let topic = share_fetch_response::ShareFetchableTopicResponse::default();
            ShareFetchResponse::default()
                .with_responses(vec![topic.with_partitions(partitions.collect())])
        });
    }
}
