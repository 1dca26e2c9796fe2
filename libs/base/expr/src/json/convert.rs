//! Conversions between [`Json`] and other types.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Json, Number};

impl Json {
    /// Converts it to a `serde_json::Value`, which rounds numbers. One beyond the range of floats becomes a string.
    #[must_use]
    pub fn to_value(&self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Bool(value) => Value::Bool(*value),
            Self::Number(number) => number.rounded().map_or_else(|| number.as_str().into(), Value::Number),
            Self::String(text) => text.as_str().into(),
            Self::Array(items) => items.iter().map(Self::to_value).collect(),
            Self::Object(fields) => fields.iter().map(|(name, value)| (name, value.to_value())).collect(),
        }
    }
}

impl From<&Value> for Json {
    fn from(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(*value),
            Value::Number(number) => Self::Number(number.into()),
            Value::String(text) => Self::String(text.clone()),
            Value::Array(items) => Self::Array(items.iter().map(Self::from).collect()),
            Value::Object(fields) => Self::object(fields.iter().map(|(name, value)| (name, value.into()))),
        }
    }
}

impl From<Value> for Json {
    fn from(value: Value) -> Self {
        Self::from(&value)
    }
}

macro_rules! from {
    ($($source:ty => $convert:expr,)*) => {$(
        impl From<$source> for Json {
            fn from(value: $source) -> Self {
                $convert(value)
            }
        }
    )*};
}

from! {
    bool => Json::Bool,
    Number => Json::Number,
    String => Json::String,
    Vec<Json> => Json::Array,
    BTreeMap<String, Json> => Json::Object,
    i32 => integer,
    i64 => integer,
    u32 => integer,
    u64 => integer,
    usize => integer,
}

fn integer(value: impl Into<serde_json::Number>) -> Json {
    Json::Number(Number::from(&value.into()))
}

impl From<&str> for Json {
    fn from(text: &str) -> Self {
        Self::String(text.to_owned())
    }
}

impl<T: Into<Self>> From<Option<T>> for Json {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// Compares after rounding.
impl PartialEq<Value> for Json {
    fn eq(&self, other: &Value) -> bool {
        self.to_value() == *other
    }
}

impl PartialEq<str> for Json {
    fn eq(&self, other: &str) -> bool {
        self.as_str() == Some(other)
    }
}

impl PartialEq<&str> for Json {
    fn eq(&self, other: &&str) -> bool {
        self.as_str() == Some(*other)
    }
}
