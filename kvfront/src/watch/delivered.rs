//! The last delivery of each key, for a bounded number of keys.

use std::collections::HashMap;

use register::{Ballot, HlcTime, Key};

/// Most keys remembered, in each of two generations.
const MAX_KEYS: usize = 8_192;

/// The last delivery of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LastDelivery {
    pub(super) version: Ballot,
    /// The delivery was a deletion, and no gap has followed it.
    pub(super) deleted: bool,
}

/// The last delivery of the keys that changed last: two generations, of which the older one is forgotten when the younger is full.
#[derive(Debug, Clone, Default)]
pub(super) struct Delivered {
    young: HashMap<Key, LastDelivery>,
    old: HashMap<Key, LastDelivery>,
    /// An upper bound of the delivered versions of forgotten keys.
    forgotten_up_to: HlcTime,
    /// Deliveries up to this may precede a gap, in which other watchers delivered newer versions.
    gap_after: HlcTime,
}

impl Delivered {
    /// The state of a new watcher. Nothing newer than `forgotten_up_to` was delivered before it began.
    pub(super) fn since(forgotten_up_to: HlcTime) -> Self {
        Self { forgotten_up_to, ..Self::default() }
    }

    pub(super) fn keys(&self) -> usize {
        self.young.len() + self.old.len()
    }

    pub(super) fn last(&self, key: &Key) -> Option<LastDelivery> {
        self.young.get(key).or_else(|| self.old.get(key)).copied()
    }

    /// Whether a version of a key that is not remembered may have been delivered before.
    pub(super) fn may_be_old(&self, version: Ballot) -> bool {
        version.time <= self.forgotten_up_to
    }

    /// Records a gap. Nothing newer than `newest` was delivered before it.
    pub(super) fn record_gap(&mut self, newest: HlcTime) {
        self.gap_after = newest;
        // A key may have returned in the gap.
        for last in self.young.values_mut().chain(self.old.values_mut()) {
            last.deleted = false;
        }
    }

    /// Whether [`Self::absorb`] would leave [`Self::may_be_old`] of both unchanged for versions after `finished`.
    pub(super) fn can_absorb(&self, other: &Self, finished: HlcTime) -> bool {
        self.combined_bound(other) <= finished.max(self.forgotten_up_to.min(other.forgotten_up_to))
    }

    /// Adds the deliveries of `other`, and forgets those of both that precede a gap.
    pub(super) fn absorb(&mut self, other: &Self) {
        self.forgotten_up_to = self.combined_bound(other);
        let gap_after = std::mem::take(&mut self.gap_after);
        if gap_after > HlcTime::ZERO {
            self.young.retain(|_, last| last.version.time > gap_after);
            self.old.retain(|_, last| last.version.time > gap_after);
        }
        for (key, theirs) in other.old.iter().chain(&other.young) {
            if theirs.version.time > other.gap_after && self.last(key).is_none_or(|ours| ours.version < theirs.version)
            {
                self.record(key, *theirs);
            }
        }
    }

    fn combined_bound(&self, other: &Self) -> HlcTime {
        let bound = |of: &Self| of.forgotten_up_to.max(of.gap_after);
        bound(self).max(bound(other))
    }

    pub(super) fn record(&mut self, key: &Key, last: LastDelivery) {
        if self.young.len() >= MAX_KEYS {
            let forgotten = std::mem::replace(&mut self.old, std::mem::take(&mut self.young));
            let newest = forgotten.values().map(|last| last.version.time).max();
            self.forgotten_up_to = self.forgotten_up_to.max(newest.unwrap_or_default());
        }
        self.young.insert(key.clone(), last);
    }
}
