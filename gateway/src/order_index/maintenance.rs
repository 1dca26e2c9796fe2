//! Maintains the keys that find orders by `reference` or `not_before`: adds missing ones, and removes those without an order.
//!
//! Orders of early releases have no index keys, and a restore or a direct write to the KV can add such orders at any time. So the check
//! never ends. It goes through the old orders once, and then follows the new ones.
//!
//! Once a day an audit follows. It checks the orders of the day before again, because a repeated request may write a record under an id
//! that the first check has passed. Then it removes the keys of orders that were never stored, or that were deleted directly.
//!
//! Every step may be repeated, so no lock is needed. A gateway that loses the compare-and-swap of the progress leaves the work to the winner.

use std::time::{Duration, Instant};

use domain::keys::{self, ORDER_INDEX_PREFIX, ORDER_INDEX_PROGRESS};
use kv_client::{Kv, KvError, OpResult, Swap, op};
use rand::RngExt;
use serde::de::IgnoredAny;
use service::{Heartbeat, Shutdown};

use super::entry::{Indexed, puts};
use super::progress::{OrderPage, PAGE, Progress};
use crate::clock::{Clock, id_at};
use crate::idempotency::IDEMPOTENCY_KEY_TTL;

/// Mean pause between two rounds. It varies by ±50 % so that gateways do not read the same page at the same time.
const ROUND_EVERY: Duration = Duration::from_secs(4);
/// Orders are checked at this age, in seconds. A request writes its record within ten seconds.
const CHECK_AFTER_SEC: f64 = 15.0;
/// Once an id is so many seconds old, no request can still create its record: the lifetime of an idempotency key, plus an hour for
/// clock skew.
const SETTLED_AFTER_SEC: f64 = IDEMPOTENCY_KEY_TTL.as_secs_f64() + 3_600.0;
/// Seconds from the end of an audit to the next.
const AUDIT_EVERY_SEC: f64 = 86_400.0;
/// Most pages of an audit in one round, so that the check of new orders keeps up.
const AUDIT_PAGES_MAX: usize = 20;
/// Index keys that are checked and written at a time. A larger batch would hold up orders, and time out on a busy KV.
const BATCH_KEYS: usize = 100;
/// After each page the gateway pauses this many times as long as the page took.
const PAUSE_FACTOR: u32 = 2;

pub(crate) struct IndexMaintainer {
    kv: Kv,
    clock: Clock,
}

impl IndexMaintainer {
    pub(crate) fn new(kv: Kv, clock: Clock) -> Self {
        Self { kv, clock }
    }

    /// Runs rounds until `shutdown`.
    pub(crate) async fn run(self, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        loop {
            let pause = ROUND_EVERY.mul_f64(rand::rng().random_range(0.5..=1.5));
            shutdown.sleep(pause).await;
            match shutdown.token().run_until_cancelled(self.round()).await {
                Some(Ok(())) => beat.ok(),
                Some(Err(error)) => beat.failed(error),
                None => return,
            }
        }
    }

    /// Checks the orders that are new, and continues an audit if one is due. Saves the progress after each page.
    pub(super) async fn round(&self) -> Result<(), KvError> {
        let now = (self.clock)();
        let (mut progress, mut version) = Progress::load(&self.kv).await?;
        let (mut is_caught_up, mut audit_pages) = (false, 0);
        while audit_pages < AUDIT_PAGES_MAX {
            let (began, before) = (Instant::now(), progress.clone());
            if !is_caught_up {
                is_caught_up = self.index_next_page(&mut progress, now).await?;
            } else if version.is_some() && progress.audit_at <= now {
                self.audit(&mut progress, now).await?;
                audit_pages += 1;
            } else {
                break;
            }
            if progress != before {
                match self.kv.cas_version(ORDER_INDEX_PROGRESS, version.as_ref(), &progress, None).await? {
                    Swap::Done(written) => version = Some(written),
                    _ => break,
                }
            }
            tokio::time::sleep(began.elapsed() * PAUSE_FACTOR).await;
        }
        Ok(())
    }

    /// Checks the next page of orders. Returns true if no further ones are old enough.
    async fn index_next_page(&self, progress: &mut Progress, now: f64) -> Result<bool, KvError> {
        let (through, is_last) = self.add_missing(&progress.filled, &id_at(now - CHECK_AFTER_SEC)).await?;
        if progress.filled.is_empty() && !through.is_empty() {
            progress.settled = id_at(now - SETTLED_AFTER_SEC);
            progress.audit_at = now + AUDIT_EVERY_SEC;
        }
        progress.filled = through;
        Ok(is_last)
    }

    /// Takes the next step of the audit.
    async fn audit(&self, progress: &mut Progress, now: f64) -> Result<(), KvError> {
        let settled = id_at(now - SETTLED_AFTER_SEC);
        if let Some(after) = progress.pruning.take() {
            progress.pruning = self.prune(&after, &settled).await?;
            if progress.pruning.is_none() {
                progress.audit_at = now + AUDIT_EVERY_SEC;
            }
        } else {
            let (through, is_last) = self.add_missing(&progress.settled, &settled).await?;
            progress.settled = through;
            progress.pruning = is_last.then(|| ORDER_INDEX_PREFIX.to_owned());
        }
        Ok(())
    }

    /// Writes the missing keys of one page of the orders between two ids. Returns the id that it reached, and whether that is the last.
    async fn add_missing(&self, after: &str, before: &str) -> Result<(String, bool), KvError> {
        let OrderPage { mut records, next } = OrderPage::after(&self.kv, after).await?;
        records.retain(|(id, _)| id.as_str() < before);
        let wanted: Vec<String> = (records.iter()).flat_map(|(id, record)| Indexed::read(record).keys(id)).collect();
        for wanted in wanted.chunks(BATCH_KEYS) {
            let exist = self.exist(wanted).await?;
            let missing = wanted.iter().zip(exist).filter(|(_, exists)| !exists);
            let written = self.kv.batch(puts(missing.map(|(key, _)| key.clone()).collect())?, false).await?;
            written.into_iter().try_for_each(OpResult::check)?;
        }
        Ok(match next.filter(|next| next.as_str() < before) {
            Some(next) => (next, false),
            None => (records.pop().map_or_else(|| after.to_owned(), |(id, _)| id), true),
        })
    }

    /// Removes the keys without a record from one page, if their ids are before `settled`. Returns the key to continue after.
    async fn prune(&self, after: &str, settled: &str) -> Result<Option<String>, KvError> {
        let page = self.kv.scan::<IgnoredAny>(ORDER_INDEX_PREFIX, Some(after), PAGE, false).await?;
        let next = page.next.clone();
        let (records, deletions): (Vec<_>, Vec<_>) = (page.into_good())
            .filter_map(|item| {
                let id = keys::indexed_id(&item.key).filter(|id| is_order_id(id) && *id < settled)?;
                Some((keys::delivery(id), op::delete_version(&item.key, &item.version)))
            })
            .unzip();
        let exist = self.exist(&records).await?;
        let orphans = deletions.into_iter().zip(exist).filter(|(_, exists)| !exists);
        let deleted = self.kv.batch(orphans.map(|(deletion, _)| deletion).collect(), false).await?;
        deleted.into_iter().try_for_each(OpResult::check)?;
        Ok(next)
    }

    async fn exist(&self, keys: &[String]) -> Result<Vec<bool>, KvError> {
        let found = self.kv.get_many::<IgnoredAny>(keys).await?;
        found.into_iter().map(|found| Ok(found?.is_some())).collect()
    }
}

/// Users share the KV, and may have keys of their own under the same prefix.
fn is_order_id(id: &str) -> bool {
    uuid::Uuid::try_parse(id).is_ok()
}
