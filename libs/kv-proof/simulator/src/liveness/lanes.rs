//! The transport, modelled on kvfront's: batches of messages over a link of limited bandwidth, with timeouts and failure detection.

use register::timing::{Access, Comparison, NodeTiming, QUEUE_WAIT_MS, WRITE_QUEUE_WAIT_MS};
use register::{HlcTime, Reply, Request};

use super::state::{Envelope, Liveness};
use crate::event::{LaneId, LaneStep, Message, SimEvent};
use crate::slab::Id;
use crate::time::US_PER_MS;
use crate::world::World;

/// The size of a message without its value.
const MESSAGE_BYTES: u64 = 200;
/// The link's two directions.
const TO_NODES: usize = 0;
const FROM_NODES: usize = 1;

fn lane_of(message: &Message) -> LaneId {
    LaneId {
        front: message.to.front.into(),
        node: message.node.into(),
        access: if message.request.is_read() { Access::Read } else { Access::Write },
    }
}

impl World<'_> {
    pub(super) fn live(&mut self) -> &mut Liveness {
        self.liveness.as_mut().expect("only worlds that demand progress get here")
    }

    /// The speed of a key's nodes, and by rank whether they are bypassed. `None` in a world without measurements.
    pub(crate) fn compare_nodes(&self, front: usize, key: usize) -> Option<(Comparison, Vec<bool>)> {
        let peers = &self.liveness.as_ref()?.fronts[front].peers;
        let speed = |node: &u8| peers[usize::from(*node)].timing.speed(self.now_us / US_PER_MS);
        let speeds: Vec<_> = self.view_of(front).keys[key].nodes.iter().map(speed).collect();
        let comparison = Comparison::of(&speeds);
        Some((comparison, speeds.iter().map(|speed| comparison.is_bypassed(speed)).collect()))
    }

    /// Takes room for a call's value on its nodes, if a quorum has some.
    pub(crate) fn admit(&mut self, front: usize, key: usize, call: Id) -> bool {
        let Some((_, bypassed)) = self.compare_nodes(front, key) else {
            return true;
        };
        let ranked = &self.view_of(front).keys[key];
        let (homes, quorum) = (ranked.lists.homes(), ranked.lists.fewest_for_quorum());
        let used = if bypassed[..homes].contains(&true) { bypassed.len() } else { homes };
        let nodes: Vec<usize> = ranked.nodes[..used].iter().map(|node| usize::from(*node)).collect();
        let bytes = self.live().conditions.value_bytes;
        let front = &mut self.live().fronts[front];
        let has_room = nodes.iter().filter(|node| front.peers[**node].timing.has_room()).count() >= quorum;
        if has_room {
            nodes.iter().for_each(|node| front.peers[*node].timing.admit(bytes));
            front.admitted.push((call, nodes));
        }
        has_room
    }

    pub(super) fn release(&mut self, call: Id) {
        let live = self.live();
        for front in &mut live.fronts {
            for node in front.admitted.extract_if(.., |(id, _)| *id == call).flat_map(|(_, nodes)| nodes) {
                front.peers[node].timing.release(live.conditions.value_bytes);
            }
        }
    }

    /// Queues a sync on a node's disk, and returns the time until its end.
    pub(crate) fn sync_us(&mut self, node: usize) -> u64 {
        let (now_us, usual_us) = (self.now_us, self.live().sync_ms[node] * US_PER_MS);
        let takes_us = self.rng.range(usual_us * 95 / 100, usual_us);
        let synced_at_us = &mut self.live().synced_at_us[node];
        *synced_at_us = now_us.max(*synced_at_us) + takes_us;
        *synced_at_us - now_us
    }

    /// The time until these bytes have crossed the link. They use it even if their sender gives up.
    fn transfer_us(&mut self, direction: usize, bytes: u64) -> u64 {
        let (now_us, live) = (self.now_us, self.live());
        let free_us = &mut live.link_free_us[direction];
        *free_us = now_us.max(*free_us) + bytes * 8 / live.conditions.mbit_per_sec;
        *free_us - now_us + live.conditions.round_trip_ms * US_PER_MS / 2
    }

    pub(crate) fn queue_message(&mut self, message: Message) {
        let lane = lane_of(&message);
        let wait_ms = if lane.access == Access::Read { QUEUE_WAIT_MS } else { WRITE_QUEUE_WAIT_MS };
        let give_up_us = self.now_us + wait_ms * US_PER_MS;
        self.live().lane(lane).queue.push((give_up_us, message));
        self.after(0, SimEvent::Lane(lane, LaneStep::Send));
    }

    /// Sends what is queued, or a probe, unless an envelope is on its way.
    pub(super) fn send_envelope(&mut self, lane: LaneId) {
        if self.live().lane(lane).envelope.is_some() {
            return;
        }
        let (mut messages, mut bytes) = (Vec::new(), 0);
        for (give_up_us, message) in std::mem::take(&mut self.live().lane(lane).queue) {
            if give_up_us <= self.now_us {
                self.report_failure(&message, 0, true);
                continue;
            }
            let has_value = matches!(message.request, Request::Accept { .. } | Request::Install { .. });
            bytes += MESSAGE_BYTES + u64::from(has_value) * self.live().conditions.value_bytes;
            messages.push(message);
        }
        let (number, upload_ms) = (self.new_number(), NodeTiming::upload_ms(bytes));
        self.live().lane(lane).envelope = Some(Envelope {
            number,
            sent_us: self.now_us,
            bytes,
            messages: messages.iter().map(|message| (message.clone(), None)).collect(),
        });
        let overdue_ms = self.live().timing(lane).overdue_after_ms(lane.access);
        for (after_us, step) in [
            (self.transfer_us(TO_NODES, bytes), LaneStep::Arrive(number, messages)),
            ((upload_ms + overdue_ms) * US_PER_MS, LaneStep::Overdue(number)),
            ((upload_ms + self.plan.limits.deadline_ms) * US_PER_MS, LaneStep::TimeOut(number)),
        ] {
            self.after(after_us, SimEvent::Lane(lane, step));
        }
    }

    pub(crate) fn lane_step(&mut self, lane: LaneId, step: LaneStep) {
        let current = self.live().lane(lane).envelope.as_ref().map(|envelope| envelope.number);
        match step {
            LaneStep::Send if !self.live().lane(lane).queue.is_empty() => self.send_envelope(lane),
            LaneStep::Arrive(number, _) if !self.nodes[lane.node].up && current == Some(number) => {
                self.live().timing(lane).failed();
                self.fail_envelope(lane, true);
            }
            LaneStep::Arrive(number, messages) if self.nodes[lane.node].up => {
                let front = &self.fronts[lane.front];
                if messages.is_empty() && (front.requests_cut | front.responses_cut) >> lane.node & 1 == 0 {
                    // A probe of the writer waits for the running sync.
                    let busy_us = self.live().synced_at_us[lane.node].saturating_sub(self.now_us);
                    let after_us = self.transfer_us(FROM_NODES, 0) + u64::from(lane.access == Access::Write) * busy_us;
                    self.after(after_us, SimEvent::Lane(lane, LaneStep::Return(number)));
                }
                messages.into_iter().for_each(|message| self.arrive(message));
            }
            LaneStep::Return(number) if current == Some(number) => self.complete_envelope(lane),
            LaneStep::Overdue(number) if current == Some(number) => self.live().timing(lane).overdue(lane.access),
            LaneStep::TimeOut(number) if current == Some(number) => {
                self.live().timing(lane).timed_out(lane.access);
                self.fail_envelope(lane, false);
            }
            _ => {}
        }
    }

    /// Adds a node's reply to its envelope, and sends the response once it has all of them.
    pub(crate) fn add_reply(&mut self, message: &Message, clock: HlcTime, reply: Reply) {
        let (lane, value_bytes) = (lane_of(message), self.live().conditions.value_bytes);
        let Some(envelope) = &mut self.live().lane(lane).envelope else {
            return;
        };
        // No two messages of one coordinator have the same clock reading.
        let is_it = |sent: &Message| (sent.clock, sent.to.machine) == (message.clock, message.to.machine);
        let Some((_, slot)) = envelope.messages.iter_mut().find(|(sent, _)| is_it(sent)) else {
            return;
        };
        *slot = Some((clock, reply));
        let size = |(_, reply): &(HlcTime, Reply)| match reply {
            Reply::Holds(held) | Reply::Promised(held) if held.state.is_some() => MESSAGE_BYTES + value_bytes,
            _ => 0,
        };
        if let Some(bytes) = envelope.messages.iter().map(|(_, reply)| reply.as_ref().map(size)).sum::<Option<u64>>() {
            envelope.bytes += bytes;
            let step = LaneStep::Return(envelope.number);
            let after_us = self.transfer_us(FROM_NODES, bytes);
            self.after(after_us, SimEvent::Lane(lane, step));
        }
    }

    fn complete_envelope(&mut self, lane: LaneId) {
        let Some(envelope) = self.live().lane(lane).envelope.take() else {
            return;
        };
        let (now_ms, took_ms) = (self.now_us / US_PER_MS, (self.now_us - envelope.sent_us) / US_PER_MS);
        let timing = self.live().timing(lane);
        timing.responded(lane.access);
        timing.measure_transfer(lane.access, envelope.bytes, took_ms);
        let replies = envelope.messages.iter().filter_map(|(_, reply)| Some(&reply.as_ref()?.1));
        if lane.access.is_measured_by(replies) {
            timing.measure(lane.access, envelope.bytes, took_ms, now_ms);
        }
        for (Message { to, round, rank, .. }, reply) in envelope.messages {
            if let Some((clock, reply)) = reply {
                self.after(0, SimEvent::Response { to, round, rank, clock, reply: Box::new(reply), progress: None });
            }
        }
        // A moment later, so that the next rounds of these operations get into the next envelope.
        self.after(1, SimEvent::Lane(lane, LaneStep::Send));
    }

    fn fail_envelope(&mut self, lane: LaneId, undelivered: bool) {
        let envelope = self.live().lane(lane).envelope.take();
        for (message, _) in envelope.into_iter().flat_map(|envelope| envelope.messages) {
            self.report_failure(&message, 0, undelivered);
        }
        self.after(1, SimEvent::Lane(lane, LaneStep::Send));
    }
}
