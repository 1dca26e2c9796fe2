//! The responses of `dronedispatch fleet` in words.

use domain::control::requests::FleetService;
use domain::control::{OutOfService, Recall};
use domain::delivery::Delivery;
use domain::fleet_kind::FleetKind;
use domain::geo::Point;
use serde::{Deserialize, Serialize};
use service::visible::visible_in_line;

/// What operators have decided.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Status {
    kind: FleetKind,
    /// The stop of the whole fleet.
    out_of_service: Option<OutOfService>,
    /// Those that are recalled, or out of service by themselves.
    drones: Vec<DroneState>,
}

impl Status {
    /// From the fleet's stop, all `drones`, and the stops that none of their records shows.
    pub(super) fn new(
        kind: FleetKind,
        out_of_service: Option<OutOfService>,
        mut drones: Vec<DroneState>,
        unmarked: Vec<DroneState>,
    ) -> Self {
        for stop in unmarked {
            match drones.iter_mut().find(|drone| drone.id == stop.id) {
                Some(drone) => drone.out_of_service = stop.out_of_service,
                None => drones.push(stop),
            }
        }
        drones.retain(DroneState::is_withheld_by_itself);
        Self { kind, out_of_service, drones }
    }
}

/// The part of a drone's record that operators change. It can be read even if the drone's telemetry cannot.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct DroneState {
    id: String,
    /// Empty for a drone without a record.
    status: String,
    current_delivery: Option<String>,
    charge_at: Option<Point>,
    out_of_service: Option<OutOfService>,
    recall: Option<Recall>,
}

impl DroneState {
    fn is_withheld_by_itself(&self) -> bool {
        self.recall.is_some() || self.out_of_service.as_ref().is_some_and(|mark| !mark.fleet)
    }
}

pub(super) fn status(status: &Status) -> String {
    let drones: String = status.drones.iter().map(drone).collect();
    let real = if status.kind == FleetKind::Real { super::kind::line(status.kind) } else { String::new() };
    format!("{real}{}{drones}", fleet_line(status.out_of_service.as_ref()))
}

pub(super) fn fleet(fleet: &FleetService) -> String {
    fleet_line(fleet.out_of_service.as_ref())
}

pub(super) fn drone(drone: &DroneState) -> String {
    let with_order = drone.current_delivery.as_ref().map(|id| format!(" with order {id}"));
    let status = if drone.status.is_empty() { "no record" } else { &drone.status };
    let mut parts = vec![format!("{status}{}", with_order.unwrap_or_default())];
    if let Some(recall) = drone.recall {
        parts.push(match drone.charge_at.or(recall.charger) {
            Some(at) => format!("recalled to the charger at {:.5},{:.5}", at.lat, at.lon),
            None => "recalled to the nearest charger".to_owned(),
        });
        if drone.out_of_service.as_ref().is_some_and(|stop| stop.overrides(Some(recall))) {
            parts.push("unless the later stop holds it on the ground".to_owned());
        }
    }
    parts.push(match &drone.out_of_service {
        None => "in service".to_owned(),
        Some(mark) if mark.fleet => format!("out of service with the whole fleet {}", since_and_why(mark)),
        Some(mark) => format!("out of service {}", since_and_why(mark)),
    });
    line(&format!("{}: {}", drone.id, parts.join(", ")))
}

pub(super) fn order(order: &Delivery) -> String {
    let note = order.operator_note.as_deref().unwrap_or_default();
    line(&format!("order {}: {}: {note}", order.id, order.status.name()))
}

pub(super) fn lifted(stop: &OutOfService, is_recall: bool) -> String {
    let whose = if stop.fleet { "fleet" } else { "drone" };
    let extent = if is_recall { " for the flight to the charger" } else { "" };
    visible_in_line(&format!("lifted{extent}: the {whose}'s stop {}", since_and_why(stop))).into_owned()
}

fn fleet_line(stop: Option<&OutOfService>) -> String {
    match stop {
        Some(stop) => line(&format!("fleet: out of service {}", since_and_why(stop))),
        None => line("fleet: in service"),
    }
}

fn since_and_why(mark: &OutOfService) -> String {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "whole seconds are wanted, and `as` saturates"
    )]
    let since_ms = (mark.since as u64).saturating_mul(1_000);
    let reason = mark.reason.as_ref().map(|reason| format!(": {reason}"));
    let since = if since_ms == 0 { "an unknown time".to_owned() } else { text::time::show(since_ms) };
    format!("since {since}{}", reason.unwrap_or_default())
}

/// Ids and reasons come from drones and other operators, so they cannot begin a new line.
fn line(text: &str) -> String {
    format!("{}\n", visible_in_line(text))
}
