//! Deletes old workflows and events, and deletes ended workflows early if the database is too large. Updates the gauges.

use std::time::Duration;

use jobs::db::Value;
use jobs::{Clock, Database, DbError, Figures, Transaction};
use service::{Heartbeat, Shutdown};
use tokio::sync::watch;

use crate::core::state::Status;
use crate::job_kinds::ARRIVAL;
use crate::metrics::WorkflowMetrics;
use crate::workflows::count_stuck;
use crate::{chains, external_events};

const EVERY: Duration = Duration::from_secs(30);
const DAY_MS: i64 = 86_400_000;
/// Workflows deleted in one transaction, so that others do not wait long.
const BATCH: i64 = 500;
/// How long the event of a workflow's end is kept even if the database is full.
const END_EVENTS_MIN_MS: i64 = 10 * 60_000;

/// Sweeps until shutdown.
#[derive(Debug)]
pub(crate) struct Sweeper {
    pub(crate) db: Database,
    pub(crate) clock: Clock,
    pub(crate) keep_days: u32,
    /// The database size, in bytes, above which ended workflows are deleted early.
    pub(crate) keep_max_bytes: i64,
    pub(crate) metrics: WorkflowMetrics,
    pub(crate) figures: Figures,
    /// Whether there is room for new workflows.
    pub(crate) has_room: watch::Sender<bool>,
}

/// The result of one batch.
struct Swept {
    has_more: bool,
    used_bytes: i64,
}

impl Sweeper {
    pub(crate) async fn run(self, beat: Heartbeat, shutdown: Shutdown) {
        loop {
            let (now, keep_ms, max) = (
                self.clock.now(),
                i64::from(self.keep_days) * DAY_MS,
                self.keep_max_bytes,
            );
            match self.db.write(move |tx| sweep(tx, now, keep_ms, max)).await {
                Ok(Swept { has_more: true, .. }) => continue,
                Ok(Swept { used_bytes, .. }) => {
                    let had_room = self.has_room.send_replace(used_bytes <= max);
                    if had_room && used_bytes > max {
                        tracing::error!(
                            "the database has reached KEEP_MAX_GB, and no workflow in it has ended: none starts any more"
                        );
                    }
                    beat.ok();
                }
                Err(error) => beat.failed(error),
            }
            match self.db.read(move |tx| open(tx, now)).await {
                Ok((active, stuck)) => {
                    self.metrics.active.set(active);
                    self.metrics.stuck.set(stuck);
                }
                Err(error) => beat.failed(error),
            }
            if let Err(error) = self.figures.update(&self.db, now, max).await {
                beat.failed(error);
            }
            if !shutdown.sleep(EVERY).await {
                return;
            }
        }
    }
}

/// Counts the active workflows and the stuck ones.
fn open(tx: &mut dyn Transaction, now: i64) -> Result<(i64, i64), DbError> {
    let rows = tx.query("SELECT count(*) FROM workflows WHERE ended_at IS NULL", &[])?;
    let active = rows.first().map_or(Ok(0), |row| row.get(0))?;
    Ok((active, count_stuck(tx, now)?))
}

/// Deletes one batch.
fn sweep(tx: &mut dyn Transaction, now: i64, keep_ms: i64, keep_max_bytes: i64) -> Result<Swept, DbError> {
    let is_full = tx.used_bytes()?.is_some_and(|used| used > keep_max_bytes);
    let before = if is_full { i64::MAX } else { now - keep_ms };
    let old = tx.query(
        "SELECT id FROM workflows WHERE ended_at < $1 ORDER BY ended_at LIMIT $2",
        &[before.into(), BATCH.into()],
    )?;
    delete(tx, &old, now)?;
    // Every end of a workflow is an event, so in a full database these have to go early too.
    let ends_before = if is_full { now - END_EVENTS_MIN_MS } else { 0 };
    // Jobs that bring an event to a workflow still need it.
    tx.execute(
        "DELETE FROM events
         WHERE (created_at < $1
                 OR (created_at < $3 AND name IN ('workflow_completed', 'workflow_failed', 'workflow_cancelled')))
             AND NOT EXISTS (SELECT 1 FROM jobs WHERE kind = $2 AND state <> 'dead')",
        &[
            (now - external_events::KEPT_MS).into(),
            ARRIVAL.into(),
            ends_before.into(),
        ],
    )?;
    chains::delete_idle(tx, now)?;
    Ok(Swept {
        has_more: old.len() as i64 == BATCH || (is_full && !old.is_empty()),
        used_bytes: tx.used_bytes()?.unwrap_or(0),
    })
}

/// Deletes workflows that have ended.
fn delete(tx: &mut dyn Transaction, workflows: &[jobs::db::Row], now: i64) -> Result<(), DbError> {
    for row in workflows {
        let id: String = row.get(0)?;
        for statement in [
            "DELETE FROM workflow_log WHERE workflow_id = $1",
            "DELETE FROM events_taken WHERE workflow_id = $1",
            "DELETE FROM workflows WHERE id = $1",
        ] {
            tx.execute(statement, &[(&id).into()])?;
        }
    }
    if !workflows.is_empty() {
        tx.execute(
            "DELETE FROM workflow_documents WHERE used_at < $1
                 AND NOT EXISTS (SELECT 1 FROM workflows WHERE document_hash = hash)
                 AND NOT EXISTS (SELECT 1 FROM workflow_definitions WHERE document_hash = hash)",
            &[(now - DAY_MS).into()],
        )?;
    }
    Ok(())
}

/// The condition for workflows of one owner that ended before a time with one of these statuses.
fn ended(owner: &str, statuses: &[Status], before: i64) -> (String, Vec<Value>) {
    let names: Vec<String> = statuses.iter().map(|status| format!("'{}'", status.name())).collect();
    let names = if names.is_empty() {
        "''".to_owned()
    } else {
        names.join(", ")
    };
    let condition = format!("ended_at < $2 AND owner = $1 AND status IN ({names})");
    (condition, vec![owner.into(), before.into()])
}

pub(crate) fn count_ended(
    tx: &mut dyn Transaction,
    owner: &str,
    statuses: &[Status],
    before: i64,
) -> Result<i64, DbError> {
    let (condition, values) = ended(owner, statuses, before);
    let rows = tx.query(&format!("SELECT count(*) FROM workflows WHERE {condition}"), &values)?;
    rows.first().map_or(Ok(0), |row| row.get(0))
}

/// Deletes one batch of the workflows that [`ended`] selects. Returns their number.
pub(crate) fn delete_ended(
    tx: &mut dyn Transaction,
    owner: &str,
    statuses: &[Status],
    before: i64,
) -> Result<i64, DbError> {
    let (condition, values) = ended(owner, statuses, before);
    let old = tx.query(
        &format!("SELECT id FROM workflows WHERE {condition} ORDER BY ended_at LIMIT {BATCH}"),
        &values,
    )?;
    delete(tx, &old, before)?;
    Ok(old.len() as i64)
}
