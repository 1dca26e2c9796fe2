//! Takes a drone or the whole fleet out of service, and puts it back.
//!
//! A stop is written into its key first, and then into the drone's record: see [`Stops`]. The rest of the record is not parsed, because
//! a drone that reports invalid values must be stopped too.

use std::collections::HashMap;
use std::time::Duration;

use axum::extract::{Request, State};
use domain::condition::clear_on_resume;
use domain::control::OutOfService;
use domain::control::requests::{FleetService, Note};
use domain::control::stops::{Permission, Stop, Stops};
use domain::drone::Drone;
use domain::keys::{self, FLEET_OUT_OF_SERVICE, STOP_PREFIX};
use futures_util::{TryStreamExt, stream};
use http::StatusCode;
use kv_client::{KvError, Versioned};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use service::http::{ApiError, Json, Path, Warnings, detached};
use tokio::time::timeout;

use super::records::{self, Edit, Edited};
use super::{Control, Shared, body};
use crate::api::handler::{Id, Record, record};
use crate::drones::{ZonedDrone, no_drone};
use crate::kv::read::{get_all, read};
use crate::kv::stops::{Fields, StopKeys};

/// How many times a request's time for retries is spent on changing a mark. The command waits for 15 s.
const EDITS_MAX: usize = 3;

/// How long a stop of the fleet, which is in force by then, delays its response to mark the recalled drones.
const OVERRIDE_TIMEOUT: Duration = Duration::from_secs(4);

/// How many of their records are changed at a time.
const CONCURRENT_EDITS: usize = 32;

/// Most stops or records that are scanned: twice the largest fleet.
const SCANNED_MAX: usize = 10_000;

/// What is out of service, beyond the marks in `GET /drones`.
#[derive(Serialize, JsonSchema)]
pub(super) struct FleetStops {
    #[serde(flatten)]
    fleet: FleetService,
    /// The stopped drones whose record does not show that, because they were removed or it is not marked yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unmarked: Vec<UnmarkedStop>,
}

/// The stop of a drone that has no marked record.
#[derive(Serialize, JsonSchema)]
struct UnmarkedStop {
    /// The drone's id.
    id: String,
    out_of_service: OutOfService,
}

pub(super) async fn take_drone_out(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
    warnings: Warnings,
    request: Request,
) -> Result<(StatusCode, Record<ZonedDrone>), ApiError> {
    let reason = body::stop_reason(request).await;
    detached(async move {
        let (status, drone) = stop_drone(&control, &id, reason.as_ref(), &warnings).await?;
        tracing::info!(drone = id, "taken out of service");
        Ok((status, record(drone)))
    })
    .await
}

async fn stop_drone(
    control: &Control,
    id: &str,
    reason: Option<&Note>,
    warnings: &Warnings,
) -> Result<(StatusCode, ZonedDrone), ApiError> {
    let (found, keys) = read(|| StopKeys::read_with_record(&control.kv, id)).await?;
    if found.is_none() && keys.own.is_none() {
        return Err(no_drone());
    }
    let earlier = keys.stops().own_mark(found.as_ref().map_or(&Fields::new(), |found| &found.value));
    let mark = OutOfService::renewed(earlier.as_ref(), reason, false, control.now());
    // A KV that is short of memory rejects new keys. The mark alone then stops the drone.
    let key = keys::stop_key(id);
    let stored = records::retried(|| control.kv.put(&key, &mark)).await;
    let marked = match mark_record(control, id, &mark).await {
        Ok(Some(marked)) => return Ok((StatusCode::OK, control.drones.with_zone(marked))),
        unmarked => unmarked.map(drop),
    };
    if let Err(error) = stored {
        return Err(marked.err().unwrap_or(error).with_unknown_outcome());
    }
    let (Err(error), Some(mut found)) = (marked, found) else {
        warnings.add("the drone has no record; the stop applies when it registers again");
        return Ok((StatusCode::OK, ZonedDrone::removed(id, Some(&mark))));
    };
    warnings.add(format!(
        "the stop is stored, but the drone's record is not marked yet, so it may still take off: {}",
        error.detail
    ));
    keys.stops().stop(&mut found.value, &mark);
    Ok((StatusCode::ACCEPTED, control.drones.with_zone(found)))
}

/// The marked record; `None` if the drone has none. A report that loses a race copies the stop itself, so the reports cannot keep winning.
async fn mark_record(control: &Control, id: &str, mark: &OutOfService) -> Result<Option<Versioned<Fields>>, ApiError> {
    let stop = |stored: &mut Fields, stops: Stops<'_>| {
        stops.stop(stored, mark);
        call_off_flight(control, id, stored)
    };
    Ok(edit_patiently(control, id, &stop).await?.0)
}

/// A drone in the KV follows its status, which may still send it to a charger although it is stopped on the ground.
fn call_off_flight(control: &Control, id: &str, stored: &mut Fields) -> Result<(), ApiError> {
    let (now, drone) = (control.now(), Drone::from_fields(id, stored).ok());
    if let Some(held) = drone.and_then(|drone| drone.held_on_ground(control.energy, &control.zones.in_force(now), now))
    {
        *stored = records::fields_of(&held)?;
    }
    Ok(())
}

async fn edit_patiently(control: &Control, id: &str, edit: &Edit<'_>) -> Result<Edited, ApiError> {
    for _ in 1..EDITS_MAX {
        if let Ok(edited) = records::edit(control, id, edit).await {
            return Ok(edited);
        }
    }
    records::edit(control, id, edit).await
}

pub(super) async fn put_drone_back(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
    warnings: Warnings,
) -> Result<Record<ZonedDrone>, ApiError> {
    detached(async move {
        let resume = |stored: &mut Fields, stops: Stops<'_>| {
            stops.resume(stored);
            clear_on_resume(stored);
            Ok(())
        };
        let (stored, keys) = edit_patiently(&control, &id, &resume).await?;
        let deleted = records::retried(|| keys.delete_own(&control.kv, &id)).await;
        let drone = match stored {
            // The record shows that the key is obsolete, so a dispatcher deletes one that is left.
            Some(stored) => control.drones.with_zone(stored),
            None if keys.own.is_some() => deleted.map(|()| ZonedDrone::removed(&id, None))?,
            None => return Err(no_drone()),
        };
        if keys.fleet.is_some() {
            warnings.add("the drone gets no orders yet, because the whole fleet is out of service");
        }
        tracing::info!(drone = id, "put back in service");
        Ok(record(drone))
    })
    .await
}

pub(super) async fn show_fleet(State(control): Shared, warnings: Warnings) -> Result<Json<FleetStops>, ApiError> {
    let found = read(|| control.kv.get::<Value>(FLEET_OUT_OF_SERVICE)).await?;
    let out_of_service = found.map(|found| OutOfService::of_fleet(found.value));
    // The fleet's stop matters most while parts of the KV fail.
    let unmarked = read(|| unmarked_stops(&control, &warnings)).await;
    let unmarked = unmarked.map_err(|error| warnings.add(format!("unmarked is left out: {}", error.detail)));
    Ok(Json(FleetStops { fleet: FleetService { out_of_service }, unmarked: unmarked.unwrap_or_default() }))
}

async fn unmarked_stops(control: &Control, warnings: &Warnings) -> Result<Vec<UnmarkedStop>, KvError> {
    let page = control.kv.scan_all::<Value>(STOP_PREFIX, SCANNED_MAX).await?;
    if page.next.is_some() {
        warnings.add(format!("unmarked covers only the first {SCANNED_MAX} stopped drones"));
    }
    let stops: Vec<(String, Stop)> =
        (page.into_good()).filter_map(|found| Stop::of_key(&found.key, &found.value, found.version.0)).collect();
    let mut unmarked = Vec::new();
    for stops in stops.chunks(kv_api::MAX_BATCH_OPS) {
        let records = get_all(&control.kv, stops.iter().map(|(id, _)| keys::drone(id)).collect()).await?;
        let mut records: HashMap<String, Value> = records.into_iter().collect();
        for (id, stop) in stops {
            let record = records.remove(&keys::drone(id)).unwrap_or_default();
            let fields: Fields = serde_json::from_value(record).unwrap_or_default();
            let is_marked = Stops::default().own_mark(&fields).is_some();
            let mark = Stops::new(Some(stop), None).own_mark(&fields).filter(|_| !is_marked);
            let id = id.clone();
            unmarked.extend(mark.map(|out_of_service| UnmarkedStop { id, out_of_service }));
        }
    }
    Ok(unmarked)
}

pub(super) async fn take_fleet_out(
    State(control): Shared,
    warnings: Warnings,
    request: Request,
) -> Result<Json<FleetService>, ApiError> {
    let reason = body::stop_reason(request).await;
    detached(async move {
        let out_of_service = Some(records::retried(|| stop_fleet(&control, reason.as_ref())).await?);
        tracing::info!("the fleet is taken out of service");
        if !matches!(timeout(OVERRIDE_TIMEOUT, override_recalls(&control)).await, Ok(Ok(()))) {
            warnings.add("the records of recalled drones are not all marked yet; the dispatcher does that");
        }
        Ok(Json(FleetService { out_of_service }))
    })
    .await
}

pub(super) async fn put_fleet_back(State(control): Shared) -> Result<Json<FleetService>, ApiError> {
    detached(async move {
        records::retried(|| control.kv.delete(FLEET_OUT_OF_SERVICE)).await?;
        tracing::info!("the fleet is put back in service");
        Ok(Json(FleetService { out_of_service: None }))
    })
    .await
}

/// Copies the fleet's stop into the records of recalled drones, without waiting for the dispatcher. Their recalls are then overridden
/// for drones that read only their record, and even if the stop ends before the dispatcher has seen it.
async fn override_recalls(control: &Control) -> Result<(), ApiError> {
    let drones = read(|| control.kv.scan_all::<Drone>(keys::DRONE_PREFIX, SCANNED_MAX)).await?;
    let recalled = (drones.into_good().map(|found| found.value))
        .filter(|drone| Stops::default().permission(drone) == Permission::TakeOff)
        .map(|drone| Ok(drone.id));
    let mark = |id: String| async move {
        let edit = |stored: &mut Fields, stops: Stops<'_>| {
            stops.apply_to_fields(stored);
            call_off_flight(control, &id, stored)
        };
        records::edit(control, &id, &edit).await.map(drop)
    };
    stream::iter(recalled.collect::<Vec<_>>()).try_for_each_concurrent(CONCURRENT_EDITS, mark).await
}

async fn stop_fleet(control: &Control, reason: Option<&Note>) -> Result<OutOfService, KvError> {
    let found = control.kv.get::<Value>(FLEET_OUT_OF_SERVICE).await?;
    let earlier = found.map(|found| OutOfService::of_fleet(found.value));
    let stop = OutOfService::renewed(earlier.as_ref(), reason, true, control.now());
    // No CAS is needed: of two racing stops either will do. A repeated one is written too, because its new version overrides recalls.
    control.kv.put(FLEET_OUT_OF_SERVICE, &stop).await?;
    Ok(stop)
}
