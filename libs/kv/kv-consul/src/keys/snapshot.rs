//! Atomic snapshots of a prefix, by double collect: scan until two scans in a row agree.
//!
//! One scan reads its keys at different moments. Consul's semaphore evicts the holders whose keys a list lacks, so it would evict live ones.
//! If no key has changed from one scan to the next, all had these values at the moment between the scans. A key that is created and deleted
//! in between would escape that comparison, but leaves a delete marker, which the second scan finds.

use std::collections::{BTreeMap, HashMap};

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use tokio::time::Instant;

use super::access::{Keys, MARKER_LIFETIME, PARALLEL_KEYS, RETRY_TIMEOUT};
use crate::error::{Error, Result};
use crate::model::record::{Key, Record};
use crate::model::session::SessionId;

/// After so many scans, this adapter pauses its own writes under the prefix.
const SCANS_BEFORE_PAUSE: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Consistency {
    Snapshot,
    SingleScan,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    Values,
    /// The values are left out, and may change during the snapshot.
    Names,
}

impl Detail {
    /// An index that differs after any change that matters.
    fn index_of(self, record: &Record) -> u64 {
        match &record.entry {
            Some(entry) if self == Self::Names => entry.create_index,
            _ => record.modify_index,
        }
    }
}

/// The part of a scan that the next one is compared with.
struct Summary {
    indexes: HashMap<Key, u64>,
    entries: usize,
}

impl Summary {
    fn of(records: &[(Key, Record)], detail: Detail) -> Self {
        Self {
            indexes: records
                .iter()
                .map(|(key, record)| (key.clone(), detail.index_of(record)))
                .collect(),
            entries: records.iter().filter(|(_, record)| record.entry.is_some()).count(),
        }
    }

    /// Markers that have expired since the `earlier` scan are no difference.
    fn agrees_with(&self, earlier: &Self) -> bool {
        self.entries == earlier.entries
            && self
                .indexes
                .iter()
                .all(|(key, index)| earlier.indexes.get(key) == Some(index))
    }
}

impl Keys {
    /// The records with a prefix in byte order, including delete markers.
    pub(crate) async fn list(
        &self,
        prefix: &Key,
        detail: Detail,
        consistency: Consistency,
    ) -> Result<Vec<(Key, Record)>> {
        let (started, mut previous, mut _pause) = (Instant::now(), None, None);
        for scans in 1.. {
            // Taken for each scan, so that a busy prefix does not hold up other lists.
            let _slot = self.list_slots.acquire().await;
            let records = self.scan(prefix, detail, started + MARKER_LIFETIME).await?;
            let summary = Summary::of(&records, detail);
            let is_stable = consistency == Consistency::SingleScan
                || previous.is_some_and(|previous| summary.agrees_with(&previous));
            // A session that is live now was also live between the scans.
            if is_stable && !self.free_ended(&records).await? {
                return Ok(records);
            }
            if scans > 1 && started.elapsed() > RETRY_TIMEOUT {
                break;
            }
            if scans == SCANS_BEFORE_PAUSE {
                _pause = Some(self.queues.pause(prefix));
            }
            previous = Some(summary);
        }
        self.snapshot_timeouts.inc();
        Err(Error::unavailable(format!(
            "the keys under {:?} kept changing for {RETRY_TIMEOUT:?}; list a narrower prefix, or add ?stale if you need no snapshot",
            prefix.name()
        )))
    }

    /// Fails after `deadline`, when the marker of a concurrent delete could have expired.
    async fn scan(&self, prefix: &Key, detail: Detail, deadline: Instant) -> Result<Vec<(Key, Record)>> {
        let (mut records, mut bytes, mut after) = (Vec::new(), 0, None);
        loop {
            let page = self.failures.note(self.store.scan(prefix.stored(), after).await)?;
            for (key, found) in page.items {
                let key = Key::from_stored(&key);
                let record = self.observe(&key, &found)?;
                let record = if detail == Detail::Names {
                    record.without_value()
                } else {
                    record
                };
                bytes += record.size_bytes(&key);
                records.push((key, record));
            }
            if bytes > self.max_list_bytes {
                return Err(Error::TooLarge(format!(
                    "the list of {:?} exceeds {} bytes; list a narrower prefix, or raise SERVICE_MEMORY",
                    prefix.name(),
                    self.max_list_bytes
                )));
            }
            if Instant::now() > deadline {
                return Err(Error::unavailable(format!(
                    "the list timed out after {MARKER_LIFETIME:?}"
                )));
            }
            after = page.next;
            if after.is_none() {
                return Ok(records);
            }
        }
    }

    /// Frees the keys whose sessions have ended, and returns whether there were any.
    pub(crate) async fn free_ended(&self, records: &[(Key, Record)]) -> Result<bool> {
        let mut held = BTreeMap::<SessionId, Vec<Key>>::new();
        for (key, record) in records {
            if let Some(holder) = record.holder() {
                held.entry(holder.session).or_default().push(key.clone());
            }
        }
        let if_ended =
            |(session, keys)| async move { Result::Ok(self.sessions.get(session).await?.map_or(keys, |_| Vec::new())) };
        let ended: Vec<Key> = stream::iter(held)
            .map(if_ended)
            .buffer_unordered(PARALLEL_KEYS)
            .try_concat()
            .await?;
        let has_ended = !ended.is_empty();
        let free = |key| async move { self.get(&key).await.map(drop) };
        stream::iter(ended)
            .map(Ok)
            .try_for_each_concurrent(PARALLEL_KEYS, free)
            .await?;
        Ok(has_ended)
    }
}
