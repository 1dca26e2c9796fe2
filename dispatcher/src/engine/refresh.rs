//! Reads the KV into the mirror: by scan when one is due, by key when a notification names a record.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use domain::delivery::{Delivery, OpenEntry};
use domain::keys;
use kv_client::{KvError, OpResult, Version, key_of, op};

use super::{Engine, parse};
use crate::limits::{
    FLEET_PAGE, MIRROR_DRONES_MAX, MIRROR_ORDERS_MAX, ORPHAN_AFTER_SEC, REREAD_AFTER_SEC, REREAD_MAX, SWEEP_MIN_SEC,
    SWEEP_PER_RECORD_SEC, ZONES_EVERY_SEC,
};
use crate::store::CitySource;

/// An open entry as a sweep found it.
struct SweptEntry {
    id: String,
    version: Version,
    written_at: Option<f64>,
}

impl Engine {
    /// Reads the city when due. Returns whether it is known; nothing may be decided otherwise.
    pub(super) async fn refresh_zones(&mut self) -> Result<bool, KvError> {
        if self.zones_due.is_due(self.now(), ZONES_EVERY_SEC) {
            self.read_zones().await?;
        }
        Ok(self.city.snapshot().is_known())
    }

    /// Reads the city now. Returns whether the one that was used so far still counts.
    pub(super) async fn read_zones(&mut self) -> Result<bool, KvError> {
        let now = self.now();
        self.city.refresh(&CitySource(&*self.parts.store), now).await?;
        self.zones_due.done(now);
        let city = self.city.snapshot();
        if Arc::ptr_eq(&self.zones, &city.in_force) {
            return Ok(city.is_known());
        }
        self.zones = Arc::clone(&city.in_force);
        self.mirror.screen_again();
        self.reach_due.again();
        Ok(false)
    }

    /// Scans the fleet when due; else reads the drones that a notification names, or that a lost race has shown to be outdated.
    pub(super) async fn refresh_fleet(&mut self, mut notified: BTreeSet<String>) -> Result<(), KvError> {
        notified.append(&mut self.reread_drones);
        let now = self.now();
        let is_due = self.fleet_due.is_due(now, interval_sec(self.mirror.drones.len()));
        if is_due && (self.gates.fleet.is_due() || self.fleet_due.is_forced()) {
            let mut after: Option<String> = None;
            let mut present = BTreeSet::new();
            loop {
                let page = self
                    .parts
                    .store
                    .scan(keys::DRONE_PREFIX, after.as_deref(), FLEET_PAGE)
                    .await?;
                for item in page.items {
                    let Some(id) = keys::drone_id(key_of(&item)).map(str::to_owned) else {
                        continue;
                    };
                    match item {
                        Ok(found) => self.take_drone(&id, found),
                        Err(bad) => self.take_unreadable(&id, &bad.reason),
                    }
                    present.insert(id);
                }
                after = page.next;
                if after.is_none() || present.len() >= MIRROR_DRONES_MAX {
                    break;
                }
            }
            self.mirror.drones.retain(|id, _| present.contains(id));
            self.mirror.invalid.retain(|id, _| present.contains(id));
            self.parts.metrics.set_invalid_drones(self.mirror.invalid.len());
            let lost_sec = self.parts.rules.drone_lost_sec;
            self.mirror.silence.looked(now, lost_sec, |id| present.contains(id));
            self.gates.fleet.done();
        } else if !notified.is_empty() {
            let ids: Vec<String> = notified
                .into_iter()
                .filter(|id| self.mirror.drones.contains_key(id))
                .collect();
            let results = self
                .batch(ids.iter().map(|id| op::get(keys::drone(id))).collect())
                .await?;
            for (id, result) in ids.iter().zip(results) {
                match result {
                    OpResult::Got(Some(found)) => self.take_drone(id, found),
                    OpResult::Got(None) => self.mirror.remove_drone(id),
                    _ => {}
                }
            }
        }
        // Also if the scan was skipped: a drone becomes overdue by not changing.
        if is_due {
            self.fleet_due.done(now);
            self.watch_fleet(now).await?;
        }
        self.mirror.update_baselines();
        Ok(())
    }

    /// Sweeps a page of `open:` when due, and reads the records of orders that are new, named in a notification, or due to be read again.
    pub(super) async fn refresh_orders(&mut self, notified: BTreeSet<String>) -> Result<(), KvError> {
        let now = self.now();
        let mut wanted = notified;
        // If the mirror is full, new orders are left to a later sweep, after older ones have ended.
        let mut room = MIRROR_ORDERS_MAX.saturating_sub(self.mirror.orders.len());
        wanted.retain(|id| {
            let wanted = room > 0 && !self.mirror.orders.contains_key(id);
            room -= usize::from(wanted);
            wanted
        });
        wanted.append(&mut self.reread);
        let mut listed = HashMap::new();
        let mut has_listed_all = false;
        if self.sweep_due.is_due(now, interval_sec(self.swept)) {
            let mut entries = Vec::new();
            if self.gates.open_orders.is_due() {
                let is_first_page = self.sweep_after.is_none();
                entries = self.sweep().await?;
                has_listed_all = is_first_page && self.sweep_after.is_none();
            }
            for entry in entries {
                if !self.mirror.orders.contains_key(&entry.id)
                    && !self.scheduled.contains(&entry.id)
                    && self.mirror.orders.len() + wanted.len() < MIRROR_ORDERS_MAX
                {
                    wanted.insert(entry.id.clone());
                }
                listed.insert(entry.id.clone(), entry);
            }
            self.sweep_due.done(now);
            wanted.extend(self.stale(now));
        }
        let read = self.read_orders(&wanted, now).await;
        if read.is_err() {
            // Notifications come once: keep them for the next round.
            self.reread = wanted;
        }
        let (absent, ended) = read?;
        // A record is written after its entry, and the gate does not see that. So sweeps go on while one is missing.
        let is_known = |id: &String| self.mirror.orders.contains_key(id) || self.scheduled.contains(id);
        if has_listed_all && listed.keys().all(is_known) {
            self.gates.open_orders.done();
        }
        self.drop_left_behind(&absent, &ended, &listed, now).await
    }

    /// Known orders that were not read for a while, the longest unread first.
    fn stale(&self, now: f64) -> Vec<String> {
        let mut stale: Vec<_> = self
            .mirror
            .orders
            .iter()
            .filter(|(_, order)| !(0.0..REREAD_AFTER_SEC).contains(&(now - order.read_at)))
            .map(|(id, order)| (order.read_at, id))
            .collect();
        stale.sort_by(|a, b| a.0.total_cmp(&b.0));
        stale.into_iter().take(REREAD_MAX).map(|(_, id)| id.clone()).collect()
    }

    /// Reads one page of open entries and forgets orders of its range that are no longer listed.
    async fn sweep(&mut self) -> Result<Vec<SweptEntry>, KvError> {
        let limit = self.parts.rules.pending_scan_limit;
        let after = self.sweep_after.clone();
        let page = self
            .parts
            .store
            .scan(keys::OPEN_PREFIX, after.as_deref(), limit)
            .await?;
        self.swept = page.items.len();
        let mut listed = Vec::new();
        for item in page.items {
            // A damaged entry still says which order is open.
            let (key, version, written_at) = match item {
                Ok(found) => {
                    let entry = serde_json::from_value::<OpenEntry>(found.value).ok();
                    (found.key, Some(found.version), entry.map(|entry| entry.timestamp))
                }
                Err(bad) => (bad.key, bad.version, None),
            };
            if let (Some(id), Some(version)) = (keys::open_id(&key), version) {
                listed.push(SweptEntry {
                    id: id.to_owned(),
                    version,
                    written_at,
                });
            }
        }
        let first = after.as_deref().and_then(keys::open_id).unwrap_or("").to_owned();
        let last = page.next.as_deref().and_then(keys::open_id).map(str::to_owned);
        let present: BTreeSet<&str> = listed.iter().map(|entry| entry.id.as_str()).collect();
        self.mirror.orders.retain(|id, _| {
            let in_range = *id > first && last.as_ref().is_none_or(|last| id <= last);
            !in_range || present.contains(id.as_str())
        });
        self.scheduled.keep_listed(&first, last.as_deref(), &present);
        self.sweep_after = page.next;
        Ok(listed)
    }

    /// Reads these orders' records into the mirror. Returns the ids without a record, and the ids of ended orders.
    pub(super) async fn read_orders(
        &mut self,
        ids: &BTreeSet<String>,
        now: f64,
    ) -> Result<(Vec<String>, Vec<String>), KvError> {
        let results = self
            .batch(ids.iter().map(|id| op::get(keys::delivery(id))).collect())
            .await?;
        let (mut absent, mut ended, mut lost_parcels) = (Vec::new(), Vec::new(), Vec::new());
        for (id, result) in ids.iter().zip(results) {
            match result {
                OpResult::Got(Some(found)) => match parse::<Delivery>(found) {
                    Ok(stored) if stored.record.id == *id => {
                        if !stored.record.status.is_open() {
                            ended.push(id.clone());
                            lost_parcels.extend(self.lost_parcel(&stored.record));
                        }
                        self.mirror.put_order(stored, now);
                    }
                    Ok(stored) => {
                        let error = format!("id: got {:?}; expected {id:?}, as in its key", stored.record.id);
                        self.complain(&keys::delivery(id), &error);
                        self.mirror.orders.remove(id);
                    }
                    Err(error) => {
                        self.complain(&keys::delivery(id), &error);
                        self.mirror.orders.remove(id);
                    }
                },
                OpResult::Got(None) => {
                    self.mirror.orders.remove(id);
                    absent.push(id.clone());
                }
                // No answer for this one: what is known stays, and a later round asks again.
                _ => drop(self.reread.insert(id.clone())),
            }
        }
        self.store_alerts(lost_parcels).await?;
        Ok((absent, ended))
    }

    /// Removes the open entries of orders that have ended, and entries that never got a record.
    async fn drop_left_behind(
        &mut self,
        absent: &[String],
        ended: &[String],
        listed: &HashMap<String, SweptEntry>,
        now: f64,
    ) -> Result<(), KvError> {
        // An order that this sweep did not list has no entry, or a later sweep lists it.
        let gone = ended.iter().filter(|id| listed.contains_key(*id));
        let mut ops: Vec<_> = gone.map(|id| op::delete(keys::open(id))).collect();
        let mut orphans = HashMap::new();
        let mut removed = Vec::new();
        for entry in absent.iter().filter_map(|id| listed.get(id)) {
            let seen_since = self.orphans.get(&entry.id).copied().unwrap_or(now);
            let since = entry.written_at.unwrap_or(seen_since).min(seen_since);
            if now - since > ORPHAN_AFTER_SEC {
                // Delete only the version that was read, because a gateway that retries the order writes a new entry.
                ops.push(op::delete_version(keys::open(&entry.id), &entry.version));
                removed.push(entry.id.clone());
            } else {
                orphans.insert(entry.id.clone(), seen_since);
            }
        }
        self.orphans.retain(|id, _| !listed.contains_key(id));
        if self.orphans.len() >= MIRROR_ORDERS_MAX {
            self.orphans.clear();
        }
        self.orphans.extend(orphans);
        self.batch(ops).await?;
        if removed.is_empty() {
            return Ok(());
        }
        tracing::info!(orders = ?removed, "removed open entries that never got a record");
        self.parts.metrics.repair("orphan_entry");
        // A record may have been written just before the delete. Its entry must be restored.
        let late = self
            .batch(removed.iter().map(|id| op::get(keys::delivery(id))).collect())
            .await?;
        for (id, result) in removed.iter().zip(late) {
            if let Ok(Some(found)) = result.into_got::<Delivery>()
                && found.value.status.is_open()
            {
                self.ensure_open_entry(id, now).await?;
            }
        }
        Ok(())
    }

    /// Writes the open entry of an order unless there is one.
    pub(super) async fn ensure_open_entry(&self, id: &str, now: f64) -> Result<(), KvError> {
        let entry = OpenEntry {
            id: id.to_owned(),
            timestamp: now,
        };
        self.batch(vec![op::cas(keys::open(id), None, &entry)?]).await.map(drop)
    }
}

/// Seconds between two scans that read about `records` records each.
fn interval_sec(records: usize) -> f64 {
    let records = f64::from(u32::try_from(records).unwrap_or(u32::MAX));
    SWEEP_MIN_SEC.max(records * SWEEP_PER_RECORD_SEC)
}
