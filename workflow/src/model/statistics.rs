//! Figures about past runs.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use workflow_api::statistics::{DefinitionPerformance, Performance};
use workflow_api::{DefinitionId, WorkflowStatus};

/// The performance report covers this period before now.
pub(crate) const WINDOW: Duration = Duration::from_hours(24);

/// A workflow that has ended.
#[derive(Debug, Deserialize)]
pub(crate) struct EndedRun {
    definition_id: DefinitionId,
    status: WorkflowStatus,
    /// Negative if the clock was set back.
    took_ms: i64,
}

/// The value below which `share` of the sorted values lie.
pub(crate) fn percentile(sorted: &[i64], share: f64) -> Option<i64> {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a share of a length"
    )]
    let at = (sorted.len() as f64 * share).ceil() as usize;
    sorted.get(at.max(1) - 1).copied()
}

pub(crate) fn seconds(ms: i64) -> f64 {
    ms as f64 / 1_000.0
}

/// Summarizes the workflows that ended within [`WINDOW`], by definition.
pub(crate) fn performance(runs: Vec<EndedRun>) -> Performance {
    let mut by_definition: BTreeMap<DefinitionId, (usize, Vec<i64>)> = BTreeMap::new();
    for run in runs {
        let (ended, completed_ms) = by_definition.entry(run.definition_id).or_default();
        *ended += 1;
        completed_ms.extend((run.status == WorkflowStatus::Completed).then_some(run.took_ms));
    }
    let definitions = by_definition
        .into_iter()
        .map(|(definition, (ended, mut completed_ms))| {
            completed_ms.sort_unstable();
            DefinitionPerformance {
                definition,
                ended,
                per_minute: ended as f64 / (WINDOW.as_secs() / 60) as f64,
                success_rate: completed_ms.len() as f64 / ended as f64,
                median_sec: percentile(&completed_ms, 0.5).map(seconds),
                p95_sec: percentile(&completed_ms, 0.95).map(seconds),
            }
        });
    Performance {
        hours: WINDOW.as_secs() / 3_600,
        definitions: definitions.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_values_that_occur() {
        let sorted: Vec<i64> = (1..=100).collect();
        assert_eq!(
            (percentile(&sorted, 0.95), percentile(&sorted, 0.5)),
            (Some(95), Some(50))
        );
        assert_eq!((percentile(&[7], 0.5), percentile(&[], 0.5)), (Some(7), None));
    }
}
