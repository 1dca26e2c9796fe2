//! A coordinator that runs one real state machine at a time: a client's operation or a repair job.
//!
//! The machines keep their phases private, so each [`Reaction`] is derived from the actions that they return.

use register::command::Command;
use register::paxos::proposer::memory::MemoryLimits;
use register::paxos::proposer::{Action, Consistency, Coordinator, Event, Limits, Members, Operation, Outcome, Retry};
use register::repair::hinted_handoff::Handoff;
use register::repair::maintenance::{self, Ended, Maintenance};
use register::repair::refill::Refill;
use register::repair::tombstone_gc::CollectTombstone;
use register::{Key, Lists, Request, RequestId};

use crate::names::{HOMES, NODES, NodeId, ProposerId};
use crate::network::Packet;

/// A settle changes no value, so its id is never stored. It only has to differ from the clients' ids.
const SETTLE_ID: RequestId = RequestId(u64::MAX);
/// The pauses after a request's failed rounds in which a node was down; the last one repeats. Messages take no time here, so without
/// them a request would never reach its deadline.
const OUTAGE_PAUSES_MS: [u64; 5] = [0, 0, 250, 500, 1_000];

#[derive(Debug, Clone)]
pub(crate) enum Machine {
    Operation(Box<Operation>),
    Handoff(Handoff),
    Collect(CollectTombstone),
    Restore(Refill),
}

impl Machine {
    pub(crate) fn operation(key: Key, command: Command, retry: Retry) -> Self {
        Self::Operation(Box::new(Operation::new(key, command, retry, Consistency::Quorum, members(), true)))
    }
}

fn members() -> Members {
    Members {
        lists: Lists::one(HOMES, NODES),
        names: NodeId::ALL.map(|node| node.name().into()).into(),
        suspected: vec![false; NODES],
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimerKind {
    Backoff,
    Spare,
    Round,
    Deadline,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Timer {
    pub(crate) kind: TimerKind,
    pub(crate) due_ms: u64,
    /// The operation's number for it. A repair job has no timers of its own: its requests time out instead.
    number: Option<u32>,
}

/// A proposer's reaction to an event.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Reaction {
    /// The event belongs to a round that has ended.
    Ignores,
    Waits,
    BacksOff,
    StartsRound {
        request: Request,
        previous: Option<Box<Request>>,
    },
    /// Extends the current round to the spare.
    AddsSpare,
    Responds(Outcome),
    /// A repair job needs the key committed at a new ballot, and has started that operation.
    Settles,
    EndsJob {
        is_done: bool,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Output {
    pub(crate) reaction: Reaction,
    pub(crate) sent: Vec<Packet>,
}

#[derive(Debug, Clone)]
struct Running {
    key: Key,
    machine: Machine,
    timers: Vec<Timer>,
    round: u32,
    /// The request of the current round; none during a backoff.
    request: Option<Request>,
    /// The ranks that have not replied in this round.
    awaited: Vec<usize>,
    /// Whether a node has refused the connection in this round.
    was_refused: bool,
    outage_pauses: usize,
}

#[derive(Debug, Clone)]
pub(crate) struct Proposer {
    id: ProposerId,
    coordinator: Coordinator,
    machines_started: u32,
    running: Option<Running>,
}

impl Proposer {
    pub(crate) fn new(id: ProposerId) -> Self {
        // Without jitter nothing is random. Without memory there is no fast path, so each CAS shows both rounds.
        let limits = Limits { backoff_ms: 0, ..Limits::default() };
        let coordinator = Coordinator::new(id.incarnation(), 0, limits, 0).with_memory(MemoryLimits::NONE);
        Self { id, coordinator, machines_started: 0, running: None }
    }

    pub(crate) fn machine(&self) -> Option<&Machine> {
        self.running.as_ref().map(|running| &running.machine)
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.running.is_some()
    }

    pub(crate) fn key(&self) -> Option<&Key> {
        self.running.as_ref().map(|running| &running.key)
    }

    /// The nodes that have not replied in the current round.
    pub(crate) fn awaited(&self) -> impl Iterator<Item = NodeId> {
        self.running.iter().flat_map(|running| &running.awaited).map(|rank| NodeId(*rank))
    }

    /// Whether a message belongs to the current round.
    pub(crate) fn awaits(&self, packet: &Packet) -> bool {
        let is_current = |running: &Running| packet.round == running.round && running.request.is_some();
        packet.proposer == self.id
            && packet.machine == self.machines_started
            && self.running.as_ref().is_some_and(is_current)
    }

    pub(crate) fn timer(&self, kind: TimerKind) -> Option<Timer> {
        self.running.as_ref()?.timers.iter().copied().find(|timer| timer.kind == kind)
    }

    pub(crate) fn next_timer(&self) -> Option<Timer> {
        self.running.as_ref()?.timers.iter().copied().min_by_key(|timer| timer.due_ms)
    }

    /// Whether the deadline of its operation has passed, so that any event ends it.
    pub(crate) fn is_overdue(&self, now_ms: u64) -> bool {
        self.timer(TimerKind::Deadline).is_some_and(|timer| timer.due_ms < now_ms)
    }

    pub(crate) fn crash(&mut self) {
        self.running = None;
    }

    pub(crate) fn start(&mut self, key: Key, machine: Machine, now_ms: u64) -> Output {
        self.machines_started += 1;
        self.running = Some(Running {
            key,
            machine,
            timers: Vec::new(),
            round: 0,
            request: None,
            awaited: Vec::new(),
            was_refused: false,
            outage_pauses: 0,
        });
        self.handle(vec![Event::Start], now_ms)
    }

    /// Handles a reply. A packet without one is a request whose connection was refused.
    pub(crate) fn receive(&mut self, packet: &Packet, now_ms: u64) -> Output {
        let (round, rank) = (packet.round, packet.node.0);
        let is_current = self.awaits(packet);
        let Some(running) = self.running.as_mut().filter(|_| packet.machine == self.machines_started) else {
            return Output::ignored();
        };
        running.was_refused |= is_current && packet.reply.is_none();
        running.awaited.retain(|awaited| !is_current || *awaited != rank);
        let event = match packet.reply.clone() {
            Some(reply) => Event::Reply { round, rank, reply },
            None => failure(round, rank, false),
        };
        match self.handle(vec![event], now_ms) {
            Output { reaction: Reaction::Waits, .. } if !is_current => Output::ignored(),
            output => output,
        }
    }

    pub(crate) fn fire(&mut self, timer: Timer, now_ms: u64) -> Output {
        let Some(running) = &mut self.running else {
            return Output::ignored();
        };
        running.timers.retain(|armed| armed.kind != timer.kind);
        let events = match timer.number {
            Some(timer) => vec![Event::Wake { timer }],
            None => running.awaited.iter().map(|rank| failure(running.round, *rank, true)).collect(),
        };
        self.handle(events, now_ms)
    }

    fn handle(&mut self, events: Vec<Event>, now_ms: u64) -> Output {
        let Some(mut running) = self.running.take() else {
            return Output::ignored();
        };
        let (mut reaction, mut sent) = (Reaction::Waits, Vec::new());
        let (actions, job_end) = running.advance(&mut self.coordinator, events, now_ms);
        for action in actions {
            match action {
                Action::Send { round, rank, request } => {
                    if round > running.round {
                        reaction = running.start_round(round, &request, now_ms + self.coordinator.limits.phase_ms);
                    } else if reaction == Reaction::Waits {
                        reaction = Reaction::AddsSpare;
                    }
                    running.awaited.push(rank);
                    sent.push(Packet {
                        proposer: self.id,
                        machine: self.machines_started,
                        round,
                        node: NodeId(rank),
                        key: running.key.clone(),
                        request,
                        reply: None,
                    });
                }
                Action::Wake { timer, mut after_ms } => {
                    let kind = self.timer_kind(after_ms);
                    if kind == TimerKind::Backoff {
                        after_ms += running.outage_pause_ms();
                        running.end_round();
                        reaction = Reaction::BacksOff;
                    }
                    running.timers.push(Timer { kind, due_ms: now_ms + after_ms, number: Some(timer) });
                }
                Action::Done(outcome) => {
                    return Output { reaction: Reaction::Responds(outcome), sent };
                }
            }
        }
        match job_end {
            None => self.running = Some(running),
            Some(Ended::Done(is_done)) => reaction = Reaction::EndsJob { is_done },
            Some(Ended::Settle) => {
                let settle = Operation::settle(running.key.clone(), SETTLE_ID, members());
                sent = self.start(running.key, Machine::Operation(Box::new(settle)), now_ms).sent;
                reaction = Reaction::Settles;
            }
        }
        Output { reaction, sent }
    }

    fn timer_kind(&self, after_ms: u64) -> TimerKind {
        let limits = self.coordinator.limits;
        match after_ms {
            ms if ms == limits.deadline_ms => TimerKind::Deadline,
            ms if ms == limits.phase_ms => TimerKind::Round,
            ms if ms == limits.spare_after_ms => TimerKind::Spare,
            _ => TimerKind::Backoff,
        }
    }
}

impl Running {
    /// Passes events to the machine. Returns its actions, and the end of a repair job.
    fn advance(
        &mut self,
        coordinator: &mut Coordinator,
        events: Vec<Event>,
        now_ms: u64,
    ) -> (Vec<Action>, Option<Ended>) {
        let (mut actions, mut job_end) = (Vec::new(), None);
        for event in events {
            let job: &mut dyn Maintenance = match &mut self.machine {
                Machine::Operation(operation) => {
                    actions.extend(operation.handle(coordinator, now_ms, event));
                    continue;
                }
                Machine::Handoff(job) => job,
                Machine::Collect(job) => job,
                Machine::Restore(job) => job,
            };
            for action in job.handle(event) {
                match action {
                    maintenance::Action::Send { round, rank, request } => {
                        // A digest only saves bytes. The lessons show the value that it stands for.
                        let request = match request {
                            Request::ReadDigest => Request::Read,
                            other => other,
                        };
                        actions.push(Action::Send { round, rank, request })
                    }
                    maintenance::Action::End(ended) => job_end = Some(ended),
                }
            }
        }
        (actions, job_end)
    }

    fn start_round(&mut self, round: u32, request: &Request, job_timeout_ms: u64) -> Reaction {
        let previous = self.end_round().map(Box::new);
        (self.round, self.request) = (round, Some(request.clone()));
        if !matches!(self.machine, Machine::Operation(_)) {
            self.timers.push(Timer { kind: TimerKind::Round, due_ms: job_timeout_ms, number: None });
        }
        Reaction::StartsRound { request: request.clone(), previous }
    }

    fn outage_pause_ms(&mut self) -> u64 {
        if !self.was_refused {
            return 0;
        }
        self.outage_pauses = OUTAGE_PAUSES_MS.len().min(self.outage_pauses + 1);
        OUTAGE_PAUSES_MS[self.outage_pauses - 1]
    }

    /// Returns the round's request. Its timers are cancelled, because the machine would ignore them.
    fn end_round(&mut self) -> Option<Request> {
        self.timers.retain(|timer| timer.kind == TimerKind::Deadline);
        self.awaited.clear();
        self.was_refused = false;
        self.request.take()
    }
}

impl Output {
    fn ignored() -> Self {
        Self { reaction: Reaction::Ignores, sent: Vec::new() }
    }
}

fn failure(round: u32, rank: usize, delivered: bool) -> Event {
    Event::Failed { round, rank, delivered, reason: "no reply".to_owned() }
}
