//! The committed state that readers see: records and the node's counters.
//!
//! A record is in the cache, among the records that the heap does not have yet ([`Unapplied`]), or in the heap, where the index finds it.
//! One lookup under one lock tells which. A record in the heap stays readable at its location for as long as somebody holds that location.
//! So a reader always gets the record as it was at the lookup, however long the read takes, and the record fits the floor and standing that
//! were returned with it.
//!
//! Readers never see uncommitted data, and never an older version of a key after anybody saw a newer one. A slow reader could break this:
//! it could put its record into the cache after a newer version was committed, and perhaps evicted again. So a record that was read goes
//! into the cache only if a lookup would still find that same record.

#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use register::damage::DamagedKey;
use register::message::Request;
use register::repair::merkle::leaf_of;
use register::revalidation::{ChangeLog, Condition, Validation};
use register::scan::ScanRange;
use register::{Ballot, Epoch, Key, Standing};

use super::cache::{Cache, CacheLimits};
use super::list_retries::ListRetries;
use crate::storage::cluster::placement::Placement;
use crate::storage::commit_log::{Unapplied, UnappliedRecord};
use crate::storage::database::node_row::NodeRow;
use crate::storage::database::rows::{DAMAGED, Stored};
use crate::storage::error::RingError;
use crate::storage::heap::{
    Fingerprint, Fingerprints, HeapChanges, HeapError, Index, IndexEntry, LiveRecords, RecordLocation, Segments,
};

/// A cached page of a scan can be confirmed for so many changes after its last use. Their keys take 4 MiB at most.
const LOGGED_CHANGES: usize = 4_096;

/// The result of looking up a key.
#[derive(Debug, Clone)]
pub(crate) enum Lookup {
    /// The record itself.
    Record(Arc<Stored>),
    /// The location of the record, which still has to be read.
    Located(RecordLocation),
    /// There is no record.
    Missing,
}

/// A record that cannot be read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Damaged {
    /// A bound on its ballots.
    pub(crate) above: Ballot,
}

/// The results of looking up several keys.
#[derive(Debug)]
pub(crate) struct Lookups {
    /// For each key, in order: the digest of its accepted state, if the request asks for no more and there is one.
    pub(crate) digests: Vec<Option<u64>>,
    /// The lookups of the other keys.
    pub(crate) found: Vec<Lookup>,
    /// The floor to report for keys without a record.
    pub(crate) floor: Ballot,
    /// The node's standing, which determines whether these results count in a quorum.
    pub(crate) standing: Standing,
    /// The acceptor's rules, and the stale partitions. Their keys are [`Lookup::Missing`].
    pub(crate) placement: Arc<Placement>,
}

/// The metadata that a node returns with every response, as of its last commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Number of the last committed change. For a node that has just restarted: the number found at the restart.
    pub commit: u64,
    /// The node's floor.
    pub floor: Ballot,
    /// The node's incarnation.
    pub incarnation: u64,
    /// Whether the node votes.
    pub standing: Standing,
    /// The ring it belongs to.
    pub epoch: Option<Epoch>,
}

/// The shared view. Its mutex is held for memory operations only.
#[derive(Debug)]
pub(crate) struct View {
    fingerprints: Fingerprints,
    inner: Mutex<Inner>,
    pub(crate) list_retries: ListRetries,
    /// The database has to be [rebuilt](crate::storage::damage::rebuild).
    has_damaged_database: AtomicBool,
}

#[derive(Debug)]
struct Inner {
    cache: Cache,
    /// Shared with readers of lists. It is copied if it changes while they use it.
    unapplied: Arc<Unapplied>,
    heap: Index,
    placement: Arc<Placement>,
    /// Under the same lock as the records, so that no page is confirmed after a read has seen a newer record.
    changes: ChangeLog,
}

impl View {
    /// The view of a store whose heap has every record.
    pub(crate) fn new(
        limits: CacheLimits,
        unapplied: Unapplied,
        heap: Index,
        fingerprints: Fingerprints,
        placement: Arc<Placement>,
    ) -> Self {
        let inner = Inner {
            cache: Cache::new(limits),
            unapplied: Arc::new(unapplied),
            heap,
            placement,
            changes: ChangeLog::new(rand::random(), LOGGED_CHANGES),
        };
        Self {
            fingerprints,
            inner: Mutex::new(inner),
            list_retries: ListRetries::default(),
            has_damaged_database: AtomicBool::new(false),
        }
    }

    /// Looks up keys, together with the node's floor and standing, if the node is under the sender's document at that moment.
    pub(crate) fn look_up(&self, sender: Epoch, reads: &[(Key, Request)]) -> Result<Lookups, RingError> {
        let mut inner = self.inner.lock();
        inner.compare_ring(sender)?;
        let Progress { floor, standing, .. } = inner.progress();
        // A node that does not vote can respond only for some keys. Deciding which takes the full record, so a digest is not enough.
        let is_enough = |request: &Request| *request == Request::ReadDigest && standing == Standing::Voting;
        let (mut digests, mut found) = (Vec::with_capacity(reads.len()), Vec::with_capacity(reads.len()));
        for (key, request) in reads {
            let is_stale = inner.placement.is_stale(key.as_text());
            let digest = (is_enough(request) && !is_stale).then(|| inner.digest(key, &self.fingerprints));
            let digest = digest.filter(|digest| ![0, DAMAGED].contains(digest));
            if digest.is_none() {
                found.push(inner.look_up_key(key, &self.fingerprints));
            }
            digests.push(digest);
        }
        Ok(Lookups { digests, found, floor, standing, placement: Arc::clone(&inner.placement) })
    }

    /// Validates a coordinator's cached page of a scan, and returns the node's counters at that moment.
    pub(crate) fn validate(&self, range: &ScanRange, condition: Option<&Condition>) -> (Validation, Progress) {
        let inner = self.inner.lock();
        // A page from a damaged database may lack keys.
        let condition = condition.filter(|_| !self.has_damaged_database());
        (inner.changes.validate(range, condition), inner.progress())
    }

    /// Checks that a sender is under the node's document.
    pub(crate) fn compare_ring(&self, sender: Epoch) -> Result<(), RingError> {
        self.inner.lock().compare_ring(sender)
    }

    /// The node's place in the ring.
    pub(crate) fn placement(&self) -> Arc<Placement> {
        Arc::clone(&self.inner.lock().placement)
    }

    /// Looks up a key. A stale one is missing.
    pub(crate) fn look_up_key(&self, key: &Key) -> Lookup {
        self.inner.lock().look_up_key(key, &self.fingerprints)
    }

    /// The record of a key. Waits for the disk if it has to be read.
    pub(crate) fn read(&self, key: &Key) -> Result<Option<Arc<Stored>>, Damaged> {
        match self.look_up_key(key) {
            Lookup::Record(stored) => Ok(Some(stored)),
            Lookup::Located(location) => match location.read(key) {
                Ok(stored) => Ok(Some(Arc::new(stored))),
                Err(_) => Err(self.report_damage(key, &location)),
            },
            Lookup::Missing => Ok(None),
        }
    }

    /// The digest of a key's accepted state; 0 if there is none.
    pub(crate) fn digest(&self, key: &Key) -> u64 {
        self.inner.lock().digest(key, &self.fingerprints)
    }

    /// The record of a key, if the cache has it.
    pub(crate) fn cached(&self, key: &Key) -> Option<Arc<Stored>> {
        self.inner.lock().cache.get(key)
    }

    /// The location of a key's record in the heap. The commit log may have a newer one.
    pub(crate) fn location(&self, key: &str) -> Option<RecordLocation> {
        let key = self.fingerprints.of(key);
        self.inner.lock().heap.get(key)
    }

    /// Records that the record at `location` cannot be read, unless the key has another one by now.
    pub(crate) fn report_damage(&self, key: &Key, location: &RecordLocation) -> Damaged {
        let mut inner = self.inner.lock();
        let mut above = inner.unapplied.node.ballot_bound();
        if inner.is_current(key, location) {
            inner.heap.mark_damaged(location.fingerprint());
            inner.changes.record(key.clone());
            // The first bound stays, or a busy node's clock would outrun every attempt to restore the key.
            above = *inner.heap.damaged.entry(key.clone()).or_insert(above);
        }
        Damaged { above }
    }

    /// The next damaged keys outside the stale partitions, and whether they are the last.
    pub(crate) fn damaged(&self, after: Option<&Key>, limit: usize) -> (Vec<DamagedKey>, bool) {
        let inner = self.inner.lock();
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let keys = inner.heap.damaged.range::<Key, _>((from, Bound::Unbounded));
        let mut keys = keys
            .filter(|(key, _)| !inner.placement.is_stale(key.as_text()))
            .map(|(key, above)| DamagedKey { key: key.clone(), above: *above });
        (keys.by_ref().take(limit).collect(), keys.next().is_none())
    }

    pub(crate) fn damaged_count(&self) -> u64 {
        self.inner.lock().heap.damaged.len() as u64
    }

    pub(crate) fn is_damaged(&self, key: &Key) -> bool {
        self.inner.lock().heap.damaged.contains_key(key)
    }

    /// The leaves of the Merkle tree that have a damaged key.
    pub(crate) fn damaged_leaves(&self) -> HashSet<usize> {
        self.inner.lock().heap.damaged.keys().filter(|key| !key.is_ring()).map(leaf_of).collect()
    }

    /// Schedules a rebuild of the database if this error shows that it is damaged.
    pub(crate) fn check_error(&self, error: &HeapError) {
        if let Some(damage) = error.database_damage()
            && !self.has_damaged_database.swap(true, Ordering::Relaxed)
        {
            tracing::error!(damage, "the database is damaged, and is being rebuilt");
        }
    }

    pub(crate) fn has_damaged_database(&self) -> bool {
        self.has_damaged_database.load(Ordering::Relaxed)
    }

    /// Offers the cache a record that was read from `location`.
    pub(crate) fn fill(&self, key: &Key, location: &RecordLocation, stored: &Arc<Stored>) {
        let mut inner = self.inner.lock();
        if !inner.cache.admits(key, location.fingerprint().hash(), stored) {
            return;
        }
        if inner.is_current(key, location) {
            inner.cache.put(key.clone(), Arc::clone(stored));
        }
    }

    /// The records that the heap does not have yet.
    pub(crate) fn unapplied(&self) -> Arc<Unapplied> {
        Arc::clone(&self.inner.lock().unapplied)
    }

    /// The records that the heap does not have yet, and the node's placement at that moment.
    pub(crate) fn unapplied_and_placement(&self) -> (Arc<Unapplied>, Arc<Placement>) {
        let inner = self.inner.lock();
        (Arc::clone(&inner.unapplied), Arc::clone(&inner.placement))
    }

    /// The index entries of keys and the segments they refer to; none if the heap may have received newer records since this heap version.
    pub(crate) fn index_entries_at(
        &self,
        keys: &[Fingerprint],
        heap_version: u64,
    ) -> Option<(Vec<Option<IndexEntry>>, Arc<Segments>)> {
        let inner = self.inner.lock();
        let entries = || keys.iter().map(|key| inner.heap.index_entry(*key)).collect();
        (inner.unapplied.node.heap_version == heap_version).then(|| (entries(), inner.heap.segments()))
    }

    /// Publishes a commit: the records it changed (`None`: dropped), its effect on the unapplied records, and the changes of the heap.
    ///
    /// Rule: a node adds a key to its log of changes at the same moment as the change becomes readable. Otherwise it could confirm a cached
    /// page without a value that a get has already returned.
    pub(crate) fn publish(
        &self,
        changed: impl Iterator<Item = (Key, Option<Arc<Stored>>)>,
        note: impl FnOnce(&mut Unapplied),
        heap_changes: &HeapChanges,
    ) {
        let mut inner = self.inner.lock();
        // This copies only while somebody reads a list.
        note(Arc::make_mut(&mut inner.unapplied));
        inner.heap.apply(heap_changes);
        for (key, stored) in changed {
            inner.changes.record(key.clone());
            inner.heap.damaged.remove(&key);
            match stored {
                Some(stored) if stored.is_placeholder() => {
                    let above = inner.unapplied.node.ballot_bound();
                    inner.cache.remove(&key);
                    inner.heap.damaged.insert(key, above);
                }
                Some(stored) => inner.cache.put(key, stored),
                None => inner.cache.remove(&key),
            }
        }
        inner.cache.evict_idle(Instant::now());
    }

    /// Publishes a commit that changed the node's status.
    pub(crate) fn publish_node(&self, node: NodeRow, heap_changes: &HeapChanges) {
        let mut inner = self.inner.lock();
        if (node.epoch, node.incarnation) != (inner.unapplied.node.epoch, inner.unapplied.node.incarnation) {
            inner.changes.record_all();
        }
        Arc::make_mut(&mut inner.unapplied).node = node;
        inner.heap.apply(heap_changes);
        if let Standing::Filling { above } = node.standing {
            // The lost disk may have promised more than this one.
            inner.heap.damaged.values_mut().for_each(|bound| *bound = above.max(*bound));
        }
    }

    /// Publishes a commit that changed the node's placement, and dropped these records from the heap.
    pub(crate) fn publish_placement(
        &self,
        node: NodeRow,
        placement: Arc<Placement>,
        heap_changes: &HeapChanges,
        dropped: &[Key],
    ) {
        let mut inner = self.inner.lock();
        Arc::make_mut(&mut inner.unapplied).node = node;
        inner.placement = placement;
        inner.changes.record_all();
        inner.heap.apply(heap_changes);
        for key in dropped {
            inner.forget(key);
        }
    }

    /// Removes swept records from the cache. No lookup finds them meanwhile, because their partitions are stale.
    pub(crate) fn evict<'a>(&self, swept: impl Iterator<Item = &'a Key>) {
        let mut inner = self.inner.lock();
        swept.for_each(|key| inner.forget(key));
    }

    /// Replaces the whole state with what the files hold, after they were reopened.
    pub(crate) fn reset(&self, unapplied: Unapplied, heap: Index, placement: Arc<Placement>) {
        let mut inner = self.inner.lock();
        inner.cache.clear();
        inner.changes.record_all();
        self.has_damaged_database.store(false, Ordering::Relaxed);
        (inner.unapplied, inner.heap, inner.placement) = (Arc::new(unapplied), heap, placement);
    }

    /// Computes the fingerprints that the heap's index uses.
    pub(crate) fn fingerprints(&self) -> &Fingerprints {
        &self.fingerprints
    }

    /// The node's counters as of the last commit.
    pub(crate) fn progress(&self) -> Progress {
        self.inner.lock().progress()
    }

    /// The commit number that the node found at its last restart.
    pub(crate) fn start_commit(&self) -> u64 {
        self.inner.lock().unapplied.node.returned_commit
    }

    /// Items and bytes in the cache.
    pub(crate) fn cache_size(&self) -> (usize, usize) {
        let inner = self.inner.lock();
        (inner.cache.items(), inner.cache.bytes())
    }
}

impl LiveRecords for View {
    fn live_bytes_in(&self, segment: u64) -> u64 {
        self.inner.lock().heap.live_bytes_in(segment)
    }

    fn live_bytes(&self) -> u64 {
        self.inner.lock().heap.live_bytes()
    }

    fn index_entries(&self, keys: impl Iterator<Item = Fingerprint>) -> Vec<Option<IndexEntry>> {
        let inner = self.inner.lock();
        keys.map(|key| inner.heap.index_entry(key)).collect()
    }
}

impl Inner {
    /// Whether the key's latest record is the one at this location.
    fn is_current(&self, key: &Key, location: &RecordLocation) -> bool {
        let last = self.heap.get(location.fingerprint());
        last.is_some_and(|last| last.is_at(location)) && !self.unapplied.records().contains_key(key)
    }

    fn forget(&mut self, key: &Key) {
        self.cache.remove(key);
        self.heap.damaged.remove(key);
    }

    fn compare_ring(&self, sender: Epoch) -> Result<(), RingError> {
        self.placement.compare(self.unapplied.node.epoch, sender)
    }

    fn progress(&self) -> Progress {
        progress(&self.unapplied.node)
    }

    /// The digest of a key's accepted state; 0 if there is none. This does not count as a use of the record, because the cache is for
    /// records that are read in full.
    fn digest(&self, key: &Key, fingerprints: &Fingerprints) -> u64 {
        if let Some(stored) = self.cache.peek(key) {
            return stored.digest;
        }
        match self.unapplied.records().get(key) {
            Some(pending) => pending.stored.as_ref().map_or(0, |stored| stored.digest),
            None => self.heap.index_entry(fingerprints.of(key.as_text())).map_or(0, |index_entry| index_entry.digest),
        }
    }

    fn look_up_key(&mut self, key: &Key, fingerprints: &Fingerprints) -> Lookup {
        if self.placement.is_stale(key.as_text()) {
            return Lookup::Missing;
        }
        if let Some(stored) = self.cache.get(key) {
            return Lookup::Record(stored);
        }
        match self.unapplied.records().get(key) {
            Some(UnappliedRecord { stored: Some(stored), .. }) => Lookup::Record(Arc::clone(stored)),
            Some(UnappliedRecord { stored: None, .. }) => Lookup::Missing,
            None => {
                let location = self.heap.get(fingerprints.of(key.as_text()));
                location.map_or(Lookup::Missing, Lookup::Located)
            }
        }
    }
}

/// The metadata that a node returns with every response.
fn progress(node: &NodeRow) -> Progress {
    Progress {
        commit: node.reported_commit(),
        floor: node.floor,
        incarnation: node.incarnation,
        standing: node.standing,
        epoch: node.epoch,
    }
}
