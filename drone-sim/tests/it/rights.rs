//! The fleet's keys that the KV knows by name: for the role `drone:ID`, and for its reserve.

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

#[test]
fn a_full_node_keeps_room_for_the_keys_of_stops() {
    for key in [keys::FLEET_OUT_OF_SERVICE.to_owned(), keys::stop_key("a"), keys::recall_key("a")] {
        assert!(kv_api::reserved::is_stop_key(&key), "{key}");
    }
    let stopped = domain::drone::Drone::new(1, &drone_sim::fleet::default_zones()).taken_out(None, 1.0);
    assert!(kv_api::reserved::is_stopped_drone(&keys::drone("a"), &serde_json::to_string(&stopped).unwrap()));
}
