//! Files as cities and authorities publish them: districts, broken features, and points among zones.

use city_file::{NoteKind, Role, Source};
use domain::geo::Point;
use serde_json::{Value, json};

use crate::geozones::ed318;
use crate::{
    assert_rejected, bern, collection, feature, in_bern, is_closed, items, point, read, ring, rome, source, square,
    zone_names,
};

fn declared(role: Role, features: &[Value]) -> Source {
    source("f.json", collection(features)).with_role(role).unwrap()
}

fn plain(geometry: Value) -> Value {
    feature(geometry, json!({}))
}

fn polygon(rings: &Value) -> Value {
    json!({"type": "Polygon", "coordinates": rings})
}

fn flat(lon: f64, lat: f64) -> Value {
    json!([[lon, lat], [lon + 0.01, lat], [lon + 0.01, lat], [lon, lat]])
}

/// Eight districts around an enclave, with gaps and overlaps of a few metres, and a sliver.
fn districts(properties: &[Value]) -> Vec<Value> {
    let cells = (0..9).filter(|cell| *cell != 4).zip([0.049_96, 0.05, 0.050_04].into_iter().cycle());
    let squares =
        cells.map(|(cell, side)| square(7.3 + 0.05 * f64::from(cell % 3), 46.9 + 0.05 * f64::from(cell / 3), side));
    let features =
        squares.zip(properties.iter().cycle()).map(|(geometry, properties)| feature(geometry, properties.clone()));
    features.chain([plain(polygon(&json!([flat(7.31, 46.92)])))]).collect()
}

#[test]
fn districts_become_one_area() {
    let odd = [
        json!({"type": "zone"}),
        json!({"kind": "areal", "valid_from": "long ago"}),
        json!({"name": "Fünfzig", "type": "depot"}),
    ];
    for file in [
        declared(Role::Area, &districts(&odd)),
        source("area.geojson", collection(&districts(&[json!({"type": "zone"}), json!({"valid_from": "2001-01-01"})]))),
        source(
            "stadtteile.json",
            collection(&districts(&[json!({"type": "city"}), json!({"type": "town"}), json!([])])),
        ),
    ] {
        let import = read(&[file, source("depot.json", point(7.31, 46.91))], &rome()).unwrap();
        let city = &import.city;
        assert_eq!((city.area.len(), city.area[0].holes.len(), import.report.no_fly_zones), (1, 1, 0));
        assert!(city.serves(Point::new(46.92, 7.349_98)) && !city.serves(Point::new(46.975, 7.375)));
        assert!((168.0..169.5).contains(&import.report.area_km2), "{}", import.report);
        assert_eq!(items(&import, NoteKind::BrokenSkipped).len(), 1);
        assert_eq!(&read(&[source("shown.json", json!(city))], &rome()).unwrap().city, city);
    }
}

#[test]
fn zones_are_not_taken_for_districts() {
    let sectors = collection(&[plain(square(7.41, 46.96, 0.005)), plain(square(7.415, 46.96, 0.005))]);
    assert_eq!(in_bern(&sectors).unwrap().city.area, bern().area);
    let halves = collection(&[plain(square(7.24, 46.9, 0.2)), plain(square(7.44, 46.9, 0.2))]);
    assert_rejected(in_bern(&halves), &["--area or --zones"]);
    let both = [source("a.json", square(7.3, 46.9, 0.2)), source("b.json", &sectors)];
    assert_eq!(read(&both, &rome()).unwrap().report.no_fly_zones, 2);
    let drawn = collection(&[plain(square(7.3, 46.9, 0.2)), plain(square(7.4, 46.95, 0.01))]);
    assert_eq!(read(&[source("area.geojson", drawn)], &rome()).unwrap().report.no_fly_zones, 1);
}

#[test]
fn one_of_several_islands_is_not_taken_for_the_city() {
    let islands = collection(&[7.3, 7.41, 7.52].map(|lon| plain(square(lon, 46.9, 0.1))));
    let named = |name| read(&[source(name, &islands), source("depot.json", point(7.31, 46.91))], &rome());
    assert_rejected(named("boroughs.json"), &["--area or --zones"]);
    assert_eq!(named("area.json").unwrap().city.area.len(), 3);
}

#[test]
fn an_area_may_cross_itself() {
    let bow = polygon(&json!([[[7.3, 46.9], [7.5, 47.0], [7.5, 46.9], [7.3, 47.0]]]));
    let import = read(&[declared(Role::Area, &[plain(bow)])], &rome()).unwrap();
    assert!((84.0..85.0).contains(&import.report.area_km2), "{}", import.report);
}

#[test]
fn a_declared_role_replaces_every_guess() {
    let files = [
        declared(Role::Area, &[plain(square(7.3, 46.9, 0.1)), plain(point(7.35, 46.95))]),
        declared(Role::Zone, &[feature(square(7.2, 46.8, 0.3), json!({"name": "Boundary"}))]),
        declared(
            Role::Charger,
            &[feature(point(7.31, 46.91), json!({"kind": "fast", "radius": 9})), plain(point(8.5, 47.3))],
        ),
    ];
    let import = read(&files, &rome()).unwrap();
    assert_eq!((import.city.chargers.len(), zone_names(&import.city)), (1, vec!["Boundary"]));
    let kinds = [NoteKind::FeatureIgnored, NoteKind::FarCharger, NoteKind::AllChargersClosed, NoteKind::AreaChosen];
    assert_eq!(kinds.map(|kind| items(&import, kind).len()), [1, 1, 2, 0]);
    assert_eq!(read(&[source("body", city_file::bundle(&files).unwrap())], &rome()).unwrap(), import);
    let zone = [ed318("A", "PROHIBITED", &json!(null))];
    for role in [Role::Area, Role::Charger] {
        assert_rejected(read(&[declared(role, &zone)], &bern()), &["f.json: role is", "but the file has no"]);
    }
}

#[test]
fn a_point_among_zones_is_no_charger() {
    let file =
        collection(&[plain(square(7.41, 46.96, 0.005)), feature(point(7.45, 46.93), json!({"name": "Helipad"}))]);
    for name in ["zones.geojson", "luftraum.json"] {
        assert_rejected(read(&[source(name, &file)], &bern()), &["radius is missing", "--except \"Helipad\""]);
        let import = read(&[source(name, &file), source("flags", json!({"except": "Helipad"}))], &bern()).unwrap();
        assert_eq!(import.city.chargers, bern().chargers);
    }
}

#[test]
fn a_broken_zone_rejects_its_file_only_in_the_area() {
    let faults = |lon: f64| {
        [
            (polygon(&json!([flat(lon, 46.95)])), json!(null)),
            (polygon(&json!([[[lon, 46.95], [lon, "x"], [lon, 46.96]]])), json!(null)),
            (json!({"type": "LineString", "coordinates": [[lon, 46.95], [lon, 46.96]]}), json!(null)),
            (point(lon, 46.95), json!(null)),
            (json!({"type": "Point", "coordinates": [lon, 46.95], "extent": {"radius": 0}}), json!(null)),
            (square(lon, 46.95, 0.01), json!([{"endDateTime": "soon"}])),
            (square(lon, 46.95, 0.01), json!(vec![json!({}); 65])),
        ]
        .map(|(geometry, periods)| {
            let mut broken = ed318("B", "PROHIBITED", &periods);
            broken["geometry"] = geometry;
            collection(&[ed318("A", "PROHIBITED", &json!(null)), broken])
        })
    };
    for (near, far) in faults(7.45).into_iter().zip(faults(9.0)) {
        assert_rejected(in_bern(&near), &["features[1] \"Zone B\""]);
        for file in [far, json!([near, {"except": "B"}])] {
            let import = in_bern(&file).unwrap();
            assert_eq!((zone_names(&import.city), items(&import, NoteKind::BrokenSkipped).len()), (vec!["Zone A"], 1));
        }
    }
    let wide = feature(point(8.0, 46.95), json!({"radius": "50 km", "valid_until": "soon"}));
    assert_rejected(in_bern(&wide), &["valid_until"]);
    let withdrawn = json!([{"startDateTime": "2025-03-02T09:00Z", "endDateTime": "2025-03-02T08:00Z"}]);
    assert_eq!(items(&in_bern(&ed318("A", "PROHIBITED", &withdrawn)).unwrap(), NoteKind::BrokenSkipped).len(), 1);
}

#[test]
fn a_broken_zone_on_a_detour_is_closed() {
    let zones = [plain(square(7.48, 46.9, 0.09)), plain(polygon(&json!([flat(7.575, 46.95)])))];
    let import = read(&[declared(Role::Zone, &zones)], &bern()).unwrap();
    assert!(is_closed(&import.city, 7.58, 46.95));
}

#[test]
fn repairing_irregular_rings_only_enlarges_zones() {
    let parts = json!([[ring(7.41, 46.96, 0.015), flat(7.411, 46.965), ring(7.45, 46.93, 0.005)], [flat(7.43, 46.93)]]);
    let abroad = json!([[[-180, -90], [180, -90], [180, 90], [-180, 90]], ring(6.48, 46.5, 1.0)]);
    let zones = [plain(json!({"type": "MultiPolygon", "coordinates": parts})), plain(polygon(&abroad))];
    let import = read(&[declared(Role::Zone, &zones)], &bern()).unwrap();
    let places = [(7.415, 46.965), (7.452, 46.932), (7.435, 46.93), (7.485, 46.95), (7.435, 46.931)];
    assert_eq!(places.map(|(lon, lat)| is_closed(&import.city, lon, lat)), [true, true, true, true, false]);
    assert_eq!(items(&import, NoteKind::Repaired).len(), 1);
}

#[test]
fn whatever_is_unreadable_among_zones_and_may_be_near_rejects_the_file() {
    let located = |lon: f64| {
        let beside =
            json!({"type": "GeometryCollection", "geometries": [square(lon, 46.95, 0.001), point(lon, 46.93)]});
        [
            point(lon, 46.93),
            json!({"type": "MultiPoint", "coordinates": [[lon, 46.93]]}),
            json!({"type": "LineString", "coordinates": [[lon, 46.93], [lon, 46.94]]}),
            json!({"type": "Curve", "coordinates": [[lon, 46.93], [lon, 46.94]]}),
            beside,
        ]
    };
    let anywhere = [json!(null), polygon(&json!([])), polygon(&json!([[]]))];
    let files = |geometry: Value| {
        let features = [plain(square(7.41, 46.96, 0.005)), plain(geometry)];
        let file = collection(&features);
        [declared(Role::Zone, &features), source("no-fly.json", &file), source("body", &file)]
    };
    for file in located(7.45).into_iter().chain(anywhere).flat_map(files) {
        let except = source("flags", json!({"except": "features[1]"}));
        assert_rejected(read(std::slice::from_ref(&file), &bern()), &["features[1]: ", "--except \"features[1]\""]);
        let import = read(&[file, except], &bern()).unwrap();
        assert!(is_closed(&import.city, 7.412, 46.962), "{}", import.report);
        assert_eq!((items(&import, NoteKind::BrokenSkipped).len(), import.city.chargers.len()), (1, 3));
    }
    for file in located(9.0).into_iter().flat_map(files) {
        assert_eq!(items(&read(&[file], &bern()).unwrap(), NoteKind::BrokenSkipped).len(), 1);
    }
}

#[test]
fn a_geozone_without_coordinates_is_named_by_its_identifier() {
    let mut zone = ed318("B", "PROHIBITED", &json!(null));
    zone["geometry"] = json!(null);
    assert_rejected(in_bern(&zone), &["\"Zone B\"", "--except \"B\""]);
    assert_eq!(in_bern(&json!([zone, {"except": "B"}])).unwrap().city, bern());
}

#[test]
fn a_file_without_any_usable_shape_is_rejected() {
    let line = json!({"type": "LineString", "coordinates": [[7.4, 46.9], [7.5, 46.9]]});
    assert_rejected(in_bern(&line), &["f.json: a line", "expected a polygon"]);
}

#[test]
fn names_may_be_json_within_a_string() {
    for (name, expected) in [
        (json!(r#"{"nl": "Haven", "en": "Port"}"#), "Port"),
        (json!(r#"[{"lang": "nl", "text": "Haven"}]"#), "Haven"),
        (json!({"nl-BE": "Haven"}), "Haven"),
        (json!("[12]"), "[12]"),
    ] {
        let zone = feature(square(7.41, 46.96, 0.005), json!({"name": name}));
        assert_eq!(zone_names(&in_bern(&zone).unwrap().city), [expected]);
    }
}
