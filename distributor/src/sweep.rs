//! Deletes expired rows, and deletes rows early if the database file is too large.

use std::sync::Arc;
use std::time::Duration;

use jobs::{Clock, Database, DbError, Figures, Transaction};
use service::{Heartbeat, Shutdown};
use tokio::sync::watch;

use crate::orders::Interest;
use crate::stream;

const EVERY: Duration = Duration::from_mins(1);
/// A full database is swept more often, so that an ended distribution frees space soon.
const EVERY_WHEN_FULL: Duration = Duration::from_secs(2);
const DAY_MS: i64 = 24 * 3_600_000;
/// Ended distributions are kept for this long.
const DISTRIBUTIONS_MS: i64 = 90 * DAY_MS;
/// Attempts are kept for this long.
const ATTEMPTS_MS: i64 = 30 * DAY_MS;
/// The audit log is kept for seven years.
const AUDIT_MS: i64 = 7 * 366 * DAY_MS;
/// Rows of ended orders are kept until they are 26 hours older than the newest step. Orders are read again for 25 hours,
/// so none is read after its row is gone.
const ORDERS_MS: i64 = DAY_MS + 2 * 3_600_000;
/// Rows deleted in one transaction, so that others do not wait long.
const BATCH: i64 = 1_000;

/// Sweeps until the stop.
#[derive(Debug)]
pub(crate) struct Sweeper {
    pub(crate) db: Database,
    pub(crate) clock: Clock,
    pub(crate) interest: Arc<Interest>,
    /// Above this database size, ended distributions are deleted early.
    pub(crate) keep_max_bytes: i64,
    pub(crate) figures: Figures,
    /// Whether there is room for new distributions.
    pub(crate) has_room: watch::Sender<bool>,
}

/// The result of one sweep transaction.
#[derive(Debug, PartialEq, Eq)]
struct Swept {
    /// There may be more to delete.
    has_more: bool,
    /// The file is too large, and nothing in it has ended.
    is_full: bool,
}

impl Sweeper {
    pub(crate) async fn run(self, beat: Heartbeat, shutdown: Shutdown) {
        loop {
            let (now, keep_max_bytes) = (self.clock.now(), self.keep_max_bytes);
            match self.db.write(move |tx| sweep(tx, now, keep_max_bytes)).await {
                Ok(Swept { has_more: true, .. }) => continue,
                Ok(Swept { is_full, .. }) => {
                    let had_room = self.has_room.send_replace(!is_full);
                    if had_room && is_full {
                        tracing::error!(
                            "the database has reached KEEP_MAX_GB, and nothing in it has ended: nothing new is accepted"
                        );
                    }
                    beat.ok();
                }
                Err(error) => beat.failed(error),
            }
            if let Err(error) = self.figures.update(&self.db, now, keep_max_bytes).await {
                beat.failed(error);
            }
            // Stop following orders if the last open stream has expired.
            if let Err(error) = self.interest.look().await {
                beat.failed(error);
            }
            let pause = if *self.has_room.borrow() {
                EVERY
            } else {
                EVERY_WHEN_FULL
            };
            if !shutdown.sleep(pause).await {
                return;
            }
        }
    }
}

fn is_too_large(tx: &mut dyn Transaction, keep_max_bytes: i64) -> Result<bool, DbError> {
    Ok(tx.used_bytes()?.is_some_and(|used| used > keep_max_bytes))
}

/// Deletes one batch of each kind.
fn sweep(tx: &mut dyn Transaction, now: i64, keep_max_bytes: i64) -> Result<Swept, DbError> {
    let attempts = tx.execute(
        "DELETE FROM distribution_attempts WHERE started_at < $1 AND (delivery_id, attempt_number) IN (
             SELECT delivery_id, attempt_number FROM distribution_attempts WHERE started_at < $1 LIMIT $2)",
        &[(now - ATTEMPTS_MS).into(), BATCH.into()],
    )?;
    let orders = tx.execute(
        "DELETE FROM orders_followed WHERE order_id IN (
             SELECT order_id FROM orders_followed
             WHERE is_open = 0 AND last_at < (SELECT max(last_at) FROM orders_followed) - $1 LIMIT $2)",
        &[ORDERS_MS.into(), BATCH.into()],
    )?;
    let is_full = is_too_large(tx, keep_max_bytes)?;
    let events = stream::sweep(tx, if is_full { i64::MAX } else { now - stream::KEPT_MS }, BATCH)?;
    tx.execute(
        "DELETE FROM audit_log WHERE created_at < $1",
        &[(now - AUDIT_MS).into()],
    )?;
    let ended = tx.query(
        "SELECT id, completed_at FROM distribution_jobs WHERE completed_at IS NOT NULL ORDER BY completed_at LIMIT $1",
        &[BATCH.into()],
    )?;
    let mut deleted = 0;
    for row in &ended {
        if row.get::<i64>(1)? >= now - DISTRIBUTIONS_MS && !is_too_large(tx, keep_max_bytes)? {
            break;
        }
        let id: String = row.get(0)?;
        deleted += 1;
        for statement in [
            "DELETE FROM jobs WHERE id IN (SELECT id FROM distribution_deliveries WHERE distribution_id = $1)",
            "DELETE FROM distribution_attempts WHERE delivery_id IN (SELECT id FROM distribution_deliveries WHERE distribution_id = $1)",
            "DELETE FROM distribution_deliveries WHERE distribution_id = $1",
            "DELETE FROM distribution_payloads WHERE distribution_id = $1",
            "DELETE FROM distribution_jobs WHERE id = $1",
        ] {
            tx.execute(statement, &[(&id).into()])?;
        }
    }
    tx.execute(
        "DELETE FROM distribution_batches WHERE created_at < $1
             AND NOT EXISTS (SELECT 1 FROM distribution_jobs WHERE batch_id = distribution_batches.id)",
        &[(now - DISTRIBUTIONS_MS).into()],
    )?;
    let has_more = attempts.max(orders).max(events).max(deleted) >= BATCH.cast_unsigned();
    Ok(Swept {
        has_more,
        is_full: !has_more && is_too_large(tx, keep_max_bytes)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::distribution::NewDistribution;
    use crate::tables::TABLES;

    #[tokio::test]
    async fn the_oldest_go_first_when_the_file_is_too_large() {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::sqlite(&dir.path().join("a.db"), TABLES).await.unwrap();
        let payload = format!("\"{}\"", "x".repeat(300_000));
        let mut ids = Vec::new();
        for at in 1..=3 {
            let payload = payload.clone();
            // Without receivers it ends at once.
            let store = move |tx: &mut dyn Transaction| NewDistribution::new("o", "t", &payload, at).store(tx, &[], at);
            ids.push(db.write(store).await.unwrap());
        }
        let sweep_to = |bytes: i64| db.write(move |tx| sweep(tx, 10, bytes));
        let left = async || {
            let rows = db.read(|tx| tx.query("SELECT id FROM distribution_jobs ORDER BY created_at", &[]));
            let rows = rows.await.unwrap();
            rows.iter().map(|row| row.get(0).unwrap()).collect::<Vec<String>>()
        };
        let swept = |is_full| {
            Ok(Swept {
                has_more: false,
                is_full,
            })
        };
        assert_eq!((sweep_to(2_000_000).await, left().await), (swept(false), ids.clone()));
        assert_eq!(
            (sweep_to(700_000).await, left().await),
            (swept(false), ids[2..].to_vec())
        );
        assert_eq!(sweep_to(0).await, swept(true), "nothing is left to delete");
        assert!(left().await.is_empty());
    }
}
