//! Takes an order back from the drone that flies to its pick-up, so that the order or the drone can be matched better.
//!
//! A swap is this followed by an ordinary assignment ([`super::attempt`]). Under the locks of both, CAS the order assigned or in flight → pending, then
//! its drone busy → idle. The order comes first, so its record alone decides every race:
//!
//! - If somebody notes the pick-up or a cancellation first, the first CAS is refused and nothing changes.
//! - If the drone reaches the pick-up between the two, the second CAS is refused, and the order is assigned to it again.
//! - A drone flies an order only while the order's record names it, so it stops flying there at the first CAS.
//! - If the dispatcher is killed after the first CAS, the order waits while a drone is busy with it. Reconciling gives it to that drone again, or frees the
//!   drone if another one has taken the order.
//! - If it is killed after the second, the order waits and the drone is free, as at any other time.

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::keys;
use kv_client::{OpResult, Swap, op};
use trace::Span;

use super::attempt::{Attempt, Context, Outcome};
use crate::policy::{Assignment, is_at_pickup, may_be_taken_back};
use crate::state::mirror::{Stored, holds};
use crate::traces;

impl Context<'_> {
    /// The two compare-and-swaps, under the locks of both.
    pub(super) async fn take_back(
        &self,
        pair: &Assignment,
        delivery: Stored<Delivery>,
        drone: Stored<Drone>,
        span: &Span,
    ) -> Attempt {
        let is_its_own = holds(&drone.record, &pair.delivery_id)
            && delivery.record.drone_id.as_ref() == Some(&pair.drone_id)
            && may_be_taken_back(&delivery.record, &drone.record, self.now, self.rules);
        let (true, Ok(waiting), Ok(idle)) =
            (is_its_own, delivery.record.take_back(self.now), drone.record.release(&pair.delivery_id))
        else {
            return Attempt { delivery: Some(delivery), drone: Some(drone), outcome: Outcome::Overtaken };
        };
        let waiting = traces::at(waiting, span);
        let ops = op::cas(keys::delivery(&pair.delivery_id), Some(&delivery.version), &waiting).and_then(|first| {
            let second = op::cas(keys::drone(&pair.drone_id), Some(&drone.version), &idle)?;
            Ok(vec![first, second])
        });
        let ops = match ops {
            Ok(ops) => ops,
            Err(error) => return Attempt::failed(error),
        };
        // The batch is ordered, so the drone is only freed after the order has stopped naming it.
        let mut results = match self.store.batch(ops, true).await {
            Ok(results) => results,
            Err(error) => return Attempt::failed(error),
        };
        let second = results.pop().map(OpResult::into_swap);
        let waiting = match results.pop().map(OpResult::into_swap) {
            Some(Ok(Swap::Done(version))) => Stored { record: waiting, version },
            Some(Err(error)) => return Attempt::failed(error),
            // It was picked up, cancelled or given away at this moment.
            _ => return Attempt::default(),
        };
        let drone = match second {
            Some(Ok(Swap::Done(version))) => Some(Stored { record: idle, version }),
            // The drone's simulator or autopilot wrote its record in between.
            Some(Ok(refused)) => match found_drone(&refused, pair) {
                Some(there) if is_at_pickup(&there.record, &delivery.record, self.rules) => {
                    return self.restore(pair, delivery.record, waiting, there).await;
                }
                Some(elsewhere) => self.undo(pair, elsewhere).await,
                None => None,
            },
            _ => self.undo(pair, drone).await,
        };
        let is_free = drone.as_ref().is_some_and(|drone| !holds(&drone.record, &pair.delivery_id));
        Attempt {
            delivery: Some(waiting),
            drone,
            // The order waits either way; a drone that could not be freed is left to reconciling.
            outcome: if is_free { Outcome::Done } else { Outcome::Overtaken },
        }
    }

    /// Gives the order back to a drone that reached the pick-up during the take-back. No swap is counted. The history keeps both steps,
    /// because watchers have seen the order as pending.
    async fn restore(
        &self,
        pair: &Assignment,
        before: Delivery,
        waiting: Stored<Delivery>,
        drone: Stored<Drone>,
    ) -> Attempt {
        let Ok(assigned) = waiting.record.assign(&pair.drone_id, self.now) else {
            return Attempt::default();
        };
        let record = Delivery { swaps: before.swaps, ..assigned.expecting(before.outlook()) };
        let key = keys::delivery(&pair.delivery_id);
        let swap = match op::cas(key.clone(), Some(&waiting.version), &record) {
            Ok(op) => self.store.batch(vec![op], false).await,
            Err(error) => Err(error),
        };
        let swap = match swap.map(|mut results| results.pop().map(OpResult::into_swap)) {
            Ok(Some(Ok(swap))) => swap,
            // Reconciling gives it the order again.
            Ok(Some(Err(error))) | Err(error) => return Attempt::failed(error),
            Ok(None) => return Attempt::default(),
        };
        let (delivery, drone) = if let Swap::Done(version) = swap {
            (Some(Stored { record, version }), Some(drone))
        } else {
            // Another drone has the order, or it was cancelled.
            let found = swap.found::<Delivery>(&key).ok().flatten();
            let delivery = found.map(Stored::from);
            (delivery, self.undo(pair, drone).await)
        };
        Attempt { delivery, drone, outcome: Outcome::Overtaken }
    }
}

fn found_drone(refused: &Swap, pair: &Assignment) -> Option<Stored<Drone>> {
    let found = refused.found::<Drone>(&keys::drone(&pair.drone_id)).ok()??;
    Some(Stored::from(found))
}
