//! `/keys`, `/session` and `/audit`. Gateways serve them, and so do kvfronts, for those who run the KV alone.

pub(crate) mod keys;
mod sessions;

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CACHE_CONTROL;
use http::request::Parts;
use serde::Deserialize;
use serde_json::{Value, json};
use service::auth::{Principal, Right};
use service::http::{ApiError, Json, Query, Routes};

use self::keys::NAME_MAX_CHARS;
pub(crate) use self::sessions::login_token;
use crate::audit::{Call, Event};
use crate::authenticator::{Authenticator, KvParts};
use crate::guard::Audited;

/// The default and maximum number of audit entries in one response.
pub(crate) const AUDIT_LIMIT: usize = 100;
pub(crate) const AUDIT_LIMIT_MAX: usize = 1_000;

/// `None` in an open installation.
type State = Option<Arc<Authenticator>>;

pub(crate) fn routes(state: State) -> Routes {
    Routes::new()
        .get("/keys", Right::Admin, keys::list)
        .post("/keys", Right::Admin, keys::create)
        .delete("/keys/{id}", Right::Admin, keys::revoke)
        .post("/keys/{id}/rotate", Right::Admin, keys::rotate)
        .get("/session", Right::AnyKey, sessions::show)
        .post("/session", Right::Public, sessions::log_in)
        .delete("/session", Right::AnyKey, sessions::log_out)
        .get("/audit", Right::Admin, audit)
        .with_state(state)
}

/// What each of these handlers needs.
struct Context {
    authenticator: Arc<Authenticator>,
    stored: Arc<KvParts>,
    principal: Principal,
    call: Call,
}

impl FromRequestParts<State> for Context {
    type Rejection = ApiError;

    async fn from_request_parts(head: &mut Parts, state: &State) -> Result<Self, ApiError> {
        let open = || ApiError::not_found("this installation is open: keys, sessions and the audit log need SECURE=1");
        let authenticator = state.clone().ok_or_else(open)?;
        let Ok(principal) = Principal::from_request_parts(head, state).await;
        Ok(Self {
            stored: Arc::clone(authenticator.stored()?),
            call: authenticator.call(head),
            principal,
            authenticator,
        })
    }
}

impl Context {
    /// Ends a request that has changed a record: writes the audit log, tells all servers, and answers.
    async fn changed(
        &self,
        event: Event,
        what: Option<String>,
        status: StatusCode,
        body: Value,
    ) -> Result<Response, ApiError> {
        let mut entry = self.stored.audit.entry(event, &self.call, &self.principal, status);
        entry.what = what.unwrap_or(entry.what);
        let (announced, ()) = tokio::join!(self.stored.mirror.announce(), self.stored.audit.add_now(entry));
        announced?;
        Ok((
            status,
            [(CACHE_CONTROL, "no-store")],
            axum::Extension(Audited),
            Json(body),
        )
            .into_response())
    }
}

#[derive(Debug, Deserialize)]
struct AuditQuery {
    limit: Option<usize>,
    after: Option<String>,
}

async fn audit(context: Context, Query(query): Query<AuditQuery>) -> Result<Json<Value>, ApiError> {
    let limit = query.limit.unwrap_or(AUDIT_LIMIT);
    if !(1..=AUDIT_LIMIT_MAX).contains(&limit) {
        return Err(invalid("limit", limit, &format!("1 to {AUDIT_LIMIT_MAX}")));
    }
    if let Some(after) = query.after.as_ref().filter(|after| after.len() > NAME_MAX_CHARS) {
        return Err(invalid("after", after, "the `next` of a list"));
    }
    let (items, next) = context.stored.audit.read(query.after.as_deref(), limit).await?;
    Ok(Json(json!({"count": items.len(), "items": items, "next": next})))
}

fn invalid(field: &str, got: impl std::fmt::Debug, expected: &str) -> ApiError {
    ApiError::invalid(format!("{field}: got {got:?}; expected {expected}")).with("field", field)
}
