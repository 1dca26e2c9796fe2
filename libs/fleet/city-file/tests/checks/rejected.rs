//! Each rejection names file, feature and reason.

use city_file::{BYTES_MAX, FEATURES_MAX, Source};
use serde_json::json;

use crate::{BERN, assert_rejected, bern, collection, feature, in_bern, in_rome, point, read, rome, source, square};

#[test]
fn unsupported_files_are_rejected() {
    let files: [(&[u8], &str); 10] = [
        (b"", "the file is empty"),
        (b"\xEF\xBB\xBF\r\n", "the file is empty"),
        (b"PK\x03\x04....", "ZIP or KMZ"),
        (b"<?xml version=\"1.0\"?><kml/>", "KML"),
        (&BERN.as_bytes()[..200], "at line 3 column"),
        (b"{\"name\": \"Z\xFCrich\"}", "not UTF-8"),
        (br#"{"version": 0.6, "elements": []}"#, "Overpass"),
        (br#"{"hello": 1}"#, "no area, charger or no-fly zone found"),
        (br#"{"type": "FeatureCollection", "features": []}"#, "no area, charger or no-fly zone found"),
        (br#"{"no_fly": [], "no_fly": []}"#, "no_fly is given twice"),
    ];
    for (bytes, reason) in files {
        let result = Source::decode("f.json", bytes).and_then(|file| read(&[file], &rome()));
        assert_rejected(result, &["f.json: ", reason]);
    }
}

#[test]
fn invalid_features_are_rejected() {
    let two_corners = json!({"type": "Polygon", "coordinates": [[[7.4, 46.9], [7.5, 46.9], [7.4, 46.9]]]});
    let line = json!({"type": "LineString", "coordinates": [[7.4, 46.9], [7.5, 46.9]]});
    let here = || point(7.42, 46.96);
    for (geometry, mut properties, reason) in [
        (two_corners, json!({}), "geometry.coordinates[0] is [[7.4,46.9],[7.5,46.9],[7.4,46.9]]; expected a ring"),
        (point(2_600_000.0, 1_200_000.0), json!({}), "LV95"),
        (point(37.7, -122.4), json!({}), "seem to be exchanged"),
        (point(46.96, 7.42), json!({}), "inside it with the two exchanged"),
        (square(46.96, 7.42, 0.01), json!({"kind": "no_fly"}), "inside it with the two exchanged"),
        (point(8.54, 47.37), json!({}), "km outside the area"),
        (json!({"type": "Point", "coordinates": ["7.4", null]}), json!({}), "expected a position"),
        (json!({"type": "Blob"}), json!({}), "geometry.type is \"Blob\""),
        (line, json!({"kind": "no_fly"}), "geometry is an open line"),
        (square(7.4, 46.9, 0.1), json!({"kind": "charger"}), "expected a Point for a charger"),
        (square(7.4, 46.9, 0.1), json!({"kind": "aera"}), "did you mean \"area\""),
        (here(), json!({"slots": 2.5}), "properties.slots is 2.5"),
        (here(), json!({"slots": -1}), "properties.slots is -1"),
        (here(), json!({"radius": 0.5}), "expected a radius of 5 m to 500 km"),
        (here(), json!({"raduis": 300}), "did you mean \"radius\""),
        (here(), json!({"kind": "no_fly"}), "properties.radius is missing"),
        (here(), json!({"radius": 300, "slots": 2}), "both slots and a radius"),
        (point(7.40, 46.94), json!({}), "at the same place as f.json, features[0] \"first\""),
    ] {
        properties["name"] = json!("bad\u{1b}[2J\none");
        let file = collection(&[feature(point(7.40, 46.94), json!({"name": "first"})), feature(geometry, properties)]);
        assert_rejected(in_bern(&file), &["f.json, features[1] \"bad [2J one\": ", reason]);
    }
}

#[test]
fn errors_name_the_projection_or_the_field() {
    let mut file = collection(&[]);
    file["crs"] = json!({"type": "name", "properties": {"name": "urn:ogc:def:crs:EPSG::2056"}});
    assert_rejected(in_rome(&file), &["EPSG::2056", "ogr2ogr"]);
    let error = in_bern(&collection(&[feature(point(7.4, 46.94), json!({"slots": "many"}))])).unwrap_err();
    assert_eq!(error.field().as_deref(), Some("features[0].properties.slots"));
    assert!(!error.is_syntax() && !error.is_too_large());
}

#[test]
fn files_beyond_the_limits_are_rejected() {
    let many = |entry: &str, count: usize| vec![entry; count].join(",");
    let zone = format!("[{}]", crate::ring(7.41, 46.96, 0.001));
    for (text, reason) in [
        (" ".repeat(BYTES_MAX + 1), "more than 33554432 bytes"),
        (format!(r#"{{"features": [{}]}}"#, many("{}", FEATURES_MAX + 1)), "more than 20000 features"),
        (
            format!(r#"{{"type": "MultiPoint", "coordinates": [{}]}}"#, many("0", 1_000_001)),
            "more than 1000000 corners",
        ),
        (
            format!(r#"{{"type": "MultiPoint", "coordinates": [{}]}}"#, many("[7.4,46.9]", 1_025)),
            "more than 1024 chargers",
        ),
        (
            format!(r#"{{"type": "MultiPolygon", "coordinates": [{}]}}"#, many(&zone, 5_001)),
            "more than 5000 no-fly zones",
        ),
    ] {
        let error = read(&[source("f.json", text)], &bern()).map(|import| import.report).unwrap_err();
        assert!(error.is_too_large() && error.to_string().contains(reason), "{error}");
    }
    let deep = format!("{}{}", "[".repeat(10_000), "]".repeat(10_000));
    assert_rejected(read(&[source("deep.json", deep)], &rome()), &["deep.json"]);
}
