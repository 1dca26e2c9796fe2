//! Plain GeoJSON as editors export it.

use city_file::{NoteKind, Source};
use domain::geo::Point;
use serde_json::json;

use crate::{
    BERN, bern, collection, feature, in_bern, in_rome, is_closed, items, point, read, ring, rome, source, square, time,
    zone_names,
};

#[test]
fn the_example_gives_the_report_of_the_manual() {
    let import = read(&[source("bern.geojson", BERN)], &rome()).unwrap();
    let manual = include_str!("../../../../../docs/fleet/city.md");
    assert!(manual.contains(&format!("```text\n{}```", import.report)), "{}", import.report);
    let slots: Vec<_> = import.city.chargers.iter().map(|charger| charger.slots).collect();
    assert_eq!(slots, [Some(4), Some(4), Some(2)]);
    assert_eq!(zone_names(&import.city), ["Old town", "Hospital"]);
    assert!(import.city.serves(Point::new(46.95, 7.41)) && !import.city.serves(Point::new(46.984, 7.381)));
}

#[test]
fn encodings_and_line_ends_do_not_matter() {
    let windows = format!("\u{feff}{}", BERN.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [windows.as_bytes(), &utf16] {
        let file = Source::decode("bern.geojson", bytes).unwrap();
        assert_eq!(read(&[file], &rome()).unwrap().city, bern());
    }
}

#[test]
fn holes_overlaps_parts_and_heights_are_accepted() {
    let high = json!([[7.47, 46.93, 540], [7.48, 46.93, 540], [7.48, 46.94, 541]]);
    let parts = json!([[ring(7.41, 46.95, 0.02), ring(7.415, 46.955, 0.005)], [high]]);
    let import = in_bern(&collection(&[
        feature(json!({"type": "MultiPolygon", "coordinates": parts}), json!({"name": "a", "kind": "No-Fly"})),
        feature(
            json!({"type": "GeometryCollection", "geometries": [square(7.425, 46.95, 0.01)]}),
            json!({"Name": "b", "no_fly": true}),
        ),
    ]))
    .unwrap();
    assert_eq!(zone_names(&import.city), ["a", "a", "b"]);
    let closed = [(7.411, 46.951), (7.417, 46.957), (7.427, 46.955), (7.433, 46.955), (7.479, 46.931)];
    assert_eq!(closed.map(|(lon, lat)| is_closed(&import.city, lon, lat)), [true, false, true, true, true]);
    assert_eq!(items(&import, NoteKind::HeightsIgnored), ["f.json, features[0] \"a\""]);
}

#[test]
fn exports_of_qgis_geoman_and_overpass() {
    let mut file = collection(&[
        feature(square(7.3, 46.9, 0.2), json!({"@id": "relation/1", "type": "boundary", "name": "Bern"})),
        feature(point(7.44, 46.95), json!({"@relations": [{"role": "admin_centre"}]})),
        feature(point(7.31, 46.91), json!({"amenity": "charging_station", "capacity": "3"})),
        feature(point(7.32, 46.91), json!({"fid": 1, "name": null, "SLOTS": 4.0, "radius": null})),
        feature(point(7.33, 46.91), json!({"shape": "CircleMarker", "radius": 10})),
        feature(point(7.34, 46.91), json!({"shape": "Text", "text": "depot?"})),
        feature(point(7.40, 47.00), json!({"shape": "Circle", "radius": 250.5})),
        feature(json!({"type": "LineString", "coordinates": [[7.3, 46.9], [7.4, 47.0]]}), json!(null)),
        feature(json!(null), json!({})),
        feature(point(7.35, 46.91), json!({"kind": "bakery"})),
        feature(point(7.36, 46.91), json!({"slot": 2})),
    ]);
    file["crs"] = json!({"type": "name", "properties": {"name": "urn:ogc:def:crs:OGC:1.3:CRS84"}});
    file["bbox"] = json!([5, 45, 11, 48]);
    let import = in_rome(&file).unwrap();
    let slots: Vec<_> = import.city.chargers.iter().map(|charger| charger.slots).collect();
    assert_eq!(slots, [Some(3), Some(4), None, None]);
    assert_eq!((import.report.name.as_deref(), import.report.no_fly_zones), (Some("Bern"), 1));
    assert_eq!(items(&import, NoteKind::FeatureIgnored).len(), 5);
    assert!(items(&import, NoteKind::UnknownKind)[0].contains("features[9]: \"bakery\""));
    assert!(items(&import, NoteKind::Misspelt)[0].ends_with("\"slot\" is unknown; did you mean \"slots\"?"));
    assert_eq!(items(&import, NoteKind::PropertyIgnored), ["@id", "fid", "text"]);
}

#[test]
fn a_radius_has_units() {
    let radii = [json!({"radius": "0.3048 km"}), json!({"radius_ft": 1000}), json!({"radius": "304.8"})];
    for properties in radii {
        let city = in_bern(&feature(point(7.42, 46.96), properties)).unwrap().city;
        let km = city.no_fly.zones()[0].vertices[0].distance_km(Point::new(46.96, 7.42));
        assert!((0.3048..0.31).contains(&km), "{km}");
    }
}

#[test]
fn a_date_without_an_offset_covers_the_local_day() {
    let day = json!({"valid_from": "2030/07/01", "valid_until": "2030-07-01"});
    let import = in_bern(&feature(square(7.41, 46.95, 0.01), day)).unwrap();
    let applies = |at: &str| import.city.no_fly.zones()[0].applies(time(at), time(at));
    let times = ["2030-06-30T12:00Z", "2030-07-01T00:00+02:00", "2030-07-01T23:59Z", "2030-07-02T12:00Z"];
    assert_eq!(times.map(applies), [false, true, true, false]);
    assert_eq!(items(&import, NoteKind::TimesWidened).len(), 1);
}

#[test]
fn a_city_may_cross_longitude_180() {
    let area =
        json!({"type": "Polygon", "coordinates": [[[179.9, -17.0], [-179.9, -17.0], [-179.9, -16.8], [179.9, -16.8]]]});
    let import = in_rome(&collection(&[
        feature(area, json!({})),
        feature(point(-179.95, -16.9), json!({})),
        feature(point(179.999, -16.85), json!({"radius": 500})),
        feature(point(0.0, -16.85), json!({"radius": 500})),
    ]))
    .unwrap();
    assert!(is_closed(&import.city, -179.999, -16.85) && import.report.no_fly_zones == 1);
    assert!((470.0..476.0).contains(&import.report.area_km2), "{}", import.report);
}

#[test]
fn coverage_counts_overlaps_once_and_only_inside_the_area() {
    let zone = |lon, lat| feature(square(lon, lat, 0.1), json!({"kind": "no_fly"}));
    let area = feature(square(7.3, 46.9, 0.2), json!({"kind": "area"}));
    let import = in_rome(&collection(&[area, zone(7.3, 46.9), zone(7.35, 46.9), zone(7.45, 47.05)])).unwrap();
    assert!((import.report.covered_percent - 43.75).abs() < 1.0, "{}", import.report);
    let mut charge_points = import.city.charge_points();
    assert!(charge_points.all(|at| import.city.serves(at) && !is_closed(&import.city, at.lon, at.lat)));
    assert_eq!(items(&import, NoteKind::NoChargers).len(), 4);
}
