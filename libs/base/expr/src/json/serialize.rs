//! [`Json`] in serde's data model. Numbers travel as serde_json's raw values.

use std::fmt;

use serde::de::{self, DeserializeOwned, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};
use serde_json::value::RawValue;

use super::{Json, NESTING_MAX, Number};

/// The name with which `RawValue` asks serde_json for the text of a value. Deserializing a `RawValue` itself would fail wherever
/// serde has buffered the input.
const RAW_VALUE: &str = "$serde_json::private::RawValue";

impl Json {
    /// Converts any value. [`Json`] and `RawValue` inside it stay exact.
    ///
    /// # Errors
    /// It has no JSON form, or nests more than 128 levels deep.
    pub fn from_serialize(value: &(impl Serialize + ?Sized)) -> Result<Self, serde_json::Error> {
        Self::from_raw(&serde_json::value::to_raw_value(value)?, NESTING_MAX)
    }

    /// Converts it to any type. [`Json`] and `RawValue` inside that stay exact.
    ///
    /// # Errors
    /// It does not have the shape of `T`.
    pub fn deserialize_into<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        serde_json::from_str(&serde_json::to_string(self)?)
    }
}

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Number(number) => number.serialize(serializer),
            Self::String(text) => serializer.serialize_str(text),
            Self::Array(items) => serializer.collect_seq(items),
            Self::Object(fields) => serializer.collect_map(fields),
        }
    }
}

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // A serializer that writes text returns nothing. One that builds a value would reject 1e400, and `json!` would panic.
        let writes_text = size_of::<S::Ok>() == 0;
        if writes_text {
            let raw: &RawValue = serde_json::from_str(self.as_str()).map_err(ser::Error::custom)?;
            return raw.serialize(serializer);
        }
        match self.rounded() {
            Some(number) => number.serialize(serializer),
            None => serializer.serialize_str(self.as_str()),
        }
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(RAW_VALUE, JsonVisitor)
    }
}

struct JsonVisitor;

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Json;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any JSON value")
    }

    /// serde_json passes the text as the only entry of a map.
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Json, A::Error> {
        match map.next_entry::<String, String>()? {
            Some((name, text)) if name == RAW_VALUE => text.parse().map_err(de::Error::custom),
            _ => Err(de::Error::invalid_type(de::Unexpected::Map, &self)),
        }
    }

    /// Any other deserializer has parsed the numbers already.
    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<Json, D::Error> {
        serde_json::Value::deserialize(deserializer).map(Json::from)
    }
}
