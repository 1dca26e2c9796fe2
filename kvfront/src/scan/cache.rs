//! An LRU cache of the nodes' pages, for ranges that are scanned repeatedly. Every use is [revalidated](register::revalidation).
//!
//! A range is cached in steps. Its first scan is only noted, as most pages of a long listing are never read again. Later scans keep
//! the pages. The response is kept once all of them have been confirmed.

use std::sync::Arc;

use bytes::Bytes;
use lru::LruCache;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use register::revalidation::{Merged, PageCounts};
use register::scan::ScanRecord;
use service::metrics::Metrics;

use super::round::ScanRange;
use crate::transport::ScanPage;

/// The most rounds that are cached or noted.
const ENTRIES_MAX: usize = 256;
/// The cache takes at most the memory limit divided by this.
const MEMORY_DIVISOR: usize = 16;
/// Its size under a high memory limit.
const MAX_BYTES: usize = 16 << 20;
/// One round takes at most the cache divided by this, so that it cannot displace all others.
const ENTRY_DIVISOR: usize = 4;

/// A range, and the number of items wanted.
pub(super) type RoundKey = (ScanRange, usize);

/// One round of a scan. It is replaced as a whole, so concurrent scans cannot pair a response with other pages.
#[derive(Debug, Default)]
pub(super) struct CachedRound {
    /// By node.
    pub(super) pages: Vec<Option<ScanPage>>,
    merged: Option<Merged<Bytes>>,
    bytes: usize,
}

impl CachedRound {
    /// Keeps the pages, of which `records` is the decoded form.
    pub(super) fn new(pages: &[Option<ScanPage>], records: &[Option<Vec<ScanRecord<'_>>>]) -> Self {
        let pages: Vec<_> = (pages.iter().zip(records))
            .map(|(page, records)| Some(page.as_ref()?.to_cached(records.as_ref()?)))
            .collect();
        Self { bytes: pages.iter().flatten().map(ScanPage::size_bytes).sum(), pages, merged: None }
    }

    /// Offers the response that these `records` and so many `gets` gave, and returns it.
    pub(super) fn offer(&mut self, mut body: Vec<u8>, records: &[Option<Vec<ScanRecord<'_>>>], gets: usize) -> Bytes {
        let pages = counts(&self.pages);
        if pages.confirmed < records.iter().flatten().count() {
            return body.into();
        }
        let values = records.iter().flatten().flatten().filter_map(|record| record.told);
        let expires_at_ms = values.filter_map(|sent| sent.value.and(sent.expires_at_ms)).min();
        body.shrink_to_fit();
        let body = Bytes::from(body);
        self.merged = Merged::new(body.clone(), pages, gets, expires_at_ms);
        self.bytes += self.merged.as_ref().map_or(0, |_| body.len());
        body
    }

    /// The cached response if the `pages` of a later round allow it, and the entry with their newer marks.
    pub(super) fn reuse(&self, pages: &[Option<ScanPage>], now_unix_ms: u64) -> Option<(Bytes, Self)> {
        let body = self.merged.as_ref()?.reuse(counts(pages), now_unix_ms)?;
        let renewed = Self { pages: pages.to_vec(), merged: self.merged.clone(), bytes: self.bytes };
        Some((body.clone(), renewed))
    }
}

fn counts(pages: &[Option<ScanPage>]) -> PageCounts {
    let confirmed = pages.iter().flatten().filter(|page| page.is_confirmed()).count();
    let sent = pages.iter().flatten().count() - confirmed;
    PageCounts { confirmed, sent }
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct ScanCache {
    entries: Mutex<Entries>,
    max_bytes: usize,
    hits: Counter,
    misses: Counter,
    size: Gauge,
}

#[derive(Debug)]
struct Entries {
    rounds: LruCache<RoundKey, Arc<CachedRound>>,
    bytes: usize,
}

impl ScanCache {
    pub(crate) fn new(limit_bytes: usize, registry: &Metrics) -> Self {
        let pages = registry.register(
            "scan_pages",
            "Pages of scans that a node confirmed as cached (hit) or sent (miss)",
            Family::<_, Counter>::default(),
        );
        let [hits, misses] = ["hit", "miss"].map(|result| pages.get_or_create(&[("result", result)]).clone());
        Self {
            entries: Mutex::new(Entries { rounds: LruCache::unbounded(), bytes: 0 }),
            max_bytes: MAX_BYTES.min(limit_bytes / MEMORY_DIVISOR),
            hits,
            misses,
            size: registry.register(
                "scan_cache_bytes",
                "Size of the cached pages and responses of scans",
                Gauge::default(),
            ),
        }
    }

    /// `None` unless the range was scanned recently.
    pub(super) fn get(&self, key: &RoundKey) -> Option<Arc<CachedRound>> {
        self.entries.lock().rounds.get(key).cloned()
    }

    /// Caches a round. Without one, or if it is too large, the range is only noted.
    pub(super) fn put(&self, key: RoundKey, round: Option<CachedRound>) {
        let round = round.filter(|round| round.bytes <= self.max_bytes / ENTRY_DIVISOR).unwrap_or_default();
        let mut entries = self.entries.lock();
        entries.bytes += round.bytes;
        let replaced = entries.rounds.put(key, Arc::new(round));
        entries.bytes -= replaced.map_or(0, |round| round.bytes);
        while (entries.bytes > self.max_bytes || entries.rounds.len() > ENTRIES_MAX)
            && let Some((_, evicted)) = entries.rounds.pop_lru()
        {
            entries.bytes -= evicted.bytes;
        }
        self.size.set(i64::try_from(entries.bytes).unwrap_or(i64::MAX));
    }

    /// Counts the hits and misses of a round.
    pub(super) fn count(&self, pages: &[Option<ScanPage>]) {
        let PageCounts { confirmed, sent } = counts(pages);
        self.hits.inc_by(confirmed as u64);
        self.misses.inc_by(sent as u64);
    }
}

#[cfg(test)]
mod tests {
    use register::scan::{BallotBytes, ScanValue};

    use super::*;
    use crate::model::key_space::KeySpace;

    #[test]
    fn a_response_is_shared_until_a_value_expires_or_a_page_is_not_confirmed() {
        let told = Some(ScanValue { value: Some("1"), version: BallotBytes::ZERO, expires_at_ms: Some(10) });
        let record = ScanRecord { key: "dk", digest: 1, told };
        let (sent, records) = (ScanPage::of(true, &[record]), vec![Some(vec![record]); 3]);
        let confirmed = Some(sent.clone().confirmed());
        let pages = |last| [confirmed.clone(), confirmed.clone(), last];
        let is_shared = |first, gets, later, now_ms| {
            let mut round = CachedRound::new(&pages(first), &records);
            let body = round.offer(b"{}".to_vec(), &records, gets);
            round.reuse(&pages(later), now_ms).map(|(again, _)| again.as_ptr() == body.as_ptr())
        };
        assert_eq!(is_shared(confirmed.clone(), 0, confirmed.clone(), 9), Some(true));
        assert_eq!(is_shared(confirmed.clone(), 0, confirmed.clone(), 10), None);
        assert_eq!(is_shared(confirmed.clone(), 1, confirmed.clone(), 9), None);
        assert_eq!(is_shared(confirmed.clone(), 0, None, 9), None);
        assert_eq!(is_shared(confirmed.clone(), 0, Some(sent.clone()), 9), None);
        assert_eq!(is_shared(Some(sent), 0, None, 9), None);
    }

    #[test]
    fn bytes_and_entries_are_limited() {
        let cache = ScanCache::new(400 * MEMORY_DIVISOR, &Metrics::new("test"));
        let range = ScanRange { space: KeySpace::Data, prefix: String::new(), after: None, reverse: false };
        let put =
            |wanted, bytes| cache.put((range.clone(), wanted), Some(CachedRound { bytes, ..CachedRound::default() }));
        let size = |wanted| cache.get(&(range.clone(), wanted)).map(|round| round.bytes);
        for wanted in [0, 1, 2, 3, 0, 4] {
            put(wanted, 100);
        }
        put(2, 101);
        assert_eq!([0, 1, 2].map(size), [Some(100), None, Some(0)]);
        assert_eq!(cache.size.get(), 300);
        (0..ENTRIES_MAX).for_each(|wanted| put(10 + wanted, 0));
        assert_eq!((size(0), cache.size.get()), (None, 0));
    }
}
