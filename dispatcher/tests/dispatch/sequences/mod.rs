//! Runs every sequence of a few actions, and judges each step by a reference that is written from the manual.
//!
//! Sequences that lead to equal states continue as one. So times and versions are reset after each step, as far as no rule reads them.

mod craft;
mod requests;
mod stop_reference;
mod stops;

use std::collections::HashSet;
use std::fmt::Debug;

use dispatcher::limits::RECONCILE_GRACE_SEC;
use dispatcher::notifications::Notifications;
use domain::delivery::{Delivery, OpenEntry, Outlook};
use domain::keys;

use crate::support::World;

/// The most actions in a sequence.
const DEPTH: usize = 6;

/// The id of the only order.
const ORDER: &str = "0190-000001";

/// A sentence of the manual that a step has broken.
type Verdict = Result<(), &'static str>;

fn require(holds: bool, sentence: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(sentence) }
}

/// Tries all sequences from each of `starts`, shortest first. Returns the number of states that it has continued from.
async fn explore<S: Clone + Debug, A: Copy + Debug>(
    starts: Vec<S>,
    actions: &[A],
    mut step: impl AsyncFnMut(&mut S, A) -> Verdict,
) -> usize {
    let mut seen = HashSet::new();
    let mut level: Vec<(usize, Vec<A>, S)> =
        (starts.iter().cloned().enumerate()).map(|(start, state)| (start, Vec::new(), state)).collect();
    for depth in 1..=DEPTH {
        for (start, path, state) in std::mem::take(&mut level) {
            for &action in actions {
                let (mut next, path) = (state.clone(), [path.as_slice(), &[action]].concat());
                if let Err(sentence) = step(&mut next, action).await {
                    panic!("{sentence}\nafter {path:?}\nfrom {:?}\nin {next:?}", starts[start]);
                }
                if depth < DEPTH && seen.insert(format!("{next:?}")) {
                    level.push((start, path, next));
                }
            }
        }
    }
    seen.len()
}

/// A new dispatcher finds `order` and what else the KV holds, and does all that it can. The clock is where it was afterwards.
async fn dispatch(world: &mut World, order: &mut Delivery) {
    world.kv.delete(&keys::delivery(ORDER));
    world.kv.set(&keys::delivery(ORDER), order);
    if order.status.is_open() {
        let (id, timestamp) = (ORDER.to_owned(), order.timestamp);
        world.kv.set(&keys::open(ORDER), &OpenEntry::new(id, timestamp));
    }
    world.restart();
    world.engine.round(Notifications::default()).await.unwrap();
    // Only a contradiction that lasts is repaired.
    world.clock.advance(RECONCILE_GRACE_SEC.ceil());
    world.engine.round(Notifications::default()).await.unwrap();
    world.clock.set_back(1);
    world.kv.delete(&keys::open(ORDER));
    while world.messages.try_recv().is_ok() {}
    *order = world.delivery(ORDER);
}

/// Removes what only tells how the order got into its state.
fn forget_past(order: &mut Delivery) {
    *order = order.clone().expecting(Outlook::default());
    order.history.clear();
    order.swaps = 0;
    for time in [&mut order.assigned_at, &mut order.picked_up_at, &mut order.delivered_at, &mut order.failed_at] {
        *time = time.map(|_| order.timestamp);
    }
}
