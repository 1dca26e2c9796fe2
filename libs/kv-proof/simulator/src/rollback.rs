//! Faults that only a running coordinator can notice: nodes that resume a snapshot, and nodes that all start without their disks.

use register::Standing;
use register::rollback::KnownCommits;
use register::rollback::old_files::Files;

use crate::event::{Message, Progress, SimEvent};
use crate::ids::small;
use crate::nemesis::Heal;
use crate::node::{Disk, Node};
use crate::time::{DISK_SWAP_US, US_PER_MS};
use crate::world::World;

/// The delay of a disk's return while that could go unnoticed, in microseconds.
const MOUNT_AGAIN_US: u64 = 100 * US_PER_MS;

impl World<'_> {
    /// Lets a coordinator check the progress in a response.
    pub(crate) fn is_discarded(&mut self, front: usize, progress: &Progress) -> bool {
        let Progress { node, status, at_send } = progress;
        let known = &mut self.fronts[front].commits[*node];
        Files::of(status, None).compare(known, at_send);
        if status.standing == Standing::Voting && !known.discards(at_send) {
            known.record(status.incarnation, status.commit);
        }
        known.discards(at_send)
    }

    /// Takes a node back to its backup without a restart, if every coordinator has seen a later commit.
    pub(crate) fn resume_snapshot(&mut self, index: usize) -> bool {
        let node = &mut self.nodes[index];
        let incarnation = node.disk.status.incarnation;
        let known = self.fronts.iter().map(|front| front.commits[index].highest(incarnation)).min().flatten();
        let is_detected = |disk: &Disk| disk.status.incarnation == incarnation && known > Some(disk.status.commit);
        let Some(disk) = node.backup.take().filter(|disk| disk.status.has_data() && is_detected(disk)) else {
            return false;
        };
        node.crash(self.rules);
        (node.disk, node.up, node.resumed) = (disk, true, Some(incarnation));
        true
    }

    /// Whether a message would fall outside the guarantees: it is as old as its node's snapshot, or it would let the node's commit number
    /// catch up before every coordinator has noticed. Such a message is lost.
    pub(crate) fn would_hide_rollback(&self, message: &Message) -> bool {
        let index = usize::from(message.node);
        if !self.nodes[index].runs_snapshot() {
            return false;
        }
        let status = &self.nodes[index].disk.status;
        let notices = |known: &KnownCommits, commit| {
            known.rolled_back() == Some(status.incarnation) || known.highest(status.incarnation) > Some(commit)
        };
        let next_commit = status.commit + u64::from(!message.request.is_read());
        !(message.known.as_ref().is_some_and(|known| notices(known, status.commit))
            && self.fronts.iter().all(|front| notices(&front.commits[index], next_commit)))
    }

    /// Restarts all nodes on empty disks, except that the node `silent` may stay down. Their real disks return one by one.
    pub(crate) fn unmount_disks(&mut self, silent: usize, lasts_us: u64) -> bool {
        let is_mounted = |node: usize| self.nodes[node].unmounted.is_none() && self.is_recorded(node);
        if !self.all_members_vote() || !(0..self.nodes.len()).all(is_mounted) {
            return false;
        }
        for index in 0..self.nodes.len() {
            let empty = Disk::new(self.placements.len(), self.new_incarnation());
            let node = &mut self.nodes[index];
            node.crash(self.rules);
            node.unmounted = Some(std::mem::replace(&mut node.disk, empty));
            if index != silent || self.rng.per_mille(500) {
                self.start_node(index);
            }
            let after = lasts_us + self.rng.below(lasts_us);
            self.after(after, SimEvent::Heal(Heal::Mount(small(index))));
        }
        true
    }

    /// Restarts a node on its real disk. If the empty one has taken writes, that is a rollback, which the others must be able to notice.
    pub(crate) fn mount_disk(&mut self, index: usize) {
        if self.nodes[index].disk.status.commit > 0 && !self.is_recorded(index) {
            return self.after(MOUNT_AGAIN_US, SimEvent::Heal(Heal::Mount(small(index))));
        }
        let node = &mut self.nodes[index];
        if let Some(disk) = node.unmounted.take() {
            node.crash(self.rules);
            node.disk = disk;
            self.after(DISK_SWAP_US, SimEvent::Heal(Heal::Node(small(index))));
        }
    }

    /// Whether all other nodes know the node's present incarnation.
    fn is_recorded(&self, node: usize) -> bool {
        let incarnation = self.nodes[node].disk.status.incarnation;
        let knows = |other: &&Node| other.disk.status.peers.iter().any(|peer| peer.incarnation == incarnation);
        self.nodes.iter().filter(knows).count() == self.nodes.len() - 1
    }
}
