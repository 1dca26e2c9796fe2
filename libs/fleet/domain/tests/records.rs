//! What other writers may put into the lenient fields of a drone or a delivery, and what a rewrite does with it.

use domain::control::Permission;
use domain::delivery::assignment::AssignmentRequest;
use domain::delivery::{Delivery, OpenEntry};
use domain::drone::Drone;
use domain::geo::Point;
use domain::lenient::Lenient;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

/// In alphabetical order, and with whether the API shows them.
const DRONE_FIELDS: [(&str, bool); 10] = [
    ("diversions", true),
    ("faults", true),
    ("ignored_positions", true),
    ("landed", true),
    ("parked_at", false),
    ("parked_battery", false),
    ("report_sec", false),
    ("resuming", false),
    ("trouble", true),
    ("wait_at", true),
];

const DELIVERY_FIELDS: [(&str, bool); 7] = [
    ("aborted_pickups", true),
    ("assignment_request", true),
    ("chain", true),
    ("made_up", false),
    ("next_wave_at", false),
    ("reference", true),
    ("tenant", true),
];

/// Parses the text of `record` with `fields` added.
fn parse<T: serde::de::DeserializeOwned>(mut record: Value, fields: &Value) -> T {
    for (name, value) in fields.as_object().expect("the fields are an object") {
        record[name] = value.clone();
    }
    serde_json::from_str(&record.to_string()).expect("no lenient field makes a record invalid")
}

fn drone(fields: &Value) -> Drone {
    let pos = json!({"lat": 46.9, "lon": 7.4});
    parse(json!({"id": "a", "type": "light", "status": "idle", "speed": 0.4, "battery": 80, "pos": pos}), fields)
}

fn delivery(fields: &Value) -> Delivery {
    let at = json!({"lat": 46.9, "lon": 7.4});
    parse(json!({"id": "o", "status": "pending", "origin": at, "destination": at, "weight": 1, "timestamp": 0}), fields)
}

#[test]
fn any_value_survives_a_rewrite() {
    for value in [json!(null), json!(true), json!(-1), json!(7), json!(0.5), json!("?"), json!([1]), json!({"a": {}})] {
        for (name, _) in DRONE_FIELDS {
            let read = drone(&json!({ name: value, "wind": 3 }));
            assert_eq!(json!(read.extra), json!({"wind": 3}));
            let written = json!(read.moved(read.pos, 70.0, false));
            assert_eq!((written.get(name), &written["wind"]), (Some(&value), &json!(3)), "{name}");
        }
        for (name, _) in DELIVERY_FIELDS {
            let read = delivery(&json!({ name: value, "note": 3 }));
            assert_eq!(json!(read.extra), json!({"note": 3}));
            let written = json!(read.assign("a", 1.0).unwrap());
            assert_eq!((written.get(name), &written["note"]), (Some(&value), &json!(3)), "{name}");
        }
    }
}

#[test]
fn null_and_a_wrong_type_read_as_absent() {
    for value in [json!(null), json!([])] {
        let read = drone(&DRONE_FIELDS.iter().map(|(name, _)| (*name, value.clone())).collect());
        assert_eq!((read.landed(), read.wait_at(), read.trouble()), (None, None, None));
        assert_eq!((read.diversions.get(), read.resuming.get(), read.faults().list().count()), (None, None, 0));
        let read = delivery(&DELIVERY_FIELDS.iter().map(|(name, _)| (*name, value.clone())).collect());
        assert_eq!((read.reference.get(), read.aborted_pickups(), AssignmentRequest::of(&read)), (None, 0, None));
    }
}

#[test]
fn unknown_members_stay_until_the_field_is_replaced() {
    let place = json!({"lat": 47, "lon": 7.5, "alt": 30});
    let read = drone(&json!({"wait_at": place}));
    assert_eq!(read.wait_at(), Some(Point::new(47.0, 7.5)));
    assert_eq!(json!(read.with_landed(Some(true)))["wait_at"], place);
    assert_eq!(json!(read.with_wait_at(read.wait_at()))["wait_at"], json!({"lat": 47.0, "lon": 7.5}));
    assert_eq!(json!(read.with_wait_at(None)).get("wait_at"), None);
}

#[test]
fn a_request_in_an_unknown_state_binds_no_drone_and_is_kept() {
    let request = json!({"drone_id": "a", "state": "paused", "requested_at": 1, "revision": 1});
    let read = delivery(&json!({"assignment_request": request}));
    assert!(AssignmentRequest::admits(&read, "b", true));
    assert_eq!(json!(read.assign("b", 2.0).unwrap())["assignment_request"], request);
}

#[test]
fn records_differ_whenever_their_json_does() {
    let records = [json!({}), json!({"landed": null}), json!({"landed": "yes"}), json!({"landed": "no"})];
    for a in &records {
        for b in &records {
            assert_eq!(drone(a) == drone(b), a == b, "{a} {b}");
        }
    }
    assert_eq!(drone(&json!({"landed": true})), drone(&json!({})).with_landed(Some(true)));
}

#[test]
fn an_unreadable_stop_or_hold_still_stops() {
    for fields in [
        json!({"out_of_service": "rotor"}),
        json!({"out_of_service": {"since": "noon"}}),
        json!({"trouble": "hold"}),
        json!({"trouble": ["hold", "no_route"]}),
        json!({"trouble": {"action": "hold", "reason": "icing"}}),
    ] {
        let read = drone(&fields);
        for drone in [&read, &drone(&json!(read))] {
            assert_eq!(drone.permission(), Permission::Nothing, "{fields}");
        }
    }
}

#[test]
fn the_fields_and_their_members_are_written_in_alphabetical_order() {
    let is_sorted = |text: String, fields: &[(&str, bool)]| {
        fields.iter().map(|(name, _)| text.find(&format!("\"{name}\"")).unwrap()).is_sorted()
    };
    let all: Value = DRONE_FIELDS.iter().chain(&DELIVERY_FIELDS).map(|(name, _)| (*name, 1)).collect();
    assert!(is_sorted(serde_json::to_string(&drone(&all)).unwrap(), &DRONE_FIELDS));
    assert!(is_sorted(serde_json::to_string(&delivery(&all)).unwrap(), &DELIVERY_FIELDS));
    let requested = AssignmentRequest::make(&delivery(&json!({})), "a", 1.0).unwrap();
    let end = r#""assignment_request":{"drone_id":"a","requested_at":1.0,"revision":1,"state":"waiting"}}"#;
    assert!(serde_json::to_string(&requested).unwrap().ends_with(end));
}

#[test]
fn the_schemas_show_the_promised_fields_as_optional() {
    for settings in [SchemaSettings::default().for_serialize(), SchemaSettings::default().for_deserialize()] {
        let mut generator = settings.into_generator();
        for (schema, fields) in [
            (json!(generator.root_schema_for::<Drone>()), DRONE_FIELDS.as_slice()),
            (json!(generator.root_schema_for::<Delivery>()), DELIVERY_FIELDS.as_slice()),
        ] {
            assert_eq!((schema.get("additionalProperties"), schema["properties"].get("extra")), (None, None));
            for &(name, is_shown) in fields {
                let property = &schema["properties"][name];
                assert_eq!(property["$ref"].is_string() || property["type"].is_string(), is_shown, "{name}");
                assert_eq!(property.get("default"), None, "{name}");
                assert!(!schema["required"].as_array().unwrap().contains(&json!(name)), "{name}");
            }
        }
    }
}

#[test]
fn an_open_entry_has_a_revision_only_after_a_request() {
    let entry = OpenEntry::new("o".to_owned(), 5.0);
    assert_eq!(json!(entry), json!({"id": "o", "timestamp": 5.0}));
    let revised = OpenEntry { revision: Lenient::new(2), ..entry };
    assert_eq!(serde_json::to_string(&revised).unwrap(), r#"{"id":"o","timestamp":5.0,"revision":2}"#);
}
