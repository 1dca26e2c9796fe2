//! The results of a run: each order's trip, and the statistics over all of them.

use dispatch_policies::bounds::mean;

/// A policy is unstable if the backlog seen by new orders grows by more than this factor from the second quarter of a run to the last. A
/// linearly growing backlog grows by 7/3 between the middles of these quarters; a stable one only fluctuates.
pub const GROWTH_MAX: f64 = 1.75;

/// The timeline of one order, in simulated minutes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Trip {
    /// When it was placed.
    pub placed_min: f64,
    /// When a drone was first sent to it.
    pub assigned_min: f64,
    /// When it was picked up.
    pub picked_up_min: f64,
    /// When it was delivered.
    pub delivered_min: f64,
    /// Which drone delivered it.
    pub drone: usize,
    /// Orders not picked up when it was placed, itself not counted.
    pub open_before: usize,
}

/// The distances that the fleet flew.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Flown {
    /// With parcels; km.
    pub loaded_km: f64,
    /// To pick-ups, including flights for orders that another drone picked up in the end; km.
    pub to_pickups_km: f64,
    /// To places to wait at; km.
    pub to_places_km: f64,
    /// To chargers; km.
    pub to_chargers_km: f64,
    /// How often an order went from a drone that was on its way to another one.
    pub reassigned: usize,
}

impl Flown {
    /// All that was flown without a parcel; km.
    #[must_use]
    pub fn empty_km(&self) -> f64 {
        self.to_pickups_km + self.to_places_km + self.to_chargers_km
    }
}

/// Times of one kind, in minutes.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Times {
    /// The mean.
    pub mean: f64,
    /// The median.
    pub p50: f64,
    /// The 95th percentile.
    pub p95: f64,
    /// The longest.
    pub max: f64,
}

impl Times {
    pub(crate) fn new(mut minutes: Vec<f64>) -> Self {
        minutes.sort_unstable_by(f64::total_cmp);
        let Some(&max) = minutes.last() else {
            return Self::default();
        };
        let rank = |percent| percentile::of_sorted(&minutes, percent).unwrap_or(max);
        Self { mean: mean(minutes.iter().copied()), p50: rank(50), p95: rank(95), max }
    }
}

/// The statistics of a run, over all its orders.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Report {
    /// From placing until a drone was first sent.
    pub to_assign: Times,
    /// From placing until the parcel was picked up.
    pub to_pickup: Times,
    /// From placing until it was delivered.
    pub to_deliver: Times,
    /// The mean backlog on arrival of the second quarter of the orders.
    pub open_early: f64,
    /// The same for the last quarter.
    pub open_late: f64,
    /// Whether the backlog did not grow ([`GROWTH_MAX`]).
    pub is_stable: bool,
    /// The distances flown.
    pub flown: Flown,
    /// Charging statistics.
    pub charging: Charging,
}

/// Charging statistics; empty in a simulation without batteries.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Charging {
    /// The number of charging sessions.
    pub stays: usize,
    /// Of these, how many had to wait for a slot.
    pub queued: usize,
    /// Waiting times for a slot, including those of 0.
    pub waits: Times,
    /// The lowest battery level of any drone, percent.
    pub least_battery_pct: f64,
}

impl Report {
    /// Sums up `trips`, which are in the order in which they were placed.
    #[must_use]
    pub fn new(trips: &[Trip], drones: usize, flown: &Flown) -> Self {
        let times = |end: fn(&Trip) -> f64| Times::new(trips.iter().map(|trip| end(trip) - trip.placed_min).collect());
        let quarter = trips.len() / 4;
        let open_early = mean_open(&trips[quarter..2 * quarter]);
        let open_late = mean_open(&trips[3 * quarter..]);
        #[expect(clippy::cast_precision_loss, reason = "fleets are far below 2^52")]
        let fleet = drones as f64;
        Self {
            to_assign: times(|trip| trip.assigned_min),
            to_pickup: times(|trip| trip.picked_up_min),
            to_deliver: times(|trip| trip.delivered_min),
            open_early,
            open_late,
            // A small backlog can exceed the factor by chance, so it must also grow by more than one order per drone. A run whose orders
            // all arrive at once has no ongoing arrivals, and counts as stable.
            is_stable: open_late <= GROWTH_MAX * open_early || open_late - open_early <= fleet || is_burst(trips),
            flown: *flown,
            charging: Charging::default(),
        }
    }
}

/// Whether all orders were placed at once.
fn is_burst(trips: &[Trip]) -> bool {
    let placed = |trip: Option<&Trip>| trip.map_or(0.0, |trip| trip.placed_min);
    placed(trips.last()) <= placed(trips.first())
}

#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
fn mean_open(trips: &[Trip]) -> f64 {
    mean(trips.iter().map(|trip| trip.open_before as f64))
}
