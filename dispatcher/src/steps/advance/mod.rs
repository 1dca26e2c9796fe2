//! Records take-offs, pick-ups and deliveries.

pub(crate) mod rule;

use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::Drone;
use domain::parcel::ParcelState;
use kv_client::KvError;

use crate::state::State;
use crate::state::orders::Transition;

/// Advances every delivery whose drone has started to move or has arrived.
pub(crate) async fn run(state: &mut State) -> Result<(), KvError> {
    let now = state.now();
    let eps_km = state.parts.rules.arrive_eps_km;
    let steps: Vec<Transition> = state
        .mirror
        .flights()
        .filter(|(delivery, drone)| !must_not_start(state, &delivery.record, drone))
        // After a restore, a drone may stand at the place of an order that has ended otherwise since.
        .filter(|(_, drone)| !drone.awaits_check())
        .filter_map(|(delivery, drone)| {
            rule::step_of(&delivery.record, drone, state.mirror.has_moved(drone), eps_km, now)
        })
        .map(|(next, events)| Transition { next, events })
        .collect();
    state.change_deliveries(steps).await.map(drop)
}

/// Whether `order` must not begin, because its drone is withheld and has not loaded the parcel.
fn must_not_start(state: &State, order: &Delivery, drone: &Drone) -> bool {
    order.status == DeliveryStatus::Assigned
        && state.withholds(drone)
        && !drone.has_confirmed(&order.id, ParcelState::Loaded)
}
