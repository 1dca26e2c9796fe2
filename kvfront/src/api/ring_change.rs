//! `PUT /ring`, `POST /ring/preview`, `GET /ring/change` and `DELETE /ring/change`.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use futures_util::stream::{FuturesUnordered, StreamExt};
use kv_api::{ChangeEnd, RingBody, RingNode, RingPreview, RingStatus, nodes_by_zone};
use register::reconfiguration::{Member, Obstacle, Stage};
use service::http::{ApiError, Json, Warnings, detached};
use tokio::time::Instant;
use tokio::time::timeout;

use super::errors::{RETRY_AFTER_SEC, not_started};
use super::state::Api;
use crate::background::ring_progress::Progress;
use crate::coordinator::{Coordinator, CoordinatorHandle};
use crate::rebalance::{Rejection, request, role};
use crate::ring::{Backend, quorum_of};
use crate::transport::SpaceStatus;

/// How long the response waits for the first response of a new node, so that it does not show the node as down.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the response waits for the members to store a settled document.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);
/// The reason why removed nodes must keep running.
const NOT_STORED: &str = "most members have not stored the new ring yet; keep the nodes that have left running";
/// The advice in the error for a conditional header.
const USE_IF_NUMBER: &str = "; for a conditional change, put if_number in the body of PUT /ring";
const MEMORY_FULL: &str = "its memory is full, so it rejects new keys";

type Accepted = (StatusCode, Json<RingStatus>);

pub(super) async fn show(State(api): State<Api>) -> Result<Json<RingStatus>, ApiError> {
    Ok(Json(current_status(&api).await?))
}

pub(super) async fn begin(
    State(api): State<Api>,
    warnings: Warnings,
    Json(body): Json<RingBody>,
) -> Result<Accepted, ApiError> {
    reject_options(&warnings, USE_IF_NUMBER)?;
    run(api, async move |coordinators| request::begin(&coordinators, &body).await).await
}

pub(super) async fn preview(State(api): State<Api>, Json(body): Json<RingBody>) -> Result<Json<RingPreview>, ApiError> {
    Ok(Json(request::preview(api.nodes()?.0, &body)?))
}

pub(super) async fn abandon(State(api): State<Api>, warnings: Warnings) -> Result<Accepted, ApiError> {
    reject_options(&warnings, USE_IF_NUMBER)?;
    run(api, async |coordinators| request::abandon(&coordinators).await).await
}

/// The shared check, with 422 as for an unknown field in the body of these routes.
pub(super) fn reject_options(warnings: &Warnings, advice: &str) -> Result<(), ApiError> {
    warnings.check().map_err(|mut error| {
        error.status = StatusCode::UNPROCESSABLE_ENTITY;
        error.detail += advice;
        error
    })
}

/// Runs a request to its end, whether or not the client waits.
async fn run<Fut>(api: Api, work: impl FnOnce(Arc<CoordinatorHandle>) -> Fut) -> Result<Accepted, ApiError>
where
    Fut: Future<Output = Result<(), Rejection>> + Send + 'static,
{
    let coordinators = Arc::clone(api.nodes()?.0);
    let permit = coordinators.admit(1).await.map_err(|e| not_started(&e))?;
    let work = Box::pin(work(coordinators));
    detached(async move {
        let _permit = permit;
        Ok(work.await?)
    })
    .await?;
    let coordinator = api.nodes()?.0.current();
    coordinator.transport.until_tried(FIRST_RESPONSE_TIMEOUT).await;
    Ok((StatusCode::ACCEPTED, Json(current_status(&api).await?)))
}

impl From<Rejection> for ApiError {
    fn from(rejection: Rejection) -> Self {
        let detail = rejection.to_string();
        match rejection {
            Rejection::Layout(error) => Self::invalid(detail).with_field(error.field),
            Rejection::Obstacle(Obstacle::TooFewNodes { .. }) => Self::invalid(detail).with_field("rf"),
            Rejection::Obstacle(Obstacle::TooManyAway { .. }) | Rejection::ZonesAway(_) | Rejection::KeepsChanging => {
                Self::unavailable(detail).retry_after_sec(RETRY_AFTER_SEC)
            }
            Rejection::Outdated { .. } => Self::conflict(detail).with_field("if_number"),
            Rejection::Obstacle(_)
            | Rejection::Overtaken
            | Rejection::Node { .. }
            | Rejection::ReceiverDown(_)
            | Rejection::NoNextQuorum(_)
            | Rejection::NoChange
            | Rejection::Completed => Self::conflict(detail),
            Rejection::Undecided(error) => error.into(),
        }
    }
}

async fn current_status(api: &Api) -> Result<RingStatus, ApiError> {
    let (coordinators, workers) = api.nodes()?;
    let coordinator = coordinators.current();
    if needs_left_nodes(&coordinator) {
        let push = |node| coordinator.transport.push_ring(node);
        let mut pushes: FuturesUnordered<_> = (0..coordinator.transport.len()).map(push).collect();
        let until_stored = async { while needs_left_nodes(&coordinator) && pushes.next().await.is_some() {} };
        let _ = timeout(STORE_TIMEOUT, until_stored).await;
    }
    Ok(status(&coordinator, workers.progress(&coordinator)))
}

/// Until the members have stored a settled document, only the nodes that have left may know that it was chosen.
fn needs_left_nodes(coordinator: &Coordinator) -> bool {
    let (document, nodes) = (coordinator.ring.document(), coordinator.transport.len());
    let reports = (0..nodes).filter_map(|node| coordinator.transport.ring_report(node));
    let stored = reports.filter(|report| report.reply.status.epoch == Some(document.epoch));
    document.stage() == Stage::Settled && !document.left.is_empty() && stored.count() < quorum_of(nodes)
}

/// The ring of this coordinator, and the progress under its document.
pub(super) fn status(coordinator: &Coordinator, progress: Progress) -> RingStatus {
    let (ring, document) = (&coordinator.ring, coordinator.ring.document());
    let (homes, next_homes) = (ring.home_partitions(), ring.next_home_partitions());
    let next = document.next_ring();
    let node = |(node, backend): (usize, &Backend)| {
        let seat = next.and_then(|next| next.member(&backend.name)).map(Member::hashed_seat);
        let mut holders = document.ring.nodes.iter();
        let replaced = holders.find(|holder| holder.name != backend.name && Some(holder.hashed_seat()) == seat);
        let state = coordinator.transport.state(node);
        let health = state.status(Instant::now(), coordinator.clocks.is_confirmed());
        RingNode {
            name: backend.name.to_string(),
            url: backend.url.to_string(),
            role: role(ring, node),
            replaces: replaced.map(|holder| holder.name.to_string()),
            up: !health.suspected,
            error: health
                .error
                .filter(|_| health.suspected)
                .or_else(|| coordinator.transport.why_not_refillable(node))
                // This status has no field for the memory.
                .or_else(|| (state.view().room == SpaceStatus::MemoryFull).then(|| MEMORY_FULL.to_owned())),
            standing: health.standing.map(Into::into),
            records: coordinator.transport.ring_report(node).map(|report| report.reply.records),
            disk: state.capacity.disk,
            damage: state.damage(),
            share: share(&homes, node),
            next_share: next_homes.as_deref().map(|homes| share(homes, node)),
        }
    };
    let needs_left = needs_left_nodes(coordinator);
    RingStatus {
        number: document.number,
        phase: document.stage().into(),
        rf: document.ring.rf,
        next_rf: next.map(|next| next.rf),
        nodes: ring.backends().iter().enumerate().map(node).collect(),
        keys_copied: progress.keys_copied,
        keys_left: progress.keys_left,
        seconds_left: progress.seconds_left,
        waiting_for: needs_left.then(|| NOT_STORED.to_owned()).or(progress.waiting_for),
        tidying: progress.tidying || needs_left,
        phases: progress.phases,
        last_change: match document.stage() {
            Stage::Settled if document.is_abandoned() => Some(ChangeEnd::Abandoned),
            Stage::Settled if document.number > 1 => Some(ChangeEnd::Completed),
            _ => None,
        },
        began_at_ms: (document.number > 1).then_some(document.began_unix_ms),
        zones: nodes_by_zone(&document.ring.nodes),
        next_zones: next.map(|next| nodes_by_zone(&next.nodes)),
    }
}

#[expect(clippy::cast_precision_loss, reason = "numbers of partitions are far below 2^52")]
fn share(home_partitions: &[usize], node: usize) -> f64 {
    home_partitions[node] as f64 / home_partitions.iter().sum::<usize>() as f64
}
