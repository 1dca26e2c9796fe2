//! The requests that have [`Terms`] beside their own fields. In JSON and in the OpenAPI document, both are one object.
//!
//! The stored idempotency hashes depend on this split: a request has one hash of its body and one of its terms, each taken of the
//! type as it serializes. With the terms as fields of the body, a repeated request would not match its stored hashes.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};
use std::sync::LazyLock;

use api_common::field_names;
use api_common::object::object;
use distributor_api::submission::{BatchOptions, DISTRIBUTIONS_MAX};
use distributor_api::{LABEL_MAX, report_file, submission, subscription};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, DeserializeSeed, Error, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::messages::terms::{LINE, Terms};

#[derive(Debug)]
pub(crate) struct WithTerms<B> {
    pub(crate) body: B,
    pub(crate) terms: Terms,
}

/// A body that takes some of the terms. A term replaces the body's own field of the same name.
pub(crate) trait TakesTerms: DeserializeOwned {
    const TERMS: &[&str];

    /// Its own fields and its terms.
    fn names() -> &'static [&'static str];

    fn read_term<'de, M: MapAccess<'de>>(terms: &mut Terms, name: &str, map: &mut M) -> Result<(), M::Error>;
}

macro_rules! takes_terms {
    ($body:ty: $($term:ident),+) => {
        impl TakesTerms for $body {
            const TERMS: &[&str] = &[$(stringify!($term)),+];

            fn names() -> &'static [&'static str] {
                static NAMES: LazyLock<Vec<&str>> =
                    LazyLock::new(|| [field_names::<$body>().unwrap_or_default(), <$body>::TERMS].concat());
                &NAMES
            }

            fn read_term<'de, M: MapAccess<'de>>(terms: &mut Terms, name: &str, map: &mut M) -> Result<(), M::Error> {
                $(if name == stringify!($term) {
                    terms.$term = map.next_value()?;
                })+
                Ok(())
            }
        }
    };
}

pub(crate) type Submission = WithTerms<submission::Submission>;
takes_terms!(submission::Submission: distribution_id, subscription_id, routing, metadata, encryption_required, retention_days,
    expires_at, portfolio_id, callback_url, max_retries);

pub(crate) type ReportFile = WithTerms<report_file::ReportFile>;
takes_terms!(report_file::ReportFile: distribution_id, tenant_id, routing, metadata, encryption_required, retention_days,
    expires_at, portfolio_id, callback_url, max_retries);

pub(crate) type ReportRequest = WithTerms<subscription::ReportRequest>;
takes_terms!(subscription::ReportRequest: routing, metadata, encryption_required, retention_days, expires_at, portfolio_id);

/// Distributions that are accepted together or not at all.
#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{"distributions": [{"data_type": "fleet_report", "payload": {"orders": 120}}]}]))]
pub(crate) struct Batch {
    /// The default for distributions without a `tenant_id`.
    #[schemars(length(min = 1, max = LABEL_MAX), regex(pattern = LINE))]
    pub(crate) tenant_id: Option<String>,
    /// They have no idempotency keys of their own, but each may have a `distribution_id`.
    #[schemars(length(min = 1, max = DISTRIBUTIONS_MAX))]
    pub(crate) distributions: Vec<Submission>,
    #[serde(default, deserialize_with = "object")]
    pub(crate) options: BatchOptions,
}

impl<B> Deref for WithTerms<B> {
    type Target = B;

    fn deref(&self) -> &B {
        &self.body
    }
}

impl<B> DerefMut for WithTerms<B> {
    fn deref_mut(&mut self) -> &mut B {
        &mut self.body
    }
}

impl<B: JsonSchema + TakesTerms> JsonSchema for WithTerms<B> {
    fn schema_name() -> Cow<'static, str> {
        B::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let (mut schema, terms) = (B::json_schema(generator), Terms::json_schema(generator));
        for name in B::TERMS {
            schema.ensure_object()["properties"][name] = terms.as_value()["properties"][name].clone();
        }
        schema
    }
}

// `#[serde(flatten)]` would buffer the request, which loses a payload's text, the path of an error, and the warnings of unknown fields.
impl<'de, B: TakesTerms> Deserialize<'de> for WithTerms<B> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_struct("", B::names(), RequestVisitor(PhantomData))
    }
}

struct RequestVisitor<B>(PhantomData<B>);

impl<'de, B: TakesTerms> Visitor<'de> for RequestVisitor<B> {
    type Value = WithTerms<B>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(self, map: M) -> Result<Self::Value, M::Error> {
        let mut rest = WithoutTerms { map, terms: Terms::default(), seen: Vec::new(), body: PhantomData::<B> };
        let body = B::deserialize(MapAccessDeserializer::new(&mut rest))?;
        Ok(WithTerms { body, terms: rest.terms })
    }
}

/// Reads the terms in `map` itself, and passes the other fields on.
struct WithoutTerms<M, B> {
    map: M,
    terms: Terms,
    seen: Vec<&'static str>,
    body: PhantomData<B>,
}

impl<'de, M: MapAccess<'de>, B: TakesTerms> MapAccess<'de> for WithoutTerms<M, B> {
    type Error = M::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, M::Error> {
        while let Some(name) = self.map.next_key::<String>()? {
            let Some(term) = B::TERMS.iter().find(|term| **term == name) else {
                return seed.deserialize(name.into_deserializer()).map(Some);
            };
            if self.seen.contains(term) {
                return Err(Error::duplicate_field(term));
            }
            self.seen.push(term);
            B::read_term(&mut self.terms, term, &mut self.map)?;
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, M::Error> {
        self.map.next_value_seed(seed)
    }
}
