//! The [`Store`] methods that read, without the writer: records, pages, hashes and changes.
//!
//! A node never returns to an earlier ring document. So a list or hashes were read under the sender's document if
//! [`Store::compare_ring`] passes both before and afterwards.

use std::sync::Arc;
use std::time::Duration;

use kv_api::{DiskState, FeedRun};
use register::damage::{ABSTAINS, DamageStatus};
use register::message::{List, Reply, Request};
use register::revalidation::{Condition, Validation};
use register::scan::ScanRange;
use register::{Epoch, Key};

use super::disk::{ReadError, ReadTarget};
use super::feed::FeedPage;
use super::pages::{Page, ScanPage};
use super::view::{Lookup, Lookups};
use crate::storage::Store;
use crate::storage::cluster::placement::Placement;
use crate::storage::database::rows::Stored;
use crate::storage::error::{RingError, StoreError};

/// A record, if there is one.
type RecordResult = Result<Option<Arc<Stored>>, StoreError>;

impl Store {
    /// Serves a coordinator's reads in order, from memory or from the disk, according to the node's standing. Never waits for the writer. A
    /// record that cannot be read fails its own key only.
    ///
    /// # Errors
    /// When the node has another ring document than the sender.
    pub(crate) async fn read(&self, sender: Epoch, reads: &[(Key, Request)]) -> Result<Vec<Reply>, RingError> {
        let Lookups { digests, found, floor, standing, placement } = self.view.look_up(sender, reads)?;
        let in_full = reads.iter().zip(&digests).filter(|(_, digest)| digest.is_none());
        let mut records = self.read_found(in_full.map(|((key, _), _)| key), found).await.into_iter();
        let reply = |((key, request), digest): (&(Key, Request), Option<u64>)| match digest {
            Some(digest) => Reply::Digest(digest),
            None => match records.next().unwrap_or(Err(StoreError::Closed)) {
                Ok(None) if placement.is_stale(key.as_text()) => Placement::stale_reply(),
                Ok(stored) => {
                    let record = stored.as_deref().map(|stored| &stored.record);
                    placement.rules().decide(standing, record, floor, request).reply
                }
                Err(error) => Reply::Failed { reason: error.to_string() },
            },
        };
        Ok(reads.iter().zip(digests).map(reply).collect())
    }

    /// Completes the lookups: reads the records that are on disk.
    async fn read_found<'a>(&self, keys: impl Iterator<Item = &'a Key>, found: Vec<Lookup>) -> Vec<RecordResult> {
        let in_heap = keys.zip(&found).filter_map(|(key, found)| match found {
            Lookup::Located(location) => Some((key.clone(), location.clone())),
            Lookup::Record(_) | Lookup::Missing => None,
        });
        let in_heap: Arc<[ReadTarget]> = in_heap.collect();
        self.metrics.cache_hits.inc_by((found.len() - in_heap.len()) as u64);
        self.metrics.cache_misses.inc_by(in_heap.len() as u64);
        let mut read = Vec::new();
        if !in_heap.is_empty() {
            let note = |((key, location), record): (&ReadTarget, Result<_, _>)| {
                match &record {
                    Ok(stored) => self.view.fill(key, location, stored),
                    Err(ReadError::Damaged) => drop(self.view.report_damage(key, location)),
                    Err(ReadError::TooMuch) => {}
                }
                record.map_err(|error| StoreError::Failed { reason: error.to_string() })
            };
            read = match self.readers.records(&in_heap).await {
                Ok(read) => in_heap.iter().zip(read).map(note).collect(),
                Err(error) => vec![Err(error); in_heap.len()],
            };
            self.metrics.set_cache(self.view.cache_size());
        }
        let mut read = read.into_iter();
        let record = |found| match found {
            Lookup::Record(stored) => Ok(Some(stored)),
            // `read` has one result for each of these.
            Lookup::Located(_) => read.next().transpose(),
            Lookup::Missing => Ok(None),
        };
        found.into_iter().map(record).collect()
    }

    /// The record of one key; none while its partition is stale.
    ///
    /// # Errors
    /// When it cannot be read.
    pub(crate) async fn record(&self, key: &Key) -> Result<Option<Arc<Stored>>, StoreError> {
        let mut read = self.read_found(std::iter::once(key), vec![self.view.look_up_key(key)]).await;
        read.pop().unwrap_or(Err(StoreError::Closed))
    }

    /// A page of at most `limit` records, ending early when its values grow over [`crate::storage::MAX_PAGE_BYTES`].
    ///
    /// # Errors
    /// When the database cannot be read, or a list in key order reaches a damaged record.
    pub async fn page(&self, list: List, limit: usize) -> Result<Page, StoreError> {
        let page = self.page_with_damage(list, limit).await?;
        match page.damaged.first() {
            None => Ok(page),
            Some(key) => Err(StoreError::Failed { reason: format!("{:?}: {ABSTAINS}", key.name()) }),
        }
    }

    /// Like [`Self::page`], but the page names its damaged keys.
    ///
    /// Rule: a node's pages name its damaged keys, and their digests and hashes match no other copy. Otherwise a refill or the next ring
    /// would go without such a key.
    pub(crate) async fn page_with_damage(&self, list: List, limit: usize) -> Result<Page, StoreError> {
        self.readers.page(&self.view, list, limit).await
    }

    /// A page of a scan, of at most `limit` records, ending early when it grows over [`crate::storage::MAX_PAGE_BYTES`].
    ///
    /// # Errors
    /// When the database cannot be read.
    pub(crate) async fn scan(&self, range: ScanRange, limit: usize) -> Result<ScanPage, StoreError> {
        self.readers.scan(&self.view, range, limit).await
    }

    /// False if a coordinator's background workers may find something on this node.
    pub(crate) fn is_all_clear(&self) -> bool {
        let placement = self.placement();
        self.hints() == 0
            && self.disk().is_none_or(|disk| disk.state == DiskState::Ok)
            && !self.memory().is_low()
            && self.damage() == DamageStatus::default()
            && placement.stale_partitions() == 0
            && matches!(self.view.look_up_key(&placement.successor_key()), Lookup::Missing)
    }

    /// Like [`Self::scan`], but the page is empty if the coordinator's cached one is confirmed. That needs neither disk nor thread.
    pub(crate) async fn scan_if_changed(
        &self,
        range: ScanRange,
        limit: usize,
        condition: Option<&Condition>,
    ) -> Result<(ScanPage, Validation), StoreError> {
        // Rule: a node takes the mark of a scan's page before it reads the page. Otherwise a change in between would be neither in the page
        // nor after the mark, and a scan could be older than an earlier get.
        let (validation, progress) = self.view.validate(&range, condition);
        if !validation.is_confirmed {
            return Ok((self.scan(range, limit).await?, validation));
        }
        let page = ScanPage {
            records: Vec::new(),
            count: 0,
            end: false,
            floor: progress.floor,
            incarnation: progress.incarnation,
            standing: progress.standing,
        };
        Ok((page, validation))
    }

    /// The root of every partition of the Merkle tree, or the leaves of the given partitions, in their order.
    #[must_use]
    pub(crate) fn hashes(&self, partitions: Option<&[u16]>) -> Vec<u64> {
        // Read the placement first: the sweep clears the tree before it publishes that nothing is stale.
        let placement = self.view.placement();
        self.tree.hashes(partitions, placement.stale(), &self.view.damaged_leaves())
    }

    /// The changes accepted after `after_commit` of this incarnation, at most `limit` of them. If there are none, it waits up to `wait` for
    /// the next one, unless too many calls wait already.
    ///
    /// # Errors
    /// As soon as the node has another ring document than the sender.
    pub(crate) async fn changes(
        &self,
        sender: Epoch,
        incarnation: u64,
        after_commit: u64,
        limit: usize,
        wait: Duration,
    ) -> Result<FeedPage, RingError> {
        let deadline = tokio::time::Instant::now() + wait;
        let (permit, mut appended) = (self.feed.wait_permit(), self.feed.subscribe());
        let (mut cursor, mut may_wait) = (after_commit, permit.is_some() && !wait.is_zero());
        loop {
            let stopping = *appended.borrow_and_update();
            let page = self.feed.page_after(incarnation, cursor, limit);
            self.compare_ring(sender)?;
            if stopping || !may_wait || page.lost || !page.changes.is_empty() {
                return Ok(page);
            }
            cursor = page.commit;
            may_wait = matches!(tokio::time::timeout_at(deadline, appended.changed()).await, Ok(Ok(())));
        }
    }

    /// The current run of the change feed.
    pub(crate) fn feed_run(&self) -> FeedRun {
        self.feed.run()
    }

    /// Ends all waits for changes and expiries, because the node is stopping.
    pub(crate) fn end_waits(&self) {
        self.feed.end_waits();
        self.expiries.end_waits();
    }
}
