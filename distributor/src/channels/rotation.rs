//! Spreads the messages of a destination over its endpoints.
//!
//! Each process keeps its own record of failed endpoints. It only decides which one is tried first, so losing it loses no message.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use clock::Timestamp;
use lru::LruCache;
use parking_lot::Mutex;

/// Most destinations whose rotation is remembered.
const ROTATIONS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).unwrap();
/// How long an endpoint that has failed is tried last.
const AVOIDED_FOR: Duration = Duration::from_secs(30);

/// The rotations by destination. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Rotations(Arc<Mutex<LruCache<String, Rotation>>>);

impl Default for Rotations {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(LruCache::sparse(ROTATIONS_MAX))))
    }
}

impl Rotations {
    /// The indexes of a destination's `urls`, in the order in which its next message tries them.
    pub(crate) fn take_turn(&self, destination: &str, urls: &[String], now: Timestamp) -> Vec<usize> {
        self.with(destination, urls, |rotation| rotation.take_turn(now))
    }

    /// Records whether one of `urls` has failed.
    pub(crate) fn record(&self, destination: &str, urls: &[String], index: usize, failed_at: Option<Timestamp>) {
        let until = failed_at.map(|at| at + AVOIDED_FOR);
        self.with(destination, urls, |rotation| rotation.avoided_until[index] = until);
    }

    /// Starts a new rotation if the destination's endpoints have changed.
    fn with<T>(&self, destination: &str, urls: &[String], work: impl FnOnce(&mut Rotation) -> T) -> T {
        let mut rotations = self.0.lock();
        let rotation = rotations.get_or_insert_mut(destination.to_owned(), || Rotation::new(urls));
        if rotation.urls != urls {
            *rotation = Rotation::new(urls);
        }
        work(rotation)
    }
}

/// Whose turn it is among the endpoints of one destination.
#[derive(Debug)]
struct Rotation {
    urls: Vec<String>,
    /// For each URL that has failed: until when it is tried last.
    avoided_until: Vec<Option<Timestamp>>,
    next: usize,
}

impl Rotation {
    fn new(urls: &[String]) -> Self {
        Self { urls: urls.to_vec(), avoided_until: vec![None; urls.len()], next: 0 }
    }

    /// The indexes of the URLs, in the order in which a message tries them.
    fn take_turn(&mut self, now: Timestamp) -> Vec<usize> {
        let count = self.urls.len();
        let mut order: Vec<usize> = (0..count).map(|step| (self.next + step) % count).collect();
        order.sort_by_key(|index| self.avoided_until[*index].filter(|until| *until > now));
        self.next = order[0] + 1;
        if let Some(until) = &mut self.avoided_until[order[0]] {
            // Only this message finds out whether the endpoint is back.
            *until = now + AVOIDED_FOR;
        }
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_others_share_the_load_of_a_failed_endpoint_until_one_message_probes_it() {
        let mut rotation = Rotation::new(&["a", "b", "c"].map(str::to_owned));
        let (start, later) = (Timestamp::EPOCH, Timestamp::EPOCH + AVOIDED_FOR);
        let firsts = |rotation: &mut Rotation, now| [(); 6].map(|()| rotation.take_turn(now)[0]);
        assert_eq!(firsts(&mut rotation, start), [0, 1, 2, 0, 1, 2]);
        rotation.avoided_until[1] = Some(later);
        assert_eq!(firsts(&mut rotation, start), [0, 2, 0, 2, 0, 2]);
        assert_eq!(firsts(&mut rotation, later), [0, 1, 2, 0, 2, 0]);
        assert_eq!(rotation.take_turn(later), [2, 0, 1], "it is still the last resort");
    }
}
