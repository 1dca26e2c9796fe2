//! Consul's tokens as API keys, and the keys and sessions that each may use.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::header::{AUTHORIZATION, COOKIE};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::Response;
use service::auth::{Guard, KvAccess, Principal, Right, Role};

use crate::error::{Error, Result};
use crate::model::KEY_PREFIX;
use crate::model::record::Key;
use crate::model::selection::Selection;
use crate::model::session::{Owner, Scope};

/// How often a blocking query checks its credentials.
const RECHECK_EVERY: Duration = Duration::from_secs(1);
const API_KEY: HeaderName = HeaderName::from_static("x-api-key");

/// Puts the token where the guard looks for an API key. As in Consul, the parameter takes precedence over the header.
pub(super) fn present_token<B>(request: &mut Request<B>) {
    let mut parameters = form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
    let token = match parameters.find(|(name, token)| name == "token" && !token.is_empty()) {
        Some((_, token)) => HeaderValue::from_bytes(token.as_bytes()).ok(),
        None => request.headers().get("x-consul-token").cloned(),
    };
    if let Some(token) = token {
        request.headers_mut().insert(API_KEY, token);
    }
}

/// Checks the right to a key, or to all keys with this prefix. Roles name the store's keys, so they mean the same in both APIs.
pub(super) fn check_key(principal: &Principal, key: &Key, access: KvAccess) -> Result<()> {
    check(principal, access, key.stored(), |prefix| key.stored().starts_with(prefix))
}

/// Sessions are for those who may write at least one Consul key.
pub(super) fn check_any_key(principal: &Principal) -> Result<()> {
    check(principal, KvAccess::Write, "consul:kv/PREFIX", covers_any_key)
}

/// The readable keys under a prefix. As in Consul there may be none, but a token without any Consul key is told which role it lacks.
pub(super) fn select(principal: &Principal, prefix: &Key) -> Result<Selection> {
    check(principal, KvAccess::Read, prefix.stored(), covers_any_key)?;
    Ok(Selection::new(prefix, prefixes(principal, KvAccess::Read)))
}

fn covers_any_key(prefix: &str) -> bool {
    prefix.starts_with(KEY_PREFIX) || KEY_PREFIX.starts_with(prefix)
}

/// The prefixes of the store's keys under which the principal has this access.
fn prefixes(principal: &Principal, access: KvAccess) -> impl Iterator<Item = &str> {
    principal.roles.iter().filter_map(move |role| match role {
        Role::Admin | Role::Service => Some(""),
        role => role.kv_prefix(access),
    })
}

fn check(principal: &Principal, access: KvAccess, example: &str, covers: impl Fn(&str) -> bool) -> Result<()> {
    if prefixes(principal, access).any(covers) {
        return Ok(());
    }
    let role = if access == KvAccess::Read { "kv-read" } else { "kv" };
    Err(Error::Forbidden(
        principal.forbidden(&format!("this needs the role {role}:{example}, or one with a shorter prefix")).detail,
    ))
}

pub(super) fn owner(principal: &Principal) -> Owner {
    Owner { tenant: principal.tenant.clone(), id: principal.id.clone() }
}

/// Administrators may use all sessions, or nobody could destroy those of a revoked key.
pub(super) fn scope(principal: &Principal) -> Scope {
    if principal.may(Right::Admin) { Scope::All } else { Scope::OwnedBy(Box::new(owner(principal))) }
}

/// The credentials of a blocking query, which may be revoked while it waits.
pub(super) struct Credentials {
    guard: Arc<dyn Guard>,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl Credentials {
    pub(super) fn new(guard: Arc<dyn Guard>, headers: &HeaderMap) -> Self {
        // A clone would keep the connection's whole read buffer in use.
        let copy = |name| HeaderValue::from_bytes(headers.get(&name)?.as_bytes()).ok().map(|value| (name, value));
        Self { guard, headers: [API_KEY, AUTHORIZATION, COOKIE].into_iter().filter_map(copy).collect() }
    }

    /// The guard's rejection, unless they are still valid.
    pub(super) fn rejection(&self) -> impl Future<Output = Option<Response>> {
        let mut request = Request::default();
        request.headers_mut().extend(self.headers.clone());
        let checked =
            Arc::clone(&self.guard).protect(Right::Kv, request, Box::new(|_| Box::pin(async { Response::default() })));
        async { Some(checked.await).filter(|response| !response.status().is_success()) }
    }

    /// Waits for a rejection.
    pub(super) async fn revoked(&self) -> Response {
        loop {
            tokio::time::sleep(RECHECK_EVERY).await;
            if let Some(rejection) = self.rejection().await {
                return rejection;
            }
        }
    }
}
