//! The Paxos learner of a watch: merges the nodes' feeds of accepted states into the chosen ones, in order per key and with nothing missed.
//! It uses no sockets or clocks.
//!
//! Nodes report the states that they accepted: in their change feeds, or in response to a direct read.
//!
//! - A version is *proven* when a quorum of its key's list has reported it at one ballot.
//! - An unproven version has taken effect if a proven one descends from it ([`Lineage`](register::Lineage)). It is *dead* if a later proven
//!   one certainly does not descend from it, or if too few nodes can have accepted it in time.
//! - So a proven version is delivered once all older ones that were reported are decided. One that cannot be decided is waited for a moment
//!   ([`OpenKey::may_wait_until`]), then left out; the next delivery says so (`conflated`).
//! - A key with a version that stays undecided for a while is *resolved*: a linearizable read brings the newest version to a quorum, and
//!   then each node's record is read. That decides all older versions reported before. Newer ones are not chosen so far, and become *idle*.
//! - A feed has a *hole* where its node no longer has the changes. While fewer feeds than a quorum have one, nothing is missed: another
//!   node has reported each chosen version, and its key is resolved. That also proves a delete whose tombstone was collected since.
//! - A position points to just before the oldest acceptance that is still needed. It lists at least a few of the newest deliveries beyond
//!   that point; the others may be delivered again after a resume. A version older than an earlier delivery is never delivered: among the
//!   versions from before the resume, only the newest is delivered, and only after resolving. If the key's last tombstone was collected,
//!   its version is unknown, so the resolution commits a new one.
//! - [`holes`] covers the filling of holes, [`ring_transition`] ring changes, and [`combining`] the merging of two mergers.

mod combining;
mod delivery_order;
mod feed;
mod former_ring;
mod holes;
#[cfg(test)]
mod holes_tests;
mod ring_transition;
#[cfg(test)]
mod ring_transition_tests;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use register::hash::stable_hash;
use register::message::{AcceptedChange, Held};
use register::{Ballot, HlcTime, Key};

use self::feed::FeedProgress;
use self::former_ring::FormerRing;
use super::delivered::{Delivered, LastDelivery};
use super::event::version_of;
use super::open_key::{Acceptance, OpenKey, Resolution, SeenVersion};
use super::position::{Cursor, Position};
use super::ring_view::RingView;
use crate::ring::Preference;

/// A key is resolved when a version of it is not proven this long after it was reported, in milliseconds.
pub(super) const RESOLVE_AFTER_MS: u64 = 250;
/// The pause before a failed resolution is retried, in milliseconds.
pub(super) const RESOLVE_RETRY_MS: u64 = 500;
/// How long a hole in a node's feed still counts after it was filled by listing the node's records, in milliseconds. This is a minimum.
pub(super) const HOLE_LINGER_MS: u64 = 5_000;
/// Most versions not delivered yet.
const MAX_OPEN: usize = 32_768;
/// Most bytes of states not delivered yet.
const MAX_OPEN_BYTES: usize = 16 << 20;
/// Approximate memory of a remembered key or version, without its state.
const ENTRY_BYTES: usize = 128;
/// Most deliveries listed in a position.
const MAX_LISTED_IN_POSITION: usize = 16;
/// Most versions remembered that were reported and not chosen so far.
const MAX_IDLE: usize = 1_024;

/// A change to deliver.
#[derive(Debug, Clone)]
pub(super) struct Delivery {
    /// Key, state and version.
    pub(super) change: Arc<AcceptedChange>,
    /// Other changes of the key may lie between this and the last one delivered.
    pub(super) conflated: bool,
}

/// A recent delivery that a position may have to list.
#[derive(Debug, Clone)]
struct RecentDelivery {
    /// Hash of the key.
    key: u64,
    version: Ballot,
    /// Nodes and commits at which feeds reported it; none when that is not known.
    acceptances: Vec<(usize, u64)>,
}

impl RecentDelivery {
    /// A delivery listed in the position that this watcher resumed at.
    fn before((key, version): &(u64, Ballot)) -> Self {
        Self { key: *key, version: *version, acceptances: Vec::new() }
    }
}

/// See the [module](self).
#[derive(Debug, Clone)]
pub(super) struct Merger {
    ring: RingView,
    transition: Option<FormerRing>,
    feeds: Vec<FeedProgress>,
    open: HashMap<Key, OpenKey>,
    open_versions: usize,
    open_bytes: usize,
    delivered: Delivered,
    /// The deliveries listed in the position that this watcher resumed at.
    delivered_before: HashMap<u64, Ballot>,
    newest: HlcTime,
    /// See [`Position::complete_up_to`].
    complete_up_to: HlcTime,
    /// When that may advance again, in milliseconds.
    complete_step_ms: u64,
    /// Versions that are idle, oldest first. Some of them may have been dropped since.
    idle: VecDeque<(Key, Ballot)>,
    /// By key hash: the time of the newest version that was idle since the key's last delivery.
    idle_of: HashMap<u64, HlcTime>,
    /// Like `idle_of`, for idle versions that were forgotten, by this merger or before the resume.
    undecided_up_to: HashMap<u64, HlcTime>,
    /// Like `undecided_up_to`, but one bound for all keys. It replaces the entries when there are too many.
    all_undecided_up_to: HlcTime,
    /// One of the idle or forgotten versions may be a delete.
    has_undecided_delete: bool,
    /// The last deliveries.
    recent: VecDeque<RecentDelivery>,
    /// Keys to evaluate.
    ready: VecDeque<Key>,
    /// Keys whose proven version waits for an older one to be decided.
    held: HashSet<Key>,
    /// Timers for evaluating keys again.
    wakes: BTreeSet<(u64, Key)>,
}

impl Merger {
    /// A merger that resumes at `position`.
    pub(super) fn new(ring: RingView, position: &Position) -> Self {
        let cursor_of = |name: u64| position.cursors.iter().find(|(of, _)| *of == name).map(|(_, cursor)| *cursor);
        let known_at = position.ring.map_or(1, |mark| mark.number);
        let feeds = ring.nodes.iter().enumerate().map(|(node, view)| {
            let joining = FeedProgress::joining(view.name_hash, ring.joined_at(node, known_at));
            match cursor_of(view.name_hash) {
                Some(cursor) if !joining.has_joined_at(cursor) || view.is_member => {
                    FeedProgress { name_hash: view.name_hash, cursor: Some(cursor), ..FeedProgress::default() }
                }
                _ => joining,
            }
        });
        Self {
            feeds: feeds.collect(),
            transition: FormerRing::resumed(&ring, position.ring, &position.cursors),
            ring,
            open: HashMap::new(),
            open_versions: 0,
            open_bytes: 0,
            delivered: Delivered::since(position.newest),
            delivered_before: position.delivered.iter().copied().collect(),
            newest: position.newest,
            complete_up_to: position.complete_up_to,
            complete_step_ms: 0,
            idle: VecDeque::new(),
            idle_of: HashMap::new(),
            undecided_up_to: position.undecided_up_to.iter().copied().collect(),
            all_undecided_up_to: position.all_undecided_up_to,
            has_undecided_delete: position.has_undecided_delete,
            recent: position.delivered.iter().map(RecentDelivery::before).collect(),
            ready: VecDeque::new(),
            held: HashSet::new(),
            wakes: BTreeSet::new(),
        }
    }

    /// The cursor up to which a node's feed was consumed.
    pub(super) fn cursor(&self, node: usize) -> Option<Cursor> {
        self.feeds[node].cursor
    }

    /// Records an acceptance from a node's feed.
    pub(super) fn record_from_feed(
        &mut self,
        now_ms: u64,
        node: usize,
        change: &Arc<AcceptedChange>,
        preference: &Arc<Preference>,
    ) {
        let acceptance = Acceptance { ballot: change.accepted, node, commit: Some(change.commit), by_feed: true };
        self.record_acceptance(now_ms, acceptance, change, preference);
    }

    /// Records the state that a node returned to a direct read. Unlike its feed, this says nothing about the node's earlier states.
    pub(super) fn record_from_read(
        &mut self,
        now_ms: u64,
        node: usize,
        change: &Arc<AcceptedChange>,
        preference: &Arc<Preference>,
    ) {
        let acceptance = Acceptance { ballot: change.accepted, node, commit: None, by_feed: false };
        self.feeds[node].responded_ms = Some(now_ms);
        self.record_acceptance(now_ms, acceptance, change, preference);
    }

    fn record_acceptance(
        &mut self,
        now_ms: u64,
        acceptance: Acceptance,
        change: &Arc<AcceptedChange>,
        preference: &Arc<Preference>,
    ) {
        let (key, version) = (&change.key, version_of(&change.key, &change.state));
        // A slow node still reports a version after the others have proven it. If that opened the version again, the client could get it
        // twice, or after a newer one.
        if key.is_ring() || self.last_delivery(key).is_some_and(|last| version <= last.version) {
            return;
        }
        // The feeds may never prove this version: the write may have failed halfway, or the rest of its quorum may be down. So a read is
        // scheduled at once. Usually the version is delivered first, and the read does not happen.
        let due = now_ms + RESOLVE_AFTER_MS;
        let open_key = self.open.entry(key.clone()).or_insert_with(|| {
            self.wakes.insert((due, key.clone()));
            OpenKey::new(Arc::clone(preference), self.ring.bar, now_ms, due)
        });
        let seen = open_key.versions.entry(version).or_insert_with(|| {
            self.open_versions += 1;
            self.open_bytes += change.state.size_bytes();
            SeenVersion::new(Arc::clone(change), now_ms)
        });
        // An acceptance from outside the key's list is kept too. It proves nothing, but that node may be the only one to report what an
        // earlier list chose.
        if seen.add(acceptance, preference, self.ring.bar, now_ms) {
            // The last resolution is out of date. This acceptance may have completed a quorum with a node whose feed cannot be read.
            if open_key.resolution == Resolution::Idle {
                open_key.resolution = Resolution::Due(due);
                self.wakes.insert((due, key.clone()));
            }
            // Positions must stay before this commit until the version is decided. A client that resumed after it would not get this
            // acceptance again, and could miss the version.
            if let Some(commit) = acceptance.commit {
                *self.feeds[acceptance.node].needed.entry(commit).or_default() += 1;
            }
            self.ready.push_back(key.clone());
        }
    }

    /// Advances a node's cursor. With `as_of_ms`, everything that the node committed before that time has been consumed.
    pub(super) fn advance_cursor(&mut self, node: usize, cursor: Cursor, as_of_ms: Option<u64>) {
        let feed = &mut self.feeds[node];
        // Each resolved key causes a step, so looking at all held keys in every step would take quadratic time.
        if feed.cursor != Some(cursor) || as_of_ms > feed.as_of_ms {
            self.ready.extend(self.held.iter().cloned());
        }
        feed.cursor = Some(cursor);
        feed.as_of_ms = feed.as_of_ms.max(as_of_ms);
        // For a ring change, a feed counts as read only at its end and without a hole. The part that is missing could have the only report
        // of a version that the old ring chose.
        if as_of_ms.is_some() && feed.before_hole.is_none() {
            feed.read_under = self.ring.number;
            if let Some(transition) = &mut self.transition {
                transition.record_read(feed.name_hash);
            }
        }
    }

    /// Gives up continuity: drops all undelivered versions, and continues the feeds at these cursors.
    pub(super) fn reset_after_gap(&mut self, cursors: &[Option<Cursor>]) {
        for (feed, cursor) in self.feeds.iter_mut().zip(cursors) {
            feed.cursor = *cursor;
            feed.as_of_ms = None;
            (feed.before_hole, feed.listing) = (None, None);
            (feed.filled_ms, feed.hole_until) = (None, HlcTime::ZERO);
            feed.needed.clear();
        }
        self.transition = None;
        // The last delivery of each key is kept. A gap allows changes to be missed, but not an older version to follow a newer one.
        self.delivered.record_gap(self.newest);
        self.idle.clear();
        self.idle_of.clear();
        self.undecided_up_to.clear();
        self.all_undecided_up_to = HlcTime::ZERO;
        self.open.clear();
        (self.open_versions, self.open_bytes) = (0, 0);
        self.ready.clear();
        self.held.clear();
        self.wakes.clear();
    }

    /// Whether the undelivered versions exceed the limits in number or bytes.
    pub(super) fn is_overfull(&self) -> bool {
        self.open_versions > MAX_OPEN || self.open_bytes > MAX_OPEN_BYTES
    }

    /// The size of the undelivered states.
    pub(super) fn open_bytes(&self) -> usize {
        self.open_bytes
    }

    /// The size of a key's largest undelivered state.
    pub(super) fn state_bytes(&self, key: &Key) -> usize {
        let versions = self.open.get(key).into_iter().flat_map(|open| open.versions.values());
        versions.map(|seen| seen.change.state.size_bytes()).max().unwrap_or(0)
    }

    /// Its approximate memory use.
    pub(super) fn size_bytes(&self) -> usize {
        self.open_bytes + (self.open_versions + self.delivered.keys()) * ENTRY_BYTES
    }

    /// Whether a delivery waits for the feeds to advance, even without a change of a watched key.
    pub(super) fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    /// Frees what only undelivered versions need, if there are none. Most of thousands of mergers are idle.
    pub(super) fn shrink(&mut self) {
        if self.open.is_empty() {
            (self.open, self.ready, self.held, self.wakes) = Default::default();
            for feed in &mut self.feeds {
                feed.needed.clear();
            }
        }
    }

    /// When to call [`Self::take_due_resolutions`] again at the latest, in milliseconds.
    pub(super) fn next_wake_ms(&self) -> Option<u64> {
        self.wakes.first().map(|(at_ms, _)| *at_ms)
    }

    /// At most `max` keys to resolve now. The caller reads each key, then each node's record of it.
    pub(super) fn take_due_resolutions(&mut self, now_ms: u64, max: usize) -> Vec<(Key, Arc<Preference>)> {
        let mut keys = Vec::new();
        while keys.len() < max
            && let Some((at_ms, _)) = self.wakes.first()
            && *at_ms <= now_ms
            && let Some((_, key)) = self.wakes.pop_first()
        {
            let Some(open_key) = self.open.get_mut(&key) else {
                continue;
            };
            if matches!(open_key.resolution, Resolution::Due(at_ms) if at_ms <= now_ms) {
                open_key.resolution = Resolution::Running;
                keys.push((key.clone(), Arc::clone(&open_key.preference)));
            }
            self.ready.push_back(key);
        }
        keys
    }

    /// Whether the key's next resolution has to commit a tombstone.
    ///
    /// Rule: if the nodes have collected a delete that may be from before a watch resumed, the watch commits a new tombstone and delivers
    /// that instead. Otherwise an older delete could follow a newer one that the client received before it resumed, whose version no node
    /// knows any more.
    pub(super) fn needs_tombstone(&self, key: &Key) -> bool {
        let is_absent = |open_key: &&OpenKey| open_key.agreed == Some(Ballot::ZERO);
        let newest = self.open.get(key).filter(is_absent).and_then(OpenKey::newest_proven);
        newest.is_some_and(|newest| self.delivered.may_be_old(newest)) && self.last_delivery(key).is_none()
    }

    /// Records the result of a resolution that began at `begun_ms`. `responses` has the nodes' records, or is `None` if the read failed.
    pub(super) fn record_resolution(
        &mut self,
        now_ms: u64,
        begun_ms: u64,
        key: &Key,
        responses: Option<&[(usize, Held)]>,
    ) {
        let Some(open_key) = self.open.get(key) else { return };
        let preference = Arc::clone(&open_key.preference);
        let responses = responses.unwrap_or_default();
        // The records count as acceptances. The read has brought the newest version to a quorum, but the feeds of that quorum may lag or
        // have holes, so they alone might never prove it.
        for (node, held) in responses {
            if let Some(state) = &held.state {
                let change = Arc::new(AcceptedChange {
                    commit: 0,
                    key: key.clone(),
                    accepted: held.accepted,
                    state: state.clone(),
                });
                self.record_from_read(now_ms, *node, &change, &preference);
            }
        }
        let Some(open_key) = self.open.get_mut(key) else { return };
        let held = agreed(key, responses, &preference);
        open_key.agreed = open_key.agreed.max(held.map(|(version, _)| version));
        // A quorum that holds nothing agrees on version zero, below every reported delete. So the floors are checked first, or a delete
        // that was chosen and collected would become idle below.
        let agreed = open_key.collected_delete(responses).or(held);
        if let Some((agreed, ballot)) = agreed {
            if let Some(seen) = open_key.versions.get_mut(&agreed) {
                // A quorum of the present list holds it, so it is chosen. This is the only proof for a version of an earlier ring, whose
                // acceptances in the feeds do not count.
                seen.idle = false;
                seen.proven.get_or_insert((now_ms, ballot));
            }
            // A version that was reported before the read began, and is newer than the read's result, is not chosen so far. If it is chosen
            // later, a node will report it. A version that was reported after the read began stays undecided, because the read may have
            // missed it.
            let is_idle = |(version, seen): (&Ballot, &SeenVersion)| {
                // In the joint phase a delete may also have been collected, which the new nodes' floors show only afterwards.
                let may_be_collected = preference.lists.is_joint() && seen.change.state.is_tombstone();
                let waits = seen.proven.is_none() && !seen.idle && !may_be_collected;
                (waits && *version > agreed && seen.last_ms < begun_ms).then_some(*version)
            };
            let idle: Vec<Ballot> = open_key.versions.iter().filter_map(is_idle).collect();
            for version in idle {
                self.mark_idle(key, version);
            }
        }
        let Some(open_key) = self.open.get_mut(key) else { return };
        if open_key.versions.values().all(|seen| seen.idle) {
            // The next acceptance that a node reports schedules another resolution.
            open_key.resolution = Resolution::Idle;
            return;
        }
        let due = now_ms + if agreed.is_some() { RESOLVE_AFTER_MS } else { RESOLVE_RETRY_MS };
        open_key.resolution = Resolution::Due(due);
        self.wakes.insert((due, key.clone()));
        self.ready.push_back(key.clone());
    }

    /// The position of a watcher that has received every delivery so far.
    pub(super) fn position(&self) -> Position {
        let cursors: Vec<Option<Cursor>> = self.feeds.iter().map(FeedProgress::resume_at).collect();
        // The cursors stop before the oldest undecided version of any key, so a resumed watcher reads some delivered versions again. The
        // position lists those, or the client would get them twice.
        let is_beyond = |(node, commit): &(usize, u64)| cursors[*node].is_none_or(|cursor| *commit > cursor.commit);
        let may_come_again = |acceptances: &[(usize, u64)]| acceptances.is_empty() || acceptances.iter().any(is_beyond);
        let listed = self.recent.iter().filter(|recent| may_come_again(&recent.acceptances));
        // List each key's newest delivery, because it also rules out the older ones.
        let newest_of = |recent: &RecentDelivery| {
            let mut newest_first = self.recent.iter().rev();
            let newest = newest_first.find(|newer| newer.key == recent.key)?;
            Some((newest.key, newest.version))
        };
        let delivered: BTreeMap<u64, Ballot> = listed.filter_map(newest_of).collect();
        let (undecided_up_to, all_undecided_up_to) = self.undecided_bounds();
        let known = |(feed, cursor): (&FeedProgress, &Option<Cursor>)| cursor.map(|cursor| (feed.name_hash, cursor));
        let mut cursors: Vec<_> = self.feeds.iter().zip(&cursors).filter_map(known).collect();
        Position {
            ring: Some(self.ring_mark(&mut cursors)),
            cursors,
            newest: self.newest,
            complete_up_to: self.complete_up_to,
            undecided_up_to,
            all_undecided_up_to,
            has_undecided_delete: self.has_undecided_delete,
            delivered: delivered.into_iter().collect(),
        }
    }

    /// The position's bounds on undecided versions: one per key, and one for all keys.
    fn undecided_bounds(&self) -> (Vec<(u64, HlcTime)>, HlcTime) {
        let mut by_key: BTreeMap<u64, HlcTime> = BTreeMap::new();
        for (key, time) in self.idle_of.iter().chain(&self.undecided_up_to) {
            let undecided_up_to = by_key.entry(*key).or_default();
            *undecided_up_to = (*time).max(*undecided_up_to);
        }
        if by_key.len() <= MAX_LISTED_IN_POSITION {
            return (by_key.into_iter().collect(), self.all_undecided_up_to);
        }
        // Every event carries a position, so it must stay small. One bound for all keys is still safe: at worst, it marks deliveries of
        // other keys as conflated.
        let newest = by_key.values().copied().max().unwrap_or_default();
        (Vec::new(), self.all_undecided_up_to.max(newest))
    }

    /// Whether a version is undecided whose key is no longer known, so that it cannot be resolved.
    fn has_forgotten_versions(&self) -> bool {
        !self.undecided_up_to.is_empty() || self.all_undecided_up_to > HlcTime::ZERO
    }

    /// A version of the key up to this may have been chosen without having been reported since.
    pub(super) fn undecided_bound_of(&self, key: &Key) -> HlcTime {
        if self.undecided_up_to.is_empty() {
            return self.all_undecided_up_to;
        }
        self.undecided_up_to.get(&hash(key)).copied().unwrap_or_default().max(self.all_undecided_up_to)
    }

    fn last_delivery(&self, key: &Key) -> Option<LastDelivery> {
        self.delivered.last(key).or_else(|| {
            let before = || self.delivered_before.get(&hash(key));
            if self.delivered_before.is_empty() { None } else { before() }
                .map(|version| LastDelivery { version: *version, deleted: false })
        })
    }

    /// Marks a version as not chosen so far. Deliveries do not wait for it, but it is remembered while there is room.
    fn mark_idle(&mut self, key: &Key, version: Ballot) {
        let Some(seen) = self.open.get_mut(key).and_then(|open_key| open_key.versions.get_mut(&version)) else {
            return;
        };
        seen.idle = true;
        self.has_undecided_delete |= seen.change.state.is_tombstone();
        // A failed write can stay on one node for ever. If positions kept waiting before its commit, they would soon be older than anything
        // that the feeds keep. So they move on, and carry the version's time from `idle_of` instead.
        for acceptance in &mut seen.acceptances {
            if let Some(commit) = acceptance.commit.take() {
                self.feeds[acceptance.node].no_longer_needs(commit);
            }
        }
        let idle = self.idle_of.entry(hash(key)).or_default();
        *idle = version.time.max(*idle);
        self.idle.push_back((key.clone(), version));
        if self.idle.len() > MAX_IDLE
            && let Some((key, version)) = self.idle.pop_front()
        {
            self.forget_idle(&key, version);
        }
    }

    fn close_if_empty(&mut self, key: &Key) {
        if self.open.get(key).is_some_and(|open_key| open_key.versions.is_empty()) {
            self.open.remove(key);
        }
    }

    fn forget_idle(&mut self, key: &Key, version: Ballot) {
        let Some(open_key) = self.open.get(key) else { return };
        if open_key.versions.get(&version).is_some_and(|seen| seen.idle) {
            // The version can still be chosen, and the acceptances that are dropped here will not be reported again. Its time is kept, so
            // that the key's next delivery is marked as conflated instead of claiming that nothing was missed.
            let undecided_up_to = self.undecided_up_to.entry(hash(key)).or_default();
            *undecided_up_to = version.time.max(*undecided_up_to);
            if self.undecided_up_to.len() > MAX_IDLE {
                let newest = self.undecided_up_to.drain().map(|(_, time)| time).max();
                self.all_undecided_up_to = self.all_undecided_up_to.max(newest.unwrap_or_default());
            }
            self.drop_version(key, version);
            self.close_if_empty(key);
        }
    }

    fn drop_version(&mut self, key: &Key, version: Ballot) {
        let Some(seen) = self.open.get_mut(key).and_then(|open_key| open_key.versions.remove(&version)) else {
            return;
        };
        self.open_versions -= 1;
        self.open_bytes -= seen.change.state.size_bytes();
        for acceptance in seen.acceptances {
            if let Some(commit) = acceptance.commit {
                self.feeds[acceptance.node].no_longer_needs(commit);
            }
        }
    }
}

/// The newest version that a quorum of the responses holds under one ballot, and that ballot; zero when a quorum holds nothing.
fn agreed(key: &Key, responses: &[(usize, Held)], preference: &Preference) -> Option<(Ballot, Ballot)> {
    let holds = |node: usize, ballot: Ballot| responses.iter().any(|(of, held)| *of == node && held.accepted == ballot);
    // The ballots must match, not only the versions. A version that a majority has accepted at different ballots may not be chosen, and a later
    // prepare may still replace it.
    let is_agreed = |held: &&Held| preference.is_quorum(|node| holds(node, held.accepted));
    let version = |held: &Held| held.state.as_ref().map_or(Ballot::ZERO, |state| version_of(key, state));
    let agreed = responses.iter().map(|(_, held)| held).filter(is_agreed);
    agreed.map(|held| (version(held), held.accepted)).max()
}

fn hash(key: &Key) -> u64 {
    stable_hash(key.as_text().as_bytes())
}
