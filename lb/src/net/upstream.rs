//! Connections to gateways, and the pool of idle ones that each worker has.
//!
//! A connection carries one request at a time. The most recently used connection is reused first, so that a pool that
//! grew in a burst shrinks again. At most `LB_IDLE_PER_GATEWAY` idle connections are kept per gateway, each for at most
//! `LB_UPSTREAM_IDLE_SEC`. A connection is not reused if the gateway has closed it or sent unexpected data.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::balancing::backends::Backend;
use crate::limits::NON_RETRYABLE_IDLE_MAX;
use crate::net::socket::Socket;

/// A connection that is in use by one request. Dropping it closes it, and [`Pool::put`] keeps it.
#[derive(Debug)]
pub(crate) struct Upstream {
    pub(crate) stream: Socket,
    pub(crate) backend: Arc<Backend>,
    /// It has carried a request before, so the gateway may be closing it right now.
    pub(crate) reused: bool,
}

/// Which connections suit a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reuse {
    /// Any idle connection: if it is dead, the request can be retried.
    Any,
    /// Only a connection that was in use a moment ago.
    Recent,
    /// Only a new connection.
    Never,
}

#[derive(Debug)]
struct Idle {
    upstream: Upstream,
    since_ms: u64,
}

/// Idle connections of one worker, the oldest first.
#[derive(Debug)]
pub(crate) struct Pool {
    idle: RefCell<HashMap<SocketAddr, Vec<Idle>>>,
    /// Connections kept per gateway.
    max: usize,
    /// How long one is kept.
    timeout: Duration,
}

impl Pool {
    pub(crate) fn new(max: usize, timeout: Duration) -> Self {
        Self { idle: RefCell::default(), max, timeout }
    }

    /// Takes the most recently used connection to a gateway, if it is suitable.
    pub(crate) fn take(&self, addr: SocketAddr, reuse: Reuse, now_ms: u64) -> Option<Upstream> {
        let max_idle = match reuse {
            Reuse::Any => self.timeout,
            Reuse::Recent => self.timeout.min(NON_RETRYABLE_IDLE_MAX),
            Reuse::Never => return None,
        };
        let mut idle = self.idle.borrow_mut();
        let idle = idle.get_mut(&addr)?;
        while idle.last().is_some_and(|newest| newest.is_fresh(max_idle, now_ms)) {
            let mut upstream = idle.pop()?.upstream;
            if upstream.stream.is_quiet() {
                upstream.reused = true;
                return Some(upstream);
            }
        }
        None
    }

    /// Keeps a connection for the next request, or closes it if there are enough.
    pub(crate) fn put(&self, upstream: Upstream, now_ms: u64) {
        let mut idle = self.idle.borrow_mut();
        let idle = idle.entry(upstream.backend.addr).or_default();
        if idle.len() < self.max {
            idle.push(Idle { upstream, since_ms: now_ms });
        }
    }

    /// Closes connections that were idle for too long, that the gateway has closed, or whose gateway is not in `known`.
    pub(crate) fn prune(&self, known: &[Arc<Backend>], now_ms: u64) {
        self.idle.borrow_mut().retain(|addr, idle| {
            if !known.iter().any(|backend| backend.addr == *addr) {
                return false;
            }
            idle.retain(|one| one.is_fresh(self.timeout, now_ms) && one.upstream.stream.is_quiet());
            !idle.is_empty()
        });
    }

    /// Closes all connections to a gateway.
    pub(crate) fn clear(&self, addr: SocketAddr) {
        self.idle.borrow_mut().remove(&addr);
    }
}

impl Idle {
    fn is_fresh(&self, max_idle: Duration, now_ms: u64) -> bool {
        Duration::from_millis(now_ms.saturating_sub(self.since_ms)) <= max_idle
    }
}
