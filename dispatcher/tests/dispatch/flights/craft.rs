//! An aircraft as it really is. It knows only its last response, and follows that until it gets another.

use dispatcher::rules::Rules;
use domain::drone::{Drone, DroneType};
use domain::energy::FULL_PCT;
use domain::geo::Point;
use domain::mission::GoalAction;
use domain::parcel::Confirmation;
use domain::zones::ZonesConfig;
use drone_sim::motion::Course;

use super::bounds::HOVER_PCT_PER_MIN;
use super::reporting::Reporting;

/// Who flies an aircraft. Real ones land at their tasks, and hover while they hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pilot {
    /// A real drone that lands when it has no task, and reports `landed`.
    Landing,
    /// A real drone that keeps hovering when it has no task, and does not report `landed`.
    Hovering,
    /// drone-sim: it takes the shortest way to the rule's target, and holding costs nothing.
    Simulated,
}

/// What becomes of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    Up,
    ReportLost,
    ResponseLost,
}

/// The response to a report.
#[derive(Debug, Clone)]
pub(super) struct Response {
    pub(super) action: GoalAction,
    pub(super) waypoints: Vec<Point>,
    pub(super) delivery_id: Option<String>,
    pub(super) confirm: Option<Confirmation>,
    pub(super) may_charge: bool,
    pub(super) is_repositioning: bool,
    /// Only for a simulated drone.
    pub(super) course: Option<Course>,
}

#[derive(Debug)]
pub(super) struct Craft {
    pub(super) id: String,
    pub(super) kind: DroneType,
    pub(super) pilot: Pilot,
    pub(super) pos: Point,
    pub(super) battery: f64,
    pub(super) is_landed: bool,
    /// The share by which its battery drains faster than planned.
    pub(super) extra_drain: f64,
    /// The level beyond which its battery does not charge.
    pub(super) capacity_pct: f64,
    /// It cannot take off until then, Unix seconds.
    pub(super) stuck_until: f64,
    /// Whether it is about to send one report with a far position.
    pub(super) has_glitch: bool,
    pub(super) link: Link,
    /// Its radio is down until then, Unix seconds.
    pub(super) silent_until: f64,
    pub(super) response: Response,
    pub(super) answered_at: f64,
    /// `None` if it moves in every step.
    pub(super) reporting: Option<Reporting>,
}

impl Craft {
    pub(super) fn new(drone: &Drone, now: f64) -> Self {
        Self {
            id: drone.id.clone(),
            kind: drone.kind,
            pilot: Pilot::Landing,
            pos: drone.pos,
            battery: drone.battery,
            is_landed: true,
            extra_drain: 0.0,
            capacity_pct: FULL_PCT,
            stuck_until: now,
            has_glitch: false,
            link: Link::Up,
            silent_until: now,
            response: Response {
                action: GoalAction::Stay,
                waypoints: Vec::new(),
                delivery_id: None,
                confirm: None,
                may_charge: false,
                is_repositioning: false,
                course: None,
            },
            answered_at: now,
            reporting: None,
        }
    }

    /// `stored` with the values of a report.
    pub(super) fn reported(&self, stored: &Drone, zones: &ZonesConfig) -> Drone {
        let mut drone = stored.with_landed((self.pilot == Pilot::Landing).then_some(self.is_landed));
        (drone.pos, drone.battery) = (self.pos, self.battery);
        drone.at_charge = self.is_at_charger(zones) || stored.charge_at.is_some_and(|at| self.pos.is_at_charge(at));
        drone.self_reporting = self.pilot != Pilot::Simulated;
        drone.note_parking(stored, zones);
        if let Some(step) = &self.response.confirm
            && drone.current_delivery.as_ref() == Some(&step.delivery_id)
        {
            drone.confirmed = Some(step.clone());
        }
        drone
    }

    pub(super) fn is_at_charger(&self, zones: &ZonesConfig) -> bool {
        zones.charge_points().any(|at| self.pos.is_at_charge(at))
    }

    pub(super) fn is_under_way(&self) -> bool {
        self.response.waypoints.iter().any(|to| *to != self.pos)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.battery <= 0.0
    }

    /// Flies, hovers or charges for `minutes` of flight.
    pub(super) fn fly(&mut self, minutes: f64, rules: &Rules, zones: &ZonesConfig, now: f64) {
        let km_per_min = rules.pace.km_per_min(self.kind);
        let km = if self.stuck_until > now { 0.0 } else { self.follow_waypoints(minutes * km_per_min) };
        if self.response.waypoints.is_empty() {
            self.is_landed |= self.lands_here(zones);
        }
        let mut planned_pct = km * rules.energy.battery_per_km;
        if !self.is_landed && self.pilot != Pilot::Simulated {
            planned_pct += (minutes - km / km_per_min) * HOVER_PCT_PER_MIN;
        }
        self.battery -= planned_pct * (1.0 + self.extra_drain);
        if self.response.may_charge && self.is_landed && self.is_at_charger(zones) {
            self.battery = (self.battery + rules.pace.charged_pct(minutes)).min(self.capacity_pct).max(self.battery);
        }
    }

    /// Returns the kilometres flown.
    fn follow_waypoints(&mut self, max_km: f64) -> f64 {
        self.is_landed &= !self.is_under_way();
        let mut flown_km = 0.0;
        while let Some(&to) = self.response.waypoints.first() {
            let km = self.pos.distance_km(to);
            self.pos = self.pos.move_towards(to, max_km - flown_km);
            if self.pos != to {
                return max_km;
            }
            flown_km += km;
            self.response.waypoints.remove(0);
        }
        flown_km
    }

    fn lands_here(&self, zones: &ZonesConfig) -> bool {
        let lands = match self.response.action {
            GoalAction::PickUp | GoalAction::Deliver | GoalAction::Charge => self.pilot != Pilot::Simulated,
            // Its flight to a waiting place ends only when the dispatcher has seen it arrive.
            GoalAction::Stay if self.pilot == Pilot::Simulated => !self.response.is_repositioning,
            GoalAction::Stay => self.pilot != Pilot::Hovering,
            GoalAction::Hold => false,
        };
        lands || self.is_at_charger(zones)
    }

    /// A crew takes it to `charger`, and changes its battery.
    pub(super) fn recover(&mut self, charger: Point) {
        (self.pos, self.battery, self.is_landed) = (charger, FULL_PCT, true);
        self.response.waypoints.clear();
        self.response.confirm = None;
    }
}
