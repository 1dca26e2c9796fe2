//! The distributor's jobs.

use api_common::{TenantId, id};
use distributor_api::DestinationId;
use serde::{Deserialize, Serialize};

id! {
    /// The id of a subscription's row, job and feed. Users know a subscription by its `subscription_id` instead.
    pub(crate) struct SubscriptionKey;
}

/// What a job does. The variant's name is stored as the job's kind, and its content as the body.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Task {
    /// Sends the delivery that has the job's id.
    Deliver,
    /// Runs a destination's health check.
    Check(DestinationId),
    /// Generates a subscription's due reports.
    Report(SubscriptionKey),
    /// Releases the deliveries that were held while a tenant was suspended.
    Resume(TenantId),
}
