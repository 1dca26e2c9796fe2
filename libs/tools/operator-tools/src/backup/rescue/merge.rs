//! Chooses among the copies of each key: the highest accepted ballot wins, as it would in a quorum.

use std::collections::VecDeque;
use std::fmt;

use kv_api::{ExportItem, stored_value};
use register::Key;
use register::message::Held;

use crate::backup::scope::Scope;

/// A key in a node's page.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) key: Key,
    /// `None` if the node cannot read its record.
    pub(super) held: Option<Held>,
}

/// The result for a range of keys.
#[derive(Default)]
pub(super) struct Merged {
    pub(super) items: Vec<ExportItem>,
    /// The keys with a damaged copy, which may have been the newest.
    pub(super) damaged: Vec<(Key, Loss)>,
}

/// The effect of a damaged copy on its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    NoCopy,
    SeemsDeleted,
    MaybeStale,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoCopy => "not saved, no readable copy",
            Self::SeemsDeleted => "not saved, another copy is deleted or expired",
            Self::MaybeStale => "saved from another copy, may be stale",
        })
    }
}

/// Merges the nodes' pages. It is displayed as the end of a sentence that counts keys.
pub(super) struct Merger<'a> {
    scope: &'a Scope,
    /// Keys whose copies had different versions.
    differing: u64,
    /// Keys with a damaged copy.
    damaged: u64,
    /// Those of them that were not saved.
    unsaved: u64,
}

impl<'a> Merger<'a> {
    pub(super) fn new(scope: &'a Scope) -> Self {
        Self { scope, differing: 0, damaged: 0, unsaved: 0 }
    }

    /// Takes keys in order until a page runs out, because that node's next page may have any later key. An empty page is that of
    /// a node that has ended. Returns `None` if all have.
    pub(super) fn merge(&mut self, pages: &mut [&mut VecDeque<Entry>], now_ms: u64) -> Option<Merged> {
        let last = pages.iter().filter_map(|page| Some(&page.back()?.key)).min()?.clone();
        let mut merged = Merged::default();
        while let Some(key) = pages.iter().filter_map(|page| Some(&page.front()?.key)).min().cloned()
            && key <= last
        {
            let take = |page: &mut &mut VecDeque<Entry>| Some(page.pop_front_if(|record| record.key == key)?.held);
            let copies: Vec<_> = pages.iter_mut().filter_map(take).collect();
            if self.scope.contains(key.name()) {
                self.add(key, &copies, now_ms, &mut merged);
            }
        }
        Some(merged)
    }

    fn add(&mut self, key: Key, copies: &[Option<Held>], now_ms: u64, merged: &mut Merged) {
        let readable: Vec<_> = copies.iter().flatten().filter(|held| is_valid(held)).collect();
        let item = self.choose(&key, &readable, now_ms);
        if readable.len() < copies.len() {
            let loss = match item {
                Some(_) => Loss::MaybeStale,
                None if readable.iter().any(|held| held.state.is_some()) => Loss::SeemsDeleted,
                None => Loss::NoCopy,
            };
            self.damaged += 1;
            self.unsaved += u64::from(item.is_none());
            merged.damaged.push((key, loss));
        }
        merged.items.extend(item);
    }

    /// `None` if the key is deleted, has expired, or was only promised.
    fn choose(&mut self, key: &Key, copies: &[&Held], now_ms: u64) -> Option<ExportItem> {
        let newest = copies.iter().max_by_key(|held| held.accepted)?.state.as_ref()?;
        let states = || copies.iter().filter_map(|held| held.state.as_ref());
        self.differing += u64::from(states().any(|state| state.version != newest.version));
        let is_live = newest.expires_at_ms.is_none_or(|at| at > now_ms);
        let value = newest.value.as_ref().filter(|_| is_live)?;
        Some(ExportItem {
            key: key.name().to_owned(),
            value: stored_value(value).expect("only valid copies are passed"),
            expires_at_ms: newest.expires_at_ms,
            // A blind write may not know the fence that another node has seen.
            fence: states().map(|state| state.fence).max().filter(|fence| *fence > 0),
        })
    }
}

/// A commit log without checksums can have given the node a value that is no longer JSON.
fn is_valid(held: &Held) -> bool {
    let value = held.state.as_ref().and_then(|state| state.value.as_ref());
    value.is_none_or(|value| stored_value(value).is_ok())
}

impl fmt::Display for Merger<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.differing > 0 {
            write!(f, "; the copies of {} keys differed, and the newest was used", self.differing)?;
        }
        if self.damaged > 0 {
            write!(f, "; {} keys had a damaged copy, and {} of them were not saved", self.damaged, self.unsaved)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use register::{Ballot, HlcTime, Lineage, State};
    use serde_json::{Value, json};

    use super::*;

    const NOW_MS: u64 = 100;

    /// A record whose value is its time. At time 0 it is only a promise.
    fn record(key: &str, time: u64, change: impl FnOnce(&mut State)) -> Entry {
        let ballot = |time| Ballot { time: HlcTime::from_bits(time), incarnation: 0 };
        let mut state = State {
            value: Some(time.to_string().into()),
            version: ballot(time),
            fence: 0,
            expires_at_ms: None,
            lineage: Lineage::default(),
        };
        change(&mut state);
        Entry {
            key: Key::data(key),
            held: Some(Held {
                accepted: ballot(time),
                state: (time > 0).then_some(state),
                promised: ballot(9 - time),
                floor: Ballot::ZERO,
            }),
        }
    }

    fn merged(nodes: [&[Entry]; 2], page_len: usize) -> (Value, u64, Vec<(Key, Loss)>) {
        let (mut merger, mut all) = (Merger::new(&Scope::Whole), Merged::default());
        let mut sources = nodes.map(|records| (records.chunks(page_len), VecDeque::new()));
        loop {
            let mut pages = sources.each_mut().map(|(rest, page)| {
                if page.is_empty() {
                    page.extend(rest.next().unwrap_or_default().iter().cloned());
                }
                page
            });
            let Some(more) = merger.merge(&mut pages, NOW_MS) else {
                return (json!(all.items), merger.differing, all.damaged);
            };
            all.items.extend(more.items);
            all.damaged.extend(more.damaged);
        }
    }

    #[test]
    fn every_key_with_a_damaged_copy_is_listed() {
        let damaged = |key| Entry { key: Key::data(key), held: None };
        let garbled = record("e", 2, |state| state.value = Some("{".into()));
        let one = [damaged("a"), damaged("b"), damaged("c"), damaged("d"), garbled];
        let other = [
            record("b", 0, |_| ()),
            record("c", 1, |state| state.value = None),
            record("d", 1, |_| ()),
            record("e", 1, |_| ()),
        ];
        let saved = json!([{"key": "d", "value": 1}, {"key": "e", "value": 1}]);
        let losses = [Loss::NoCopy, Loss::NoCopy, Loss::SeemsDeleted, Loss::MaybeStale, Loss::MaybeStale];
        let expected = (saved, 0, one.iter().map(|entry| entry.key.clone()).zip(losses).collect());
        for page_len in 1..=5 {
            assert_eq!(merged([&one, &other], page_len), expected);
        }
    }

    #[test]
    fn the_newest_copy_wins_however_the_pages_are_cut() {
        let one = [
            record("alone", 1, |state| state.expires_at_ms = Some(NOW_MS + 1)),
            record("deleted", 1, |_| ()),
            record("expired", 1, |_| ()),
            record("fenced", 1, |state| state.fence = 7),
            record("promised", 1, |_| ()),
            record("recreated", 3, |_| ()),
        ];
        let other = [
            record("deleted", 2, |state| state.value = None),
            record("expired", 2, |state| state.expires_at_ms = Some(NOW_MS)),
            record("fenced", 2, |_| ()),
            record("promised", 0, |_| ()),
            record("recreated", 2, |state| state.value = None),
            record("unwritten", 0, |_| ()),
        ];
        let expected = json!([
            {"key": "alone", "value": 1, "expires_at_ms": NOW_MS + 1},
            {"key": "fenced", "value": 2, "fence": 7},
            {"key": "promised", "value": 1},
            {"key": "recreated", "value": 3},
        ]);
        for page_len in 1..=6 {
            assert_eq!(merged([&one, &other], page_len), (expected.clone(), 4, vec![]));
            assert_eq!(merged([&other, &one], page_len), (expected.clone(), 4, vec![]));
        }
    }
}
