//! Fault injection and recovery: crashes, pauses, network partitions, disk faults and clock jumps.

use register::membership::Standing;

use crate::event::SimEvent;
use crate::ids::small;
use crate::nemesis::{Heal, Nemesis};
use crate::node::Disk;
use crate::ring::DocumentId;
use crate::time::{DISK_SWAP_US, MAX_OFFSET_MS, US_PER_MS};
use crate::world::World;

/// An hour, in milliseconds.
const HOUR_MS: i64 = 3_600_000;

impl World<'_> {
    /// Causes one fault of this kind, if one is possible now, and schedules the next.
    pub(crate) fn inject_fault(&mut self, nemesis: Nemesis) {
        if self.faults_stopped {
            return;
        }
        let mut after = self.plan.fault_pause_us(&mut self.rng);
        if nemesis.letter() == 'r' {
            // A restart leaves all operations of the coordinator with an unknown outcome. If that happened too often, the checker would
            // learn nothing.
            after *= 4;
        }
        self.after(after, SimEvent::Strike(nemesis));
        if self.faults >= self.limits.faults {
            return;
        }
        let node = self.rng.index(self.nodes.len());
        let front = self.rng.index(self.fronts.len());
        let lasts = self.plan.fault_lasts_us(&mut self.rng);
        let injected = match nemesis.letter() {
            'c' => self.crash(node, lasts),
            'p' => self.pause_node(node, lasts),
            'i' => self.cut(node, front, lasts),
            'w' => self.lose_disk(node, lasts),
            'b' => self.roll_back(node, lasts),
            'f' => self.fill_disk(node, lasts),
            'x' => self.damage_record(node, lasts),
            'k' => self.skew_clock(node, front, lasts, Self::small_jump),
            'h' => self.skew_clock(node, front, lasts, Self::big_jump),
            's' => self.pause_coordinator(front, lasts),
            'a' if self.kind.unmounts_disks() => self.unmount_disks(node, lasts),
            'a' => self.crash_all(lasts),
            'r' => self.kill_coordinator(front),
            // Faults of messages are drawn per message.
            _ => false,
        };
        self.faults += u32::from(injected);
    }

    /// Whether one more node may fail. At most a minority of each key's nodes fails at a time, so that operations can succeed.
    /// Newcomers and nodes outside the ring fail in any number.
    fn may_break(&self, node: usize) -> bool {
        let view = self.newest_view();
        if !view.settled.contains(node) {
            return self.nodes[node].up && !self.nodes[node].paused;
        }
        let broken = view.settled.iter().filter(|node| self.is_broken(*node)).count();
        !self.is_broken(node) && broken < view.document.ring.may_be_missing()
    }

    pub(crate) fn all_members_vote(&self) -> bool {
        self.newest_view().members.iter().all(|node| self.nodes[node].votes())
    }

    fn is_broken(&self, node: usize) -> bool {
        let cut_off = self.fronts.iter().all(|front| (front.requests_cut | front.responses_cut) >> node & 1 == 1);
        let node = &self.nodes[node];
        let wrong_clock = node.offset_ms.unsigned_abs() > MAX_OFFSET_MS;
        !node.votes() || node.paused || node.full || wrong_clock || cut_off
    }

    pub(crate) fn crash(&mut self, node: usize, lasts_us: u64) -> bool {
        // A paused node may be killed too.
        if !self.nodes[node].up || !self.nodes[node].paused && !self.may_break(node) {
            return false;
        }
        self.nodes[node].crash(self.rules);
        self.after(lasts_us, SimEvent::Heal(Heal::Node(small(node))));
        true
    }

    fn crash_all(&mut self, lasts_us: u64) -> bool {
        // All nodes may crash at once, because nothing durable is lost. But a lost disk can only be refilled by the other nodes.
        if !self.all_members_vote() {
            return false;
        }
        for node in 0..self.nodes.len() {
            self.nodes[node].crash(self.rules);
            let after = self.rng.below(lasts_us);
            self.after(after, SimEvent::Heal(Heal::Node(small(node))));
        }
        true
    }

    fn pause_node(&mut self, node: usize, lasts_us: u64) -> bool {
        if !self.may_break(node) {
            return false;
        }
        self.nodes[node].paused = true;
        self.after(lasts_us, SimEvent::Heal(Heal::NodeGoesOn(small(node))));
        true
    }

    fn cut(&mut self, node: usize, front: usize, lasts_us: u64) -> bool {
        let bit = 1 << node;
        let (requests, answers) = match self.rng.below(4) {
            0 => (bit, 0),
            1 => (0, bit),
            _ => (bit, bit),
        };
        // The node is cut off from all coordinators, or from one.
        let fronts = if self.rng.per_mille(300) {
            if !self.may_break(node) {
                return false;
            }
            0..self.fronts.len()
        } else {
            front..front + 1
        };
        for front in fronts {
            self.fronts[front].requests_cut |= requests;
            self.fronts[front].responses_cut |= answers;
            let front = small(front);
            self.after(lasts_us, SimEvent::Heal(Heal::Link { front, requests, answers }));
        }
        true
    }

    pub(crate) fn lose_disk(&mut self, node: usize, lasts_us: u64) -> bool {
        if !self.may_lose_disk(node) {
            return false;
        }
        let incarnation = self.new_incarnation();
        let keys = self.placements.len();
        if let Some(phase) = self.phase_of(node) {
            self.ring_counts.disks_lost[phase] += 1;
        }
        self.nodes[node].crash(self.rules);
        self.nodes[node].disk = Disk::new(keys, incarnation);
        self.nodes[node].backup = None;
        self.after(lasts_us, SimEvent::Heal(Heal::Node(small(node))));
        true
    }

    /// Takes a backup of the disk if there is none. Otherwise crashes the node and restores the backup, if that fault is allowed now.
    fn roll_back(&mut self, node: usize, lasts_us: u64) -> bool {
        if self.nodes[node].backup.is_none() {
            let standing = self.nodes[node].disk.status.standing;
            if self.nodes[node].up && matches!(standing, Standing::Voting | Standing::Filling { .. }) {
                self.nodes[node].backup = Some(self.nodes[node].disk.clone());
            }
            return false;
        }
        if self.kind.resumes_snapshots() {
            return self.may_lose_disk(node) && self.resume_snapshot(node);
        }
        if !self.may_lose_disk(node) || !self.is_remembered_beyond_backup(node) {
            return false;
        }
        self.nodes[node].crash(self.rules);
        if let Some(phase) = self.phase_of(node) {
            self.ring_counts.disks_rolled_back[phase] += 1;
        }
        if let Some(disk) = self.nodes[node].backup.take() {
            self.nodes[node].disk = disk;
        }
        self.after(lasts_us.max(DISK_SWAP_US), SimEvent::Heal(Heal::Node(small(node))));
        true
    }

    /// Only one member's disk may be lost at a time, and all other members have to be there to refill it. A member that has missed the last
    /// settled document may need a refill itself.
    fn may_lose_disk(&self, node: usize) -> bool {
        // A coordinator starts with the first ring. If several of its nodes were empty, it would mistake them for a new cluster.
        let mut first = self.view(DocumentId::FIRST).members.iter();
        if !self.may_break(node) || first.any(|node| self.nodes[node].disk.status.epoch.is_none()) {
            return false;
        }
        let view = self.newest_view();
        let is_current = |node: usize| self.nodes[node].disk.document() >= view.settled_id();
        let mut rings = [Some(&view.document.ring), view.document.next_ring()].into_iter().flatten();
        let is_tolerated = rings.all(|ring| ring.may_be_missing() > 0);
        if !view.members.contains(node) {
            // Until a member has stored the end of the change, only the old nodes can tell that it was chosen.
            return view.settled.iter().any(is_current);
        }
        is_tolerated && !self.has_unfilled_keys() && self.all_members_vote() && view.members.iter().all(is_current)
    }

    fn fill_disk(&mut self, node: usize, lasts_us: u64) -> bool {
        if !self.may_break(node) {
            return false;
        }
        self.nodes[node].full = true;
        self.after(lasts_us, SimEvent::Heal(Heal::Disk(small(node))));
        true
    }

    fn small_jump(&mut self) -> i64 {
        self.plan.offset_ms(&mut self.rng)
    }

    fn big_jump(&mut self) -> i64 {
        let ms = match self.rng.below(3) {
            0 => HOUR_MS,
            1 => 600,
            _ => 10_000,
        };
        if self.rng.per_mille(500) { ms } else { -ms }
    }

    fn skew_clock(&mut self, node: usize, front: usize, lasts_us: u64, jump: fn(&mut Self) -> i64) -> bool {
        let offset_ms = jump(self);
        let far = offset_ms.unsigned_abs() > MAX_OFFSET_MS;
        if self.rng.per_mille(500) {
            if far && !self.may_break(node) {
                return false;
            }
            self.nodes[node].offset_ms = offset_ms;
            if far {
                self.after(lasts_us, SimEvent::Heal(Heal::NodeClock(small(node))));
            }
        } else {
            self.fronts[front].offset_ms = offset_ms;
            if far {
                self.after(lasts_us, SimEvent::Heal(Heal::FrontClock(small(front))));
            }
        }
        true
    }

    fn pause_coordinator(&mut self, front: usize, lasts_us: u64) -> bool {
        if self.fronts[front].paused {
            return false;
        }
        self.fronts[front].paused = true;
        self.after(lasts_us, SimEvent::Heal(Heal::FrontGoesOn(small(front))));
        true
    }

    fn kill_coordinator(&mut self, front: usize) -> bool {
        self.restart_coordinator(front);
        true
    }

    /// A fault ends.
    pub(crate) fn heal(&mut self, heal: Heal) {
        match heal {
            Heal::Node(node) => self.start_node(usize::from(node)),
            Heal::NodeGoesOn(node) => self.resume_node(usize::from(node)),
            Heal::FrontGoesOn(front) => self.resume_coordinator(usize::from(front)),
            Heal::Disk(node) => self.nodes[usize::from(node)].full = false,
            Heal::Mount(node) => self.mount_disk(usize::from(node)),
            Heal::Record { node, key } => self.nodes[usize::from(node)].disk.make_readable(usize::from(key)),
            Heal::NodeClock(node) => self.nodes[usize::from(node)].offset_ms = 0,
            Heal::FrontClock(front) => self.fronts[usize::from(front)].offset_ms = 0,
            Heal::Link { front, requests, answers } => {
                let front = &mut self.fronts[usize::from(front)];
                front.requests_cut &= !requests;
                front.responses_cut &= !answers;
            }
        }
    }

    pub(crate) fn start_node(&mut self, node: usize) {
        if !self.nodes[node].up {
            self.nodes[node].restart();
            self.sweep_soon(node);
            self.poll_nodes_soon();
        }
    }

    /// Processes everything that arrived while the node was paused, in the same order.
    pub(crate) fn resume_node(&mut self, node: usize) {
        self.nodes[node].paused = false;
        let deferred = std::mem::take(&mut self.nodes[node].deferred);
        for (position, what) in (0..).zip(deferred) {
            self.after(position, what);
        }
    }

    /// A resumed coordinator finds its sockets and timers ready at the same time, and handles them in any order.
    pub(crate) fn resume_coordinator(&mut self, front: usize) {
        self.fronts[front].paused = false;
        let deferred = std::mem::take(&mut self.fronts[front].deferred);
        for what in deferred {
            let after = self.rng.below(3 * US_PER_MS);
            self.after(after, what);
        }
    }
}
