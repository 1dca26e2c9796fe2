//! How far the index keys have been checked, and the orders beyond that.

use domain::keys::{self, DELIVERY_PREFIX, ORDER_INDEX_PROGRESS};
use kv_client::{Kv, KvError, RawValue, Version};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Records or index keys that are read at a time.
pub(super) const PAGE: usize = 500;

/// The value of [`ORDER_INDEX_PROGRESS`]. Without it, as after the restore of an old backup, every order is checked.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The orders up to this id have their index keys.
    pub(super) filled: String,
    /// Those up to this id were checked when no record could be added among them any more.
    pub(super) settled: String,
    /// When the next audit is due, in Unix seconds.
    pub(super) audit_at: f64,
    /// While an audit looks for index keys without an order: the key after which it continues.
    pub(super) pruning: Option<String>,
}

/// Orders in the order of their ids.
pub(super) struct OrderPage {
    pub(super) records: Vec<(String, Box<RawValue>)>,
    /// The id after which the next page begins; `None` at the end.
    pub(super) next: Option<String>,
}

impl Progress {
    /// The stored progress and its version. A value that cannot be read counts as no progress.
    pub(super) async fn load(kv: &Kv) -> Result<(Self, Option<Version>), KvError> {
        let found = kv.get::<Value>(ORDER_INDEX_PROGRESS).await?;
        let read = found.map(|found| (serde_json::from_value(found.value).unwrap_or_default(), Some(found.version)));
        Ok(read.unwrap_or_default())
    }
}

impl OrderPage {
    /// One page of the orders after the id `after`.
    pub(super) async fn after(kv: &Kv, after: &str) -> Result<Self, KvError> {
        let page = kv.scan(DELIVERY_PREFIX, Some(&keys::delivery(after)), PAGE, false).await?;
        let next = page.next.as_deref().and_then(keys::delivery_id).map(str::to_owned);
        let records = page.into_good().filter_map(|item| Some((keys::delivery_id(&item.key)?.to_owned(), item.value)));
        Ok(Self { records: records.collect(), next })
    }
}
