//! `/keys`, `/session` and `/audit`. Gateways serve them, and so do kvfronts, for those who run the KV alone.

mod context;
mod keys;
mod sessions;

use schemars::JsonSchema;
use serde::Deserialize;
use service::auth::Right;
use service::http::route::{delete, get, post};
use service::http::{ApiError, Json, Query, Routes};

use self::context::{Context, State, invalid};
use self::keys::NAME_MAX_CHARS;
pub(crate) use self::sessions::login_token;
use crate::audit::AuditPage;

/// The tag of these routes in an OpenAPI document, and its description.
pub const TAG: (&str, &str) = ("access", "Keys, sessions and the audit log; 404 without `SECURE=1`");

/// The default and maximum number of audit entries in one response.
const AUDIT_LIMIT: usize = 100;
const AUDIT_LIMIT_MAX: usize = 1_000;

pub(crate) fn routes(state: State) -> Routes {
    let routes = [
        get("/keys", Right::Admin, keys::list).doc("listKeys", "List the API keys, without their secrets"),
        post("/keys", Right::Admin, keys::create)
            .doc("createKey", "Create an API key")
            .returns(201, "Created. `key` is shown only here")
            .errors(&[409, 422]),
        delete("/keys/{id}", Right::Admin, keys::revoke)
            .doc("revokeKey", "Revoke an API key")
            .returns(200, "All servers reject it within 2 s"),
        post("/keys/{id}/rotate", Right::Admin, keys::rotate)
            .doc("rotateKey", "Give an API key a new secret")
            .returns(200, "Rotated. `key` is the new secret")
            .errors(&[409, 422]),
        get("/session", Right::AnyKey, sessions::show).doc("getSession", "Identify the sender of this request"),
        post("/session", Right::Public, sessions::log_in)
            .doc("logIn", "Exchange the request's key for a cookie")
            .response_header(200, "Set-Cookie", "The session, for at most 12 hours"),
        delete("/session", Right::AnyKey, sessions::log_out).doc("logOut", "End the session"),
        get("/audit", Right::Admin, audit).doc("getAudit", "List the audit log, newest first").errors(&[422]),
    ];
    Routes::new().group(TAG.0, routes).with_state(state)
}

#[derive(Debug, Deserialize, JsonSchema)]
struct AuditQuery {
    /// The maximum number of entries.
    #[schemars(range(min = 1, max = AUDIT_LIMIT_MAX), extend("default" = AUDIT_LIMIT))]
    limit: Option<usize>,
    /// The `next` of the previous page.
    #[schemars(length(max = NAME_MAX_CHARS))]
    after: Option<String>,
}

async fn audit(context: Context, Query(query): Query<AuditQuery>) -> Result<Json<AuditPage>, ApiError> {
    let limit = query.limit.unwrap_or(AUDIT_LIMIT);
    if !(1..=AUDIT_LIMIT_MAX).contains(&limit) {
        return Err(invalid("limit", limit, &format!("1 to {AUDIT_LIMIT_MAX}")));
    }
    if let Some(after) = query.after.as_ref().filter(|after| after.len() > NAME_MAX_CHARS) {
        return Err(invalid("after", after, "the value of `next` from the previous page"));
    }
    context.stored.audit.read(query.after.as_deref(), limit).await.map(Json)
}
