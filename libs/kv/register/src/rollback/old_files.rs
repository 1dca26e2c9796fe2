//! How old files are recognised, and what a node does with them.

#[cfg(test)]
mod tests;

use super::KnownCommits;
use crate::membership::{self, DropRecords, Epoch, NodeDecision, NodeRequest, NodeStatus, Standing};

/// What a node with old files does instead of a refill. It amends a request, as its query string. The request alone is safe too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Amendment {
    /// To [`NodeRequest::Refill`], which cannot finish yet: stop serving, and keep the incarnation.
    Suspend,
    /// To [`NodeRequest::Admit`], for a node with the only copies of its keys: vote under a new incarnation.
    Renew {
        /// Its next generation.
        generation: u64,
        /// As in [`NodeRequest::Refill`].
        if_commit_below: Option<u64>,
    },
}

impl Amendment {
    /// `suspend`, or `renew=GENERATION` with an optional `&below=COMMIT`.
    #[must_use]
    pub fn to_query(self) -> String {
        match self {
            Self::Suspend => "suspend".to_owned(),
            Self::Renew { generation, if_commit_below } => {
                let condition = if_commit_below.map(|commit| format!("&below={commit}"));
                format!("renew={generation}{}", condition.unwrap_or_default())
            }
        }
    }

    /// The inverse of [`Self::to_query`]; `None` for any other query.
    #[must_use]
    pub fn from_query(query: &str) -> Option<Self> {
        if query == "suspend" {
            return Some(Self::Suspend);
        }
        let mut numbers = query.strip_prefix("renew=")?.splitn(2, "&below=").map(str::parse);
        Some(Self::Renew { generation: numbers.next()?.ok()?, if_commit_below: numbers.next().transpose().ok()? })
    }
}

/// [Decides](membership::decide) a request with its amendment. An amendment to another kind of request is ignored.
#[must_use]
pub fn decide(
    node: &NodeStatus,
    request: &NodeRequest,
    amendment: Option<Amendment>,
    fresh_incarnation: u64,
    epoch: Epoch,
) -> NodeDecision {
    let plain = membership::decide(node, request, fresh_incarnation, epoch);
    let status = match (request, amendment) {
        // A blank node that once voted is never admitted, whatever its commit number has become.
        (NodeRequest::Refill { .. }, Some(Amendment::Suspend)) => (plain.done && counts_in_quorums(node.standing))
            .then(|| NodeStatus { standing: Standing::Blank, ..node.clone() }),
        (NodeRequest::Admit { .. }, Some(Amendment::Renew { generation, if_commit_below })) => {
            let is_old = node.generation < generation && if_commit_below.is_none_or(|commit| node.commit < commit);
            (plain.done && is_old).then(|| NodeStatus {
                generation,
                incarnation: fresh_incarnation,
                ..plain.status.unwrap_or_else(|| node.clone())
            })
        }
        _ => return plain,
    };
    NodeDecision { done: status.is_some(), status, drop: DropRecords::None }
}

/// Whether coordinators count the responses of a node with this standing.
#[must_use]
pub const fn counts_in_quorums(standing: Standing) -> bool {
    matches!(standing, Standing::Voting | Standing::Filling { .. })
}

/// What a response says about a node's files.
#[derive(Debug, Clone, Copy)]
pub struct Files {
    /// See [`NodeStatus::incarnation`].
    pub incarnation: u64,
    /// See [`NodeStatus::commit`].
    pub commit: u64,
    /// See [`NodeStatus::standing`].
    pub standing: Standing,
    /// The commit number that the node found at its start. The reply to an envelope does not have it.
    pub start_commit: Option<u64>,
}

impl Files {
    /// The files of a node with this status.
    #[must_use]
    pub fn of(status: &NodeStatus, start_commit: Option<u64>) -> Self {
        Self { incarnation: status.incarnation, commit: status.commit, standing: status.standing, start_commit }
    }

    /// Like [`KnownCommits::compare`], but can also withdraw the finding.
    ///
    /// Rule: a coordinator that has found a node's files old trusts the node again only if it has *started* with every known commit, and
    /// the old files were last seen not serving. Otherwise the newest files would stay excluded when they return, or old files would be
    /// trusted once new writes have let their commit number catch up.
    pub fn compare(self, known: &mut KnownCommits, at_send: &KnownCommits) {
        known.compare(at_send, self.incarnation, self.commit);
        let highest = at_send.highest(self.incarnation);
        if Some(self.commit) < highest {
            known.may_catch_up = counts_in_quorums(self.standing);
            return;
        }
        if at_send.rolled_back != Some(self.incarnation) || known.rolled_back != at_send.rolled_back {
            return;
        }
        // The number that counts is the one at the node's start, because a node that serves raises it with each write. A returned node has
        // not served yet, so its current number is that one.
        let start_commit = match self.standing {
            Standing::Returned => Some(self.commit),
            Standing::Voting => self.start_commit,
            Standing::Blank | Standing::Filling { .. } => None,
        };
        if start_commit < highest {
            known.may_catch_up = counts_in_quorums(self.standing);
        } else if !known.may_catch_up && known.rollbacks == at_send.rollbacks {
            known.rolled_back = None;
        }
    }
}
