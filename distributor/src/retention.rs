//! What is deleted when. If the database file is too large, stream events and ended distributions are deleted early.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clock::Timestamp;
use db::{Database, DbError, Transaction};
use db_service::{Retention, SizeLimit};
use domain::alert::KEEP_ENDED;

use crate::model::events::order::LOOK_BACK;
use crate::model::tenants::tenant;
use crate::orders::Interest;
use crate::store::retention::{self, Ended};
use crate::store::{lists, privacy};
use crate::stream;

/// A batch is kept for this long, and as long as it has distributions.
const BATCHES: Duration = Duration::from_hours(90 * 24);
const ATTEMPTS: Duration = Duration::from_hours(30 * 24);
/// Seven years, whatever else is deleted.
const AUDIT_LOG: Duration = Duration::from_hours(7 * 366 * 24);
/// An ended order's row outlives the time in which the order is read again, so none is read after its row is gone.
const ORDERS: Duration = LOOK_BACK.saturating_add(Duration::from_hours(1));
/// Likewise for an ended alert.
const ALERTS: Duration = KEEP_ENDED.saturating_add(Duration::from_hours(24));
/// Rows of one kind that a transaction deletes, so that others do not wait long.
const BATCH: u64 = 1_000;

#[derive(Debug)]
pub(crate) struct Policy {
    pub(crate) interest: Arc<Interest>,
    /// Content that a sender wanted erased may still be in the files of the database.
    pub(crate) has_traces: AtomicBool,
}

impl Retention for Policy {
    const INTERVAL: Duration = Duration::from_mins(1);
    /// Short, so that an ended distribution frees space soon.
    const INTERVAL_WHEN_FULL: Duration = Duration::from_secs(2);
    const FULL_MESSAGE: &'static str =
        "the database has reached KEEP_MAX_GB, and nothing in it has ended: nothing new is accepted";

    fn delete_batch(&self, tx: &mut dyn Transaction, now: Timestamp, limit: SizeLimit) -> Result<bool, DbError> {
        let (has_more, erased) = (delete_batch(tx, now, limit)?, erase_contents(tx, now)?);
        self.has_traces.fetch_or(erased > 0, Ordering::Relaxed);
        Ok(has_more || erased >= BATCH)
    }

    /// Removes those traces, and stops following the orders if the last open stream has expired.
    async fn after_sweep(&self, db: &Database, _: Timestamp) -> Result<(), DbError> {
        // A backup keeps it from succeeding. The next sweep tries again.
        if self.has_traces.load(Ordering::Relaxed) && db.scrub().await.is_ok() {
            self.has_traces.store(false, Ordering::Relaxed);
        }
        self.interest.refresh().await
    }
}

fn delete_batch(tx: &mut dyn Transaction, now: Timestamp, limit: SizeLimit) -> Result<bool, DbError> {
    let attempts = retention::delete_attempts(tx, now - ATTEMPTS, BATCH)?;
    let orders = retention::delete_orders(tx, ORDERS, BATCH)?;
    let alerts = retention::delete_alerts(tx, now - ALERTS, BATCH)?;
    let events_before = if limit.is_exceeded(tx)? { Timestamp::MAX } else { now - stream::RETENTION };
    let events = retention::delete_stream_events(tx, events_before, BATCH)?;
    retention::delete_audit_entries(tx, now - AUDIT_LOG)?;
    let distributions = delete_distributions(tx, now, limit)?;
    retention::delete_empty_batches(tx, now - BATCHES)?;
    if distributions > 0 {
        // Frees their entries too, and keeps deletions from outrunning the lists.
        lists::apply_changes(tx)?;
    }
    Ok(attempts.max(orders).max(alerts).max(events).max(distributions) >= BATCH)
}

/// Applies the senders' own `retention_days`. The rows stay, so that a repeated request is still recognized. Returns their number.
fn erase_contents(tx: &mut dyn Transaction, now: Timestamp) -> Result<u64, DbError> {
    let due = retention::past_own_retention(tx, now, BATCH)?;
    for id in &due {
        privacy::erase_distribution(tx, id, now)?;
    }
    if !due.is_empty() {
        lists::apply(tx, due.iter())?;
    }
    Ok(due.len() as u64)
}

/// Deletes ended distributions in the order in which their tenants' retention runs out. Returns their number.
fn delete_distributions(tx: &mut dyn Transaction, now: Timestamp, limit: SizeLimit) -> Result<u64, DbError> {
    let by_deadline = |ended: Ended| {
        let deadline = ended.completed_at + tenant::retention(ended.retention_days);
        ((deadline, ended.id.clone()), ended)
    };
    let mut oldest: BTreeMap<_, _> = retention::oldest_of_each(tx)?.into_iter().map(by_deadline).collect();
    let mut deleted = 0;
    while deleted < BATCH
        && let Some(((deadline, _), ended)) = oldest.pop_first()
        && (deadline < now || limit.is_exceeded(tx)?)
    {
        retention::delete_distribution(tx, &ended.id, now)?;
        if oldest.values().all(|next| next.owner != ended.owner) {
            oldest.extend(retention::oldest_after(tx, &ended)?.into_iter().map(by_deadline));
        }
        deleted += 1;
    }
    Ok(deleted)
}

#[cfg(test)]
mod tests {
    use api_common::chain::Chain;
    use distributor_api::Creator;

    use super::*;
    use crate::model::events::event::Event;
    use crate::model::messages::distribution::NewDistribution;
    use crate::model::secrets::vault::Vault;
    use crate::store::{MIGRATIONS, distributions};

    #[tokio::test]
    async fn the_oldest_go_first_when_the_file_is_too_large() {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::sqlite(&dir.path().join("a.db"), MIGRATIONS).await.unwrap();
        let empty = db.read(|tx| tx.used_bytes()).await.unwrap().unwrap();
        let mut ids = Vec::new();
        for (at, owner) in [1, 2, 3].map(Timestamp::from_millis).into_iter().zip(["b", "a", "c"]) {
            let (owner, payload, chain) = (owner.into(), format!("\"{}\"", "x".repeat(300_000)), Chain::default());
            // Without receivers it ends at once.
            let stored = db.write(move |tx| {
                let event = Event::new("t", at, &payload, Creator::Staff, &chain);
                distributions::insert(tx, &Vault::default(), NewDistribution::new(&owner, &event, at), &[], at)
            });
            ids.push(stored.await.unwrap());
        }
        let sweep_to = async |max_bytes| {
            let swept = db.write::<_, DbError>(move |tx| {
                let limit = SizeLimit { max_bytes };
                assert!(!delete_batch(tx, Timestamp::from_millis(10), limit)?);
                let left = retention::oldest_of_each(tx)?.into_iter();
                let left: BTreeMap<_, _> = left.map(|ended| (ended.completed_at, ended.id)).collect();
                Ok((left.into_values().collect::<Vec<_>>(), limit.is_exceeded(tx)?))
            });
            swept.await.unwrap()
        };
        assert_eq!(sweep_to(2_000_000).await, (ids.clone(), false));
        assert_eq!(sweep_to(empty + 450_000).await, (ids[2..].to_vec(), false));
        assert_eq!(sweep_to(0).await, (Vec::new(), true), "nothing is left to delete");
    }
}
