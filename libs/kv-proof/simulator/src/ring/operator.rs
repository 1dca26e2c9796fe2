//! The simulated operator, who requests random ring changes.

use register::Standing;
use register::membership::ObservedNode;
use register::reconfiguration::{Document, Layout};

use super::changes::Changes;
use super::view::{DocumentId, View, number};
use crate::plan::between;
use crate::time::US_PER_MS;
use crate::world::World;

/// Share of the requests before which a removed node gets a new disk, if it never learnt of its removal.
const EMPTIED_PER_MILLE: u32 = 300;
/// How long the operator takes for that, in microseconds.
const EMPTYING_US: u64 = 5 * US_PER_MS;

impl World<'_> {
    /// The first document of a change, if the operator requests one now and nothing stands in its way.
    pub(super) fn requested_change(&mut self, front: usize, view: &View, changes: &Changes) -> Option<Document> {
        if !self.chance(changes.begin_per_mille) {
            return None;
        }
        self.wipe_a_removed_node();
        let next = self.draw_ring(view, changes);
        let mut seen = Vec::new();
        for node in 0..self.nodes.len() {
            let name = self.node_name(node);
            let report = self.fronts[front].following.reports[node].take().filter(|report| {
                if view.settled.contains(node) { report.document == view.id() } else { !report.has_records }
            });
            let status = report.map(|report| report.status);
            seen.push(ObservedNode { name, status });
        }
        let now_ms = self.wall_ms(self.fronts[front].offset_ms);
        let begun = view.document.begin_change(next, &seen, now_ms);
        begun.inspect_err(|error| self.trace_line(format_args!("f{front} rejects a change: {error}"))).ok()
    }

    fn wipe_a_removed_node(&mut self) {
        let members = self.newest_view().members;
        let is_in_use = |node: &usize| {
            let status = &self.nodes[*node].disk.status;
            !members.contains(*node) && (status.standing != Standing::Blank || status.generation > 0)
        };
        if let Some(node) = (0..self.nodes.len()).find(is_in_use)
            && self.rng.per_mille(EMPTIED_PER_MILLE)
            && self.lose_disk(node, EMPTYING_US)
        {
            self.trace_line(format_args!("n{node} is outside the ring, and gets a new disk"));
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
            let removed = nodes.swap_remove(self.rng.index(nodes.len()));
            vacated.push(usize::from(number(&removed.seat)));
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
        Layout { nodes, rf: usize::from(rf) }
    }
}
