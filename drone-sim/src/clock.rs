//! The clocks, as a trait, so that tests can control the time.

use std::time::Instant;

/// A reading of both clocks.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Now {
    /// Monotonic seconds since an arbitrary start, to measure how much time has passed.
    pub steady_sec: f64,
    /// Unix seconds, to compare with times in records such as `freeze_until`.
    pub unix_sec: f64,
}

/// A source of the time.
pub trait Clock: Send + Sync + 'static {
    /// The time now.
    fn now(&self) -> Now;
}

/// The machine's clocks.
#[derive(Debug)]
pub struct SystemClock {
    started: Instant,
}

impl SystemClock {
    /// The machine's clocks, the steady one starting at 0.
    #[must_use]
    pub fn new() -> Self {
        Self { started: Instant::now() }
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Now {
        Now { steady_sec: self.started.elapsed().as_secs_f64(), unix_sec: service::clock::unix_sec() }
    }
}
