//! Ids, enums and limits that several parts of the API use.

use api_common::id;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Longest description, URL or address, in characters.
pub const TEXT_MAX: usize = 2_048;
/// Longest `data_type` and `tenant_id`, in characters.
pub const LABEL_MAX: usize = 50;
/// Most `endpoints` beside a destination's `endpoint`.
pub const ENDPOINTS_MAX: usize = 9;
/// Most rows in a page of a list.
pub const LIMIT_MAX: i64 = 1_000;
/// Rows in a page if the request has no `limit`.
pub const LIMIT_DEFAULT: i64 = 100;

const EXAMPLE_ID: &str = "01a1fcdb-cf0a-747f-8ff7-325d53dafb5d";

id! { #[schemars(example = EXAMPLE_ID)] pub struct DestinationId; }
id! { #[schemars(example = EXAMPLE_ID)] pub struct DistributionId; }
id! { #[schemars(example = EXAMPLE_ID)] pub struct BatchId; }
id! {
    /// Receivers get it as `webhook-id`. It is the same in every attempt.
    #[schemars(example = EXAMPLE_ID)]
    pub struct DeliveryId;
}

impl DistributionId {
    /// The path of its status.
    pub fn tracking_url(&self) -> String {
        format!("/api/v1/distribution/{self}/status")
    }
}

/// Customers see and receive only what is not the staff's. Staff may assign the creator.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Creator {
    /// A key without a staff role. Order events count as created by customers.
    Customer,
    /// Any other key, and anybody in an open installation.
    Staff,
    /// Stored by a release that did not record creators. In a request it changes nothing.
    #[default]
    Unknown,
}

impl Creator {
    pub fn is_customer(self) -> bool {
        self == Self::Customer
    }

    /// Whether it may see, and receive, what `other` created.
    pub fn sees(self, other: Self) -> bool {
        !self.is_customer() || other != Self::Staff
    }
}

/// Deliveries with a higher priority are sent first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Priority {
    Low,
    #[default]
    Normal,
    High,
    Critical,
}
