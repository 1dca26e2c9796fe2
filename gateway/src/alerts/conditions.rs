//! The alerts that are computed for each request: the KV, the dispatchers, and the promises.

use std::time::Duration;

use domain::alert::{Alert, AlertKind};
use domain::keys::DISPATCHER_ALIVE;
use kv_client::Kv;
use serde::de::IgnoredAny;
use service::http::ApiError;
use slo::{Report, Spec, Tracker, Verdict};

use super::observer::Observer;
use crate::feed::{DISPATCHER_GRACE, Feed};
use crate::kv::coalesce::Coalesced;
use crate::kv::error::api_error;
use crate::kv::quorum::obstacle;

/// Judging the promises reads about a thousand orders, so a verdict is reused for this long.
const VERDICT_LASTS: Duration = Duration::from_secs(2);

/// The last verdict on the objectives for orders.
#[derive(Debug)]
pub(crate) struct Promises(Coalesced<Option<Alert>>);

impl Default for Promises {
    fn default() -> Self {
        Self(Coalesced::new(VERDICT_LASTS))
    }
}

impl Promises {
    /// An alert if the orders that a page would get in its snapshot break an objective.
    pub(super) async fn broken(&self, spec: &Spec, feed: &Feed, now: f64) -> Option<Alert> {
        let judge = || async { Ok(broken(spec, &feed.orders(), now)) };
        self.0.recent(judge).await.ok().flatten()
    }
}

fn broken(spec: &Spec, orders: &[slo::Order], now: f64) -> Option<Alert> {
    let mut tracker = Tracker::new(spec.clone(), Some(spec.long_sec));
    tracker.set_orders(orders, now, false);
    let mut lines = Report::new(&tracker, None).objectives;
    lines.retain(|line| line.verdict == Verdict::Broken);
    let names: Vec<_> = lines.into_iter().map(|line| line.objective.name).collect();
    let names = Some(names.join(", ")).filter(|names| !names.is_empty())?;
    let message = format!("Promise broken: {names}");
    Some(Alert {
        detail: Some(names),
        ..Alert::new(AlertKind::PromiseBroken, message)
    })
}

/// An alert if kvfront responds, but the KV has no quorum.
pub(super) async fn no_quorum(kv: &Kv) -> Option<Alert> {
    let cluster = kv.cluster().await.ok()?;
    obstacle(&cluster).map(|cause| kv_unavailable(&cause))
}

pub(super) fn kv_unavailable(cause: &str) -> Alert {
    Alert {
        detail: Some(cause.to_owned()),
        ..Alert::new(AlertKind::KvUnavailable, format!("Orders are refused: {cause}."))
    }
}

/// An alert if no dispatcher runs.
pub(super) async fn no_dispatcher(kv: &Kv, observer: &Observer) -> Result<Option<Alert>, ApiError> {
    let alive = kv.get::<IgnoredAny>(DISPATCHER_ALIVE).await;
    let is_missing = alive.map_err(|error| api_error(&error))?.is_none();
    let has_had_time = observer.observed_for_sec() >= DISPATCHER_GRACE.as_secs_f64();
    let message = "Nobody dispatches: orders wait until a dispatcher runs.";
    Ok((is_missing && has_had_time).then(|| Alert::new(AlertKind::NoDispatcher, message)))
}
