//! `/alerts`: lists alerts, and acknowledges lost parcels.

use std::sync::Arc;

use axum::extract::State;
use domain::alert::{Alert, AlertId, AlertKind, AlertList, lost_parcel_key};
use domain::keys::{self, ENDED_ALERT_PREFIX};
use kv_client::KvError;
use schemars::JsonSchema;
use serde::Deserialize;
use service::auth::{Principal, Right};
use service::http::route::{Route, get, post};
use service::http::{ApiError, Json, Path, Query, detached};
use tokio::time::timeout;

use super::Alerts;
use super::conditions::{kv_unavailable, no_dispatcher, no_quorum};
use super::store::ALERTS_MAX;
use crate::api::handler::EXAMPLE_ID;
use crate::kv::error::api_error;
use crate::kv::retry::{Budget, REQUEST_TIMEOUT};

/// Alerts of each kind in a list, unless the request has a `limit`.
const LIMIT_DEFAULT: usize = 20;
const LIMIT_MAX: usize = 1_000;
/// The newest ended alerts that are read for a list.
const ENDED_READ_MAX: usize = 5_000;

/// Query of `GET /alerts`.
#[derive(Debug, Deserialize, JsonSchema)]
struct AlertQuery {
    /// Only alerts of this kind.
    kind: Option<AlertKind>,
    /// The largest number of alerts of each kind to return.
    #[schemars(range(min = 0, max = LIMIT_MAX), extend("default" = LIMIT_DEFAULT))]
    limit: Option<usize>,
    /// List the alerts about drones, parcels and orders that have ended in the last 30 days, instead of those that last.
    #[serde(default)]
    ended: bool,
}

pub(crate) fn routes() -> [Route<Arc<Alerts>>; 3] {
    [
        get("/alerts", Right::View, list)
            .doc("listAlerts", "List what is wrong now")
            .returns(200, "The alerts. While the KV is down: `kv_unavailable`, and those last read")
            .errors(&[422]),
        get("/alerts/{id}", Right::View, show)
            .doc("getAlert", "Get an alert that lasts, or has ended in the last 30 days")
            .example("id", EXAMPLE_ID)
            .errors(&[404, 422]),
        post("/alerts/{id}/acknowledge", Right::Operate, acknowledge)
            .doc("acknowledgeAlert", "Acknowledge a lost parcel, which ends its alert")
            .example("id", EXAMPLE_ID)
            .returns(200, "Acknowledged, by this request or an earlier one")
            .errors(&[404, 409, 422]),
    ]
}

async fn list(State(alerts): State<Arc<Alerts>>, Query(query): Query<AlertQuery>) -> Result<Json<AlertList>, ApiError> {
    let limit = query.limit.unwrap_or(LIMIT_DEFAULT);
    if limit > LIMIT_MAX {
        let detail = format!("limit: got {limit}; expected a whole number from 0 to {LIMIT_MAX}");
        return Err(ApiError::invalid(detail).with_field("limit"));
    }
    let is_wanted = |alert: &Alert| query.kind.is_none_or(|kind| kind == alert.kind);
    if !query.ended {
        return Ok(Json(active(&alerts, limit, is_wanted).await));
    }
    let (items, is_truncated) = ended(&alerts).await?;
    let wanted = items.iter().filter(|alert| is_wanted(alert));
    Ok(Json(AlertList::new(wanted, limit, is_truncated)))
}

async fn show(State(alerts): State<Arc<Alerts>>, Path(id): Path<AlertId>) -> Result<Json<Alert>, ApiError> {
    find(&alerts, &id).await.map(Json)
}

async fn acknowledge(
    State(alerts): State<Arc<Alerts>>,
    principal: Principal,
    Path(id): Path<AlertId>,
) -> Result<Json<Alert>, ApiError> {
    detached(async move {
        let written = Budget::start().run(|| acknowledge_parcel(&alerts, &id, &principal.name)).await;
        let alert = match written {
            Ok(Some(alert)) => alert,
            Ok(None) => find(&alerts, &id).await?,
            Err(failure) if failure.outcome_unknown => {
                let detail = format!("alert {id} may have been acknowledged ({}); retry", failure.error);
                return Err(ApiError::outcome_unknown(detail));
            }
            Err(failure) => return Err(api_error(&failure.error)),
        };
        if alert.acknowledged.is_none() {
            let kind = alert.kind.name();
            let detail = format!(
                "alert {id} has the kind {kind}, which ends automatically; only parcel_lost can be acknowledged"
            );
            return Err(ApiError::conflict(detail));
        }
        Ok(Json(alert))
    })
    .await
}

/// All active alerts. It does not fail, because a failure of the KV is one of them.
async fn active(alerts: &Alerts, limit: usize, is_wanted: impl Fn(&Alert) -> bool) -> AlertList {
    let reads = async { tokio::try_join!(alerts.store.read(), no_dispatcher(&alerts.kv, &alerts.observer)) };
    let (read, no_quorum, slo_violation) = tokio::join!(
        timeout(REQUEST_TIMEOUT, reads),
        timeout(REQUEST_TIMEOUT, no_quorum(&alerts.kv)),
        alerts.slo_check.violation((alerts.clock)())
    );
    let no_quorum = no_quorum.ok().flatten();
    let (snapshot, more) = match read {
        Ok(Ok((snapshot, no_dispatcher))) => (snapshot, [no_quorum, no_dispatcher, slo_violation]),
        _ => {
            let outage = no_quorum.unwrap_or_else(|| kv_unavailable("the KV does not respond"));
            (alerts.store.last().unwrap_or_default(), [Some(outage), None, slo_violation])
        }
    };
    let more: Vec<Alert> = more.into_iter().flatten().collect();
    alerts.store.list(&snapshot, &more, limit, is_wanted)
}

/// The newest ended alerts, and whether there are more.
async fn ended(alerts: &Alerts) -> Result<(Vec<Alert>, bool), ApiError> {
    // Read in the order in which an alert moves, so that none is missed.
    let snapshot = alerts.store.read().await?;
    let unmoved = snapshot.stored.iter().map(|found| &found.value);
    let mut items: Vec<Alert> = unmoved.filter(|alert| alert.ended_at.is_some()).cloned().collect();
    let mut after = None;
    loop {
        let page = alerts.kv.scan::<Alert>(ENDED_ALERT_PREFIX, after.as_deref(), LIMIT_MAX, true).await;
        let page = page.map_err(|error| api_error(&error))?;
        after.clone_from(&page.next);
        items.extend(page.into_good().map(|found| found.value));
        if after.is_none() || items.len() >= ENDED_READ_MAX {
            break;
        }
    }
    items.sort_by(|a, b| a.id.cmp(&b.id));
    items.dedup_by(|a, b| a.id == b.id);
    Ok((items, after.is_some()))
}

/// An alert of any kind, active or ended.
async fn find(alerts: &Alerts, id: &AlertId) -> Result<Alert, ApiError> {
    let not_found = || ApiError::not_found("Alert not found");
    if AlertKind::ALL.iter().any(|kind| kind.name() == id.0) {
        let found = active(alerts, ALERTS_MAX, |alert| alert.id == *id).await;
        return found.items.into_iter().next().ok_or_else(not_found);
    }
    let snapshot = alerts.store.read().await?;
    if let Some(found) = snapshot.stored.iter().find(|found| found.value.id == *id) {
        return Ok(found.value.clone());
    }
    let ended = alerts.kv.get::<Alert>(&keys::ended_alert(&id.0)).await;
    let ended = ended.map_err(|error| api_error(&error))?;
    ended.map(|found| found.value).ok_or_else(not_found)
}

/// Ends the alert of a lost parcel, unless it has ended. `None` if its key is absent.
async fn acknowledge_parcel(alerts: &Alerts, id: &AlertId, by: &str) -> Result<Option<Alert>, KvError> {
    let key = lost_parcel_key(id);
    let Some(found) = alerts.kv.get::<Alert>(&key).await? else {
        return Ok(None);
    };
    if found.value.ended_at.is_some() {
        return Ok(Some(found.value));
    }
    let alert = found.value.acknowledged_by(by, (alerts.clock)());
    if !alerts.kv.cas_version(&key, Some(&found.version), &alert, None).await?.is_done() {
        let detail = format!("alert {id} changed while it was being acknowledged");
        return Err(KvError::Unavailable { detail });
    }
    tracing::info!(id = id.0, by, "alert acknowledged");
    Ok(Some(alert))
}
