//! The messages of Apache Kafka's protocol, in the versions of Kafka 4.4.0.
//!
//! ```
//! use bytes::BytesMut;
//! use loglane_protocol::messages::metadata_request::MetadataRequestTopic;
//! use loglane_protocol::messages::{MetadataRequest, TopicName};
//! use loglane_protocol::{Message, StrBytes};
//!
//! let topic = MetadataRequestTopic::default().with_name(Some(TopicName("orders".into())));
//! let request = MetadataRequest::default().with_topics(Some(vec![topic]));
//! let mut bytes = BytesMut::new();
//! request.encode(&mut bytes, 12)?;
//! let read = MetadataRequest::decode(&mut bytes.freeze(), 12)?;
//! assert_eq!(read, request);
//! # Ok::<(), loglane_protocol::Error>(())
//! ```
//!
//! `messages.list` names the messages. `make protocol` writes `messages/` from it and from the definitions in Kafka's jars: a
//! table for each structure, with one line for each field. [`table`] reads and writes all of them by these tables, so there is
//! no code for each message and version.
//!
//! Nothing that a peer claims is believed before its bytes are there: `reader.rs` has the rules.

mod error;
mod gaps;
#[allow(missing_docs, reason = "Kafka's protocol guide describes each message and field")]
pub mod messages;
mod names;
mod reader;
#[cfg(any(test, feature = "samples"))]
mod samples;
#[cfg(test)]
mod suite;
mod table;
mod text;
mod values;
mod writer;

pub use error::{Error, ResponseError};
pub use gaps::{Gaps, WithRecords};
#[cfg(any(test, feature = "samples"))]
pub use samples::Choose;
pub use table::{Message, Request, VersionRange};
pub use text::StrBytes;
pub use values::Mark;
