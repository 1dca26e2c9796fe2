//! The metrics of failures that leave a service ready.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;

use super::{Check, Tasks};
use crate::metrics::Metrics;

/// Adds the state of the checks and of the log to a server's metrics.
pub fn register_health(metrics: &Metrics, tasks: &Tasks) {
    metrics.collect(Box::new(Health(tasks.clone())));
}

#[derive(Debug)]
struct Health(Tasks);

impl Collector for Health {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut gauge = |name: &str, help: &str, value_of: fn(&Check) -> Option<i64>| {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            self.0.checks.lock().iter().try_for_each(|(name, check)| match value_of(check) {
                Some(value) => family.encode_family(&[("check", *name)])?.encode_gauge(&value),
                None => Ok(()),
            })
        };
        gauge("check_failing", "1 while a check of /ready has an error or has stalled.", |check| {
            Some(check.failure().is_some().into())
        })?;
        gauge(
            "certificate_expiry_timestamp_seconds",
            "The Unix time at which a certificate or its issuer expires.",
            |check| check.expires_at_sec?.try_into().ok(),
        )?;
        let help = "Log lines of this process that could not be queued or written.";
        let dropped = encoder.encode_descriptor("log_lines_dropped", help, None, MetricType::Counter)?;
        ConstCounter::new(logging::stderr::dropped_lines()).encode(dropped)
    }
}
