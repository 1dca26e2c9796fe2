//! Fault injection: unreadable records, and their restoration from other replicas.
//!
//! Any number of a key's records may be damaged at once: that may cost availability, but never a wrong response. No rescue is simulated.
//! Instead, the records of a key without a quorum become readable again at the end.

use std::rc::Rc;

use register::Standing;
use register::membership::DropRecords;
use register::repair::refill::Refill;

use crate::event::SimEvent;
use crate::ids::{small, small_key};
use crate::nemesis::Heal;
use crate::ring::View;
use crate::task::Task;
use crate::world::World;

/// Share of the damage that is transient, like a read error.
const TRANSIENT_PER_MILLE: u32 = 200;

impl World<'_> {
    /// Damages one record of a node, running or not.
    pub(crate) fn damage_record(&mut self, node: usize, lasts_us: u64) -> bool {
        let records = &self.nodes[node].disk.records;
        let held: Vec<usize> = (0..records.len()).filter(|key| records[*key].is_some()).collect();
        if held.is_empty() {
            return false;
        }
        let key = held[self.rng.index(held.len())];
        let disk = &mut self.nodes[node].disk;
        disk.mark_damaged(key, disk.records[key].clone());
        self.trace_line(format_args!("n{node} cannot read key {key}"));
        // A key that stays without a quorum would show the checker nothing.
        if !self.is_restorable(self.newest_view(), key) || self.rng.per_mille(TRANSIENT_PER_MILLE) {
            let (node, key) = (small(node), small_key(key));
            self.after(lasts_us, SimEvent::Heal(Heal::Record { node, key }));
        }
        true
    }

    fn is_restorable(&self, view: &View, key: usize) -> bool {
        let ranked = &view.keys[key];
        let readable = (0..ranked.nodes.len()).filter(|rank| {
            let disk = &self.nodes[usize::from(ranked.nodes[*rank])].disk;
            // A refill can skip any key except the register of the next ring document.
            disk.damage(key).is_none() && (key != self.successor_slot() || disk.status.standing == Standing::Voting)
        });
        ranked.lists.is_quorum(readable)
    }

    /// A coordinator begins to restore the damaged records of the nodes that are up.
    pub(crate) fn restore_damaged(&mut self, front: usize) {
        let view = Rc::clone(self.view_of(front));
        for (key, ranked) in view.keys.iter().enumerate() {
            for (rank, node) in ranked.nodes.iter().enumerate() {
                let node = &self.nodes[usize::from(*node)];
                if let Some(damage) = node.disk.damage(key).filter(|_| node.up) {
                    let job = Refill::of_damaged(damage.above, ranked.lists.clone(), rank);
                    self.begin_soon(front, small_key(key), Task::Restore(job));
                }
            }
        }
    }

    /// Makes the node of the refill with this number abstain for a key. True if the refill may end without that key.
    pub(crate) fn abstain(&mut self, front: usize, number: u32, key: usize) -> bool {
        let filling = self.fronts[front].filling.as_ref();
        let Some(filling) = filling.filter(|filling| filling.number == number && key != self.successor_slot()) else {
            return false;
        };
        let (node, above) = (&mut self.nodes[filling.node], filling.above);
        let status = &node.disk.status;
        if !node.up || status.incarnation != filling.incarnation || status.standing != (Standing::Filling { above }) {
            return false;
        }
        let unreadable = node.disk.damage(key).and_then(|damage| damage.unreadable.as_ref());
        let is_given = node
            .disk
            .record(key)
            .or(unreadable)
            .is_some_and(|record| !DropRecords::Accepted { up_to: above }.drops(record.accepted, record.promised));
        if !is_given && self.rules.abstains_for_unfilled_keys() {
            node.disk.mark_damaged(key, None);
        }
        true
    }

    /// Whether a member still lacks a key of a lost disk.
    pub(crate) fn has_unfilled_keys(&self) -> bool {
        let members = self.newest_view().members.iter();
        members.flat_map(|node| self.nodes[node].disk.damaged.values()).any(|damage| damage.unreadable.is_none())
    }

    /// Makes the records readable again that the protocol cannot restore for lack of a quorum.
    pub(crate) fn heal_unrestorable(&mut self) {
        for key in 0..=self.successor_slot() {
            if (0..self.fronts.len()).any(|front| !self.is_restorable(self.view_of(front), key)) {
                self.nodes.iter_mut().for_each(|node| node.disk.make_readable(key));
            }
        }
    }
}
