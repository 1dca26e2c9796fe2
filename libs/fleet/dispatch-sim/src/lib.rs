//! Discrete-event simulations (*worlds*) that measure dispatch policies against lower bounds.
//!
//! [`Reference`] is a world without the details of a product: a square, one class of drones, no batteries, Poisson orders between uniform points.
//! With N drones, arrival rate λ and mean direct flight E\[D\], its utilisation is λ · E\[D\] · 1.25 / N. [`world::run`] simulates it, event by
//! event. [`world::Settings`] can add weight classes, batteries and chargers ([`fleet`]), and [`Ways`] around obstacles. [`pdptw`] reads and writes
//! the benchmarks of Li and Lim. `dronedispatch simulate` prints the comparison.
//!
//! The policies are those of the crate `dispatch-policies`, which the dispatcher runs too. This crate re-exports it.
//!
//! # A policy of your own
//!
//! One function, and one test. This one gives each drone that is free the order nearest to it:
//!
//! ```
//! use dispatch_sim::{Bounds, Demand, Plan, Policy, Reference, Snapshot, world};
//!
//! struct NearestOrder;
//!
//! impl Policy for NearestOrder {
//!     fn plan(&self, snapshot: &Snapshot<'_>) -> Plan {
//!         let mut plan = Plan::default();
//!         let mut open: Vec<usize> = (0..snapshot.orders.len()).collect();
//!         for (drone, seen) in snapshot.drones.iter().enumerate().filter(|(_, drone)| drone.is_ready()) {
//!             let km = |order: usize| seen.at.km_to(snapshot.orders[order].origin);
//!             let nearest = (0..open.len()).min_by(|&a, &b| km(open[a]).total_cmp(&km(open[b])));
//!             if let Some(place) = nearest {
//!                 plan.pickups.push((open.swap_remove(place), drone));
//!             }
//!         }
//!         plan
//!     }
//! }
//!
//! let mut reference = Reference::new(18, 0.5, 1);
//! reference.orders = 500;
//! let (orders, starts) = reference.draw();
//! let demand = Demand::unknown();
//! let settings = world::Settings::plain(reference.km_per_min(), &demand);
//! let (report, _) = world::run(&NearestOrder, &orders, &starts, &settings)?;
//! assert!(report.to_deliver.mean >= Bounds::new(&orders, 18, settings.km_per_min).best_min());
//! # Ok::<(), world::Failure>(())
//! ```

pub mod orders;
pub mod pdptw;
pub mod report;
pub mod world;

pub use dispatch_policies::{bounds, fleet, geometry, policy, snapshot};

pub use dispatch_policies::{
    AllFit, BadPlan, Bounds, Charge, Charger, Classes, Demand, Doors, Drone, Energy, Greedy, Heading, Matching,
    MatchingSettings, Optimal, OptimalSettings, Order, Pairs, Plan, Point, Policy, Snapshot, Stopped, Straight, Ways,
    Work,
};
pub use orders::{Arrivals, Reference};
pub use report::{Charging, Report, Times};
