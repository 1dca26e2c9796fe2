//! The load balancer's own errors, and their responses.
//!
//! Each error knows its origin (client, load balancer, gateway) and therefore its status. The body is `{"detail": …}`.
//! It also has `"outcome":"unknown"` if a gateway may have executed a request that must not be retried.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use serde_json::Value;
use service::http::ApiError;
use service::origin_check::Refusal as OriginRejection;

use crate::admission::rate_limit::Rejection;
use crate::balancing::target::PathRoute;
use crate::http1::chunked::BadChunk;
use crate::limits::HEADERS_MAX;

/// Reading the request's body failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("{0}")]
    Malformed(#[from] BadChunk),
    #[error("no data received for {0:?}")]
    Idle(Duration),
    #[error("it is larger than {0} bytes")]
    TooLarge(u64),
    /// The client has disconnected, so no response is needed.
    #[error("it was interrupted")]
    ClientClosed,
}

/// A server that has failed.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    /// The line of `ROUTES` that leads to it. `None` for a gateway.
    pub(crate) route: Option<Arc<PathRoute>>,
}

impl Server {
    fn unreachable(&self) -> String {
        match self.route {
            None => format!("no gateway could be reached: {}", self.address),
            Some(_) => format!("{self} could not be reached"),
        }
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.route.as_deref() {
            None => write!(f, "the gateway {}", self.address),
            Some(PathRoute { prefix, target }) => write!(f, "the service for {prefix} ({target})"),
        }
    }
}

/// Why a request got no response from a gateway.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProxyError {
    #[error("{0} is not supported by this load balancer")]
    Unsupported(&'static str),
    #[error("the request is malformed: {0}")]
    Malformed(&'static str),
    #[error("only Expect: 100-continue is supported")]
    Expectation,
    #[error("incomplete request headers after {0:?}")]
    SlowHead(Duration),
    #[error("the request has more than {HEADERS_MAX} headers")]
    TooManyHeaders,
    #[error("the request has {0} Host headers; exactly one is expected")]
    BadHost(usize),
    #[error(transparent)]
    Origin(#[from] OriginRejection),
    #[error("the path and query are longer than {0} bytes")]
    UriTooLong(usize),
    #[error("the request's headers have {bytes} bytes; at most {max_bytes} are allowed")]
    HeadersTooLarge { bytes: usize, max_bytes: usize },
    #[error("{method} {path} is not allowed; use GET")]
    MethodNotAllowed { method: String, path: &'static str },
    #[error("rate limit ({})", .0.scope.name())]
    RateLimited(Rejection),
    #[error("more than {0} requests are in flight; try again soon")]
    Busy(usize),
    #[error("{}", service::memory::OVERLOADED_DETAIL)]
    Overloaded,
    #[error("more than {0} event streams are open; try again soon")]
    TooManyStreams(usize),
    #[error("more than {0} connections from one client")]
    TooManyConnections(usize),
    #[error("no address of {0} is known yet")]
    NoBackend(String),
    #[error("the request's body could not be read: {0}")]
    RequestBody(BodyError),
    /// No server got the request, so it is safe to retry.
    #[error("{}: {reason}", .backend.unreachable())]
    Unreachable { backend: Server, reason: String },
    /// The connection broke after the request had been sent.
    #[error("the exchange with {backend} failed: {reason}")]
    ConnectionLost { backend: Server, reason: String, outcome_unknown: bool },
    #[error("{backend} did not start its response within {waited_sec} s")]
    Timeout { backend: Server, waited_sec: f64, outcome_unknown: bool },
}

impl ProxyError {
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::Unsupported(_) => StatusCode::NOT_IMPLEMENTED,
            Self::Malformed(_)
            | Self::BadHost(_)
            | Self::RequestBody(BodyError::Malformed(_) | BodyError::ClientClosed) => StatusCode::BAD_REQUEST,
            Self::Origin(rejection) => rejection.status(),
            Self::Expectation => StatusCode::EXPECTATION_FAILED,
            Self::SlowHead(_) | Self::RequestBody(BodyError::Idle(_)) => StatusCode::REQUEST_TIMEOUT,
            Self::RequestBody(BodyError::TooLarge(_)) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::UriTooLong(_) => StatusCode::URI_TOO_LONG,
            Self::TooManyHeaders | Self::HeadersTooLarge { .. } => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            Self::MethodNotAllowed { .. } => StatusCode::METHOD_NOT_ALLOWED,
            Self::RateLimited(_) | Self::TooManyConnections(_) => StatusCode::TOO_MANY_REQUESTS,
            Self::Busy(_) | Self::Overloaded | Self::TooManyStreams(_) | Self::NoBackend(_) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Self::Unreachable { .. } | Self::ConnectionLost { .. } => StatusCode::BAD_GATEWAY,
            Self::Timeout { .. } => StatusCode::GATEWAY_TIMEOUT,
        }
    }

    /// Headers that tell the client when to try again, if that is known: in whole seconds, for the bucket that was
    /// empty (draft-ietf-httpapi-ratelimit-headers-03).
    pub(crate) fn headers(&self) -> Vec<(&'static str, u64)> {
        match self {
            Self::RateLimited(rejection) => vec![
                ("retry-after", rejection.retry_after_sec),
                ("ratelimit-limit", rejection.burst),
                ("ratelimit-remaining", 0),
                ("ratelimit-reset", rejection.full_after_sec),
            ],
            Self::Busy(_)
            | Self::Overloaded
            | Self::TooManyStreams(_)
            | Self::NoBackend(_)
            | Self::TooManyConnections(_) => {
                vec![("retry-after", 1)]
            }
            _ => Vec::new(),
        }
    }

    pub(crate) fn body(&self) -> Value {
        let error = ApiError::new(self.status(), self.to_string());
        match self {
            Self::ConnectionLost { outcome_unknown: true, .. } | Self::Timeout { outcome_unknown: true, .. } => {
                error.with_unknown_outcome().body()
            }
            _ => error.body(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::admission::rate_limit::Scope;

    fn gateway() -> Server {
        let address = "127.0.0.1:8000".parse().unwrap();
        Server { address, route: None }
    }

    #[test]
    fn rate_limit_responses_are_the_documented_ones() {
        let error =
            |scope| ProxyError::RateLimited(Rejection { scope, retry_after_sec: 3, burst: 10, full_after_sec: 12 });
        assert_eq!(error(Scope::Global).body(), json!({"detail": "rate limit (global)"}));
        assert_eq!(error(Scope::Client).body(), json!({"detail": "rate limit (client)"}));
        assert_eq!(error(Scope::Client).status(), 429);
        let headers =
            [("retry-after", 3), ("ratelimit-limit", 10), ("ratelimit-remaining", 0), ("ratelimit-reset", 12)];
        assert_eq!(error(Scope::Client).headers(), headers);
    }

    #[test]
    fn the_body_reports_an_unknown_outcome() {
        let error = ProxyError::Timeout { backend: gateway(), waited_sec: 30.0, outcome_unknown: true };
        assert_eq!(error.status(), 504);
        assert_eq!(error.body()["outcome"], "unknown");
        assert!(error.to_string().contains("127.0.0.1:8000") && error.to_string().contains("30 s"));
    }

    /// The OpenAPI document is the gateway's, but it must also list the errors that the load balancer returns for its
    /// calls.
    #[test]
    fn every_error_is_in_the_openapi_document() {
        let document: Value = serde_json::from_str(include_str!("../../docs/openapi.json")).unwrap();
        let reason = String::new();
        for error in [
            ProxyError::Unsupported("an upgrade"),
            ProxyError::Malformed("the request line"),
            ProxyError::Expectation,
            ProxyError::SlowHead(Duration::from_secs(20)),
            ProxyError::TooManyHeaders,
            ProxyError::BadHost(0),
            ProxyError::UriTooLong(1),
            ProxyError::RateLimited(Rejection {
                scope: Scope::Global,
                retry_after_sec: 1,
                burst: 1,
                full_after_sec: 1,
            }),
            ProxyError::Busy(1),
            ProxyError::Overloaded,
            ProxyError::TooManyConnections(1),
            ProxyError::NoBackend(reason.clone()),
            ProxyError::RequestBody(BodyError::TooLarge(1)),
            ProxyError::Unreachable { backend: gateway(), reason },
            ProxyError::Timeout { backend: gateway(), waited_sec: 30.0, outcome_unknown: true },
        ] {
            let status = error.status().as_str().to_owned();
            let responses = &document["paths"]["/deliveries"]["post"]["responses"];
            let name = responses[&status]["$ref"].as_str().unwrap_or_else(|| panic!("{status}: {error}"));
            let response = document.pointer(name.trim_start_matches('#')).unwrap();
            for (header, _) in error.headers() {
                let mut described = response["headers"].as_object().unwrap().keys();
                assert!(described.any(|name| name.eq_ignore_ascii_case(header)), "{status}: {header}");
            }
        }
    }
}
