//! Combines two mergers that have reached the same position, so that one serves the clients of both.
//!
//! Two mergers will deliver the same events if they are at the same cursors, have nothing left to deliver, and have delivered nothing
//! from beyond those cursors. A merger gets ahead of its cursors in two ways:
//!
//! - It reads a node directly. So that node's feed must have been read past the time of the response.
//! - Its clients received a version before they resumed. A quorum had that version when the merger started, so enough feeds must have been
//!   read past that time to intersect every quorum. If a version is idle (reported, but not chosen so far), any one node may have completed
//!   its quorum, so all must.
//!
//! The combined merger remembers the deliveries of both, so that a node that reports a version late causes no duplicate.

use register::HlcTime;

use super::super::open_key::OpenKey;
use super::Merger;
use super::feed::FeedProgress;

impl Merger {
    /// Continues for the clients of `other` too, if that is safe. Both must have the same prefix and ring, and have started by
    /// `started_ms`. No write with a version up to `finished` may still be in progress, or it could be conflated.
    pub(in crate::watch) fn absorb(&mut self, other: &Self, started_ms: u64, finished: HlcTime) -> bool {
        let can_combine = self.delivered.can_absorb(&other.delivered, finished)
            && self.is_quiescent(started_ms)
            && other.is_quiescent(started_ms)
            && self.has_same_position(other);
        if can_combine {
            self.delivered.absorb(&other.delivered);
            // From now on one position serves the clients of both, so each bound takes the more cautious value. A lower `newest` would let
            // a resumed watcher deliver an older version than some client already has.
            self.newest = self.newest.max(other.newest);
            self.has_undecided_delete |= other.has_undecided_delete;
            // What one client's position claims must not hide a change from others.
            self.delivered_before.clear();
            self.complete_up_to = self.complete_up_to.min(other.complete_up_to);
            self.recent.retain(|recent| !recent.acceptances.is_empty());
        }
        can_combine
    }

    /// Whether no feed has a hole, and no earlier ring is left to read.
    pub(in crate::watch) fn is_continuous(&self) -> bool {
        self.transition.is_none() && self.feeds.iter().all(|feed| feed.before_hole.is_none())
    }

    fn is_quiescent(&self, started_ms: u64) -> bool {
        let is_unread = |node: usize| self.ring.nodes[node].is_member && self.feeds[node].as_of_ms <= Some(started_ms);
        let has_idle = !self.open.is_empty() || self.has_forgotten_versions();
        let is_past_responses = |feed: &FeedProgress| feed.responded_ms.is_none() || feed.as_of_ms > feed.responded_ms;
        let is_idle = |open_key: &OpenKey| !open_key.skipped && open_key.versions.values().all(|seen| seen.idle);
        self.is_continuous()
            && (!(0..self.feeds.len()).any(is_unread) || (!self.ring.may_be_quorum(is_unread) && !has_idle))
            && self.feeds.iter().all(is_past_responses)
            && self.open.values().all(is_idle)
    }

    fn has_same_position(&self, other: &Self) -> bool {
        self.feeds.iter().zip(&other.feeds).all(|(ours, theirs)| ours.cursor == theirs.cursor)
            && (&self.undecided_up_to, self.all_undecided_up_to) == (&other.undecided_up_to, other.all_undecided_up_to)
            && self.open.len() == other.open.len()
            && self.open.iter().all(|(key, ours)| {
                let theirs = other.open.get(key);
                theirs.is_some_and(|theirs| ours.versions.keys().eq(theirs.versions.keys()))
            })
    }
}
