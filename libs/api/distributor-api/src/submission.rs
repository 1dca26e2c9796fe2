//! Submissions: what a program asks to send, alone or in a batch.

use std::collections::BTreeMap;

use api_common::checks::KEY_MAX;
use api_common::object::{object, objects};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::destination::Protocol;
use crate::schema::{Endpoint, Headers, Line, Method, Name, Url};
use crate::values::{BatchId, DistributionId, LABEL_MAX, Priority};

/// The largest `timeout_seconds`.
pub const TIMEOUT_MAX_SEC: u32 = 30 * 24 * 3_600;
/// Retries after a failure, if the request has no `max_retries`.
pub const RETRIES_DEFAULT: u32 = 3;
pub const RETRIES_MAX: u32 = 100;
/// Most destinations that a submission names.
pub const DESTINATIONS_MAX: usize = 100;
/// Most distributions in a batch.
pub const DISTRIBUTIONS_MAX: usize = 1_000;

/// One payload for one or more receivers.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{"data_type": "fleet_report", "payload": {"orders": 120}}]))]
pub struct Submission {
    /// In an open installation a label of your choice; otherwise the key's tenant.
    #[schemars(with = "Option<Line<LABEL_MAX>>")]
    pub tenant_id: Option<String>,
    /// The `type` that receivers see.
    #[schemars(with = "Line<LABEL_MAX>")]
    pub data_type: String,
    #[serde(default)]
    pub priority: Priority,
    /// Any JSON. Receivers get it unchanged.
    pub payload: Box<RawValue>,
    /// Each name at most once. If it is missing or empty, everybody who subscribes to this `data_type` gets the payload.
    #[serde(default, deserialize_with = "some_objects", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<Target>", length(max = DESTINATIONS_MAX))]
    pub destinations: Option<Vec<Target>>,
    #[serde(default, deserialize_with = "object")]
    pub metadata: HashedMetadata,
    #[serde(default, deserialize_with = "object")]
    pub options: SubmissionOptions,
}

pub(crate) fn some_objects<'a, D: Deserializer<'a>>(field: D) -> Result<Option<Vec<Target>>, D::Error> {
    objects(field).map(Some)
}

impl Submission {
    pub fn targets(&self) -> &[Target] {
        self.destinations.as_deref().unwrap_or_default()
    }

    /// Whether it names no destinations, so that it goes to all subscribers.
    pub fn is_published(&self) -> bool {
        self.targets().is_empty()
    }
}

/// A receiver: a registered destination by its name, or one that is described here.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Target {
    #[schemars(with = "Name")]
    pub name: String,
    pub protocol: Option<Protocol>,
    /// Needed unless `name` is that of a registered destination. A URL, an e-mail address or an AMQP route, depending on
    /// `protocol`.
    #[schemars(with = "Option<Endpoint>")]
    pub endpoint: Option<String>,
    #[schemars(with = "Option<Method>")]
    pub method: Option<String>,
    #[serde(default)]
    #[schemars(with = "Headers")]
    pub headers: BTreeMap<String, String>,
}

/// The part of [`Metadata`](crate::metadata::Metadata) that is hashed with the body. The server reads all of it with the terms.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct HashedMetadata {
    /// The person that the payload is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Line<KEY_MAX>>")]
    pub data_subject: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct SubmissionOptions {
    /// Receives the final status.
    #[schemars(with = "Option<Url>")]
    pub callback_url: Option<String>,
    /// How long deliveries are retried. The default is 72 hours.
    #[schemars(range(min = 1, max = TIMEOUT_MAX_SEC))]
    pub timeout_seconds: Option<u32>,
    #[schemars(range(max = RETRIES_MAX), extend("default" = RETRIES_DEFAULT))]
    pub max_retries: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Line<KEY_MAX>>")]
    pub idempotency_key: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct BatchOptions {
    /// If false, the distributions are sent one after the other.
    #[schemars(extend("default" = true))]
    pub parallel_execution: Option<bool>,
    /// If true, a failed distribution cancels the batch's waiting deliveries.
    #[schemars(extend("default" = false))]
    pub fail_fast: Option<bool>,
    /// Receives the final status of the batch.
    #[schemars(with = "Option<Url>")]
    pub callback_url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Line<KEY_MAX>>")]
    pub idempotency_key: Option<String>,
}

/// The header `Idempotency-Key`.
#[derive(Debug, Clone, JsonSchema)]
#[schemars(inline)]
pub struct IdempotencyKey(#[schemars(length(min = 1, max = KEY_MAX), pattern("^[!-~]+$"))] pub String);

/// The request is stored, and its deliveries are queued.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Acceptance {
    Accepted,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Accepted")]
pub struct AcceptedSubmission {
    pub distribution_id: DistributionId,
    pub status: Acceptance,
    /// Always null.
    pub estimated_completion: (),
    pub destinations_count: usize,
    pub tracking_url: String,
    pub callback_registered: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AcceptedBatch {
    pub batch_id: BatchId,
    pub status: Acceptance,
    pub total_distributions: usize,
    pub accepted_distributions: usize,
    /// In the order of the request.
    pub distribution_ids: Vec<DistributionId>,
    pub tracking_url: String,
}
