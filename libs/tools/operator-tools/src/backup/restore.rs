//! Writes a backup into an empty KV.

use std::time::Duration;

use access::{AUDIT_PREFIX, AUTH_PREFIX, REVISION};
use anyhow::{Context as _, bail, ensure};
use domain::delivery::{DeliveryStatus, OpenEntry};
use domain::keys;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use kv_api::{ExportItem, MAX_SCAN_LIMIT};
use kv_client::{BatchOp, Kv, KvError, OpResult, key_of, op};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::file::{Reader, Trailer};
use super::{Args, Progress, patiently};

/// Holds the backup's trailer until the restore is complete. So the same backup may be restored again after an interruption.
const UNFINISHED: &str = "restore:unfinished";
const BATCH_KEYS: usize = 500;
const BATCH_BYTES: usize = 1 << 20;
const PARALLEL_BATCHES: usize = 4;

pub(super) async fn run(args: &Args) -> anyhow::Result<String> {
    let mut progress = Progress::start();
    let trailer = Reader::verify(&args.file).with_context(|| format!("nothing was restored from {:?}", args.file))?;
    let kv = &args.connect().await?;
    match patiently(|| kv.get::<Trailer>(UNFINISHED)).await? {
        Some(begun) => ensure!(
            begun.value == trailer,
            "the KV has a part of another backup; finish that restore, or begin with empty disks"
        ),
        None => check_empty(kv).await?,
    }
    patiently(|| kv.put(UNFINISHED, &trailer)).await?;

    let mut reader = Reader::open(&args.file)?;
    let batches = stream::iter(std::iter::from_fn(|| next_batch(&mut reader).transpose()));
    let write_all = async |batch: anyhow::Result<Vec<ExportItem>>| {
        let batch = batch?;
        anyhow::Ok(patiently(|| write(kv, &batch)).await?)
    };
    let mut written = batches.map(write_all).buffer_unordered(PARALLEL_BATCHES);
    while let Some(keys) = written
        .try_next()
        .await
        .context("the restore is incomplete; mend the cause and run it again")?
    {
        progress.add(keys);
    }

    // Running servers read the API keys again when this key is written.
    if let Some(revision) = patiently(|| kv.get::<serde_json::Value>(REVISION)).await? {
        patiently(|| kv.put(REVISION, &revision.value)).await?;
    }
    patiently(|| kv.delete(UNFINISHED)).await?;
    Ok(match trailer.keys.saturating_sub(progress.keys as u64) {
        0 => format!("restored {progress}"),
        expired => format!("restored {progress}; {expired} more had expired since the backup"),
    })
}

/// API keys and the audit log do not count: a closed KV writes them by itself.
async fn check_empty(kv: &Kv) -> anyhow::Result<()> {
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = patiently(|| kv.scan::<IgnoredAny>("", Some(&after), MAX_SCAN_LIMIT, false)).await?;
        let is_data = |key: &&str| !key.starts_with(AUTH_PREFIX) && !key.starts_with(AUDIT_PREFIX);
        if let Some(key) = page.items.iter().map(key_of).find(is_data) {
            bail!(
                "nothing was restored: the KV has the key {key:?}; expected an empty one. Start only the KV, with empty disks: \
                 `dronedispatch --kv-only`, or `docker compose up -d kvfront`"
            );
        }
        next = page.next;
    }
    Ok(())
}

fn next_batch(reader: &mut Reader) -> anyhow::Result<Option<Vec<ExportItem>>> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while batch.len() < BATCH_KEYS
        && bytes < BATCH_BYTES
        && let Some(item) = reader.next()?
    {
        bytes += item.value.get().len();
        batch.push(item);
    }
    Ok(Some(batch).filter(|batch| !batch.is_empty()))
}

/// Writes the keys that have not expired, and returns their number.
async fn write(kv: &Kv, batch: &[ExportItem]) -> Result<usize, KvError> {
    let now_ms = service::clock::system_clock()();
    let put = |item: &ExportItem| BatchOp::Put {
        key: item.key.clone(),
        value: item.value.clone(),
        ttl_sec: item
            .expires_at_ms
            .map(|at| Duration::from_millis(at - now_ms).as_secs_f64()),
        fence: item.fence,
    };
    let mut ops: Vec<_> = batch
        .iter()
        .filter(|item| item.expires_at_ms.is_none_or(|at| at > now_ms))
        .map(put)
        .collect();
    let keys = ops.len();
    ops.extend(batch.iter().filter_map(open_entry));
    kv.batch(ops, false).await?.into_iter().try_for_each(OpResult::check)?;
    Ok(keys)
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
