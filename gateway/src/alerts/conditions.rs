//! The alerts that are computed for each request: an unavailable KV, a missing dispatcher, and a violated SLO.

use std::sync::Arc;
use std::time::Duration;

use domain::alert::{Alert, AlertKind};
use domain::fleet_kind::PerKind;
use domain::keys::DISPATCHER_ALIVE;
use kv_client::Kv;
use serde::de::IgnoredAny;
use service::http::ApiError;
use slo::{Report, Spec, Tracker, Verdict};

use super::observer::Observer;
use crate::kv::coalesce::Coalesced;
use crate::kv::error::api_error;
use crate::kv::known_kind::KnownKind;
use crate::kv::quorum::no_quorum_reason;

/// The dispatchers' liveness key expires during a KV outage. Afterwards they have this long to write it again.
pub(crate) const DISPATCHER_GRACE: Duration = Duration::from_secs(3);
/// Checking the objectives reads about a thousand orders, so a verdict is reused for this long.
const VERDICT_TTL: Duration = Duration::from_secs(2);

/// Checks the service level objectives for orders.
pub(crate) struct SloCheck {
    spec: PerKind<Arc<Spec>>,
    kind: Arc<KnownKind>,
    /// Returns the orders to check: those that the dashboard gets in its snapshot.
    orders: Box<dyn Fn() -> Vec<slo::Order> + Send + Sync>,
    verdict: Coalesced<Option<Alert>>,
}

impl SloCheck {
    pub(crate) fn new(
        spec: PerKind<Arc<Spec>>,
        kind: Arc<KnownKind>,
        orders: impl Fn() -> Vec<slo::Order> + Send + Sync + 'static,
    ) -> Self {
        let (orders, verdict) = (Box::new(orders), Coalesced::new(VERDICT_TTL));
        Self { spec, kind, orders, verdict }
    }

    /// An alert if the orders break an objective.
    pub(super) async fn violation(&self, now: f64) -> Option<Alert> {
        let evaluate = || async { Ok(violation(self.spec.get(self.kind.last()), &(self.orders)(), now)) };
        self.verdict.recent(evaluate).await.ok().flatten()
    }
}

fn violation(spec: &Spec, orders: &[slo::Order], now: f64) -> Option<Alert> {
    let mut tracker = Tracker::new(spec.clone(), Some(spec.long_sec));
    tracker.set_orders(orders, now, false);
    let mut lines = Report::new(&tracker, None).objectives;
    lines.retain(|line| line.verdict == Verdict::Broken);
    let names: Vec<_> = lines.into_iter().map(|line| line.objective.name).collect();
    let names = Some(names.join(", ")).filter(|names| !names.is_empty())?;
    let message = format!("SLO violated: {names}");
    Some(Alert { detail: Some(names), ..Alert::new(AlertKind::PromiseBroken, message) })
}

/// An alert if kvfront responds, but the KV has no quorum.
pub(super) async fn no_quorum(kv: &Kv) -> Option<Alert> {
    let cluster = kv.cluster().await.ok()?;
    no_quorum_reason(&cluster).map(|cause| kv_unavailable(&cause))
}

pub(super) fn kv_unavailable(cause: &str) -> Alert {
    Alert {
        detail: Some(cause.to_owned()),
        ..Alert::new(AlertKind::KvUnavailable, format!("Orders are rejected: {cause}."))
    }
}

/// An alert if no dispatcher runs.
pub(super) async fn no_dispatcher(kv: &Kv, observer: &Observer) -> Result<Option<Alert>, ApiError> {
    let alive = kv.get::<IgnoredAny>(DISPATCHER_ALIVE).await;
    let is_missing = alive.map_err(|error| api_error(&error))?.is_none();
    let has_had_time = observer.observed_for_sec() >= DISPATCHER_GRACE.as_secs_f64();
    let message = "No dispatcher is running, so orders wait.";
    Ok((is_missing && has_had_time).then(|| Alert::new(AlertKind::NoDispatcher, message)))
}
