//! Whether a drone can still get to a charger, and to which one it is sent.
//!
//! A drone that cannot is *stranded*: its battery is too low, the city has changed around it, or no-fly zones enclose it. It gets no order
//! and is sent nowhere, until somebody charges or moves it.

use crate::drone::{Drone, DroneStatus};
use crate::energy::{EnergyModel, FULL_PCT};
use crate::fleet_kind::Pilot;
use crate::geo::Point;
use crate::zones::ZonesConfig;

/// Battery that a stranded drone must have to spare before it counts as free again, percent. Telemetry jitters.
const UNSTRAND_MARGIN_PCT: f64 = 2.0;

impl EnergyModel {
    /// Whether `drone` gets to `charge`, if need be without the safety margin. Within the area a simulated drone flies on with an empty
    /// battery, so there the range of a full one counts.
    #[must_use]
    pub(crate) fn gets_to(&self, drone: &Drone, charge: Point, zones: &ZonesConfig) -> bool {
        let has_reserve = drone.is_of_simulator() && zones.bounds.contains(drone.pos);
        let battery_pct = if has_reserve { FULL_PCT } else { drone.battery };
        let is_enough = |km: f64| km.is_finite() && km * self.battery_per_km <= battery_pct;
        if drone.pos.is_at_charge(charge) {
            return !zones.no_fly.closes(charge);
        }
        // The straight line is cheaper to compute, and rules most chargers out.
        is_enough(drone.pos.distance_km(charge)) && is_enough(zones.km_to_charge(drone.pos, charge))
    }

    /// Whether `drone` gets to `charge` with the safety margin to spare.
    #[must_use]
    pub fn keeps_margin(&self, drone: &Drone, charge: Point, zones: &ZonesConfig) -> bool {
        let is_enough = |km: f64| self.feasible(drone.battery, km);
        is_enough(drone.pos.distance_km(charge)) && is_enough(zones.km_to_charge(drone.pos, charge))
    }

    /// Whether `drone` may be sent to `charge`: it keeps the safety margin, or it just gets there and has no nearer choice.
    #[must_use]
    pub fn may_send(&self, drone: &Drone, charge: Point, zones: &ZonesConfig) -> bool {
        let is_nearest = || zones.nearest_charge(drone.pos).is_some_and(|(nearest, _)| nearest == charge);
        self.keeps_margin(drone, charge, zones) || (self.gets_to(drone, charge, zones) && is_nearest())
    }

    /// Whether `drone` gets to no charge point of the city.
    #[must_use]
    pub fn strands(&self, drone: &Drone, zones: &ZonesConfig) -> bool {
        let gets_to = |charge| self.gets_to(drone, charge, zones);
        // The nearest one by the straight line nearly always settles it.
        let km = |charge: &Point| drone.pos.distance_km(*charge);
        let nearest = zones.charge_points().min_by(|a, b| km(a).total_cmp(&km(b)));
        !nearest.is_some_and(gets_to) && !zones.charge_points().any(gets_to)
    }

    /// As [`Self::strands`], but a drone that is marked as stranded stays so until it has some battery to spare. One that may be
    /// hovering cannot wait for that.
    #[must_use]
    pub(crate) fn is_stranded(&self, drone: &Drone, zones: &ZonesConfig) -> bool {
        let may_be_hovering = drone.self_reporting && !drone.is_on_ground(zones);
        if !drone.stranded || may_be_hovering {
            return self.strands(drone, zones);
        }
        self.strands(&drone.moved(drone.pos, drone.battery - UNSTRAND_MARGIN_PCT, drone.at_charge), zones)
    }
}

impl Drone {
    /// Whether drone-sim created it.
    #[must_use]
    pub fn is_of_simulator(&self) -> bool {
        Pilot::of(&self.id, Some(&self.self_reporting.into())) == Pilot::Simulator
    }

    /// Whether it is on its way to a charge point, or charges there.
    #[must_use]
    pub const fn is_sent_to_charge(&self) -> bool {
        matches!(self.status, DroneStatus::Charging | DroneStatus::Retiring)
    }

    /// The record with this value of `stranded`. A stranded drone that was sent to charge becomes idle, and so stays where it is.
    #[must_use]
    pub fn with_stranded(&self, stranded: bool) -> Self {
        if !(stranded && self.is_sent_to_charge()) {
            return Self { stranded, ..self.clone() };
        }
        Self { stranded, status: DroneStatus::Idle, charge_at: None, top_up: false, ..self.placed(None) }
    }

    /// The record of a drone that was sent to charge, with a `charge_at` that fits the city; `None` if it does already.
    ///
    /// A charge point that the city no longer has, or that a no-fly zone covers, is replaced by the nearest one. Where the city has chargers of its own, the nearest one
    /// is always named, because a drone that knows only the grid might choose one beyond its reach.
    #[must_use]
    pub fn aimed(&self, zones: &ZonesConfig) -> Option<Self> {
        if !self.is_sent_to_charge() || self.is_grounded(zones) || self.is_sheltering() {
            return None;
        }
        let fits = match self.charge_at {
            Some(at) => zones.charge_points().any(|charge| at.is_at_charge(charge)) && !zones.no_fly.closes(at),
            None => zones.chargers.is_empty() && !zones.charge_points().any(|charge| zones.no_fly.closes(charge)),
        };
        if fits {
            return None;
        }
        let (nearest, _) = zones.nearest_charge(self.pos).filter(|(_, km)| km.is_finite())?;
        self.aimed_at(nearest)
    }

    /// The record with `charge` as its `charge_at`; `None` unless it was sent to charge. It keeps its queue position if it stands there.
    #[must_use]
    pub fn aimed_at(&self, charge: Point) -> Option<Self> {
        let place = if self.pos.is_at_charge(charge) { self.clone() } else { self.placed(None) };
        self.is_sent_to_charge().then_some(Self { charge_at: Some(charge), ..place })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::city::tests::{bern, charger};

    const ENERGY: EnergyModel = EnergyModel { battery_per_km: 2.0, safety_margin_pct: 5.0 };

    #[test]
    fn only_a_simulated_drone_in_the_area_has_a_reserve() {
        let rome = ZonesConfig::rome(2, 2).unwrap();
        // 5 km from the nearest charge point.
        let simulated = Drone::new(1, &rome).moved(Point::new(41.89, 12.4275), 9.0, false);
        let real = Drone { id: "mine".to_owned(), ..simulated.clone() };
        assert!(!ENERGY.strands(&simulated, &rome));
        assert!(ENERGY.strands(&real, &rome));
        assert!(!ENERGY.strands(&real.moved(real.pos, 11.0, false), &rome));
        assert!(!ENERGY.strands(&real.moved(rome.zones[3].charge, 0.0, true), &rome));
        assert!(ENERGY.strands(&Drone::new(1, &rome), &bern(vec![]).unwrap()));
    }

    #[test]
    fn a_stranded_drone_stops_flying_to_its_charger() {
        let rome = ZonesConfig::rome(2, 2).unwrap();
        let sent = Drone::new(1, &rome).charge(Some(rome.zones[1].charge)).unwrap();
        let stranded = sent.with_stranded(true);
        assert_eq!((stranded.status, stranded.charge_at), (DroneStatus::Idle, None));
        assert_eq!(sent.with_stranded(false), sent);
    }

    #[test]
    fn a_drone_is_aimed_at_a_charger_that_exists() {
        let rome = ZonesConfig::rome(2, 2).unwrap();
        assert_eq!(Drone::new(1, &rome).charge(None).unwrap().aimed(&rome), None);
        let (west, east) = (charger(46.95, 7.41, None), charger(46.95, 7.49, None));
        let city = bern(vec![west.clone(), east.clone()]).unwrap();
        let idle = Drone::new(1, &city).moved(Point::new(46.94, 7.47), 50.0, false);
        let aim = |at| idle.charge(at).unwrap().aimed(&city).map(|drone| drone.charge_at);
        assert_eq!(aim(None), Some(Some(east.pos)));
        assert_eq!(aim(Some(rome.zones[0].charge)), Some(Some(east.pos)));
        assert_eq!(aim(Some(west.pos)), None);
        assert_eq!(idle.aimed(&city), None);
    }
}
