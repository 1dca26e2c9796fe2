//! Atomic snapshots of a prefix, by double collect: scan until two scans in a row agree.
//!
//! One scan reads its keys at different moments. Consul's semaphore evicts the holders whose keys a list lacks, so it would evict live ones.
//! If no key has changed from one scan to the next, all had these values at the moment between the scans. A key that is created and deleted
//! in between would escape that comparison, but leaves a delete marker, which the second scan finds.
//!
//! Two scans of a large prefix never agree if one value changes often. After [`RETRY_TIMEOUT`] it is enough that they agree on all that a
//! semaphore reads: the set of keys, their sessions and the `.lock` values. The same argument makes those a snapshot.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use tokio::time::Instant;

use super::access::{Keys, MARKER_LIFETIME, PARALLEL_KEYS, RETRY_TIMEOUT};
use super::listing::{Format, Listing};
use super::summary::{Change, Summary};
use crate::error::{Error, Result};
use crate::model::record::Key;
use crate::model::selection::Selection;
use crate::model::session::SessionId;

/// After so many scans, this adapter pauses its own writes under the prefix.
const SCANS_BEFORE_PAUSE: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Consistency {
    /// A snapshot of everything, or an error.
    Atomic,
    /// The same, except that plain values which keep changing may be from different moments.
    Snapshot,
    SingleScan,
}

impl Keys {
    /// The selected keys, in byte order.
    pub(crate) async fn list(
        &self,
        selection: &Selection,
        format: Format<'_>,
        consistency: Consistency,
    ) -> Result<Listing> {
        let (started, mut previous, mut _pauses) = (Instant::now(), None, Vec::new());
        let mut timeout = RETRY_TIMEOUT;
        for scans in 1.. {
            // Taken for each scan, so that a busy prefix does not hold up other lists.
            let _slot = self.list_slots.acquire().await;
            let (mut listing, summary) = self.scan(selection, format, started + MARKER_LIFETIME).await?;
            let is_stable = match (consistency, previous.map(|previous| summary.change_since(previous))) {
                (Consistency::SingleScan, _) | (_, Some(Change::Nothing)) => true,
                (Consistency::Snapshot, Some(Change::PlainValues)) => {
                    // The weaker snapshot gets its own time, or one new key during the last scan would fail the list.
                    timeout = 2 * RETRY_TIMEOUT;
                    listing.has_mixed_values = true;
                    started.elapsed() > RETRY_TIMEOUT
                }
                _ => false,
            };
            // A session that is live now was also live between the scans.
            if is_stable && !self.free_ended(listing.held.clone()).await? {
                return Ok(listing);
            }
            if scans > 1 && started.elapsed() > timeout {
                break;
            }
            if scans == SCANS_BEFORE_PAUSE {
                _pauses = selection.parts.iter().map(|part| self.queues.pause(part)).collect();
            }
            previous = Some(summary);
        }
        self.snapshot_timeouts.inc();
        Err(Error::unavailable(format!(
            "the keys under {:?} kept changing for {timeout:?}; list a narrower prefix, or GET it with ?stale if you need no snapshot",
            selection.prefix.name()
        )))
    }

    /// Fails after `deadline`, when the marker of a concurrent delete could have expired.
    async fn scan(&self, selection: &Selection, format: Format<'_>, deadline: Instant) -> Result<(Listing, Summary)> {
        // A list has two summaries at a time.
        let (mut listing, mut summary, mut after) = (Listing::default(), Summary::new(self.max_list_bytes / 2), None);
        let (prefix, mut parts) = (&selection.prefix, &*selection.parts);
        while let [part, rest @ ..] = parts {
            let page = self.failures.observe(self.store.scan(part.stored(), after).await)?;
            for (key, found) in page.items {
                let key = Key::from_stored(&key);
                let record = self.observe(&key, &found)?;
                if listing.add(prefix, format, &key, &record) {
                    summary.add(format, &key, &record);
                }
            }
            if listing.size_bytes() > self.max_list_bytes {
                return Err(Error::TooLarge(format!(
                    "the list of {:?} exceeds {} bytes; list a narrower prefix, or raise SERVICE_MEMORY",
                    prefix.name(),
                    self.max_list_bytes
                )));
            }
            if Instant::now() > deadline {
                return Err(Error::unavailable(format!("the list timed out after {MARKER_LIFETIME:?}")));
            }
            after = page.next;
            if after.is_none() {
                parts = rest;
            }
        }
        Ok((listing, summary))
    }

    /// Frees the keys whose sessions have ended, and returns whether there were any.
    pub(crate) async fn free_ended(&self, held: BTreeMap<SessionId, Vec<Key>>) -> Result<bool> {
        let if_ended = |(session, keys)| async move {
            if self.sessions.get(session).await?.is_some() {
                return Result::Ok(Vec::new());
            }
            // The reaper frees its other keys. A list of folders would find them only one at a time.
            self.held.lock().check_within(session, Duration::ZERO);
            Ok(keys)
        };
        let ended: Vec<Key> = stream::iter(held).map(if_ended).buffer_unordered(PARALLEL_KEYS).try_concat().await?;
        let has_ended = !ended.is_empty();
        let free = |key| async move { self.get(&key).await.map(drop) };
        stream::iter(ended).map(Ok).try_for_each_concurrent(PARALLEL_KEYS, free).await?;
        Ok(has_ended)
    }
}
