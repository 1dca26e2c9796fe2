//! The Paxos acceptor, which runs on each storage node: one pure decision per request.
//!
//! [`decide`] takes the node's record of the key, and returns a reply and a change. The caller makes the change durable *before* it
//! replies, and ensures that each request sees all earlier changes. Unlike in the paper, records can be dropped. The node's *floor* is an
//! upper bound on the ballots of all dropped records, and acts as the promise for every key without a record.
//!
//! Invariants, under any order, duplication and loss of requests. Each decision is checked against them:
//! - A record's `promised` and `accepted` never decrease, nor does the node's floor.
//! - A new ballot must be above the promise (or equal to it, for an accept), the accepted ballot and the floor. Only a state known to be
//!   chosen bypasses a promise, and only while the [ring](crate::reconfiguration) changes does it bypass the floor.
//! - A ballot identifies one state: a second, different one is [`Reply::Corrupt`].

use crate::command::lww;
use crate::damage::NOT_REFILLED;
use crate::membership::Standing;
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Held, Reply, Request, Retired};
use crate::state::{Record, State};

/// The acceptor's decision on one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The reply, to be sent once the change is durable.
    pub reply: Reply,
    /// The change to store.
    pub change: Change,
}

/// A change to the node's record of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// No change; the reply may be sent at once.
    Nothing,
    /// Store this record.
    Put(Record),
    /// Drop the record, if any, and raise the node's floor to `floor` in the same transaction.
    Remove {
        /// The node's new floor: not below its old one.
        floor: Ballot,
    },
}

/// Like [`decide`], for a node that may have no vote, or none on this key.
///
/// A node that is being refilled after losing its disk has forgotten its promises. It votes on a key only once it holds a state that was
/// proposed after the refill began.
#[must_use]
pub fn decide_as(standing: Standing, record: Option<&Record>, floor: Ballot, request: &Request) -> Decision {
    let above = match standing {
        Standing::Voting => return decide(record, floor, request),
        Standing::Blank => return Decision::failed("this node is new, and has not been admitted to the cluster yet"),
        Standing::Returned => {
            return Decision::failed(
                "this node has just started, and its disk has not been checked for a rollback yet",
            );
        }
        Standing::Filling { above } => above,
    };
    match request {
        _ if record.is_some_and(|record| record.accepted > above) => decide(record, floor, request),
        // The others chose this state after the refill began, so it is valid. The node's older record is discarded, promise included.
        Request::Install { ballot, state } if *ballot > above => install(None, floor.max(above), *ballot, state),
        Request::Copy { ballot, state } if *ballot > above => copy(None, floor.max(above), *ballot, state),
        // The lost disk would have accepted this too, because its promises were all lower, and would then hold the same record. So the
        // node can take a value that its spare has no space for. A blind write depends on the fence that was lost.
        Request::Accept {
            ballot, blind: false, ..
        } if *ballot > floor.max(above) => decide(record, floor.max(above), request),
        _ => Decision::failed(NOT_REFILLED),
    }
}

/// Decides one request to a voting node, given its `record` of the key and its `floor`.
#[must_use]
pub fn decide(record: Option<&Record>, floor: Ballot, request: &Request) -> Decision {
    match request {
        Request::Read => Decision::only(Reply::Holds(held(record, floor))),
        Request::ReadDigest => Decision::only(match record.and_then(Record::digest) {
            Some(digest) => Reply::Digest(digest),
            None => Reply::Holds(held(record, floor)),
        }),
        Request::Prepare { ballot } => prepare(record, floor, *ballot),
        Request::Accept {
            ballot,
            state,
            blind,
            reserve,
            hint_for,
        } => {
            let proposal = Proposal {
                ballot: *ballot,
                state,
                blind: *blind,
                reserve: *reserve,
            };
            let mut decision = accept(record, floor, &proposal);
            if let Change::Put(record) = &mut decision.change
                && record.accepted == *ballot
            {
                record.hint_for.clone_from(hint_for);
            }
            decision
        }
        Request::Install { ballot, state } => install(record, floor, *ballot, state),
        Request::Copy { ballot, state } => copy(record, floor, *ballot, state),
        Request::Forget { ballot } => forget(record, floor, *ballot),
        Request::Retire { ballot } => retire(record, floor, *ballot),
        Request::Collect { ballot } => collect(record, floor, *ballot),
    }
}

/// The node's response to a read of a key.
#[must_use]
pub fn held(record: Option<&Record>, floor: Ballot) -> Held {
    let Some(record) = record else {
        return Held {
            accepted: Ballot::ZERO,
            state: None,
            promised: Ballot::ZERO,
            floor,
        };
    };
    // A record without an accepted state reports the floor from when it was created. That floor bounds what was dropped before.
    let floor = if record.accepted.is_zero() && !Mutant::FloorClearedByPromise.is_active() {
        record.floor
    } else {
        Ballot::ZERO
    };
    Held {
        accepted: record.accepted,
        state: record.state.clone(),
        promised: record.promised,
        floor,
    }
}

/// The payload of an accept request.
struct Proposal<'a> {
    ballot: Ballot,
    state: &'a State,
    blind: bool,
    reserve: Option<Ballot>,
}

fn prepare(record: Option<&Record>, floor: Ballot, ballot: Ballot) -> Decision {
    let bar = record.map_or(floor, |record| record.promised.max(record.accepted));
    // Equal is rejected too: one ballot promised twice lets two changes through under it.
    if ballot < bar || ballot == bar && !Mutant::EqualBallotPromised.is_active() {
        return Decision::only(Reply::Refused { higher: bar });
    }
    let mut promised = record.cloned().unwrap_or_else(|| Record::empty(floor));
    promised.promised = ballot;
    Decision {
        reply: Reply::Promised(held(Some(&promised), floor)),
        change: Change::Put(promised),
    }
}

fn accept(record: Option<&Record>, floor: Ballot, proposal: &Proposal<'_>) -> Decision {
    let ballot = proposal.ballot;
    let Some(record) = record else {
        if ballot <= floor {
            return Decision::only(Reply::Refused { higher: floor });
        }
        return store(Record::empty(floor), proposal);
    };
    if record.accepted == ballot && !ballot.is_zero() {
        return accept_again(record, proposal);
    }
    if ballot < record.promised && !Mutant::PromiseIgnored.is_active() || !lww::wins(ballot, record.accepted) {
        return Decision::only(Reply::Refused {
            higher: record.promised.max(record.accepted),
        });
    }
    if proposal.blind
        && let Some(seen) = record.state.as_ref().map(|state| state.fence)
        && seen > proposal.state.fence
        && !Mutant::BlindOverFence.is_active()
    {
        return Decision::only(Reply::Fenced { fence: seen });
    }
    store(record.clone(), proposal)
}

fn store(mut record: Record, proposal: &Proposal<'_>) -> Decision {
    record.accepted = proposal.ballot;
    record.state = Some(proposal.state.clone());
    // The protocol lets a node decline the reservation of a first accept. Two mutants need nodes that do so.
    let grants = !Mutant::ReservationNotGranted.is_active() && !Mutant::ReservationByRepetition.is_active();
    let reserve = proposal.reserve.filter(|_| grants);
    record.promised = record.promised.max(proposal.ballot).max(reserve.unwrap_or_default());
    Decision {
        reply: Reply::Accepted {
            reserved: reserve.is_some(),
        },
        change: Change::Put(record),
    }
}

/// Handles a repeated accept, which is idempotent. It may still grant the reservation, unless a higher ballot was promised meanwhile.
fn accept_again(record: &Record, proposal: &Proposal<'_>) -> Decision {
    if record.state.as_ref() != Some(proposal.state) {
        return Decision::only(Reply::Corrupt {
            ballot: proposal.ballot,
        });
    }
    match proposal.reserve {
        Some(_) if Mutant::ReservationByRepetition.is_active() => Decision::only(Reply::Accepted { reserved: true }),
        Some(reserve) if reserve > record.promised => {
            let reserved = Record {
                promised: reserve,
                ..record.clone()
            };
            Decision {
                reply: Reply::Accepted { reserved: true },
                change: Change::Put(reserved),
            }
        }
        Some(reserve) => Decision::only(Reply::Accepted {
            reserved: reserve == record.promised,
        }),
        None => Decision::only(Reply::Accepted { reserved: false }),
    }
}

fn install(record: Option<&Record>, floor: Ballot, ballot: Ballot, state: &State) -> Decision {
    let (accepted, own_floor) = record.map_or((Ballot::ZERO, floor), |record| (record.accepted, record.floor));
    if accepted == ballot
        && record
            .and_then(|record| record.state.as_ref())
            .is_some_and(|held| held != state)
    {
        return Decision::only(Reply::Corrupt { ballot });
    }
    let refused = ballot <= own_floor && !Mutant::InstallBelowFloor.is_active();
    if !lww::wins(ballot, accepted) && !Mutant::HintOverNewer.is_active() || refused {
        return Decision::only(Reply::Installed);
    }
    let mut installed = record.cloned().unwrap_or_else(|| Record::empty(floor));
    installed.accepted = ballot;
    installed.state = Some(state.clone());
    Decision {
        reply: Reply::Installed,
        change: Change::Put(installed),
    }
}

fn copy(record: Option<&Record>, floor: Ballot, ballot: Ballot, state: &State) -> Decision {
    let record = record.cloned().unwrap_or_else(|| Record::empty(floor));
    if !lww::wins(ballot, record.accepted) {
        let differs = ballot == record.accepted && record.state.as_ref() != Some(state);
        return Decision::only(if differs {
            Reply::Corrupt { ballot }
        } else {
            Reply::Installed
        });
    }
    Decision {
        reply: Reply::Installed,
        change: Change::Put(Record {
            accepted: ballot,
            state: Some(state.clone()),
            // The floor may stand for a dropped promise, and later accepts are compared only with the record's own ballots.
            promised: record.promised.max(record.floor),
            floor: record.floor,
            hint_for: None,
        }),
    }
}

fn forget(record: Option<&Record>, floor: Ballot, ballot: Ballot) -> Decision {
    let Some(record) = record.filter(|record| !record.accepted.is_zero() && record.accepted <= ballot) else {
        return Decision::only(Reply::Forgotten);
    };
    remove(record, floor, Mutant::ForgetWithoutFloor.is_active())
}

/// Step 1 of tombstone collection: reports how the record compares with the tombstone at `ballot`. A node without an accepted state rejects
/// everything up to `ballot` from now on.
fn retire(record: Option<&Record>, floor: Ballot, ballot: Ballot) -> Decision {
    let Some(record) = record else {
        let change = if floor < ballot {
            Change::Remove { floor: ballot }
        } else {
            Change::Nothing
        };
        return Decision {
            reply: Reply::Retired(Retired::Refuses),
            change,
        };
    };
    let where_it_stands = match record.accepted {
        accepted if accepted.is_zero() => Retired::Refuses,
        accepted if accepted == ballot => Retired::Holds,
        accepted if accepted < ballot => Retired::Older,
        _ => Retired::Newer,
    };
    let mut decision = Decision::only(Reply::Retired(where_it_stands));
    let promise_will_do = Mutant::CollectedOnPromise.is_active();
    if where_it_stands == Retired::Refuses && (record.promised < ballot || record.floor < ballot && !promise_will_do) {
        decision.change = Change::Put(Record {
            promised: record.promised.max(ballot),
            floor: if promise_will_do {
                record.floor
            } else {
                record.floor.max(ballot)
            },
            ..record.clone()
        });
    }
    decision
}

fn collect(record: Option<&Record>, floor: Ballot, ballot: Ballot) -> Decision {
    let dropped = record.filter(|record| match &record.state {
        Some(state) => record.accepted == ballot && state.is_tombstone(),
        // Dropping a promise while raising the floor over it rejects more than keeping it would.
        None => record.promised <= ballot,
    });
    match dropped {
        Some(record) => remove(record, floor, Mutant::CollectedWithoutFloor.is_active()),
        None => Decision::only(Reply::Forgotten),
    }
}

/// Drops a record. What is dropped, its promise included, may never be taken again.
fn remove(record: &Record, floor: Ballot, keep_floor: bool) -> Decision {
    let raised = floor.max(record.accepted).max(record.promised).max(record.floor);
    Decision {
        reply: Reply::Forgotten,
        change: Change::Remove {
            floor: if keep_floor { floor } else { raised },
        },
    }
}

impl Decision {
    pub(crate) fn failed(reason: &str) -> Self {
        Self::only(Reply::Failed {
            reason: reason.to_owned(),
        })
    }

    pub(crate) fn only(reply: Reply) -> Self {
        Self {
            reply,
            change: Change::Nothing,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::*;
    use crate::paxos::ballot::HlcTime;

    fn ballot(time: u64) -> Ballot {
        Ballot {
            time: HlcTime::from_bits(time),
            incarnation: 1,
        }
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
        Request::Accept {
            ballot: ballot(time),
            state: state(time),
            blind: false,
            reserve: None,
            hint_for: None,
        }
    }

    /// A node with one key, for tests.
    #[derive(Debug, Clone, Default)]
    struct Node {
        record: Option<Record>,
        floor: Ballot,
    }

    impl Node {
        fn ask(&mut self, request: &Request) -> Reply {
            let decision = decide(self.record.as_ref(), self.floor, request);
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
        assert!(matches!(
            node.ask(&Request::Prepare { ballot: ballot(5) }),
            Reply::Promised(_)
        ));
        assert_eq!(
            node.ask(&Request::Prepare { ballot: ballot(5) }),
            Reply::Refused { higher: ballot(5) }
        );
        assert_eq!(node.ask(&accept(4)), Reply::Refused { higher: ballot(5) });
        assert_eq!(node.ask(&accept(5)), Reply::Accepted { reserved: false });
        assert_eq!(
            node.ask(&Request::Prepare { ballot: ballot(5) }),
            Reply::Refused { higher: ballot(5) }
        );
    }

    #[test]
    fn a_repeated_accept_is_one_accept_and_another_state_is_corruption() {
        let mut node = Node::default();
        assert_eq!(node.ask(&accept(5)), Reply::Accepted { reserved: false });
        assert_eq!(node.ask(&accept(5)), Reply::Accepted { reserved: false });
        let other = Request::Accept {
            ballot: ballot(5),
            state: state(6),
            blind: false,
            reserve: None,
            hint_for: None,
        };
        assert_eq!(node.ask(&other), Reply::Corrupt { ballot: ballot(5) });
        assert_eq!(
            node.ask(&Request::Install {
                ballot: ballot(5),
                state: state(6)
            }),
            Reply::Corrupt { ballot: ballot(5) }
        );
    }

    #[test]
    fn what_was_forgotten_never_comes_back() {
        let mut node = Node::default();
        node.ask(&Request::Prepare { ballot: ballot(7) });
        node.ask(&accept(7));
        assert_eq!(node.ask(&Request::Forget { ballot: ballot(6) }), Reply::Forgotten);
        assert!(
            node.record.is_some(),
            "it holds something newer than was asked to forget"
        );
        node.ask(&Request::Forget { ballot: ballot(7) });
        assert_eq!((node.record.as_ref(), node.floor), (None, ballot(7)));
        assert_eq!(node.ask(&accept(7)), Reply::Refused { higher: ballot(7) });
        assert_eq!(
            node.ask(&Request::Install {
                ballot: ballot(7),
                state: state(7)
            }),
            Reply::Installed
        );
        assert_eq!(node.record, None);
        let Reply::Promised(held) = node.ask(&Request::Prepare { ballot: ballot(9) }) else {
            panic!("above the floor")
        };
        assert_eq!(
            held.floor,
            ballot(7),
            "a promise does not hide that something was dropped"
        );
        node.ask(&Request::Install {
            ballot: ballot(6),
            state: state(6),
        });
        assert!(
            node.record.as_ref().unwrap().accepted.is_zero(),
            "a late install stays below the record's own floor"
        );
    }

    #[test]
    fn an_install_passes_a_promise_and_keeps_it() {
        let mut node = Node::default();
        node.ask(&Request::Prepare { ballot: ballot(9) });
        node.ask(&Request::Install {
            ballot: ballot(5),
            state: state(5),
        });
        let record = node.record.clone().unwrap();
        assert_eq!((record.accepted, record.promised), (ballot(5), ballot(9)));
        assert_eq!(node.ask(&accept(8)), Reply::Refused { higher: ballot(9) });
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
        assert_eq!(node.ask(&reserve(6)), Reply::Accepted { reserved: true });
        assert_eq!(
            node.ask(&Request::Prepare { ballot: ballot(6) }),
            Reply::Refused { higher: ballot(6) }
        );
        assert!(matches!(
            node.ask(&Request::Prepare { ballot: ballot(8) }),
            Reply::Promised(_)
        ));
        assert_eq!(
            node.ask(&reserve(6)),
            Reply::Accepted { reserved: false },
            "8 was promised meanwhile"
        );
    }

    #[test]
    fn a_blind_write_does_not_pass_a_fence_it_does_not_know() {
        let mut node = Node::default();
        let mut fenced = state(5);
        fenced.fence = 3;
        node.ask(&Request::Accept {
            ballot: ballot(5),
            state: fenced,
            blind: false,
            reserve: None,
            hint_for: None,
        });
        let blind = Request::Accept {
            ballot: ballot(6),
            state: state(6),
            blind: true,
            reserve: None,
            hint_for: None,
        };
        assert_eq!(node.ask(&blind), Reply::Fenced { fence: 3 });
        assert_eq!(node.record.as_ref().unwrap().accepted, ballot(5));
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
            time.clone().prop_map(|t| Request::Install {
                ballot: ballot(t),
                state: state(t)
            }),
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
                let reply = node.ask(request);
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
                    (_, Reply::Refused { .. } | Reply::Fenced { .. } | Reply::Corrupt { .. } | Reply::Holds(_)) => {
                        prop_assert_eq!(&node.record, &before.record);
                    }
                    _ => {}
                }
                let once = node.clone();
                node.ask(request);
                prop_assert_eq!((&node.record, node.floor), (&once.record, once.floor), "a repeated message changed something");
            }
        }
    }
}
