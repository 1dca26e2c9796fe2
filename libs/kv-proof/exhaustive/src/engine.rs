//! Stores every distinct part of a world once, under a number, and computes every distinct step once.
//!
//! The parts of a world (nodes, processes, coordinators, messages) have thousands of forms, which occur in millions of combinations. So a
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
use crate::history::{ClientAnswer, History};
use crate::message::{Body, Message, NOBODY};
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
    /// A chore begins, based on the record of this node if it needs one.
    Begin(Option<u32>),
    /// An operation goes on under the document of this number.
    Move(u8),
    /// This answer arrives.
    Reply(u32),
    /// This request did not reach its node.
    NotDelivered(u32),
    Timer(Timer),
}

/// Everything that the result of a step depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct StepInput {
    pub(crate) place: usize,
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
    pub(crate) answer: Option<ClientAnswer>,
    /// The step has brought the key to both quorums of the joint document of this number.
    pub(crate) carried_under: Option<u8>,
    /// The step changed nothing.
    pub(crate) nothing: bool,
    /// The step exceeded the bound of rounds.
    pub(crate) beyond: bool,
    /// A rule that the step violated.
    pub(crate) broken: Option<SafetyError>,
}

/// The effect of a request on a node, with parts given by their numbers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DecidedIds {
    pub(crate) node: u32,
    /// The answer; none if nobody awaits it.
    pub(crate) answer: Option<u32>,
    pub(crate) inert: bool,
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
    pub(crate) after_telling: Map<(u32, usize, u32), u32>,
    pub(crate) after_looking: Map<(u32, usize, u32), u32>,
    pub(crate) after_carrying: Map<u32, u32>,
    asked: Map<(u32, u32), DecidedIds>,
    node_violations: Map<(u32, u32), SafetyError>,
    steps: Vec<Step>,
    by_cause: Map<StepInput, u32>,
    awaited: Map<(u32, u32), bool>,
    next_histories: Map<(u32, usize, u32), u32>,
    /// For each history: why it is not linearizable, if so.
    judged: Vec<Option<SafetyError>>,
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
            after_telling: Map::default(),
            after_looking: Map::default(),
            after_carrying: Map::default(),
            asked: Map::default(),
            node_violations: Map::default(),
            steps: Vec::new(),
            by_cause: Map::default(),
            awaited: Map::default(),
            next_histories: Map::default(),
            judged: Vec::new(),
            holds: Vec::new(),
        };
        let first = [Process::NotBegun, Process::Ended].map(|process| engine.processes.number(process));
        assert_eq!(first, [NOT_BEGUN, ENDED]);
        engine
    }

    /// The coordinator that runs a process. Chores belong to the last one.
    pub(crate) fn coordinator_of(&self, place: usize) -> usize {
        let last = self.plan.clocks_ahead_ms.len() - 1;
        self.plan
            .operations
            .get(place)
            .map_or(last, |planned| planned.coordinator)
    }

    /// The key's nodes under the document of this number.
    pub(crate) fn placement(&self, document: u8) -> &Placement {
        &self.placements[usize::from(document) - 1]
    }

    /// Whether a node of this form rejects the request because of its document. It will then do so for ever.
    pub(crate) fn rejects(&self, node: u32, request: &Message) -> bool {
        request.document < self.nodes.thing(node).document() && self.mistake != Some(Mistake::OldMessagesTaken)
    }

    pub(crate) fn node(&mut self, node: Node) -> u32 {
        let holds = node
            .accepted()
            .map(|(ballot, state)| (ballot, Fingerprint::of_form(state)));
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

    /// Applies the request to the node, which must have been told the request's document.
    pub(crate) fn ask(&mut self, node: u32, request: u32) -> DecidedIds {
        if let Some(asked) = self.asked.get(&(node, request)) {
            return *asked;
        }
        let message = self.messages.thing(request).clone();
        let Body::Request(question) = &message.body else {
            unreachable!("only requests are given to nodes");
        };
        let mut asked = DecidedIds {
            node,
            answer: None,
            inert: true,
            is_violation: false,
        };
        let mut answer = Body::Rejected;
        if !self.rejects(node, &message) {
            let done = self.nodes.thing(node).ask(question);
            asked.node = self.node(done.node);
            asked.inert = done.inert && (self.plan.drop_refused || question.is_read());
            asked.is_violation = done.broken.is_some();
            self.node_violations
                .extend(done.broken.map(|rule| ((node, request), rule)));
            answer = Body::Reply(done.reply);
        }
        asked.answer = (message.from != NOBODY).then(|| self.messages.number(message.answered(answer)));
        self.asked.insert((node, request), asked);
        asked
    }

    /// The rule that the node violated when it processed this request. [`DecidedIds::is_violation`] must be set.
    pub(crate) fn rule_violated(&self, node: u32, request: u32) -> SafetyError {
        self.node_violations[&(node, request)].clone()
    }

    /// Whether the process still awaits this answer, or the answer to this request. If it does not, it never will again: a machine's round
    /// numbers only grow, and it takes one answer per node and round.
    pub(crate) fn awaits(&mut self, process: u32, message: u32) -> bool {
        if process == ENDED {
            return false;
        }
        if let Some(awaited) = self.awaited.get(&(process, message)) {
            return *awaited;
        }
        let awaited = self.is_awaited(process, self.messages.thing(message));
        self.awaited.insert((process, message), awaited);
        awaited
    }

    fn is_awaited(&self, process: u32, message: &Message) -> bool {
        let Process::Running(running) = self.processes.thing(process) else {
            return false;
        };
        if running.life != message.life {
            return false;
        }
        if message.is_request() && !running.is_told_of_failures() {
            return true;
        }
        let mut probe = running.clone();
        let output = probe.handle(&mut process::coordinator(0, false), EPOCH_MS, message.event());
        !output.is_nothing() || Fingerprint::of_form(&probe) != Fingerprint::of_form(running)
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

    pub(crate) fn call(&mut self, history: u32, place: usize) -> u32 {
        if let Some(called) = self.next_histories.get(&(history, place, CALLED)) {
            return *called;
        }
        let called = self.histories.thing(history).call(place);
        let number = self.judged_number(called);
        self.next_histories.insert((history, place, CALLED), number);
        number
    }

    pub(crate) fn may_end(&mut self, history: u32) -> u32 {
        let ending = self.histories.thing(history).may_end();
        self.judged_number(ending)
    }

    /// The history after a step that answered a client.
    pub(crate) fn with_answer(&mut self, history: u32, place: usize, step: u32) -> u32 {
        if let Some(answer) = self.next_histories.get(&(history, place, step)) {
            return *answer;
        }
        let before = self.histories.thing(history);
        let answer = self
            .taken(step)
            .answer
            .map_or(*before, |answer| before.with_answer(place, answer));
        let number = self.judged_number(answer);
        self.next_histories.insert((history, place, step), number);
        number
    }

    pub(crate) fn judged_number(&mut self, history: History) -> u32 {
        let number = self.histories.number(history);
        if number as usize == self.judged.len() {
            self.judged.push(history.judge(self.plan).err());
        }
        number
    }

    /// Why this history is not linearizable, if so.
    pub(crate) fn wrong_with(&self, history: u32) -> Option<&SafetyError> {
        self.judged[history as usize].as_ref()
    }

    pub(crate) fn all_histories(&self) -> BTreeSet<String> {
        let histories = (0..self.judged.len()).filter_map(|number| u32::try_from(number).ok());
        histories
            .map(|number| self.histories.thing(number).line(self.plan))
            .collect()
    }

    /// The numbers of distinct nodes, processes and messages.
    pub(crate) fn forms(&self) -> (usize, usize, usize) {
        (self.nodes.len(), self.processes.len(), self.messages.len())
    }
}
