//! How the types of fields are read and written.

#![forbid(unsafe_code)]

use crate::StrBytes;
use crate::error::{Error, Fault};
use crate::reader::Reader;
#[cfg(any(test, feature = "samples"))]
use crate::samples::Sampler;
use crate::writer::Writer;
use bytes::Bytes;
use uuid::Uuid;

/// What a field has, as far as it takes to see whether that is its default.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gist {
    Null,
    Empty,
    Number(i64),
    /// Something that is no field's default.
    Full,
}

impl Gist {
    fn full(is_full: bool) -> Gist {
        if is_full { Gist::Full } else { Gist::Empty }
    }
}

/// A field of any type.
pub(crate) trait Value: Sync {
    /// Puts what comes next in the place of the default.
    fn read(&mut self, from: &mut Reader<'_>) -> Result<(), Error>;

    fn write(&self, to: &mut Writer<'_>) -> Result<(), Error>;

    fn gist(&self) -> Gist;

    /// Puts what somebody chooses in the place of the default.
    #[cfg(any(test, feature = "samples"))]
    fn sample(&mut self, from: &mut Sampler<'_>);
}

/// The type of a field, or of the elements in an array.
pub(crate) trait Element: Value + Default {
    /// No version writes it in fewer bytes.
    const LEAST: usize;
}

/// The type of a field that may be null.
pub(crate) trait Nullable: Element {
    /// Returns false for null.
    fn read_nullable(&mut self, from: &mut Reader<'_>) -> Result<bool, Error>;

    fn write_nullable(value: Option<&Self>, to: &mut Writer<'_>) -> Result<(), Error>;
}

/// An array. Reader and writer have one loop for the elements of all types: this takes a third of the time to compile.
pub(crate) trait List {
    fn start(&mut self, count: usize);

    /// The next element, which has its default.
    fn add(&mut self) -> Option<&mut dyn Value>;

    fn at(&self, place: usize) -> Option<&dyn Value>;
}

/// A type with fields of its own.
pub(crate) trait Structure: Element {}

macro_rules! numbers {
    ($($type:ty: $gist:expr;)*) => {$(
        impl Value for $type {
            fn read(&mut self, from: &mut Reader<'_>) -> Result<(), Error> {
                *self = from.array().map(<$type>::from_be_bytes)?;
                Ok(())
            }

            fn write(&self, to: &mut Writer<'_>) -> Result<(), Error> {
                to.put(&self.to_be_bytes());
                Ok(())
            }

            fn gist(&self) -> Gist {
                $gist(*self)
            }

            #[cfg(any(test, feature = "samples"))]
            fn sample(&mut self, from: &mut Sampler<'_>) {
                let number = from.choose.number(from.field).to_be_bytes();
                *self = number.last_chunk().copied().map_or(*self, <$type>::from_be_bytes);
            }
        }

        impl Element for $type {
            const LEAST: usize = size_of::<$type>();
        }
    )*};
}

numbers! {
    i8: |value| Gist::Number(i64::from(value));
    i16: |value| Gist::Number(i64::from(value));
    u16: |value| Gist::Number(i64::from(value));
    i32: |value| Gist::Number(i64::from(value));
    i64: Gist::Number;
    f64: |value: f64| Gist::Number(value.to_bits().cast_signed());
}

impl Value for bool {
    fn read(&mut self, from: &mut Reader<'_>) -> Result<(), Error> {
        *self = from.array().map(|[byte]| byte != 0)?;
        Ok(())
    }

    fn write(&self, to: &mut Writer<'_>) -> Result<(), Error> {
        to.put(&[u8::from(*self)]);
        Ok(())
    }

    fn gist(&self) -> Gist {
        Gist::Number(i64::from(*self))
    }

    #[cfg(any(test, feature = "samples"))]
    fn sample(&mut self, from: &mut Sampler<'_>) {
        *self = from.choose.number(from.field) % 2 != 0;
    }
}

impl Element for bool {
    const LEAST: usize = 1;
}

impl Value for Uuid {
    fn read(&mut self, from: &mut Reader<'_>) -> Result<(), Error> {
        *self = from.array().map(Uuid::from_bytes)?;
        Ok(())
    }

    fn write(&self, to: &mut Writer<'_>) -> Result<(), Error> {
        to.put(self.as_bytes());
        Ok(())
    }

    fn gist(&self) -> Gist {
        Gist::full(!self.is_nil())
    }

    #[cfg(any(test, feature = "samples"))]
    fn sample(&mut self, from: &mut Sampler<'_>) {
        *self = from.choose.uuid(from.field);
    }
}

impl Element for Uuid {
    const LEAST: usize = 16;
}

/// A tagged field without a value: only its number is written, if it is set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark(pub bool);

impl Value for Mark {
    fn read(&mut self, _: &mut Reader<'_>) -> Result<(), Error> {
        self.0 = true;
        Ok(())
    }

    fn write(&self, _: &mut Writer<'_>) -> Result<(), Error> {
        Ok(())
    }

    fn gist(&self) -> Gist {
        self.0.gist()
    }

    #[cfg(any(test, feature = "samples"))]
    fn sample(&mut self, from: &mut Sampler<'_>) {
        self.0.sample(from);
    }
}

impl Element for Mark {
    const LEAST: usize = 0;
}

/// Types whose length says whether they are null, each with its sample.
macro_rules! with_length {
    ($(($($of:tt)*) $type:ty: $sample:expr;)*) => {$(
        impl $($of)* Value for $type {
            fn read(&mut self, from: &mut Reader<'_>) -> Result<(), Error> {
                if self.read_nullable(from)? { Ok(()) } else { Err(Fault::Null.into()) }
            }

            fn write(&self, to: &mut Writer<'_>) -> Result<(), Error> {
                Nullable::write_nullable(Some(self), to)
            }

            fn gist(&self) -> Gist {
                Gist::full(!self.is_empty())
            }

            #[cfg(any(test, feature = "samples"))]
            fn sample(&mut self, from: &mut Sampler<'_>) {
                let sample: fn(&mut $type, &mut Sampler<'_>) = $sample;
                sample(self, from);
            }
        }

        impl $($of)* Element for $type {
            const LEAST: usize = 1;
        }
    )*};
}

with_length! {
    () StrBytes: |text, from| *text = from.choose.text(from.field);
    () Bytes: |bytes, from| *bytes = from.choose.bytes(from.field);
    (<T: Element>) Vec<T>: |list, from| from.list(list);
}

impl Nullable for StrBytes {
    fn read_nullable(&mut self, from: &mut Reader<'_>) -> Result<bool, Error> {
        let text = from.text()?;
        Ok(text.map(|text| *self = text).is_some())
    }

    fn write_nullable(value: Option<&StrBytes>, to: &mut Writer<'_>) -> Result<(), Error> {
        to.text(value.map(StrBytes::as_str))
    }
}

impl Nullable for Bytes {
    fn read_nullable(&mut self, from: &mut Reader<'_>) -> Result<bool, Error> {
        let bytes = from.bytes()?;
        Ok(bytes.map(|bytes| *self = bytes).is_some())
    }

    fn write_nullable(value: Option<&Bytes>, to: &mut Writer<'_>) -> Result<(), Error> {
        to.bytes(value)
    }
}

impl<T: Element> List for Vec<T> {
    fn start(&mut self, count: usize) {
        *self = Vec::with_capacity(count);
    }

    fn add(&mut self) -> Option<&mut dyn Value> {
        self.push(T::default());
        self.last_mut().map(|element| element as &mut dyn Value)
    }

    fn at(&self, place: usize) -> Option<&dyn Value> {
        self.get(place).map(|element| element as &dyn Value)
    }
}

impl<T: Element> Nullable for Vec<T> {
    fn read_nullable(&mut self, from: &mut Reader<'_>) -> Result<bool, Error> {
        from.list(self, T::LEAST, size_of::<T>())
    }

    fn write_nullable(value: Option<&Vec<T>>, to: &mut Writer<'_>) -> Result<(), Error> {
        match value {
            Some(value) => to.list(value, value.len()),
            None => to.length(None),
        }
    }
}

/// A byte before the structure says whether it is there. Null is −1, and 0 in a tagged field.
impl<T: Structure> Nullable for T {
    fn read_nullable(&mut self, from: &mut Reader<'_>) -> Result<bool, Error> {
        let [there] = from.array()?;
        let is_there = if from.is_tagged { there != 0 } else { there < 0x80 };
        if is_there {
            self.read(from)?;
        }
        Ok(is_there)
    }

    fn write_nullable(value: Option<&T>, to: &mut Writer<'_>) -> Result<(), Error> {
        let null = if to.is_tagged { 0 } else { 0xff };
        to.put(&[if value.is_some() { 1 } else { null }]);
        if let Some(value) = value { value.write(to) } else { Ok(()) }
    }
}

impl<T: Nullable> Value for Option<T> {
    fn read(&mut self, from: &mut Reader<'_>) -> Result<(), Error> {
        let may_be_null = from.may_be_null();
        let mut value = T::default();
        *self = value.read_nullable(from)?.then_some(value);
        if self.is_none() && !may_be_null { Err(Fault::Null.into()) } else { Ok(()) }
    }

    /// Peers of some versions do not know that the field may be null. They get the empty value.
    fn write(&self, to: &mut Writer<'_>) -> Result<(), Error> {
        match self {
            None if !to.may_be_null() => T::write_nullable(Some(&T::default()), to),
            value => T::write_nullable(value.as_ref(), to),
        }
    }

    fn gist(&self) -> Gist {
        if let Some(value) = self { value.gist() } else { Gist::Null }
    }

    #[cfg(any(test, feature = "samples"))]
    fn sample(&mut self, from: &mut Sampler<'_>) {
        *self = if from.is_null() { None } else { Some(T::default()) };
        if let Some(value) = self {
            value.sample(from);
        }
    }
}

impl<T: Nullable> Element for Option<T> {
    const LEAST: usize = 1;
}
