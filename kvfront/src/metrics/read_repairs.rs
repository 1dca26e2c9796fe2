//! Counts read repairs by observing the messages of a read.
//!
//! A read updates a stale home in one of three ways: an `Install` if a quorum has the newest state, a write-back if not, and an `Accept` at a
//! new ballot if the write-back is rejected. The last goes to current copies too, so the type of a message does not identify a repair.

use register::{Ballot, Reply, Request};

/// The replicas' states as one read has seen them. The sets have one bit per rank, so that reads do not allocate for a metric.
#[derive(Debug, Default)]
pub(crate) struct ReadRepairs {
    /// Homes that have not been counted. The default has none, and counts nothing.
    uncounted: u64,
    responded: u64,
    /// Nodes that have reported `newest`.
    current: u64,
    newest: Ballot,
}

fn bit(rank: usize) -> u64 {
    if rank < u64::BITS as usize { 1 << rank } else { 0 }
}

impl ReadRepairs {
    /// For a read of a key with this many homes. A copy that is sent to a spare is a hint, not a repair.
    pub(crate) fn among(homes: usize) -> Self {
        Self { uncounted: bit(homes).wrapping_sub(1), ..Self::default() }
    }

    pub(crate) fn observe(&mut self, rank: usize, reply: &Reply) {
        match reply {
            Reply::Holds(held) | Reply::Promised(held) => {
                self.responded |= bit(rank);
                if held.accepted > self.newest {
                    (self.newest, self.current) = (held.accepted, bit(rank));
                } else if held.accepted == self.newest {
                    self.current |= bit(rank);
                }
            }
            Reply::Digest(_) => self.responded |= bit(rank),
            _ => {}
        }
    }

    /// Whether this request updates a stale home. True at most once for each home.
    pub(crate) fn count(&mut self, rank: usize, request: &Request) -> bool {
        let is_stale = self.uncounted & self.responded & !self.current & bit(rank) != 0;
        let is_repair = is_stale && matches!(request, Request::Install { .. } | Request::Accept { .. });
        if is_repair {
            self.uncounted &= !bit(rank);
        }
        is_repair
    }
}
