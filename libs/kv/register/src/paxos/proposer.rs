//! The Paxos proposer, which runs on a coordinator: one small state machine per operation.
//!
//! [`Operation::handle`] takes an [`Event`] (start, a reply, a failure, a timer) and gives [`Action`]s (send, set a timer, done). It
//! never waits, never reads a clock and never touches the network, so the code that serves HTTP is the code that is simulated.
//!
//! The protocol is CASPaxos (Rystsov 2018, §2.2). A key's primary replicas are its *homes*. There are six additions:
//! - *Reads* skip the prepare, and write the newest state back before they respond. One home sends the state, and the others a digest of
//!   theirs, as in Cassandra.
//! - *Blind writes* (put, delete) go straight to accept: last write wins needs no read.
//! - *Fast path*: one round trip when a coordinator changes a key again, because its accept reserved the next ballot ([`memory`]).
//! - *Spares* are fallback nodes for a home that does not respond. A spare hands its record off and drops it. It then reports a *floor*, an
//!   upper bound on the ballots that it has dropped, so that its empty reply is not mistaken for absence (`empty_reply.rs`).
//! - *Learning*: when only some nodes accepted a change, a prepare at a higher ballot determines its outcome. If that fails, the outcome is
//!   reported as unknown, and the change is never retried silently.
//! - *Request ids* ([`Retry`]): a change that a client sends again takes effect once.
//!
//! Start in `begin.rs`. A get continues in `read.rs` and `read_repair.rs`, a change in `prepare.rs` and `accept.rs`.

mod accept;
mod begin;
mod empty_reply;
mod evidence;
mod fast_path;
mod invariants;
pub mod key_queue;
mod learn;
pub mod memory;
mod operation;
mod outcome;
mod pacing;
mod preference;
mod prepare;
mod random;
mod read;
pub mod read_repair;
mod retry;
mod ring_change;
mod round;
mod send;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::command::Answer;
use crate::paxos::ballot::{Ballot, Clock, HlcTime};
use crate::paxos::message::{Reply, Request};
use crate::paxos::quorum::Lists;

use memory::{Memory, MemoryLimits};
use random::SplitMix64;

pub use operation::Operation;
pub use retry::Retry;

/// The factor by which a coordinator's backoff grows when its competitor is preferred for the key.
pub(crate) const YIELD_BACKOFF_FACTOR: u64 = 4;

/// The maximum number of times that the backoff is doubled.
const MAX_DOUBLINGS: u32 = 3;

/// Timeouts, in milliseconds. A [paced](Operation::paced) operation waits longer for slow nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Limits {
    /// The timeout of a whole operation.
    pub deadline_ms: u64,
    /// The timeout of one round of messages.
    pub phase_ms: u64,
    /// The wait for a home, after which the request also goes to the spares.
    pub spare_after_ms: u64,
    /// The maximum backoff before the first retry of a round. It doubles with each retry, but only up to 8 times this, because other
    /// changes may be queued behind this one. Each backoff is random, so that duelling proposers stop colliding. A coordinator that is not
    /// preferred for the key waits up to [`YIELD_BACKOFF_FACTOR`] times as long. 0: no backoff, and no random numbers are used.
    pub backoff_ms: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { deadline_ms: 2_000, phase_ms: 700, spare_after_ms: 100, backoff_ms: 4 }
    }
}

/// The state shared by all operations of one coordinator.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Coordinator {
    /// The clock that generates ballots.
    pub clock: Clock,
    /// The timeouts.
    pub limits: Limits,
    memory: Memory,
    random: SplitMix64,
}

impl Coordinator {
    /// A coordinator with this incarnation (a random id per start, not 0). `seed` feeds the backoff jitter. Its fast-path cache has the
    /// [default limits](MemoryLimits::default).
    #[must_use]
    pub fn new(incarnation: u64, max_skew_ms: u64, limits: Limits, seed: u64) -> Self {
        Self {
            clock: Clock::new(incarnation, max_skew_ms, HlcTime::ZERO),
            limits,
            memory: Memory::new(MemoryLimits::default()),
            random: SplitMix64::new(seed),
        }
    }

    /// Sets the limits of the fast-path cache; [`MemoryLimits::NONE`] turns it off.
    #[must_use]
    pub fn with_memory(mut self, limits: MemoryLimits) -> Self {
        self.memory = Memory::new(limits);
        self
    }

    /// The number of keys in the fast-path cache, and its size in bytes.
    #[must_use]
    pub fn remembered(&self) -> (usize, usize) {
        (self.memory.len(), self.memory.bytes())
    }

    /// Frees the cached states whose reservations are too old to be used. Without this call they stay until the limits are reached.
    pub fn drop_stale(&mut self, now_unix_ms: u64) {
        self.memory.drop_stale(now_unix_ms);
    }

    /// A random backoff in milliseconds (`tries` is 0 for the first retry), longer when yielding to a preferred coordinator.
    fn pause_ms(&mut self, tries: u32, yields: bool) -> u64 {
        let longest = self.limits.backoff_ms << tries.min(MAX_DOUBLINGS);
        let longest = if yields { longest.saturating_mul(YIELD_BACKOFF_FACTOR) } else { longest };
        if longest == 0 { 0 } else { self.random.up_to(longest) }
    }
}

/// The nodes of one key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Members {
    /// The homes, the spares, and the sets of them that are a quorum.
    pub lists: Lists,
    /// Names (backend URLs) in order of preference; the index is the *rank*.
    pub names: Vec<Arc<str>>,
    /// By rank, whether the node is suspected to be down. If a home is, requests go to the spares at once.
    pub suspected: Vec<bool>,
}

impl Members {
    /// A majority of the list. With two lists, so many nodes may not be enough: see [`Lists::is_quorum`].
    #[must_use]
    pub fn quorum(&self) -> usize {
        self.lists.fewest_for_quorum()
    }

    /// The first home that is suspected to be down.
    fn suspected_home(&self) -> Option<usize> {
        let mut homes = self.suspected.iter().take(self.lists.homes());
        homes.position(|suspected| *suspected)
    }
}

/// The number of replicas that an operation waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Consistency {
    /// A majority: linearizable.
    Quorum,
    /// The first response or ack. For get, and for an unfenced put without a client's request id; everything else uses a quorum.
    One,
}

/// An input to an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Begin. Given once.
    Start,
    /// A node responded.
    Reply {
        /// Round of the request.
        round: u32,
        /// Rank of the node.
        rank: usize,
        /// Its reply.
        reply: Reply,
    },
    /// A node did not respond.
    Failed {
        /// Round of the request.
        round: u32,
        /// Rank of the node.
        rank: usize,
        /// False only when the request certainly never reached the node.
        delivered: bool,
        /// The cause, for the error message.
        reason: String,
    },
    /// A timer has fired.
    Wake {
        /// The timer's id.
        timer: u32,
    },
}

/// An output of an operation, which the caller carries out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Send this to the node of this rank, once, and report its response or failure with the same round.
    Send {
        /// Round to report with.
        round: u32,
        /// Rank of the receiver.
        rank: usize,
        /// The request.
        request: Request,
    },
    /// Set a timer that delivers [`Event::Wake`].
    Wake {
        /// The timer's id.
        timer: u32,
        /// The delay, in milliseconds.
        after_ms: u64,
    },
    /// The operation has ended. Sends that came before it are still to be delivered.
    Done(Outcome),
}

/// The result of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// It took effect (once, whichever attempt did it), or was rejected on a committed state.
    Answered {
        /// The response to the client.
        answer: Answer,
        /// Replicas known to hold the state that the response is based on.
        copies: usize,
    },
    /// No quorum within the deadline; nothing was changed. A change that may be a retry ends as `Unknown` instead.
    Unavailable {
        /// Replicas that responded in the last round.
        answered: usize,
        /// Replicas needed.
        needed: usize,
        /// Replicas in total.
        of: usize,
        /// Ranks of those that did not respond.
        silent: Vec<usize>,
        /// The cause.
        reason: String,
    },
    /// It may or may not take effect.
    Unknown {
        /// The cause.
        reason: String,
    },
    /// Two states under one ballot.
    Corrupt {
        /// The ballot.
        ballot: Ballot,
    },
}
