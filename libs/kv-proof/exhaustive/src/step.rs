//! Computes one step of a process by running its state machine.

use register::command::Command;
use register::paxos::proposer::Outcome;
use register::reconfiguration::Verification;
use register::{Request, RequestId};

use crate::configuration::{Chore, JUMP_MS};
use crate::engine::{EPOCH_MS, Engine, Input, Step, StepInput};
use crate::error::SafetyError;
use crate::history;
use crate::message::{Body, Message};
use crate::mistake::Mistake;
use crate::node::violated_invariant;
use crate::process::{ENDED, Process, ProcessEvent, ProcessOutput, Running};

/// The first request id of the operations of chores. The ids of client operations start at 1.
const SETTLING: u64 = 100;

impl Engine<'_> {
    pub(crate) fn take_step(&mut self, cause: StepInput) -> Step {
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
        let carries = self
            .plan
            .chore(cause.place)
            .is_some_and(|planned| planned.chore == Chore::Carry);
        // The get that carries the key comes first, and the settling second.
        let is_get = carries && running.life == 1;
        let is_not_carried = is_get
            && output
                .outcome
                .as_ref()
                .is_some_and(|get| !Verification::is_carried_by(get));
        let is_corrupt = matches!(output.outcome, Some(Outcome::Corrupt { .. }));
        if output.chore_over == Some(true) || is_not_carried && !is_corrupt {
            running = Running::settle(request_of_chore(cause.place), self.placement(running.document));
            output = running.handle(&mut coordinator, now_ms, ProcessEvent::Start);
            sent = self.sent(cause.place, &running, &output);
        }
        let ended = output.outcome.is_some() || output.chore_over.is_some();
        let verb = self.plan.operations.get(cause.place).map(|planned| planned.verb);
        let answer = match (&output.outcome, verb) {
            (Some(outcome), Some(verb)) => history::client_answer(verb, outcome).map(Some),
            (Some(Outcome::Corrupt { ballot }), None) => Err(SafetyError::CorruptOutcome(*ballot)),
            _ => Ok(None),
        };
        let is_answered = matches!(output.outcome, Some(Outcome::Answered { .. }));
        let carried_under = (carries && is_answered).then_some(running.document);
        let beyond = output.rounds > self.plan.rounds_of(cause.place);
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
            broken: violated_invariant().or_else(|| answer.as_ref().err().cloned()),
            answer: answer.unwrap_or_default(),
            carried_under,
            beyond,
        }
    }

    /// The state machine that takes the step (a new one for a call), and the event for it.
    fn begin(&self, cause: StepInput) -> Option<(Running, ProcessEvent)> {
        let placement = |number| {
            self.placement(number)
                .suspecting(self.plan.unreachable_for(cause.place))
        };
        let event = match cause.input {
            Input::Call | Input::Begin(_) => ProcessEvent::Start,
            Input::Timer(timer) => ProcessEvent::Timer(timer),
            Input::Reply(message) | Input::NotDelivered(message) => self.messages.thing(message).event(),
            Input::Move(number) if self.mistake == Some(Mistake::OperationCrossesRings) => ProcessEvent::Cross(number),
            Input::Move(number) => ProcessEvent::Move(placement(number)),
        };
        let running = match (cause.input, self.processes.thing(cause.process)) {
            (Input::Call, _) => {
                let planned = &self.plan.operations[cause.place];
                let request = RequestId(cause.place as u64 + 1);
                Running::operation(planned.verb.command(), request, &placement(planned.document))
            }
            (Input::Begin(node), _) => self.chore(cause.place, node)?,
            (_, Process::Running(running)) => Running::clone(running),
            _ => return None,
        };
        Some((running, event))
    }

    /// The chore of this place, unless it needs a record that the node does not have.
    fn chore(&self, place: usize, node: Option<u32>) -> Option<Running> {
        let planned = self.plan.chore(place)?;
        let at = self.placement(planned.document);
        let record = node.and_then(|node| self.nodes.thing(node).accepted());
        match planned.chore {
            Chore::HandOver => record.map(|(ballot, state)| Running::hand_over(ballot, state.clone(), at)),
            Chore::Collect => record.and_then(|(ballot, state)| Running::collect(ballot, state.clone(), at)),
            Chore::Copy => Some(Running::copy(at)),
            Chore::Carry => Some(Running::operation(Command::Get, request_of_chore(place), at)),
        }
    }

    fn sent(&mut self, place: usize, running: &Running, output: &ProcessOutput) -> Vec<u32> {
        let message = |(round, rank, request): &(u32, usize, Request)| Message {
            from: place,
            life: running.life,
            round: *round,
            rank: *rank,
            node: running.nodes[*rank],
            document: running.document,
            body: Body::Request(request.clone()),
        };
        let unreachable = self.plan.unreachable_for(place);
        let messages: Vec<_> = output.sends.iter().map(message).collect();
        messages
            .into_iter()
            .filter(|message| !unreachable.contains(&message.node))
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
}

const fn request_of_chore(place: usize) -> RequestId {
    RequestId(SETTLING + place as u64)
}

impl Step {
    fn nothing(cause: StepInput) -> Self {
        Self {
            process: cause.process,
            coordinator: cause.coordinator,
            sent: Vec::new(),
            answer: None,
            carried_under: None,
            nothing: true,
            beyond: false,
            broken: None,
        }
    }
}
