//! The rules of silence and of zones, on a clock that the tests control.

use domain::alert::{Alert, AlertKind};
use domain::geo::Point;
use domain::no_fly::{NoFly, NoFlyZone};
use domain::zones::ZonesConfig;
use kv_client::{Version, Versioned};
use serde_json::{Value, json};

use super::fleet::{Fleet, check_position};
use super::plan::Plan;
use super::tracked_drone::{DroneState, Now, TrackedDrone};

const SILENT_SEC: f64 = 12.0;
const ROUND_SEC: f64 = 0.5;
const START: Now = Now { unix_sec: 1_000_000.0, monotonic_sec: 0.0 };

/// One gateway, and the alerts that it has stored.
struct Harness {
    fleet: Fleet,
    zones: NoFly,
    now: Now,
    writes: u32,
    stored: Vec<Versioned<Alert>>,
    /// `+kind` for each alert that was raised, `-kind` for each that ended.
    log: Vec<String>,
}

impl Harness {
    fn new() -> Self {
        Self {
            fleet: Fleet::new(SILENT_SEC, START),
            zones: NoFly::default(),
            now: START,
            writes: 0,
            stored: Vec::new(),
            log: Vec::new(),
        }
    }

    fn write(&mut self, id: &str, record: &Value) {
        self.writes += 1;
        let (version, state) = (self.version(), DroneState::of(record.as_object().unwrap()));
        if !self.fleet.update(id, &version, || state.clone(), self.now) {
            self.fleet.add(id, TrackedDrone::created(&version, state, self.now), self.now);
        }
        check_position(self.fleet.drones.get_mut(id).unwrap(), &self.zones, self.now);
    }

    fn version(&self) -> Version {
        Version(format!("{:09}", self.writes))
    }

    /// A report of a drone whose clock is an hour behind.
    fn report(&mut self, id: &str, status: &str) {
        self.write(id, &json!({"status": status, "seen_at": self.now.unix_sec - 3_600.0}));
    }

    /// A report of the simulator.
    fn announce(&mut self, id: &str) -> Value {
        let at = self.now.unix_sec;
        let record = json!({"status": "idle", "seen_at": at, "next_report_at": at + 2.0});
        self.write(id, &record);
        record
    }

    /// Starts again, and reads this record.
    fn restart(&mut self, id: &str, record: &Value) {
        self.fleet = Fleet::new(SILENT_SEC, self.now);
        let drone = TrackedDrone::new(&self.version(), DroneState::of(record.as_object().unwrap()), self.now);
        self.fleet.add(id, drone, self.now);
    }

    fn pass(&mut self, sec: f64) -> &[String] {
        let end_sec = self.now.monotonic_sec + sec;
        while self.now.monotonic_sec < end_sec {
            self.now.monotonic_sec += ROUND_SEC;
            self.now.unix_sec += ROUND_SEC;
            self.round();
        }
        &self.log
    }

    fn round(&mut self) {
        for drone in self.fleet.drones.values_mut() {
            check_position(drone, &self.zones, self.now);
        }
        let plan = Plan::new(&self.stored, &self.fleet, self.now);
        for ended in plan.end {
            self.log.push(format!("-{}", ended.value.kind.name()));
            self.stored.retain(|found| found.key != ended.key);
        }
        for (key, alert) in plan.raise {
            self.log.push(format!("+{}", alert.kind.name()));
            let (since, version) = (Some(self.now.unix_sec), self.version());
            let value = Alert { since, ..alert };
            self.stored.push(Versioned { key, value, version });
        }
    }
}

#[test]
fn a_silent_simulator_raises_an_alert_within_six_seconds_that_only_a_report_ends() {
    let mut harness = Harness::new();
    harness.write("new", &json!({"status": "busy"}));
    let record = harness.announce("a");
    assert!(harness.pass(5.0).is_empty());
    assert_eq!(harness.pass(0.5), ["+fleet_silent"]);
    assert_eq!(harness.stored[0].value.reported_at, Some(START.unix_sec));
    harness.restart("a", &record);
    harness.pass(1.0);
    harness.fleet.note_outage(harness.now);
    assert_eq!(harness.pass(60.0), ["+fleet_silent"]);
    harness.announce("a");
    assert_eq!(harness.pass(0.5), ["+fleet_silent", "-fleet_silent"]);
}

#[test]
fn a_drone_that_reports_every_ten_seconds_is_never_silent() {
    let mut harness = Harness::new();
    harness.announce("simulated");
    // It takes over a simulated drone's record, and so carries the last announcement along.
    let mut record = harness.announce("real");
    harness.pass(1.0);
    for _ in 0..5 {
        record["seen_at"] = json!(harness.now.unix_sec);
        harness.write("real", &record);
        assert!(harness.pass(10.5).is_empty());
        assert!(!harness.fleet.is_silent(&harness.fleet.drones["real"], harness.now));
    }
    assert!(harness.fleet.is_silent(&harness.fleet.drones["simulated"], harness.now));
    assert_eq!(harness.pass(2.0), ["+fleet_silent"]);
}

#[test]
fn an_empty_or_parked_fleet_may_be_silent_and_gets_time_when_it_wakes() {
    let mut harness = Harness::new();
    assert!(harness.pass(60.0).is_empty());
    harness.write("script", &json!({"status": "idle"}));
    let workshop = json!({"status": "idle", "seen_at": 1, "at_charge": true, "out_of_service": {"since": 1}});
    harness.write("workshop", &workshop);
    harness.write("parked", &json!({"status": "inactive", "seen_at": 1}));
    assert!(harness.pass(60.0).is_empty());
    harness.write("parked", &json!({"status": "idle", "seen_at": 1}));
    assert!(harness.pass(SILENT_SEC).is_empty());
    assert_eq!(harness.pass(0.5), ["+fleet_silent"]);
    harness.write("parked", &json!({"status": "inactive", "seen_at": 1}));
    assert_eq!(harness.pass(0.5), ["+fleet_silent", "-fleet_silent"]);
}

#[test]
fn time_before_a_restart_or_during_an_outage_does_not_count() {
    let mut harness = Harness::new();
    harness.restart("a", &json!({"status": "idle", "seen_at": 5.0, "next_report_at": 7.0}));
    assert!(harness.pass(10.0).is_empty());
    harness.announce("a");
    harness.now.monotonic_sec += 600.0;
    harness.fleet.note_outage(harness.now);
    assert!(harness.pass(10.0).is_empty());
    harness.report("a", "idle");
    assert_eq!(harness.fleet.drones["a"].reported_at, Some(harness.now.unix_sec));
    harness.now.unix_sec += 3_600.0;
    assert!(harness.pass(10.0).is_empty(), "a jump of the clock does not count either");
}

#[test]
fn invalid_telemetry_and_the_dispatchers_writes_do_not_count_as_reports() {
    let mut harness = Harness::new();
    harness.write("a", &json!({"status": "idle", "seen_at": 1, "battery": 80}));
    harness.pass(6.0);
    harness.write("a", &json!({"status": "busy", "seen_at": 1, "battery": 80}));
    harness.pass(6.0);
    let error = "battery: got null";
    harness.write("a", &json!({"status": "busy", "seen_at": 2, "telemetry_error": error}));
    assert_eq!(harness.pass(0.5), ["+fleet_silent"]);
    harness.write("a", &json!({"status": "lost", "seen_at": 3, "telemetry_error": error}));
    harness.pass(0.5);
    let lost = &harness.stored[0].value;
    assert_eq!((lost.kind, lost.detail.as_deref()), (AlertKind::DroneLost, Some(error)));
    assert_eq!(lost.reported_at, Some(START.unix_sec));
}

#[test]
fn a_lost_drone_out_of_service_raises_an_alert_unless_it_is_at_a_charger_or_was_silent_before() {
    let mut harness = Harness::new();
    let lost = |at_charge: bool, fleet: bool, since: f64| {
        let mark = json!({"fleet": fleet, "since": START.unix_sec + since});
        json!({"status": "lost", "seen_at": 1, "at_charge": at_charge, "out_of_service": mark})
    };
    harness.write("switched off", &lost(true, true, -1.0));
    assert!(harness.pass(1.0).is_empty());
    harness.write("recalled", &lost(false, false, -1.0));
    harness.write("stranded", &json!({"status": "inactive", "stranded": true, "out_of_service": {}}));
    assert_eq!(harness.pass(1.0), ["+drone_lost", "+drone_stranded"]);
    harness.write("recalled", &lost(false, true, 2.0));
    assert_eq!(harness.pass(1.0).len(), 2, "the stop of the fleet says nothing about this drone");
    harness.write("recalled", &lost(false, false, 3.0));
    assert_eq!(harness.pass(1.0)[2..], ["-drone_lost"]);
}

fn at(lat: f64, lon: f64) -> Value {
    json!({"status": "idle", "pos": {"lat": lat, "lon": lon}})
}

fn square(low: f64, high: f64) -> Vec<Point> {
    let corners = [(low, low), (low, high), (high, high), (high, low)];
    corners.map(|(lat, lon)| Point::new(41.0 + lat, 12.0 + lon)).to_vec()
}

#[test]
fn a_crossing_between_two_rounds_and_hovering_at_the_border_give_one_alert_each() {
    let mut harness = Harness::new();
    harness.zones = NoFly::new(vec![NoFlyZone::new(square(0.1, 0.2))]).unwrap();
    harness.write("a", &at(41.15, 12.15));
    harness.write("a", &at(41.25, 12.15));
    assert_eq!(harness.pass(4.0), ["+drone_in_no_fly_zone"]);
    assert_eq!(harness.stored[0].value.position, Some(Point::new(41.15, 12.15)));
    assert_eq!(harness.pass(1.0).len(), 2);
    for lat in [41.199, 41.201, 41.199, 41.201] {
        harness.write("a", &at(lat, 12.15));
        assert_eq!(harness.pass(3.0).len(), 3);
    }
}

#[test]
fn only_the_exact_zone_counts_and_only_while_it_applies() {
    let mut harness = Harness::new();
    let valid = json!([{"from": START.unix_sec + 10.0, "until": START.unix_sec + 20.0}]);
    let zone = NoFlyZone {
        name: Some("Stadium".to_owned()),
        holes: vec![square(0.14, 0.16)],
        valid: serde_json::from_value(valid).unwrap(),
        ..NoFlyZone::new(square(0.1, 0.2))
    };
    harness.zones = NoFly::new(vec![zone]).unwrap();
    harness.write("in the hole", &at(41.15, 12.15));
    harness.write("a metre outside", &at(41.200_01, 12.15));
    harness.write("inside", &at(41.12, 12.12));
    assert!(harness.pass(9.0).is_empty());
    assert_eq!(harness.pass(2.0), ["+drone_in_no_fly_zone"]);
    let message = &harness.stored[0].value.message;
    assert_eq!(message, "inside is inside the no-fly zone \"Stadium\".");
    assert_eq!(harness.pass(15.0).len(), 2);
}

#[test]
fn a_drone_outside_has_one_alert_if_it_must_stay_in_the_area() {
    let mut harness = Harness::new();
    harness.write("a", &at(41.7, 12.5));
    assert!(harness.pass(1.0).is_empty());
    harness.zones = ZonesConfig::rome(2, 2).unwrap().with_stay_in_area(true).no_fly;
    for lat in [41.799, 41.801, 41.799, 41.801] {
        harness.write("a", &at(lat, 12.5));
        assert_eq!(harness.pass(3.0), ["+drone_outside_area"]);
    }
    assert_eq!(harness.pass(3.0)[1..], ["-drone_outside_area"]);
}

#[test]
fn each_interruption_is_one_alert_and_holding_on_low_battery_counts_as_stranded() {
    let mut harness = Harness::new();
    let mut decide = |status: &str, action: &str, reason: &str| {
        harness.log.clear();
        harness.write("a", &json!({"status": status, "trouble": {"action": action, "reason": reason}}));
        harness.pass(1.0).join(" ")
    };
    assert_eq!(decide("busy", "hold", "no_fly_zone"), "+mission_interrupted");
    assert_eq!(decide("busy", "hold", "no_fly_zone"), "");
    assert_eq!(decide("busy", "hold", "low_battery"), "-mission_interrupted +drone_stranded +mission_interrupted");
    assert_eq!(decide("lost", "hold", "low_battery"), "-drone_stranded -mission_interrupted +drone_lost");
}

#[test]
fn each_fault_is_one_alert_until_it_ends_or_the_drone_is_stopped() {
    let mut harness = Harness::new();
    harness.write("a", &json!({"status": "idle", "faults": {"not_moving": true, "battery_limit": 92}}));
    assert_eq!(harness.pass(1.0), ["+mission_interrupted"; 2]);
    let mut record = json!({"status": "idle", "faults": {"battery_limit": 92}});
    harness.write("a", &record);
    assert_eq!(harness.pass(1.0)[2..], ["-mission_interrupted"]);
    assert_eq!(harness.stored[0].value.message, "a does not charge beyond 92%.");
    record["out_of_service"] = json!({"since": 1});
    harness.write("a", &record);
    assert_eq!(harness.pass(1.0)[3..], ["-mission_interrupted"]);
}
