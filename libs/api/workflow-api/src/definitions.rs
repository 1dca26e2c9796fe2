//! `/workflow-definitions`: named, versioned workflow documents.

use clock::Timestamp;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::DefinitionId;
use crate::status::DefinitionStatus;
use crate::triggers::{ActiveSchedule, ActiveTrigger};

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Added")]
pub struct AddedDefinition {
    pub id: DefinitionId,
    pub version: String,
    pub status: DefinitionStatus,
    /// Whether it was only checked, and not stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
    /// Probable mistakes in the document.
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Version")]
pub struct DefinitionVersion {
    pub id: DefinitionId,
    pub version: String,
    pub status: DefinitionStatus,
    pub created_at: Timestamp,
    #[serde(default, skip_serializing_if = "Json::is_null")]
    #[schemars(extend("type" = "object"))]
    pub document: Json,
    /// Only the newest active version is scheduled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<ActiveSchedule>,
    /// Only the newest active version is triggered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<ActiveTrigger>,
    /// The latest problem of its trigger or schedule and, with `document`, probable mistakes in that. Only the newest active
    /// version has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DefinitionList {
    pub definitions: Vec<DefinitionVersion>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct VersionList {
    pub id: DefinitionId,
    pub versions: Vec<DefinitionVersion>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StatusChange {
    pub status: DefinitionStatus,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangedDefinition {
    pub id: DefinitionId,
    pub version: String,
    pub status: DefinitionStatus,
}
