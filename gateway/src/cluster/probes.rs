//! Probes of every kvfront and of the bus. They have their own route, so that a hung kvfront does not delay the KV's status.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use bus::Bus;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::Serialize;
use service::auth::Right;
use service::http::route::get;
use service::http::{ApiError, Json, Routes};
use tokio::time::{Instant, timeout};

use super::fetch::{FetchError, Fetched, host_of};
use super::{ClusterView, STATUS_INTERVAL, TAG};
use crate::kv::coalesce::Coalesced;

/// A kvfront or a broker that takes longer is reported as unhealthy.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// compose.yml sets this variable to 1.
const IN_COMPOSE: &str = "IN_COMPOSE";

/// The gateway's connections to the services behind it.
#[derive(Debug, Serialize, JsonSchema)]
struct Probes {
    /// Whether the gateway runs in a container of `compose.yml`.
    compose: bool,
    /// Whether the gateway is connected to the message bus.
    bus_connected: bool,
    /// The time of a round trip to the bus; absent if it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    bus_round_trip_ms: Option<f64>,
    /// Why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    bus_error: Option<String>,
    /// In the order of `KV_URL`.
    kvfronts: Vec<KvfrontProbe>,
}

/// The result of probing one kvfront.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(inline)]
struct KvfrontProbe {
    /// Its host and port.
    address: String,
    /// Operations on keys since its start. Null if it did not respond.
    operations: Option<u64>,
    /// Why the probe failed.
    error: Option<String>,
    /// Absent if it did not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "KvfrontFigures")]
    figures: Option<KvfrontFigures>,
}

/// How well a kvfront works.
#[derive(Debug, PartialEq, Serialize, JsonSchema)]
struct KvfrontFigures {
    /// The time of this probe.
    round_trip_ms: f64,
    /// Those of its operations that have failed, or have an unknown outcome.
    failed_operations: u64,
    /// The total time of its operations.
    operation_seconds: f64,
}

struct Prober {
    view: Arc<ClusterView>,
    bus: Arc<dyn Bus>,
    last: Coalesced<Arc<Probes>>,
}

impl Prober {
    async fn probe_all(&self) -> Result<Arc<Probes>, ApiError> {
        let kvfronts = join_all(self.view.kv_urls.iter().map(|url| self.probe_kvfront(url)));
        let (kvfronts, bus) = tokio::join!(kvfronts, self.probe_bus());
        Ok(Arc::new(Probes {
            compose: std::env::var_os(IN_COMPOSE).is_some_and(|value| value == "1"),
            bus_connected: self.bus.connected(),
            bus_round_trip_ms: bus.as_ref().ok().copied(),
            bus_error: bus.err(),
            kvfronts,
        }))
    }

    /// The round trip in milliseconds, or why it failed.
    async fn probe_bus(&self) -> Result<f64, String> {
        let begun = Instant::now();
        match timeout(PROBE_TIMEOUT, self.bus.ping()).await {
            Ok(Ok(())) => Ok(ms_since(begun)),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("the broker did not respond in time".to_owned()),
        }
    }

    async fn probe_kvfront(&self, url: &str) -> KvfrontProbe {
        let (address, begun) = (host_of(url), Instant::now());
        let response = timeout(PROBE_TIMEOUT, self.view.kvfronts.get(&format!("{url}/metrics"))).await;
        let timed_out = |_| Err(FetchError::Transport { host: address.clone(), cause: http_client::Error::Timeout });
        let (read, error) = match response.unwrap_or_else(timed_out).and_then(Fetched::success) {
            Ok(metrics) => (Some(read_metrics(ms_since(begun), &String::from_utf8_lossy(&metrics))), None),
            Err(error) => (None, Some(error.to_string())),
        };
        let (operations, figures) = read.unzip();
        KvfrontProbe { address, operations, error, figures }
    }
}

fn ms_since(begun: Instant) -> f64 {
    begun.elapsed().as_secs_f64() * 1000.0
}

/// The number of operations and the other figures, each summed over the kinds of operations.
fn read_metrics(round_trip_ms: f64, metrics: &str) -> (u64, KvfrontFigures) {
    let (mut operations, mut failed_operations, mut operation_seconds) = (0_u64, 0_u64, 0.0);
    for (series, value) in metrics.lines().filter_map(|line| line.rsplit_once(' ')) {
        if series.starts_with("kvfront_ops_total{") {
            let count = value.parse().unwrap_or(0);
            operations = operations.saturating_add(count);
            if !series.contains(r#"outcome="answered""#) {
                failed_operations = failed_operations.saturating_add(count);
            }
        } else if series.starts_with("kvfront_op_seconds_sum{") {
            operation_seconds += value.parse().unwrap_or(0.0);
        }
    }
    let figures = KvfrontFigures { round_trip_ms, failed_operations, operation_seconds };
    (operations, figures)
}

pub(super) fn routes(view: Arc<ClusterView>, bus: Arc<dyn Bus>) -> Routes {
    let route = get("/cluster/probes", Right::View, show).doc("getProbes", "Probe every kvfront and the message bus");
    let last = Coalesced::new(STATUS_INTERVAL);
    Routes::new().group(TAG.0, [route]).with_state(Arc::new(Prober { view, bus, last }))
}

async fn show(State(prober): State<Arc<Prober>>) -> Result<Json<Arc<Probes>>, ApiError> {
    prober.last.recent(|| prober.probe_all()).await.map(Json)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_outcome_but_answered_is_a_failure() {
        let metrics = r#"# TYPE kvfront_ops counter
kvfront_ops_total{op="get",outcome="answered"} 10
kvfront_ops_total{op="get",outcome="unavailable"} 2
kvfront_ops_total{op="put",outcome="unknown"} 1
kvfront_ops_refuted_total 7
kvfront_op_seconds_sum{op="get"} 0.5
kvfront_op_seconds_count{op="get"} 12
kvfront_op_seconds_sum{op="put"} 2.0
"#;
        let figures = KvfrontFigures { round_trip_ms: 4.0, failed_operations: 3, operation_seconds: 2.5 };
        assert_eq!(read_metrics(4.0, metrics), (13, figures));
    }
}
