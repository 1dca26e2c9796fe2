//! Compares the stored alerts with what the gateway observes: which must be raised, and which have ended.

use std::collections::{BTreeMap, HashSet};

use domain::alert::{Alert, AlertKind};
use domain::drone::DroneStatus;
use domain::faults::Fault;
use domain::keys;
use domain::mission::{Action, Reason};
use kv_client::Versioned;

use super::fleet::{Activity, Fleet};
use super::tracked_drone::{Forbidden, Now, TrackedDrone};
use crate::hash::stable_hash;

/// A visit to a zone raises an alert for this long, seconds. It is shorter than a visit lingers, so that a gateway that saw the drone a
/// little later does not raise the alert again after another has ended it.
const VISIT_RAISES_SEC: f64 = 2.5;

/// The kinds that gateways raise and end.
const OBSERVED: [AlertKind; 6] = [
    AlertKind::FleetSilent,
    AlertKind::DroneInNoFlyZone,
    AlertKind::DroneLost,
    AlertKind::DroneStranded,
    AlertKind::DroneOutsideArea,
    AlertKind::MissionInterrupted,
];

/// The changes to the stored alerts.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// New alerts by key. They have no ids yet.
    pub(super) raise: BTreeMap<String, Alert>,
    pub(super) end: Vec<Versioned<Alert>>,
    /// Whether an alert of an observed kind stays active.
    pub(super) has_active: bool,
}

/// The problems that the gateway observes now.
#[derive(Default)]
struct Findings {
    /// Alerts by key.
    present: BTreeMap<String, Alert>,
    /// The keys of alerts that are not raised now, but have not ended either.
    lingering: HashSet<String>,
}

impl Plan {
    /// `stored`: all records below [`keys::OPEN_ALERT_PREFIX`].
    pub(super) fn new(stored: &[Versioned<Alert>], fleet: &Fleet, now: Now) -> Self {
        let mut findings = Findings::default();
        let silence = stored.iter().find(|found| found.value.kind == AlertKind::FleetSilent);
        findings.add_fleet(fleet, silence.and_then(|found| found.value.since), now);
        for (id, drone) in &fleet.drones {
            findings.add_drone(id, drone, now);
        }
        let mut plan = Self::default();
        for found in stored.iter().filter(|found| OBSERVED.contains(&found.value.kind)) {
            let is_active = findings.present.remove(&found.key).is_some() || findings.lingering.contains(&found.key);
            match (found.value.ended_at, is_active) {
                (None, true) => plan.has_active = true,
                (None, false) => plan.end.push(found.clone()),
                // Its key is free once it has been moved.
                (Some(_), _) => {}
            }
        }
        plan.raise = findings.present;
        plan
    }

    pub(super) fn is_empty(&self) -> bool {
        self.raise.is_empty() && self.end.is_empty()
    }
}

impl Findings {
    /// `silent_since`: the start of the stored alert. Only a later report ends it, so a restarted gateway leaves it alone.
    fn add_fleet(&mut self, fleet: &Fleet, silent_since: Option<f64>, now: Now) {
        let key = keys::open_alert(AlertKind::FleetSilent.name(), "all");
        match fleet.activity(now) {
            Activity::Silent => {
                let alert = Alert {
                    reported_at: fleet.reported_at(),
                    ..Alert::new(AlertKind::FleetSilent, "The fleet is silent: no drone reports.")
                };
                self.present.insert(key, alert);
            }
            Activity::NotExpected => {}
            Activity::Reported(at) if silent_since.is_none_or(|since| at > since) => {}
            Activity::Reported(_) | Activity::Unknown => drop(self.lingering.insert(key)),
        }
    }

    fn add_drone(&mut self, id: &str, drone: &TrackedDrone, now: Now) {
        let state = &drone.state;
        let about = |kind, message: String| Alert {
            drone_id: Some(id.to_owned()),
            position: drone.position(),
            reported_at: drone.reported_at,
            ..Alert::new(kind, message)
        };
        let is_lost = state.status == Some(DroneStatus::Lost);
        let trouble = state.trouble.as_ref().filter(|_| !is_lost);
        let is_out_of_reach =
            trouble.is_some_and(|trouble| (trouble.action, trouble.reason) == (Action::Hold, Reason::LowBattery));
        if is_lost && !drone.is_silence_expected() {
            let cause = state.telemetry_error.as_deref().unwrap_or("it has stopped reporting");
            let alert = Alert {
                detail: state.telemetry_error.clone(),
                ..about(AlertKind::DroneLost, format!("{id} is lost: {cause}."))
            };
            self.present.insert(key_of(alert.kind, id, None), alert);
        } else if state.is_stranded || is_out_of_reach {
            let message = format!("{id} is stranded: its battery reaches no charger.");
            let alert = about(AlertKind::DroneStranded, message);
            self.present.insert(key_of(alert.kind, id, None), alert);
        }
        if let Some(trouble) = trouble {
            let alert = Alert {
                delivery_id: trouble.delivery_id.clone().or_else(|| state.current_delivery.clone()),
                detail: Some(trouble.reason.name().to_owned()),
                ..about(AlertKind::MissionInterrupted, format!("{id} {trouble}."))
            };
            // A stored alert never changes, so another decision is another alert.
            let decision = format!("{} {}", trouble.action.name(), trouble.reason.name());
            self.present.insert(key_of(alert.kind, id, Some(&decision)), alert);
        }
        for fault in state.faults.list().filter(|_| !is_lost && !state.is_out_by_itself()) {
            let delivery_id = match fault {
                Fault::OldParcel(id) => Some(id.to_owned()),
                Fault::NotMoving | Fault::NotCharging(_) => {
                    state.current_delivery.clone().or_else(|| state.interrupted_delivery.clone())
                }
            };
            let alert = Alert {
                delivery_id,
                detail: Some(fault.name().to_owned()),
                ..about(AlertKind::MissionInterrupted, format!("{id} {fault}."))
            };
            self.present.insert(key_of(alert.kind, id, Some(fault.name())), alert);
        }
        for visit in &drone.visits {
            let (kind, zone_name) = match &visit.place {
                Forbidden::Zone(name) => (AlertKind::DroneInNoFlyZone, name.as_deref()),
                Forbidden::OutsideArea => (AlertKind::DroneOutsideArea, None),
            };
            let key = key_of(kind, id, zone_name);
            if now.monotonic_sec - visit.at_sec > VISIT_RAISES_SEC {
                self.lingering.insert(key);
                continue;
            }
            let alert = Alert {
                position: Some(visit.pos),
                no_fly_zone: zone_name.map(str::to_owned),
                ..about(kind, location_message(id, &visit.place))
            };
            self.present.insert(key, alert);
        }
    }
}

fn location_message(id: &str, place: &Forbidden) -> String {
    match place {
        Forbidden::Zone(Some(name)) => format!("{id} is inside the no-fly zone \"{name}\"."),
        Forbidden::Zone(None) => format!("{id} is inside a no-fly zone."),
        Forbidden::OutsideArea => format!("{id} is outside the city's area."),
    }
}

/// `case` distinguishes one drone's alerts of one kind. Ids and names are hashed, because they may be too long for a key.
fn key_of(kind: AlertKind, drone_id: &str, case: Option<&str>) -> String {
    let subject = format!("{drone_id}\n{}", case.unwrap_or_default());
    keys::open_alert(kind.name(), &stable_hash(subject.as_bytes()))
}
