//! Conditions on the version of a register, as HTTP's `If-Match` and `If-None-Match` state them.

use std::sync::Arc;

use crate::paxos::ballot::Ballot;

/// A set of versions. An absent value is in no set.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum VersionSet {
    /// All versions.
    Any,
    /// These versions.
    Listed(Arc<[Ballot]>),
}

impl VersionSet {
    /// Whether the set has this version; `None` stands for an absent value.
    #[must_use]
    pub fn contains(&self, version: Option<Ballot>) -> bool {
        version.is_some_and(|version| match self {
            Self::Any => true,
            Self::Listed(listed) => listed.contains(&version),
        })
    }
}

/// A condition on the current version. Both parts have to hold.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Precondition {
    /// The version must be in this set.
    pub one_of: Option<VersionSet>,
    /// The version must not be in this set.
    pub none_of: Option<VersionSet>,
}

impl Precondition {
    /// Whether it holds for this version; `None` stands for an absent value.
    #[must_use]
    pub fn holds(&self, version: Option<Ballot>) -> bool {
        self.one_of.as_ref().is_none_or(|set| set.contains(version))
            && !self.none_of.as_ref().is_some_and(|set| set.contains(version))
    }
}
