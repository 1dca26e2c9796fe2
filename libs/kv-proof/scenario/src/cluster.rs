//! The simulated cluster. Each action is one step, and passes one event to one state machine.

use register::paxos::proposer::Outcome;
use register::repair::hinted_handoff::Handoff;
use register::repair::refill::Refill;
use register::repair::tombstone_gc::{CollectTombstone, may_be_collected};
use register::{Key, Lists, Reply};

use crate::error::StepError;
use crate::history::History;
use crate::names::{HOMES, Lane, MessageId, NODES, NodeId, ProposerId};
use crate::narration::{self, Cause, Fault, Sentence};
use crate::network::{Network, Packet};
use crate::node::Node;
use crate::notation::Notation;
use crate::proposer::{Machine, Output, Proposer, Reaction, Timer, TimerKind};
use crate::script::{Action, Job};
use crate::switch::{self, Switch};
use crate::trace::{Fate, NodeState, Wait};
use crate::waiting::{self, Outage};

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) without: Option<Switch>,
    pub(crate) nodes: [Node; NODES],
    pub(crate) proposers: [Proposer; ProposerId::ALL.len()],
    pub(crate) network: Network,
    pub(crate) history: History,
    pub(crate) now_ms: u64,
    notation: Notation,
    step: usize,
}

impl Cluster {
    pub(crate) fn new(without: Option<Switch>) -> Self {
        Self {
            without,
            nodes: Default::default(),
            proposers: ProposerId::ALL.map(Proposer::new),
            network: Network::default(),
            history: History::default(),
            now_ms: 0,
            notation: Notation::default(),
            step: 0,
        }
    }

    pub(crate) fn node_states(&self) -> Vec<NodeState> {
        NodeId::ALL.map(|id| self.nodes[id.0].state(id, &self.notation)).into()
    }

    pub(crate) fn wait_of(&self, id: ProposerId) -> Option<Wait> {
        let proposer = &self.proposers[id.0];
        proposer.is_busy().then(|| waiting::explain(id, proposer, &self.network, self.outage(proposer), self.now_ms))
    }

    /// Only operations retry until they have a quorum. A repair job ends by itself.
    fn outage(&self, proposer: &Proposer) -> Option<Outage> {
        let key = proposer.key().filter(|_| matches!(proposer.machine(), Some(Machine::Operation(_))))?;
        Outage::of(key, &self.nodes, self.without)
    }

    /// Takes the next step. An error ends the run.
    pub(crate) fn apply(&mut self, action: &Action) -> Result<Sentence, StepError> {
        self.step += 1;
        match *action {
            Action::Request(client, ref request) => {
                self.admit(client)?;
                let machine = self.history.call(client, request, self.step, self.now_ms)?;
                Ok(self.start(client, &Cause::Request(request), &request.key, &machine))
            }
            Action::Retry(client) => {
                self.admit(client)?;
                let (request, machine) = self.history.retry(client, self.step)?;
                Ok(self.start(client, &Cause::Retry(&request), &request.key, &machine))
            }
            Action::Repair(job, ref key) => self.repair(job, key),
            Action::Deliver(id) => self.deliver(id),
            Action::Drop(id) => {
                self.network.in_flight(id)?;
                Ok(Fault::Dropped(self.network.end(id, Fate::Dropped, self.step)).sentence())
            }
            Action::Replay(id) => {
                let packet = self.network.replayable(id)?;
                self.expect_up(packet.node)?;
                // No connection waits for a second reply.
                let (_, sentence) = self.serve(&packet);
                Ok(sentence.replayed(id))
            }
            Action::Crash(Lane::Node(node)) => {
                self.expect_up(node)?;
                self.nodes[node.0].is_down = true;
                Ok(Fault::NodeCrashed(node).sentence())
            }
            Action::Crash(Lane::Proposer(id)) => self.crash_proposer(id),
            Action::Restart(node) if !self.nodes[node.0].is_down => Err(StepError::NodeUp(node)),
            Action::Restart(node) => {
                self.nodes[node.0].is_down = false;
                Ok(Fault::Restarted(node).sentence())
            }
            Action::Damage(node, ref key) if self.nodes[node.0].record(key).is_none() => {
                Err(StepError::NoRecord { node, key: key.clone() })
            }
            Action::Damage(node, ref key) => {
                self.nodes[node.0].damage(key);
                Ok(Fault::Damaged(node, key).sentence())
            }
            Action::Timeout(id) => self.fire_timer(id, self.proposers[id.0].next_timer()),
            Action::Deadline(id) => {
                let proposer = &self.proposers[id.0];
                self.fire_timer(id, proposer.timer(TimerKind::Deadline).or(proposer.next_timer()))
            }
            Action::Wait { ms } => {
                self.advance_clock(self.now_ms + ms);
                Ok(Fault::Paused { ms }.sentence())
            }
        }
    }

    /// The job's state machine, if a running node has a record that needs it. kvfront finds such records by listing the nodes.
    pub(crate) fn job(&self, job: Job, key: &Key) -> Option<Machine> {
        let up = |id: NodeId| Some(&self.nodes[id.0]).filter(|node| !node.is_down);
        match job {
            Job::Handoff => {
                let (ballot, state) = up(NodeId::SPARE)?.accepted(key)?;
                Some(Machine::Handoff(Handoff::new(ballot, state, HOMES, NodeId::SPARE.0, NODES)))
            }
            Job::Collect => {
                let copies = NodeId::ALL.into_iter().filter_map(|id| up(id)?.accepted(key));
                let tombstones = copies.filter(|(ballot, state)| may_be_collected(key, *ballot, state));
                let (ballot, state) = tombstones.max_by_key(|(ballot, _)| *ballot)?;
                Some(Machine::Collect(CollectTombstone::new(ballot, state, NODES)))
            }
            Job::Restore(id) => {
                let bound = up(id)?.damage_bound(key)?;
                Some(Machine::Restore(Refill::of_damaged(bound, Lists::one(HOMES, NODES), id.0)))
            }
        }
    }

    fn repair(&mut self, job: Job, key: &Key) -> Result<Sentence, StepError> {
        if !self.history.keys.contains(key) {
            return Err(StepError::UnknownKey { key: key.clone() });
        }
        self.admit(ProposerId::REPAIR)?;
        Ok(match self.job(job, key) {
            Some(machine) => self.start(ProposerId::REPAIR, &Cause::Job(job), key, &machine),
            None => narration::nothing_to_repair(job, key),
        })
    }

    fn expect_up(&self, node: NodeId) -> Result<(), StepError> {
        if self.nodes[node.0].is_down {
            return Err(StepError::NodeDown(node));
        }
        Ok(())
    }

    /// Admits a new request or job. The clock ticks, so that a later request gets a higher ballot.
    fn admit(&mut self, id: ProposerId) -> Result<(), StepError> {
        if let Some(wait) = self.wait_of(id) {
            return Err(StepError::Busy { id, wait: Box::new(wait) });
        }
        self.advance_clock(self.now_ms + 1);
        Ok(())
    }

    fn advance_clock(&mut self, to_ms: u64) {
        self.now_ms = self.now_ms.max(to_ms);
        self.history.expire_leases(self.step, self.now_ms);
    }

    fn start(&mut self, id: ProposerId, cause: &Cause<'_>, key: &Key, machine: &Machine) -> Sentence {
        self.drive(id, cause, &|proposer, now_ms| proposer.start(key.clone(), machine.clone(), now_ms))
    }

    fn crash_proposer(&mut self, id: ProposerId) -> Result<Sentence, StepError> {
        if !self.proposers[id.0].is_busy() {
            return Err(StepError::Idle { id, consequence: "so a crash would change nothing" });
        }
        self.proposers[id.0].crash();
        let reason = "the coordinator crashed".to_owned();
        self.history.respond(id, &Outcome::Unknown { reason }, self.step);
        Ok(Fault::ProposerCrashed(id).sentence())
    }

    fn fire_timer(&mut self, id: ProposerId, timer: Option<Timer>) -> Result<Sentence, StepError> {
        let timer = timer.ok_or(StepError::Idle { id, consequence: "and so no timer" })?;
        self.advance_clock(timer.due_ms);
        Ok(self.drive(id, &Cause::Timer(timer.kind), &|proposer, now_ms| proposer.fire(timer, now_ms)))
    }

    fn deliver(&mut self, id: MessageId) -> Result<Sentence, StepError> {
        let mut packet = self.network.in_flight(id)?;
        let is_refused = packet.reply.is_none() && self.nodes[packet.node.0].is_down;
        let fate = if is_refused { Fate::NodeDown } else { Fate::Delivered };
        let label = self.network.end(id, fate, self.step).label.clone();
        let cause = match packet.reply {
            Some(_) => Cause::Reply(packet.node, &label),
            None if is_refused => Cause::NodeDown(packet.node),
            None => {
                let (reply, sentence) = self.serve(&packet);
                let label = self.notation.reply(&packet.key, &reply);
                packet.reply = Some(reply);
                self.network.send(packet, label, self.step);
                return Ok(sentence);
            }
        };
        Ok(self.drive(packet.proposer, &cause, &|proposer, now_ms| proposer.receive(&packet, now_ms)))
    }

    /// Passes a request to its node's acceptor.
    fn serve(&mut self, packet: &Packet) -> (Reply, Sentence) {
        let Packet { key, request, .. } = packet;
        let node = &mut self.nodes[packet.node.0];
        let decision = switch::run_without(self.without, || node.decide(key, request));
        let analysis = switch::analyze(self.without, || node.decide(key, request));
        let sentence = narration::of_acceptor(packet, node.record(key), &decision, &self.notation);
        node.commit(key, request, decision.change);
        (decision.reply, sentence.with_analysis(analysis))
    }

    /// Passes an event to a proposer, and sends its messages and its response.
    fn drive(&mut self, id: ProposerId, cause: &Cause<'_>, event: &dyn Fn(&mut Proposer, u64) -> Output) -> Sentence {
        let before = self.proposers[id.0].clone();
        let output = switch::run_without(self.without, || event(&mut self.proposers[id.0], self.now_ms));
        let analysis = switch::analyze(self.without, || event(&mut before.clone(), self.now_ms));
        for packet in &output.sent {
            self.notation.observe(&packet.request);
            let label = self.notation.request(&packet.key, &packet.request);
            self.network.send(packet.clone(), label, self.step);
        }
        let mut cause = cause;
        if let Reaction::Responds(outcome) = &output.reaction {
            self.history.respond(id, outcome, self.step);
            if before.is_overdue(self.now_ms) {
                cause = &Cause::Timer(TimerKind::Deadline);
            }
        }
        let machine = before.machine().or(self.proposers[id.0].machine());
        let has_failed = matches!(
            output.reaction,
            Reaction::BacksOff | Reaction::Responds(Outcome::Unavailable { .. } | Outcome::Unknown { .. })
        );
        let outage = self.outage(&before).filter(|_| has_failed);
        narration::of_proposer(id, machine, cause, &output, &self.notation).with_outage(outage).with_analysis(analysis)
    }
}
