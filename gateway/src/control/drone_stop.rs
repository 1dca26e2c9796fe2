//! Takes one drone out of service, and puts it back.
//!
//! A stop is written into its key first, and then into the drone's record: see [`Stops`]. The rest of the record is not parsed, because
//! a drone that reports invalid values must be stopped too.

use axum::extract::{Request, State};
use axum::response::Response;
use domain::control::requests::{DroneStops, Note};
use domain::control::stops::{Stop, StopKeys, Stops};
use domain::control::{Marked as _, OutOfService};
use domain::drone::Drone;
use domain::keys;
use http::{HeaderMap, StatusCode};
use kv_client::{Version, Versioned};
use service::http::{ApiError, Json, Path, Warnings, detached};

use super::precondition::{Precondition, outdated, tagged};
use super::records::{self, Edit, Found};
use super::{Control, Shared, body};
use crate::api::handler::{Id, Record, record};
use crate::drones::{ZonedDrone, no_drone};
use crate::kv::stops::Fields;

/// How many times a request's time for retries is spent on changing a mark. The command waits for 15 s.
const EDITS_MAX: usize = 3;

pub(super) async fn show_stops(State(control): Shared, Path(Id(id)): Path<Id>) -> Result<Response, ApiError> {
    let (found, keys) = get_known(&control, &id).await?;
    let fields = found.map_or_default(|found| found.value);
    let stops = DroneStops {
        out_of_service: keys.stops().own_stop(&fields),
        fleet_out_of_service: keys.fleet.clone().map(|stop| stop.mark),
    };
    Ok(tagged(&keys.stops().revision(&fields), Json(stops)))
}

/// The record and the stops of a drone that has a record, or was deleted while it was stopped.
async fn get_known(control: &Control, id: &str) -> Result<Found, ApiError> {
    let (found, keys) = records::get(control, id).await?;
    if found.is_none() && keys.own.is_none() {
        return Err(no_drone());
    }
    Ok((found, keys))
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
    let ((found, keys), now) = (get_known(control, id).await?, control.now());
    let earlier = keys.stops().own_stop(found.as_ref().map_or(&Fields::new(), |found| &found.value));
    let mark = OutOfService::renewed(earlier.as_ref(), reason, false, now);
    // If the key cannot be written, the mark alone stops the drone.
    let (key, value) = (keys::stop_key(id), Stop::value(&mark, now));
    let stored = records::retried(|| control.kv.put(&key, &value)).await;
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
    found.value.stop(&mark);
    Ok((StatusCode::ACCEPTED, control.drones.with_zone(found)))
}

/// The marked record; `None` if the drone has none. A report that loses a race copies the stop itself, so the reports cannot keep winning.
async fn mark_record(control: &Control, id: &str, mark: &OutOfService) -> Result<Option<Versioned<Fields>>, ApiError> {
    let stop = |stored: &mut Fields, _: Stops<'_>| {
        stored.stop(mark);
        call_off_flight(control, id, stored)
    };
    Ok(edit_patiently(control, id, &stop).await?.0)
}

/// A drone in the KV follows its status, which may still send it to a charger although it is stopped on the ground.
pub(super) fn call_off_flight(control: &Control, id: &str, stored: &mut Fields) -> Result<(), ApiError> {
    let (now, drone) = (control.now(), Drone::from_fields(id, stored).ok());
    if let Some(held) = drone.and_then(|drone| drone.held_on_ground(control.energy, &control.zones.in_force(now), now))
    {
        *stored = records::fields_of(&held)?;
    }
    Ok(())
}

async fn edit_patiently(control: &Control, id: &str, edit: &Edit<'_>) -> Result<Found, ApiError> {
    for _ in 1..EDITS_MAX {
        match records::edit(control, id, edit).await {
            Err(error) if error.status.is_server_error() => {}
            done => return done,
        }
    }
    records::edit(control, id, edit).await
}

pub(super) async fn put_drone_back(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
    warnings: Warnings,
    headers: HeaderMap,
) -> Result<Record<ZonedDrone>, ApiError> {
    let precondition = Precondition::of(&headers, &control);
    detached(async move {
        let (stored, keys) = resume(&control, &id, &precondition).await?;
        if keys.fleet.is_some() {
            warnings.add("the drone gets no orders yet, because the whole fleet is out of service");
        }
        tracing::info!(drone = id, "put back in service");
        Ok(record(stored.map_or_else(|| ZonedDrone::removed(&id, None), |stored| control.drones.with_zone(stored))))
    })
    .await
}

/// The three steps of a resume; see [`Stops`].
async fn resume(control: &Control, id: &str, precondition: &Precondition) -> Result<Found, ApiError> {
    let stopped_again = || outdated(&format!("drone {id} stays as it is: an operator or a fault has changed it"));
    let begin = |stored: &mut Fields, stops: Stops<'_>| {
        let was_seen = precondition.holds(&stops.revision(stored))?;
        stops.apply(stored);
        let before = stored.clone();
        stops.resume(stored);
        // A repeated request finds its work done.
        if was_seen || (*stored == before && stops.own.is_none()) { Ok(()) } else { Err(stopped_again()) }
    };
    let (stored, keys) = edit_patiently(control, id, &begin).await?;
    if stored.is_none() {
        // `begin` has not run.
        keys.own.as_ref().ok_or_else(no_drone)?;
        begin(&mut Fields::new(), keys.stops())?;
    }
    let StopKeys { own: Some(own), .. } = keys else {
        return Ok((stored, keys));
    };
    // With the version, a delete that waits in a paused kvfront cannot remove a later stop.
    let (key, version) = (keys::stop_key(id), Version(own.version));
    records::retried(|| control.kv.delete_version(&key, &version)).await.map_err(ApiError::with_unknown_outcome)?;
    let finish = |stored: &mut Fields, stops: Stops<'_>| {
        stops.apply(stored);
        Ok(())
    };
    let (stored, keys) = edit_patiently(control, id, &finish).await.map_err(ApiError::with_unknown_outcome)?;
    if keys.stops().own_stop(stored.as_ref().map_or(&Fields::new(), |stored| &stored.value)).is_some() {
        return Err(stopped_again());
    }
    Ok((stored, keys))
}
