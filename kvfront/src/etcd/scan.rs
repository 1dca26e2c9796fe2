//! Scans and backups on etcd.

use std::sync::atomic::{AtomicUsize, Ordering};

use etcd::messages::KeyValue;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use kv_api::{ExportItem, ExportPage, MAX_SCAN_LIMIT, stored_value};
use register::{Key, State};

use super::EtcdEngine;
use crate::model::command::KeyCommand;
use crate::model::response::{Found, OpError};
use crate::scan::{Items, PAGE_MARGIN, PARALLEL_READS, RESPONSE_MAX_BYTES, ROUNDS_MAX, ScanRange};

/// etcd limits a page by keys and not by bytes. So the first page is small, and its values decide the size of the next.
const FIRST_PAGE: usize = 128;
/// This many values of the maximum size fit into one response.
const SMALL_PAGE: usize = 8;
/// The maximum factor by which the page size grows from one page to the next.
const GROWTH: usize = 8;
/// The `limit` with which etcd returns the whole range.
const NO_LIMIT: usize = 0;

/// The part of a range that has not been read.
struct Cursor {
    range: ScanRange,
    limit: usize,
    has_ended: bool,
}

impl EtcdEngine {
    /// One page of items: a [`kv_api::ScanAnswer`] as JSON.
    pub(crate) async fn scan(&self, range: ScanRange, limit: usize) -> Result<Vec<u8>, OpError> {
        let mut cursor = Cursor {
            range,
            limit: self.memory.largest_values().clamp(SMALL_PAGE, FIRST_PAGE).min(limit + PAGE_MARGIN),
            has_ended: false,
        };
        let mut items = Items::new(limit);
        for _ in 0..ROUNDS_MAX {
            let cells = stream::iter(self.next_page(&mut cursor).await?);
            let found: Vec<_> =
                cells.map(|(key, state)| self.value_of(key, state)).buffered(PARALLEL_READS).try_collect().await?;
            for (key, Found { value, version }) in found.into_iter().flatten() {
                items.add(key.name(), &value, version);
                if items.is_full() {
                    return Ok(items.end(Some(key.name())));
                }
            }
            if cursor.has_ended {
                return Ok(items.end(None));
            }
        }
        Ok(items.end(cursor.range.after.as_deref()))
    }

    /// One page of a backup. It writes nothing, so it also works while the quota is used up.
    pub(crate) async fn export(&self, range: ScanRange) -> Result<ExportPage, OpError> {
        let mut cursor = Cursor { range, limit: SMALL_PAGE, has_ended: false };
        let (mut cells, mut bytes) = (Vec::new(), 0);
        while !cursor.has_ended && cells.len() < MAX_SCAN_LIMIT && bytes < RESPONSE_MAX_BYTES {
            let page = self.next_page(&mut cursor).await?;
            bytes += page.iter().map(|(_, state)| state.size_bytes()).sum::<usize>();
            cells.extend(page);
        }
        let (now_ms, mut items) = (self.clocks.now_unix_ms(), Vec::new());
        for (key, state) in cells {
            if let Some(value) = state.value.as_ref().filter(|_| !state.is_expired(now_ms)) {
                items.push(ExportItem {
                    key: key.name().to_owned(),
                    value: stored_value(value)?,
                    expires_at_ms: state.expires_at_ms,
                    fence: (state.fence > 0).then_some(state.fence),
                });
            }
        }
        Ok(ExportPage { items, next: cursor.range.after.filter(|_| !cursor.has_ended) })
    }

    /// An expired value needs a get of its own, which writes its tombstone.
    async fn value_of(&self, key: Key, state: State) -> Result<Option<(Key, Found)>, OpError> {
        if !state.is_expired(self.clocks.now_unix_ms()) {
            return Ok(state.value.map(|value| (key, Found { value, version: state.version })));
        }
        match self.response_of(Box::pin(self.run(KeyCommand::get(key.clone()))).await?)?.for_get() {
            Err(OpError::NotFound) => Ok(None),
            found => Ok(Some((key, found?))),
        }
    }

    async fn next_page(&self, cursor: &mut Cursor) -> Result<Vec<(Key, State)>, OpError> {
        // The first try may have failed because its page was too large.
        let limit = AtomicUsize::new(cursor.limit);
        let read = || self.read_page(&cursor.range, limit.swap(SMALL_PAGE, Ordering::Relaxed));
        let (found, last) = self.with_timeout(read).await?;
        let bytes: usize = found.iter().map(|found| found.value.len()).sum();
        cursor.limit = (found.len() * RESPONSE_MAX_BYTES / bytes.max(1))
            .clamp(SMALL_PAGE, MAX_SCAN_LIMIT.min(cursor.limit * GROWTH));
        cursor.has_ended = last.is_none();
        cursor.range.after = last.map(|key| key.name().to_owned());
        found
            .iter()
            .map(|found| self.store.layout.read_cell(found).map_err(|error| OpError::Internal(error.to_string())))
            .collect()
    }

    /// About `limit` cells in the scan's order, and the key to continue after.
    async fn read_page(&self, range: &ScanRange, limit: usize) -> Result<(Vec<KeyValue>, Option<Key>), etcd::Error> {
        let (store, layout) = (&self.store, &self.store.layout);
        let mut cells = layout.cells(range);
        if !range.reverse {
            let page = store.first(limit, cells).await?;
            let last = page.kvs.last().filter(|_| page.more).and_then(|last| layout.key_of_cell(&last.key));
            return Ok((page.kvs, last));
        }
        // The reverse entries only say where the page ends. All cells up to there are then read at one revision.
        let entries = store.first(limit, layout.all_reversed(range)).await?;
        let last = entries.kvs.last().filter(|_| entries.more).and_then(|last| layout.key_of_reversed(&last.key));
        if let Some(last) = &last {
            cells.key = layout.cell(last);
        }
        let mut page = store.first(NO_LIMIT, cells).await?.kvs;
        page.reverse();
        Ok((page, last))
    }
}
