//! The two kinds of registers that clients can scan and watch.

use register::{Ballot, Key, State};

/// Keys or locks. A scan or watch of one never shows the other, because a lock's value contains its token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum KeySpace {
    Data,
    Locks,
}

impl KeySpace {
    /// The register of this name.
    pub(crate) fn key(self, name: &str) -> Key {
        match self {
            Self::Data => Key::data(name),
            Self::Locks => Key::lock(name),
        }
    }

    /// Whether the text form of a key belongs to this space.
    pub(crate) fn contains(self, key: &str) -> bool {
        key.starts_with(match self {
            Self::Data => Key::DATA,
            Self::Locks => Key::LOCK,
        })
    }
}

/// The ballot of a state's last change. A renewal keeps the version.
pub(crate) fn last_change(state: &State) -> Ballot {
    state.lineage.changes.last().map_or(state.version, |(made, _)| *made)
}
