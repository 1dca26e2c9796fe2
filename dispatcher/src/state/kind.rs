//! The dispatcher's copy of whether the data are [real](domain::fleet_kind).

use std::collections::BTreeMap;

use domain::drone::Drone;
use domain::fleet_kind::FleetKind;
use kv_client::Version;

pub(crate) struct KnownKind {
    pub(crate) kind: FleetKind,
    /// The simulated drones that real data still have, by id. They never enter the mirror, so no step can use them.
    pub(crate) leftovers: BTreeMap<String, Version>,
}

impl Default for KnownKind {
    fn default() -> Self {
        Self { kind: FleetKind::Demo, leftovers: BTreeMap::new() }
    }
}

impl KnownKind {
    /// Notes `drone` as a leftover, and returns true, if it is one.
    pub(crate) fn sets_aside(&mut self, drone: &Drone, version: &Version) -> bool {
        let is_leftover = self.kind == FleetKind::Real && drone.is_of_simulator();
        if is_leftover {
            self.leftovers.insert(drone.id.clone(), version.clone());
        }
        is_leftover
    }
}
