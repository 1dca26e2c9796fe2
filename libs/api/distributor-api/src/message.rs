//! Messages. A message is one distribution on its way to one receiver, who knows it by its `webhook-id`.

use api_common::named_enum;
use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::distribution::DeliveryStatus;
use crate::schema::Date;
use crate::values::{DeliveryId, DestinationId, DistributionId, LIMIT_DEFAULT, LIMIT_MAX};
use crate::waiting::Waiting;

#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub struct MessageQuery {
    pub destination_id: Option<DestinationId>,
    // Text, so that the error for a wrong value can name the field and the value.
    #[schemars(with = "Option<StatusFilter>")]
    pub status: Option<String>,
    /// The whole reference of an order, or the `reference` in a submitted payload.
    pub reference: Option<String>,
    /// The whole type, such as `delivery_completed`.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    #[schemars(with = "Option<Date>")]
    pub from_date: Option<String>,
    #[schemars(with = "Option<Date>")]
    pub to_date: Option<String>,
    #[schemars(range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_DEFAULT))]
    pub limit: Option<i64>,
    /// The `next` of the previous page.
    #[schemars(pattern(r"^[0-9]{1,18}\.[0-9a-z-]+$"))]
    pub before: Option<String>,
}

named_enum! {
    /// A status of messages, or `waiting` for all that have not ended.
    pub enum StatusFilter {
        Pending = "pending",
        Processing = "processing",
        Retry = "retry",
        Success = "success",
        Failed = "failed",
        Cancelled = "cancelled",
        Waiting = "waiting",
    }
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Messages")]
pub struct MessageList {
    /// Newest first.
    pub messages: Vec<Message>,
    /// Pass it as `before` to get the next page. Null on the last page.
    pub next: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Message {
    pub webhook_id: DeliveryId,
    pub distribution_id: DistributionId,
    /// Null if the receiver is not registered.
    pub destination_id: Option<DestinationId>,
    /// The receiver's name when the message was created.
    pub destination: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub reference: Option<String>,
    /// Null unless it is an order event.
    pub order_id: Option<String>,
    pub status: DeliveryStatus,
    pub attempts: u64,
    /// The `timestamp` that the receiver sees.
    pub created_at: Timestamp,
    pub completed_at: Option<Timestamp>,
    /// That of the last attempt. Null if it got no response.
    pub response_status: Option<u16>,
    /// Why the last attempt failed, or why the message was given up.
    pub error: Option<String>,
    /// Null once it has ended.
    pub waiting: Option<Waiting>,
}

/// A message with its payload and attempts.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct MessageDetails {
    #[serde(flatten)]
    pub message: Message,
    /// Its `data`, before the destination's `transform_config` is applied. Null if it was erased.
    #[schemars(with = "serde_json::Value")]
    pub payload: Option<Box<RawValue>>,
    /// The last 1,000 attempts, oldest first. Attempts are kept for 30 days.
    pub attempt_log: Vec<MessageAttempt>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct MessageAttempt {
    pub attempt_number: u64,
    /// The status of the message after this attempt.
    pub status: DeliveryStatus,
    pub started_at: Timestamp,
    pub response_time_ms: u64,
    pub response_status: Option<u16>,
    /// The beginning of the response's body.
    pub response_body: Option<String>,
    pub error: Option<String>,
}
