//! `/session`: the page exchanges a key for a cookie, which its scripts cannot read and `EventSource` sends by itself.

use std::time::Duration;

use axum::body::Body;
use http::header::{HOST, ORIGIN, SET_COOKIE};
use http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::Value;
use service::auth::{DEFAULT_TENANT, Identity, Role};
use service::http::{ApiError, Json, detached};
use service::origin_check::leads_here;

use super::context::{Changed, Context};
use crate::audit::Event;
use crate::authenticator::{KvParts, unauthorized};
use crate::credential::{self, COOKIE_NAME};
use crate::record::{Record, key_of};
use crate::token::{self, DERIVED, LINK, SESSION};

const SESSION_SEC: u64 = 12 * 3_600;
const LINK_SEC: u64 = 600;
/// Sessions of one key. A further log-in ends the oldest.
const SESSIONS_MAX: usize = 50;
/// Largest body that is searched for a key.
const BODY_MAX_BYTES: usize = 32 * 1024;

type WithCookie = ([(HeaderName, String); 1], Changed<Json<Identity>>);

pub(super) async fn show(context: Context) -> Json<Identity> {
    Json(Identity::clone(&context.principal))
}

/// The key comes in a header, as everywhere, or as `{"key": …}`.
pub(super) async fn log_in(context: Context, headers: HeaderMap, body: Body) -> Result<WithCookie, ApiError> {
    let body = axum::body::to_bytes(body, BODY_MAX_BYTES).await.unwrap_or_default();
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let key = body["key"].as_str().map(|key| key.trim().to_owned());
    let key = key.or_else(|| credential::of(&headers).map(String::from));
    detached(open_session(context, headers, key)).await
}

async fn open_session(mut context: Context, headers: HeaderMap, key: Option<String>) -> Result<WithCookie, ApiError> {
    let accepted = context.authenticator.check(key.as_deref(), true).await?;
    context.principal = accepted.principal;
    let (stored, key) = (&context.stored, key.unwrap_or_default());
    let (mut key_expires_at, mut key_sha256) = (accepted.expires_at, None);
    match token::id_of(&key) {
        // Otherwise a stolen cookie could be renewed for ever.
        Some(id) if id.starts_with(SESSION) => return Err(unauthorized("a log-in needs a key, not a session")),
        Some(id) if id.starts_with(LINK) => {
            use_up(stored, &key_of(id)).await?;
            key_expires_at = None;
        }
        Some(id) if !id.starts_with(DERIVED) => key_sha256 = Some(token::sha256(&key)),
        _ => {}
    }
    let owner = format!("{} {}", context.principal.tenant, context.principal.id);
    let of_this_key = format!("{SESSION}{}.", &token::sha256(&owner)[..16]);
    for (oldest, _) in stored.mirror.list(&key_of(&of_this_key)).iter().rev().skip(SESSIONS_MAX - 1) {
        stored.store.delete(oldest).await?;
    }
    let left_sec =
        key_expires_at.map_or(SESSION_SEC, |end| end.saturating_sub(stored.store.now()).clamp(1, SESSION_SEC));
    let session = issue(stored, &of_this_key, Identity::clone(&context.principal), left_sec, key_sha256).await?;
    let answer = context.changed(Event::Login, None, Json(Identity::clone(&context.principal))).await?;
    Ok((cookie(&headers, &session, left_sec), answer))
}

pub(super) async fn log_out(context: Context, headers: HeaderMap) -> Result<WithCookie, ApiError> {
    let session = credential::of(&headers).unwrap_or_default();
    let id = token::id_of(&session).filter(|id| id.starts_with(SESSION));
    let key = key_of(id.ok_or_else(|| ApiError::not_found("the request has a key, not a session"))?);
    let answer = detached(async move {
        context.stored.store.delete(&key).await?;
        context.changed(Event::Logout, None, Json(Identity::clone(&context.principal))).await
    });
    Ok((cookie(&headers, "", 0), answer.await?))
}

/// The token for a link that logs an administrator in once.
pub(crate) async fn login_token(stored: &KvParts) -> Result<String, ApiError> {
    let identity = Identity {
        id: "link".to_owned(),
        name: "admin".to_owned(),
        tenant: DEFAULT_TENANT.to_owned(),
        roles: vec![Role::Admin],
    };
    let token = issue(stored, LINK, identity, LINK_SEC, None).await?;
    stored.mirror.announce().await?;
    Ok(token)
}

/// Stores a record that expires by itself, and returns its token.
async fn issue(
    stored: &KvParts,
    id_prefix: &str,
    identity: Identity,
    for_sec: u64,
    key_sha256: Option<String>,
) -> Result<String, ApiError> {
    let (id, now) = (format!("{id_prefix}{}", token::new_id()), stored.store.now());
    let (record, token) = Record::new(&id, identity, now, Some(now + for_sec));
    let record = Record { key_sha256, ..record };
    stored.store.put(&key_of(&id), &record, Some(Duration::from_secs(for_sec))).await?;
    Ok(token)
}

/// Removes a link's record. Of several requests with the link, only one wins the swap.
async fn use_up(stored: &KvParts, key: &str) -> Result<(), ApiError> {
    match stored.store.get::<Record>(key).await? {
        Some((_, version)) if stored.store.replace(key, &version, &"used").await? => stored.store.delete(key).await,
        _ => Err(unauthorized("this link was used already")),
    }
}

/// The `Set-Cookie` header. It has `Secure` unless the request is plain HTTP to the local machine.
fn cookie(request: &HeaderMap, value: &str, max_age_sec: u64) -> [(HeaderName, String); 1] {
    let header = |name: &str| request.get(name).map_or(b"".as_slice(), HeaderValue::as_bytes);
    let is_https = ["x-forwarded-proto", ORIGIN.as_str()].iter().any(|name| header(name).starts_with(b"https"));
    let secure = if is_https || !leads_here(header(HOST.as_str())) { "; Secure" } else { "" };
    [(SET_COOKIE, format!("{COOKIE_NAME}={value}; Max-Age={max_age_sec}; Path=/; HttpOnly; SameSite=Lax{secure}"))]
}
