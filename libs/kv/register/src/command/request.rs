//! The commands that a client can send.

use std::sync::Arc;

use super::{ExactJson, Precondition};
use crate::paxos::ballot::Ballot;

/// What a client wants of one register.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Command {
    /// Read it.
    Get,
    /// Set it, whatever it was.
    Put {
        /// JSON text.
        value: Arc<str>,
        /// Time to live from the ballot on, milliseconds.
        ttl_ms: Option<u64>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
    /// Remove it.
    Delete {
        /// Only while the value has this version.
        version: Option<Ballot>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
    /// Set it if it is what is expected.
    Cas {
        /// What is expected.
        expect: Expect,
        /// JSON text.
        new: Arc<str>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
    /// The general form of [`Self::Cas`]: it may also set an expiry, or remove the value.
    WriteIf {
        /// What is expected.
        expect: Expect,
        /// JSON text; `None` removes the value.
        new: Option<Arc<str>>,
        /// Time to live of `new` from the ballot on, milliseconds.
        ttl_ms: Option<u64>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
    /// Take a lock that nobody holds.
    Acquire {
        /// Proves the holder; drawn by the coordinator, unguessable.
        token: Arc<str>,
        /// Who wants it; a lock with an owner is released only by its token.
        owner: Option<Arc<str>>,
        /// Time to live from the ballot on, milliseconds.
        ttl_ms: u64,
    },
    /// Give a lock back.
    Release {
        /// The holder's token; none frees only a lock taken without owner.
        token: Option<Arc<str>>,
    },
    /// Hold a lock for longer.
    Renew {
        /// The holder's token.
        token: Arc<str>,
        /// Time to live from the ballot on, milliseconds.
        ttl_ms: u64,
    },
    /// Read who holds a lock.
    Inspect,
    /// Add to a signed 64-bit integer that is written without fraction or exponent. An absent value counts as 0.
    Increment {
        /// What is added.
        by: i64,
        /// Time to live from the ballot on, milliseconds, if the value was absent. An existing value keeps its expiry.
        ttl_ms: Option<u64>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
}

impl Command {
    /// True for a command that never changes anything: it takes no turn, and needs no prepare while a quorum agrees.
    #[must_use]
    pub const fn is_read(&self) -> bool {
        matches!(self, Self::Get | Self::Inspect)
    }

    /// True for a change whose outcome does not depend on the time at which it is made: it is not a lock command and sets no expiry.
    #[must_use]
    pub fn is_timeless_change(&self) -> bool {
        matches!(
            self,
            Self::Put { ttl_ms: None, .. }
                | Self::Delete { .. }
                | Self::Cas { .. }
                | Self::WriteIf { ttl_ms: None, .. }
                | Self::Increment { ttl_ms: None, .. }
        )
    }
}

/// What a CAS expects.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Expect {
    /// An equal value, numbers compared by value and objects without order; `null` means absent or null.
    Value(serde_json::Value),
    /// This version; `None` means absent.
    Version(Option<Ballot>),
    /// Like [`Self::Value`], without rounding any number.
    Exact(ExactJson),
    /// A version for which this holds.
    Versions(Precondition),
}
