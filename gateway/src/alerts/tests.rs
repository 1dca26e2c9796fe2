//! The rules of silence and of zones, on a clock that the tests control.

use domain::alert::{Alert, AlertKind};
use domain::geo::Point;
use domain::no_fly::{NoFly, NoFlyZone};
use domain::zones::ZonesConfig;
use kv_client::{Version, Versioned};
use serde_json::{Value, json};

use super::contact::{Contact, Now, State};
use super::fleet::{Fleet, locate};
use super::plan::Plan;

const SILENT_SEC: f64 = 12.0;
const ROUND_SEC: f64 = 0.5;
const START: Now = Now {
    unix_sec: 1_000_000.0,
    steady_sec: 0.0,
};

/// One gateway, and the alerts that it has stored.
struct Watched {
    fleet: Fleet,
    zones: NoFly,
    now: Now,
    writes: u32,
    stored: Vec<Versioned<Alert>>,
    /// `+kind` for each alert that was raised, `-kind` for each that ended.
    log: Vec<String>,
}

impl Watched {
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
        let (version, state) = (self.version(), State::of(record.as_object().unwrap()));
        if !self.fleet.update(id, &version, || state.clone(), self.now) {
            self.fleet
                .add(id, Contact::created(&version, state, self.now), self.now);
        }
        locate(self.fleet.contacts.get_mut(id).unwrap(), &self.zones, self.now);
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
        let contact = Contact::new(&self.version(), State::of(record.as_object().unwrap()), self.now);
        self.fleet.add(id, contact, self.now);
    }

    fn pass(&mut self, sec: f64) -> &[String] {
        let end_sec = self.now.steady_sec + sec;
        while self.now.steady_sec < end_sec {
            self.now.steady_sec += ROUND_SEC;
            self.now.unix_sec += ROUND_SEC;
            self.round();
        }
        &self.log
    }

    fn round(&mut self) {
        for contact in self.fleet.contacts.values_mut() {
            locate(contact, &self.zones, self.now);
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
fn a_simulator_is_missed_within_six_seconds_and_only_a_report_ends_that() {
    let mut watched = Watched::new();
    watched.write("new", &json!({"status": "busy"}));
    let record = watched.announce("a");
    assert!(watched.pass(5.0).is_empty());
    assert_eq!(watched.pass(0.5), ["+fleet_silent"]);
    assert_eq!(watched.stored[0].value.reported_at, Some(START.unix_sec));
    watched.restart("a", &record);
    watched.pass(1.0);
    watched.fleet.note_outage(watched.now);
    assert_eq!(watched.pass(60.0), ["+fleet_silent"]);
    watched.announce("a");
    assert_eq!(watched.pass(0.5), ["+fleet_silent", "-fleet_silent"]);
}

#[test]
fn a_drone_that_reports_every_ten_seconds_is_never_silent() {
    let mut watched = Watched::new();
    watched.announce("simulated");
    // It takes over a simulated drone's record, and so carries the last announcement along.
    let mut record = watched.announce("real");
    watched.pass(1.0);
    for _ in 0..5 {
        record["seen_at"] = json!(watched.now.unix_sec);
        watched.write("real", &record);
        assert!(watched.pass(10.5).is_empty());
        assert!(!watched.fleet.is_silent(&watched.fleet.contacts["real"], watched.now));
    }
    assert!(
        watched
            .fleet
            .is_silent(&watched.fleet.contacts["simulated"], watched.now)
    );
    assert_eq!(watched.pass(2.0), ["+fleet_silent"]);
}

#[test]
fn an_empty_or_parked_fleet_may_be_silent_and_gets_time_when_it_wakes() {
    let mut watched = Watched::new();
    assert!(watched.pass(60.0).is_empty());
    watched.write("script", &json!({"status": "idle"}));
    let workshop = json!({"status": "idle", "seen_at": 1, "at_charge": true, "out_of_service": {"since": 1}});
    watched.write("workshop", &workshop);
    watched.write("parked", &json!({"status": "inactive", "seen_at": 1}));
    assert!(watched.pass(60.0).is_empty());
    watched.write("parked", &json!({"status": "idle", "seen_at": 1}));
    assert!(watched.pass(SILENT_SEC).is_empty());
    assert_eq!(watched.pass(0.5), ["+fleet_silent"]);
    watched.write("parked", &json!({"status": "inactive", "seen_at": 1}));
    assert_eq!(watched.pass(0.5), ["+fleet_silent", "-fleet_silent"]);
}

#[test]
fn time_before_a_restart_or_during_an_outage_does_not_count() {
    let mut watched = Watched::new();
    watched.restart("a", &json!({"status": "idle", "seen_at": 5.0, "next_report_at": 7.0}));
    assert!(watched.pass(10.0).is_empty());
    watched.announce("a");
    watched.now.steady_sec += 600.0;
    watched.fleet.note_outage(watched.now);
    assert!(watched.pass(10.0).is_empty());
    watched.report("a", "idle");
    assert_eq!(watched.fleet.contacts["a"].reported_at, Some(watched.now.unix_sec));
    watched.now.unix_sec += 3_600.0;
    assert!(watched.pass(10.0).is_empty(), "nor does a clock that jumps");
}

#[test]
fn invalid_telemetry_and_the_dispatchers_writes_are_no_reports() {
    let mut watched = Watched::new();
    watched.write("a", &json!({"status": "idle", "seen_at": 1, "battery": 80}));
    watched.pass(6.0);
    watched.write("a", &json!({"status": "busy", "seen_at": 1, "battery": 80}));
    watched.pass(6.0);
    let error = "battery: got null";
    watched.write("a", &json!({"status": "busy", "seen_at": 2, "telemetry_error": error}));
    assert_eq!(watched.pass(0.5), ["+fleet_silent"]);
    watched.write("a", &json!({"status": "lost", "seen_at": 3, "telemetry_error": error}));
    watched.pass(0.5);
    let lost = &watched.stored[0].value;
    assert_eq!((lost.kind, lost.detail.as_deref()), (AlertKind::DroneLost, Some(error)));
    assert_eq!(lost.reported_at, Some(START.unix_sec));
}

#[test]
fn a_drone_out_of_service_is_missed_unless_it_is_at_a_charger_or_was_silent_before() {
    let mut watched = Watched::new();
    let lost = |at_charge: bool, fleet: bool, since: f64| {
        let mark = json!({"fleet": fleet, "since": START.unix_sec + since});
        json!({"status": "lost", "seen_at": 1, "at_charge": at_charge, "out_of_service": mark})
    };
    watched.write("switched off", &lost(true, true, -1.0));
    assert!(watched.pass(1.0).is_empty());
    watched.write("recalled", &lost(false, false, -1.0));
    watched.write(
        "stranded",
        &json!({"status": "inactive", "stranded": true, "out_of_service": {}}),
    );
    assert_eq!(watched.pass(1.0), ["+drone_lost", "+drone_stranded"]);
    watched.write("recalled", &lost(false, true, 2.0));
    assert_eq!(
        watched.pass(1.0).len(),
        2,
        "the stop of the fleet says nothing about this drone"
    );
    watched.write("recalled", &lost(false, false, 3.0));
    assert_eq!(watched.pass(1.0)[2..], ["-drone_lost"]);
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
    let mut watched = Watched::new();
    watched.zones = NoFly::new(vec![NoFlyZone::new(square(0.1, 0.2))]).unwrap();
    watched.write("a", &at(41.15, 12.15));
    watched.write("a", &at(41.25, 12.15));
    assert_eq!(watched.pass(4.0), ["+drone_in_no_fly_zone"]);
    assert_eq!(watched.stored[0].value.position, Some(Point::new(41.15, 12.15)));
    assert_eq!(watched.pass(1.0).len(), 2);
    for lat in [41.199, 41.201, 41.199, 41.201] {
        watched.write("a", &at(lat, 12.15));
        assert_eq!(watched.pass(3.0).len(), 3);
    }
}

#[test]
fn only_the_exact_zone_counts_and_only_while_it_applies() {
    let mut watched = Watched::new();
    let valid = json!([{"from": START.unix_sec + 10.0, "until": START.unix_sec + 20.0}]);
    let zone = NoFlyZone {
        name: Some("Stadium".to_owned()),
        holes: vec![square(0.14, 0.16)],
        valid: serde_json::from_value(valid).unwrap(),
        ..NoFlyZone::new(square(0.1, 0.2))
    };
    watched.zones = NoFly::new(vec![zone]).unwrap();
    watched.write("in the hole", &at(41.15, 12.15));
    watched.write("a metre outside", &at(41.200_01, 12.15));
    watched.write("inside", &at(41.12, 12.12));
    assert!(watched.pass(9.0).is_empty());
    assert_eq!(watched.pass(2.0), ["+drone_in_no_fly_zone"]);
    let message = &watched.stored[0].value.message;
    assert_eq!(message, "inside is inside the no-fly zone \"Stadium\".");
    assert_eq!(watched.pass(15.0).len(), 2);
}

#[test]
fn a_drone_outside_has_one_alert_if_it_must_stay_in_the_area() {
    let mut watched = Watched::new();
    watched.write("a", &at(41.7, 12.5));
    assert!(watched.pass(1.0).is_empty());
    watched.zones = ZonesConfig::rome(2, 2).unwrap().with_stay_in_area(true).no_fly;
    for lat in [41.799, 41.801, 41.799, 41.801] {
        watched.write("a", &at(lat, 12.5));
        assert_eq!(watched.pass(3.0), ["+drone_outside_area"]);
    }
    assert_eq!(watched.pass(3.0)[1..], ["-drone_outside_area"]);
}

#[test]
fn each_decision_is_one_alert_and_a_battery_that_reaches_nothing_is_critical() {
    let mut watched = Watched::new();
    let mut decide = |status: &str, action: &str, reason: &str| {
        watched.log.clear();
        watched.write(
            "a",
            &json!({"status": status, "trouble": {"action": action, "reason": reason}}),
        );
        watched.pass(1.0).join(" ")
    };
    assert_eq!(decide("busy", "hold", "no_fly_zone"), "+mission_interrupted");
    assert_eq!(decide("busy", "hold", "no_fly_zone"), "");
    assert_eq!(
        decide("busy", "hold", "low_battery"),
        "-mission_interrupted +drone_stranded +mission_interrupted"
    );
    assert_eq!(
        decide("lost", "hold", "low_battery"),
        "-drone_stranded -mission_interrupted +drone_lost"
    );
}

#[test]
fn each_fault_is_one_alert_until_it_ends_or_the_drone_is_stopped() {
    let mut watched = Watched::new();
    watched.write(
        "a",
        &json!({"status": "idle", "faults": {"not_moving": true, "battery_limit": 92}}),
    );
    assert_eq!(watched.pass(1.0), ["+mission_interrupted"; 2]);
    let mut record = json!({"status": "idle", "faults": {"battery_limit": 92}});
    watched.write("a", &record);
    assert_eq!(watched.pass(1.0)[2..], ["-mission_interrupted"]);
    assert_eq!(watched.stored[0].value.message, "a does not charge beyond 92%.");
    record["out_of_service"] = json!({"since": 1});
    watched.write("a", &record);
    assert_eq!(watched.pass(1.0)[3..], ["-mission_interrupted"]);
}
