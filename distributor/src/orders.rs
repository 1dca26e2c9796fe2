//! Turns changes of the orders in the KV into events. Only the order's own tenant receives them.
//!
//! One transaction creates the deliveries of an event and records the entry in `orders_followed`. So no event is lost or
//! created twice, although the KV's feed may repeat a change. While nobody subscribes, the KV is not watched.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api_common::TenantId;
use clock::{Clock, Timestamp};
use db::{Database, DbError};
use distributor_api::Creator;
use domain::delivery::{DeliveryStatus, HistoryEntry};
use domain::keys::{self, DELIVERY_PREFIX};
use error::{Error, Result};
use kv_api::RawValue;
use lru::LruCache;
use serde::Deserialize;
use service::auth::tenant_of;
use tokio::sync::{Mutex, watch};

use crate::bookmark::{self, Bookmark};
use crate::follow::{Follower, Intake, PAGE, Record, Source, TRANSACTION_TIME};
use crate::model::events::event::Event;
use crate::model::events::order::{LOOK_BACK, Progress, event_of, key_of_time, name_of, timestamp};
use crate::model::events::order_step::record_at;
use crate::operations::Context;
use crate::operations::routing::Router;
use crate::store::orders;

/// Orders whose last entry is remembered, so that a change without a new entry costs no transaction.
const REMEMBERED: NonZeroUsize = NonZeroUsize::new(10_000).unwrap();

/// Orders that are locked in one round trip.
const LOCKED_TOGETHER: usize = 100;

/// The fields of an order that events need.
#[derive(Debug, Deserialize)]
struct Order {
    status: DeliveryStatus,
    #[serde(default)]
    history: Vec<HistoryEntry>,
    /// What led to the order, if a webhook or a workflow placed it.
    chain: Option<String>,
}

/// An order that has new entries.
#[derive(Debug)]
struct Changed {
    id: String,
    order: Order,
    record: Box<RawValue>,
}

/// The orders as a source of events.
#[derive(Debug)]
pub(crate) struct OrderEvents {
    /// The last entry of each order that was processed lately.
    seen: LruCache<String, String>,
    bookmark: Bookmark,
}

impl Default for OrderEvents {
    fn default() -> Self {
        Self { seen: LruCache::new(REMEMBERED), bookmark: Bookmark::default() }
    }
}

impl Source for OrderEvents {
    const PREFIX: &'static str = DELIVERY_PREFIX;

    /// Reads all orders that may have new entries: those of the last day, and those that were open or postponed.
    async fn read_all(intake: &mut Intake<'_, Self>) -> Result<()> {
        let Follower { kv, storage, .. } = intake.follower;
        let db = &storage.store.db;
        let last = db.read(orders::last_step_at).await?.or(bookmark::read(kv).await?);
        let now = storage.clock.timestamp();
        let oldest = key_of_time(last.map_or(now, |at| at.min(now)) - LOOK_BACK);
        let mut after = Some(oldest.clone());
        while let Some(from) = after.take() {
            let page = kv.scan(DELIVERY_PREFIX, Some(&from), PAGE, false).await;
            let page = page.map_err(Error::internal)?;
            after.clone_from(&page.next);
            let records = page.into_good().map(|item| (item.key, item.value)).collect();
            intake.take(records).await?;
        }
        let mut older = db.read(orders::open).await?;
        older.retain(|id| keys::delivery(id) < oldest);
        for ids in older.chunks(PAGE) {
            let found = kv.get_many(Vec::from_iter(ids.iter().map(|id| keys::delivery(id)))).await;
            let mut records = Vec::new();
            for (id, found) in ids.iter().cloned().zip(found.map_err(Error::internal)?) {
                match found.map_err(Error::internal)? {
                    Some(found) => records.push((found.key, found.value)),
                    None => db.write(move |tx| orders::delete(tx, &id)).await?,
                }
            }
            intake.take(records).await?;
        }
        Ok(())
    }

    async fn process(&mut self, follower: &Follower, records: Vec<Record>) -> Result<()> {
        let mut changed = Vec::new();
        for (key, record) in records {
            let (Some(id), Ok(order)) = (keys::delivery_id(&key), serde_json::from_str::<Order>(record.get())) else {
                tracing::warn!(key, "event skipped: the record is not an order");
                continue;
            };
            let Some(last) = order.history.last().map(name_of) else {
                continue;
            };
            if self.seen.put(id.to_owned(), last.clone()).as_ref() != Some(&last) {
                changed.push(Changed { id: id.to_owned(), order, record });
            }
        }
        let changed = Arc::new(changed);
        let mut done = 0;
        while done < changed.len() {
            let orders = Arc::clone(&changed);
            let written = follower.write(move |cx| create_events(cx, &orders[done..], TRANSACTION_TIME));
            match written.await {
                Ok(count) => done += count,
                Err(error) => {
                    // Evict these orders from the cache, so that the retry processes them.
                    changed[done..].iter().for_each(|order| drop(self.seen.pop(&order.id)));
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    async fn mark_read(&mut self, follower: &Follower, until: Option<Timestamp>) -> Result<()> {
        let Follower { kv, storage, .. } = follower;
        let until = match until {
            None => storage.store.db.read(orders::last_step_at).await?,
            known => known,
        };
        let Some(until) = until else { return Ok(()) };
        self.bookmark.advance(kv, until.min(storage.clock.timestamp())).await
    }

    async fn release(follower: &Follower) -> Result<()> {
        bookmark::remove(&follower.kv).await
    }

    async fn remember(follower: &Follower, key: &str) -> Result<()> {
        let Some(id) = keys::delivery_id(key).map(str::to_owned) else {
            return Ok(());
        };
        // Locking an unknown order stores it as open.
        follower.storage.store.db.write(move |tx| orders::lock(tx, &id)).await?;
        Ok(())
    }
}

/// Creates the events of the first orders, until `time` is used up. Returns how many orders it took: at least one.
fn create_events(cx: &mut Context<'_>, changed: &[Changed], time: Duration) -> Result<usize> {
    let started = Instant::now();
    let mut routers = HashMap::new();
    for (index, Changed { id, order, record }) in changed.iter().enumerate() {
        if index > 0 && started.elapsed() >= time {
            return Ok(index);
        }
        if index % LOCKED_TOGETHER == 0 {
            let mut next = changed[index..].iter().take(LOCKED_TOGETHER);
            next.try_for_each(|order| orders::prefetch_lock(cx.tx, &order.id))?;
        }
        let progress = orders::lock(cx.tx, id)?;
        let new = progress.new_entries(&order.history);
        // The feed may give an older record than the one that was read.
        let Some(last) = new.last() else { continue };
        let Some(owner) = tenant_of(record.get()) else { continue };
        let router = match routers.entry(TenantId::from(owner)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let router = Router::load(cx, unknown.key(), true)?;
                unknown.insert(router)
            }
        };
        let chain = order.chain.as_deref().and_then(|chain| chain.parse().ok());
        let chain = chain.unwrap_or_default();
        let first = order.history.len() - new.len();
        let mut sequence = progress.next_sequence(first) - 1;
        for (step, entry) in (first..).zip(new) {
            sequence += 1;
            let data = record_at(record.get(), &order.history, step);
            let event = Event {
                order_id: Some(id),
                sequence: Some(sequence),
                ..Event::new(event_of(entry), timestamp(entry.at), &data, Creator::Customer, &chain)
            };
            router.publish(cx, &event, None)?;
        }
        orders::advance(cx.tx, id, &Progress::at(last, sequence), order.status.is_open())?;
    }
    Ok(changed.len())
}

/// Tracks whether anybody wants order events. If nobody does, the KV is not watched.
#[derive(Debug)]
pub(crate) struct Interest {
    db: Database,
    clock: Clock,
    is_there: watch::Sender<bool>,
    /// Serialises `refresh`, so that an older result cannot overwrite a newer one.
    turn: Mutex<()>,
}

impl Interest {
    pub(crate) fn new(db: Database, clock: Clock) -> Self {
        Self { db, clock, is_there: watch::Sender::new(false), turn: Mutex::default() }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<bool> {
        self.is_there.subscribe()
    }

    /// Checks for subscribers. A shared database always counts as having some, because another distributor may register one.
    pub(crate) async fn refresh(&self) -> Result<(), DbError> {
        let _turn = self.turn.lock().await;
        let now = self.clock.timestamp();
        let is_there = self.db.read(move |tx| orders::have_subscribers(tx, now)).await? || self.db.is_shared();
        self.is_there.send_if_modified(|known| std::mem::replace(known, is_there) != is_there);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clock::Timestamp;

    use super::*;
    use crate::model::secrets::vault::{Vault, new_key};
    use crate::store::MIGRATIONS;

    #[tokio::test]
    async fn a_transaction_takes_orders_until_its_time_is_used_up() {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::sqlite(&dir.path().join("a.db"), MIGRATIONS).await.unwrap();
        let vault = Vault::new(&new_key().unwrap()).unwrap();
        let record = r#"{"status":"pending","history":[{"at":1.0,"status":"pending"}]}"#;
        let changed = ["a", "b", "c"].map(|id| Changed {
            id: id.to_owned(),
            order: serde_json::from_str(record).unwrap(),
            record: serde_json::from_str(record).unwrap(),
        });
        let counts = db.write::<_, Error>(move |tx| {
            let cx = &mut Context { tx, vault: &vault, now: Timestamp::EPOCH };
            let mut take =
                |changed, time| Ok::<_, Error>((create_events(cx, changed, time)?, orders::open(cx.tx)?.len()));
            Ok([take(&changed[..], Duration::ZERO)?, take(&changed[1..], Duration::MAX)?])
        });
        assert_eq!(counts.await.unwrap(), [(1, 1), (2, 3)]);
    }
}
