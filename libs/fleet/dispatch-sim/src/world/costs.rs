//! Which drone may take which order in a simulation, and at what cost: the caller's rules, obstacles, weight classes and batteries together.

use dispatch_policies::fleet::{CHARGER_SHARE, Classes, Energy};
use dispatch_policies::geometry::Ways;
use dispatch_policies::snapshot::{Charge, Drone, Heading, Order, Pairs};

/// The [`Pairs`] that the simulation gives to its policy.
pub(super) struct Costs<'a> {
    pub(super) ways: &'a dyn Ways,
    pub(super) pairs: &'a dyn Pairs,
    pub(super) classes: Option<&'a Classes>,
    pub(super) energy: Option<&'a Energy>,
    /// Battery of each drone when it is ready.
    pub(super) battery_pct: &'a [f64],
    /// The order that each drone is on its way to, as its id.
    pub(super) assigned: &'a [Option<u64>],
}

impl Pairs for Costs<'_> {
    fn extra_min(&self, order: &Order, drone: &Drone) -> Option<f64> {
        self.charge(order, drone).map(|charge| charge.extra_min)
    }

    fn charge(&self, order: &Order, drone: &Drone) -> Option<Charge> {
        let mut extra = self.pairs.extra_min(order, drone)?;
        // Policies count the straight way themselves.
        let detour_km = self.ways.km(drone.at, order.origin) - drone.at.km_to(order.origin);
        extra += detour_km / drone.km_per_min;
        if let Some(classes) = self.classes {
            extra += classes.extra_min(order, drone, self.loaded_km(order))?;
        }
        if let Some(energy) = self.energy {
            let battery = self.battery_pct[drone_index(drone)];
            let needed = energy.needed_pct(self.ways, drone.at, order);
            // A drone on its way had enough when it was sent, and needs less with every km. A rounding error must not take the order from it.
            let is_assigned =
                matches!(drone.heading, Heading::Pickup(_)) && self.assigned[drone_index(drone)] == Some(order.id);
            if !is_assigned && (battery <= energy.critical_pct || battery < needed) {
                return None;
            }
            let home_km = energy.nearest(self.ways, order.destination).1;
            let after_pct = battery - needed + energy.margin_pct + home_km * energy.per_km_pct;
            if after_pct <= energy.critical_pct {
                extra += CHARGER_SHARE * home_km / drone.km_per_min;
            }
        }
        Some(Charge { extra_min: extra, detour_km })
    }

    fn loaded_km(&self, order: &Order) -> f64 {
        self.ways.km(order.origin, order.destination)
    }

    fn zones_apart(&self, order: &Order, drone: &Drone) -> u8 {
        self.pairs.zones_apart(order, drone)
    }

    fn battery_pct(&self, drone: &Drone) -> f64 {
        self.battery_pct[drone_index(drone)]
    }

    fn patience_min(&self, order: &Order) -> f64 {
        self.pairs.patience_min(order)
    }
}

/// A simulated drone's id is its index.
fn drone_index(drone: &Drone) -> usize {
    usize::try_from(drone.id).unwrap_or(usize::MAX)
}
