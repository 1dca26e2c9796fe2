//! The ceiling, the reach, and changes of single zones.

use city_file::{Error, Import, Note, NoteKind, Reach};
use domain::energy::EnergyModel;
use domain::zones::ZonesConfig;
use serde_json::{Value, json};

use crate::geozones::{ed269, ed318};
use crate::{
    NOW, assert_rejected, bern, feature, in_bern, in_rome, items, point, read, ring, source, square, time, zone_names,
};

fn apply(document: &Value, city: &ZonesConfig) -> Result<Import, Error> {
    read(&[source("f.json", document)], city)
}

fn layered(layer: Value) -> Value {
    let mut zone = ed318("A", "PROHIBITED", &json!(null));
    zone["geometry"]["geometries"][0]["layer"] = layer;
    zone
}

#[test]
fn only_a_height_above_the_ground_opens_a_zone() {
    for (layer, is_open, is_unknown) in [
        (json!({"lower": 120, "lowerReference": "AGL", "uom": "m"}), true, false),
        (json!({"lower": "400", "lowerReference": "AGL", "uom": "ft"}), true, false),
        (json!({"lower": 390, "lowerReference": "AGL", "uom": "ft"}), false, false),
        (json!({"lower": 900, "lowerReference": "AMSL", "uom": "m"}), false, true),
        (json!({"lower": 900, "lowerReference": "AGL"}), false, true),
        (json!({"lower": 900, "uom": "m"}), false, true),
        (json!({"lower": "FL95", "lowerReference": "AGL", "uom": "m"}), false, true),
        (json!({"lower": 150, "upper": 0, "lowerReference": "AGL", "uom": "m"}), false, true),
    ] {
        for zone in [feature(square(7.41, 46.96, 0.005), layer.clone()), layered(layer)] {
            let import = in_bern(&json!([zone, {"ceiling_m": 120}])).unwrap();
            let noted = [NoteKind::AboveCeiling, NoteKind::HeightUnknown].map(|kind| !items(&import, kind).is_empty());
            assert_eq!((import.report.no_fly_zones == 0, noted), (is_open, [is_open, is_unknown]), "{zone}");
            assert_eq!(in_bern(&zone).unwrap().report.no_fly_zones, 1);
        }
    }
    let mut volumes = ed269("M", &json!({}));
    volumes["geometry"][1]["lowerVerticalReference"] = json!("AGL");
    let city = in_bern(&json!([volumes, {"ceiling_m": 120}])).unwrap().city;
    assert_eq!(city.no_fly.zones().iter().map(|zone| zone.vertices.len()).collect::<Vec<_>>(), [32]);
}

#[test]
fn the_options_stay_and_a_higher_ceiling_needs_the_zones() {
    let high = layered(json!({"lower": 120, "lowerReference": "AGL", "uom": "m"}));
    let city = in_bern(&json!({"ceiling_m": 100, "stay_in_area": true})).unwrap().city;
    let city = apply(&high, &city).unwrap().city;
    assert_eq!((city.ceiling_m(), city.stays_in_area(), city.no_fly.zones().len()), (Some(100.0), true, 0));
    assert_eq!(in_rome(&json!(city)).unwrap().city, city);
    assert_eq!(apply(&json!(bern()), &city).unwrap().city, bern());
    for ceiling in [json!({"ceiling_m": 150}), json!({"ceiling_m": "none"})] {
        assert_rejected(apply(&ceiling, &city), &["raised from 100 m"]);
        assert_rejected(in_rome(&json!([city, ceiling])), &["the ceiling of the saved city"]);
        assert_eq!(apply(&json!([high, ceiling]), &city).unwrap().report.no_fly_zones, 1);
    }
    assert_rejected(in_bern(&json!({"ceiling_m": 0})), &["ceiling_m is 0"]);
}

#[test]
fn enclosed_and_distant_places_are_not_reached() {
    let wall = json!({"type": "Polygon", "coordinates": [ring(7.35, 46.95, 0.1), ring(7.355, 46.955, 0.09)]});
    let files = json!([
        feature(square(7.3, 46.9, 0.2), json!({"kind": "area"})),
        point(7.32, 46.92),
        feature(wall, json!({"valid_from": "2031-01-01T00:00Z"})),
    ]);
    let city = in_rome(&files).unwrap().city;
    let reach = |battery_per_km| Reach::of(&city, EnergyModel { battery_per_km, safety_margin_pct: 0.0 }, time(NOW));
    let (far, near) = (reach(1.0), reach(40.0));
    assert!((far.reachable_percent - 75.0).abs() < 2.0 && far.reachable_now_percent > 99.9, "{far}");
    assert!((near.reachable_percent - 1.5).abs() < 0.7, "{near}");
}

#[test]
fn single_zones_are_added_and_removed() {
    let before = in_bern(&json!({"ceiling_m": 100, "stay_in_area": true})).unwrap().city;
    let add = json!([square(7.39, 46.94, 0.01), {"add": true, "zone_name": "Fire"}]);
    let added = apply(&add, &before).unwrap();
    assert_eq!(zone_names(&added.city), ["Old town", "Hospital", "Fire"]);
    assert_eq!(items(&added, NoteKind::ChargerClosed), ["the current city, chargers[0] \"West\""]);
    assert_eq!(apply(&add, &added.city).unwrap().city, added.city);
    assert_eq!(apply(&json!({"remove": "fire"}), &added.city).unwrap().city, before);
    let again = apply(&json!({"remove": "fire"}), &before).unwrap();
    assert_eq!((&again.city, items(&again, NoteKind::RemoveUnused)), (&before, vec!["\"fire\""]));

    let nameless = in_bern(&json!([square(7.3, 46.9, 0.3), {"add": true}])).unwrap().city;
    let at_the_hospital = json!({"remove": {"at": {"lat": 46.948, "lon": 7.424}}});
    assert_eq!(apply(&at_the_hospital, &nameless).unwrap().city, bern());
}

#[test]
fn an_edit_without_effect_or_with_other_changes_is_rejected() {
    for (edit, reason) in [
        (json!({"remove": {"name": "Hospital", "att": 1}}), "name, at or both"),
        (json!([square(9.0, 46.9, 0.01), {"add": true}]), "outside the area"),
        (json!([bern(), {"add": true}]), "given with an area"),
        (json!([square(7.4, 46.95, 0.01), {"remove": "Hospital"}]), "without add"),
    ] {
        assert_rejected(in_bern(&edit), &[reason]);
    }
}

#[test]
fn messages_name_the_zones_to_act_on() {
    let high = feature(square(7.3, 46.9, 0.3), json!({"name": "TMA", "type": "PROHIBITED", "lower_ft": 9500}));
    let import = in_bern(&json!([high, {"ceiling_m": 120}])).unwrap();
    assert_eq!(items(&import, NoteKind::HeightUnknown).len(), 1);
    let advice = items(&import, NoteKind::AllChargersClosed).concat();
    assert!(advice.contains("--except \"TMA\"") && !advice.contains("--ceiling-m"), "{advice}");

    let lost = Note::of_lost_zones(&bern(), &import.city).unwrap();
    assert_eq!(lost.items, ["the no-fly zone \"Hospital\"", "the no-fly zone \"Old town\""]);
    assert_eq!(Note::of_lost_zones(&bern(), &bern()), None);

    let import = in_bern(&json!({"remove": {"at": {"lat": 46.948, "lon": 7.424}}})).unwrap();
    assert!(items(&import, NoteKind::RemoveUnused)[0].ends_with("(zones there: \"Hospital\")"));
}
