//! Admits the requests that fit the server's [memory](crate::memory), and rejects the others at once.

mod response_budget;
#[cfg(test)]
mod tests;
mod ticket;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::CONNECTION;
use http::{HeaderName, HeaderValue, StatusCode};
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge;

pub use self::response_budget::{ResponseBudget, ResponseFull};
use self::ticket::{Interruption, SMALL_BODY_BYTES, Ticket, known_bytes};
use super::error::ApiError;
use super::warnings::Effect;
use crate::auth::{Answer, Right};
use crate::memory::{Budget, Gauge, OVERLOADED_DETAIL, OVERLOADED_HEADER, Reservation};
use crate::metrics::Metrics;

/// How the routes of health checks and metrics end.
const PROBES: [&str; 5] = ["/health", "/health/live", "/ready", "/ready/voting", "/metrics"];
/// Longest body of a stop that is served under any load.
const URGENT_BODY_BYTES: u64 = 4_096;
/// Shortest time between two warnings of overload.
const WARN_EVERY: Duration = Duration::from_secs(60);

tokio::task_local! {
    static TICKET: Arc<Ticket>;
}

impl ResponseBudget {
    /// The budget of the request that is being handled; take it once. Outside a request, it has no limit.
    #[must_use]
    pub fn of_request() -> Self {
        Self::new(current_ticket())
    }
}

/// The ticket of the request that is being handled. Work that outlives the request keeps it.
pub(super) fn current_ticket() -> Option<Arc<Ticket>> {
    TICKET.try_with(Arc::clone).ok()
}

/// Stops counting the current request as in progress. For long, cheap waits whose number has a limit of its own.
pub fn release_admission() {
    if let Some(ticket) = current_ticket() {
        ticket.request.release();
    }
}

/// Whether a route is served under any load. Coordinators limit their own messages, and rejecting one would waste admitted work.
pub(super) fn is_exempt(route: &str, right: Right) -> bool {
    right == Right::Replicate || PROBES.iter().any(|probe| route.ends_with(probe))
}

/// Whether a request is a stop that is served under any load. Its body must be so short that the limit on connections bounds the memory.
pub(super) fn is_urgent(effect: Effect, request: &Request) -> bool {
    effect == Effect::Stop && request.body().size_hint().upper().is_some_and(|bytes| bytes <= URGENT_BODY_BYTES)
}

/// Marks a request on a connection for which the server has no room.
#[derive(Debug, Clone, Copy)]
pub(super) struct Surplus;

/// The admission control of one server.
#[derive(Debug)]
pub(super) struct Admission {
    gauge: Gauge,
    budget: Budget,
    rejected: Counter,
    warned_at: Mutex<Option<Instant>>,
}

impl Admission {
    pub(super) fn new(gauge: Gauge, metrics: &Metrics) -> Arc<Self> {
        let limit = metrics.register(
            "memory_limit_bytes",
            "Memory limit that admission assumes",
            gauge::Gauge::<i64>::default(),
        );
        limit.set(i64::try_from(gauge.limit_bytes).unwrap_or(i64::MAX));
        Arc::new(Self {
            gauge,
            budget: Budget::new(gauge),
            rejected: metrics.register(
                "http_overloaded",
                "Requests rejected for lack of memory or connections",
                Counter::default(),
            ),
            warned_at: Mutex::default(),
        })
    }

    /// Passes the request to `handler` if it fits.
    pub(super) fn admit(self: &Arc<Self>, request: Request, handler: impl FnOnce(Request) -> Answer) -> Answer {
        let ticket = match request.extensions().get() {
            Some(Surplus) => None,
            None => Ticket::issue(&self.budget, &request),
        };
        let Some(ticket) = ticket else {
            return Box::pin(std::future::ready(self.reject()));
        };
        let (admission, is_safe) = (Arc::clone(self), request.method().is_safe());
        let handling = handler(request.map(|body| ticket.meter(body)));
        Box::pin(async move {
            let mut response = TICKET.scope(Arc::clone(&ticket), handling).await;
            match ticket.interruption.get().filter(|_| !response.status().is_success()) {
                Some(Interruption::NoRoom) => return admission.reject(),
                Some(idle) => return ApiError::new(StatusCode::REQUEST_TIMEOUT, idle.to_string()).into_response(),
                None => {}
            }
            if ticket.large_body.bytes() > 0 {
                admission.close_if_short(&mut response);
            }
            let bytes = known_bytes(response.body());
            if bytes <= SMALL_BODY_BYTES {
                return response;
            }
            let reservation = ticket.response.take();
            if !is_safe {
                // It may have changed something, so its client must get the result.
                reservation.force_to(bytes);
            } else if !reservation.grow_to(bytes) {
                return admission.reject();
            }
            Box::pin(reserved_until_sent(response, reservation)).await
        })
    }

    fn reject(&self) -> Response {
        self.rejected.inc();
        self.warn();
        let mut response = ApiError::unavailable(OVERLOADED_DETAIL)
            .retry_after_sec(1)
            .with_header(HeaderName::from_static(OVERLOADED_HEADER), HeaderValue::from_static("1"))
            .into_response();
        self.close_if_short(&mut response);
        response
    }

    fn warn(&self) {
        let mut warned_at = self.warned_at.lock();
        if warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            *warned_at = Some(Instant::now());
            tracing::warn!(
                limit_bytes = self.gauge.limit_bytes,
                rejected = self.rejected.get(),
                "rejecting requests at the limit of memory (SERVICE_MEMORY) or connections"
            );
        }
    }

    /// An idle connection keeps its buffers, which a large body grows to 400 KiB. Only closing it frees them.
    fn close_if_short(&self, response: &mut Response) {
        if !self.gauge.has_room_for(0) {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
    }
}

/// hyper drops a body as soon as it has queued its bytes, so the reservation has to belong to the bytes.
async fn reserved_until_sent(response: Response, reservation: Reservation) -> Response {
    struct Unsent {
        bytes: Bytes,
        _reservation: Reservation,
    }
    impl AsRef<[u8]> for Unsent {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    let (head, body) = response.into_parts();
    // A body of known length is already in memory, so this neither waits nor copies.
    match to_bytes(body, usize::MAX).await {
        Ok(bytes) => {
            let unsent = Unsent { bytes, _reservation: reservation };
            Response::from_parts(head, Body::from(Bytes::from_owner(unsent)))
        }
        Err(error) => ApiError::internal(format!("cannot read the response: {error}")).into_response(),
    }
}
