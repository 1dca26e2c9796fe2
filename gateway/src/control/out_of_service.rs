//! Takes a drone or the whole fleet out of service, and puts it back.
//!
//! A drone's mark is written without parsing the rest of its record, because a drone that reports nonsense must be stopped too.

use axum::extract::{Request, State};
use domain::condition::clear_on_resume;
use domain::control::requests::{FleetService, Note, OutOfServiceRequest};
use domain::control::{OutOfService, Recall};
use domain::keys::FLEET_OUT_OF_SERVICE;
use kv_client::KvError;
use serde::Deserialize;
use serde_json::Value;
use service::http::{ApiError, Json, Path, Warnings, detached};

use super::body;
use super::records::{self, Stored};
use crate::api::handler::{Id, Record, Shared, record};
use crate::app::App;
use crate::orders::listing::{self, ZonedDrone};

/// The field of a drone's record.
const MARK: &str = "out_of_service";

pub(super) async fn take_drone_out(
    State(app): Shared,
    Path(Id(id)): Path<Id>,
    request: Request,
) -> Result<Record<ZonedDrone>, ApiError> {
    let OutOfServiceRequest { reason } = body::optional(request).await?;
    detached(async move {
        let change = |stored: &Stored| {
            let mark = OutOfService::renewed(mark_of(stored).as_ref(), reason.as_ref(), false, app.now());
            let recall = stored.get("recall").and_then(|recall| Recall::deserialize(recall).ok());
            with_mark(stored, Some(&mark.after(recall, app.now())))
        };
        let drone = records::update_stored(&app, &id, &change).await?;
        tracing::info!(drone = id, "taken out of service");
        Ok(record(drone))
    })
    .await
}

pub(super) async fn put_drone_back(
    State(app): Shared,
    Path(Id(id)): Path<Id>,
    warnings: Warnings,
) -> Result<Record<ZonedDrone>, ApiError> {
    detached(async move {
        let stop = fleet_stop(&app).await?;
        let change = |stored: &Stored| {
            let mut next = with_mark(stored, stop.as_ref())?;
            clear_on_resume(&mut next);
            Ok(next)
        };
        let drone = records::update_stored(&app, &id, &change).await?;
        if stop.is_some() {
            warnings.add("the drone gets no orders yet, because the whole fleet is out of service");
        }
        tracing::info!(drone = id, "put back in service");
        Ok(record(drone))
    })
    .await
}

pub(super) async fn show_fleet(State(app): Shared) -> Result<Json<FleetService>, ApiError> {
    let out_of_service = fleet_stop(&app).await?;
    Ok(Json(FleetService { out_of_service }))
}

pub(super) async fn take_fleet_out(State(app): Shared, request: Request) -> Result<Json<FleetService>, ApiError> {
    let OutOfServiceRequest { reason } = body::optional(request).await?;
    detached(async move {
        let out_of_service = Some(records::retried(|| stop_fleet(&app, reason.as_ref())).await?);
        tracing::info!("the fleet is taken out of service");
        Ok(Json(FleetService { out_of_service }))
    })
    .await
}

pub(super) async fn put_fleet_back(State(app): Shared) -> Result<Json<FleetService>, ApiError> {
    detached(async move {
        records::retried(|| app.kv.delete(FLEET_OUT_OF_SERVICE)).await?;
        tracing::info!("the fleet is put back in service");
        Ok(Json(FleetService { out_of_service: None }))
    })
    .await
}

async fn fleet_stop(app: &App) -> Result<Option<OutOfService>, ApiError> {
    let found = listing::read(|| app.kv.get::<Value>(FLEET_OUT_OF_SERVICE)).await?;
    Ok(found.map(|found| OutOfService::of_fleet(found.value)))
}

async fn stop_fleet(app: &App, reason: Option<&Note>) -> Result<OutOfService, KvError> {
    let found = app.kv.get::<Value>(FLEET_OUT_OF_SERVICE).await?;
    let earlier = found.map(|found| OutOfService::of_fleet(found.value));
    let stop = OutOfService::renewed(earlier.as_ref(), reason, true, app.now());
    // No CAS is needed: of two racing stops either will do.
    app.kv.put(FLEET_OUT_OF_SERVICE, &stop).await?;
    Ok(stop)
}

fn mark_of(stored: &Stored) -> Option<OutOfService> {
    OutOfService::deserialize(stored.get(MARK)?).ok()
}

fn with_mark(stored: &Stored, mark: Option<&OutOfService>) -> Result<Stored, ApiError> {
    let mut next = stored.clone();
    match mark {
        Some(mark) => next.insert(MARK.to_owned(), records::value_of(mark)?),
        None => next.remove(MARK),
    };
    Ok(next)
}
