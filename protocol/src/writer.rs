//! Writes a message in a version.

#![forbid(unsafe_code)]

use crate::error::{Error, Fault};
use crate::gaps::Gaps;
use crate::table::Field;
use crate::values::{List, Value};
use bytes::{BufMut, Bytes, BytesMut};

/// A smaller field is copied, which costs less than a write of its own.
const SHARED_BYTES_MIN: usize = 64 << 10;

/// Byte fields that were not copied, each with the position where it belongs.
pub(crate) type Shared = Vec<(usize, Bytes)>;

pub(crate) struct Writer<'a> {
    bytes: &'a mut BytesMut,
    version: i16,
    is_flexible: bool,
    may_be_null: bool,
    /// Whether the field at hand is tagged.
    pub(crate) is_tagged: bool,
    /// Supplies all fields of bytes, if it is there.
    pub(crate) gaps: Option<&'a mut dyn Gaps>,
    /// Takes the large fields of bytes, if it is there.
    pub(crate) shared: Option<Shared>,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(bytes: &'a mut BytesMut, version: i16, is_flexible: bool) -> Writer<'a> {
        let (gaps, shared) = (None, None);
        Writer { bytes, version, is_flexible, may_be_null: false, is_tagged: false, gaps, shared }
    }

    /// Writes the fields of a structure that this version has. Without one of the others a peer would understand something
    /// else, so these must have their defaults.
    pub(crate) fn fields(&mut self, fields: &[Field], values: &[&dyn Value]) -> Result<(), Error> {
        let version = self.version;
        for (field, value) in fields.iter().zip(values) {
            let place = &field.place;
            match place.is_in(version) {
                true if place.tag.is_none() => self.field(field, *value)?,
                false if !place.is_ignorable && !field.is_default(*value) => {
                    return Err(Error::from(Fault::Absent(version)).of(field.name));
                }
                _ => {}
            }
        }
        if self.is_flexible {
            // The tables have them in the order of their numbers.
            let tagged = || {
                fields.iter().zip(values).filter_map(|(field, value)| {
                    let tag = field.place.tag.filter(|_| field.place.is_in(version))?;
                    (!field.is_default(*value)).then_some((tag, field, *value))
                })
            };
            self.varint(tagged().count())?;
            for (tag, field, value) in tagged() {
                self.varint(tag as usize)?;
                self.measured(field, value)?;
            }
        }
        Ok(())
    }

    /// Writes a field with its length before it, which is known only when the field is written.
    fn measured(&mut self, field: &Field, value: &dyn Value) -> Result<(), Error> {
        let start = self.bytes.len();
        // All of the field has to be here, since it is measured and moved.
        let shared = self.shared.take();
        self.field(field, value)?;
        self.shared = shared;
        let end = self.bytes.len();
        self.varint(end - start)?;
        let length = self.bytes.len() - end;
        if let Some(written) = self.bytes.get_mut(start..) {
            written.rotate_right(length);
        }
        Ok(())
    }

    fn field(&mut self, field: &Field, value: &dyn Value) -> Result<(), Error> {
        self.may_be_null = field.place.may_be_null(self.version);
        self.is_tagged = field.place.tag.is_some();
        let is_flexible = self.is_flexible;
        self.is_flexible &= !field.place.is_rigid;
        value.write(self).map_err(|error| error.of(field.name))?;
        self.is_flexible = is_flexible;
        Ok(())
    }

    pub(crate) fn put(&mut self, bytes: &[u8]) {
        self.bytes.put_slice(bytes);
    }

    pub(crate) fn varint(&mut self, value: usize) -> Result<(), Error> {
        let mut value = u32::try_from(value).map_err(|_| Fault::Long)?;
        while value > 0x7f {
            self.bytes.put_u8(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.bytes.put_u8(value.to_le_bytes()[0]);
        Ok(())
    }

    /// The length of an array or of bytes, or `None` for null.
    pub(crate) fn length(&mut self, length: Option<usize>) -> Result<(), Error> {
        let length = length.map(i32::try_from).transpose().map_err(|_| Fault::Long)?;
        match self.is_flexible {
            true => self.varint(length.map_or(0, |length| length.unsigned_abs() as usize + 1))?,
            false => self.bytes.put_i32(length.unwrap_or(-1)),
        }
        Ok(())
    }

    pub(crate) fn bytes(&mut self, value: Option<&Bytes>) -> Result<(), Error> {
        let length = self.gaps.as_mut().map(|gaps| gaps.next_length());
        self.length(length.or(value.map(Bytes::len)))?;
        match (&mut self.gaps, &mut self.shared, value) {
            (Some(gaps), ..) => gaps.fill(self.bytes),
            (_, Some(shared), Some(value)) if value.len() >= SHARED_BYTES_MIN => {
                shared.push((self.bytes.len(), value.clone()));
            }
            _ => self.put(value.map_or(&[], |value| value)),
        }
        Ok(())
    }

    pub(crate) fn list(&mut self, list: &dyn List, count: usize) -> Result<(), Error> {
        self.length(Some(count))?;
        (0..count).filter_map(|place| list.at(place)).try_for_each(|element| element.write(self))
    }

    pub(crate) fn text(&mut self, text: Option<&str>) -> Result<(), Error> {
        let length = text.map(|text| i16::try_from(text.len())).transpose();
        let length = length.map_err(|_| Fault::Long)?;
        match self.is_flexible {
            true => self.varint(text.map_or(0, |text| text.len() + 1))?,
            false => self.bytes.put_i16(length.unwrap_or(-1)),
        }
        self.put(text.unwrap_or_default().as_bytes());
        Ok(())
    }

    /// Whether peers take a null for the field at hand.
    pub(crate) fn may_be_null(&self) -> bool {
        self.may_be_null
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Message;
    use crate::messages::EnvelopeRequest;

    #[test]
    fn a_message_with_its_shared_fields_put_in_is_the_whole_message() {
        let field = |byte, length| Bytes::from(vec![byte; length]);
        let message = EnvelopeRequest::default()
            .with_request_data(field(1, SHARED_BYTES_MIN))
            .with_request_principal(Some(field(2, SHARED_BYTES_MIN - 1)))
            .with_client_host_address(field(3, 1 << 20));
        let (mut whole, mut around) = (BytesMut::from("head"), BytesMut::from("head"));
        message.encode(&mut whole, 0).unwrap();
        let shared = message.encode_sharing(&mut around, 0).unwrap();
        let places: Vec<_> = shared.iter().map(|(_, field)| field.as_ptr()).collect();
        assert_eq!(places, [message.request_data.as_ptr(), message.client_host_address.as_ptr()]);
        let mut joined = around.to_vec();
        for (at, field) in shared.into_iter().rev() {
            joined.splice(at..at, field);
        }
        assert!(joined == whole);
    }
}
