//! The data that expressions read.

use std::sync::Arc;

use minijinja::{Error, ErrorKind, Value};
use serde::Serialize;

use crate::Json;
use crate::evaluate::value::{DEPTH_MAX, Map, fields, number};

/// The name to list among those of a new expression if it may call `now()`. No variable can have it.
pub const NOW: &str = "now()";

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
        let fields = fields.into_iter().map(|(name, value)| (Value::from(name.into()), value.0));
        // `from_pairs` compiles a sort for each type of iterator.
        Self(Value::from_pairs(fields.collect::<Vec<_>>()))
    }

    /// Returns these values with `name` added or replaced.
    #[must_use]
    pub fn with(&self, name: &str, value: &impl Serialize) -> Self {
        self.with_values(name, Self::new(value))
    }

    /// Like [`with`](Self::with), for a value that is already converted.
    #[must_use]
    pub fn with_values(&self, name: &str, value: Self) -> Self {
        let mut values = self.clone();
        values.insert(name, value);
        values
    }

    /// Adds or replaces `name`. The other fields are copied only if a clone shares them.
    pub fn insert(&mut self, name: &str, value: Self) {
        let shared = std::mem::take(&mut self.0).downcast_object::<Map>();
        let mut fields = shared.unwrap_or_default();
        Arc::make_mut(&mut fields).insert(name.into(), value.0);
        self.0 = Value::from_dyn_object(fields);
    }

    /// The fields of both objects. Those of `other` win.
    #[must_use]
    pub fn merged(&self, other: &Self) -> Self {
        let both = fields(&self.0).into_iter().chain(fields(&other.0)).flatten();
        let both: Map = both.map(|(name, value)| (name.clone(), value.clone())).collect();
        Self(Value::from_object(both))
    }

    /// The field `name`, or a missing value.
    #[must_use]
    pub fn field(&self, name: &str) -> Self {
        Self(self.0.get_attr(name).unwrap_or_default())
    }

    /// Returns these values with the time that `now()` gives, in Unix milliseconds.
    #[must_use]
    pub fn at(&self, unix_ms: i64) -> Self {
        self.with_values(NOW, Self(unix_ms.into()))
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
    Error::new(ErrorKind::InvalidOperation, format!("the data cannot be read: {reason}")).into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Template;

    #[test]
    fn a_change_does_not_reach_earlier_clones() {
        let shown =
            |values: &Values| Template::stored(&"${a}${b}${c}".into()).render(values).result.unwrap().to_value();
        let mut values = Values::new(&json!({ "a": 1, "b": 2, "inner": { "a": 7, "c": 8 } }));
        let earlier = values.clone();
        values.insert("b", Values::new(&3));
        assert_eq!((shown(&earlier), shown(&values)), (json!("12"), json!("13")));
        assert_eq!(shown(&values.merged(&values.field("inner"))), "738");
    }
}
