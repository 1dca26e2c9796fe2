//! `/destinations/…`

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use requests::checks::{period, show_time};
use serde::Deserialize;
use serde_json::{Value, json};
use service::auth::Principal;
use service::http::{ApiError, Json, Path, Query, Warnings, detached};

use super::{Answer, App, limiting};
use crate::audit;
use crate::caller::Caller;
use crate::channels::Protocol;
use crate::destination::{self, Destination, DestinationStatus, Registration};
use crate::distribution::{self, NewDistribution, PriorityName, Receiver};
use crate::quota;

/// The query of `GET /destinations/list`.
#[derive(Debug, Deserialize)]
pub(super) struct ListQuery {
    status: Option<DestinationStatus>,
    protocol: Option<Protocol>,
}

fn shown(destination: &Destination) -> Value {
    json!({
        "destination_id": destination.id,
        "name": destination.name,
        "description": destination.description,
        "protocol": destination.configuration.protocol.name(),
        "status": destination.status.name(),
        "health_status": health_status(destination),
        "last_health_check": destination.checked_at.map(show_time),
        "last_used": destination.last_used.map(show_time),
        "usage_count": destination.usage_count,
        "tags": destination.tags,
        "creator": destination.creator,
    })
}

fn health_status(destination: &Destination) -> &'static str {
    match destination.is_healthy.filter(|_| destination.health_check.is_some()) {
        None => "unknown",
        Some(true) => "healthy",
        Some(false) => "unhealthy",
    }
}

/// The response of `register` and `rotate-secret`. No other response contains the secret.
fn with_secret(destination: &Destination) -> Value {
    json!({
        "destination_id": destination.id,
        "name": destination.name,
        "status": destination.status.name(),
        "registered_at": show_time(destination.created_at),
        "last_health_check": destination.checked_at.map(show_time),
        "health_status": health_status(destination),
        "secret": destination.secret,
    })
}

pub(super) async fn register(
    State(app): State<Arc<App>>,
    caller: Caller,
    warnings: Warnings,
    Json(registration): Json<Registration>,
) -> Result<Response, ApiError> {
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    let destination = registration.into_destination(caller.creator, &app.channels, &vault, now)?;
    destination.warn(&warnings);
    let answer = with_secret(&destination);
    detached(async move {
        app.store
            .write(move |tx| {
                destination.store("register", tx, &vault, &caller.tenant, now)?;
                quota::check(tx, "destinations", &caller)
            })
            .await?;
        app.look_for_subscribers().await;
        Ok(())
    })
    .await?;
    Ok((StatusCode::CREATED, Json(answer)).into_response())
}

pub(super) async fn update(
    State(app): State<Arc<App>>,
    principal: Principal,
    caller: Caller,
    Path(id): Path<String>,
    warnings: Warnings,
    Json(change): Json<Registration>,
) -> Answer {
    let (vault, channels, now) = (Arc::clone(&app.vault), app.channels.clone(), app.clock.now());
    let changed = detached(async move {
        let changed = app
            .store
            .write(move |tx| {
                let old = destination::owned(tx, &vault, &caller, &id)?;
                if !principal.is_open() {
                    change.check_move(&old.configuration)?;
                }
                let changed = change.clone().applied_to(old, caller.creator, &channels, now)?;
                changed.store("update", tx, &vault, &caller.tenant, now)?;
                jobs::queue::resume(tx, &changed.id, now)?;
                Ok(changed)
            })
            .await?;
        app.look_for_subscribers().await;
        Ok(changed)
    })
    .await?;
    changed.warn(&warnings);
    Ok(Json(shown(&changed)))
}

pub(super) async fn list(State(app): State<Arc<App>>, caller: Caller, Query(query): Query<ListQuery>) -> Answer {
    let vault = Arc::clone(&app.vault);
    let all = app
        .store
        .read(move |tx| Ok(destination::all(tx, &vault, &caller)?))
        .await?;
    let ListQuery { status, protocol } = query;
    let fits = |destination: &&Destination| {
        let has_protocol = protocol.is_none_or(|protocol| protocol == destination.configuration.protocol);
        has_protocol && status.is_none_or(|status| status == destination.status)
    };
    let found: Vec<Value> = all.iter().filter(fits).map(shown).collect();
    let count = found.len();
    Ok(Json(json!({
        "destinations": found,
        "pagination": { "total_count": count, "limit": count, "offset": 0, "has_more": false },
    })))
}

pub(super) async fn rotate_secret(State(app): State<Arc<App>>, caller: Caller, Path(id): Path<String>) -> Answer {
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    let secret = vault
        .new_webhook_secret()
        .map_err(|error| ApiError::internal(error.to_string()))?;
    let rotated = app
        .store
        .write(move |tx| {
            let destination = destination::owned(tx, &vault, &caller, &id)?.rotated(secret.clone(), now);
            destination.store("rotate_secret", tx, &vault, &caller.tenant, now)?;
            Ok(with_secret(&destination))
        })
        .await?;
    Ok(Json(rotated))
}

/// The body of `POST /destinations/{id}/replay`.
#[derive(Debug, Deserialize)]
pub(super) struct Period {
    from: String,
    to: Option<String>,
}

/// Retries the deliveries that failed in a period, such as an outage of the receiver.
pub(super) async fn replay(
    State(app): State<Arc<App>>,
    caller: Caller,
    Path(id): Path<String>,
    warnings: Warnings,
    Json(failed): Json<Period>,
) -> Answer {
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    if failed.to.is_none() {
        limiting::TO.reject_misspelt(&warnings)?;
    }
    let between = period(("from", Some(&failed.from)), ("to", failed.to.as_deref()))?;
    let replayed = app
        .store
        .write(move |tx| {
            let destination = destination::owned(tx, &vault, &caller, &id)?;
            let replayed = distribution::replay_to(tx, &vault, &id, between.clone(), now)?;
            // Only staff see the entries about the single distributions.
            if replayed > 0 && caller.creator.is_customer() {
                let (resource, details) = (("destination", id.as_str()), json!({ "replayed": replayed }));
                audit::note_as(
                    destination.creator,
                    tx,
                    &caller.tenant,
                    "replay",
                    resource,
                    &details,
                    now,
                )?;
            }
            Ok(replayed)
        })
        .await?;
    Ok(Json(json!({ "replayed": replayed })))
}

/// Sends a distribution of the type `test` to this destination alone.
pub(super) async fn test(State(app): State<Arc<App>>, caller: Caller, Path(id): Path<String>) -> Answer {
    app.need_room()?;
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    let sent = app
        .store
        .write(move |tx| {
            let destination = destination::owned(tx, &vault, &caller, &id)?;
            let payload = r#"{"message":"This is a test."}"#;
            let distribution = NewDistribution {
                priority: PriorityName::High,
                max_retries: Some(0),
                creator: caller.creator,
                chain: Some(&caller.chain),
                ..NewDistribution::new(&caller.tenant, "test", payload, now)
            };
            let receiver = Receiver {
                creator: destination.creator,
                ..Receiver::registered(&destination.id, &destination.name)
            };
            Ok(distribution.store(tx, &[receiver], now)?)
        })
        .await?;
    Ok(Json(
        json!({ "distribution_id": sent, "tracking_url": format!("/api/v1/distribution/{sent}/status") }),
    ))
}
