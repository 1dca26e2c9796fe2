//! Selects the next version of a key to deliver, and decides whether it directly follows the last one or is marked `conflated`.

use std::sync::Arc;

use register::{Ballot, HlcTime, Key};

use super::super::delivered::LastDelivery;
use super::super::open_key::{Acceptance, Resolution, VersionOutcome};
use super::{Delivery, MAX_LISTED_IN_POSITION, Merger, RESOLVE_AFTER_MS, RecentDelivery, hash};

impl Merger {
    /// The next change to deliver. Once it is given out, [`Self::position`] is the one after it.
    pub(in crate::watch) fn next(&mut self, now_ms: u64) -> Option<Delivery> {
        self.end_holes(now_ms);
        self.end_transition();
        while let Some(key) = self.ready.pop_front() {
            if let Some((version, follows)) = self.choose(now_ms, &key) {
                let last = self.last_delivery(&key);
                let was_deleted = last.is_some_and(|last| last.deleted);
                let last_time = last.map_or(HlcTime::ZERO, |last| last.version.time);
                // A version that was forgotten may have been chosen since.
                let follows = follows && last_time >= self.undecided_bound_of(&key);
                let delivery = self.deliver(&key, version, follows);
                // The key's next version may be proven already. No further acceptance would then put the key back into the queue.
                self.ready.push_front(key);
                // A tombstone after a tombstone is no change. If it is conflated, the key may have had a value in between, which the client
                // must learn.
                if let Some(delivery) = delivery
                    && !(was_deleted && delivery.change.state.is_tombstone() && !delivery.conflated)
                {
                    return Some(delivery);
                }
            }
        }
        None
    }

    /// The version of a key to deliver next, and whether it certainly follows the last one.
    fn choose(&mut self, now_ms: u64, key: &Key) -> Option<(Ballot, bool)> {
        self.held.remove(key);
        let (undecided_up_to, hidden_up_to) = (self.undecided_bound_of(key), self.hidden_up_to());
        loop {
            let last = self.last_delivery(key);
            let open_key = self.open.get_mut(key)?;
            let (oldest, proven_ms, proven_ballot) = open_key.oldest_proven()?;
            // The client may have received this version and newer ones, before it resumed or before the key was forgotten here. Starting
            // with the oldest could then take the key backwards.
            if last.is_none() && self.delivered.may_be_old(oldest) {
                return self.choose_newest(now_ms, key);
            }
            let (&first, _) = open_key.versions.first_key_value()?;
            let last = last.map(|last| last.version);
            let feeds = &self.feeds;
            // A feed's silence about a version counts only if neither a hole nor an unread feed of an earlier ring can hide one. Otherwise
            // a chosen version could be left out without the mark `conflated`.
            let is_complete =
                |node: usize| feeds[node].is_complete_after(last) && last.unwrap_or_default() >= hidden_up_to;
            if first == oldest {
                let follows = open_key.follows(oldest, last, &self.delivered, is_complete);
                // Direct reads of nodes are ahead of their feeds. Wait for the feeds, which will soon reveal whether a version is missing.
                if !follows
                    && !open_key.skipped
                    && let Some(until_ms) = open_key.may_wait_until(now_ms)
                {
                    return self.hold(key, until_ms);
                }
                return Some((oldest, follows));
            }
            // An unproven version is older than the proven one. It may have been chosen too, so it is decided first: once the newer one is
            // delivered, it is too late for the older one.
            let is_past = |node| is_complete(node) && feeds[node].as_of_ms > Some(proven_ms);
            let outcome = open_key.outcome(first, proven_ballot, is_complete, is_past);
            // A version from before the resume may already have been delivered, followed by newer ones. Or its other acceptances were reported
            // before the resume.
            let is_old = last.is_none() && self.delivered.may_be_old(first);
            match outcome {
                VersionOutcome::TookEffect if !is_old => {
                    let follows = open_key.follows(first, last, &self.delivered, is_complete);
                    if !follows
                        && !open_key.skipped
                        && let Some(until_ms) = open_key.may_wait_until(now_ms)
                    {
                        return self.hold(key, until_ms);
                    }
                    return Some((first, follows));
                }
                // A node that is down may be the only one that could decide it. So the wait is limited, or one failed write would block the
                // key until that node returns.
                VersionOutcome::Undecided => match open_key.may_wait_until(now_ms) {
                    Some(until_ms) => return self.hold(key, until_ms),
                    None => open_key.skipped = true,
                },
                // Only a version that certainly had no effect is dropped silently. Up to the bound, acceptances were forgotten, so a
                // version may look dead although a quorum has accepted it.
                VersionOutcome::Dead if first.time > undecided_up_to => {}
                _ => open_key.skipped = true,
            }
            self.drop_version(key, first);
        }
    }

    /// Defers the key until a feed advances, or until this time.
    fn hold(&mut self, key: &Key, until_ms: u64) -> Option<(Ballot, bool)> {
        self.held.insert(key.clone());
        self.wakes.insert((until_ms, key.clone()));
        None
    }

    /// The version to deliver of a key when it is not known what was delivered before the resume: the newest, once a quorum agrees that
    /// nothing newer was chosen.
    fn choose_newest(&mut self, now_ms: u64, key: &Key) -> Option<(Ballot, bool)> {
        // The next resolution commits a tombstone, which is newer than anything that the client can have received.
        if self.needs_tombstone(key) {
            return None;
        }
        let hides_nothing = self.hidden_up_to().is_zero();
        let open_key = self.open.get_mut(key)?;
        let newest = open_key.newest_proven()?;
        // The feeds may still be replaying old versions. Until a read has shown that nothing newer is chosen, the client may already have a
        // newer version than this one.
        if open_key.agreed.is_none_or(|agreed| newest < agreed) {
            // More acceptances cannot replace that read, so the first resolution starts at once, without the usual delay.
            let is_first =
                matches!(open_key.resolution, Resolution::Due(at_ms) if at_ms == open_key.opened_ms + RESOLVE_AFTER_MS);
            if is_first && now_ms < open_key.opened_ms + RESOLVE_AFTER_MS {
                open_key.resolution = Resolution::Due(now_ms);
                self.wakes.insert((now_ms, key.clone()));
            }
            return None;
        }
        let (oldest, ..) = open_key.oldest_proven()?;
        // All older versions are skipped, and the client may not have received them. If there are any, the delivery is conflated.
        let is_only = oldest == newest && open_key.versions.keys().all(|version| *version >= newest);
        let feeds = &self.feeds;
        let follows = is_only
            && hides_nothing
            && open_key.follows(newest, None, &self.delivered, |node| feeds[node].is_complete_after(None));
        if is_only
            && !follows
            && let Some(until_ms) = open_key.may_wait_until(now_ms)
        {
            return self.hold(key, until_ms);
        }
        Some((newest, follows))
    }

    fn deliver(&mut self, key: &Key, version: Ballot, follows: bool) -> Option<Delivery> {
        let open_key = self.open.get(key)?;
        let seen = open_key.versions.get(&version)?;
        let change = Arc::clone(&seen.change);
        let by_feed = |acceptance: &Acceptance| acceptance.commit.map(|commit| (acceptance.node, commit));
        let acceptances = seen.acceptances.iter().filter_map(by_feed).collect();
        // Older versions can never be delivered after this one. If they stayed open, they would hold the position back for ever.
        let passed: Vec<Ballot> = open_key.versions.range(..=version).map(|(version, _)| *version).collect();
        for version in passed {
            self.drop_version(key, version);
        }
        if let Some(open_key) = self.open.get_mut(key) {
            open_key.skipped = false;
        }
        self.close_if_empty(key);
        // An undecided version below this one cannot be chosen any more, so positions need not carry its bound.
        for bounds in [&mut self.idle_of, &mut self.undecided_up_to] {
            if !bounds.is_empty() && bounds.get(&hash(key)).is_some_and(|time| *time <= version.time) {
                bounds.remove(&hash(key));
            }
        }
        self.has_undecided_delete &= !self.idle_of.is_empty() || self.has_forgotten_versions();
        let deleted = change.state.is_tombstone();
        self.delivered.record(key, LastDelivery { version, deleted });
        self.newest = self.newest.max(version.time);
        self.recent.push_back(RecentDelivery { key: hash(key), version, acceptances });
        if self.recent.len() > MAX_LISTED_IN_POSITION {
            self.recent.pop_front();
        }
        Some(Delivery { change, conflated: !follows })
    }
}

#[cfg(test)]
mod tests {
    use register::message::AcceptedChange;
    use register::{Lineage, RequestId, State};

    use super::super::super::open_key::HOLD_MS;
    use super::super::super::position::Position;
    use super::super::super::tests::{preference, ring};
    use super::*;

    /// The node's feed reports a state that was made by changes at these times.
    fn report(merger: &mut Merger, node: usize, changes_ms: &[u64]) {
        let (mut lineage, mut version) = (Lineage::default(), Ballot::ZERO);
        for &ms in changes_ms {
            (version.time, version.incarnation) = (HlcTime::from_unix_ms(ms), 1);
            lineage.push(version, RequestId(ms));
        }
        let state = State { value: Some("1".into()), version, fence: 0, expires_at_ms: None, lineage };
        let change = AcceptedChange { commit: 1, key: Key::data("k"), accepted: version, state };
        merger.record_from_feed(0, node, &Arc::new(change), &preference());
    }

    fn deliveries(merger: &mut Merger, now_ms: u64) -> Vec<(u64, bool)> {
        merger.take_due_resolutions(now_ms, 1);
        let all = std::iter::from_fn(|| merger.next(now_ms));
        all.map(|delivery| (delivery.change.state.version.time.unix_ms(), delivery.conflated)).collect()
    }

    #[test]
    fn a_change_that_only_the_third_node_had_is_delivered_or_marked() {
        let mut merger = Merger::new(ring(), &Position::default());
        report(&mut merger, 0, &[10, 20]);
        report(&mut merger, 1, &[10, 20]);
        assert_eq!(deliveries(&mut merger, 0), []);
        assert_eq!(deliveries(&mut merger.clone(), HOLD_MS), [(20, true)]);
        report(&mut merger, 2, &[10]);
        assert_eq!(deliveries(&mut merger, 0), [(10, false), (20, false)]);
    }
}
