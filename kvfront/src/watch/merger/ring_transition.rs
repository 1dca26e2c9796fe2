//! Moves a merger to the next ring document without missing a change.
//!
//! Until a change completes, whatever is chosen is on a majority of the old list, so the merger only has to renumber its nodes. Afterwards
//! the new list may have only copies of it, and feeds do not report copies. All such versions lie at or below the document's *bar*, an upper
//! bound of the old ring's ballots:
//!
//! - Feeds neither prove nor refute them, because the list that chose them is unknown. Their keys are resolved.
//! - One of them may still be unread in an old node's feed. So no version counts as the direct successor of the last delivery until enough
//!   of those feeds were read to an end that they reached in the joint phase or later. If too few of them can be read, continuity is lost.

use std::collections::HashSet;
use std::sync::Arc;

use register::{Ballot, Key};

use super::super::open_key::{OpenKey, Resolution};
use super::super::position::{Cursor, RingMark};
use super::super::ring_view::RingView;
use super::Merger;
use super::feed::FeedProgress;
use super::former_ring::FormerRing;
use crate::ring::Preference;

impl Merger {
    /// Switches to a later document. Resolutions that were running are due again.
    pub(in crate::watch) fn move_to(
        &mut self,
        now_ms: u64,
        ring: RingView,
        preference_of: impl Fn(&Key) -> Arc<Preference>,
    ) {
        let before = std::mem::replace(&mut self.ring, ring);
        let ring = &self.ring;
        // A change of the ring has completed. The new nodes' feeds leave out what was copied to them, so only the old members' feeds can
        // report the last versions that the old ring chose.
        if self.transition.is_none() && before.number < ring.formed_at {
            let mut transition = FormerRing {
                number: before.number,
                members: before.members(),
                cover: before.cover(),
                read: HashSet::new(),
            };
            for feed in &self.feeds {
                // The document before the one that completes a change is joint. A node with that document accepts nothing for the old list
                // alone, so a feed that was read to its end under it has reported all such versions.
                if feed.read_under + 1 >= ring.formed_at {
                    transition.record_read(feed.name_hash);
                } else if feed.before_hole.is_some() || feed.cursor.is_none() {
                    transition.record_hole(feed.name_hash);
                }
            }
            self.transition = Some(transition);
        }

        let mut feeds: Vec<Option<FeedProgress>> = std::mem::take(&mut self.feeds).into_iter().map(Some).collect();
        for (node, view) in ring.nodes.iter().enumerate() {
            let known = before.node(view.name_hash).and_then(|old| feeds[old].take());
            let joining = || FeedProgress::joining(view.name_hash, ring.joined_at(node, before.number));
            self.feeds.push(known.unwrap_or_else(joining));
        }

        // A node's number is its index in one document. Under its old number, an acceptance would count for another node, and could prove a
        // version that no quorum has.
        let numbers: Vec<Option<usize>> = before.nodes.iter().map(|node| ring.node(node.name_hash)).collect();
        let renumber = |node: &mut usize| numbers[*node].map(|number| *node = number).is_some();
        for recent in &mut self.recent {
            recent.acceptances.retain_mut(|(node, _)| renumber(node));
        }
        for (key, open_key) in &mut self.open {
            open_key.preference = preference_of(key);
            open_key.bar = ring.bar;
            for seen in open_key.versions.values_mut() {
                seen.acceptances.retain_mut(|acceptance| renumber(&mut acceptance.node));
            }
            // The watcher has cancelled its reads, because the nodes reject the old document. The key would wait for the result for ever.
            if open_key.resolution == Resolution::Running {
                open_key.resolution = Resolution::Due(now_ms);
                self.wakes.insert((now_ms, key.clone()));
            }
            self.ready.push_back(key.clone());
        }
    }

    /// Whether changes of an earlier ring may be lost, if only the feeds for which `is_readable` holds can be read.
    pub(in crate::watch) fn is_cut_off(&self, is_readable: impl Fn(usize) -> bool) -> bool {
        self.transition.as_ref().is_some_and(|transition| {
            let counts =
                |name: &&u64| transition.read.contains(name) || self.ring.node(**name).is_some_and(&is_readable);
            // Nothing is known of the nodes of a ring in between.
            transition.number < self.ring.formed_from
                || transition.members.iter().filter(counts).count() < transition.cover
        })
    }

    /// A version up to this may have been chosen without any feed having reported it yet.
    pub(super) fn hidden_up_to(&self) -> Ballot {
        match &self.transition {
            Some(transition) if !transition.is_read() => self.ring.bar,
            _ => Ballot::ZERO,
        }
    }

    /// Ends the transition once all versions of the earlier ring are decided: only then may a position leave that ring out.
    pub(super) fn end_transition(&mut self) {
        let is_decided = |open_key: &OpenKey| open_key.versions.range(..=self.ring.bar).all(|(_, seen)| seen.idle);
        if self.transition.as_ref().is_some_and(FormerRing::is_read) && self.open.values().all(is_decided) {
            self.transition = None;
        }
    }

    /// Moves the cursors of the members to the front, and returns the mark that says so.
    pub(super) fn ring_mark(&self, cursors: &mut [(u64, Cursor)]) -> RingMark {
        let is_member = |name: u64| match &self.transition {
            Some(transition) => transition.members.contains(&name),
            None => self.ring.node(name).is_some_and(|node| self.ring.nodes[node].is_member),
        };
        cursors.sort_by_key(|(name, _)| !is_member(*name));
        let members = cursors.partition_point(|(name, _)| is_member(*name));
        let (number, cover) = match &self.transition {
            Some(transition) => (transition.number, transition.cover),
            None => (self.ring.number, self.ring.cover()),
        };
        RingMark { number, members, cover }
    }
}
