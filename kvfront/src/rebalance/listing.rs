//! Lists the keys of some Merkle leaves on all nodes, and merges the pages into one row per key.
//!
//! A node finds the keys of a leaf only by walking all its keys. So all leaves are listed in one walk, in key order, and no page is
//! requested twice. Pages hold ballots and no values, and cover locks as well as data.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use futures_util::future::join_all;
use register::message::List;
use register::{Ballot, HlcTime, Key};
use tokio::time::Instant;

use super::merkle_diff::Leaf;
use super::nodes::AvailableNodes;
use crate::coordinator::Coordinator;
use crate::transport::{CallError, KeyPage, check_voting};

/// Records of a node's first page. A node reads the values that it leaves out, and these may be large.
const FIRST_PAGE_RECORDS: u32 = 64;
/// Records of a page, at most. Each request repeats the numbers of all leaves, so small pages cost more.
const MAX_PAGE_RECORDS: u32 = 1_024;
/// Pages grow while a full one takes less than this.
const QUICK_PAGE: Duration = Duration::from_millis(250);

/// A key and each node's accepted ballot: zero if the node has no record or was not queried.
pub(super) type Row = (Key, Vec<Ballot>);

/// The placeholder for a damaged record in a [`Row`].
///
/// Rule: when a ring change compares the copies of a key, a damaged record matches no other copy, and never counts as absent or older.
/// Otherwise it would match a new home that has nothing, and the next ring would go without the key.
pub(super) const fn unreadable(node: usize) -> Ballot {
    Ballot { time: HlcTime::MAX, incarnation: node as u64 }
}

/// The state of one node's listing.
#[derive(Debug)]
struct Source {
    leaves: Vec<u32>,
    /// The last key that it has sent.
    after: Option<String>,
    page_records: u32,
    waiting: VecDeque<(Key, Ballot)>,
    has_ended: bool,
}

/// See the [module](self).
pub(super) struct Listing<'a> {
    coordinator: &'a Coordinator,
    sources: Vec<Source>,
}

impl<'a> Listing<'a> {
    /// Lists the keys above `after` on the present nodes.
    pub(super) fn new(
        coordinator: &'a Coordinator,
        leaves: &[Leaf],
        present: &AvailableNodes,
        after: Option<&str>,
    ) -> Self {
        let source = |node: usize| {
            let held = leaves.iter().filter(|leaf| leaf.holders.contains(&node));
            let leaves: Vec<u32> = held.map(|leaf| leaf.number).collect();
            Source {
                has_ended: leaves.is_empty() || !present.has(node),
                leaves,
                after: after.map(str::to_owned),
                page_records: FIRST_PAGE_RECORDS,
                waiting: VecDeque::new(),
            }
        };
        let sources = (0..coordinator.transport.len()).map(source).collect();
        Self { coordinator, sources }
    }

    /// The next keys, in order; none at the end. Cancel-safe.
    ///
    /// # Errors
    /// A node did not respond, or does not vote.
    pub(super) async fn next(&mut self) -> Result<Vec<Row>, CallError> {
        let coordinator = self.coordinator;
        let mut pages = Vec::new();
        for (node, source) in self.sources.iter_mut().enumerate() {
            if source.waiting.is_empty() && !source.has_ended {
                pages.push(source.fetch(coordinator, node));
            }
        }
        join_all(pages).await.into_iter().collect::<Result<(), _>>()?;
        Ok(take_rows(&mut self.sources))
    }
}

impl Source {
    async fn fetch(&mut self, coordinator: &Coordinator, node: usize) -> Result<(), CallError> {
        let list = List::Leaves { leaves: self.leaves.clone(), after: self.after.clone() };
        let started = Instant::now();
        let page = coordinator.transport.key_page(node, list, self.page_records).await?;
        let after = page.continues_after().map(|key| key.as_text().to_owned());
        let KeyPage { readable: page, damaged, .. } = page;
        if page.records.len() >= self.page_records as usize && started.elapsed() < QUICK_PAGE {
            self.page_records = (2 * self.page_records).min(MAX_PAGE_RECORDS);
        }
        if let Err(error) = check_voting(page.standing) {
            return Err(CallError { node, reason: error.into() });
        }
        self.after = after;
        self.has_ended = page.end;
        let ballots = page.records.into_iter().map(|record| (record.key, record.held.accepted));
        self.waiting.extend(ballots);
        self.waiting.extend(damaged.into_iter().map(|key| (key, unreadable(node))));
        self.waiting.make_contiguous().sort();
        Ok(())
    }
}

/// Removes and returns the keys that every node's listing has passed. A page says nothing about the keys after its last record.
fn take_rows(sources: &mut [Source]) -> Vec<Row> {
    let open = sources.iter().filter(|source| !source.has_ended);
    let bound = open.filter_map(|source| Some(&source.waiting.back()?.0)).min().cloned();
    let (nodes, mut rows) = (sources.len(), BTreeMap::new());
    for (node, source) in sources.iter_mut().enumerate() {
        let is_due = |(key, _): &(Key, Ballot)| bound.as_ref().is_none_or(|bound| key <= bound);
        let due = source.waiting.partition_point(is_due);
        for (key, accepted) in source.waiting.drain(..due) {
            rows.entry(key).or_insert_with(|| vec![Ballot::ZERO; nodes])[node] = accepted;
        }
    }
    rows.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELD: Ballot = Ballot { incarnation: 1, ..Ballot::ZERO };

    fn source(keys: &[&str], has_ended: bool) -> Source {
        Source {
            leaves: Vec::new(),
            after: None,
            page_records: 0,
            waiting: keys.iter().map(|key| (Key::data(key), HELD)).collect(),
            has_ended,
        }
    }

    #[test]
    fn a_key_is_returned_once_every_node_has_passed_it() {
        let mut sources = [source(&["a", "c", "e"], false), source(&["b", "c"], false), source(&["f"], true)];
        let held = |rows: Vec<Row>| -> Vec<(String, Vec<bool>)> {
            let held = |(key, ballots): Row| (key.name().to_owned(), ballots.iter().map(|b| *b == HELD).collect());
            rows.into_iter().map(held).collect()
        };
        let rows = held(take_rows(&mut sources));
        assert_eq!(rows.len(), 3);
        assert_eq!(rows[2], ("c".to_owned(), vec![true, true, false]));
        sources[1] = source(&["e"], true);
        assert_eq!(held(take_rows(&mut sources)), [("e".to_owned(), vec![true, true, false])]);
        sources[0] = source(&[], true);
        assert_eq!(held(take_rows(&mut sources)), [("f".to_owned(), vec![false, false, true])]);
    }
}
