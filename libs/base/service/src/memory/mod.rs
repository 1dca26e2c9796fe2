//! How much memory a server may spend on its clients.
//!
//! Work reserves its estimated size in a [`Pool`]. It is admitted if it fits the pool, and if the process's measured memory is below the
//! high-water mark. The estimate covers what is not allocated yet; the measurement covers caches, streams and wrong estimates.
//!
//! A nearly empty pool admits anything. So the largest valid request still passes, and a process that is full of other data keeps serving.

mod process;
mod scale;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub(crate) use process::parse_limit;
pub use process::{hard_limit_bytes, set_limit};
pub use scale::{is_small, scaled, scaled_to};

/// Marks a 503 that was caused by load and not by a fault, so that lb does not eject its sender.
pub const OVERLOADED_HEADER: &str = "x-overloaded";

/// The detail of such a 503.
pub const OVERLOADED_DETAIL: &str = "the server is at its limit of memory (SERVICE_MEMORY) or connections; this request was not processed, try again shortly";

/// The following shares of the limit are in sixteenths.
const WHOLE: usize = 16;
/// The high-water mark for requests. The rest is for admitted work, rejections and the kernel's socket buffers.
const HIGH_WATER: usize = 10;
/// The mark for connections. It leaves room for 10,000 watchers in 256 MiB.
const FULL: usize = 13;
const REQUESTS: usize = 4;
const BODIES: usize = 6;
const RESPONSES: usize = 2;
/// A pool counts as nearly empty below its size divided by this.
const NEARLY_EMPTY: usize = 8;

/// The limit of this process: `SERVICE_MEMORY`, or else that of its cgroup, or else a quarter of the machine's memory.
#[must_use]
pub fn limit_bytes() -> usize {
    process::limit_bytes()
}

/// Whether this process is above its high-water mark.
#[must_use]
pub fn is_short() -> bool {
    !Gauge::of_process().has_room_for(0)
}

/// The memory limit of a process, and the way to measure its use.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gauge {
    pub(crate) limit_bytes: usize,
    pub(crate) resident_bytes: fn() -> usize,
}

impl Gauge {
    pub(crate) fn of_process() -> Self {
        Self { limit_bytes: process::limit_bytes(), resident_bytes: process::resident_bytes }
    }

    fn share(self, sixteenths: usize) -> usize {
        self.limit_bytes / WHOLE * sixteenths
    }

    /// Whether the process stays below the high-water mark with so many more bytes.
    pub(crate) fn has_room_for(self, bytes: usize) -> bool {
        (self.resident_bytes)().saturating_add(bytes) <= self.share(HIGH_WATER)
    }

    /// Whether there is no room even for idle connections.
    pub(crate) fn is_full(self) -> bool {
        (self.resident_bytes)() > self.share(FULL)
    }
}

/// The pools of one server. They are separate, so that slow uploads and downloads cannot block small requests.
#[derive(Debug)]
pub struct Budget {
    /// For requests in progress.
    pub requests: Arc<Pool>,
    /// For large request bodies.
    pub bodies: Arc<Pool>,
    /// For large responses that their clients have not read yet.
    pub responses: Arc<Pool>,
}

impl Budget {
    /// Empty pools, sized by `SERVICE_MEMORY`, or else the limit of the process's cgroup, or else a quarter of the machine's memory.
    #[must_use]
    pub fn of_process() -> Self {
        Self::new(Gauge::of_process())
    }

    pub(crate) fn new(gauge: Gauge) -> Self {
        let pool = |share| Arc::new(Pool { gauge, size_bytes: gauge.share(share), used_bytes: AtomicUsize::new(0) });
        Self { requests: pool(REQUESTS), bodies: pool(BODIES), responses: pool(RESPONSES) }
    }
}

/// Memory for one kind of work.
#[derive(Debug)]
pub struct Pool {
    gauge: Gauge,
    size_bytes: usize,
    used_bytes: AtomicUsize,
}

impl Pool {
    /// Reserves so many bytes, unless they do not fit.
    #[must_use]
    pub fn reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        Some(self.reserve_nothing()).filter(|reservation| reservation.grow_to(bytes))
    }

    pub(crate) fn reserve_nothing(self: &Arc<Self>) -> Reservation {
        Reservation { pool: Arc::clone(self), bytes: AtomicUsize::new(0) }
    }
}

/// A part of a [`Pool`], released when it is dropped.
#[derive(Debug)]
pub struct Reservation {
    pool: Arc<Pool>,
    bytes: AtomicUsize,
}

impl Reservation {
    /// Returns whether so many bytes fit now, and reserves them if so.
    pub(crate) fn grow_to(&self, bytes: usize) -> bool {
        let (pool, held) = (&*self.pool, self.bytes());
        let more = bytes.min(self.max_bytes()).saturating_sub(held);
        let grown = pool.used_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, |used| {
            let is_nearly_empty = used.saturating_sub(held) < pool.size_bytes / NEARLY_EMPTY;
            (is_nearly_empty || used + more <= pool.size_bytes && pool.gauge.has_room_for(more)).then_some(used + more)
        });
        if grown.is_ok() {
            self.bytes.fetch_add(more, Ordering::Relaxed);
        }
        grown.is_ok()
    }

    /// Counts memory that is in use already, whether or not it fits.
    pub(crate) fn force_to(&self, bytes: usize) {
        let more = bytes.min(self.max_bytes()).saturating_sub(self.bytes());
        self.pool.used_bytes.fetch_add(more, Ordering::Relaxed);
        self.bytes.fetch_add(more, Ordering::Relaxed);
    }

    /// One client never takes the whole pool, and two of the largest requests do not fit together.
    pub(crate) fn max_bytes(&self) -> usize {
        self.pool.size_bytes / 3 * 2
    }

    /// Moves the reserved bytes to a new owner.
    pub(crate) fn take(&self) -> Self {
        Self { pool: Arc::clone(&self.pool), bytes: AtomicUsize::new(self.bytes.swap(0, Ordering::Relaxed)) }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn release(&self) {
        let bytes = self.bytes.swap(0, Ordering::Relaxed);
        self.pool.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pool of 2,400 bytes.
    fn pool(resident_bytes: fn() -> usize) -> Arc<Pool> {
        let limit_bytes = 9_600;
        Budget::new(Gauge { limit_bytes, resident_bytes }).requests
    }

    fn fill(pool: &Arc<Pool>, bytes: usize) -> Vec<Reservation> {
        std::iter::from_fn(|| pool.reserve(bytes)).collect()
    }

    #[test]
    fn a_pool_admits_its_size_and_gets_it_back() {
        let pool = pool(|| 0);
        assert_eq!(fill(&pool, 100).len(), 24);
        assert_eq!(fill(&pool, 100).len(), 24);
    }

    #[test]
    fn one_request_of_any_size_passes_and_leaves_room() {
        let pool = pool(|| 0);
        let huge = fill(&pool, usize::MAX);
        assert_eq!((huge.len(), fill(&pool, 100).len()), (1, 8));
    }

    #[test]
    fn a_full_process_still_serves_a_few() {
        assert_eq!(fill(&pool(|| 9_000), 100).len(), 3);
    }
}
