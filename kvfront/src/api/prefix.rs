//! `GET /count` and `DELETE /kv`: all keys with a prefix.

use axum::extract::State;
use axum::http::HeaderMap;
use kv_api::{
    CountAnswer, CountQuery, DeletePrefixAnswer, DeletePrefixQuery, MAX_KEY_BYTES, REQUEST_ID_HEADER, ScanQuery,
};
use kv_http::{Call, Checks, NoBody};
use service::auth::Principal;
use service::http::{ApiError, Json, Query};

use super::kv::{SCAN_OPERATIONS, range_of};
use super::rights::{self, Action};
use super::state::Api;
use crate::model::response::OpError;
use crate::prefix::{self, Interrupted};
use crate::scan::ScanRange;

/// Headers that carry an idempotency key.
const RETRY_HEADERS: [&str; 2] = [REQUEST_ID_HEADER, "Idempotency-Key"];

pub(super) async fn count(
    State(api): State<Api>,
    principal: Principal,
    Query(CountQuery { prefix, after }): Query<CountQuery>,
    checks: Checks,
    _: NoBody,
) -> Result<Json<CountAnswer>, ApiError> {
    rights::check(&principal, &prefix, Action::List)?;
    checks.unconditional(Call::List)?;
    let range = forward(prefix, after)?;
    api.run_sized(SCAN_OPERATIONS, move |ops| async move { prefix::count(&ops.engine, range).await }).await.map(Json)
}

pub(super) async fn delete(
    State(api): State<Api>,
    principal: Principal,
    Query(DeletePrefixQuery { prefix, after }): Query<DeletePrefixQuery>,
    checks: Checks,
    headers: HeaderMap,
) -> Result<Json<DeletePrefixAnswer>, ApiError> {
    let invalid = |problem: String| ApiError::invalid(format!("prefix: {problem}")).with_field("prefix");
    if prefix.is_empty() {
        return Err(invalid(format!(
            "it is empty, which would delete all keys; 1 to {MAX_KEY_BYTES} bytes are expected"
        )));
    }
    rights::check(&principal, &prefix, Action::DeleteAll)?;
    checks.unconditional(Call::DeletePrefix)?;
    if let Some(name) = RETRY_HEADERS.into_iter().find(|name| headers.contains_key(*name)) {
        let detail = format!(
            "{name}: a prefix delete does not accept this header, because a retry would also delete newer keys; nothing was done"
        );
        return Err(ApiError::malformed(detail).with_field(name));
    }
    let range = forward(prefix, after)?;
    if let Some(reserved) = prefix::reserved_prefix_of(&range.prefix) {
        return Err(invalid(format!(
            "got {:?}; a prefix outside {reserved} is expected, because API keys and the audit log are never deleted by prefix",
            range.prefix
        )));
    }
    let ended = api.run_sized(SCAN_OPERATIONS.max(prefix::STEP_KEYS), move |ops| async move {
        let ended = prefix::delete(&ops.engine, range.clone()).await;
        let deleted = ended.as_ref().map_or_else(|stopped| stopped.progress.deleted, |response| response.deleted);
        if deleted > 0 {
            tracing::info!(prefix = ?range.prefix, deleted, by = ?principal.name, "keys were deleted by prefix");
        }
        Ok(ended)
    });
    Ok(Json(ended.await??))
}

fn forward(prefix: String, after: Option<String>) -> Result<ScanRange, ApiError> {
    range_of(ScanQuery { prefix, after, ..ScanQuery::default() })
}

impl From<Interrupted> for ApiError {
    fn from(Interrupted { cause, progress }: Interrupted) -> Self {
        let is_unchanged = progress.deleted == 0 && !matches!(cause, OpError::Unknown(_));
        let reason = cause.reason();
        let mut error = Self::from(cause).with_fields(&progress);
        if is_unchanged {
            return error;
        }
        error.detail = format!(
            "the delete stopped after at least {} keys; repeat it to delete the rest: {reason}",
            progress.deleted
        );
        error.with_unknown_outcome()
    }
}

#[cfg(test)]
mod tests {
    use kv_api::DeletePrefixFailure;

    use super::*;

    #[test]
    fn only_an_error_before_any_change_lacks_the_outcome() {
        let rejected = || OpError::Refused("no space".to_owned());
        let unknown = OpError::Unknown("a timeout".to_owned());
        for (cause, deleted, is_unchanged) in [(rejected(), 0, true), (rejected(), 5, false), (unknown, 0, false)] {
            let next = Some("k".to_owned());
            let progress = DeletePrefixFailure { deleted, next };
            let error = ApiError::from(Interrupted { cause, progress });
            let body = error.body();
            assert!(error.status == 503 && body["deleted"] == deleted && body["next"] == "k");
            assert_eq!(body["outcome"].is_null(), is_unchanged, "{body}");
            assert_eq!(error.detail.contains("nothing was changed"), is_unchanged, "{body}");
        }
    }
}
