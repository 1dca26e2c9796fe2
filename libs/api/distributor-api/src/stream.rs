//! Streams of events.

use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub struct StreamQuery {
    /// Without it, everything is streamed.
    pub subscription_id: Option<String>,
    /// Names of events, separated by commas; `*` stands for any text.
    #[schemars(example = &"delivery_*")]
    pub report_types: Option<String>,
    /// The last `event_id` that the client has seen. The header `Last-Event-ID` takes precedence.
    #[schemars(with = "Option<i64>", range(min = 0))]
    pub after: Option<String>,
}

/// An event of a stream.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct StreamEvent {
    /// A number that grows with each event.
    pub event_id: String,
    pub timestamp: Timestamp,
    /// The same time in Unix milliseconds.
    #[serde(default)]
    pub timestamp_ms: i64,
    /// For a step of an order: it rises with each event of that order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<u32>,
    pub data_type: String,
    /// The payload: any JSON.
    pub report_data: Box<RawValue>,
    /// `topic`, `routing_key`, `target_subscribers` and `delivery_channels`. Empty in a `stream_gap`.
    #[schemars(with = "Map<String, Value>")]
    pub routing: Box<RawValue>,
    pub metadata: EventMetadata,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct EventMetadata {
    pub source_service: String,
}
