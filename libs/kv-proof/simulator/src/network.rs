//! The simulated network: message loss, delay and duplication, and the delivery of requests to nodes.

use register::Reply;
use register::duplicates::{is_rejection_final, withhold_rejection};

use crate::event::{Message, Progress, SimEvent};
use crate::ids::small;
use crate::time::US_PER_MS;
use crate::world::{World, WorldError};

/// A connection to a node that is down fails within this time, in microseconds.
const REFUSED_WITHIN_US: u64 = 2_000;
/// If the sender notices a lost message, it does so within this time, in milliseconds. This is the timeout of the transport.
const TRANSPORT_TIMEOUT_MS: u64 = 3_000;

impl World<'_> {
    pub(crate) fn delay_us(&mut self) -> u64 {
        if self.faults_stopped {
            return US_PER_MS / 2;
        }
        self.plan.delay_us(&mut self.rng)
    }

    pub(crate) fn chance(&mut self, per_mille: u32) -> bool {
        !self.faults_stopped && self.rng.per_mille(per_mille)
    }

    /// Sends a request. It may get lost.
    pub(crate) fn send(&mut self, message: Message) {
        if self.liveness.is_some() {
            return self.queue_message(message);
        }
        if self.chance(self.plan.loss_per_mille) {
            return self.maybe_report_loss(&message);
        }
        let mut late_us = 0;
        if let Some(burden) = self.kind.tilt.burden(&message.request, message.rank) {
            if self.chance(burden.lost_per_mille) {
                return self.maybe_report_loss(&message);
            }
            if self.chance(burden.late_per_mille) {
                late_us = burden.late_us(&mut self.rng);
            }
        }
        let after = self.delay_us() + late_us;
        self.after(after, SimEvent::Arrive(Box::new(message)));
    }

    /// The transport may report a lost message after a while. It cannot know whether the message was delivered.
    fn maybe_report_loss(&mut self, message: &Message) {
        if message.is_answered && self.liveness.is_none() && self.rng.per_mille(300) {
            let after = self.rng.range(1, TRANSPORT_TIMEOUT_MS) * US_PER_MS;
            self.report_failure(message, after, !self.rules.assumes_delivery_on_timeout());
        }
    }

    pub(crate) fn report_failure(&mut self, message: &Message, after_us: u64, undelivered: bool) {
        if message.is_answered {
            let what =
                SimEvent::Fail { to: message.to, round: message.round, rank: message.rank, delivered: !undelivered };
            self.after(after_us, what);
        }
    }

    pub(crate) fn arrive(&mut self, mut message: Message) {
        let (index, front) = (usize::from(message.node), usize::from(message.to.front));
        if !self.nodes[index].up {
            let after = self.rng.range(100, REFUSED_WITHIN_US);
            return self.report_failure(&message, after, !message.is_duplicate);
        }
        if self.fronts[front].requests_cut >> index & 1 == 1 || self.would_hide_rollback(&message) {
            return self.maybe_report_loss(&message);
        }
        if self.chance(self.plan.duplicates_per_mille) && !message.is_duplicate {
            self.send_duplicate(&mut message);
        }
        let wall_ms = self.wall_ms(self.nodes[index].offset_ms);
        let node = &mut self.nodes[index];
        if node.observe(&message, wall_ms).is_err() {
            let after = self.delay_us();
            return self.report_failure(&message, after, is_rejection_final(false, false));
        }
        if !self.accepts_document(index, message.document) {
            return self.reject_message(&message, false);
        }
        let key = usize::from(message.key);
        if message.request.is_read() {
            let reply = self.nodes[index].read(key, &message.request, self.rules);
            return self.reply(&message, reply);
        }
        self.nodes[index].deliveries.record(message.id());
        if !self.rules.syncs_before_ack() {
            let reply = self.nodes[index].change_in_memory(key, &message.request);
            self.reply(&message, reply);
            return self.commit_later(index);
        }
        let idle = self.nodes[index].waiting.is_empty();
        self.nodes[index].waiting.push(message);
        if idle {
            self.commit_later(index);
        }
    }

    /// The message was sent under another ring document than the node's. This copy has changed nothing.
    fn reject_message(&mut self, message: &Message, is_recorded: bool) {
        if !message.is_answered {
            return;
        }
        let node = &self.nodes[usize::from(message.node)];
        let is_final =
            is_rejection_final(node.disk.document() > message.document, node.may_be_duplicate(message, is_recorded));
        match self.reject(usize::from(message.node), usize::from(message.to.front)) {
            Some(after) => self.report_failure(message, after, is_final),
            None => self.maybe_report_loss(message),
        }
    }

    /// Delivers the same message again later. By then anything may have happened. The sender gets the response to either copy.
    fn send_duplicate(&mut self, message: &mut Message) {
        message.is_answered = self.rng.per_mille(500);
        let copy = Message { is_duplicate: true, is_answered: !message.is_answered, ..message.clone() };
        let mut after = self.delay_us() + self.delay_us();
        if message.is_answered && self.rng.per_mille(500) {
            // Long enough for a fault to end, or for a repair.
            after += self.plan.fault_lasts_us(&mut self.rng);
        }
        self.after(after, SimEvent::Arrive(Box::new(copy)));
    }

    /// Repeats a write that was rejected for a fence. Those are rare, and a copy matters only between a repair and the next write.
    fn replay_fenced(&mut self, message: &Message) {
        let mut after = 0;
        while self.plan.duplicates_per_mille > 0 && self.chance(800) {
            after += self.plan.fault_lasts_us(&mut self.rng);
            let copy = Message { is_duplicate: true, is_answered: false, ..message.clone() };
            self.after(after, SimEvent::Arrive(Box::new(copy)));
        }
    }

    fn commit_later(&mut self, node: usize) {
        let after = if self.liveness.is_some() { 0 } else { self.plan.commit_us(&mut self.rng) };
        let start = self.nodes[node].start;
        self.after(after, SimEvent::Commit { node: small(node), start });
    }

    /// Decides all queued requests, makes the changes durable, and responds.
    pub(crate) fn commit(&mut self, index: usize, start: u32) {
        let node = &mut self.nodes[index];
        if node.start != start {
            return;
        }
        if self.liveness.is_some() && node.committing.is_none() {
            return self.begin_slow_commit(index, start);
        }
        let later = node.waiting.split_off(node.committing.take().unwrap_or(node.waiting.len()));
        let mut batch = std::mem::take(&mut node.waiting);
        // A crash right after a commit would lose the responses. Lost messages have the same effect, so there is no separate fault for it.
        for message in batch.drain(..) {
            // The node may have adopted a newer ring document since the message arrived.
            if !self.accepts_document(index, message.document) {
                self.reject_message(&message, true);
                continue;
            }
            let reply = self.nodes[index].change(usize::from(message.key), &message.request);
            if matches!(reply, Reply::Fenced { .. }) && !message.is_duplicate {
                self.replay_fenced(&message);
            }
            if let Reply::Corrupt { ballot } = &reply {
                self.fail(WorldError::Corrupt(format!("a node found two states under {ballot}")));
            }
            self.reply(&message, reply);
        }
        let node = &mut self.nodes[index];
        node.made_durable();
        node.waiting = batch;
        if !later.is_empty() {
            node.waiting = later;
            self.commit_later(index);
        }
    }

    /// Begins to commit the waiting requests. Those that arrive meanwhile wait for the next commit.
    fn begin_slow_commit(&mut self, index: usize, start: u32) {
        let node = &mut self.nodes[index];
        node.committing = Some(node.waiting.len());
        let after = if node.needs_sync() { self.sync_us(index) } else { 0 };
        self.after(after, SimEvent::Commit { node: small(index), start });
    }

    fn reply(&mut self, message: &Message, reply: Reply) {
        if !message.is_answered {
            return;
        }
        let (index, front) = (usize::from(message.node), usize::from(message.to.front));
        if self.fronts[front].responses_cut >> index & 1 == 1 || self.chance(self.plan.loss_per_mille) {
            return self.maybe_report_loss(message);
        }
        let wall_ms = self.wall_ms(self.nodes[index].offset_ms);
        let clock = self.nodes[index].reading(wall_ms);
        let reply = withhold_rejection(reply, || self.nodes[index].may_be_duplicate(message, true));
        if self.liveness.is_some() {
            return self.add_reply(message, clock, reply);
        }
        let what = SimEvent::Response {
            to: message.to,
            round: message.round,
            rank: message.rank,
            clock,
            reply: Box::new(reply),
            progress: message.known.as_deref().map(|at_send| {
                Box::new(Progress { node: index, status: self.nodes[index].disk.status.clone(), at_send: *at_send })
            }),
        };
        let after = self.delay_us();
        self.after(after, what);
    }

    pub(crate) fn on_clock_request(&mut self, front: u8, start: u32, node: u8) {
        let index = usize::from(node);
        let cut = self.fronts[usize::from(front)].requests_cut | self.fronts[usize::from(front)].responses_cut;
        if !self.nodes[index].up || cut >> index & 1 == 1 || self.chance(self.plan.loss_per_mille) {
            return;
        }
        let wall_ms = self.wall_ms(self.nodes[index].offset_ms);
        let clock = self.nodes[index].reading(wall_ms);
        let after = self.delay_us();
        self.after(after, SimEvent::HelloBack { front, start, node, clock });
    }
}
