//! Merges the other nodes' lists of a refilled node's partitions, and finds the keys at rest.
//!
//! Each node is listed once as a spare and once as a home. A home is listed only as far as all spares have been. Of each key, one home
//! sends the state, and only if the refilled node is a home too.

use std::collections::{BTreeMap, VecDeque};

use register::Key;
use register::partition::PARTITIONS;
use register::repair::refill::at_rest::{Holding, Role, is_at_rest, read_order, was_never_chosen};
use register::repair::refill::messages::{Cursor, Listed, Listing, Range, Step};
use register::scan::Partitions;
use register::timing::RepairPace;
use tokio::time::Instant;

use super::error::RefillError;
use super::pass::{Pass, SizedKey};
use crate::background::maintenance::UNKNOWN_BYTES;
use crate::clocks::millis;
use crate::ring::Preference;

/// The list of one node in one role.
struct Source {
    node: usize,
    role: Role,
    partitions: Partitions,
    with_states: Partitions,
    pace: RepairPace,
    /// The records up to `reached` that are not merged yet.
    records: VecDeque<Listed>,
    reached: Cursor,
}

/// The keys of one range that the node needs.
pub(super) struct MergedRange {
    /// Each has its state.
    pub(super) at_rest: Vec<Listed>,
    pub(super) unsettled: Vec<SizedKey>,
    /// The end of the range.
    pub(super) reached: Cursor,
}

/// See the [module](self).
pub(super) struct Sources<'a> {
    pass: &'a Pass<'a>,
    /// In the order in which they must be read.
    sources: Vec<Source>,
}

impl<'a> Sources<'a> {
    pub(super) fn new(pass: &'a Pass<'a>, start: &Cursor) -> Self {
        let all = read_order()
            .into_iter()
            .flat_map(|role| pass.others.iter().map(move |node| Source::new(pass, *node, role, start)));
        Self { pass, sources: all.filter(|source| source.partitions.count() > 0).collect() }
    }

    /// Continues the lists that are furthest behind, one at a time, because they share this kvfront's link with its clients.
    pub(super) async fn next(&mut self) -> Result<MergedRange, RefillError> {
        let (merged, mut up_to) = (self.reached(), Cursor::End);
        // The spares come first, and limit how far the homes are listed. If a home were ahead, a handoff could move a write from a spare
        // that is not listed yet to a home that already is, and neither list would have it.
        for sources in self.sources.chunk_by_mut(|a, b| a.role == b.role) {
            for source in sources.iter_mut().filter(|source| source.reached == merged) {
                source.fetch(self.pass, &up_to).await?;
            }
            up_to = reached_by(sources);
        }
        // A key is judged only once every list has passed it. Before that, a node that has not listed it yet would seem to hold nothing,
        // and a chosen key could be skipped.
        let reached = self.reached();
        let mut keys: BTreeMap<Key, Vec<(usize, Listed)>> = BTreeMap::new();
        for Source { node, records, .. } in &mut self.sources {
            let count = records.partition_point(|record| reached.has_passed(record.key.as_text()));
            for record in records.drain(..count) {
                keys.entry(record.key.clone()).or_default().push((*node, record));
            }
        }
        let mut range = MergedRange { at_rest: Vec::new(), unsettled: Vec::new(), reached };
        for (key, copies) in keys {
            let held_by =
                |node| copies.iter().find(|(of, _)| *of == node).map_or(Holding::Nothing, |(_, copy)| copy.holding);
            // The refilled node is left out, because what it holds now says nothing about the lost disk.
            let others = roles(self.pass.coordinator.ring.preference(&key)).filter(|(node, _)| *node != self.pass.node);
            let holdings = others.map(|(node, role)| (role, held_by(node)));
            // Even with the lost disk, too few nodes hold this key for a quorum. Committing it would complete a failed write, and need room
            // on nodes that may be full.
            if was_never_chosen(holdings.clone()) {
                continue;
            }
            let is_at_rest = is_at_rest(holdings);
            let with_state = copies.into_iter().map(|(_, copy)| copy).find(|copy| copy.accepted.is_some());
            if is_at_rest {
                // There is no state if the refilled node is only a spare of this key. A spare holds nothing of a key at rest.
                range.at_rest.extend(with_state);
            } else {
                range.unsettled.push(with_state.as_ref().map_or((key, UNKNOWN_BYTES), sized_key));
            }
        }
        Ok(range)
    }

    fn reached(&self) -> Cursor {
        reached_by(&self.sources)
    }
}

impl Source {
    fn new(pass: &Pass<'_>, node: usize, role: Role, start: &Cursor) -> Self {
        let (mut partitions, mut with_states) = (Partitions::default(), Partitions::default());
        let lists = (0..PARTITIONS).filter_map(|at| Some((at, pass.coordinator.ring.preference_of_partition(at)?)));
        for (partition, list) in lists {
            if !list.nodes.contains(&pass.node) || !roles(list).any(|member| member == (node, role)) {
                continue;
            }
            partitions.insert(partition);
            let homes = &list.nodes[..list.homes()];
            // One home sends the states, and all other nodes only digests. Those suffice to compare the copies, so each value reaches this
            // kvfront once.
            if homes.contains(&pass.node) && homes.iter().find(|home| **home != pass.node) == Some(&node) {
                with_states.insert(partition);
            }
        }
        Self {
            node,
            role,
            partitions,
            with_states,
            pace: RepairPace::default(),
            records: VecDeque::new(),
            reached: start.clone(),
        }
    }

    async fn fetch(&mut self, pass: &Pass<'_>, up_to: &Cursor) -> Result<(), RefillError> {
        let Cursor::After(after) = self.reached.clone() else {
            return Ok(());
        };
        let range = Range {
            // The node fails the request unless it has this bar. Without the bar, it could still accept an old proposal after it was
            // listed.
            bar: pass.floor,
            after,
            up_to: up_to.clone(),
            partitions: self.partitions.clone(),
            with_states: self.with_states.clone(),
            max_bytes: self.pace.bytes(),
        };
        let began = Instant::now();
        let Listing { records, reached } = pass.send_step(self.node, Step::List(range)).await?;
        self.pace.record(records.iter().map(Listed::size_bytes).sum(), millis(began.elapsed()));
        (self.records, self.reached) = (records.into(), reached);
        Ok(())
    }
}

fn reached_by(sources: &[Source]) -> Cursor {
    sources.iter().map(|source| &source.reached).min().cloned().unwrap_or(Cursor::End)
}

fn roles(list: &Preference) -> impl Iterator<Item = (usize, Role)> + Clone {
    let role = |rank| if rank < list.homes() { Role::Home } else { Role::Spare };
    list.nodes.iter().enumerate().map(move |(rank, node)| (*node, role(rank)))
}

pub(super) fn sized_key(record: &Listed) -> SizedKey {
    let bytes = record.accepted.as_ref().map_or(UNKNOWN_BYTES, |(_, state)| state.size_bytes());
    (record.key.clone(), bytes)
}
