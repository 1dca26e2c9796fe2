//! Turns rows into structs, by column name.

use std::any::type_name;
use std::borrow::Cow;
use std::{iter, mem};

use serde::de::value::{Error, MapAccessDeserializer, MapDeserializer};
use serde::de::{DeserializeOwned, DeserializeSeed, Error as _, IntoDeserializer, SeqAccess, Unexpected, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};

use crate::error::DbError;
use crate::value::{Row, Value};

/// Names of columns, fields or variants.
pub(crate) type Names = &'static [&'static str];

impl Row {
    /// The row as a struct, or as a single value if it has one column. Columns that the struct lacks are ignored, so one row of a
    /// join can be parsed as several structs.
    ///
    /// # Errors
    /// A field has no column, or its column has another type.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, DbError> {
        decode(&self.columns, Cow::Borrowed(&self.values))
    }

    /// Like [`parse`](Self::parse), without copying text.
    pub(crate) fn into_parsed<T: DeserializeOwned>(self) -> Result<T, DbError> {
        decode(&self.columns, Cow::Owned(self.values))
    }
}

fn decode<T: DeserializeOwned>(columns: &[String], values: Cow<'_, [Value]>) -> Result<T, DbError> {
    let row = RowDecoder { columns, values, fields: &[], next_field: 0 };
    T::deserialize(row).map_err(|error| cannot_read(type_name::<T>(), &error))
}

/// The inverse of [`to_variant`](crate::to_variant).
///
/// # Errors
/// There is no such variant, or the content does not fit it.
pub fn from_variant<T: DeserializeOwned>(name: &str, content: &str) -> Result<T, DbError> {
    let entry = MapDeserializer::new(iter::once((name, ValueDecoder(content.into()))));
    T::deserialize(MapAccessDeserializer::new(entry)).map_err(|error| cannot_read(type_name::<T>(), &error))
}

fn cannot_read(type_name: &str, error: &Error) -> DbError {
    DbError::Unexpected(format!("cannot read {type_name}: {error}"))
}

struct RowDecoder<'a> {
    columns: &'a [String],
    values: Cow<'a, [Value]>,
    /// The fields of the struct that is being read.
    fields: Names,
    next_field: usize,
}

impl RowDecoder<'_> {
    fn take(&mut self, index: usize) -> ValueDecoder {
        ValueDecoder(match &mut self.values {
            Cow::Borrowed(values) => values[index].clone(),
            Cow::Owned(values) => mem::replace(&mut values[index], Value::Null),
        })
    }

    /// The column of the next field.
    fn next_column(&mut self) -> Result<usize, Error> {
        let (position, columns) = (self.next_field, self.columns);
        self.next_field += 1;
        let field = self.fields.get(position).copied().unwrap_or_default();
        // Most statements select the fields in their order.
        if columns.get(position).is_some_and(|column| column == field) {
            return Ok(position);
        }
        let found = columns.iter().position(|column| column == field);
        found.ok_or_else(|| Error::custom(format_args!("there is no column `{field}` in {columns:?}")))
    }

    fn in_column(&self, index: usize, error: &Error) -> Error {
        Error::custom(format_args!("column `{}`: {error}", self.columns[index]))
    }

    /// Reads a row that is a single value.
    fn scalar<T>(mut self, read: impl FnOnce(ValueDecoder) -> Result<T, Error>) -> Result<T, Error> {
        if self.columns.len() != 1 {
            let columns = self.columns;
            return Err(Error::custom(format_args!("the columns {columns:?} need a struct without `flatten`")));
        }
        read(self.take(0)).map_err(|error| self.in_column(0, &error))
    }
}

impl<'de> Deserializer<'de> for RowDecoder<'_> {
    type Error = Error;

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, fields: Names, visitor: V) -> Result<V::Value, Error> {
        // As a sequence, the fields come in their own order, and a missing column is an error even for an `Option`.
        visitor.visit_seq(Self { fields, ..self })
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.scalar(|value| value.deserialize_any(visitor))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.scalar(|value| value.deserialize_bool(visitor))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.scalar(|value| value.deserialize_option(visitor))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, name: &'static str, all: Names, visitor: V) -> Result<V::Value, Error> {
        self.scalar(|value| value.deserialize_enum(name, all, visitor))
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map
        identifier ignored_any
    }
}

impl<'de> SeqAccess<'de> for RowDecoder<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let index = self.next_column()?;
        let value = seed.deserialize(self.take(index));
        value.map(Some).map_err(|error| self.in_column(index, &error))
    }
}

struct ValueDecoder(Value);

impl<'de> Deserializer<'de> for ValueDecoder {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => Err(Error::invalid_type(Unexpected::Other("NULL"), &visitor)),
            Value::Integer(value) => visitor.visit_i64(value),
            Value::Real(value) => visitor.visit_f64(value),
            Value::Text(value) => visitor.visit_string(value),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Integer(value) => visitor.visit_bool(value != 0),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: Names, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Text(name) => visitor.visit_enum(name.into_deserializer()),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    /// The content of a unit variant.
    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit_struct seq tuple tuple_struct map struct
        identifier ignored_any
    }
}

impl IntoDeserializer<'_, Error> for ValueDecoder {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
