//! Ends a delivery on request, and frees its drone: the common part of cancelling it and of an operator's end.
//!
//! The compare-and-swap of the delivery's record decides, so no lock is needed. A racing assignment either
//! comes first, and the assigned order is ended, or it finds that the order is not pending and undoes
//! itself.
//!
//! Publishing the end, deleting the `open:` entry and freeing the drone are cleanup. If they fail here, the dispatcher's
//! reconciliation does them.

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::events::DeliveryStatusChanged;
use domain::keys;
use kv_client::{KvError, Swap};
use serde::de::IgnoredAny;
use service::http::ApiError;

use super::Orders;
use super::listing::no_delivery;
use super::notifications::Message;
use super::traces::context_of;
use crate::kv::error::{api_error, outcome_unknown};
use crate::kv::retry::Budget;
use crate::kv::stops::read_record_and_stops;

/// How many times the update of a drone's record is tried. Races are common: the simulator writes it several
/// times a second.
const DRONE_ATTEMPTS_MAX: u32 = 5;

/// Turns a record into its next one. For a repeated request it returns the record unchanged.
type Transition<'a> = dyn Fn(&Delivery) -> Result<Delivery, ApiError> + Sync + 'a;

/// A delivery's record after a transition.
struct Closed {
    record: Delivery,
    /// False if the record was in that state already.
    is_new: bool,
}

/// Ends the delivery and returns its record. `done` names the change in errors and in the log, such as "cancelled".
///
/// # Errors
/// 404, those of `transition`, 503.
pub(crate) async fn close(
    orders: &Orders,
    id: &str,
    done: &str,
    transition: &Transition<'_>,
) -> Result<Delivery, ApiError> {
    let Closed { record: closed, is_new } = write(orders, id, done, transition).await?;
    orders.stats.set_status(id, Some(closed.status));
    let order = context_of(&closed);
    let order_trace = order.span.map(|span| tracing::field::display(span.trace_id));
    // This line belongs to the trace of the request, so it names the order's own trace too.
    tracing::info!(
        delivery = id,
        drone = closed.drone_id,
        order_request_id = order.request_id.as_deref(),
        order_trace_id = order_trace,
        "{done}"
    );
    if (is_new || has_open_entry(orders, id).await)
        && let Some(end) = DeliveryStatusChanged::end_of(&closed)
    {
        orders.notifications.send(Message::Ended(end));
    }
    if let Err(error) = orders.kv.delete(&keys::open(id)).await {
        tracing::debug!(%error, id, "the open entry of a {done} delivery stays until the dispatcher's sweep");
    }
    if let Some(drone_id) = &closed.drone_id
        && let Err(error) = free_drone(orders, drone_id, id).await
    {
        tracing::debug!(%error, drone_id, "the drone of a {done} delivery stays busy until the dispatcher frees it");
    }
    Ok(closed)
}

/// Whether the `open:` entry still exists. It is deleted after the end is published, so if it remains, an earlier attempt wrote the
/// record with an unknown outcome and published nothing. A failed read counts as true, because a duplicate message is better than none.
async fn has_open_entry(orders: &Orders, id: &str) -> bool {
    !matches!(orders.kv.get::<IgnoredAny>(&keys::open(id)).await, Ok(None))
}

/// Applies a `transition` that leaves the delivery open, and returns its record.
///
/// # Errors
/// 404, those of `transition`, 503.
pub(crate) async fn change(
    orders: &Orders,
    id: &str,
    done: &str,
    transition: &Transition<'_>,
) -> Result<Delivery, ApiError> {
    Ok(write(orders, id, done, transition).await?.record)
}

async fn write(orders: &Orders, id: &str, done: &str, transition: &Transition<'_>) -> Result<Closed, ApiError> {
    match Budget::start().run(|| close_record(orders, id, done, transition)).await {
        Ok(outcome) => outcome,
        Err(failure) if failure.outcome_unknown => {
            let detail =
                format!("it is not known whether delivery {id} was {done} ({}); retry the request", failure.error);
            Err(outcome_unknown(id, detail))
        }
        Err(failure) => Err(api_error(&failure.error)),
    }
}

/// The inner error is final; after the outer one a retry may succeed. A lost race is an outer error.
async fn close_record(
    orders: &Orders,
    id: &str,
    done: &str,
    transition: &Transition<'_>,
) -> Result<Result<Closed, ApiError>, KvError> {
    let key = keys::delivery(id);
    let found = orders.kv.get::<Delivery>(&key).await?;
    let version = found.as_ref().map(|found| found.version.clone());
    let record = match orders.listing.or_archived(found, id).await {
        Ok(Some(record)) => record,
        Ok(None) => return Ok(Err(no_delivery())),
        Err(error) => return Ok(Err(error)),
    };
    let closed = match transition(&record) {
        Ok(closed) if closed != record => closed,
        repeated_or_rejected => return Ok(repeated_or_rejected.map(|record| Closed { record, is_new: false })),
    };
    match orders.kv.cas_version(&key, version.as_ref(), &closed, None).await? {
        Swap::Done(_) => Ok(Ok(Closed { record: closed, is_new: true })),
        _ => Err(KvError::Unavailable { detail: format!("delivery {id} keeps changing while it is being {done}") }),
    }
}

async fn free_drone(orders: &Orders, drone_id: &str, delivery_id: &str) -> Result<(), KvError> {
    let key = keys::drone(drone_id);
    for _ in 0..DRONE_ATTEMPTS_MAX {
        let (Some(found), stop_keys) = read_record_and_stops(&orders.kv, drone_id).await? else {
            return Ok(());
        };
        let Ok(drone) = Drone::from_fields(drone_id, &found.value) else {
            return Ok(());
        };
        let drone = stop_keys.stops().applied_to(&drone).unwrap_or(drone);
        // The drone does not have this delivery: nothing to free.
        let Ok(idle) = drone.relieved(delivery_id, &orders.zones.known(), orders.now()) else {
            return Ok(());
        };
        if orders.kv.cas_version(&key, Some(&found.version), &idle, None).await?.is_done() {
            return Ok(());
        }
    }
    Err(KvError::Unavailable { detail: format!("drone {drone_id} keeps changing") })
}
