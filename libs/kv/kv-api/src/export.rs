//! `GET /export`: all keys, for backups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::schema::Fence;

/// How the query of `GET /export` differs from that of a scan.
#[derive(Debug, Clone, JsonSchema)]
pub struct ExportQuery {
    /// Ignored: an export sets its own page size.
    pub limit: Option<usize>,
}

/// A page of `GET /export`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Export")]
pub struct ExportPage {
    /// In key order.
    pub items: Vec<ExportItem>,
    /// Pass as `after` for the next page; null at the end.
    pub next: Option<String>,
}

/// A key with everything that a put needs to write it again.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ExportItem {
    /// The key.
    pub key: String,
    /// Its value.
    pub value: Box<RawValue>,
    /// When the value expires, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "u64")]
    pub expires_at_ms: Option<u64>,
    /// The highest fence that the key has seen.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Fence")]
    pub fence: Option<u64>,
}
