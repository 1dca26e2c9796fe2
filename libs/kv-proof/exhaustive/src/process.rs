//! Processes: the real state machine of an operation or a background task, with its timers.

use register::command::Command;
use register::paxos::proposer::memory::MemoryLimits;
use register::paxos::proposer::{Action, Consistency, Coordinator, Event, Limits, Operation, Outcome, Retry};
use register::reconfiguration::CopyKey;
use register::repair::hinted_handoff::Handoff;
use register::repair::maintenance::{self, Ended, Maintenance};
use register::repair::tombstone_gc::{CollectTombstone, may_be_collected};
use register::{Ballot, Reply, Request, RequestId, State};

use crate::documents::{Placement, key};
use crate::fingerprint::Fingerprint;
use crate::topology::{HOMES, NODES, SPARE};

/// The number of [`Process::NotBegun`].
pub(crate) const NOT_BEGUN: u32 = 0;
/// The number of [`Process::Ended`].
pub(crate) const ENDED: u32 = 1;
/// Takes the place of a coordinator's number when no process needs that coordinator any more.
pub(crate) const RETIRED: u32 = u32::MAX;

/// The lengths only serve to tell an operation's timers apart. Nothing ever waits for them.
const LIMITS: Limits = Limits { deadline_ms: 10_000, phase_ms: 700, spare_after_ms: 100, backoff_ms: 0 };
/// How far ahead of its own clock a coordinator follows another clock, in milliseconds.
const MAX_SKEW_MS: u64 = 500;

/// The coordinator with this number (from 0), before it has done anything.
pub(crate) fn coordinator(number: usize, reserve: bool) -> Coordinator {
    let memory = if reserve { MemoryLimits::default() } else { MemoryLimits::NONE };
    Coordinator::new(number as u64 + 1, MAX_SKEW_MS, LIMITS, 0).with_memory(memory)
}

/// The timers of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Timer {
    Deadline,
    Spare,
    Phase,
    Pause,
}

impl Timer {
    pub(crate) const ALL: [Self; 4] = [Self::Deadline, Self::Spare, Self::Phase, Self::Pause];

    fn of_length(after_ms: u64) -> Self {
        match after_ms {
            ms if ms == LIMITS.deadline_ms => Self::Deadline,
            ms if ms == LIMITS.phase_ms => Self::Phase,
            ms if ms == LIMITS.spare_after_ms => Self::Spare,
            _ => Self::Pause,
        }
    }
}

/// The state of a process.
#[derive(Debug, Clone)]
pub(crate) enum Process {
    NotBegun,
    Running(Box<Running>),
    Ended,
}

#[derive(Debug, Clone)]
pub(crate) struct Running {
    machine: Machine,
    /// The number of the process's current state machine, counted from 1.
    pub(crate) machine_number: u8,
    /// The number of the ring document under which it sends.
    pub(crate) document: u8,
    /// The node of each rank.
    pub(crate) nodes: Vec<usize>,
    /// The proposer's number for each armed timer.
    timers: [Option<u32>; Timer::ALL.len()],
    /// Number of rounds begun.
    rounds: u8,
    last_round: u32,
}

#[derive(Debug, Clone)]
enum Machine {
    Operation(Box<Operation>),
    HandOver(Handoff),
    Collect(CollectTombstone),
    Copy(CopyKey),
}

/// An event for a process.
#[derive(Debug, Clone)]
pub(crate) enum ProcessEvent {
    Start,
    Reply {
        round: u32,
        rank: usize,
        reply: Reply,
    },
    NotDelivered {
        round: u32,
        rank: usize,
    },
    Timer(Timer),
    /// An operation goes on under a newer document.
    Move(Placement),
    /// It does so with the list that it had, which is a mistake.
    Cross(u8),
}

/// The actions of a process after an event.
#[derive(Debug, Default)]
pub(crate) struct ProcessOutput {
    /// Round, rank, request.
    pub(crate) sends: Vec<(u32, usize, Request)>,
    pub(crate) outcome: Option<Outcome>,
    /// Set when a background task ends. True if an operation has to settle the key next.
    pub(crate) task_ended: Option<bool>,
    pub(crate) armed: bool,
    pub(crate) rounds: u8,
}

impl ProcessOutput {
    pub(crate) fn is_nothing(&self) -> bool {
        self.sends.is_empty() && self.outcome.is_none() && self.task_ended.is_none() && !self.armed
    }

    fn note_task(&mut self, actions: Vec<maintenance::Action>) {
        for action in actions {
            match action {
                maintenance::Action::Send { round, rank, request } => self.sends.push((round, rank, request)),
                maintenance::Action::End(ended) => self.task_ended = Some(ended == Ended::Settle),
            }
        }
    }
}

impl Running {
    fn new(machine: Machine, machine_number: u8, document: u8, nodes: &[usize]) -> Self {
        Self {
            machine,
            machine_number,
            document,
            nodes: nodes.to_vec(),
            timers: [None; Timer::ALL.len()],
            rounds: 0,
            last_round: 0,
        }
    }

    pub(crate) fn operation(command: Command, request: RequestId, at: &Placement) -> Self {
        let retry = Retry::Never(request);
        let operation = Operation::new(key(), command, retry, Consistency::Quorum, at.members(), true);
        Self::new(Machine::Operation(Box::new(operation)), 1, at.document, &at.nodes)
    }

    pub(crate) fn settle(request: RequestId, at: &Placement) -> Self {
        let operation = Operation::settle(key(), request, at.members());
        Self::new(Machine::Operation(Box::new(operation)), 2, at.document, &at.nodes)
    }

    /// Hands over the record of the spare of the settled ring.
    pub(crate) fn hand_over(ballot: Ballot, state: State, at: &Placement) -> Self {
        let machine = Machine::HandOver(Handoff::new(ballot, state, HOMES, SPARE, NODES));
        Self::new(machine, 1, at.document, &at.settled)
    }

    /// Collects a tombstone from the settled ring, if this state is one that may be collected.
    pub(crate) fn collect(ballot: Ballot, state: State, at: &Placement) -> Option<Self> {
        let machine = may_be_collected(&key(), ballot, &state).then(|| CollectTombstone::new(ballot, state, NODES))?;
        Some(Self::new(Machine::Collect(machine), 1, at.document, &at.settled))
    }

    /// Copies the key to its future homes.
    pub(crate) fn copy(at: &Placement) -> Self {
        Self::new(Machine::Copy(CopyKey::new(at.lists.clone())), 1, at.document, &at.nodes)
    }

    /// Whether the process is notified when a node is down. For a handoff and a collection, a failure is the same as a missing response:
    /// they end without effect.
    pub(crate) fn handles_failures(&self) -> bool {
        matches!(self.machine, Machine::Operation(_) | Machine::Copy(_))
    }

    pub(crate) fn has_armed(&self, timer: Timer) -> bool {
        self.timers[timer as usize].is_some()
    }

    /// Whether both are equal except for their timers.
    pub(crate) fn is_same_machine(&self, other: &Self) -> bool {
        Fingerprint::of_debug(&self.machine) == Fingerprint::of_debug(&other.machine)
    }

    pub(crate) fn handle(&mut self, coordinator: &mut Coordinator, now_ms: u64, event: ProcessEvent) -> ProcessOutput {
        let mut output = ProcessOutput::default();
        let event = match event {
            ProcessEvent::Start => Event::Start,
            ProcessEvent::Reply { round, rank, reply } => Event::Reply { round, rank, reply },
            ProcessEvent::NotDelivered { .. } if !self.handles_failures() => return output,
            ProcessEvent::NotDelivered { round, rank } => {
                Event::Failed { round, rank, delivered: false, reason: String::new() }
            }
            ProcessEvent::Timer(timer) => match self.timers[timer as usize].take() {
                Some(timer) => Event::Wake { timer },
                None => return output,
            },
            ProcessEvent::Move(to) => return self.move_to(coordinator, now_ms, &to),
            ProcessEvent::Cross(document) => {
                self.document = document;
                return output;
            }
        };
        match &mut self.machine {
            Machine::Operation(operation) => {
                let actions = operation.handle(coordinator, now_ms, event);
                self.note_actions(actions, &mut output);
            }
            Machine::HandOver(machine) => output.note_task(machine.handle(event)),
            Machine::Collect(machine) => output.note_task(machine.handle(event)),
            Machine::Copy(machine) => output.note_task(machine.handle(event)),
        }
        output.rounds = self.rounds;
        output
    }

    fn move_to(&mut self, coordinator: &mut Coordinator, now_ms: u64, to: &Placement) -> ProcessOutput {
        let mut output = ProcessOutput::default();
        if let Machine::Operation(operation) = &mut self.machine {
            let actions = operation.move_to(coordinator, now_ms, to.members());
            self.document = to.document;
            self.nodes.clone_from(&to.nodes);
            self.note_actions(actions, &mut output);
        }
        output.rounds = self.rounds;
        output
    }

    fn note_actions(&mut self, actions: Vec<Action>, output: &mut ProcessOutput) {
        for action in actions {
            match action {
                Action::Send { round, rank, request } => {
                    if round > self.last_round {
                        self.last_round = round;
                        self.rounds = self.rounds.saturating_add(1);
                    }
                    output.sends.push((round, rank, request));
                }
                Action::Wake { timer, after_ms } => {
                    let kind = Timer::of_length(after_ms);
                    if kind != Timer::Deadline && !std::mem::replace(&mut output.armed, true) {
                        // Timers are armed when a round or a pause begins. Those of the previous one are obsolete.
                        let deadline = self.timers[Timer::Deadline as usize];
                        self.timers = [None; Timer::ALL.len()];
                        self.timers[Timer::Deadline as usize] = deadline;
                    }
                    self.timers[kind as usize] = Some(timer);
                }
                Action::Done(outcome) => output.outcome = Some(outcome),
            }
        }
    }
}
