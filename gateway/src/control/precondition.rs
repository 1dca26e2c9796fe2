//! Ties a request to the [revision](Revision) that its sender saw: the one in `If-Match`, or else the one in force when it arrived.

use std::sync::OnceLock;

use axum::response::{IntoResponse, Response};
use domain::control::Revision;
use http::header::{ETAG, IF_MATCH};
use http::{HeaderMap, HeaderValue, StatusCode};
use service::http::ApiError;
use service::http::ask_first::{ASK_HEADER, WAITED_HEADER};
use service::http::route::Route;

use super::Control;
use crate::api::asset::matches_tag;
use crate::clock::Clock;
use crate::hash::stable_hash;

/// What one request may change.
pub(super) struct Precondition {
    clock: Clock,
    /// The values of `If-Match`.
    named: Vec<HeaderValue>,
    /// Whether lb only [asks for the tag](service::http::ask_first).
    is_question: bool,
    /// When the request was made, if its sender has not chosen the tag, but has had to wait for it. Unix seconds.
    arrived_at: Option<f64>,
    /// The tag that the first check has accepted, if any. It stays, so that a retry cannot move on to a later revision.
    accepted: OnceLock<Option<String>>,
}

impl Precondition {
    pub(super) fn of(headers: &HeaderMap, control: &Control) -> Self {
        let named: Vec<HeaderValue> = headers.get_all(IF_MATCH).iter().cloned().collect();
        let waited_ms = headers.get(WAITED_HEADER).and_then(|value| value.to_str().ok()?.parse::<u32>().ok());
        let waited_ms = waited_ms.or(named.is_empty().then_some(0));
        Self {
            clock: control.clock.clone(),
            is_question: named.is_empty() && headers.contains_key(ASK_HEADER),
            named,
            arrived_at: waited_ms.map(|waited_ms| control.now() - f64::from(waited_ms) / 1_000.0),
            accepted: OnceLock::new(),
        }
    }

    /// Whether the sender saw `revision`. Call it before each write that the request may not make otherwise.
    ///
    /// # Errors
    /// 428 with the tag, if lb only asks for it.
    pub(super) fn holds(&self, revision: &Revision) -> Result<bool, ApiError> {
        if self.is_question {
            let detail = "nothing was changed; send the request again, with the ETag of this response in If-Match";
            return Err(ApiError::new(StatusCode::PRECONDITION_REQUIRED, detail).with_header(ETAG, etag(revision)));
        }
        let tag = tag_of(revision);
        let accepted = self.accepted.get_or_init(|| {
            let is_named = self.named.is_empty() || self.named.iter().any(|value| matches_tag(value, &tag));
            let is_later = self.arrived_at.is_some_and(|at| revision.came_after(at, (self.clock)()));
            (is_named && !is_later).then(|| tag.clone())
        });
        Ok(accepted.as_ref() == Some(&tag))
    }
}

/// The rejection of a request whose `subject` has changed since its sender saw it.
pub(super) fn outdated(subject: &str) -> ApiError {
    let detail = format!(
        "{subject} since this request was made; look at the present state, and repeat the request if it still applies"
    );
    ApiError::new(StatusCode::PRECONDITION_FAILED, detail)
}

/// `body` with the tag of the revision that it shows.
pub(super) fn tagged(revision: &Revision, body: impl IntoResponse) -> Response {
    ([(ETAG, etag(revision))], body).into_response()
}

/// Declares the condition of a route. `source` is the `GET` that returns its tag.
pub(super) fn conditional<S: Clone + Send + Sync + 'static>(route: Route<S>, source: &str) -> Route<S> {
    let description = format!(
        "The `ETag` of `GET {source}`. If an operator has acted since, the request changes nothing. Without this header, that holds from \
         the time at which the request reaches lb or a gateway."
    );
    route.header::<String>("If-Match", &description).errors(&[412])
}

fn tag_of(revision: &Revision) -> String {
    stable_hash(revision.id.as_bytes())
}

fn etag(revision: &Revision) -> HeaderValue {
    HeaderValue::from_str(&format!("\"{}\"", tag_of(revision)))
        .expect("hexadecimal digits in quotes are a valid header")
}
