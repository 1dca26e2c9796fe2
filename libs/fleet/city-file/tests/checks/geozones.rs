//! ED-269 and ED-318.

use city_file::{Import, NoteKind};
use domain::geo::Point;
use serde_json::{Value, json};

use crate::{assert_rejected, collection, feature, in_bern, items, square, time, zone_names};

pub(crate) fn ed269(unit: &str, applicability: &Value) -> Value {
    let circle = json!({"type": "Circle", "center": [7.42, 46.96], "radius": 1000});
    json!({
        "identifier": "T1", "country": "CHE", "name": "Mast", "type": "COMMON", "restriction": "REQ_AUTHORISATION",
        "applicability": [applicability],
        "geometry": [
            {"uomDimensions": unit, "lowerLimit": "0", "upperLimit": null, "horizontalProjection": circle},
            {"uomDimensions": unit, "lowerLimit": 120, "horizontalProjection": square(7.47, 46.94, 0.005)},
        ],
    })
}

pub(crate) fn ed318(identifier: &str, kind: &str, periods: &Value) -> Value {
    let circle = json!({
        "type": "Point", "coordinates": [7.42, 46.96], "extent": {"subType": "Circle", "radius": 400},
        "layer": {"lower": 0, "upper": 400, "uom": "ft"},
    });
    let name = json!([{"text": "Zona", "lang": "it-CH"}, {"text": format!("Zone {identifier}"), "lang": "en-GB"}]);
    let properties = json!({"identifier": identifier, "type": kind, "name": name, "limitedApplicability": periods});
    feature(json!({"type": "GeometryCollection", "geometries": [circle]}), properties)
}

fn scheduled(daily: &Value) -> Import {
    in_bern(&ed318("A", "PROHIBITED", &json!([{"schedule": [daily]}]))).unwrap()
}

fn applies<const N: usize>(import: &Import, times: [&str; N]) -> [bool; N] {
    times.map(|at| import.city.no_fly.zones()[0].applies(time(at), time(at)))
}

fn radius_km(import: &Import) -> f64 {
    import.city.no_fly.zones()[0].vertices[0].distance_km(Point::new(46.96, 7.42))
}

#[test]
fn ed269_in_each_wrapping_and_unit() {
    let always = json!({"permanent": "YES", "endDateTime": "", "dailyPeriod": [{"day": [], "startTime": null}]});
    for (unit, km) in [("M", 1.0), ("FT", 1.0)] {
        let zones = json!([ed269(unit, &always)]);
        for file in [json!({"UASZoneList": zones}), json!({"title": "t", "features": zones}), zones] {
            let import = in_bern(&file).unwrap();
            assert_eq!(zone_names(&import.city), ["Mast", "Mast"]);
            assert!(import.city.no_fly.zones()[0].valid.is_empty());
            let radius = import.city.no_fly.zones()[1].vertices[0].distance_km(Point::new(46.96, 7.42));
            assert!((km..km * 1.02).contains(&radius), "{radius}");
            let kinds = [NoteKind::HeightsIgnored, NoteKind::ConditionsIgnored, NoteKind::TimesWidened];
            assert_eq!(kinds.map(|kind| items(&import, kind).len()), [1, 1, 0]);
            assert_eq!(items(&import, NoteKind::RadiusInMetres).len(), usize::from(unit == "FT"));
        }
    }
    assert_rejected(in_bern(&ed269("NM", &always)), &["\"Mast\": geometry[0].uomDimensions is \"NM\""]);
}

#[test]
fn ed269_keeps_its_times() {
    let nights = json!({
        "permanent": "NO", "startDateTime": "2030-06-04T00:00:00.00Z", "endDateTime": "9999-12-31T23:59:59Z",
        "dailyPeriod": [{"day": ["MON", "FRI"], "startTime": "22:00+0200", "endTime": "04:00:00.00Z"}],
    });
    let import = in_bern(&ed269("M", &nights)).unwrap();
    let times =
        ["2030-06-03T21:00Z", "2030-06-07T19:59Z", "2030-06-07T20:01Z", "2030-06-08T03:59Z", "2030-06-08T04:01Z"];
    assert_eq!(applies(&import, times), [false, false, true, true, false]);
}

#[test]
fn ed318_types_names_and_expiry() {
    let past = json!([{"endDateTime": "2030-06-01T00:00:00Z"}]);
    let mut file = collection(&[
        ed318("A", "PROHIBITED", &json!(null)),
        ed318("B", "USPACE", &json!([])),
        ed318("C", "CONDITIONAL", &json!([{}, past[0]])),
        ed318("D", "NO_RESTRICTION", &json!(null)),
        ed318("E", "PROHIBITED", &past),
        ed318("F", "SECRET", &json!([])),
    ]);
    file["metadata"] = json!({"validTo": "2030-01-01T00:00:00Z"});
    let import = in_bern(&file).unwrap();
    assert_eq!(zone_names(&import.city), ["Zone A", "Zone B", "Zone C", "Zone F"]);
    assert!((0.4..0.41).contains(&radius_km(&import)));
    assert_eq!(items(&import, NoteKind::NoRestriction), ["f.json, features[3] \"Zone D\""]);
    assert_eq!(items(&import, NoteKind::Expired), ["f.json, features[4] \"Zone E\""]);
    let kinds = [NoteKind::ConditionsIgnored, NoteKind::RadiusInMetres, NoteKind::UnknownKind, NoteKind::Outdated];
    assert_eq!(kinds.map(|kind| items(&import, kind).len()), [2, 4, 1, 1]);

    let import = in_bern(&json!([file, {"except": ["uspace", "C", "Zone F", "G"]}])).unwrap();
    assert_eq!(zone_names(&import.city), ["Zone A"]);
    assert_eq!(items(&import, NoteKind::ExceptUnused), ["G"]);
}

#[test]
fn whole_days_are_exact() {
    let import = scheduled(&json!({"day": ["SUN"], "startTime": "00:00:00Z", "endTime": "24:00:00Z"}));
    let times = ["2030-06-08T23:59Z", "2030-06-09T00:01Z", "2030-06-09T23:59Z", "2030-06-10T00:01Z"];
    assert_eq!(applies(&import, times), [false, true, true, false]);
    assert!(items(&import, NoteKind::TimesWidened).is_empty());
}

#[test]
fn daylight_events_and_local_times_are_widened() {
    let day = scheduled(&json!({"day": ["SAT"], "startEvent": "SR", "endEvent": "SS"}));
    assert_eq!(applies(&day, ["2030-06-08T03:00Z", "2030-06-08T20:00Z", "2030-06-09T12:00Z"]), [true, true, false]);
    let night = scheduled(&json!({"day": ["SAT"], "startTime": "20:00Z", "endEvent": "SR"}));
    assert_eq!(applies(&night, ["2030-06-08T20:00Z", "2030-06-09T07:00Z", "2030-06-11T12:00Z"]), [true, true, false]);
    let local = scheduled(&json!({"day": ["ANY"], "startTime": "08:00", "endTime": "09:00"}));
    assert_eq!(
        applies(&local, ["2030-06-05T08:00+02:00", "2030-06-05T09:00Z", "2030-06-05T18:00Z"]),
        [true, true, false]
    );
    assert!([day, night, local].iter().all(|import| items(import, NoteKind::TimesWidened).len() == 1));
}

#[test]
fn errors_name_invalid_times() {
    for (period, part) in [
        (json!({"startDateTime": "01.06.2030"}), "limitedApplicability[0].startDateTime is \"01.06.2030\""),
        (json!({"startDateTime": "2031-01-01T00:00Z", "endDateTime": "2030-01-01T00:00Z"}), "a time after the start"),
        (json!({"schedule": [{"day": ["LUN"]}]}), "schedule[0].day[0] is \"LUN\""),
        (json!({"schedule": [{"startTime": "25:00Z"}]}), "startTime is \"25:00Z\""),
    ] {
        assert_rejected(in_bern(&ed318("A", "PROHIBITED", &json!([period]))), &["\"Zone A\"", part]);
    }
}
