//! `greedy`, the classic: oldest order first; each gets the best of the fit drones of its class.
//!
//! [`dispatch_policies::policy::greedy`] compares the drones, the same code that `dronedispatch simulate` measures. Of equally good ones the first
//! by id is taken.

use std::collections::HashMap;

use dispatch_policies::policy::greedy::take_best;
use domain::drone::{Drone, DroneType};
use domain::energy::loaded_and_home_km;

use super::{Assignment, Plan, Score, Snapshot, fitness, is_free, score};
use crate::rules::Rules;

/// The plan.
pub(super) fn plan<'a>(snapshot: &Snapshot<'a>, rules: &Rules) -> Plan<'a> {
    let mut plan = Plan::default();
    let mut drones = snapshot.drones.clone();
    drones.sort_by(|a, b| a.id.cmp(&b.id));
    let mut free: HashMap<DroneType, Vec<&'a Drone>> = HashMap::new();
    for drone in drones {
        if is_free(drone) && drone.battery > rules.critical_battery_pct {
            free.entry(drone.kind).or_default().push(drone);
        }
    }
    let mut looked_at: HashMap<DroneType, usize> = HashMap::new();
    for order in &snapshot.pending {
        if plan.assignments.len() >= rules.max_assign_per_round {
            break;
        }
        let kind = order.drone_type();
        let seen = looked_at.entry(kind).or_default();
        if *seen >= rules.pending_scan_limit {
            continue;
        }
        *seen += 1;
        // Computed once, so that most drones cost one distance.
        let loaded_km = loaded_and_home_km(order.origin, order.destination, snapshot.zones);
        let mut best_score: Option<Score> = None;
        let best = take_best(free.entry(kind).or_default(), |&drone| {
            let straight_km = drone.pos.distance_km(order.origin);
            if !rules.energy.feasible(drone.battery, straight_km + loaded_km) {
                plan.misses.entry(&drone.id).or_default().push(&order.id);
                return None;
            }
            // Only a drone that would be the best so far by the straight line needs its way searched.
            let is_better = |score: &Score| best_score.is_none_or(|best| score.best_first(&best).is_lt());
            if !is_better(&score(drone, order, straight_km, snapshot.zones, rules)) {
                return None;
            }
            let found = fitness(drone, order, snapshot.now, snapshot.zones, rules).ok().filter(is_better);
            best_score = found.or(best_score);
            found
        });
        match best {
            Some(drone) => {
                plan.assignments.push(Assignment { delivery_id: order.id.clone(), drone_id: drone.id.clone() })
            }
            None => plan.unserved.push(order),
        }
    }
    plan
}
