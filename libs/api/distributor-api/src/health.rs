//! The health of a destination, as its attempts show it.

use api_common::TenantId;
use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::values::DestinationId;

/// The result of a destination's last attempt.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DeliveryState {
    /// The message arrived.
    Ok,
    /// It failed.
    Failing,
    /// Nothing was sent yet.
    #[default]
    Unknown,
}

/// What the attempts to deliver say about a destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryHealth {
    pub state: DeliveryState,
    /// The error of the last attempt that failed. It stays after a recovery.
    pub last_error: Option<String>,
    pub last_error_at: Option<Timestamp>,
    /// The first failure since a message last arrived.
    pub failing_since: Option<Timestamp>,
    /// Attempts that have failed since then.
    pub failed_attempts: u64,
    /// Messages that wait or are being sent.
    pub backlog: u64,
}

/// The `data` of `destination_failing`, `destination_recovered` and `destination_disabled`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DestinationNotice {
    pub destination_id: DestinationId,
    pub name: String,
    /// The tenant that owns the destination.
    pub tenant: TenantId,
    /// What happened, as text for people.
    pub message: String,
    pub delivery_health: DeliveryHealth,
}
