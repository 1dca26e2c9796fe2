//! Watch positions on etcd. A revision changes its keys in the order of their [`Ordinal`], so a position is a revision and an ordinal.

use std::fmt;
use std::str::FromStr;

use etcd::messages::Header;

use super::super::group_commit::Ordinal;
use crate::watch::ParsePositionError;

/// Hexadecimal digits of an ordinal in a position. The width is fixed, so that a truncated position is rejected.
const ORDINAL_DIGITS: usize = 16;

/// A watch cursor: all changes of this cluster up to this index were delivered.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position {
    pub(super) cluster: u64,
    pub(super) index: ChangeIndex,
}

/// An index into the total order of a cluster's changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChangeIndex {
    pub(super) revision: i64,
    pub(super) ordinal: Ordinal,
}

impl ChangeIndex {
    pub(super) const fn end_of(revision: i64) -> Self {
        Self { revision, ordinal: Ordinal::END }
    }

    /// The first revision that may have changes after this index.
    pub(super) fn next_revision(self) -> i64 {
        self.revision + i64::from(self.ordinal == Ordinal::END)
    }
}

impl Position {
    /// Whether a watch from here reports everything after `other`.
    pub(super) fn leads_to(self, other: Self) -> bool {
        self.cluster == other.cluster && self.index <= other.index
    }
}

impl From<Header> for Position {
    fn from(header: Header) -> Self {
        Self { cluster: header.cluster_id, index: ChangeIndex::end_of(header.revision) }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "etcd-{:x}-{}", self.cluster, self.index.revision)?;
        match self.index.ordinal {
            Ordinal::END => Ok(()),
            Ordinal(ordinal) => write!(f, "-{ordinal:0ORDINAL_DIGITS$x}"),
        }
    }
}

impl FromStr for Position {
    type Err = ParsePositionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = || {
            let mut parts = text.strip_prefix("etcd-")?.splitn(3, '-');
            let cluster = u64::from_str_radix(parts.next()?, 16).ok()?;
            let revision = parts.next()?.parse().ok()?;
            let ordinal = match parts.next() {
                Some(ordinal) if ordinal.len() == ORDINAL_DIGITS => Ordinal(u64::from_str_radix(ordinal, 16).ok()?),
                Some(_) => return None,
                None => Ordinal::END,
            };
            let index = ChangeIndex { revision, ordinal };
            Some(Self { cluster, index })
        };
        read().ok_or(ParsePositionError)
    }
}
