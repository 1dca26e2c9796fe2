//! Authenticates each request, and checks the right that its route requires.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::request::Parts;
use http::{HeaderName, Method, StatusCode};
use service::auth::{Answer, COORDINATOR, Guard, Identity, Next, Peer, Principal, Right, Role};
use service::http::{ApiError, detached};

use crate::audit::Call;
use crate::authenticator::Authenticator;
use crate::{credential, streams, token};

/// The header in which lb names the client: `PROOF ADDRESS`. Anybody can write `X-Forwarded-For`, but only lb has the proof.
pub const CLIENT_HEADER: &str = "x-dronedispatch-client";
const CLIENT: HeaderName = HeaderName::from_static(CLIENT_HEADER);

/// Longest wait for the KV or the identity provider on a public route. `/ready` must answer while they do not.
const PUBLIC_PATIENCE: Duration = Duration::from_millis(250);

/// A response extension: the handler has already written its own audit entry.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Audited;

#[derive(Debug)]
pub(crate) struct RouteGuard {
    /// `None` in an open installation.
    pub(crate) authenticator: Option<Arc<Authenticator>>,
    /// Whether clients present certificates (mutual TLS).
    pub(crate) has_certificates: bool,
}

impl Guard for RouteGuard {
    fn protect(self: Arc<Self>, right: Right, request: Request, next: Next) -> Answer {
        let is_coordinator = || request.extensions().get::<Peer>().is_some_and(|peer| peer.is_coordinator);
        if right == Right::Replicate && self.has_certificates && !is_coordinator() {
            let detail = format!("this needs a certificate with the DNS name {COORDINATOR}");
            return Box::pin(async { ApiError::new(StatusCode::FORBIDDEN, detail).into_response() });
        }
        match self.authenticator.clone() {
            Some(authenticator) => Box::pin(authenticator.answer(right, request, next)),
            None => next(request),
        }
    }
}

impl Authenticator {
    async fn answer(self: Arc<Self>, right: Right, request: Request, next: Next) -> Response {
        let (mut head, body) = request.into_parts();
        let (call, credential) = (self.call(&head), credential::of(&head.headers).map(String::from));
        let is_login = head.method == Method::POST && head.uri.path() == "/session";
        let checked = self.check(credential.as_deref(), is_login);
        let principal = if right == Right::Public {
            let accepted = Box::pin(tokio::time::timeout(PUBLIC_PATIENCE, checked)).await.ok().and_then(Result::ok);
            accepted.map_or_else(|| Identity::default().into(), |accepted| accepted.principal)
        } else {
            match checked.await {
                Ok(accepted) => accepted.principal,
                Err(error) => return self.note_refusal(&call, &Identity::default(), error.into_response()),
            }
        };
        if let Err(error) = authorize(&principal, right) {
            return self.note_refusal(&call, &principal, error.into_response());
        }
        let is_audited = (!head.method.is_safe() || call.is_export())
            && !matches!(right, Right::Public | Right::AnyKey)
            && !call.is_scenario_run()
            && principal.may(Right::Operate);
        head.extensions.insert(principal.clone());
        let answer = next(Request::from_parts(head, body));
        if is_audited {
            // A client that hangs up must not keep its change out of the log.
            let noted = async move { Ok(self.note_change(&call, &principal, answer.await)) };
            return Box::pin(detached(noted)).await.into_response();
        }
        let response = self.note_refusal(&call, &principal, answer.await);
        streams::supervise(self, &principal, credential, response)
    }

    /// Extracts the request's details for the audit log.
    pub(crate) fn call(&self, head: &Parts) -> Call {
        let named_by_lb = || -> Option<IpAddr> {
            let (proof, address) = credential::header(&head.headers, &CLIENT)?.to_str().ok()?.split_once(' ')?;
            token::is_same(proof, &self.proxy_proof).then(|| address.parse().ok())?
        };
        Call::new(head, named_by_lb().or_else(|| Some(head.extensions.get::<Peer>()?.ip)))
    }

    fn note_refusal(&self, call: &Call, who: &Identity, response: Response) -> Response {
        if let (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, Some(stored)) = (response.status(), &self.stored) {
            stored.audit.add_refusal(call, who, response.status());
        }
        response
    }

    fn note_change(&self, call: &Call, who: &Identity, response: Response) -> Response {
        // lb only asks with such a request, and sends the change itself next.
        let is_question = response.status() == StatusCode::PRECONDITION_REQUIRED;
        if let (None, Some(stored), false) = (response.extensions().get::<Audited>(), &self.stored, is_question) {
            stored.audit.add(stored.audit.entry(call.event(), call, who, response.status()));
        }
        response
    }
}

pub(crate) fn authorize(principal: &Principal, right: Right) -> Result<(), ApiError> {
    match right {
        Right::Public | Right::AnyKey => Ok(()),
        Right::Replicate if principal.roles == [Role::Service] && principal.name == COORDINATOR => Ok(()),
        Right::Replicate => Err(principal.forbidden(&format!("only {COORDINATOR} may do this"))),
        right => principal.need(right),
    }
}
