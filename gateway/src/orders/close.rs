//! Ends a delivery on request, and frees its drone: the common part of cancelling it and of ending it after its pick-up.
//!
//! The compare-and-swap of the delivery's record decides, so no lock is needed. A racing assignment either
//! comes first, and the assigned order is ended, or it finds that the order is not pending and undoes
//! itself.
//!
//! Deleting the `open:` entry and freeing the drone are cleanup. If they fail here, the dispatcher's
//! reconciliation does them.

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::keys;
use kv_client::{KvError, Swap};
use service::http::ApiError;

use super::listing::no_delivery;
use super::traces::context_of;
use crate::app::App;
use crate::kv::error::{api_error, outcome_unknown};
use crate::kv::retry::Budget;

/// How many times the update of a drone's record is tried. Races are common: the simulator writes it several
/// times a second.
const DRONE_ATTEMPTS_MAX: u32 = 5;

/// Turns a record into its last one. For a repeated request it returns the record unchanged.
type Transition<'a> = dyn Fn(&Delivery) -> Result<Delivery, ApiError> + Sync + 'a;

/// Ends the delivery and returns its record. `done` is the word for it in errors and in the log, such as "cancelled".
///
/// # Errors
/// 404, those of `transition`, 503.
pub(crate) async fn close(app: &App, id: &str, done: &str, transition: &Transition<'_>) -> Result<Delivery, ApiError> {
    let closed = match Budget::start().run(|| close_record(app, id, done, transition)).await {
        Ok(outcome) => outcome?,
        Err(failure) if failure.outcome_unknown => {
            let detail = format!(
                "it is not known whether delivery {id} was {done} ({}); ask again",
                failure.error
            );
            return Err(outcome_unknown(id, detail));
        }
        Err(failure) => return Err(api_error(&failure.error)),
    };
    app.stats.set_status(id, Some(closed.status));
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
    if let Err(error) = app.kv.delete(&keys::open(id)).await {
        tracing::debug!(%error, id, "the open entry of a {done} delivery stays until the dispatcher's sweep");
    }
    if let Some(drone_id) = &closed.drone_id
        && let Err(error) = free_drone(app, drone_id, id).await
    {
        tracing::debug!(%error, drone_id, "the drone of a {done} delivery stays busy until the dispatcher frees it");
    }
    Ok(closed)
}

/// The inner error is final; after the outer one a retry may succeed. A lost race is an outer error.
async fn close_record(
    app: &App,
    id: &str,
    done: &str,
    transition: &Transition<'_>,
) -> Result<Result<Delivery, ApiError>, KvError> {
    let key = keys::delivery(id);
    let found = app.kv.get::<Delivery>(&key).await?;
    let version = found.as_ref().map(|found| found.version.clone());
    let record = match app.listing.or_archived(found, id).await {
        Ok(Some(record)) => record,
        Ok(None) => return Ok(Err(no_delivery())),
        Err(error) => return Ok(Err(error)),
    };
    let closed = match transition(&record) {
        Ok(closed) if closed != record => closed,
        repeated_or_rejected => return Ok(repeated_or_rejected),
    };
    match app.kv.cas_version(&key, version.as_ref(), &closed, None).await? {
        Swap::Done(_) => Ok(Ok(closed)),
        _ => Err(KvError::Unavailable {
            detail: format!("delivery {id} keeps changing while it is being {done}"),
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
        let Ok(idle) = found.value.relieved(delivery_id, &app.zones.known(), app.now()) else {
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
