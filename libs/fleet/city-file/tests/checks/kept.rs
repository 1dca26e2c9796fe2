//! Which zones of the current city stay when its zones are set.

use city_file::{Import, NoteKind};
use domain::zones::ZonesConfig;
use serde_json::{Value, json};

use crate::{BERN, bern, collection, feature, items, read, source, square, zone_names};

fn apply(document: &Value, city: &ZonesConfig) -> Import {
    read(&[source("f.json", document)], city).unwrap()
}

fn zone(name: &str, lon: f64) -> Value {
    feature(square(lon, 46.96, 0.004), json!({"name": name, "kind": "no_fly"}))
}

fn national() -> Value {
    collection(&[zone("Prison", 7.41), zone("Mast", 7.42)])
}

fn with_fire() -> ZonesConfig {
    apply(&json!([zone("Fire", 7.43), {"add": true}]), &apply(&national(), &bern()).city).city
}

#[test]
fn new_files_replace_only_the_zones_of_files() {
    let city = with_fire();
    let again = apply(&national(), &city);
    assert_eq!((&again.city, again.warnings.len()), (&city, 0));
    assert_eq!(
        items(&again, NoteKind::Kept),
        ["the area", "chargers: 3", "the current city, no_fly[2] \"Fire\": it was added"]
    );
    assert_eq!(zone_names(&apply(&zone("Mast", 7.42), &city).city), ["Mast", "Fire"]);
    assert_eq!(zone_names(&apply(&json!({"no_fly": []}), &city).city), ["Fire"]);
    let whole: Value = serde_json::from_str(BERN).unwrap();
    assert_eq!(zone_names(&apply(&whole, &city).city), ["Old town", "Hospital", "Fire"]);

    let restored = apply(&json!(city), &bern()).city;
    assert_eq!(apply(&national(), &restored).city, city);
}

#[test]
fn an_added_zone_goes_only_on_request_and_with_a_warning() {
    let whole: Value = serde_json::from_str(BERN).unwrap();
    for request in [json!([whole, {"replace": true}]), json!(bern()), json!([national(), {"except": "Fire"}])] {
        let import = apply(&request, &with_fire());
        assert!(!zone_names(&import.city).contains(&"Fire"));
        assert!(import.warnings.iter().any(|warning| warning.message.contains("\"Fire\"")), "{}", import.report);
    }
}

#[test]
fn a_zone_that_is_both_set_and_added_is_stored_once_and_stays() {
    let added_later = apply(&json!([zone("Mast", 7.42), {"add": true}]), &with_fire()).city;
    let set_later = apply(&json!([national(), zone("Fire", 7.43)]), &added_later).city;
    assert_eq!(zone_names(&set_later), ["Prison", "Mast", "Fire"]);
    assert_eq!(zone_names(&apply(&json!({"no_fly": []}), &set_later).city), ["Mast", "Fire"]);
}

#[test]
fn a_city_without_a_record_of_additions_loses_no_zone() {
    let mut released = json!(with_fire());
    for zone in released["no_fly"].as_array_mut().unwrap() {
        zone.as_object_mut().unwrap().remove("set_by");
    }
    let import = apply(&national(), &serde_json::from_value(released).unwrap());
    assert_eq!(zone_names(&import.city), ["Prison", "Mast", "Fire"]);
    assert_eq!(import.warnings.iter().map(|warning| warning.kind).collect::<Vec<_>>(), [NoteKind::Kept]);
    // The files have now claimed their own zones.
    assert_eq!(zone_names(&apply(&zone("Mast", 7.42), &import.city).city), ["Mast", "Fire"]);
}
