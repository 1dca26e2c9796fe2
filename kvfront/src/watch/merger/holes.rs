//! Makes up for the *holes* in the nodes' feeds: changes that a node no longer has, as after its restart.
//!
//! Every chosen change is on a quorum, so nothing is missed while the feeds with an open hole are no quorum. A hole is *filled* by listing
//! the node's records. A listing lacks the deletes whose tombstones were collected, so it counts only once the feeds have reported all
//! changes of that age.

use register::HlcTime;

use super::super::open_key::{OpenKey, Resolution};
use super::super::position::Cursor;
use super::feed::Listing;
use super::{HOLE_LINGER_MS, Merger};

/// How long a listing waits for the feeds of nodes that are down, in milliseconds.
const FEEDS_TIMEOUT_MS: u64 = 5_000;
/// The step in which the time in a position advances, in milliseconds. Each step visits all open keys.
const COMPLETE_STEP_MS: u64 = 1_000;

impl Merger {
    /// Records a hole in a node's feed, which continues at `cursor`. No missing change has a ballot later than `until`. The hole of a node
    /// that does not vote yet hides nothing, and is ignored.
    pub(in crate::watch) fn record_hole(&mut self, node: usize, cursor: Cursor, until: HlcTime) {
        let feed = &mut self.feeds[node];
        if let Some(transition) = &mut self.transition {
            transition.record_hole(feed.name_hash);
        }
        if self.ring.is_learner(node) && feed.before_hole.is_none() {
            feed.cursor = Some(cursor);
            return;
        }
        feed.hole_until = feed.hole_until.max(until);
        // Positions stay before the first hole, even if a second one follows. A watcher that resumes there finds the hole too and fills it,
        // whereas a later cursor would hide that changes are missing.
        if feed.before_hole.is_none() {
            feed.before_hole = Some(feed.cursor);
        }
        (feed.cursor, feed.as_of_ms) = (Some(cursor), None);
        // An earlier listing does not cover the new hole, so the node must be listed again.
        (feed.listing, feed.filled_ms) = (None, None);
    }

    /// Whether a node's feed has a hole that is not filled.
    pub(in crate::watch) fn has_open_hole(&self, node: usize) -> bool {
        self.feeds[node].has_open_hole()
    }

    /// Whether the holes that are not filled can hide a whole quorum.
    pub(in crate::watch) fn has_too_many_holes(&self) -> bool {
        self.ring.may_be_quorum(|node| self.has_open_hole(node))
    }

    /// Whether a listing has waited too long for feeds that cannot be read.
    pub(in crate::watch) fn has_unfillable_hole(&self, now_ms: u64, is_readable: impl Fn(usize) -> bool) -> bool {
        let mut listings = self.feeds.iter().filter_map(|feed| feed.listing);
        // A listing waits for the other feeds to report the deletes that it lacks. If too few of them can be read, the wait would last as
        // long as the outage, and the client would not learn that it may have missed changes.
        listings.any(|listing| now_ms > listing.ended_ms + FEEDS_TIMEOUT_MS)
            && self.ring.may_be_quorum(|node| self.has_open_hole(node) || !is_readable(node))
    }

    /// Whether a forgotten delete may have been chosen in this node's hole, and be missing in its listing. No other feed reports it again.
    pub(in crate::watch) fn may_miss_undecided_delete(&self, node: usize, complete_after: HlcTime) -> bool {
        self.has_undecided_delete && self.has_forgotten_versions() && complete_after > self.feeds[node].read_up_to
    }

    /// Records that the node's remaining records from its hole were passed to [`Self::record_from_read`]. They include every delete after
    /// `complete_after`.
    pub(in crate::watch) fn record_listing(&mut self, now_ms: u64, node: usize, complete_after: HlcTime) {
        self.feeds[node].listing = Some(Listing { ended_ms: now_ms, complete_after });
        // The hole may hide the acceptance that has completed an idle version's quorum.
        for (key, open_key) in &mut self.open {
            if open_key.resolution == Resolution::Idle {
                open_key.resolution = Resolution::Due(now_ms);
                self.wakes.insert((now_ms, key.clone()));
            }
        }
        self.fill_holes(now_ms);
    }

    /// Records that a node's feed was consumed to where it ended at `time`.
    pub(in crate::watch) fn read_up_to(&mut self, now_ms: u64, node: usize, time: HlcTime) {
        // Behind an open hole, the end of the feed does not mean that all earlier changes were reported. If the time advanced, a listing
        // would count as complete because of the very feed whose hole it is to fill.
        if self.has_open_hole(node) || time <= self.feeds[node].read_up_to {
            return;
        }
        self.feeds[node].read_up_to = time;
        self.fill_holes(now_ms);
        if now_ms >= self.complete_step_ms {
            self.complete_step_ms = now_ms + COMPLETE_STEP_MS;
            // A resumed watcher trusts that everything up to this time was delivered, and accepts listings that lack older deletes. So the
            // time must not pass a version that is reported but still waits.
            let versions = self.open.values().flat_map(|open_key| &open_key.versions);
            let undelivered = versions.filter(|(_, seen)| !seen.idle).map(|(version, _)| version.time);
            let complete_up_to = undelivered.fold(self.reported_up_to(), HlcTime::min);
            self.complete_up_to = self.complete_up_to.max(complete_up_to);
        }
    }

    /// Every change that was chosen by this time has been reported: the feeds that were not read so far are no quorum.
    fn reported_up_to(&self) -> HlcTime {
        let is_reported = |time: &HlcTime| {
            self.hidden_up_to().is_zero() && !self.ring.may_be_quorum(|node| self.feeds[node].read_up_to < *time)
        };
        let times = self.feeds.iter().map(|feed| feed.read_up_to);
        times.filter(is_reported).fold(self.complete_up_to, HlcTime::max)
    }

    /// Marks the holes as filled whose listings are complete.
    ///
    /// Rule: a listing of a node's records fills a hole in that node's feed only once the watch has read the feeds past the tombstones that
    /// the node may have collected. Otherwise two holes that are filled one after the other could hide a delete, because neither listing
    /// has it.
    fn fill_holes(&mut self, now_ms: u64) {
        // Unless some feed continues at the position, that may be from another history: from before a restore, or of another cluster.
        if self.feeds.iter().all(|feed| feed.read_up_to == HlcTime::ZERO) {
            return;
        }
        for node in 0..self.feeds.len() {
            if let Some(listing) = self.feeds[node].listing
                && listing.complete_after <= self.reported_up_to().max(self.feeds[node].read_up_to)
            {
                (self.feeds[node].listing, self.feeds[node].filled_ms) = (None, Some(now_ms));
            }
        }
    }

    /// Ends holes once no key from before they were filled is undecided: only then may a position leave them out.
    pub(super) fn end_holes(&mut self, now_ms: u64) {
        for feed in &mut self.feeds {
            let Some(filled_ms) = feed.filled_ms else { continue };
            // A version from a listing has no commit in the feed that would hold the position back. Only the hole does that, so a client
            // that resumed past the hole too early would miss the version.
            let is_resolved =
                |open_key: &OpenKey| open_key.resolution == Resolution::Idle || open_key.opened_ms > filled_ms;
            if now_ms > filled_ms + HOLE_LINGER_MS && self.open.values().all(is_resolved) {
                (feed.before_hole, feed.filled_ms, feed.hole_until) = (None, None, HlcTime::ZERO);
            }
        }
    }

    /// The cursor before a node's hole, if it separates new records from old ones. A newcomer's initial cursor does not: all its copies
    /// follow it.
    pub(in crate::watch) fn before_hole(&self, node: usize) -> Option<Cursor> {
        let feed = &self.feeds[node];
        feed.before_hole?.filter(|cursor| !feed.has_joined_at(*cursor))
    }
}
