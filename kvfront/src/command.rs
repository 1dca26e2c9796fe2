//! A command on a key, as both engines take it.

use register::change::Command;
use register::proposer::{Consistency, Retry};
use register::{Key, RequestId};

use crate::clocks::Clocks;

/// A client's request id for a change, so that a retry does not apply the change twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientRequest {
    /// Drawn at random by the client for one change of one key, and the same in every attempt. Not 0 ([`RequestId::NOBODY`]).
    pub id: RequestId,
    /// In a repetition: when the first attempt was sent at the earliest, in Unix milliseconds, by a clock within `MAX_CLOCK_SKEW_MS`. A
    /// later time than the true one could let the change be made twice; an earlier one only makes *outcome unknown* likelier. None in
    /// the first attempt.
    pub first_attempt_unix_ms: Option<u64>,
}

/// A command on a key.
#[derive(Debug, Clone)]
pub struct KeyCommand {
    /// The key.
    pub key: Key,
    /// What to do with it.
    pub command: Command,
    /// How many answers are enough.
    pub consistency: Consistency,
    /// The name that its client gave a change: this is one of maybe several attempts that together take effect once.
    pub request: Option<ClientRequest>,
}

impl KeyCommand {
    /// A linearizable read.
    #[must_use]
    pub fn get(key: Key) -> Self {
        Self {
            key,
            command: Command::Get,
            consistency: Consistency::Quorum,
            request: None,
        }
    }
}

/// The name of an operation: its client's, or a random one.
pub(crate) fn retry_of(request: Option<ClientRequest>, clocks: &Clocks) -> Retry {
    match request {
        // Zero is not a valid request id, so 1 replaces it (a chance of one in 2^64).
        None => Retry::Never(RequestId(rand::random::<u64>().max(1))),
        Some(ClientRequest {
            id,
            first_attempt_unix_ms: None,
        }) => Retry::First(id),
        Some(ClientRequest {
            id,
            first_attempt_unix_ms: Some(first_unix_ms),
        }) => Retry::repeated(id, first_unix_ms, clocks.max_skew_ms()),
    }
}
