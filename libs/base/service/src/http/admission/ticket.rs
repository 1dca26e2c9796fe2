//! The memory that one request has reserved, and a body that keeps the reservation up to date.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tokio::time::{Sleep, sleep};

use crate::memory::{Budget, Reservation};

/// The estimate for a waiting request: its futures, and a connection to the next service.
const REQUEST_BYTES: usize = 32 << 10;
/// A body exists about so many times: received, parsed, and encoded for storage or for other nodes.
const BODY_COPIES: usize = 4;
/// Bodies above this size use the pools for large bodies and responses.
pub(super) const SMALL_BODY_BYTES: usize = 64 << 10;
/// Longest silence within a body, so that a client that is gone loses its reservation.
const BODY_IDLE: Duration = Duration::from_secs(75);

/// Why a body was not read to its end.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(super) enum Interruption {
    #[error("the request body does not fit the server's memory")]
    NoRoom,
    #[error("no part of the request body arrived for {BODY_IDLE:?}")]
    Idle,
}

/// The reservations of one request.
#[derive(Debug)]
pub(in crate::http) struct Ticket {
    head_bytes: usize,
    pub(super) request: Reservation,
    pub(super) large_body: Reservation,
    pub(super) response: Reservation,
    pub(super) interruption: OnceLock<Interruption>,
}

impl Ticket {
    /// Reserves memory for the request and its declared body, unless they do not fit.
    pub(super) fn issue(budget: &Budget, request: &Request) -> Option<Arc<Self>> {
        let header_bytes: usize = request.headers().values().map(http::HeaderValue::len).sum();
        let head_bytes = REQUEST_BYTES + header_bytes + request.uri().query().map_or(0, str::len);
        let ticket = Self {
            head_bytes,
            request: budget.requests.reserve(head_bytes)?,
            large_body: budget.bodies.reserve_nothing(),
            response: budget.responses.reserve_nothing(),
            interruption: OnceLock::new(),
        };
        ticket.cover(known_bytes(request.body())).then(|| Arc::new(ticket))
    }

    fn cover(&self, body_bytes: usize) -> bool {
        let bytes = body_bytes.saturating_mul(BODY_COPIES);
        match body_bytes {
            0 => true,
            1..=SMALL_BODY_BYTES => self.request.grow_to(self.head_bytes + bytes),
            _ => self.large_body.grow_to(bytes),
        }
    }

    /// The same body, which fails if it stalls or no longer fits.
    pub(super) fn meter(self: &Arc<Self>, body: Body) -> Body {
        if body.is_end_stream() {
            return body;
        }
        Body::new(MeteredBody { body, ticket: Arc::clone(self), received_bytes: 0, idle: None })
    }
}

/// The length of a body; 0 if it is not known.
pub(super) fn known_bytes(body: &Body) -> usize {
    usize::try_from(body.size_hint().exact().unwrap_or(0)).unwrap_or(usize::MAX)
}

struct MeteredBody {
    body: Body,
    ticket: Arc<Ticket>,
    received_bytes: usize,
    /// Runs while a read waits.
    idle: Option<Pin<Box<Sleep>>>,
}

impl MeteredBody {
    fn interrupt(&self, why: Interruption) -> axum::Error {
        axum::Error::new(*self.ticket.interruption.get_or_init(|| why))
    }
}

impl HttpBody for MeteredBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Poll::Ready(next) = Pin::new(&mut self.body).poll_frame(cx) else {
            ready!(self.idle.get_or_insert_with(|| Box::pin(sleep(BODY_IDLE))).as_mut().poll(cx));
            return Poll::Ready(Some(Err(self.interrupt(Interruption::Idle))));
        };
        self.idle = None;
        if let Some(Ok(frame)) = &next {
            self.received_bytes = self.received_bytes.saturating_add(frame.data_ref().map_or(0, Bytes::len));
            // A declared body is checked again too, because others may have grown far beyond their estimates when they were parsed.
            if !self.ticket.cover(self.received_bytes) {
                return Poll::Ready(Some(Err(self.interrupt(Interruption::NoRoom))));
            }
        }
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
