//! A coordinator, modelled on kvfront: it runs operations and background tasks as state machines, and sends their messages.

pub(crate) mod state;

use std::rc::Rc;

use register::paxos::proposer::key_queue::{Change, TurnStart};
use register::paxos::proposer::{Action, Coordinator, Event, Members, Operation, Outcome};
use register::repair::maintenance::{self, Ended, Maintenance};
use register::{HlcTime, Reply, Request, RequestId};

use self::state::{Machine, Owner, Running};
use crate::event::{Message, SimEvent};
use crate::ids::{Address, small, small_key};
use crate::ring::{DocumentId, RingState};
use crate::slab::Id;
use crate::task::Task;
use crate::time::US_PER_MS;
use crate::world::{World, WorldError};

/// A background task that takes longer is left to the next pass. Simulated microseconds.
const TASK_TIMEOUT_US: u64 = 5_000 * US_PER_MS;
/// In paced worlds without measurements, an operation assumes a random time for a write, up to this many milliseconds.
const PACED_WRITE_MS: u64 = 50;

impl World<'_> {
    pub(crate) fn members(&mut self, front: usize, key: usize) -> Members {
        let view = Rc::clone(self.view_of(front));
        let ranked = &view.keys[key];
        let mut suspected = Vec::with_capacity(ranked.nodes.len());
        for node in ranked.nodes.iter().copied().map(usize::from) {
            let front = &self.fronts[front];
            let unreachable = !self.nodes[node].up
                || self.nodes[node].paused
                || (front.requests_cut | front.responses_cut) >> node & 1 == 1;
            let often = if unreachable { 500 } else { 10 };
            suspected.push(self.chance(often));
        }
        Members {
            lists: ranked.lists.clone(),
            names: ranked.names.clone(),
            suspected: self.compare_nodes(front, key).map_or(suspected, |(_, bypassed)| bypassed),
        }
    }

    /// Adds a change to its key's queue, and starts it if it need not wait.
    pub(crate) fn enqueue_change(&mut self, front: usize, key: u16, call: Id, change: Change) {
        let name = self.placements[usize::from(key)].key.clone();
        if let Some(began) = self.fronts[front].key_queues.join(&name, || change, || call) {
            self.begin_call(front, call, Some(began));
        }
    }

    /// Advances a key's queue after one of its operations has ended.
    fn advance_key_queue(&mut self, front: usize, key: u16, began: TurnStart, ended: &Operation) {
        let name = self.placements[usize::from(key)].key.clone();
        let copies = self.view_of(front).keys[usize::from(key)].lists.fewest_for_quorum();
        for (call, answer) in self.fronts[front].key_queues.take_rejected(&name, began, ended, |_| false) {
            self.trace_line(format_args!("  f{front} refuses a call that waits: {answer:?}"));
            self.call_ended(call, Outcome::Answered { answer, copies });
        }
        if !self.fronts[front].key_queues.leave(&name) {
            return;
        }
        while let Some((call, began)) = self.fronts[front].key_queues.next(&name, Some(ended)) {
            self.begin_call(front, call, Some(began));
        }
    }

    /// Runs an operation, either for a call or for the coordinator itself.
    pub(crate) fn start_operation(&mut self, front: usize, key: u16, mut operation: Operation, owner: Owner) {
        if let Some((speed, _)) = self.compare_nodes(front, key.into()) {
            operation = operation.paced(speed.write_ms());
        } else if self.kind.is_paced() {
            operation = operation.paced(self.rng.below(PACED_WRITE_MS));
        }
        if self.traced {
            let what = format!("{operation:?}");
            self.trace_line(format_args!("f{front} begins on key {key}: {what}"));
        }
        let document = self.fronts[front].following.document;
        let machine = Machine {
            front: small(front),
            key,
            document,
            ranked_by: document,
            running: Running::Operation(operation, owner),
        };
        let id = self.machines().insert(machine);
        self.dispatch(id, Event::Start);
    }

    /// Commits the current state of the key again.
    pub(crate) fn settle(&mut self, front: usize, key: u16) {
        // With ring changes, passes never stop. Settling a key once per pass would pile up duelling proposers until none succeeds.
        let is_settling = |machine: &Machine| {
            (usize::from(machine.front), machine.key) == (front, key)
                && matches!(machine.running, Running::Operation(_, Owner::Background))
        };
        if self.keeps_making_passes() && !self.machines().ids(is_settling).is_empty() {
            return;
        }
        let members = self.members(front, usize::from(key));
        let request = RequestId(u64::from(self.new_number()));
        let name = self.key_name(front, usize::from(key));
        self.start_operation(front, key, Operation::settle(name, request, members), Owner::Background);
    }

    /// Schedules a background task. It starts a moment after its key was listed.
    pub(crate) fn begin_soon(&mut self, front: usize, key: u16, task: Task) {
        self.fronts[front].tasks += 1;
        match &mut self.liveness {
            Some(liveness) => liveness.queue_task(front, key, task),
            None => self.start_task(front, key, task),
        }
    }

    pub(crate) fn start_task(&mut self, front: usize, key: u16, task: Task) {
        self.trace_line(format_args!("f{front} will begin on key {key}: {task:?}"));
        let view = self.view_of(front);
        let machine = Machine {
            front: small(front),
            key,
            document: view.id(),
            ranked_by: if task.knows_two_lists() { view.id() } else { view.settled_id() },
            running: Running::Task(task),
        };
        let to = Address { front: small(front), machine: self.machines().insert(machine) };
        let after = self.delay_us();
        self.after(after, SimEvent::Begin { to });
        self.after(after + TASK_TIMEOUT_US, SimEvent::GiveUp { to });
    }

    pub(crate) fn begin(&mut self, to: Address) {
        self.dispatch(to.machine, Event::Start);
    }

    /// Aborts a task whose messages were lost. The next pass does it again.
    pub(crate) fn abort_task(&mut self, to: Address) {
        if let Some(Machine { front, running: Running::Task(task), .. }) = self.machines().remove(to.machine) {
            self.task_ended(usize::from(front), &task, false);
        }
    }

    pub(crate) fn wake(&mut self, to: Address, timer: u32) {
        self.dispatch(to.machine, Event::Wake { timer });
    }

    pub(crate) fn on_response(&mut self, to: Address, round: u32, rank: u8, clock: HlcTime, reply: Reply) {
        let front = usize::from(to.front);
        let wall_ms = self.wall_ms(self.fronts[front].offset_ms);
        if self.fronts[front].clock().observe(clock, wall_ms).is_err() {
            return self.failed(to, round, rank, true);
        }
        let rank = usize::from(rank);
        self.dispatch(to.machine, Event::Reply { round, rank, reply });
    }

    pub(crate) fn failed(&mut self, to: Address, round: u32, rank: u8, delivered: bool) {
        let failed = Event::Failed { round, rank: usize::from(rank), delivered, reason: String::new() };
        self.dispatch(to.machine, failed);
    }

    fn dispatch(&mut self, id: Id, event: Event) {
        match self.machines().get_mut(id).map(|machine| &machine.running) {
            Some(Running::Operation(..)) => {
                self.advance(id, |operation, coordinator, now_ms| operation.handle(coordinator, now_ms, event));
            }
            Some(Running::Task(_)) => self.dispatch_to_task(id, event),
            None => {}
        }
    }

    /// Lets an operation take a step, and carries out its actions.
    fn advance(&mut self, id: Id, step: impl FnOnce(&mut Operation, &mut Coordinator, u64) -> Vec<Action>) {
        let (now_us, step_ms) = (self.now_us, self.kind.tilt.clock_step_ms);
        let Some(Machine { front, key, document, ranked_by, running: Running::Operation(operation, _) }) =
            self.arena.machines.get_mut(id)
        else {
            return;
        };
        let (front, key, documents) = (*front, *key, (*document, *ranked_by));
        let shell = &mut self.fronts[usize::from(front)];
        let now_ms = crate::time::wall_ms(now_us, shell.offset_ms, step_ms);
        let to = Address { front, machine: id };
        for action in step(operation, &mut shell.coordinator, now_ms) {
            match action {
                Action::Send { round, rank, request } => self.send_to_rank(to, key, documents, round, rank, request),
                Action::Wake { timer, after_ms } => self.after(after_ms * US_PER_MS, SimEvent::Wake { to, timer }),
                Action::Done(outcome) => self.operation_ended(id, outcome),
            }
        }
    }

    fn operation_ended(&mut self, id: Id, outcome: Outcome) {
        let Some(Machine { front, key, running: Running::Operation(ended, owner), .. }) = self.machines().remove(id)
        else {
            return;
        };
        let front = usize::from(front);
        self.trace_line(format_args!("  f{front} {id} ends: {outcome:?}"));
        if let Outcome::Corrupt { ballot } = &outcome {
            self.fail(WorldError::Corrupt(format!("a coordinator found two states under {ballot}")));
        }
        match owner {
            Owner::Call(call, turn) => {
                self.end_unresolved_scan(front, call, &outcome);
                self.call_ended(call, outcome);
                if let Some(began) = turn {
                    self.advance_key_queue(front, key, began, &ended);
                }
            }
            Owner::Expiry(began) => self.advance_key_queue(front, key, began, &ended),
            Owner::Background => {}
            Owner::Driver(step) => self.step_ended(front, usize::from(key), step, &outcome),
        }
    }

    /// Called when a coordinator adopts a newer ring document. Aborts the operations tied to the previous one, and returns the others.
    pub(crate) fn leave_document(&mut self, front: usize) -> Vec<Address> {
        let (front, own_key) = (small(front), small_key(self.successor_slot()));
        let machines = self.machines();
        let is_bound = |machine: &Machine| {
            machine.key == own_key || matches!(machine.running, Running::Operation(_, Owner::Driver(_)))
        };
        let is_operation =
            |machine: &Machine| machine.front == front && matches!(machine.running, Running::Operation(..));
        for id in machines.ids(|machine| is_operation(machine) && is_bound(machine)) {
            machines.remove(id);
        }
        let others = machines.ids(is_operation).into_iter();
        others.map(|machine| Address { front, machine }).collect()
    }

    /// Moves an operation to its coordinator's current ring document.
    pub(crate) fn move_operation(&mut self, to: Address) {
        let front = usize::from(to.front);
        let view = Rc::clone(self.view_of(front));
        let machine = self.arena.machines.get_mut(to.machine);
        let Some(machine) = machine.filter(|machine| machine.document < view.id()) else {
            return;
        };
        self.ring_counts.moved += 1;
        self.ring_counts.overslept += u64::from(machine.document.0 <= view.document.formed_from);
        machine.document = view.id();
        if !self.rules.moves_operations_to_new_ring() {
            return;
        }
        machine.ranked_by = view.id();
        let key = usize::from(machine.key);
        let members = self.members(front, key);
        self.advance(to.machine, |operation, coordinator, now_ms| operation.move_to(coordinator, now_ms, members));
    }

    fn dispatch_to_task(&mut self, id: Id, event: Event) {
        let Some(Machine { front, key, document, ranked_by, running: Running::Task(task) }) =
            self.machines().get_mut(id)
        else {
            return;
        };
        let (front, key, documents) = (*front, *key, (*document, *ranked_by));
        let actions = task.handle(event);
        let to = Address { front, machine: id };
        for action in actions {
            let ended = match action {
                maintenance::Action::Send { round, rank, request } => {
                    self.send_to_rank(to, key, documents, round, rank, request);
                    continue;
                }
                maintenance::Action::End(ended) => ended,
            };
            let is_handoff = self
                .machines()
                .get(id)
                .is_some_and(|machine| matches!(machine.running, Running::Task(Task::HandOver(_))));
            match &mut self.liveness {
                _ if ended != Ended::Settle => {}
                Some(liveness) if is_handoff => liveness.queue_settle(usize::from(front), key),
                _ => self.settle(usize::from(front), key),
            }
            if let Some(Machine { running: Running::Task(task), .. }) = self.machines().remove(id) {
                self.task_ended(usize::from(front), &task, ended == Ended::Done(true));
            }
        }
    }

    fn send_to_rank(
        &mut self,
        to: Address,
        key: u16,
        (document, ranked_by): (DocumentId, DocumentId),
        round: u32,
        rank: usize,
        request: Request,
    ) {
        let wall_ms = self.wall_ms(self.fronts[usize::from(to.front)].offset_ms);
        let node = self.view(ranked_by).keys[usize::from(key)].nodes[rank];
        let known = self.fronts[usize::from(to.front)].commits.get(usize::from(node));
        let message = Message {
            node,
            rank: small(rank),
            key,
            round,
            to,
            is_duplicate: false,
            is_answered: true,
            known: known.copied().map(Box::new),
            document,
            clock: self.fronts[usize::from(to.front)].clock().tick(wall_ms),
            request,
        };
        self.send(message);
    }

    // ---- starting ----

    pub(crate) fn is_serving(&self, front: usize) -> bool {
        self.fronts[front].serving
    }

    /// Restarts a coordinator. It loses everything that was in progress and remembers nothing.
    pub(crate) fn restart_coordinator(&mut self, index: usize) {
        let fresh = self.new_incarnation();
        let seed = self.rng.next();
        let front = &mut self.fronts[index];
        let incarnation = if self.rules.renews_incarnation() { fresh } else { front.coordinator.clock.incarnation() };
        front.coordinator = self.kind.coordinator(incarnation, front.limits, seed);
        front.paused = false;
        front.deferred.clear();
        front.start += 1;
        front.serving = false;
        front.known_clocks = 0;
        front.seen.clear();
        front.has_seen_voter = false;
        front.commits.fill_with(Default::default);
        front.poll_scheduled = false;
        front.tasks = 0;
        front.filling = None;
        front.following = RingState::default();
        let mut queues = std::mem::take(&mut front.key_queues);
        if let Some(liveness) = &mut self.liveness {
            liveness.restart(index);
        }
        self.background_soon(index);
        self.poll_nodes_soon();
        self.request_clocks(index);
        self.ring_pass_soon(index);
        // Its messages are still in flight, but their responses find no receiver.
        let aborted = self.machines().ids(|machine| usize::from(machine.front) == index);
        for id in aborted {
            if let Some(Machine { running: Running::Operation(_, Owner::Call(call, _)), .. }) =
                self.machines().remove(id)
            {
                self.call_ended(call, Outcome::Unknown { reason: String::new() });
            }
        }
        for call in std::mem::take(&mut self.fronts[index].scans).waiting.into_keys() {
            self.call_ended(call, Outcome::Unknown { reason: String::new() });
        }
        for position in 0..self.placements.len() {
            for call in queues.abandon(&self.placements[position].key) {
                self.call_ended(call, Outcome::Unknown { reason: String::new() });
            }
        }
    }

    pub(crate) fn request_clocks(&mut self, front: usize) {
        let start = self.fronts[front].start;
        for node in 0..self.nodes.len() {
            if self.fronts[front].known_clocks >> node & 1 == 0 {
                let after = self.delay_us();
                let (front, node) = (small(front), small(node));
                self.after(after, SimEvent::Hello { front, start, node });
            }
        }
    }

    pub(crate) fn on_clock_response(&mut self, front: u8, start: u32, node: u8, clock: HlcTime) {
        let index = usize::from(front);
        let wall_ms = self.wall_ms(self.fronts[index].offset_ms);
        let shell = &mut self.fronts[index];
        if shell.start != start || shell.serving {
            return;
        }
        if shell.clock().observe(clock, wall_ms).is_ok() {
            shell.known_clocks |= 1 << node;
        }
        // The coordinator serves once it knows the clocks of a quorum of every key's nodes.
        let view = self.view_of(index);
        let missing = (view.settled.0 & !self.fronts[index].known_clocks).count_ones();
        self.fronts[index].serving = missing as usize <= view.document.ring.may_be_missing();
    }
}
