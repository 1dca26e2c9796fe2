//! What a drone is to do now, and its route. A pure function of its record, its order and the zones.

use domain::chargers;
use domain::delivery::{Delivery, Leg};
use domain::drone::{Drone, DroneStatus};
use domain::geo::{Plane, Point};
use domain::no_fly::CLEARANCE_KM;
use domain::parcel::ParcelState;
use domain::zones::ZonesConfig;
use schemars::JsonSchema;
use serde::Serialize;

/// What a drone is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "GoalAction")]
enum Action {
    /// It has no task.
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

/// Why a drone must not fly to its goal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum HoldReason {
    /// The goal lies in a no-fly zone that is in force.
    NoFlyZone,
    /// No-fly zones enclose the drone or its goal.
    NoRoute,
}

/// A drone's task, and its route.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Goal {
    action: Action,
    /// Where the task is; absent with `stay`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Point")]
    pos: Option<Point>,
    /// The points to fly to in straight lines, around the no-fly zones in force. The last is `pos`. With `stay` and `hold` there are
    /// none, except for the exit from a zone.
    waypoints: Vec<Point>,
    /// Whether the drone is close enough to `pos`.
    arrived: bool,
    /// The delivery that it flies.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    delivery_id: Option<String>,
    /// The confirmation that is due, once a drone that confirms has arrived.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "ParcelState")]
    confirm: Option<ParcelState>,
    /// At the charger: 0 while it has a slot, else its place in the queue, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32")]
    queue: Option<u32>,
    /// Why it must hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "HoldReason")]
    reason: Option<HoldReason>,
}

impl Goal {
    const STAY: Self = Self {
        action: Action::Stay,
        pos: None,
        waypoints: Vec::new(),
        arrived: false,
        delivery_id: None,
        confirm: None,
        queue: None,
        reason: None,
    };

    /// The goal of `drone`, whose `current_delivery` is `order`. `zones` has the no-fly zones in force.
    pub(super) fn of(drone: &Drone, order: Option<&Delivery>, zones: &ZonesConfig, arrive_eps_km: f64) -> Self {
        let task = match drone.status {
            // The two records change one after the other. Until they agree, the drone waits.
            DroneStatus::Busy => order
                .filter(|order| order.drone_id.as_ref() == Some(&drone.id))
                .and_then(|order| Self::of_order(drone, order, arrive_eps_km)),
            DroneStatus::Charging | DroneStatus::Retiring => Some(Self {
                action: Action::Charge,
                pos: Some(drone.charge_target(zones)),
                arrived: chargers::stands_at_charger(drone, zones),
                queue: drone.charge_queue,
                ..Self::STAY
            }),
            DroneStatus::Idle | DroneStatus::Inactive | DroneStatus::Lost => None,
        };
        let mut goal = task.unwrap_or(Self::STAY).routed(drone.pos, zones);
        // A drone at a charger or at its task is probably on the ground.
        if goal.waypoints.is_empty() && !goal.arrived && !drone.at_charge {
            goal.waypoints.extend(exit(drone.pos, zones));
        }
        goal
    }

    fn of_order(drone: &Drone, order: &Delivery, arrive_eps_km: f64) -> Option<Self> {
        let (action, step, pos) = match order.leg? {
            Leg::ToOrigin => (Action::PickUp, ParcelState::Loaded, order.origin),
            Leg::ToDestination => (Action::Deliver, ParcelState::Unloaded, order.destination),
        };
        let arrived = drone.pos.distance_km(pos) <= arrive_eps_km;
        Some(Self {
            action,
            pos: Some(pos),
            arrived,
            delivery_id: Some(order.id.clone()),
            confirm: (arrived && drone.confirms && !drone.has_confirmed(&order.id, step)).then_some(step),
            ..Self::STAY
        })
    }

    fn routed(self, from: Point, zones: &ZonesConfig) -> Self {
        let Some(to) = self.pos else { return self };
        let (waypoints, reason) = if zones.no_fly.zone_of(to).is_some() {
            (Vec::new(), Some(HoldReason::NoFlyZone))
        } else {
            let way = zones.no_fly.way_with_clearance(from, to);
            (way.waypoints(), (!way.exists()).then_some(HoldReason::NoRoute))
        };
        // A drone that has arrived can still do its task.
        let reason = reason.filter(|_| !self.arrived);
        Self {
            action: reason.map_or(self.action, |_| Action::Hold),
            waypoints,
            reason,
            ..self
        }
    }
}

/// Where a drone at `pos` leaves the zone that it is in: beyond the nearest edge if there is room, so that it does not hover on it.
fn exit(pos: Point, zones: &ZonesConfig) -> Option<Point> {
    zones.no_fly.zone_of(pos)?;
    let (edge, plane) = (zones.no_fly.nearest_outside(pos), Plane::around(pos));
    let ((x, y), (edge_x, edge_y)) = (plane.km(pos), plane.km(edge));
    let scale = CLEARANCE_KM / (edge_x - x).hypot(edge_y - y);
    let beyond = plane.point((edge_x + (edge_x - x) * scale, edge_y + (edge_y - y) * scale));
    let is_clear = beyond.is_on_globe() && zones.no_fly.zone_of(beyond).is_none();
    Some(if is_clear { beyond } else { edge })
}
