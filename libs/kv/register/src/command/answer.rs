//! The results of commands.

use std::sync::Arc;

use super::holder::LockHolder;
use crate::paxos::ballot::Ballot;
use crate::state::State;

/// The result of a command.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The value of a get.
    Value {
        /// JSON text.
        value: Arc<str>,
        /// Ballot of its last change.
        version: Ballot,
    },
    /// A get found nothing.
    Absent,
    /// A put or delete took effect.
    Written {
        /// Ballot of the change.
        version: Ballot,
    },
    /// A CAS took effect.
    Swapped {
        /// Ballot of the change.
        version: Ballot,
    },
    /// A CAS (or a delete by version) found something else.
    NotSwapped {
        /// The current value.
        current: Option<Arc<str>>,
        /// Its version.
        version: Option<Ballot>,
    },
    /// A fence was lower than the key has seen.
    FenceTooLow {
        /// The fence seen.
        seen: u64,
    },
    /// A lock was taken.
    Locked {
        /// The holder's token.
        token: Arc<str>,
        /// The fencing number.
        fence: u64,
        /// The lease's expiry, in Unix milliseconds.
        expires_at_ms: u64,
        /// Time left at the ballot, milliseconds.
        expires_in_ms: u64,
    },
    /// Somebody holds the lock.
    LockHeld {
        /// An earlier attempt at this request took the lock, and has lost it since.
        was_granted: bool,
        /// The holder's name, if it gave one.
        owner: Option<Arc<str>>,
        /// The holder's fence. `None` if a [repeated](super::repeated) acquisition finds the lock free again.
        fence: Option<u64>,
        /// The lease's expiry, in Unix milliseconds.
        expires_at_ms: u64,
        /// Time left at the ballot, milliseconds.
        expires_in_ms: u64,
    },
    /// To a release: false when somebody else holds the lock.
    Released(bool),
    /// The lease was extended.
    Renewed {
        /// The lease's expiry, in Unix milliseconds.
        expires_at_ms: u64,
        /// Time left at the ballot, milliseconds.
        expires_in_ms: u64,
    },
    /// The token holds no lock here.
    NotRenewed,
    /// To an inspection.
    Inspected {
        /// `None` when the lock is free.
        holder: Option<LockHolder>,
        /// Time that the holder has left, milliseconds; 0 when the lock is free.
        expires_in_ms: u64,
    },
    /// An increment took effect.
    Incremented {
        /// The value right after it.
        value: i64,
        /// Ballot of the change.
        version: Ballot,
    },
    /// An increment found a value that is not a signed 64-bit integer.
    NotAnInteger {
        /// JSON text.
        current: Arc<str>,
    },
    /// The result of an increment would not be a signed 64-bit integer.
    Overflow {
        /// The value found.
        current: i64,
        /// The amount to add.
        by: i64,
    },
    /// From [`repeated`](super::repeated): the lineage has the request, but no result for it. An engine reports an unknown outcome instead.
    ResultForgotten,
}

/// The reason of the unknown outcome that stands for [`Answer::ResultForgotten`].
pub const RESULT_FORGOTTEN: &str = "the key remembers an earlier attempt, but not the value that it returned";

impl Answer {
    /// Whether it reports that the command changed the key. Such a command must not be applied twice.
    #[must_use]
    pub(crate) fn reports_change(&self) -> bool {
        matches!(
            self,
            Self::Written { .. }
                | Self::Swapped { .. }
                | Self::Locked { .. }
                | Self::Renewed { .. }
                | Self::Released(true)
                | Self::Incremented { .. }
        )
    }
}

/// The effect of a command on a state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// The next state; none when nothing changes.
    pub next: Option<State>,
    /// The response, to be sent once the next state (or the unchanged one) is committed.
    pub answer: Answer,
}
