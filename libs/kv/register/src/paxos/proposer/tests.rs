//! Operations against three acceptors, two of them homes: what each costs in rounds, and what the nodes hold afterwards.

mod invariants;
mod key_queue;
mod memory;
mod reads;
mod retry;
mod ring_change;
mod silent_home;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::preference::is_preferred;
use super::{
    Action, Consistency, Coordinator, Event, Limits, Members, Operation, Outcome, Retry, YIELD_BACKOFF_FACTOR,
};
use crate::command::{Answer, Command, Expect};
use crate::paxos::acceptor::{Change, decide};
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::paxos::message::{Reply, Request};
use crate::state::{Key, Record, RequestId, State};

const HOMES: usize = 2;
const NODES: usize = 3;
const MAX_SKEW_MS: u64 = 500;

fn key() -> Key {
    Key::data("k")
}

fn coordinator(incarnation: u64) -> Coordinator {
    Coordinator::new(incarnation, MAX_SKEW_MS, Limits::default(), incarnation)
}

fn never(request: u64) -> Retry {
    Retry::Never(RequestId(request))
}

fn put(value: &str) -> Command {
    Command::Put { value: Arc::from(value), ttl_ms: None, fence: None }
}

fn cas(old: serde_json::Value, new: &str) -> Command {
    Command::Cas { expect: Expect::Value(old), new: Arc::from(new), fence: None }
}

fn answer(outcome: Outcome) -> Answer {
    match outcome {
        Outcome::Answered { answer, .. } => answer,
        other => panic!("{other:?}"),
    }
}

/// The fate of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Arrives,
    /// It is dropped.
    Lost,
    /// The node says that it cannot serve it.
    Fails,
    /// It arrives, and the response says that the reservation was not granted.
    Ungranted,
    /// It arrives, and a promise reports a state at the promised ballot, which no correct node does.
    ImpossiblePromise,
}

type Fates = Box<dyn Fn(usize, &Request) -> Fate>;

/// Three nodes that respond at once, a clock that moves only while everybody waits, and one key.
struct Cluster {
    nodes: Vec<(Option<Record>, Ballot)>,
    now_ms: u64,
    fate: Fates,
    suspected: [bool; NODES],
    /// The measured time of a write. Without it, operations use fixed timers.
    write_ms: Option<u64>,
    /// Rounds that the last operation sent something in.
    rounds: usize,
}

impl Cluster {
    fn new() -> Self {
        Self {
            nodes: vec![(None, Ballot::ZERO); NODES],
            now_ms: 1_700_000_000_000,
            fate: Box::new(|_, _| Fate::Arrives),
            suspected: [false; NODES],
            write_ms: None,
            rounds: 0,
        }
    }

    fn members() -> Members {
        Members {
            lists: crate::Lists::one(HOMES, NODES),
            names: (0..NODES).map(|i| Arc::from(format!("n{i}"))).collect(),
            suspected: vec![false; NODES],
        }
    }

    fn run(&mut self, coordinator: &mut Coordinator, command: Command, retry: Retry) -> Outcome {
        self.operate(coordinator, command, retry).1
    }

    fn operate(&mut self, coordinator: &mut Coordinator, command: Command, retry: Retry) -> (Operation, Outcome) {
        self.now_ms += 1;
        let members = Members { suspected: self.suspected.into(), ..Self::members() };
        let mut operation = Operation::new(key(), command, retry, Consistency::Quorum, members, true);
        if let Some(write_ms) = self.write_ms {
            operation = operation.paced(write_ms);
        }
        let actions = operation.handle(coordinator, self.now_ms, Event::Start);
        let outcome = self.carry_on(coordinator, &mut operation, actions);
        (operation, outcome)
    }

    /// Carries out `actions` and all that comes of them.
    fn carry_on(&mut self, coordinator: &mut Coordinator, operation: &mut Operation, actions: Vec<Action>) -> Outcome {
        let (mut actions, mut timers) = (VecDeque::from(actions), BTreeSet::new());
        let mut rounds = BTreeSet::new();
        loop {
            let event = match actions.pop_front() {
                Some(Action::Done(outcome)) => {
                    self.rounds = rounds.len();
                    return outcome;
                }
                Some(Action::Wake { timer, after_ms }) => {
                    timers.insert((self.now_ms + after_ms, timer));
                    continue;
                }
                Some(Action::Send { round, rank, request }) => {
                    rounds.insert(round);
                    let Some(reply) = self.deliver(rank, &request) else {
                        continue;
                    };
                    Event::Reply { round, rank, reply }
                }
                None => {
                    let (at, timer) = timers.pop_first().expect("the operation waits for something");
                    self.now_ms = self.now_ms.max(at);
                    Event::Wake { timer }
                }
            };
            actions.extend(operation.handle(coordinator, self.now_ms, event));
        }
    }

    fn deliver(&mut self, rank: usize, request: &Request) -> Option<Reply> {
        let fate = (self.fate)(rank, request);
        if fate == Fate::Lost {
            return None;
        }
        if fate == Fate::Fails {
            return Some(Reply::Failed { reason: "the disk is full".into() });
        }
        let mut reply = self.serve(rank, request);
        if let (Fate::ImpossiblePromise, Reply::Promised(held)) = (fate, &mut reply) {
            held.accepted = held.promised;
        }
        let granted = matches!(reply, Reply::Accepted { reserved: true });
        if granted && fate == Fate::Ungranted {
            return Some(Reply::Accepted { reserved: false });
        }
        Some(reply)
    }

    fn serve(&mut self, rank: usize, request: &Request) -> Reply {
        let (record, floor) = &mut self.nodes[rank];
        let decision = decide(record.as_ref(), *floor, request);
        assert!(!matches!(decision.reply, Reply::Failed { .. }), "{decision:?}");
        match decision.change {
            Change::Nothing => {}
            Change::Put(new) => *record = Some(new),
            Change::Remove { floor: new } => {
                *record = None;
                *floor = new;
            }
        }
        decision.reply
    }

    fn record(&self, rank: usize) -> &Record {
        self.nodes[rank].0.as_ref().expect("it holds the key")
    }

    fn state(&self, rank: usize) -> &State {
        self.record(rank).state.as_ref().expect("it accepted something")
    }

    fn value(&self, rank: usize) -> Option<&str> {
        self.state(rank).value.as_deref()
    }
}

/// The pause of an operation whose first prepare is rejected by a ballot of `other`.
fn pause_ms(own: u64, other: u64, seed: u64, limits: Limits) -> u64 {
    let mut coordinator = Coordinator::new(own, MAX_SKEW_MS, limits, seed);
    let now_ms = 1_700_000_000_000;
    let command = cas(serde_json::Value::Null, "1");
    let mut operation = Operation::new(key(), command, never(1), Consistency::Quorum, Cluster::members(), true);
    operation.handle(&mut coordinator, now_ms, Event::Start);
    let higher = Ballot { time: HlcTime::from_unix_ms(now_ms + 100), incarnation: other };
    let rejected = Event::Reply { round: 1, rank: 0, reply: Reply::Refused { higher } };
    match operation.handle(&mut coordinator, now_ms, rejected).as_slice() {
        [Action::Wake { after_ms, .. }] => *after_ms,
        actions => panic!("{actions:?}"),
    }
}

#[test]
fn a_coordinator_that_is_not_preferred_backs_off_longer() {
    let limits = Limits { backoff_ms: 10, ..Limits::default() };
    let longest = |own, other| (0..200).map(|seed| pause_ms(own, other, seed, limits)).max().unwrap();
    let (first, second) = if is_preferred(&key(), 7, 9) { (7, 9) } else { (9, 7) };
    assert_eq!(longest(first, second), 10);
    assert_eq!(longest(second, first), 10 * YIELD_BACKOFF_FACTOR);
    assert_eq!(longest(second, second), 10, "nobody gives way to itself");
}

#[test]
fn without_backoff_no_random_number_is_used() {
    let limits = Limits { backoff_ms: 0, ..Limits::default() };
    let mut one = Coordinator::new(7, MAX_SKEW_MS, limits, 1);
    let before = one.clone();
    assert_eq!(one.pause_ms(5, true), 0);
    assert_eq!(one, before);
}

#[test]
fn a_hint_names_the_home_that_missed_the_write() {
    for (down, fate) in [(0, Fate::Fails), (0, Fate::Lost), (1, Fate::Fails), (1, Fate::Lost)] {
        for command in [put("1"), cas(serde_json::Value::Null, "1")] {
            let mut cluster = Cluster::new();
            cluster.fate = Box::new(move |rank, _| if rank == down { fate } else { Fate::Arrives });
            answer(cluster.run(&mut coordinator(1), command.clone(), never(1)));
            let expected = Some(format!("n{down}").into());
            assert_eq!(cluster.record(2).hint_for, expected, "{fate:?}, {command:?}");
        }
    }
}

#[test]
fn an_operation_ends_when_the_time_left_of_its_request_is_over() {
    let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
    cluster.fate = Box::new(|_, _| Fate::Fails);
    let (began_ms, command) = (cluster.now_ms, cas(serde_json::Value::Null, "1"));
    let mut operation = Operation::new(key(), command, never(1), Consistency::Quorum, Cluster::members(), true);
    operation.set_time_left(600);
    let actions = operation.handle(&mut one, began_ms, Event::Start);
    let outcome = cluster.carry_on(&mut one, &mut operation, actions);
    assert!(matches!(outcome, Outcome::Unavailable { .. }), "{outcome:?}");
    assert_eq!(cluster.now_ms - began_ms, 600);
}
