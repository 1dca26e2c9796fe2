//! The routes, and the translation between HTTP and the rest of the gateway.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Redirect, Response};
use bytes::Bytes;
use domain::delivery::Delivery;
use futures_util::StreamExt;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderMap, HeaderValue, StatusCode};
use serde::Serialize;
use serde_json::{Value, json};
use service::auth::{Principal, Right};
use service::http::{ApiError, FixedBody, Json, Path, Query, Routes, Warnings, body_text, detached, health, packed};
use tokio::time::timeout;

use crate::app::App;
use crate::feed::EventsQuery;
use crate::listing::ListQuery;
use crate::order_body::parse_order;
use crate::playback::PlaybackQuery;
use crate::sender::Sender;
use crate::submit::idempotency_key;
use crate::{cancel, feed, openapi, page, submit, visibility};

/// Largest order, in bytes. A typical one has about 150.
pub(crate) const ORDER_MAX_BYTES: usize = 64 * 1024;
/// How much of a too large body is read and discarded. Closing the connection earlier could keep the client
/// from seeing the answer.
const DISCARD_MAX_BYTES: usize = 8 << 20;
/// Longest time a client may take to send an order.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Events in the answer of `/stats`.
const RECENT_SHOWN: usize = 20;

type Shared = State<Arc<App>>;

/// The gateway's own routes.
pub(crate) fn routes(pages: page::Pages) -> Routes<Arc<App>> {
    let serve = |page: page::Page| move |headers: HeaderMap| async move { page.answer(&headers) };
    let file = async |Path(file): Path<String>, headers: HeaderMap| page::file(&file, &headers);
    let versioned = async |Path((version, file)): Path<(String, String)>, headers: HeaderMap| {
        page::versioned(&version, &file, &headers)
    };
    Routes::new()
        .get("/", Right::Public, async || Redirect::temporary("/dashboard"))
        .get("/dashboard", Right::Public, serve(pages.dashboard))
        .get("/track/{id}", Right::Public, serve(pages.tracking))
        .get("/dashboard/", Right::Public, async || Redirect::permanent("/dashboard"))
        .get("/dashboard/{file}", Right::Public, file)
        .get("/dashboard/{version}/{file}", Right::Public, versioned)
        .get("/health", Right::Public, health)
        .get("/zones", Right::ReadOne, zones)
        .get("/deliveries", Right::ReadOwn, list_deliveries)
        .post("/deliveries", Right::Order, create_delivery)
        .get("/deliveries/{id}", Right::ReadOne, get_delivery)
        .delete("/deliveries/{id}", Right::ChangeOwn, cancel_delivery)
        .get("/deliveries/{id}/route", Right::ReadOne, delivery_route)
        .get("/drones", Right::View, list_drones)
        .get("/drones/{id}", Right::ReadOne, get_drone)
        .get("/stats", Right::View, show_stats)
        .get("/events", Right::ReadOwn, events)
        .get("/playback", Right::View, playback)
        .get("/openapi.json", Right::Public, openapi::openapi)
        .get("/docs", Right::Public, openapi::docs)
}

async fn create_delivery(
    State(app): Shared,
    principal: Principal,
    warnings: Warnings,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    let checked = async {
        let key = idempotency_key(&headers)?;
        let body = read_body(body).await?;
        let sender = Sender::new(principal, &headers, &warnings)?;
        let text = body_text(packed(&headers), &body, ORDER_MAX_BYTES)?;
        Ok::<_, ApiError>((key, sender, parse_order(&text, &warnings)?))
    };
    let (key, sender, order) = checked.await.inspect_err(|_| {
        app.counters.refused.inc();
    })?;
    let reference = order.reference.clone();
    let accepted = detached(async move { submit::submit(&app, &sender, &order, key).await }).await?;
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
    Ok((status, [(LOCATION, location)], record(accepted.record)).into_response())
}

async fn read_body(body: Body) -> Result<Vec<u8>, ApiError> {
    timeout(BODY_TIMEOUT, async {
        let mut kept = Vec::new();
        let mut len = 0_usize;
        let mut chunks = body.into_data_stream();
        while let Some(chunk) = chunks.next().await {
            let chunk =
                chunk.map_err(|error| ApiError::malformed(format!("the request body could not be read: {error}")))?;
            len = len.saturating_add(chunk.len());
            if len <= ORDER_MAX_BYTES {
                kept.extend_from_slice(&chunk);
            } else if len > DISCARD_MAX_BYTES {
                break;
            }
        }
        if len > ORDER_MAX_BYTES {
            let detail = format!("the request body is larger than {ORDER_MAX_BYTES} bytes, the most an order may have");
            return Err(ApiError::too_large(detail));
        }
        Ok(kept)
    })
    .await
    .unwrap_or_else(|_| {
        let detail = format!("the request body did not arrive within {} s", BODY_TIMEOUT.as_secs());
        Err(ApiError::new(StatusCode::REQUEST_TIMEOUT, detail))
    })
}

async fn list_deliveries(
    State(app): Shared,
    principal: Principal,
    Query(query): Query<ListQuery>,
) -> Result<Response, ApiError> {
    app.listing
        .deliveries(query, visibility::only_tenant(&principal))
        .await
        .map(ready_json)
}

async fn get_delivery(State(app): Shared, principal: Principal, Path(id): Path<String>) -> Result<Response, ApiError> {
    visibility::delivery(&app.listing, &principal, &id).await.map(record)
}

/// The parcel's way round the no-fly zones as they are now.
async fn delivery_route(
    State(app): Shared,
    principal: Principal,
    Path(id): Path<String>,
) -> Result<Json<Value>, ApiError> {
    let record = visibility::delivery(&app.listing, &principal, &id).await?;
    let Delivery {
        origin, destination, ..
    } = serde_json::from_str(record.get())
        .map_err(|error| ApiError::internal(format!("the record of delivery {id} cannot be read: {error}")))?;
    let way = app.zones.known().no_fly.way(origin, destination);
    let points = [&[origin], way.bends(), &[destination]].concat();
    Ok(Json(json!({"km": way.km(), "points": points})))
}

async fn cancel_delivery(
    State(app): Shared,
    principal: Principal,
    Path(id): Path<String>,
) -> Result<Response, ApiError> {
    visibility::check_cancellation(&app.listing, &principal, &id).await?;
    detached(async move { cancel::cancel(&app, &id).await })
        .await
        .map(record)
}

async fn list_drones(State(app): Shared) -> Result<Response, ApiError> {
    app.listing.drones().await.map(|drones| ready_json(drones.body.clone()))
}

async fn get_drone(State(app): Shared, principal: Principal, Path(id): Path<String>) -> Result<Response, ApiError> {
    visibility::drone(&app.listing, &principal, &id).await.map(record)
}

async fn zones(State(app): Shared) -> Result<Response, ApiError> {
    detached(async move { app.zones.load().await.map_err(|error| crate::error::api_error(&error)) })
        .await
        .map(|zones| record(&*zones))
}

async fn show_stats(State(app): Shared) -> Result<Json<Value>, ApiError> {
    let (counts, drones) = tokio::try_join!(app.stats.counts(), app.listing.drones())?;
    let now = app.now();
    Ok(Json(json!({
        "now": now,
        "deliveries": counts,
        "latency": app.feed.latencies(now),
        "fleet": drones.by_status,
        "recent_events": app.recent.newest(RECENT_SHOWN),
    })))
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

/// A response that is a stored record. Clients compare and copy these, so warnings go into the headers alone.
fn record(record: impl Serialize) -> Response {
    (Extension(FixedBody), Json(record)).into_response()
}

/// A response whose body is JSON text already.
fn ready_json(body: Bytes) -> Response {
    ([(CONTENT_TYPE, HeaderValue::from_static("application/json"))], body).into_response()
}
