//! Evaluation of the replies to a read or a prepare: the newest state, the nodes that hold it, and whether a newer one may be missing.

use std::collections::BTreeMap;

use crate::command::lww;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Held;
use crate::state::State;

/// By rank, the floors above the newest reported ballot. These nodes [may have dropped a newer state](super::empty_reply).
pub(super) type UnresolvedFloors = BTreeMap<usize, Ballot>;

/// A summary of one round's replies.
#[derive(Debug)]
pub(super) struct Evidence {
    /// Ballot of the newest accepted state; zero when no node holds anything.
    pub(super) newest: Ballot,
    /// The newest accepted state.
    pub(super) state: Option<State>,
    /// Ranks that hold exactly that.
    pub(super) holders: Vec<usize>,
    /// Ranks that responded and hold something older (or nothing).
    pub(super) behind: Vec<usize>,
    /// Empty if no node can have dropped a newer state.
    pub(super) unresolved: UnresolvedFloors,
    /// The highest reported floor.
    pub(super) floor: Ballot,
    /// The highest fencing token in any of the states. A blind write carries none, so if it reached a node that had missed a fenced change,
    /// the token is only on an older state.
    fence: u64,
}

impl Evidence {
    /// Evaluates the replies. The first `homes` ranks are homes.
    ///
    /// # Errors
    /// The ballot under which two nodes hold different states.
    pub(super) fn evaluate<'a>(
        replies: impl Iterator<Item = (usize, &'a Held)> + Clone,
        homes: usize,
    ) -> Result<Self, Ballot> {
        // The highest ballot wins, however few nodes hold it. Any chosen state is on at least one node of this quorum, so a lower ballot
        // could be one that has already been replaced.
        let newest = lww::winner(replies.clone().map(|(_, held)| held.accepted));
        let mut evidence = Self {
            newest,
            state: None,
            holders: Vec::new(),
            behind: Vec::new(),
            unresolved: UnresolvedFloors::new(),
            floor: Ballot::ZERO,
            fence: 0,
        };
        let mut homes_reported = 0;
        for (rank, held) in replies {
            homes_reported += usize::from(rank < homes);
            evidence.floor = evidence.floor.max(held.floor);
            evidence.fence = evidence.fence.max(held.state.as_ref().map_or(0, |state| state.fence));
            // A floor up to the newest ballot is harmless: whatever that node has dropped is no newer than a state that we have.
            if held.floor > newest {
                evidence.unresolved.insert(rank, held.floor);
            }
            if held.accepted < newest {
                evidence.behind.push(rank);
                continue;
            }
            evidence.holders.push(rank);
            match &evidence.state {
                None => evidence.state.clone_from(&held.state),
                // A ballot is proposed only once, so two states under it mean corruption. Picking one would spread it.
                Some(state) if held.state.as_ref() != Some(state) => return Err(newest),
                Some(_) => {}
            }
        }
        // If all homes report nothing, the key is absent: any state chosen before they were read is on at least one of them.
        if newest.is_zero() && homes_reported == homes {
            evidence.unresolved.clear();
        }
        Ok(evidence)
    }

    /// Whether the newest state lacks the fence of an older one. It must not be replicated unchanged then.
    pub(super) fn lacks_fence(&self) -> bool {
        self.state.as_ref().is_some_and(|state| state.fence < self.fence)
    }

    /// The newest state with the highest fence: the basis for a change at a new ballot.
    pub(super) fn with_fence(&self) -> Option<State> {
        let mut state = self.state.clone()?;
        state.fence = state.fence.max(self.fence);
        Some(state)
    }
}
