//! Keeps orders out of the mirror until their `not_before`. So nothing that assigns, scales or charges counts them as waiting.

pub(crate) mod queue;

use std::collections::BTreeSet;

use domain::delivery::{Delivery, REASON_OUT_OF_AREA, REASON_OUT_OF_RANGE, WAITS_FOR_ITS_TIME};
use domain::events::DeliveryEvent;
use domain::no_fly::NoFly;
use domain::zones::ZonesConfig;
use kv_client::KvError;

use crate::limits::MIRROR_ADMITTED_MAX;
use crate::state::State;
use crate::state::orders::Transition;
use crate::steps::outlook::rule as outlook;
use crate::steps::schedule::queue::Scheduled;

/// Adds the orders that have become due to those that are to be read, as far as the mirror has room.
pub(crate) fn with_due(state: &State, scheduled: &mut Scheduled, mut notified: BTreeSet<String>) -> BTreeSet<String> {
    let now = state.now();
    let room = MIRROR_ADMITTED_MAX.saturating_sub(state.mirror.orders.len() + notified.len());
    notified.extend(std::iter::from_fn(|| scheduled.pop_due(now)).take(room));
    notified
}

/// Writes the outlooks of the orders that are not due yet, and moves them out of the mirror. Returns false, and changes none, if the
/// city turns out to have changed.
pub(crate) async fn set_aside(state: &mut State, scheduled: &mut Scheduled) -> Result<bool, KvError> {
    let now = state.now();
    let records = state.mirror.orders.values().map(|order| &order.stored.record);
    let early: Vec<&Delivery> = records.filter(|record| record.is_scheduled(now)).collect();
    if !early.is_empty() {
        // Other no-fly zones may be in force at their time. They are checked against those when they are due.
        let open_sky = ZonesConfig { no_fly: NoFly::default(), ..ZonesConfig::clone(&state.zones) };
        let changes = early.into_iter().filter_map(|record| preview(state, record, &open_sky, now));
        let changes: Vec<Transition> = changes.collect();
        // A failure is final, and the order may have been placed for a city that was stored a moment ago.
        if changes.iter().any(|change| !change.next.status.is_open()) && !state.read_zones().await? {
            return Ok(false);
        }
        state.change_deliveries(changes).await?;
        state.mirror.orders.retain(|id, order| {
            let is_early = order.stored.record.is_scheduled(now);
            if is_early {
                scheduled.insert(id, order.stored.record.due_at());
            }
            !is_early
        });
    }
    state.parts.metrics.set_scheduled(scheduled.len());
    Ok(true)
}

/// Fails an order that could never be flown, so that its customer learns it now. Any other gets its outlook, unless it has it.
fn preview(state: &State, record: &Delivery, zones: &ZonesConfig, now: f64) -> Option<Transition> {
    let rules = &state.parts.rules;
    let reason = if !zones.serves(record.origin) || !zones.serves(record.destination) {
        REASON_OUT_OF_AREA
    } else if !rules.energy.could_ever_fly(record.origin, record.destination, zones) {
        REASON_OUT_OF_RANGE
    } else {
        let expected = if state.needs_requests {
            outlook::without_times(WAITS_FOR_ITS_TIME)
        } else {
            outlook::scheduled(record, zones, rules)
        };
        return outlook::is_news(record, &expected, now, 0.0)
            .then(|| Transition { next: record.clone().expecting(expected), events: Vec::new() });
    };
    Some(Transition { next: record.fail(reason, now).ok()?, events: vec![DeliveryEvent::DeliveryFailed] })
}
