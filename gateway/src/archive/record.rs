//! An order's record, and the fields that archiving and sweeping need.

use domain::delivery::DeliveryStatus;
use domain::keys::{self, DELIVERY_PREFIX};
use kv_client::{Kv, KvError, RawValue, Version};
use serde::Deserialize;

/// Records that are read, archived and deleted together.
pub(super) const PAGE: usize = 500;

#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) id: String,
    pub(crate) version: Version,
    pub(crate) text: Box<RawValue>,
    pub(crate) status: DeliveryStatus,
    /// Unix seconds.
    pub(crate) placed_at: f64,
    /// `None` while the order is open.
    pub(crate) ended_at: Option<f64>,
}

#[derive(Deserialize)]
struct Fields {
    status: DeliveryStatus,
    timestamp: f64,
    delivered_at: Option<f64>,
    failed_at: Option<f64>,
    cancelled_at: Option<f64>,
}

impl Record {
    /// `None` for a value that is not an order. Such a value stays in the KV.
    pub(crate) fn read(key: &str, text: Box<RawValue>, version: Version) -> Option<Self> {
        let fields: Fields = serde_json::from_str(text.get()).ok()?;
        let end = fields.delivered_at.or(fields.failed_at).or(fields.cancelled_at).unwrap_or(fields.timestamp);
        Some(Self {
            id: keys::delivery_id(key)?.to_owned(),
            version,
            text,
            status: fields.status,
            placed_at: fields.timestamp,
            ended_at: (!fields.status.is_open()).then_some(end),
        })
    }

    /// The next records after the id `after`, and the id to continue after.
    pub(crate) async fn page(kv: &Kv, after: &str) -> Result<(Vec<Self>, Option<String>), KvError> {
        let page = kv.scan(DELIVERY_PREFIX, Some(&keys::delivery(after)), PAGE, false).await?;
        let next = page.next.as_deref().and_then(keys::delivery_id).map(str::to_owned);
        Ok((page.into_good().filter_map(|item| Self::read(&item.key, item.value, item.version)).collect(), next))
    }
}
