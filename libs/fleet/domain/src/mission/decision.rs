//! The result of the mission rule: a drone's task, where it flies for that, and its next record.

use std::sync::Arc;

use super::trouble::{Action, Reason, Trouble};
use crate::drone::{Drone, DroneStatus};
use crate::geo::{Plane, Point};
use crate::no_fly::CLEARANCE_KM;
use crate::zones::ZonesConfig;

/// What a drone is to do, unless a [`Trouble`] prevents it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Task {
    Stay,
    WaitAt(Point),
    PickUp(Point),
    Deliver(Point),
    Charge(Point),
}

impl Task {
    pub(super) const fn pos(self) -> Option<Point> {
        match self {
            Self::Stay => None,
            Self::WaitAt(pos) | Self::PickUp(pos) | Self::Deliver(pos) | Self::Charge(pos) => Some(pos),
        }
    }
}

/// Where a drone may fly for its task.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Clearance {
    /// Around the zones in force.
    Usual,
    /// Around the zones of this city, which lacks those that begin after the drone has landed.
    Within(Arc<ZonesConfig>),
    /// Nowhere: it does its task where it stands.
    NoTakeOff,
}

/// What a drone does now.
#[derive(Debug, Clone, PartialEq)]
pub struct Decision {
    pub(super) task: Task,
    pub(super) trouble: Option<Trouble>,
    pub(super) clearance: Clearance,
    /// The order that the task belongs to.
    pub(super) delivery_id: Option<String>,
    /// When it was made, Unix seconds.
    pub(super) now: f64,
    /// Whether the drone is at the place of its task.
    pub(super) arrived: bool,
    pub(super) is_on_ground: bool,
    /// How far the battery takes a real drone. A simulated one flies on when it is empty.
    pub(super) range_km: Option<f64>,
    /// Whether the dispatcher has to act before the status may change: it must record a pickup or a delivery, or find a lost drone.
    pub(super) keeps_status: bool,
}

impl Decision {
    /// The interruption of the drone's mission, if any.
    #[must_use]
    pub const fn trouble(&self) -> Option<&Trouble> {
        self.trouble.as_ref()
    }

    /// Whether the drone has brought back a parcel that cannot be delivered.
    #[must_use]
    pub fn has_returned_parcel(&self) -> bool {
        self.arrived && self.delivery_id.is_some() && self.action() == Some(Action::ReturnParcel)
    }

    /// Where `drone` flies: to its task, or else out of the zone that it is in. `None` if it stays in place.
    #[must_use]
    pub fn target(&self, drone: &Drone, zones: &ZonesConfig) -> Option<Point> {
        if self.arrived && matches!(self.task, Task::Charge(_)) {
            return None;
        }
        self.destination(zones).or_else(|| self.exit(drone.pos, zones))
    }

    /// The city in which the way to the [target](Self::target) is routed. That is `zones`, unless the drone flies home before a closure.
    #[must_use]
    pub fn airspace<'a>(&'a self, zones: &'a ZonesConfig) -> &'a ZonesConfig {
        match &self.clearance {
            Clearance::Within(airspace) => airspace,
            Clearance::Usual | Clearance::NoTakeOff => zones,
        }
    }

    /// The record of `drone` after this decision; `None` if it stays the same. Its status tells drones that read the KV what to do.
    #[must_use]
    pub fn apply(&self, drone: &Drone) -> Option<Drone> {
        let next = self.carried_out(drone);
        next.as_ref().unwrap_or(drone).arrived_home().or(next)
    }

    fn carried_out(&self, drone: &Drone) -> Option<Drone> {
        let next = self.redirected(drone);
        let names_former_order = self.trouble.is_none()
            && (drone.condition().delivery_id()).is_some_and(|id| self.delivery_id.as_deref() != Some(id));
        // An unreadable hold stays, so that its writer can end it. But a drone that reads the KV would obey it until its battery is empty.
        let blocks_landing = drone.has_unreadable_hold() && !self.is_on_ground && matches!(self.task, Task::Charge(_));
        let mut next = if drone.trouble() != self.trouble || names_former_order || blocks_landing {
            next.as_ref().unwrap_or(drone).replace_trouble(self.trouble(), self.now)
        } else if drone.has_unreadable_hold() {
            next?
        } else {
            next?.with_trouble(self.trouble())
        };
        next.stranded &= !matches!(self.clearance, Clearance::Within(_));
        // A crew collects a drone that has to land, and an old recall must not make it take off while they handle it.
        let must_land = self.action() == Some(Action::Hold) && self.stop() == Some(Reason::LowBattery);
        if must_land && next.out_of_service.is_some() {
            next.recall = None;
        }
        Some(next)
    }

    fn redirected(&self, drone: &Drone) -> Option<Drone> {
        let stays_on_ground = self.clearance == Clearance::NoTakeOff;
        match (self.action(), self.task) {
            _ if self.keeps_status => None,
            (_, Task::Stay) if drone.wait_at().is_some() => Some(drone.with_wait_at(None)),
            (_, Task::Charge(at)) if stays_on_ground => self.sent_to(at, drone),
            (_, Task::Stay) if stays_on_ground && drone.is_sent_to_charge() => {
                Some(interrupted(drone, DroneStatus::Idle, None))
            }
            (Some(Action::StayOnGround), _) => {
                let has_task = drone.status == DroneStatus::Busy || drone.is_sent_to_charge();
                has_task.then(|| interrupted(drone, DroneStatus::Idle, None))
            }
            // Another drone may get to the parcel.
            (Some(Action::Hold), Task::PickUp(_)) if drone.stranded => {
                Some(interrupted(drone, DroneStatus::Idle, None))
            }
            (Some(Action::Hold), _) | (_, Task::Stay | Task::WaitAt(_) | Task::PickUp(_)) => None,
            (_, Task::Deliver(_)) if drone.status == DroneStatus::Busy => None,
            (_, Task::Deliver(_)) => drone.resume(self.delivery_id.as_deref()?).ok(),
            (_, Task::Charge(at)) => self.sent_to(at, drone),
        }
    }

    fn sent_to(&self, charger: Point, drone: &Drone) -> Option<Drone> {
        // Without `charge_at` a drone flies to the nearest open charger anyway.
        let has_same_target = (drone.charge_at).map_or(self.clearance == Clearance::Usual, |at| at == charger);
        if drone.is_sent_to_charge() && has_same_target && self.trouble.is_none() {
            return None;
        }
        let next =
            (drone.aimed_at(charger)).unwrap_or_else(|| interrupted(drone, DroneStatus::Charging, Some(charger)));
        if (next.status, next.charge_at) == (drone.status, drone.charge_at) {
            return None;
        }
        let is_low = self.trouble().is_some_and(|trouble| trouble.reason == Reason::LowBattery);
        let is_diversion = is_low && self.delivery_id.is_some() && !self.is_on_ground;
        Some(if is_diversion { next.with_another_diversion() } else { next })
    }

    fn action(&self) -> Option<Action> {
        self.trouble().map(|trouble| trouble.action)
    }

    /// Why the drone must not fly to its task.
    pub(super) fn stop(&self) -> Option<Reason> {
        let trouble = self.trouble().filter(|_| self.clearance != Clearance::NoTakeOff)?;
        matches!(trouble.action, Action::Hold | Action::StayOnGround).then_some(trouble.reason)
    }

    /// The place of the task, if the drone may fly there. One that has arrived beside a zone does its task where it is.
    pub(super) fn destination(&self, zones: &ZonesConfig) -> Option<Point> {
        let may_fly = self.stop().is_none() && self.clearance != Clearance::NoTakeOff;
        (self.task.pos()).filter(|pos| may_fly && self.airspace(zones).no_fly.zone_of(*pos).is_none())
    }

    /// Where a drone at `pos` leaves the zone that it flies in: beyond the nearest edge if there is room, so that it does not hover on it.
    /// `None` also if it would run empty on the way, because landing is safer then, or leave an announced zone through one that applies.
    pub(super) fn exit(&self, pos: Point, zones: &ZonesConfig) -> Option<Point> {
        if self.is_on_ground || self.arrived {
            return None;
        }
        zones.no_fly.zone_of(pos)?;
        let (edge, plane) = (zones.no_fly.nearest_outside(pos), Plane::around(pos));
        let ((x, y), (edge_x, edge_y)) = (plane.km(pos), plane.km(edge));
        let scale = CLEARANCE_KM / (edge_x - x).hypot(edge_y - y);
        let beyond = plane.point((edge_x + (edge_x - x) * scale, edge_y + (edge_y - y) * scale));
        let is_clear = beyond.is_on_globe() && zones.no_fly.zone_of(beyond).is_none();
        let exit = if is_clear { beyond } else { edge };
        let is_in_range = self.range_km.is_none_or(|km| pos.distance_km(exit) < km);
        (is_in_range && !zones.no_fly.is_exit_closed(pos, exit)).then_some(exit)
    }
}

fn interrupted(drone: &Drone, status: DroneStatus, charge_at: Option<Point>) -> Drone {
    Drone { current_delivery: None, charge_at, ..drone.with_status(status) }
}
