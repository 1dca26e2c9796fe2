//! Forecasts from a drone's record and its order where and when it will be free, and with how much battery.

use domain::delivery::{Delivery, Leg};
use domain::drone::{Drone, DroneStatus};
use domain::energy::FULL_PCT;
use domain::geo::Point;
use domain::zones::ZonesConfig;

use super::{Snapshot, is_free};
use crate::rules::Rules;
use crate::steps::charge::queues::Chargers;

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
        Self {
            record: drone,
            at: drone.pos,
            free_in_min: 0.0,
            battery_pct: drone.battery,
        }
    }

    /// The drone at its charger with a full battery, however long that takes.
    pub(crate) fn fully_charged(drone: &'a Drone, zones: &ZonesConfig) -> Self {
        Self {
            at: drone.charge_target(zones),
            battery_pct: FULL_PCT,
            ..Self::now(drone)
        }
    }

    /// `None` for a drone that gets no orders: parked, retiring, lost, about to be sent to charge, or in contradiction with its order, which is
    /// repaired first.
    pub(super) fn new(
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

    /// Whether its battery is enough to fly to `origin` and from there `loaded_and_home_km` on.
    pub(crate) fn has_battery_for(
        &self,
        origin: Point,
        loaded_and_home_km: f64,
        zones: &ZonesConfig,
        rules: &Rules,
    ) -> bool {
        let km = zones.way_km(self.at, origin) + loaded_and_home_km;
        rules.energy.feasible(self.battery_pct, km)
    }

    pub(crate) fn fly(&mut self, goal: Point, zones: &ZonesConfig, rules: &Rules) {
        let km = zones.way_km(self.at, goal);
        self.at = goal;
        self.free_in_min += km / rules.pace.km_per_min(self.record.kind);
        self.battery_pct = (self.battery_pct - km * rules.energy.battery_per_km).max(0.0);
    }

    pub(crate) fn charge(&mut self, at: Point, zones: &ZonesConfig, rules: &Rules) {
        // A drone within a few metres of the charge point charges where it stands.
        if !self.at.is_at_charge(at) {
            self.fly(at, zones, rules);
        }
        self.free_in_min += rules.pace.charging_min(rules.full_after_pct - self.battery_pct);
        self.battery_pct = self.battery_pct.max(rules.full_after_pct);
    }
}
