//! Turns Rust values into parameters, and structs into rows.

use std::any::type_name;

use serde::de::value::Error;
use serde::ser::{Error as _, Impossible, SerializeStruct};
use serde::{Serialize, Serializer};

use crate::error::DbError;
use crate::value::Value;

/// The parameters of a statement, as `&[Value]`. It returns a [`DbError`] from the enclosing function if a value does not fit
/// a column.
#[macro_export]
macro_rules! params {
    ($($value:expr),* $(,)?) => {
        &[$($crate::to_value(&$value)?),*]
    };
}

/// One parameter, for lists that [`params!`] cannot write.
///
/// # Errors
/// The value does not fit a column.
pub fn to_value<T: Serialize + ?Sized>(value: &T) -> Result<Value, DbError> {
    let encoded = value.serialize(Encoder).and_then(Encoded::into_value);
    encoded.map_err(|error| cannot_store(type_name::<T>(), &error))
}

/// Splits an enum for two columns: the name of its variant, and its content. A unit variant has empty content.
///
/// # Errors
/// The value is not a unit variant, or a newtype variant around something that is stored as text.
pub fn to_variant<T: Serialize>(value: &T) -> Result<(&'static str, String), DbError> {
    let error = match value.serialize(Encoder) {
        Ok(Encoded::UnitVariant(name)) => return Ok((name, String::new())),
        Ok(Encoded::Variant(name, Value::Text(content))) => return Ok((name, content)),
        Ok(_) => Error::custom("expected a variant without content, or with text"),
        Err(error) => error,
    };
    Err(cannot_store(type_name::<T>(), &error))
}

pub(crate) fn to_fields<T: Serialize>(row: &T) -> Result<Fields, DbError> {
    let error = match row.serialize(Encoder) {
        Ok(Encoded::Row(fields)) => return Ok(fields),
        Ok(_) => Error::custom("expected a struct"),
        Err(error) => error,
    };
    Err(cannot_store(type_name::<T>(), &error))
}

fn cannot_store(type_name: &str, error: &Error) -> DbError {
    DbError::Unexpected(format!("cannot store {type_name}: {error}"))
}

fn not_a_column() -> Error {
    Error::custom("expected text, a number or a unit enum; wrap anything else in `Json`")
}

/// The fields of a struct.
pub(crate) struct Fields {
    pub(crate) names: Vec<&'static str>,
    pub(crate) values: Vec<Value>,
}

pub(crate) enum Encoded {
    Value(Value),
    UnitVariant(&'static str),
    Variant(&'static str, Value),
    Row(Fields),
}

impl Encoded {
    fn into_value(self) -> Result<Value, Error> {
        match self {
            Self::Value(value) => Ok(value),
            Self::UnitVariant(name) => Ok(name.into()),
            Self::Variant(..) | Self::Row(_) => Err(not_a_column()),
        }
    }
}

struct Encoder;

/// Methods that convert their argument to a [`Value`] by way of another type.
macro_rules! convert {
    ($($method:ident($from:ty) as $to:ty),*) => {$(
        fn $method(self, value: $from) -> Result<Encoded, Error> {
            Ok(Encoded::Value(<$to>::from(value).into()))
        }
    )*};
}

/// Methods for what no column can hold.
macro_rules! reject {
    ($($method:ident($($argument:ty),*) -> $ok:ty),*) => {$(
        fn $method(self, $(_: $argument),*) -> Result<$ok, Error> {
            Err(not_a_column())
        }
    )*};
}

impl Serializer for Encoder {
    type Ok = Encoded;
    type Error = Error;
    type SerializeStruct = Fields;
    type SerializeSeq = Impossible<Encoded, Error>;
    type SerializeTuple = Self::SerializeSeq;
    type SerializeTupleStruct = Self::SerializeSeq;
    type SerializeTupleVariant = Self::SerializeSeq;
    type SerializeMap = Self::SerializeSeq;
    type SerializeStructVariant = Self::SerializeSeq;

    convert! {
        serialize_i8(i8) as i64, serialize_i16(i16) as i64, serialize_i32(i32) as i64, serialize_i64(i64) as i64,
        serialize_u8(u8) as i64, serialize_u16(u16) as i64, serialize_u32(u32) as i64, serialize_bool(bool) as i64,
        serialize_f32(f32) as f64, serialize_f64(f64) as f64, serialize_char(char) as String, serialize_str(&str) as String
    }

    reject! {
        serialize_bytes(&[u8]) -> Encoded,
        serialize_unit() -> Encoded,
        serialize_unit_struct(&'static str) -> Encoded,
        serialize_seq(Option<usize>) -> Self::SerializeSeq,
        serialize_tuple(usize) -> Self::SerializeSeq,
        serialize_tuple_struct(&'static str, usize) -> Self::SerializeSeq,
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> Self::SerializeSeq,
        serialize_map(Option<usize>) -> Self::SerializeSeq,
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> Self::SerializeSeq
    }

    fn serialize_u64(self, value: u64) -> Result<Encoded, Error> {
        let too_large = |_| Error::custom(format_args!("{value} is too large for BIGINT"));
        self.serialize_i64(value.try_into().map_err(too_large)?)
    }

    fn serialize_none(self) -> Result<Encoded, Error> {
        Ok(Encoded::Value(Value::Null))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Encoded, Error> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<Encoded, Error> {
        value.serialize(self)
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, name: &'static str) -> Result<Encoded, Error> {
        Ok(Encoded::UnitVariant(name))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        content: &T,
    ) -> Result<Encoded, Error> {
        Ok(Encoded::Variant(name, content.serialize(self)?.into_value()?))
    }

    fn serialize_struct(self, _: &'static str, fields: usize) -> Result<Fields, Error> {
        Ok(Fields { names: Vec::with_capacity(fields), values: Vec::with_capacity(fields) })
    }

    /// This makes timestamps numbers.
    fn is_human_readable(&self) -> bool {
        false
    }
}

impl SerializeStruct for Fields {
    type Ok = Encoded;
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
        let value = value.serialize(Encoder).and_then(Encoded::into_value);
        let in_field = |error| Error::custom(format_args!("field `{name}`: {error}"));
        self.values.push(value.map_err(in_field)?);
        self.names.push(name);
        Ok(())
    }

    /// `skip_serializing_if` would make an update keep a value that was meant to be cleared.
    fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
        Err(Error::custom(format_args!("field `{name}` has `skip_serializing_if`")))
    }

    fn end(self) -> Result<Encoded, Error> {
        Ok(Encoded::Row(self))
    }
}
