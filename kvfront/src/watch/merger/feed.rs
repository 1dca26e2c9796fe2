//! A merger's progress in one node's change feed: its cursor, its holes (changes that the node no longer has), and the commits still
//! needed.

use std::collections::BTreeMap;

use register::{Ballot, HlcTime};

use super::super::position::Cursor;

/// A finished listing of a node's records.
#[derive(Debug, Clone, Copy)]
pub(super) struct Listing {
    pub(super) ended_ms: u64,
    /// It includes every delete after this time.
    pub(super) complete_after: HlcTime,
}

/// One node's feed.
#[derive(Debug, Clone, Default)]
pub(super) struct FeedProgress {
    pub(super) name_hash: u64,
    /// Everything up to it was consumed.
    pub(super) cursor: Option<Cursor>,
    /// Everything the node committed before this time was consumed, in milliseconds.
    pub(super) as_of_ms: Option<u64>,
    /// Like `as_of_ms`, but in the cluster's time, and it stops at an open hole.
    pub(super) read_up_to: HlcTime,
    /// The time of the node's last direct read, which may be ahead of its feed, in milliseconds.
    pub(super) responded_ms: Option<u64>,
    /// While the feed has a hole: the cursor before the hole.
    pub(super) before_hole: Option<Option<Cursor>>,
    /// The listing that fills the hole once the feeds have reported what it lacks.
    pub(super) listing: Option<Listing>,
    /// When the hole was filled, in milliseconds. It ends once all versions found in it are decided.
    pub(super) filled_ms: Option<u64>,
    /// No version in its holes is newer than this.
    pub(super) hole_until: HlcTime,
    /// Commits with acceptances that are still needed, and how many each.
    pub(super) needed: BTreeMap<u64, u32>,
    /// The number of the last ring document under which it was consumed to its end, without a hole.
    pub(super) read_under: u64,
    /// The feed's cursor when the node joined, if the watcher began there.
    pub(super) joined_at: Option<Cursor>,
}

impl FeedProgress {
    /// The state for a node for which the watcher has no cursor.
    pub(super) fn joining(name_hash: u64, joined_at: Option<Cursor>) -> Self {
        Self { name_hash, cursor: joined_at, joined_at, ..Self::default() }
    }

    pub(super) fn has_joined_at(&self, cursor: Cursor) -> bool {
        self.joined_at == Some(Cursor { run: None, ..cursor })
    }

    pub(super) fn has_open_hole(&self) -> bool {
        self.before_hole.is_some() && self.filled_ms.is_none()
    }

    /// True when no hole hides a version newer than this.
    pub(super) fn is_complete_after(&self, last: Option<Ballot>) -> bool {
        !self.has_open_hole() && last.unwrap_or_default().time >= self.hole_until
    }

    /// The cursor from which a resuming watcher must read this feed again.
    pub(super) fn resume_at(&self) -> Option<Cursor> {
        let cursor = self.before_hole.unwrap_or(self.cursor)?;
        let before_needed = self.needed.first_key_value().map_or(u64::MAX, |(commit, _)| commit.saturating_sub(1));
        Some(Cursor { commit: cursor.commit.min(before_needed), ..cursor })
    }

    pub(super) fn no_longer_needs(&mut self, commit: u64) {
        if let Some(count) = self.needed.get_mut(&commit) {
            *count -= 1;
            if *count == 0 {
                self.needed.remove(&commit);
            }
        }
    }
}
