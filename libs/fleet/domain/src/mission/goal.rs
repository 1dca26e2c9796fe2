//! A decision as a real drone gets it: one of five actions, and waypoints.

use schemars::JsonSchema;
use serde::Serialize;

use super::decision::{Decision, Task};
use super::trouble::Reason;
use crate::drone::Drone;
use crate::geo::Point;
use crate::parcel::ParcelState;
use crate::zones::ZonesConfig;

/// What a drone is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum GoalAction {
    /// It has no task, or it is stopped on the ground.
    Stay,
    /// Fly to the origin, and load the parcel.
    PickUp,
    /// Fly to the destination, and unload the parcel.
    Deliver,
    /// Fly to the charger.
    Charge,
    /// It has a task, but must not fly there now.
    Hold,
}

/// A drone's task, and its route.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub struct Goal {
    /// What it is to do.
    pub action: GoalAction,
    /// Where the task is; absent with `stay`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Point")]
    pub pos: Option<Point>,
    /// The points to fly to in straight lines, around the no-fly zones in force. The last is `pos`. With `stay` and `hold` there are
    /// none, except for the exit from a zone, and for the way to a waiting place with `REPOSITION=1`.
    pub waypoints: Vec<Point>,
    /// Whether the drone is close enough to `pos`.
    pub arrived: bool,
    /// The delivery that it flies, or whose parcel it has on board.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub delivery_id: Option<String>,
    /// The confirmation that is due, once a drone that confirms has arrived.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "ParcelState")]
    pub confirm: Option<ParcelState>,
    /// At the charger: 0 while it has a slot, else its place in the queue, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32")]
    pub queue: Option<u32>,
    /// Why it must hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Reason")]
    pub reason: Option<Reason>,
}

impl Goal {
    /// The goal of `drone`, to whose record `decision` was applied. `zones` has the no-fly zones in force.
    #[must_use]
    pub fn of(drone: &Drone, decision: &Decision, zones: &ZonesConfig) -> Self {
        let (action, step) = match decision.task {
            Task::Stay | Task::WaitAt(_) => (GoalAction::Stay, None),
            _ if decision.stop().is_some() => (GoalAction::Hold, None),
            Task::PickUp(_) => (GoalAction::PickUp, Some(ParcelState::Loaded)),
            Task::Deliver(_) => (GoalAction::Deliver, Some(ParcelState::Unloaded)),
            Task::Charge(_) => (GoalAction::Charge, None),
        };
        let waypoints = match decision.destination(zones) {
            Some(to) => decision.airspace(zones).no_fly.way_with_clearance(drone.pos, to).waypoints(),
            None => decision.exit(drone.pos, zones).into_iter().collect(),
        };
        let is_open =
            |step: &ParcelState| (decision.delivery_id.as_ref()).is_some_and(|id| !drone.has_confirmed(id, *step));
        Self {
            action,
            pos: decision.task.pos().filter(|_| action != GoalAction::Stay),
            waypoints,
            arrived: decision.arrived,
            delivery_id: decision.delivery_id.clone(),
            confirm: step.filter(|_| decision.arrived && drone.confirms).filter(is_open),
            queue: drone.charge_queue.filter(|_| action == GoalAction::Charge),
            reason: decision.stop().filter(|_| action == GoalAction::Hold),
        }
    }
}
