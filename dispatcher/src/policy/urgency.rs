//! The one measure of urgency by which `optimal` assigns, wakes and charges drones.

use domain::delivery::Delivery;
use domain::priority::Priority;
use domain::zones::ZonesConfig;

use crate::rules::Rules;

/// Weights of the minutes until the pick-up of orders that are low, normal, high and critical.
const PRIORITY_WEIGHTS: [f64; 4] = [0.5, 1.0, 2.0, 4.0];

/// Weight that an order gains as its deadline comes near.
const DEADLINE_WEIGHT: f64 = 2.0;

/// A deadline starts to count when the time left, minus the loaded leg, falls below this many minutes of flight. Its weight is full when
/// no time is left, and 0 afterwards: a late order must not make others late.
const DEADLINE_AHEAD_MIN: f64 = 60.0;

/// How much more weight an order needs to preempt another. With less, the matching might give the charged drone to the other again.
pub(crate) const PREEMPTION_MARGIN: f64 = 0.25;

/// How much a minute until the pick-up of `order` counts, at `now` (Unix seconds).
pub(crate) fn weight(order: &Delivery, now: f64, zones: &ZonesConfig, rules: &Rules) -> f64 {
    let [low, normal, high, critical] = PRIORITY_WEIGHTS;
    let by_priority = match order.priority.unwrap_or_default() {
        Priority::Low => low,
        Priority::Normal => normal,
        Priority::High => high,
        Priority::Critical => critical,
    };
    by_priority + deadline_weight(order, now, zones, rules)
}

/// The part of [`weight`] that is due to the deadline.
pub(crate) fn deadline_weight(order: &Delivery, now: f64, zones: &ZonesConfig, rules: &Rules) -> f64 {
    let share = order.deadline.map_or(0.0, |deadline| {
        let loaded_km = zones.way_km(order.origin, order.destination);
        let slack_min = rules.pace.minutes(deadline - now) - loaded_km / rules.pace.km_per_min(order.drone_type());
        if slack_min < 0.0 { 0.0 } else { (1.0 - slack_min / DEADLINE_AHEAD_MIN).max(0.0) }
    });
    DEADLINE_WEIGHT * share
}

/// The orders by descending [`weight`]. Equal ones keep their sequence.
pub(crate) fn ranked<'a>(
    orders: impl IntoIterator<Item = &'a Delivery>,
    now: f64,
    zones: &ZonesConfig,
    rules: &Rules,
) -> Vec<&'a Delivery> {
    let mut weighed: Vec<_> = orders.into_iter().map(|order| (weight(order, now, zones, rules), order)).collect();
    weighed.sort_by(|a, b| b.0.total_cmp(&a.0));
    weighed.into_iter().map(|(_, order)| order).collect()
}
