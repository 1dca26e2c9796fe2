//! A client's connection, which serves its requests one after the other.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::{Duration, Instant};

use http::StatusCode;
use service::auth::Right;
use service::http::ask_first::ASK_HEADER;
use service::metrics;
use tokio::net::TcpStream;

use crate::admission::clients::ConnectionLimitReached;
use crate::admission::permit::Permit;
use crate::admission::rate_limit::Kind;
use crate::error::{BodyError, ProxyError};
use crate::http1::head::request::{self, Method, Origin, Request};
use crate::http1::head::{Framing, header};
use crate::limits::{BUFFER_BYTES, LINGER, LINGER_MAX, STOPS_RESERVED};
use crate::net::buffer::Buffer;
use crate::net::socket::Socket;
use crate::net::timer::{Direction, Timer};
use crate::outage;
use crate::proxy::ask_first;
use crate::proxy::connection_state::Connection;
use crate::proxy::download::{begin_own_head, own_head};
use crate::proxy::exchange::Outcome;
use crate::proxy::transfer::{fill, shut_down, write_all};
use crate::proxy::upload::{RemainingBody, Upload};
use crate::shared::{Shared, Worker};
use crate::telemetry::access_entry::Entry;
use crate::telemetry::traces;

/// Paths without a rate limit: monitoring must work under load.
const UNLIMITED_PATHS: [&[u8]; 2] = [b"/health", b"/zones"];

/// The status that is logged when the client left before the response, as in nginx.
const CLIENT_CLOSED_REQUEST: u16 = 499;

/// Bytes of memory for heads that an idle connection keeps.
const KEPT_BYTES: usize = 1024;

/// Counts a request as in flight in the metrics until it is dropped.
struct InFlight<'a>(&'a Shared);

impl<'a> InFlight<'a> {
    fn new(shared: &'a Shared) -> Self {
        shared.metrics.in_flight.inc();
        Self(shared)
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.metrics.in_flight.dec();
    }
}

/// Serves a client until either side closes the connection. With `too_many`, it rejects the client at once.
pub(crate) async fn serve(
    worker: Rc<Worker>,
    stream: TcpStream,
    peer: IpAddr,
    too_many: Option<ConnectionLimitReached>,
) {
    // Small responses must not wait for the client's delayed ACK.
    let _ = stream.set_nodelay(true);
    let timer = Timer::new(&worker.clock).await;
    let timeout = if too_many.is_some() { LINGER } else { worker.shared.timeouts.keep_alive };
    let Some(stream) = accept(&worker, &timer, stream, timeout).await else {
        return;
    };
    let mut connection = Connection {
        timer,
        peer,
        trust: worker.shared.proxies.trust(peer),
        stream,
        input: Buffer::new(&worker.buffers),
        head: Vec::new(),
        body: Vec::new(),
        out: Vec::new(),
        entry: Entry::new(peer),
        worker,
    };
    if let Some(ConnectionLimitReached(max)) = too_many {
        connection.reject(&ProxyError::TooManyConnections(max), false).await;
        return;
    }
    while connection.serve_one().await {}
}

/// Does the TLS handshake, if the client begins one.
async fn accept(worker: &Worker, timer: &Timer, socket: TcpStream, timeout: Duration) -> Option<Socket> {
    let mut accepting = pin!(worker.shared.entrance.accept(socket));
    let accepted = timer.within(Direction::Up, timeout, |cx| match accepting.as_mut().poll(cx) {
        Poll::Pending if worker.clock.is_stopping() => Poll::Ready(Err(io::ErrorKind::Interrupted.into())),
        polled => polled,
    });
    let stream = accepted.await.ok()?.inspect_err(|error| tracing::debug!(%error, "the TLS handshake failed"));
    stream.ok().map(Socket::new)
}

impl Connection {
    /// Reads one request and responds to it. Returns false if the connection must be closed.
    async fn serve_one(&mut self) -> bool {
        let request = match self.read_head().await {
            Ok(Some(request)) => request,
            Ok(None) => return false,
            Err(error) => {
                self.record(Some(&error));
                self.reject(&error, false).await;
                return false;
            }
        };
        if request.is_preflight {
            return self.serve_preflight(&request).await;
        }
        if let Some(keep_open) = self.serve_own_path(&request).await {
            return keep_open;
        }
        let worker = Rc::clone(&self.worker);
        let in_flight = InFlight::new(&worker.shared);
        let mut rest = RemainingBody::of(request.framing);
        let outcome = match self.forward(&request, &mut rest).await {
            Ok(outcome) => outcome,
            Err(error) => Outcome::Rejected(error),
        };
        let keep_open = match outcome {
            Outcome::Responded { keep_alive } => {
                self.record(None);
                keep_alive && !worker.clock.is_stopping()
            }
            Outcome::Rejected(ProxyError::RequestBody(BodyError::ClientClosed)) | Outcome::ClientClosed => {
                self.record(None);
                return false;
            }
            Outcome::Rejected(error) => {
                // An unread rest of the body would be taken for the next request.
                let keep_alive = request.keep_alive && rest == RemainingBody::Nothing && !worker.clock.is_stopping();
                let as_page =
                    request.accepts_html && request.method == Method::Get && outage::replaces(&error, &self.entry.path);
                if as_page {
                    self.record_error(&error, outage::PAGE.len());
                    drop(in_flight);
                    return self.show_outage(&error, keep_alive).await && keep_alive;
                }
                self.record(Some(&error));
                drop(in_flight);
                let sent = self.reject(&error, keep_alive).await;
                return sent && keep_alive;
            }
        };
        drop(in_flight);
        if !keep_open {
            self.close(rest != RemainingBody::Nothing).await;
        }
        keep_open
    }

    /// Waits for the head of a request. Returns `None` if the connection ends first.
    async fn read_head(&mut self) -> Result<Option<Request>, ProxyError> {
        let worker = Rc::clone(&self.worker);
        let (clock, timeouts, limits) = (&worker.clock, &worker.shared.timeouts, &worker.shared.limits);
        let mut began_ms = clock.now_ms();
        let mut seen = 0;
        let mut reserved = None;
        loop {
            if may_be_complete(self.input.data(), seen) {
                self.entry.begin(Instant::now());
                let origin = Origin {
                    peer: self.peer,
                    trust: self.trust,
                    proxies: &worker.shared.proxies,
                    new_id: &|| worker.new_id(),
                    tracer: &worker.shared.tracer,
                    origin_check: &worker.shared.origin_check,
                    is_tls: self.stream.is_tls(),
                    proxy_proof: worker.shared.access.proxy_proof(),
                };
                if let Some((length, request)) =
                    request::read(self.input.data(), origin, limits, &mut self.head, &mut self.entry)?
                {
                    self.input.consume(length);
                    return Ok(Some(request));
                }
            }
            seen = self.input.len();
            if self.input.is_full() {
                return Err(ProxyError::HeadersTooLarge { bytes: seen, max_bytes: limits.head_bytes });
            }
            let idle = self.input.is_empty();
            let limit = if idle {
                self.shrink_buffers();
                timeouts.keep_alive
            } else {
                // An incomplete head keeps its buffer.
                if reserved.is_none() {
                    let reservation = worker.shared.budget.requests.reserve(BUFFER_BYTES);
                    reserved = Some(reservation.ok_or(ProxyError::Overloaded)?);
                }
                // The limit is for the whole head, so that sending a byte now and then does not extend it.
                let spent = Duration::from_millis(clock.now_ms().saturating_sub(began_ms));
                timeouts.request_head.saturating_sub(spent)
            };
            let stop = || clock.is_aborting() || (idle && clock.is_stopping());
            match fill(&self.timer, Direction::Up, limit, &mut self.stream.half(), &mut self.input, stop).await {
                Ok(0) => return Ok(None),
                Ok(_) if idle => began_ms = clock.now_ms(),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::TimedOut && !idle => {
                    return Err(ProxyError::SlowHead(timeouts.request_head));
                }
                Err(_) => return Ok(None),
            }
        }
    }

    /// Releases memory that an idle connection does not need.
    fn shrink_buffers(&mut self) {
        for memory in [&mut self.head, &mut self.body, &mut self.out] {
            if memory.capacity() > KEPT_BYTES {
                memory.clear();
                memory.shrink_to(KEPT_BYTES);
            }
        }
    }

    /// Serves `/ready` and `/metrics`, which describe the load balancer itself. These requests are neither counted nor
    /// logged: otherwise latency figures would consist mostly of health checks.
    async fn serve_own_path(&mut self, request: &Request) -> Option<bool> {
        let shared = &self.worker.shared;
        let path = match &*self.entry.path {
            b"/ready" => "/ready",
            b"/metrics" => "/metrics",
            _ => return None,
        };
        let keep_alive = request.keep_alive && RemainingBody::of(request.framing) == RemainingBody::Nothing;
        if !matches!(request.method, Method::Get | Method::Head) {
            let method = String::from_utf8_lossy(&self.entry.method).into_owned();
            let error = ProxyError::MethodNotAllowed { method, path };
            return Some(self.reject(&error, keep_alive).await && keep_alive);
        }
        let allowed = shared.access.check(self.entry.credential.text(), Right::Metrics).await;
        let (status, kind, body) = match allowed {
            _ if path == "/ready" => {
                let readiness = shared.tasks.readiness();
                (readiness.status_code(), "application/json", readiness.json(allowed.is_ok()))
            }
            Ok(()) => {
                shared.routes.gateways().export_health(Instant::now());
                (StatusCode::OK, metrics::CONTENT_TYPE, shared.registry.render())
            }
            Err(error) => (error.status, "application/json", error.body().to_string()),
        };
        Some(self.respond(status, (kind, &body), &[], keep_alive).await && keep_alive)
    }

    /// Applies the limits, buffers the body if it may be retried, and starts the exchange with a backend.
    async fn forward(&mut self, request: &Request, rest: &mut RemainingBody) -> Result<Outcome, ProxyError> {
        let worker = Rc::clone(&self.worker);
        let shared = &worker.shared;
        let kind = Kind::of(&self.entry.method, &self.entry.path);
        if !UNLIMITED_PATHS.contains(&&*self.entry.path) {
            shared.limiter.check(kind, self.entry.client, self.entry.credential.text(), self.entry.started).map_err(
                |rejection| {
                    shared.metrics.limited(rejection.scope);
                    ProxyError::RateLimited(rejection)
                },
            )?;
        }
        rest.check(shared.limits.body_bytes).map_err(ProxyError::RequestBody)?;
        let extra_slots = if kind == Kind::Stop { STOPS_RESERVED } else { 0 };
        let slot = Permit::take(&shared.forwarding, shared.limits.requests.saturating_add(extra_slots));
        let _slot = slot.ok_or(ProxyError::Busy(shared.limits.requests))?;
        let _buffers = shared.reserve_request(self.head.len(), request.framing)?;
        let service = shared.routes.of(&self.entry.path);
        service.expected_service.add_header(&mut self.head);
        let asks_first = !request.is_safe() && ask_first::applies(&self.entry.method, &self.entry.path);
        self.body.clear();
        let mut reserved = None;
        if *rest != RemainingBody::Nothing {
            if request.expects_continue && self.input.is_empty() {
                let interim = b"HTTP/1.1 100 Continue\r\n\r\n";
                let limit = shared.timeouts.write;
                let sent = write_all(&self.timer, Direction::Down, limit, &mut self.stream.half(), interim, b"").await;
                if sent.is_err() {
                    return Ok(Outcome::ClientClosed);
                }
            }
            let mut upload = Upload {
                timer: &self.timer,
                timeouts: &shared.timeouts,
                limits: &shared.limits,
                from: &mut self.stream.half(),
                input: &mut self.input,
            };
            let may_retry = request.is_retryable() || asks_first;
            let buffered = upload.buffer_body(rest, may_retry, &shared.replay_memory, &mut self.body);
            reserved = buffered.await.map_err(ProxyError::RequestBody)?;
        }
        // The request is sent twice then, so its body must be at hand.
        let asks_first = asks_first && *rest == RemainingBody::Nothing;
        if asks_first {
            header(&mut self.head, ASK_HEADER, b"1");
        }
        request.framing.finish(&mut self.head);
        let outcome = self.exchange(service, request, rest, asks_first).await;
        drop(reserved);
        Ok(outcome)
    }

    /// Counts and logs the request.
    fn record(&mut self, error: Option<&ProxyError>) {
        match error {
            Some(error) => self.record_error(error, error.body().to_string().len()),
            None => self.write_log_entry(None),
        }
    }

    /// Counts and logs a failed request whose response has a body of `bytes` bytes.
    fn record_error(&mut self, error: &ProxyError, bytes: usize) {
        tracing::debug!(status = error.status().as_u16(), %error, "responded with an error");
        self.entry.status = error.status().as_u16();
        self.entry.bytes = bytes as u64;
        self.write_log_entry(Some(error));
    }

    fn write_log_entry(&mut self, error: Option<&ProxyError>) {
        let worker = Rc::clone(&self.worker);
        worker.shared.metrics.record_request(&self.entry);
        if self.entry.status == 0 {
            self.entry.status = CLIENT_CLOSED_REQUEST;
        }
        let log = &worker.shared.log;
        log.write(&self.entry, Instant::now(), &mut worker.scratch.borrow_mut());
        if let Some(span) = self.entry.span.take() {
            traces::end(span, &self.entry, error);
        }
    }

    /// Responds to a browser's CORS preflight request.
    async fn serve_preflight(&mut self, request: &Request) -> bool {
        let keep_alive = request.keep_alive && RemainingBody::of(request.framing) == RemainingBody::Nothing;
        begin_own_head(&mut self.out, StatusCode::NO_CONTENT);
        self.out.extend_from_slice(&self.entry.cors);
        if !keep_alive {
            self.out.extend_from_slice(b"connection: close\r\n");
        }
        Framing::None.finish(&mut self.out);
        self.entry.status = StatusCode::NO_CONTENT.as_u16();
        self.record(None);
        self.flush(keep_alive).await && keep_alive
    }

    async fn reject(&mut self, error: &ProxyError, keep_alive: bool) -> bool {
        let body = error.body().to_string();
        self.respond(error.status(), ("application/json", &body), &error.headers(), keep_alive).await
    }

    /// Like [`Self::reject`], with a page as the body.
    async fn show_outage(&mut self, error: &ProxyError, keep_alive: bool) -> bool {
        let lines = [&self.entry.cors[..], outage::HEADERS].concat();
        let content = (outage::MEDIA_TYPE, outage::PAGE.len());
        own_head(&mut self.out, error.status(), content, &error.headers(), &lines, keep_alive);
        self.out.extend_from_slice(outage::PAGE.as_bytes());
        self.flush(keep_alive).await
    }

    /// Sends the load balancer's own response.
    async fn respond(
        &mut self,
        status: StatusCode,
        (kind, body): (&str, &str),
        headers: &[(&str, u64)],
        keep_alive: bool,
    ) -> bool {
        let cors = &self.entry.cors;
        own_head(&mut self.out, status, (kind, body.len()), headers, cors, keep_alive);
        // A response to HEAD has no body. The client would take more bytes for the next response.
        if *self.entry.method != *b"HEAD" {
            self.out.extend_from_slice(body.as_bytes());
        }
        self.flush(keep_alive).await
    }

    /// Sends what is in `out`.
    async fn flush(&mut self, keep_alive: bool) -> bool {
        let limit = self.worker.shared.timeouts.write;
        let sent =
            write_all(&self.timer, Direction::Down, limit, &mut self.stream.half(), &self.out, b"").await.is_ok();
        if sent && !keep_alive {
            self.close(true).await;
        }
        sent
    }

    /// Closes the connection. If `unread` bytes were left on it, the kernel would reset the connection and the client
    /// could lose the response (RFC 9112, section 9.6). So they are read and dropped for a while first.
    async fn close(&mut self, unread: bool) {
        self.shrink_buffers();
        let _ = shut_down(&self.timer, Direction::Down, LINGER, &mut self.stream.half()).await;
        let begun = Instant::now();
        while unread && begun.elapsed() < LINGER_MAX {
            self.input.consume(self.input.len());
            let stop = || self.worker.clock.is_aborting();
            match fill(&self.timer, Direction::Up, LINGER, &mut self.stream.half(), &mut self.input, stop).await {
                Ok(1..) => {}
                _ => return,
            }
        }
    }
}

/// Whether a head may be complete with the bytes after the first `seen`. This avoids parsing again after every small
/// piece.
fn may_be_complete(input: &[u8], seen: usize) -> bool {
    if seen == 0 {
        return !input.is_empty();
    }
    let fresh = &input[seen.saturating_sub(2)..];
    fresh.windows(2).any(|pair| pair == b"\n\n") || fresh.windows(3).any(|three| three == b"\n\r\n")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::ProptestConfig;
    use proptest::{prop_assert, proptest};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        /// The end of a head must be noticed however the head is cut into pieces, or the client would wait for ever.
        #[test]
        fn the_end_of_a_head_is_detected_at_any_split(text in "[\r\na]{0,12}", seen in 0_usize..12) {
            let seen = seen.min(text.len());
            let ends = |text: &str| text.contains("\n\n") || text.contains("\n\r\n");
            if seen < text.len() && ends(&text) && !ends(&text[..seen]) {
                prop_assert!(may_be_complete(text.as_bytes(), seen));
            }
        }
    }
}
