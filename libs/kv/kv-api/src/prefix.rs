//! `GET /count` and `DELETE /kv`: requests on all keys with a prefix.
//!
//! Each request works for a few seconds at most. Until its response is `complete`, repeat it with `next` as `after`, and add up.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::MAX_KEY_BYTES;
use crate::schema::Prefix;

/// Query of `GET /count`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct CountQuery {
    /// Only keys that start with this; all when empty.
    #[serde(default)]
    #[schemars(with = "Prefix")]
    pub prefix: String,
    /// The `next` of the previous response: only keys after it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<Prefix>")]
    pub after: Option<String>,
}

/// The response to `GET /count`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Count")]
pub struct CountAnswer {
    /// The number of keys that this request found.
    pub count: u64,
    /// False if keys after `next` remain to be counted.
    pub complete: bool,
    /// Pass as `after` to count the rest; null when complete.
    pub next: Option<String>,
}

/// Query of `DELETE /kv`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DeletePrefixQuery {
    /// Keys that start with this are deleted, except those under `auth:` and `audit:`. It must not be empty.
    #[schemars(length(min = 1, max = MAX_KEY_BYTES))]
    pub prefix: String,
    /// The `next` of the previous response: only keys after it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<Prefix>")]
    pub after: Option<String>,
}

/// The response to `DELETE /kv`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PrefixDeleted")]
pub struct DeletePrefixAnswer {
    /// Always true.
    pub ok: bool,
    /// The number of values that this request removed.
    pub deleted: u64,
    /// False if keys after `next` remain to be deleted.
    pub complete: bool,
    /// Pass as `after` to delete the rest; null when complete.
    pub next: Option<String>,
}

/// The further fields of an error that interrupted `DELETE /kv`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeletePrefixFailure {
    /// From a prefix delete: the number of values that it is known to have removed. With `outcome`, there may be more.
    pub deleted: u64,
    /// From a prefix delete: pass as `after` to continue; null to start from the beginning.
    pub next: Option<String>,
}
