//! Chooses among the copies of each key: the highest accepted ballot wins, as it would in a quorum.

use std::collections::VecDeque;
use std::fmt;

use anyhow::Context as _;
use kv_api::{ExportItem, stored_value};
use register::Key;
use register::message::{Held, PageRecord};

use crate::backup::scope::Scope;

/// Merges the nodes' pages. It is displayed as the end of a sentence that counts keys.
pub(super) struct Merger<'a> {
    scope: &'a Scope,
    /// Keys whose copies had different versions.
    differing: u64,
}

impl<'a> Merger<'a> {
    pub(super) fn new(scope: &'a Scope) -> Self {
        Self { scope, differing: 0 }
    }

    /// Takes keys in order until a page runs out, because that node's next page may have any later key. An empty page is that of
    /// a node that has ended. Returns `None` if all have.
    pub(super) fn merge(
        &mut self,
        pages: &mut [&mut VecDeque<PageRecord>],
        now_ms: u64,
    ) -> anyhow::Result<Option<Vec<ExportItem>>> {
        let Some(last) = pages.iter().filter_map(|page| Some(&page.back()?.key)).min().cloned() else {
            return Ok(None);
        };
        let mut items = Vec::new();
        while let Some(key) = pages.iter().filter_map(|page| Some(&page.front()?.key)).min().cloned()
            && key <= last
        {
            let take = |page: &mut &mut VecDeque<PageRecord>| Some(page.pop_front_if(|record| record.key == key)?.held);
            let copies: Vec<_> = pages.iter_mut().filter_map(take).collect();
            if self.scope.contains(key.name()) {
                items.extend(self.choose(&key, &copies, now_ms)?);
            }
        }
        Ok(Some(items))
    }

    /// `None` if the key is deleted, has expired, or was only promised.
    fn choose(&mut self, key: &Key, copies: &[Held], now_ms: u64) -> anyhow::Result<Option<ExportItem>> {
        let newest = copies.iter().max_by_key(|held| held.accepted);
        let Some(newest) = newest.and_then(|held| held.state.as_ref()) else {
            return Ok(None);
        };
        let states = || copies.iter().filter_map(|held| held.state.as_ref());
        self.differing += u64::from(states().any(|state| state.version != newest.version));
        let is_live = newest.expires_at_ms.is_none_or(|at| at > now_ms);
        let Some(value) = newest.value.as_ref().filter(|_| is_live) else {
            return Ok(None);
        };
        Ok(Some(ExportItem {
            key: key.name().to_owned(),
            value: stored_value(value).with_context(|| format!("the value of {:?} is damaged", key.name()))?,
            expires_at_ms: newest.expires_at_ms,
            // A blind write may not know the fence that another node has seen.
            fence: states().map(|state| state.fence).max().filter(|fence| *fence > 0),
        }))
    }
}

impl fmt::Display for Merger<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.differing {
            0 => Ok(()),
            keys => write!(f, "; the copies of {keys} keys differed, and the newest was used"),
        }
    }
}

#[cfg(test)]
mod tests {
    use register::{Ballot, HlcTime, Lineage, State};
    use serde_json::{Value, json};

    use super::*;

    const NOW_MS: u64 = 100;

    /// A record whose value is its time. At time 0 it is only a promise.
    fn record(key: &str, time: u64, change: impl FnOnce(&mut State)) -> PageRecord {
        let ballot = |time| Ballot {
            time: HlcTime::from_bits(time),
            incarnation: 0,
        };
        let mut state = State {
            value: Some(time.to_string().into()),
            version: ballot(time),
            fence: 0,
            expires_at_ms: None,
            lineage: Lineage::default(),
        };
        change(&mut state);
        PageRecord {
            key: Key::data(key),
            commit: 0,
            held: Held {
                accepted: ballot(time),
                state: (time > 0).then_some(state),
                promised: ballot(9 - time),
                floor: Ballot::ZERO,
            },
            hint_for: None,
        }
    }

    fn merged(nodes: [&[PageRecord]; 2], page_len: usize) -> (Value, u64) {
        let (mut merger, mut items) = (Merger::new(&Scope::Whole), Vec::new());
        let mut sources = nodes.map(|records| (records.chunks(page_len), VecDeque::new()));
        loop {
            let mut pages = sources.each_mut().map(|(rest, page)| {
                if page.is_empty() {
                    page.extend(rest.next().unwrap_or_default().iter().cloned());
                }
                page
            });
            match merger.merge(&mut pages, NOW_MS).unwrap() {
                Some(more) => items.extend(more),
                None => return (json!(items), merger.differing),
            }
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
            assert_eq!(merged([&one, &other], page_len), (expected.clone(), 4));
            assert_eq!(merged([&other, &one], page_len), (expected.clone(), 4));
        }
    }
}
