//! Which polygon is the area, which zones matter to it, and what stays of the current city.

use city_file::NoteKind;
use serde_json::{Value, json};

use crate::{
    assert_rejected, bern, collection, feature, in_bern, in_rome, items, point, read, rome, source, square, zone_names,
};

fn plain(geometry: Value) -> Value {
    feature(geometry, json!({}))
}

fn zone(name: &str, geometry: Value) -> Value {
    feature(geometry, json!({"name": name, "kind": "no_fly"}))
}

#[test]
fn the_evident_polygon_is_the_area_and_the_report_says_why() {
    let (area, small) = (plain(square(7.3, 46.9, 0.2)), plain(square(7.4, 46.95, 0.01)));
    let larger_elsewhere = plain(square(8.0, 46.0, 0.5));
    for (file, why) in [
        (square(7.3, 46.9, 0.2), "f.json: it is the only polygon of its file"),
        (collection(&[small.clone(), area.clone()]), "f.json, features[1]: it contains the other polygons"),
        (
            collection(&[larger_elsewhere, small, area, plain(point(7.31, 46.91))]),
            "f.json, features[2]: it contains the chargers",
        ),
    ] {
        let import = in_rome(&file).unwrap();
        assert_eq!(items(&import, NoteKind::AreaChosen), [why]);
        assert_eq!(import.city.area[0].vertices.len(), 4);
        assert_eq!(items(&import, NoteKind::ZoneAssumed).len(), import.report.no_fly_zones);
    }
}

#[test]
fn a_zone_is_not_taken_for_the_area() {
    let inside = in_bern(&square(7.41, 46.95, 0.01)).unwrap();
    assert_eq!((&inside.city.area, &inside.city.chargers), (&bern().area, &bern().chargers));
    assert_eq!(items(&inside, NoteKind::ZoneAssumed), ["f.json"]);

    let elsewhere = square(8.5, 47.3, 0.1);
    assert_rejected(in_bern(&elsewhere), &["may be the area or a no-fly zone"]);
    let named = read(&[source("data/no-fly.geojson", &elsewhere)], &rome()).unwrap();
    assert_eq!(named.city, rome());

    let over_a_charger = collection(&[plain(square(7.41, 46.95, 0.01)), plain(point(7.415, 46.955))]);
    assert_rejected(in_bern(&over_a_charger), &["features[0]: this polygon may be"]);
    let two = [source("a.json", &elsewhere), source("b.json", square(7.3, 46.9, 0.2))];
    assert_rejected(read(&two, &rome()), &["b.json: this polygon may be"]);
}

#[test]
fn a_new_area_keeps_what_fits_it() {
    let import = in_bern(&square(7.41, 46.9, 0.1)).unwrap();
    assert_eq!((import.city.name.as_deref(), import.city.chargers.len()), (Some("Bern"), 2));
    assert_eq!(zone_names(&import.city), ["Old town", "Hospital"]);
    assert_eq!(items(&import, NoteKind::Removed), ["the current city, chargers[0] \"West\""]);

    let moved = read(&[source("area.geojson", square(8.5, 47.3, 0.1))], &bern()).unwrap().city;
    assert!(moved.name.is_none() && moved.chargers.is_empty() && moved.no_fly.is_empty());
    let replaced = in_bern(&json!([square(7.41, 46.9, 0.1), {"replace": true}])).unwrap().city;
    assert!(replaced.chargers.is_empty() && replaced.no_fly.is_empty());
    assert_rejected(in_bern(&json!([point(7.41, 46.96), {"replace": true}])), &["no area found"]);
}

#[test]
fn chargers_and_zones_are_replaced_separately() {
    let charger = in_bern(&point(7.41, 46.96)).unwrap().city;
    assert_eq!((charger.chargers.len(), &charger.no_fly), (1, &bern().no_fly));
    assert!(charger.zones.iter().all(|cell| cell.charge == charger.chargers[0].pos));
    let cleared = in_bern(&json!({"no_fly": []})).unwrap().city;
    assert!(cleared.no_fly.is_empty() && cleared.chargers == bern().chargers && cleared.zones == bern().zones);
}

#[test]
fn zones_of_another_place_remove_none() {
    let import = in_bern(&zone("far", square(6.1, 46.2, 0.01))).unwrap();
    assert_eq!(import.city, bern());
    assert_eq!(items(&import, NoteKind::OutsideArea), ["f.json \"far\""]);
    assert_eq!(items(&import, NoteKind::NoZoneNear), ["f.json"]);
}

#[test]
fn zones_that_a_route_could_ever_reach_are_kept() {
    let mut zones = vec![
        zone("beyond the wall", square(7.575, 46.95, 0.01)),
        zone("wall", square(7.48, 46.9, 0.09)),
        zone("apart", square(7.25, 46.95, 0.01)),
    ];
    zones.extend((0..30).map(|n| zone("far", square(8.2 + f64::from(n) * 0.1, 47.0, 0.01))));
    let import = in_bern(&collection(&zones)).unwrap();
    assert_eq!(zone_names(&import.city), ["beyond the wall", "wall", "apart"]);
    assert_eq!(
        items(&import, NoteKind::NearArea),
        ["f.json, features[0] \"beyond the wall\"", "f.json, features[2] \"apart\""]
    );
    assert_eq!(items(&import, NoteKind::OutsideArea).len(), 20);
    assert!(import.report.to_string().contains("  and 10 more\n"));
}

#[test]
fn a_real_place_that_looks_exchanged_is_only_reported() {
    let cairo = feature(square(31.1, 29.9, 0.3), json!({"kind": "area"}));
    let import = in_rome(&collection(&[cairo, zone("Alexandria", square(29.95, 31.2, 0.01))])).unwrap();
    assert!(items(&import, NoteKind::OutsideArea)[0].ends_with("inside with latitude and longitude exchanged"));
}

#[test]
fn only_an_unambiguous_file_name_decides_the_role() {
    let city = collection(&[plain(square(7.3, 46.9, 0.2)), plain(point(7.31, 46.91))]);
    let whole = read(&[source("zones.geojson", &city)], &rome()).unwrap().city;
    assert_eq!((whole.area.len(), whole.chargers.len()), (1, 1));
    assert_eq!(read(&[source("no_fly.geojson", &city)], &rome()).unwrap().city, rome());

    let vague = feature(square(7.41, 46.96, 0.005), json!({"category": "city"}));
    assert_eq!(items(&in_rome(&vague).unwrap(), NoteKind::AreaChosen).len(), 1);
    let zones = read(&[source("restricted.geojson", &vague)], &bern()).unwrap().city;
    assert_eq!((zones.no_fly.zones().len(), zones.area), (1, bern().area));
}

#[test]
fn a_timed_zone_may_cover_a_charger() {
    let fair = feature(point(7.395, 46.945), json!({"radius": 200, "valid_until": "2030-08-01T00:00Z"}));
    let import = in_bern(&fair).unwrap();
    assert_eq!(items(&import, NoteKind::ChargerClosed), ["the current city, chargers[0] \"West\""]);
}
