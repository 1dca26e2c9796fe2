//! The columns of `destinations` that attempts write.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use clock::Timestamp;
use db::{Transaction, params, sql};
use distributor_api::DestinationId;
use distributor_api::destination::DestinationSummary;

use super::lookup::{by_ids, id_list, prefer_indexes};
use super::{Result, totals};
use crate::model::destinations::delivery_health::{FAILURES_MIN, HealthRow, Reported};

/// Waiting jobs of a destination that are counted one by one. A longer backlog is read from the sums of the lists.
const COUNTED_MAX: u64 = 200;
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

/// Selects [`HealthRow`]s. A destination's id is the lane of its jobs. The states are literals, because the indexes are partial.
fn rows() -> &'static str {
    sql!(
        "SELECT id, owner, name, creator, status, last_used, failing_since, failed_attempts, last_error, last_error_at, reported_as,
             (SELECT count(*) FROM (SELECT 1 FROM jobs WHERE lane = d.id AND state = 'waiting' LIMIT {COUNTED_MAX}) AS counted)
                 + (SELECT count(*) FROM jobs WHERE lane = d.id AND state = 'running') AS backlog
         FROM destinations AS d"
    )
}

/// Replaces the backlogs that were not counted to their end.
fn add_long_backlogs(tx: &mut dyn Transaction, rows: &mut [HealthRow]) -> Result<()> {
    let mut of_owners = HashMap::new();
    for row in rows.iter_mut().filter(|row| row.backlog >= COUNTED_MAX) {
        let backlogs = match of_owners.entry(row.owner.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(totals::backlogs(tx, &row.owner)?),
        };
        row.backlog = backlogs.get(&row.id).map_or(0, |sum| sum.count());
    }
    Ok(())
}

/// Adds its health to each summary.
pub(crate) fn complete(tx: &mut dyn Transaction, summaries: &mut [DestinationSummary]) -> Result<()> {
    prefer_indexes(tx)?;
    let ids: Vec<_> = summaries.iter().map(|summary| summary.destination_id.as_str()).collect();
    let found = by_ids(tx, sql!("{} WHERE id IN ({})", rows(), id_list()), &ids)?;
    let mut found = found.iter().map(db::Row::parse).collect::<Result<Vec<HealthRow>>>()?;
    add_long_backlogs(tx, &mut found)?;
    let found: HashMap<_, _> = found.iter().map(|row| (&row.id, row)).collect();
    for summary in summaries {
        if let Some(row) = found.get(&summary.destination_id) {
            row.add_to(summary);
        }
    }
    Ok(())
}

/// Locks a destination until the commit, so that only one distributor reports a change.
pub(crate) fn lock(tx: &mut dyn Transaction, id: &DestinationId) -> Result<Option<HealthRow>> {
    let mut found = tx.lock(sql!("{} WHERE id = $1", rows()), params![id])?;
    add_long_backlogs(tx, found.as_mut_slice())?;
    Ok(found)
}

pub(crate) fn set_reported(tx: &mut dyn Transaction, id: &DestinationId, reported: Option<Reported>) -> Result<()> {
    tx.send("UPDATE destinations SET reported_as = $2 WHERE id = $1", params![id, reported])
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
