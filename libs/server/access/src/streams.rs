//! Ends event streams and WebSockets when their credential becomes invalid, and limits their number per key.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use futures_util::StreamExt as _;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use service::auth::{Principal, Right};
use service::http::{ApiError, Upgrade};

use crate::authenticator::Authenticator;

/// How often the credential of an open stream is checked again.
const RECHECK_EVERY: Duration = Duration::from_millis(500);

/// Streams of one key at one server. Staff and our services have no such limit.
const STREAMS_PER_KEY: usize = 16;

/// Counts a streaming response against its key, and ends it with the credential. Other responses are returned unchanged.
pub(crate) fn supervise(
    authenticator: Arc<Authenticator>,
    principal: &Principal,
    credential: Option<String>,
    mut response: Response,
) -> Response {
    let upgrade = response.extensions_mut().remove::<Upgrade>();
    if upgrade.is_none() && response.headers().get(CONTENT_TYPE).is_none_or(|kind| kind != "text/event-stream") {
        return response;
    }
    let Some(place) = take_place(&authenticator, principal) else {
        let detail = format!("this key has {STREAMS_PER_KEY} open streams here already");
        return ApiError::new(StatusCode::TOO_MANY_REQUESTS, detail).retry_after_sec(5).into_response();
    };
    let ended = async move {
        while authenticator.check(credential.as_deref(), false).await.is_ok() {
            tokio::time::sleep(RECHECK_EVERY).await;
        }
        drop(place);
    };
    match upgrade {
        Some(upgrade) => (axum::Extension(upgrade.until(ended)), response).into_response(),
        None => response.map(|body| Body::from_stream(body.into_data_stream().take_until(ended))),
    }
}

/// The streams of a key share one `Arc`, which counts them.
fn take_place(authenticator: &Authenticator, principal: &Principal) -> Option<Arc<()>> {
    let mut streams = authenticator.streams.lock();
    streams.retain(|_, places| Arc::strong_count(places) > 1);
    let places = streams.entry((principal.tenant.clone(), principal.id.clone())).or_default();
    (principal.may(Right::View) || Arc::strong_count(places) <= STREAMS_PER_KEY).then(|| Arc::clone(places))
}
