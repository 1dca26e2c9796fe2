//! Sends a request to a gateway and forwards the response. Decides when a request is sent again.
//!
//! - Nothing was sent yet (no connection, or a pooled connection that was already dead): any request goes to the next
//!   gateway, up to [`MAX_ATTEMPTS`].
//! - Another service has the address and has rejected the request: the same, if the body was buffered.
//! - The connection broke after the request was sent: one retry on another gateway, if the body was buffered. Only for
//!   GET, HEAD, OPTIONS, PUT, DELETE, and POST with an `Idempotency-Key`.
//! - The gateway is silent while another one is healthy: also one retry, for the same requests.
//! - The gateway has answered [lb's question](ask_first): the request goes to it again, with the condition. That is no retry.
//! - Otherwise there is no retry, neither after a timeout nor after a response, even if it is an error. More requests
//!   do not help a slow system, and a gateway's response is final.
//!
//! Retries therefore cannot multiply the load. Each needs a broken connection or a frozen gateway, each request gets at
//! most one, and all of them share a budget (`retry`).

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Instant;

use tokio::io::AsyncWrite;

use crate::balancing::backends::{Backends, Pick};
use crate::balancing::check;
use crate::balancing::routes::Service;
use crate::error::{BodyError, ProxyError};
use crate::http1::head::Framing;
use crate::http1::head::request::Request;
use crate::limits::MAX_ATTEMPTS;
use crate::net::buffer::Buffer;
use crate::net::socket::{Half, Socket};
use crate::net::timer::{Direction, Elapsed};
use crate::net::upstream::{Reuse, Upstream};
use crate::proxy::ask_first;
use crate::proxy::connection_state::Connection;
use crate::proxy::download::{Download, End, HeadError};
use crate::proxy::transfer::race;
use crate::proxy::tunnel;
use crate::proxy::upload::{Progress, RemainingBody, Upload};

/// How an exchange ended.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// The client has its response. `keep_alive`: its connection can carry another request.
    Responded { keep_alive: bool },
    /// The load balancer must respond with this error.
    Rejected(ProxyError),
    /// The client has disconnected.
    ClientClosed,
}

/// The result of sending a request over one connection.
enum SendOutcome {
    Ended(Outcome),
    /// The connection was dead before any byte of the request was written.
    NotSent(io::Error),
    /// Another service has the address, and has done nothing.
    WrongPeer,
    /// The connection broke, and the request may have arrived.
    Broken(String),
    /// The gateway is silent, another one may respond, and the retry budget allows a retry.
    Silent,
    TimedOut,
    /// The gateway has answered lb's question, and the request's head has the condition now.
    Answered,
}

/// What may follow an attempt.
#[derive(Debug, Clone, Copy)]
struct Sequel {
    /// The request may go to another gateway if this one falls silent.
    may_fail_over: bool,
    /// The request is still lb's question.
    is_question: bool,
}

/// Addresses that have been tried for this request.
#[derive(Debug)]
struct TriedAddrs {
    addrs: [SocketAddr; MAX_ATTEMPTS],
    count: usize,
}

impl TriedAddrs {
    fn none() -> Self {
        Self { addrs: [SocketAddr::from(([0; 4], 0)); MAX_ATTEMPTS], count: 0 }
    }

    fn push(&mut self, addr: SocketAddr) {
        if let Some(place) = self.addrs.get_mut(self.count) {
            *place = addr;
            self.count += 1;
        }
    }

    fn addrs(&self) -> &[SocketAddr] {
        &self.addrs[..self.count]
    }
}

impl Connection {
    /// Sends the request to one gateway after another until one has responded, or until a retry is not allowed.
    /// `self.head` and `self.body` hold the head and the body read so far, and `rest` is the unread rest of the body.
    /// `is_question`: the head [asks first](ask_first).
    pub(crate) async fn exchange(
        &mut self,
        service: &Service,
        request: &Request,
        rest: &mut RemainingBody,
        mut is_question: bool,
    ) -> Outcome {
        let worker = std::rc::Rc::clone(&self.worker);
        let shared = &worker.shared;
        let backends = &service.backends;
        let retryable = request.is_retryable() && *rest == RemainingBody::Nothing;
        let mut tried = TriedAddrs::none();
        let mut retried = false;
        let mut reconnect_to: Option<Pick> = None;
        let mut last_error = None;
        for _ in 0..MAX_ATTEMPTS {
            let now = Instant::now();
            let picked = backends.pick(tried.addrs(), now);
            let (pick, mut reuse) = match (picked, reconnect_to.take()) {
                (Some(pick), _) if retryable => (pick, Reuse::Any),
                (Some(pick), _) => (pick, Reuse::Recent),
                // The only gateway has just closed an idle connection. A new connection may work.
                (None, Some(pick)) => (pick, Reuse::Never),
                (None, None) => break,
            };
            let backend = pick.backend.addr;
            tried.push(backend);
            let record_broken_exchange = || {
                let failed_at = Instant::now();
                backends.record_broken_exchange(&pick.backend, failed_at - now, failed_at);
            };
            let _in_flight = backends.begin(&pick.backend);
            // If a pooled connection was dead, a new one is tried. An answer to lb's question adds one round.
            loop {
                let upstream = match self.connect_or_reuse(backends, &pick, reuse).await {
                    Ok(upstream) => upstream,
                    Err(error) => {
                        let failed_at = Instant::now();
                        backends.record_failure(&pick.backend, failed_at - now, failed_at);
                        let reason = error.to_string();
                        last_error = Some(ProxyError::Unreachable { backend: service.server(backend), reason });
                        break;
                    }
                };
                let reused = upstream.reused;
                let may_retry = retryable && !retried;
                let sequel = Sequel { may_fail_over: may_retry, is_question };
                let (error, should_retry) = match self.send_over(upstream, service, request, rest, sequel).await {
                    SendOutcome::Ended(outcome) => return outcome,
                    SendOutcome::Answered => {
                        is_question = false;
                        continue;
                    }
                    SendOutcome::NotSent(error) => {
                        let reason = error.to_string();
                        last_error = Some(ProxyError::Unreachable { backend: service.server(backend), reason });
                        if reused {
                            reuse = Reuse::Never;
                            continue;
                        }
                        break;
                    }
                    SendOutcome::WrongPeer => {
                        backends.eject_wrong_peer(&pick.backend, Instant::now());
                        worker.pool.clear(backend);
                        let error = ProxyError::Unreachable {
                            backend: service.server(backend),
                            reason: format!(
                                "another service has the address; expected {}",
                                service.expected_service.names()
                            ),
                        };
                        if *rest != RemainingBody::Nothing {
                            return Outcome::Rejected(error);
                        }
                        last_error = Some(error);
                        break;
                    }
                    SendOutcome::TimedOut => {
                        record_broken_exchange();
                        return Outcome::Rejected(self.timeout(backend, request));
                    }
                    SendOutcome::Silent => {
                        record_broken_exchange();
                        (self.timeout(backend, request), true)
                    }
                    SendOutcome::Broken(reason) => {
                        // The failure of a reused connection does not count against the gateway, which may have closed
                        // it for being idle.
                        if !reused {
                            record_broken_exchange();
                        }
                        reconnect_to = reused.then(|| pick.clone());
                        let error = ProxyError::ConnectionLost {
                            backend: service.server(backend),
                            reason,
                            outcome_unknown: !request.is_safe(),
                        };
                        let granted = may_retry && backends.take_retry(Instant::now());
                        if may_retry && !granted {
                            shared.metrics.retries_denied.inc();
                        }
                        (error, granted)
                    }
                };
                if !should_retry {
                    return Outcome::Rejected(error);
                }
                tracing::debug!(%error, "retrying a request on another gateway");
                last_error = Some(error);
                retried = true;
                shared.metrics.retries.inc();
                break;
            }
        }
        Outcome::Rejected(last_error.unwrap_or_else(|| ProxyError::NoBackend(service.target.clone())))
    }

    fn timeout(&self, backend: SocketAddr, request: &Request) -> ProxyError {
        ProxyError::Timeout {
            backend: self.worker.shared.routes.of(&self.entry.path).server(backend),
            waited_sec: self.worker.shared.timeouts.response_head.as_secs_f64(),
            outcome_unknown: !request.is_safe(),
        }
    }

    /// Gets a connection to this gateway: a suitable idle one, otherwise a new one. A failure counts against the
    /// gateway.
    async fn connect_or_reuse(&self, backends: &Backends, pick: &Pick, reuse: Reuse) -> io::Result<Upstream> {
        let (worker, addr) = (&self.worker, pick.backend.addr);
        if let Some(upstream) = worker.pool.take(addr, reuse, worker.clock.now_ms()) {
            return Ok(upstream);
        }
        worker.shared.metrics.connects.inc();
        let limit = worker.shared.timeouts.connect;
        let mut connecting = Box::pin(check::connect(&backends.hosts, worker.shared.access.tls(), addr));
        let connected = self.timer.within(Direction::Down, limit, |cx| connecting.as_mut().poll(cx));
        let timed_out =
            |Elapsed| Err(io::Error::new(io::ErrorKind::TimedOut, format!("no connection within {limit:?}")));
        let connected = connected.await.unwrap_or_else(timed_out);
        match connected {
            Ok(stream) => {
                pick.backend.record_connect();
                Ok(Upstream { stream: Socket::new(stream), backend: Arc::clone(&pick.backend), reused: false })
            }
            Err(error) => {
                pick.record_connect_failure(&error, &worker.shared.metrics);
                worker.pool.clear(addr);
                Err(error)
            }
        }
    }

    /// Sends the request over one connection and forwards the response.
    async fn send_over(
        &mut self,
        upstream: Upstream,
        service: &Service,
        request: &Request,
        rest: &mut RemainingBody,
        Sequel { may_fail_over, is_question }: Sequel,
    ) -> SendOutcome {
        let (worker, timer, backends) = (&self.worker, &*self.timer, &service.backends);
        let shared = &worker.shared;
        let mut from_gateway = Buffer::new(&worker.buffers);
        let started = Instant::now();
        let progress = Progress::new(worker.clock.now_ms());
        let backend = Arc::clone(&upstream.backend);
        backend.record_request();
        let _stream_permit;
        let (response, end) = 'forward: {
            let (mut client_reads, mut client_writes) = self.stream.split();
            let (mut gateway_reads, mut gateway_writes) = upstream.stream.split();
            // This nearly always sends everything, and it shows at once whether the connection still works.
            let sent = match write_now(&mut gateway_writes, &self.head, &self.body).await {
                Ok(sent) => sent,
                Err(error) => return SendOutcome::NotSent(error),
            };
            let of_head = sent.min(self.head.len());
            let unsent = [&self.head[of_head..], &self.body[sent - of_head..]];
            progress.ended.set(unsent == [b"", b""] && *rest == RemainingBody::Nothing);
            let mut upload = Upload {
                timer,
                timeouts: &shared.timeouts,
                limits: &shared.limits,
                from: &mut client_reads,
                input: &mut self.input,
            };
            let mut download = Download {
                timer,
                timeouts: &shared.timeouts,
                from: &mut gateway_reads,
                input: &mut from_gateway,
                to: &mut client_writes,
                out: &mut self.out,
            };
            let mut uploading = pin!(upload.run(&mut gateway_writes, unsent, *rest, &progress));
            let silent = || {
                let now = Instant::now();
                may_fail_over && backends.another_is_healthy(&backend, now) && backends.take_retry(now)
            };
            let response =
                match race(download.head(request, &progress, &self.entry.cors, silent), uploading.as_mut()).await {
                    Ok(Ok(response)) => response,
                    Ok(Err(HeadError::Broken(reason))) => return SendOutcome::Broken(reason),
                    Ok(Err(HeadError::Silent)) => return SendOutcome::Silent,
                    Ok(Err(HeadError::TimedOut)) => return SendOutcome::TimedOut,
                    Ok(Err(HeadError::Aborting)) | Err(Err(BodyError::ClientClosed)) => {
                        return SendOutcome::Ended(Outcome::ClientClosed);
                    }
                    Err(Err(fault)) => return SendOutcome::Ended(Outcome::Rejected(ProxyError::RequestBody(fault))),
                };
            let is_wrong_peer =
                response.responder.is_some_and(|responder| service.expected_service.is_wrong_peer(responder));
            if is_wrong_peer && response.status == 421 {
                return SendOutcome::WrongPeer;
            }
            let now = Instant::now();
            let took = now - started;
            shared.metrics.upstream_seconds.observe(took.as_secs_f64());
            if response.is_overloaded {
                backends.record_overload(&backend, took, now);
            } else {
                backends.record_response(&backend, response.status, took, now);
            }
            self.entry.upstream = Some((backend.addr, took));
            if is_question && response.status == 428 {
                // The client must not get this response.
                break 'forward (response, None);
            }
            let is_stream = response.is_event_stream || response.status == 101;
            _stream_permit = match shared.admit_response(&self.entry, response.status, is_stream, now) {
                Ok(permit) => permit,
                Err(error) => return SendOutcome::Ended(Outcome::Rejected(error)),
            };
            // Streams have their own limit, and the result of a change must reach its client.
            let may_reject = !is_stream && request.is_safe();
            let _buffer = match may_reject.then(|| shared.reserve_response(response.framing)).transpose() {
                Ok(reservation) => reservation,
                Err(error) => return SendOutcome::Ended(Outcome::Rejected(error)),
            };
            self.entry.status = response.status;
            self.entry.stream = is_stream;
            let end = race(download.body(&response, &mut self.entry), uploading.as_mut()).await;
            (response, Some(end.unwrap_or(End::Broken)))
        };
        let Some(end) = end else {
            if !ask_first::add_condition(&mut self.head, &self.out, self.entry.started.elapsed()) {
                return SendOutcome::Broken("a response with status 428 has no ETag".to_owned());
            }
            // Its short body has nearly always come with the head. Otherwise the connection is closed.
            if response.reusable && response.framing == Framing::Length(from_gateway.len() as u64) {
                worker.pool.put(upstream, worker.clock.now_ms());
            }
            return SendOutcome::Answered;
        };
        if response.status == 101 && end == End::Complete {
            let gateway = (&upstream.stream, &mut from_gateway);
            let client = (&self.stream, &mut self.input);
            self.entry.bytes = tunnel::run(timer, &shared.timeouts, client, gateway).await;
            return SendOutcome::Ended(Outcome::Responded { keep_alive: false });
        }
        let sent_all = progress.ended.get();
        if end == End::Complete && sent_all && response.reusable && from_gateway.is_empty() {
            worker.pool.put(upstream, worker.clock.now_ms());
        }
        if end == End::Broken {
            return SendOutcome::Ended(Outcome::ClientClosed);
        }
        // An unread rest of the request would be taken for the next one.
        *rest = if sent_all { RemainingBody::Nothing } else { *rest };
        SendOutcome::Ended(Outcome::Responded { keep_alive: response.keep_alive && sent_all })
    }
}

/// Writes as much as the connection accepts at once, which may be nothing.
async fn write_now(to: &mut Half<'_>, head: &[u8], body: &[u8]) -> io::Result<usize> {
    poll_fn(|cx| {
        let written = if body.is_empty() {
            Pin::new(&mut *to).poll_write(cx, head)
        } else {
            Pin::new(&mut *to).poll_write_vectored(cx, &[IoSlice::new(head), IoSlice::new(body)])
        };
        match written {
            Poll::Pending => Poll::Ready(Ok(0)),
            ready => ready,
        }
    })
    .await
}
