//! Watch positions on etcd. A revision changes its keys in the order of their [`Rank`], so a position is a revision and an ordinal.

use std::fmt;
use std::str::FromStr;

use etcd::messages::Header;

use super::super::group_commit::Rank;
use crate::watch::ParsePositionError;

/// Hexadecimal digits of an ordinal in a position. The width is fixed, so that a truncated position is rejected.
const RANK_DIGITS: usize = 16;

/// A watch cursor: all changes of this cluster up to this index were delivered.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position {
    pub(super) cluster: u64,
    pub(super) place: ChangeIndex,
}

/// An index into the total order of a cluster's changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChangeIndex {
    pub(super) revision: i64,
    pub(super) rank: Rank,
}

impl ChangeIndex {
    pub(super) const fn end_of(revision: i64) -> Self {
        Self {
            revision,
            rank: Rank::END,
        }
    }

    /// The first revision that may have changes after this index.
    pub(super) fn next_revision(self) -> i64 {
        self.revision + i64::from(self.rank == Rank::END)
    }
}

impl Position {
    /// Whether a watch from here reports everything after `other`.
    pub(super) fn leads_to(self, other: Self) -> bool {
        self.cluster == other.cluster && self.place <= other.place
    }
}

impl From<Header> for Position {
    fn from(header: Header) -> Self {
        Self {
            cluster: header.cluster_id,
            place: ChangeIndex::end_of(header.revision),
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "etcd-{:x}-{}", self.cluster, self.place.revision)?;
        match self.place.rank {
            Rank::END => Ok(()),
            Rank(rank) => write!(f, "-{rank:0RANK_DIGITS$x}"),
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
            let rank = match parts.next() {
                Some(rank) if rank.len() == RANK_DIGITS => Rank(u64::from_str_radix(rank, 16).ok()?),
                Some(_) => return None,
                None => Rank::END,
            };
            let place = ChangeIndex { revision, rank };
            Some(Self { cluster, place })
        };
        read().ok_or(ParsePositionError)
    }
}
