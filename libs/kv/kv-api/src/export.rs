//! `GET /export`: all keys, for backups.

use serde::{Deserialize, Serialize};

use crate::RawValue;

/// A page of `GET /export`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ExportPage {
    /// In key order.
    pub items: Vec<ExportItem>,
    /// Pass as `after` for the next page; null at the end.
    pub next: Option<String>,
}

/// A key with everything that a put needs to write it again.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ExportItem {
    /// The key.
    pub key: String,
    /// Its value.
    pub value: Box<RawValue>,
    /// When the value ends, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub expires_at_ms: Option<u64>,
    /// The highest fence that the key has seen.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub fence: Option<u64>,
}
