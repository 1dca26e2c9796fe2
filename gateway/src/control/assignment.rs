//! `/deliveries/{id}/assignment`: an operator names the drone for an order, and reads, changes or withdraws that request.
//!
//! The gateway only stores the request. The dispatcher decides whether the drone may fly the order.

use axum::extract::State;
use axum::response::Response;
use domain::delivery::assignment::{AssignmentRequest, AssignmentState};
use domain::delivery::{Delivery, OpenEntry, TransitionError};
use domain::keys;
use http::{HeaderMap, StatusCode};
use kv_client::KvError;
use schemars::JsonSchema;
use serde::Deserialize;
use service::http::{ApiError, Json, Path, detached};

use super::precondition::{Precondition, outdated, tagged};
use super::{Control, Shared};
use crate::api::handler::{Id, Record, record};
use crate::kv::error::conflict;
use crate::orders::close::change;

/// Longest `drone_id`, in characters, as in paths.
const DRONE_ID_MAX: usize = 200;

/// Names the drone for an order.
#[derive(Deserialize, JsonSchema)]
pub(super) struct DroneChoice {
    /// The drone's id.
    #[schemars(length(min = 1, max = DRONE_ID_MAX), example = "drone-1")]
    drone_id: String,
}

pub(super) async fn show(State(control): Shared, Path(Id(id)): Path<Id>) -> Result<Response, ApiError> {
    let order = serde_json::from_str(control.orders.listing.delivery(&id).await?.get())
        .map_err(|error| ApiError::internal(format!("the record of delivery {id} cannot be read: {error}")))?;
    Ok(tagged(&AssignmentRequest::revision_of(&order), record(request_of(&order)?)))
}

pub(super) async fn request(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
    headers: HeaderMap,
    Json(DroneChoice { drone_id }): Json<DroneChoice>,
) -> Result<Record<AssignmentRequest>, ApiError> {
    let precondition = Precondition::of(&headers, &control);
    check_drone(&control, &drone_id).await?;
    detached(async move {
        let make = |order: &Delivery| {
            let next = AssignmentRequest::make(order, &drone_id, control.now()).map_err(too_late(order))?;
            if_seen(&precondition, order, next)
        };
        let order = change(&control.orders, &id, "updated with the requested drone", &make).await?;
        tracing::info!(delivery = id, drone = drone_id, "drone requested");
        update_open_entry(&control, &order).await
    })
    .await
}

pub(super) async fn withdraw(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
    headers: HeaderMap,
) -> Result<Record<AssignmentRequest>, ApiError> {
    let precondition = Precondition::of(&headers, &control);
    detached(async move {
        let withdraw = |order: &Delivery| {
            let next = request_of(order)?.withdraw(order, control.now()).map_err(too_late(order))?;
            if_seen(&precondition, order, next)
        };
        let order = change(&control.orders, &id, "updated to withdraw the requested drone", &withdraw).await?;
        tracing::info!(delivery = id, "request for a drone withdrawn");
        update_open_entry(&control, &order).await
    })
    .await
}

/// `next`, unless it would replace a request of `order` that the sender has not seen.
fn if_seen(precondition: &Precondition, order: &Delivery, next: Delivery) -> Result<Delivery, ApiError> {
    if precondition.holds(&AssignmentRequest::revision_of(order))? || next == *order {
        return Ok(next);
    }
    Err(outdated(&format!("the request for a drone for delivery {} has been changed", order.id)))
}

async fn check_drone(control: &Control, id: &str) -> Result<(), ApiError> {
    let got = match id.chars().count() {
        chars if chars > DRONE_ID_MAX => format!("{chars} characters"),
        _ => match control.drones.get(id).await {
            Err(error) if [StatusCode::NOT_FOUND, StatusCode::UNPROCESSABLE_ENTITY].contains(&error.status) => {
                format!("{id:?}")
            }
            found => return found.map(drop),
        },
    };
    let detail = format!("drone_id: got {got}; expected the id of a drone in GET /drones");
    Err(ApiError::invalid(detail).with_field("drone_id"))
}

fn too_late(order: &Delivery) -> impl Fn(TransitionError) -> ApiError {
    move |error| match error {
        TransitionError::Leg { .. } => conflict(order.status, error.to_string()),
        TransitionError::Status { id, status, .. } => {
            conflict(status, format!("delivery {id} has already ended as {}", status.name()))
        }
    }
}

fn request_of(order: &Delivery) -> Result<AssignmentRequest, ApiError> {
    let none = || ApiError::not_found(format!("no drone was requested for delivery {}", order.id));
    let mut request = AssignmentRequest::of(order).ok_or_else(none)?;
    if request.state == AssignmentState::Waiting {
        request.detail.clone_from(&order.waits_for);
    }
    Ok(request)
}

/// Copies the request into the order's `open:` entry, and returns it. If that fails, dispatchers find it when they next read the record.
async fn update_open_entry(control: &Control, order: &Delivery) -> Result<Record<AssignmentRequest>, ApiError> {
    let (request, key) = (request_of(order)?, keys::open(&order.id));
    let revise = async {
        // A plain write could bring back the entry of an order that has just ended.
        if let Some(found) = control.kv.get::<OpenEntry>(&key).await? {
            let entry = request.announced_in(found.value);
            control.kv.cas_version(&key, Some(&found.version), &entry, None).await?;
        }
        Ok::<_, KvError>(())
    };
    if let Err(error) = revise.await {
        tracing::debug!(%error, id = order.id, "cannot copy the request for a drone into the order's open entry");
    }
    Ok(record(request))
}
