//! The body of a request that changes a destination.
//!
//! [`DestinationChange`] can hold only a whole rate limit, so that field is read apart from the others.

use std::fmt;

use api_common::object::object_or_null;
use distributor_api::destination::DestinationChange;
use distributor_api::options::{RateLimit, RateLimitChange};
use error::Error;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, DeserializeSeed, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

const RATE_LIMIT: &str = "rate_limit";

#[derive(Debug, Clone)]
pub(crate) struct DestinationEdit {
    /// All but the rate limit.
    pub(crate) fields: DestinationChange,
    rate_limit: Option<GivenLimit>,
}

/// `None` removes the limit.
#[derive(Debug, Clone, Deserialize)]
#[serde(transparent)]
struct GivenLimit(#[serde(deserialize_with = "object_or_null")] Option<RateLimitChange>);

impl DestinationEdit {
    /// The change with a whole rate limit, whose omitted fields come from `kept`.
    pub(crate) fn completed(mut self, kept: Option<RateLimit>) -> error::Result<DestinationChange> {
        if let Some(GivenLimit(given)) = self.rate_limit {
            let missing =
                || Error::invalid("rate_limit.requests", "missing; it is required when a rate limit is added");
            let limit = given.map(|given| given.applied_to(kept).ok_or_else(missing));
            self.fields.rate_limit = Some(limit.transpose()?);
        }
        Ok(self.fields)
    }
}

// `#[serde(flatten)]` would lose the warnings of unknown fields, the paths of errors and the digits of numbers.
impl<'de> Deserialize<'de> for DestinationEdit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(EditVisitor)
    }
}

struct EditVisitor;

impl<'de> Visitor<'de> for EditVisitor {
    type Value = DestinationEdit;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        let mut others = OtherFields { map, rate_limit: None };
        Ok(DestinationEdit {
            fields: DestinationChange::deserialize(MapAccessDeserializer::new(&mut others))?,
            rate_limit: others.rate_limit,
        })
    }
}

/// Keeps the rate limit, and passes the other fields on.
struct OtherFields<A> {
    map: A,
    rate_limit: Option<GivenLimit>,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for OtherFields<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        while let Some(name) = self.map.next_key::<String>()? {
            if name != RATE_LIMIT {
                return seed.deserialize(name.into_deserializer()).map(Some);
            }
            if self.rate_limit.replace(self.map.next_value()?).is_some() {
                return Err(de::Error::duplicate_field(RATE_LIMIT));
            }
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}
