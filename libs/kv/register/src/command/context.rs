//! The inputs that all commands share, and the construction of the next state.

use std::sync::Arc;

use super::{Answer, Applied};
use crate::paxos::ballot::Ballot;
use crate::state::{Lineage, RequestId, State};

/// The state that a command is applied to, and the ballot of the change.
pub(super) struct Context<'a> {
    pub(super) current: Option<&'a State>,
    /// `current`, unless it is a tombstone or has expired.
    pub(super) live: Option<&'a State>,
    pub(super) ballot: Ballot,
    pub(super) now_ms: u64,
    pub(super) request: RequestId,
}

impl Context<'_> {
    pub(super) fn value(&self) -> Option<(Arc<str>, Ballot)> {
        self.live.and_then(|state| state.value.clone().map(|value| (value, state.version)))
    }

    /// A state with a new value (or a tombstone) that keeps the register's fence and extends its lineage.
    pub(super) fn next(&self, value: Option<Arc<str>>, expires_at_ms: Option<u64>) -> State {
        let mut next = State {
            value,
            version: self.ballot,
            fence: self.current.map_or(0, |state| state.fence),
            expires_at_ms,
            lineage: self.current.map_or_else(Lineage::default, |state| state.lineage.clone()),
        };
        next.lineage.push(self.ballot, self.request);
        next
    }

    pub(super) fn unchanged(&self, answer: Answer) -> Applied {
        Applied { next: None, answer }
    }
}
