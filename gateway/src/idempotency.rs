//! The entries of idempotency keys in the KV, and the removal of those that are more than a day old.
//!
//! An expired entry counts as absent (see [`crate::orders::submit`]), so removal is not urgent. Every gateway goes
//! through the entries page by page, about once an hour, and removes the expired ones. This way a key's expiry
//! costs an order no write of its own. The sweep is slow, and speeds up only while it finds expired entries.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use domain::keys::IDEM_PREFIX;
use kv_client::{BatchOp, Kv, KvError, OpResult, op};
use rand::RngExt;
use serde::{Deserialize, Serialize};
use service::auth::DEFAULT_TENANT;
use service::{Heartbeat, Shutdown};

use crate::clock::Clock;

/// How long an idempotency key is remembered.
pub(crate) const IDEMPOTENCY_KEY_TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// Entries per page of the sweep.
const SWEEP_PAGE: usize = 500;
/// Mean pause between two pages. It varies by ±50 % so that gateways do not read the same page at the same
/// time.
const SWEEP_EVERY: Duration = Duration::from_secs(2);
/// Mean pause after a page with expired entries.
const SWEEP_BUSY_PAUSE: Duration = Duration::from_millis(100);
/// Mean pause after the last page. Each pass reads the entries of a whole day.
const SWEEP_PASS_PAUSE: Duration = Duration::from_hours(1);
/// Extra time before an expired entry is removed, so that gateways with different clocks agree that it has
/// expired.
const SWEEP_GRACE: Duration = Duration::from_secs(10 * 60);

/// The value of `idem:{key}`. It does not change until it expires.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct IdempotencyEntry {
    /// The order's id.
    pub(crate) id: String,
    /// [`crate::hash::stable_hash`] of the canonical order.
    pub(crate) body_hash: String,
    /// When the key was first seen, Unix seconds; also the order's timestamp.
    pub(crate) at: f64,
    /// It was written under `SECURE=1`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_secure: bool,
}

impl IdempotencyEntry {
    /// Whether it is less than a day old at `now`, in Unix seconds.
    pub(crate) fn is_valid(&self, now: f64) -> bool {
        now - self.at < IDEMPOTENCY_KEY_TTL.as_secs_f64()
    }
}

/// The stored form of a tenant's idempotency key. Other tenants' keys get a prefix that begins with a space. Keys are
/// trimmed, so those of the tenant `default` cannot collide with them.
pub(crate) fn of_tenant(tenant: &str, key: &str) -> String {
    if tenant == DEFAULT_TENANT { key.to_owned() } else { format!(" {tenant} {key}") }
}

/// Tracks whether valid entries from before `SECURE=1` may exist. Only then does a tenant's order need an extra read to look for one.
#[derive(Debug)]
pub(crate) struct PreSecureEntries {
    /// Unix seconds.
    started_at: f64,
    are_absent: AtomicBool,
}

impl PreSecureEntries {
    pub(crate) fn new(started_at: f64) -> Self {
        Self { started_at, are_absent: AtomicBool::new(false) }
    }

    pub(crate) fn may_exist(&self, now: f64) -> bool {
        !self.are_absent.load(Ordering::Relaxed) && now - self.started_at < IDEMPOTENCY_KEY_TTL.as_secs_f64()
    }

    /// Scans until it finds a valid entry from before `SECURE=1`, or knows that there is none.
    pub(crate) async fn scan(&self, kv: &Kv, now: f64) {
        let mut after = None;
        loop {
            if let Ok(page) = kv.scan::<IdempotencyEntry>(IDEM_PREFIX, after.as_deref(), SWEEP_PAGE, false).await {
                if page.items.iter().flatten().any(|item| !item.value.is_secure && item.value.is_valid(now)) {
                    return;
                }
                after = page.next;
                if after.is_none() {
                    return self.are_absent.store(true, Ordering::Relaxed);
                }
            }
            tokio::time::sleep(SWEEP_BUSY_PAUSE).await;
        }
    }
}

/// Removes expired entries, page by page, until `shutdown`.
pub(crate) async fn sweep(kv: Kv, clock: Clock, beat: Heartbeat, shutdown: Shutdown) {
    beat.ok();
    let mut after = None;
    let mut pause = SWEEP_EVERY;
    loop {
        let jittered = pause.mul_f64(rand::rng().random_range(0.5..=1.5));
        if !shutdown.sleep(jittered).await {
            return;
        }
        match sweep_page(&kv, after.as_deref(), clock()).await {
            Ok((next, removed)) => {
                pause = match next {
                    None => SWEEP_PASS_PAUSE,
                    Some(_) if removed > 0 => SWEEP_BUSY_PAUSE,
                    Some(_) => SWEEP_EVERY,
                };
                after = next;
                beat.ok();
            }
            Err(error) => {
                pause = SWEEP_EVERY;
                beat.failed(error);
            }
        }
    }
}

/// Sweeps one page. Returns where the next page begins (`None`: at the beginning) and how many entries were
/// removed.
async fn sweep_page(kv: &Kv, after: Option<&str>, now_sec: f64) -> Result<(Option<String>, usize), KvError> {
    let page = kv.scan::<IdempotencyEntry>(IDEM_PREFIX, after, SWEEP_PAGE, false).await?;
    let before_sec = now_sec - (IDEMPOTENCY_KEY_TTL + SWEEP_GRACE).as_secs_f64();
    // Entries that cannot be parsed are kept.
    let expired: Vec<BatchOp> = page
        .items
        .into_iter()
        .flatten()
        .filter(|item| item.value.at < before_sec)
        // Deleting by version keeps an entry whose key was reused meanwhile.
        .map(|item| op::delete_version(item.key, &item.version))
        .collect();
    let removed = expired.len();
    kv.batch(expired, false).await?.into_iter().try_for_each(OpResult::check)?;
    Ok((page.next, removed))
}

#[cfg(test)]
mod tests {
    use kv_client::testing::{Call, FakeKv};
    use serde_json::json;

    use super::*;

    const NOW_SEC: f64 = 1_800_000_000.0;
    const HOUR_SEC: f64 = 3_600.0;

    fn entry(age_hours: f64) -> IdempotencyEntry {
        IdempotencyEntry {
            is_secure: false,
            id: "id".to_owned(),
            body_hash: "hash".to_owned(),
            at: NOW_SEC - age_hours * HOUR_SEC,
        }
    }

    #[tokio::test]
    async fn a_sweep_removes_expired_entries_page_by_page() {
        let fake = FakeKv::start().await;
        for number in 0..SWEEP_PAGE + 100 {
            fake.set(&format!("idem:{number:06}"), &entry(25.0));
        }
        fake.set("idem:000000", &entry(23.9));
        fake.set("idem:000001", &json!("not ours"));
        fake.set("other", &entry(25.0));
        let kv = fake.client();
        let (next, removed) = sweep_page(&kv, None, NOW_SEC).await.unwrap();
        assert_eq!(removed, SWEEP_PAGE - 2);
        let (end, removed) = sweep_page(&kv, next.as_deref(), NOW_SEC).await.unwrap();
        assert_eq!((end, removed), (None, 100));
        assert_eq!(fake.with(|store| store.keys("")), ["idem:000000", "idem:000001", "other"]);
        let batches = fake.count(Call::Batch);
        assert_eq!(sweep_page(&kv, None, NOW_SEC).await.unwrap(), (None, 0));
        assert_eq!(fake.count(Call::Batch), batches, "a page without expired entries needs no write");
    }

    #[tokio::test]
    async fn a_sweep_keeps_a_key_that_was_reused_meanwhile() {
        let fake = FakeKv::start().await;
        fake.set("idem:k", &entry(30.0));
        fake.before_next(Call::Batch, |store| {
            store.set("idem:k", &entry(0.0));
        });
        sweep_page(&fake.client(), None, NOW_SEC).await.unwrap();
        assert_eq!(fake.record::<IdempotencyEntry>("idem:k"), Some(entry(0.0)));
    }
}
