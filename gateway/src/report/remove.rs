//! Deletes a drone's record, valid or not, unless it flies an order. Its stop stays in force.

use domain::condition::Condition;
use domain::keys;
use kv_api::RawValue;
use kv_client::{Kv, KvError};
use serde_json::Value;
use service::http::ApiError;

use crate::drones::no_drone;
use crate::kv::error::api_error;
use crate::kv::retry::Budget;
use crate::kv::stops::read_record_and_stops;

/// # Errors
/// 404, 409 while it has an order, 503.
pub(super) async fn remove(kv: &Kv, id: &str) -> Result<(), ApiError> {
    let outcome = Budget::start().run(|| attempt(kv, id)).await;
    outcome.map_err(|failure| api_error(&failure.error))??;
    tracing::info!(drone = id, "a drone was deleted");
    Ok(())
}

/// The inner error is final; after the outer one a retry may succeed.
async fn attempt(kv: &Kv, id: &str) -> Result<Result<(), ApiError>, KvError> {
    let (Some(found), stop_keys) = read_record_and_stops(kv, id).await? else {
        return Ok(Err(no_drone()));
    };
    let record = found.value;
    if let Some(order) =
        (record.get("current_delivery").and_then(Value::as_str)).or_else(|| Condition::of(&record).delivery_id())
        && kv_api::check_key(&keys::open(order)).is_ok()
        && kv.get::<Box<RawValue>>(&keys::open(order)).await?.is_some()
    {
        let detail = format!("drone {id:?} has the open delivery {order:?}; cancel or end it first");
        return Ok(Err(ApiError::conflict(detail)));
    }
    // From now on the key alone says whether it is stopped. The dispatcher and direct writers stop a drone by its mark alone.
    if let Some(mark) = stop_keys.stops().keyless_stop(&record) {
        kv.cas_version(&keys::stop_key(id), None, &mark, None).await?;
    }
    if stop_keys.lift.is_some() {
        kv.delete(&keys::recall_key(id)).await?;
    }
    // With the version, an order that is assigned at this moment keeps its drone.
    if kv.delete_version(&found.key, &found.version).await? {
        return Ok(Ok(()));
    }
    Err(KvError::Unavailable { detail: format!("drone {id:?} keeps changing while it is being deleted") })
}
