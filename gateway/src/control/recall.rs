//! `POST /drones/{id}/recall`: calls a drone back to a charger.
//!
//! The drone's [recall key](Lift) is written first. Its compare-and-swap decides between requests, and it names the stops that the recall
//! lifts. Then the recall goes into the record, so that the drone gets no new order. A free drone heads for the charger at once. The
//! dispatcher sends a busy one there after it has taken the order back, or after the delivery. So a parcel that is picked up during the
//! request is delivered, never lost.

use axum::extract::{Request, State};
use domain::control::requests::{ChargerChoice, Ending, NOTE_MAX_CHARS, Note, ParcelChoice, RecallRequest};
use domain::control::stops::{Lift, Stop, StopKeys, Stops};
use domain::control::{OutOfService, Permission, REASON_DRONE_RECALLED};
use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus};
use domain::energy::FULL_PCT;
use domain::geo::Point;
use domain::keys;
use domain::zones::ZonesConfig;
use http::{HeaderMap, StatusCode};
use kv_client::{Swap, Version};
use serde_json::{Value, json};
use service::http::{ApiError, Path, Warnings, detached};

use super::precondition::{Precondition, outdated};
use super::records::{self, read};
use super::{Control, Shared, body, end};
use crate::api::handler::{Id, Record, record};
use crate::drones::{ZonedDrone, no_drone};

pub(super) async fn recall_drone(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
    warnings: Warnings,
    request: Request,
) -> Result<Record<ZonedDrone>, ApiError> {
    let precondition = Precondition::of(request.headers(), &control);
    let request: RecallRequest = body::optional(request).await?;
    detached(async move { recall(&control, &id, &request, &precondition, &warnings).await.map(record) }).await
}

pub(super) async fn cancel_recall(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
    headers: HeaderMap,
) -> Result<Record<ZonedDrone>, ApiError> {
    let precondition = Precondition::of(&headers, &control);
    detached(async move {
        let drone = cancel(&control, &id, &precondition).await?;
        tracing::info!(drone = id, "recall cancelled");
        Ok(record(drone))
    })
    .await
}

async fn cancel(control: &Control, id: &str, precondition: &Precondition) -> Result<ZonedDrone, ApiError> {
    let (found, keys) = records::get(control, id).await?;
    let found = found.ok_or_else(no_drone)?;
    let drone = records::parse(id, &found.value)?;
    if !precondition.holds(&keys.stops().revision(&found.value))? {
        // A repeated request finds its work done.
        return if drone.recall.is_none() { Ok(control.drones.with_zone(found)) } else { Err(overtaken(id)) };
    }
    // It is written without a recall too, because one may still be on its way.
    let lift = store_lift(control, id, &keys, &Stops::default().lifted(control.now())).await?;
    records::update(control, id, &|drone, stops| check_latest(id, &lift, stops).map(|()| drone.recall_cancelled()))
        .await
}

async fn recall(
    control: &Control,
    id: &str,
    request: &RecallRequest,
    precondition: &Precondition,
    warnings: &Warnings,
) -> Result<ZonedDrone, ApiError> {
    control.zones.wait_until_read().await?;
    let zones = control.zones.in_force(control.now());
    let (found, mut keys) = records::get(control, id).await?;
    let fields = found.ok_or_else(no_drone)?.value;
    let drone = records::parse(id, &fields)?;
    let chosen = request.charger.as_ref().map(|choice| choice.find(&zones)).transpose();
    let chosen = chosen.map_err(|error| ApiError::invalid(format!("charger: {error}")).with_field("charger"))?;
    if !precondition.holds(&keys.stops().revision(&fields))? {
        return Err(overtaken(id));
    }
    check_reporting(&drone)?;
    let (start, returned) = match (parcel_of(control, &drone).await?, request.parcel) {
        (None, _) => (drone, None),
        (Some(order), None) => return Err(parcel_undecided(id, &order)),
        // It charges before it delivers, so its present battery says nothing about the way back.
        (Some(order), Some(ParcelChoice::Deliver)) if drone.keeps_parcel() => {
            (drone.moved(order.destination, FULL_PCT, false), None)
        }
        (Some(order), Some(ParcelChoice::Deliver)) => (after_delivery(control, &drone, &order, &zones), None),
        (Some(order), Some(ParcelChoice::Return)) => (drone, Some(order.id)),
    };
    let charger = reachable(control, &start, chosen, &zones)?;
    let stop = match &returned {
        // It must never start another order with this parcel on board.
        Some(order) => Some(stop_for_parcel(order, keys.stops().own_stop(&fields).as_ref(), control.now())),
        None => keys.stops().stop_to_rewrite(&fields, control.now()),
    };
    if let Some(stop) = stop {
        let value = Stop::value(&stop, control.now());
        let version = replace(control, id, &keys::stop_key(id), keys.own.map(|own| own.version), &value).await?;
        keys.own = Some(Stop::of_drone(&value, version));
    }
    let lift = store_lift(control, id, &keys, &keys.stops().lifted(control.now())).await?;
    let delivers_first = returned.is_none();
    let turn = |drone: Drone| {
        if delivers_first && drone.keeps_parcel() {
            return drone;
        }
        let sent = drone.sent_home(charger).unwrap_or(drone);
        sent.arrived_home().unwrap_or(sent)
    };
    let recalled = |drone: &Drone, stops: Stops<'_>| {
        check_latest(id, &lift, stops)?;
        if !stops.are_lifted() || stops.keyless_stop(drone).is_some() {
            return Err(overtaken(id));
        }
        check_reporting(drone).map(|()| turn(drone.recalled(chosen, control.now())))
    };
    let mut drone = records::update(control, id, &recalled).await?;
    if let Some(order) = returned {
        fail_order(control, &order, request.reason.as_ref(), warnings).await?;
        let is_on = |drone: &Drone| drone.permission() == Permission::TakeOff;
        drone = records::update(control, id, &|drone, _| {
            Ok(if is_on(drone) { turn(drone.clone()) } else { drone.clone() })
        })
        .await?;
    } else if request.reason.is_some() {
        warnings.add("reason is ignored: no parcel is returned");
    }
    if !drone.is_recalled() && (keys.own.is_some() || keys.fleet.is_some()) {
        // It stands at the charger already. If this fails, the dispatcher does it.
        let used_up = Lift { version: lift.clone(), ..keys.stops().lifted(control.now()) }.used_up();
        let _ = replace(control, id, &keys::recall_key(id), Some(lift), &json!(used_up)).await;
    }
    tracing::info!(drone = id, "recalled");
    Ok(drone)
}

fn overtaken(id: &str) -> ApiError {
    outdated(&format!("drone {id} has been stopped, resumed or recalled"))
}

/// Replaces the drone's recall key in `keys`, and returns its new version.
async fn store_lift(control: &Control, id: &str, keys: &StopKeys, lift: &Lift) -> Result<String, ApiError> {
    let seen = keys.lift.as_ref().map(|lift| lift.version.clone());
    replace(control, id, &keys::recall_key(id), seen, &json!(lift)).await
}

/// Writes a key of the drone `id` if it still has the version `seen`, and returns the new one.
async fn replace(
    control: &Control,
    id: &str,
    key: &str,
    seen: Option<String>,
    value: &Value,
) -> Result<String, ApiError> {
    let seen = seen.map(Version);
    let swap = records::retried(|| control.kv.cas_version(key, seen.as_ref(), value, None)).await?;
    if let Swap::Done(version) = swap {
        return Ok(version.0);
    }
    // An attempt with an unknown outcome may have written it. The value has the time of this request.
    let found = swap.found::<Value>(key).ok().flatten().filter(|found| found.value == *value);
    found.map(|found| found.version.0).ok_or_else(|| overtaken(id))
}

/// Fails unless the drone's recall key still has the version that this request has written.
fn check_latest(id: &str, version: &str, stops: Stops<'_>) -> Result<(), ApiError> {
    if stops.lift.is_some_and(|lift| lift.version == version) { Ok(()) } else { Err(overtaken(id)) }
}

async fn fail_order(control: &Control, id: &str, reason: Option<&Note>, warnings: &Warnings) -> Result<(), ApiError> {
    let note = reason.cloned().map_or_else(|| "the drone brings the parcel to a charger".parse::<Note>(), Ok);
    let note = note.map_err(|error| ApiError::internal(error.to_string()))?;
    match end::end(control, id, Ending::Failed, REASON_DRONE_RECALLED, &note).await {
        Ok(_) => Ok(()),
        Err(error) if error.status == StatusCode::CONFLICT => {
            warnings.add(format!("{}; the drone is out of service anyway", error.detail));
            Ok(())
        }
        // The drone's record has changed, so the response must not say that nothing has.
        Err(error) => Err(error.with_unknown_outcome()),
    }
}

/// The stop of a drone that returns a parcel. Its reason ends with what fits of the reason of an `earlier` stop.
fn stop_for_parcel(order_id: &str, earlier: Option<&OutOfService>, now: f64) -> OutOfService {
    let carries = format!("has the parcel of order {order_id} on board");
    let reason = match earlier.and_then(|stop| stop.reason.as_deref()) {
        None => carries,
        Some(former) if former.starts_with(&carries) => former.to_owned(),
        Some(former) => format!("{carries}; {former}").chars().take(NOTE_MAX_CHARS).collect(),
    };
    let dated = earlier.filter(|stop| !stop.is_undated());
    OutOfService { reason: Some(reason), ..OutOfService::renewed(dated, None, false, now) }
}

fn check_reporting(drone: &Drone) -> Result<(), ApiError> {
    if drone.status == DroneStatus::Lost {
        let detail = format!("drone {} is lost; it can be recalled when it reports again", drone.id);
        return Err(ApiError::conflict(detail));
    }
    Ok(())
}

/// The order whose parcel the drone has on board.
async fn parcel_of(control: &Control, drone: &Drone) -> Result<Option<Delivery>, ApiError> {
    let Some(key) = drone.order_id().map(keys::delivery) else {
        return Ok(None);
    };
    let order = read(|| control.kv.get::<Delivery>(&key)).await?;
    let is_its_parcel = |order: &Delivery| order.is_on_board() && order.drone_id.as_ref() == Some(&drone.id);
    Ok(order.map(|found| found.value).filter(is_its_parcel))
}

fn parcel_undecided(drone_id: &str, order: &Delivery) -> ApiError {
    let detail = format!(
        "drone {drone_id} has the parcel of order {} on board; set parcel to \"deliver\" (it delivers first) or to \"return\" (it \
         brings the parcel to the charger, and the order fails)",
        order.id
    );
    ApiError::conflict(detail).with_field("parcel")
}

/// The drone as it will be at the destination of `order`.
fn after_delivery(control: &Control, drone: &Drone, order: &Delivery, zones: &ZonesConfig) -> Drone {
    let spent_pct = zones.way_km(drone.pos, order.destination) * control.energy.battery_per_km;
    drone.moved(order.destination, drone.battery - spent_pct, false)
}

/// The chosen charger or else the nearest, if the battery is enough for it.
fn reachable(control: &Control, drone: &Drone, chosen: Option<Point>, zones: &ZonesConfig) -> Result<Point, ApiError> {
    let nearest = zones.nearest_charge(drone.pos).map(|(charger, _)| charger);
    let charger = chosen.or(nearest);
    let charger = charger.ok_or_else(|| ApiError::conflict("no charger can be reached now"))?;
    if control.energy.may_send(drone, charger, zones) {
        return Ok(charger);
    }
    let km = zones.km_to_charge(drone.pos, charger);
    let obstacle = if km.is_finite() {
        let needed_pct = control.energy.needed_pct(km);
        format!("{km:.1} km need {needed_pct:.0}% of battery, and it has {:.0}%", drone.battery)
    } else {
        "no-fly zones cover it or block every route".to_owned()
    };
    let name = ChargerChoice::of(charger, zones);
    let detail = format!("drone {} cannot reach the charger {name}: {obstacle}", drone.id);
    Err(ApiError::conflict(detail))
}
