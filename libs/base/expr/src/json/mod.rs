//! JSON whose numbers keep their text.
//!
//! `serde_json::Value` rounds `12345678901234567890123` and shortens `1.10`. Its feature `arbitrary_precision` would prevent that, but
//! it applies to the whole program, where it breaks flattened structs and tagged enums.

mod convert;
mod number;
mod parse;
mod serialize;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;

use schemars::{JsonSchema, Schema, SchemaGenerator};

pub use self::number::Number;

/// How deep arrays and objects may nest. Cloning, writing and dropping recurse that deep.
pub(crate) const NESTING_MAX: usize = 128;

/// A JSON value like `serde_json::Value`, whose numbers stay as they were written. Fields are sorted by name.
///
/// It is exact to and from JSON text, also as a field of a struct. Numbers are rounded when it passes through a `serde_json::Value`,
/// as in `json!`, and when it is deserialized inside a flattened struct or an untagged or internally tagged enum.
///
/// ```
/// let json: expr::Json = r#"{"price": 1.10}"#.parse()?;
/// assert_eq!(json["price"].to_string(), "1.10");
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Json {
    /// `null`
    #[default]
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A number of any size and precision.
    Number(Number),
    /// A string.
    String(String),
    /// An array.
    Array(Vec<Self>),
    /// An object. Of fields with the same name, the last one counts.
    Object(BTreeMap<String, Self>),
}

impl Json {
    /// Builds an object.
    pub fn object<T: Into<String>>(fields: impl IntoIterator<Item = (T, Self)>) -> Self {
        Self::Object(fields.into_iter().map(|(name, value)| (name.into(), value)).collect())
    }

    /// The field `name`, if this is an object that has it.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Self> {
        self.as_object()?.get(name)
    }

    /// The value at a JSON Pointer (RFC 6901) such as `/items/0/price`.
    #[must_use]
    pub fn pointer(&self, pointer: &str) -> Option<&Self> {
        if pointer.is_empty() {
            return Some(self);
        }
        let mut segments = pointer.strip_prefix('/')?.split('/');
        segments.try_fold(self, |value, segment| match value {
            Self::Array(items) => items.get(segment.parse::<usize>().ok()?),
            _ => value.get(&segment.replace("~1", "/").replace("~0", "~")),
        })
    }

    /// Moves the value out and leaves null.
    pub fn take(&mut self) -> Self {
        std::mem::take(self)
    }

    /// Its form inside a longer text: a string without quotes, nothing for null, and otherwise JSON.
    #[must_use]
    pub fn into_text(self) -> String {
        match self {
            Self::Null => String::new(),
            Self::String(text) => text,
            value => value.to_string(),
        }
    }

    /// How deep arrays and objects nest: 0 for `5`, 1 for `[5]` and `[]`.
    #[must_use]
    pub fn depth(&self) -> usize {
        match self {
            Self::Array(items) => 1 + items.iter().map(Self::depth).max().unwrap_or(0),
            Self::Object(fields) => 1 + fields.values().map(Self::depth).max().unwrap_or(0),
            _ => 0,
        }
    }

    /// Whether it is `null`.
    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Whether it is a number.
    #[must_use]
    pub fn is_number(&self) -> bool {
        matches!(self, Self::Number(_))
    }

    /// Whether it is a string.
    #[must_use]
    pub fn is_string(&self) -> bool {
        matches!(self, Self::String(_))
    }

    /// Whether it is an array.
    #[must_use]
    pub fn is_array(&self) -> bool {
        matches!(self, Self::Array(_))
    }

    /// Whether it is an object.
    #[must_use]
    pub fn is_object(&self) -> bool {
        matches!(self, Self::Object(_))
    }

    /// The boolean, if it is one.
    #[must_use]
    pub fn as_bool(&self) -> Option<bool> {
        match self {
            Self::Bool(value) => Some(*value),
            _ => None,
        }
    }

    /// The number, if it is one.
    #[must_use]
    pub(crate) fn as_number(&self) -> Option<&Number> {
        match self {
            Self::Number(number) => Some(number),
            _ => None,
        }
    }

    /// See [`Number::as_i64`].
    #[must_use]
    pub fn as_i64(&self) -> Option<i64> {
        self.as_number()?.as_i64()
    }

    /// See [`Number::as_u64`].
    #[must_use]
    pub fn as_u64(&self) -> Option<u64> {
        self.as_number()?.as_u64()
    }

    /// See [`Number::as_f64`].
    #[must_use]
    pub fn as_f64(&self) -> Option<f64> {
        self.as_number()?.as_f64()
    }

    /// The string, if it is one.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    /// The items, if it is an array.
    #[must_use]
    pub fn as_array(&self) -> Option<&Vec<Self>> {
        match self {
            Self::Array(items) => Some(items),
            _ => None,
        }
    }

    /// The items, if it is an array.
    pub fn as_array_mut(&mut self) -> Option<&mut Vec<Self>> {
        match self {
            Self::Array(items) => Some(items),
            _ => None,
        }
    }

    /// The fields, if it is an object.
    #[must_use]
    pub fn as_object(&self) -> Option<&BTreeMap<String, Self>> {
        match self {
            Self::Object(fields) => Some(fields),
            _ => None,
        }
    }

    /// The fields, if it is an object.
    pub fn as_object_mut(&mut self) -> Option<&mut BTreeMap<String, Self>> {
        match self {
            Self::Object(fields) => Some(fields),
            _ => None,
        }
    }
}

/// What indexing yields for a missing field or item.
static NULL: Json = Json::Null;

impl Index<&str> for Json {
    type Output = Self;

    fn index(&self, name: &str) -> &Self {
        self.get(name).unwrap_or(&NULL)
    }
}

impl Index<usize> for Json {
    type Output = Self;

    fn index(&self, index: usize) -> &Self {
        self.as_array().and_then(|items| items.get(index)).unwrap_or(&NULL)
    }
}

/// Compact JSON, or indented with `{:#}`.
impl fmt::Display for Json {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = if formatter.alternate() { serde_json::to_string_pretty(self) } else { serde_json::to_string(self) };
        formatter.write_str(&text.map_err(|_| fmt::Error)?)
    }
}

/// Any JSON, like `serde_json::Value`.
impl JsonSchema for Json {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        serde_json::Value::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        serde_json::Value::json_schema(generator)
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};
    use serde_json::json;

    use super::*;

    const NUMBERS: &str = "[12345678901234567890123,1.10,-0,1E2,1e400,0.1234567890123456789012,-7,2.5]";

    #[derive(Debug, Serialize, Deserialize)]
    struct Body {
        payload: Json,
    }

    #[test]
    fn numbers_keep_their_text() {
        let json: Json = NUMBERS.parse().unwrap();
        assert_eq!(json.to_string(), NUMBERS);
        assert_eq!(Json::from_serialize(&json).unwrap(), json);
        assert_eq!((json[6].as_i64(), json[6].as_u64()), (Some(-7), None));
        assert_eq!((json[1].as_f64(), json[4].as_f64()), (Some(1.1), None));

        let text = format!(r#"{{"payload":{NUMBERS}}}"#);
        let body: Body = serde_json::from_str(&text).unwrap();
        assert_eq!(serde_json::to_string(&body).unwrap(), text);
        let body: Body = serde_json::from_reader(text.as_bytes()).unwrap();
        assert_eq!(body.payload, json);
        let body: Body = text.parse::<Json>().unwrap().deserialize_into().unwrap();
        assert_eq!(body.payload, json);
    }

    #[test]
    fn it_is_rounded_but_works_wherever_a_value_does() {
        #[derive(Deserialize)]
        struct Outer {
            #[serde(flatten)]
            body: Body,
        }
        let outer: Outer = serde_json::from_str(r#"{"payload":{"n":1.10}}"#).unwrap();
        assert_eq!(outer.body.payload, json!({ "n": 1.1 }));
        let body: Body = serde_json::from_value(json!({ "payload": [1, null] })).unwrap();
        assert_eq!(body.payload, json!([1, null]));

        let json: Json = "[1.10,1e400]".parse().unwrap();
        assert_eq!(json!(json), json!([1.1, "1e400"]));
        assert_eq!(json.to_value(), json!([1.1, "1e400"]));
    }

    #[test]
    fn it_reads_what_serde_json_reads() {
        for text in [
            " { \"b\" : [ 1 , true , false , null , { } , [ ] ] ,\n\t\"a\" : \"x\" } ",
            r#"{"a":1,"a":2,"":{"\"":"\\","\u00e4\n":"\ud83d\ude00 ]},"}}"#,
            r#""größe""#,
            "-1.5",
        ] {
            let expected: serde_json::Value = serde_json::from_str(text).unwrap();
            let json: Json = text.parse().unwrap();
            assert_eq!(json.to_string(), expected.to_string());
            assert_eq!(format!("{json:#}"), format!("{expected:#}"));
        }
        for text in ["", "[1,]", "{\"a\"}", "01", "1 2", "nul", "\"\\ud800\"", "[1.]"] {
            assert!(text.parse::<Json>().is_err(), "{text}");
        }
        let json = Json::from(json!({ "a/b": [{ "c": 5 }] }));
        assert_eq!(json.pointer("/a~1b/0/c"), Some(&Json::from(5)));
        assert_eq!((json.pointer("/a~1b/1"), &json["x"][3]), (None, &Json::Null));
    }

    #[test]
    fn nesting_is_limited() {
        let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert_eq!(nested(NESTING_MAX).parse::<Json>().unwrap().depth(), NESTING_MAX);
        for depth in [NESTING_MAX + 1, 500_000] {
            let error = nested(depth).parse::<Json>().unwrap_err();
            assert!(error.to_string().contains("128 levels"), "{error}");
            assert!(serde_json::from_str::<Json>(&nested(depth)).is_err());
        }
    }
}
