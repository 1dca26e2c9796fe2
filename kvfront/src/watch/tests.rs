//! The merger against a model: real acceptors, random schedules, and the sequence of states that a quorum read could have seen.
//!
//! A watcher reads the nodes' feeds at random times, is cut off and resumes at any `id` it got, and nodes forget their feeds. Whatever was
//! visible must be delivered, in order; where something is left out, the next delivery has to say so.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use register::command::{self, Command};
use register::message::{AcceptedChange, Held, Request};
use register::paxos::acceptor::{Change, decide, held};
use register::paxos::ballot::Clock;
use register::{Ballot, HlcTime, Key, Record, Reply, RequestId, State};

use super::merger::{HOLE_LINGER_MS, Merger};
use super::position::{Cursor, Position};
use super::ring_view::{NodeView, RingView};
use crate::ring::Preference;

const NODES: usize = 3;
const KEYS: [&str; 2] = ["a", "b"];
const INCARNATION: u64 = 7;

/// The first ring. A node's name hash is its number.
pub(super) fn ring() -> RingView {
    let node = |name_hash| NodeView { name_hash, is_member: true, at_change: None };
    RingView {
        nodes: (0..NODES as u64).map(node).collect(),
        quorum: 2,
        zones: Arc::new(register::reconfiguration::Zones::new([None; NODES], 3)),
        number: 1,
        stage: register::reconfiguration::Stage::Settled,
        formed_from: 0,
        formed_at: 1,
        bar: Ballot::ZERO,
    }
}

/// The list of every key in [`ring`].
pub(super) fn preference() -> Arc<Preference> {
    Arc::new(Preference {
        nodes: vec![0, 1, 2],
        names: ["x", "y", "z"].map(Arc::from).to_vec(),
        lists: register::Lists::one(2, 3),
    })
}

#[derive(Debug, Default)]
struct Node {
    records: BTreeMap<Key, Record>,
    /// When each record was last written.
    commits: BTreeMap<Key, u64>,
    feed: Vec<AcceptedChange>,
    commit: u64,
    /// The feed begins after this commit.
    begins_after: u64,
}

#[derive(Debug, Clone)]
struct Message {
    to: usize,
    key: Key,
    request: Request,
}

/// The true history of a key.
#[derive(Debug, Default)]
struct KeyHistory {
    /// All acceptances, by ballot.
    accepted: BTreeMap<Ballot, (BTreeSet<usize>, State)>,
    /// Versions a quorum read could have seen, in order; a deletion after a deletion is no change.
    visible: Vec<(Ballot, bool)>,
    /// Versions that took effect, visible or not.
    effective: BTreeSet<Ballot>,
}

impl KeyHistory {
    fn accept(&mut self, node: usize, ballot: Ballot, state: &State) {
        let entry = self.accepted.entry(ballot).or_insert_with(|| (BTreeSet::new(), state.clone()));
        entry.0.insert(node);
        if entry.0.len() < 2 {
            return;
        }
        self.effective.insert(state.version);
        self.effective.extend(state.lineage.changes.iter().map(|(made, _)| *made));
        let newest = self.accepted.iter().rev().find(|(_, (nodes, _))| nodes.len() >= 2);
        let (_, (_, newest)) = newest.unwrap();
        let last = self.visible.last();
        if last.is_none_or(|(version, deleted)| *version < newest.version && !(*deleted && newest.is_tombstone())) {
            self.visible.push((newest.version, newest.is_tombstone()));
        }
    }
}

struct World {
    rng: StdRng,
    now_ms: u64,
    clocks: Vec<Clock>,
    nodes: Vec<Node>,
    messages: Vec<Message>,
    histories: BTreeMap<Key, KeyHistory>,
    requests: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let clock = |incarnation| Clock::new(incarnation, 10_000_000, HlcTime::ZERO);
        Self {
            rng: StdRng::seed_from_u64(seed),
            now_ms: 1_000_000,
            clocks: vec![clock(1), clock(2)],
            nodes: (0..NODES).map(|_| Node::default()).collect(),
            messages: Vec::new(),
            histories: BTreeMap::new(),
            requests: 0,
        }
    }

    fn ballot(&mut self) -> Ballot {
        let clock = self.rng.random_range(0..self.clocks.len());
        let seen = self.clocks.iter().map(Clock::last).max().unwrap();
        // Clock skew: sometimes behind the other's last ballot.
        let seen = if self.rng.random_bool(0.7) { seen } else { HlcTime::ZERO };
        let now_ms = self.now_ms;
        let seen = Ballot { time: seen, incarnation: 0 };
        self.clocks[clock].ballot_above(seen, now_ms).unwrap()
    }

    fn call(&mut self, to: usize, key: &Key, request: &Request) -> Reply {
        let node = &mut self.nodes[to];
        let decision = decide(node.records.get(key), Ballot::ZERO, request);
        if let Change::Put(record) = decision.change {
            node.commit += 1;
            let before = node.records.get(key).map_or(Ballot::ZERO, |record| record.accepted);
            if record.accepted > before {
                let state = record.state.clone().unwrap();
                self.histories.entry(key.clone()).or_default().accept(to, record.accepted, &state);
                node.feed.push(AcceptedChange {
                    commit: node.commit,
                    key: key.clone(),
                    accepted: record.accepted,
                    state,
                });
            }
            node.commits.insert(key.clone(), node.commit);
            node.records.insert(key.clone(), record);
        }
        decision.reply
    }

    fn some_nodes(&mut self, at_least: usize) -> Vec<usize> {
        let mut nodes: Vec<usize> = (0..NODES).collect();
        nodes.shuffle(&mut self.rng);
        nodes.truncate(self.rng.random_range(at_least..=NODES));
        nodes
    }

    /// The newest state of a quorum that promised, or nothing when a node rejected the ballot.
    fn prepare(&mut self, key: &Key, ballot: Ballot) -> Option<(Ballot, Option<State>)> {
        let mut newest: (Ballot, Option<State>) = (Ballot::ZERO, None);
        for node in self.some_nodes(2) {
            match self.call(node, key, &Request::Prepare { ballot }) {
                Reply::Promised(held) if held.accepted >= newest.0 => newest = (held.accepted, held.state),
                Reply::Promised(_) => {}
                _ => return None,
            }
        }
        Some(newest)
    }

    fn send(&mut self, key: &Key, ballot: Ballot, state: &State, blind: bool) {
        for to in self.some_nodes(1) {
            let request = Request::Accept { ballot, state: state.clone(), blind, reserve: None, hint_for: None };
            self.messages.push(Message { to, key: key.clone(), request });
        }
    }

    /// A client does something.
    fn operate(&mut self) {
        let key = Key::data(KEYS.choose(&mut self.rng).unwrap());
        let ballot = self.ballot();
        self.requests += 1;
        let request = RequestId(self.requests);
        let command = if self.rng.random_bool(0.2) {
            Command::Delete { version: None, fence: None }
        } else {
            Command::Put { value: self.requests.to_string().into(), ttl_ms: None, fence: None }
        };
        match self.rng.random_range(0..10) {
            0..4 => {
                let state = command::blind_state(&command, ballot, request).unwrap();
                self.send(&key, ballot, &state, true);
            }
            4..8 => {
                if let Some((_, state)) = self.prepare(&key, ballot)
                    && let Some(next) = command::apply(&command, state.as_ref(), ballot, request).next
                {
                    self.send(&key, ballot, &next, false);
                }
            }
            // A read that writes back.
            8 => {
                let held = |node: &Node| node.records.get(&key).map(|r| (r.accepted, r.state.clone()));
                let newest = self.some_nodes(2).into_iter().filter_map(|n| held(&self.nodes[n])).max_by_key(|h| h.0);
                if let Some((ballot, Some(state))) = newest {
                    self.send(&key, ballot, &state, true);
                }
            }
            // An identity change.
            _ => {
                if let Some((_, Some(state))) = self.prepare(&key, ballot) {
                    self.send(&key, ballot, &state, false);
                }
            }
        }
    }

    fn deliver_one(&mut self) {
        if self.messages.is_empty() {
            return;
        }
        let at = self.rng.random_range(0..self.messages.len());
        let message =
            if self.rng.random_bool(0.05) { self.messages[at].clone() } else { self.messages.swap_remove(at) };
        if !self.rng.random_bool(0.1) {
            self.call(message.to, &message.key, &message.request);
        }
    }

    /// A linearizable read, all at once, and what the nodes hold then.
    fn resolve(&mut self, key: &Key) -> Vec<(usize, Held)> {
        loop {
            let ballot = self.ballot();
            if let Some((_, state)) = self.prepare(key, ballot) {
                if let Some(state) = state {
                    for to in self.some_nodes(2) {
                        let request = Request::Accept {
                            ballot,
                            state: state.clone(),
                            blind: false,
                            reserve: None,
                            hint_for: None,
                        };
                        self.call(to, key, &request);
                    }
                }
                break;
            }
        }
        let nodes = self.some_nodes(2);
        nodes.into_iter().map(|n| (n, held(self.nodes[n].records.get(key), Ballot::ZERO))).collect()
    }
}

/// One delivery as the client got it.
#[derive(Debug, Clone)]
struct Received {
    key: Key,
    version: Ballot,
    deleted: bool,
    conflated: bool,
    id: String,
}

struct Watch {
    merger: Merger,
    received: Vec<Received>,
    start: Position,
    preference: Arc<Preference>,
    /// Nodes whose hole is to be filled.
    holes: BTreeSet<usize>,
    gaps: usize,
    /// The index in `received` of the first delivery after the last gap. A resume never uses an earlier id.
    first_id: usize,
    /// When the merger started.
    started_ms: u64,
}

impl Watch {
    fn new() -> Self {
        let cursor = Cursor { incarnation: INCARNATION, commit: 0, run: None };
        let start = Position {
            newest: HlcTime::ZERO,
            cursors: (0..NODES as u64).map(|node| (node, cursor)).collect(),
            ..Position::default()
        };
        Self {
            merger: Merger::new(ring(), &start),
            start,
            received: Vec::new(),
            preference: preference(),
            holes: BTreeSet::new(),
            gaps: 0,
            first_id: 0,
            started_ms: 0,
        }
    }

    fn read_feed(&mut self, world: &World, node: usize, most: usize) {
        let of = &world.nodes[node];
        let cursor = self.merger.cursor(node).unwrap();
        let end = Cursor { commit: of.commit, ..cursor };
        if cursor.commit < of.begins_after {
            let until = world.clocks.iter().map(Clock::last).max().unwrap();
            self.merger.record_hole(node, end, until);
            if self.merger.has_too_many_holes() {
                return self.gap(world);
            }
            self.holes.insert(node);
            return;
        }
        let after: Vec<_> = of.feed.iter().filter(|change| change.commit > cursor.commit).take(most).collect();
        for change in &after {
            self.merger.record_from_feed(world.now_ms, node, &Arc::new((*change).clone()), &self.preference);
        }
        let (commit, as_of_ms) = match after.last() {
            Some(last) if after.len() == most => (last.commit, None),
            _ => (of.commit, Some(world.now_ms)),
        };
        self.merger.advance_cursor(node, Cursor { commit, ..cursor }, as_of_ms);
        if let Some(now_ms) = as_of_ms {
            self.merger.read_up_to(now_ms, node, HlcTime::from_unix_ms(now_ms));
        }
    }

    /// No node has forgotten anything that the watcher has not consumed or recovered.
    fn is_complete(&self, world: &World) -> bool {
        let has_all = |node: usize| self.merger.cursor(node).unwrap().commit >= world.nodes[node].begins_after;
        (0..NODES).all(|node| has_all(node) && !self.merger.has_open_hole(node))
    }

    fn gap(&mut self, world: &World) {
        let cursor = |node: &Node| Cursor { incarnation: INCARNATION, commit: node.commit, run: None };
        let cursors: Vec<_> = world.nodes.iter().map(|node| Some(cursor(node))).collect();
        self.merger.reset_after_gap(&cursors);
        self.holes.clear();
        self.gaps += 1;
        self.start = self.merger.position();
        self.first_id = self.received.len();
    }

    fn fill(&mut self, world: &World, node: usize) {
        if !self.holes.remove(&node) {
            return;
        }
        let of = &world.nodes[node];
        let from = self.merger.before_hole(node).unwrap();
        for (key, record) in &of.records {
            if of.commits[key] > from.commit
                && let Some(state) = &record.state
            {
                let change = AcceptedChange {
                    commit: of.commits[key],
                    key: key.clone(),
                    accepted: record.accepted,
                    state: state.clone(),
                };
                self.merger.record_from_read(world.now_ms, node, &Arc::new(change), &self.preference);
            }
        }
        self.merger.record_listing(world.now_ms, node, HlcTime::ZERO);
    }

    fn advance(&mut self, world: &mut World) {
        for (key, _) in self.merger.take_due_resolutions(world.now_ms, 8) {
            let begun_ms = world.now_ms;
            let responses = world.resolve(&key);
            world.now_ms += 1;
            self.merger.record_resolution(world.now_ms, begun_ms, &key, Some(&responses));
        }
        while let Some(delivery) = self.merger.next(world.now_ms) {
            self.received.push(Received {
                key: delivery.change.key.clone(),
                version: delivery.change.state.version,
                deleted: delivery.change.state.is_tombstone(),
                conflated: delivery.conflated,
                id: self.merger.position().to_string(),
            });
        }
        self.merger.shrink();
    }

    /// Simulates a disconnect: the client drops the last few events unread and resumes with the id of the one before.
    fn resume(&mut self, world: &mut World) {
        let unread = world.rng.random_range(0..4).min(self.received.len() - self.first_id);
        self.received.truncate(self.received.len() - unread);
        let position = match self.received.last() {
            Some(last) if self.received.len() > self.first_id => last.id.parse().unwrap(),
            _ => self.start.clone(),
        };
        self.merger = Merger::new(ring(), &position);
        self.started_ms = world.now_ms;
        self.holes.clear();
    }
}

/// The parameters of a run.
#[derive(Debug, Clone, Copy)]
struct Plan {
    /// Chance per step of taking from a node's feed.
    taking: f64,
    resuming: f64,
    losing: f64,
    /// A node forgets its feed only while the watcher has a hole in no other's.
    one_at_a_time: bool,
}

fn tick(world: &mut World) {
    world.now_ms += world.rng.random_range(0..20);
    match world.rng.random_range(0..3) {
        0 => world.operate(),
        _ => world.deliver_one(),
    }
}

fn step(world: &mut World, watch: &mut Watch, plan: Plan) {
    for node in 0..NODES {
        if world.rng.random_bool(plan.taking) {
            let most = world.rng.random_range(1..8);
            watch.read_feed(world, node, most);
        }
    }
    if world.rng.random_bool(plan.losing) && (!plan.one_at_a_time || watch.is_complete(world)) {
        let node = world.rng.random_range(0..NODES);
        world.nodes[node].begins_after = world.nodes[node].commit;
    }
    if let Some(node) = watch.holes.first().copied().filter(|_| world.rng.random_bool(0.2)) {
        watch.fill(world, node);
    }
    watch.advance(world);
    if world.rng.random_bool(plan.resuming) {
        watch.resume(world);
    }
}

/// Everything arrives, and everything is resolved.
fn finish(world: &mut World, watches: &mut [Watch]) {
    world.messages.clear();
    for _ in 0..60 {
        world.now_ms += HOLE_LINGER_MS / 20;
        for watch in &mut *watches {
            for node in 0..NODES {
                watch.read_feed(world, node, usize::MAX);
                watch.fill(world, node);
            }
            watch.advance(world);
        }
    }
}

fn run(seed: u64, plan: Plan) -> (World, Watch) {
    let (mut world, mut watch) = (World::new(seed), Watch::new());
    for _ in 0..300 {
        tick(&mut world);
        step(&mut world, &mut watch, plan);
    }
    finish(&mut world, std::slice::from_mut(&mut watch));
    (world, watch)
}

fn history(histories: &KeyHistory, received: &[&Received]) -> String {
    let mut lines = Vec::new();
    for (ballot, (nodes, state)) in &histories.accepted {
        lines.push(format!(
            "{ballot} of {nodes:?}: version {} value {:?}, made of {:?}",
            state.version,
            state.value,
            state.lineage.changes.iter().map(|(made, _)| made.to_string()).collect::<Vec<_>>()
        ));
    }
    for (version, deleted) in &histories.visible {
        lines.push(format!("visible {version} {deleted}"));
    }
    for received in received {
        lines.push(format!("got {} {}", received.version, received.conflated));
    }
    lines.join("\n")
}

fn check(seed: u64, world: &World, watch: &Watch, may_repeat: bool) {
    for (key, histories) in &world.histories {
        let received: Vec<&Received> = watch.received.iter().filter(|received| received.key == *key).collect();
        for pair in received.windows(2) {
            let forwards = pair[0].version < pair[1].version || may_repeat && pair[0].version == pair[1].version;
            assert!(forwards, "seed {seed}: {key:?} goes backwards: {pair:?}");
        }
        for received in &received {
            assert!(
                histories.effective.contains(&received.version),
                "seed {seed}: {key:?}: never took effect: {received:?}"
            );
        }
        if watch.gaps > 0 {
            continue;
        }
        for (version, deleted) in &histories.visible {
            let next = received.iter().find(|received| received.version >= *version);
            let exactly = next.is_some_and(|next| next.version == *version || next.conflated);
            // Gone already.
            let before = received.iter().rev().find(|received| received.version < *version);
            let is_reported = exactly || *deleted && before.is_some_and(|before| before.deleted);
            assert!(
                is_reported,
                "seed {seed}: {key:?}: {version} was visible; next {next:?}\n{}",
                history(histories, &received)
            );
        }
        let last = histories.visible.iter().rev().find(|(_, deleted)| !deleted);
        assert!(last.is_none_or(|(version, _)| received.iter().any(|received| received.version >= *version)));
    }
    let open = watch.merger.position();
    for (node, cursor) in &open.cursors {
        let node = usize::try_from(*node).unwrap();
        assert_eq!(cursor.commit, world.nodes[node].commit, "seed {seed}: something is held for ever");
    }
}

#[test]
fn every_visible_state_is_delivered_in_order() {
    let plan = Plan { taking: 0.5, resuming: 0.0, losing: 0.0, one_at_a_time: false };
    let (mut delivered, mut conflated) = (0, 0);
    for seed in 0..600 {
        let (world, watch) = run(seed, plan);
        check(seed, &world, &watch, false);
        assert_eq!(watch.gaps, 0);
        delivered += watch.received.len();
        conflated += watch.received.iter().filter(|received| received.conflated).count();
    }
    assert!(delivered > 10_000, "{delivered}");
    assert!(conflated * 100 < delivered, "{conflated} of {delivered} say that something may be missing");
}

#[test]
fn lagging_feeds_may_conflate_and_report_it() {
    let plan = Plan { taking: 0.02, resuming: 0.0, losing: 0.0, one_at_a_time: false };
    for seed in 0..600 {
        let (world, watch) = run(seed, plan);
        check(seed, &world, &watch, false);
    }
}

#[test]
fn resuming_from_any_id_misses_nothing_and_never_goes_backwards() {
    for seed in 0..1_000 {
        let plan = Plan {
            taking: [0.05, 0.3, 0.9][usize::try_from(seed % 3).unwrap()],
            resuming: 0.05,
            losing: 0.0,
            one_at_a_time: false,
        };
        let (world, watch) = run(seed, plan);
        check(seed, &world, &watch, true);
        assert_eq!(watch.gaps, 0);
    }
}

#[test]
fn nodes_that_forget_their_feeds_one_at_a_time_cost_nothing() {
    let plan = Plan { taking: 0.5, resuming: 0.0, losing: 0.02, one_at_a_time: true };
    for seed in 0..600 {
        let (world, watch) = run(seed, plan);
        check(seed, &world, &watch, false);
        assert_eq!(watch.gaps, 0, "seed {seed}");
    }
}

#[test]
fn unrecoverable_changes_cause_a_gap_and_nothing_goes_backwards() {
    let mut gaps = 0;
    for seed in 0..600 {
        let plan = Plan { taking: 0.5, resuming: 0.02, losing: 0.02, one_at_a_time: false };
        let (world, watch) = run(seed, plan);
        check(seed, &world, &watch, true);
        gaps += watch.gaps;
    }
    assert!(gaps > 0, "the schedules are too tame");
}

#[test]
fn a_merger_that_absorbs_another_serves_the_clients_of_both() {
    let mut absorbed = 0;
    for seed in 0..300 {
        let plan = Plan {
            taking: if seed % 2 == 0 { 0.2 } else { 0.8 },
            resuming: if seed % 3 == 0 { 0.0 } else { 0.05 },
            losing: if seed % 5 == 0 { 0.005 } else { 0.0 },
            one_at_a_time: false,
        };
        let (mut world, mut watches) = (World::new(seed), [Watch::new(), Watch::new()]);
        for _ in 0..300 {
            tick(&mut world);
            watches.reverse();
            let [kept, other] = &mut watches;
            step(&mut world, kept, plan);
            step(&mut world, other, plan);
            let (started_ms, finished) = (kept.started_ms.max(other.started_ms), HlcTime::from_unix_ms(world.now_ms));
            if kept.merger.absorb(&other.merger, started_ms, finished) {
                // They split again at once, as when one client stops reading.
                other.merger = kept.merger.clone();
                absorbed += 1;
            }
        }
        finish(&mut world, &mut watches);
        for watch in &watches {
            check(seed, &world, watch, plan.resuming > 0.0 || plan.losing > 0.0);
        }
    }
    assert!(absorbed > 3_000, "{absorbed}");
}
