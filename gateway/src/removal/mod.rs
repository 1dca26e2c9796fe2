//! Removes orders from the KV that ended more than `KEEP_DELIVERED_HOURS` ago. Each page takes three steps:
//!
//! 1. Store the records in the archive, if there is one.
//! 2. Count them in [`Removed`], and list them there as `deleting`, with one compare-and-swap.
//! 3. Delete their index keys, and then the records by version.
//!
//! A sweep begins with step 3 for whatever is listed, so a gateway may die anywhere. A page is read only after that step, so it has no
//! order that is counted already. If another gateway has counted meanwhile, the swap fails. Each order is thus counted once, without a lock.

use std::sync::Arc;
use std::time::Duration;

use domain::keys::{self, ORDERS_READ, REMOVED_DELIVERIES};
use domain::removed::Removed;
use kv_api::MAX_BATCH_OPS;
use kv_client::{Kv, KvError, OpResult, RawValue, Swap, Version, op};
use serde::de::IgnoredAny;
use service::metrics::prometheus_client::metrics::counter::Counter;
use service::{Heartbeat, Shutdown};

use crate::archive::{Archive, Record};
use crate::clock::Clock;
use crate::order_index::Indexed;

const SWEEP_EVERY: Duration = Duration::from_secs(10);
/// Allows for clocks that differ, and for changes that had not reached the distributor yet.
const READ_MARGIN_SEC: f64 = 3_600.0;
/// How much longer an order is kept at most while the distributor has not read it.
const HOLD_MAX_SEC: f64 = 30.0 * 86_400.0;
/// That limit applies only this long after the start, because the distributor may be returning from the same downtime.
const RECOVERY_SEC: f64 = 3_600.0;
/// Nothing is removed for this long after the start, while the distributor makes the reports that cover a downtime.
const REPORTS_SEC: f64 = 60.0;

pub(crate) struct Sweeper {
    pub(crate) kv: Kv,
    pub(crate) archive: Option<Arc<Archive>>,
    pub(crate) keep_hours: f64,
    pub(crate) clock: Clock,
    /// Unix seconds.
    pub(crate) started_at: f64,
    pub(crate) removed: Counter,
}

impl Sweeper {
    /// Sweeps until `shutdown`.
    pub(crate) async fn run(self, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        while let Some(swept) = shutdown.token().run_until_cancelled(self.sweep()).await {
            match swept {
                Ok(()) => beat.ok(),
                Err(error) => beat.failed(format_args!("{error:#}")),
            }
            shutdown.sleep(SWEEP_EVERY).await;
        }
    }

    /// Removes all orders that are due, unless another gateway is faster. It is an error if a lagging distributor delays the removal.
    async fn sweep(&self) -> anyhow::Result<()> {
        let now = (self.clock)();
        let due_before = now - self.keep_hours * 3_600.0;
        let read_until = match self.kv.get::<f64>(ORDERS_READ).await? {
            Some(_) if now < self.started_at + REPORTS_SEC => return Ok(()),
            found => found.map_or(now, |found| found.value),
        };
        let is_recovering = now < self.started_at + RECOVERY_SEC;
        let held_from = (read_until - READ_MARGIN_SEC).max(if is_recovering { 0.0 } else { due_before - HOLD_MAX_SEC });
        self.remove(due_before.min(held_from), read_until).await?;
        anyhow::ensure!(
            held_from >= due_before,
            "the distributor is {:.0} hours behind, so orders are kept for up to {} more days; start it, or delete the key {ORDERS_READ}",
            (now - read_until) / 3_600.0,
            HOLD_MAX_SEC / 86_400.0
        );
        Ok(())
    }

    async fn remove(&self, due_before: f64, read_until: f64) -> anyhow::Result<()> {
        let found = self.kv.get::<Removed>(REMOVED_DELIVERIES).await?;
        let (mut removed, mut version) = found.map(|found| (found.value, Some(found.version))).unwrap_or_default();
        self.delete_listed(&mut removed).await?;

        let mut next = Some(String::new());
        while let Some(after) = next {
            let mut records;
            (records, next) = Record::page(&self.kv, &after).await?;
            // Ids are sorted by creation time. Once an order is too young to be removed, all later ones are too.
            next = next.filter(|_| records.last().is_none_or(|last| last.placed_at < due_before));
            records.retain(|record| record.ended_at.is_some_and(|at| at < due_before));
            if let Some(archive) = &self.archive {
                records = archive.store(records).await?;
            }
            if records.is_empty() {
                continue;
            }
            let unread = records.iter().filter(|record| record.ended_at > Some(read_until)).count();
            records.into_iter().for_each(|record| list(&mut removed, record));
            removed.sweeping_at = Some((self.clock)());
            let Some(written) = self.save(version.as_ref(), &removed).await? else {
                return Ok(());
            };
            version = Some(written);
            if unread > 0 {
                tracing::error!(
                    orders = unread,
                    "removing orders that the distributor has not read; their webhooks are lost"
                );
            }
            self.delete_listed(&mut removed).await?;
        }
        if removed.sweeping_at.take().is_some() {
            self.save(version.as_ref(), &removed).await?;
        }
        Ok(())
    }

    /// Saves `removed` and returns its new version. Returns `None` if another gateway wrote first, or while a backup runs.
    async fn save(&self, version: Option<&Version>, removed: &Removed) -> Result<Option<Version>, KvError> {
        if self.kv.get::<IgnoredAny>(keys::BACKUP_RUNNING).await?.is_some() {
            return Ok(None);
        }
        match self.kv.cas_version(REMOVED_DELIVERIES, version, removed, None).await? {
            Swap::Done(version) => Ok(Some(version)),
            _ => Ok(None),
        }
    }

    /// The keys go first, because they are derived from the records.
    async fn delete_index_keys(&self, removed: &Removed) -> Result<(), KvError> {
        let record_keys: Vec<String> = removed.deleting.keys().map(|id| keys::delivery(id)).collect();
        let stored = self.kv.get_many::<Box<RawValue>>(record_keys).await?;
        let mut index_keys = Vec::new();
        for ((id, (_, version)), stored) in removed.deleting.iter().zip(stored) {
            if let Some(stored) = stored?.filter(|stored| stored.version.0 == *version) {
                index_keys.extend(Indexed::read(&stored.value).keys(id));
            }
        }
        for some in index_keys.chunks(MAX_BATCH_OPS) {
            let deleted = self.kv.batch(some.iter().map(op::delete).collect(), false).await?;
            deleted.into_iter().try_for_each(OpResult::check)?;
        }
        Ok(())
    }

    async fn delete_listed(&self, removed: &mut Removed) -> Result<(), KvError> {
        self.delete_index_keys(removed).await?;
        let listed = std::mem::take(&mut removed.deleting);
        let ops =
            listed.iter().map(|(id, (_, version))| op::delete_version(keys::delivery(id), &Version(version.clone())));
        for (result, (status, _)) in self.kv.batch(ops.collect(), false).await?.into_iter().zip(listed.values()) {
            match result {
                OpResult::Deleted => drop(self.removed.inc()),
                // The record was written again. It stays for the next sweep.
                OpResult::DeleteRefused { version: Some(_) } => removed.add(*status, -1),
                other => other.check()?,
            }
        }
        Ok(())
    }
}

fn list(removed: &mut Removed, record: Record) {
    removed.add(record.status, 1);
    removed.last_end = removed.last_end.max(record.ended_at.unwrap_or_default());
    if record.id > removed.through {
        removed.through.clone_from(&record.id);
    }
    removed.deleting.insert(record.id, (record.status, record.version.0));
}

#[cfg(test)]
mod tests;
