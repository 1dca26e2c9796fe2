//! Keeps the released paths of items that live in `api-common`, `error`, `db` and `service`, and the released `Refusal` and
//! `Store`. Depend on those crates and on `db-service` instead.

pub mod checks;
mod refusal;
pub mod stored;

pub use api_common::object;
pub use refusal::Refusal;
pub use service::http::with_coded_errors as with_own_errors;
pub use stored::Store;

/// [`service::http::ApiError::coded`], as JSON.
#[must_use]
pub fn describe(error: &service::http::ApiError) -> (http::StatusCode, serde_json::Value) {
    let (status, body) = error.coded();
    (status, serde_json::json!(body))
}
