//! The dispatcher's copy of the keys that hold [stops](Stops).

use std::collections::HashMap;

use domain::control::stops::{Stop, Stops};
use domain::drone::Drone;

use crate::state::timer::Timer;

#[derive(Default)]
pub(crate) struct KnownStops {
    /// As this round has read it.
    pub(crate) fleet: Option<Stop>,
    /// By the drone's id.
    pub(crate) own: HashMap<String, Stop>,
    /// When `own` is read again.
    pub(crate) due: Timer,
}

impl KnownStops {
    pub(crate) fn of(&self, drone: &Drone) -> Stops<'_> {
        Stops::new(self.own.get(&drone.id), self.fleet.as_ref())
    }
}
