//! Stores in the KV up to when the orders have become events. Gateways keep the orders that ended later.

use std::time::Duration;

use clock::Timestamp;
use domain::keys::{ORDERS_READ, REMOVED_DELIVERIES};
use domain::removed::Removed;
use error::{Error, Result};
use kv_client::Kv;

use crate::model::events::order::timestamp;

/// Smaller moves are not written. Gateways keep every order for more than a day.
const STEP: Duration = Duration::from_mins(10);

/// The time that this process has stored last.
#[derive(Debug, Default)]
pub(crate) struct Bookmark(Option<Timestamp>);

impl Bookmark {
    pub(crate) async fn advance(&mut self, kv: &Kv, to: Timestamp) -> Result<()> {
        if self.0.is_none_or(|stored| stored + STEP <= to) {
            kv.put(ORDERS_READ, &(to.as_millis() / 1_000)).await.map_err(Error::internal)?;
            self.0 = Some(to);
        }
        Ok(())
    }
}

/// Reads the bookmark, and logs it if orders beyond it are gone.
pub(crate) async fn read(kv: &Kv) -> Result<Option<Timestamp>> {
    let Some(found) = kv.get::<serde_json::Value>(ORDERS_READ).await.map_err(Error::internal)? else {
        return Ok(None);
    };
    let from = found.value.as_f64().map(timestamp);
    // A damaged count must not hold up the events.
    let removed = kv.get::<Removed>(REMOVED_DELIVERIES).await.ok().flatten();
    if let Some((from, to)) = from.zip(removed.map(|removed| timestamp(removed.value.last_end)))
        && from < to
    {
        tracing::error!(%from, %to, "orders that ended in this period left the KV unread; their events are lost");
    }
    Ok(from)
}

pub(crate) async fn remove(kv: &Kv) -> Result<()> {
    if read(kv).await?.is_some() {
        kv.delete(ORDERS_READ).await.map_err(Error::internal)?;
    }
    Ok(())
}
