//! `/reporting/…`

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use jobs::DbError;
use serde::Deserialize;
use serde_json::{Value, json};
use service::http::{ApiError, Json, Path, Warnings, detached};
use uuid::Uuid;

use super::{Answer, App, limiting};
use crate::caller::Caller;
use crate::reporting::{self, DAY_MS, ListedSubscription, ReportType, Subscription};

/// The body of `POST /reporting/deliver`.
#[derive(Debug, Deserialize)]
pub(super) struct Demand {
    subscription_id: String,
    report_type: ReportType,
    /// A month or a day in the subscription's time zone; otherwise the last 24 hours.
    report_period: Option<String>,
}

pub(super) async fn subscribe(
    State(app): State<Arc<App>>,
    caller: Caller,
    warnings: Warnings,
    Json(subscription): Json<Subscription>,
) -> Result<Response, ApiError> {
    limiting::FILTERS.reject_misspelt(&warnings)?;
    if subscription.is_real_time_by_default() {
        limiting::SCHEDULE.reject_misspelt(&warnings)?;
    }
    if !subscription.is_paused() {
        limiting::STATUS.reject_misspelt(&warnings)?;
    }
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    subscription.check(now)?;
    let (answer, channels) = (subscription.clone(), app.channels.clone());
    let (is_new, creator) = detached(async move {
        let stored = app
            .store
            .write(move |tx| subscription.store(tx, &vault, &channels, &caller, now))
            .await?;
        app.look_for_subscribers().await;
        Ok(stored)
    })
    .await?;
    answer.warn(creator, now, &warnings);
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(answer)).into_response())
}

pub(super) async fn subscriptions(
    State(app): State<Arc<App>>,
    caller: Caller,
    Path(subscriber): Path<String>,
) -> Result<Json<Vec<ListedSubscription>>, ApiError> {
    let vault = Arc::clone(&app.vault);
    app.store
        .read(move |tx| Ok(reporting::of_subscriber(tx, &vault, &caller, &subscriber)?))
        .await
        .map(Json)
}

/// Makes a report now.
pub(super) async fn deliver(
    State(app): State<Arc<App>>,
    caller: Caller,
    warnings: Warnings,
    Json(demand): Json<Demand>,
) -> Result<Response, ApiError> {
    app.need_room()?;
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    let chain = caller.chain.clone();
    let subscription = app
        .store
        .read(move |tx| reporting::named(tx, &vault, &caller, &demand.subscription_id))
        .await?;
    let period = match &demand.report_period {
        Some(period) => subscription.named_period(period, now, &warnings)?,
        None => now - DAY_MS..now,
    };
    let kind = demand.report_type;
    let report = subscription.report(&app.reports, kind, period, &warnings).await?;
    let (vault, key) = (Arc::clone(&app.vault), Uuid::now_v7().to_string());
    let answer = app.store
        .write(move |tx| {
            let id = subscription.send(&key, (kind, &report), &chain, tx, &vault, now)?;
            let deliveries = tx.query(
                "SELECT id FROM distribution_deliveries WHERE distribution_id = $1 ORDER BY id",
                &[(&id).into()],
            )?;
            let deliveries = deliveries.iter().map(|row| row.get(0)).collect::<Result<Vec<String>, DbError>>()?;
            Ok(json!({ "delivery_id": deliveries.first(), "delivery_ids": deliveries, "report_id": id, "status": "accepted" }))
        })
        .await?;
    Ok((StatusCode::ACCEPTED, Json(answer)).into_response())
}

pub(super) async fn delivery_status(State(app): State<Arc<App>>, caller: Caller, Path(id): Path<String>) -> Answer {
    app.store
        .read(move |tx| reporting::delivery_status(tx, &caller, &id))
        .await
        .map(Json::<Value>)
}
