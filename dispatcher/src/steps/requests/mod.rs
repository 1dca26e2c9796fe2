//! Assignment by request: rejects requests that cannot be carried out, and takes orders from drones that an operator no longer wants.
//!
//! [`queues`] plans the others. Their assignments are written like any other, so they pass the same checks.

mod obstacles;
pub(crate) mod queues;

use std::collections::BTreeSet;

use domain::delivery::Delivery;
use domain::delivery::assignment::{AssignmentRejection, AssignmentRequest, AssignmentState};
use domain::drone::Drone;
use domain::keys;
use kv_client::{KvError, OpResult, op};

use self::obstacles::{following_fleet, obstacle};
use crate::fleet::{Change, DroneChange};
use crate::state::State;
use crate::state::mirror::Order;
use crate::state::orders::Transition;

/// Rejections come first, so that an order keeps its drone if the requested one cannot fly it.
pub(crate) async fn review(state: &mut State) -> Result<(), KvError> {
    pause_timeouts(state).await?;
    reject(state).await?;
    release(state).await
}

/// A stop of the fleet does not count towards a timeout. That is stored, because a dispatcher may restart meanwhile.
async fn pause_timeouts(state: &mut State) -> Result<(), KvError> {
    let transitions = waiting(state).filter_map(|(order, request)| {
        let record = &order.stored.record;
        Some(Transition {
            next: following_fleet(state, record, request)?.stored_in(record.clone()),
            events: Vec::new(),
        })
    });
    state.change_deliveries(transitions.collect()).await.map(drop)
}

fn waiting(state: &State) -> impl Iterator<Item = (&Order, &AssignmentRequest)> {
    let requests = (state.mirror.orders.values()).filter_map(|order| Some((&**order, order.request.as_ref()?)));
    requests.filter(|(_, request)| request.state == AssignmentState::Waiting)
}

/// A rejection is final, and an operator may have resumed the drone just before the request. So the drone is read again.
async fn reject(state: &mut State) -> Result<(), KvError> {
    let doubted = rejections(state).map(|(_, request, _)| request.drone_id.clone());
    let mut ids: BTreeSet<String> = doubted.collect();
    if ids.is_empty() {
        return Ok(());
    }
    // One invalid key would fail the whole batch.
    let readable: Vec<String> =
        (ids.iter().filter(|id| kv_api::check_key(&keys::drone(id)).is_ok())).cloned().collect();
    let reads = readable.iter().map(|id| op::get(keys::drone(id)));
    for (id, result) in readable.iter().zip(state.batch(reads.collect()).await?) {
        match result {
            OpResult::Got(Some(found)) => state.take_drone(id, found),
            OpResult::Got(None) => state.mirror.remove_drone(id),
            _ => drop(ids.remove(id)),
        }
    }
    let confirmed = rejections(state).filter(|(_, request, _)| ids.contains(&request.drone_id));
    let transitions = confirmed.map(|(order, request, (reason, detail))| {
        tracing::info!(delivery = order.id, why = detail, "rejecting a request");
        Transition { next: request.clone().reject(order, reason, detail), events: Vec::new() }
    });
    state.change_deliveries(transitions.collect()).await.map(drop)
}

fn rejections(state: &State) -> impl Iterator<Item = (&Delivery, &AssignmentRequest, (AssignmentRejection, String))> {
    waiting(state)
        .filter_map(|(order, request)| Some((&order.stored.record, request, obstacle(state, order, request)?)))
}

/// As after a cancellation, the drone is free where it is.
async fn release(state: &mut State) -> Result<(), KvError> {
    let ids: BTreeSet<String> = releasable(state).map(|(order, _)| order.id.clone()).collect();
    if ids.is_empty() {
        return Ok(());
    }
    // The mirror may not know yet that a parcel was picked up.
    let now = state.now();
    state.read_orders(&ids, now).await?;
    let withdrawals = releasable(state).map(|(order, drone)| {
        let (delivery_id, home) = (order.id.clone(), None);
        let why = "an operator has changed the request";
        DroneChange::new(drone, Change::Withdraw { delivery_id, home }, why)
    });
    state.withdraw(withdrawals.collect(), now).await
}

/// A drone that an operator withholds is left to [`control`](crate::steps::control), which also lands it.
fn releasable(state: &State) -> impl Iterator<Item = (&Delivery, &Drone)> {
    let is_released =
        |order: &Delivery| state.mirror.request_of(order).is_some_and(|request| request.releasing.is_some());
    let flights = state.mirror.flights_of(is_released);
    flights.map(|(stored, drone)| (&stored.record, drone)).filter(|(_, drone)| !state.withholds(drone))
}
