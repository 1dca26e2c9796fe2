//! Tracks the feeds of a replaced ring that a merger must still read, because the new ring's feeds omit changes that rebalancing copied.
//! See [`super::ring_transition`].

use std::collections::HashSet;

use super::super::position::{Cursor, RingMark};
use super::super::ring_view::RingView;

/// The progress in reading a replaced ring's feeds. Nodes are identified by the hashes of their names.
#[derive(Debug, Clone)]
pub(super) struct FormerRing {
    /// The last document of that ring that the watcher knew.
    pub(super) number: u64,
    /// Its members, except those with a hole (lost changes) in their feed. Listing their records cannot fill it: they delete moved keys.
    pub(super) members: Vec<u64>,
    /// Any set of this many members intersects every quorum.
    pub(super) cover: usize,
    /// Those whose feeds have reported all that they accepted before the joint phase.
    pub(super) read: HashSet<u64>,
}

impl FormerRing {
    /// The transition for a resumed position, if the ring has changed since. One without a mark is from the first ring, and does not say
    /// how many feeds suffice.
    pub(super) fn resumed(ring: &RingView, mark: Option<RingMark>, cursors: &[(u64, Cursor)]) -> Option<Self> {
        let mark = mark.unwrap_or(RingMark { number: 1, members: cursors.len(), cover: cursors.len().max(1) });
        (mark.number < ring.formed_at).then(|| Self {
            number: mark.number,
            members: cursors.iter().take(mark.members).map(|(name, _)| *name).collect(),
            cover: mark.cover,
            read: HashSet::new(),
        })
    }

    pub(super) fn record_read(&mut self, name_hash: u64) {
        if self.members.contains(&name_hash) {
            self.read.insert(name_hash);
        }
    }

    pub(super) fn record_hole(&mut self, name_hash: u64) {
        if !self.read.contains(&name_hash) {
            self.members.retain(|member| *member != name_hash);
        }
    }

    pub(super) fn is_read(&self) -> bool {
        self.read.len() >= self.cover
    }
}
