//! The state of clients and of their calls.

use register::command::Command;
use register::paxos::proposer::{Consistency, Retry};
use register::{Ballot, RequestId};

use crate::time::MAX_SKEW_MS;

/// A client's last observation of a key.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LastSeen {
    /// The last value it read or wrote, or the token of the lock it acquired.
    pub(crate) value: Option<u32>,
    pub(crate) version: Option<Ballot>,
}

/// A simulated client. It has one call or one batch in progress at a time.
#[derive(Debug)]
pub(crate) struct Client {
    pub(super) left: u32,
    /// Number of calls that it waits for.
    pub(super) waiting: u32,
    /// Its last observation of each key.
    pub(crate) seen: Vec<LastSeen>,
}

impl Client {
    pub(crate) fn new(keys: usize, calls: u32) -> Self {
        Self { left: calls, waiting: 0, seen: vec![LastSeen::default(); keys] }
    }
}

/// A call in progress.
#[derive(Debug)]
pub(crate) struct Call {
    pub(super) client: u8,
    pub(super) key: u16,
    /// The index of its entry in the history.
    pub(super) entry: u32,
    pub(super) command: Command,
    pub(super) consistency: Consistency,
    pub(super) request: u32,
    /// Whether the client retries it if the outcome is unknown.
    pub(super) retried: bool,
    /// Number of attempts with unknown outcome.
    pub(super) attempts: u32,
    pub(super) first_attempt_ms: u64,
    /// Number of operations that follow on the same key in the same batch. For a client with a fixed rate, the retries that are left.
    pub(super) then: u32,
}

impl Call {
    pub(super) fn retry(&self) -> Retry {
        let request = RequestId(u64::from(self.request));
        match (self.retried, self.attempts) {
            (false, _) => Retry::Never(request),
            (true, 0) => Retry::First(request),
            (true, _) => Retry::repeated(request, self.first_attempt_ms, MAX_SKEW_MS),
        }
    }
}

/// The version of each value. A value is written only once, so it has only one.
#[derive(Debug, Default)]
pub(crate) struct Versions(Vec<Ballot>);

impl Versions {
    /// Records the version of a value.
    ///
    /// # Errors
    /// The version recorded before, if it is a different one.
    pub(super) fn agree(&mut self, number: u32, version: Ballot) -> Result<(), Ballot> {
        let position = number as usize;
        if self.0.len() <= position {
            self.0.resize(position + 1, Ballot::ZERO);
        }
        let known = &mut self.0[position];
        if known.is_zero() {
            *known = version;
        }
        if *known == version { Ok(()) } else { Err(*known) }
    }
}
