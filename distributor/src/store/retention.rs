//! Deletes old rows. A deletion that takes `limit` applies it to each statement, and returns the number of deleted rows.

use std::time::Duration;

use api_common::TenantId;
use clock::Timestamp;
use db::{Transaction, params, sql};
use distributor_api::DistributionId;
use serde::Deserialize;

use super::{Result, privacy};

pub(crate) fn delete_attempts(tx: &mut dyn Transaction, before: Timestamp, limit: u64) -> Result<u64> {
    tx.execute(
        "DELETE FROM distribution_attempts WHERE started_at < $1 AND (delivery_id, attempt_number) IN (
             SELECT delivery_id, attempt_number FROM distribution_attempts WHERE started_at < $1 LIMIT $2)",
        params![before, limit],
    )
}

/// Deletes ended orders whose last step is more than `age` older than the newest step of any order.
pub(crate) fn delete_orders(tx: &mut dyn Transaction, age: Duration, limit: u64) -> Result<u64> {
    tx.execute(
        "DELETE FROM orders_followed WHERE order_id IN (
             SELECT order_id FROM orders_followed
             WHERE is_open = 0 AND last_at < (SELECT max(last_at) FROM orders_followed) - $1 LIMIT $2)",
        params![age.as_secs() * 1_000, limit],
    )
}

/// Deletes the rows of alerts that ended before a time.
pub(crate) fn delete_alerts(tx: &mut dyn Transaction, before: Timestamp, limit: u64) -> Result<u64> {
    tx.execute(
        "DELETE FROM alerts_followed WHERE alert_id IN (SELECT alert_id FROM alerts_followed WHERE ended_at < $1 LIMIT $2)",
        params![before, limit],
    )
}

/// Deletes the oldest events of the streams: up to `limit` that nobody has read, and as many others.
pub(crate) fn delete_stream_events(tx: &mut dyn Transaction, before: Timestamp, limit: u64) -> Result<u64> {
    const OLDEST: &str = "SELECT id FROM stream_events WHERE created_at < $1 ORDER BY created_at LIMIT $2";
    let oldest = params![before, limit];
    let unread = tx.execute(sql!("DELETE FROM stream_events WHERE position IS NULL AND id IN ({OLDEST})"), oldest)?;
    if unread > 0 {
        // Skip their numbers, so that a reader that reconnects notices the gap.
        tx.send("UPDATE stream_head SET position = position + $1", params![unread])?;
    }
    Ok(unread + tx.execute(sql!("DELETE FROM stream_events WHERE id IN ({OLDEST})"), oldest)?)
}

pub(crate) fn delete_audit_entries(tx: &mut dyn Transaction, before: Timestamp) -> Result<()> {
    // The index begins with the owner, so this jumps from one owner to the next.
    let owners: Vec<TenantId> = tx.query_as(
        "WITH RECURSIVE owners (name) AS (
             SELECT min(owner) FROM audit_log
             UNION ALL SELECT (SELECT min(owner) FROM audit_log WHERE owner > name) FROM owners WHERE name IS NOT NULL)
         SELECT name FROM owners WHERE (SELECT min(created_at) FROM audit_log WHERE owner = name) < $1",
        params![before],
    )?;
    let delete = "DELETE FROM audit_log WHERE owner = $1 AND created_at < $2";
    owners.iter().try_for_each(|owner| tx.send(delete, params![owner, before]))
}

#[derive(Debug, Deserialize)]
pub(crate) struct Ended {
    pub(crate) id: DistributionId,
    pub(crate) owner: TenantId,
    pub(crate) completed_at: Timestamp,
    /// Its tenant's own.
    pub(crate) retention_days: Option<u32>,
}

/// Ended distributions that are read in one round trip.
const PAGE: usize = 100;
/// Selects [`Ended`] from `distribution_jobs AS j`.
const ENDED: &str = "j.id, j.owner, j.completed_at, (SELECT retention_days FROM tenant_settings WHERE tenant = j.owner) AS retention_days";

/// For each tenant, the distribution that ended first.
pub(crate) fn oldest_of_each(tx: &mut dyn Transaction) -> Result<Vec<Ended>> {
    const FIRST: &str = "ORDER BY owner, completed_at LIMIT 1";
    // It jumps from one owner to the next in the index.
    let query = sql!(
        "WITH RECURSIVE oldest AS (
             SELECT id, owner, completed_at FROM distribution_jobs
             WHERE id = (SELECT id FROM distribution_jobs WHERE completed_at IS NOT NULL {FIRST})
             UNION ALL
             SELECT next.id, next.owner, next.completed_at FROM oldest JOIN distribution_jobs AS next ON next.id = (
                 SELECT id FROM distribution_jobs WHERE completed_at IS NOT NULL AND owner > oldest.owner {FIRST}))
         SELECT {ENDED} FROM oldest AS j"
    );
    tx.query_as(query, &[])
}

/// A page of the distributions of the same tenant that are the oldest now that `deleted` is gone.
pub(crate) fn oldest_after(tx: &mut dyn Transaction, deleted: &Ended) -> Result<Vec<Ended>> {
    let query = sql!(
        "SELECT {ENDED} FROM distribution_jobs AS j WHERE owner = $1 AND completed_at >= $2 ORDER BY completed_at LIMIT {PAGE}"
    );
    tx.query_as(query, params![deleted.owner, deleted.completed_at])
}

/// The distributions whose own `retention_days` have passed, and that still have their content.
pub(crate) fn past_own_retention(tx: &mut dyn Transaction, now: Timestamp, limit: u64) -> Result<Vec<DistributionId>> {
    let query = "SELECT id FROM distribution_jobs WHERE keep_ms IS NOT NULL AND completed_at + keep_ms < $1 LIMIT $2";
    tx.query_as(query, params![now, limit])
}

/// Deletes a distribution with all that belongs to it.
pub(crate) fn delete_distribution(tx: &mut dyn Transaction, id: &DistributionId, now: Timestamp) -> Result<()> {
    privacy::erase_distribution(tx, id, now)?;
    [
        "DELETE FROM distribution_attempts WHERE delivery_id IN (SELECT id FROM distribution_deliveries WHERE distribution_id = $1)",
        "DELETE FROM distribution_deliveries WHERE distribution_id = $1",
        "DELETE FROM batch_repeats WHERE distribution_id = $1",
        "DELETE FROM distribution_jobs WHERE id = $1",
    ]
    .iter()
    .try_for_each(|statement| tx.send(statement, params![id]))
}

pub(crate) fn delete_empty_batches(tx: &mut dyn Transaction, before: Timestamp) -> Result<()> {
    tx.send(
        "DELETE FROM distribution_batches WHERE created_at < $1
             AND NOT EXISTS (SELECT 1 FROM distribution_jobs WHERE batch_id = distribution_batches.id)
             AND NOT EXISTS (SELECT 1 FROM batch_repeats WHERE batch_id = distribution_batches.id)",
        params![before],
    )
}
