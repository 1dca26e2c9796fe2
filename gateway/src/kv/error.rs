//! Translates errors of the KV into errors of the API.

use domain::delivery::DeliveryStatus;
use kv_client::KvError;
use schemars::JsonSchema;
use serde::Serialize;
use service::http::ApiError;

/// Seconds after which a client should try again while the KV has no quorum.
const RETRY_AFTER_SEC: u64 = 1;

// The fields that the gateway adds to the common error body.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ErrorFields {
    /// With `outcome`: the order that may have been stored or cancelled.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    id: Option<String>,
    /// The status that prevents cancelling or ending the order.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "DeliveryStatus")]
    status: Option<DeliveryStatus>,
}

/// 503 for a write to the order `id` that may have taken effect.
pub(crate) fn outcome_unknown(id: &str, detail: String) -> ApiError {
    let (id, status) = (Some(id.to_owned()), None);
    let error = ApiError::outcome_unknown(detail).retry_after_sec(RETRY_AFTER_SEC);
    error.with_fields(&ErrorFields { id, status })
}

/// 409 for a change that the order's status does not allow.
pub(crate) fn conflict(status: DeliveryStatus, detail: String) -> ApiError {
    let (id, status) = (None, Some(status));
    ApiError::conflict(detail).with_fields(&ErrorFields { id, status })
}

/// The API error for a failed KV call, for callers that have nothing more specific to say.
pub(crate) fn api_error(error: &KvError) -> ApiError {
    match error {
        KvError::Unavailable { detail } | KvError::Unreachable { detail } => {
            ApiError::unavailable(detail.clone()).retry_after_sec(RETRY_AFTER_SEC)
        }
        KvError::Unknown { detail } => ApiError::outcome_unknown(detail.clone()),
        KvError::Rejected { .. } | KvError::Decode { .. } => ApiError::internal(error.to_string()),
        KvError::Invalid { detail } => ApiError::invalid(detail.clone()),
    }
}
