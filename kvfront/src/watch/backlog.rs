//! Catch-up reads from one node, for watchers that are behind the cached tail of its change feed.
//!
//! Thousands need them at once after a kvfront or a node has restarted. So requests are queued, and their pages are cached.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use register::message::{AcceptedChange, List};
use register::{Key, Standing};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::position::Cursor;
use super::tail::{Batch, KEPT_FOR};
use crate::coordinator::Coordinator;
use crate::transport::KeyPage;
use crate::transport::changes::{ChangesClient, FeedRange, Polled, SentAt};

/// Most pages cached. As full pages, they cover a node's whole feed.
const MAX_PAGES: usize = 64;
/// Concurrent requests that list records.
const MAX_LISTINGS: usize = 4;
/// Page size when a node's records are listed to make up for a hole in its feed.
const PAGE_RECORDS: u32 = 512;
/// A failed request blocks its queue this long, so that the rate of retries does not grow with the watchers.
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// The result of reading a node's feed after a cursor.
#[derive(Debug)]
pub(super) enum FetchResult {
    Changes(Batch),
    /// The node no longer has them, and continues at this cursor.
    Lost(Cursor),
    /// The node votes with files from before the cursor.
    Restored,
}

/// All changes after one cursor, up to `end`.
#[derive(Debug)]
struct Page {
    after: Cursor,
    end: Cursor,
    as_of: Option<SentAt>,
    changes: Vec<Arc<AcceptedChange>>,
    bytes: usize,
    received: Instant,
}

impl Page {
    fn covers(&self, cursor: Cursor) -> bool {
        let is_same_history = cursor == self.after || cursor.run.is_none() || cursor.run == self.end.run;
        is_same_history
            && cursor.incarnation == self.end.incarnation
            && (self.after.commit..self.end.commit).contains(&cursor.commit)
    }

    fn read(&self, prefix: &Key, cursor: Cursor) -> FetchResult {
        let first = self.changes.partition_point(|change| change.commit <= cursor.commit);
        FetchResult::Changes(Batch::of(self.changes[first..].iter(), prefix, self.end, self.as_of))
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Backlog {
    node: usize,
    max_bytes: usize,
    pages: Mutex<VecDeque<Arc<Page>>>,
    /// Its lock queues the requests for changes.
    client: tokio::sync::Mutex<ChangesClient>,
    listings: Semaphore,
}

impl Backlog {
    pub(super) fn new(node: usize, max_bytes: usize) -> Self {
        Self {
            node,
            max_bytes,
            pages: Mutex::default(),
            client: tokio::sync::Mutex::default(),
            listings: Semaphore::new(MAX_LISTINGS),
        }
    }

    /// The next changes of a prefix, if a cached page has them.
    pub(super) fn cached(&self, prefix: &Key, cursor: Cursor) -> Option<FetchResult> {
        let page = self.pages.lock().iter().rfind(|page| page.covers(cursor)).cloned()?;
        Some(page.read(prefix, cursor))
    }

    /// The next changes of a prefix. `None` if the node is unreachable or does not vote.
    pub(super) async fn fetch(&self, coordinator: &Coordinator, prefix: &Key, cursor: Cursor) -> Option<FetchResult> {
        let mut client = self.client.lock().await;
        match self.cached(prefix, cursor) {
            Some(fetched) => Some(fetched),
            // Boxed, so that the futures waiting for the lock stay small.
            None => Box::pin(self.request_changes(&mut client, coordinator, prefix, cursor)).await,
        }
    }

    async fn request_changes(
        &self,
        client: &mut ChangesClient,
        coordinator: &Coordinator,
        prefix: &Key,
        cursor: Cursor,
    ) -> Option<FetchResult> {
        let range = FeedRange {
            incarnation: cursor.incarnation,
            after_commit: cursor.commit,
            run: cursor.run,
            wait: Duration::ZERO,
        };
        let polled = client.poll(&coordinator.transport, self.node, range).await;
        let Some(Polled { reply, run, is_restored, as_of }) =
            polled.ok().filter(|polled| polled.reply.standing == Standing::Voting)
        else {
            sleep(RETRY_PAUSE).await;
            return None;
        };
        if is_restored {
            return Some(FetchResult::Restored);
        }
        let end = Cursor { incarnation: reply.incarnation, commit: reply.commit, run: run.map(|run| run.id) };
        if reply.lost {
            return Some(FetchResult::Lost(end));
        }
        let page = Arc::new(Page {
            after: cursor,
            end,
            as_of,
            bytes: reply.changes.iter().map(|change| change.state.size_bytes()).sum(),
            changes: reply.changes.into_iter().map(Arc::new).collect(),
            received: Instant::now(),
        });
        if page.covers(cursor) {
            self.pages.lock().push_back(Arc::clone(&page));
            self.trim();
        }
        Some(page.read(prefix, cursor))
    }

    /// Drops the oldest pages while there are too many, or they are too old.
    pub(super) fn trim(&self) {
        let mut pages = self.pages.lock();
        let mut bytes: usize = pages.iter().map(|page| page.bytes).sum();
        while let Some(oldest) = pages.front()
            && (pages.len() > MAX_PAGES
                || (bytes > self.max_bytes && pages.len() > 1)
                || oldest.received.elapsed() > KEPT_FOR)
        {
            bytes -= oldest.bytes;
            pages.pop_front();
        }
    }

    /// A page of the node's records with a prefix. It retries until the node responds and votes, or the future is dropped.
    pub(super) async fn list(&self, coordinator: &Coordinator, prefix: &Key, after: Option<String>) -> KeyPage {
        loop {
            let _permit = self.listings.acquire().await;
            let list = List::Keys { prefix: prefix.as_text().to_owned(), after: after.clone(), reverse: false };
            if let Ok(page) = Box::pin(coordinator.transport.key_page(self.node, list, PAGE_RECORDS)).await
                && page.readable.standing == Standing::Voting
            {
                return page;
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
