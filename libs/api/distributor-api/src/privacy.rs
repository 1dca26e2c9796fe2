//! The export and erasure of what is stored about a person.

use api_common::checks::KEY_MAX;
use clock::Timestamp;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::metadata::Metadata;
use crate::schema::Line;
use crate::values::DistributionId;

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Person {
    /// The person, as `metadata.data_subject` of submissions names them.
    #[schemars(with = "Line<KEY_MAX>")]
    pub data_subject: String,
    /// For an export: the `next` of the previous page. An erasure rejects it.
    pub after: Option<DistributionId>,
}

/// One page of the distributions about a person, oldest first.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Export {
    pub data_subject: String,
    pub distributions: Vec<ExportedDistribution>,
    /// The `after` of the next page. Null on the last page.
    pub next: Option<DistributionId>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ExportedDistribution {
    pub distribution_id: DistributionId,
    pub data_type: String,
    pub submitted_at: Timestamp,
    /// Any JSON. A payload that is nested too deeply for most parsers is exported as a string.
    #[schemars(with = "serde_json::Value")]
    pub payload: Json,
    /// What is stored of the submitted payload, if a rule's template has replaced it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    pub rule_input: Option<Json>,
    /// The `distribution_id` that the sender chose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub submitted_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub portfolio_id: Option<String>,
    #[serde(default, skip_serializing_if = "Metadata::is_empty")]
    pub metadata: Metadata,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct Erased {
    /// The number of distributions whose payloads and responses were erased.
    pub erased: usize,
}
