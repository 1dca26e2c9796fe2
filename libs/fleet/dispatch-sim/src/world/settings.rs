//! The settings and errors of a simulation run.

use dispatch_policies::bounds::Conditions;
use dispatch_policies::fleet::{Classes, Doors, Energy};
use dispatch_policies::geometry::{Straight, Ways};
use dispatch_policies::snapshot::{AllFit, BadPlan, Demand, Pairs};

/// The settings of a simulation run.
#[derive(Clone, Copy)]
pub struct Settings<'a> {
    /// Speed of all drones, unless [`Settings::classes`] has theirs.
    pub km_per_min: f64,
    /// Time between decisions. With 0 the policy decides at every event; otherwise at the next multiple of this time after an event.
    pub decision_every_min: f64,
    /// Which drone may take which order.
    pub pairs: &'a dyn Pairs,
    /// How drones fly.
    pub ways: &'a dyn Ways,
    /// The demand forecast that policies get.
    pub demand: &'a Demand,
    /// Weight classes, if there are several. Then ids of orders are 0, 1, 2, …
    pub classes: Option<&'a Classes>,
    /// Batteries and chargers, if batteries run down. All are full in the beginning.
    pub energy: Option<&'a Energy>,
    /// The dispatcher's `TOP_UP_BELOW`, percent: below that level an idle drone charges until an order needs it.
    pub top_up_below_pct: f64,
    /// Service times of each order, by index. Orders beyond the end of the slice have none.
    pub doors: &'a [Doors],
}

impl<'a> Settings<'a> {
    /// One class, no batteries, nothing in the way, decisions at every event, any drone for any order.
    #[must_use]
    pub fn plain(km_per_min: f64, demand: &'a Demand) -> Self {
        Self {
            km_per_min,
            decision_every_min: 0.0,
            pairs: &AllFit,
            ways: &Straight,
            demand,
            classes: None,
            energy: None,
            top_up_below_pct: 0.0,
            doors: &[],
        }
    }
}

impl<'a> From<&Settings<'a>> for Conditions<'a> {
    fn from(settings: &Settings<'a>) -> Self {
        Self { km_per_min: settings.km_per_min, classes: settings.classes, doors: settings.doors }
    }
}

/// Why a simulation ended early.
#[derive(Debug, Clone, Copy, PartialEq, thiserror::Error)]
pub enum Failure {
    /// The policy returned an invalid plan.
    #[error("the plan at minute {at_min} cannot be carried out: {why}")]
    BadPlan {
        /// The simulated time.
        at_min: f64,
        /// The plan's error.
        why: BadPlan,
    },
    /// All drones wait and all orders have been placed, but some are not delivered: the policy does not serve them.
    #[error("{left} orders are never served")]
    Stalled {
        /// The number of undelivered orders.
        left: usize,
    },
}
