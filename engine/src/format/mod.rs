//! Kafka's record batch, magic 2: bytes in, bytes out. This module knows no files.
//!
//! A batch is checked once ([`Batch::check`]) and trusted after: a [`Batch`] exists only if its size
//! and CRC hold. The layout is in `batch`, with byte positions; docs/FORMAT.md has the rules.

#![forbid(unsafe_code)]

mod batch;
mod builder;
mod codec;
mod crc;
mod fault;
mod inflate;
mod lz4;
mod open;
mod recompress;
mod record;
mod rewrite;
mod skim;
mod snappy;
mod validator;
pub(crate) mod varint;

pub use batch::{Attributes, Batch, BatchHeader, Batches, HEADER_BYTES, TimestampType, stamp};
pub(crate) use batch::{STAMPED_BYTES, stamp_head};
pub use builder::{BatchBuilder, BuiltBatch};
pub use codec::{Codec, DECOMPRESSED_BYTES_MAX, compress, decompress};
pub use crc::crc32c;
pub use fault::BatchFault;
pub use open::NewRecord;
pub(crate) use open::{OpenBatch, Stamp};
pub(crate) use recompress::recompressed;
pub(crate) use record::record_at;
pub use record::{
    ControlType, DecodedBatch, Header, HeaderBytes, Headers, HeadersBytes, Record, Records,
};
pub(crate) use rewrite::{RetainedRecord, Rewriter};
pub(crate) use validator::{Correction, ValidationRules};
