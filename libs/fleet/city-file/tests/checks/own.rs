//! Our own format.

use city_file::NoteKind;
use domain::geo::Point;
use domain::zones::ZonesConfig;
use serde_json::{Value, json};

use crate::geozones::ed318;
use crate::{BERN, assert_rejected, bern, in_bern, in_rome, items, read, rome, source, square, zone_names};

#[test]
fn an_exported_city_is_imported_unchanged() {
    let weekly = json!([{"startDateTime": "2030-01-01T00:00Z", "schedule": [{"day": ["SAT"], "startEvent": "SS"}]}]);
    let timed = in_bern(&ed318("A", "PROHIBITED", &weekly)).unwrap().city;
    let without_chargers = in_rome(&json!({"type": "Polygon", "coordinates": [[[7, 46], [7.2, 46], [7, 46.1]]]}));
    let cities = [rome(), bern(), timed, without_chargers.unwrap().city];
    for city in &cities {
        for current in &cities {
            assert_eq!(&read(&[source("shown.json", json!(city))], current).unwrap().city, city);
        }
    }
}

#[test]
fn a_value_of_the_kv_keeps_its_charge_points_when_zones_are_added() {
    let milan: Value = serde_json::from_str(include_str!("../../../../../docs/examples/milan.json")).unwrap();
    let city = in_bern(&milan).unwrap().city;
    assert_eq!(city, serde_json::from_value::<ZonesConfig>(milan["value"].clone()).unwrap());
    let with_zone = read(&[source("f.json", square(9.25, 45.5, 0.01))], &city).unwrap().city;
    assert_eq!((with_zone.no_fly.zones().len(), &with_zone.zones), (1, &city.zones));
    let over_one = [source("zones.json", square(9.12, 45.47, 0.01))];
    let import = read(&over_one, &city).unwrap();
    assert!(items(&import, NoteKind::ChargerClosed)[0].starts_with("the grid's charge point"));
}

#[test]
fn the_short_form_of_the_manual() {
    let manual = include_str!("../../../../../docs/fleet/city.md");
    let example = manual.split("```json\n").nth(1).unwrap().split("```").next().unwrap();
    let city = read(&[source("short.json", example)], &rome()).unwrap().city;
    assert_eq!((city.name.as_deref(), zone_names(&city)), (Some("Bern"), vec!["Hospital"]));
    assert_eq!(city.charge_points().collect::<Vec<_>>(), [Point::new(46.945, 7.395)]);
}

#[test]
fn a_mistake_that_would_lose_zones_is_rejected() {
    assert_rejected(in_bern(&json!({"name": "B", "noflys": []})), &["did you mean \"no_fly\""]);
    assert_rejected(in_bern(&json!({"name": "B", "no_fly_zones": []})), &["did you mean \"no_fly\""]);
    assert_rejected(in_bern(&json!({"zones": [{"vertices": []}]})), &["no-fly zones belong in no_fly"]);
    let lists = json!({"no_fly": [{"name": "z", "vertices": [[46.9, 7.4], [46.9, 7.5], [47, 7.4]]}]});
    assert_rejected(in_bern(&lists), &["no_fly[0] \"z\": vertices[0] is [46.9,7.4]"]);
}

#[test]
fn a_bundle_is_read_like_its_files() {
    let files = [source("bern.geojson", BERN), source("more.json", json!([square(7.41, 46.96, 0.003)]))];
    let bundle = source("body", city_file::bundle(&files).unwrap());
    assert_eq!(read(&[bundle], &rome()).unwrap(), read(&files, &rome()).unwrap());
}

#[test]
fn unknown_options_are_rejected_and_foreign_properties_are_not() {
    let (part, whole, geojson) = (json!({"no_fly": []}), json!(bern()), square(7.41, 46.96, 0.003));
    for (name, document, takes_foreign) in [
        (city_file::REQUEST_BODY, &part, false),
        (city_file::REQUEST_BODY, &whole, true),
        (city_file::REQUEST_BODY, &geojson, true),
        ("zones.json", &part, true),
    ] {
        for (member, is_accepted) in [
            ("comment", true),
            ("district", takes_foreign),
            ("append", false),
            ("dryRun", false),
            ("preview", false),
            ("options.dry_run", false),
            ("options.add", false),
            ("settings.append", false),
            ("options.colour", takes_foreign),
            ("if_match", false),
        ] {
            let mut document = document.clone();
            *member.split('.').fold(&mut document, |part, name| &mut part[name]) = json!(true);
            let error = read(&[source(name, &document)], &bern()).err();
            assert_eq!(error.is_none(), is_accepted, "{name} {document}: {error:?}");
        }
    }
}
