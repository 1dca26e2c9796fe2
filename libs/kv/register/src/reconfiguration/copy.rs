//! Copies one key to its future primary replicas (*homes*) during a reconfiguration. Each key has its own small state machine.
//!
//! Only a state that a quorum holds may be copied, because a copy bypasses promises. A coordinator that sees such a state in the pages of
//! the old homes sends [`Request::Copy`] itself. This job is for the keys on which the pages differ.

use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Held, Reply, Request};
use crate::paxos::proposer::Event;
use crate::paxos::quorum::Lists;
use crate::repair::maintenance::{Action, Ended, Exchange, Maintenance, end};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    New,
    Reading,
    Installing,
}

/// The copy of one key while the ring changes.
///
/// Done when each future home has the chosen state. The job ends with [`Ended::Settle`] when no quorum holds the newest state.
#[derive(Debug, Clone)]
pub struct CopyKey {
    lists: Lists,
    step: Step,
    /// The future homes that are not known to have it.
    lacking: Vec<usize>,
    exchange: Exchange,
}

impl CopyKey {
    /// A key with these lists.
    #[must_use]
    pub fn new(lists: Lists) -> Self {
        Self { step: Step::New, lacking: lists.future_homes().to_vec(), exchange: Exchange::new(lists.nodes()), lists }
    }

    fn held(&self) -> impl Iterator<Item = (usize, &Held)> + Clone {
        let replies = self.exchange.replies.iter().enumerate();
        replies.filter_map(|(rank, reply)| match reply {
            Some(Reply::Holds(held)) => Some((rank, held)),
            _ => None,
        })
    }

    fn evaluate(&mut self) -> Vec<Action> {
        if !self.lists.is_quorum(self.held().map(|(rank, _)| rank)) {
            return end(Ended::Done(false));
        }
        let newest = self.held().map(|(_, held)| held).max_by_key(|held| held.accepted);
        let Some((ballot, state)) = newest.and_then(|held| Some((held.accepted, held.state.clone()?))) else {
            return end(Ended::Done(true));
        };
        let ranks = |wanted: &dyn Fn(usize, Ballot) -> bool| -> Vec<usize> {
            let found = self.held().filter(|(rank, held)| wanted(*rank, held.accepted));
            found.map(|(rank, _)| rank).collect()
        };
        let holders = ranks(&|_, accepted| accepted == ballot);
        // An old home that lags is given it too, or the key would differ again in the next comparison.
        let lagging = ranks(&|rank, accepted| accepted < ballot && self.lists.is_any_home(rank));
        if !self.lists.is_quorum(holders.iter().copied()) {
            return end(Ended::Settle);
        }
        self.lacking.retain(|rank| !holders.contains(rank));
        if lagging.is_empty() {
            return end(Ended::Done(self.lacking.is_empty()));
        }
        self.step = Step::Installing;
        self.exchange.send(lagging, &Request::Copy { ballot, state })
    }
}

impl Maintenance for CopyKey {
    fn handle(&mut self, event: Event) -> Vec<Action> {
        if !self.exchange.is_completed_by(event) {
            return Vec::new();
        }
        match self.step {
            Step::New => {
                self.step = Step::Reading;
                let lists = &self.lists;
                let ranks = (0..lists.nodes()).filter(|rank| *rank < lists.voters() || lists.is_any_home(*rank));
                self.exchange.send(ranks, &Request::Read)
            }
            Step::Reading => self.evaluate(),
            Step::Installing => {
                let has_it = |rank: &usize| self.exchange.replies[*rank] == Some(Reply::Installed);
                end(Ended::Done(self.lacking.iter().all(has_it)))
            }
        }
    }
}
