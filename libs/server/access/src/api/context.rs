//! What the handlers of these routes share.

use std::sync::Arc;

use axum::Extension;
use axum::extract::FromRequestParts;
use http::header::CACHE_CONTROL;
use http::request::Parts;
use http::{HeaderName, StatusCode};
use service::auth::Principal;
use service::http::ApiError;
use service::http::route::{Input, Route};

use crate::audit::{Call, Event};
use crate::authenticator::{Authenticator, KvParts};
use crate::guard::Audited;

/// `None` in an open installation.
pub(super) type State = Option<Arc<Authenticator>>;

/// The response to a change. It is not cached, and has its entry in the audit log already.
pub(super) type Changed<R> = ([(HeaderName, &'static str); 1], Extension<Audited>, R);

pub(super) struct Context {
    pub(super) authenticator: Arc<Authenticator>,
    pub(super) stored: Arc<KvParts>,
    pub(super) principal: Principal,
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

impl Input for Context {
    fn describe<S>(route: Route<S>) -> Route<S> {
        route.errors(&[404])
    }
}

impl Context {
    /// Ends a request that has changed a record: writes the audit log, and notifies all servers.
    pub(super) async fn changed<R>(&self, event: Event, what: Option<String>, body: R) -> Result<Changed<R>, ApiError> {
        let status = match event {
            Event::KeyCreated => StatusCode::CREATED,
            _ => StatusCode::OK,
        };
        let mut entry = self.stored.audit.entry(event, &self.call, &self.principal, status);
        entry.what = what.unwrap_or(entry.what);
        let (announced, ()) = tokio::join!(self.stored.mirror.announce(), self.stored.audit.add_now(entry));
        announced?;
        Ok(([(CACHE_CONTROL, "no-store")], Extension(Audited), body))
    }
}

pub(super) fn invalid(field: &str, got: impl std::fmt::Debug, expected: &str) -> ApiError {
    ApiError::invalid(format!("{field}: got {got:?}; expected {expected}")).with("field", field)
}
