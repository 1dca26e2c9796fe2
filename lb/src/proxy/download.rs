//! Forwards responses from a gateway to the client.
//!
//! Pieces are forwarded as they arrive, without collecting them, and no more is read from the gateway than the client
//! accepts. If the connection to the gateway breaks, the client's connection is closed before the end of the body, so
//! that the client notices.

use std::io::{self, Write as _};
use std::time::SystemTime;

use httpdate::HttpDate;

use crate::http1::chunked::Chunked;
use crate::http1::head::{Framing, request::Request, response, response::Response};
use crate::limits::{SILENCE_CHECK_INTERVAL, SMALL_MESSAGE_BYTES, Timeouts};
use crate::net::buffer::Buffer;
use crate::net::socket::Half;
use crate::net::timer::{Direction, Timer};
use crate::proxy::transfer::{append, fill, recode, write_all};
use crate::proxy::upload::Progress;
use crate::telemetry::access_entry::Entry;

/// Forwards one response from a gateway to a client.
#[derive(Debug)]
pub(crate) struct Download<'a, 'b, 'c> {
    pub(crate) timer: &'a Timer,
    pub(crate) timeouts: &'a Timeouts,
    pub(crate) from: &'a mut Half<'b>,
    pub(crate) input: &'a mut Buffer,
    pub(crate) to: &'a mut Half<'c>,
    pub(crate) out: &'a mut Vec<u8>,
}

/// Why no head arrived.
#[derive(Debug)]
pub(crate) enum HeadError {
    Broken(String),
    /// The gateway is silent, and another one may respond.
    Silent,
    TimedOut,
    /// The load balancer is stopping.
    Aborting,
}

/// How a response ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Complete,
    /// An endless event stream was ended cleanly because the load balancer is stopping.
    Stopped,
    /// The response is incomplete, and the client can tell.
    Broken,
}

impl Download<'_, '_, '_> {
    /// Waits for the head of the response, and writes the head for the client, including `cors`, to `out`.
    /// `may_fail_over` is called from time to time and tells whether to try another gateway instead.
    pub(crate) async fn head(
        &mut self,
        request: &Request,
        progress: &Progress,
        cors: &[u8],
        may_fail_over: impl Fn() -> bool,
    ) -> Result<Response, HeadError> {
        let clock = &self.timer.clock;
        loop {
            // If the request is still being sent, the connection must close: its unread rest would be taken for the
            // next request.
            let closing = clock.is_stopping() || !progress.ended.get();
            match response::read(self.input.data(), request, closing, cors, self.out) {
                Ok(Some((length, response))) => {
                    self.input.consume(length);
                    match response.status {
                        // The load balancer has already sent "100 Continue" itself.
                        100 | 102..=199 => continue,
                        101 if !request.upgrade => {
                            return Err(HeadError::Broken("unexpected protocol switch".to_owned()));
                        }
                        _ => return Ok(response),
                    }
                }
                Ok(None) if self.input.is_full() => {
                    return Err(HeadError::Broken("response headers too large".to_owned()));
                }
                Ok(None) => {}
                Err(fault) => return Err(HeadError::Broken(fault.to_owned())),
            }
            let timeout = self.timeouts.response_head;
            let check_after = timeout.min(SILENCE_CHECK_INTERVAL);
            match fill(self.timer, Direction::Down, check_after, self.from, self.input, || clock.is_aborting()).await {
                Ok(0) => {
                    return Err(HeadError::Broken("connection closed without a response".to_owned()));
                }
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => return Err(HeadError::Aborting),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                    // While the body is still being sent, the wait for the response has not begun.
                    let waited_ms = clock.now_ms().saturating_sub(progress.last_ms.get());
                    if u128::from(waited_ms) >= timeout.as_millis() {
                        return Err(HeadError::TimedOut);
                    }
                    if may_fail_over() {
                        return Err(HeadError::Silent);
                    }
                }
                Err(error) => return Err(HeadError::Broken(error.to_string())),
            }
        }
    }

    /// Forwards the response: the head in `out`, then the body.
    pub(crate) async fn body(&mut self, response: &Response, entry: &mut Entry) -> End {
        let passed = match response.framing {
            Framing::None => self.write(0).await.map(|()| End::Complete),
            Framing::Length(bytes) => self.sized_body(bytes, response.is_event_stream, entry).await,
            Framing::Chunked | Framing::UntilClose => self.unsized_body(response, entry).await,
        };
        passed.unwrap_or_else(|error| {
            tracing::debug!(%error, "response aborted");
            End::Broken
        })
    }

    /// Forwards a body of known length without copying it.
    async fn sized_body(&mut self, mut left: u64, is_event_stream: bool, entry: &mut Entry) -> io::Result<End> {
        loop {
            let ready = usize::try_from(left).unwrap_or(usize::MAX).min(self.input.len());
            self.write(ready).await?;
            entry.bytes += ready as u64;
            left -= ready as u64;
            if left == 0 {
                return Ok(End::Complete);
            }
            if self.read(is_event_stream).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Forwards a body that is chunked or ends with its connection, in the framing that the client understands.
    async fn unsized_body(&mut self, response: &Response, entry: &mut Entry) -> io::Result<End> {
        let chunked = response.client_framing == Framing::Chunked;
        let mut decoder = Chunked::new();
        loop {
            let ended = if response.framing == Framing::Chunked {
                let recoded = recode(&mut decoder, self.input, chunked, self.out);
                if let Err(error) = recoded {
                    // The client gets a head first, so that it sees a truncated response rather than none.
                    self.write(0).await?;
                    return Err(io::Error::new(io::ErrorKind::InvalidData, error));
                }
                let (bytes, ended) = recoded.unwrap_or_default();
                entry.bytes += bytes as u64;
                ended
            } else {
                append(self.out, self.input.data(), chunked);
                entry.bytes += self.input.len() as u64;
                self.input.consume(self.input.len());
                false
            };
            self.write(0).await?;
            if ended {
                return Ok(End::Complete);
            }
            if response.is_event_stream && self.out.capacity() > SMALL_MESSAGE_BYTES {
                // Otherwise each stream would keep room for its largest event.
                *self.out = Vec::new();
            }
            let end = match self.read(response.is_event_stream).await {
                Ok(1..) => continue,
                Ok(0) if response.framing == Framing::UntilClose => End::Complete,
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted && response.is_event_stream => End::Stopped,
                Err(error) => return Err(error),
            };
            if chunked {
                self.out.extend_from_slice(b"0\r\n\r\n");
                self.write(0).await?;
            }
            return Ok(end);
        }
    }

    /// Writes `out`, followed by `bytes` bytes of what was read.
    async fn write(&mut self, bytes: usize) -> io::Result<()> {
        let body = &self.input.data()[..bytes];
        write_all(self.timer, Direction::Down, self.timeouts.write, self.to, self.out, body).await?;
        self.out.clear();
        self.input.consume(bytes);
        Ok(())
    }

    /// Reads from the gateway. An event stream never ends by itself, so the stop signal ends it at once, and the client
    /// connects again. Any other response may finish within the grace period.
    async fn read(&mut self, is_event_stream: bool) -> io::Result<usize> {
        let clock = &self.timer.clock;
        let stop = || clock.is_aborting() || (is_event_stream && clock.is_stopping());
        fill(self.timer, Direction::Down, self.timeouts.response_idle, self.from, self.input, stop).await
    }
}

/// Replaces `out` with the status line of the load balancer's own response, and its `Date` (RFC 9110, section 6.6.1).
pub(crate) fn begin_own_head(out: &mut Vec<u8>, status: http::StatusCode) {
    out.clear();
    // Writing into memory cannot fail.
    let _ = write!(
        out,
        "HTTP/1.1 {} {}\r\ndate: {}\r\n",
        status.as_u16(),
        status.canonical_reason().unwrap_or_default(),
        HttpDate::from(SystemTime::now())
    );
}

/// Writes the head of the load balancer's own response with a body of the given length. `headers` and `cors` are added
/// to the headers that every response has.
pub(crate) fn own_head(
    out: &mut Vec<u8>,
    status: http::StatusCode,
    (content_type, bytes): (&str, usize),
    headers: &[(&str, u64)],
    cors: &[u8],
    keep_alive: bool,
) {
    begin_own_head(out, status);
    let _ = write!(out, "content-type: {content_type}\r\n");
    for (name, number) in headers {
        let _ = write!(out, "{name}: {number}\r\n");
    }
    if !keep_alive {
        out.extend_from_slice(b"connection: close\r\n");
    }
    if status == http::StatusCode::METHOD_NOT_ALLOWED {
        // The methods of the load balancer's own paths. A 405 must list them (RFC 9110, section 15.5.6).
        out.extend_from_slice(b"allow: GET, HEAD\r\n");
    }
    if status == http::StatusCode::UNAUTHORIZED {
        out.extend_from_slice(b"www-authenticate: Bearer\r\n");
    }
    out.extend_from_slice(cors);
    Framing::Length(bytes as u64).finish(out);
}
