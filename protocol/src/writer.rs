//! Writes a message in a version.

#![forbid(unsafe_code)]

use crate::error::{Error, Fault};
use crate::gaps::Gaps;
use crate::table::Field;
use crate::values::{List, Value};
use bytes::{BufMut, BytesMut};

pub(crate) struct Writer<'a> {
    bytes: &'a mut BytesMut,
    version: i16,
    is_flexible: bool,
    may_be_null: bool,
    /// Whether the field at hand is tagged.
    pub(crate) is_tagged: bool,
    /// Supplies all fields of bytes, if it is there.
    pub(crate) gaps: Option<&'a mut dyn Gaps>,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(bytes: &'a mut BytesMut, version: i16, is_flexible: bool) -> Writer<'a> {
        Writer { bytes, version, is_flexible, may_be_null: false, is_tagged: false, gaps: None }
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
        self.field(field, value)?;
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

    pub(crate) fn bytes(&mut self, value: Option<&[u8]>) -> Result<(), Error> {
        let length = self.gaps.as_mut().map(|gaps| gaps.next_length());
        self.length(length.or(value.map(<[u8]>::len)))?;
        match &mut self.gaps {
            Some(gaps) => gaps.fill(self.bytes),
            None => self.put(value.unwrap_or_default()),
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
