//! The last delivery of each key, for a bounded number of keys.

use std::collections::HashMap;

use register::{Ballot, HlcTime, Key};

/// Most keys remembered, in each of two generations.
const MAX_KEYS: usize = 8_192;

/// The last delivery of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LastDelivery {
    pub(super) version: Ballot,
    /// The delivery was a deletion.
    pub(super) deleted: bool,
}

/// The last delivery of the keys that changed last: two generations, of which the older one is forgotten when the younger is full.
#[derive(Debug, Default)]
pub(super) struct Delivered {
    young: HashMap<Key, LastDelivery>,
    old: HashMap<Key, LastDelivery>,
    /// Of keys that are not remembered, nothing newer than this was delivered.
    forgotten_up_to: HlcTime,
}

impl Delivered {
    /// The state of a new watcher. Nothing newer than `forgotten_up_to` was delivered before it began.
    pub(super) fn since(forgotten_up_to: HlcTime) -> Self {
        Self {
            forgotten_up_to,
            ..Self::default()
        }
    }

    pub(super) fn last(&self, key: &Key) -> Option<LastDelivery> {
        self.young.get(key).or_else(|| self.old.get(key)).copied()
    }

    /// Whether a version of a key that is not remembered may have been delivered before.
    pub(super) fn may_be_old(&self, version: Ballot) -> bool {
        version.time <= self.forgotten_up_to
    }

    pub(super) fn note(&mut self, key: &Key, last: LastDelivery) {
        if self.young.len() >= MAX_KEYS {
            let forgotten = std::mem::replace(&mut self.old, std::mem::take(&mut self.young));
            let newest = forgotten.values().map(|last| last.version.time).max();
            self.forgotten_up_to = self.forgotten_up_to.max(newest.unwrap_or_default());
        }
        self.young.insert(key.clone(), last);
    }
}
