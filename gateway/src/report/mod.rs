//! Real drones: `POST /drones/{id}/report`, and `DELETE /drones/{id}`.
//!
//! Promises:
//! - A report changes only the drone's record, by compare-and-swap. It is safe to repeat.
//! - Each report is judged by [`domain::mission`], so its goal is safe even without a dispatcher.
//! - An invalid report stores nothing, so it counts as silence.
//! - A rejected confirmation does not reject its report: the drone would otherwise be lost with its parcel.
//! - The gateway never writes the delivery. The dispatcher advances it from the drone's record.
//!
//! Where to look: `body`: what is valid; `accept`: the reads and the write; `record`: the next record; `confirmation`: "loaded" and
//! "unloaded"; `fleet`: its size, and the queues at chargers; `remove`: deletion.

mod accept;
mod body;
mod confirmation;
mod fleet;
mod record;
mod remove;

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use domain::keys;
use http::{HeaderMap, StatusCode};
use service::auth::{KvAccess, Principal, Right, Role};
use service::http::route::{delete, post};
use service::http::{ApiError, BodyFormat, Json, Path, Routes, Warnings, body_text};

use self::accept::ReportResponse;
pub(crate) use self::accept::Reports;
use self::body::Report;
use crate::api::handler::Id;
use crate::kv::read::read;

/// The routes for real drones.
pub(crate) fn routes() -> Routes<Arc<Reports>> {
    let report = post("/drones/{id}/report", Right::Kv, report)
        .doc("reportDrone", "Report a drone's position and battery, and get its goal")
        .description(
            "The first report registers the drone. A report is safe to retry. The key must be allowed to write the drone's record: \
             `drone:ID` with this id, a `kv:PREFIX` that covers it, or `admin`.",
        )
        .example("id", "my-drone")
        .request::<Report>()
        .returns(200, "Stored. What the drone is to do now")
        .errors(&[409, 422]);
    let remove = delete("/drones/{id}", Right::Operate, remove)
        .doc("deleteDrone", "Delete a drone that has no order")
        .description(
            "A drone that reports again is registered again, and the simulator recreates the drones of its pool. A stop stays in force.",
        )
        .example("id", "my-drone")
        .empty(204, "Deleted")
        .errors(&[404, 409, 422]);
    Routes::new().group("fleet", [report, remove])
}

async fn report(
    State(reports): State<Arc<Reports>>,
    principal: Principal,
    warnings: Warnings,
    Path(Id(id)): Path<Id>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<ReportResponse>, ApiError> {
    check_sender(&principal, &id)?;
    let response = async {
        let report = Report::parse(&body_text(BodyFormat::of(&headers), &body, 0)?, &warnings)?;
        reports.accept(&id, &report, &warnings).await
    };
    let response = response.await;
    reports.count(response.as_ref().err());
    response.map(Json)
}

async fn remove(State(reports): State<Arc<Reports>>, Path(Id(id)): Path<Id>) -> Result<Response, ApiError> {
    // The record may be all that makes the data real, so the key must say it first.
    read(|| reports.kind.read()).await?;
    if reports.kind.is_unstored() {
        return Err(ApiError::unavailable(
            "the KV could not store that the data are real, so no drone is deleted; try again",
        ));
    }
    reports.remove(&id).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

impl Reports {
    /// Deletes a drone's record.
    ///
    /// # Errors
    /// 404, 409 while it has an order, 503.
    pub(crate) async fn remove(&self, id: &str) -> Result<(), ApiError> {
        remove::remove(&self.kv, id).await
    }
}

/// A report needs the same right as writing the drone's record in the KV.
fn check_sender(principal: &Principal, id: &str) -> Result<(), ApiError> {
    let covers =
        |role: &Role| role.kv_prefix(KvAccess::Write).is_some_and(|prefix| keys::drone(id).starts_with(prefix));
    if principal.is_drone(id) || principal.may(Right::Admin) || principal.roles.iter().any(covers) {
        return Ok(());
    }
    Err(principal.forbidden(&format!("this needs the role {:?}", keys::drone(id))))
}
