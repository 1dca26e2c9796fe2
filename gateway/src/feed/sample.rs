//! Keys of samples, so that an event of a delivery counts once however often it is reported.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Time of an event (Unix microseconds) and hash of the delivery's id. It identifies a sample, so that an
/// event reported twice counts once.
pub(super) type SampleKey = (u64, u64);

/// The key of an event of the delivery `id` at this time (Unix seconds).
pub(super) fn sample_key(id: &str, at: f64) -> SampleKey {
    let mut hasher = DefaultHasher::new();
    id.hash(&mut hasher);
    (micros(at), hasher.finish())
}

/// Drops the samples of events before `since` (Unix seconds).
pub(super) fn drop_before<T>(samples: &mut BTreeMap<SampleKey, T>, since: f64) {
    while let Some(oldest) = samples.first_entry().filter(|oldest| oldest.key().0 < micros(since)) {
        oldest.remove();
    }
}

/// Unix microseconds; times before 1970 become 0.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "clamped; Unix time in microseconds fits for 500,000 years"
)]
pub(super) fn micros(unix_sec: f64) -> u64 {
    (unix_sec * 1e6).clamp(0.0, 1.8e19) as u64
}
