//! Writes into open orders when they will be picked up and delivered, and why they wait.

mod replay;
pub mod rule;

use std::collections::HashMap;

use domain::delivery::assignment::AssignmentState;
use domain::delivery::{Delivery, DeliveryStatus, Outlook};
use domain::drone::Drone;
use domain::energy::FULL_PCT;
use kv_client::KvError;

use crate::limits::{OUTLOOK_AFTER_SEC, OUTLOOK_EVERY_SEC, OUTLOOK_ORDERS_MAX, OUTLOOK_WRITES_MAX};
use crate::policy::forecast::Forecast;
use crate::policy::{Plan, Snapshot};
use crate::state::State;
use crate::state::mirror::Screening;
use crate::state::orders::Transition;
use crate::state::timer::Timer;
use crate::steps::{control, scale};

#[derive(Default)]
pub(crate) struct Outlooks {
    due: Timer,
}

impl Outlooks {
    pub(crate) fn is_due(&self, now: f64) -> bool {
        self.due.is_due(now, OUTLOOK_EVERY_SEC)
    }

    /// Writes the outlooks that have changed enough, at most [`OUTLOOK_WRITES_MAX`], the least recently written first. An outlook is not a
    /// state transition: nothing is published, and a write that loses a race is dropped as outdated.
    pub(crate) async fn apply(
        &mut self,
        state: &mut State,
        waiting: Option<HashMap<String, Outlook>>,
    ) -> Result<(), KvError> {
        let Some(waiting) = waiting else {
            return Ok(());
        };
        let now = state.now();
        self.due.done(now);
        let (zones, rules) = (&state.zones, &state.parts.rules);
        let flying = (state.mirror.flights())
            .map(|(stored, drone)| (&stored.record, rule::flying(&stored.record, drone, now, zones, rules)));
        let interrupted =
            (state.mirror.carriers()).filter_map(|(drone, order)| Some((order, rule::interrupted(drone)?)));
        // Below the limits, an order lacks a forecast only for a moment. These writes have their own budget, and happen once per order.
        let is_cut_short = state.mirror.pending().count() > OUTLOOK_ORDERS_MAX.min(rules.pending_scan_limit);
        let reasons: Vec<_> = (state.mirror.pending().filter(|order| is_cut_short && !waiting.contains_key(&order.id)))
            .chain(state.mirror.waiting(Screening::Blocked))
            .filter_map(|order| without_forecast(state, order))
            .take(OUTLOOK_WRITES_MAX)
            .collect();
        let waiting = waiting.into_iter().filter_map(|(id, outlook)| {
            let record = &state.mirror.orders.get(&id)?.stored.record;
            let is_due = record.status == DeliveryStatus::Pending && now - record.due_at() >= OUTLOOK_AFTER_SEC;
            is_due.then_some((record, outlook))
        });
        let outlook_written_at =
            |record: &Delivery| state.mirror.orders.get(&record.id).map_or(0.0, |order| order.outlook_written_at);
        let mut news: Vec<(f64, Delivery)> = flying
            .chain(interrupted)
            .chain(waiting)
            .map(|(record, outlook)| (outlook_written_at(record), record, outlook))
            .filter(|(outlook_written_at, record, outlook)| {
                rule::is_news(record, outlook, now, now - outlook_written_at)
            })
            .map(|(outlook_written_at, record, outlook)| (outlook_written_at, record.clone().expecting(outlook)))
            .collect();
        news.sort_by(|a, b| a.0.total_cmp(&b.0).then_with(|| a.1.id.cmp(&b.1.id)));
        news.truncate(OUTLOOK_WRITES_MAX);
        let changes = news.into_iter().map(|(_, next)| Transition { next, events: Vec::new() });
        let written = state.change_deliveries(changes.chain(reasons).collect()).await?;
        for id in written {
            if let Some(order) = state.mirror.orders.get_mut(&id) {
                order.outlook_written_at = now;
            }
        }
        Ok(())
    }
}

/// The outlooks of the orders that `plan` leaves waiting, by id. `free_later` are the requested drones, which `snapshot` lacks.
pub(crate) fn of_automatic_orders<'a>(
    state: &State,
    snapshot: &Snapshot<'a>,
    plan: &Plan<'_>,
    free_later: Vec<Forecast<'a>>,
) -> HashMap<String, Outlook> {
    if state.stops.fleet.is_some() {
        return control::rule::outlooks_while_stopped(&snapshot.pending);
    }
    with_absent_drones(state, snapshot, rule::waiting_with(snapshot, plan, free_later, &state.parts.rules))
}

/// Corrects the reasons of orders that wait because of drones that no forecast has: parked ones, and those that are held up.
fn with_absent_drones(
    state: &State,
    snapshot: &Snapshot<'_>,
    mut outlooks: HashMap<String, Outlook>,
) -> HashMap<String, Outlook> {
    let (rules, zones) = (&state.parts.rules, snapshot.zones);
    let limit = rules.autoscale.map(|scale| scale.pool_max).filter(|limit| scale::active(state) >= *limit);
    let parked: Vec<&Drone> = scale::wakeable(state).collect();
    let fleet = state.mirror.drones.values().map(|stored| &stored.record);
    let held_up: Vec<&Drone> = fleet
        .filter(|drone| !state.withholds(drone) && (drone.keeps_parcel() || drone.faults().not_moving))
        .chain(snapshot.drones.iter().copied().filter(|drone| drone.is_frozen(snapshot.now)))
        .collect();
    for order in &snapshot.pending {
        let Some(outlook) = outlooks.get_mut(&order.id) else {
            continue;
        };
        let left_min = rules.pace.minutes(outlook.pickup_at.unwrap_or(f64::INFINITY) - snapshot.now);
        let is_sooner = |drone: &&Drone| {
            let is_near =
                |km: f64| km < left_min * rules.pace.km_per_min(drone.kind) && rules.energy.feasible(FULL_PCT, km);
            rules.carries(drone.kind, order.drone_type())
                && is_near(drone.pos.distance_km(order.origin))
                && is_near(zones.way_km(drone.pos, order.origin))
        };
        if let Some(limit) = limit.filter(|_| parked.iter().any(is_sooner)) {
            outlook.waits_for = Some(format!("the limit of active drones ({limit}) is reached"));
        } else if outlook.pickup_at.is_none() && held_up.iter().any(is_sooner) {
            outlook.waits_for = Some(format!("no {} drone free; the next one is delayed", order.drone_type().name()));
        }
    }
    outlooks
}

/// The outlook of an order that could be flown, but that no plan has a drone for.
pub(crate) fn without_drone(state: &State, order: &Delivery) -> Outlook {
    if state.stops.fleet.is_some() {
        return control::rule::stopped();
    }
    match state.mirror.request_of(order) {
        Some(request) if request.drone().is_some() => rule::without_times("the requested drone is held up"),
        _ if !state.needs_requests => rule::queued(order),
        Some(request) if request.state == AssignmentState::Rejected => {
            rule::without_times("automatic assignment is off, and the request for a drone was rejected")
        }
        _ => rule::without_times("automatic assignment is off, and no drone is requested"),
    }
}

/// Gives a waiting order that is not forecast its reason; `None` if it has that already.
pub(crate) fn without_forecast(state: &State, order: &Delivery) -> Option<Transition> {
    let outlook = match state.mirror.orders.get(&order.id)?.screening {
        Screening::Blocked => rule::blocked(),
        // The queue of its drone has the reason.
        _ if state.mirror.requested_drone(order).is_some() => return None,
        _ => without_drone(state, order),
    };
    (order.waits_for != outlook.waits_for)
        .then(|| Transition { next: order.clone().expecting(outlook), events: Vec::new() })
}
