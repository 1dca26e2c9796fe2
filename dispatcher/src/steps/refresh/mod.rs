//! Reads the KV into the mirror: by scan when one is due, by key when a notification names a record.

pub(crate) mod gates;

use std::collections::{BTreeSet, HashMap};

use domain::delivery::{Delivery, OpenEntry};
use domain::events::DeliveryStatusChanged;
use domain::keys;
use kv_client::{KvError, OpResult, Version, key_of, op};

use self::gates::Gates;
use crate::limits::{
    EVICTED_EVERY_PASSES, FLEET_PAGE, MIRROR_ADMITTED_MAX, MIRROR_DRONES_MAX, MIRROR_ORDERS_MAX, ORPHAN_AFTER_SEC,
    REREAD_AFTER_SEC, REREAD_MAX, SWEEP_MIN_SEC, SWEEP_PER_RECORD_SEC,
};
use crate::state::State;
use crate::state::timer::Timer;
use crate::steps::schedule::queue::Scheduled;
use crate::steps::{faults, scale};

/// An open entry as a sweep found it.
struct SweptEntry {
    id: String,
    version: Version,
    written_at: Option<f64>,
    /// That of the order's request for a drone.
    revision: u32,
}

/// The progress of the scans.
#[derive(Default)]
pub(crate) struct Refresh {
    pub(crate) gates: Gates,
    sweep_due: Timer,
    /// The key after which the next sweep of `open:` continues; `None` starts from the beginning.
    sweep_after: Option<String>,
    /// Records that the last sweep page read.
    swept: usize,
    /// Completed passes over `open:`.
    passes: u64,
    /// The highest id that a sweep has listed. Ids sort by age, so higher ones are new.
    newest_listed: String,
    /// Open entries without a readable record, and when each was first seen.
    orphans: HashMap<String, f64>,
}

impl Refresh {
    #[cfg(test)]
    pub(crate) fn has_orphans(&self) -> bool {
        !self.orphans.is_empty()
    }

    /// Scans the fleet when due; else reads the drones that a notification names, or that a lost race has shown to be outdated.
    pub(crate) async fn fleet(&mut self, state: &mut State, mut notified: BTreeSet<String>) -> Result<(), KvError> {
        notified.append(&mut state.outdated.drones);
        let now = state.now();
        let is_due = state.outdated.fleet.is_due(now, interval_sec(state.mirror.drones.len()));
        if is_due && (self.gates.fleet.is_due() || state.outdated.fleet.is_forced()) {
            let mut after: Option<String> = None;
            let mut present = BTreeSet::new();
            loop {
                let page = state.parts.store.scan(keys::DRONE_PREFIX, after.as_deref(), FLEET_PAGE).await?;
                for item in page.items {
                    let Some(id) = keys::drone_id(key_of(&item)).map(str::to_owned) else {
                        continue;
                    };
                    match item {
                        Ok(found) => state.take_drone(&id, found),
                        Err(bad) => state.take_unreadable(&id, &bad.reason),
                    }
                    present.insert(id);
                }
                after = page.next;
                if after.is_none() || present.len() >= MIRROR_DRONES_MAX {
                    break;
                }
            }
            state.mirror.drones.retain(|id, _| present.contains(id));
            state.mirror.invalid.retain(|id, _| present.contains(id));
            state.parts.metrics.set_invalid_drones(state.mirror.invalid.len());
            let lost_sec = state.parts.rules.drone_lost_sec;
            state.mirror.silence.looked(now, lost_sec, |id| present.contains(id));
            self.gates.fleet.done();
        } else if !notified.is_empty() {
            let ids: Vec<String> = notified.into_iter().filter(|id| state.mirror.drones.contains_key(id)).collect();
            let results = state.batch(ids.iter().map(|id| op::get(keys::drone(id))).collect()).await?;
            for (id, result) in ids.iter().zip(results) {
                match result {
                    OpResult::Got(Some(found)) => state.take_drone(id, found),
                    OpResult::Got(None) => state.mirror.remove_drone(id),
                    _ => {}
                }
            }
        }
        // Also if the scan was skipped: a drone becomes overdue by not changing.
        if is_due {
            state.outdated.fleet.done(now);
            faults::watch_fleet(state, now).await?;
        }
        state.mirror.update_baselines();
        Ok(())
    }

    /// Sweeps a page of `open:` when due, and reads the records of orders that are new, named in a notification, or due to be read again.
    pub(crate) async fn orders(
        &mut self,
        state: &mut State,
        scheduled: &mut Scheduled,
        notified: BTreeSet<String>,
    ) -> Result<(), KvError> {
        let now = state.now();
        let mut wanted = notified;
        // Orders beyond this room are left to the sweep.
        let mut room = MIRROR_ADMITTED_MAX.saturating_sub(state.mirror.orders.len());
        wanted.retain(|id| {
            let wanted = room > 0 && !state.mirror.orders.contains_key(id);
            room -= usize::from(wanted);
            wanted
        });
        wanted.append(&mut state.outdated.orders);
        let mut listed = HashMap::new();
        let mut has_listed_all = false;
        if self.sweep_due.is_due(now, interval_sec(self.swept)) {
            let mut entries = Vec::new();
            let reads_evicted = self.passes.is_multiple_of(EVICTED_EVERY_PASSES) || !scale::is_saturated(state);
            if self.gates.open_orders.is_due() {
                let is_first_page = self.sweep_after.is_none();
                entries = self.sweep(state, scheduled).await?;
                has_listed_all = is_first_page && self.sweep_after.is_none();
            }
            for entry in entries {
                let is_new = entry.id > self.newest_listed;
                if is_new {
                    self.newest_listed.clone_from(&entry.id);
                }
                // A page beyond the mirror's size stays for this round's plan: see `steps::evict`.
                let limit = if is_new || reads_evicted { MIRROR_ADMITTED_MAX + self.swept } else { MIRROR_ORDERS_MAX };
                if !state.mirror.orders.contains_key(&entry.id)
                    && !scheduled.contains(&entry.id)
                    && state.mirror.orders.len() + wanted.len() < limit
                {
                    wanted.insert(entry.id.clone());
                }
                if entry.revision > 0 && is_behind(state, &entry) {
                    wanted.insert(entry.id.clone());
                }
                listed.insert(entry.id.clone(), entry);
            }
            self.sweep_due.done(now);
            wanted.extend(stale(state, now));
        }
        let read = state.read_orders(&wanted, now).await;
        if read.is_err() {
            // Notifications come once: keep them for the next round.
            state.outdated.orders = wanted;
        }
        let (absent, ended) = read?;
        // A record is written after its entry, and the gate does not see that. So sweeps go on while one is missing.
        let is_known = |id: &String| state.mirror.orders.contains_key(id) || scheduled.contains(id);
        if has_listed_all && listed.keys().all(is_known) {
            self.gates.open_orders.done();
        }
        self.remove_stale_entries(state, &absent, &ended, &listed, now).await
    }

    /// Reads one page of open entries and forgets orders of its range that are no longer listed.
    async fn sweep(&mut self, state: &mut State, scheduled: &mut Scheduled) -> Result<Vec<SweptEntry>, KvError> {
        let limit = state.parts.rules.pending_scan_limit;
        let after = self.sweep_after.clone();
        let page = state.parts.store.scan(keys::OPEN_PREFIX, after.as_deref(), limit).await?;
        self.swept = page.items.len();
        let mut listed = Vec::new();
        for item in page.items {
            // A damaged entry still says which order is open.
            let (key, version, entry) = match item {
                Ok(found) => {
                    let entry = serde_json::from_value::<OpenEntry>(found.value).ok();
                    (found.key, Some(found.version), entry)
                }
                Err(bad) => (bad.key, bad.version, None),
            };
            if let (Some(id), Some(version)) = (keys::open_id(&key), version) {
                listed.push(SweptEntry {
                    id: id.to_owned(),
                    version,
                    written_at: entry.as_ref().map(|entry| entry.timestamp),
                    revision: entry.and_then(|entry| entry.revision.get().copied()).unwrap_or(0),
                });
            }
        }
        let first = after.as_deref().and_then(keys::open_id).unwrap_or("").to_owned();
        let last = page.next.as_deref().and_then(keys::open_id).map(str::to_owned);
        let present: BTreeSet<&str> = listed.iter().map(|entry| entry.id.as_str()).collect();
        state.mirror.orders.retain(|id, _| {
            let in_range = *id > first && last.as_ref().is_none_or(|last| id <= last);
            !in_range || present.contains(id.as_str())
        });
        scheduled.keep_listed(&first, last.as_deref(), &present);
        self.passes += u64::from(page.next.is_none());
        self.sweep_after = page.next;
        Ok(listed)
    }

    /// Removes the open entries of orders that have ended, and entries that never got a record.
    async fn remove_stale_entries(
        &mut self,
        state: &mut State,
        absent: &[String],
        ended: &[Delivery],
        listed: &HashMap<String, SweptEntry>,
        now: f64,
    ) -> Result<(), KvError> {
        // An order that this sweep did not list has no entry, or a later sweep lists it.
        let gone = ended.iter().filter(|order| listed.contains_key(&order.id));
        let mut ops = Vec::new();
        for end in gone.filter_map(DeliveryStatusChanged::end_of) {
            ops.push(op::delete(keys::open(&end.delivery_id)));
            // The writer has left the entry behind, so it may have died, or never learned that its write succeeded.
            state.send(end);
        }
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
        state.batch(ops).await?;
        if removed.is_empty() {
            return Ok(());
        }
        tracing::info!(orders = ?removed, "removed `open:` entries whose order was never written");
        state.parts.metrics.repair("orphan_entry");
        // A record may have been written just before the delete. Its entry must be restored.
        let late = state.batch(removed.iter().map(|id| op::get(keys::delivery(id))).collect()).await?;
        for (id, result) in removed.iter().zip(late) {
            if let Ok(Some(found)) = result.into_got::<Delivery>()
                && found.value.status.is_open()
            {
                state.ensure_open_entry(id, now).await?;
            }
        }
        Ok(())
    }
}

/// Whether the mirror has the order of `entry`, but not its latest request.
fn is_behind(state: &State, entry: &SweptEntry) -> bool {
    state
        .mirror
        .orders
        .get(&entry.id)
        .is_some_and(|order| order.request.as_ref().is_none_or(|request| request.revision < entry.revision))
}

/// Known orders that were not read for a while, the longest unread first.
fn stale(state: &State, now: f64) -> Vec<String> {
    let mut stale: Vec<_> = state
        .mirror
        .orders
        .iter()
        .filter(|(_, order)| !(0.0..REREAD_AFTER_SEC).contains(&(now - order.read_at)))
        .map(|(id, order)| (order.read_at, id))
        .collect();
    stale.sort_by(|a, b| a.0.total_cmp(&b.0));
    stale.into_iter().take(REREAD_MAX).map(|(_, id)| id.clone()).collect()
}

/// Seconds between two scans that read about `records` records each.
fn interval_sec(records: usize) -> f64 {
    let records = f64::from(u32::try_from(records).unwrap_or(u32::MAX));
    SWEEP_MIN_SEC.max(records * SWEEP_PER_RECORD_SEC)
}
