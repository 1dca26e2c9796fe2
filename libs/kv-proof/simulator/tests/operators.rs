//! Operators as a fault: addresses are swapped, doubled and pointed at a second cluster, while messages are lost, late and repeated.
//!
//! The other worlds assume that each message reaches the node that it is meant for. These check that assumption, so they have no keys.

use std::sync::Arc;

use register::hash::stable_hash;
use register::identity::{
    Assignment, ClusterId, Identity, IdentityReport, ProcessId, Reached, Verdict, check_addressee, identify,
};
use register::membership::{self, NodeRequest, ObservedNode, Peer};
use register::mutants::{IdentityMutant, inject_identity};
use register::reconfiguration::{Document, Layout, Member};
use register::{Ballot, Epoch, Standing};

/// Worlds in one run. `SIMULATE_SEED` gives the first seed.
const WORLDS: u64 = 10_000;
const STEPS: usize = 120;
/// Rounds without faults after which the cluster must have recovered.
const HEALING_ROUNDS: usize = 8;
const FRONTS: usize = 3;
const EPOCH: Epoch = Epoch(1);

#[derive(Debug, thiserror::Error)]
enum Violation {
    #[error("node {receiver} is taken for a lost disk")]
    FalseDiskLoss { receiver: usize },
    #[error("node {receiver} accepted a message for node {to}")]
    WrongRecipient { receiver: usize, to: usize },
    #[error("the cluster does not recover: {nodes:#?}")]
    NoRecovery { nodes: Vec<IdentityReport> },
}

type Checked = Result<(), Violation>;

#[derive(Clone)]
enum Message {
    Assign(Assignment),
    Request(Identity, NodeRequest),
}

#[derive(Clone)]
struct Front {
    /// By name: the node that its address leads to.
    routes: Vec<usize>,
    granted: Vec<Option<Identity>>,
    known: Vec<IdentityReport>,
}

struct World {
    random: u64,
    size: usize,
    ring: Document,
    /// The cluster's nodes, then as many of another one with the same names.
    nodes: Vec<IdentityReport>,
    fronts: Vec<Front>,
    /// Sender, name and message. It goes wherever the address leads on arrival.
    in_flight: Vec<(usize, usize, Message)>,
}

fn name(node: usize) -> Arc<str> {
    format!("n{node}").into()
}

impl Front {
    fn new(routes: Vec<usize>) -> Self {
        Self { granted: vec![None; routes.len()], routes, known: Vec::new() }
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let size = if seed.is_multiple_of(4) { 5 } else { 3 };
        let nodes = (0..size).map(|node| Member { name: name(node), url: name(node), seat: name(node) }).collect();
        let mut world = Self {
            random: seed,
            size,
            ring: Document::first(Layout { nodes, rf: size.div_ceil(2) }, EPOCH),
            nodes: Vec::new(),
            fronts: vec![Front::new((0..size).collect()); FRONTS],
            in_flight: Vec::new(),
        };
        let is_upgraded = world.below(2) == 0;
        world.nodes = world.cluster(is_upgraded);
        let (others, id) = match world.below(3) {
            0 if is_upgraded => (world.nodes.clone(), Some(ClusterId::Copied(world.draw()))),
            1 => (world.cluster(true), None),
            _ => (world.cluster(true), Some(ClusterId::Founded(world.draw()))),
        };
        for (node, mut report) in others.into_iter().enumerate() {
            report.identity = id.map(|cluster| Identity { cluster, name: Some(name(node)) });
            report.process = ProcessId(world.draw());
            world.nodes.push(report);
        }
        world
    }

    fn draw(&mut self) -> u64 {
        self.random = stable_hash(&self.random.to_le_bytes());
        self.random
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.draw() >> 33).expect("31 bits") % bound
    }

    /// Empty nodes, or those that a release without identities has set up.
    fn cluster(&mut self, is_set_up: bool) -> Vec<IdentityReport> {
        let peers: Vec<_> = (0..self.size)
            .map(|node| Peer { name: name(node), generation: 1, incarnation: self.draw(), commit: 0 })
            .collect();
        let report = |own: &Peer| {
            let mut report = IdentityReport::default();
            (report.process, report.status.incarnation) = (ProcessId(own.incarnation), own.incarnation);
            if is_set_up {
                (report.status.generation, report.status.standing, report.status.epoch) =
                    (1, Standing::Returned, Some(EPOCH));
                report.status.peers = peers.iter().filter(|peer| *peer != own).cloned().collect();
            }
            report
        };
        peers.iter().map(report).collect()
    }

    /// One round of a coordinator's membership checks.
    fn coordinate(&mut self, sender: usize, loses: bool) {
        let responds: Vec<_> = (0..self.size).map(|_| !loses || self.below(3) > 0).collect();
        let front = &mut self.fronts[sender];
        let reports: Vec<_> = (0..self.size).map(|to| responds[to].then(|| &self.nodes[front.routes[to]])).collect();
        let reached: Vec<_> = reports.iter().map(|report| report.map_or(Reached::Nobody, Reached::Node)).collect();
        let survey = identify(&self.ring, &reached, &front.known);
        front.known = survey.known;
        for (to, verdict) in survey.verdicts.into_iter().enumerate() {
            match verdict {
                Verdict::Silent => {}
                Verdict::Use(identity) => front.granted[to] = Some(identity),
                Verdict::Assign(assignment) => self.in_flight.push((sender, to, Message::Assign(assignment))),
                Verdict::Reject(_) => front.granted[to] = None,
            }
        }
        let status = |to: usize| {
            check_addressee(reports[to]?.identity.as_ref(), front.granted[to].as_ref()?).ok()?;
            Some(reports[to]?.status.clone())
        };
        let seen: Vec<_> = (0..self.size).map(|to| ObservedNode { name: name(to), status: status(to) }).collect();
        for (to, request) in register::voting::plan(&seen, &[], &self.ring, Ballot::ZERO).requests {
            let addressee = front.granted[to].clone().expect("it has responded");
            self.in_flight.push((sender, to, Message::Request(addressee, request)));
        }
    }

    fn deliver(&mut self, (sender, to, message): (usize, usize, Message)) -> Checked {
        let receiver = self.fronts[sender].routes[to];
        let node = &mut self.nodes[receiver];
        match message {
            Message::Assign(assignment) if assignment.fits(node.identity.as_ref(), &node.status) => {
                node.identity = Some(assignment.identity);
            }
            Message::Request(addressee, request) if check_addressee(node.identity.as_ref(), &addressee).is_ok() => {
                if matches!(request, NodeRequest::Refill { .. }) {
                    return Err(Violation::FalseDiskLoss { receiver });
                }
                if let Some(status) = membership::decide(&node.status, &request, 0, EPOCH).status {
                    node.status = status;
                }
            }
            _ => return Ok(()),
        }
        if receiver == to { Ok(()) } else { Err(Violation::WrongRecipient { receiver, to }) }
    }

    /// Most addresses stay with the cluster. Otherwise nothing could tell a starting coordinator which one is meant.
    fn misconfigure(&mut self, front: usize) {
        let (a, b) = (self.below(self.size), self.below(self.size));
        let mut routes: Vec<_> = (0..self.size).collect();
        match self.below(4) {
            0 => routes.swap(a, b),
            1 => routes[a] = b,
            2 => routes[a] = self.size + b,
            _ => routes.rotate_left(a),
        }
        if self.below(2) == 0 {
            self.fronts[front] = Front::new(routes);
        } else {
            self.fronts[front].routes = routes;
        }
    }

    fn step(&mut self) -> Checked {
        let front = self.below(FRONTS);
        // Swapped addresses of empty nodes are no mistake: they define the names.
        let is_set_up = self.nodes.iter().all(|node| node.status.generation > 0);
        match self.below(6) {
            0 if is_set_up => self.misconfigure(front),
            0 | 1 => self.coordinate(front, true),
            choice if !self.in_flight.is_empty() => {
                let position = self.below(self.in_flight.len());
                let message =
                    if choice == 2 { self.in_flight[position].clone() } else { self.in_flight.swap_remove(position) };
                if self.below(8) > 0 {
                    self.deliver(message)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn finish_round(&mut self, front: usize) -> Checked {
        self.coordinate(front, false);
        std::mem::take(&mut self.in_flight).into_iter().try_for_each(|message| self.deliver(message))
    }

    fn run(mut self) -> Checked {
        if self.below(4) == 0 {
            self.fronts[0].routes[0] = 1;
            self.finish_round(0)?;
            self.fronts[0].routes[0] = 0;
        }
        (0..STEPS).try_for_each(|_| self.step())?;
        for front in (0..FRONTS).cycle().take(HEALING_ROUNDS * FRONTS) {
            self.fronts[front].routes = (0..self.size).collect();
            self.finish_round(front)?;
        }
        let own = &self.nodes[..self.size];
        let is_whole = own.iter().enumerate().all(|(position, node)| {
            let is_used = self.fronts.iter().all(|front| front.granted[position] == node.identity);
            is_used && node.status.standing == Standing::Voting && node.cluster() == own[0].cluster()
        });
        if is_whole { Ok(()) } else { Err(Violation::NoRecovery { nodes: own.to_vec() }) }
    }
}

fn first_failure() -> Option<String> {
    let first: u64 = std::env::var("SIMULATE_SEED").map_or(1, |seed| seed.parse().expect("SIMULATE_SEED is a number"));
    (first..first + WORLDS).find_map(|seed| Some(format!("seed {seed}: {}", World::new(seed).run().err()?)))
}

#[test]
fn only_the_addressee_acts_and_all_nodes_end_with_one_id() {
    if let Some(failure) = first_failure() {
        panic!("{failure}");
    }
}

#[test]
fn each_rule_is_needed() {
    for &mutant in IdentityMutant::ALL {
        inject_identity(Some(mutant));
        assert!(first_failure().is_some(), "{mutant:?} was not found");
    }
}
