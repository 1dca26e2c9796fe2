//! `GET /deliveries?reference=`: merges the index keys, the orders whose keys are not checked yet, and the archive, newest first.

use std::collections::BTreeMap;

use domain::keys;
use futures_util::future::try_join_all;
use kv_client::{Kv, KvError, RawValue, key_of};
use serde::de::IgnoredAny;

use super::entry::Filter;
use super::progress::{OrderPage, PAGE, Progress};
use crate::archive::Archive;
use crate::clock::id_at;

/// Most pages of ids that one request reads. Its `next` says where to continue.
const PAGES_MAX: usize = 10;
/// The index counts as complete while no unchecked order is older than this, in seconds. Only a direct write leaves out a key.
const UNCHECKED_MAX_SEC: f64 = 120.0;

pub(crate) struct Search<'a> {
    pub(crate) kv: &'a Kv,
    pub(crate) archive: Option<&'a Archive>,
    pub(crate) filter: Filter<'a>,
    pub(crate) limit: usize,
    /// Unix seconds.
    pub(crate) now: f64,
}

/// One page of matching orders, newest first.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) items: Vec<Box<RawValue>>,
    /// The id to continue after; `None` on the last page.
    pub(crate) next: Option<String>,
    pub(crate) gaps: Vec<Gap>,
}

/// Why matching orders may be missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gap {
    Filling,
    Archive,
}

impl std::fmt::Display for Gap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Filling => "reference: orders may be missing, because older orders are still being indexed",
            Self::Archive => "reference: orders may be missing, because the archive cannot be read",
        })
    }
}

/// Ids that may match, each with its archived record if there is one.
#[derive(Default)]
struct Candidates {
    by_id: BTreeMap<String, Option<Box<RawValue>>>,
    /// Some source has not been read below this id.
    floor: Option<String>,
}

impl Search<'_> {
    /// The matching orders with ids below `after`.
    pub(crate) async fn run(&self, after: Option<&str>) -> Result<Found, KvError> {
        let mut found = Found { next: after.map(str::to_owned), ..Found::default() };
        let unchecked = self.unchecked(&mut found.gaps).await?;
        for page in 0..PAGES_MAX {
            // Without a status nearly every id matches, and one more shows whether there is a next page.
            let size = if page == 0 && self.filter.status.is_none() { PAGE.min(self.limit + 1) } else { PAGE };
            let candidates = self.candidates(found.next.as_deref(), size, &unchecked, &mut found.gaps).await?;
            found.next.clone_from(&candidates.floor);
            let mut matches = self.matches(candidates).await?.into_iter().peekable();
            while let Some((id, record)) = matches.next() {
                found.items.push(record);
                if found.items.len() == self.limit {
                    found.next = (matches.peek().is_some() || found.next.is_some()).then_some(id);
                    return Ok(found);
                }
            }
            if found.next.is_none() {
                break;
            }
        }
        Ok(found)
    }

    /// The matching ids among the first page of orders whose keys are not checked yet.
    async fn unchecked(&self, gaps: &mut Vec<Gap>) -> Result<Vec<String>, KvError> {
        let (progress, _) = Progress::load(self.kv).await?;
        let OrderPage { records, next } = OrderPage::after(self.kv, &progress.filled).await?;
        if next.is_some_and(|next| next < id_at(self.now - UNCHECKED_MAX_SEC)) {
            gaps.push(Gap::Filling);
        }
        let matching = records.into_iter().filter(|(_, record)| self.filter.matches(record));
        Ok(matching.map(|(id, _)| id).collect())
    }

    /// The highest ids below `after`, at most `size`, with none missing between them.
    async fn candidates(
        &self,
        after: Option<&str>,
        size: usize,
        unchecked: &[String],
        gaps: &mut Vec<Gap>,
    ) -> Result<Candidates, KvError> {
        let mut all = Candidates::default();
        let below = unchecked.iter().filter(|id| after.is_none_or(|after| id.as_str() < after));
        all.by_id.extend(below.map(|id| (id.clone(), None)));
        let lists = self.filter.lists();
        for (ids, next) in try_join_all(lists.iter().map(|list| self.listed(list, after, size))).await? {
            all.by_id.extend(ids.into_iter().map(|id| (id, None)));
            all.floor = all.floor.max(next);
        }
        // An order enters the archive before it leaves the KV, so reading in this order misses none.
        if let Some(archive) = self.archive.filter(|_| !gaps.contains(&Gap::Archive)) {
            let Filter { reference, tenant, status } = self.filter;
            match archive.by_reference(reference, tenant, status, after, size).await {
                Ok(rows) => {
                    all.floor = all.floor.max(rows.get(size - 1).map(|(id, _)| id.clone()));
                    all.by_id.extend(rows.into_iter().map(|(id, record)| (id, Some(record))));
                }
                Err(error) => {
                    tracing::warn!("search skips the archive: {error:#}");
                    gaps.push(Gap::Archive);
                }
            }
        }
        if all.by_id.len() > size {
            all.floor = all.floor.max(all.by_id.keys().nth_back(size - 1).cloned());
        }
        if let Some(floor) = &all.floor {
            all.by_id = all.by_id.split_off(floor);
        }
        Ok(all)
    }

    /// One page of a list's ids, and the id to continue after.
    async fn listed(
        &self,
        list: &str,
        after: Option<&str>,
        size: usize,
    ) -> Result<(Vec<String>, Option<String>), KvError> {
        let after = after.map(|id| format!("{list}{id}"));
        let page = self.kv.scan::<IgnoredAny>(list, after.as_deref(), size, true).await?;
        let id_in = |key: &str| key.strip_prefix(list).map(str::to_owned);
        let ids = page.items.iter().map(key_of).filter_map(id_in).collect();
        Ok((ids, page.next.as_deref().and_then(id_in)))
    }

    /// The candidates that match, newest first. The KV's record takes precedence over the archived one.
    async fn matches(&self, candidates: Candidates) -> Result<Vec<(String, Box<RawValue>)>, KvError> {
        let record_keys: Vec<String> = candidates.by_id.keys().map(|id| keys::delivery(id)).collect();
        let stored = self.kv.get_many::<Box<RawValue>>(record_keys).await?;
        let mut matches = Vec::new();
        for ((id, archived), stored) in candidates.by_id.into_iter().zip(stored).rev() {
            let record = stored?.map(|stored| stored.value).or(archived);
            matches.extend(record.filter(|record| self.filter.matches(record)).map(|record| (id, record)));
        }
        Ok(matches)
    }
}
