//! The rights of the role `drone:ID`.

use access::drone_keys;
use domain::keys;

#[test]
fn the_role_names_the_keys_that_the_fleet_uses() {
    assert_eq!(drone_keys::ZONES_CONFIG, keys::ZONES_CONFIG);
    assert_eq!(drone_keys::ZONES_FALLBACK, keys::ZONES_FALLBACK);
    assert_eq!(drone_keys::ZONES_GEOMETRY_PREFIX, keys::ZONES_GEOMETRY_PREFIX);
    assert_eq!(drone_keys::drone_id(&keys::drone("a")), Some("a"));
    assert_eq!(drone_keys::delivery_id(&keys::delivery("b")), Some("b"));
}
