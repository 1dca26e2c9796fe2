//! One simulated cluster ([`World`]): its time, its machines, and its event loop.
//!
//! A world runs in one thread and has one seed. All random decisions use the same generator, and all events go through the same queue. So
//! the same seed always gives exactly the same run.
//!
//! [`World`] has more methods in the modules of its parts: `client`, `generator`, `coordinator`, `background`, `membership`, `network`,
//! `faults`, `damage`, `rollback`, `ring`, `scan`, `liveness`, `convergence` and `trace`.

use std::rc::Rc;
use std::sync::Arc;

use linearizability::Entry;
use register::Key;
use register::invariant::VIOLATED;
use register::mutants::{inject, set_invariant_checks, take_violation};

use crate::client::state::{Call, Client, Versions};
use crate::coordinator::state::{Machine, SimCoordinator};
use crate::event::{LaneStep, SimEvent};
use crate::ids::small;
use crate::kind::Kind;
use crate::liveness::conditions_of;
use crate::liveness::state::Liveness;
use crate::mutants::Wrong;
use crate::node::Node;
use crate::plan::Plan;
use crate::queue::Queue;
use crate::ring::{KeyPlacement, RingCounts, View};
use crate::rng::Rng;
use crate::rules::Rules;
use crate::scan::state::Step;
use crate::slab::Slab;
use crate::time::{US_PER_MS, wall_ms};

/// The convergence check starts at this time even if clients are not done. Simulated microseconds.
const END_US: u64 = 180_000_000;
/// Most events of one world: far more than any needs.
const STEPS_MAX: u64 = 3_000_000;

/// A failure other than a wrong history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum WorldError {
    /// Two states had the same ballot.
    Corrupt(String),
    /// A response did not fit its request, or contradicted another one; or a check in `register` failed.
    Inconsistent(String),
    /// The cluster did not converge at the end.
    NotConverged(String),
    /// Requests failed or repair stalled, though the hardware was only slow.
    NoProgress(String),
}

/// How much of a world to run. Used to find the smallest world that still fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Most clients.
    pub clients: u32,
    /// Most calls per client.
    pub calls: u32,
    /// Most faults.
    pub faults: u32,
}

impl Limits {
    /// The whole world.
    pub const NONE: Self = Self { clients: u32::MAX, calls: u32::MAX, faults: u32::MAX };
}

/// Memory that is passed from one world to the next. Allocating it anew would cost more than running a small world.
#[derive(Debug, Default)]
pub(crate) struct Arena {
    queue: Queue<SimEvent>,
    pub(crate) machines: Slab<Machine>,
    calls: Slab<Call>,
    pub(crate) history: Vec<Entry>,
    pub(crate) trace: String,
    /// The text of each number that clients write. The index is the number.
    texts: Vec<Arc<str>>,
}

impl Arena {
    /// The text of a number.
    pub(crate) fn text(&mut self, number: u32) -> Arc<str> {
        let texts = &mut self.texts;
        while texts.len() <= number as usize {
            texts.push(Arc::from(texts.len().to_string()));
        }
        Arc::clone(&texts[number as usize])
    }
}

/// A world while it runs.
pub(crate) struct World<'a> {
    pub(crate) kind: &'a Kind,
    pub(crate) plan: Plan,
    pub(crate) limits: Limits,
    pub(crate) rules: Rules,
    /// Set while the hardware is slow, in a world that demands progress.
    pub(crate) liveness: Option<Liveness>,
    /// Set at the end: no more faults, and no more clients.
    pub(crate) faults_stopped: bool,
    pub(crate) rng: Rng,
    pub(crate) now_us: u64,
    pub(crate) arena: &'a mut Arena,
    pub(crate) nodes: Vec<Node>,
    pub(crate) fronts: Vec<SimCoordinator>,
    pub(crate) clients: Vec<Client>,
    /// Number of clients that are not done.
    pub(crate) busy_clients: usize,
    pub(crate) placements: Vec<KeyPlacement>,
    /// The ring documents that are known to be chosen, in their order.
    pub(crate) views: Vec<Rc<View>>,
    pub(crate) ring_counts: RingCounts,
    pub(crate) error: Option<WorldError>,
    pub(crate) traced: bool,
    pub(crate) versions: Versions,
    pub(crate) next_number: u32,
    pub(crate) next_incarnation: u64,
    pub(crate) faults: u32,
    /// Number of client operations, without retries.
    pub(crate) operations: u64,
    pub(crate) unknown: u64,
    pub(crate) unavailable: u64,
}

impl<'a> World<'a> {
    pub(crate) fn new(kind: &'a Kind, seed: u64, plan: Plan, rng: Rng, limits: Limits, arena: &'a mut Arena) -> Self {
        arena.queue.clear();
        arena.machines.clear();
        arena.calls.clear();
        arena.history.clear();
        arena.trace.clear();
        let mut world = Self {
            kind,
            plan,
            limits,
            rules: Rules::default(),
            liveness: None,
            faults_stopped: false,
            rng,
            now_us: 0,
            arena,
            nodes: Vec::new(),
            fronts: Vec::new(),
            clients: Vec::new(),
            busy_clients: 0,
            placements: Vec::new(),
            views: Vec::new(),
            ring_counts: RingCounts::default(),
            error: None,
            traced: false,
            versions: Versions::default(),
            next_number: 0,
            next_incarnation: 0,
            faults: 0,
            operations: 0,
            unknown: 0,
            unavailable: 0,
        };
        if let Some(conditions) = conditions_of(kind, &mut world.rng) {
            world.liveness = Some(Liveness::new(conditions, world.plan.fronts.into(), kind.nodes.into()));
            // TCP loses no single message, and requests come at a fixed rate instead of in steps.
            (world.plan.loss_per_mille, world.limits.calls) = (0, 0);
        }
        world.populate(seed);
        world
    }

    /// Activates a mutant.
    pub(crate) fn inject(&mut self, wrong: Option<Wrong>) {
        let (protocol, shell) = match wrong {
            Some(Wrong::Protocol(mutant)) => (Some(mutant), None),
            Some(Wrong::Shell(mutant)) => (None, Some(mutant)),
            None => (None, None),
        };
        inject(protocol);
        set_invariant_checks(wrong.is_none());
        self.rules = Rules(shell);
        if !self.rules.keeps_tombstones_until_collected() {
            for node in 0..self.nodes.len() {
                self.after(US_PER_MS, SimEvent::SweepByOwnClock { node: small(node) });
            }
        }
    }

    fn populate(&mut self, seed: u64) {
        let keys = usize::from(self.plan.keys);
        for node in 0..usize::from(self.kind.nodes) {
            let incarnation = self.new_incarnation();
            self.nodes.push(Node::new(keys, incarnation));
            self.nodes[node].offset_ms = self.plan.offset_ms(&mut self.rng);
        }
        // A fixed ring needs only the seats of one list, so only those positions are shuffled.
        let needed = match self.kind.changes {
            Some(_) => self.kind.nodes,
            None => self.kind.nodes.min(2 * self.kind.homes - 1),
        };
        for key in 0..keys {
            let mut seats: Vec<u8> = (0..self.kind.nodes).collect();
            for i in 0..usize::from(needed) {
                let other = i + self.rng.index(seats.len() - i);
                seats.swap(i, other);
            }
            seats.truncate(usize::from(needed));
            let is_lock = self.kind.work.is_lock(key, keys);
            let name = self.arena.text(u32::from(crate::ids::small_key(key)));
            let key = if is_lock { Key::lock(&name) } else { Key::data(&name) };
            self.placements.push(KeyPlacement { seats, is_lock, key });
        }
        self.add_first_view();
        for front in 0..usize::from(self.plan.fronts) {
            let incarnation = self.new_incarnation();
            let offset_ms = self.plan.offset_ms(&mut self.rng);
            let coordinator = self.kind.coordinator(incarnation, self.plan.limits, seed ^ front as u64);
            self.fronts.push(SimCoordinator::new(coordinator, offset_ms));
            self.background_soon(front);
            self.ring_pass_soon(front);
        }
        self.init_membership();
        let clients = u32::from(self.plan.clients).min(self.limits.clients);
        for client in 0..clients {
            let calls = self.plan.calls(&mut self.rng).min(self.limits.calls);
            self.clients.push(Client::new(keys, calls));
            let after = self.rng.below(self.plan.think_us);
            self.after(after, SimEvent::Step { client: small(client as usize) });
        }
        self.busy_clients = self.clients.len();
        for nemesis in self.plan.nemeses.iter() {
            let after = self.plan.fault_pause_us(&mut self.rng);
            self.after(after, SimEvent::Strike(nemesis));
        }
    }

    pub(crate) fn new_incarnation(&mut self) -> u64 {
        self.next_incarnation += 1;
        self.next_incarnation
    }

    /// A number that has not been used before, for a value, a token or a request.
    pub(crate) fn new_number(&mut self) -> u32 {
        self.next_number += 1;
        self.next_number
    }

    /// The time on a clock with this error, in Unix milliseconds.
    pub(crate) fn wall_ms(&self, offset_ms: i64) -> u64 {
        wall_ms(self.now_us, offset_ms, self.kind.tilt.clock_step_ms)
    }

    pub(crate) fn after(&mut self, after_us: u64, what: SimEvent) {
        self.arena.queue.push(self.now_us + after_us, what);
    }

    pub(crate) fn machines(&mut self) -> &mut Slab<Machine> {
        &mut self.arena.machines
    }

    pub(crate) fn calls(&mut self) -> &mut Slab<Call> {
        &mut self.arena.calls
    }

    pub(crate) fn history(&mut self) -> &mut Vec<Entry> {
        &mut self.arena.history
    }

    pub(crate) fn fail(&mut self, error: WorldError) {
        self.error.get_or_insert(error);
    }

    // ---- time ----

    /// Runs until the clients are done, then checks convergence.
    pub(crate) fn run(&mut self) {
        if self.liveness.is_some() {
            self.run_liveness();
        }
        let mut steps = 0_u64;
        while self.busy_clients > 0 && self.error.is_none() {
            let Some((time, what)) = self.arena.queue.pop(END_US) else {
                break;
            };
            self.now_us = time;
            self.step(what);
            steps += 1;
            if steps > STEPS_MAX {
                self.fail(WorldError::NotConverged(format!("{STEPS_MAX} events, and no end")));
            }
        }
        self.converge();
        if let Some(invariant) = take_violation() {
            self.error = Some(WorldError::Inconsistent(format!("{VIOLATED}: {invariant}")));
        }
        inject(None);
    }

    /// Runs all remaining events, but only for this many microseconds.
    pub(crate) fn drain_events(&mut self, most_us: u64) {
        let end = self.now_us + most_us;
        while let Some((time, what)) = self.arena.queue.pop(end) {
            if self.error.is_some() {
                return;
            }
            // Time may have been moved forward, past events that were left over.
            self.now_us = time.max(self.now_us);
            self.step(what);
        }
    }

    fn step(&mut self, what: SimEvent) {
        if self.traced {
            self.trace_event(&what);
        }
        let Some(what) = self.defer(what) else { return };
        match what {
            SimEvent::Arrive(message) => self.arrive(*message),
            SimEvent::Commit { node, start } => self.commit(usize::from(node), start),
            SimEvent::Response { to, round, rank, clock, reply, progress } => match progress {
                Some(progress) if self.is_discarded(to.front.into(), &progress) => self.failed(to, round, rank, true),
                _ => self.on_response(to, round, rank, clock, *reply),
            },
            SimEvent::Fail { to, round, rank, delivered } => self.failed(to, round, rank, delivered),
            SimEvent::Wake { to, timer } => self.wake(to, timer),
            SimEvent::Step { client } => self.client_step(usize::from(client)),
            SimEvent::Called { call, front } => self.called(call, usize::from(front)),
            SimEvent::Background { front, start } => self.background(usize::from(front), start),
            SimEvent::Begin { to } => self.begin(to),
            SimEvent::GiveUp { to } => self.abort_task(to),
            SimEvent::Hello { front, start, node } => self.on_clock_request(front, start, node),
            SimEvent::HelloBack { front, start, node, clock } => self.on_clock_response(front, start, node, clock),
            SimEvent::NodePass { front, start } => self.node_pass(front, start),
            SimEvent::NodeAsk { front, start, pass, node, clock, request } => {
                self.on_node_request(front, (start, pass), node, clock, &request)
            }
            SimEvent::NodeTold { front, start, pass, node, clock, raised, status } => {
                self.on_node_response(front, (start, pass), node, clock, raised, *status)
            }
            SimEvent::RingAtNode { node, what } => self.ring_at_node(usize::from(node), what),
            SimEvent::RingAtFront { front, start, what } => self.ring_at_front(usize::from(front), start, what),
            SimEvent::NodePlan { front, start } => self.node_plan(front, start),
            SimEvent::Copy(copy) => self.on_copy(&copy),
            SimEvent::Scan(step, exchange) => self.scan_step(step, *exchange),
            SimEvent::ScanTimeout { front, call } => self.merge_scan(usize::from(front), call),
            SimEvent::Lane(lane, step) if self.liveness.is_some() => self.lane_step(lane, step),
            SimEvent::Lane(..) => {}
            SimEvent::Retry { retries } => self.request(retries),
            SimEvent::Strike(nemesis) => self.inject_fault(nemesis),
            SimEvent::Heal(heal) => self.heal(heal),
            SimEvent::SweepByOwnClock { node } => self.sweep_by_own_clock(usize::from(node)),
        }
    }

    /// Sets an event aside if it concerns a paused machine.
    fn defer(&mut self, what: SimEvent) -> Option<SimEvent> {
        let node = match &what {
            SimEvent::Arrive(message) => Some(message.node),
            SimEvent::Lane(lane, LaneStep::Arrive(..)) => Some(small(lane.node)),
            SimEvent::Scan(Step::Request | Step::Read, exchange) => Some(exchange.node),
            SimEvent::Commit { node, .. }
            | SimEvent::Hello { node, .. }
            | SimEvent::NodeAsk { node, .. }
            | SimEvent::RingAtNode { node, .. } => Some(*node),
            _ => None,
        };
        if let Some(node) = node.map(|node| &mut self.nodes[usize::from(node)])
            && node.paused
        {
            node.deferred.push(what);
            return None;
        }
        let front = match &what {
            SimEvent::Response { to, .. }
            | SimEvent::Fail { to, .. }
            | SimEvent::Wake { to, .. }
            | SimEvent::Begin { to }
            | SimEvent::GiveUp { to } => to.front,
            SimEvent::Scan(Step::Response, exchange) => exchange.front,
            SimEvent::Called { front, .. }
            | SimEvent::Background { front, .. }
            | SimEvent::HelloBack { front, .. }
            | SimEvent::NodePass { front, .. }
            | SimEvent::NodeTold { front, .. }
            | SimEvent::RingAtFront { front, .. }
            | SimEvent::ScanTimeout { front, .. }
            | SimEvent::NodePlan { front, .. } => *front,
            _ => return Some(what),
        };
        let front = &mut self.fronts[usize::from(front)];
        if front.paused {
            front.deferred.push(what);
            return None;
        }
        Some(what)
    }
}
