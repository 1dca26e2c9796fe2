//! Hinted handoff: a write for a node that is down waits on another node, and is delivered when the first is back.
//!
//! A key normally lives on its *homes*. When a home does not respond, the proposer sends the write to a *spare* instead, with a *hint*
//! that names the home (`hint_for` in [`Request::Accept`]). The write still has enough copies. Unlike in a sloppy quorum, the spare is a
//! fixed, voting member of the key's list, so reads find the write meanwhile.
//!
//! `kvfront/src/background/hinted_handoff.rs` lists the hints and runs one [`Handoff`] for each:
//!
//! 1. Compare the homes' digests with the record's. A home that differs is read in full only if the next step depends on its state.
//! 2. Send the record to those that lag: by `Install` when a quorum is known to hold exactly it (it is chosen, so no promise may stop it),
//!    otherwise by an ordinary `Accept`.
//! 3. Once every home holds it or something newer, tell the spare to forget it.
//!
//! Every step may be lost, repeated or interrupted: the next flush starts over.

use crate::mutants::{Mutant, ScriptedMutant, setup};
use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Reply, Request};
use crate::paxos::proposer::Event;
use crate::repair::maintenance::{Action, Ended, Exchange, Maintenance, end};
use crate::state::{State, digest_of};

/// The homes are read twice: before and after they are sent the record.
const MAX_CHECKS: u32 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    New,
    Comparing,
    Reading,
    Writing,
    Forgetting,
}

/// The ballot and the fence of a home's state; zero if it has none.
#[derive(Debug, Clone, Copy)]
struct HomeCopy {
    accepted: Ballot,
    fence: u64,
}

/// The handoff of one record from a spare to its homes.
///
/// The job is done when the spare has dropped the record. It ends with [`Ended::Settle`] when a home rejects the record because of a
/// promise, a fence or a floor, or when one home knows the record's fence and another has a newer state without it. Settling commits the
/// key at a new ballot, so the next flush finds newer states on the homes and can drop the record.
#[derive(Debug, Clone)]
pub struct Handoff {
    ballot: Ballot,
    state: State,
    digest: u64,
    /// By rank. `None` for a home that holds some other state, and has not been read.
    homes: Vec<Option<HomeCopy>>,
    spare: usize,
    quorum: usize,
    phase: Phase,
    checks: u32,
    exchange: Exchange,
}

impl Handoff {
    /// Prepares to hand off a record held by the node of rank `spare`. The key's list has `nodes` nodes, and the first `homes` are its
    /// homes.
    #[must_use]
    pub fn new(ballot: Ballot, state: State, homes: usize, spare: usize, nodes: usize) -> Self {
        Self {
            ballot,
            digest: digest_of(ballot, &state),
            state,
            homes: vec![None; homes],
            spare,
            quorum: nodes / 2 + 1,
            phase: Phase::New,
            checks: 0,
            exchange: Exchange::new(nodes),
        }
    }

    fn compare_homes(&mut self) -> Vec<Action> {
        self.checks += 1;
        self.phase = Phase::Comparing;
        self.homes.fill(None);
        self.exchange.send(0..self.homes.len(), &Request::ReadDigest)
    }

    /// The ranks of the homes whose copies are as described.
    fn homes_with(&self, wanted: impl Fn(Option<HomeCopy>) -> bool) -> Vec<usize> {
        (0..self.homes.len()).filter(|rank| wanted(self.homes[*rank])).collect()
    }

    fn evaluate_reads(&mut self) -> Vec<Action> {
        let (ballot, fence) = (self.ballot, self.state.fence);
        for rank in self.homes_with(|copy| copy.is_none()) {
            self.homes[rank] = match &self.exchange.replies[rank] {
                Some(Reply::Holds(held)) => Some(HomeCopy {
                    accepted: held.accepted,
                    fence: held.state.as_ref().map_or(0, |state| state.fence),
                }),
                Some(Reply::Digest(digest)) if self.phase == Phase::Comparing => {
                    self.is_hint(*digest).then_some(HomeCopy { accepted: ballot, fence })
                }
                _ => return end(Ended::Done(false)),
            };
        }
        let others = self.homes_with(|copy| copy.is_none_or(|copy| copy.accepted != ballot));
        let is_chosen = self.is_chosen(self.homes.len() - others.len());
        let unread = self.homes_with(|copy| copy.is_none());
        if unread.is_empty() {
            self.decide(is_chosen)
        } else if is_chosen && self.checks < MAX_CHECKS {
            // A home with a newer state ignores it.
            self.write(others, is_chosen)
        } else {
            self.phase = Phase::Reading;
            self.exchange.send(unread, &Request::Read)
        }
    }

    /// Rule: only the hint's own digest shows that a home has the hint. Otherwise a home with an older state would count, and the spare
    /// would drop the write's second copy.
    fn is_hint(&self, digest: u64) -> bool {
        digest == self.digest || ScriptedMutant::AnyDigestIsHint.is_active()
    }

    /// Rule: a handoff writes a hint past the homes' promises only if the spare and the homes that hold it already are a quorum. Otherwise
    /// an unfinished write could become chosen unseen by a CAS that holds those promises.
    fn is_chosen(&self, equal_homes: usize) -> bool {
        equal_homes + 1 >= self.quorum || ScriptedMutant::UnchosenHintInstalled.is_active()
    }

    /// Takes the next step, once the copies of all homes are known.
    fn decide(&mut self, is_chosen: bool) -> Vec<Action> {
        let (ballot, fence, mut copies) = (self.ballot, self.state.fence, self.homes.iter().flatten());
        // A newer state can lack our fence if it stems from a blind write, which does not read the key first.
        let fence_known = copies.clone().any(|copy| copy.accepted >= ballot && copy.fence >= fence);
        let fence_missing = copies.any(|copy| copy.accepted > ballot && copy.fence < fence);
        // If only some homes know the fence, dropping the spare's copy could leave a quorum without it. If no home knows it, the copy may
        // go: the record was never chosen, because every quorum includes a home, and that home would have kept the fence.
        if fence_known && fence_missing {
            return end(Ended::Settle);
        }
        let lagging = self.homes_with(|copy| copy.is_some_and(|copy| copy.accepted < ballot));
        if may_drop_hint(lagging.len()) {
            return self.forget();
        }
        if self.checks >= MAX_CHECKS {
            // A home was sent the record but did not store it: other keys have raised its floor above the record's ballot. Settling commits
            // the key at a new ballot, above that floor.
            return end(Ended::Settle);
        }
        self.write(lagging, is_chosen)
    }

    fn write(&mut self, homes: Vec<usize>, is_chosen: bool) -> Vec<Action> {
        self.phase = Phase::Writing;
        let (ballot, state) = (self.ballot, self.state.clone());
        let request = if is_chosen || setup::installs_every_hint() {
            Request::Install { ballot, state }
        } else {
            Request::Accept { ballot, state, blind: true, reserve: None, hint_for: None }
        };
        self.exchange.send(homes, &request)
    }

    fn forget(&mut self) -> Vec<Action> {
        self.phase = Phase::Forgetting;
        self.exchange.send([self.spare], &Request::Forget { ballot: self.ballot })
    }

    fn evaluate_writes(&mut self) -> Vec<Action> {
        let is_rejection = |reply: &Option<Reply>| matches!(reply, Some(Reply::Refused { .. } | Reply::Fenced { .. }));
        if self.exchange.replies.iter().any(is_rejection) {
            return end(Ended::Settle);
        }
        if must_check_write() { self.compare_homes() } else { self.forget() }
    }
}

impl Maintenance for Handoff {
    fn handle(&mut self, event: Event) -> Vec<Action> {
        if !self.exchange.is_completed_by(event) {
            return Vec::new();
        }
        match self.phase {
            Phase::New => self.compare_homes(),
            Phase::Comparing | Phase::Reading => self.evaluate_reads(),
            Phase::Writing => self.evaluate_writes(),
            Phase::Forgetting => end(Ended::Done(self.exchange.replies[self.spare] == Some(Reply::Forgotten))),
        }
    }
}

/// Rule: a spare drops a hint only when every home has that state or a newer one. Otherwise an acknowledged write could be left on fewer
/// nodes than a quorum.
fn may_drop_hint(lagging_homes: usize) -> bool {
    lagging_homes == 0 || lagging_homes == 1 && Mutant::ForgetBeforeHome.is_active()
}

/// Rule: after a handoff has written a hint to the homes, it reads them again. Otherwise the spare could drop a hint that a home has
/// acknowledged but ignored, because the hint was below that home's floor.
fn must_check_write() -> bool {
    !ScriptedMutant::InstallTrusted.is_active()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::paxos::acceptor::{Change, decide};
    use crate::paxos::ballot::HlcTime;
    use crate::repair::maintenance;
    use crate::state::Record;

    fn ballot(time: u64) -> Ballot {
        Ballot { time: HlcTime::from_bits(time), incarnation: 1 }
    }

    fn state(time: u64) -> State {
        State {
            value: Some(Arc::from("1")),
            version: ballot(time),
            fence: 0,
            expires_at_ms: None,
            lineage: crate::state::Lineage::default(),
        }
    }

    type Node = (Option<Record>, Ballot);

    fn serve(node: &mut Node, request: &Request) -> Reply {
        let decision = decide(node.0.as_ref(), node.1, request);
        assert_eq!(crate::mutants::take_violation(), None);
        match decision.change {
            Change::Nothing => {}
            Change::Put(record) => node.0 = Some(record),
            Change::Remove { floor } => *node = (None, floor),
        }
        decision.reply
    }

    fn accept(time: u64) -> Request {
        Request::Accept { ballot: ballot(time), state: state(time), blind: false, reserve: None, hint_for: None }
    }

    /// Runs a handoff from node 2 to nodes 0 and 1, of which `dead` does not respond.
    fn run(nodes: &mut [Node; 3], dead: Option<usize>) -> Ended {
        let held = nodes[2].0.clone().unwrap();
        let machine = Handoff::new(held.accepted, held.state.unwrap(), 2, 2, 3);
        maintenance::run(machine, |rank, request| (Some(rank) != dead).then(|| serve(&mut nodes[rank], request)))
    }

    #[test]
    fn a_chosen_record_passes_a_promise_and_leaves_the_spare() {
        let mut nodes: [Node; 3] = Default::default();
        serve(&mut nodes[0], &accept(5));
        serve(&mut nodes[1], &Request::Prepare { ballot: ballot(9) });
        serve(&mut nodes[2], &accept(5));
        assert_eq!(run(&mut nodes, None), Ended::Done(true));
        assert_eq!(nodes[1].0.as_ref().unwrap().accepted, ballot(5));
        assert_eq!(nodes[2], (None, ballot(5)));
    }

    #[test]
    fn nothing_is_forgotten_while_a_home_is_away() {
        let mut nodes: [Node; 3] = Default::default();
        serve(&mut nodes[0], &accept(5));
        serve(&mut nodes[2], &accept(5));
        assert_eq!(run(&mut nodes, Some(1)), Ended::Done(false));
        assert!(nodes[2].0.is_some());
    }

    #[test]
    fn a_promise_before_an_unchosen_record_asks_to_settle() {
        let mut nodes: [Node; 3] = Default::default();
        serve(&mut nodes[0], &Request::Prepare { ballot: ballot(9) });
        serve(&mut nodes[2], &accept(5));
        assert_eq!(run(&mut nodes, None), Ended::Settle);
        assert!(nodes[2].0.is_some());
    }

    #[test]
    fn a_home_whose_floor_is_above_the_record_asks_to_settle() {
        let mut nodes: [Node; 3] = Default::default();
        serve(&mut nodes[0], &accept(5));
        serve(&mut nodes[2], &accept(5));
        // Node 1 missed the write. Its floor has risen since, because it handed off other keys that it held as a spare.
        nodes[1].1 = ballot(6);
        assert_eq!(run(&mut nodes, None), Ended::Settle);
        assert!(nodes[2].0.is_some());
    }

    #[test]
    fn a_fence_is_not_forgotten_before_every_home_knows_it() {
        let mut nodes: [Node; 3] = Default::default();
        let mut fenced = state(5);
        fenced.fence = 3;
        let accept_fenced =
            Request::Accept { ballot: ballot(5), state: fenced, blind: false, reserve: None, hint_for: None };
        serve(&mut nodes[0], &accept_fenced);
        serve(&mut nodes[2], &accept_fenced);
        // Node 1 missed the fenced change, and accepted a blind write that the others reject.
        serve(&mut nodes[1], &accept(7));
        assert_eq!(run(&mut nodes, None), Ended::Settle);
        assert!(nodes[2].0.is_some());
        nodes[0] = nodes[1].clone();
        assert_eq!(run(&mut nodes, None), Ended::Done(true), "no home knows it: never chosen");
    }

    #[test]
    fn newer_homes_are_never_overwritten() {
        let mut nodes: [Node; 3] = Default::default();
        for home in [0, 1] {
            serve(&mut nodes[home], &accept(7));
        }
        serve(&mut nodes[2], &accept(5));
        assert_eq!(run(&mut nodes, None), Ended::Done(true));
        assert_eq!(nodes[0].0.as_ref().unwrap().accepted, ballot(7));
    }
}
