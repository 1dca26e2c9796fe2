//! The services that lb's requests are [meant for](service::http::addressee).
//!
//! lb can stand in front of any server, so it insists on its usual services only once one of them has responded for a target.

use std::sync::atomic::{AtomicBool, Ordering};

use service::http::addressee::{ANY, FOR_HEADER, includes};

use crate::http1::head::header;

const GATEWAYS: &str = "gateway";
const ROUTED: &str = "distributor,workflow";

/// The kind of service that a response names as its sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Responder {
    Gateway,
    /// One that `ROUTES` usually leads to.
    Routed,
    Other,
}

impl Responder {
    pub(crate) fn named(name: &[u8]) -> Self {
        let is_named = |kind: &Self| includes(kind.names().as_bytes(), name);
        [Self::Gateway, Self::Routed]
            .into_iter()
            .find(is_named)
            .unwrap_or(Self::Other)
    }

    const fn names(self) -> &'static str {
        match self {
            Self::Gateway => GATEWAYS,
            Self::Routed => ROUTED,
            Self::Other => ANY,
        }
    }
}

/// The expectation for `TARGET_URL`, or for one route.
#[derive(Debug)]
pub(crate) struct Addressee {
    usual: Responder,
    is_confirmed: AtomicBool,
}

impl Addressee {
    pub(crate) const fn new(usual: Responder) -> Self {
        Self {
            usual,
            is_confirmed: AtomicBool::new(false),
        }
    }

    /// The services that may carry out a request.
    pub(crate) fn names(&self) -> &'static str {
        if self.is_confirmed.load(Ordering::Relaxed) {
            self.usual.names()
        } else {
            ANY
        }
    }

    /// Adds the header to a request's head. A client's own stays, and must match too.
    pub(crate) fn mark(&self, head: &mut Vec<u8>) {
        header(head, FOR_HEADER, self.names().as_bytes());
    }

    /// Notes who has responded, and returns whether that is a wrong peer. It never depends on a client's header.
    pub(crate) fn note(&self, responder: Responder) -> bool {
        let is_confirmed = self.is_confirmed.load(Ordering::Relaxed);
        if !is_confirmed && responder == self.usual {
            self.is_confirmed.store(true, Ordering::Relaxed);
        }
        is_confirmed && responder != self.usual
    }
}
