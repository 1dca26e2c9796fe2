//! `GET /damage` lists keys with corrupt replicas, and `POST /damage/rescue` recovers one that has lost its quorum.

use std::time::Duration;

use axum::extract::State;
use kv_api::{DamageReport, DamagedKey, KeyKind, MAX_DAMAGE_REPORT_KEYS, RescueAnswer, RescueBody};
use register::Key;
use service::http::{ApiError, Json, Warnings, detached};
use tokio::time::Instant;

use super::errors::{RETRY_AFTER_SEC, not_started, rule_error};
use super::ring_change::reject_options;
use super::state::Api;
use crate::background::damage::listing::{DamageListing, Damaged};
use crate::background::damage::rescue::{self, RescueError};
use crate::coordinator::Coordinator;

/// How long a report searches long lists for unrestorable keys.
const SEARCH_TIME: Duration = Duration::from_secs(2);

pub(super) async fn list(State(api): State<Api>) -> Result<Json<DamageReport>, ApiError> {
    let coordinator = &*api.coordinator()?;
    let _permit = coordinator.admit(1).await.map_err(|e| not_started(&e))?;
    let (mut listing, mut report, started) = (DamageListing::new(coordinator), DamageReport::default(), Instant::now());
    while let Some(page) = listing.next().await {
        report.keys.extend(page.iter().map(|damaged| entry(coordinator, damaged)));
        report.keys.sort_by_key(|key| key.restorable);
        report.truncated |= report.keys.len() > MAX_DAMAGE_REPORT_KEYS;
        report.keys.truncate(MAX_DAMAGE_REPORT_KEYS);
        if report.truncated && started.elapsed() > SEARCH_TIME {
            break;
        }
    }
    Ok(Json(report))
}

fn entry(coordinator: &Coordinator, damaged: &Damaged) -> DamagedKey {
    let name = |node: &usize| coordinator.ring.backends()[*node].name.to_string();
    DamagedKey {
        key: damaged.key.name().to_owned(),
        kind: match &damaged.key {
            key if key.is_data() => KeyKind::Data,
            key if key.is_ring() => KeyKind::Ring,
            _ => KeyKind::Lock,
        },
        nodes: damaged.above_by_node.keys().map(name).collect(),
        restorable: damaged.is_restorable(coordinator),
    }
}

pub(super) async fn rescue(
    State(api): State<Api>,
    warnings: Warnings,
    Json(body): Json<RescueBody>,
) -> Result<Json<RescueAnswer>, ApiError> {
    reject_options(&warnings, "")?;
    kv_api::check_key(&body.key).map_err(|e| rule_error(&e))?;
    let key = match body.kind {
        KeyKind::Data => Key::data(&body.key),
        KeyKind::Lock => Key::lock(&body.key),
        KeyKind::Ring => Key::ring(&body.key),
    };
    let coordinator = api.coordinator()?;
    let permit = coordinator.admit(1).await.map_err(|e| not_started(&e))?;
    detached(Box::pin(async move {
        let _permit = permit;
        Ok(Json(rescue::rescue(&coordinator, &key).await?))
    }))
    .await
}

impl From<RescueError> for ApiError {
    fn from(error: RescueError) -> Self {
        let detail = error.to_string();
        match error {
            RescueError::NotNeeded(_) => Self::conflict(detail).with_field("key"),
            RescueError::Interrupted(_) => Self::unavailable(detail).retry_after_sec(RETRY_AFTER_SEC),
        }
    }
}
