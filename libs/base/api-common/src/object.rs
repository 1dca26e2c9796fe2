//! Parts of a request that must be JSON objects. serde also reads a struct from an array, field by field, which nobody
//! intends.
//!
//! For `#[serde(deserialize_with = …)]`.

use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A value that deserializes only from a JSON object.
struct Object<T>(T);

impl<'a, T: Deserialize<'a>> Deserialize<'a> for Object<T> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(MapsOnly(deserializer)).map(Object)
    }
}

/// Wraps a deserializer or a visitor so that it takes nothing but a map.
struct MapsOnly<X>(X);

impl<'a, D: Deserializer<'a>> Deserializer<'a> for MapsOnly<D> {
    type Error = D::Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_map(MapsOnly(visitor))
    }

    // The names are passed on, so that a warning about an unknown field can suggest one of them.
    fn deserialize_struct<V: Visitor<'a>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_struct(name, fields, MapsOnly(visitor))
    }

    serde::forward_to_deserialize_any! {
        <W: Visitor<'a>>
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct seq
        tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'a, V: Visitor<'a>> Visitor<'a> for MapsOnly<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, map: A) -> Result<V::Value, A::Error> {
        self.0.visit_map(map)
    }
}

/// Deserializes a JSON object, and refuses an array of its fields.
///
/// # Errors
/// Those of the deserializer.
pub fn object<'a, D: Deserializer<'a>, T: Deserialize<'a>>(field: D) -> Result<T, D::Error> {
    Object::deserialize(field).map(|object| object.0)
}

/// Deserializes a JSON object or null.
///
/// # Errors
/// Those of the deserializer.
pub fn object_or_null<'a, D: Deserializer<'a>, T: Deserialize<'a>>(field: D) -> Result<Option<T>, D::Error> {
    let object: Option<Object<T>> = Deserialize::deserialize(field)?;
    Ok(object.map(|object| object.0))
}

/// Deserializes a list of JSON objects.
///
/// # Errors
/// Those of the deserializer.
pub fn objects<'a, D: Deserializer<'a>, T: Deserialize<'a>>(field: D) -> Result<Vec<T>, D::Error> {
    let objects: Vec<Object<T>> = Deserialize::deserialize(field)?;
    Ok(objects.into_iter().map(|object| object.0).collect())
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    #[derive(Debug, Deserialize)]
    struct Point {
        #[serde(default)]
        x: i64,
    }

    #[derive(Debug, Deserialize)]
    struct Body {
        #[serde(deserialize_with = "super::object")]
        one: Point,
        #[serde(default, deserialize_with = "super::object_or_null")]
        maybe: Option<Point>,
        #[serde(default, deserialize_with = "super::objects")]
        many: Vec<Point>,
    }

    #[test]
    fn arrays_are_no_objects() {
        let read = serde_json::from_str::<Body>;
        let body = read(r#"{"one":{"x":1},"maybe":null,"many":[{},{"x":3}]}"#).unwrap();
        assert_eq!((body.one.x, body.maybe.is_none(), body.many[1].x), (1, true, 3));
        for wrong in [r#"{"one":[1]}"#, r#"{"one":{},"maybe":[1]}"#, r#"{"one":{},"many":[[1]]}"#] {
            let error = read(wrong).unwrap_err().to_string();
            assert!(error.contains("expected an object"), "{error}");
        }
    }
}
