//! The routes, and the translation between HTTP and the rest of the gateway.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Redirect, Response};
use bytes::Bytes;
use domain::delivery::Delivery;
use domain::geo::Point;
use domain::order::NewOrder;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use service::auth::{Principal, Right};
use service::http::openapi::SERVICE_TAG;
use service::http::route::{self, Route, delete, get, post};
use service::http::{ApiError, Json, Path, Query, Routes, Warnings, body_text, detached, packed};

use super::body::BodyLimit;
use super::handler::{EXAMPLE_ID, Id, Record, Shared, record};
use crate::app::App;
use crate::cluster::{self, DispatcherList};
use crate::dashboard::page;
use crate::dashboard::playback::{Playback, PlaybackQuery};
use crate::feed::{EventsQuery, LatencySummary};
use crate::orders::listing::{Deliveries, Drones, ListQuery, ZonedDrone};
use crate::orders::order_body::parse_order;
use crate::orders::sender::Sender;
use crate::orders::status::ReceivedEvent;
use crate::orders::submit::{IDEMPOTENCY_KEY_NAME, IdempotencyKey, idempotency_key};
use crate::orders::{cancel, submit, visibility};
use crate::stats::Counts;
use crate::{control, feed, openapi, zones};

/// Largest order, in bytes. A typical one has about 150.
pub(crate) const ORDER_MAX_BYTES: usize = 64 * 1024;
const ORDER_BODY: BodyLimit = BodyLimit {
    what: "an order",
    max_bytes: ORDER_MAX_BYTES,
    timeout: Duration::from_secs(10),
};
/// Events in the answer of `/stats`.
const RECENT_SHOWN: usize = 20;

/// A parcel's route around the no-fly zones.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Route")]
struct DeliveryRoute {
    /// Its length in kilometres.
    km: f64,
    /// The origin, the turning points, and the destination.
    points: Vec<Point>,
}

/// Counts, latencies and recent events.
#[derive(Serialize, JsonSchema)]
struct Stats {
    /// The gateway's time, Unix seconds.
    now: f64,
    deliveries: Counts,
    latency: LatencySummary,
    /// The number of drones by status.
    fleet: BTreeMap<String, usize>,
    /// Newest first.
    recent_events: Vec<ReceivedEvent>,
}

/// The gateway's own routes.
pub(crate) fn routes(pages: page::Pages) -> Routes<Arc<App>> {
    let serve = |page: page::Page| move |headers: HeaderMap| async move { page.answer(&headers) };
    let file = async |Path(names): Path<Vec<String>>, headers: HeaderMap| page::file(&names.join("/"), &headers);
    let reference = Arc::new(openapi::Reference::new(pages.needs_login));
    let docs =
        move |State(app): Shared, headers: HeaderMap| async move { reference.answer(&app.zones.known(), &headers) };
    let dispatchers = get("/cluster/dispatchers", Right::View, list_dispatchers)
        .doc("listDispatchers", "List the dispatchers, and when each was last seen");
    let track = get("/track/{id}", Right::Public, serve(pages.tracking))
        .doc("trackDelivery", "Show a delivery to its customer")
        .description("The page itself reports an unknown `id`.")
        .content(
            200,
            "text/html",
            "A page with the status, a map and the estimated time of arrival",
        )
        .errors(&[404]);
    let service = [
        route::health("/health"),
        route::document("/openapi.json", openapi::DOCUMENT),
        get("/docs", Right::Public, docs)
            .doc("getDocs", "Show the reference of all four APIs")
            .content(200, "text/html", "A page"),
    ];
    folder_routes()
        .get("/", Right::Public, async || Redirect::temporary("/dashboard"))
        .get("/dashboard", Right::Public, serve(pages.dashboard))
        .get("/dashboard/", Right::Public, async || Redirect::permanent("/dashboard"))
        .get("/dashboard/{file}", Right::Public, file)
        .get("/dashboard/{version}/{file}", Right::Public, file)
        .hidden()
        .group("deliveries", delivery_routes().into_iter().chain([track]))
        .group("deliveries", control::delivery_routes())
        .group("fleet", zones::routes().into_iter().chain(fleet_routes()))
        .group("fleet", control::fleet_routes())
        .group("watching", watching_routes())
        .group(cluster::TAG.0, [dispatchers])
        .group("alerts", crate::alerts::routes())
        .group(SERVICE_TAG, service)
}

/// A route for each folder of the dashboard. A single wildcard would make every path below `/dashboard/` public.
fn folder_routes() -> Routes<Arc<App>> {
    page::folders().into_iter().fold(Routes::new(), |routes, folder| {
        let file = move |Path((version, name)): Path<(String, String)>, headers: HeaderMap| async move {
            page::file(&format!("{version}/{folder}/{name}"), &headers)
        };
        routes.get(
            &format!("/dashboard/{{version}}/{folder}/{{file}}"),
            Right::Public,
            file,
        )
    })
}

fn delivery_routes() -> [Route<Arc<App>>; 5] {
    [
        get("/deliveries", Right::ReadOwn, list_deliveries)
            .doc("listDeliveries", "List deliveries, newest first")
            .response::<Deliveries<'_, Delivery>>(200, "One page")
            .errors(&[422]),
        post("/deliveries", Right::Order, create_delivery)
            .doc("createDelivery", "Order a delivery")
            .header::<IdempotencyKey>(
                IDEMPOTENCY_KEY_NAME,
                "Makes the request safe to retry. The first order with a key gets 201, and a repetition within a day gets 200 \
                 and the same id. A different order with the same key gets 422",
            )
            .request::<NewOrder>()
            .returns(201, "Stored on two nodes. It will end as delivered, failed or cancelled")
            .returns(200, "The current record of the earlier order with this key")
            .response_header(201, "Location", "The path of the delivery")
            .response_header(200, "Location", "The path of the delivery")
            .errors(&[422]),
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

fn fleet_routes() -> [Route<Arc<App>>; 2] {
    [
        get("/drones", Right::View, list_drones)
            .doc("listDrones", "List all drones")
            .response::<Drones>(200, "The fleet"),
        get("/drones/{id}", Right::ReadOne, get_drone)
            .doc("getDrone", "Get a drone")
            .example("id", "drone-1")
            .errors(&[404, 422]),
    ]
}

fn watching_routes() -> [Route<Arc<App>>; 4] {
    [
        get("/slo", Right::View, show_slo)
            .doc("getSlo", "Get the service level objectives in force")
            .description("Those of `SLO_FILE`, or the built-in ones at the gateway's `TIME_SCALE`. The response is a valid SLO file."),
        get("/stats", Right::View, show_stats).doc("getStats", "Get counts, latencies and recent events"),
        get("/events", Right::ReadOwn, events)
            .doc("getEvents", "Stream changes of drones, deliveries and the cluster")
            .header::<String>(
                "Last-Event-ID",
                "The id of the last event received. The stream resumes after it, or begins with a snapshot",
            )
            .content(
                200,
                "text/event-stream",
                "Server-Sent Events: `snapshot` (`at`, `drones`, `deliveries`, `cluster`), then `drones` and `deliveries` \
                 (`at`, `items`) and `cluster`",
            )
            .errors(&[422]),
        get("/playback", Right::View, playback)
            .doc("getPlayback", "Get the fleet and the counts at a moment of the last 15 minutes")
            .response::<Playback>(200, "The frame of that moment, or else the oldest, and some that follow")
            .errors(&[422]),
    ]
}

async fn create_delivery(
    State(app): Shared,
    principal: Principal,
    warnings: Warnings,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, [(HeaderName, HeaderValue); 1], Record<Delivery>), ApiError> {
    let checked = async {
        let key = idempotency_key(&headers)?;
        let body = ORDER_BODY.read(body).await?;
        let sender = Sender::new(principal, &headers, &warnings)?;
        let text = body_text(packed(&headers), &body, ORDER_MAX_BYTES)?;
        Ok::<_, ApiError>((key, sender, parse_order(&text, &warnings)?))
    };
    let (key, sender, order) = checked.await.inspect_err(|_| {
        app.counters.refused.inc();
    })?;
    app.zones.catch_up_for(&order).await.inspect_err(|_| {
        app.counters.unavailable.inc();
    })?;
    let (reference, weight_limit) = (order.reference.clone(), app.weight_limit);
    let accepted = detached(async move { submit::submit(&app, &sender, &order, key).await }).await?;
    weight_limit.warn(accepted.record.weight, &warnings);
    let kept = accepted.record.extra.get("reference").and_then(Value::as_str);
    if reference.is_some() && reference.as_deref() != kept {
        warnings.add("reference is ignored: the Idempotency-Key belongs to an earlier order with another reference");
    }
    let status = if accepted.first {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    let location = HeaderValue::try_from(format!("/deliveries/{}", accepted.record.id))
        .map_err(|_| ApiError::internal(format!("the stored id {:?} is not one of ours", accepted.record.id)))?;
    Ok((status, [(LOCATION, location)], record(accepted.record)))
}

async fn list_deliveries(
    State(app): Shared,
    principal: Principal,
    warnings: Warnings,
    Query(query): Query<ListQuery>,
) -> Result<Response, ApiError> {
    app.listing
        .deliveries(query, visibility::only_tenant(&principal), app.now(), &warnings)
        .await
        .map(ready_json)
}

async fn get_delivery(State(app): Shared, principal: Principal, Path(Id(id)): Path<Id>) -> Result<Response, ApiError> {
    let stored = visibility::delivery(&app.listing, &principal, &id).await?;
    Ok(record(stored).into_response())
}

async fn delivery_route(
    State(app): Shared,
    principal: Principal,
    Path(Id(id)): Path<Id>,
) -> Result<Json<DeliveryRoute>, ApiError> {
    let record = visibility::delivery(&app.listing, &principal, &id).await?;
    let Delivery {
        origin, destination, ..
    } = serde_json::from_str(record.get())
        .map_err(|error| ApiError::internal(format!("the record of delivery {id} cannot be read: {error}")))?;
    app.zones.wait_until_read().await?;
    let zones = app.zones.in_force(app.now());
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
    State(app): Shared,
    principal: Principal,
    Path(Id(id)): Path<Id>,
) -> Result<Record<Delivery>, ApiError> {
    visibility::check_cancellation(&app.listing, &principal, &id).await?;
    detached(async move { cancel::cancel(&app, &id).await })
        .await
        .map(record)
}

async fn list_drones(State(app): Shared) -> Result<Response, ApiError> {
    app.listing.drones().await.map(|drones| ready_json(drones.body.clone()))
}

async fn get_drone(
    State(app): Shared,
    principal: Principal,
    Path(Id(id)): Path<Id>,
) -> Result<Record<ZonedDrone>, ApiError> {
    visibility::drone(&app.listing, &principal, &id).await.map(record)
}

async fn show_stats(State(app): Shared) -> Result<Json<Stats>, ApiError> {
    let (counts, drones) = tokio::try_join!(app.stats.counts(), app.listing.drones())?;
    let now = app.now();
    Ok(Json(Stats {
        now,
        deliveries: counts,
        latency: app.feed.latencies(now),
        fleet: drones.by_status.clone(),
        recent_events: app.recent.newest(RECENT_SHOWN),
    }))
}

async fn show_slo(State(app): Shared) -> Result<Record<Arc<slo::Spec>>, ApiError> {
    Ok(record(Arc::clone(&app.slo)))
}

async fn list_dispatchers(State(app): Shared) -> Result<Json<Arc<DispatcherList>>, ApiError> {
    app.dispatchers.list().await.map(Json)
}

async fn events(
    State(app): Shared,
    principal: Principal,
    headers: HeaderMap,
    Query(query): Query<EventsQuery>,
) -> Result<Response, ApiError> {
    let tenant = visibility::only_tenant(&principal).map(str::to_owned);
    feed::events(Arc::clone(&app.feed), Arc::clone(&app.clock), &headers, &query, tenant)
}

async fn playback(State(app): Shared, Query(query): Query<PlaybackQuery>) -> Result<Response, ApiError> {
    let body = app.recording.read(query.at()?);
    body.map(ready_json)
        .map_err(|error| ApiError::internal(format!("the recording cannot be read: {error}")))
}

/// A response whose body is JSON text already, because it is shared or stored. Its route names the type.
fn ready_json(body: Bytes) -> Response {
    ([(CONTENT_TYPE, HeaderValue::from_static("application/json"))], body).into_response()
}
