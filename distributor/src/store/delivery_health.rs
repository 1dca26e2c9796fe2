//! The columns of `destinations` that attempts write.

use clock::Timestamp;
use db::{Transaction, Value, params, sql};
use distributor_api::DestinationId;
use distributor_api::destination::DestinationSummary;

use super::Result;
use crate::model::delivery_health::{FAILURES_MIN, HealthRow, Reported};

/// A destination's id is the lane of its jobs. The states are literals, because the indexes are partial.
const ROWS: &str =
    "SELECT id, owner, name, creator, status, last_used, failing_since, failed_attempts, last_error, last_error_at,
        reported_as, (SELECT count(*) FROM jobs WHERE lane = d.id AND state = 'waiting')
            + (SELECT count(*) FROM jobs WHERE lane = d.id AND state = 'running') AS backlog
    FROM destinations AS d";
/// Most destinations that are handled at a time.
const BATCH: usize = 50;

/// Counts a message that has arrived.
pub(crate) fn count_success(tx: &mut dyn Transaction, id: &DestinationId, now: Timestamp) -> Result<()> {
    tx.send(
        "UPDATE destinations SET last_used = $2, usage_count = usage_count + 1, failing_since = NULL, failed_attempts = 0
         WHERE id = $1",
        params![id, now],
    )
}

/// Counts an attempt that has failed.
pub(crate) fn count_failure(tx: &mut dyn Transaction, id: &DestinationId, error: &str, now: Timestamp) -> Result<()> {
    tx.send(
        "UPDATE destinations SET failing_since = coalesce(failing_since, $2), failed_attempts = failed_attempts + 1,
             last_error = $3, last_error_at = $2
         WHERE id = $1",
        params![id, now, error],
    )
}

/// Adds its health to each summary.
pub(crate) fn complete(tx: &mut dyn Transaction, summaries: &mut [DestinationSummary]) -> Result<()> {
    let places: Vec<String> = (1..=BATCH).map(|number| format!("${number}")).collect();
    let query = format!("{ROWS} WHERE id IN ({})", places.join(", "));
    for batch in summaries.chunks_mut(BATCH) {
        // Ids are repeated to fill the batch, so that one prepared statement serves every length.
        let ids = batch.iter().cycle().take(BATCH);
        let ids: Vec<Value> = ids.map(|summary| summary.destination_id.as_str().into()).collect();
        for row in tx.query_as::<HealthRow>(&query, &ids)? {
            if let Some(summary) = batch.iter_mut().find(|summary| summary.destination_id == row.id) {
                row.add_to(summary);
            }
        }
    }
    Ok(())
}

/// Locks a destination until the commit, so that only one distributor reports a change.
pub(crate) fn lock(tx: &mut dyn Transaction, id: &DestinationId) -> Result<Option<HealthRow>> {
    tx.lock(sql!("{ROWS} WHERE id = $1"), params![id])
}

pub(crate) fn set_reported(tx: &mut dyn Transaction, id: &DestinationId, reported: Option<Reported>) -> Result<()> {
    tx.send(
        "UPDATE destinations SET reported_as = $2 WHERE id = $1",
        params![id, reported],
    )
}

/// Destinations that have failed since `failing_by`, or have recovered, and whose owners do not know yet.
pub(crate) fn unreported(tx: &mut dyn Transaction, failing_by: Timestamp) -> Result<Vec<DestinationId>> {
    let query = sql!(
        "SELECT id FROM destinations WHERE (reported_as IS NULL AND failing_since <= $1 AND failed_attempts >= {FAILURES_MIN})
             OR (reported_as = $2 AND failing_since IS NULL) LIMIT {BATCH}"
    );
    tx.query_as(query, params![failing_by, Reported::Failing])
}

/// How many destinations keep failing.
pub(crate) fn count_failing(tx: &mut dyn Transaction) -> Result<i64> {
    let query = "SELECT count(*) FROM destinations WHERE reported_as = $1";
    tx.query_one(query, params![Reported::Failing])
}
