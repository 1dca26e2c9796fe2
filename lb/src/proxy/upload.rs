//! Forwards request bodies to a gateway. Small ones are buffered for a retry, others are streamed.
//!
//! If a request may be retried, its body is read completely before it is sent. This also keeps slow clients from
//! occupying a gateway. The body may have at most `LB_REPLAY_BODY_BYTES`, and the memory for all such bodies is limited
//! (`LB_REPLAY_MEMORY_BYTES`). A body that arrived together with its head is buffered as well. Every other body is
//! streamed at the speed of the gateway and sent once. A client that stalls within a body is disconnected after
//! `LB_REQUEST_IDLE_SEC`.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::error::BodyError;
use crate::http1::chunked::Chunked;
use crate::http1::head::Framing;
use crate::limits::{Limits, Timeouts};
use crate::net::buffer::Buffer;
use crate::net::socket::Half;
use crate::net::timer::{Direction, Timer};
use crate::proxy::transfer::{fill, recode, write_all};

/// The memory limit for bodies that are buffered for retries.
#[derive(Debug)]
pub(crate) struct ReplayMemory {
    used: AtomicUsize,
    total_bytes: usize,
}

/// A part of that memory, released when dropped.
#[derive(Debug)]
pub(crate) struct ReplayReservation {
    memory: Arc<ReplayMemory>,
    bytes: usize,
}

impl ReplayMemory {
    pub(crate) fn new(total_bytes: usize) -> Self {
        Self { used: AtomicUsize::new(0), total_bytes }
    }

    fn reserve(self: &Arc<Self>, bytes: usize) -> Option<ReplayReservation> {
        self.used
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |used| {
                used.checked_add(bytes).filter(|used| *used <= self.total_bytes)
            })
            .ok()?;
        Some(ReplayReservation { memory: Arc::clone(self), bytes })
    }
}

impl Drop for ReplayReservation {
    fn drop(&mut self) {
        self.memory.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The part of a body that has not been read from the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RemainingBody {
    Nothing,
    Bytes(u64),
    /// A chunked body, and the bytes of data read so far.
    Chunks(Chunked, u64),
}

impl RemainingBody {
    pub(crate) fn of(framing: Framing) -> Self {
        match framing {
            Framing::None | Framing::UntilClose | Framing::Length(0) => Self::Nothing,
            Framing::Length(bytes) => Self::Bytes(bytes),
            Framing::Chunked => Self::Chunks(Chunked::new(), 0),
        }
    }

    /// Rejects a body whose stated length is too large.
    pub(crate) fn check(&self, max_bytes: u64) -> Result<(), BodyError> {
        match self {
            Self::Bytes(bytes) if *bytes > max_bytes => Err(BodyError::TooLarge(max_bytes)),
            _ => Ok(()),
        }
    }

    /// Moves available bytes from `input` to `out` in the form in which they are forwarded. Fails if the body exceeds
    /// `max_bytes`.
    fn take(&mut self, input: &mut Buffer, out: &mut Vec<u8>, max_bytes: u64) -> Result<(), BodyError> {
        match self {
            Self::Nothing => {}
            Self::Bytes(left) => {
                let taken = usize::try_from(*left).unwrap_or(usize::MAX).min(input.len());
                out.extend_from_slice(&input.data()[..taken]);
                input.consume(taken);
                *left -= taken as u64;
                if *left == 0 {
                    *self = Self::Nothing;
                }
            }
            Self::Chunks(decoder, taken) => {
                let (bytes, ended) = recode(decoder, input, true, out)?;
                *taken += bytes as u64;
                if *taken > max_bytes {
                    return Err(BodyError::TooLarge(max_bytes));
                }
                if ended {
                    *self = Self::Nothing;
                }
            }
        }
        Ok(())
    }
}

/// Reads one request body from a client, and forwards it to a gateway.
#[derive(Debug)]
pub(crate) struct Upload<'a, 'b> {
    pub(crate) timer: &'a Timer,
    pub(crate) timeouts: &'a Timeouts,
    pub(crate) limits: &'a Limits,
    pub(crate) from: &'a mut Half<'b>,
    pub(crate) input: &'a mut Buffer,
}

impl Upload<'_, '_> {
    async fn read(&mut self) -> Result<(), BodyError> {
        let limit = self.timeouts.request_idle;
        let stop = || self.timer.clock.is_aborting();
        match fill(self.timer, Direction::Up, limit, self.from, self.input, stop).await {
            Ok(0) => Err(BodyError::ClientClosed),
            Ok(_) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::TimedOut => Err(BodyError::Idle(limit)),
            Err(_) => Err(BodyError::ClientClosed),
        }
    }

    /// Reads a body into `body` in the form in which it is sent. If the request may be retried and the body is small
    /// enough, it is read completely, otherwise only the available part. The reservation must live as long as the body
    /// may be sent again.
    pub(crate) async fn buffer_body(
        &mut self,
        rest: &mut RemainingBody,
        may_retry: bool,
        memory: &Arc<ReplayMemory>,
        body: &mut Vec<u8>,
    ) -> Result<Option<ReplayReservation>, BodyError> {
        let (kept_bytes, max_bytes) = (self.limits.replay_body_bytes, self.limits.body_bytes);
        rest.take(self.input, body, max_bytes)?;
        let more = match rest {
            RemainingBody::Nothing => return Ok(None),
            // A body of unknown length may become as large as the largest one that is buffered.
            RemainingBody::Chunks(..) => Some(kept_bytes),
            RemainingBody::Bytes(left) => usize::try_from(*left).ok(),
        };
        let reserved = more.filter(|bytes| may_retry && *bytes <= kept_bytes).and_then(|bytes| memory.reserve(bytes));
        if reserved.is_some() {
            while *rest != RemainingBody::Nothing && body.len() <= kept_bytes {
                self.read().await?;
                rest.take(self.input, body, max_bytes)?;
            }
        }
        Ok(reserved)
    }

    /// Sends `unsent` and then the rest of the body. After that it buffers what the client sends, and returns when the
    /// client has disconnected or its data is invalid. It does not return when the gateway accepts no more data,
    /// because the gateway may have responded already.
    pub(crate) async fn run(
        &mut self,
        to: &mut Half<'_>,
        unsent: [&[u8]; 2],
        mut rest: RemainingBody,
        progress: &Progress,
    ) -> Result<Infallible, BodyError> {
        let limit = self.timeouts.write;
        let [first, second] = unsent;
        if write_all(self.timer, Direction::Up, limit, to, first, second).await.is_err() {
            return pending().await;
        }
        let mut out = Vec::new();
        while rest != RemainingBody::Nothing {
            progress.last_ms.set(self.timer.clock.now_ms());
            self.read().await?;
            out.clear();
            rest.take(self.input, &mut out, self.limits.body_bytes)?;
            if write_all(self.timer, Direction::Up, limit, to, &out, b"").await.is_err() {
                return pending().await;
            }
        }
        progress.last_ms.set(self.timer.clock.now_ms());
        progress.ended.set(true);
        loop {
            if self.input.is_full() {
                return pending().await;
            }
            if !matches!(poll_fn(|cx| self.input.poll_fill(self.from, cx)).await, Ok(1..)) {
                return Err(BodyError::ClientClosed);
            }
        }
    }
}

/// The progress of sending a request. Only when everything has been sent does the wait for the response begin, and only
/// then can the connection be used again.
#[derive(Debug)]
pub(crate) struct Progress {
    /// When the last part of the request was sent.
    pub(crate) last_ms: Cell<u64>,
    pub(crate) ended: Cell<bool>,
}

impl Progress {
    pub(crate) fn new(now_ms: u64) -> Self {
        Self { last_ms: Cell::new(now_ms), ended: Cell::new(false) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_memory_is_bounded_and_released() {
        let memory = Arc::new(ReplayMemory::new(64));
        let held: Vec<_> = std::iter::from_fn(|| memory.reserve(16)).collect();
        assert_eq!(held.len(), 4);
        assert!(memory.reserve(1).is_none());
        drop(held);
        assert!(memory.reserve(64).is_some());
        assert_eq!(memory.used.load(Ordering::Relaxed), 0);
    }
}
