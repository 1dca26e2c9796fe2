//! The status of distributions, their deliveries and their attempts.

use api_common::{Pagination, named_enum};
use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::metadata::Metadata;
use crate::schema::Date;
use crate::values::{BatchId, DeliveryId, DistributionId, LIMIT_DEFAULT, LIMIT_MAX, Priority};
use crate::waiting::Waiting;

/// The longest period of the statistics, in hours. Attempts are kept for that long.
pub const HOURS_MAX: u32 = 30 * 24;
pub const HOURS_DEFAULT: u32 = 24;

named_enum! {
    /// The status of a distribution or a batch.
    pub enum DistributionStatus {
        Pending = "pending",
        Processing = "processing",
        Completed = "completed",
        Failed = "failed",
        Cancelled = "cancelled",
    }
}

impl DistributionStatus {
    pub fn has_ended(self) -> bool {
        !matches!(self, Self::Pending | Self::Processing)
    }
}

named_enum! {
    /// The status of a distribution at one receiver.
    pub enum DeliveryStatus {
        Pending = "pending",
        /// An attempt is in flight.
        Processing = "processing",
        /// It waits for another attempt.
        Retry = "retry",
        Success = "success",
        Failed = "failed",
        Cancelled = "cancelled",
    }
}

impl DeliveryStatus {
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Success | Self::Failed | Self::Cancelled)
    }
}

/// A distribution with its deliveries. Its `callback_url` gets this as the payload.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Status")]
pub struct DistributionDetails {
    pub distribution_id: DistributionId,
    pub tenant_id: String,
    pub status: DistributionStatus,
    pub priority: Priority,
    pub submitted_at: Timestamp,
    pub started_at: Option<Timestamp>,
    pub completed_at: Option<Timestamp>,
    /// The share of the deliveries that have ended.
    pub progress_percentage: u64,
    pub destinations: Vec<Delivery>,
    pub metrics: DeliveryMetrics,
    /// The `distribution_id` that the sender chose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub submitted_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub portfolio_id: Option<String>,
    #[serde(default, skip_serializing_if = "Metadata::is_empty")]
    pub metadata: Metadata,
}

/// A distribution on its way to one receiver.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Delivery {
    /// The receiver's name.
    pub name: String,
    pub status: DeliveryStatus,
    pub attempts: u64,
    pub started_at: Option<Timestamp>,
    pub completed_at: Option<Timestamp>,
    pub response_time_ms: Option<u64>,
    pub response_status: Option<u16>,
    pub error_message: Option<String>,
    pub webhook_id: DeliveryId,
    /// Missing once it has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryMetrics {
    pub total_latency_ms: Option<i64>,
    pub average_response_time_ms: Option<u64>,
    /// In percent of all deliveries.
    pub success_rate: u64,
    pub retry_count: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Attempts")]
pub struct AttemptList {
    pub attempts: Vec<Attempt>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Attempt {
    pub webhook_id: DeliveryId,
    pub destination: String,
    pub attempt_number: u64,
    /// The status of the delivery after this attempt.
    pub status: DeliveryStatus,
    pub started_at: Timestamp,
    pub response_time_ms: u64,
    pub response_status: Option<u16>,
    /// The beginning of the response's body.
    pub response_body: Option<String>,
    pub error_message: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub struct DistributionQuery {
    pub tenant_id: Option<String>,
    // Text, so that the error for a wrong value can name the field and the value.
    #[schemars(with = "Option<DistributionStatus>")]
    pub status: Option<String>,
    pub data_type: Option<String>,
    #[schemars(with = "Option<Date>")]
    pub from_date: Option<String>,
    #[schemars(with = "Option<Date>")]
    pub to_date: Option<String>,
    #[schemars(range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_DEFAULT))]
    pub limit: Option<i64>,
    #[schemars(range(min = 0))]
    pub offset: Option<i64>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Distributions")]
pub struct DistributionList {
    pub distributions: Vec<DistributionSummary>,
    pub pagination: Pagination,
    pub summary: DistributionTotals,
}

/// A distribution in a list.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Row")]
pub struct DistributionSummary {
    pub distribution_id: DistributionId,
    pub tenant_id: String,
    pub status: DistributionStatus,
    pub data_type: String,
    pub submitted_at: Timestamp,
    pub completed_at: Option<Timestamp>,
    pub destinations_count: u64,
    pub success_count: u64,
    pub failure_count: u64,
}

/// The totals of all pages.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DistributionTotals {
    pub total_distributions: u64,
    pub completed_distributions: u64,
    pub failed_distributions: u64,
    /// In percent of those that have completed or failed.
    pub success_rate: u64,
}

/// A batch with its distributions. Its `callback_url` gets this as the payload.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BatchStatus")]
pub struct BatchDetails {
    pub batch_id: BatchId,
    pub status: DistributionStatus,
    pub total_distributions: usize,
    pub completed_distributions: usize,
    pub failed_distributions: usize,
    pub submitted_at: Timestamp,
    pub completed_at: Option<Timestamp>,
    pub distributions: Vec<DistributionSummary>,
    pub summary: BatchTotals,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct BatchTotals {
    pub total_destinations: u64,
    pub successful_destinations: u64,
    pub failed_destinations: u64,
    pub average_completion_time_ms: Option<i64>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct Cancelled {
    /// The number of deliveries that were cancelled.
    pub cancelled: u64,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct Replayed {
    /// The number of deliveries that are retried.
    pub replayed: u64,
}

#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
pub struct StatsQuery {
    #[schemars(range(min = 1, max = HOURS_MAX), extend("default" = HOURS_DEFAULT))]
    pub hours: Option<i64>,
}

/// Figures about the distributions of the last `hours`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Stats {
    pub hours: u32,
    pub data_types: Vec<DataTypeStats>,
    pub destinations: Vec<DestinationStats>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DataTypeStats {
    pub data_type: String,
    #[serde(flatten)]
    pub distributions: Counts,
    pub average_completion_time_ms: Option<i64>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DestinationStats {
    pub name: String,
    #[serde(flatten)]
    pub deliveries: Counts,
    pub average_response_time_ms: Option<i64>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct Counts {
    pub total: u64,
    pub succeeded: u64,
    pub failed: u64,
    /// In percent of those that have succeeded or failed.
    pub success_rate: u64,
}
