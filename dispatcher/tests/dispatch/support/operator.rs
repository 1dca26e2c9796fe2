//! Resumes and recalls, as a gateway writes them. A stop needs only its mark, because the dispatcher gives it its key.

use domain::drone::Drone;
use domain::geo::Point;
use domain::keys;

use super::World;

impl World {
    /// `drone` with the stops that are in force.
    pub(crate) fn with_stops(&self, mut drone: Drone) -> Drone {
        self.kv.stop_keys(&drone.id).stops().apply(&mut drone);
        drone
    }

    /// Lifts the stop of this drone alone.
    pub(crate) fn resume(&self, id: &str) {
        self.kv.delete(&keys::stop_key(id));
        self.kv.set_drone(Drone { out_of_service: None, ..self.kv.drone(id) });
    }

    /// Writes the keys of a recall of `drone`, and returns its next record.
    pub(crate) fn recalled(&self, drone: Drone, charger: Option<Point>) -> Drone {
        let (id, now) = (drone.id.clone(), self.now());
        if let Some(stop) = self.kv.stop_keys(&id).stops().stop_to_rewrite(&drone, now) {
            self.kv.set(&keys::stop_key(&id), &stop);
        }
        self.kv.set(&keys::recall_key(&id), &self.kv.stop_keys(&id).stops().lifted(now));
        self.with_stops(drone).recalled(charger, now)
    }
}
