//! A clock that only moves when a test says so.

use std::sync::atomic::{AtomicU64, Ordering};

use dispatcher::clock::Clock;

/// When every world begins, Unix seconds.
const BEGIN_SEC: u64 = 1_700_000_000;

/// A clock that stands still between steps.
pub(crate) struct ManualClock(AtomicU64);

impl ManualClock {
    pub(super) fn new() -> Self {
        Self(AtomicU64::new(BEGIN_SEC * 1_000_000))
    }

    pub(crate) fn advance(&self, seconds: f64) {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "test steps are small and positive"
        )]
        self.0.fetch_add((seconds * 1e6) as u64, Ordering::Relaxed);
    }

    /// The clock jumps back.
    pub(crate) fn set_back(&self, seconds: u64) {
        self.0.fetch_sub(seconds * 1_000_000, Ordering::Relaxed);
    }
}

impl Clock for ManualClock {
    #[expect(clippy::cast_precision_loss, reason = "microseconds since 1970 fit well enough")]
    fn now_unix_sec(&self) -> f64 {
        self.0.load(Ordering::Relaxed) as f64 / 1e6
    }
}
