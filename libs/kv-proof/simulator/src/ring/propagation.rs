//! How a coordinator learns documents and passes them on, modelled on kvfront.

use register::Standing;
use register::reconfiguration::Stage;

use super::event::{Asked, AtFront, AtNode, Question, Told};
use super::state::Driving;
use super::view::DocumentId;
use crate::event::SimEvent;
use crate::ids::small;
use crate::time::US_PER_MS;
use crate::world::World;

/// So many coordinators drive changes, all at the same time: the lock that kvfront takes for it guarantees nothing.
const DRIVERS: usize = 2;
/// The other coordinators ask the nodes this many times less often, so they mostly learn of a document by being rejected.
const FOLLOWERS_SLOWER: u64 = 20;
/// Share of the nodes that a coordinator tells at once of a document that it has seen chosen. The others hear of it later.
const TOLD_AT_ONCE_PER_MILLE: u32 = 850;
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
            AtFront::Told(told) => self.told(front, *told),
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
        following.asking = 0;
        following.reports.clear();
        following.reports.resize_with(self.nodes.len(), || None);
        let view = self.view_of(front);
        let (members, is_joint) = (view.members, view.document.stage() == Stage::Joint);
        for node in 0..self.nodes.len() {
            self.ask_about_ring(front, node, Question::Probe);
        }
        if is_joint && front < DRIVERS {
            self.fronts[front].following.driving.verifying.forget_ballots();
            for node in members.iter() {
                self.ask_about_ring(front, node, Question::Ballots);
            }
        }
        let after = self.listen_us();
        self.at_front(front, after, AtFront::Decide);
    }

    fn end_ring_pass(&mut self, front: usize) {
        self.fronts[front].following.is_passing = false;
        let drives = front < DRIVERS;
        if !self.calm || drives && self.view_of(front).document.stage() != Stage::Settled {
            self.ring_pass_soon(front);
        }
        if drives && self.is_serving(front) {
            self.drive(front);
        }
    }

    /// Asks a node for its document, in order to take it or to tell the own one.
    pub(crate) fn compare_documents(&mut self, front: usize, node: usize) {
        let asking = &mut self.fronts[front].following.asking;
        if *asking >> node & 1 == 0 {
            *asking |= 1 << node;
            self.ask_about_ring(front, node, Question::Probe);
        }
    }

    fn ask_about_ring(&mut self, front: usize, node: usize, question: Question) {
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

    fn told(&mut self, front: usize, told: Told) {
        let wall_ms = self.wall_ms(self.fronts[front].offset_ms);
        if self.fronts[front].clock().observe(told.clock, wall_ms).is_err() {
            return;
        }
        let node = usize::from(told.node);
        self.fronts[front].following.asking &= !(1 << node);
        self.take_document(front, told.report.document);
        let view = self.view_of(front);
        let (own, is_member) = (view.id(), view.members.contains(node));
        if told.report.document < own && view.told.contains(node) && told.asked.question == Question::Probe {
            self.ask_about_ring(front, node, Question::Adopt);
        }
        if is_member && told.report.status.standing != Standing::Voting && !self.fronts[front].asks_again {
            self.node_pass_soon(front, ADMIT_WITHIN_US);
        }
        let following = &mut self.fronts[front].following;
        let is_current = told.asked.pass == following.pass;
        match told.asked.question {
            Question::Ballots => {
                if is_current && told.asked.under == own && told.report.status.standing == Standing::Voting {
                    following.driving.verifying.show(node, told.ballots);
                }
            }
            Question::Probe | Question::Adopt => {
                if told.report.document == own {
                    following.driving.verifying.hear(node, told.clock, &told.report.status);
                }
                if let Some(report) = following.reports.get_mut(node).filter(|_| is_current) {
                    *report = Some(told.report);
                }
            }
        }
    }

    /// A coordinator that has seen a document chosen takes it and tells the nodes.
    pub(super) fn announce(&mut self, front: usize, id: DocumentId) {
        self.take_document(front, id);
        for node in self.view_of(front).told.iter() {
            if self.calm || self.rng.per_mille(TOLD_AT_ONCE_PER_MILLE) {
                self.ask_about_ring(front, node, Question::Adopt);
            }
        }
    }

    /// A coordinator goes on under this document, if that is newer than its own.
    fn take_document(&mut self, front: usize, id: DocumentId) {
        let following = &mut self.fronts[front].following;
        if id <= following.document {
            return;
        }
        following.document = id;
        following.driving = Driving::default();
        self.note_begun(format_args!("f{front} takes {id:?}"));
        self.restart_upkeep(front);
        for to in self.leave_document(front) {
            let after = if self.rng.per_mille(500) { 0 } else { self.delay_us() };
            self.at_front(front, after, AtFront::Move { to });
        }
        if self.calm {
            self.ring_pass_soon(front);
        }
    }
}
