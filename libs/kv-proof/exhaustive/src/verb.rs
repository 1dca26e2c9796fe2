//! The commands of client operations.

use std::fmt;
use std::sync::Arc;

use register::command::{Command, Expect};

/// Time to live of [`Verb::PutEnding`], in milliseconds.
pub(crate) const TTL_MS: u64 = 100;

/// An operation's command. The checker distinguishes writes by their values, so every write of a configuration needs a value of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Verb {
    /// Read.
    Get,
    /// Unconditionally set to this value.
    Put(u32),
    /// Unconditionally set to this value, for [`TTL_MS`].
    PutEnding(u32),
    /// Unconditionally delete.
    Delete,
    /// Set to the second value if the first one is there (`None`: if the key is absent).
    Cas(Option<u32>, u32),
}

impl Verb {
    /// The command for the register.
    #[must_use]
    pub(crate) fn command(self) -> Command {
        let text = |value: u32| Arc::from(value.to_string());
        match self {
            Self::Get => Command::Get,
            Self::Put(value) | Self::PutEnding(value) => Command::Put {
                value: text(value),
                ttl_ms: matches!(self, Self::PutEnding(_)).then_some(TTL_MS),
                fence: None,
            },
            Self::Delete => Command::Delete { version: None, fence: None },
            Self::Cas(expected, new) => Command::Cas {
                expect: expected.map_or(Expect::Version(None), |value| Expect::Value(value.into())),
                new: text(new),
                fence: None,
            },
        }
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Get => f.write_str("get"),
            Self::Put(value) => write!(f, "put {value}"),
            Self::PutEnding(value) => write!(f, "put {value} for {TTL_MS} ms"),
            Self::Delete => f.write_str("delete"),
            Self::Cas(None, new) => write!(f, "cas ∅→{new}"),
            Self::Cas(Some(expected), new) => write!(f, "cas {expected}→{new}"),
        }
    }
}
