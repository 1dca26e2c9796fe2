//! Adds fields to a released body, whose own struct cannot gain any. In JSON and in the OpenAPI document they are one object.
//!
//! `#[serde(flatten)]` would buffer the body, which loses a payload's text, the path of an error, and the warnings of unknown fields.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Error, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Extended<R, A> {
    #[serde(flatten)]
    pub(crate) released: R,
    #[serde(flatten)]
    pub(crate) added: A,
}

/// The optional fields that are added to `R`. One with the name of `R`'s own takes its place. Implement it with [`extends`].
pub(crate) trait Extends<R>: Default {
    const ADDED: &[&str];

    /// The fields of both.
    fn names() -> &'static [&'static str];

    fn read<'de, M: MapAccess<'de>>(&mut self, name: &str, map: &mut M) -> Result<(), M::Error>;
}

macro_rules! extends {
    ($added:ty => $released:ty: $($field:ident),+) => {
        impl $crate::model::extended::Extends<$released> for $added {
            const ADDED: &[&str] = &[$(stringify!($field)),+];

            fn names() -> &'static [&'static str] {
                static NAMES: std::sync::LazyLock<Vec<&str>> = std::sync::LazyLock::new(|| {
                    [api_common::field_names::<$released>().unwrap_or_default(), &[$(stringify!($field)),+]].concat()
                });
                &NAMES
            }

            fn read<'de, M: serde::de::MapAccess<'de>>(&mut self, name: &str, map: &mut M) -> Result<(), M::Error> {
                $(if name == stringify!($field) {
                    self.$field = map.next_value()?;
                })+
                Ok(())
            }
        }
    };
}
pub(crate) use extends;

impl<R, A> Deref for Extended<R, A> {
    type Target = R;

    fn deref(&self) -> &R {
        &self.released
    }
}

impl<R, A> DerefMut for Extended<R, A> {
    fn deref_mut(&mut self) -> &mut R {
        &mut self.released
    }
}

impl<R: JsonSchema, A: JsonSchema + Extends<R>> JsonSchema for Extended<R, A> {
    fn schema_name() -> Cow<'static, str> {
        R::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let (mut schema, added) = (R::json_schema(generator), A::json_schema(generator));
        for name in A::ADDED {
            schema.ensure_object()["properties"][name] = added.as_value()["properties"][name].clone();
        }
        schema
    }
}

impl<'de, R: Deserialize<'de>, A: Extends<R>> Deserialize<'de> for Extended<R, A> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_struct("", A::names(), Both(PhantomData))
    }
}

struct Both<R, A>(PhantomData<(R, A)>);

impl<'de, R: Deserialize<'de>, A: Extends<R>> Visitor<'de> for Both<R, A> {
    type Value = Extended<R, A>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(self, map: M) -> Result<Self::Value, M::Error> {
        let mut rest = WithoutAdded { map, added: A::default(), seen: Vec::new(), released: PhantomData };
        let released = R::deserialize(MapAccessDeserializer::new(&mut rest))?;
        Ok(Extended { released, added: rest.added })
    }
}

/// Reads the added fields of `map` itself, and passes the others on.
struct WithoutAdded<M, R, A> {
    map: M,
    added: A,
    seen: Vec<&'static str>,
    released: PhantomData<R>,
}

impl<'de, M: MapAccess<'de>, R, A: Extends<R>> MapAccess<'de> for WithoutAdded<M, R, A> {
    type Error = M::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, M::Error> {
        while let Some(name) = self.map.next_key::<String>()? {
            let Some(added) = A::ADDED.iter().find(|added| **added == name) else {
                return seed.deserialize(name.into_deserializer()).map(Some);
            };
            if self.seen.contains(added) {
                return Err(Error::duplicate_field(added));
            }
            self.seen.push(added);
            self.added.read(added, &mut self.map)?;
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, M::Error> {
        self.map.next_value_seed(seed)
    }
}
