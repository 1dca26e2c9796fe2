//! Writes the keys of a backup into an empty KV or prefix, or continues an interrupted restore without overwriting anything.

use std::time::Duration;

use access::REVISION;
use anyhow::{bail, ensure};
use domain::delivery::{DeliveryStatus, OpenEntry};
use domain::keys;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use kv_api::{ExportItem, MAX_SCAN_LIMIT};
use kv_client::{BatchOp, Kv, KvError, OpResult, Put, RESTORE_UNFINISHED, Swap, key_of, op};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::file::Reader;
use super::pace::{BATCH_BYTES, Pace};
use super::scope::{Scope, is_access_key};
use super::trailer::Trailer;
use super::{Progress, with_retries};

const HOW_TO_EMPTY: &str = "delete its keys with `dronedispatch kv del --prefix`";
const BATCH_KEYS: usize = 500;
const PARALLEL_BATCHES: usize = 4;
/// Most attempts at a key whose write is rejected. The second one fails only if somebody else keeps changing the key.
const ATTEMPTS_MAX: usize = 4;

/// The value of [`Scope::mark_key`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Mark {
    #[serde(flatten)]
    backup: Trailer,
    /// How many of the scope's keys in the file are done. They are never written again, so one that was deleted since stays deleted.
    #[serde(default)]
    done: usize,
}

/// The KV has this key, and no restore is under way.
#[derive(Debug, thiserror::Error)]
#[error(
    "the KV has the key {0:?}; expected an empty one. Start only the KV, with empty disks: \
     `dronedispatch --kv-only`, or `docker compose up -d kvfront`. Switch off drones that write to the KV first"
)]
pub(super) struct NotEmpty(String);

pub(super) struct KvRestore {
    kv: Kv,
    scope: Scope,
    mark: Mark,
    /// Whether others may have written since the check: an earlier run has begun, or the KV is in use around a prefix.
    is_shared: bool,
    counts: Counts,
}

/// What became of keys of the backup.
#[derive(Debug, Default)]
struct Counts {
    written: usize,
    expired: usize,
    /// Sessions of the Consul API.
    sessions: usize,
    /// They were there already, with the same value or from an earlier run.
    present: usize,
    /// They were there with another value.
    kept: usize,
}

impl KvRestore {
    /// Fails unless the scope is empty, or has a part of the same backup.
    pub(super) async fn check(kv: Kv, backup: Trailer, scope: Scope) -> anyhow::Result<Self> {
        scope.check_surroundings(&kv).await?;
        let key = scope.mark_key();
        let mark = match with_retries(|| kv.get::<Mark>(&key)).await {
            // It is an ordinary key of that name, which the check for emptiness reports.
            Err(KvError::Decode { .. }) if !scope.is_whole() => None,
            mark => mark?.map(|found| found.value),
        };
        let start_over = match scope {
            Scope::Whole => "begin with empty disks",
            Scope::Prefix(_) => HOW_TO_EMPTY,
        };
        match mark {
            Some(mark) => ensure!(
                mark.backup == backup,
                "{scope} has a part of another backup; finish that restore, or {start_over}"
            ),
            None => check_empty(&kv, &scope).await?,
        }
        Ok(Self {
            kv,
            is_shared: mark.is_some() || !scope.is_whole(),
            scope,
            mark: mark.unwrap_or(Mark { backup, done: 0 }),
            counts: Counts::default(),
        })
    }

    pub(super) fn kv(&self) -> &Kv {
        &self.kv
    }

    /// Marks the scope as half restored.
    pub(super) async fn begin(&self) -> anyhow::Result<()> {
        let key = self.scope.mark_key();
        with_retries(|| self.kv.put(&key, &self.mark)).await?;
        Ok(())
    }

    pub(super) async fn write(&mut self, mut reader: Reader<'_>, progress: &mut Progress) -> anyhow::Result<()> {
        for _ in 0..self.mark.done {
            reader.next_key(&self.scope)?;
        }
        self.counts.present = self.mark.done;
        let (kv, scope, is_shared, mark_key) = (&self.kv, &self.scope, self.is_shared, self.scope.mark_key());
        let batches = stream::iter(std::iter::from_fn(|| next_batch(&mut reader, scope).transpose()));
        let pace = Pace::new();
        let write_all = async |batch: anyhow::Result<Vec<ExportItem>>| {
            let batch = batch?;
            let (mut left, mut parts) = (&batch[..], Vec::new());
            while !left.is_empty() {
                let (counts, rest) =
                    with_retries(|| pace.first_part(left, |part| write(kv, scope, part, is_shared))).await?;
                parts.push(counts);
                left = rest;
            }
            anyhow::Ok((batch.len(), parts))
        };
        let mut written = batches.map(write_all).buffered(PARALLEL_BATCHES);
        while let Some((keys, parts)) = written.try_next().await? {
            self.mark.done += keys;
            let mark = self.mark;
            with_retries(|| kv.put(&mark_key, &mark)).await?;
            for counts in parts {
                self.counts.expired += counts.expired;
                self.counts.sessions += counts.sessions;
                self.counts.present += counts.present;
                self.counts.kept += counts.kept;
                progress.add(counts.written, 0);
            }
        }
        Ok(())
    }

    /// Lets the services use the KV.
    pub(super) async fn finish(&self) -> anyhow::Result<()> {
        let (kv, mark_key) = (&self.kv, self.scope.mark_key());
        // Running servers read the API keys again when this key is written.
        if self.scope.contains(REVISION)
            && let Some(revision) = with_retries(|| kv.get::<Value>(REVISION)).await?
        {
            with_retries(|| kv.put(REVISION, &revision.value)).await?;
        }
        Ok(with_retries(|| kv.delete(&mark_key)).await?)
    }

    /// The keys that were not written, as the end of a sentence.
    pub(super) fn skipped(&self) -> String {
        let reasons = [
            (self.counts.expired, "had expired since the backup"),
            (self.counts.sessions, "were Consul sessions, which a restore ends"),
            (self.counts.present, "were restored before"),
            (self.counts.kept, "have a newer value, which was kept"),
        ];
        let reasons = reasons.iter().filter(|(count, _)| *count > 0);
        reasons.fold(String::new(), |text, (count, why)| format!("{text}; {count} more {why}"))
    }
}

/// API keys and the audit log do not count: a closed KV writes them by itself.
async fn check_empty(kv: &Kv, scope: &Scope) -> anyhow::Result<()> {
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = with_retries(|| kv.scan::<IgnoredAny>(scope.prefix(), Some(&after), MAX_SCAN_LIMIT, false)).await?;
        if let Some(key) = page.items.iter().map(key_of).find(|key| !is_access_key(key)) {
            ensure!(
                scope.is_whole(),
                "{scope} has the key {key:?}; expected an empty one. To replace it, first {HOW_TO_EMPTY}"
            );
            bail!(NotEmpty(key.to_owned()));
        }
        next = page.next;
    }
    Ok(())
}

fn next_batch(reader: &mut Reader<'_>, scope: &Scope) -> anyhow::Result<Option<Vec<ExportItem>>> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while batch.len() < BATCH_KEYS
        && bytes < BATCH_BYTES
        && let Some(mut item) = reader.next_key(scope)?
    {
        if let Some(json) = kv_consul::with_ended_holder(&item.key, item.value.get()) {
            item.value = kv_api::RawValue::from_string(json)?;
        }
        bytes += item.value.get().len();
        batch.push(item);
    }
    Ok(Some(batch).filter(|batch| !batch.is_empty()))
}

/// Writes the keys that have not expired and are absent.
async fn write(kv: &Kv, scope: &Scope, batch: &[ExportItem], is_shared: bool) -> Result<Counts, KvError> {
    let mut counts = Counts::default();
    let mut rejected = attempt(kv, scope, batch, is_shared, &mut counts).await?;
    for _ in 1..ATTEMPTS_MAX {
        rejected = attempt(kv, scope, &rejected, true, &mut counts).await?;
    }
    counts.kept += rejected.len();
    Ok(counts)
}

/// Counts the keys that are settled, and returns those whose write was rejected.
async fn attempt(
    kv: &Kv,
    scope: &Scope,
    batch: &[ExportItem],
    is_shared: bool,
    counts: &mut Counts,
) -> Result<Vec<ExportItem>, KvError> {
    let may_exist = |item: &ExportItem| is_shared || is_access_key(&item.key);
    let gets = batch.iter().filter(|item| may_exist(item)).map(|item| op::get(&item.key));
    let mut found = kv.batch(gets.collect(), false).await?.into_iter();
    let (mark_key, now_ms) = (scope.mark_key(), service::clock::system_clock()());
    let (mut created, mut ops, mut entries) = (Vec::new(), Vec::new(), Vec::new());
    for item in batch {
        match may_exist(item).then(|| found.next()).flatten() {
            // The backup may have been taken during a restore.
            _ if item.key == RESTORE_UNFINISHED || item.key == mark_key => counts.expired += 1,
            // A session may have ended since the backup, and must not get its locks back.
            _ if item.key.starts_with(kv_consul::SESSION_PREFIX) => counts.sessions += 1,
            Some(OpResult::Got(Some(found))) if item.key != REVISION => {
                if serde_json::from_str::<Value>(item.value.get()).is_ok_and(|value| value == found.value) {
                    counts.present += 1;
                    entries.extend(open_entry(item));
                } else {
                    counts.kept += 1;
                }
            }
            // It exists, with a number or a depth that `Value` cannot hold.
            Some(OpResult::Failed(KvError::Decode { .. })) => counts.present += 1,
            Some(OpResult::Failed(error)) => return Err(error),
            _ if item.expires_at_ms.is_some_and(|at| at <= now_ms) => counts.expired += 1,
            _ => {
                created.push(item);
                ops.push(creation(item, now_ms, is_shared && item.key != REVISION));
                entries.extend(open_entry(item));
            }
        }
    }
    entries.retain(|entry| scope.contains(entry.target().0));
    ops.extend(entries.into_iter().map(|entry| (entry, None)));
    let (mut results, mut rejected) = (kv.batch_with_ttls(ops).await?.into_iter(), Vec::new());
    for (item, result) in created.into_iter().zip(&mut results) {
        match result {
            // A deleted key keeps its fence, which may have risen since the backup. The value gets the higher one.
            OpResult::Put(Put::FenceTooLow { seen }) | OpResult::Cas(Swap::FenceTooLow { seen }) => {
                rejected.push(ExportItem { fence: Some(seen), ..item.clone() })
            }
            OpResult::Cas(Swap::Refused { .. }) => rejected.push(item.clone()),
            result => {
                result.check()?;
                counts.written += 1;
            }
        }
    }
    results.try_for_each(OpResult::check)?;
    Ok(rejected)
}

/// Writes a key that was absent a moment ago, with its time to live. If others may be writing, it is conditional. For an expiring key
/// that is always so, because registrations come back by themselves, even in an empty KV.
fn creation(item: &ExportItem, now_ms: u64, is_shared: bool) -> (BatchOp, Option<Duration>) {
    let ttl = item.expires_at_ms.map(|at| Duration::from_millis(at - now_ms));
    let op = if is_shared || ttl.is_some() {
        BatchOp::Cas {
            key: item.key.clone(),
            old: None,
            version: Some(None),
            new: item.value.clone(),
            fence: item.fence,
        }
    } else {
        BatchOp::Put { key: item.key.clone(), value: item.value.clone(), ttl_sec: None, fence: item.fence }
    };
    (op, ttl)
}

/// Rebuilds the `open:` entry of an open order. The backup lacks the entry if the order ended between the reads of the order and of the
/// entry. Without it, no dispatcher would find the order.
fn open_entry(item: &ExportItem) -> Option<BatchOp> {
    #[derive(Deserialize)]
    struct Order {
        status: DeliveryStatus,
        timestamp: f64,
    }
    let id = keys::delivery_id(&item.key)?;
    let order = serde_json::from_str::<Order>(item.value.get()).ok().filter(|order| order.status.is_open())?;
    op::put(keys::open(id), &OpenEntry::new(id.to_owned(), order.timestamp)).ok()
}

#[cfg(test)]
mod tests {
    use kv_client::PutOptions;
    use kv_client::testing::{Call, FakeKv};
    use serde_json::json;

    use super::*;
    use crate::backup::file::Backup;
    use crate::backup::file::tests::{encoded, verified};
    use crate::backup::scope::tests::prefix;

    #[tokio::test]
    async fn a_repeated_restore_keeps_what_was_written_or_deleted_since() {
        let item = |key| serde_json::from_str(&format!(r#"{{"key":"{key}","value":"old"}}"#)).unwrap();
        let backup = verified(&encoded(&["deleted", "missing", "newer", "same"].map(item), &[])).unwrap();
        let fake = FakeKv::start().await;
        let mark = Mark { backup: backup.trailer, done: 1 };
        fake.set(RESTORE_UNFINISHED, &mark);
        fake.set("newer", "new");
        fake.set("same", "old");
        assert!(KvRestore::check(fake.client(), Trailer::default(), Scope::Whole).await.is_err());

        let mut restore = KvRestore::check(fake.client(), backup.trailer, Scope::Whole).await.unwrap();
        restore.begin().await.unwrap();
        restore.write(backup.read().unwrap(), &mut Progress::start()).await.unwrap();
        restore.finish().await.unwrap();
        assert_eq!(
            ["deleted", "missing", "newer", RESTORE_UNFINISHED].map(|key| fake.value(key)),
            [None, Some(json!("old")), Some(json!("new")), None]
        );
        assert_eq!(restore.skipped(), "; 2 more were restored before; 1 more have a newer value, which was kept");
        assert!(KvRestore::check(fake.client(), backup.trailer, Scope::Whole).await.is_err());
    }

    fn backup_of(items: &Value) -> Backup {
        let items: Vec<ExportItem> = serde_json::from_str(&items.to_string()).unwrap();
        verified(&encoded(&items, &[])).unwrap()
    }

    /// The number of keys written, and what was skipped.
    async fn restore_prefix(fake: &FakeKv, backup: &Backup, text: &str) -> anyhow::Result<(u64, String)> {
        let mut restore = KvRestore::check(fake.client(), backup.trailer, prefix(text)).await?;
        let mut progress = Progress::start();
        restore.begin().await?;
        restore.write(backup.read()?, &mut progress).await?;
        assert!(fake.value(&prefix(text).mark_key()).is_some() && fake.value(RESTORE_UNFINISHED).is_none());
        restore.finish().await?;
        Ok((progress.keys, restore.skipped()))
    }

    #[tokio::test]
    async fn the_restore_of_a_prefix_writes_no_other_key() {
        let backup = backup_of(&json!([
            {"key": "app", "value": 1},
            {"key": "auth:key:revoked", "value": 1},
            {"key": "delivery:1", "value": {"status": "pending", "timestamp": 1}},
            {"key": "web", "value": 1},
        ]));
        let fake = FakeKv::start().await;
        let revision = fake.with(|store| store.set(REVISION, &1));
        fake.set("web", &2);
        for text in ["a", "delivery:"] {
            assert_eq!(restore_prefix(&fake, &backup, text).await.unwrap(), (1, String::new()));
        }
        assert_eq!(fake.with(|store| store.keys("")), ["app", REVISION, "delivery:1", "web"]);
        assert_eq!(fake.with(|store| store.version(REVISION)), Some(revision));
        let error = restore_prefix(&fake, &backup, "w").await.unwrap_err().to_string();
        assert!(error.starts_with(r#"the prefix "w" has the key "web""#), "{error}");
    }

    #[tokio::test]
    async fn a_key_that_was_deleted_under_a_higher_fence_is_restored_and_keeps_that_fence() {
        let fake = FakeKv::start().await;
        let kv = fake.client();
        let fenced = async |fence| {
            let options = PutOptions { ttl: None, fence };
            kv.put_with("k", "new", options).await.unwrap()
        };
        fenced(Some(9)).await;
        kv.delete("k").await.unwrap();
        let backup = backup_of(&json!([{"key": "k", "value": "old", "fence": 7}]));
        assert_eq!(restore_prefix(&fake, &backup, "k").await.unwrap(), (1, String::new()));
        assert_eq!(fake.value("k"), Some(json!("old")));
        assert_eq!(fenced(Some(8)).await, Put::FenceTooLow { seen: 9 });
    }

    #[tokio::test]
    async fn an_interrupted_restore_of_a_prefix_continues_and_keeps_what_is_written_meanwhile() {
        let items = ["a", "k1", "k2", "k3"].map(|key| json!({"key": key, "value": "old"}));
        let (backup, fake) = (backup_of(&json!(items)), FakeKv::start().await);
        let mark = Mark { backup: backup.trailer, done: 1 };
        fake.set(&prefix("k").mark_key(), &mark);
        assert!(restore_prefix(&fake, &backup_of(&json!([])), "k").await.is_err());
        fake.before_next(Call::Batch, |store| drop(store.set("k2", "new")));
        let skipped = "; 1 more were restored before; 1 more have a newer value, which was kept";
        assert_eq!(restore_prefix(&fake, &backup, "k").await.unwrap(), (1, skipped.to_owned()));
        assert_eq!(fake.with(|store| store.keys("")), ["k2", "k3"]);
        assert_eq!(fake.value("k2"), Some(json!("new")));
    }
}
