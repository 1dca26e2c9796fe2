//! Domain errors are mapped to HTTP responses here and nowhere else. If an operation certainly did not happen, the response is 409 or 503.
//! If it may have happened, the response is 503 with `"outcome":"unknown"`.

use service::http::ApiError;

use crate::storage::StoreError;

/// A request that breaks a rule of the API: 400 if it cannot be parsed, 422 if it can but is not allowed.
pub(super) fn rule_violation(rule: &kv_api::ApiRuleError) -> ApiError {
    if rule.is_malformed() { ApiError::malformed(rule.to_string()) } else { ApiError::invalid(rule.to_string()) }
}

/// Maps a storage error to its HTTP response.
pub(super) fn store_error(error: &StoreError) -> ApiError {
    match error {
        StoreError::Closed | StoreError::Failed { .. } => ApiError::unavailable(error.to_string()),
        StoreError::Unknown { .. } => ApiError::outcome_unknown(error.to_string()),
        StoreError::Skew(skew) => ApiError::conflict(skew.to_string()),
        StoreError::Ring(ring) => ApiError::conflict(ring.to_string()).with("refused", "ring"),
        StoreError::Corrupt { .. } => {
            tracing::error!(%error, "corruption");
            ApiError::internal(error.to_string())
        }
    }
}
