//! Keeps the drones' records in step with what their batteries reach: see [`domain::reach`].

use domain::drone::{Drone, DroneStatus};
use domain::zones::ZonesConfig;
use kv_client::KvError;

use super::Engine;
use crate::fleet::{Change, DroneChange};
use crate::rules::Rules;

/// Seconds between two looks at the whole fleet. Meanwhile each single change is checked for reach.
const REACH_EVERY_SEC: f64 = 1.0;

impl Engine {
    /// Marks and unmarks stranded drones, and redirects those whose charger is gone.
    pub(super) async fn check_reach(&mut self) -> Result<(), KvError> {
        let now = self.now();
        if !self.reach_due.is_due(now, REACH_EVERY_SEC) {
            return Ok(());
        }
        self.reach_due.done(now);
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        let changes = drones
            .filter_map(|drone| plan(drone, &self.zones, &self.parts.rules))
            .collect();
        for applied in self.change_drones(changes).await? {
            if applied.change == Change::Strand {
                tracing::warn!(drone = applied.drone_id, "{}; it stays where it is", applied.why);
            }
        }
        Ok(())
    }
}

fn plan(drone: &Drone, zones: &ZonesConfig, rules: &Rules) -> Option<DroneChange> {
    let is_free = !matches!(drone.status, DroneStatus::Busy | DroneStatus::Lost);
    let is_stranded = is_free && rules.energy.strands(drone, zones);
    let (change, why) = match (drone.stranded, is_stranded) {
        (was, true) if !was || drone.is_sent_to_charge() => (Change::Strand, "it cannot reach any charger"),
        (true, false) => (Change::Unstrand, "it is no longer stranded"),
        _ => {
            let at = drone.aimed(zones)?.charge_at?;
            (Change::Aim { at }, "the city's chargers have changed")
        }
    };
    Some(DroneChange {
        drone_id: drone.id.clone(),
        change,
        why,
    })
}
