//! Protects a narrow link from the nodes' responses. A request is tiny whatever it fetches, so this uses the sizes of earlier responses.
//!
//! Nothing here applies while responses arrive quickly.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;
use register::Key;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The bytes that operations may fetch at a time: 0.4 s at 10 Mbit/s. A larger value is fetched alone.
const FETCHED_BYTES: u32 = 512 << 10;
/// The most keys whose sizes are remembered.
const SIZES_MAX: NonZeroUsize = NonZeroUsize::new(4_096).expect("it is not zero");

/// The link from all nodes to this kvfront.
#[derive(Debug)]
pub(super) struct Downlink {
    sizes: Mutex<Sizes>,
    room: Arc<Semaphore>,
}

#[derive(Debug)]
struct Sizes {
    by_key: LruCache<Key, usize>,
    /// The largest recent value. It halves with each smaller one.
    recent: usize,
}

impl Downlink {
    pub(super) fn new() -> Self {
        Self {
            sizes: Mutex::new(Sizes { by_key: LruCache::new(SIZES_MAX), recent: 0 }),
            room: Arc::new(Semaphore::new(FETCHED_BYTES as usize)),
        }
    }

    /// Remembers the size of a value that a node has sent.
    pub(super) fn record(&self, key: Option<&Key>, bytes: usize) {
        let mut sizes = self.sizes.lock();
        sizes.recent = bytes.max(sizes.recent / 2);
        if let Some(key) = key {
            sizes.by_key.put(key.clone(), bytes);
        }
    }

    /// The last size of a key's value. An unknown one counts as empty or, with `may_guess`, like the recent ones.
    pub(super) fn size_of(&self, key: &Key, may_guess: bool) -> usize {
        let mut sizes = self.sizes.lock();
        let guess = if may_guess { sizes.recent } else { 0 };
        sizes.by_key.get(key).copied().unwrap_or(guess)
    }

    pub(super) fn try_reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.room).try_acquire_many_owned(permits(bytes)).ok()
    }

    pub(super) async fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.room).acquire_many_owned(permits(bytes)).await.ok()
    }
}

fn permits(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX).min(FETCHED_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_value_is_fetched_alone_and_a_known_small_one_is_not_taken_for_large() {
        let (link, [small, large, unknown]) = (Downlink::new(), ["s", "l", "u"].map(Key::data));
        link.record(Some(&small), 10);
        link.record(Some(&large), 1_000_000);
        assert_eq!([&small, &large, &unknown].map(|key| link.size_of(key, true)), [10, 1_000_000, 1_000_000]);
        assert_eq!(link.size_of(&unknown, false), 0);
        let first = link.try_reserve(1_000_000).unwrap();
        assert!(link.try_reserve(1_000_000).is_none());
        drop(first);
        assert!(link.try_reserve(1_000_000).is_some());
    }
}
