//! Maps operation errors to HTTP statuses and bodies.

use kv_api::{ApiRuleError, QuorumFailure};
use service::http::{ApiError, ResponseFull};

use crate::coordinator::NotStarted;
use crate::model::response::OpError;

/// The `Retry-After` of a 503.
pub(super) const RETRY_AFTER_SEC: u64 = 1;

impl From<OpError> for ApiError {
    fn from(error: OpError) -> Self {
        let detail = error.to_string();
        match error {
            OpError::NotFound => Self::not_found(detail),
            OpError::Rule(rule) => rule_error(&rule),
            OpError::Invalid(_) => Self::invalid(detail),
            OpError::Named { field, .. } => Self::invalid(detail).with("field", field),
            OpError::TooLarge { .. } | OpError::TooLargeForEtcd => Self::too_large(detail),
            OpError::PreconditionFailed(current) => kv_http::precondition_failed(current),
            OpError::NotAnInteger(_) => Self::conflict(detail).with("field", "key"),
            OpError::Overflow { .. } => Self::conflict(detail).with("field", "by"),
            OpError::NotStarted(reason) => not_started(&reason),
            OpError::Unavailable { answered, needed, of, silent, .. } => Self::unavailable(detail)
                .with_fields(&QuorumFailure { answered, needed, replicas: of, silent })
                .retry_after_sec(RETRY_AFTER_SEC),
            OpError::Refused(_) => Self::unavailable(detail).retry_after_sec(RETRY_AFTER_SEC),
            OpError::Unknown(_) => Self::outcome_unknown(detail),
            OpError::Corrupt(_) | OpError::Internal(_) => Self::internal(detail),
        }
    }
}

impl From<ResponseFull> for OpError {
    fn from(full: ResponseFull) -> Self {
        Self::Refused(full.to_string())
    }
}

/// A validation error: 400 if the input is malformed, 422 if it is well-formed but not allowed.
pub(super) fn rule_error(rule: &ApiRuleError) -> ApiError {
    if rule.is_malformed() { ApiError::malformed(rule.to_string()) } else { ApiError::invalid(rule.to_string()) }
}

/// 503: nothing was started.
pub(super) fn not_started(reason: &NotStarted) -> ApiError {
    ApiError::unavailable(reason.to_string()).retry_after_sec(RETRY_AFTER_SEC)
}
