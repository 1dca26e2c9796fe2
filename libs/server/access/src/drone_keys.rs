//! The KV keys that the role `drone:ID` has rights to.
//!
//! kvfront enforces these rights, and the KV does not depend on the fleet's crates. So the names repeat those in `domain::keys`, and a
//! test of drone-sim compares the two.

/// Key of the zone configuration.
pub const ZONES_CONFIG: &str = "zones_config";

/// Key of the last usable zone configuration.
pub const ZONES_FALLBACK: &str = "zones_fallback";

/// Prefix of the chunks of a large city.
pub const ZONES_GEOMETRY_PREFIX: &str = "zones_geometry:";

/// The id in the key of a drone record, `None` for any other key.
#[must_use]
pub fn drone_id(key: &str) -> Option<&str> {
    key.strip_prefix("drone:")
}

/// The id in the key of a delivery record, `None` for any other key.
#[must_use]
pub fn delivery_id(key: &str) -> Option<&str> {
    key.strip_prefix("delivery:")
}
