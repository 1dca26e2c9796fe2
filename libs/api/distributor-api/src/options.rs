//! The options of a destination that decide what it receives, and how fast.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use api_common::object::object_or_null;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::schema::{FieldMapping, MaskedFields};

/// The range of a rate limit's `requests`.
pub const REQUESTS: RangeInclusive<u32> = 1..=100_000;
/// The range of a rate limit's `window_seconds`.
pub const WINDOW_SEC: RangeInclusive<u32> = 1..=86_400;
/// Longest `client_certificate` or `client_key`, in characters.
pub const PEM_MAX: usize = 32 * 1024;

/// At most so many attempts within any window. They are spread evenly over it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RateLimit {
    #[schemars(range(min = *REQUESTS.start(), max = *REQUESTS.end()))]
    pub requests: u32,
    #[serde(default = "default_window_sec")]
    #[schemars(range(min = *WINDOW_SEC.start(), max = *WINDOW_SEC.end()))]
    pub window_seconds: u32,
}

/// The fields of a rate limit to change. A new limit needs `requests`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RateLimitChange {
    #[serde(default, deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32", range(min = *REQUESTS.start(), max = *REQUESTS.end()))]
    pub requests: Option<u32>,
    #[serde(default, deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32", range(min = *WINDOW_SEC.start(), max = *WINDOW_SEC.end()))]
    pub window_seconds: Option<u32>,
}

impl RateLimitChange {
    /// The limit after this change. `None` if neither has `requests`.
    pub fn applied_to(self, stored: Option<RateLimit>) -> Option<RateLimit> {
        let (requests, window_seconds) = stored.map(|limit| (limit.requests, limit.window_seconds)).unzip();
        Some(RateLimit {
            requests: self.requests.or(requests)?,
            window_seconds: self.window_seconds.or(window_seconds).unwrap_or_else(default_window_sec),
        })
    }
}

fn default_window_sec() -> u32 {
    1
}

/// Changes the body that the receiver gets: first `masked_fields`, then `template`, then `field_mapping`. In a change, a part that
/// is missing stays as it is, and `null` removes it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct TransformConfig {
    /// Renames fields.
    #[serde(default, deserialize_with = "null_as_empty", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<FieldMapping>")]
    pub field_mapping: Option<BTreeMap<String, String>>,
    /// Replaces the whole body. `${data.weight}` stands for the value of an expression.
    #[serde(default, deserialize_with = "removable", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    pub template: Option<Option<Json>>,
    /// The values at these paths are sent as `********`.
    #[serde(default, deserialize_with = "null_as_empty", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<MaskedFields>")]
    pub masked_fields: Option<Vec<String>>,
}

/// For a field that may be missing, but not `null`.
pub(crate) fn not_null<'a, D: Deserializer<'a>, T: Deserialize<'a>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

/// Tells `null`, which removes a value, from a missing field.
pub(crate) fn removable<'a, D: Deserializer<'a>, T: Deserialize<'a>>(field: D) -> Result<Option<Option<T>>, D::Error> {
    Option::deserialize(field).map(Some)
}

/// Like [`removable`], for a struct.
pub(crate) fn removable_object<'a, D, T>(field: D) -> Result<Option<Option<T>>, D::Error>
where
    D: Deserializer<'a>,
    T: Deserialize<'a>,
{
    object_or_null(field).map(Some)
}

/// Like [`removable`], for a list or map.
pub(crate) fn null_as_empty<'a, D, T>(field: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'a>,
    T: Deserialize<'a> + Default,
{
    Option::deserialize(field).map(|value| Some(value.unwrap_or_default()))
}
