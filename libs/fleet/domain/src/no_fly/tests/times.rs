//! Zones that apply only at times.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{square, zone};
use crate::geo::Point;
use crate::no_fly::{LEAD_SEC, NoFly, NoFlyError, NoFlyZone, PERIODS_MAX, Period};
use crate::zones::ZonesConfig;

/// Monday, 5 January 2026, 00:00 UTC.
const MONDAY: f64 = 1_767_571_200.0;
const HOUR: f64 = 3_600.0;

const INSIDE: Point = Point::new(41.89, 12.48);

fn timed(name: &str, period: Value) -> NoFlyZone {
    NoFlyZone {
        name: Some(name.to_owned()),
        valid: vec![serde_json::from_value(period).unwrap()],
        ..square().zones()[0].clone()
    }
}

#[test]
fn a_weekly_window_reaches_over_midnight_in_its_time_zone() {
    // Sundays from 22:00 to 02:00 at UTC+1.
    let window = json!({"days": ["sun"], "start_sec": 79_200, "duration_sec": 14_400, "utc_offset_sec": 3_600});
    let zone = timed("night", json!({"until": MONDAY + 200.0 * HOUR, "weekly": [window]}));
    for (hours, applies) in
        [(-3.1, false), (-2.9, true), (0.9, true), (1.1, false), (24.0, false), (168.0, true), (336.0, false)]
    {
        let now = MONDAY + hours * HOUR;
        assert_eq!(zone.applies(now, now), applies, "{hours} h");
    }
    assert!(zone.applies(MONDAY - 5.0 * HOUR, MONDAY + 5.0 * HOUR));
}

#[test]
fn zones_are_avoided_ahead_of_time_and_reported_on_time() {
    let zones = [
        timed("past", json!({"until": MONDAY - HOUR})),
        timed("show", json!({"from": MONDAY, "until": MONDAY + HOUR})),
    ];
    let zones = NoFly::new(zones.to_vec()).unwrap();
    let name = |now: f64| zones.applying_at(INSIDE, now).and_then(|zone| zone.name.as_deref());
    assert_eq!([name(0.0), name(MONDAY - 1.0), name(MONDAY + 1.0)], [Some("past"), None, Some("show")]);
    assert!(zones.in_force(MONDAY - LEAD_SEC - 1.0).is_empty() && zones.in_force(MONDAY + HOUR + 1.0).is_empty());
    let soon = zones.in_force(MONDAY - LEAD_SEC + 1.0);
    assert_eq!(soon.zone_of(INSIDE).map(|zone| soon.city_index(zone)), Some(1));
    let is_shared = |a: &NoFly, b: &NoFly| Arc::ptr_eq(a.checked.as_ref().unwrap(), b.checked.as_ref().unwrap());
    assert!(is_shared(&soon, &zones.in_force(MONDAY + 1.0)) && is_shared(&soon, &soon.in_force(MONDAY)));
}

#[test]
fn a_zone_closes_a_charge_point_while_it_is_in_force() {
    let grid = ZonesConfig::rome(2, 2).unwrap();
    let charge @ Point { lat, lon } = grid.zones[0].charge;
    let over = |period: Value| {
        let vertices = zone(&[(lat - 0.01, lon - 0.01), (lat - 0.01, lon + 0.01), (lat + 0.01, lon)]).vertices;
        grid.clone().with_no_fly(NoFly::new(vec![NoFlyZone { vertices, ..timed("over", period) }]).unwrap())
    };
    let endless = over(json!({"from": MONDAY})).unwrap();
    assert_eq!(endless.in_force(MONDAY).closed_charge_points().count(), 1);
    let zones = over(json!({"until": MONDAY})).unwrap().no_fly;
    assert!(zones.in_force(MONDAY - 1.0).closes(charge) && !zones.in_force(MONDAY + 1.0).closes(charge));
}

#[test]
fn times_are_checked() {
    let weekly = |days: Value, start: u32, duration: u32, offset: i32| json!({"weekly": [{"days": days, "start_sec": start, "duration_sec": duration, "utc_offset_sec": offset}]});
    for (period, expected) in [
        (json!({"from": MONDAY * 1e3}), "from is 1767571200000; expected Unix seconds"),
        (json!({"from": 2, "until": 1}), "until is 1; expected a time that is not before its start, 2"),
        (weekly(json!([]), 0, 1, 0), "weekly[0].days has 0 entries; expected 1 to 7"),
        (weekly(json!(["mon"]), 86_400, 1, 0), "weekly[0].start_sec is 86400; expected 0 to 86399"),
        (weekly(json!(["mon"]), 0, 0, 0), "weekly[0].duration_sec is 0; expected 1 to 604800"),
        (weekly(json!(["mon"]), 0, 1, 90_000), "weekly[0].utc_offset_sec is 90000; expected -86400 to 86400"),
    ] {
        let error = NoFly::new(vec![timed("bad", period)]).unwrap_err().to_string();
        assert!(error.starts_with(&format!("no_fly[0].valid[0].{expected}")), "{error}");
    }
    let with = |valid: Vec<Period>| NoFly::new(vec![NoFlyZone { valid, ..square().zones()[0].clone() }]);
    let never = Period { until: Some(f64::NAN), ..Period::default() };
    assert!(matches!(with(vec![never]), Err(NoFlyError::Period { .. })));
    assert_eq!(with(vec![Period::default(); PERIODS_MAX + 1]), Err(NoFlyError::Periods(PERIODS_MAX + 1)));
}
