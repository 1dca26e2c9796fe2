//! Decides which orders can be flown now, which wait for no-fly zones to end, and which fail.

mod rule;

use std::cell::LazyCell;

use domain::delivery::{Delivery, REASON_NO_FLY_ZONE};
use domain::events::DeliveryEvent;
use kv_client::KvError;

use self::rule::{is_cut_off, obstacle};
use crate::state::State;
use crate::state::mirror::Screening;
use crate::state::orders::Transition;

/// Zones that take turns can block an order for ever. Their schedules repeat weekly, so no order waits longer for them. Seconds.
const BLOCKED_MAX_SEC: f64 = 7.0 * 86_400.0;

/// Checks each new order once, and again when the zones change. An order outside the area, in a no-fly zone or beyond every drone's
/// range fails at once, unless that is due to zones that end within a day. Returns false, and fails none, if the city turns out to
/// have changed.
pub(crate) async fn run(state: &mut State) -> Result<bool, KvError> {
    let failed = screen_orders(state);
    // A failure is final, and the order may have been placed for a city that was stored a moment ago.
    if !failed.is_empty() && !state.read_zones().await? {
        return Ok(false);
    }
    state.change_deliveries(failed).await.map(|_| true)
}

/// Marks the orders that can be flown now or later, and returns the failures of the others.
fn screen_orders(state: &mut State) -> Vec<Transition> {
    let now = state.now();
    let (zones, energy) = (&state.zones, state.parts.rules.energy);
    let lasting = LazyCell::new(|| zones.lasting(now));
    let mut failed = Vec::new();
    for order in state.mirror.orders.values_mut() {
        let record = &order.stored.record;
        if order.screening != Screening::Due || record.status.has_drone() {
            continue;
        }
        let may_wait = now - record.due_at() <= BLOCKED_MAX_SEC;
        if obstacle(record, zones, energy).is_none() {
            order.screening = Screening::Flyable;
        } else if let Some(reason) = obstacle(record, if may_wait { &lasting } else { zones }, energy) {
            failed.extend(failure(record, reason, now));
        } else {
            order.screening = Screening::Blocked;
        }
    }
    failed
}

/// Takes orders that zones have cut off before the pick-up from their drones, so that these need not hold. The orders wait if the
/// zones end within a day, and fail otherwise. A paused simulation is left as it is. This searches routes, so it runs only as often
/// as the outlooks are updated.
pub(crate) async fn release_cut_off(state: &mut State) -> Result<(), KvError> {
    let now = state.now();
    if state.zones.no_fly.is_empty() {
        return Ok(());
    }
    let (mut failed, mut withdrawals, mut lasting) = (Vec::new(), Vec::new(), None);
    for (order, drone) in state.mirror.flights_of(|order| order.picked_up_at.is_none()) {
        let is_paused = !drone.self_reporting && drone.is_frozen(now);
        if is_paused || !is_cut_off(&order.record, &state.zones) {
            continue;
        }
        if is_cut_off(&order.record, lasting.get_or_insert_with(|| state.zones.lasting(now))) {
            failed.extend(failure(&order.record, REASON_NO_FLY_ZONE, now));
        } else {
            withdrawals.push(state.withdrawal(&order.record, drone, "no-fly zones cut off its order"));
        }
    }
    state.change_deliveries(failed).await?;
    state.withdraw(withdrawals, now).await
}

fn failure(order: &Delivery, reason: &str, now: f64) -> Option<Transition> {
    Some(Transition { next: order.fail(reason, now).ok()?, events: vec![DeliveryEvent::DeliveryFailed] })
}
