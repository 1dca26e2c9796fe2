//! The records for which a full node keeps room: API keys, and what stops drones.
//!
//! The KV does not depend on the fleet's crates. So the names repeat those in `domain::keys`, and a test of drone-sim compares the two.

/// The longest such value. An API key or a stop has a few hundred bytes, and a drone's record up to three thousand.
const MAX_BYTES: usize = 4_096;

/// Whether a full node takes this value from its reserve. With `SECURE=1` nobody can free space without an API key, and a stop must not
/// wait for that. Sessions do not count: any user could spend the reserve on them.
#[must_use]
pub fn is_reserved_record(key: &str, value_bytes: usize) -> bool {
    (key.starts_with("auth:key:") || key == "auth:revision" || is_stop_key(key)) && value_bytes <= MAX_BYTES
}

/// Whether an operator stops the fleet or a drone with this key.
#[must_use]
pub fn is_stop_key(key: &str) -> bool {
    key == "fleet_out_of_service" || is_drone_stop_key(key)
}

/// Whether this is the key of one drone's stop, or of the recall that lifts it. Unlike the fleet's key, there can be many.
#[must_use]
pub fn is_drone_stop_key(key: &str) -> bool {
    key.starts_with("out_of_service:") || key.starts_with("recalled:")
}

/// Whether this value, in JSON, is the record of a stopped drone. The stop makes it longer, and a full disk treats it like an overwrite:
/// some drones learn of a stop only from their record, and the others get their way home only if their report is stored.
#[must_use]
pub fn is_stopped_drone(key: &str, json: &str) -> bool {
    key.starts_with("drone:") && json.len() <= MAX_BYTES && json.contains(r#""out_of_service":"#)
}
