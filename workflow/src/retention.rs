//! Deletes old data: by age, and earlier if the database is too large. Each sweep also updates the gauges, and
//! continues work that takes several transactions.

use std::sync::Arc;
use std::time::Duration;

use clock::Timestamp;
use db::{Database, DbError, Transaction};
use db_service::{Retention, SizeLimit};

use crate::engine::events::CLOCK_SKEW_MAX;
use crate::engine::{Engine, approvals};
use crate::store::deletion::{self, Cause};
use crate::store::{retention, statistics};

/// Events are kept for this long, for steps that begin to wait later.
const EVENT_LIFETIME: Duration = Duration::from_hours(7 * 24);
/// The limit for events that an open workflow may still need. It equals the longest timeout.
const EVENT_LIFETIME_MAX: Duration = Duration::from_hours(366 * 24);
/// How long the event of a workflow's end is kept even if the database is full.
const END_EVENT_LIFETIME_MIN: Duration = Duration::from_mins(10);
/// An unused document is kept for this long, because a queued start may need it.
const DOCUMENT_LIFETIME: Duration = Duration::from_hours(24);
/// The counts of a chain are deleted when it has started nothing for this long. Its length stays bounded.
const CHAIN_IDLE: Duration = Duration::from_hours(30 * 24);

#[derive(Debug)]
pub(crate) struct WorkflowRetention {
    /// How long workflows are kept after their end.
    pub(crate) keep: Duration,
    pub(crate) engine: Arc<Engine>,
}

impl Retention for WorkflowRetention {
    const INTERVAL: Duration = Duration::from_secs(30);
    const FULL_MESSAGE: &'static str =
        "the database has reached KEEP_MAX_GB, and no workflow in it has ended: new workflows are rejected";

    fn delete_batch(&self, tx: &mut dyn Transaction, now: Timestamp, limit: SizeLimit) -> Result<bool, DbError> {
        for cause in Cause::ALL {
            if deletion::delete_descendants(tx, cause)? {
                return Ok(true);
            }
        }
        if approvals::read_backlog(&self.engine, tx, now)? {
            return Ok(true);
        }
        let is_full = limit.is_exceeded(tx)?;
        // Every end of a workflow is an event, so in a full database those have to go early too.
        let (ended_before, ends_before) =
            if is_full { (Timestamp::MAX, now - END_EVENT_LIFETIME_MIN) } else { (now - self.keep, Timestamp::EPOCH) };
        let deleted = retention::delete_workflows(tx, ended_before)?;
        let mut has_more = delete_events(tx, now, ends_before, true)?;
        if is_full && deleted == 0 && !has_more {
            has_more = delete_events(tx, now, ends_before, false)?;
        }
        crate::store::trigger_log::delete_events(tx, now - EVENT_LIFETIME)?;
        retention::delete_chains(tx, now - CHAIN_IDLE)?;
        if deleted > 0 {
            retention::delete_documents(tx, now - DOCUMENT_LIFETIME)?;
        }
        // The next batch deletes their items and child workflows.
        Ok(deleted > 0 || has_more)
    }

    async fn after_sweep(&self, db: &Database, now: Timestamp) -> Result<(), DbError> {
        let counts = db.read(move |tx| statistics::count_open(tx, now)).await?;
        self.engine.metrics.active.set(counts.active);
        self.engine.metrics.stuck.set(counts.stuck);
        Ok(())
    }
}

/// Deletes a batch of each owner's old events, and logs the loss of any that may be needed. True if there were any.
fn delete_events(
    tx: &mut dyn Transaction,
    now: Timestamp,
    ends_before: Timestamp,
    keeps_needed: bool,
) -> Result<bool, DbError> {
    let mut has_deleted = false;
    for kept in retention::kept_events(tx)? {
        let needed_since = kept.needed_since.map_or(now, |since| since - CLOCK_SKEW_MAX);
        let keep_since = if keeps_needed { needed_since.max(now - EVENT_LIFETIME_MAX) } else { now };
        let (before, ends_before) = (keep_since.min(now - EVENT_LIFETIME), keep_since.min(ends_before));
        if kept.oldest_at >= before.max(ends_before) {
            continue;
        }
        let deleted = retention::delete_events(tx, &kept.owner, before, ends_before)?;
        has_deleted |= !deleted.is_empty();
        if let Some(until) = deleted.into_iter().max().filter(|at| *at >= needed_since) {
            let cause = if keeps_needed { "their age" } else { "KEEP_MAX_GB" };
            tx.on_commit(move || {
                tracing::error!(tenant = kept.owner.as_str(), %until, cause, "deleted events that open workflows may still wait for");
            });
        }
    }
    Ok(has_deleted)
}
