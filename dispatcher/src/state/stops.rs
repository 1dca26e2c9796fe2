//! The dispatcher's copy of the keys that hold [stops](Stops).

use std::collections::HashMap;

use domain::control::stops::{Lift, Stop, Stops};
use domain::drone::Drone;

use crate::state::timer::Timer;

#[derive(Default)]
pub(crate) struct KnownStops {
    /// As this round has read it.
    pub(crate) fleet: Option<Stop>,
    /// By the drone's id.
    pub(crate) own: HashMap<String, Stop>,
    /// By the drone's id. They are read only while a stop exists.
    pub(crate) lifts: HashMap<String, Lift>,
    /// When `own` and `lifts` are read again.
    pub(crate) due: Timer,
}

impl KnownStops {
    pub(crate) fn of(&self, drone: &Drone) -> Stops<'_> {
        Stops { own: self.own.get(&drone.id), fleet: self.fleet.as_ref(), lift: self.lifts.get(&drone.id) }
    }
}
