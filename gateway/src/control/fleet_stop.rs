//! Takes the whole fleet out of service, and puts it back.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::Response;
use domain::control::requests::{FleetService, Note};
use domain::control::stops::{Lift, Stop, Stops};
use domain::control::{Marked as _, OutOfService, Permission, Revision};
use domain::drone::Drone;
use domain::keys::{self, FLEET_OUT_OF_SERVICE, RECALL_PREFIX, STOP_PREFIX};
use futures_util::{TryStreamExt, stream};
use http::HeaderMap;
use kv_api::RawValue;
use kv_client::{KvError, Version};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use service::http::{ApiError, Json, Warnings, detached};
use tokio::time::timeout;

use super::drone_stop::call_off_flight;
use super::precondition::{Precondition, outdated, tagged};
use super::records::{self, read};
use super::{Control, Shared, body};
use crate::drones::DRONES_MAX;
use crate::kv::read::get_all;
use crate::kv::stops::Fields;

/// How long a stop of the fleet, which is in force by then, delays its response to mark the recalled drones.
const OVERRIDE_TIMEOUT: Duration = Duration::from_secs(4);

/// How many of their records are changed at a time.
const CONCURRENT_EDITS: usize = 32;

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

pub(super) async fn show_fleet(State(control): Shared, warnings: Warnings) -> Result<Response, ApiError> {
    let stop = read(|| read_stop(&control)).await?;
    // The fleet's stop matters most while parts of the KV fail.
    let unmarked = read(|| unmarked_stops(&control, &warnings)).await;
    let unmarked = unmarked.map_err(|error| warnings.add(format!("unmarked is left out: {}", error.detail)));
    let revision = revision_of(stop.as_ref());
    let fleet = FleetService { out_of_service: stop.map(|stop| stop.mark) };
    Ok(tagged(&revision, Json(FleetStops { fleet, unmarked: unmarked.unwrap_or_default() })))
}

async fn read_stop(control: &Control) -> Result<Option<Stop>, KvError> {
    let found = control.kv.get::<Box<RawValue>>(FLEET_OUT_OF_SERVICE).await?;
    // Even JSON that a `Value` cannot hold is a stop, and an operator must be able to lift it.
    Ok(found.map(|found| Stop::of_fleet(&serde_json::from_str(found.value.get()).unwrap_or_default(), found.version.0)))
}

fn revision_of(fleet: Option<&Stop>) -> Revision {
    Stops { fleet, ..Stops::default() }.revision(&Fields::new())
}

async fn unmarked_stops(control: &Control, warnings: &Warnings) -> Result<Vec<UnmarkedStop>, KvError> {
    let page = control.kv.scan_all::<Value>(STOP_PREFIX, DRONES_MAX).await?;
    if page.next.is_some() {
        warnings.add(format!("unmarked covers only the first {DRONES_MAX} stopped drones"));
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
            if fields.marks().own_stop().is_none() {
                unmarked.push(UnmarkedStop { id: id.clone(), out_of_service: stop.mark.clone() });
            }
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

pub(super) async fn put_fleet_back(State(control): Shared, headers: HeaderMap) -> Result<Json<FleetService>, ApiError> {
    let precondition = Precondition::of(&headers, &control);
    detached(async move {
        records::retried(|| resume_fleet(&control, &precondition)).await??;
        tracing::info!("the fleet is put back in service");
        Ok(Json(FleetService { out_of_service: None }))
    })
    .await
}

/// The inner error is final; after the outer one a retry may succeed.
async fn resume_fleet(control: &Control, precondition: &Precondition) -> Result<Result<(), ApiError>, KvError> {
    let stop = read_stop(control).await?;
    let stop = match (precondition.holds(&revision_of(stop.as_ref())), stop) {
        (Err(question), _) => return Ok(Err(question)),
        (_, None) => return Ok(Ok(())),
        (Ok(false), Some(_)) => return Ok(Err(outdated("the fleet stays out of service: it has been stopped again"))),
        (Ok(true), Some(stop)) => stop,
    };
    // With the version, a delete that waits in a paused kvfront cannot remove a later stop.
    if control.kv.delete_version(FLEET_OUT_OF_SERVICE, &Version(stop.version)).await? {
        return Ok(Ok(()));
    }
    Err(KvError::Unavailable { detail: "the fleet's stop keeps changing".to_owned() })
}

/// Copies the fleet's stop into the records of recalled drones, without waiting for the dispatcher. Their recalls are then overridden
/// for drones that read only their record, and even if the stop ends before the dispatcher has seen it.
async fn override_recalls(control: &Control) -> Result<(), ApiError> {
    let drones = read(|| control.kv.scan_all::<Drone>(keys::DRONE_PREFIX, DRONES_MAX)).await?;
    let drones = drones.into_good().map(|found| found.value);
    let mut ids: BTreeSet<String> =
        drones.filter(|drone| drone.permission() == Permission::TakeOff).map(|drone| drone.id).collect();
    // A recall that has lifted the former stop may not have reached its record yet.
    let lifts = read(|| control.kv.scan_all::<Lift>(RECALL_PREFIX, DRONES_MAX)).await?;
    let lifts = lifts.into_good().filter(|found| found.value.fleet_stop.is_some());
    ids.extend(lifts.filter_map(|found| Some(found.key.strip_prefix(RECALL_PREFIX)?.to_owned())));
    let mark = |id: String| async move {
        let edit = |stored: &mut Fields, stops: Stops<'_>| {
            stops.apply(stored);
            call_off_flight(control, &id, stored)
        };
        records::edit(control, &id, &edit).await.map(drop)
    };
    stream::iter(ids.into_iter().map(Ok)).try_for_each_concurrent(CONCURRENT_EDITS, mark).await
}

async fn stop_fleet(control: &Control, reason: Option<&Note>) -> Result<OutOfService, KvError> {
    let (earlier, now) = (read_stop(control).await?.map(|stop| stop.mark), control.now());
    let stop = OutOfService::renewed(earlier.as_ref(), reason, true, now);
    // No CAS is needed: of two racing stops either will do. A repeated one is written too, because its new version overrides recalls.
    control.kv.put(FLEET_OUT_OF_SERVICE, &Stop::value(&stop, now)).await?;
    Ok(stop)
}
