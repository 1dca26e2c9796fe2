//! The progress of an accepted batch: starts its next distribution and reports its status.

use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::show_time;
use serde_json::{Value, json};

use crate::creator::Creator;
use crate::distribution::{self, NewDistribution, sealed_callback};
use crate::status;
use crate::stored_chain;
use crate::vault::Vault;

/// The batch to which a distribution belongs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place<'a> {
    pub(crate) id: &'a str,
    /// The distribution is held until the earlier ones in the batch have ended.
    pub(crate) is_sequential: bool,
}

/// Advances a batch. Called when it is submitted, and whenever one of its distributions ends.
pub(crate) fn advance(tx: &mut dyn Transaction, vault: &Vault, id: &str, now: i64) -> Result<(), Refusal> {
    // Locks the batch's row, so that two distributions that end concurrently see each other.
    let batch = tx.query(
        "UPDATE distribution_batches SET id = id
         WHERE id = $1 AND callback_told = 0 AND (is_sequential = 1 OR fails_fast = 1 OR callback_url IS NOT NULL)
         RETURNING owner, is_sequential, fails_fast, callback_url, creator, chain",
        &[id.into()],
    )?;
    let Some(batch) = batch.first() else { return Ok(()) };
    let (is_sequential, fails_fast): (i64, i64) = (batch.get(1)?, batch.get(2)?);
    if fails_fast != 0 && has_failed(tx, id)? {
        for open in open_distributions(tx, id)? {
            distribution::cancel_waiting(tx, &open, now)?;
            distribution::update(tx, vault, &open, now)?;
        }
    }
    let open = open_distributions(tx, id)?;
    if let Some(next) = open.first() {
        return match is_sequential {
            0 => Ok(()),
            _ => Ok(distribution::release(tx, next, now)?),
        };
    }
    tx.execute(
        "UPDATE distribution_batches SET callback_told = 1 WHERE id = $1",
        &[id.into()],
    )?;
    if let Some(url) = batch.get::<Option<String>>(3)? {
        let owner: String = batch.get(0)?;
        let status = status(tx, &owner, id)?.to_string();
        let (creator, chain) = (Creator::read(batch, 4)?, stored_chain::read(batch, 5)?);
        let told = NewDistribution {
            callback_of: Some(id),
            creator,
            chain: Some(&chain),
            ..NewDistribution::new(&owner, "batch.completed", &status, now)
        };
        told.store(tx, &[sealed_callback(vault, &url, creator)?], now)?;
    }
    Ok(())
}

fn has_failed(tx: &mut dyn Transaction, id: &str) -> Result<bool, DbError> {
    let failed = "SELECT 1 FROM distribution_jobs WHERE batch_id = $1 AND status = 'failed' LIMIT 1";
    Ok(!tx.query(failed, &[id.into()])?.is_empty())
}

/// The distributions that have never ended, in request order. A replay does not reopen one.
fn open_distributions(tx: &mut dyn Transaction, id: &str) -> Result<Vec<String>, DbError> {
    let open = "SELECT id FROM distribution_jobs WHERE batch_id = $1 AND callback_told = 0 ORDER BY id";
    tx.query(open, &[id.into()])?.iter().map(|row| row.get(0)).collect()
}

/// The answer of `GET /distribution/batch/{id}/status`.
///
/// # Errors
/// [`Refusal::NotFound`]
pub(crate) fn status(tx: &mut dyn Transaction, owner: &str, id: &str) -> Result<Value, Refusal> {
    let batch = tx.query(
        "SELECT created_at FROM distribution_batches WHERE id = $1 AND owner = $2",
        &[id.into(), owner.into()],
    )?;
    let batch = batch
        .first()
        .ok_or_else(|| Refusal::NotFound(format!("no batch {id:?}")))?;
    let created_at: i64 = batch.get(0)?;
    let rows = status::rows(tx, "batch_id = $1 ORDER BY id", &[id.into()])?;
    let count = |name: &str| rows.iter().filter(|row| row["status"] == name).count();
    let (completed, failed, cancelled) = (count("completed"), count("failed"), count("cancelled"));
    let ended = completed + failed + cancelled == rows.len();
    let sum = |field: &str| rows.iter().filter_map(|row| row[field].as_i64()).sum::<i64>();
    let ends = tx.query(
        "SELECT max(completed_at), CAST(avg(completed_at - created_at) AS BIGINT) FROM distribution_jobs WHERE batch_id = $1",
        &[id.into()],
    )?;
    let last_end: Option<i64> = ends.first().map_or(Ok(None), |row| row.get(0))?;
    let took_ms: Option<i64> = ends.first().map_or(Ok(None), |row| row.get(1))?;
    Ok(json!({
        "batch_id": id,
        "status": match (ended, failed, cancelled) {
            (false, ..) => "processing",
            (_, 1.., _) => "failed",
            (_, _, 1..) => "cancelled",
            _ => "completed",
        },
        "total_distributions": rows.len(),
        "completed_distributions": completed,
        "failed_distributions": failed,
        "submitted_at": show_time(created_at),
        "completed_at": last_end.filter(|_| ended).map(show_time),
        "summary": {
            "total_destinations": sum("destinations_count"),
            "successful_destinations": sum("success_count"),
            "failed_destinations": sum("failure_count"),
            "average_completion_time_ms": took_ms,
        },
        "distributions": rows,
    }))
}
