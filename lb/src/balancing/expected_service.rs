//! Detects that an address now belongs to another service (a "wrong peer"), for example after containers have swapped
//! addresses.
//!
//! Each request [names the services that it is meant for](service::http::addressee), and any other service rejects it
//! with 421. lb can stand in front of any server, so it names the expected services only after one of them has
//! responded for that target.

use std::sync::atomic::{AtomicBool, Ordering};

use service::http::addressee::{ANY, FOR_HEADER, includes};

use crate::http1::head::header;

const GATEWAYS: &str = "gateway";
const ROUTED: &str = "distributor,workflow";

/// The kind of service that a response names as its sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Responder {
    Gateway,
    /// The distributor or the workflow service, which `ROUTES` usually leads to.
    Routed,
    Other,
}

impl Responder {
    pub(crate) fn named(name: &[u8]) -> Self {
        let is_named = |kind: &Self| includes(kind.names().as_bytes(), name);
        [Self::Gateway, Self::Routed].into_iter().find(is_named).unwrap_or(Self::Other)
    }

    const fn names(self) -> &'static str {
        match self {
            Self::Gateway => GATEWAYS,
            Self::Routed => ROUTED,
            Self::Other => ANY,
        }
    }
}

/// The kind of service that is expected behind `TARGET_URL`, or behind one route.
#[derive(Debug)]
pub(crate) struct ExpectedService {
    expected: Responder,
    is_confirmed: AtomicBool,
}

impl ExpectedService {
    pub(crate) const fn new(expected: Responder) -> Self {
        Self { expected, is_confirmed: AtomicBool::new(false) }
    }

    /// The services that may carry out a request.
    pub(crate) fn names(&self) -> &'static str {
        if self.is_confirmed.load(Ordering::Relaxed) { self.expected.names() } else { ANY }
    }

    /// Adds the header to a request's head. If the client has sent that header too, both must match.
    pub(crate) fn add_header(&self, head: &mut Vec<u8>) {
        header(head, FOR_HEADER, self.names().as_bytes());
    }

    /// Whether `responder` is a wrong peer. The first response of the expected service confirms the expectation. A
    /// client's header has no effect on this.
    pub(crate) fn is_wrong_peer(&self, responder: Responder) -> bool {
        let is_confirmed = self.is_confirmed.load(Ordering::Relaxed);
        if !is_confirmed && responder == self.expected {
            self.is_confirmed.store(true, Ordering::Relaxed);
        }
        is_confirmed && responder != self.expected
    }
}
