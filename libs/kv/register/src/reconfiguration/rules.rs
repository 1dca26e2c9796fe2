//! The rules that a ring change or a damaged record adds to the [acceptor](crate::paxos::acceptor)'s. A node's *floor* is an upper bound on
//! the ballots that it has dropped, and a ring's *bar* one on the promises of earlier rings.

use crate::damage;
use crate::failure::Failure;
use crate::invariant::ensure;
use crate::membership::Standing;
use crate::mutants::Mutant;
use crate::paxos::acceptor::{Change, Decision, decide_as};
use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Reply, Request};
use crate::state::Record;

/// A [phase](super::Phase) without its ring.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Stage {
    /// No change is under way.
    #[default]
    Settled,
    /// The old ring votes, and the new one is being filled.
    Copying,
    /// Both rings vote.
    Joint,
}

/// The part of a document that every request is decided by. The default is that of document 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct RingRules {
    /// The phase.
    pub stage: Stage,
    /// See [`Document::bar`](super::Document::bar).
    pub bar: Ballot,
    /// See [`Document::floor`](super::Document::floor).
    pub floor: Ballot,
}

impl RingRules {
    /// Decides one request as [`decide_as`] does, under these rules. The request must have been sent under the same document.
    #[must_use]
    pub fn decide(&self, standing: Standing, record: Option<&Record>, floor: Ballot, request: &Request) -> Decision {
        if let Some(reason) = self.forbidden_in_stage(request) {
            return Decision::failed(reason);
        }
        let mut decision = decide_as(standing, record, floor, request);
        let fits_stage = match (&decision.change, request) {
            (Change::Remove { .. }, _) => self.stage == Stage::Settled,
            (Change::Put(_), Request::Copy { .. }) => self.stage != Stage::Settled,
            _ => true,
        };
        if let Err(violation) = ensure(fits_stage, "records are never copied and dropped in the same phase") {
            return violation.into();
        }
        match &mut decision.reply {
            Reply::Failed { .. } => {}
            Reply::Refused { higher } => *higher = self.bar.max(*higher),
            _ if self.is_below_bar(record, request) => return Decision::only(Reply::Refused { higher: self.bar }),
            // A record that is only a promise reports the floor at its creation, which may have been under the previous ring.
            Reply::Holds(held) | Reply::Promised(held) if held.accepted.is_zero() => {
                held.floor = held.floor.max(self.floor);
            }
            _ => {}
        }
        decision
    }

    /// Decides one request for a key whose record is [damaged](crate::damage). Any change replaces that record, and ends the abstention.
    #[must_use]
    pub fn decide_damaged(&self, standing: Standing, above: Ballot, floor: Ballot, request: &Request) -> Decision {
        // A copy does not bypass the floor here: the damage may be older than a refill, and then only the floor bounds what the node has
        // lost.
        let lost_up_to = floor.max(damage::restore_above(above));
        match request {
            // The lost record would have yielded to this state, and its promise lies below it. So the result is that of an intact node.
            Request::Install { ballot, .. } | Request::Copy { ballot, .. } if *ballot > lost_up_to => {
                self.decide(standing, None, lost_up_to, request)
            }
            _ if damage::must_abstain() => Decision::failed(Failure::Damaged.reason()),
            _ => self.decide(standing, None, lost_up_to, request),
        }
    }

    /// Rule: nodes drop no hint and no tombstone while the ring changes, and take a ring change's copies only during that time. Otherwise a
    /// delayed copy, which bypasses the floor, would bring a dropped value back, or a key would lose the quorum that verification saw.
    fn forbidden_in_stage(&self, request: &Request) -> Option<&'static str> {
        let may_drop = match (request, self.stage) {
            (Request::Copy { .. }, Stage::Settled) => return Some("copies are taken only while the ring changes"),
            (_, Stage::Settled) => true,
            (Request::Forget { .. }, Stage::Copying) => Mutant::ForgottenWhileCopying.is_active(),
            (Request::Forget { .. }, Stage::Joint) => Mutant::ForgottenWhileJoint.is_active(),
            (Request::Retire { .. } | Request::Collect { .. }, stage) => {
                stage == Stage::Copying && Mutant::CollectedWhileCopying.is_active()
            }
            _ => true,
        };
        (!may_drop).then_some("no record is dropped while the ring changes")
    }

    fn is_below_bar(&self, record: Option<&Record>, request: &Request) -> bool {
        let ballot = match request {
            Request::Prepare { ballot } => *ballot,
            // A duplicate accept stores nothing new.
            Request::Accept { ballot, .. } if record.is_none_or(|record| record.accepted != *ballot) => *ballot,
            _ => return false,
        };
        ballot <= self.bar
    }
}
