//! Renews many jobs at once: dead ones, and those that expired while no worker ran.
//!
//! A worker settles a job at the moment of its expiry. So an expiry that is long past shows a downtime, whatever its cause: a stopped
//! service, a suspended machine or an unreachable database.

use std::time::Duration;

use clock::Timestamp;
use db::{DbError, Transaction, Value, params};

use crate::job::HELD;
use crate::pauses::millis;

/// How long other services may need to come back after a downtime that they shared.
pub const RECOVERY: Duration = Duration::from_mins(5);
/// The latest that a running worker notices an expiry.
const DELAY_MAX: Duration = Duration::from_secs(30);
/// Jobs that one transaction extends.
const BATCH: usize = 1_000;

/// Whether no worker ran at this expiry, in Unix milliseconds.
#[must_use]
pub fn was_missed(expires_at: i64, now: i64) -> bool {
    now.saturating_sub(expires_at) > millis(DELAY_MAX)
}

/// Extends a batch of the waiting jobs that meet an SQL condition and expire before the end of the [`RECOVERY`], which `lifetime`
/// must exceed. They become due in the order of their old expiries, unless they are on hold. Returns their ids.
pub fn extend(
    tx: &mut dyn Transaction,
    condition: &str,
    now: Timestamp,
    lifetime: Duration,
) -> Result<Vec<String>, DbError> {
    // The oldest go last, because they are the evidence of the downtime.
    let expiring = format!(
        "SELECT id FROM jobs WHERE state = 'waiting' AND expires_at <= $1 AND {condition} ORDER BY expires_at DESC LIMIT {BATCH}"
    );
    let ids: Vec<String> = tx.query_as(&expiring, params![now + RECOVERY])?;
    for id in &ids {
        tx.send(
            "UPDATE jobs SET expires_at = $2, is_retry = 0, pause_ms = 0,
                 due_at = CASE WHEN due_at = $3 THEN due_at ELSE expires_at - $4 END
             WHERE id = $1 AND expires_at <= $5",
            params![id, now + lifetime, HELD, millis(RECOVERY), now + RECOVERY],
        )?;
    }
    Ok(ids)
}

/// Replays jobs in shared round trips. Returns the ids of those that were dead.
pub fn replay_all(tx: &mut dyn Transaction, ids: &[&str], now: i64, expires_at: i64) -> Result<Vec<String>, DbError> {
    let update = "UPDATE jobs SET state = 'waiting', due_at = $2, expires_at = $3, failures = 0, pause_ms = 0, is_retry = 0, error = NULL
         WHERE id = $1 AND state = 'dead' RETURNING id";
    let lists: Vec<[Value; 3]> = ids.iter().map(|&id| [id.into(), now.into(), expires_at.into()]).collect();
    Ok(tx.query_each::<String>(update, &lists)?.concat())
}
