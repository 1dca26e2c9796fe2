//! The checks of the [`addressee`] and of [`crate::origin_check`] in front of a hyper service.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use axum::response::IntoResponse;
use bytes::Bytes;
use http::header::{
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, CONNECTION, FORWARDED, HOST, ORIGIN, UPGRADE, VIA,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Version};
use http_body_util::Either;
use http_client::addressee;
use hyper::body::{Body, Incoming};
use hyper::service::{Service, service_fn};

use super::admission::Surplus;
use super::error::ApiError;
use super::upgrade::Upgrade;
use crate::auth::Peer;
use crate::origin_check::{Asked, OriginCheck, Reader, Refusal, permitted, readable};

const FOR: HeaderName = HeaderName::from_static(addressee::FOR_HEADER);
const SERVICE: HeaderName = HeaderName::from_static(addressee::SERVICE_HEADER);
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const PRIVATE_NETWORK: HeaderName = HeaderName::from_static("access-control-request-private-network");

/// The body of an answer: from the service, or from the check itself.
type GuardedBody<B> = Either<B, axum::body::Body>;

/// Wraps `inner` in the check, for the connection of `peer`. An answer that changes the protocol leaves its [`Upgrade`] in
/// `upgrade`. `for_guard` and `surplus` are added to each request.
pub(super) fn guarded<S, B>(
    inner: S,
    name: Option<&'static str>,
    origin_check: Arc<OriginCheck>,
    peer: IpAddr,
    for_guard: Option<Peer>,
    surplus: Option<Surplus>,
    upgrade: Arc<OnceLock<Upgrade>>,
) -> impl Service<Request<Incoming>, Response = Response<GuardedBody<B>>, Error = Infallible, Future: Send + 'static>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible, Future: Send + 'static>,
    B: Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    let is_local = origin_check.is_local(peer);
    service_fn(move |mut request: Request<Incoming>| {
        if let Some(peer) = for_guard {
            request.extensions_mut().insert(peer);
        }
        if let Some(surplus) = surplus {
            request.extensions_mut().insert(surplus);
        }
        let asked = asked(&request, is_local);
        let origin = || request.headers().get(ORIGIN).cloned();
        let upgrade = Arc::clone(&upgrade);
        let (has_body, is_safe) = (!request.body().is_end_stream(), request.method().is_safe());
        let name = name.filter(|_| request.headers().contains_key(FOR));
        let misdirected = name.and_then(|name| reject_misdirected(name, request.headers()));
        let (answer, origin) = match (misdirected, origin_check.check(&asked)) {
            (Some(rejection), _) => (Err(rejection), None),
            (None, Err(refusal)) => (Err(refuse(&refusal)), None),
            (None, Ok(Reader::Page)) if asked.is_preflight => (Err(permit(request.headers())), None),
            (None, Ok(reader)) => {
                let origin = origin().map(|origin| (origin, reader));
                (Ok(inner.call(request)), origin)
            }
        };
        async move {
            let mut response = match answer {
                Ok(answer) => answer.await?.map(Either::Left),
                Err(own) => own.map(Either::Right),
            };
            if let Some(name) = name {
                response.headers_mut().insert(SERVICE, HeaderValue::from_static(name));
            }
            if has_body && (is_safe || !response.status().is_success()) {
                // The body may be unread. hyper then closes the connection, but says so in the answer only if it has seen the
                // dropped body before. Without that header, the next request on this connection would fail.
                tokio::task::yield_now().await;
            }
            if response.status() == StatusCode::SWITCHING_PROTOCOLS
                && let Some(next) = response.extensions_mut().remove()
            {
                // This is the connection's last HTTP answer, so `upgrade` is set only once.
                drop(upgrade.set(next));
            }
            match origin {
                Some((origin, Reader::Page)) => readable(origin.as_bytes(), adder(response.headers_mut())),
                // A cache must not give this answer to a page that is allowed to read it.
                Some((_, Reader::Nobody)) => adder(response.headers_mut())("vary", b"Origin"),
                None => {}
            }
            Ok(response)
        }
    })
}

fn asked(request: &Request<Incoming>, is_local: bool) -> Asked<'_> {
    let headers = request.headers();
    let value = |name: HeaderName| headers.get(name).map(HeaderValue::as_bytes);
    let is_safe = matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS);
    let origin = value(ORIGIN);
    // The host of an absolute target takes precedence over the header.
    let host = request.uri().authority().map(|authority| authority.as_str().as_bytes());
    let mut asked =
        Asked { is_local, changes: !is_safe, host: host.or_else(|| value(HOST)), origin, ..Asked::default() };
    if origin.is_some() || asked.changes {
        // Browsers send an origin with every attempt to open a WebSocket.
        asked.changes |= headers.contains_key(UPGRADE);
        asked.site = value(SEC_FETCH_SITE);
        asked.is_preflight =
            *request.method() == Method::OPTIONS && headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD);
        asked.is_forwarded = request.version() == Version::HTTP_10
            || [X_FORWARDED_FOR, FORWARDED, VIA].iter().any(|name| headers.contains_key(name));
    }
    asked
}

/// The response to a request that is not meant for the service `name`. It ends the connection, so that a proxy drops it too.
fn reject_misdirected(name: &str, headers: &HeaderMap) -> Option<Response<axum::body::Body>> {
    let mut values = headers.get_all(FOR).iter().map(HeaderValue::as_bytes);
    let other = String::from_utf8_lossy(values.find(|value| !addressee::includes(value, name.as_bytes()))?);
    let detail =
        format!("Dronedispatch-For: got \"{other:.64}\", but this is a {name}; check the URL and its DNS record");
    let error = ApiError::new(StatusCode::MISDIRECTED_REQUEST, detail);
    Some(error.with_header(CONNECTION, HeaderValue::from_static("close")).into_response())
}

fn refuse(refusal: &Refusal) -> Response<axum::body::Body> {
    tracing::info!(status = refusal.status().as_u16(), %refusal, "browser request rejected");
    ApiError::new(refusal.status(), refusal.to_string()).into_response()
}

/// The answer to a preflight.
fn permit(asked: &HeaderMap) -> Response<axum::body::Body> {
    let mut response = StatusCode::NO_CONTENT.into_response();
    let value = |name| asked.get(name).map_or(b"".as_slice(), HeaderValue::as_bytes);
    let headers = asked.get(ACCESS_CONTROL_REQUEST_HEADERS).map(HeaderValue::as_bytes);
    let is_private = value(PRIVATE_NETWORK) == b"true";
    permitted(value(ORIGIN), headers, is_private, adder(response.headers_mut()));
    response
}

/// Adds headers. Their values are constants or come from other headers, so they are valid.
fn adder(headers: &mut HeaderMap) -> impl FnMut(&'static str, &[u8]) {
    |name, value| {
        if let Ok(value) = HeaderValue::from_bytes(value) {
            headers.append(HeaderName::from_static(name), value);
        }
    }
}
