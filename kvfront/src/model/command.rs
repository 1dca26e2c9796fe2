//! A command on a key, as both engines take it.

use register::command::Command;
use register::paxos::proposer::{Consistency, Retry};
use register::{Key, RequestId};

use crate::clocks::Clocks;

/// A client's request id for a change, so that a retry does not apply the change twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientRequest {
    /// Drawn at random by the client for one change of one key, and the same in every attempt. Not 0 ([`RequestId::NOBODY`]).
    pub id: RequestId,
    /// In a retry: a lower bound on when the first attempt was sent, in Unix milliseconds, by a clock within `MAX_CLOCK_SKEW_MS`. Too late
    /// a time could apply the change twice; too early a one only makes an unknown outcome likelier. `None` in the first attempt.
    pub first_attempt_unix_ms: Option<u64>,
    /// If the attempt begins before this time, in Unix milliseconds, it counts as the first one despite `first_attempt_unix_ms`. Later, its
    /// client may have given up on it and sent a retry, which the key may have forgotten already.
    pub first_until_unix_ms: Option<u64>,
}

/// A command on a key.
#[derive(Debug, Clone)]
pub struct KeyCommand {
    /// The key.
    pub key: Key,
    /// The command to apply.
    pub command: Command,
    /// The consistency level.
    pub consistency: Consistency,
    /// The client's request id. All attempts with the same id together take effect at most once.
    pub request: Option<ClientRequest>,
}

impl KeyCommand {
    /// A linearizable read.
    #[must_use]
    pub fn get(key: Key) -> Self {
        Self { key, command: Command::Get, consistency: Consistency::Quorum, request: None }
    }
}

/// The retry mode of an operation, with its client's request id or a random one. It depends on the time, so recompute it after a wait.
pub(crate) fn retry_of(request: Option<ClientRequest>, clocks: &Clocks) -> Retry {
    let Some(request) = request else {
        // Zero is not a valid request id, so 1 replaces it (a chance of one in 2^64).
        return Retry::Never(RequestId(rand::random::<u64>().max(1)));
    };
    let is_early = |until_ms| clocks.now_unix_ms() < until_ms;
    match request.first_attempt_unix_ms {
        Some(first_unix_ms) if !request.first_until_unix_ms.is_some_and(is_early) => {
            Retry::repeated(request.id, first_unix_ms, clocks.max_skew_ms())
        }
        _ => Retry::First(request.id),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use register::paxos::proposer::Limits;

    use super::*;

    #[test]
    fn a_first_attempt_that_begins_late_counts_as_a_retry() {
        let id = RequestId(7);
        let request = ClientRequest { id, first_attempt_unix_ms: Some(10_000), first_until_unix_ms: Some(12_000) };
        let at = |now_ms| retry_of(Some(request), &Clocks::new(500, Limits::default(), Arc::new(move || now_ms)));
        assert_eq!(at(11_999), Retry::First(id));
        assert_eq!(at(12_000), Retry::repeated(id, 10_000, 500));
    }
}
