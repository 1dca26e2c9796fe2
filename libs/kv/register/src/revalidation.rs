//! Revalidation of cached scan pages, like HTTP's conditional requests.
//!
//! A node sends each [page](crate::scan) with a [`Mark`] of its [`ChangeLog`]. A coordinator that still has the page adds a [`Condition`]
//! to its next request. If no record of the page has changed since the mark, the node *confirms* the page instead of sending it. Floor and
//! standing are always sent afresh. So a scan asks the same nodes and gets the same evidence as without a cache.
//!
//! If all pages are confirmed, the coordinator need not merge them again: see [`Merged`].

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::mutants::Mutant;
use crate::scan::ScanRange;
use crate::state::Key;

/// The query of `/internal/scan`. A node of 0.1.3 sends no [`Validation`] without it.
pub const VALIDATE: &str = "validate";

/// Announces a [`Validation`] between a page's head and its records. A record begins with the length of its key, which is never 0.
pub const VALIDATION_TAG: u8 = 0;

/// A position in a [`ChangeLog`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    log: u64,
    changes: u64,
}

/// A node's statement about a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Validation {
    /// The page includes all changes up to here.
    pub mark: Mark,
    /// The coordinator's page is current, so no records follow.
    pub is_confirmed: bool,
}

/// Describes the page that a coordinator has. It follows a [`ScanRequest`](crate::scan::ScanRequest) for the same range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    since: Mark,
    /// The page says nothing about the keys after this one.
    through: Option<String>,
}

impl Condition {
    /// Rule: the last page of a scan covers the rest of its range, also the keys after its last one. Otherwise a node would confirm that
    /// page although a new last key has been added.
    #[must_use]
    pub fn new(since: Mark, last_key: Option<&str>, end: bool) -> Self {
        let is_bounded = !end || Mutant::PageEndsAtLastKey.is_active();
        let through = last_key.filter(|_| is_bounded).map(str::to_owned);
        Self { since, through }
    }

    fn covers(&self, range: &ScanRange, key: &str) -> bool {
        let is_after = |other: &str| if range.reverse { key < other } else { key > other };
        key.starts_with(&range.prefix)
            && range.after.as_deref().is_none_or(is_after)
            && !self.through.as_deref().is_some_and(is_after)
    }
}

/// The keys of a node's latest changes, in memory. A change must be recorded atomically with becoming visible to reads.
#[derive(Debug)]
pub struct ChangeLog {
    end: Mark,
    keys: VecDeque<Key>,
    capacity: usize,
}

impl ChangeLog {
    /// A log of the last `capacity` changes. `id` must differ between nodes, and between starts of a node.
    #[must_use]
    pub fn new(id: u64, capacity: usize) -> Self {
        Self { end: Mark { log: id, changes: 0 }, keys: VecDeque::new(), capacity }
    }

    /// Records that a key's record was written, dropped or found damaged.
    pub fn record(&mut self, key: Key) {
        if self.keys.len() >= self.capacity {
            self.keys.pop_front();
        }
        self.keys.push_back(key);
        self.end.changes += 1;
    }

    /// Rule: a ring change, a refill or a reopened database voids all of a node's marks. Otherwise the node would confirm records that it
    /// no longer has, because these events change records without logging their keys.
    pub fn record_all(&mut self) {
        if !Mutant::PageSurvivesBulkChange.is_active() {
            self.keys.clear();
            self.end.changes += 1;
        }
    }

    /// Checks a coordinator's page, if it has one. Unless that is confirmed, the node reads a new page *after* this call.
    #[must_use]
    pub fn validate(&self, range: &ScanRange, condition: Option<&Condition>) -> Validation {
        let is_confirmed = condition.is_some_and(|condition| {
            let missed = usize::try_from(self.end.changes.abs_diff(condition.since.changes)).unwrap_or(usize::MAX);
            let mut changed = self.keys.iter().rev().take(missed);
            self.has_issued(condition.since)
                && self.remembers(missed)
                && !changed.any(|key| condition.covers(range, key.as_text()))
        });
        Validation { mark: self.end, is_confirmed }
    }

    /// Rule: a restart voids all of a node's marks. Otherwise the node could confirm records that it no longer has, because its log begins
    /// again and its disk may have been wiped or restored.
    fn has_issued(&self, mark: Mark) -> bool {
        (mark.log == self.end.log || Mutant::PageSurvivesRestart.is_active()) && mark.changes <= self.end.changes
    }

    /// Rule: a mark is void after more changes than the node's log holds, which is 4,096. Otherwise the node would confirm a page although
    /// a change that has left the log may fall within it.
    fn remembers(&self, changes: usize) -> bool {
        changes <= self.keys.len() || Mutant::PageSurvivesOverflow.is_active()
    }
}

/// The number of pages in one round of a scan, by their origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PageCounts {
    /// Cached pages that their nodes confirmed.
    pub confirmed: usize,
    /// Pages that their nodes sent.
    pub sent: usize,
}

/// The response that was merged from one round's pages. It must be cached and replaced together with them.
#[derive(Debug, Clone)]
pub struct Merged<T> {
    response: T,
    pages: usize,
    /// The earliest expiry of a value in the pages, in Unix milliseconds.
    expires_at_ms: Option<u64>,
}

impl<T> Merged<T> {
    /// Rule: the response to a scan is cached only if no key needed a get of its own. Otherwise it could list an old or expired value,
    /// because the pages show neither when the result of that get changes nor when it expires.
    pub fn new(response: T, pages: PageCounts, gets: usize, expires_at_ms: Option<u64>) -> Option<Self> {
        (gets == 0 || Mutant::ResponseKeepsGets.is_active()).then_some(Self {
            response,
            pages: pages.confirmed + pages.sent,
            expires_at_ms,
        })
    }

    /// The response, if merging the pages of a later round would give it again.
    pub fn reuse(&self, pages: PageCounts, now_ms: u64) -> Option<&T> {
        (self.has_same_pages(pages) && self.is_unexpired(now_ms)).then_some(&self.response)
    }

    /// Rule: a cached response is reused only if all the nodes whose pages it was made from confirm them, not just a quorum. Otherwise it
    /// could miss a write that one of them already held, and that the missing node has completed since.
    fn has_same_pages(&self, pages: PageCounts) -> bool {
        let is_majority = 2 * pages.confirmed > self.pages;
        pages.sent == 0 && (pages.confirmed == self.pages || is_majority && Mutant::ResponseOnQuorum.is_active())
    }

    /// Rule: a cached response is reused only until the first of its values expires. Otherwise it would list an expired value, because
    /// expiry changes no record.
    fn is_unexpired(&self, now_ms: u64) -> bool {
        self.expires_at_ms.is_none_or(|at| now_ms < at) || Mutant::ResponseOutlivesValue.is_active()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scan::Partitions;

    /// The names whose change outdates a page of the prefix `k`.
    fn covered(after: &str, last_key: &str, reverse: bool, end: bool) -> Vec<&'static str> {
        let range =
            ScanRange { prefix: "dk".to_owned(), after: Some(after.to_owned()), reverse, tell: Partitions::default() };
        let mut log = ChangeLog::new(1, 2);
        let outdates = |name: &&str| {
            let condition = Condition::new(log.validate(&range, None).mark, Some(last_key), end);
            log.record(Key::data(name));
            log.record(Key::lock(name));
            !log.validate(&range, Some(&condition)).is_confirmed
        };
        ["j", "k1", "k2", "k3", "k4", "k5", "l"].into_iter().filter(outdates).collect()
    }

    #[test]
    fn a_page_is_outdated_by_exactly_the_keys_that_it_covers() {
        assert_eq!(covered("dk2", "dk4", false, false), ["k3", "k4"]);
        assert_eq!(covered("dk2", "dk4", false, true), ["k3", "k4", "k5"]);
        assert_eq!(covered("dk4", "dk2", true, false), ["k2", "k3"]);
        assert_eq!(covered("dk4", "dk2", true, true), ["k1", "k2", "k3"]);
    }
}
