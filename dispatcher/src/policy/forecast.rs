//! Forecasts from a drone's record and its order where and when it will be free, and with how much battery.

use domain::delivery::{Delivery, Leg};
use domain::drone::{Drone, DroneStatus};
use domain::energy::{FULL_PCT, mission_km};
use domain::geo::Point;
use domain::zones::ZonesConfig;

use super::{Snapshot, is_free, urgency};
use crate::chargers::Chargers;
use crate::rules::Rules;

/// An order that is not urgent ends a charge only if that saves more minutes of flight than this, about another trip to a charger.
const CHARGE_CUT_MIN: f64 = 3.0;

/// Whether an order of this weight ends a charge that would take `left_min` more.
pub(crate) fn ends_charge(weight: f64, left_min: f64) -> bool {
    weight > 1.0 || left_min > CHARGE_CUT_MIN
}

/// A drone as it is when it can next be sent to an order.
#[derive(Debug, Clone)]
pub(crate) struct Forecast<'a> {
    pub(crate) record: &'a Drone,
    /// Where it is then.
    pub(crate) at: Point,
    /// Minutes of flight until then; 0 for one that is free.
    pub(crate) free_in_min: f64,
    /// Its battery then, percent.
    pub(crate) battery_pct: f64,
    /// If it charges until then: the minute and the battery at the start of that.
    charge_start: Option<(f64, f64)>,
}

impl<'a> Forecast<'a> {
    /// The drones of the fleet that can get orders.
    pub(crate) fn of_fleet(snapshot: &Snapshot<'a>, chargers: &Chargers<'_>, rules: &Rules) -> Vec<Self> {
        let forecast = |&drone: &&'a Drone| {
            let flight = snapshot.flights.get(drone.id.as_str()).copied();
            Self::new(drone, flight, snapshot, chargers, rules)
        };
        snapshot.drones.iter().filter_map(forecast).collect()
    }

    /// The drone as it is.
    pub(crate) const fn now(drone: &'a Drone) -> Self {
        Self { record: drone, at: drone.pos, free_in_min: 0.0, battery_pct: drone.battery, charge_start: None }
    }

    /// The drone at its charger with a full battery, however long that takes.
    pub(crate) fn fully_charged(drone: &'a Drone, zones: &ZonesConfig) -> Self {
        Self { at: drone.charge_target(zones), battery_pct: FULL_PCT, ..Self::now(drone) }
    }

    /// `None` for a drone that gets no orders: parked, retiring, lost, about to be sent to charge, or in contradiction with its order, which is
    /// repaired first.
    pub(crate) fn new(
        drone: &'a Drone,
        flight: Option<&Delivery>,
        snapshot: &Snapshot<'_>,
        chargers: &Chargers<'_>,
        rules: &Rules,
    ) -> Option<Self> {
        let mut forecast = Self::now(drone);
        match drone.status {
            DroneStatus::Idle => {
                return (is_free(drone) && drone.battery > rules.critical_battery_pct).then_some(forecast);
            }
            DroneStatus::Busy => {
                let flight = flight?;
                if flight.leg != Some(Leg::ToDestination) {
                    forecast.fly(flight.origin, snapshot.zones, rules);
                }
                forecast.fly(flight.destination, snapshot.zones, rules);
                if forecast.battery_pct <= rules.critical_battery_pct {
                    let (charge, km) = snapshot.zones.nearest_charge(forecast.at)?;
                    let arrival_min = forecast.free_in_min + km / rules.pace.km_per_min(drone.kind);
                    forecast.free_in_min += chargers.wait_min(charge, arrival_min);
                    forecast.charge(charge, snapshot.zones, rules);
                }
            }
            // A drone that tops up can take an order now, like an idle one.
            DroneStatus::Charging if is_free(drone) && drone.battery > rules.critical_battery_pct => {
                return Some(forecast);
            }
            DroneStatus::Charging => {
                forecast.free_in_min += chargers.waits_min(drone);
                forecast.charge(drone.charge_target(snapshot.zones), snapshot.zones, rules);
            }
            DroneStatus::Inactive | DroneStatus::Retiring | DroneStatus::Lost => return None,
        }
        if let Some(until) = drone.freeze_until {
            forecast.free_in_min += rules.pace.minutes((until - snapshot.now).max(0.0));
        }
        // Zero would mean free, and this drone is not free yet even if its forecast time has come.
        forecast.free_in_min = forecast.free_in_min.max(f64::MIN_POSITIVE);
        forecast.free_in_min.is_finite().then_some(forecast)
    }

    pub(crate) fn is_free(&self) -> bool {
        self.free_in_min <= 0.0
    }

    /// The minutes of the charge with which it becomes free.
    pub(crate) fn charging_min(&self) -> f64 {
        self.charge_start.map_or(0.0, |(start_min, _)| self.free_in_min - start_min)
    }

    /// The battery that it needs to take `order`.
    fn needed_pct(&self, order: &Delivery, zones: &ZonesConfig, rules: &Rules) -> f64 {
        let km = mission_km(self.at, order.origin, order.destination, zones);
        if km.is_finite() { rules.energy.needed_pct(km).max(rules.critical_battery_pct.next_up()) } else { km }
    }

    pub(crate) fn has_battery_for(&self, order: &Delivery, zones: &ZonesConfig, rules: &Rules) -> bool {
        self.battery_pct >= self.needed_pct(order, zones, rules)
    }

    /// The drone once it has charged for `order`, at its nearest charger or one within range of that. `None` if neither helps.
    pub(crate) fn charged_for(&self, order: &Delivery, zones: &ZonesConfig, rules: &Rules) -> Option<Self> {
        let (base, _) = zones.nearest_charge(self.at).filter(|(_, km)| km.is_finite())?;
        let reaches = |pct, from, to| rules.energy.feasible(pct, zones.way_km(from, to));
        let is_start = |at: &Point| {
            rules.energy.can_fly_from(*at, order.origin, order.destination, zones) && reaches(FULL_PCT, base, *at)
        };
        let start = Some(base).filter(is_start).or_else(|| {
            let mut others: Vec<_> = zones.open_charge_points().map(|at| (base.distance_km(at), at)).collect();
            others.retain(|(km, _)| rules.energy.feasible(FULL_PCT, *km));
            others.sort_by(|a, b| a.0.total_cmp(&b.0));
            others.into_iter().map(|(_, at)| at).find(is_start)
        })?;
        let mut next = self.clone();
        if !reaches(self.battery_pct, self.at, start) {
            next.charge(base, zones, rules);
        }
        next.charge(start, zones, rules);
        next.charge_to(next.needed_pct(order, zones, rules), rules);
        Some(next)
    }

    /// The drone at the pick-up of `order`, after the charging that this needs. The time is infinite if it cannot fly the order.
    pub(crate) fn at_origin(&self, order: &Delivery, snapshot: &Snapshot<'_>, rules: &Rules) -> Self {
        let zones = snapshot.zones;
        let ready = self.has_battery_for(order, zones, rules).then(|| self.clone());
        let Some(mut next) = ready.or_else(|| self.charged_for(order, zones, rules)) else {
            return Self { free_in_min: f64::INFINITY, ..self.clone() };
        };
        if let Some((_, start_pct)) =
            next.charge_start.filter(|(_, pct)| rules.pools_classes && *pct < next.battery_pct)
        {
            let enough_pct = next.needed_pct(order, zones, rules).max(start_pct);
            let left_min = next.charging_min() * (next.battery_pct - enough_pct) / (next.battery_pct - start_pct);
            if left_min.is_finite() && ends_charge(urgency::weight(order, snapshot.now, zones, rules), left_min) {
                (next.free_in_min, next.battery_pct) = (next.free_in_min - left_min, enough_pct);
            }
        }
        next.fly(order.origin, zones, rules);
        next
    }

    /// The drone after a delivery, and after the charge that a critical battery then needs.
    pub(crate) fn recharged_if_critical(mut self, zones: &ZonesConfig, rules: &Rules) -> Self {
        if self.battery_pct <= rules.critical_battery_pct
            && let Some((charger, _)) = zones.nearest_charge(self.at)
        {
            self.charge(charger, zones, rules);
        }
        self
    }

    /// Lets the drone stand until `minute`, if it is free before.
    pub(crate) fn wait_until(&mut self, minute: f64) {
        if self.free_in_min < minute {
            (self.free_in_min, self.charge_start) = (minute, None);
        }
    }

    pub(crate) fn fly(&mut self, goal: Point, zones: &ZonesConfig, rules: &Rules) {
        let km = zones.way_km(self.at, goal);
        (self.at, self.charge_start) = (goal, None);
        self.free_in_min += km / rules.pace.km_per_min(self.record.kind);
        self.battery_pct = (self.battery_pct - km * rules.energy.battery_per_km).max(0.0);
    }

    pub(crate) fn charge(&mut self, at: Point, zones: &ZonesConfig, rules: &Rules) {
        // A drone within a few metres of the charge point charges where it stands.
        if !self.at.is_at_charge(at) {
            self.fly(at, zones, rules);
        }
        self.charge_to(rules.full_after_pct, rules);
    }

    fn charge_to(&mut self, pct: f64, rules: &Rules) {
        self.charge_start.get_or_insert((self.free_in_min, self.battery_pct));
        self.free_in_min += rules.pace.charging_min(pct - self.battery_pct);
        self.battery_pct = self.battery_pct.max(pct);
    }
}
