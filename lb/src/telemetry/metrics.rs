//! The metrics of the load balancer. Counters that every request uses are looked up once, at start.

use std::net::SocketAddr;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use service::metrics::Metrics;

use crate::admission::rate_limit::Scope;
use crate::telemetry::access_entry::Entry;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ClassLabels {
    class: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BackendLabels {
    backend: String,
}

impl BackendLabels {
    fn of(backend: SocketAddr) -> Self {
        Self { backend: backend.to_string() }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ScopeLabels {
    scope: &'static str,
}

const CLASSES: [&str; 6] = ["1xx", "2xx", "3xx", "4xx", "5xx", "other"];

/// A counter of seconds.
type Seconds = Counter<f64, AtomicU64>;

/// The counters of one gateway address.
#[derive(Debug)]
pub(crate) struct BackendCounters {
    /// Requests given to it.
    pub(crate) picks: Counter,
    /// 1 while it is in rotation.
    pub(crate) healthy: Gauge,
    /// Requests that got an error status or no response.
    pub(crate) errors: Counter,
    /// Health checks that have failed in a row.
    pub(crate) failed_checks: Gauge,
    /// The time of its last passed health check.
    pub(crate) check_seconds: Gauge<f64, AtomicU64>,
    responses: Counter,
    response_seconds: Seconds,
}

impl BackendCounters {
    /// Records that the head of its response arrived, `took` after the request was sent.
    pub(crate) fn record_response(&self, took: Duration) {
        self.responses.inc();
        self.response_seconds.inc_by(took.as_secs_f64());
    }
}

#[derive(Debug)]
pub(crate) struct LbMetrics {
    classes: [Counter; CLASSES.len()],
    orders: [Counter; CLASSES.len()],
    order_seconds: Seconds,
    picks: Family<BackendLabels, Counter>,
    errors: Family<BackendLabels, Counter>,
    failed_checks: Family<BackendLabels, Gauge>,
    check_seconds: Family<BackendLabels, Gauge<f64, AtomicU64>>,
    healthy: Family<BackendLabels, Gauge>,
    responses: Family<BackendLabels, Counter>,
    response_seconds: Family<BackendLabels, Seconds>,
    limited: Family<ScopeLabels, Counter>,
    /// Requests sent a second time because their connection to a gateway broke.
    pub(crate) retries: Counter,
    /// Requests not sent a second time because the retry budget was used up.
    pub(crate) retries_denied: Counter,
    pub(crate) ejections: Counter,
    /// Requests whose response has not ended.
    pub(crate) in_flight: Gauge,
    pub(crate) backends: Gauge,
    pub(crate) connects: Counter,
    /// Seconds from sending a request to the head of its response.
    pub(crate) upstream_seconds: Histogram,
    pub(crate) access_dropped: Counter,
    /// Connections rejected because the client had too many.
    pub(crate) connections_rejected: Counter,
}

impl LbMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let by_class = |name, help| {
            let family = metrics.register(name, help, Family::<ClassLabels, Counter>::default());
            CLASSES.map(|class| family.get_or_create(&ClassLabels { class }).clone())
        };
        Self {
            classes: by_class("requests", "Responses by status class"),
            orders: by_class("orders", "Requests to POST /deliveries by status class; `other` if the client gave up"),
            order_seconds: metrics.register("order_seconds", "Total seconds of those requests", Counter::default()),
            errors: metrics.register(
                "backend_errors",
                "Requests that got 500, 502 to 504, or no response, by gateway address",
                Family::default(),
            ),
            failed_checks: metrics.register(
                "backend_failed_checks",
                "Health checks of the gateway address that have failed in a row",
                Family::default(),
            ),
            check_seconds: metrics.register(
                "backend_check_seconds",
                "Duration of the last passed health check, by gateway address",
                Family::default(),
            ),
            picks: metrics.register("backend_picks", "Requests sent to each gateway address", Family::default()),
            healthy: metrics.register(
                "backend_healthy",
                "1 if the gateway address is in rotation, 0 if it is ejected or unresponsive",
                Family::default(),
            ),
            responses: metrics.register(
                "backend_answers",
                "Responses whose headers were received, by gateway address",
                Family::default(),
            ),
            response_seconds: metrics.register(
                "backend_answer_seconds",
                "Total seconds until response headers, by gateway address",
                Family::default(),
            ),
            limited: metrics.register("rate_limited", "Requests rejected by a rate limit", Family::default()),
            retries: metrics.register(
                "retries",
                "Requests retried after a gateway connection broke",
                Counter::default(),
            ),
            retries_denied: metrics.register(
                "retries_refused",
                "Retries denied by the retry budget",
                Counter::default(),
            ),
            ejections: metrics.register(
                "ejections",
                "Gateway ejections after connection failures, timeouts or repeated errors",
                Counter::default(),
            ),
            in_flight: metrics.register("in_flight", "Requests in flight", Gauge::default()),
            backends: metrics.register("backends", "Gateway addresses known", Gauge::default()),
            connects: metrics.register("upstream_connects", "Connections opened to gateways", Counter::default()),
            upstream_seconds: metrics.latency("upstream_seconds", "Seconds until a gateway's response headers"),
            connections_rejected: metrics.register(
                "connections_refused",
                "Connections rejected by the per-client limit",
                Counter::default(),
            ),
            access_dropped: metrics.register(
                "access_log_dropped",
                "Access log lines dropped because their reader was too slow",
                Counter::default(),
            ),
        }
    }

    /// Counts a request that has ended. Its status is 0 if the client has left before a response.
    pub(crate) fn record_request(&self, entry: &Entry) {
        let class = usize::from(entry.status / 100);
        let class = if (1..=5).contains(&class) { class - 1 } else { 5 };
        if entry.status != 0 {
            self.classes[class].inc();
        }
        // Gateways ignore surplus slashes.
        let segments = entry.path.split(|byte| *byte == b'/').filter(|segment| !segment.is_empty());
        if entry.method == b"POST" && segments.eq([b"deliveries"]) {
            self.orders[class].inc();
            self.order_seconds.inc_by(entry.started.elapsed().as_secs_f64());
        }
    }

    pub(crate) fn limited(&self, scope: Scope) {
        let scope = scope.name();
        self.limited.get_or_create(&ScopeLabels { scope }).inc();
    }

    /// The counters of one gateway address.
    pub(crate) fn backend(&self, backend: SocketAddr) -> BackendCounters {
        let labels = BackendLabels::of(backend);
        BackendCounters {
            picks: self.picks.get_or_create(&labels).clone(),
            healthy: self.healthy.get_or_create(&labels).clone(),
            errors: self.errors.get_or_create(&labels).clone(),
            failed_checks: self.failed_checks.get_or_create(&labels).clone(),
            check_seconds: self.check_seconds.get_or_create(&labels).clone(),
            responses: self.responses.get_or_create(&labels).clone(),
            response_seconds: self.response_seconds.get_or_create(&labels).clone(),
        }
    }

    /// Removes the metrics of an address that is gone, so that changing addresses do not accumulate.
    pub(crate) fn forget(&self, backend: SocketAddr) {
        let labels = BackendLabels::of(backend);
        self.picks.remove(&labels);
        self.healthy.remove(&labels);
        self.errors.remove(&labels);
        self.failed_checks.remove(&labels);
        self.check_seconds.remove(&labels);
        self.responses.remove(&labels);
        self.response_seconds.remove(&labels);
    }
}
