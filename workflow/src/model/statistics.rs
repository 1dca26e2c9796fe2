//! Statistics of past runs.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use workflow_api::DefinitionId;
use workflow_api::statistics::{DefinitionPerformance, Performance};

/// The performance report covers this period before now.
pub(crate) const WINDOW: Duration = Duration::from_hours(24);
/// Most durations that the performance report reads.
const SAMPLES_MAX: usize = 20_000;

/// How many workflows of a definition have ended.
#[derive(Debug, Deserialize)]
pub(crate) struct Outcomes {
    name: DefinitionId,
    completed: usize,
    /// Failed or cancelled.
    others: usize,
}

pub(crate) fn seconds(ms: i64) -> f64 {
    ms as f64 / 1_000.0
}

/// How many durations to read for each definition. The share of [`SAMPLES_MAX`] that rare definitions do not use goes to the frequent ones.
pub(crate) fn sample_size(outcomes: &[Outcomes]) -> usize {
    let mut counts: Vec<usize> = outcomes.iter().map(|outcomes| outcomes.completed).collect();
    counts.sort_unstable();
    let mut left = SAMPLES_MAX;
    for (done, count) in counts.iter().enumerate() {
        let share = left / (counts.len() - done);
        if *count > share {
            return share;
        }
        left -= count;
    }
    SAMPLES_MAX
}

/// Summarizes the workflows that ended within [`WINDOW`], by definition.
pub(crate) fn performance(mut outcomes: Vec<Outcomes>, mut took_ms: BTreeMap<DefinitionId, Vec<i64>>) -> Performance {
    outcomes.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    let definitions = outcomes.into_iter().map(|outcomes| {
        let mut took_ms = took_ms.remove(&outcomes.name).unwrap_or_default();
        let ended = outcomes.completed + outcomes.others;
        DefinitionPerformance {
            definition: outcomes.name,
            ended,
            per_minute: ended as f64 / (WINDOW.as_secs() / 60) as f64,
            success_rate: outcomes.completed as f64 / ended as f64,
            median_sec: percentile::select(&mut took_ms, 50).map(seconds),
            p95_sec: percentile::select(&mut took_ms, 95).map(seconds),
        }
    });
    Performance { hours: WINDOW.as_secs() / 3_600, definitions: definitions.collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_frequent_definitions_are_sampled() {
        let size = |counts: &[usize]| {
            let outcomes = counts.iter().map(|&completed| Outcomes { name: "a".into(), completed, others: 0 });
            sample_size(&outcomes.collect::<Vec<_>>())
        };
        assert_eq!(size(&[10, SAMPLES_MAX - 10]), SAMPLES_MAX);
        assert_eq!(size(&[SAMPLES_MAX, 10, SAMPLES_MAX]), (SAMPLES_MAX - 10) / 2);
    }
}
