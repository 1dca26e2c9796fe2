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

/// The first request id of the operations of background tasks. The ids of client operations start at 1.
const SETTLING: u64 = 100;

impl Engine<'_> {
    pub(crate) fn take_step(&mut self, cause: StepInput) -> Step {
        let mut coordinator = self.coordinators.get(cause.coordinator).clone();
        let begun = self.begin(cause);
        let Some((mut running, event)) = begun else {
            return Step::nothing(cause);
        };
        let at = self.coordinator_of(cause.slot);
        let now_ms = EPOCH_MS + self.plan.clocks_ahead_ms[at] + if cause.jumped { JUMP_MS } else { 0 };
        let is_timer = matches!(event, ProcessEvent::Timer(_));
        let mut output = running.handle(&mut coordinator, now_ms, event);
        let mut sent = self.sent(cause.slot, &running, &output);
        let transfers = self.plan.chore(cause.slot).is_some_and(|planned| planned.chore == Chore::Carry);
        // The get that carries the key comes first, and the settling second.
        let is_get = transfers && running.machine_number == 1;
        let is_not_transferred = is_get && output.outcome.as_ref().is_some_and(|get| !Verification::is_carried_by(get));
        let is_corrupt = matches!(output.outcome, Some(Outcome::Corrupt { .. }));
        if output.task_ended == Some(true) || is_not_transferred && !is_corrupt {
            running = Running::settle(request_of_task(cause.slot), self.placement(running.document));
            output = running.handle(&mut coordinator, now_ms, ProcessEvent::Start);
            sent = self.sent(cause.slot, &running, &output);
        }
        let ended = output.outcome.is_some() || output.task_ended.is_some();
        let verb = self.plan.operations.get(cause.slot).map(|planned| planned.verb);
        let response = match (&output.outcome, verb) {
            (Some(outcome), Some(verb)) => history::client_result(verb, outcome).map(Some),
            (Some(Outcome::Corrupt { ballot }), None) => Err(SafetyError::CorruptOutcome(*ballot)),
            _ => Ok(None),
        };
        let succeeded = matches!(output.outcome, Some(Outcome::Answered { .. }));
        let transferred_under = (transfers && succeeded).then_some(running.document);
        let beyond = output.rounds > self.plan.rounds_of(cause.slot);
        let quiet = output.is_nothing();
        let process = if ended { ENDED } else { self.processes.number(Process::Running(Box::new(running))) };
        let coordinator = self.coordinators.number(coordinator);
        let unchanged = process == cause.process || is_timer && self.differ_by_a_timer(cause.process, process);
        Step {
            nothing: quiet && coordinator == cause.coordinator && unchanged,
            process,
            coordinator,
            sent,
            violation: violated_invariant().or_else(|| response.as_ref().err().cloned()),
            response: response.unwrap_or_default(),
            transferred_under,
            beyond,
        }
    }

    /// The state machine that takes the step (a new one for a call), and the event for it.
    fn begin(&self, cause: StepInput) -> Option<(Running, ProcessEvent)> {
        let placement = |number| self.placement(number).suspecting(self.plan.unreachable_for(cause.slot));
        let event = match cause.input {
            Input::Call | Input::Begin(_) => ProcessEvent::Start,
            Input::Timer(timer) => ProcessEvent::Timer(timer),
            Input::Reply(message) | Input::NotDelivered(message) => self.messages.get(message).event(),
            Input::Move(number) if self.mistake == Some(Mistake::OperationCrossesRings) => ProcessEvent::Cross(number),
            Input::Move(number) => ProcessEvent::Move(placement(number)),
        };
        let running = match (cause.input, self.processes.get(cause.process)) {
            (Input::Call, _) => {
                let planned = &self.plan.operations[cause.slot];
                let request = RequestId(cause.slot as u64 + 1);
                Running::operation(planned.verb.command(), request, &placement(planned.document))
            }
            (Input::Begin(node), _) => self.chore(cause.slot, node)?,
            (_, Process::Running(running)) => Running::clone(running),
            _ => return None,
        };
        Some((running, event))
    }

    /// The background task in this slot, unless it needs a record that the node does not have.
    fn chore(&self, slot: usize, node: Option<u32>) -> Option<Running> {
        let planned = self.plan.chore(slot)?;
        let at = self.placement(planned.document);
        let record = node.and_then(|node| self.nodes.get(node).accepted());
        match planned.chore {
            Chore::HandOver => record.map(|(ballot, state)| Running::hand_over(ballot, state.clone(), at)),
            Chore::Collect => record.and_then(|(ballot, state)| Running::collect(ballot, state.clone(), at)),
            Chore::Copy => Some(Running::copy(at)),
            Chore::Carry => Some(Running::operation(Command::Get, request_of_task(slot), at)),
        }
    }

    fn sent(&mut self, slot: usize, running: &Running, output: &ProcessOutput) -> Vec<u32> {
        let message = |(round, rank, request): &(u32, usize, Request)| Message {
            from: slot,
            machine_number: running.machine_number,
            round: *round,
            rank: *rank,
            node: running.nodes[*rank],
            document: running.document,
            body: Body::Request(request.clone()),
        };
        let unreachable = self.plan.unreachable_for(slot);
        let messages: Vec<_> = output.sends.iter().map(message).collect();
        messages
            .into_iter()
            .filter(|message| !unreachable.contains(&message.node))
            .map(|message| self.messages.number(message))
            .collect()
    }

    /// True if the two processes differ only in their timers, as when a timer fires without any other effect.
    fn differ_by_a_timer(&self, before: u32, after: u32) -> bool {
        match (self.processes.get(before), self.processes.get(after)) {
            (Process::Running(before), Process::Running(after)) => before.is_same_machine(after),
            _ => false,
        }
    }
}

const fn request_of_task(slot: usize) -> RequestId {
    RequestId(SETTLING + slot as u64)
}

impl Step {
    fn nothing(cause: StepInput) -> Self {
        Self {
            process: cause.process,
            coordinator: cause.coordinator,
            sent: Vec::new(),
            response: None,
            transferred_under: None,
            nothing: true,
            beyond: false,
            violation: None,
        }
    }
}
