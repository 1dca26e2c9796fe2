//! Metrics about workflows.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use service::metrics::Metrics;

use crate::core::state::{State, StepStatus};

/// Shared by all who apply events.
#[derive(Debug, Clone)]
pub(crate) struct WorkflowMetrics {
    /// Workflows that have not ended, as of the last sweep.
    pub(crate) active: Gauge,
    /// Active workflows that are stuck: no step has ended for half an hour, or a person has to decide.
    pub(crate) stuck: Gauge,
    completed: Family<[(&'static str, &'static str); 1], Counter>,
    step_failures: Counter,
    duration: Histogram,
    planned: Arc<Mutex<HashMap<String, Completion>>>,
}

impl WorkflowMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let completed: Family<_, Counter> =
            metrics.register("completed", "Workflows that have ended, by status", Family::default());
        for status in ["completed", "failed", "cancelled"] {
            // A counter that begins at 0 shows its first increase.
            drop(completed.get_or_create(&[("status", status)]));
        }
        let buckets = Histogram::new(exponential_buckets(0.1, 4.0, 12));
        Self {
            active: metrics.register("active", "Workflows that have not ended", Gauge::default()),
            stuck: metrics.register("stuck", "Workflows that stand still", Gauge::default()),
            step_failures: metrics.register("step_failures", "Steps that failed", Counter::default()),
            duration: metrics.register("duration_seconds", "How long workflows took", buckets),
            completed,
            planned: Arc::default(),
        }
    }

    /// Counts a workflow if it has ended at this time. Call it after the commit.
    pub(crate) fn note(&self, state: &State, now: i64) {
        if let Some(ended) = Completion::new(state, now) {
            self.add(&ended);
        }
    }

    /// Notes what to [`count`](Self::count) after the commit of a job's result. The transaction may be repeated until then.
    pub(crate) fn plan(&self, job: &str, state: &State, now: i64) {
        if let Some(ended) = Completion::new(state, now) {
            self.planned().insert(job.to_owned(), ended);
        }
    }

    pub(crate) fn count(&self, job: &str) {
        let planned = self.planned().remove(job);
        if let Some(ended) = planned {
            self.add(&ended);
        }
    }

    fn planned(&self) -> MutexGuard<'_, HashMap<String, Completion>> {
        self.planned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, ended: &Completion) {
        self.completed.get_or_create(&[("status", ended.status)]).inc();
        self.step_failures.inc_by(ended.failures);
        self.duration.observe(ended.took_sec);
    }
}

/// A workflow that has ended.
#[derive(Debug)]
struct Completion {
    status: &'static str,
    failures: u64,
    took_sec: f64,
}

impl Completion {
    fn new(state: &State, now: i64) -> Option<Self> {
        if state.ended_at != Some(now) {
            return None;
        }
        let failed = state
            .steps
            .iter()
            .filter(|step| step.status == StepStatus::Failed)
            .count();
        Some(Self {
            status: state.status.name(),
            failures: failed as u64,
            took_sec: (now - state.started_at) as f64 / 1_000.0,
        })
    }
}
