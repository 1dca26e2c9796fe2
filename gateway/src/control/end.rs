//! `POST /deliveries/{id}/end`: ends an open delivery as delivered, or one whose parcel is on board as failed.

use axum::extract::State;
use domain::control::REASON_ENDED_BY_OPERATOR;
use domain::control::requests::{EndRequest, Ending, Note};
use domain::delivery::{Delivery, TransitionError};
use service::http::{ApiError, Json, Path, Warnings, detached};

use super::{Control, Shared};
use crate::api::handler::{Id, Record, record};
use crate::kv::error::conflict;
use crate::orders::close::close;

pub(super) async fn end_delivery(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
    warnings: Warnings,
    Json(EndRequest { status, reason }): Json<EndRequest>,
) -> Result<Record<Delivery>, ApiError> {
    detached(async move {
        let ended = end(&control, &id, status, REASON_ENDED_BY_OPERATOR, &reason).await?;
        if ended.operator_note != Some(reason.to_string()) {
            warnings.add("reason is ignored: the delivery was ended earlier, with another one");
        }
        Ok(record(ended))
    })
    .await
}

/// Ends the delivery and frees its drone. `code` becomes the `reason` of a failed one. A repeated request changes nothing.
///
/// # Errors
/// 404, 409 for a failure before the pick-up or when it has ended otherwise, 503.
pub(super) async fn end(
    control: &Control,
    id: &str,
    ending: Ending,
    code: &str,
    note: &Note,
) -> Result<Delivery, ApiError> {
    let transition = |record: &Delivery| {
        if record.was_ended_as(ending) {
            return Ok(record.clone());
        }
        record.end(ending, code, note, control.now()).map_err(|error| {
            let detail = match error {
                TransitionError::Leg { .. } => {
                    format!("{error}; cancel it with DELETE /deliveries/{id}, or end it as delivered")
                }
                TransitionError::Status { status, .. } => {
                    format!("delivery {id} has already ended as {}", status.name())
                }
            };
            conflict(record.status, detail)
        })
    };
    let ended = close(&control.orders, id, "ended", &transition).await?;
    control.orders.counters.ended.inc();
    Ok(ended)
}
