//! What becomes of a node whose files are old. This is shared by kvfront, kvstore and the simulator, and is not a stable API.
//!
//! A refill gives its node a new incarnation, after which even its newest files count as old. So a node with data is refilled only if the
//! refill can finish. Until then it serves nothing, and its newest files can take its place.

#[cfg(test)]
mod tests;

use super::{KnownCommits, plan_refills};
use crate::membership::{
    self, DropRecords, Epoch, NodeDecision, NodeRequest, NodeStatus, ObservedNode, Peer, Standing, remember,
};
use crate::paxos::ballot::Ballot;
use crate::reconfiguration::Layout;

/// For kvfronts of 0.1.2: the response header with [`Files::start_commit`], in decimal.
pub const START_COMMIT_HEADER: &str = "kv-start-commit";

/// What a node with old files does instead of a refill. It amends a request, as its query string. An older node ignores it, and the request
/// alone is safe too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Amendment {
    /// To [`NodeRequest::Refill`], which cannot finish yet: stop serving, and keep the incarnation.
    Suspend,
    /// To [`NodeRequest::Admit`], for a node with the only copies of its keys: vote under a new incarnation. Otherwise the others' records
    /// would still call its files old once the ring has more copies.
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
            Self::Renew {
                generation,
                if_commit_below,
            } => {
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
        Some(Self::Renew {
            generation: numbers.next()?.ok()?,
            if_commit_below: numbers.next().transpose().ok()?,
        })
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
        (NodeRequest::Refill { .. }, Some(Amendment::Suspend)) => {
            (plain.done && serves(node.standing)).then(|| NodeStatus {
                standing: Standing::Blank,
                ..node.clone()
            })
        }
        (
            NodeRequest::Admit { .. },
            Some(Amendment::Renew {
                generation,
                if_commit_below,
            }),
        ) => {
            let is_old = node.generation < generation && if_commit_below.is_none_or(|commit| node.commit < commit);
            (plain.done && is_old).then(|| NodeStatus {
                generation,
                incarnation: fresh_incarnation,
                ..plain.status.unwrap_or_else(|| node.clone())
            })
        }
        _ => return plain,
    };
    NodeDecision {
        done: status.is_some(),
        status,
        drop: DropRecords::None,
    }
}

fn serves(standing: Standing) -> bool {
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
    /// The commit number that the node found at its start. Older nodes do not report it.
    pub start_commit: Option<u64>,
}

impl Files {
    /// The files of a node with this status.
    #[must_use]
    pub fn of(status: &NodeStatus, start_commit: Option<u64>) -> Self {
        Self {
            incarnation: status.incarnation,
            commit: status.commit,
            standing: status.standing,
            start_commit,
        }
    }

    /// Like [`KnownCommits::compare`], but withdraws the finding once the node has started on files that lack no known commit. Old files
    /// that serve can catch up with that number, so those must first be seen to have stopped.
    pub fn compare(self, known: &mut KnownCommits, at_send: &KnownCommits) {
        known.compare(at_send, self.incarnation, self.commit);
        let highest = at_send.highest(self.incarnation);
        if Some(self.commit) < highest {
            known.may_catch_up = serves(self.standing);
            return;
        }
        if at_send.rolled_back != Some(self.incarnation) || known.rolled_back != at_send.rolled_back {
            return;
        }
        let start_commit = match self.standing {
            Standing::Returned => Some(self.commit),
            Standing::Voting => self.start_commit,
            Standing::Blank | Standing::Filling { .. } => None,
        };
        if start_commit < highest {
            known.may_catch_up = serves(self.standing);
        } else if !known.may_catch_up && known.rollbacks == at_send.rollbacks {
            known.rolled_back = None;
        }
    }
}

/// The result of [`plan`].
#[derive(Debug)]
pub struct Plan {
    /// Each with the index of its node.
    pub requests: Vec<(usize, NodeRequest)>,
    /// By node, the amendment to its requests.
    pub amendments: Vec<Option<Amendment>>,
}

/// [Plans](membership::plan) with the coordinator's own knowledge of each node, and without the refills that would do harm. `ring` is the
/// settled ring.
#[must_use]
pub fn plan(nodes: &[ObservedNode], known: &[KnownCommits], ring: &Layout, above: Ballot) -> Plan {
    let mut planned = membership::plan(nodes, ring.may_be_missing(), above);
    plan_refills(&mut planned, nodes, above, |node| known[node].rolled_back());
    let can_finish = can_finish_refills(nodes, ring, &planned);
    let mut plan = Plan {
        requests: Vec::new(),
        amendments: vec![None; nodes.len()],
    };
    for (index, mut request) in planned {
        let (
            NodeRequest::Refill {
                if_commit_below,
                generation,
                ..
            },
            Some(status),
        ) = (&mut request, &nodes[index].status)
        else {
            plan.requests.push((index, request));
            continue;
        };
        let known = &known[index];
        if known.rolled_back == Some(status.incarnation) && !known.may_catch_up && status.has_data() {
            // The newest files may be back when the request arrives.
            *if_commit_below = known.highest(status.incarnation);
        }
        if has_only_copies(&nodes[index], ring) {
            // A refill would end by dropping them. So the node votes as it is, and its missing changes stay lost.
            if status.has_data() {
                plan.amendments[index] = Some(Amendment::Renew {
                    generation: *generation,
                    if_commit_below: *if_commit_below,
                });
                request = NodeRequest::Admit {
                    incarnation: status.incarnation,
                    commit: status.commit,
                };
            }
        } else if status.generation > 0 && !can_finish {
            plan.amendments[index] = Some(Amendment::Suspend);
            // The only witness may fail meanwhile, and old files would then confirm each other.
            plan.record(nodes, &newest_state(nodes, &nodes[index], status, known));
            if !serves(status.standing) {
                continue;
            }
        }
        plan.requests.push((index, request));
    }
    if can_finish {
        for peer in nodes.iter().filter_map(filling_as) {
            plan.record(nodes, &peer);
        }
    }
    plan
}

impl Plan {
    /// Sends an entry to the other nodes that lack it.
    fn record(&mut self, nodes: &[ObservedNode], peer: &Peer) {
        for (index, node) in nodes.iter().enumerate().filter(|(_, node)| node.name != peer.name) {
            let peers = vec![peer.clone()];
            let is_news = node
                .status
                .as_ref()
                .is_some_and(|own| remember(&own.peers, &peers) != own.peers);
            let request = (index, NodeRequest::Remember { peers });
            if is_news && !self.requests.contains(&request) {
                self.requests.push(request);
            }
        }
    }
}

/// The newest state of a node that the others or the coordinator know of.
fn newest_state(nodes: &[ObservedNode], node: &ObservedNode, status: &NodeStatus, known: &KnownCommits) -> Peer {
    let seen = Peer {
        commit: known.highest(status.incarnation).unwrap_or_default(),
        ..Peer::of(node.name.clone(), status)
    };
    let entries = nodes
        .iter()
        .flat_map(|other| &other.status)
        .flat_map(|other| &other.peers);
    let entries = entries.filter(|peer| peer.name == node.name).chain([&seen]);
    let newest = entries.max_by_key(|peer| (peer.generation, peer.incarnation != status.incarnation, peer.commit));
    newest.unwrap_or(&seen).clone()
}

/// A refill needs every node of the ring, and a quorum of each list that needs no refill itself.
fn can_finish_refills(nodes: &[ObservedNode], ring: &Layout, planned: &[(usize, NodeRequest)]) -> bool {
    let mut lost = 0;
    for (index, node) in nodes
        .iter()
        .enumerate()
        .filter(|(_, node)| ring.member(&node.name).is_some())
    {
        let is_its_refill =
            |(to, request): &(usize, NodeRequest)| *to == index && matches!(request, NodeRequest::Refill { .. });
        if filling_as(node).is_some() || planned.iter().any(is_its_refill) {
            lost += 1;
        } else if node.status.as_ref().is_none_or(|own| own.standing != Standing::Voting) {
            return false;
        }
    }
    lost <= ring.may_be_missing()
}

fn has_only_copies(node: &ObservedNode, ring: &Layout) -> bool {
    ring.list_len() == 1 && ring.member(&node.name).is_some()
}

/// The entry for a node that is being refilled.
fn filling_as(node: &ObservedNode) -> Option<Peer> {
    let status = node.status.as_ref()?;
    matches!(status.standing, Standing::Filling { .. }).then(|| Peer::of(node.name.clone(), status))
}

/// Rule: the replies of a node that is being refilled count only once the others have recorded its incarnation. Until then its former files
/// can vote again, and they would lack what it has acknowledged. Returns the incarnation, if its replies count.
#[must_use]
pub fn counted_refill(nodes: &[ObservedNode], index: usize, ring: &Layout) -> Option<u64> {
    let incarnation = filling_as(&nodes[index])?.incarnation;
    let is_witness =
        |other: &&NodeStatus| other.has_data() && other.peers.iter().any(|peer| peer.incarnation == incarnation);
    let witnesses = nodes.iter().flat_map(|other| &other.status).filter(is_witness).count();
    (witnesses >= ring.may_be_missing().max(1) || has_only_copies(&nodes[index], ring)).then_some(incarnation)
}
