//! Writes the keys of a backup into an empty KV, or continues an interrupted restore without overwriting anything.

use std::time::Duration;

use access::REVISION;
use anyhow::ensure;
use domain::delivery::{DeliveryStatus, OpenEntry};
use domain::keys;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use kv_api::{ExportItem, MAX_SCAN_LIMIT};
use kv_client::{BatchOp, Kv, KvError, OpResult, RESTORE_UNFINISHED, key_of, op};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::contents::is_access_key;
use super::file::{Reader, Trailer};
use super::{Progress, with_retries};

const BATCH_KEYS: usize = 500;
const BATCH_BYTES: usize = 1 << 20;
const PARALLEL_BATCHES: usize = 4;

/// The value of [`RESTORE_UNFINISHED`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Mark {
    #[serde(flatten)]
    backup: Trailer,
    /// How many keys from the file's start are done. They are never written again, so one that was deleted since stays deleted.
    #[serde(default)]
    done: usize,
}

/// The KV has this key, and no restore is under way.
#[derive(Debug, thiserror::Error)]
#[error(
    "the KV has the key {0:?}; expected an empty one. Start only the KV, with empty disks: \
     `dronedispatch --kv-only`, or `docker compose up -d kvfront`"
)]
pub(super) struct NotEmpty(String);

pub(super) struct KvRestore {
    kv: Kv,
    mark: Mark,
    /// Whether an earlier run has begun. Others may have written since.
    is_resumed: bool,
    counts: Counts,
}

/// What became of keys of the backup.
#[derive(Debug, Default)]
struct Counts {
    written: usize,
    expired: usize,
    /// They were there already, with the same value or from an earlier run.
    present: usize,
    /// They were there with another value.
    kept: usize,
}

impl KvRestore {
    /// Fails unless the KV is empty, or has a part of the same backup.
    pub(super) async fn check(kv: Kv, backup: Trailer) -> anyhow::Result<Self> {
        let mark = with_retries(|| kv.get::<Mark>(RESTORE_UNFINISHED)).await?;
        let mark = mark.map(|found| found.value);
        match mark {
            Some(mark) => ensure!(
                mark.backup == backup,
                "the KV has a part of another backup; finish that restore, or begin with empty disks"
            ),
            None => check_empty(&kv).await?,
        }
        Ok(Self {
            kv,
            is_resumed: mark.is_some(),
            mark: mark.unwrap_or(Mark { backup, done: 0 }),
            counts: Counts::default(),
        })
    }

    /// Marks the KV as half restored.
    pub(super) async fn begin(&self) -> anyhow::Result<()> {
        with_retries(|| self.kv.put(RESTORE_UNFINISHED, &self.mark)).await?;
        Ok(())
    }

    pub(super) async fn write(&mut self, mut reader: Reader<'_>, progress: &mut Progress) -> anyhow::Result<()> {
        for _ in 0..self.mark.done {
            reader.next_key()?;
        }
        self.counts.present = self.mark.done;
        let (kv, is_resumed) = (&self.kv, self.is_resumed);
        let batches = stream::iter(std::iter::from_fn(|| next_batch(&mut reader).transpose()));
        let write_all = async |batch: anyhow::Result<Vec<ExportItem>>| {
            let batch = batch?;
            anyhow::Ok((batch.len(), with_retries(|| write(kv, &batch, is_resumed)).await?))
        };
        let mut written = batches.map(write_all).buffered(PARALLEL_BATCHES);
        while let Some((keys, counts)) = written.try_next().await? {
            self.mark.done += keys;
            let mark = self.mark;
            with_retries(|| kv.put(RESTORE_UNFINISHED, &mark)).await?;
            self.counts.expired += counts.expired;
            self.counts.present += counts.present;
            self.counts.kept += counts.kept;
            progress.add(counts.written, 0);
        }
        Ok(())
    }

    /// Lets the services use the KV.
    pub(super) async fn finish(&self) -> anyhow::Result<()> {
        let kv = &self.kv;
        // Running servers read the API keys again when this key is written.
        if let Some(revision) = with_retries(|| kv.get::<Value>(REVISION)).await? {
            with_retries(|| kv.put(REVISION, &revision.value)).await?;
        }
        Ok(with_retries(|| kv.delete(RESTORE_UNFINISHED)).await?)
    }

    /// The keys that were not written, as the end of a sentence.
    pub(super) fn skipped(&self) -> String {
        let reasons = [
            (self.counts.expired, "had expired since the backup"),
            (self.counts.present, "were restored before"),
            (self.counts.kept, "have a newer value, which was kept"),
        ];
        let reasons = reasons.iter().filter(|(count, _)| *count > 0);
        reasons.fold(String::new(), |text, (count, why)| {
            format!("{text}; {count} more {why}")
        })
    }
}

/// API keys and the audit log do not count: a closed KV writes them by itself.
async fn check_empty(kv: &Kv) -> anyhow::Result<()> {
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = with_retries(|| kv.scan::<IgnoredAny>("", Some(&after), MAX_SCAN_LIMIT, false)).await?;
        if let Some(key) = page.items.iter().map(key_of).find(|key| !is_access_key(key)) {
            return Err(NotEmpty(key.to_owned()).into());
        }
        next = page.next;
    }
    Ok(())
}

fn next_batch(reader: &mut Reader<'_>) -> anyhow::Result<Option<Vec<ExportItem>>> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while batch.len() < BATCH_KEYS
        && bytes < BATCH_BYTES
        && let Some(item) = reader.next_key()?
    {
        bytes += item.value.get().len();
        batch.push(item);
    }
    Ok(Some(batch).filter(|batch| !batch.is_empty()))
}

/// Writes the keys that have not expired and are absent.
async fn write(kv: &Kv, batch: &[ExportItem], is_resumed: bool) -> Result<Counts, KvError> {
    let may_exist = |item: &ExportItem| is_resumed || is_access_key(&item.key);
    let gets = batch
        .iter()
        .filter(|item| may_exist(item))
        .map(|item| op::get(&item.key));
    let mut found = kv.batch(gets.collect(), false).await?.into_iter();
    let (mut counts, mut ops, now_ms) = (Counts::default(), Vec::new(), service::clock::system_clock()());
    for item in batch {
        match may_exist(item).then(|| found.next()).flatten() {
            // An older backup may have been taken of a half-restored KV.
            _ if item.key == RESTORE_UNFINISHED => counts.expired += 1,
            Some(OpResult::Got(Some(found))) if item.key != REVISION => {
                if serde_json::from_str::<Value>(item.value.get()).is_ok_and(|value| value == found.value) {
                    counts.present += 1;
                    ops.extend(open_entry(item));
                } else {
                    counts.kept += 1;
                }
            }
            // It exists, with a number or a depth that `Value` cannot hold.
            Some(OpResult::Failed(KvError::Decode { .. })) => counts.present += 1,
            Some(OpResult::Failed(error)) => return Err(error),
            _ if item.expires_at_ms.is_some_and(|at| at <= now_ms) => counts.expired += 1,
            _ => {
                counts.written += 1;
                ops.push(creation(item, now_ms, is_resumed)?);
                ops.extend(open_entry(item));
            }
        }
    }
    kv.batch(ops, false).await?.into_iter().try_for_each(OpResult::check)?;
    Ok(counts)
}

/// Writes a key that was absent a moment ago. If others may be writing, it is conditional, unless it needs an option of `put`.
fn creation(item: &ExportItem, now_ms: u64, is_resumed: bool) -> Result<BatchOp, KvError> {
    if is_resumed && item.expires_at_ms.is_none() && item.fence.is_none() {
        return op::cas(&item.key, None, &item.value);
    }
    Ok(BatchOp::Put {
        key: item.key.clone(),
        value: item.value.clone(),
        ttl_sec: item
            .expires_at_ms
            .map(|at| Duration::from_millis(at - now_ms).as_secs_f64()),
        fence: item.fence,
    })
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
    let order = serde_json::from_str::<Order>(item.value.get())
        .ok()
        .filter(|order| order.status.is_open())?;
    op::put(
        keys::open(id),
        &OpenEntry {
            id: id.to_owned(),
            timestamp: order.timestamp,
        },
    )
    .ok()
}

#[cfg(test)]
mod tests {
    use kv_client::testing::FakeKv;
    use serde_json::json;

    use super::*;
    use crate::backup::file::tests::{encoded, verified};

    #[tokio::test]
    async fn a_repeated_restore_keeps_what_was_written_or_deleted_since() {
        let item = |key| serde_json::from_str(&format!(r#"{{"key":"{key}","value":"old"}}"#)).unwrap();
        let backup = verified(&encoded(&["deleted", "missing", "newer", "same"].map(item), &[])).unwrap();
        let fake = FakeKv::start().await;
        let mark = Mark {
            backup: backup.trailer,
            done: 1,
        };
        fake.set(RESTORE_UNFINISHED, &mark);
        fake.set("newer", "new");
        fake.set("same", "old");
        assert!(KvRestore::check(fake.client(), Trailer::default()).await.is_err());

        let mut restore = KvRestore::check(fake.client(), backup.trailer).await.unwrap();
        restore.begin().await.unwrap();
        restore
            .write(backup.read().unwrap(), &mut Progress::start())
            .await
            .unwrap();
        restore.finish().await.unwrap();
        assert_eq!(
            ["deleted", "missing", "newer", RESTORE_UNFINISHED].map(|key| fake.value(key)),
            [None, Some(json!("old")), Some(json!("new")), None]
        );
        assert_eq!(
            restore.skipped(),
            "; 2 more were restored before; 1 more have a newer value, which was kept"
        );
        assert!(KvRestore::check(fake.client(), backup.trailer).await.is_err());
    }
}
