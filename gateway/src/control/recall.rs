//! `POST /drones/{id}/recall`: calls a drone back to a charger.
//!
//! The recall is written first, so that the drone gets no new order. A free drone heads for the charger at once. The dispatcher sends a
//! busy one there after it has taken the order back, or after the delivery. So a parcel that is picked up during the request is
//! delivered, never lost.

use axum::extract::{Request, State};
use domain::control::REASON_DRONE_RECALLED;
use domain::control::requests::{ChargerChoice, Ending, NOTE_MAX_CHARS, Note, ParcelChoice, RecallRequest};
use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus};
use domain::energy::FULL_PCT;
use domain::geo::Point;
use domain::keys;
use domain::zones::ZonesConfig;
use http::StatusCode;
use service::http::{ApiError, Path, Warnings, detached};

use super::{Control, Shared, body, end, records};
use crate::api::handler::{Id, Record, record};
use crate::drones::ZonedDrone;
use crate::kv::read::read;

pub(super) async fn recall_drone(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
    warnings: Warnings,
    request: Request,
) -> Result<Record<ZonedDrone>, ApiError> {
    let request: RecallRequest = body::optional(request).await?;
    detached(async move { recall(&control, &id, &request, &warnings).await.map(record) }).await
}

pub(super) async fn cancel_recall(
    State(control): Shared,
    Path(Id(id)): Path<Id>,
) -> Result<Record<ZonedDrone>, ApiError> {
    detached(async move {
        let drone = records::update(&control, &id, &|drone| Ok(drone.recall_cancelled())).await?;
        tracing::info!(drone = id, "recall cancelled");
        Ok(record(drone))
    })
    .await
}

async fn recall(
    control: &Control,
    id: &str,
    request: &RecallRequest,
    warnings: &Warnings,
) -> Result<ZonedDrone, ApiError> {
    control.zones.wait_until_read().await?;
    let zones = control.zones.in_force(control.now());
    let drone = records::get(control, id).await?;
    let chosen = request.charger.as_ref().map(|choice| choice.find(&zones)).transpose();
    let chosen = chosen.map_err(|error| ApiError::invalid(format!("charger: {error}")).with_field("charger"))?;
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
    let delivers_first = returned.is_none();
    let turn = |drone: Drone| {
        if delivers_first && drone.keeps_parcel() {
            return drone;
        }
        drone.sent_home(charger).unwrap_or(drone)
    };
    let recalled = |drone: &Drone| check_reporting(drone).map(|()| turn(drone.recalled(chosen, control.now())));
    let drone = if let Some(order) = returned {
        return_parcel(control, id, &order, request.reason.as_ref(), &recalled, warnings).await?;
        records::update(control, id, &|drone| Ok(turn(drone.clone()))).await?
    } else {
        if request.reason.is_some() {
            warnings.add("reason is ignored: no parcel is returned");
        }
        records::update(control, id, &recalled).await?
    };
    tracing::info!(drone = id, "recalled");
    Ok(drone)
}

/// Fails the order. Its drone is taken out of service first, so that it never starts another order with this parcel on board.
async fn return_parcel(
    control: &Control,
    drone_id: &str,
    order_id: &str,
    reason: Option<&Note>,
    recalled: &(dyn Fn(&Drone) -> Result<Drone, ApiError> + Sync),
    warnings: &Warnings,
) -> Result<(), ApiError> {
    let parse_note = |text: &str| text.parse::<Note>().map_err(|error| ApiError::internal(error.to_string()));
    let carries = format!("has the parcel of order {order_id} on board");
    let note = reason.cloned().map_or_else(|| parse_note("the drone brings the parcel to a charger"), Ok)?;
    let change = |drone: &Drone| {
        let reason = parse_note(&with_former_reason(&carries, drone))?;
        recalled(&drone.taken_out(Some(&reason), control.now()))
    };
    records::update(control, drone_id, &change).await?;
    match end::end(control, order_id, Ending::Failed, REASON_DRONE_RECALLED, &note).await {
        Ok(_) => Ok(()),
        Err(error) if error.status == StatusCode::CONFLICT => {
            warnings.add(format!("{}; the drone is out of service anyway", error.detail));
            Ok(())
        }
        // The drone's record has changed, so the response must not say that nothing has.
        Err(error) => Err(error.with_unknown_outcome()),
    }
}

/// `reason`, followed by what fits of the reason for which the drone was out of service before.
fn with_former_reason(reason: &str, drone: &Drone) -> String {
    let own_mark = drone.out_of_service.as_ref().filter(|mark| !mark.fleet);
    match own_mark.and_then(|mark| mark.reason.as_deref()) {
        None => reason.to_owned(),
        Some(former) if former.starts_with(reason) => former.to_owned(),
        Some(former) => format!("{reason}; {former}").chars().take(NOTE_MAX_CHARS).collect(),
    }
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
