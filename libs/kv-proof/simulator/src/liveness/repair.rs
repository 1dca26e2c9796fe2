//! A coordinator's background work on slow hardware: probes, records of progress, expiry, and tasks in paced groups.

use register::RequestId;
use register::command::Command;
use register::paxos::proposer::{Consistency, Operation, Retry};
use register::timing::Access;

use super::state::Group;
use crate::coordinator::state::{Machine, Owner};
use crate::event::LaneId;
use crate::ids::small_key;
use crate::time::US_PER_MS;
use crate::world::World;

impl World<'_> {
    /// Probes a node if it is suspected, and lets it record its peers' progress if that is due.
    pub(super) fn poll_peer(&mut self, front: usize, node: usize) {
        let now_us = self.now_us;
        let peer = &mut self.live().fronts[front].peers[node];
        let access = if peer.timing.is_disk_hung() { Access::Write } else { Access::Read };
        if peer.timing.is_suspected() {
            self.send_envelope(LaneId { front, node, access });
        } else if now_us >= peer.progress_at_us + peer.timing.progress_every_ms() * US_PER_MS {
            peer.progress_at_us = now_us;
            self.send_envelope(LaneId { front, node, access });
            self.sync_us(node);
            if self.is_measured(now_us) {
                self.live().tally.progress_ms += self.live().conditions.sync_ms;
            }
        }
    }

    /// Starts a coordinator's next group of tasks, once the last one has ended.
    pub(super) fn pace_tasks(&mut self, index: usize) {
        let is_running = |machine: &Machine| usize::from(machine.front) == index && machine.is_background();
        if self.live().fronts[index].group.is_some() && !self.machines().ids(is_running).is_empty() {
            return;
        }
        let (now_us, size) = (self.now_us, usize::try_from(self.live().conditions.value_bytes).unwrap_or(0));
        let front = &mut self.live().fronts[index];
        if let Some(group) = front.group.take() {
            let pace = if group.has_settles { &mut front.settle_pace } else { &mut front.pace };
            pace.record(group.bytes, (now_us - group.began_us) / US_PER_MS);
        }
        let has_settles = !front.settles.is_empty();
        if front.tasks.is_empty() && !has_settles {
            // As in kvfront, each pass measures anew.
            (front.pace, front.settle_pace) = Default::default();
            return;
        }
        if front.peers.iter().any(|peer| peer.timing.is_suspected()) {
            return;
        }
        let (keys, bytes) = if has_settles {
            front.settle_pace.next_group(front.settles.iter().map(|_| size))
        } else {
            front.pace.next_group(front.tasks.iter().map(|_| size))
        };
        front.group = Some(Group { bytes, began_us: now_us, has_settles });
        if has_settles {
            for key in front.settles.drain(..keys).collect::<Vec<_>>() {
                self.settle(index, key);
            }
            return;
        }
        for (key, task) in front.tasks.drain(..keys).collect::<Vec<_>>() {
            self.start_task(index, key, task);
        }
    }

    /// Reads an expired key, which commits its tombstone.
    pub(crate) fn expire(&mut self, front: usize, key: usize) {
        let name = self.key_name(front, key);
        let owner = if self.rules.expires_in_turn() {
            let Some(turn) = self.fronts[front].key_queues.begin(&name, false) else {
                return;
            };
            Owner::Expiry(turn)
        } else {
            Owner::Background
        };
        let (retry, members) = (Retry::Never(RequestId(self.new_number().into())), self.members(front, key));
        let read = Operation::new(name, Command::Get, retry, Consistency::Quorum, members, true);
        self.start_operation(front, small_key(key), read, owner);
    }
}
