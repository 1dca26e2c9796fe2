//! The counters of the load balancer, read from its `/metrics`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

/// Most gateways shown.
const BACKENDS_MAX: usize = 256;
/// Prefix of lb's metrics about a single gateway.
const BACKEND_PREFIX: &str = "lb_backend_";

/// Counters since the load balancer's start. Clients compute rates from differences.
#[derive(Debug, Default, PartialEq, Serialize, JsonSchema)]
#[schemars(rename = "LbCounters")]
pub(super) struct LbMetrics {
    /// Requests by status class, such as `2xx`.
    requests: BTreeMap<String, Sample>,
    retries: Sample,
    ejections: Sample,
    in_flight: Sample,
    /// The number of responses from gateways.
    upstream_count: f64,
    /// The total time until their headers arrived.
    upstream_seconds: f64,
    /// Requests to `POST /deliveries` by status class; `other` if the client gave up.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    orders: BTreeMap<String, Sample>,
    /// Their total time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Sample")]
    order_seconds: Option<Sample>,
    /// Metrics such as `picks_total` and `healthy`, by the gateway's address and the metric's name.
    backends: BTreeMap<String, BTreeMap<String, Sample>>,
}

#[derive(Debug, Default, PartialEq, Serialize, JsonSchema)]
#[schemars(inline)]
struct Sample(#[schemars(range(min = 0))] f64);

/// Parses Prometheus text and skips lines that are not samples.
pub(super) fn parse(text: &str) -> LbMetrics {
    let mut metrics = LbMetrics::default();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let Some((series, value)) = line.rsplit_once(' ') else {
            continue;
        };
        let Ok(value) = value.parse::<f64>() else { continue };
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        metrics.add_sample(name, labels.trim_end_matches('}'), value);
    }
    metrics
}

impl LbMetrics {
    fn add_sample(&mut self, name: &str, labels: &str, value: f64) {
        let by_class = || label(labels, "class").map(|class| (class.to_owned(), Sample(value)));
        match name {
            "lb_requests_total" => self.requests.extend(by_class()),
            "lb_orders_total" => self.orders.extend(by_class()),
            "lb_order_seconds_total" => self.order_seconds = Some(Sample(value)),
            "lb_retries_total" => self.retries = Sample(value),
            "lb_ejections_total" => self.ejections = Sample(value),
            "lb_in_flight" => self.in_flight = Sample(value),
            "lb_upstream_seconds_count" => self.upstream_count = value,
            "lb_upstream_seconds_sum" => self.upstream_seconds = value,
            _ => self.add_backend_sample(name, labels, value),
        }
    }

    fn add_backend_sample(&mut self, name: &str, labels: &str, value: f64) {
        let (Some(metric), Some(backend)) = (name.strip_prefix(BACKEND_PREFIX), label(labels, "backend")) else {
            return;
        };
        // One bucket of a histogram says nothing without the others.
        if metric.ends_with("_bucket") || self.backends.len() >= BACKENDS_MAX && !self.backends.contains_key(backend) {
            return;
        }
        self.backends.entry(backend.to_owned()).or_default().insert(metric.to_owned(), Sample(value));
    }
}

/// The value of a label. lb's values hold neither quotes nor commas.
fn label<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    labels.split(',').find_map(|label| {
        let (key, value) = label.split_once('=')?;
        (key == name).then(|| value.trim_matches('"'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_metrics_are_parsed_and_other_lines_are_skipped() {
        let text = "# TYPE lb_requests counter\nlb_requests_total{class=\"2xx\"} 12\nlb_requests_total{class=\"5xx\"} 1\n\
            lb_orders_total{class=\"5xx\"} 1\nlb_order_seconds_total 0.5\n\
            lb_retries_total 2\nlb_ejections_total 3\nlb_in_flight 4\nlb_upstream_seconds_sum 1.5\n\
            lb_upstream_seconds_count 13\nlb_upstream_seconds_bucket{le=\"0.1\"} 13\n\
            lb_backend_picks_total{backend=\"127.0.0.1:8000\"} 7\nlb_backend_picks_total{backend=\"127.0.0.1:8001\"} 6\n\
            lb_backend_seconds_bucket{backend=\"127.0.0.1:8001\",le=\"1\"} 6\nnonsense\nlb_other NaNsense\n# EOF\n";
        let metrics = parse(text);
        assert_eq!(metrics.requests, BTreeMap::from([("2xx".into(), Sample(12.0)), ("5xx".into(), Sample(1.0))]));
        assert_eq!((metrics.retries.0, metrics.ejections.0, metrics.in_flight.0), (2.0, 3.0, 4.0));
        assert_eq!((metrics.upstream_count, metrics.upstream_seconds), (13.0, 1.5));
        assert_eq!(metrics.orders, BTreeMap::from([("5xx".into(), Sample(1.0))]));
        assert_eq!(metrics.order_seconds, Some(Sample(0.5)));
        let picks = |n| BTreeMap::from([("picks_total".to_owned(), Sample(n))]);
        let both = [("127.0.0.1:8000".to_owned(), picks(7.0)), ("127.0.0.1:8001".to_owned(), picks(6.0))];
        assert_eq!(metrics.backends, BTreeMap::from(both));
    }
}
