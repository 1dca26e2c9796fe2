//! Parts of a request that must be JSON objects. serde also reads a struct from an array, field by field, which nobody
//! intends.
//!
//! For `#[serde(deserialize_with = …)]`.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A value that deserializes only from a JSON object.
struct Object<T>(T);

struct ObjectVisitor<T>(PhantomData<T>);

impl<'a, T: Deserialize<'a>> Visitor<'a> for ObjectVisitor<T> {
    type Value = Object<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, map: A) -> Result<Object<T>, A::Error> {
        T::deserialize(MapAccessDeserializer::new(map)).map(Object)
    }
}

impl<'a, T: Deserialize<'a>> Deserialize<'a> for Object<T> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ObjectVisitor(PhantomData))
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
        for wrong in [
            r#"{"one":[1]}"#,
            r#"{"one":{},"maybe":[1]}"#,
            r#"{"one":{},"many":[[1]]}"#,
        ] {
            let error = read(wrong).unwrap_err().to_string();
            assert!(error.contains("expected an object"), "{error}");
        }
    }
}
