//! The I/O loop of the CASPaxos proposer: feeds replies and timers to `register`'s state machines, and sends their messages. One driver
//! runs one operation, or many concurrently in one task.
//!
//! Operations that are driven together share a mailbox, a timer and the wake-ups of their task, and what they send to one node at a time is
//! queued as one. So a hundred of them cost little more than their steps.
//!
//! When the ring changes, an operation moves to the newest document at its next timer. That is soon, because a rejected round backs off for
//! only a few milliseconds. A round with replies in flight is not abandoned, which would leave its outcome unknown.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use register::paxos::proposer::{Action, Event, Limits, Members, Operation, Outcome};
use register::timing::Comparison;
use register::{Reply, Request};
use tokio::time::{Instant, Sleep, sleep_until};

use super::key_queue::{Rejections, Turn};
use crate::clocks::millis;
use crate::metrics::{CoordinatorMetrics, OpKind, ReadRepairs};
use crate::model::deadline::Deadline;
use crate::ring::Preference;
use crate::transport::{BULK_BYTES, LinkPermit, Mailbox, Outbox, SUSPECT_AFTER, Sender, Ticket, Traffic, Transport};

/// The time after an operation's deadline at which it ends as unknown. Only reached if the state machine fails to set a timer.
const DEADLINE_MARGIN: Duration = Duration::from_secs(1);
/// No accept is sent this close to an operation's deadline. An accept in flight at the deadline makes the outcome unknown, even if every
/// node has rejected the change so far. Healthy nodes respond within this margin.
const ACCEPT_MARGIN: Duration = SUSPECT_AFTER;
/// No round begins this close to the deadline. The error would name the healthy nodes as silent too.
const ROUND_MARGIN: Duration = Duration::from_millis(150);
/// The step by which the timer for the spares is postponed while a response arrives.
const POSTPONE_BY: Duration = Duration::from_millis(50);

/// Operations that one task drives, each under a number that the task has given it.
pub(crate) struct Driver<'a> {
    transport: &'a Arc<Transport>,
    metrics: &'a CoordinatorMetrics,
    /// How long an operation may take.
    deadline_ms: u64,
    mailbox: Arc<Mailbox>,
    /// By number; none for those that have ended.
    running: Vec<Option<Box<Running>>>,
    running_now: usize,
    /// Soonest first. Timers of finished operations are skipped.
    timers: BinaryHeap<Reverse<(Instant, u32, Timer)>>,
    /// Events that wait to be handled.
    events: Vec<(u32, Event)>,
    /// Failure events for requests that were not sent, such as accepts too close to the deadline.
    unsent: VecDeque<Event>,
    outbox: Outbox,
    ended: Vec<(u32, Finished)>,
    /// The rejections that the operations in `ended` sent to queued writes.
    rejections: Vec<Rejections>,
    /// Fires no later than the first timer. It is reset lazily, because most operations end long before.
    sleep: Option<Pin<Box<Sleep>>>,
}

/// An operation that has not ended.
pub(crate) struct Running {
    pub(crate) kind: OpKind,
    pub(crate) operation: Operation,
    pub(crate) preference: Arc<Preference>,
    /// A write's turn in its key queue, which is passed on when it ends.
    pub(crate) turn: Option<Turn>,
    pub(crate) permit: LinkPermit,
    pub(crate) sender: Sender,
    pub(crate) started: Instant,
    /// The last failure.
    pub(crate) last_failure: Option<String>,
    pub(crate) scope: Scope,
    pub(crate) repairs: ReadRepairs,
    /// Its transport, once it has moved to a newer ring document than the driver's.
    pub(crate) moved: Option<Arc<Transport>>,
}

impl Running {
    /// Limits it, and the time that its messages are queued, to what is left of its command's deadline.
    pub(crate) fn ending_by(mut self: Box<Self>, deadline: Deadline) -> Box<Self> {
        self.operation.set_time_left(millis(deadline.at().saturating_duration_since(self.started)));
        self.sender = Sender::Operation(deadline.at());
        self
    }

    /// Attaches its link permit. Small reads do not queue behind a get of a large value.
    pub(crate) fn admitted(mut self: Box<Self>, permit: LinkPermit, traffic: Traffic) -> Box<Self> {
        self.permit = permit;
        if matches!(self.kind, OpKind::Get)
            && traffic.fetched >= BULK_BYTES
            && let Sender::Operation(deadline) = self.sender
        {
            self.sender = Sender::LargeGet(deadline);
        }
        self
    }

    fn deadline(&self, usual_ms: u64) -> Instant {
        self.started + Duration::from_millis(self.operation.deadline_ms(usual_ms))
    }
}

/// The ring documents under which an operation may run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// It follows the ring.
    AnyDocument,
    /// Its outcome is unknown if the ring changes before it ends.
    ThisDocument,
}

/// An operation that has ended.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) outcome: Outcome,
    /// The list that the ranks in the outcome refer to.
    pub(crate) preference: Arc<Preference>,
}

/// The nodes of a list as an operation needs them, and the speed of its voters.
pub(crate) fn members_of(preference: &Preference, transport: &Transport) -> (Members, Comparison) {
    let (comparison, mut suspected) = transport.compare(preference.voters());
    let future_homes = &preference.nodes[suspected.len()..];
    suspected.extend(future_homes.iter().map(|&node| !transport.view(node).may_count()));
    let members = Members { lists: preference.lists.clone(), names: preference.names.clone(), suspected };
    (members, comparison)
}

/// Adds an earlier failure to the message of a failed outcome, without repeating text that it has already.
fn append_failure(outcome: &mut Outcome, failure: &str) {
    if let Outcome::Unknown { reason } | Outcome::Unavailable { reason, .. } = outcome
        && !reason.contains(failure)
    {
        *reason = format!("{reason}; an earlier failure: {failure}");
    }
}

/// The purpose of a timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Requested by the state machine.
    Wake(u32),
    GiveUp,
}

impl<'a> Driver<'a> {
    pub(crate) fn new(transport: &'a Arc<Transport>, metrics: &'a CoordinatorMetrics, limits: &Limits) -> Self {
        Self {
            transport,
            metrics,
            deadline_ms: limits.deadline_ms,
            mailbox: Mailbox::new(),
            running: Vec::new(),
            running_now: 0,
            timers: BinaryHeap::new(),
            events: Vec::new(),
            unsent: VecDeque::new(),
            outbox: transport.outbox(),
            ended: Vec::new(),
            rejections: Vec::new(),
            sleep: None,
        }
    }

    /// The number of unfinished operations.
    pub(crate) fn running(&self) -> usize {
        self.running_now
    }

    /// Adds an operation, which begins at the next call of [`Self::next`]. Its number has not been used before.
    pub(crate) fn start(&mut self, number: u32, running: Box<Running>) {
        let index = number as usize;
        if self.running.len() <= index {
            self.running.resize_with(index + 1, || None);
        }
        self.metrics.op_started();
        let give_up_at = running.deadline(self.deadline_ms) + DEADLINE_MARGIN;
        self.timers.push(Reverse((give_up_at, number, Timer::GiveUp)));
        self.running[index] = Some(running);
        self.running_now += 1;
        self.events.push((number, Event::Start));
    }

    /// Runs until at least one operation has ended, and returns the outcomes by number. Empty when none is running. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Vec<(u32, Finished)> {
        loop {
            self.work();
            if !self.ended.is_empty() || self.running_now == 0 {
                // Respond to the rejected clients first. The first client to get a response sends its next write first, and the key's turn
                // is held briefly for the first write that arrives. Otherwise the client that just had the turn would win it every time.
                while let Some(rejections) = self.rejections.last_mut() {
                    rejections.delivered().await;
                    self.rejections.pop();
                }
                return std::mem::take(&mut self.ended);
            }
            self.wait().await;
        }
    }

    /// Handles all pending events, and sends the resulting messages.
    fn work(&mut self) {
        if !self.events.is_empty() {
            // Once for all events: a batch has hundreds, and each reading looks for a jump of the clock.
            let (now, now_ms) = (Instant::now(), self.transport.clocks().trusted_ms());
            let mut events = std::mem::take(&mut self.events);
            for (number, event) in events.drain(..) {
                self.step(number, event, now, now_ms);
            }
            // Reuse the allocation.
            self.events = events;
        }
        self.transport.send_all(&mut self.outbox);
    }

    /// Handles one event, then the failures of accepts that were too late to send. Those go before any other event. Otherwise a deadline
    /// event would count the unsent accepts as in flight.
    fn step(&mut self, number: u32, event: Event, now: Instant, now_ms: u64) {
        if matches!(event, Event::Start | Event::Wake { .. }) && self.transport.is_outdated() {
            self.follow_ring(number, now);
        }
        self.step_once(number, event, now, now_ms);
        while let Some(failed) = self.unsent.pop_front() {
            self.step_once(number, failed, now, now_ms);
        }
    }

    /// Moves an operation to the newest ring document, unless it is there already.
    ///
    /// Rule: when the ring document changes, a running operation abandons its round and continues with the lists of the new document, so
    /// that each round lies wholly under one document. Otherwise the key's old list would keep deciding beside the new one, and their
    /// quorums need not overlap.
    fn follow_ring(&mut self, number: u32, now: Instant) {
        let Some(Some(running)) = self.running.get_mut(number as usize) else {
            return;
        };
        if running.scope == Scope::ThisDocument {
            let reason = "the ring has changed".to_owned();
            return self.end(number, Outcome::Unknown { reason });
        }
        let transport = running.moved.as_ref().unwrap_or(self.transport);
        if !transport.is_outdated() {
            return;
        }
        let transport = transport.latest();
        running.preference = Arc::clone(transport.ring().preference(running.operation.key()));
        let (members, _) = members_of(&running.preference, &transport);
        let actions = transport.clocks().move_to(&mut running.operation, members);
        (running.moved, running.last_failure) = (Some(transport), None);
        // The ranks have changed.
        running.repairs = ReadRepairs::default();
        self.act(number, actions, now);
    }

    fn step_once(&mut self, number: u32, event: Event, now: Instant, now_ms: u64) {
        let Some(Some(running)) = self.running.get_mut(number as usize) else {
            return;
        };
        if let Event::Failed { reason, .. } | Event::Reply { reply: Reply::Failed { reason }, .. } = &event {
            running.last_failure = Some(reason.clone());
        }
        if let Event::Reply { rank, reply, .. } = &event {
            running.repairs.observe(*rank, reply);
        }
        let actions = self.transport.clocks().step(&mut running.operation, now_ms, event);
        self.act(number, actions, now);
    }

    fn act(&mut self, number: u32, actions: Vec<Action>, now: Instant) {
        let Some(Some(running)) = self.running.get_mut(number as usize) else {
            return;
        };
        let mut done = None;
        for action in actions {
            match action {
                Action::Send { round, rank, request: Request::Accept { .. } }
                    if now + ACCEPT_MARGIN >= running.deadline(self.deadline_ms) =>
                {
                    let reason = running
                        .last_failure
                        .as_deref()
                        .unwrap_or("the deadline passed before the message was sent")
                        .to_owned();
                    let failed = Event::Failed { round, rank, delivered: false, reason };
                    self.unsent.push_back(failed);
                }
                Action::Send { round, rank, request: Request::Accept { ballot, .. } }
                    if running.moved.is_none()
                        && self.transport.is_below_refill(running.preference.nodes[rank], ballot) =>
                {
                    let reason = "the node is being refilled".to_owned();
                    self.unsent.push_back(Event::Failed { round, rank, delivered: false, reason });
                }
                Action::Send { round, rank, request } => {
                    if running.repairs.count(rank, &request) {
                        self.metrics.read_repair();
                    }
                    let ticket = Ticket::new(Arc::clone(&self.mailbox), number, round, rank);
                    let (node, key) = (running.preference.nodes[rank], running.operation.key().clone());
                    match &running.moved {
                        None => self.outbox.add(node, key, request, ticket, running.sender, now),
                        Some(transport) => transport.send_ticket(node, key, request, ticket, running.sender),
                    }
                }
                Action::Wake { timer, after_ms } => {
                    let at = now + Duration::from_millis(after_ms);
                    let is_deadline = after_ms == running.operation.deadline_ms(self.deadline_ms);
                    if is_deadline || at + ROUND_MARGIN < running.deadline(self.deadline_ms) {
                        self.timers.push(Reverse((at, number, Timer::Wake(timer))));
                    }
                }
                Action::Done(outcome) => done = Some(outcome),
            }
        }
        if let Some(outcome) = done {
            self.end(number, outcome);
        }
    }

    fn end(&mut self, number: u32, mut outcome: Outcome) {
        let Some(running) = self.running.get_mut(number as usize).and_then(Option::take) else {
            return;
        };
        self.running_now -= 1;
        // The operation knows only the failures of its last round. On full disks, that may be a prepare that succeeded.
        if let Some(failure) = &running.last_failure {
            append_failure(&mut outcome, failure);
        }
        if let Outcome::Unknown { reason } | Outcome::Unavailable { reason, .. } = &mut outcome
            && let Some(cause) = running.moved.as_deref().unwrap_or(self.transport).why_no_room(&running.preference)
        {
            *reason = format!("{cause}; {reason}");
        }
        self.metrics.op_done(running.kind, &outcome, running.started.elapsed());
        if let Outcome::Corrupt { ballot } = &outcome {
            let key = running.operation.key();
            tracing::error!(?key, %ballot, "corruption: two different states under one ballot; nothing was changed");
        }
        if let Some(turn) = running.turn {
            self.rejections.extend(turn.end(&running.operation));
        }
        let preference = running.preference;
        self.ended.push((number, Finished { outcome, preference }));
    }

    fn is_running(&self, number: u32) -> bool {
        self.running.get(number as usize).is_some_and(Option::is_some)
    }

    /// See [`Operation::reads_awaited_at`].
    fn is_response_arriving(&self, number: u32, timer: u32) -> bool {
        self.running[number as usize].as_ref().is_some_and(|running| {
            let transport = running.moved.as_ref().unwrap_or(self.transport);
            let ranks = running.operation.reads_awaited_at(timer);
            !ranks.is_empty()
                && ranks
                    .iter()
                    .all(|&rank| transport.is_held_up(running.preference.nodes[rank], running.started.elapsed()))
        })
    }

    /// The soonest timer of an operation that has not ended.
    fn first_timer(&mut self) -> Option<Instant> {
        while let Some(Reverse((at, number, _))) = self.timers.peek().copied() {
            if self.is_running(number) {
                return Some(at);
            }
            self.timers.pop();
        }
        None
    }

    /// Waits for an event or a timer.
    async fn wait(&mut self) {
        // Each running operation has at least its `GiveUp` timer.
        let Some(first) = self.first_timer() else { return };
        let sleep = match &mut self.sleep {
            Some(sleep) => {
                if sleep.is_elapsed() || sleep.deadline() > first {
                    sleep.as_mut().reset(first);
                }
                sleep
            }
            // The first reply sets the timer for the spares. Moving a sleep forward for that would cost more than a rare early wake-up.
            none => none.insert(Box::pin(sleep_until(first.min(Instant::now() + POSTPONE_BY)))),
        };
        tokio::select! {
            biased;
            () = self.mailbox.take_into(&mut self.events) => return,
            () = sleep => {}
        }
        let now = Instant::now();
        while let Some(at) = self.first_timer()
            && at <= now
            && let Some(Reverse((_, number, timer))) = self.timers.pop()
        {
            match timer {
                Timer::Wake(id) if self.is_response_arriving(number, id) => {
                    self.timers.push(Reverse((now + POSTPONE_BY, number, timer)))
                }
                Timer::Wake(timer) => self.events.push((number, Event::Wake { timer })),
                Timer::GiveUp => {
                    let reason = "the operation missed its deadline".to_owned();
                    self.end(number, Outcome::Unknown { reason });
                }
            }
        }
    }
}

impl Drop for Driver<'_> {
    fn drop(&mut self) {
        (0..self.running_now).for_each(|_| self.metrics.op_dropped());
    }
}
