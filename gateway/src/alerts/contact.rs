//! What a gateway knows of one drone: its state, when it last reported, and the forbidden places that it was seen in.

use domain::condition::Condition;
use domain::control::OutOfService;
use domain::drone::{Drone, DroneStatus, HEARTBEAT_SEC};
use domain::faults::Faults;
use domain::geo::Point;
use domain::mission::Trouble;
use domain::telemetry::ERROR_FIELD;
use kv_client::Version;
use serde::Deserialize;
use serde_json::{Map, Value};

/// How far a drone's clock may be ahead for its `seen_at` to stand in for the time of its last report, seconds.
const CLOCK_AHEAD_MAX_SEC: f64 = 1.0;
/// A drone counts as being in a place for this long after it was last seen there, seconds. So a short crossing can be read, and a drone that
/// hovers at the border has one alert.
const VISIT_LINGERS_SEC: f64 = 5.0;
/// Most places that are remembered for one drone.
const VISITS_MAX: usize = 8;

/// A moment on both of the gateway's clocks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    /// For people.
    pub(super) unix_sec: f64,
    /// For durations: it never jumps.
    pub(super) steady_sec: f64,
}

/// The fields of a record that alerts depend on. Drones write their own records, so any may be missing.
#[derive(Debug, Clone)]
pub(super) struct State {
    pub(super) status: Option<DroneStatus>,
    out_of_service: Option<OutOfService>,
    pub(super) is_stranded: bool,
    pub(super) trouble: Option<Trouble>,
    /// Known even if the rest of the trouble is unreadable.
    pub(super) interrupted_delivery: Option<String>,
    pub(super) faults: Faults,
    landed: Option<bool>,
    /// The dispatcher does not miss it.
    may_be_switched_off: bool,
    pub(super) current_delivery: Option<String>,
    /// Why the record is no valid report.
    pub(super) telemetry_error: Option<String>,
    sign: Sign,
    next_report_at: Option<f64>,
}

/// The fields that only the drone writes.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct Sign {
    pos: Option<Point>,
    battery: Option<f64>,
    at_charge: bool,
    seen_at: Option<f64>,
}

/// Where a drone must not be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Forbidden {
    /// A no-fly zone, with its name if it has one.
    Zone(Option<String>),
    OutsideArea,
}

/// A stay in a forbidden place.
#[derive(Debug, Clone)]
pub(super) struct Visit {
    pub(super) place: Forbidden,
    /// The last position inside.
    pub(super) pos: Point,
    /// When that was, steady seconds.
    pub(super) at_sec: f64,
}

/// One drone.
#[derive(Debug)]
pub(super) struct Contact {
    version: Version,
    pub(super) state: State,
    /// That of the last valid record.
    sign: Sign,
    /// When it last reported, Unix seconds. Until this gateway has seen a report, it is an estimate.
    pub(super) reported_at: Option<f64>,
    /// When this gateway saw its last report, steady seconds.
    pub(super) heard_sec: Option<f64>,
    /// Since when it is expected to report, steady seconds; `None` while it may be silent.
    pub(super) expected_sec: Option<f64>,
    /// The time within which its last report announced another one, seconds.
    pub(super) announced_sec: Option<f64>,
    pub(super) visits: Vec<Visit>,
}

impl State {
    /// Reads a record that has passed [`domain::telemetry::screen`], which removes invalid telemetry.
    pub(super) fn of(record: &Map<String, Value>) -> Self {
        fn field<'a, T: Deserialize<'a>>(record: &'a Map<String, Value>, name: &str) -> Option<T> {
            T::deserialize(record.get(name)?).ok()
        }
        let condition = Condition::of(record);
        Self {
            status: field(record, "status"),
            out_of_service: field(record, "out_of_service"),
            is_stranded: field(record, "stranded").unwrap_or(false),
            trouble: condition.trouble(),
            interrupted_delivery: condition.delivery_id().map(str::to_owned),
            faults: condition.faults(),
            landed: condition.landed(),
            may_be_switched_off: record.contains_key("out_of_service")
                && Drone::from_fields(field(record, "id").unwrap_or_default(), record)
                    .is_ok_and(|drone| drone.may_be_switched_off()),
            current_delivery: field(record, "current_delivery"),
            telemetry_error: field(record, ERROR_FIELD),
            sign: Sign {
                pos: field(record, "pos"),
                battery: field(record, "battery"),
                at_charge: field(record, "at_charge").unwrap_or(false),
                seen_at: field(record, "seen_at"),
            },
            next_report_at: field(record, "next_report_at"),
        }
    }

    /// Whether an operator has taken this very drone out of service, and so knows of it.
    pub(super) fn is_out_by_itself(&self) -> bool {
        self.out_of_service.as_ref().is_some_and(|mark| !mark.fleet)
    }

    fn announced_sec(&self) -> Option<f64> {
        let sec = self.next_report_at? - self.sign.seen_at?;
        (sec > 0.0 && sec <= HEARTBEAT_SEC).then_some(sec)
    }
}

impl Contact {
    /// A drone whose record was written at an unknown time.
    pub(super) fn new(version: &Version, state: State, now: Now) -> Self {
        let seen_at = state.sign.seen_at.filter(|_| state.telemetry_error.is_none());
        let mut contact = Self {
            version: version.clone(),
            sign: state.sign,
            reported_at: seen_at.filter(|at| (0.0..=now.unix_sec + CLOCK_AHEAD_MAX_SEC).contains(at)),
            heard_sec: None,
            expected_sec: None,
            announced_sec: state.announced_sec(),
            visits: Vec::new(),
            state,
        };
        contact.update_expectation(now);
        contact
    }

    /// A drone whose record was created just now. With a heartbeat, that is its first report.
    pub(super) fn created(version: &Version, state: State, now: Now) -> Self {
        let mut contact = Self::new(version, state, now);
        if contact.sign.seen_at.is_some() && contact.state.telemetry_error.is_none() {
            contact.note_report(now);
        }
        contact
    }

    /// Whether this version of the record, or a later one, was noted.
    pub(super) fn knows(&self, version: &Version) -> bool {
        version.0 <= self.version.0
    }

    /// Notes a newer record. Returns whether it is a report: valid, and changed by the drone.
    pub(super) fn update(&mut self, version: &Version, state: State, now: Now) -> bool {
        let is_report = state.telemetry_error.is_none() && state.sign != self.sign;
        if is_report {
            // Another writer, which knows nothing of the announcement, carries the old one along.
            let is_renewed = state.next_report_at != self.state.next_report_at;
            self.announced_sec = state.announced_sec().filter(|_| is_renewed);
            self.sign = state.sign;
            self.note_report(now);
        }
        (self.version, self.state) = (version.clone(), state);
        self.update_expectation(now);
        is_report
    }

    /// Its last valid position.
    pub(super) fn position(&self) -> Option<Point> {
        self.sign.pos
    }

    /// Whether it has ever reported, to this gateway or before.
    pub(super) fn has_reported(&self) -> bool {
        self.heard_sec.is_some() || self.sign.seen_at.is_some()
    }

    /// Whether its silence is no news: it is out of service on the ground, or an operator took it out after its last report. A drone that
    /// was taken out or recalled in flight is still missed.
    pub(super) fn is_excused(&self) -> bool {
        self.state.out_of_service.as_ref().is_some_and(|mark| {
            self.is_on_ground() || (!mark.fleet && self.reported_at.is_none_or(|at| at < mark.since))
        })
    }

    /// Notes the forbidden places that it is in now, and forgets old visits.
    pub(super) fn note_places(&mut self, places: impl Iterator<Item = Forbidden>, now: Now) {
        let at_sec = now.steady_sec;
        self.visits.retain(|visit| at_sec - visit.at_sec < VISIT_LINGERS_SEC);
        let Some(pos) = self.position() else { return };
        for place in places {
            self.visits.retain(|visit| visit.place != place);
            if self.visits.len() >= VISITS_MAX {
                self.visits.remove(0);
            }
            self.visits.push(Visit { place, pos, at_sec });
        }
    }

    fn is_on_ground(&self) -> bool {
        self.state.may_be_switched_off || self.state.landed.unwrap_or(self.sign.at_charge)
    }

    fn note_report(&mut self, now: Now) {
        (self.reported_at, self.heard_sec) = (Some(now.unix_sec), Some(now.steady_sec));
    }

    fn update_expectation(&mut self, now: Now) {
        let is_expected = match self.state.status {
            Some(DroneStatus::Busy) => !self.state.may_be_switched_off,
            // The dispatcher does not miss a standing drone without heartbeats either. One that is out of service may be switched off.
            Some(DroneStatus::Idle | DroneStatus::Charging | DroneStatus::Retiring) => {
                self.sign.seen_at.is_some() && !(self.state.out_of_service.is_some() && self.is_on_ground())
            }
            Some(DroneStatus::Inactive | DroneStatus::Lost) | None => false,
        };
        self.expected_sec = is_expected.then(|| self.expected_sec.unwrap_or(now.steady_sec));
    }
}
