//! Statistics across workflows: slow runs, and performance by definition.

use std::collections::BTreeMap;

use jobs::db::Row;
use jobs::{DbError, Transaction};
use requests::checks::time;
use serde_json::{Value, json};

/// The number of recent runs from which a definition's usual duration is computed.
const RUNS: i64 = 100;
/// Most workflows that are shown as slow.
const SLOW_MAX: i64 = 1_000;
/// The performance report covers this period before now.
const WINDOW_MS: i64 = 24 * 3_600_000;
/// Most workflows that the performance report reads.
const ENDED_MAX: i64 = 100_000;

/// The value below which `share` of the sorted values lie.
fn percentile(sorted: &[i64], share: f64) -> Option<i64> {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a share of a length"
    )]
    let at = (sorted.len() as f64 * share).ceil() as usize;
    sorted.get(at.max(1) - 1).copied()
}

fn seconds(ms: i64) -> f64 {
    ms as f64 / 1_000.0
}

/// Open workflows that have run for longer than 95 % of the last runs of their definition.
pub(crate) fn slow(tx: &mut dyn Transaction, owner: &str, now: i64) -> Result<Value, DbError> {
    let open = tx.query(
        "SELECT DISTINCT definition_id FROM workflows WHERE owner = $1 AND ended_at IS NULL",
        &[owner.into()],
    )?;
    let mut items = Vec::new();
    for row in &open {
        let definition: String = row.get(0)?;
        let took = tx.query(
            "SELECT ended_at - started_at FROM workflows
             WHERE owner = $1 AND definition_id = $2 AND status = 'completed' ORDER BY id DESC LIMIT $3",
            &[owner.into(), (&definition).into(), RUNS.into()],
        )?;
        let took = took.iter().map(|row| row.get(0));
        let mut took: Vec<i64> = took.collect::<Result<_, DbError>>()?;
        took.sort_unstable();
        let Some(usual) = percentile(&took, 0.95) else { continue };
        let slow = tx.query(
            "SELECT id, started_at FROM workflows
             WHERE owner = $1 AND definition_id = $2 AND ended_at IS NULL AND started_at < $3 ORDER BY started_at LIMIT $4",
            &[owner.into(), (&definition).into(), (now - usual).into(), SLOW_MAX.into()],
        )?;
        for row in &slow {
            let started_at: i64 = row.get(1)?;
            items.push(json!({
                "workflow_id": row.get::<String>(0)?,
                "definition": definition,
                "started_at": time(row, 1)?,
                "running_sec": seconds(now - started_at),
                "usual_sec": seconds(usual),
            }));
        }
    }
    Ok(json!({ "count": items.len(), "items": items }))
}

/// How the workflows of the last day did, by definition.
pub(crate) fn performance(tx: &mut dyn Transaction, owner: &str, now: i64) -> Result<Value, DbError> {
    let ended = tx.query(
        "SELECT definition_id, status, ended_at - started_at FROM workflows
         WHERE ended_at >= $2 AND owner = $1 ORDER BY ended_at DESC LIMIT $3",
        &[owner.into(), (now - WINDOW_MS).into(), ENDED_MAX.into()],
    )?;
    let mut all: BTreeMap<String, (i64, Vec<i64>)> = BTreeMap::new();
    for row in &ended {
        let read = |row: &Row| Ok::<(String, String, i64), DbError>((row.get(0)?, row.get(1)?, row.get(2)?));
        let (definition, status, took) = read(row)?;
        let (ended, completed) = all.entry(definition).or_default();
        *ended += 1;
        if status == "completed" {
            completed.push(took);
        }
    }
    let shown = |(definition, (ended, mut took)): (String, (i64, Vec<i64>))| {
        took.sort_unstable();
        json!({
            "definition": definition,
            "ended": ended,
            "per_minute": ended as f64 / (WINDOW_MS / 60_000) as f64,
            "success_rate": took.len() as f64 / ended as f64,
            "median_sec": percentile(&took, 0.5).map(seconds),
            "p95_sec": percentile(&took, 0.95).map(seconds),
        })
    };
    let definitions: Vec<Value> = all.into_iter().map(shown).collect();
    Ok(json!({ "hours": WINDOW_MS / 3_600_000, "definitions": definitions }))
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
