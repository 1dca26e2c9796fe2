//! One acceptor under single requests and random sequences of them.

use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::invariant::VIOLATED;
use crate::mutants::{Mutant, inject, set_invariant_checks, take_violation};
use crate::paxos::ballot::HlcTime;
use crate::reconfiguration::{RingRules, Stage};

fn ballot(time: u64) -> Ballot {
    Ballot { time: HlcTime::from_bits(time), incarnation: 1 }
}

fn state(time: u64) -> State {
    State {
        value: Some(Arc::from(time.to_string())),
        version: ballot(time),
        fence: 0,
        expires_at_ms: None,
        lineage: crate::state::Lineage::default(),
    }
}

fn accept(time: u64) -> Request {
    Request::Accept { ballot: ballot(time), state: state(time), blind: false, reserve: None, hint_for: None }
}

/// A node with one key, for tests.
#[derive(Debug, Clone, Default)]
struct Node {
    record: Option<Record>,
    floor: Ballot,
}

impl Node {
    fn serve(&mut self, request: &Request) -> Reply {
        let decision = decide(self.record.as_ref(), self.floor, request);
        assert_eq!(crate::mutants::take_violation(), None);
        match decision.change {
            Change::Nothing => {}
            Change::Put(record) => self.record = Some(record),
            Change::Remove { floor } => {
                assert!(floor >= self.floor, "a floor never falls");
                self.record = None;
                self.floor = floor;
            }
        }
        decision.reply
    }
}

#[test]
fn an_equal_ballot_is_not_promised_twice() {
    let mut node = Node::default();
    assert!(matches!(node.serve(&Request::Prepare { ballot: ballot(5) }), Reply::Promised(_)));
    assert_eq!(node.serve(&Request::Prepare { ballot: ballot(5) }), Reply::Refused { higher: ballot(5) });
    assert_eq!(node.serve(&accept(4)), Reply::Refused { higher: ballot(5) });
    assert_eq!(node.serve(&accept(5)), Reply::Accepted { reserved: false });
    assert_eq!(node.serve(&Request::Prepare { ballot: ballot(5) }), Reply::Refused { higher: ballot(5) });
}

#[test]
fn a_repeated_accept_is_one_accept_and_another_state_is_corruption() {
    let mut node = Node::default();
    assert_eq!(node.serve(&accept(5)), Reply::Accepted { reserved: false });
    assert_eq!(node.serve(&accept(5)), Reply::Accepted { reserved: false });
    let other = Request::Accept { ballot: ballot(5), state: state(6), blind: false, reserve: None, hint_for: None };
    assert_eq!(node.serve(&other), Reply::Corrupt { ballot: ballot(5) });
    assert_eq!(
        node.serve(&Request::Install { ballot: ballot(5), state: state(6) }),
        Reply::Corrupt { ballot: ballot(5) }
    );
}

#[test]
fn what_was_forgotten_never_comes_back() {
    let mut node = Node::default();
    node.serve(&Request::Prepare { ballot: ballot(7) });
    node.serve(&accept(7));
    assert_eq!(node.serve(&Request::Forget { ballot: ballot(6) }), Reply::Forgotten);
    assert!(node.record.is_some(), "it holds something newer than was asked to forget");
    node.serve(&Request::Forget { ballot: ballot(7) });
    assert_eq!((node.record.as_ref(), node.floor), (None, ballot(7)));
    assert_eq!(node.serve(&accept(7)), Reply::Refused { higher: ballot(7) });
    assert_eq!(node.serve(&Request::Install { ballot: ballot(7), state: state(7) }), Reply::Installed);
    assert_eq!(node.record, None);
    let Reply::Promised(held) = node.serve(&Request::Prepare { ballot: ballot(9) }) else { panic!("above the floor") };
    assert_eq!(held.floor, ballot(7), "a promise does not hide that something was dropped");
    node.serve(&Request::Install { ballot: ballot(6), state: state(6) });
    assert!(node.record.as_ref().unwrap().accepted.is_zero(), "a late install stays below the record's own floor");
}

#[test]
fn an_install_passes_a_promise_and_keeps_it() {
    let mut node = Node::default();
    node.serve(&Request::Prepare { ballot: ballot(9) });
    node.serve(&Request::Install { ballot: ballot(5), state: state(5) });
    let record = node.record.clone().unwrap();
    assert_eq!((record.accepted, record.promised), (ballot(5), ballot(9)));
    assert_eq!(node.serve(&accept(8)), Reply::Refused { higher: ballot(9) });
}

#[test]
fn a_reservation_is_a_promise_and_is_not_granted_over_another() {
    let reserve = |to| Request::Accept {
        ballot: ballot(5),
        state: state(5),
        blind: false,
        reserve: Some(ballot(to)),
        hint_for: None,
    };
    let mut node = Node::default();
    assert_eq!(node.serve(&reserve(6)), Reply::Accepted { reserved: true });
    assert_eq!(node.serve(&Request::Prepare { ballot: ballot(6) }), Reply::Refused { higher: ballot(6) });
    assert!(matches!(node.serve(&Request::Prepare { ballot: ballot(8) }), Reply::Promised(_)));
    assert_eq!(node.serve(&reserve(6)), Reply::Accepted { reserved: false }, "8 was promised meanwhile");
}

#[test]
fn a_blind_write_does_not_pass_a_fence_it_does_not_know() {
    let mut node = Node::default();
    let mut fenced = state(5);
    fenced.fence = 3;
    node.serve(&Request::Accept { ballot: ballot(5), state: fenced, blind: false, reserve: None, hint_for: None });
    let blind = Request::Accept { ballot: ballot(6), state: state(6), blind: true, reserve: None, hint_for: None };
    assert_eq!(node.serve(&blind), Reply::Fenced { fence: 3 });
    assert_eq!(node.record.as_ref().unwrap().accepted, ballot(5));

    // A repair replaces the record that had the fence.
    let between = Ballot { incarnation: u64::MAX, ..ballot(5) };
    node.serve(&Request::Install { ballot: between, state: state(4) });
    assert!(matches!(node.serve(&blind), Reply::Refused { higher } if ballot(6) < higher && higher < ballot(7)));
    assert_eq!(node.record.as_ref().unwrap().accepted, between);
}

#[test]
fn a_broken_rule_fails_the_request_and_stores_nothing() {
    let prepare = |time| Request::Prepare { ballot: ballot(time) };
    let install = |time| Request::Install { ballot: ballot(time), state: state(4) };
    let forget = || Request::Forget { ballot: ballot(5) };
    let cases = [
        (Mutant::EqualBallotPromised, prepare(5), prepare(5), "earlier ballots"),
        (Mutant::PromiseIgnored, prepare(5), accept(4), "respects the promise"),
        (Mutant::HintOverNewer, accept(5), install(4), "never decrease"),
        (Mutant::InstallBelowFloor, prepare(5), install(2), "and the floor"),
        (Mutant::ForgetWithoutFloor, accept(5), forget(), "floor covers"),
        (Mutant::ForgottenWhileJoint, accept(5), forget(), "same phase"),
    ];
    for (mutant, first, second, expected) in cases {
        let mut node = Node { record: None, floor: ballot(2) };
        node.serve(&first);
        let mut rules = RingRules::default();
        if mutant == Mutant::ForgottenWhileJoint {
            rules.stage = Stage::Joint;
        }
        let decide = || rules.decide(Standing::Voting, node.record.as_ref(), node.floor, &second);
        inject(Some(mutant));
        assert_ne!(decide().change, Change::Nothing, "{mutant:?} turns the checks off");
        set_invariant_checks(true);
        let (decision, invariant) = (decide(), take_violation().unwrap());
        assert!(invariant.contains(expected), "{mutant:?}: {invariant}");
        assert_eq!(decision, Decision::failed(&format!("{VIOLATED}: {invariant}")));
        inject(None);
    }
}

#[test]
fn replacing_the_state_of_a_ballot_is_a_violation() {
    let mut node = Node::default();
    node.serve(&accept(5));
    let mut replaced = node.record.clone().unwrap();
    replaced.state = Some(state(6));
    assert!(
        invariants::check(
            node.record.as_ref(),
            node.floor,
            &accept(5),
            &Decision { reply: Reply::Accepted { reserved: false }, change: Change::Put(replaced) }
        )
        .is_err()
    );
    assert_eq!(take_violation(), Some("a ballot identifies one state"));
}

/// Includes records that this release would not write, such as one whose floor is above its ballots.
#[test]
fn no_stored_record_trips_a_check() {
    let ballots = [Ballot::ZERO, ballot(1), ballot(2), ballot(3)];
    let mut records = vec![None];
    for index in 0..128 {
        let [accepted, promised, floor] = [1, 4, 16].map(|step| ballots[index / step % 4]);
        let value = state(1).value.filter(|_| index < 64);
        let state = (!accepted.is_zero()).then(|| State { value, ..state(1) });
        records.push(Some(Record { accepted, state, promised, floor, hint_for: None }));
    }
    let requests = ballots.map(|ballot| {
        let state = || state(1);
        [
            Request::Prepare { ballot },
            Request::Accept { ballot, state: state(), blind: false, reserve: Some(ballots[3]), hint_for: None },
            Request::Install { ballot, state: state() },
            Request::Copy { ballot, state: state() },
            Request::Forget { ballot },
            Request::Retire { ballot },
            Request::Collect { ballot },
        ]
    });
    for stage in [Stage::Settled, Stage::Copying, Stage::Joint] {
        let rules = RingRules { stage, ..RingRules::default() };
        for (record, floor) in records.iter().flat_map(|record| ballots.map(|floor| (record, floor))) {
            for request in requests.as_flattened() {
                for standing in [Standing::Voting, Standing::Filling { above: ballot(1) }] {
                    let intact = rules.decide(standing, record.as_ref(), floor, request);
                    let damaged = rules.decide_damaged(standing, ballot(2), floor, request);
                    assert_eq!(take_violation(), None, "{record:?} {request:?} {intact:?} {damaged:?}");
                }
            }
        }
    }
}

fn request() -> impl Strategy<Value = Request> {
    let time = 1..12_u64;
    prop_oneof![
        Just(Request::Read),
        time.clone().prop_map(|t| Request::Prepare { ballot: ballot(t) }),
        time.clone().prop_map(accept),
        (time.clone(), 0..3_u64).prop_map(|(t, more)| Request::Accept {
            ballot: ballot(t),
            state: state(t),
            blind: true,
            reserve: Some(ballot(t + 1 + more)),
            hint_for: Some(Arc::from("home")),
        }),
        time.clone().prop_map(|t| Request::Install { ballot: ballot(t), state: state(t) }),
        time.prop_map(|t| Request::Forget { ballot: ballot(t) }),
    ]
}

proptest! {
    /// Whatever arrives in whatever order: nothing falls, a promise binds, what was dropped stays dropped, and every message sent
    /// a second time changes nothing more.
    #[test]
    fn promises_bind_and_nothing_falls(requests in proptest::collection::vec(request(), 1..60)) {
        let mut node = Node::default();
        for request in &requests {
            let before = node.clone();
            let reply = node.serve(request);
            prop_assert!(node.floor >= before.floor);
            if let (Some(old), Some(new)) = (&before.record, &node.record) {
                prop_assert!(new.accepted >= old.accepted && new.promised >= old.promised);
                prop_assert_eq!(new.floor, old.floor);
            }
            if let Some(record) = &node.record {
                prop_assert_eq!(record.accepted.is_zero(), record.state.is_none());
                prop_assert!(record.accepted.is_zero() || record.accepted > record.floor, "below the floor it came back");
            }
            match (request, &reply) {
                (Request::Prepare { ballot }, Reply::Promised(_)) => {
                    let old = before.record.as_ref();
                    prop_assert!(*ballot > old.map_or(before.floor, |r| r.promised.max(r.accepted)));
                }
                (Request::Accept { ballot, .. }, Reply::Accepted { .. }) => {
                    let old = before.record.as_ref();
                    prop_assert!(old.is_none_or(|r| r.accepted == *ballot || r.promised <= *ballot));
                    prop_assert_eq!(node.record.as_ref().map(|r| r.accepted), Some(*ballot));
                }
                (Request::Accept { ballot, .. }, Reply::Fenced { .. }) => {
                    let (old, new) = (before.record.unwrap(), node.record.clone().unwrap());
                    prop_assert!(new.promised > *ballot);
                    prop_assert_eq!(Record { promised: old.promised, ..new }, old);
                }
                (_, Reply::Refused { .. } | Reply::Corrupt { .. } | Reply::Holds(_)) => {
                    prop_assert_eq!(&node.record, &before.record);
                }
                _ => {}
            }
            let once = node.clone();
            node.serve(request);
            prop_assert_eq!((&node.record, node.floor), (&once.record, once.floor), "a repeated message changed something");
        }
    }
}
