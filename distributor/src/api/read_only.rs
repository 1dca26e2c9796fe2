//! Lets a client send back what it has read: the fields that only responses have are skipped without a warning.

use std::borrow::Cow;
use std::sync::LazyLock;

use api_common::field_names;
use axum::extract::{FromRequest, Request};
use distributor_api::change::{RuleChange, SubscriptionChange};
use distributor_api::destination::{DestinationChange, DestinationSummary};
use distributor_api::event_type::DataTypeChange;
use distributor_api::rule::Rule;
use distributor_api::tenant::TenantChange;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::{DeserializeOwned, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use service::http::route::{Input, Route};
use service::http::{ApiError, Json, Warnings};

use super::options;
use crate::model::destinations::edit::DestinationEdit;

type Names = &'static [&'static str];

/// What responses add to a rule or a subscription.
const LISTED: Names = &["tenant", "created_by", "warnings", "warned_at"];

/// The body of a request that changes something.
pub(super) trait Editable: DeserializeOwned {
    /// Its own fields, and those of responses.
    fn known_fields() -> Names;
}

macro_rules! editable {
    ($type:ty, $read_only:expr) => {
        editable!($type, fields_of::<$type>(), $read_only);
    };
    ($type:ty, $own:expr, $read_only:expr) => {
        impl Editable for $type {
            fn known_fields() -> Names {
                static KNOWN: LazyLock<Vec<&str>> = LazyLock::new(|| [$own, $read_only].concat());
                &KNOWN
            }
        }
    };
}

editable!(DataTypeChange, &["created_at", "updated_at"]);
editable!(TenantChange, &["id", "suspended_at", "updated_at"]);
editable!(Rule, LISTED);
editable!(RuleChange, LISTED);
editable!(SubscriptionChange, LISTED);
editable!(
    DestinationEdit,
    fields_of::<DestinationChange>(),
    &[fields_of::<DestinationSummary>(), &["warnings"]].concat()
);

fn fields_of<T: DeserializeOwned>() -> Names {
    field_names::<T>().expect("it is a struct without flattened fields")
}

/// A `T` that may also have the fields of responses.
#[derive(Debug)]
pub(super) struct WithReadOnly<T>(pub(super) T);

/// The document shows `T`.
impl<T: JsonSchema> JsonSchema for WithReadOnly<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        format!("{}WithReadOnly", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        generator.subschema_for::<T>()
    }
}

impl<'de, T: Editable> Deserialize<'de> for WithReadOnly<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(Declaring(deserializer, T::known_fields())).map(Self)
    }
}

/// Declares these names as the fields of a struct. [`Json`] warns only of skipped fields that are not declared.
struct Declaring<D>(D, Names);

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Declaring<D> {
    type Error = D::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_struct("", self.1, visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct seq
        tuple tuple_struct map struct enum identifier ignored_any
    }
}

/// The fields of a destination's `configuration` that responses repeat at the top, where a client may try to change them.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Copies {
    endpoint: Option<Value>,
    events: Option<Value>,
}

impl Copies {
    /// Warns of each one that is neither what the destination had nor what it has now.
    pub(super) fn warn_if_edited(&self, versions: [&DestinationSummary; 2], warnings: &Warnings) {
        let endpoints = versions.map(|version| Value::from(version.endpoint.as_str()));
        let events = versions.map(|version| Value::from(version.events.clone()));
        for (field, given, known) in [("endpoint", &self.endpoint, endpoints), ("events", &self.events, events)] {
            if given.as_ref().is_some_and(|given| !known.contains(given)) {
                warnings.add(format!("{field} is read-only and is ignored; did you mean \"configuration.{field}\"?"));
            }
        }
    }
}

/// The body of a request that changes a destination.
#[derive(Debug)]
pub(super) struct EditedDestination(pub(super) DestinationEdit, pub(super) Copies);

impl Input for EditedDestination {
    fn describe<S>(route: Route<S>) -> Route<S> {
        route.request::<DestinationChange>()
    }
}

impl<S: Send + Sync> FromRequest<S> for EditedDestination {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        let mut copies = Copies::default();
        let body = Json::<WithReadOnly<DestinationEdit>>::checked(request, |edit, text, warnings| {
            copies = serde_json::from_slice(text).map_err(|error| ApiError::invalid(error.to_string()))?;
            options::reject_misspelt(&edit.0.fields, text, warnings)
        });
        let Json(WithReadOnly(change)) = body.await?;
        Ok(Self(change, copies))
    }
}
