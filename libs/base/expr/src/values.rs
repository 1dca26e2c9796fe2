//! The data that expressions read.

use minijinja::{Error, ErrorKind, Value};
use serde::Serialize;

use crate::Json;
use crate::evaluate::value::{DEPTH_MAX, fields, number};

/// Values that expressions read. They are converted once for all expressions, and cloning copies nothing.
#[derive(Debug, Clone)]
pub struct Values(pub(crate) Value);

impl Values {
    /// Converts a value. The fields of an object are the names in expressions. [`Json`] and `RawValue` inside it stay exact.
    ///
    /// If it has no JSON form or nests too deep, the expressions that read it fail.
    pub fn new(value: &impl Serialize) -> Self {
        match serde_json::value::to_raw_value(value).and_then(|raw| Json::from_raw(&raw, DEPTH_MAX)) {
            Ok(json) => Self::from_json(&json),
            Err(error) => Self(unreadable(&error.to_string())),
        }
    }

    /// Like [`new`](Self::new), but faster.
    #[must_use]
    pub fn from_json(json: &Json) -> Self {
        Self(convert(json, 0))
    }

    /// Builds an object from values that are already converted, without copying them.
    #[must_use]
    pub fn object<T: Into<String>>(fields: impl IntoIterator<Item = (T, Self)>) -> Self {
        let fields = fields
            .into_iter()
            .map(|(name, value)| (Value::from(name.into()), value.0));
        Self(Value::from_pairs(fields))
    }

    /// Returns these values with `name` added or replaced.
    #[must_use]
    pub fn with(&self, name: &str, value: &impl Serialize) -> Self {
        let mut fields = fields(&self.0).cloned().unwrap_or_default();
        fields.insert(name.into(), Self::new(value).0);
        Self(Value::from_object(fields))
    }
}

fn convert(json: &Json, depth: usize) -> Value {
    match json {
        Json::Null => Value::from(()),
        Json::Bool(value) => Value::from(*value),
        Json::Number(text) => number(text),
        Json::String(text) => Value::from(text.as_str()),
        _ if depth == DEPTH_MAX => unreadable(&format!("it nests more than {DEPTH_MAX} levels deep")),
        Json::Array(items) => items.iter().map(|item| convert(item, depth + 1)).collect(),
        Json::Object(fields) => {
            let fields = fields.iter();
            Value::from_pairs(fields.map(|(name, value)| (name.as_str(), convert(value, depth + 1))))
        }
    }
}

/// A value that fails the expression that reads it.
fn unreadable(reason: &str) -> Value {
    Error::new(
        ErrorKind::InvalidOperation,
        format!("the data cannot be read: {reason}"),
    )
    .into()
}
