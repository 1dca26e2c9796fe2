//! `GET /stats`, which combines numbers from several features, and `GET /slo`.

pub(crate) mod recent_events;

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::fleet_kind::PerKind;
use schemars::JsonSchema;
use serde::Serialize;
use service::auth::Right;
use service::http::route::{Route, get};
use service::http::{ApiError, Json};

use self::recent_events::{ReceivedEvent, RecentEvents};
use crate::api::handler::record;
use crate::clock::Clock;
use crate::drones::DroneReader;
use crate::feed::{Feed, LatencySummary};
use crate::kv::known_kind::KnownKind;
use crate::stats::{Counts, Stats};

/// Events in the response of `/stats`.
const RECENT_SHOWN: usize = 20;

/// The sources of `/stats` and `/slo`.
pub(crate) struct Overview {
    pub(crate) clock: Clock,
    pub(crate) stats: Arc<Stats>,
    pub(crate) drones: Arc<DroneReader>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) recent: RecentEvents,
    pub(crate) kind: Arc<KnownKind>,
    pub(crate) slo: PerKind<Arc<slo::Spec>>,
    /// The speed of a medium drone, by the clock.
    pub(crate) km_per_sec: PerKind<f64>,
}

/// Counts, latencies and recent events.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Stats")]
struct StatsResponse {
    /// The gateway's time, Unix seconds.
    now: f64,
    deliveries: Counts,
    latency: LatencySummary,
    /// The number of drones by status.
    fleet: BTreeMap<String, usize>,
    /// Newest first.
    recent_events: Vec<ReceivedEvent>,
    /// The time that the gateway needed for this request, in milliseconds.
    took_ms: f64,
}

pub(crate) fn routes(overview: Arc<Overview>) -> [Route<()>; 2] {
    let shared = Arc::clone(&overview);
    let show_slo = move || async move { Ok::<_, ApiError>(record(Arc::clone(shared.slo.get(shared.kind.last())))) };
    let show_stats = move || async move { overview.read().await.map(Json) };
    [
        get("/slo", Right::View, show_slo)
            .doc("getSlo", "Get the service level objectives in force")
            .description("Those of `SLO_FILE`, or the built-in ones at the gateway's `TIME_SCALE`. The response is a valid SLO file."),
        get("/stats", Right::View, show_stats).doc("getStats", "Get counts, latencies and recent events"),
    ]
}

impl Overview {
    async fn read(&self) -> Result<StatsResponse, ApiError> {
        let began = tokio::time::Instant::now();
        let (counts, drones) = tokio::try_join!(self.stats.counts(), self.drones.list())?;
        let now = (self.clock)();
        Ok(StatsResponse {
            now,
            deliveries: counts,
            latency: self.feed.latencies(now, self.km_per_sec.get(self.kind.last()) * 60.0),
            fleet: drones.by_status.clone(),
            recent_events: self.recent.newest(RECENT_SHOWN),
            took_ms: began.elapsed().as_secs_f64() * 1000.0,
        })
    }
}
