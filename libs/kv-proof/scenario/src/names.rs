//! The participants, which are the same in every scenario.

use std::fmt;

/// Every key has the homes `n1` and `n2`.
pub(crate) const HOMES: usize = 2;
/// The homes and the spare.
pub(crate) const NODES: usize = 3;

/// A node, by its rank in the preference list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeId(pub(crate) usize);

impl NodeId {
    pub(crate) const ALL: [Self; NODES] = [Self(0), Self(1), Self::SPARE];
    pub(crate) const SPARE: Self = Self(HOMES);

    pub(crate) fn name(self) -> &'static str {
        ["n1", "n2", "n3"][self.0]
    }
}

/// A client with a coordinator of its own, or the coordinator that runs background repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ProposerId(pub(crate) usize);

impl ProposerId {
    pub(crate) const ALL: [Self; 4] = [Self(0), Self(1), Self(2), Self::REPAIR];
    pub(crate) const REPAIR: Self = Self(3);

    pub(crate) fn name(self) -> &'static str {
        ["ann", "bob", "cleo", "repair"][self.0]
    }

    /// The initial of its name, so that ties between ballots are broken alphabetically.
    pub(crate) fn incarnation(self) -> u64 {
        self.name().as_bytes()[0].into()
    }
}

/// Any participant: one lane of the sequence diagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    Proposer(ProposerId),
    Node(NodeId),
}

impl Lane {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        ProposerId::ALL.map(Self::Proposer).into_iter().chain(NodeId::ALL.map(Self::Node))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Proposer(proposer) => proposer.name(),
            Self::Node(node) => node.name(),
        }
    }
}

/// A message, counted from 1 in the order of sending.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MessageId(pub(crate) usize);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for ProposerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "m{}", self.0)
    }
}
