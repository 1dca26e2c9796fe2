//! The origins of random orders: anywhere in the square, or at a few depots (`--depots`).

use std::num::NonZero;

use dispatch_sim::orders::{MEAN_DISTANCE_IN_UNIT_SQUARE, TRIES};
use dispatch_sim::policy::coverage::LATTICE;
use dispatch_sim::{Demand, Point};

/// The distribution of the origins of random orders.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Origins {
    /// Anywhere in the square.
    #[default]
    Uniform,
    /// At this many equally busy depots.
    Depots(NonZero<u16>),
}

impl Origins {
    /// The depots' positions; `None` if too few positions are free. They follow the Halton sequence, which spreads any number of
    /// points evenly. They do not depend on the seed, so that all seeds measure the same city.
    pub(crate) fn depots(self, square_km: f64, is_free: impl Fn(&Point) -> bool) -> Option<Vec<Point>> {
        let Self::Depots(count) = self else {
            return Some(Vec::new());
        };
        let mut points = (1..).map(|index| Point::new(halton(index, 2) * square_km, halton(index, 3) * square_km));
        (0..count.get()).map(|_| points.by_ref().take(TRIES).find(&is_free)).collect()
    }
}

/// Mirrors the digits of `index` at the radix point: 110 becomes 0.011.
fn halton(index: u32, base: u32) -> f64 {
    if index == 0 {
        return 0.0;
    }
    (f64::from(index % base) + halton(index / base, base)) / f64::from(base)
}

/// The mean direct flight from `depots`, as a multiple of that from uniform origins.
pub(crate) fn distance_factor(depots: &[Point], square_km: f64) -> f64 {
    if depots.is_empty() {
        return 1.0;
    }
    let (mut total_km, mut flights) = (0.0, 0.0);
    for (destination, _) in Demand::uniform(square_km, LATTICE, 0.0).points {
        for depot in depots {
            total_km += depot.km_to(destination);
            flights += 1.0;
        }
    }
    total_km / flights / (MEAN_DISTANCE_IN_UNIT_SQUARE * square_km)
}
