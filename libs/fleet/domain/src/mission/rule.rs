//! The mission rule: decides from a drone's record, its order and the zones in force whether it continues or is interrupted.

mod notice;
mod stop;

use super::decision::{Clearance, Decision, Task};
use super::reserve::Reserve;
use super::stopover::{self, NextStop};
use super::trouble::{Action, Reason, Trouble};
use crate::delivery::Delivery;
use crate::drone::{Drone, DroneStatus};
use crate::energy::{EnergyModel, FULL_PCT, loaded_and_home_km, mission_km};
use crate::geo::Point;
use crate::no_fly::{NoFly, NoFlyZone};
use crate::parcel::ParcelState;
use crate::zones::ZonesConfig;

/// A destination counts as lying on the way to the nearest charger if it adds at most this.
const ON_THE_WAY_KM: f64 = 0.25;

/// From this many diversions with one parcel on, a drone charges fully before it resumes.
const DIVERSIONS_UNTIL_FULL: u64 = 2;

/// After this many, its full battery has proved too small, and it returns the parcel.
const DIVERSIONS_MAX: u64 = 5;

/// The rule, with the settings that it depends on.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rule {
    energy: EnergyModel,
    arrive_eps_km: f64,
    full_after_pct: f64,
    km_per_sec: f64,
}

impl Rule {
    /// The rule for drones that have arrived within `arrive_eps_km`.
    #[must_use]
    pub const fn new(energy: EnergyModel, arrive_eps_km: f64) -> Self {
        Self { energy, arrive_eps_km, full_after_pct: FULL_PCT, km_per_sec: f64::INFINITY }
    }

    /// The same, where a drone charges beyond `full_after_pct` only if its flight needs that.
    #[must_use]
    pub const fn full_after(self, full_after_pct: f64) -> Self {
        Self { full_after_pct, ..self }
    }

    /// The same, where a medium drone flies `km_per_sec` kilometres per second of the clock. Without this, any notice of a zone counts as
    /// long enough for the flight to a charger.
    #[must_use]
    pub const fn cruising(self, km_per_sec: f64) -> Self {
        Self { km_per_sec, ..self }
    }

    /// As [`EnergyModel::is_stranded`], but not for a drone that waits out a closure at a charger, or gets to one before it begins.
    #[must_use]
    pub fn is_stranded(&self, drone: &Drone, zones: &ZonesConfig, now: f64) -> bool {
        self.energy.is_stranded(drone, zones) && {
            let situation = self.situation(drone, zones, now);
            !((situation.is_on_ground || situation.is_landing()) && situation.charger_here().is_some())
                && situation.shelter().is_none()
        }
    }

    fn situation<'a>(&'a self, drone: &'a Drone, zones: &'a ZonesConfig, now: f64) -> Situation<'a> {
        Situation { rule: self, drone, zones, now, previous: drone.trouble(), is_on_ground: drone.is_on_ground(zones) }
    }

    /// What `drone` does at `now`, Unix seconds. `order` is the record of its [`Drone::order_id`], and `zones` has the zones in force.
    #[must_use]
    pub fn decide(&self, drone: &Drone, order: Option<&Delivery>, zones: &ZonesConfig, now: f64) -> Decision {
        let order = order.filter(|order| is_mission_of(drone, order));
        let situation = self.situation(drone, zones, now);
        let Choice { task, mut trouble, clearance } = situation.choose(order);
        let parcel = order.filter(|order| order.is_on_board());
        if let (Some(trouble), Some(parcel)) = (&mut trouble, parcel) {
            trouble.delivery_id = Some(parcel.id.clone());
        }
        let served = if matches!(task, Task::PickUp(_)) { order } else { parcel };
        Decision {
            task,
            trouble,
            clearance,
            delivery_id: served.map(|order| order.id.clone()),
            now,
            arrived: situation.is_at(task),
            is_on_ground: situation.is_on_ground,
            range_km: (drone.self_reporting && self.energy.battery_per_km > 0.0)
                .then(|| drone.battery / self.energy.battery_per_km),
            keeps_status: drone.status == DroneStatus::Lost
                || order.is_some_and(|order| situation.has_done_step(order)),
        }
    }
}

/// Whether a zone applies at `pos` at `now`, Unix seconds. A zone that is only about to apply can still be left.
#[must_use]
pub fn is_in_closed_airspace(pos: Point, zones: &ZonesConfig, now: f64) -> bool {
    zones.no_fly.zone_of(pos).is_some() && zones.no_fly.applying_at(pos, now).is_some()
}

/// Whether `order` is the mission of `drone`. The two records change one after the other, and until they agree there is none.
fn is_mission_of(drone: &Drone, order: &Delivery) -> bool {
    let has_it = match drone.status {
        DroneStatus::Busy => drone.current_delivery.as_ref() == Some(&order.id),
        DroneStatus::Lost => false,
        _ => order.is_on_board(),
    };
    has_it && order.status.has_drone() && order.drone_id.as_ref() == Some(&drone.id)
}

fn task_of(order: &Delivery) -> Task {
    if order.is_on_board() { Task::Deliver(order.destination) } else { Task::PickUp(order.origin) }
}

struct Choice {
    task: Task,
    trouble: Option<Trouble>,
    clearance: Clearance,
}

impl Choice {
    const fn proceed(task: Task) -> Self {
        Self { task, trouble: None, clearance: Clearance::Usual }
    }

    const fn interrupt(action: Action, reason: Reason, task: Task) -> Self {
        Self { task, trouble: Some(Trouble::new(action, reason)), clearance: Clearance::Usual }
    }

    fn without_take_off(self) -> Self {
        Self { clearance: Clearance::NoTakeOff, ..self }
    }

    const fn charge_first(reason: Reason, charger: Point) -> Self {
        Self::interrupt(Action::ChargeFirst, reason, Task::Charge(charger))
    }
}

/// The nearest open charger.
#[derive(Clone, Copy)]
struct NearestCharger {
    at: Point,
    km: f64,
}

/// The inputs of one decision.
struct Situation<'a> {
    rule: &'a Rule,
    drone: &'a Drone,
    zones: &'a ZonesConfig,
    now: f64,
    /// The interruption that an earlier decision stored in its record.
    previous: Option<Trouble>,
    is_on_ground: bool,
}

impl Situation<'_> {
    fn choose(&self, order: Option<&Delivery>) -> Choice {
        let task = order.map_or(Task::Stay, task_of);
        // Unloading needs no take-off.
        let unloads = matches!(task, Task::Deliver(_)) && self.is_at(task) && !self.drone.awaits_check();
        if self.is_on_ground && is_in_closed_airspace(self.drone.pos, self.zones, self.now) {
            return if unloads {
                Choice::proceed(task)
            } else {
                Choice::interrupt(Action::StayOnGround, Reason::NoFlyZone, task)
            };
        }
        let mut choice = match order {
            _ if self.drone.is_grounded(self.zones) => self.stopped(order),
            Some(order) if self.drone.awaits_check() => self.after_restore(order),
            Some(order) => self.with_order(order, unloads),
            None => self.without_order(),
        };
        // A returned parcel is on board until an operator puts the drone back into service.
        if order.is_none() && self.previous_action_is(Action::ReturnParcel) && self.drone.is_out_by_itself() {
            choice.trouble.get_or_insert(Trouble::new(Action::ReturnParcel, Reason::OutOfRange));
        }
        choice
    }

    fn without_order(&self) -> Choice {
        match self.before_closure(None) {
            Some(choice) => choice,
            None if self.drone.is_sent_to_charge() => self.sent_to_charge(),
            None => self.without_task(),
        }
    }

    fn without_task(&self) -> Choice {
        let wait_at = self.drone.wait_at();
        if let Some(place) = wait_at.filter(|place| self.drone.may_wait_at(*place, self.zones, self.rule.energy)) {
            return Choice::proceed(Task::WaitAt(place));
        }
        if self.is_on_ground {
            // Without its trouble it would be sent to charge again.
            let obstacle =
                self.previous_action_is(Action::StayOnGround).then(|| self.nearest_charger().err()).flatten();
            return obstacle.map_or(Choice::proceed(Task::Stay), |reason| self.stop(reason, Task::Stay));
        }
        match self.nearest_charger() {
            Ok(nearest) if !self.has_battery(Reserve::InFlight, nearest.km) => {
                Choice::charge_first(Reason::LowBattery, nearest.at)
            }
            // A flight that is called off does not end in the air.
            Ok(nearest) if wait_at.is_some_and(|place| !self.drone.is_cleared_for(place, self.zones)) => {
                Choice::proceed(Task::Charge(nearest.at))
            }
            // A busy drone only waits for its order's record.
            Ok(nearest) if !self.may_hover(nearest) && self.drone.status != DroneStatus::Busy => {
                Choice::proceed(Task::Charge(nearest.at))
            }
            // Any other hold would keep a drone in the air that lands when it has no task.
            Err(reason) if self.drone.landed() == Some(false) && self.must_land(reason) => {
                self.stop(reason, Task::Charge(self.drone.charge_target(self.zones)))
            }
            _ if is_in_closed_airspace(self.drone.pos, self.zones, self.now) => {
                Choice::interrupt(Action::Hold, Reason::NoFlyZone, Task::Stay)
            }
            _ => Choice::proceed(Task::Stay),
        }
    }

    fn sent_to_charge(&self) -> Choice {
        let charger = match self.assigned_charger().map_or_else(|| self.nearest_charger().map(|nearest| nearest.at), Ok)
        {
            Ok(charger) => charger,
            Err(reason) => return self.stop(reason, Task::Charge(self.drone.charge_target(self.zones))),
        };
        let is_too_far = |at: Point| at != charger && self.km_to_charger(at).is_finite();
        let is_there = self.drone.pos.is_at_charge(charger);
        let hovers_low = self.drone.landed() == Some(false) && !self.has_battery(Reserve::Ample, 0.0);
        match &self.previous {
            // It has nowhere better to go, but an operator must know that it does not land.
            _ if is_there && hovers_low => Choice::charge_first(Reason::LowBattery, charger),
            _ if is_there => Choice::proceed(Task::Charge(charger)),
            _ if self.drone.charge_at.is_some_and(is_too_far) => Choice::charge_first(Reason::LowBattery, charger),
            Some(previous) if previous.action == Action::ChargeFirst => Choice::charge_first(previous.reason, charger),
            _ => Choice::proceed(Task::Charge(charger)),
        }
    }

    fn with_order(&self, order: &Delivery, unloads: bool) -> Choice {
        let task = task_of(order);
        let rest = self.rest_km(order, unloads);
        let is_diverted = self.drone.status != DroneStatus::Busy
            || self.previous_action_is(Action::ChargeFirst) && self.has_done_step(order);
        let is_enough = |km| {
            if is_diverted { self.may_resume(km) } else { self.has_battery(Reserve::InFlight, km) }
        };
        if rest.is_ok_and(is_enough) {
            return Choice::proceed(task);
        }
        if !(unloads && self.is_on_ground)
            && let Some(choice) = self.before_closure(Some(order))
        {
            return choice;
        }
        let nearest = match self.nearest_charger() {
            Ok(nearest) => nearest,
            Err(_) if unloads || self.can_land_at_destination(order) => return Choice::proceed(task),
            Err(_) if rest.is_ok() && self.simulates_former_city() => return Choice::proceed(task),
            Err(reason) if reason == Reason::LowBattery || self.is_on_ground => return self.stop(reason, task),
            Err(reason) => return self.stop(rest.err().unwrap_or(reason), task),
        };
        match rest {
            Err(reason) if !is_diverted && self.may_hover(nearest) => Choice::interrupt(Action::Hold, reason, task),
            Err(reason) => Choice::charge_first(reason, self.assigned_charger().unwrap_or(nearest.at)),
            Ok(km) if !is_diverted && self.finishes_leg(order, km, nearest) => Choice::proceed(task),
            Ok(_) if order.is_on_board() => self.stop_over(order, nearest),
            Ok(_) => Choice::charge_first(Reason::LowBattery, nearest.at),
        }
    }

    /// The length of the rest of the mission, up to the charger after it, or why the airspace does not allow it.
    fn rest_km(&self, order: &Delivery, unloads: bool) -> Result<f64, Reason> {
        let (pos, zones) = (self.drone.pos, self.zones);
        let is_closed = |place| zones.no_fly.zone_of(place).is_some();
        let km = if unloads {
            zones.nearest_charge(pos).map_or(0.0, |(_, km)| km)
        } else if is_closed(order.destination) || (!order.is_on_board() && is_closed(order.origin)) {
            return Err(Reason::NoFlyZone);
        } else if order.is_on_board() {
            loaded_and_home_km(pos, order.destination, zones)
        } else {
            mission_km(pos, order.origin, order.destination, zones)
        };
        if km.is_finite() { Ok(km) } else { Err(Reason::NoRoute) }
    }

    /// Whether a drone that is short of battery for the `rest_km` of its mission still does its next step before it charges.
    fn finishes_leg(&self, order: &Delivery, rest_km: f64, nearest: NearestCharger) -> bool {
        if order.is_on_board() {
            return rest_km <= nearest.km + ON_THE_WAY_KM && self.has_battery(Reserve::Detour, rest_km);
        }
        // Every drone would give back an order at the limit of the range, so this one fetches the parcel and charges with it.
        self.zones.nearest_charge(order.origin).is_some_and(|(start, start_km)| {
            let best_km = mission_km(start, order.origin, order.destination, self.zones);
            Reserve::Ample.needed_pct(best_km, self.rule.energy) > FULL_PCT
                && self.rule.energy.feasible(FULL_PCT, best_km)
                && self.has_battery(Reserve::Ample, self.zones.way_km(self.drone.pos, order.origin) + start_km)
        })
    }

    /// Without any charger in reach, the destination is a better place to come down than the open city.
    fn can_land_at_destination(&self, order: &Delivery) -> bool {
        let reserve = if self.previous.is_some() { Reserve::Ample } else { Reserve::Last };
        order.is_on_board()
            && !self.drone.at_charge
            && self.zones.no_fly.zone_of(order.destination).is_none()
            && self.has_battery(reserve, self.zones.way_km(self.drone.pos, order.destination))
    }

    /// Whether a change of the city has left a simulated drone behind. It finishes its order, and drone-sim then relocates it.
    fn simulates_former_city(&self) -> bool {
        self.drone.is_of_simulator() && !self.zones.bounds.contains(self.drone.pos)
    }

    /// Chooses where to charge with a parcel that the battery does not take to its destination, or returns the parcel.
    fn stop_over(&self, order: &Delivery, nearest: NearestCharger) -> Choice {
        let assigned = self.assigned_charger();
        let fallback = assigned.unwrap_or(nearest.at);
        let give_up = Choice::interrupt(Action::ReturnParcel, Reason::OutOfRange, Task::Charge(fallback));
        if self.drone.diversions() >= DIVERSIONS_MAX {
            return give_up;
        }
        let route = |at: Point| Some((at, stopover::next_stop(at, order, self.zones, self.rule.energy)?));
        let first_stop = (assigned.and_then(route))
            .or_else(|| route(self.charger_ahead(order, Reserve::Ample)?))
            .or_else(|| route(nearest.at))
            .or_else(|| route(self.charger_ahead(order, Reserve::Planned)?));
        match first_stop {
            Some((at, NextStop::Charger(next)))
                if self.drone.pos.is_at_charge(at) && self.may_resume(self.km_to_charger(next)) =>
            {
                Choice::charge_first(Reason::LowBattery, next)
            }
            Some((at, _)) => Choice::charge_first(Reason::LowBattery, at),
            None if self.may_open_again(fallback, order) => Choice::charge_first(Reason::NoRoute, fallback),
            None => give_up,
        }
    }

    /// Of the chargers that it reaches with `reserve`, the one nearest to the destination.
    fn charger_ahead(&self, order: &Delivery, reserve: Reserve) -> Option<Point> {
        let reaches = |at: &Point| {
            self.has_battery(reserve, self.drone.pos.distance_km(*at))
                && self.has_battery(reserve, self.km_to_charger(*at))
        };
        let km = |at: &Point| self.zones.way_km(*at, order.destination);
        let reached = stopover::candidates(order, self.zones).into_iter().filter(reaches);
        reached.min_by(|a, b| km(a).total_cmp(&km(b)))
    }

    /// Whether zones alone put `order` out of range from the charger `from`, and some of them will end.
    fn may_open_again(&self, from: Point, order: &Delivery) -> bool {
        if self.zones.no_fly.zones().iter().all(NoFlyZone::is_permanent) {
            return false;
        }
        let open = ZonesConfig { no_fly: NoFly::default(), ..self.zones.clone() };
        stopover::next_stop(from, order, &open, self.rule.energy).is_some()
    }

    /// Whether it can afford to wait in the air. Inside a zone it would wait at the nearest edge, which may be cut off from all chargers.
    fn may_hover(&self, nearest: NearestCharger) -> bool {
        let pos = self.drone.pos;
        let edge = self.zones.no_fly.nearest_outside(pos);
        let is_enough = |(_, km): (Point, f64)| self.has_battery(Reserve::Ample, pos.distance_km(edge) + km);
        let may_leave =
            || !self.zones.no_fly.is_exit_closed(pos, edge) && self.zones.nearest_charge(edge).is_some_and(is_enough);
        self.has_battery(Reserve::Ample, nearest.km) && (edge == pos || may_leave())
    }

    /// Whether a drone that was diverted may begin a flight of `km`.
    fn may_resume(&self, km: f64) -> bool {
        let diversions = self.drone.diversions();
        let is_full = self.drone.battery >= self.rule.full_after_pct || self.drone.faults().charge_ended;
        let is_ready = is_full || (diversions < DIVERSIONS_UNTIL_FULL && self.has_battery(Reserve::Ample, km));
        is_ready && diversions < DIVERSIONS_MAX && self.has_battery(Reserve::Planned, km)
    }

    /// The charger that it was sent to, while that is open and within its reserve.
    fn assigned_charger(&self) -> Option<Point> {
        let at = self.drone.charge_at.filter(|_| self.drone.is_sent_to_charge())?;
        let km = self.km_to_charger(at);
        (km <= 0.0 || self.has_battery(Reserve::InFlight, km)).then_some(at)
    }

    /// The charger at the drone's position, unless that is closed for over a day.
    fn charger_here(&self) -> Option<Point> {
        let here = self.zones.charge_points().filter(|at| self.drone.pos.is_at_charge(*at));
        let usable = here.filter(|at| !self.zones.no_fly.closes_for_long(*at, self.now));
        // Two chargers can be so close that it stands at both.
        usable.min_by_key(|at| self.drone.charge_at != Some(*at))
    }

    /// The nearest open charger, or why the drone gets to none.
    fn nearest_charger(&self) -> Result<NearestCharger, Reason> {
        let nearest = self.zones.nearest_charge(self.drone.pos);
        let (at, km) = nearest.filter(|(_, km)| km.is_finite()).ok_or(Reason::NoRoute)?;
        // A drone at a closed charger is safe, so it does not leave on its last reserve.
        let is_safe = || self.is_on_ground && self.zones.charge_points().any(|at| self.drone.pos.is_at_charge(at));
        let gets_there = self.drone.pos.is_at_charge(at)
            || self.has_battery(Reserve::InFlight, km) && !self.drone.stranded
            || !is_safe() && !self.rule.energy.is_stranded(self.drone, self.zones);
        if gets_there { Ok(NearestCharger { at, km }) } else { Err(Reason::LowBattery) }
    }

    /// 0 if the drone stands there; infinite if that charger is closed, cut off or gone.
    fn km_to_charger(&self, at: Point) -> f64 {
        if self.zones.no_fly.closes(at) || !self.zones.charge_points().any(|charger| at.is_at_charge(charger)) {
            f64::INFINITY
        } else if self.drone.pos.is_at_charge(at) {
            0.0
        } else {
            self.zones.way_km(self.drone.pos, at)
        }
    }

    /// The choice for a drone that has nowhere to fly.
    fn stop(&self, reason: Reason, task: Task) -> Choice {
        if self.is_on_ground {
            return Choice::interrupt(Action::StayOnGround, reason, task);
        }
        let reason = if self.must_land(reason) { Reason::LowBattery } else { reason };
        Choice::interrupt(Action::Hold, reason, task)
    }

    /// Whether a drone that gets to no charger for `reason` has to come down. A real one must not spend its last battery waiting for a route.
    fn must_land(&self, reason: Reason) -> bool {
        reason == Reason::LowBattery || (self.drone.self_reporting && !self.has_battery(Reserve::Ample, 0.0))
    }

    /// Whether it has loaded or unloaded the parcel, and `order` does not show that yet.
    fn has_done_step(&self, order: &Delivery) -> bool {
        let step = if order.is_on_board() { ParcelState::Unloaded } else { ParcelState::Loaded };
        let is_done =
            if self.drone.confirms { self.drone.has_confirmed(&order.id, step) } else { self.is_at(task_of(order)) };
        is_done && self.drone.status == DroneStatus::Busy
    }

    fn is_at(&self, task: Task) -> bool {
        match task {
            Task::Stay | Task::WaitAt(_) => false,
            Task::PickUp(place) | Task::Deliver(place) => self.drone.pos.distance_km(place) <= self.rule.arrive_eps_km,
            Task::Charge(charger) => self.drone.pos.is_at_charge(charger),
        }
    }

    fn has_battery(&self, reserve: Reserve, km: f64) -> bool {
        self.drone.battery >= reserve.needed_pct(km, self.rule.energy)
    }

    fn previous_action_is(&self, action: Action) -> bool {
        self.previous.as_ref().is_some_and(|previous| previous.action == action)
    }
}
