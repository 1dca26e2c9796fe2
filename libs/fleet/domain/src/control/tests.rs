use serde_json::json;

use super::requests::{ChargerChoice, ChargerError, NOTE_MAX_CHARS, Note, NoteError};
use super::stops::{Stop, StopKeys, Stops};
use super::{OutOfService, Permission};
use crate::city::Charger;
use crate::drone::{Drone, DroneError, DroneStatus};
use crate::geo::Point;
use crate::zones::ZonesConfig;

fn rome() -> ZonesConfig {
    ZonesConfig::rome(2, 2).unwrap()
}

#[test]
fn a_withheld_drone_takes_no_order() {
    let drone = Drone::new(1, &rome());
    for withheld in [drone.taken_out(None, 1.0), drone.recalled(None, 1.0)] {
        assert!(matches!(withheld.take("a"), Err(DroneError::Withheld { .. })));
    }
    let stored = json!(drone);
    assert!(stored.get("out_of_service").is_none() && stored.get("recall").is_none());
}

#[test]
fn a_repeated_request_keeps_time_and_reason_but_not_those_of_the_fleet() {
    let (drone, rotor) = (Drone::new(1, &rome()), "rotor".parse().unwrap());
    let first = drone.taken_out(Some(&rotor), 1.0);
    assert_eq!(first.taken_out(None, 2.0), first);
    let stop = OutOfService::of_fleet(&json!({"since": 1, "reason": "wind"}));
    let own = Drone { out_of_service: Some(stop), ..drone }.taken_out(None, 2.0).out_of_service.unwrap();
    assert_eq!(json!(own), json!({"since": 2.0}));
}

#[test]
fn any_stored_value_stops_the_fleet() {
    for value in [json!(true), json!("storm"), json!({"since": "today"})] {
        assert!(OutOfService::of_fleet(&value).fleet);
    }
}

#[test]
fn a_parked_drone_is_parked_again_after_a_recall() {
    let zones = rome();
    let parked = Drone { status: DroneStatus::Inactive, ..Drone::new(1, &zones) };
    let there = zones.zones[1].charge;
    let sent = parked.recalled(Some(there), 1.0).sent_home(there).unwrap();
    assert_eq!((sent.status, sent.home()), (DroneStatus::Retiring, Some(there)));
    assert_eq!(sent.arrived_home(), None);
    assert_eq!(sent.moved(there, 80.0, true).arrived_home().unwrap().recall, None);
}

#[test]
fn a_note_is_one_short_line() {
    assert_eq!(" è rotto ".parse::<Note>().unwrap().to_string(), "è rotto");
    assert!("è".repeat(NOTE_MAX_CHARS).parse::<Note>().is_ok());
    let long = "x".repeat(NOTE_MAX_CHARS + 1);
    for (text, error) in [
        (" \n", NoteError::Blank),
        (long.as_str(), NoteError::Long(NOTE_MAX_CHARS + 1)),
        ("a\0b", NoteError::Control('\0')),
    ] {
        assert_eq!(text.parse::<Note>(), Err(error));
    }
}

#[test]
fn a_charger_is_found_by_name_or_position() {
    let name = |name: &str| ChargerChoice::Name(name.to_owned());
    let mut zones = rome();
    assert_eq!(name("Zone 3").find(&zones), Ok(zones.zones[3].charge));
    let charger =
        |name: Option<&str>, lat| Charger { name: name.map(str::to_owned), pos: Point::new(lat, 12.5), slots: None };
    zones.chargers = vec![
        charger(Some("Città"), 41.81),
        charger(Some("Roof"), 41.82),
        charger(Some("Roof"), 41.83),
        charger(None, 41.84),
    ];
    assert_eq!(name("CITTÀ").find(&zones), Ok(zones.chargers[0].pos));
    let near = ChargerChoice::Position(Point::new(41.8401, 12.5));
    assert_eq!(near.find(&zones), Ok(zones.chargers[3].pos));
    assert!(matches!(name("roof").find(&zones), Err(ChargerError::Ambiguous { count: 2, .. })));
    assert_eq!(
        name("zone 3").find(&zones).unwrap_err().to_string(),
        r#"got "zone 3"; expected one of "Città", "Roof", "Roof", 41.84,12.5"#
    );
}

#[test]
fn an_unreadable_mark_is_a_stop_that_only_a_new_recall_lifts() {
    let zones = rome();
    for mark in [json!(true), json!(0), json!("rotor"), json!([9, null, true]), json!({"since": "today", "fleet": 1})] {
        let mut record = json!(Drone::new(1, &zones).recalled(None, 5.0));
        record["out_of_service"] = mark;
        let drone = Drone::from_record("drone-1", &record).unwrap();
        assert!(drone.is_out_by_itself() && drone.is_grounded(&zones), "{record}");
        let own = Stop::of_drone(&json!(Stops::default().stop_to_rewrite(&drone, 6.0).unwrap()), "1".to_owned());
        let dated = Stops { own: Some(&own), ..Stops::default() }.applied_to(&drone).unwrap();
        assert!(dated.is_grounded(&zones) && !dated.recalled(None, 6.0).is_grounded(&zones), "{record}");
    }
}

#[test]
fn a_recall_and_a_stop_keep_their_order_whatever_the_value_of_the_fleets_key() {
    let zones = rome();
    for value in [json!(false), json!(null), json!({"since": 1e300}), json!({"since": -1})] {
        let mut drone = Drone::new(1, &zones).recalled(None, 5.0);
        let mut keys = StopKeys::default();
        for version in ["1", "2"] {
            keys.fleet = Some(Stop::of_fleet(&value, version.to_owned()));
            assert_eq!(keys.stops().permission(&drone), Permission::Nothing, "{value}");
            drone = keys.stops().applied_to(&drone).unwrap();
            assert!(drone.is_grounded(&zones), "{value}");
            (drone, keys.lift) = (drone.recalled(None, 5.0), Some(keys.stops().lifted(5.0)));
            let stops = keys.stops();
            assert_eq!((stops.permission(&drone), stops.applied_to(&drone)), (Permission::TakeOff, None), "{value}");
        }
    }
}

#[test]
fn no_write_of_the_record_lifts_a_stop_that_has_its_key() {
    let keys = StopKeys { own: Some(Stop::of_drone(&json!({"since": 1}), "7".to_owned())), ..StopKeys::default() };
    for forged in [
        json!({}),
        json!({"out_of_service": false, "seen_stop": "7"}),
        json!({"out_of_service": {"since": 1, "fleet": true}}),
        json!({"out_of_service": {"since": 1}, "resuming": true}),
        json!({"out_of_service": {"since": 1}, "recall": {"since": 4e9}}),
    ] {
        let mut record = json!(Drone::new(1, &rome())).as_object().unwrap().clone();
        record.extend(forged.as_object().unwrap().clone());
        let drone = Drone::from_fields("drone-1", &record).unwrap();
        assert_eq!(keys.stops().permission(&drone), Permission::Nothing, "{forged}");
        keys.stops().apply(&mut record);
        let marked = Drone::from_fields("drone-1", &record).unwrap();
        assert!(marked.is_out_by_itself() && marked.permission() == Permission::Nothing, "{forged}");
    }
}
