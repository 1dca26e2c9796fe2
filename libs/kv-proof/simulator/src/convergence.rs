//! The convergence check at the end of a run: all faults stop, and background repair must bring every record to exactly its home nodes.

use linearizability::{Entry, Op};
use register::command::LockHolder;
use register::reconfiguration::Stage;
use register::{Ballot, State};

use crate::client::holder;
use crate::ids::small;
use crate::time::US_PER_MS;
use crate::workload::LONG_TTL_MS;
use crate::world::{World, WorldError};

/// Rounds of background work after which everything must be in place.
const ROUNDS: u32 = 12;
/// Time between two rounds, in microseconds. It is longer than any two clocks differ.
const ROUND_US: u64 = 2_000 * US_PER_MS;
/// Longest time to wait for operations and tasks in progress, in microseconds. It is longer than any timeout.
const DRAIN_US: u64 = 12_000 * US_PER_MS;
/// The wait after clocks have jumped by an hour, in microseconds. After it, timestamps from clocks that were ahead are accepted again.
const HOUR_US: u64 = 3_700_000 * US_PER_MS;
/// The client number of the final reads in the history.
const LAST_READER: u32 = 99;

impl World<'_> {
    pub(crate) fn converge(&mut self) {
        self.faults_stopped = true;
        for front in 0..self.fronts.len() {
            self.fronts[front].requests_cut = 0;
            self.fronts[front].responses_cut = 0;
            self.fronts[front].offset_ms = 0;
            self.resume_coordinator(front);
        }
        for node in 0..self.nodes.len() {
            self.nodes[node].full = false;
            self.nodes[node].offset_ms = 0;
            self.resume_node(node);
            self.start_node(node);
        }
        self.drain_events(DRAIN_US);
        if self.plan.nemeses.has('h') {
            self.now_us += HOUR_US;
        }
        for round in 0..ROUNDS {
            if self.error.is_some() {
                return;
            }
            self.now_us += ROUND_US;
            self.heal_unrestorable();
            let all = self.fronts.len();
            for front in 0..all {
                if !self.is_serving(front) {
                    self.request_clocks(front);
                }
                self.ring_pass_soon(front);
            }
            self.drain_events(DRAIN_US);
            if !self.kind.first_start && self.divergence().is_none() {
                break;
            }
            self.poll_nodes_soon();
            self.repair_keys(round as usize % all);
            self.drain_events(DRAIN_US);
        }
        if self.error.is_some() {
            return;
        }
        if let Some(what) = self.divergence() {
            return self.fail(WorldError::NotConverged(what));
        }
        self.record_final_reads();
    }

    /// The reason why the cluster has not converged, if any: a ring change is unfinished, a member does not vote, or a record is misplaced.
    fn divergence(&self) -> Option<String> {
        let view = self.newest_view();
        let id = view.id();
        if view.document.stage() != Stage::Settled {
            return Some(format!("the change of the ring does not end: {id:?} is {:?}", view.document.stage()));
        }
        if let Some(front) = self.fronts.iter().position(|front| front.following.document != id) {
            return Some(format!("coordinator {front} has not learnt {id:?}"));
        }
        if let Some(node) = view.members.iter().find(|node| self.nodes[*node].disk.document() != id) {
            return Some(format!("node {node} has not learnt {id:?}"));
        }
        let silent = view.members.iter().find(|node| !self.nodes[*node].votes());
        if let Some(node) = silent {
            return Some(format!("node {node} does not vote: {:?}", self.nodes[node].disk.status));
        }
        if let Some(node) = view.members.iter().find(|node| !self.nodes[*node].disk.damaged.is_empty()) {
            return Some(format!("node {node} still abstains: {:?}", self.nodes[node].disk.damaged));
        }
        (0..self.placements.len()).find_map(|key| self.key_divergence(key))
    }

    fn key_divergence(&self, key: usize) -> Option<String> {
        let placement = &self.placements[key];
        let view = self.newest_view();
        let ranked = &view.keys[key];
        let (homes, spares) = ranked.nodes.split_at(ranked.lists.homes());
        let record = |node: u8| self.nodes[usize::from(node)].disk.records[key].as_ref();
        let held = |node: u8| -> Option<(Ballot, &State)> {
            let record = record(node)?;
            Some((record.accepted, record.state.as_ref()?))
        };
        let all = || {
            let each = |node: &u8| format!("\n  node {node}: {:?}", record(*node));
            ranked.nodes.iter().map(each).collect::<String>()
        };
        if homes.iter().any(|home| held(*home) != held(homes[0])) {
            return Some(format!("the homes of key {key} differ:{}", all()));
        }
        if spares.iter().any(|spare| record(*spare).is_some()) {
            return Some(format!("a spare still holds key {key}:{}", all()));
        }
        // A node that was down when it was removed may never learn of its removal.
        let knows_its_ring = |node: &usize| {
            let own = self.nodes[*node].disk.place.as_ref();
            view.members.contains(*node) || own.is_some_and(|own| !own.is_member())
        };
        let mut others = (0..self.nodes.len()).filter(knows_its_ring).map(small);
        if let Some(node) = others.find(|node| !ranked.nodes.contains(node) && record(*node).is_some()) {
            return Some(format!("node {node} still holds key {key}, and is not in its list:{}", all()));
        }
        let dead = homes.iter().any(|home| record(*home).is_some_and(|record| record.state.is_none()));
        let collectable = held(homes[0]).is_some_and(|(accepted, state)| {
            register::repair::tombstone_gc::may_be_collected(&placement.key, accepted, state)
        });
        if dead || collectable {
            return Some(format!("key {key} is gone, but not from everywhere:{}", all()));
        }
        let now_ms = self.wall_ms(0);
        if held(homes[0]).is_some_and(|(_, state)| state.is_expired(now_ms)) {
            return Some(format!("key {key} has ended, and is still there:{}", all()));
        }
        None
    }

    /// Adds a final read of every key as the homes hold it, so that the checker notices lost values.
    fn record_final_reads(&mut self) {
        if !self.kind.must_be_linearizable() {
            return;
        }
        for key in 0..self.placements.len() {
            let placement = &self.placements[key];
            let home = usize::from(self.newest_view().keys[key].nodes[0]);
            let state = self.nodes[home].disk.records[key].as_ref().and_then(|record| record.state.as_ref());
            let value = state.and_then(|state| state.value.as_ref());
            let op = if placement.is_lock {
                let found = state.and_then(LockHolder::of);
                Op::Inspect(found.map(|found| holder(found.owner.as_deref(), found.fence)))
            } else {
                Op::Read(value.and_then(|text| text.parse().ok()))
            };
            let (now, key) = (self.now_us, u32::from(small(key)));
            self.history().push(Entry::new(LAST_READER, key, now, now + 1, op));
        }
        debug_assert!(LONG_TTL_MS * US_PER_MS > self.now_us, "no lock may have ended by itself");
    }
}
