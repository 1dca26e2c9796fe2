//! The last known state of recently written keys, which saves the read before a compare-and-swap.
//!
//! A cached state is only a guess. It can lead to a write, which the store checks, but never directly to a response.

use lru::LruCache;

use crate::model::record::{Key, Record};
use crate::store::Version;

/// The memory for cached records.
const CAPACITY_BYTES: usize = 8 << 20;

/// A record, and the version that a write must expect to replace it.
#[derive(Debug, Clone, Default)]
pub(super) struct State {
    pub(super) version: Option<Version>,
    pub(super) record: Record,
}

pub(super) struct Cache {
    states: LruCache<Key, State>,
    bytes: usize,
}

impl Cache {
    pub(super) fn new() -> Self {
        Self { states: LruCache::unbounded(), bytes: 0 }
    }

    pub(super) fn take(&mut self, key: &Key) -> Option<State> {
        self.states.pop(key).inspect(|state| self.bytes -= state.record.size_bytes(key))
    }

    pub(super) fn insert(&mut self, key: &Key, state: State) {
        self.take(key);
        self.bytes += state.record.size_bytes(key);
        self.states.put(key.clone(), state);
        while self.bytes > CAPACITY_BYTES
            && let Some((key, state)) = self.states.pop_lru()
        {
            self.bytes -= state.record.size_bytes(&key);
        }
    }
}
