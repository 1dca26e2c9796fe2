//! Forecasts the sequence of a backlog by running the matching of `optimal` again whenever a drone will become free.

use std::collections::HashMap;

use domain::delivery::Delivery;

use crate::policy::forecast::Forecast;
use crate::policy::urgency::{PREEMPTION_MARGIN, ranked, weight};
use crate::policy::{Snapshot, optimal};
use crate::rules::Rules;

/// Most pairs of an order and a drone in all matchings of one replay.
const PAIRS_MAX: usize = 20_000;

/// Preparing an order for a matching counts as this many pairs.
const PAIRS_PER_ORDER: usize = 4;

/// The first of the `pending` orders in the sequence of their starts. Each has its drone's index in `fleet`, and that drone's state then.
pub(super) fn replay<'a>(
    snapshot: &Snapshot<'a>,
    pending: Vec<&'a Delivery>,
    mut fleet: Vec<Forecast<'a>>,
    rules: &Rules,
) -> Vec<(&'a Delivery, usize, Forecast<'a>)> {
    let zones = snapshot.zones;
    let mut ahead =
        Snapshot { pending, drones: Vec::new(), flights: HashMap::new(), swappable: Vec::new(), ..*snapshot };
    ahead.pending.sort_by(|a, b| a.id.cmp(&b.id));
    let (mut starts, mut minute, mut pairs) = (Vec::new(), 0.0_f64, 0);
    while minute.is_finite() && !ahead.pending.is_empty() {
        pairs += ahead.pending.len() * (fleet.len() + PAIRS_PER_ORDER);
        ahead.now = snapshot.now + rules.pace.clock_sec(minute);
        let mut then = fleet.clone();
        for drone in &mut then {
            drone.free_in_min = (drone.free_in_min - minute).max(0.0);
        }
        let Some(plan) = (pairs <= PAIRS_MAX).then(|| optimal::plan_ahead(&ahead, then, rules)).flatten() else {
            break;
        };
        let weight = |order: &Delivery| weight(order, ahead.now, zones, rules);
        let mut unserved = ranked(plan.unserved, ahead.now, zones, rules);
        for (index, drone) in fleet.iter_mut().enumerate().filter(|(_, drone)| drone.free_in_min <= minute) {
            drone.wait_until(minute);
            let pair = plan.assignments.iter().find(|pair| pair.drone_id == drone.record.id);
            let own = pair.and_then(|pair| ahead.pending.iter().position(|order| order.id == pair.delivery_id));
            let least_weight = own.map_or(0.0, |own| weight(ahead.pending[own]) + PREEMPTION_MARGIN);
            let helped = (unserved.iter().enumerate())
                .take_while(|(_, order)| weight(order) >= least_weight)
                .filter(|(_, order)| {
                    rules.carries(drone.record.kind, order.drone_type()) && !drone.has_battery_for(order, zones, rules)
                })
                .find_map(|(place, order)| Some((place, drone.charged_for(order, zones, rules)?)));
            if let Some((place, charged)) = helped {
                unserved.remove(place);
                *drone = charged;
            } else if let Some(own) = own {
                let order = ahead.pending.remove(own);
                starts.push((order, index, drone.clone()));
                let mut flying = drone.at_origin(order, snapshot, rules);
                flying.fly(order.destination, zones, rules);
                *drone = flying.recharged_if_critical(zones, rules);
            }
        }
        minute =
            fleet.iter().map(|drone| drone.free_in_min).filter(|free| *free > minute).fold(f64::INFINITY, f64::min);
    }
    starts
}
