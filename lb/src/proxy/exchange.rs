//! Sends a request to a gateway and forwards the answer. Decides when a request is sent again.
//!
//! - Nothing was sent yet (no connection, or a pooled connection that was already dead): any request goes to the next
//!   gateway, up to [`MAX_ATTEMPTS`].
//! - Another service has the address and has rejected the request: the same, if the body was kept.
//! - The connection broke after the request was sent: one retry on another gateway, if the body was kept. Only for GET,
//!   HEAD, OPTIONS, PUT, DELETE, and POST with an `Idempotency-Key`.
//! - The gateway has fallen silent while another one is healthy: also one retry, for the same requests.
//! - Otherwise there is no retry, neither after a timeout nor after an answer, even if it is an error. More requests do
//!   not help a slow system, and a gateway's answer is final.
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
use crate::balancing::routes::Service;
use crate::error::{BodyError, ProxyError};
use crate::http1::head::request::Request;
use crate::limits::MAX_ATTEMPTS;
use crate::net::buffer::Buffer;
use crate::net::socket::{Half, Socket};
use crate::net::upstream::{Reuse, Upstream};
use crate::net::watch::{Direction, Elapsed};
use crate::proxy::connection_state::Connection;
use crate::proxy::download::{End, HeadError, Sink};
use crate::proxy::transfer::race;
use crate::proxy::tunnel;
use crate::proxy::upload::{Progress, RemainingBody, Source};

/// How an exchange ended.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// The client has its answer. `keep_alive`: its connection can carry another request.
    Answered { keep_alive: bool },
    /// The load balancer must answer itself.
    Refused(ProxyError),
    /// The client has gone.
    Gone,
}

/// The result of sending a request over one connection.
enum SendOutcome {
    Ended(Outcome),
    /// The connection was dead before it took the request.
    Untouched(io::Error),
    /// Another service has the address, and has done nothing.
    WrongPeer,
    /// The connection broke, and the request may have arrived.
    Broken(String),
    /// The gateway has fallen silent, another one may answer, and the retry budget allows a retry.
    Silent,
    TimedOut,
}

/// Addresses that have been tried for this request.
#[derive(Debug)]
struct TriedAddrs {
    addrs: [SocketAddr; MAX_ATTEMPTS],
    count: usize,
}

impl TriedAddrs {
    fn none() -> Self {
        Self {
            addrs: [SocketAddr::from(([0; 4], 0)); MAX_ATTEMPTS],
            count: 0,
        }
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
    /// Sends the request to one gateway after another until one has answered, or until a retry is not allowed.
    /// `self.head` and `self.body` hold the head and the body read so far, and `rest` is the unread rest of the body.
    pub(crate) async fn exchange(&mut self, service: &Service, request: &Request, rest: &mut RemainingBody) -> Outcome {
        let worker = std::rc::Rc::clone(&self.worker);
        let shared = &worker.shared;
        let backends = &service.backends;
        let repeatable = request.is_repeatable() && *rest == RemainingBody::Nothing;
        let mut tried = TriedAddrs::none();
        let mut repeated = false;
        let mut again: Option<Pick> = None;
        let mut last_error = None;
        for _ in 0..MAX_ATTEMPTS {
            let now = Instant::now();
            let picked = backends.pick(tried.addrs(), now);
            let (pick, mut reuse) = match (picked, again.take()) {
                (Some(pick), _) if repeatable => (pick, Reuse::Any),
                (Some(pick), _) => (pick, Reuse::Recent),
                // The only gateway has just closed an idle connection. A new connection may work.
                (None, Some(pick)) => (pick, Reuse::Never),
                (None, None) => break,
            };
            let backend = pick.backend.addr;
            tried.push(backend);
            let broke_off = || {
                let failed_at = Instant::now();
                backends.broke_off(&pick.backend, failed_at - now, failed_at);
            };
            let _under_way = backends.begin(&pick.backend);
            // At most two rounds: if a pooled connection was dead, a new one is tried.
            loop {
                let upstream = match self.lease(backends, &pick, reuse).await {
                    Ok(upstream) => upstream,
                    Err(error) => {
                        let failed_at = Instant::now();
                        backends.failed(&pick.backend, failed_at - now, failed_at);
                        let reason = error.to_string();
                        last_error = Some(ProxyError::Unreachable {
                            backend: service.server(backend),
                            reason,
                        });
                        break;
                    }
                };
                let reused = upstream.reused;
                let may_repeat = repeatable && !repeated;
                let (error, again_elsewhere) = match self.send_over(upstream, service, request, rest, may_repeat).await
                {
                    SendOutcome::Ended(outcome) => return outcome,
                    SendOutcome::Untouched(error) => {
                        let reason = error.to_string();
                        last_error = Some(ProxyError::Unreachable {
                            backend: service.server(backend),
                            reason,
                        });
                        if reused {
                            reuse = Reuse::Never;
                            continue;
                        }
                        break;
                    }
                    SendOutcome::WrongPeer => {
                        backends.met_wrong_peer(&pick.backend, Instant::now());
                        worker.pool.clear(backend);
                        let error = ProxyError::Unreachable {
                            backend: service.server(backend),
                            reason: format!(
                                "another service has the address; expected {}",
                                service.addressee.names()
                            ),
                        };
                        if *rest != RemainingBody::Nothing {
                            return Outcome::Refused(error);
                        }
                        last_error = Some(error);
                        break;
                    }
                    SendOutcome::TimedOut => {
                        broke_off();
                        return Outcome::Refused(self.timeout(backend, request));
                    }
                    SendOutcome::Silent => {
                        broke_off();
                        (self.timeout(backend, request), true)
                    }
                    SendOutcome::Broken(reason) => {
                        // The failure of a reused connection does not count against the gateway, which may have closed
                        // it for being idle.
                        if !reused {
                            broke_off();
                        }
                        again = reused.then(|| pick.clone());
                        let error = ProxyError::BrokenOff {
                            backend: service.server(backend),
                            reason,
                            outcome_unknown: !request.is_harmless(),
                        };
                        let granted = may_repeat && backends.may_repeat(Instant::now());
                        if may_repeat && !granted {
                            shared.metrics.retries_refused.inc();
                        }
                        (error, granted)
                    }
                };
                if !again_elsewhere {
                    return Outcome::Refused(error);
                }
                tracing::debug!(%error, "retrying a request on another gateway");
                last_error = Some(error);
                repeated = true;
                shared.metrics.retries.inc();
                break;
            }
        }
        Outcome::Refused(last_error.unwrap_or_else(|| ProxyError::NoBackend(service.target.clone())))
    }

    fn timeout(&self, backend: SocketAddr, request: &Request) -> ProxyError {
        ProxyError::Timeout {
            backend: self.worker.shared.routes.of(&self.entry.path).server(backend),
            waited_sec: self.worker.shared.timeouts.response_head.as_secs_f64(),
            outcome_unknown: !request.is_harmless(),
        }
    }

    /// Gets a connection to this gateway: a suitable idle one, otherwise a new one. A failure counts against the
    /// gateway.
    async fn lease(&self, backends: &Backends, pick: &Pick, reuse: Reuse) -> io::Result<Upstream> {
        let (worker, addr) = (&self.worker, pick.backend.addr);
        if let Some(upstream) = worker.pool.take(addr, reuse, worker.clock.now_ms()) {
            return Ok(upstream);
        }
        worker.shared.metrics.connects.inc();
        let limit = worker.shared.timeouts.connect;
        let mut connecting = Box::pin(backends.hosts.connect(addr, worker.shared.access.tls()));
        let connected = self
            .watch
            .within(Direction::Down, limit, |cx| connecting.as_mut().poll(cx));
        let timed_out = |Elapsed| {
            Err(io::Error::new(
                io::ErrorKind::TimedOut,
                format!("no connection within {limit:?}"),
            ))
        };
        let connected = connected.await.unwrap_or_else(timed_out);
        match connected {
            Ok(stream) => {
                pick.backend.connected();
                Ok(Upstream {
                    stream: Socket::new(stream),
                    backend: Arc::clone(&pick.backend),
                    reused: false,
                })
            }
            Err(error) => {
                pick.unreachable(&error, &worker.shared.metrics);
                worker.pool.clear(addr);
                Err(error)
            }
        }
    }

    /// Sends the request over one connection and forwards the answer. `may_leave`: the request may go to another
    /// gateway if this one falls silent.
    async fn send_over(
        &mut self,
        upstream: Upstream,
        service: &Service,
        request: &Request,
        rest: &mut RemainingBody,
        may_leave: bool,
    ) -> SendOutcome {
        let (worker, watch, backends) = (&self.worker, &*self.watch, &service.backends);
        let shared = &worker.shared;
        let mut from_gateway = Buffer::new(&worker.memory);
        let started = Instant::now();
        let progress = Progress::new(worker.clock.now_ms());
        let backend = Arc::clone(&upstream.backend);
        backend.asked();
        let _stream_permit;
        let (answer, end) = {
            let (mut client_reads, mut client_writes) = self.stream.split();
            let (mut gateway_reads, mut gateway_writes) = upstream.stream.split();
            // This nearly always sends everything, and it shows at once whether the connection still works.
            let sent = match write_now(&mut gateway_writes, &self.head, &self.body).await {
                Ok(sent) => sent,
                Err(error) => return SendOutcome::Untouched(error),
            };
            let of_head = sent.min(self.head.len());
            let unsent = [&self.head[of_head..], &self.body[sent - of_head..]];
            progress
                .ended
                .set(unsent == [b"", b""] && *rest == RemainingBody::Nothing);
            let mut source = Source {
                watch,
                timeouts: &shared.timeouts,
                limits: &shared.limits,
                from: &mut client_reads,
                input: &mut self.input,
            };
            let mut sink = Sink {
                watch,
                timeouts: &shared.timeouts,
                from: &mut gateway_reads,
                input: &mut from_gateway,
                to: &mut client_writes,
                out: &mut self.out,
            };
            let mut side = pin!(source.run(&mut gateway_writes, unsent, *rest, &progress));
            let silent = || {
                let now = Instant::now();
                may_leave && backends.another_is_healthy(&backend, now) && backends.may_repeat(now)
            };
            let answer = match race(sink.head(request, &progress, &self.entry.cors, silent), side.as_mut()).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(HeadError::Broken(reason))) => return SendOutcome::Broken(reason),
                Ok(Err(HeadError::Silent)) => return SendOutcome::Silent,
                Ok(Err(HeadError::TimedOut)) => return SendOutcome::TimedOut,
                Ok(Err(HeadError::Cut)) | Err(Err(BodyError::Gone)) => return SendOutcome::Ended(Outcome::Gone),
                Err(Err(fault)) => return SendOutcome::Ended(Outcome::Refused(ProxyError::RequestBody(fault))),
            };
            let is_wrong_peer = answer
                .responder
                .is_some_and(|responder| service.addressee.note(responder));
            if is_wrong_peer && answer.status == 421 {
                return SendOutcome::WrongPeer;
            }
            let now = Instant::now();
            let took = now - started;
            shared.metrics.upstream_seconds.observe(took.as_secs_f64());
            if answer.is_overloaded {
                backends.overloaded(&backend, took, now);
            } else {
                backends.answered(&backend, answer.status, took, now);
            }
            self.entry.upstream = Some((backend.addr, took));
            let is_stream = answer.is_event_stream || answer.status == 101;
            _stream_permit = match shared.admit_answer(&self.entry, answer.status, is_stream, now) {
                Ok(permit) => permit,
                Err(error) => return SendOutcome::Ended(Outcome::Refused(error)),
            };
            // Streams have their own limit, and the result of a change must reach its client.
            let may_reject = !is_stream && request.is_harmless();
            let _buffer = match may_reject.then(|| shared.reserve_response(answer.framing)).transpose() {
                Ok(reservation) => reservation,
                Err(error) => return SendOutcome::Ended(Outcome::Refused(error)),
            };
            self.entry.status = answer.status;
            self.entry.stream = is_stream;
            let end = race(sink.body(&answer, &mut self.entry), side.as_mut()).await;
            (answer, end.unwrap_or(End::Broken))
        };
        if answer.status == 101 && end == End::Whole {
            let gateway = (&upstream.stream, &mut from_gateway);
            let client = (&self.stream, &mut self.input);
            self.entry.bytes = tunnel::run(watch, &shared.timeouts, client, gateway).await;
            return SendOutcome::Ended(Outcome::Answered { keep_alive: false });
        }
        let sent_all = progress.ended.get();
        if end == End::Whole && sent_all && answer.reusable && from_gateway.is_empty() {
            worker.pool.put(upstream, worker.clock.now_ms());
        }
        if end == End::Broken {
            return SendOutcome::Ended(Outcome::Gone);
        }
        // An unread rest of the request would be taken for the next one.
        *rest = if sent_all { RemainingBody::Nothing } else { *rest };
        SendOutcome::Ended(Outcome::Answered {
            keep_alive: answer.keep_alive && sent_all,
        })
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
