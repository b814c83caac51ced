//! Batches with another compression than the client chose: what a topic with a `compression.type` of its own stores.
//!
//! The records are the same bytes before and after it, so only the batch's length, codec and CRC change.

#![forbid(unsafe_code)]

use super::batch::{Attributes, Batch, Batches, HEADER_BYTES};
use super::codec::{Codec, compress, inflate};
use super::fault::BatchFault;
use super::validator::{Correction, WHOLE_BYTES_MAX};
use bytes::Bytes;

/// Batches that were checked, one behind the other, with their records compressed as asked. A batch with more than 16 MiB of
/// records stays as it is: the memory for them is not worth it.
pub(crate) fn recompressed(bytes: Bytes, codec: Codec) -> Result<Bytes, (usize, BatchFault)> {
    if Batches::new(&bytes)
        .flatten()
        .all(|(_, batch)| batch.header().attributes.codec() == Ok(codec))
    {
        return Ok(bytes);
    }
    let mut all = Vec::with_capacity(bytes.len());
    for batch in Batches::new(&bytes) {
        let (position, batch) = batch?;
        append(&mut all, &batch, codec).map_err(|fault| (position, fault))?;
    }
    Ok(all.into())
}

fn append(all: &mut Vec<u8>, batch: &Batch<'_>, codec: Codec) -> Result<(), BatchFault> {
    let header = batch.header();
    let records = match header.attributes.codec()? {
        sent if sent == codec => None,
        sent => match inflate(sent, batch.payload(), WHOLE_BYTES_MAX) {
            Err(BatchFault::DecompressedSize { .. }) => None,
            records => Some(records?),
        },
    };
    let start = all.len();
    let Some(records) = records else {
        all.extend_from_slice(batch.bytes());
        return Ok(());
    };
    all.extend_from_slice(batch.bytes().get(..HEADER_BYTES).unwrap_or_default());
    compress(codec, &records, all)?;
    let added = all.get_mut(start..).unwrap_or_default();
    // Its length counts what is behind that field.
    let length = i32::try_from(added.len().saturating_sub(12));
    let length = length.map_err(|_| BatchFault::DecompressedSize { max: WHOLE_BYTES_MAX })?;
    if let Some(field) = added.get_mut(8..12) {
        field.copy_from_slice(&length.to_be_bytes());
    }
    let attributes = Attributes(header.attributes.0 & !7 | u16::from(codec.id()));
    Correction { attributes, max_timestamp: header.max_timestamp }.put_into(added);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::BatchBuilder;
    use super::*;

    fn batch(codec: Codec, value: &[u8]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(codec);
        for timestamp in [5_000, 9_000, 7_000] {
            builder.append(timestamp, Some(b"k"), Some(value), &[("h", None)]).unwrap();
        }
        builder.build().unwrap()
    }

    #[test]
    fn batches_of_every_codec_become_those_of_every_other() {
        for to in Codec::ALL {
            let sent: Vec<u8> = Codec::ALL.into_iter().flat_map(|c| batch(c, &[7; 900])).collect();
            let expected = batch(to, &[7; 900]).repeat(Codec::ALL.len());
            assert!(recompressed(sent.into(), to).unwrap() == expected, "{to}");
        }
    }

    #[test]
    fn what_inflates_to_more_than_the_limit_keeps_the_clients_codec() {
        let large = batch(Codec::Zstd, &vec![0; WHOLE_BYTES_MAX]);
        assert!(recompressed(large.clone().into(), Codec::Gzip).unwrap() == large);
    }
}
