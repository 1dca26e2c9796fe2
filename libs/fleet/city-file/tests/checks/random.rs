//! Properties of generated and of damaged files.

use domain::geo::Point;
use geo::{Destination as _, Geodesic, Haversine};
use proptest::prelude::{ProptestConfig, any, prop_assert, prop_assert_eq, proptest};
use proptest::sample::Index;
use serde_json::{Value, json};

use crate::geozones::{ed269, ed318};
use crate::{BERN, bern, collection, feature, in_rome, point, read, rome, source, square};

/// A file with every format in it.
fn sample() -> Value {
    let daily = json!({"day": ["MON"], "startTime": "08:00Z", "endTime": "09:00+01:00"});
    let period = json!({"startDateTime": "2030-01-01T00:00:00Z", "schedule": [daily]});
    let example: Value = serde_json::from_str(BERN).unwrap();
    let own = json!({"rows": 3, "except": ["x"], "no_fly": [{"center": {"lat": 46.93, "lon": 7.42}, "radius_m": 50, "valid": [{"from": 1}]}]});
    json!([example, {"UASZoneList": [ed269("M", &period)]}, ed318("A", "USPACE", &json!([period])), own])
}

fn pointers(value: &Value, path: &str, all: &mut Vec<String>) {
    all.push(path.to_owned());
    for (key, inner) in value.as_object().into_iter().flatten() {
        pointers(inner, &format!("{path}/{key}"), all);
    }
    for (index, inner) in value.as_array().into_iter().flatten().enumerate() {
        pointers(inner, &format!("{path}/{index}"), all);
    }
}

#[test]
fn the_sample_is_a_city() {
    assert_eq!(in_rome(&sample()).unwrap().report.no_fly_zones, 6);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_damaged_file_gives_a_usable_city_or_one_line_of_error(damages in any::<[(Index, Index); 2]>()) {
        let odd = json!([null, true, 0, -1, 90, -180, 1e308, 46.95, 7.45, "", "é\n", "24:00Z", "area", "Point", [], [[]], {}]);
        let mut file = sample();
        for (place, value) in damages {
            let mut all = Vec::new();
            pointers(&file, "", &mut all);
            *file.pointer_mut(place.get::<String>(&all)).unwrap() = value.get(odd.as_array().unwrap()).clone();
        }
        match read(&[source("f.json", &file)], &bern()) {
            Ok(import) => {
                let shown = source("shown.json", json!(import.city));
                prop_assert_eq!(read(&[shown], &rome()).unwrap().city, import.city);
            }
            Err(error) => prop_assert!(!error.to_string().contains('\n'), "{error}"),
        }
    }

    #[test]
    fn the_polygon_of_a_circle_contains_it(lat in -75.0..75.0_f64, lon in -179.0..179.0_f64, power in 0.7..4.5_f64, bearing in 0.0..360.0_f64) {
        let radius = 10.0_f64.powf(power);
        let file = collection(&[
            feature(square(lon - 0.5, lat - 0.5, 1.0), json!({"kind": "area"})),
            feature(point(lon - 0.49, lat - 0.49), json!({})),
            feature(point(lon, lat), json!({"radius": radius})),
        ]);
        let no_fly = in_rome(&file).unwrap().city.no_fly;
        let center = geo::Point::new(lon, lat);
        let is_inside = |at: geo::Point| no_fly.zone_of(Point::new(at.y(), at.x())).is_some();
        prop_assert!(is_inside(Geodesic.destination(center, bearing, radius)));
        prop_assert!(is_inside(Haversine.destination(center, bearing, radius)));
        prop_assert!(!is_inside(Haversine.destination(center, bearing, radius * 1.02)));
    }
}
