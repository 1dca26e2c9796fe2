//! Forwards answers from a gateway to the client.
//!
//! Pieces are forwarded as they arrive, without collecting them, and no more is read from the gateway than the client
//! accepts. If the gateway breaks off, the client's connection is closed before the end of the body, so that the client
//! notices.

use std::io::{self, Write as _};
use std::time::SystemTime;

use httpdate::HttpDate;

use crate::http1::chunked::Chunked;
use crate::http1::head::{Framing, answer, answer::Answer, request::Request};
use crate::limits::{SILENCE_LOOK_EVERY, SMALL_MESSAGE_BYTES, Timeouts};
use crate::net::buffer::Buffer;
use crate::net::socket::Half;
use crate::net::watch::{Direction, Watch};
use crate::proxy::transfer::{append, fill, recode, write_all};
use crate::proxy::upload::Progress;
use crate::telemetry::access_entry::Entry;

/// The path from a gateway to a client.
#[derive(Debug)]
pub(crate) struct Sink<'a, 'b, 'c> {
    pub(crate) watch: &'a Watch,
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
    /// The gateway has fallen silent, and another one may answer.
    Silent,
    TimedOut,
    /// The load balancer is stopping.
    Cut,
}

/// How an answer ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Whole,
    /// An endless event stream was ended cleanly because the load balancer is stopping.
    Stopped,
    /// The answer is incomplete, and the client can tell.
    Broken,
}

impl Sink<'_, '_, '_> {
    /// Waits for the head of the answer, and writes the head for the client, including `cors`, to `out`. `may_leave` is
    /// called from time to time and tells whether to try another gateway instead.
    pub(crate) async fn head(
        &mut self,
        request: &Request,
        progress: &Progress,
        cors: &[u8],
        may_leave: impl Fn() -> bool,
    ) -> Result<Answer, HeadError> {
        let clock = &self.watch.clock;
        loop {
            // If the request is still being sent, the connection must close: its unread rest would be taken for the next request.
            let closing = clock.is_stopping() || !progress.ended.get();
            match answer::read(self.input.data(), request, closing, cors, self.out) {
                Ok(Some((length, answer))) => {
                    self.input.consume(length);
                    match answer.status {
                        // The load balancer has already sent "100 Continue" itself.
                        100 | 102..=199 => continue,
                        101 if !request.upgrade => {
                            return Err(HeadError::Broken("unexpected protocol switch".to_owned()));
                        }
                        _ => return Ok(answer),
                    }
                }
                Ok(None) if self.input.is_full() => {
                    return Err(HeadError::Broken("response headers too large".to_owned()));
                }
                Ok(None) => {}
                Err(fault) => return Err(HeadError::Broken(fault.to_owned())),
            }
            let timeout = self.timeouts.response_head;
            let look = timeout.min(SILENCE_LOOK_EVERY);
            match fill(self.watch, Direction::Down, look, self.from, self.input, || {
                clock.is_cut()
            })
            .await
            {
                Ok(0) => {
                    return Err(HeadError::Broken("connection closed without a response".to_owned()));
                }
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => return Err(HeadError::Cut),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                    // While the body is still being sent, the wait for the answer has not begun.
                    let waited_ms = clock.now_ms().saturating_sub(progress.last_ms.get());
                    if u128::from(waited_ms) >= timeout.as_millis() {
                        return Err(HeadError::TimedOut);
                    }
                    if may_leave() {
                        return Err(HeadError::Silent);
                    }
                }
                Err(error) => return Err(HeadError::Broken(error.to_string())),
            }
        }
    }

    /// Forwards the answer: the head in `out`, then the body.
    pub(crate) async fn body(&mut self, answer: &Answer, entry: &mut Entry) -> End {
        let passed = match answer.framing {
            Framing::None => self.write(0).await.map(|()| End::Whole),
            Framing::Length(bytes) => self.sized(bytes, answer.is_event_stream, entry).await,
            Framing::Chunked | Framing::UntilClose => self.unsized_body(answer, entry).await,
        };
        passed.unwrap_or_else(|error| {
            tracing::debug!(%error, "response aborted");
            End::Broken
        })
    }

    /// Forwards a body of known length without copying it.
    async fn sized(&mut self, mut left: u64, is_event_stream: bool, entry: &mut Entry) -> io::Result<End> {
        loop {
            let ready = usize::try_from(left).unwrap_or(usize::MAX).min(self.input.len());
            self.write(ready).await?;
            entry.bytes += ready as u64;
            left -= ready as u64;
            if left == 0 {
                return Ok(End::Whole);
            }
            if self.read(is_event_stream).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    async fn unsized_body(&mut self, answer: &Answer, entry: &mut Entry) -> io::Result<End> {
        let chunked = answer.onward == Framing::Chunked;
        let mut decoder = Chunked::new();
        loop {
            let ended = if answer.framing == Framing::Chunked {
                let recoded = recode(&mut decoder, self.input, chunked, self.out);
                if let Err(error) = recoded {
                    // The client gets a head first, so that it sees an answer that breaks off rather than none.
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
                return Ok(End::Whole);
            }
            if answer.is_event_stream && self.out.capacity() > SMALL_MESSAGE_BYTES {
                // Otherwise each stream would keep room for its largest event.
                *self.out = Vec::new();
            }
            let end = match self.read(answer.is_event_stream).await {
                Ok(1..) => continue,
                Ok(0) if answer.framing == Framing::UntilClose => End::Whole,
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted && answer.is_event_stream => End::Stopped,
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
        write_all(
            self.watch,
            Direction::Down,
            self.timeouts.write,
            self.to,
            self.out,
            body,
        )
        .await?;
        self.out.clear();
        self.input.consume(bytes);
        Ok(())
    }

    /// Reads from the gateway. An event stream never ends by itself, so the stop signal ends it at once, and the client
    /// connects again. Any other answer may finish within the grace period.
    async fn read(&mut self, is_event_stream: bool) -> io::Result<usize> {
        let clock = &self.watch.clock;
        let stop = || clock.is_cut() || (is_event_stream && clock.is_stopping());
        fill(
            self.watch,
            Direction::Down,
            self.timeouts.response_idle,
            self.from,
            self.input,
            stop,
        )
        .await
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

/// Writes the head of the load balancer's own answer with a body of the given length. `headers` and `cors` are added to
/// the headers that every answer has.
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
