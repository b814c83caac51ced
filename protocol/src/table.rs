//! Structures as tables: which versions have a field, and how.

#![forbid(unsafe_code)]

pub(crate) use crate::StrBytes;
pub(crate) use crate::error::{Error, Fault};
pub(crate) use crate::names::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
pub(crate) use crate::reader::Reader;
#[cfg(any(test, feature = "samples"))]
pub(crate) use crate::samples::{Choose, Sampler};
pub(crate) use crate::values::{Element, Gist, Mark, Structure, Value};
pub(crate) use crate::writer::{Shared, Writer};
pub(crate) use bytes::{Buf, Bytes, BytesMut};
pub(crate) use uuid::Uuid;

use std::fmt::{self, Debug};

/// The first and the last version of something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionRange {
    /// The first version.
    pub min: i16,
    /// The last version.
    pub max: i16,
}

impl VersionRange {
    /// Whether the version is one of them.
    pub const fn contains(&self, version: i16) -> bool {
        self.min <= version && version <= self.max
    }

    pub(crate) fn known(self, version: i16) -> Result<i16, Error> {
        if self.contains(version) { Ok(version) } else { Err(Fault::Version(version).into()) }
    }
}

impl fmt::Display for VersionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.min, self.max)
    }
}

/// A message of Kafka's protocol.
pub trait Message: Clone + Debug + Default + PartialEq + Send + Sync + 'static {
    /// The versions that can be read and written.
    const VERSIONS: VersionRange;
    /// From this version on, lengths are compact and structures may have tagged fields.
    const FLEXIBLE: i16;

    /// Reads the message from the beginning of the bytes, and leaves what is behind it. Byte fields share the memory.
    fn decode(bytes: &mut Bytes, version: i16) -> Result<Self, Error>;

    /// Writes the message behind the bytes.
    fn encode(&self, bytes: &mut BytesMut, version: i16) -> Result<(), Error>;

    /// Does the same as [`Message::encode`], but copies no large byte field. It returns those, each with the position in `bytes` where it belongs.
    fn encode_sharing(&self, bytes: &mut BytesMut, version: i16) -> Result<Shared, Error> {
        self.encode(bytes, version).map(|()| Shared::new())
    }

    /// The version of the header that stands before a request or a response.
    fn header_version(version: i16) -> i16;
}

/// A request, which has a response.
pub trait Request: Message {
    /// Kafka's number of the API.
    const KEY: i16;
    /// What the broker answers.
    type Response: Message;
}

/// A field with its name and its default.
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) default: &'static dyn Value,
    pub(crate) place: Place,
}

/// Where a field is: in which versions, and whether tagged.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    versions: VersionRange,
    nulls: VersionRange,
    pub(crate) tag: Option<u32>,
    /// Whether versions without the field may be written although it is set.
    pub(crate) is_ignorable: bool,
    /// Whether its length is never a varint.
    pub(crate) is_rigid: bool,
}

const EVERY: VersionRange = VersionRange { min: 0, max: i16::MAX };

/// A field that all versions of its structure have.
pub(crate) const ALL: Place =
    Place { versions: EVERY, nulls: EVERY, tag: None, is_ignorable: false, is_rigid: false };

/// A field that came with a version.
pub(crate) const fn since(min: i16) -> Place {
    Place { versions: VersionRange { min, max: i16::MAX }, ..ALL }
}

impl Place {
    pub(crate) const fn until(mut self, max: i16) -> Place {
        self.versions.max = max;
        self
    }

    pub(crate) const fn null_since(mut self, min: i16) -> Place {
        self.nulls.min = min;
        self
    }

    pub(crate) const fn null_until(mut self, max: i16) -> Place {
        self.nulls.max = max;
        self
    }

    pub(crate) const fn tag(mut self, tag: u32) -> Place {
        self.tag = Some(tag);
        self
    }

    pub(crate) const fn ignorable(mut self) -> Place {
        self.is_ignorable = true;
        self
    }

    pub(crate) const fn rigid(mut self) -> Place {
        self.is_rigid = true;
        self
    }

    pub(crate) const fn is_in(&self, version: i16) -> bool {
        self.versions.contains(version)
    }

    pub(crate) const fn may_be_null(&self, version: i16) -> bool {
        self.nulls.contains(version)
    }

    /// How many bytes the field has at least, in whatever version.
    pub(crate) const fn least(&self, least: usize) -> usize {
        let is_in_all = self.versions.min == 0 && self.versions.max == i16::MAX;
        if is_in_all && self.tag.is_none() { least } else { 0 }
    }
}

/// Stands for the first flexible version of a message that has none.
pub(crate) const NEVER: i16 = i16::MAX;

/// Versions of the headers before a message, when it is not flexible and when it is.
pub(crate) const REQUEST: [i16; 2] = [1, 2];
pub(crate) const RESPONSE: [i16; 2] = [0, 1];
/// Every client can read the response that tells it the versions.
pub(crate) const PLAIN: [i16; 2] = [0, 0];
pub(crate) const NONE: [i16; 2] = [0, 0];

/// Reads a message into its default.
pub(crate) fn decode(
    message: &mut dyn Value,
    bytes: &mut Bytes,
    version: i16,
    flexible: i16,
) -> Result<(), Error> {
    let mut from = Reader::new(bytes, version, version >= flexible);
    message.read(&mut from)?;
    let left = from.left();
    bytes.advance(bytes.len() - left);
    Ok(())
}

/// Writes a message, or a structure of it.
pub(crate) fn encode(
    value: &dyn Value,
    bytes: &mut BytesMut,
    version: i16,
    flexible: i16,
) -> Result<(), Error> {
    value.write(&mut Writer::new(bytes, version, version >= flexible))
}

/// Writes a message without its large byte fields, and returns those.
pub(crate) fn encode_sharing(
    value: &dyn Value,
    bytes: &mut BytesMut,
    version: i16,
    flexible: i16,
) -> Result<Shared, Error> {
    let mut to = Writer::new(bytes, version, version >= flexible);
    to.shared = Some(Shared::new());
    value.write(&mut to)?;
    Ok(to.shared.unwrap_or_default())
}

/// Reads what every record of the metadata log begins with: a 1, the record's type and its version. The message is left.
pub(crate) fn record_head(value: &mut Bytes) -> Result<(u32, i16), Error> {
    let mut from = Reader::new(value, 0, true);
    let (frame, kind, version) = (from.varint()?, from.varint()?, from.varint()?);
    let left = from.left();
    value.advance(value.len() - left);
    // A version that is too large for a message is not known, as any other.
    let version = i16::try_from(version).unwrap_or(i16::MAX);
    if frame == 1 { Ok((kind, version)) } else { Err(Fault::Frame(frame).into()) }
}

pub(crate) fn put_record_head(to: &mut BytesMut, kind: u32, version: i16) -> Result<(), Error> {
    let mut to = Writer::new(to, 0, true);
    let numbers = [1, kind as usize, usize::from(version.unsigned_abs())];
    numbers.into_iter().try_for_each(|number| to.varint(number))
}

/// What is behind the message stays behind it.
pub(crate) fn rewrite<M: Message>(mut bytes: Bytes, version: i16) -> Result<Bytes, Error> {
    let message = M::decode(&mut bytes, version)?;
    let mut written = BytesMut::new();
    message.encode(&mut written, version)?;
    written.extend_from_slice(&bytes);
    Ok(written.freeze())
}

/// A message whose fields somebody chooses, and its bytes.
#[cfg(any(test, feature = "samples"))]
pub(crate) fn sample<M: Message + Value>(
    version: i16,
    choose: &mut dyn Choose,
) -> Result<(M, Bytes), Error> {
    let mut message = M::default();
    message.sample(&mut Sampler::new(choose, version));
    let mut bytes = BytesMut::new();
    message.encode(&mut bytes, version)?;
    Ok((message, bytes.freeze()))
}

/// Whether the fields of a structure have their defaults.
pub(crate) fn gist(fields: &[Field], values: &[&dyn Value]) -> Gist {
    let is_default = fields.iter().zip(values).all(|(field, value)| field.is_default(*value));
    if is_default { Gist::Empty } else { Gist::Full }
}

impl Field {
    pub(crate) fn is_default(&self, value: &dyn Value) -> bool {
        match value.gist() {
            Gist::Full => false,
            gist => gist == self.default.gist(),
        }
    }
}

/// Structures with a line for each field: its name and that of its builder, its type and default, and its place.
macro_rules! structs {
    ($($name:ident {
        $($field:ident $with:ident: $type:ty = $default:expr, $place:expr;)*
    })*) => {$(
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $(pub $field: $type,)*
        }

        impl $name {
            const DEFAULT: $name = $name { $($field: $default,)* };

            fn fields() -> &'static [Field] {
                static DEFAULT: $name = $name::DEFAULT;
                // A structure without fields needs it for nothing else.
                let _ = &DEFAULT;
                static FIELDS: &[Field] = &[$(
                    Field { name: stringify!($field), default: &DEFAULT.$field, place: $place },
                )*];
                FIELDS
            }

            /// Writes the structure as it stands in a message.
            pub fn encode_in<M: Message>(
                &self,
                bytes: &mut BytesMut,
                version: i16,
            ) -> Result<(), Error> {
                encode(self, bytes, M::VERSIONS.known(version)?, M::FLEXIBLE)
            }

            $(
                #[inline]
                pub fn $with(mut self, value: $type) -> $name {
                    self.$field = value;
                    self
                }
            )*
        }

        impl Default for $name {
            fn default() -> $name {
                $name::DEFAULT
            }
        }

        impl Value for $name {
            fn read(&mut self, from: &mut Reader<'_>) -> Result<(), Error> {
                from.fields($name::fields(), &mut [$(&mut self.$field),*])
            }

            fn write(&self, to: &mut Writer<'_>) -> Result<(), Error> {
                to.fields($name::fields(), &[$(&self.$field),*])
            }

            fn gist(&self) -> Gist {
                gist($name::fields(), &[$(&self.$field),*])
            }

            #[cfg(any(test, feature = "samples"))]
            fn sample(&mut self, from: &mut Sampler<'_>) {
                from.fields($name::fields(), &mut [$(&mut self.$field),*]);
            }
        }

        impl Element for $name {
            const LEAST: usize = 0 $(+ $place.least(<$type as Element>::LEAST))*;
        }

        impl Structure for $name {}
    )*};
}

/// The versions of a message, from which on it is flexible, and which headers it has.
macro_rules! message {
    (
        $name:ident: $first:literal..=$last:literal, flexible since $flexible:expr, header $header:ident
    ) => {
        impl Message for $name {
            const VERSIONS: VersionRange = VersionRange { min: $first, max: $last };
            const FLEXIBLE: i16 = $flexible;

            fn decode(bytes: &mut Bytes, version: i16) -> Result<$name, Error> {
                let mut read = $name::DEFAULT;
                decode(&mut read, bytes, Self::VERSIONS.known(version)?, Self::FLEXIBLE)?;
                Ok(read)
            }

            fn encode(&self, bytes: &mut BytesMut, version: i16) -> Result<(), Error> {
                encode(self, bytes, Self::VERSIONS.known(version)?, Self::FLEXIBLE)
            }

            // So it is compiled only for the messages that need it.
            #[inline]
            fn encode_sharing(&self, bytes: &mut BytesMut, version: i16) -> Result<Shared, Error> {
                encode_sharing(self, bytes, Self::VERSIONS.known(version)?, Self::FLEXIBLE)
            }

            fn header_version(version: i16) -> i16 {
                $header[usize::from(version >= Self::FLEXIBLE)]
            }
        }
    };
}

/// Kafka's numbers of APIs, with their requests and responses.
macro_rules! apis {
    ($($name:ident = $key:literal, $request:ident, $response:ident;)*) => {
        /// An API by its number.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ApiKey {
            $($name = $key,)*
        }

        impl ApiKey {
            /// The version of the header before such a request.
            pub fn request_header_version(self, version: i16) -> i16 {
                match self {
                    $(ApiKey::$name => $request::header_version(version),)*
                }
            }

            /// The versions of its request.
            pub const fn versions(self) -> VersionRange {
                match self {
                    $(ApiKey::$name => $request::VERSIONS,)*
                }
            }

            /// Reads a request of this API and writes it again, as a check of whoever wrote it.
            pub fn rewrite_request(self, bytes: Bytes, version: i16) -> Result<Bytes, Error> {
                match self {
                    $(ApiKey::$name => rewrite::<$request>(bytes, version),)*
                }
            }

            /// Writes a request of this API whose fields somebody chooses.
            #[cfg(any(test, feature = "samples"))]
            pub fn sample_request(
                self,
                version: i16,
                choose: &mut dyn Choose,
            ) -> Result<Bytes, Error> {
                match self {
                    $(ApiKey::$name => sample::<$request>(version, choose).map(|(_, bytes)| bytes),)*
                }
            }

            /// Reads a response of this API and writes it again.
            pub fn rewrite_response(self, bytes: Bytes, version: i16) -> Result<Bytes, Error> {
                match self {
                    $(ApiKey::$name => rewrite::<$response>(bytes, version),)*
                }
            }
        }

        impl TryFrom<i16> for ApiKey {
            type Error = ();

            fn try_from(key: i16) -> Result<ApiKey, ()> {
                match key {
                    $($key => Ok(ApiKey::$name),)*
                    _ => Err(()),
                }
            }
        }

        $(
            impl Request for $request {
                const KEY: i16 = $key;
                type Response = $response;
            }
        )*

        #[cfg(test)]
        mod tests {
            #[test]
            fn every_message_is_read_as_written_and_refuses_what_it_cannot_be() {
                $(
                    crate::suite::check::<super::$request>();
                    crate::suite::check::<super::$response>();
                )*
            }
        }
    };
}

/// Kafka's numbers of the records in its metadata log.
macro_rules! records {
    ($($name:ident = $kind:literal, $record:ident;)*) => {
        /// A record of the log in which Kafka's controllers store what they decide.
        #[derive(Clone, Debug, PartialEq)]
        pub enum MetadataRecord {
            $($name($record),)*
        }

        impl MetadataRecord {
            /// Reads the value of a record. Its byte fields share the memory.
            pub fn decode(mut value: Bytes) -> Result<MetadataRecord, Error> {
                let (kind, version) = record_head(&mut value)?;
                let record = match kind {
                    $($kind => {
                        let record = $record::decode(&mut value, version);
                        MetadataRecord::$name(record.map_err(|error| error.of(stringify!($record)))?)
                    })*
                    _ => return Err(Fault::Record(kind).into()),
                };
                if value.is_empty() { Ok(record) } else { Err(Fault::Behind(value.len()).into()) }
            }

            /// Writes the value of a record, in a version of its message.
            pub fn encode(&self, to: &mut BytesMut, version: i16) -> Result<(), Error> {
                match self {
                    $(MetadataRecord::$name(record) => {
                        put_record_head(to, $kind, version)?;
                        record.encode(to, version)
                    })*
                }
            }
        }

        $(
            impl From<$record> for MetadataRecord {
                fn from(record: $record) -> MetadataRecord {
                    MetadataRecord::$name(record)
                }
            }
        )*

        #[cfg(test)]
        mod tests_of_records {
            use super::*;

            #[test]
            fn every_record_is_read_as_written_and_refuses_what_it_cannot_be() {
                $(
                    crate::suite::check::<$record>();
                    for version in $record::VERSIONS.min..=$record::VERSIONS.max {
                        let record = MetadataRecord::from($record::default());
                        let mut bytes = BytesMut::new();
                        record.encode(&mut bytes, version).unwrap();
                        assert_eq!(MetadataRecord::decode(bytes.clone().freeze()), Ok(record));
                        bytes.extend_from_slice(&[0]);
                        assert!(MetadataRecord::decode(bytes.freeze()).is_err(), "a byte is behind it");
                    }
                    let newer = [1, $kind, u8::try_from($record::VERSIONS.max + 1).unwrap(), 0, 0];
                    let error = MetadataRecord::decode(Bytes::copy_from_slice(&newer)).unwrap_err();
                    assert!(error.to_string().contains("not known"), "{error}");
                )*
                for unknown in [&[1, 100, 0, 0][..], &[2, 2, 0], &[1, 2], &[]] {
                    assert!(MetadataRecord::decode(Bytes::from_static(unknown)).is_err());
                }
            }
        }
    };
}

pub(crate) use {apis, message, records, structs};
