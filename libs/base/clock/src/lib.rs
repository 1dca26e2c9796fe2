//! The wall clock, its timestamps, and the [`backoff`] between retries.
//!
//! Code whose behaviour depends on the time takes a [`Clock`], so that tests can pass their own. [`since_epoch`] is the
//! system's time, which tests cannot change.

pub mod backoff;
pub mod millis;
mod timestamp;
mod wall;

pub use timestamp::Timestamp;
pub use wall::{Clock, WallClock, offset_ms, since_epoch, system_clock, unix_sec};
