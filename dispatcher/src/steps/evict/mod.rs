//! Trims the mirror to [`MIRROR_ORDERS_MAX`] after the plan, so that the limit hides no order from a drone that could fly it.
//!
//! Evicted orders stay open in the KV, and later sweeps read them again.

use std::collections::{BTreeMap, HashSet};

use domain::delivery::Delivery;
use kv_client::KvError;

use crate::limits::{MIRROR_ORDERS_MAX, OUTLOOK_EVERY_SEC, OUTLOOK_WRITES_MAX};
use crate::policy::{Policy, Promise, urgency};
use crate::state::State;
use crate::state::mirror::Screening;
use crate::state::timer::Timer;
use crate::steps::outlook;

#[derive(Default)]
pub(crate) struct Evict {
    /// Limits the writes of `waits_for` to evicted orders.
    reasons_due: Timer,
}

impl Evict {
    pub(crate) async fn run(&mut self, state: &mut State, promised: &[Promise]) -> Result<(), KvError> {
        let (now, surplus) = (state.now(), state.mirror.orders.len().saturating_sub(MIRROR_ORDERS_MAX));
        if surplus == 0 {
            return Ok(());
        }
        let orders = by_precedence(state, promised, now);
        let evicted = &orders[orders.len().saturating_sub(surplus)..];
        let ids: Vec<String> = evicted.iter().map(|order| order.id.clone()).collect();
        if self.reasons_due.is_due(now, OUTLOOK_EVERY_SEC) {
            let reasons: Vec<_> = evicted
                .iter()
                .filter_map(|order| outlook::without_forecast(state, order))
                .take(OUTLOOK_WRITES_MAX)
                .collect();
            if !state.change_deliveries(reasons).await?.is_empty() {
                self.reasons_due.done(now);
            }
        }
        for id in ids {
            state.mirror.orders.remove(&id);
        }
        Ok(())
    }
}

/// The waiting orders without a promised drone, those to keep first. Classes take turns, and orders that zones block come last.
fn by_precedence<'a>(state: &'a State, promised: &[Promise], now: f64) -> Vec<&'a Delivery> {
    let promised: HashSet<&String> = promised.iter().map(|promise| &promise.pair.delivery_id).collect();
    let orders = state.mirror.pending().filter(|order| !promised.contains(&order.id));
    let orders = match state.parts.policy {
        Policy::Optimal => urgency::ranked(orders, now, &state.zones, &state.parts.rules),
        Policy::Greedy => orders.collect(),
    };
    let mut counts = BTreeMap::new();
    let mut turn =
        |order: &Delivery| *counts.entry(order.drone_type()).and_modify(|count| *count += 1).or_insert(0_usize);
    let mut turns: Vec<_> = orders.into_iter().map(|order| (turn(order), order)).collect();
    turns.sort_by_key(|(turn, _)| *turn);
    turns.into_iter().map(|(_, order)| order).chain(state.mirror.waiting(Screening::Blocked)).collect()
}
