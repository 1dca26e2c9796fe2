//! The undelivered versions of one watched key, and the nodes that accepted each. A version is *proven* once a quorum has reported it at
//! one ballot. If the feeds leave it undecided, a linearizable read *resolves* the key.

use std::collections::BTreeMap;
use std::sync::Arc;

use register::Ballot;
use register::message::{AcceptedChange, Held};
use register::state::Descent;

use super::delivered::Delivered;
use crate::ring::Preference;

/// How long a proven version waits for an older one that cannot be decided yet, in milliseconds.
pub(super) const HOLD_MS: u64 = 1_000;
/// Like [`HOLD_MS`], for a delete. It may be an expiry, which watchers must receive within 1 s, even after a resolution.
const DELETE_HOLD_MS: u64 = 400;

/// A node has reported that it accepted a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Acceptance {
    /// The ballot it was accepted at.
    pub(super) ballot: Ballot,
    /// The node.
    pub(super) node: usize,
    /// Its commit in the node's feed; none for a direct read.
    pub(super) commit: Option<u64>,
    /// The node's feed reported it. The feed has then also reported the node's earlier acceptances of the key, except those in a hole.
    pub(super) by_feed: bool,
}

/// A version that was reported, and the nodes that reported it.
#[derive(Debug, Clone)]
pub(super) struct SeenVersion {
    pub(super) change: Arc<AcceptedChange>,
    pub(super) acceptances: Vec<Acceptance>,
    /// When it was last reported, in milliseconds.
    pub(super) last_ms: u64,
    /// When it was proven, in milliseconds, and the ballot of it that a quorum had reported then.
    pub(super) proven: Option<(u64, Ballot)>,
    /// A resolution found it not chosen so far. It is no longer waited for, but may still be chosen until something newer is.
    pub(super) idle: bool,
}

/// The state of a key's resolution.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resolution {
    /// Scheduled for this time, in milliseconds.
    Due(u64),
    /// In progress.
    Running,
    /// Done, until another acceptance is reported.
    Idle,
}

/// A key with undelivered versions.
#[derive(Debug, Clone)]
pub(super) struct OpenKey {
    pub(super) preference: Arc<Preference>,
    /// Up to this ballot, the key may have had another preference list.
    pub(super) bar: Ballot,
    /// When its first undelivered version was reported, in milliseconds.
    pub(super) opened_ms: u64,
    /// All newer than what was delivered.
    pub(super) versions: BTreeMap<Ballot, SeenVersion>,
    /// Something that may have been chosen was left out since the last delivery.
    pub(super) skipped: bool,
    pub(super) resolution: Resolution,
    /// When last resolved, a quorum held this version; zero if it held nothing.
    pub(super) agreed: Option<Ballot>,
}

/// The outcome of a version that was not proven itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VersionOutcome {
    /// A chosen version descends from it.
    TookEffect,
    /// No read can have seen it, and none will.
    Dead,
    /// Undecided, possibly for ever.
    Undecided,
    /// It is from an earlier ring, so no feed can decide it.
    Untraceable,
}

impl OpenKey {
    /// Opened now, and to be resolved at `due_ms`.
    pub(super) fn new(preference: Arc<Preference>, bar: Ballot, now_ms: u64, due_ms: u64) -> Self {
        Self {
            preference,
            bar,
            opened_ms: now_ms,
            versions: BTreeMap::new(),
            skipped: false,
            resolution: Resolution::Due(due_ms),
            agreed: None,
        }
    }

    /// The oldest version that is proven, when it was, and its ballot.
    pub(super) fn oldest_proven(&self) -> Option<(Ballot, u64, Ballot)> {
        let mut proven = self.versions.iter();
        proven.find_map(|(version, seen)| seen.proven.map(|(at_ms, ballot)| (*version, at_ms, ballot)))
    }

    /// Until when a delivery may still wait for the feeds, in milliseconds. Versions are delivered in order, so the first limit of any
    /// proven one ends the wait.
    pub(super) fn may_wait_until(&self, now_ms: u64) -> Option<u64> {
        let limit_ms = |seen: &SeenVersion| {
            let (proven_ms, _) = seen.proven?;
            let is_delete = seen.change.state.is_tombstone();
            Some(proven_ms + if is_delete { DELETE_HOLD_MS } else { HOLD_MS })
        };
        let until_ms = self.versions.values().filter_map(limit_ms).min();
        until_ms.filter(|until_ms| now_ms < *until_ms)
    }

    /// The newest version that is proven.
    pub(super) fn newest_proven(&self) -> Option<Ballot> {
        let mut newest_first = self.versions.iter().rev();
        newest_first.find_map(|(version, seen)| seen.proven.map(|_| *version))
    }

    /// The version and ballot of the newest reported delete that the nodes have collected, given their records after a read. A quorum then
    /// holds nothing, and has floors that reject everything up to the delete. So the key is absent, and only a newer version can follow. A
    /// later delete may have been collected too.
    ///
    /// Rule: a watch delivers a delete that a node has reported if a quorum has no record of the key, and has floors at or above the
    /// delete's version. Otherwise a delete whose tombstone was already collected would look as if it had never been chosen.
    pub(super) fn collected_delete(&self, responses: &[(usize, Held)]) -> Option<(Ballot, Ballot)> {
        let has_dropped = |node: usize, version: Ballot| {
            responses.iter().any(|(of, held)| *of == node && held.state.is_none() && held.floor >= version)
        };
        let (version, seen) = self.versions.iter().rfind(|(version, seen)| {
            seen.change.state.is_tombstone() && self.preference.is_quorum(|node| has_dropped(node, **version))
        })?;
        Some((*version, seen.change.accepted))
    }

    /// The outcome of `version`, which is older than something proven at ballot `proven_ballot`. `is_complete` says that a node's feed has no
    /// hole that could hide it, `is_past` that such a feed has also passed the time of the proof.
    pub(super) fn outcome(
        &self,
        version: Ballot,
        proven_ballot: Ballot,
        is_complete: impl Fn(usize) -> bool,
        is_past: impl Fn(usize) -> bool,
    ) -> VersionOutcome {
        let Some(seen) = self.versions.get(&version) else {
            return VersionOutcome::Dead;
        };
        let later = self.versions.range(version..).skip(1);
        for (_, proven) in later.filter(|(_, seen)| seen.proven.is_some()) {
            match proven.change.state.lineage.descent(version) {
                Descent::Part => return VersionOutcome::TookEffect,
                // If it had been chosen, every later change that ran a prepare would descend from it. (A blind write has no known ancestor,
                // so its lineage returns `Unknown`.)
                Descent::NotPart => return VersionOutcome::Dead,
                Descent::Unknown => {}
            }
        }
        // The count below uses the key's present list. Another list may have chosen this version, so the count could wrongly find it dead.
        if version <= self.bar {
            return VersionOutcome::Untraceable;
        }
        // It may have been chosen by the old list alone, before the joint phase.
        if self.preference.lists.is_joint() {
            return VersionOutcome::Undecided;
        }
        // A node that has accepted the proven ballot, or more, accepts nothing older any more.
        let passed = |acceptance: &Acceptance| {
            acceptance.by_feed && acceptance.ballot >= proven_ballot && is_complete(acceptance.node)
        };
        let acceptances = || self.versions.values().flat_map(|seen| &seen.acceptances);
        let is_out = |node: &usize| {
            is_past(*node) || acceptances().any(|acceptance| acceptance.node == *node && passed(acceptance))
        };
        let has_it = |node: &usize| seen.acceptances.iter().any(|acceptance| acceptance.node == *node);
        // The version is dead only if it lacks a quorum even with every node that may still report it.
        if self.preference.is_quorum(|node| has_it(&node) || !is_out(&node)) {
            VersionOutcome::Undecided
        } else {
            VersionOutcome::Dead
        }
    }

    /// True when it is certain that nothing was chosen between `last` and `version` without being delivered.
    pub(super) fn follows(
        &self,
        version: Ballot,
        last: Option<Ballot>,
        delivered: &Delivered,
        is_complete: impl Fn(usize) -> bool,
    ) -> bool {
        let Some(seen) = self.versions.get(&version) else {
            return false;
        };
        // A change that a prepare has found on a single node takes effect too, and only that node's feed reports it.
        let lineage = &seen.change.state.lineage;
        let is_undelivered = |made: Ballot| last.map_or_else(|| !delivered.may_be_old(made), |last| last < made);
        if self.skipped || lineage.remembered().any(|(made, _)| made < version && is_undelivered(made)) {
            return false;
        }
        // A version that was visible before this one, or before a newer proven one, was accepted earlier by a node of that one's quorum,
        // and reported earlier by that node's feed.
        let mut later = self.versions.range(version..);
        later.any(|(_, seen)| seen.is_complete(&self.preference, &is_complete))
            || last.is_some_and(|last| lineage.since <= last)
    }
}

impl SeenVersion {
    pub(super) fn new(change: Arc<AcceptedChange>, now_ms: u64) -> Self {
        Self { change, acceptances: Vec::new(), last_ms: now_ms, proven: None, idle: false }
    }

    /// Adds an acceptance; false when it was known. One at or below `bar` proves nothing.
    pub(super) fn add(&mut self, acceptance: Acceptance, preference: &Preference, bar: Ballot, now_ms: u64) -> bool {
        let same = |known: &&mut Acceptance| known.node == acceptance.node && known.ballot == acceptance.ballot;
        match self.acceptances.iter_mut().find(same) {
            // The feed has caught up with a direct read of the node.
            Some(known) if acceptance.by_feed && !known.by_feed => *known = acceptance,
            Some(_) => return false,
            None => self.acceptances.push(acceptance),
        }
        self.idle = false;
        self.last_ms = now_ms;
        // Only a quorum at one ballot chooses a version. At or below the bar, another list may have been in force, in which these nodes
        // were no quorum.
        if acceptance.ballot > bar && self.is_on_quorum(preference, |known| known.ballot == acceptance.ballot) {
            self.proven.get_or_insert((now_ms, acceptance.ballot));
        }
        true
    }

    /// True when it is proven by feeds without holes.
    fn is_complete(&self, preference: &Preference, is_complete: impl Fn(usize) -> bool) -> bool {
        self.acceptances.iter().any(|acceptance| {
            self.is_on_quorum(preference, |other| {
                other.ballot == acceptance.ballot && other.by_feed && is_complete(other.node)
            })
        })
    }

    fn is_on_quorum(&self, preference: &Preference, counts: impl Fn(&Acceptance) -> bool) -> bool {
        preference.is_quorum(|node| self.acceptances.iter().any(|known| known.node == node && counts(known)))
    }
}
