//! A node's part in a ring change, modelled on kvstore.

use register::reconfiguration::{AdoptionError, adopt};
use register::scan::Partitions;

use super::event::{Asked, AtFront, AtNode, Report, RingQuery, Told};
use super::view::DocumentId;
use crate::event::SimEvent;
use crate::ids::small;
use crate::time::US_PER_MS;
use crate::world::{World, WorldError};

impl World<'_> {
    /// Whether a node accepts messages that were sent under this document. A node with a new database accepts all, and votes on none.
    pub(crate) fn accepts_document(&self, node: usize, under: DocumentId) -> bool {
        let disk = &self.nodes[node].disk;
        let epoch = self.view(under).document.epoch;
        disk.status.epoch.is_none_or(|own| own == epoch)
            || !self.rules.rejects_old_documents() && under < disk.document()
    }

    /// Reports a ring document mismatch to a coordinator. Returns the delay of that message, or none if it is lost.
    pub(crate) fn reject(&mut self, node: usize, front: usize) -> Option<u64> {
        if self.fronts[front].responses_cut >> node & 1 == 1 || self.chance(self.plan.loss_per_mille) {
            return None;
        }
        let after = self.delay_us();
        self.at_front(front, after, AtFront::Rejected { node: small(node) });
        Some(after)
    }

    pub(crate) fn ring_at_node(&mut self, node: usize, what: AtNode) {
        if !self.nodes[node].up {
            return;
        }
        match what {
            AtNode::Ask(asked) => self.on_ring_request(node, *asked),
            AtNode::Sweep => self.sweep(node),
        }
    }

    fn on_ring_request(&mut self, node: usize, asked: Asked) {
        let front = usize::from(asked.front);
        let wall_ms = self.wall_ms(self.nodes[node].offset_ms);
        let is_cut = self.fronts[front].requests_cut >> node & 1 == 1;
        if is_cut || self.nodes[node].observe_clock(asked.clock, wall_ms).is_err() {
            return;
        }
        let mut ballots = Vec::new();
        match asked.question {
            RingQuery::Probe => {}
            RingQuery::Adopt if self.nodes[node].full => return,
            RingQuery::Adopt => self.adopt(node, asked.under),
            RingQuery::Ballots if !self.accepts_document(node, asked.under) => {
                self.reject(node, front);
                return;
            }
            RingQuery::Ballots => {
                let disk = &self.nodes[node].disk;
                let accepted = |key| disk.record(key).map(|record| record.accepted).unwrap_or_default();
                let is_shown = |key| disk.damage(key).is_none() || !self.rules.verifies_damage_as_unknown();
                ballots.extend((0..self.placements.len()).map(|key| is_shown(key).then(|| accepted(key))));
            }
        }
        if self.fronts[front].responses_cut >> node & 1 == 1 || self.chance(self.plan.loss_per_mille) {
            return;
        }
        let response = Told {
            node: small(node),
            asked,
            clock: self.nodes[node].reading(wall_ms),
            report: self.report(node),
            ballots,
        };
        let what =
            SimEvent::RingAtFront { front: asked.front, start: asked.start, what: AtFront::Told(Box::new(response)) };
        let after = self.delay_us();
        self.after(after, what);
    }

    fn report(&self, node: usize) -> Report {
        let disk = &self.nodes[node].disk;
        Report {
            document: disk.document(),
            has_records: disk.records.iter().any(Option::is_some) || !disk.damaged.is_empty(),
            has_proposal: self.has_proposal(node),
            status: disk.status.clone(),
        }
    }

    /// Whether a node has accepted a proposal for the next document.
    pub(crate) fn has_proposal(&self, node: usize) -> bool {
        let record = self.nodes[node].disk.record(self.successor_slot());
        record.is_some_and(|record| record.state.as_ref().is_some_and(|state| state.value.is_some()))
    }

    fn adopt(&mut self, node: usize, id: DocumentId) {
        let (adoption, fresh) = (self.adoption(id, node), self.new_incarnation());
        let slot = self.successor_slot();
        let disk = &mut self.nodes[node].disk;
        match adopt(&disk.status, disk.place.as_ref(), &adoption, fresh) {
            Ok(Some(adopted)) => {
                let is_stale = |key: &usize| adopted.place.is_stale(&self.placements[*key].key);
                disk.stale_keys = (0..slot).filter(is_stale).fold(0, |keys, key| keys | 1 << key);
                disk.status = adopted.status;
                disk.place = Some(adopted.place);
                disk.records[slot] = None;
                disk.damaged.remove(&slot);
                self.nodes[node].changes.record_all();
                self.sweep_soon(node);
            }
            // A node that has left may have got a new disk since.
            Ok(None) | Err(AdoptionError::Stranger) => {}
            Err(error) => self.fail(WorldError::Inconsistent(format!("node {node} rejects {id:?}: {error}"))),
        }
    }

    /// Schedules the sweep of a node that has just started, or adopted a document.
    pub(crate) fn sweep_soon(&mut self, node: usize) {
        if let Some(changes) = &self.kind.changes
            && self.nodes[node].disk.stale_keys != 0
        {
            let after = self.rng.below(changes.sweep_ms * US_PER_MS);
            let (node, what) = (small(node), AtNode::Sweep);
            self.after(after, SimEvent::RingAtNode { node, what });
        }
    }

    fn sweep(&mut self, node: usize) {
        let disk = &mut self.nodes[node].disk;
        let stale = std::mem::take(&mut disk.stale_keys);
        disk.damaged.retain(|key, _| stale >> key & 1 == 0);
        for (key, record) in disk.records.iter_mut().enumerate() {
            record.take_if(|_| stale >> key & 1 == 1);
        }
        if let Some(place) = &mut disk.place {
            place.stale = Partitions::default();
        }
    }
}
