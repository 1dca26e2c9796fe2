//! The catalogue of event types, and the data types that tenants add to it.

use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::schema::Line;
use crate::values::{LABEL_MAX, TEXT_MAX};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum EventTypeSource {
    /// DroneDispatch sends it.
    BuiltIn,
    /// The tenant has registered it as a data type.
    Registered,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct EventType {
    /// The `type` of its messages.
    pub name: String,
    pub description: String,
    pub source: EventTypeSource,
    /// The JSON Schema of `data`, before any template or field mapping.
    pub schema: Map<String, Value>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct EventTypeList {
    pub event_types: Vec<EventType>,
    /// The JSON Schema of the fields around `data`, which all types share.
    pub envelope_schema: Map<String, Value>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{
    "name": "invoice_paid", "description": "An invoice was paid",
    "schema": {"type": "object", "required": ["total"], "properties": {"total": {"type": "number"}}}
}]))]
pub struct NewDataType {
    /// The `data_type` of the submissions that must meet the schema.
    #[schemars(with = "Line<LABEL_MAX>")]
    pub name: String,
    #[serde(default)]
    #[schemars(length(max = TEXT_MAX))]
    pub description: String,
    /// A JSON Schema for `payload`, of draft 2020-12 unless `$schema` names another.
    pub schema: Map<String, Value>,
}

/// A field that is left out keeps its value.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct DataTypeChange {
    /// It cannot be changed, because submissions name their type by it.
    #[schemars(with = "Option<Line<LABEL_MAX>>")]
    pub name: Option<String>,
    #[schemars(length(max = TEXT_MAX))]
    pub description: Option<String>,
    /// Replaces the whole schema.
    pub schema: Option<Map<String, Value>>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DataType {
    pub name: String,
    pub description: String,
    pub schema: Map<String, Value>,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DataTypeList {
    /// Sorted by name.
    pub data_types: Vec<DataType>,
}
