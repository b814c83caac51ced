//! The keys and values of a coordinator's records (Kafka's `CoordinatorRecordSerde`). A key is a record type and a message, and a value is a version
//! and a message.

#![forbid(unsafe_code)]

use bytes::{Buf, BufMut, Bytes, BytesMut};
use loglane_protocol::Message;

/// The number of a key or a value, and what is behind it. `None` if it is cut.
pub(crate) fn numbered(record: &[u8]) -> Option<(i16, Bytes)> {
    let mut bytes = Bytes::copy_from_slice(record);
    Some((bytes.try_get_i16().ok()?, bytes))
}

/// Reads the fields of a key. All keys have version 0 of their message.
pub(crate) fn read_key<M: Message>(mut fields: Bytes) -> Option<M> {
    M::decode(&mut fields, 0).ok()
}

/// Reads a value. `None` if it is damaged, or of a version that is not known. Texts in the message share the memory of the whole value.
pub(crate) fn read_value<M: Message>(value: &[u8]) -> Option<M> {
    let (version, mut message) = numbered(value)?;
    M::decode(&mut message, version).ok()
}

pub(crate) fn write_key(kind: i16, key: &impl Message) -> Bytes {
    write(kind, key, 0)
}

pub(crate) fn write_value(value: &impl Message, version: i16) -> Bytes {
    write(version, value, version)
}

fn write(number: i16, message: &impl Message, version: i16) -> Bytes {
    let mut bytes = BytesMut::with_capacity(128);
    bytes.put_i16(number);
    match message.encode(&mut bytes, version) {
        Ok(()) => bytes.freeze(),
        // No request has a text that is too long for a record, and no field is set that its version lacks. Readers leave out an empty record.
        Err(_) => Bytes::new(),
    }
}
