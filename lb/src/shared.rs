//! State that requests share: [`Shared`] across the load balancer, [`Worker`] within one thread.

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Instant;

use access::Access;
use service::Tasks;
use service::memory::{Budget, Reservation};
use service::metrics::Metrics;
use service::origin_check::OriginCheck;
use service::tls::Entrance;
use trace::Tracer;

use crate::admission::clients::{ConnectionLimit, Proxies};
use crate::admission::permit::Permit;
use crate::admission::rate_limit::{Kind, RateLimiter, Rejection, Scope};
use crate::balancing::routes::Routes;
use crate::error::ProxyError;
use crate::http1::head::Framing;
use crate::limits::{BUFFER_BYTES, Limits, SMALL_MESSAGE_BYTES, Timeouts};
use crate::net::buffer::BufferPool;
use crate::net::timer::Clock;
use crate::net::upstream::Pool;
use crate::proxy::upload::ReplayMemory;
use crate::telemetry::access_entry::{Credential, Entry};
use crate::telemetry::access_log::AccessLog;
use crate::telemetry::metrics::LbMetrics;

/// The state that all workers share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) routes: Routes,
    pub(crate) limiter: RateLimiter,
    pub(crate) timeouts: Timeouts,
    pub(crate) limits: Limits,
    pub(crate) proxies: Proxies,
    pub(crate) origin_check: OriginCheck,
    pub(crate) access: Access,
    pub(crate) entrance: Entrance,
    /// Limits the rate of invalid API keys per client.
    pub(crate) wrong_keys: RateLimiter,
    pub(crate) per_client: Arc<ConnectionLimit>,
    /// Requests that are being forwarded.
    pub(crate) forwarding: AtomicUsize,
    /// Event streams and tunnels among them.
    pub(crate) streams: AtomicUsize,
    /// Memory for the buffers of slow or large messages.
    pub(crate) budget: Budget,
    pub(crate) replay_memory: Arc<ReplayMemory>,
    pub(crate) log: AccessLog,
    /// Off unless traces are exported.
    pub(crate) tracer: Tracer,
    pub(crate) metrics: Arc<LbMetrics>,
    pub(crate) registry: Metrics,
    pub(crate) tasks: Tasks,
}

impl Shared {
    /// Reserves what a request holds while it is forwarded: its head, the first piece of its body, and the current
    /// piece.
    pub(crate) fn reserve_request(&self, head_bytes: usize, body: Framing) -> Result<Option<Reservation>, ProxyError> {
        let bytes = head_bytes + 2 * buffered_bytes(body);
        (bytes > SMALL_MESSAGE_BYTES)
            .then(|| self.budget.requests.reserve(bytes).ok_or(ProxyError::Overloaded))
            .transpose()
    }

    /// Reserves the buffer that a response holds while its client is slow.
    pub(crate) fn reserve_response(&self, body: Framing) -> Result<Option<Reservation>, ProxyError> {
        let bytes = buffered_bytes(body);
        (bytes > SMALL_MESSAGE_BYTES)
            .then(|| self.budget.responses.reserve(bytes).ok_or(ProxyError::Overloaded))
            .transpose()
    }

    /// The limits that depend on the response. A stream gets a permit to hold while it lasts.
    ///
    /// A client with too many invalid keys gets 429 instead of 401. Its valid keys still pass, because many clients may
    /// share an address.
    pub(crate) fn admit_response(
        &self,
        entry: &Entry,
        status: u16,
        is_stream: bool,
        now: Instant,
    ) -> Result<Option<Permit<'_>>, ProxyError> {
        if let (401, Credential::Key(_)) = (status, &entry.credential)
            && let Err(rejection) = self.wrong_keys.check(Kind::Other, entry.client, None, now)
        {
            let scope = Scope::WrongKeys;
            self.metrics.limited(scope);
            return Err(ProxyError::RateLimited(Rejection { scope, ..rejection }));
        }
        if (200..300).contains(&status) {
            self.limiter.count_success(Kind::of(&entry.method, &entry.path), entry.client, now);
        }
        let max = self.limits.streams;
        is_stream.then(|| Permit::take(&self.streams, max).ok_or(ProxyError::TooManyStreams(max))).transpose()
    }
}

/// The most of a body that one buffer holds.
fn buffered_bytes(body: Framing) -> usize {
    match body {
        Framing::None => 0,
        Framing::Length(bytes) => usize::try_from(bytes).unwrap_or(usize::MAX).min(BUFFER_BYTES),
        Framing::Chunked | Framing::UntilClose => BUFFER_BYTES,
    }
}

/// The state that the connections of one worker share.
#[derive(Debug)]
pub(crate) struct Worker {
    pub(crate) shared: Arc<Shared>,
    pub(crate) clock: Rc<Clock>,
    pub(crate) buffers: Rc<BufferPool>,
    pub(crate) pool: Pool,
    /// For lines of the access log.
    pub(crate) scratch: RefCell<Vec<u8>>,
    /// The number of request ids that it has created.
    pub(crate) ids: Cell<u64>,
    pub(crate) ids_seed: RandomState,
}

impl Worker {
    /// Creates a unique id for a request that does not reveal the number of requests.
    pub(crate) fn new_id(&self) -> u128 {
        let number = self.ids.get();
        self.ids.set(number + 1);
        let half = |half: u8| u128::from(self.ids_seed.hash_one((number, half)));
        half(0) << 64 | half(1)
    }
}
