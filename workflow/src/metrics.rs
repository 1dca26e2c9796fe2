//! Metrics about workflows.

use std::sync::Arc;

use clock::Timestamp;
use db::Transaction;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use service::metrics::Metrics;
use workflow_api::triggers::TriggerOutcome;
use workflow_api::{StepStatus, WorkflowStatus};

use crate::model::state::State;

#[derive(Debug)]
pub(crate) struct WorkflowMetrics {
    /// Workflows that have not ended, as of the last sweep.
    pub(crate) active: Gauge,
    /// Active workflows that are stuck: no step has ended for half an hour, or a person has to decide.
    pub(crate) stuck: Gauge,
    completed: Family<[(&'static str, &'static str); 1], Counter>,
    step_failures: Counter,
    triggers: Family<[(&'static str, &'static str); 1], Counter>,
    duration: Histogram,
}

impl WorkflowMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let completed: Family<_, Counter> =
            metrics.register("completed", "Workflows that have ended, by status", Family::default());
        for status in WorkflowStatus::ENDED {
            // A counter that begins at 0 shows its first increase.
            drop(completed.get_or_create(&[("status", status.name())]));
        }
        let triggers: Family<_, Counter> =
            metrics.register("triggers", "Events and ticks of definitions, by outcome", Family::default());
        for outcome in TriggerOutcome::ALL {
            drop(triggers.get_or_create(&[("outcome", outcome.name())]));
        }
        let buckets = Histogram::new(exponential_buckets(0.1, 4.0, 12));
        Self {
            active: metrics.register("active", "Workflows that have not ended", Gauge::default()),
            stuck: metrics.register("stuck", "Workflows that are stuck", Gauge::default()),
            step_failures: metrics.register("step_failures", "Steps that failed", Counter::default()),
            duration: metrics.register("duration_seconds", "How long workflows took", buckets),
            completed,
            triggers,
        }
    }

    /// Counts the outcome of an event or a tick, once `tx` has committed.
    pub(crate) fn count_trigger(&self, tx: &mut dyn Transaction, outcome: TriggerOutcome) {
        let counter = self.triggers.get_or_create(&[("outcome", outcome.name())]).clone();
        tx.on_commit(move || _ = counter.inc());
    }

    /// Counts a workflow that has ended at `now`, once `tx` has committed.
    pub(crate) fn count_end(self: &Arc<Self>, tx: &mut dyn Transaction, state: &State, now: Timestamp) {
        if state.ended_at != Some(now) || state.is_item() {
            return;
        }
        let failures = state.steps.iter().filter(|step| step.status == StepStatus::Failed).count();
        let (metrics, status, took) = (Arc::clone(self), state.status, now.since(state.started_at));
        tx.on_commit(move || {
            metrics.completed.get_or_create(&[("status", status.name())]).inc();
            metrics.step_failures.inc_by(failures as u64);
            metrics.duration.observe(took.as_secs_f64());
        });
    }
}
