//! Events from orders: each new entry in the `history` of an order's record in the KV is one event.
//!
//! Only the order's own tenant hears of it.
//!
//! One transaction creates the deliveries of an event and notes the entry in `orders_followed`. So no event is lost or
//! created twice, although the KV's feed may repeat a change. While nobody subscribes, the KV is not asked at all.

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::{Duration, Instant};

use domain::delivery::{DeliveryStatus, HistoryEntry, Leg};
use domain::keys::{self, DELIVERY_PREFIX};
use jobs::{Clock, Database, DbError, Transaction};
use kv_api::RawValue;
use kv_client::{Change, Kv, WatchEvent};
use lru::LruCache;
use requests::chain::Chain;
use serde::Deserialize;
use service::auth::tenant_of;
use service::{Heartbeat, Shutdown};
use tokio::sync::{Mutex, Notify, watch};

use crate::audience::Audience;
use crate::creator::Creator;
use crate::distribution::NewDistribution;
use crate::event::Event;
use crate::vault::Vault;

/// A repeated request can create an order under an id that is up to a day old.
pub(crate) const LOOK_BACK_MS: i64 = 25 * 3_600_000;
/// Orders read at a time.
const PAGE: usize = 500;
/// After this time a transaction leaves the remaining orders to the next one, so that other writes get their turn.
const TRANSACTION_TIME: Duration = Duration::from_secs(1);
/// Pause after an error.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Orders whose last entry is remembered, so that a change without a new entry costs no transaction.
const REMEMBERED: NonZeroUsize = NonZeroUsize::new(10_000).unwrap();

/// The fields of an order that events need.
#[derive(Debug, Deserialize)]
struct Order {
    status: DeliveryStatus,
    #[serde(default)]
    history: Vec<HistoryEntry>,
    /// What led to the order, if a webhook or a workflow placed it.
    chain: Option<String>,
}

/// Turns changes of orders into events.
pub(crate) struct OrderEvents {
    pub(crate) kv: Kv,
    pub(crate) db: Database,
    pub(crate) vault: Arc<Vault>,
    pub(crate) clock: Clock,
    /// Notified when there are new deliveries.
    pub(crate) wake: Arc<Notify>,
    /// Whether anybody wants events.
    pub(crate) subscribed: watch::Receiver<bool>,
    /// Whether the database has room. Without it, events wait in the KV.
    pub(crate) room: watch::Receiver<bool>,
}

impl OrderEvents {
    /// Follows the orders until the stop.
    pub(crate) async fn run(mut self, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        loop {
            tokio::select! {
                changed = self.subscribed.wait_for(|subscribed| *subscribed) => if changed.is_err() { return },
                () = shutdown.stopped() => return,
            }
            tokio::select! {
                () = self.follow(&beat) => {}
                () = nobody(self.subscribed.clone()) => {}
                () = shutdown.stopped() => return,
            }
        }
    }

    /// Follows the orders for ever.
    async fn follow(&self, beat: &Heartbeat) {
        let mut feed = self.kv.watch(DELIVERY_PREFIX);
        let mut seen = LruCache::new(REMEMBERED);
        let mut is_complete = false;
        loop {
            let event = match feed.next().await {
                Ok(event) => event,
                Err(error) => {
                    beat.failed(error);
                    continue;
                }
            };
            is_complete &= !matches!(event, WatchEvent::Gap { .. });
            // The orders are read after the feed has begun, so no change is missed in between.
            while !is_complete {
                match self.read_all(&mut seen).await {
                    Ok(()) => is_complete = true,
                    Err(error) => {
                        beat.failed(error);
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                }
            }
            if let WatchEvent::Change(Change {
                key,
                value: Some(value),
                ..
            }) = event
            {
                while let Err(error) = self.note(&mut seen, vec![(key.clone(), value.clone())]).await {
                    beat.failed(error);
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
            beat.ok();
        }
    }

    /// Reads all orders that may have new entries: those of the last day, and those that were open.
    async fn read_all(&self, seen: &mut LruCache<String, String>) -> anyhow::Result<()> {
        let last = self.db.read(last_noted).await?;
        let now = self.clock.now();
        let oldest = key_of_time(last.map_or(now, |at| at.min(now)) - LOOK_BACK_MS);
        let mut after = Some(oldest.clone());
        while let Some(from) = after.take() {
            let page = self
                .kv
                .scan::<Box<RawValue>>(DELIVERY_PREFIX, Some(&from), PAGE, false)
                .await?;
            after.clone_from(&page.next);
            let orders = page.into_good().map(|item| (item.key, item.value)).collect();
            self.note(seen, orders).await?;
        }
        let open = "SELECT order_id FROM orders_followed WHERE is_open = 1";
        for row in self.db.read(move |tx| tx.query(open, &[])).await? {
            let key = keys::delivery(&row.get::<String>(0)?);
            if key >= oldest {
                continue;
            }
            match self.kv.get::<Box<RawValue>>(&key).await? {
                Some(found) => self.note(seen, vec![(key, found.value)]).await?,
                None => self.db.write(move |tx| forget(tx, &key)).await?,
            }
        }
        Ok(())
    }

    /// Creates the events of orders with new entries.
    async fn note(
        &self,
        seen: &mut LruCache<String, String>,
        orders: Vec<(String, Box<RawValue>)>,
    ) -> Result<(), DbError> {
        let mut changed = Vec::new();
        for (key, record) in orders {
            let (Some(id), Ok(order)) = (keys::delivery_id(&key), serde_json::from_str::<Order>(record.get())) else {
                tracing::warn!(key, "no event: the record is no order");
                continue;
            };
            let Some(last) = order.history.last().map(name_of) else {
                continue;
            };
            if seen.put(id.to_owned(), last.clone()).as_ref() != Some(&last) {
                changed.push((id.to_owned(), order, record));
            }
        }
        let changed = Arc::new(changed);
        let mut done = 0;
        while done < changed.len() {
            // An error means that the service is shutting down.
            drop(self.room.clone().wait_for(|has_room| *has_room).await);
            let (vault, orders, now) = (Arc::clone(&self.vault), Arc::clone(&changed), self.clock.now());
            let created = self
                .db
                .write(move |tx| create_events(tx, &vault, &orders[done..], TRANSACTION_TIME, now));
            match created.await {
                Ok(count) => done += count,
                Err(error) => {
                    // Evict these orders from the cache, so that the retry processes them.
                    changed[done..].iter().for_each(|(id, ..)| drop(seen.pop(id)));
                    return Err(error);
                }
            }
            // Wake the worker even without new deliveries, because a report may be due.
            self.wake.notify_one();
        }
        Ok(())
    }
}

/// Waits until nobody wants events any more.
async fn nobody(mut subscribed: watch::Receiver<bool>) {
    // An error means that the service is shutting down.
    drop(subscribed.wait_for(|subscribed| !*subscribed).await);
}

/// The time of the newest step that was noted.
fn last_noted(tx: &mut dyn Transaction) -> Result<Option<i64>, DbError> {
    let rows = tx.query("SELECT max(last_at) FROM orders_followed", &[])?;
    rows.first().map_or(Ok(None), |row| row.get(0))
}

/// Deletes the row of an order that was deleted from the KV.
fn forget(tx: &mut dyn Transaction, key: &str) -> Result<(), DbError> {
    let id = keys::delivery_id(key).unwrap_or_default();
    tx.execute("DELETE FROM orders_followed WHERE order_id = $1", &[id.into()])?;
    Ok(())
}

/// Tracks whether anybody wants order events. If nobody does, the KV is not watched.
#[derive(Debug)]
pub(crate) struct Interest {
    db: Database,
    clock: Clock,
    is_there: watch::Sender<bool>,
    /// Serialises `look`, so that an older result cannot overwrite a newer one.
    turn: Mutex<()>,
}

impl Interest {
    pub(crate) fn new(db: Database, clock: Clock) -> Self {
        Self {
            db,
            clock,
            is_there: watch::Sender::new(false),
            turn: Mutex::default(),
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<bool> {
        self.is_there.subscribe()
    }

    /// Checks for subscribers. A shared database always counts as having some, because another distributor may register one.
    pub(crate) async fn look(&self) -> Result<(), DbError> {
        let _turn = self.turn.lock().await;
        let now = self.clock.now();
        let wanted = "SELECT 1 FROM destinations WHERE events <> '[]' AND status <> 'deprecated'
             UNION ALL SELECT 1 FROM report_subscriptions WHERE follows_orders = 1
             UNION ALL SELECT 1 FROM distribution_rules WHERE is_enabled = 1
             UNION ALL SELECT 1 FROM streams WHERE open_until > $1 LIMIT 1";
        let found = self.db.read(move |tx| tx.query(wanted, &[now.into()])).await?;
        let is_there = self.db.is_shared() || !found.is_empty();
        self.is_there
            .send_if_modified(|known| std::mem::replace(known, is_there) != is_there);
        Ok(())
    }
}

/// A lower bound for the keys of orders created since `unix_ms`. Ids are UUIDv7, which begin with the time.
pub(crate) fn key_of_time(unix_ms: i64) -> String {
    let digits = format!("{:012x}", unix_ms.max(0));
    let (high, low) = digits.split_at(8);
    keys::delivery(&format!("{high}-{low}"))
}

/// Identifies an entry within an order's history.
fn name_of(entry: &HistoryEntry) -> String {
    format!("{} {} {:?}", entry.at, entry.status.name(), entry.leg)
}

/// The event type of a history entry.
pub(crate) fn event_of(entry: &HistoryEntry) -> &'static str {
    match (entry.status, entry.leg) {
        (DeliveryStatus::Pending, _) => "delivery_pending",
        (DeliveryStatus::Assigned, _) => "delivery_assigned",
        (DeliveryStatus::InFlight, Some(Leg::ToDestination)) => "delivery_picked_up",
        (DeliveryStatus::InFlight, _) => "delivery_in_flight",
        (DeliveryStatus::Delivered, _) => "delivery_completed",
        (DeliveryStatus::Cancelled, _) => "delivery_cancelled",
        (DeliveryStatus::Failed, _) => "delivery_failed",
    }
}

/// Creates the events of the first orders, until `time` is used up. Returns how many orders it took: at least one.
fn create_events(
    tx: &mut dyn Transaction,
    vault: &Vault,
    orders: &[(String, Order, Box<RawValue>)],
    time: Duration,
    now: i64,
) -> Result<usize, DbError> {
    let started = Instant::now();
    let mut audiences = HashMap::new();
    for (index, (id, order, record)) in orders.iter().enumerate() {
        if index > 0 && started.elapsed() >= time {
            return Ok(index);
        }
        // The upsert also locks the order's row against other distributors until the commit.
        let noted = tx.query(
            "INSERT INTO orders_followed VALUES ($1, '', -1, 1)
             ON CONFLICT (order_id) DO UPDATE SET order_id = excluded.order_id RETURNING last_entry, last_at",
            &[id.into()],
        )?;
        let Some(noted) = noted.first() else { continue };
        let new = new_entries(&order.history, &noted.get::<String>(0)?, noted.get(1)?);
        // The feed may give an older record than the one that was read.
        let Some(last) = new.last() else { continue };
        let Some(owner) = tenant_of(record.get()) else { continue };
        if !audiences.contains_key(&owner) {
            audiences.insert(owner.clone(), Audience::of(tx, vault, &owner, true, now)?);
        }
        let chain = order
            .chain
            .as_deref()
            .and_then(|chain| chain.parse().ok())
            .unwrap_or_default();
        for entry in new {
            create_event(tx, vault, entry, record, &chain, &audiences[&owner], now)?;
        }
        tx.execute(
            "UPDATE orders_followed SET last_entry = $2, last_at = $3, is_open = $4 WHERE order_id = $1",
            &[
                id.into(),
                name_of(last).into(),
                millis(last.at).into(),
                order.status.is_open().into(),
            ],
        )?;
    }
    Ok(orders.len())
}

/// The entries after the last processed one. Long histories drop old entries; if that one is gone, its time is used instead.
fn new_entries<'a>(history: &'a [HistoryEntry], last_entry: &str, last_at: i64) -> &'a [HistoryEntry] {
    let first = match history.iter().rposition(|entry| name_of(entry) == last_entry) {
        Some(last) => last + 1,
        None => history.partition_point(|entry| millis(entry.at) <= last_at),
    };
    &history[first..]
}

fn create_event(
    tx: &mut dyn Transaction,
    vault: &Vault,
    entry: &HistoryEntry,
    record: &RawValue,
    chain: &Chain,
    audience: &Audience,
    now: i64,
) -> Result<(), DbError> {
    let event = Event {
        kind: event_of(entry),
        at: millis(entry.at),
        payload: record.get(),
        data_subject: None,
        creator: Creator::Customer,
        chain,
    };
    let distribution = NewDistribution {
        created_at: event.at,
        max_retries: None,
        creator: event.creator,
        chain: Some(chain),
        ..NewDistribution::new(&audience.owner, event.kind, event.payload, now)
    };
    audience
        .hear(&event, tx, vault, now)?
        .distribute(&distribution, tx, now)
}

/// Unix seconds in milliseconds.
#[expect(
    clippy::cast_possible_truncation,
    reason = "times are far below 2^53, and `as` saturates"
)]
pub(crate) fn millis(seconds: f64) -> i64 {
    (seconds * 1_000.0) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(at: f64, status: DeliveryStatus) -> HistoryEntry {
        HistoryEntry {
            at,
            status,
            leg: None,
            drone_id: None,
        }
    }

    #[tokio::test]
    async fn a_transaction_takes_orders_until_its_time_is_used_up() {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::sqlite(&dir.path().join("a.db"), crate::tables::TABLES)
            .await
            .unwrap();
        let vault = Vault::open(&dir.path().join("key")).unwrap();
        let record = r#"{"status":"pending","history":[{"at":1.0,"status":"pending"}]}"#;
        let orders = ["a", "b", "c"].map(|id| {
            let raw = RawValue::from_string(record.to_owned()).unwrap();
            (id.to_owned(), serde_json::from_str(record).unwrap(), raw)
        });
        let counts = db.write::<_, DbError>(move |tx| {
            let mut take = |orders, time| {
                let taken = create_events(tx, &vault, orders, time, 0)?;
                Ok::<_, DbError>((taken, tx.query("SELECT 1 FROM orders_followed", &[])?.len()))
            };
            Ok([take(&orders[..], Duration::ZERO)?, take(&orders[1..], Duration::MAX)?])
        });
        assert_eq!(counts.await.unwrap(), [(1, 1), (2, 3)]);
    }

    #[test]
    fn each_entry_is_new_once() {
        let history = [
            entry(1.0, DeliveryStatus::Pending),
            entry(2.0, DeliveryStatus::Assigned),
            entry(2.0, DeliveryStatus::Pending),
            entry(3.0, DeliveryStatus::Assigned),
        ];
        assert_eq!(new_entries(&history, "", -1).len(), 4);
        let new = |last: &HistoryEntry| new_entries(&history, &name_of(last), millis(last.at)).len();
        for (index, last) in history.iter().enumerate() {
            assert_eq!(new(last), 3 - index);
        }
        assert_eq!(
            new(&entry(1.5, DeliveryStatus::InFlight)),
            3,
            "it was dropped from the history"
        );
        assert_eq!(new(&entry(4.0, DeliveryStatus::Delivered)), 0, "this record is older");
    }

    #[test]
    fn keys_of_times_are_between_those_of_orders() {
        let id = |ms: u64| {
            let time = uuid::Timestamp::from_unix(uuid::NoContext, ms / 1_000, (ms % 1_000) as u32 * 1_000_000);
            keys::delivery(&uuid::Uuid::new_v7(time).to_string())
        };
        let now = 1_797_766_348_123_u64;
        let key = key_of_time(now.cast_signed());
        assert!(id(now - 1) < key && key < id(now) && key < id(now + 1));
    }
}
