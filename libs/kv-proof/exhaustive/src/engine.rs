//! Stores every distinct part of a world once, under a number, and computes every distinct step once.
//!
//! The parts of a world (nodes, processes, coordinators, messages) have thousands of forms, which occur in millions of combinations. So a
//! world is an array of part numbers (the "collapse compression" of SPIN, Holzmann 1997). The state machines are pure functions, so they
//! run only for new combinations of parts; otherwise the stored result is used.

use std::collections::BTreeSet;

use register::proposer::Coordinator;
use register::{Ballot, Request, RequestId};

use crate::configuration::{Chore, Configuration, JUMP_MS};
use crate::fingerprint::{Fingerprint, Interner, Map};
use crate::history::{self, ClientAnswer, History};
use crate::message::{Body, Message, NOBODY};
use crate::node::Node;
use crate::process::{self, Process, ProcessEvent, ProcessOutput, Running, Timer};

/// The number of [`Process::NotBegun`].
pub(crate) const NOT_BEGUN: u32 = 0;
/// The number of [`Process::Ended`].
pub(crate) const ENDED: u32 = 1;
/// Takes the place of a coordinator's number when no process needs that coordinator any more.
pub(crate) const RETIRED: u32 = u32::MAX;
/// The first coordinator's clock, Unix milliseconds.
pub(crate) const EPOCH_MS: u64 = 1_700_000_000_000;
/// The first request id of the operations that settle a key. The ids of client operations start at 1.
const SETTLING: u64 = 100;

/// Takes the place of a step's number for the call of an operation.
const CALLED: u32 = u32::MAX;

/// An event for a process, with parts given by their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Input {
    /// An operation is called.
    Call,
    /// A chore begins, based on the record of this node.
    Begin(u32),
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
    /// The step changed nothing.
    pub(crate) nothing: bool,
    /// The step exceeded the bound of rounds.
    pub(crate) beyond: bool,
    /// A rule that the step violated.
    pub(crate) broken: Option<String>,
}

/// The effect of a request on a node, with parts given by their numbers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DecidedIds {
    pub(crate) node: u32,
    /// The answer; none if nobody awaits it.
    pub(crate) answer: Option<u32>,
    pub(crate) inert: bool,
    pub(crate) broken: bool,
}

#[derive(Debug)]
pub(crate) struct Engine<'a> {
    pub(crate) plan: &'a Configuration,
    pub(crate) messages: Interner<Message>,
    pub(crate) nodes: Interner<Node>,
    pub(crate) processes: Interner<Process>,
    pub(crate) coordinators: Interner<Coordinator>,
    pub(crate) histories: Interner<History>,
    asked: Map<(u32, u32), DecidedIds>,
    broken: Map<(u32, u32), String>,
    steps: Vec<Step>,
    by_cause: Map<StepInput, u32>,
    awaited: Map<(u32, u32), bool>,
    next_histories: Map<(u32, usize, u32), u32>,
    /// For each history: why it is not linearizable, if so.
    judged: Vec<Option<String>>,
    /// For each node: its last accepted ballot, and the fingerprint of its state.
    holds: Vec<Option<(Ballot, Fingerprint)>>,
}

impl<'a> Engine<'a> {
    pub(crate) fn new(plan: &'a Configuration) -> Self {
        let mut engine = Self {
            plan,
            messages: Interner::new(),
            nodes: Interner::new(),
            processes: Interner::new(),
            coordinators: Interner::new(),
            histories: Interner::new(),
            asked: Map::default(),
            broken: Map::default(),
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

    /// Applies the request to the node.
    pub(crate) fn ask(&mut self, node: u32, request: u32) -> DecidedIds {
        if let Some(asked) = self.asked.get(&(node, request)) {
            return *asked;
        }
        let message = self.messages.thing(request).clone();
        let Body::Request(question) = &message.body else {
            unreachable!("only requests are given to nodes");
        };
        let done = self.nodes.thing(node).ask(question);
        if let Some(broken) = done.broken.clone() {
            self.broken.insert((node, request), broken);
        }
        let answer = (message.from != NOBODY).then(|| self.messages.number(message.answered(done.reply)));
        let asked = DecidedIds {
            node: self.node(done.node),
            answer,
            inert: done.inert && (self.plan.drop_refused || question.is_read()),
            broken: done.broken.is_some(),
        };
        self.asked.insert((node, request), asked);
        asked
    }

    /// The rule that the node violated when it processed this request.
    pub(crate) fn rule_violated(&self, node: u32, request: u32) -> String {
        self.broken.get(&(node, request)).cloned().unwrap_or_default()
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
        let (round, rank) = (message.round, message.rank);
        let event = match &message.body {
            Body::Reply(reply) => ProcessEvent::Reply {
                round,
                rank,
                reply: reply.clone(),
            },
            Body::Request(_) if !running.is_told_of_failures() => return true,
            Body::Request(_) => ProcessEvent::NotDelivered { round, rank },
        };
        let mut probe = running.clone();
        let output = probe.handle(&mut process::coordinator(0, false), EPOCH_MS, event);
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

    fn take_step(&mut self, cause: StepInput) -> Step {
        let mut coordinator = self.coordinators.thing(cause.coordinator).clone();
        let begun = self.begin(cause);
        let Some((mut running, event)) = begun else {
            return Step::nothing(cause);
        };
        let at = self.coordinator_of(cause.place);
        let now_ms = EPOCH_MS + self.plan.clocks_ahead_ms[at] + if cause.jumped { JUMP_MS } else { 0 };
        let is_timer = matches!(event, ProcessEvent::Timer(_));
        let mut output = running.handle(&mut coordinator, now_ms, event);
        let mut sent = self.sent(cause.place, &running, &output);
        if output.chore_over == Some(true) {
            running = Running::settle(RequestId(SETTLING + cause.place as u64));
            output = running.handle(&mut coordinator, now_ms, ProcessEvent::Start);
            sent = self.sent(cause.place, &running, &output);
        }
        let ended = output.outcome.is_some() || output.chore_over.is_some();
        let verb = self.plan.operations.get(cause.place).map(|planned| planned.verb);
        let answer = match (&output.outcome, verb) {
            (Some(outcome), Some(verb)) => history::client_answer(verb, outcome).map(Some),
            (Some(register::proposer::Outcome::Corrupt { ballot }), None) => Err(format!("two states under {ballot}")),
            _ => Ok(None),
        };
        let beyond = output.rounds > self.plan.bounds.rounds;
        let quiet = output.is_nothing();
        let process = if ended {
            ENDED
        } else {
            self.processes.number(Process::Running(Box::new(running)))
        };
        let coordinator = self.coordinators.number(coordinator);
        let unchanged = process == cause.process || is_timer && self.differ_by_a_timer(cause.process, process);
        Step {
            nothing: quiet && coordinator == cause.coordinator && unchanged,
            process,
            coordinator,
            sent,
            broken: answer.as_ref().err().cloned(),
            answer: answer.unwrap_or_default(),
            beyond,
        }
    }

    /// The state machine that takes the step (a new one for a call), and the event for it.
    fn begin(&self, cause: StepInput) -> Option<(Running, ProcessEvent)> {
        let answered = |message: u32| {
            let message = self.messages.thing(message);
            (message.round, message.rank, &message.body)
        };
        let event = match cause.input {
            Input::Call | Input::Begin(_) => ProcessEvent::Start,
            Input::Timer(timer) => ProcessEvent::Timer(timer),
            Input::Reply(message) => match answered(message) {
                (round, rank, Body::Reply(reply)) => ProcessEvent::Reply {
                    round,
                    rank,
                    reply: reply.clone(),
                },
                _ => return None,
            },
            Input::NotDelivered(message) => {
                let (round, rank, _) = answered(message);
                ProcessEvent::NotDelivered { round, rank }
            }
        };
        let running = match (cause.input, self.processes.thing(cause.process)) {
            (Input::Call, _) => {
                let verb = self.plan.operations[cause.place].verb;
                Running::operation(verb.command(), RequestId(cause.place as u64 + 1))
            }
            (Input::Begin(node), _) => self.chore(cause.place, node)?,
            (_, Process::Running(running)) => Running::clone(running),
            _ => return None,
        };
        Some((running, event))
    }

    /// The chore that the node's record calls for, if any.
    fn chore(&self, place: usize, node: u32) -> Option<Running> {
        let (ballot, state) = self.nodes.thing(node).accepted()?;
        match self.plan.chores[place - self.plan.operations.len()] {
            Chore::HandOver => Some(Running::hand_over(ballot, state.clone())),
            Chore::Collect => Running::collect(ballot, state.clone()),
        }
    }

    fn sent(&mut self, place: usize, running: &Running, output: &ProcessOutput) -> Vec<u32> {
        let message = |(round, rank, request): &(u32, usize, Request)| Message {
            from: place,
            life: running.life,
            round: *round,
            rank: *rank,
            body: Body::Request(request.clone()),
        };
        let messages: Vec<_> = output.sends.iter().map(message).collect();
        messages
            .into_iter()
            .map(|message| self.messages.number(message))
            .collect()
    }

    /// True if the two processes differ only in their timers, as when a timer fires without any other effect.
    fn differ_by_a_timer(&self, before: u32, after: u32) -> bool {
        match (self.processes.thing(before), self.processes.thing(after)) {
            (Process::Running(before), Process::Running(after)) => before.is_same_machine(after),
            _ => false,
        }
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
    pub(crate) fn wrong_with(&self, history: u32) -> Option<&str> {
        self.judged[history as usize].as_deref()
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

impl Step {
    fn nothing(cause: StepInput) -> Self {
        Self {
            process: cause.process,
            coordinator: cause.coordinator,
            sent: Vec::new(),
            answer: None,
            nothing: true,
            beyond: false,
            broken: None,
        }
    }
}
