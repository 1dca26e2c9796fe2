//! Paths and names of earlier releases, so that programs written against them keep compiling.

#[doc(hidden)]
pub use crate::{
    command as change, display as words,
    paxos::{acceptor, ballot, proposer, quorum as lists},
    repair::{maintenance, refill},
};

#[doc(hidden)]
pub mod collect {
    pub use crate::repair::tombstone_gc::{CollectTombstone as Collect, may_be_collected};
}

#[doc(hidden)]
pub mod errand {
    pub use crate::repair::maintenance::{Action, Ended, Maintenance as Errand};
}

#[doc(hidden)]
pub mod handover {
    pub use crate::repair::hinted_handoff::Handoff as HandOver;
}

#[doc(hidden)]
pub mod hashing {
    pub use crate::hash::{Digest, stable_hash};
    pub use crate::partition::{PARTITION_BITS, PARTITIONS, partition_of, partition_of_text};
    pub use crate::repair::merkle::{
        LEAVES, LEAVES_PER_PARTITION, MerkleTree as HashTree, leaf_of, leaf_of_text, record_hash,
    };
    pub use crate::state::{copy_digest, digest_of};
}

#[doc(hidden)]
pub mod ring {
    pub use crate::reconfiguration::{Verification as Look, *};
}

#[doc(hidden)]
pub mod teeth {
    pub use crate::mutants::Mutant as Tooth;
    #[cfg(feature = "mutants")]
    pub use crate::mutants::inject as bite_with;
}

/// Re-exported by the modules that had these names.
pub(crate) mod renamed {
    use crate::command::{Answer, Command};
    use crate::paxos::proposer::Operation;
    use crate::paxos::proposer::key_queue::{KeyQueues, TurnStart};
    use crate::{HlcTime, Key, Lists, RequestId, membership::NodeStatus, reconfiguration::Verification};
    pub use crate::{
        command::timeless_rejection as timeless_refusal, identity::IdentityReport as Card,
        membership::ObservedNode as Seen, paxos::proposer::YIELD_BACKOFF_FACTOR as DEFERENCE,
        reconfiguration::NodeRingState as Place,
    };

    #[doc(hidden)]
    pub mod turns {
        pub use crate::paxos::proposer::key_queue::{
            Change, Hold, KeyQueues as Turns, MAX_REJECTED_PER_TURN as REFUSED_AT_ONCE,
            MAX_WRITES_PER_TURN as TOGETHER_MAX, TurnStart as Began, can_share_turn as goes_together,
        };
    }

    #[doc(hidden)]
    impl Answer {
        pub fn tells_of_a_change(&self) -> bool {
            self.reports_change()
        }
    }

    #[doc(hidden)]
    impl Operation {
        pub fn among_others(self) -> Self {
            self.concurrent()
        }
        pub fn refutes(&self, change: &Command, request: RequestId) -> Option<Answer> {
            self.rejection_for(change, request)
        }
    }

    #[doc(hidden)]
    impl TurnStart {
        pub const fn is_among_others(self) -> bool {
            self.is_shared()
        }
    }

    #[doc(hidden)]
    impl<W> KeyQueues<W> {
        pub fn refuted(
            &mut self,
            key: &Key,
            start: TurnStart,
            ended: &Operation,
            is_gone: impl Fn(&W) -> bool,
        ) -> Vec<(W, Answer)> {
            self.take_rejected(key, start, ended, is_gone)
        }
    }

    #[doc(hidden)]
    impl Verification {
        pub fn hear(&mut self, node: usize, clock: HlcTime, status: &NodeStatus) {
            self.observe(node, clock, status);
        }
        pub fn is_alike<T: PartialEq>(&self, lists: &Lists, nodes: &[usize], of: impl Fn(usize) -> Option<T>) -> bool {
            self.quorums_agree(lists, nodes, of)
        }
    }
}

#[cfg(test)]
#[expect(unused_imports, reason = "the test is that the released paths resolve")]
mod tests {
    use crate::acceptor::{Change as _, Decision as _, decide as _, decide_as as _, held as _};
    use crate::ballot::{Ballot as _, Clock as _, HlcTime as _, ParseBallotError as _, SkewError as _};
    use crate::change::{
        Answer as _, Applied as _, Command as _, ExactJson as _, Expect as _, LockHolder as _, Precondition as _,
        RESULT_FORGOTTEN as _, VersionSet as _, apply as _, blind_state as _, json_equal as _, repeated as _,
        timeless_refusal as _,
    };
    use crate::collect::{Collect as _, may_be_collected as _};
    use crate::errand::{Action as _, Ended as _, Errand as _};
    use crate::handover::HandOver as _;
    use crate::hashing::{
        Digest as _, HashTree as _, LEAVES as _, LEAVES_PER_PARTITION as _, PARTITION_BITS as _, PARTITIONS as _,
        copy_digest as _, digest_of as _, leaf_of as _, leaf_of_text as _, partition_of as _, partition_of_text as _,
        record_hash as _, stable_hash as _,
    };
    use crate::lists::{List as _, Lists as _};
    use crate::maintenance::{Action as _, Ended as _, Maintenance as _};
    use crate::message::{Held as _, Reply as _, Request as _, Retired as _};
    use crate::proposer::memory::{ENTRY_BYTES as _, FRESH_MS as _, MemoryLimits as _};
    use crate::proposer::turns::{
        Began as _, Change as _, Hold as _, REFUSED_AT_ONCE as _, TOGETHER_MAX as _, Turns as _, goes_together as _,
    };
    use crate::proposer::{
        Action as _, Consistency as _, Coordinator as _, DEFERENCE as _, Event as _, Limits as _, Members as _,
        Operation as _, Outcome as _, Retry as _,
    };
    use crate::refill::Refill as _;
    use crate::ring::{
        Adopted as _, Adoption as _, AdoptionError as _, CopyKey as _, Document as _, Layout as _, Look as _,
        Member as _, Obstacle as _, Phase as _, Place as _, RingRules as _, Stage as _, adopt as _,
    };
    use crate::teeth::Tooth as _;
    use crate::{identity::Card as _, membership::Seen as _, words::ballot as _};
}
