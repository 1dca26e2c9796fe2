//! Last write wins (LWW): of two writes to one key, the one with the higher timestamp survives.
//!
//! A coordinator stamps each write with a [`Ballot`]: a hybrid logical clock reading, with the coordinator's incarnation to break ties.
//! A replica keeps a write only if it is newer than its copy (`wins`), and a read returns the newest copy that it finds (`winner`). So
//! replicas converge, in whatever order the writes arrive. A delete is a write too: it stores a tombstone.
//!
//! Such a write is *blind*: it needs no read, and so only one round trip. A coordinator whose clock is behind is rejected, and retries with
//! a higher ballot. The price is the lost update: if two clients read 1 and both put 2, both succeed. [Compare-and-swap](super::cas)
//! prevents that.

use std::sync::Arc;

use super::context::Context;
use super::{Answer, Applied, Command};
use crate::paxos::ballot::Ballot;
use crate::state::{Lineage, RequestId, State};

/// Whether a write at the ballot `incoming` may replace a replica's copy.
pub(crate) fn wins(incoming: Ballot, stored: Ballot) -> bool {
    incoming > stored
}

/// The ballot of the copy that a read returns; zero if there is no copy.
pub(crate) fn winner(copies: impl Iterator<Item = Ballot>) -> Ballot {
    copies.max().unwrap_or_default()
}

impl Context<'_> {
    pub(super) fn put(&self, value: &Arc<str>, ttl_ms: Option<u64>) -> Applied {
        let expires_at_ms = ttl_ms.map(|ttl| self.now_ms.saturating_add(ttl));
        Applied {
            next: Some(self.next(Some(Arc::clone(value)), expires_at_ms)),
            answer: Answer::Written { version: self.ballot },
        }
    }

    pub(super) fn delete(&self) -> Applied {
        Applied { next: Some(self.next(None, None)), answer: Answer::Written { version: self.ballot } }
    }
}

impl Command {
    /// True for a write that does not depend on the state: it can be accepted without a prepare.
    #[must_use]
    pub(crate) fn is_blind(&self) -> bool {
        matches!(self, Self::Put { fence: None, .. } | Self::Delete { version: None, fence: None })
    }
}

/// The state that a blind put or delete writes without reading the register. `None` for other commands.
#[must_use]
pub fn blind_state(command: &Command, ballot: Ballot, request: RequestId) -> Option<State> {
    let context = Context { current: None, live: None, ballot, now_ms: ballot.time.unix_ms(), request };
    let mut state = command.is_blind().then(|| context.apply(command).next).flatten()?;
    state.lineage = Lineage::blind(ballot, request);
    Some(state)
}
