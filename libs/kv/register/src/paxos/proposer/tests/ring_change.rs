//! Operations while the list 0, 1, 2 changes to 3, 4, 2: moving to a newer document, and sending chosen states along.

use std::collections::VecDeque;
use std::ops::Range;

use super::{Cluster, answer, cas, coordinator, key, never, put};
use crate::command::{Answer, Command};
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::paxos::message::{Reply, Request};
use crate::paxos::proposer::{Action, Consistency, Coordinator, Event, Members, Operation, Outcome};
use crate::paxos::quorum::{List, Lists};

const OLD: List<'_, usize> = List { nodes: &[0, 1, 2], homes: 2 };
const NEW: List<'_, usize> = List { nodes: &[3, 4, 2], homes: 2 };

/// Lists, and the node of each rank.
type Ring = (Lists, Vec<usize>);

fn copying() -> Ring {
    Lists::copying(OLD, NEW)
}

fn joint() -> Ring {
    Lists::joint(OLD, NEW)
}

fn settled(list: List<'_, usize>) -> Ring {
    (Lists::one(2, 3), list.nodes.to_vec())
}

/// One operation against five nodes, request by request.
struct Run {
    cluster: Cluster,
    coordinator: Coordinator,
    operation: Operation,
    nodes: Vec<usize>,
    suspected: Vec<usize>,
    /// Round, rank, node and request of what was sent and not delivered yet.
    sent: VecDeque<(u32, usize, usize, Request)>,
    /// The last timer that was set.
    timer: u32,
    outcome: Option<Outcome>,
}

fn members((lists, nodes): &Ring, suspected: &[usize]) -> Members {
    Members {
        lists: lists.clone(),
        names: nodes.iter().map(|node| format!("n{node}").into()).collect(),
        suspected: nodes.iter().map(|node| suspected.contains(node)).collect(),
    }
}

/// The value 1 on the old homes.
fn holding() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.nodes.resize(5, (None, Ballot::ZERO));
    cluster.run(&mut coordinator(9), put("1"), never(9));
    cluster.now_ms += 1;
    cluster
}

fn swap() -> Command {
    cas(1.into(), "2")
}

impl Run {
    fn unstarted(cluster: Cluster, command: Command, ring: Ring, suspected: &[usize]) -> Self {
        let members = members(&ring, suspected);
        Self {
            cluster,
            coordinator: coordinator(1),
            operation: Operation::new(key(), command, never(1), Consistency::Quorum, members, true),
            nodes: ring.1,
            suspected: suspected.to_vec(),
            sent: VecDeque::new(),
            timer: 0,
            outcome: None,
        }
    }

    fn start(cluster: Cluster, command: Command, ring: Ring) -> Self {
        let mut run = Self::unstarted(cluster, command, ring, &[]);
        run.handle(Event::Start);
        run
    }

    fn note(&mut self, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::Send { round, rank, request } => self.sent.push_back((round, rank, self.nodes[rank], request)),
                Action::Wake { timer, .. } => self.timer = timer,
                Action::Done(outcome) => self.outcome = Some(outcome),
            }
        }
    }

    fn handle(&mut self, event: Event) {
        let actions = self.operation.handle(&mut self.coordinator, self.cluster.now_ms, event);
        self.note(actions);
    }

    /// Delivers the oldest `count` requests, and their responses.
    fn deliver(&mut self, count: usize) {
        for _ in 0..count {
            let (round, rank, node, request) = self.sent.pop_front().expect("a request is in flight");
            let reply = self.cluster.serve(node, &request);
            self.handle(Event::Reply { round, rank, reply });
        }
    }

    /// The nodes reject the oldest `count` requests because of their document.
    fn reject(&mut self, count: usize) {
        for _ in 0..count {
            let (round, rank, ..) = self.sent.pop_front().expect("a request is in flight");
            self.handle(Event::Failed { round, rank, delivered: false, reason: "another ring".into() });
        }
    }

    /// Moves the operation. What was in flight is lost.
    fn move_to(&mut self, ring: Ring) {
        let members = members(&ring, &self.suspected);
        let actions = self.operation.move_to(&mut self.coordinator, self.cluster.now_ms, members);
        self.nodes = ring.1;
        self.sent.clear();
        self.note(actions);
    }

    /// Delivers requests until the operation ends. Those that it sends last stay in flight.
    fn finish(&mut self) -> Answer {
        while self.outcome.is_none() {
            self.deliver(1);
        }
        answer(self.outcome.take().unwrap())
    }

    /// The nodes that the requests in flight go to, all of which must be `expected`.
    fn receivers(&self, expected: impl Fn(&Request) -> bool) -> Vec<usize> {
        assert!(self.sent.iter().all(|(.., request)| expected(request)), "{:?}", self.sent);
        self.sent.iter().map(|(_, _, node, _)| *node).collect()
    }

    /// How often the operation's change is part of what the first node holds, after a check that all these hold `value`.
    fn changes_on(&self, nodes: Range<usize>, value: &str) -> usize {
        for node in nodes.clone() {
            assert_eq!(self.cluster.value(node), Some(value), "node {node}");
        }
        let changes = &self.cluster.state(nodes.start).lineage.changes;
        changes.iter().filter(|(_, by)| *by == never(1).request()).count()
    }
}

fn is_prepare(request: &Request) -> bool {
    matches!(request, Request::Prepare { .. })
}

fn is_accept(request: &Request) -> bool {
    matches!(request, Request::Accept { .. })
}

fn is_copy(request: &Request) -> bool {
    matches!(request, Request::Copy { .. })
}

/// Only node 0 holds the value 1.
fn half_written() -> Cluster {
    let mut cluster = holding();
    cluster.nodes[1].0 = None;
    cluster
}

#[test]
fn a_read_restarts_and_ignores_the_responses_to_the_old_document() {
    let mut cluster = holding();
    cluster.nodes.swap(0, 3);
    cluster.nodes.swap(1, 4);
    let mut run = Run::start(cluster, Command::Get, copying());
    let late = run.sent.clone();
    run.move_to(settled(NEW));
    assert_eq!(run.receivers(Request::is_read), [3, 4]);
    run.sent = late.into_iter().chain(run.sent.drain(..)).collect();
    run.deliver(2);
    assert_eq!(run.outcome, None, "two empty answers at the ranks of the new homes");
    assert!(matches!(run.finish(), Answer::Value { .. }));
}

#[test]
fn a_write_back_restarts_with_a_read() {
    let mut run = Run::start(half_written(), Command::Get, settled(OLD));
    run.deliver(2);
    assert_eq!(run.receivers(is_accept), [1]);
    run.move_to(joint());
    assert_eq!(run.receivers(|request| *request == Request::Read), [0, 1, 3, 4], "no digests while joint");
    assert!(matches!(run.finish(), Answer::Value { .. }));
    assert_eq!([1, 3, 4].map(|node| run.cluster.value(node)), [Some("1"); 3]);
}

#[test]
fn promises_under_two_documents_make_no_quorum() {
    let mut run = Run::start(holding(), swap(), copying());
    run.deliver(1);
    let promised = run.cluster.record(0).promised;
    run.move_to(joint());
    let is_higher = |request: &Request| matches!(request, Request::Prepare { ballot } if *ballot > promised);
    assert_eq!(run.receivers(is_higher), [0, 1, 3, 4]);
    run.deliver(3);
    assert_eq!(run.receivers(is_prepare), [4], "the new list has no majority yet");
    assert!(matches!(run.finish(), Answer::Swapped { .. }));
    assert_eq!((run.changes_on(0..2, "2"), run.changes_on(3..5, "2")), (1, 1));
}

#[test]
fn a_change_that_every_node_rejected_restarts() {
    let mut run = Run::start(holding(), put("2"), settled(OLD));
    run.reject(3);
    run.move_to(settled(NEW));
    assert_eq!(run.receivers(is_accept), [3, 4], "there is nothing to learn");
    assert!(matches!(run.finish(), Answer::Written { .. }));
}

#[test]
fn a_change_that_a_node_may_have_taken_is_learnt_and_made_once() {
    // Requests to deliver before each move. The first leaves the accept on no node or on one. The second comes in the prepare that
    // learns, or in the accept that adopts or aborts the change.
    for deliveries in [&[0][..], &[1], &[0, 1], &[1, 1], &[0, 3], &[1, 3]] {
        for (command, prepares) in [(put("2"), 0), (swap(), 2)] {
            let mut run = Run::start(holding(), command, settled(OLD));
            run.deliver(prepares);
            let Request::Accept { ballot: sent_at, .. } = run.sent[0].3 else {
                panic!("{:?}", run.sent);
            };
            for (count, ring) in deliveries.iter().zip([copying(), joint()]) {
                run.deliver(*count);
                run.move_to(ring);
                assert!(!run.receivers(is_prepare).is_empty());
            }
            assert!(run.finish().reports_change());
            assert_eq!(run.changes_on(0..2, "2"), 1, "{deliveries:?}");
            let is_the_first_attempt = run.cluster.state(0).version == sent_at;
            assert_eq!(is_the_first_attempt, deliveries[0] == 1, "{deliveries:?}");
        }
    }
}

#[test]
fn a_rejection_that_is_being_confirmed_is_judged_again() {
    let mut run = Run::start(half_written(), cas(7.into(), "2"), settled(OLD));
    run.deliver(2);
    assert_eq!(run.receivers(is_accept), [0, 1]);
    run.move_to(joint());
    assert_eq!(run.receivers(is_prepare), [0, 1, 3, 4]);
    assert!(matches!(run.finish(), Answer::NotSwapped { .. }));
    assert_eq!(run.changes_on(3..5, "1"), 0);
}

#[test]
fn a_read_at_a_remembered_state_becomes_an_ordinary_change() {
    let mut run = Run::unstarted(holding(), cas(7.into(), "2"), settled(OLD), &[]);
    run.cluster.run(&mut run.coordinator, put("3"), never(2));
    run.handle(Event::Start);
    assert_eq!(run.receivers(Request::is_read), [0, 1]);
    run.move_to(copying());
    assert_eq!(run.receivers(is_prepare), [0, 1]);
    assert!(matches!(run.finish(), Answer::NotSwapped { .. }));
}

#[test]
fn a_pause_ends_at_once_and_the_rejection_is_not_forgotten() {
    let mut run = Run::start(holding(), swap(), settled(OLD));
    let higher = Ballot { time: HlcTime::from_unix_ms(run.cluster.now_ms + 100), incarnation: 2 };
    run.handle(Event::Reply { round: run.sent[0].0, rank: 0, reply: Reply::Refused { higher } });
    let timer = run.timer;
    run.move_to(copying());
    run.handle(Event::Wake { timer });
    let is_higher = |request: &Request| matches!(request, Request::Prepare { ballot } if *ballot > higher);
    assert_eq!(run.receivers(is_higher), [0, 1], "the old timer begins no second round");
}

#[test]
fn an_operation_that_has_not_begun_or_has_ended_sends_nothing() {
    let mut run = Run::unstarted(holding(), put("2"), settled(OLD), &[]);
    run.move_to(settled(NEW));
    assert!(run.sent.is_empty());
    run.handle(Event::Start);
    assert_eq!(run.receivers(is_accept), [3, 4]);
    run.finish();
    run.move_to(settled(OLD));
    assert!(run.sent.is_empty() && run.outcome.is_none());
}

#[test]
fn the_deadline_stays() {
    let moved_late = |command| {
        let mut run = Run::start(holding(), command, settled(OLD));
        run.cluster.now_ms += run.coordinator.limits.deadline_ms;
        run.move_to(copying());
        assert!(!run.sent.is_empty());
        run.cluster.now_ms += 1;
        run.move_to(joint());
        assert!(run.sent.is_empty());
        run.outcome
    };
    assert!(matches!(moved_late(swap()), Some(Outcome::Unavailable { .. })));
    assert!(matches!(moved_late(put("2")), Some(Outcome::Unknown { .. })));
}

#[test]
fn a_suspected_home_of_the_new_list_brings_in_the_spare() {
    let mut run = Run::unstarted(holding(), Command::Get, settled(OLD), &[4]);
    run.handle(Event::Start);
    assert_eq!(run.receivers(Request::is_read), [0, 1]);
    run.move_to(settled(NEW));
    assert_eq!(run.receivers(Request::is_read), [3, 4, 2]);
}

#[test]
fn while_joint_every_accept_follows_a_prepare() {
    assert_eq!(Run::start(holding(), put("2"), joint()).receivers(is_prepare), [0, 1, 3, 4]);

    let mut reserved = Run::unstarted(holding(), swap(), joint(), &[]);
    reserved.cluster.run(&mut reserved.coordinator, put("1"), never(2));
    assert_eq!(reserved.coordinator.remembered().0, 1);
    reserved.handle(Event::Start);
    assert_eq!(reserved.receivers(is_prepare), [0, 1, 3, 4]);

    let mut read = Run::start(holding(), Command::Get, joint());
    read.deliver(4);
    assert_eq!(read.receivers(is_prepare), [0, 1, 3, 4], "in place of a write-back");
}

#[test]
fn a_state_is_sent_along_only_once_it_is_chosen() {
    for (cluster, command) in [(holding(), put("2")), (holding(), swap()), (half_written(), Command::Get)] {
        let mut run = Run::start(cluster, command, copying());
        while run.outcome.is_none() {
            assert!(run.receivers(|request| !is_copy(request)).iter().all(|node| *node < 2));
            run.deliver(1);
        }
        assert_eq!(run.receivers(is_copy), [3, 4]);
        run.deliver(2);
        for node in [3, 4] {
            assert_eq!(run.cluster.record(node).digest(), run.cluster.record(0).digest());
        }
    }
}

#[test]
fn nothing_is_sent_along_to_a_node_that_is_away_or_has_the_state() {
    let copies = |ring, suspected: &[usize]| {
        let mut run = Run::unstarted(holding(), put("2"), ring, suspected);
        run.handle(Event::Start);
        run.sent.retain(|(_, _, node, _)| !suspected.contains(node));
        run.finish();
        // A suspected home gets the accept last.
        run.sent.retain(|(_, _, node, request)| is_copy(request) || !suspected.contains(node));
        (run.receivers(is_copy), run.cluster)
    };
    assert_eq!(copies(copying(), &[3]).0, [4]);
    assert!(copies(joint(), &[]).0.is_empty() && copies(settled(OLD), &[]).0.is_empty());

    let spare_to_home = || {
        let nodes = &[2, 3, 4];
        Lists::copying(OLD, List { nodes, homes: 2 })
    };
    assert_eq!(copies(spare_to_home(), &[]).0, [2, 3]);
    let (asked, cluster) = copies(spare_to_home(), &[1]);
    assert_eq!((asked, cluster.value(2)), (vec![3], Some("2")));
    assert_eq!(cluster.record(2).hint_for, None, "a future home keeps it for itself");
}
