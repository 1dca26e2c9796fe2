//! Finds the critical orders that miss their deadlines.
//!
//! Gateways do this rather than dispatchers, so that an order is noticed while no dispatcher runs, or has room for it. What a gateway
//! remembers only tells it which orders to read: an alert begins and ends by the record in the KV. It ends only with its order, so an
//! order has at most one.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use domain::alert::{Alert, AlertKind, late_after};
use domain::delivery::Delivery;
use domain::keys::{self, OPEN_PREFIX};
use kv_api::MAX_BATCH_OPS;
use kv_client::{Change, Kv, KvError, RawValue, Versioned};
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use tokio::sync::Notify;
use tokio::time::sleep;

/// Most orders that are remembered.
const ORDERS_MAX: usize = 100_000;
/// Most alerts of this kind at a time, so that they leave room for those of lost parcels. Further orders get theirs as these end.
const ALERTS_MAX: usize = 2_000;
/// Most orders that one round reads to raise alerts, and to end them.
const SUSPECTS_MAX: usize = MAX_BATCH_OPS / 2;
/// Pause after a failed read of the open orders.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The open, critical orders that have a deadline.
#[derive(Default)]
pub(crate) struct Deadlines {
    orders: Mutex<Orders>,
    /// The change feed has begun, or has had a gap.
    gap: Notify,
}

#[derive(Default)]
struct Orders {
    /// [`late_after`] by id.
    late_after: HashMap<String, f64>,
    /// During a scan, the ids that the feed has reported. The scan may have read an older record of them.
    reported: Option<HashSet<String>>,
}

/// The orders whose alerts seem to need a change.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    late: Vec<String>,
    /// The alerts of orders that are not known to be open.
    ended: Vec<Versioned<Alert>>,
}

impl Suspects {
    pub(super) fn is_empty(&self) -> bool {
        self.late.is_empty() && self.ended.is_empty()
    }
}

/// The changes that the orders' records confirm.
#[derive(Default)]
pub(super) struct Confirmed {
    /// New alerts with their keys.
    pub(super) raise: Vec<(String, Alert)>,
    pub(super) end: Vec<Versioned<Alert>>,
}

impl Orders {
    fn put(&mut self, id: &str, order: Option<&Delivery>) {
        match order.and_then(late_after) {
            Some(at) if self.late_after.len() < ORDERS_MAX || self.late_after.contains_key(id) => {
                self.late_after.insert(id.to_owned(), at);
            }
            _ => drop(self.late_after.remove(id)),
        }
    }
}

impl Deadlines {
    /// Notes a change from the feed of the deliveries.
    pub(crate) fn add_change(&self, change: &Change) {
        let Some(id) = keys::delivery_id(&change.key) else { return };
        let order = change.value.as_deref().and_then(with_deadline);
        if order.is_none() && change.value.is_some() {
            return;
        }
        let mut orders = self.orders.lock();
        if let Some(reported) = orders.reported.as_mut().filter(|reported| reported.len() < ORDERS_MAX) {
            reported.insert(id.to_owned());
        }
        orders.put(id, order.as_ref());
    }

    /// Notes that changes may have been missed, so that [`Self::scan_after_gaps`] reads the open orders.
    pub(crate) fn note_gap(&self) {
        self.gap.notify_one();
    }

    /// Runs beside the feed, which a long queue of orders must not hold up. It never ends.
    pub(crate) async fn scan_after_gaps(&self, kv: &Kv) {
        loop {
            self.gap.notified().await;
            // From here on the feed is complete, or there will be another gap.
            *self.orders.lock() = Orders { late_after: HashMap::new(), reported: Some(HashSet::new()) };
            let mut after = None;
            loop {
                match self.scan_page(kv, after.as_deref()).await {
                    Ok(None) => break,
                    Ok(next) => after = next,
                    Err(error) => {
                        tracing::debug!(%error, "the deadlines of the open orders could not be read; retrying");
                        sleep(RETRY_PAUSE).await;
                    }
                }
            }
            self.orders.lock().reported = None;
        }
    }

    /// Returns the key after which the next page begins.
    async fn scan_page(&self, kv: &Kv, after: Option<&str>) -> Result<Option<String>, KvError> {
        let page = kv.scan::<IgnoredAny>(OPEN_PREFIX, after, MAX_BATCH_OPS, false).await?;
        let next = page.next.clone();
        let ids = page.into_good().filter_map(|entry| Some(entry.key.strip_prefix(OPEN_PREFIX)?.to_owned()));
        let ids: Vec<String> = ids.collect();
        let records = read(kv, &ids).await?;
        let mut orders = self.orders.lock();
        for (id, order) in ids.iter().zip(records) {
            if !orders.reported.as_ref().is_some_and(|reported| reported.contains(id)) {
                orders.put(id, order.as_ref());
            }
        }
        Ok(next)
    }

    /// Compares the orders at `now`, Unix seconds, with all `stored` alerts.
    pub(super) fn suspects(&self, stored: &[Versioned<Alert>], now: f64) -> Suspects {
        let alerts: Vec<_> = stored.iter().filter(|found| found.value.kind == AlertKind::OrderLate).collect();
        let alerted: HashSet<&str> = alerts.iter().map(|found| order_of(&found.value)).collect();
        let room = ALERTS_MAX.saturating_sub(alerts.len()).min(SUSPECTS_MAX);
        let orders = self.orders.lock();
        let late = orders.late_after.iter().filter(|(id, at)| now > **at && !alerted.contains(id.as_str()));
        // During a scan, most open orders are not known yet.
        let ended = alerts.into_iter().filter(|found| {
            orders.reported.is_none()
                && found.value.ended_at.is_none()
                && !orders.late_after.contains_key(order_of(&found.value))
        });
        Suspects {
            late: late.map(|(id, _)| id.clone()).take(room).collect(),
            ended: ended.take(SUSPECTS_MAX).cloned().collect(),
        }
    }

    /// Reads the suspected orders, because the feed may lag.
    pub(super) async fn confirm(&self, kv: &Kv, suspects: Suspects, now: f64) -> Result<Confirmed, KvError> {
        let mut confirmed = Confirmed::default();
        for (id, order) in suspects.late.iter().zip(read(kv, &suspects.late).await?) {
            if let Some(alert) = order.and_then(|order| Alert::of_late_order(&order, now)) {
                confirmed.raise.push((keys::open_alert(alert.kind.name(), id), alert));
            }
        }
        let ids: Vec<String> = suspects.ended.iter().map(|found| order_of(&found.value).to_owned()).collect();
        for (found, order) in suspects.ended.into_iter().zip(read(kv, &ids).await?) {
            if order.is_none_or(|order| !order.status.is_open()) {
                confirmed.end.push(found);
            }
        }
        Ok(confirmed)
    }
}

fn order_of(alert: &Alert) -> &str {
    alert.delivery_id.as_deref().unwrap_or_default()
}

/// The records of `ids`; `None` for one that is absent or has no deadline.
async fn read(kv: &Kv, ids: &[String]) -> Result<Vec<Option<Delivery>>, KvError> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let record_keys: Vec<String> = ids.iter().map(|id| keys::delivery(id)).collect();
    let results = kv.get_many::<Box<RawValue>>(record_keys).await?;
    results.into_iter().map(|found| Ok(found?.and_then(|found| with_deadline(&found.value)))).collect()
}

/// Every change of every order passes here, and few have a deadline. The others are not parsed.
fn with_deadline(record: &RawValue) -> Option<Delivery> {
    let text = Some(record.get()).filter(|text| text.contains("\"deadline\""))?;
    serde_json::from_str(text).ok()
}
