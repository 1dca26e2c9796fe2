//! The time, passed in so that tests can control it.

use std::sync::Arc;

/// Returns the time in Unix seconds.
pub(crate) type Clock = Arc<dyn Fn() -> f64 + Send + Sync>;

/// The machine's clock.
pub(crate) fn system_clock() -> Clock {
    let offset_ms = service::clock::offset_ms();
    Arc::new(move || service::clock::unix_sec() + offset_ms() as f64 / 1_000.0)
}

/// The smallest UUIDv7 of that time (Unix seconds).
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "clamped to the 48 bits of a UUIDv7's clock"
)]
pub(crate) fn id_at(unix_sec: f64) -> String {
    let ms = (unix_sec * 1_000.0).clamp(0.0, 281_474_976_710_655.0) as u64;
    format!("{:08x}-{:04x}-7000-8000-000000000000", ms >> 16, ms & 0xffff)
}
