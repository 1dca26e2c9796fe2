//! The operator of a world: which changes of the ring are requested.

use register::Standing;
use register::membership::Seen;
use register::ring::{Document, Layout};

use super::view::{DocumentId, View, number};
use crate::plan::between;
use crate::time::US_PER_MS;
use crate::world::World;

/// Share of the requests before which a node outside the ring gets a new disk, if it was not told that it has left.
const EMPTIED_PER_MILLE: u32 = 300;
/// How long the operator takes for that, in microseconds.
const EMPTYING_US: u64 = 5 * US_PER_MS;

/// How the ring of a kind of world changes. Shares are per thousand passes of a driver, unless they say otherwise.
#[derive(Debug, Clone, Copy)]
pub struct Changes {
    /// Nodes of the first ring; at least 3. The other nodes of the world wait outside with empty disks.
    pub first_nodes: u8,
    /// Fewest and most nodes of a later ring.
    pub nodes: (u8, u8),
    /// Fewest and most copies in a later ring.
    pub rf: (u8, u8),
    /// Fewest and most nodes that leave in one change, beyond those that the next ring has no room for.
    pub leaving: (u8, u8),
    /// Share of the newcomers that take the seat of a node that leaves in the same change.
    pub replaces_per_mille: u32,
    /// Share of the changes that lead back to the ring before.
    pub back_per_mille: u32,
    /// Longest pause between two passes of a driver, in milliseconds.
    pub pass_ms: u64,
    /// While settled: a change is requested.
    pub begin_per_mille: u32,
    /// While copying: a key is copied.
    pub copy_per_mille: u32,
    /// While copying: the joint phase begins, if the newcomers vote.
    pub join_per_mille: u32,
    /// The change is abandoned. As often, the joint phase goes back to copying.
    pub abandon_per_mille: u32,
    /// Longest time until a node sweeps its stale partitions, in milliseconds.
    pub sweep_ms: u64,
}

impl World<'_> {
    /// The first document of a change, if the operator requests one now and nothing stands in its way.
    pub(super) fn requested_change(&mut self, front: usize, view: &View, changes: &Changes) -> Option<Document> {
        if !self.chance(changes.begin_per_mille) {
            return None;
        }
        self.empty_an_outsider();
        let next = self.draw_ring(view, changes);
        let mut seen = Vec::new();
        for node in 0..self.nodes.len() {
            let name = self.node_name(node);
            let report = self.fronts[front].following.reports[node].take().filter(|report| {
                if view.settled.contains(node) {
                    report.document == view.id()
                } else {
                    !report.has_records
                }
            });
            let status = report.map(|report| report.status);
            seen.push(Seen { name, status });
        }
        let now_ms = self.wall_ms(self.fronts[front].offset_ms);
        let begun = view.document.begin_change(next, &seen, now_ms);
        begun
            .inspect_err(|obstacle| self.note_begun(format_args!("f{front} rejects a change: {obstacle}")))
            .ok()
    }

    fn empty_an_outsider(&mut self) {
        let members = self.newest_view().members;
        let is_in_use = |node: &usize| {
            let status = &self.nodes[*node].disk.status;
            !members.contains(*node) && (status.standing != Standing::Blank || status.generation > 0)
        };
        if let Some(node) = (0..self.nodes.len()).find(is_in_use)
            && self.rng.per_mille(EMPTIED_PER_MILLE)
            && self.lose_disk(node, EMPTYING_US)
        {
            self.note_begun(format_args!("n{node} is outside the ring, and gets a new disk"));
        }
    }

    fn draw_ring(&mut self, view: &View, changes: &Changes) -> Layout {
        let document = &view.document;
        if document.formed_from > 0 && self.rng.per_mille(changes.back_per_mille) {
            return self.view(DocumentId(document.formed_from)).document.ring.clone();
        }
        let rf = between(&mut self.rng, changes.rf);
        let size = usize::from(between(&mut self.rng, changes.nodes).max(rf));
        let leaving = usize::from(between(&mut self.rng, changes.leaving));
        let mut nodes = document.ring.nodes.clone();
        let staying = nodes.len().saturating_sub(leaving).min(size);
        let mut vacated = Vec::new();
        while nodes.len() > staying {
            let leaver = nodes.swap_remove(self.rng.index(nodes.len()));
            vacated.push(usize::from(number(&leaver.seat)));
        }
        let all = 0..self.nodes.len();
        let mut outside: Vec<usize> = all.clone().filter(|node| !view.settled.contains(*node)).collect();
        while nodes.len() < size && !outside.is_empty() {
            let node = outside.swap_remove(self.rng.index(outside.len()));
            let is_free = |seat: &usize| nodes.iter().all(|node| usize::from(number(&node.seat)) != *seat);
            let mut seats: Vec<usize> = vacated.iter().copied().filter(is_free).collect();
            if seats.is_empty() || !self.rng.per_mille(changes.replaces_per_mille) {
                seats = all.clone().filter(is_free).collect();
            }
            let seat = seats[self.rng.index(seats.len())];
            nodes.push(self.member(node, seat));
        }
        Layout {
            nodes,
            rf: usize::from(rf),
        }
    }
}
