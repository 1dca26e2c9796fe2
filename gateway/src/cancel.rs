//! `DELETE /deliveries/{id}`: cancels a delivery that is not picked up yet, and frees its drone.
//!
//! The compare-and-swap of the delivery's record decides, so no lock is needed. A racing assignment either
//! comes first, and the assigned order is cancelled, or it finds that the order is not pending and undoes
//! itself.
//!
//! Deleting the `open:` entry and freeing the drone are cleanup. If they fail here, the dispatcher's
//! reconciliation does them.

use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::Drone;
use domain::keys;
use kv_client::{KvError, Swap};
use service::http::ApiError;

use crate::app::App;
use crate::error::{api_error, conflict, outcome_unknown};
use crate::listing::no_delivery;
use crate::retry::Budget;
use crate::traces::context_of;

/// How many times the update of a drone's record is tried. Races are common: the simulator writes it several
/// times a second.
const DRONE_ATTEMPTS_MAX: u32 = 5;

/// Cancels the delivery and returns its record. A repeated cancellation gets the same answer.
///
/// # Errors
/// 404, 409 when it is picked up or has ended otherwise, 503.
pub(crate) async fn cancel(app: &App, id: &str) -> Result<Delivery, ApiError> {
    let budget = Budget::start();
    let outcome = budget.run(|| cancel_record(app, id)).await;
    let cancelled = match outcome {
        Ok(outcome) => outcome?,
        Err(failure) if failure.outcome_unknown => {
            let detail = format!(
                "it is not known whether delivery {id} was cancelled ({}); ask again",
                failure.error
            );
            return Err(outcome_unknown(id, detail));
        }
        Err(failure) => return Err(api_error(&failure.error)),
    };
    app.counters.cancelled.inc();
    app.stats.set_status(id, Some(DeliveryStatus::Cancelled));
    let order = context_of(&cancelled);
    let order_trace = order.span.map(|span| tracing::field::display(span.trace_id));
    // This line belongs to the trace of the cancelling request, so it names the order's own trace too.
    tracing::info!(
        delivery = id,
        drone = cancelled.drone_id,
        order_request_id = order.request_id.as_deref(),
        order_trace_id = order_trace,
        "cancelled"
    );
    if let Err(error) = app.kv.delete(&keys::open(id)).await {
        tracing::debug!(%error, id, "the open entry of a cancelled delivery stays until the dispatcher's sweep");
    }
    if let Some(drone_id) = &cancelled.drone_id
        && let Err(error) = free_drone(app, drone_id, id).await
    {
        tracing::debug!(%error, drone_id, "the drone of a cancelled delivery stays busy until the dispatcher frees it");
    }
    Ok(cancelled)
}

/// The inner error is final; after the outer one a retry may succeed. A lost race is an outer error.
async fn cancel_record(app: &App, id: &str) -> Result<Result<Delivery, ApiError>, KvError> {
    let key = keys::delivery(id);
    let found = app.kv.get::<Delivery>(&key).await?;
    let version = found.as_ref().map(|found| found.version.clone());
    let record = match app.listing.or_archived(found, id).await {
        Ok(Some(record)) => record,
        Ok(None) => return Ok(Err(no_delivery())),
        Err(error) => return Ok(Err(error)),
    };
    if record.status == DeliveryStatus::Cancelled {
        return Ok(Ok(record));
    }
    let cancelled = match record.cancel(app.now()) {
        Ok(cancelled) => cancelled,
        Err(error) => return Ok(Err(conflict(record.status, error.to_string()))),
    };
    match app.kv.cas_version(&key, version.as_ref(), &cancelled, None).await? {
        Swap::Done(_) => Ok(Ok(cancelled)),
        _ => Err(KvError::Unavailable {
            detail: format!("delivery {id} keeps changing while it is being cancelled"),
        }),
    }
}

async fn free_drone(app: &App, drone_id: &str, delivery_id: &str) -> Result<(), KvError> {
    let key = keys::drone(drone_id);
    for _ in 0..DRONE_ATTEMPTS_MAX {
        let Some(found) = app.kv.get::<Drone>(&key).await? else {
            return Ok(());
        };
        // The drone does not have this delivery: nothing to free.
        let Ok(idle) = found.value.release(delivery_id) else {
            return Ok(());
        };
        if app
            .kv
            .cas_version(&key, Some(&found.version), &idle, None)
            .await?
            .is_done()
        {
            return Ok(());
        }
    }
    Err(KvError::Unavailable {
        detail: format!("drone {drone_id} keeps changing"),
    })
}
