//! Wall-clock time as a dependency, so that tests can control it.

/// Where the time of day comes from.
pub trait Clock: Send + Sync + 'static {
    /// Now, Unix seconds.
    fn now_unix_sec(&self) -> f64;
}

/// The machine's clock.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SystemClock;

impl Clock for SystemClock {
    fn now_unix_sec(&self) -> f64 {
        service::clock::unix_sec()
    }
}
