//! `POST /drones/{id}/recall`: calls a drone back to a charger.
//!
//! The recall is written first, so that the drone gets no new order. A free drone turns at once; the dispatcher sends a busy one when it
//! has taken its order back, or when the parcel is delivered. So a parcel that is picked up during the request is delivered, never lost.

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

use super::{body, end, records};
use crate::api::handler::{Id, Record, Shared, record};
use crate::app::App;
use crate::orders::listing::{self, ZonedDrone};

pub(super) async fn recall_drone(
    State(app): Shared,
    Path(Id(id)): Path<Id>,
    warnings: Warnings,
    request: Request,
) -> Result<Record<ZonedDrone>, ApiError> {
    let request: RecallRequest = body::optional(request).await?;
    detached(async move { recall(&app, &id, &request, &warnings).await.map(record) }).await
}

pub(super) async fn cancel_recall(State(app): Shared, Path(Id(id)): Path<Id>) -> Result<Record<ZonedDrone>, ApiError> {
    detached(async move {
        let drone = records::update(&app, &id, &|drone| Ok(drone.recall_cancelled())).await?;
        tracing::info!(drone = id, "recall cancelled");
        Ok(record(drone))
    })
    .await
}

async fn recall(app: &App, id: &str, request: &RecallRequest, warnings: &Warnings) -> Result<ZonedDrone, ApiError> {
    app.zones.wait_until_read().await?;
    let zones = app.zones.in_force(app.now());
    let drone = records::read(app, id).await?;
    let chosen = request.charger.as_ref().map(|choice| choice.find(&zones)).transpose();
    let chosen = chosen.map_err(|error| ApiError::invalid(format!("charger: {error}")).with_field("charger"))?;
    check_reporting(&drone)?;
    let (start, returned) = match (parcel_of(app, &drone).await?, request.parcel) {
        (None, _) => (drone, None),
        (Some(order), None) => return Err(parcel_undecided(id, &order)),
        // It charges before it delivers, so its present battery says nothing about the way back.
        (Some(order), Some(ParcelChoice::Deliver)) if drone.keeps_parcel() => {
            (drone.moved(order.destination, FULL_PCT, false), None)
        }
        (Some(order), Some(ParcelChoice::Deliver)) => (after_delivery(app, &drone, &order, &zones), None),
        (Some(order), Some(ParcelChoice::Return)) => (drone, Some(order.id)),
    };
    let charger = reachable(app, &start, chosen, &zones)?;
    let delivers_first = returned.is_none();
    let turn = |drone: Drone| {
        if delivers_first && drone.keeps_parcel() {
            return drone;
        }
        drone.sent_home(charger).unwrap_or(drone)
    };
    let recalled = |drone: &Drone| check_reporting(drone).map(|()| turn(drone.recalled(chosen, app.now())));
    let drone = if let Some(order) = returned {
        return_parcel(app, id, &order, request.reason.as_ref(), &recalled, warnings).await?;
        records::update(app, id, &|drone| Ok(turn(drone.clone()))).await?
    } else {
        if request.reason.is_some() {
            warnings.add("reason is ignored: no parcel is returned");
        }
        records::update(app, id, &recalled).await?
    };
    tracing::info!(drone = id, "recalled");
    Ok(drone)
}

/// Fails the order. Its drone is taken out of service first, so that it never starts another order with this parcel on board.
async fn return_parcel(
    app: &App,
    drone_id: &str,
    order_id: &str,
    reason: Option<&Note>,
    recalled: &(dyn Fn(&Drone) -> Result<Drone, ApiError> + Sync),
    warnings: &Warnings,
) -> Result<(), ApiError> {
    let own_words = |text: &str| {
        text.parse::<Note>()
            .map_err(|error| ApiError::internal(error.to_string()))
    };
    let carries = format!("has the parcel of order {order_id} on board");
    let note = reason
        .cloned()
        .map_or_else(|| own_words("the drone brings the parcel to a charger"), Ok)?;
    let change = |drone: &Drone| {
        let reason = own_words(&with_former_reason(&carries, drone))?;
        recalled(&drone.taken_out(Some(&reason), app.now()))
    };
    records::update(app, drone_id, &change).await?;
    match end::end(app, order_id, Ending::Failed, REASON_DRONE_RECALLED, &note).await {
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
async fn parcel_of(app: &App, drone: &Drone) -> Result<Option<Delivery>, ApiError> {
    let Some(key) = drone.order_id().map(keys::delivery) else {
        return Ok(None);
    };
    let order = listing::read(|| app.kv.get::<Delivery>(&key)).await?;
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
fn after_delivery(app: &App, drone: &Drone, order: &Delivery, zones: &ZonesConfig) -> Drone {
    let spent_pct = zones.way_km(drone.pos, order.destination) * app.energy.battery_per_km;
    drone.moved(order.destination, drone.battery - spent_pct, false)
}

/// The chosen charger or else the nearest, if the battery is enough for it.
fn reachable(app: &App, drone: &Drone, chosen: Option<Point>, zones: &ZonesConfig) -> Result<Point, ApiError> {
    let nearest = zones.nearest_charge(drone.pos).map(|(charger, _)| charger);
    let charger = chosen.or(nearest);
    let charger = charger.ok_or_else(|| ApiError::conflict("no charger can be reached now"))?;
    if app.energy.may_send(drone, charger, zones) {
        return Ok(charger);
    }
    let km = zones.km_to_charge(drone.pos, charger);
    let obstacle = if km.is_finite() {
        let needed_pct = app.energy.needed_pct(km);
        format!(
            "{km:.1} km need {needed_pct:.0}% of battery, and it has {:.0}%",
            drone.battery
        )
    } else {
        "no-fly zones cover it or block every route".to_owned()
    };
    let name = ChargerChoice::of(charger, zones);
    let detail = format!("drone {} cannot reach the charger {name}: {obstacle}", drone.id);
    Err(ApiError::conflict(detail))
}
