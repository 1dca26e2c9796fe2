//! Propagation of ring documents, modelled on kvfront: a coordinator polls the nodes, adopts a newer document, and sends it to nodes that
//! lag.

use register::Standing;
use register::reconfiguration::Stage;

use super::event::{Asked, AtFront, AtNode, RingQuery, Told};
use super::state::DriverState;
use super::view::DocumentId;
use crate::event::SimEvent;
use crate::ids::small;
use crate::time::US_PER_MS;
use crate::world::World;

/// Number of coordinators that drive changes concurrently. Safety must not depend on the lock that kvfront takes for this.
const DRIVERS: usize = 2;
/// The other coordinators poll the nodes this many times less often, so they mostly learn of a document by being rejected.
const FOLLOWERS_SLOWER: u64 = 20;
/// Share of the nodes to which a coordinator announces a chosen document at once. The others learn of it later.
const ANNOUNCED_PER_MILLE: u32 = 850;
/// A coordinator that sees a member without a vote plans its admission within this time, in microseconds.
const ADMIT_WITHIN_US: u64 = 10 * US_PER_MS;

impl World<'_> {
    pub(crate) fn at_front(&mut self, front: usize, after_us: u64, what: AtFront) {
        let (front, start) = (small(front), self.fronts[front].start);
        self.after(after_us, SimEvent::RingAtFront { front, start, what });
    }

    pub(crate) fn ring_at_front(&mut self, front: usize, start: u32, what: AtFront) {
        if self.fronts[front].start != start {
            return;
        }
        match what {
            AtFront::Pass => self.ring_pass(front),
            AtFront::Decide => self.end_ring_pass(front),
            AtFront::Told(response) => self.on_ring_response(front, *response),
            AtFront::Rejected { node } => self.compare_documents(front, usize::from(node)),
            AtFront::Move { to } => self.move_operation(to),
        }
    }

    /// Schedules a coordinator's next pass, if the ring of this world changes.
    pub(crate) fn ring_pass_soon(&mut self, front: usize) {
        let Some(changes) = &self.kind.changes else { return };
        if !std::mem::replace(&mut self.fronts[front].following.is_passing, true) {
            let slower = if front < DRIVERS { 1 } else { FOLLOWERS_SLOWER };
            let after = self.rng.below(changes.pass_ms * slower * US_PER_MS);
            self.at_front(front, after, AtFront::Pass);
        }
    }

    fn ring_pass(&mut self, front: usize) {
        let following = &mut self.fronts[front].following;
        following.pass += 1;
        following.probing = 0;
        following.reports.clear();
        following.reports.resize_with(self.nodes.len(), || None);
        let view = self.view_of(front);
        let (members, is_joint) = (view.members, view.document.stage() == Stage::Joint);
        for node in 0..self.nodes.len() {
            self.send_ring_request(front, node, RingQuery::Probe);
        }
        if is_joint && front < DRIVERS {
            self.fronts[front].following.driving.verifying.forget_ballots();
            for node in members.iter() {
                self.send_ring_request(front, node, RingQuery::Ballots);
            }
        }
        let after = self.listen_us();
        self.at_front(front, after, AtFront::Decide);
    }

    fn end_ring_pass(&mut self, front: usize) {
        self.fronts[front].following.is_passing = false;
        let drives = front < DRIVERS;
        if !self.faults_stopped || drives && self.view_of(front).document.stage() != Stage::Settled {
            self.ring_pass_soon(front);
        }
        if drives && self.is_serving(front) {
            self.drive(front);
        }
    }

    /// Requests a node's ring document, so that the side with the older one can adopt the newer.
    pub(crate) fn compare_documents(&mut self, front: usize, node: usize) {
        let probing = &mut self.fronts[front].following.probing;
        if *probing >> node & 1 == 0 {
            *probing |= 1 << node;
            self.send_ring_request(front, node, RingQuery::Probe);
        }
    }

    fn send_ring_request(&mut self, front: usize, node: usize, question: RingQuery) {
        if self.chance(self.plan.loss_per_mille) {
            return;
        }
        let wall_ms = self.wall_ms(self.fronts[front].offset_ms);
        let shell = &mut self.fronts[front];
        let asked = Asked {
            question,
            front: small(front),
            start: shell.start,
            pass: shell.following.pass,
            under: shell.following.document,
            clock: shell.clock().tick(wall_ms),
        };
        let (node, what) = (small(node), AtNode::Ask(Box::new(asked)));
        let after = self.delay_us();
        self.after(after, SimEvent::RingAtNode { node, what });
    }

    fn on_ring_response(&mut self, front: usize, response: Told) {
        let wall_ms = self.wall_ms(self.fronts[front].offset_ms);
        if self.fronts[front].clock().observe(response.clock, wall_ms).is_err() {
            return;
        }
        let node = usize::from(response.node);
        self.fronts[front].following.probing &= !(1 << node);
        self.adopt_document(front, response.report.document);
        let view = self.view_of(front);
        let (own, is_member) = (view.id(), view.members.contains(node));
        if response.report.document < own
            && view.recipients.contains(node)
            && response.asked.question == RingQuery::Probe
        {
            self.send_ring_request(front, node, RingQuery::Adopt);
        }
        if is_member && response.report.status.standing != Standing::Voting && !self.fronts[front].poll_scheduled {
            self.node_pass_soon(front, ADMIT_WITHIN_US);
        }
        let following = &mut self.fronts[front].following;
        let is_current = response.asked.pass == following.pass;
        match response.asked.question {
            RingQuery::Ballots => {
                if is_current && response.asked.under == own && response.report.status.standing == Standing::Voting {
                    following.driving.verifying.record_ballots(node, response.ballots);
                }
            }
            RingQuery::Probe | RingQuery::Adopt => {
                if response.report.document == own {
                    following.driving.verifying.observe(node, response.clock, &response.report.status);
                }
                if let Some(report) = following.reports.get_mut(node).filter(|_| is_current) {
                    *report = Some(response.report);
                }
            }
        }
    }

    /// Adopts a chosen document and sends it to the nodes.
    pub(super) fn announce(&mut self, front: usize, id: DocumentId) {
        self.adopt_document(front, id);
        for node in self.view_of(front).recipients.iter() {
            if self.faults_stopped || self.rng.per_mille(ANNOUNCED_PER_MILLE) {
                self.send_ring_request(front, node, RingQuery::Adopt);
            }
        }
    }

    /// Makes a coordinator adopt this document, if it is newer than its own.
    fn adopt_document(&mut self, front: usize, id: DocumentId) {
        let following = &mut self.fronts[front].following;
        if id <= following.document {
            return;
        }
        following.document = id;
        following.driving = DriverState::default();
        self.trace_line(format_args!("f{front} takes {id:?}"));
        self.reset_maintenance(front);
        for to in self.leave_document(front) {
            let after = if self.rng.per_mille(500) { 0 } else { self.delay_us() };
            self.at_front(front, after, AtFront::Move { to });
        }
        if self.faults_stopped {
            self.ring_pass_soon(front);
        }
    }
}
