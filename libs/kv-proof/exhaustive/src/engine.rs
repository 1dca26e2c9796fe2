//! Stores every distinct part of a world once, under a number, and computes every distinct step once.
//!
//! The parts of a world (nodes, processes, coordinators, messages) have thousands of states, which occur in millions of combinations. So a
//! world is an array of part numbers (the "collapse compression" of SPIN, Holzmann 1997). The state machines are pure functions, so they
//! run only for new combinations of parts; otherwise the stored result is used.

use std::collections::BTreeSet;
use std::sync::Arc;

use register::Ballot;
use register::paxos::proposer::Coordinator;
use register::reconfiguration::Document;

use crate::configuration::Configuration;
use crate::documents::Placement;
use crate::error::SafetyError;
use crate::fingerprint::{Fingerprint, Interner, Map};
use crate::history::{ClientResult, History};
use crate::message::{Body, Message, NO_SENDER};
use crate::mistake::Mistake;
use crate::mover::state::Mover;
use crate::node::Node;
use crate::process::{self, ENDED, NOT_BEGUN, Process, Timer};
use crate::succession;

/// The first coordinator's clock, Unix milliseconds.
pub(crate) const EPOCH_MS: u64 = 1_700_000_000_000;

/// Takes the place of a step's number for the call of an operation.
const CALLED: u32 = u32::MAX;

/// An event for a process, with parts given by their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Input {
    /// An operation is called.
    Call,
    /// A background task begins, based on the record of this node if it needs one.
    Begin(Option<u32>),
    /// An operation goes on under the document of this number.
    Move(u8),
    /// This response arrives.
    Reply(u32),
    /// This request did not reach its node.
    NotDelivered(u32),
    Timer(Timer),
}

/// Everything that the result of a step depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct StepInput {
    pub(crate) slot: usize,
    pub(crate) process: u32,
    pub(crate) coordinator: u32,
    /// The coordinator's clock has jumped.
    pub(crate) jumped: bool,
    pub(crate) input: Input,
}

/// The result of a step.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    pub(crate) process: u32,
    pub(crate) coordinator: u32,
    pub(crate) sent: Vec<u32>,
    pub(crate) response: Option<ClientResult>,
    /// The step has brought the key to both quorums of the joint document of this number.
    pub(crate) transferred_under: Option<u8>,
    /// The step changed nothing.
    pub(crate) nothing: bool,
    /// The step exceeded the bound of rounds.
    pub(crate) beyond: bool,
    /// A rule that the step violated.
    pub(crate) violation: Option<SafetyError>,
}

/// The effect of a request on a node, with parts given by their numbers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DecidedIds {
    pub(crate) node: u32,
    /// The response; none if no process awaits it.
    pub(crate) response: Option<u32>,
    pub(crate) is_no_op: bool,
    pub(crate) is_violation: bool,
}

#[derive(Debug)]
pub(crate) struct Engine<'a> {
    pub(crate) plan: &'a Configuration,
    pub(crate) mistake: Option<Mistake>,
    /// For each ring document, from document 1 on.
    placements: Vec<Placement>,
    pub(crate) messages: Interner<Message>,
    pub(crate) nodes: Interner<Node>,
    pub(crate) processes: Interner<Process>,
    pub(crate) coordinators: Interner<Coordinator>,
    pub(crate) histories: Interner<History>,
    pub(crate) documents: Interner<Arc<Document>>,
    pub(crate) movers: Interner<Mover>,
    pub(crate) after_adoption: Map<(u32, usize, u32), u32>,
    pub(crate) after_inspection: Map<(u32, usize, u32), u32>,
    pub(crate) after_transfer: Map<u32, u32>,
    decided: Map<(u32, u32), DecidedIds>,
    node_violations: Map<(u32, u32), SafetyError>,
    steps: Vec<Step>,
    by_cause: Map<StepInput, u32>,
    awaited: Map<(u32, u32), bool>,
    next_histories: Map<(u32, usize, u32), u32>,
    /// For each history: why it is not linearizable, if so.
    history_violations: Vec<Option<SafetyError>>,
    /// For each node: its last accepted ballot, and the fingerprint of its state.
    holds: Vec<Option<(Ballot, Fingerprint)>>,
}

impl<'a> Engine<'a> {
    pub(crate) fn new(plan: &'a Configuration, mistake: Option<Mistake>) -> Self {
        let mut engine = Self {
            plan,
            mistake,
            placements: succession::placements(&plan.ring.steps).expect("the steps were validated"),
            messages: Interner::new(),
            nodes: Interner::new(),
            processes: Interner::new(),
            coordinators: Interner::new(),
            histories: Interner::new(),
            documents: Interner::new(),
            movers: Interner::new(),
            after_adoption: Map::default(),
            after_inspection: Map::default(),
            after_transfer: Map::default(),
            decided: Map::default(),
            node_violations: Map::default(),
            steps: Vec::new(),
            by_cause: Map::default(),
            awaited: Map::default(),
            next_histories: Map::default(),
            history_violations: Vec::new(),
            holds: Vec::new(),
        };
        let first = [Process::NotBegun, Process::Ended].map(|process| engine.processes.number(process));
        assert_eq!(first, [NOT_BEGUN, ENDED]);
        engine
    }

    /// The coordinator that runs a process. Chores belong to the last one.
    pub(crate) fn coordinator_of(&self, slot: usize) -> usize {
        let last = self.plan.clocks_ahead_ms.len() - 1;
        self.plan.operations.get(slot).map_or(last, |planned| planned.coordinator)
    }

    /// The key's nodes under the document of this number.
    pub(crate) fn placement(&self, document: u8) -> &Placement {
        &self.placements[usize::from(document) - 1]
    }

    /// Whether a node in this state rejects the request because of its document. It will then do so for ever.
    pub(crate) fn rejects(&self, node: u32, request: &Message) -> bool {
        request.document < self.nodes.get(node).document() && self.mistake != Some(Mistake::OldMessagesTaken)
    }

    pub(crate) fn node(&mut self, node: Node) -> u32 {
        let holds = node.accepted().map(|(ballot, state)| (ballot, Fingerprint::of_debug(state)));
        let number = self.nodes.number(node);
        if number as usize == self.holds.len() {
            self.holds.push(holds);
        }
        number
    }

    /// True if the two nodes hold different states under the same ballot.
    pub(crate) fn contradict(&self, a: u32, b: u32) -> bool {
        match (self.holds[a as usize], self.holds[b as usize]) {
            (Some((ballot, state)), Some((other, other_state))) => ballot == other && state != other_state,
            _ => false,
        }
    }

    /// Applies the request to the node, which must have adopted the request's document.
    pub(crate) fn decide(&mut self, node: u32, request: u32) -> DecidedIds {
        if let Some(decided) = self.decided.get(&(node, request)) {
            return *decided;
        }
        let message = self.messages.get(request).clone();
        let Body::Request(body) = &message.body else {
            unreachable!("only requests are given to nodes");
        };
        let mut decided = DecidedIds { node, response: None, is_no_op: true, is_violation: false };
        let mut response = Body::Rejected;
        if !self.rejects(node, &message) {
            let done = self.nodes.get(node).decide(body);
            decided.node = self.node(done.node);
            decided.is_no_op = done.is_no_op && (self.plan.drop_refused || body.is_read());
            decided.is_violation = done.violation.is_some();
            self.node_violations.extend(done.violation.map(|rule| ((node, request), rule)));
            response = Body::Reply(done.reply);
        }
        decided.response = (message.from != NO_SENDER).then(|| self.messages.number(message.response(response)));
        self.decided.insert((node, request), decided);
        decided
    }

    /// The rule that the node violated when it processed this request. [`DecidedIds::is_violation`] must be set.
    pub(crate) fn rule_violated(&self, node: u32, request: u32) -> SafetyError {
        self.node_violations[&(node, request)].clone()
    }

    /// Whether the process still awaits this response, or the response to this request. If it does not, it never will again: a machine's
    /// round numbers only grow, and it takes one response per node and round.
    pub(crate) fn awaits(&mut self, process: u32, message: u32) -> bool {
        if process == ENDED {
            return false;
        }
        if let Some(awaited) = self.awaited.get(&(process, message)) {
            return *awaited;
        }
        let awaited = self.is_awaited(process, self.messages.get(message));
        self.awaited.insert((process, message), awaited);
        awaited
    }

    fn is_awaited(&self, process: u32, message: &Message) -> bool {
        let Process::Running(running) = self.processes.get(process) else {
            return false;
        };
        if running.machine_number != message.machine_number {
            return false;
        }
        if message.is_request() && !running.handles_failures() {
            return true;
        }
        let mut probe = running.clone();
        let output = probe.handle(&mut process::coordinator(0, false), EPOCH_MS, message.event());
        !output.is_nothing() || Fingerprint::of_debug(&probe) != Fingerprint::of_debug(running)
    }

    /// The number of the step with this input.
    pub(crate) fn step(&mut self, cause: StepInput) -> u32 {
        if let Some(step) = self.by_cause.get(&cause) {
            return *step;
        }
        let step = self.take_step(cause);
        let number = u32::try_from(self.steps.len()).expect("fewer than 2^32 steps fit into memory");
        self.steps.push(step);
        self.by_cause.insert(cause, number);
        number
    }

    pub(crate) fn taken(&self, step: u32) -> &Step {
        &self.steps[step as usize]
    }

    pub(crate) fn call(&mut self, history: u32, slot: usize) -> u32 {
        if let Some(called) = self.next_histories.get(&(history, slot, CALLED)) {
            return *called;
        }
        let called = self.histories.get(history).call(slot);
        let number = self.intern_history(called);
        self.next_histories.insert((history, slot, CALLED), number);
        number
    }

    pub(crate) fn may_end(&mut self, history: u32) -> u32 {
        let ending = self.histories.get(history).may_end();
        self.intern_history(ending)
    }

    /// The history after a step that responded to a client.
    pub(crate) fn with_response(&mut self, history: u32, slot: usize, step: u32) -> u32 {
        if let Some(after) = self.next_histories.get(&(history, slot, step)) {
            return *after;
        }
        let before = self.histories.get(history);
        let after = self.taken(step).response.map_or(*before, |response| before.with_response(slot, response));
        let number = self.intern_history(after);
        self.next_histories.insert((history, slot, step), number);
        number
    }

    pub(crate) fn intern_history(&mut self, history: History) -> u32 {
        let number = self.histories.number(history);
        if number as usize == self.history_violations.len() {
            self.history_violations.push(history.check(self.plan).err());
        }
        number
    }

    /// Why this history is not linearizable, if so.
    pub(crate) fn history_violation(&self, history: u32) -> Option<&SafetyError> {
        self.history_violations[history as usize].as_ref()
    }

    pub(crate) fn all_histories(&self) -> BTreeSet<String> {
        let histories = (0..self.history_violations.len()).filter_map(|number| u32::try_from(number).ok());
        histories.map(|number| self.histories.get(number).line(self.plan)).collect()
    }

    /// The numbers of distinct nodes, processes and messages.
    pub(crate) fn forms(&self) -> (usize, usize, usize) {
        (self.nodes.len(), self.processes.len(), self.messages.len())
    }
}
