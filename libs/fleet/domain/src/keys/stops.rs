//! The keys that take single drones out of service.

/// Prefix of the stops of single drones. It is outside [`super::DRONE_PREFIX`], so no drone may write there.
pub const STOP_PREFIX: &str = "out_of_service:";

/// Key that exists while the drone `id` is out of service by itself.
#[must_use]
pub fn stop_key(id: &str) -> String {
    format!("{STOP_PREFIX}{id}")
}
