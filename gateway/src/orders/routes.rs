//! `/deliveries`: the routes that place, read and cancel orders, and their handlers.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use domain::delivery::Delivery;
use domain::geo::Point;
use domain::order::NewOrder;
use http::header::LOCATION;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use schemars::JsonSchema;
use serde::Serialize;
use service::auth::{Principal, Right};
use service::http::route::{Route, delete, get, post};
use service::http::{ApiError, BodyFormat, Effect, Json, Path, Query, Warnings, body_text, detached};

use super::body::parse_order;
use super::listing::{Deliveries, ListQuery};
use super::sender::Sender;
use super::submit::{IDEMPOTENCY_KEY_NAME, IdempotencyKey, idempotency_key};
use super::{Orders, cancel, submit, visibility};
use crate::api::body::BodyLimit;
use crate::api::handler::{EXAMPLE_ID, Id, Record, only_tenant, raw_json, record};

/// Largest order, in bytes. A typical one has about 150.
pub(crate) const ORDER_MAX_BYTES: usize = 64 * 1024;
const ORDER_BODY: BodyLimit =
    BodyLimit { what: "an order", max_bytes: ORDER_MAX_BYTES, timeout: Duration::from_secs(10) };

/// A parcel's route around the no-fly zones.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Route")]
struct DeliveryRoute {
    /// Its length in kilometres.
    km: f64,
    /// The origin, the turning points, and the destination.
    points: Vec<Point>,
}

pub(crate) fn routes() -> [Route<Arc<Orders>>; 5] {
    [
        get("/deliveries", Right::ReadOwn, list_deliveries)
            .doc("listDeliveries", "List deliveries, newest first")
            .response::<Deliveries<'_, Delivery>>(200, "One page")
            .errors(&[422]),
        post("/deliveries", Right::Order, create_delivery)
            .effect(Effect::Create)
            .doc("createDelivery", "Order a delivery")
            .header::<IdempotencyKey>(
                IDEMPOTENCY_KEY_NAME,
                "Makes the request safe to retry. The first order with a key gets 201, and a repetition within a day gets 200 \
                 and the same id. A different order with the same key gets 422. A key that begins with `ordergen-` marks a made-up \
                 order, which gets 409 if the data are real",
            )
            .request::<NewOrder>()
            .returns(201, "Stored on two nodes. It will end as delivered, failed or cancelled")
            .returns(200, "The current record of the earlier order with this key")
            .response_header(201, "Location", "The path of the delivery")
            .response_header(200, "Location", "The path of the delivery")
            .errors(&[409, 422]),
        get("/deliveries/{id}", Right::ReadOne, get_delivery)
            .doc("getDelivery", "Get a delivery")
            .example("id", EXAMPLE_ID)
            .response::<Delivery>(200, "Its record")
            .errors(&[404, 422]),
        delete("/deliveries/{id}", Right::ChangeOwn, cancel_delivery)
            .doc("cancelDelivery", "Cancel a delivery before its pick-up")
            .example("id", EXAMPLE_ID)
            .returns(200, "Cancelled, by this request or an earlier one. Its drone is free")
            .errors(&[404, 409, 422]),
        get("/deliveries/{id}/route", Right::ReadOne, delivery_route)
            .doc("getRoute", "Get a parcel's route")
            .example("id", EXAMPLE_ID)
            .returns(200, "The route around the current no-fly zones")
            .errors(&[404, 409, 422]),
    ]
}

async fn create_delivery(
    State(orders): State<Arc<Orders>>,
    principal: Principal,
    warnings: Warnings,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, [(HeaderName, HeaderValue); 1], Record<Delivery>), ApiError> {
    let checked = async {
        let key = idempotency_key(&headers)?;
        let body = ORDER_BODY.read(body).await?;
        let sender = Sender::new(principal, key.as_ref().is_some_and(IdempotencyKey::is_made_up), &headers, &warnings)?;
        let text = body_text(BodyFormat::of(&headers), &body, ORDER_MAX_BYTES)?;
        Ok::<_, ApiError>((key, sender, parse_order(&text, &warnings)?))
    };
    let (key, sender, order) = checked.await.inspect_err(|_| {
        orders.counters.rejected.inc();
    })?;
    orders.zones.catch_up_for(&order).await.inspect_err(|_| {
        orders.counters.unavailable.inc();
    })?;
    let reference = order.reference.clone();
    let accepted = detached(async move { submit::submit(&orders, &sender, &order, key).await }).await?;
    if reference.is_some() && reference.as_ref() != accepted.record.reference.get() {
        warnings.add("reference is ignored: the Idempotency-Key belongs to an earlier order with another reference");
    }
    let status = if accepted.is_new { StatusCode::CREATED } else { StatusCode::OK };
    let location = HeaderValue::try_from(format!("/deliveries/{}", accepted.record.id))
        .map_err(|_| ApiError::internal(format!("the stored id {:?} is not a valid order id", accepted.record.id)))?;
    Ok((status, [(LOCATION, location)], record(accepted.record)))
}

async fn list_deliveries(
    State(orders): State<Arc<Orders>>,
    principal: Principal,
    warnings: Warnings,
    Query(query): Query<ListQuery>,
) -> Result<Response, ApiError> {
    orders.listing.deliveries(query, only_tenant(&principal), orders.now(), &warnings).await.map(raw_json)
}

async fn get_delivery(
    State(orders): State<Arc<Orders>>,
    principal: Principal,
    Path(Id(id)): Path<Id>,
) -> Result<Response, ApiError> {
    let stored = visibility::delivery(&orders.listing, &principal, &id).await?;
    Ok(record(stored).into_response())
}

async fn delivery_route(
    State(orders): State<Arc<Orders>>,
    principal: Principal,
    Path(Id(id)): Path<Id>,
) -> Result<Json<DeliveryRoute>, ApiError> {
    let record = visibility::delivery(&orders.listing, &principal, &id).await?;
    let Delivery { origin, destination, .. } = serde_json::from_str(record.get())
        .map_err(|error| ApiError::internal(format!("the record of delivery {id} cannot be read: {error}")))?;
    orders.zones.wait_until_read().await?;
    let zones = orders.zones.in_force(orders.now());
    let way = zones.way(origin, destination);
    // A route may lead out of a zone, but never into one.
    if !way.exists() || zones.no_fly.zone_of(destination).is_some() {
        let detail = format!("delivery {id} has no route: no-fly zones enclose its origin or its destination");
        return Err(ApiError::new(StatusCode::CONFLICT, detail));
    }
    let points = [&[origin], way.bends(), &[destination]].concat();
    Ok(Json(DeliveryRoute { km: way.km(), points }))
}

async fn cancel_delivery(
    State(orders): State<Arc<Orders>>,
    principal: Principal,
    Path(Id(id)): Path<Id>,
) -> Result<Record<Delivery>, ApiError> {
    visibility::check_cancellation(&orders.listing, &principal, &id).await?;
    detached(async move { cancel::cancel(&orders, &id).await }).await.map(record)
}
