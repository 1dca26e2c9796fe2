//! Tests of the checks themselves. Without them, a check that finds nothing would prove nothing.

use std::time::Duration;

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::keys;
use domain::order::NewOrder;
use domain::zones::{DEFAULT_GRID_COLS, DEFAULT_GRID_ROWS, ZonesConfig};
use kv_client::Version;
use serde::Serialize;
use serde_json::{Value, json};

use super::inconsistencies::inconsistencies;
use super::mirror::Mirror;

/// A mirror that receives one change after the other.
struct TestMirror {
    mirror: Mirror,
    version: u32,
}

impl TestMirror {
    /// A mirror that contains two idle drones.
    fn new() -> Self {
        let mut mirror = Self { mirror: Mirror::default(), version: 0 };
        for number in [1, 2] {
            mirror.drone(&drone(number)).expect("an idle drone");
        }
        mirror
    }

    fn change(&mut self, key: &str, value: Option<&Value>) -> Result<(), String> {
        self.version += 1;
        let version = Version(format!("{:09}", self.version));
        self.mirror.apply(Duration::ZERO, key, &version, value)
    }

    fn order(&mut self, record: &Delivery) -> Result<(), String> {
        self.change(&keys::delivery(&record.id), Some(&json!(record)))
    }

    fn drone(&mut self, record: &Drone) -> Result<(), String> {
        self.change(&keys::drone(&record.id), Some(&json!(record)))
    }

    fn open(&mut self, id: &str, value: impl Serialize) {
        let value = json!(value);
        self.change(&keys::open(id), (!value.is_null()).then_some(&value)).expect("any entry is allowed");
    }

    fn inconsistency_kinds(&self) -> Vec<&'static str> {
        inconsistencies(&self.mirror).iter().map(super::inconsistencies::Inconsistency::kind).collect()
    }
}

fn zones() -> ZonesConfig {
    ZonesConfig::rome(DEFAULT_GRID_ROWS, DEFAULT_GRID_COLS).expect("the default grid")
}

fn drone(number: u32) -> Drone {
    Drone::new(number, &zones())
}

fn pending(id: &str) -> Delivery {
    let body =
        json!({ "origin": { "lat": 41.9, "lon": 12.5 }, "destination": { "lat": 41.92, "lon": 12.5 }, "weight": 1 });
    let order = NewOrder::parse(&body).expect("a good order");
    Delivery::new(id.to_owned(), &order, &zones(), 1.0)
}

#[test]
fn a_normal_delivery_is_valid_and_inconsistent_only_between_two_writes() {
    let mut mirror = TestMirror::new();
    mirror.open("a", "a");
    let waits = pending("a");
    mirror.order(&waits).unwrap();
    assert_eq!(mirror.inconsistency_kinds(), [""; 0]);
    mirror.drone(&drone(1).take("a").unwrap()).unwrap();
    assert_eq!(mirror.inconsistency_kinds(), ["waiting with a drone busy for it"]);
    let assigned = waits.assign("drone-1", 2.0).unwrap();
    mirror.order(&assigned).unwrap();
    assert_eq!(mirror.inconsistency_kinds(), [""; 0]);
    let loaded = assigned.first_movement(3.0).unwrap().at_origin(4.0).unwrap();
    mirror.order(&loaded).unwrap();
    // Receiving the same change again has no effect.
    mirror.version -= 1;
    mirror.order(&loaded).unwrap();
    mirror.order(&loaded.arrive(5.0).unwrap()).unwrap();
    assert_eq!(mirror.inconsistency_kinds(), ["held by a drone that it is not assigned to", "ended and still listed"]);
    mirror.drone(&drone(1)).unwrap();
    mirror.open("a", Value::Null);
    assert_eq!(mirror.inconsistency_kinds(), [""; 0]);
}

#[test]
fn invalid_changes_are_detected_at_once() {
    let waits = pending("a");
    let assigned = waits.assign("drone-1", 2.0).unwrap();
    let loaded = assigned.first_movement(3.0).unwrap().at_origin(4.0).unwrap();
    let delivered = loaded.arrive(5.0).unwrap();
    let mut twice = delivered.clone();
    twice.history.push(delivered.history.last().unwrap().clone());
    let mut exchanged = assigned.clone();
    exchanged.drone_id = Some("drone-2".to_owned());
    exchanged.history.push(domain::delivery::HistoryEntry {
        drone_id: exchanged.drone_id.clone(),
        ..assigned.history.last().unwrap().clone()
    });
    let mut unloaded = waits.clone();
    unloaded.history = loaded.history.clone();
    unloaded.history.push(waits.history[0].clone());
    let cases = [
        (&delivered, &waits, "changed after"),
        (&delivered, &loaded, "changed after"),
        (&delivered, &twice, "went from"),
        (&assigned, &exchanged, "went from"),
        (&loaded, &unloaded, "went from"),
        (&loaded, &waits, "has a rewritten history"),
        (&assigned, &waits.assign("drone-2", 9.0).unwrap(), "has a rewritten history"),
    ];
    for (before, after, what) in cases {
        let mut mirror = TestMirror::new();
        mirror.order(before).unwrap();
        let violation = mirror.order(after).unwrap_err();
        assert!(violation.contains(what) && violation.contains("its record: "), "{what}: {violation}");
    }
    let mut mirror = TestMirror::new();
    mirror.order(&waits).unwrap();
    assert!(mirror.change(&keys::delivery("a"), None).unwrap_err().contains("was deleted"));
    let mut empty = drone(1).take("a").unwrap();
    empty.current_delivery = None;
    assert!(mirror.drone(&empty).unwrap_err().contains("is busy and holds None"));
}

#[test]
fn mismatches_between_orders_and_drones_are_inconsistencies() {
    let mut mirror = TestMirror::new();
    let assigned = pending("a").assign("drone-1", 2.0).unwrap();
    mirror.order(&assigned).unwrap();
    assert_eq!(mirror.inconsistency_kinds(), ["open and not listed", "assigned to a drone that does not hold it"]);
    mirror.open("a", "a");
    for number in [1, 2] {
        mirror.drone(&drone(number).take("a").unwrap()).unwrap();
    }
    assert_eq!(mirror.inconsistency_kinds(), ["held by a drone that it is not assigned to", "held by two drones"]);
    mirror.drone(&drone(2)).unwrap();
    mirror.open("b", "b");
    mirror.order(&pending("b").assign("drone-1", 3.0).unwrap()).unwrap();
    assert_eq!(
        mirror.inconsistency_kinds(),
        ["assigned to a drone that does not hold it", "assigned to a drone that has another"]
    );
}
