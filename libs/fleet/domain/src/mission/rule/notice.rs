//! Brings a drone to a charger before an announced zone applies.
//!
//! Routes normally avoid a zone from [`LEAD_SEC`](crate::no_fly::LEAD_SEC) before it applies. If that leaves a drone no charger within its
//! reserve, it avoids only the zones that apply by the time it has landed.

use std::sync::Arc;

use super::{Choice, Situation, is_in_closed_airspace};
use crate::delivery::Delivery;
use crate::drone::DroneStatus;
use crate::energy::FULL_PCT;
use crate::geo::Point;
use crate::mission::decision::{Clearance, Task};
use crate::mission::reserve::Reserve;
use crate::mission::trouble::{Action, Reason};
use crate::zones::ZonesConfig;

/// A drone takes off, or delivers first, only if the time until the zone applies is this many times the planned flight time.
const TIME_MARGIN: f64 = 2.0;

/// The time that is allowed for unloading, seconds.
const UNLOADING_SEC: f64 = 120.0;

/// Routes among different sets of zones keep different margins. A smaller gain than this is only due to that. Kilometres.
const GAIN_MIN_KM: f64 = 0.05;

/// Maximum number of searches for one shelter. Each further one avoids the zones that begin during the flight that the last one found.
const SEARCHES_MAX: usize = 4;

/// A charger that a drone reaches before the zones on its way apply.
pub(super) struct Shelter {
    at: Point,
    km: f64,
    /// The city with the zones that apply until the arrival.
    airspace: ZonesConfig,
}

impl Situation<'_> {
    /// What a drone does because zones close the chargers within its reserve, or are about to. `None` if the usual rules decide.
    pub(super) fn before_closure(&self, order: Option<&Delivery>) -> Option<Choice> {
        let has_task = order.is_some() || self.drone.is_sent_to_charge();
        if self.is_on_ground
            && let Some(charger) = self.charger_here()
        {
            let waits = has_task && self.zones.no_fly.closes(charger) && !self.reaches_open_charger(true);
            return waits.then(|| {
                Choice::interrupt(Action::StayOnGround, Reason::NoFlyZone, Task::Charge(charger)).without_take_off()
            });
        }
        // Landing clears the airspace sooner than leaving, and there is nowhere to leave for.
        if self.is_landing()
            && let Some(charger) = self.charger_here().filter(|_| !self.reaches_open_charger(true))
        {
            return Some(Choice::charge_first(Reason::NoFlyZone, charger).without_take_off());
        }
        if !self.zones.no_fly.has_announced(self.now) {
            return None;
        }
        let is_parked = !has_task && self.is_on_ground && self.nearest_charger().is_ok();
        let waits_for_order = !has_task && self.drone.status == DroneStatus::Busy;
        let is_sheltering = self.previous_action_is(Action::ChargeFirst)
            && self.drone.charge_at.is_some_and(|at| self.zones.no_fly.closes(at));
        if is_parked || waits_for_order || self.reaches_open_charger(is_sheltering) {
            return None;
        }
        let shelter = self.shelter().filter(|shelter| shelter.km + GAIN_MIN_KM < self.open_charger_km())?;
        if let Some(order) = order.filter(|order| self.delivers_first(order)) {
            return Some(Choice::proceed(Task::Deliver(order.destination)));
        }
        Some(Choice {
            clearance: Clearance::Within(Arc::new(shelter.airspace)),
            ..Choice::charge_first(Reason::NoFlyZone, shelter.at)
        })
    }

    /// Whether a zone has begun while the drone was over the charger that it was sent to.
    pub(super) fn is_landing(&self) -> bool {
        self.drone.is_sent_to_charge()
            && self.drone.is_at_its_charger()
            && is_in_closed_airspace(self.drone.pos, self.zones, self.now)
    }

    /// The nearest shelter, if the battery reaches it. A drone on the ground is safe, so it needs time and battery to spare.
    pub(super) fn shelter(&self) -> Option<Shelter> {
        let margin = if self.is_on_ground { TIME_MARGIN } else { 1.0 };
        let shelter = self.shelter_from(self.drone.pos, |km| self.flight_sec(km) * margin)?;
        let gets_there = if self.is_on_ground {
            self.has_battery(Reserve::Detour, shelter.km)
        } else {
            self.rule.energy.gets_to(self.drone, shelter.at, &shelter.airspace)
        };
        gets_there.then_some(shelter)
    }

    /// The shelter nearest to `from`, where a flight of some km ends `arrival_sec` from now.
    fn shelter_from(&self, from: Point, arrival_sec: impl Fn(f64) -> f64) -> Option<Shelter> {
        let in_force = &self.zones.no_fly;
        let mut airspace = in_force.has_announced(self.now).then(|| self.zones.clone())?;
        airspace.no_fly = in_force.applying_within(self.now, arrival_sec(0.0));
        for _ in 0..SEARCHES_MAX {
            let (at, km) = airspace.nearest_charge(from).filter(|(_, km)| km.is_finite())?;
            let until_arrival = in_force.applying_within(self.now, arrival_sec(km));
            if until_arrival.zones().len() <= airspace.no_fly.zones().len() {
                return Some(Shelter { at, km, airspace });
            }
            airspace.no_fly = until_arrival;
        }
        None
    }

    /// Whether time and battery allow the delivery, and the flight to a shelter after it.
    fn delivers_first(&self, order: &Delivery) -> bool {
        let is_under_way = self.drone.status == DroneStatus::Busy && order.is_on_board();
        if !is_under_way || self.zones.no_fly.zone_of(order.destination).is_some() {
            return false;
        }
        let leg_km = self.zones.way_km(self.drone.pos, order.destination);
        let arrival_sec = |km| self.flight_sec(leg_km + km) * TIME_MARGIN + UNLOADING_SEC;
        leg_km.is_finite()
            && (self.shelter_from(order.destination, arrival_sec))
                .is_some_and(|shelter| self.has_battery(Reserve::Planned, leg_km + shelter.km))
    }

    /// Whether an open charger is within its reserve. Giving up a shelter takes more, or the drone would turn back at once.
    fn reaches_open_charger(&self, has_shelter: bool) -> bool {
        let km = self.open_charger_km();
        if !has_shelter || self.drone.recall.is_some() {
            return self.has_battery(Reserve::InFlight, km);
        }
        self.has_battery(Reserve::Ample, km)
            || (self.drone.battery >= FULL_PCT && self.has_battery(Reserve::Planned, km))
    }

    fn open_charger_km(&self) -> f64 {
        self.zones.nearest_charge(self.drone.pos).map_or(f64::INFINITY, |(_, km)| km)
    }

    fn flight_sec(&self, km: f64) -> f64 {
        km / (self.rule.km_per_sec * self.drone.kind.cruise_scale())
    }
}
