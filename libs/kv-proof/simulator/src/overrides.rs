//! A scenario's overrides of randomly drawn parameters ([`Tilt`]). They make rare interleavings frequent.
//!
//! Everything here can happen on real machines, only less often: a message may be lost or late, a disk slow, a clock coarse. A tilt draws
//! random numbers only for the settings it has. So worlds of kinds without a tilt do not change.

use register::Request;
use register::paxos::proposer::Limits;

use crate::rng::Rng;
use crate::time::US_PER_MS;

/// Settings that replace those of the plan.
#[derive(Debug, Clone, Copy)]
pub struct Tilt {
    /// Extra faults for certain requests, in addition to those for all messages.
    pub requests: &'static [Burden],
    /// Time limits of operations.
    pub limits: Option<Limits>,
    /// Longest pause between two background passes of a coordinator, in milliseconds.
    pub background_ms: Option<u64>,
    /// Longest time from the arrival of a change at a node to its commit, in milliseconds.
    pub commit_ms: Option<u64>,
    /// Longest pause of a client between two calls, in milliseconds.
    pub think_ms: Option<u64>,
    /// Longest pause between two faults of one nemesis, in milliseconds.
    pub fault_pause_ms: Option<u64>,
    /// Longest time that a fault lasts, in milliseconds.
    pub fault_lasts_ms: Option<u64>,
    /// How often a client calls its usual coordinator.
    pub loyal_per_mille: Option<u32>,
    /// The resolution of wall clocks, in milliseconds.
    pub clock_step_ms: u64,
}

/// Extra faults for one type of request.
#[derive(Debug, Clone, Copy)]
pub struct Burden {
    /// The type of request.
    pub of: Sort,
    /// Only requests to the node with this rank in the key's list; none: requests to all nodes.
    pub rank: Option<u8>,
    /// Requests lost, per thousand.
    pub lost_per_mille: u32,
    /// Requests delayed, per thousand.
    pub late_per_mille: u32,
    /// Shortest and longest delay, in milliseconds.
    pub late_ms: (u64, u64),
}

/// A type of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sort {
    /// Reads of a state or of its digest.
    Read,
    /// Prepares.
    Prepare,
    /// Accepts.
    Accept,
    /// Installs: chosen states for nodes that lack them.
    Install,
    /// Copies: chosen states for the homes of the next ring.
    Copy,
    /// Collects: the second step of collecting a tombstone.
    Collect,
}

impl Tilt {
    /// No fixed settings.
    pub(crate) const NONE: Self = Self {
        requests: &[],
        limits: None,
        background_ms: None,
        commit_ms: None,
        think_ms: None,
        fault_pause_ms: None,
        fault_lasts_ms: None,
        loyal_per_mille: None,
        clock_step_ms: 1,
    };

    /// The extra faults for a request to the node with this rank, if any.
    pub(crate) fn burden(&self, request: &Request, rank: u8) -> Option<&'static Burden> {
        let applies = |burden: &&Burden| burden.of.includes(request) && burden.rank.is_none_or(|only| only == rank);
        self.requests.iter().find(applies)
    }
}

impl Sort {
    fn includes(self, request: &Request) -> bool {
        match self {
            Self::Read => request.is_read(),
            Self::Copy => matches!(request, Request::Copy { .. }),
            Self::Prepare => matches!(request, Request::Prepare { .. }),
            Self::Accept => matches!(request, Request::Accept { .. }),
            Self::Install => matches!(request, Request::Install { .. }),
            Self::Collect => matches!(request, Request::Collect { .. }),
        }
    }
}

impl Burden {
    /// No faults yet, for this type of request to any node.
    pub(crate) const fn on(of: Sort) -> Self {
        Self { of, rank: None, lost_per_mille: 0, late_per_mille: 0, late_ms: (0, 0) }
    }

    /// Draws the extra delay of a delayed request.
    pub(crate) fn late_us(&self, rng: &mut Rng) -> u64 {
        let (from_ms, to_ms) = self.late_ms;
        rng.range(from_ms * US_PER_MS, to_ms * US_PER_MS)
    }
}
