//! The counts of deliveries, and how they are kept up to date.
//!
//! `recent` has the status of every delivery after the last part, and of open deliveries in the range of the
//! parts. `parts` count the rest. Deliveries that ended long ago move from `recent` into the parts.
//!
//! - A refresh for a request also scans the newest ids for new records, so that an accepted order is counted at once
//!   even if the feed is late.
//! - When a record in the range of a part is added late, changed or deleted, that part is counted again.
//! - The parts are saved in the KV ([`CHECKPOINT`]) for the next start. To find changes made while no gateway
//!   was running, all parts are counted again after each start of the feed, slowly, one after the other.
//! - Removing an order ([`crate::removal`]) changes no count. While a sweep is under way, its range of ids is therefore left as it is.
//!   Afterwards the range is counted again, together with the new counts of the removed orders.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use domain::delivery::DeliveryStatus;
use domain::keys::{self, DELIVERY_PREFIX, OPEN_PREFIX, REMOVED_DELIVERIES};
use domain::removed::Removed;
use kv_api::MAX_BATCH_OPS;
use kv_client::{KeyRange, Kv, KvError, Page, Swap, Version, Versioned, key_of};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::parts::{PART_MAX, Parts};
use super::{Changes, Counts, StatusField};
use crate::clock::id_at;
use crate::kv::read::get_all;

/// Key of the saved parts. (`stats:deliveries` has an older format with a single part, and is left alone.)
const CHECKPOINT: &str = "stats:deliveries:parts";
/// How far back new records are searched, seconds: ids are made before their records, and on several clocks.
const OVERLAP_SEC: f64 = 5.0;
/// Ended deliveries move into parts at this age. Among younger ones, records may still arrive out of order.
const SETTLED_AFTER_SEC: f64 = 600.0;
/// Fewest deliveries in a new part.
const SETTLE_AT_LEAST: usize = 500;
/// Records per page.
const PAGE: usize = 1_000;
/// Most pages of records read in one refresh. The next refreshes read the rest.
const PAGES_MAX: usize = 20;
/// Most parts counted again in one refresh because of changes.
const RECOUNTS_MAX: usize = 10;
/// Pause between two routine recounts of parts, in seconds per page read.
const CHECK_EVERY_SEC: f64 = 2.0;
/// Most deliveries in memory, about 20 MB. With more, the counts are incomplete until enough of them have
/// moved into parts.
const RECENT_MAX: usize = 200_000;
/// A sweep that has been silent this long has died.
const SWEEP_SILENCE_SEC: f64 = 30.0;

/// How current the counts have to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    /// They include every order that was accepted before the refresh.
    Accepted,
    /// They include what the feed has reported. Records are read only if it may have missed some.
    Reported,
}

#[derive(Debug, Default)]
pub(super) struct Tally {
    parts: Parts,
    /// Version of the saved parts; `None`: absent.
    version: Option<Version>,
    is_loaded: bool,
    /// The parts have changed since they were written.
    is_unsaved: bool,
    recent: BTreeMap<String, DeliveryStatus>,
    /// Records after this id have not been read; `None`: all have.
    unread_after: Option<String>,
    /// Ids whose part has stale counts.
    stale: BTreeSet<String>,
    /// The parts after this id may be stale; `None`: none of them.
    unverified_after: Option<String>,
    /// When one of them was last counted again, Unix seconds, and the pause before the next one.
    checked_at: f64,
    pause_sec: f64,
    /// The removed orders that are counted, and the version of that value.
    removed: Removed,
    removed_version: Option<Version>,
    /// While a sweep is under way: the last id of its range.
    swept_through: Option<String>,
    /// The counts were right before that sweep.
    was_between_sweeps: bool,
}

impl Tally {
    /// Updates the counts from the feed's changes and from reads of the KV.
    pub(super) async fn refresh(
        &mut self,
        kv: &Kv,
        now_sec: f64,
        freshness: Freshness,
        take_changes: impl FnOnce() -> Changes,
    ) -> Result<(), KvError> {
        if !self.is_loaded {
            self.load(kv).await?;
        }
        // The changes are taken before anything is read, so the reads are never older than the changes.
        let changes = take_changes();
        let followed = self.follow_removals(kv, now_sec).await;
        self.apply(changes);
        followed?;
        if freshness == Freshness::Accepted || self.unread_after.is_some() {
            self.read_new(kv, now_sec).await?;
        }
        if self.swept_through.is_some() {
            return Ok(());
        }
        self.recount_stale(kv).await?;
        self.recount_next(kv, now_sec).await?;
        self.settle(now_sec);
        if let Err(error) = self.save(kv).await {
            tracing::debug!(%error, "{CHECKPOINT} will be written at the next refresh");
        }
        Ok(())
    }

    /// Whether refreshes have no part to check or to save, and no sweep to follow.
    pub(super) fn is_idle(&self) -> bool {
        self.unverified_after.is_none() && !self.is_unsaved && self.swept_through.is_none()
    }

    pub(super) fn counts(&self) -> Counts {
        let ended = self.parts.sum();
        let mut counts = Counts {
            delivered: ended.delivered + self.removed.delivered,
            failed: ended.failed + self.removed.failed,
            cancelled: ended.cancelled + self.removed.cancelled,
            complete: self.unread_after.is_none() && self.stale.is_empty() && self.was_between_sweeps,
            ..Counts::default()
        };
        for status in self.recent.values() {
            *match status {
                DeliveryStatus::Pending => &mut counts.pending,
                DeliveryStatus::Assigned => &mut counts.assigned,
                DeliveryStatus::InFlight => &mut counts.in_flight,
                DeliveryStatus::Delivered => &mut counts.delivered,
                DeliveryStatus::Failed => &mut counts.failed,
                DeliveryStatus::Cancelled => &mut counts.cancelled,
            } += 1;
        }
        counts.total =
            counts.pending + counts.assigned + counts.in_flight + counts.delivered + counts.failed + counts.cancelled;
        counts
    }

    /// Loads the saved parts, and reads the open deliveries in their range.
    async fn load(&mut self, kv: &Kv) -> Result<(), KvError> {
        let found = kv.get::<Value>(CHECKPOINT).await?;
        let version = found.as_ref().map(|found| found.version.clone());
        let parts = found.map_or_else(Parts::default, |found| {
            serde_json::from_value(found.value).unwrap_or_else(|error| {
                tracing::warn!(%error, "{CHECKPOINT} in the KV cannot be read; counting from the beginning");
                Parts::default()
            })
        });
        let mut open = Vec::new();
        if !parts.through().is_empty() {
            let range = KeyRange { after: None, through: Some(keys::open(parts.through())) };
            let entries = kv.scan_range::<IgnoredAny>(OPEN_PREFIX, &range, PAGE, RECENT_MAX).await?;
            let ids = entries.items.iter().filter_map(|entry| keys::open_id(key_of(entry)));
            let keys: Vec<String> = ids.map(keys::delivery).collect();
            for some in keys.chunks(MAX_BATCH_OPS) {
                open.extend(get_all(kv, some.to_vec()).await?);
            }
        }
        for (key, record) in open {
            if let (Some(id), Ok(field)) = (keys::delivery_id(&key), StatusField::deserialize(&record))
                && field.status.is_open()
            {
                self.recent.insert(id.to_owned(), field.status);
            }
        }
        self.unread_after = Some(parts.through().to_owned());
        (self.parts, self.version, self.is_loaded) = (parts, version, true);
        Ok(())
    }

    /// Adopts the counts of orders that sweeps have removed, unless a sweep is under way.
    async fn follow_removals(&mut self, kv: &Kv, now_sec: f64) -> Result<(), KvError> {
        let found = kv.get::<Removed>(REMOVED_DELIVERIES).await?;
        if let Some(Versioned { value: removed, version, .. }) = found
            && Some(&version) != self.removed_version.as_ref()
        {
            let through = removed.through.clone();
            self.swept_through = Some(through.clone());
            if removed.is_sweeping(now_sec, SWEEP_SILENCE_SEC) {
                return Ok(());
            }
            // A part is counted as a whole, so the range is extended to the end of its last part.
            let through = self.parts.find(&through).map_or(through.clone(), |(_, _, end, _)| end.to_owned());
            let range = KeyRange { after: None, through: Some(keys::delivery(&through)) };
            let left = kv.scan_range(DELIVERY_PREFIX, &range, PAGE, usize::MAX).await?;
            if kv.get::<IgnoredAny>(REMOVED_DELIVERIES).await?.is_none_or(|again| again.version != version) {
                return Ok(());
            }
            (self.removed, self.removed_version) = (removed, Some(version));
            let is_in_parts =
                |(id, status): &(String, DeliveryStatus)| !status.is_open() && id.as_str() <= self.parts.through();
            let (ended, recent): (Vec<_>, Vec<_>) = self.statuses(left).into_iter().partition(is_in_parts);
            self.is_unsaved |= self.parts.replace_through(&through, &ended);
            self.replace_range("", Some(&through), recent);
        }
        (self.swept_through, self.was_between_sweeps) = (None, true);
        Ok(())
    }

    /// The ids and statuses of a page, without the orders that are counted as removed already.
    fn statuses(&self, page: Page<StatusField>) -> Vec<(String, DeliveryStatus)> {
        let all =
            page.into_good().filter_map(|item| Some((keys::delivery_id(&item.key)?.to_owned(), item.value.status)));
        all.filter(|(id, _)| !self.removed.deleting.contains_key(id)).collect()
    }

    fn apply(&mut self, changes: Changes) {
        if changes.has_gap {
            self.unverified_after = Some(String::new());
            // Old open deliveries may have ended.
            let old = self.recent.range::<str, _>((Unbounded, Included(self.parts.through())));
            self.stale.extend(old.map(|(id, _)| id.clone()));
        }
        if changes.has_gap || !changes.is_followed {
            self.unread_after = Some(self.parts.through().to_owned());
        }
        for (id, status) in changes.changed {
            let is_swept = self.swept_through.as_ref().is_some_and(|through| id <= *through);
            if status.map_or(is_swept, |status| self.recent.get(&id) == Some(&status)) {
                continue;
            }
            if id.as_str() <= self.parts.through() {
                self.stale.insert(id);
            } else if let Some(status) = status {
                self.recent.insert(id, status);
            } else {
                self.recent.remove(&id);
            }
        }
        if self.recent.len() > RECENT_MAX {
            // The newest ones are dropped and read again later.
            while self.recent.len() > RECENT_MAX {
                self.recent.pop_last();
            }
            let last = self.recent.last_key_value().map(|(id, _)| id.clone());
            self.unread_after = self.unread_after.take().into_iter().chain(last).min();
        }
    }

    /// Reads the unread records, and the newest ones in any case.
    async fn read_new(&mut self, kv: &Kv, now_sec: f64) -> Result<(), KvError> {
        let newest = self.recent.last_key_value().map_or("", |(id, _)| id).to_owned();
        let mut after = id_at(now_sec - OVERLAP_SEC).min(newest);
        if let Some(unread) = &self.unread_after {
            after = after.min(unread.clone());
        }
        after = after.max(self.parts.through().to_owned()).max(self.swept_through.clone().unwrap_or_default());
        for _ in 0..PAGES_MAX {
            if self.recent.len() >= RECENT_MAX {
                break;
            }
            let from = keys::delivery(&after);
            let page = kv.scan::<StatusField>(DELIVERY_PREFIX, Some(&from), PAGE, false).await?;
            let end = page.next.as_deref().and_then(keys::delivery_id).map(str::to_owned);
            self.replace_range(&after, end.as_deref(), self.statuses(page));
            let Some(end) = end else {
                self.unread_after = None;
                return Ok(());
            };
            after = end;
        }
        self.unread_after = Some(after);
        Ok(())
    }

    /// Replaces the recent deliveries after `after`, up to and including `through`, with `found`.
    fn replace_range(&mut self, after: &str, through: Option<&str>, found: Vec<(String, DeliveryStatus)>) {
        let end = through.map_or(Unbounded, Included);
        let known: Vec<String> =
            (self.recent.range::<str, _>((Excluded(after), end))).map(|(id, _)| id.clone()).collect();
        for id in &known {
            self.recent.remove(id);
        }
        self.recent.extend(found);
    }

    /// Counts the parts again that are known to be stale.
    async fn recount_stale(&mut self, kv: &Kv) -> Result<(), KvError> {
        for _ in 0..RECOUNTS_MAX {
            let Some(id) = self.stale.first().cloned() else {
                return Ok(());
            };
            let through = self.recount(kv, &id).await?;
            // That part is correct again, for all its ids.
            let through = through.unwrap_or(id);
            self.stale.retain(|id| *id > through);
        }
        Ok(())
    }

    /// Counts one of the unverified parts again, if it is time.
    async fn recount_next(&mut self, kv: &Kv, now_sec: f64) -> Result<(), KvError> {
        // The absolute value also covers a clock that was set back.
        let is_due = (now_sec - self.checked_at).abs() >= self.pause_sec;
        let Some(after) = self.unverified_after.clone().filter(|_| is_due) else {
            return Ok(());
        };
        // The first id that can belong to the next part.
        let next = format!("{after}\0");
        let counted = self.parts.find(&next).map_or(0, |(.., counted)| counted);
        self.unverified_after = self.recount(kv, &next).await?;
        #[expect(clippy::cast_precision_loss, reason = "a number of pages")]
        let pages = (counted / PAGE as u64 + 1) as f64;
        (self.checked_at, self.pause_sec) = (now_sec, CHECK_EVERY_SEC * pages);
        Ok(())
    }

    /// Counts the part that covers `id` again. Returns its last id; `None` when there is no such part.
    async fn recount(&mut self, kv: &Kv, id: &str) -> Result<Option<String>, KvError> {
        let Some((index, before, through, counted)) = self.parts.find(id) else {
            return Ok(None);
        };
        let (before, through) = (before.to_owned(), through.to_owned());
        let range = KeyRange { after: Some(keys::delivery(&before)), through: Some(keys::delivery(&through)) };
        let expected = usize::try_from(counted).unwrap_or(PAGE);
        let page = kv.scan_range::<StatusField>(DELIVERY_PREFIX, &range, expected, usize::MAX).await?;
        let (open, ended): (Vec<_>, Vec<_>) = self.statuses(page).into_iter().partition(|(_, status)| status.is_open());
        self.replace_range(&before, Some(&through), open);
        self.is_unsaved |= self.parts.replace(index, &ended);
        Ok(Some(through))
    }

    /// Moves deliveries that ended long ago into parts.
    fn settle(&mut self, now_sec: f64) {
        let limit = id_at(now_sec - SETTLED_AFTER_SEC);
        let limit = self.unread_after.as_ref().map_or(limit.clone(), |unread| limit.min(unread.clone()));
        loop {
            let through = self.parts.through();
            if limit.as_str() <= through {
                return;
            }
            let old = self.recent.range::<str, _>((Excluded(through), Excluded(limit.as_str())));
            let ended: Vec<_> = old
                .filter(|(_, status)| !status.is_open())
                .take(PART_MAX)
                .map(|(id, status)| (id.clone(), *status))
                .collect();
            if ended.len() < SETTLE_AT_LEAST {
                return;
            }
            for (id, _) in &ended {
                self.recent.remove(id);
            }
            self.parts.push(&ended);
            self.is_unsaved = true;
        }
    }

    /// Saves the parts for the next start. All gateways save the same counts. When another one was faster,
    /// this one tries again at the next refresh.
    async fn save(&mut self, kv: &Kv) -> Result<(), KvError> {
        if !self.is_unsaved {
            return Ok(());
        }
        match kv.cas_version(CHECKPOINT, self.version.as_ref(), &self.parts, None).await? {
            Swap::Done(version) => {
                self.version = Some(version);
                self.is_unsaved = false;
            }
            conflict => self.version = conflict.found::<IgnoredAny>(CHECKPOINT)?.map(|found| found.version),
        }
        Ok(())
    }
}
