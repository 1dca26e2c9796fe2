//! Checks the identity and state of the nodes of both rings, before a change is proposed.

use std::sync::Arc;

use futures_util::future::join_all;
use register::membership::{NodeStatus, ObservedNode};
use register::message::RingReply;
use register::reconfiguration::{AdoptionError, Document, Layout, Member, Obstacle};

use super::rejection::{NodeProblem, Rejection};
use crate::coordinator::Coordinator;
use crate::ring::Backend;
use crate::transport::RingCallError;

/// The responses of the current ring's nodes.
#[derive(Debug)]
pub(super) struct Members(Vec<(Backend, Result<RingReply, RingCallError>)>);

/// The nodes of both rings, after all of them passed their checks.
#[derive(Debug)]
pub(super) struct ProbeResult {
    /// The input for [`Document::begin_change`].
    pub(super) seen: Vec<ObservedNode>,
    /// A newcomer that holds records, and how many. Reported last, because being in use or a member is a more specific error.
    pub(super) not_empty: Option<(Backend, u64)>,
}

impl Members {
    /// Sends each member this coordinator's ring document. A member that has a newer one makes the coordinator outdated.
    pub(super) async fn query(coordinator: &Coordinator) -> Self {
        let (ring, transport) = (&coordinator.ring, &coordinator.transport);
        let query = |node: usize| async move { (ring.backends()[node].clone(), transport.push_ring(node).await) };
        let members = (0..ring.backends().len()).filter(|&node| ring.is_in_settled(node));
        Self(join_all(members.map(query)).await)
    }

    fn statuses(&self) -> impl Iterator<Item = (&Arc<str>, &NodeStatus)> {
        let responded = self.0.iter();
        responded.filter_map(|(node, reply)| Some((&node.name, &reply.as_ref().ok()?.status)))
    }

    /// A member's incarnation (the random id of its database): as it reports it, or else as its peers have recorded it.
    fn incarnation_of(&self, name: &str) -> Option<u64> {
        let own = self.statuses().find(|(own, _)| ***own == *name);
        let remembered = self.statuses().flat_map(|(_, status)| &status.peers);
        let remembered = remembered.filter(|peer| *peer.name == *name);
        let remembered = remembered.max_by_key(|peer| peer.generation);
        own.map(|(_, status)| status.incarnation).or(remembered.map(|peer| peer.incarnation))
    }

    /// Probes the URLs of `next` that the settled ring does not have.
    pub(super) async fn probe(&self, coordinator: &Coordinator, next: &Layout) -> Result<ProbeResult, Rejection> {
        let document = coordinator.ring.document();
        let mut seen = Vec::new();
        for (node, reply) in &self.0 {
            let reply = reply.as_ref().ok().filter(|reply| is_under(document, reply));
            seen.push(ObservedNode { name: Arc::clone(&node.name), status: reply.map(|reply| reply.status.clone()) });
        }
        let is_new = |node: &&Member| document.ring.member(&node.name).is_none_or(|old| old.url != node.url);
        let query = |node: &Member| {
            let node = Backend::of(node);
            async move {
                let reply = match document.ring.member(&node.name) {
                    Some(_) => self.probe_moved(coordinator, &node).await,
                    None => self.probe_newcomer(coordinator, &node).await,
                };
                reply.map(|reply| (node, reply))
            }
        };
        let mut not_empty = None;
        for response in join_all(next.nodes.iter().filter(is_new).map(query)).await {
            let (node, reply) = response?;
            seen.retain(|seen| seen.name != node.name);
            seen.push(ObservedNode { name: Arc::clone(&node.name), status: Some(reply.status) });
            // A node that has left may still be dropping its records, which are ignored.
            if document.ring.member(&node.name).is_none() && reply.records > 0 && reply.stale_partitions == 0 {
                not_empty.get_or_insert((node, reply.records));
            }
        }
        Ok(ProbeResult { seen, not_empty })
    }

    /// A member at its new URL. It receives the document only once it is known to be that member.
    async fn probe_moved(&self, coordinator: &Coordinator, node: &Backend) -> Result<RingReply, Rejection> {
        let mut reply = probe_new_url(coordinator, node).await?;
        if self.incarnation_of(&node.name) != Some(reply.status.incarnation) {
            return Err(reject_node(node, NodeProblem::OtherNode));
        }
        if !is_under(coordinator.ring.document(), &reply) {
            reply = query(coordinator, node, Some(&node.name)).await?;
        }
        if !is_under(coordinator.ring.document(), &reply) {
            return Err(reject_node(node, NodeProblem::OtherCluster));
        }
        Ok(reply)
    }

    /// A node that once was in this cluster may have missed that it left. It receives the document now, under the name that it had.
    async fn probe_newcomer(&self, coordinator: &Coordinator, node: &Backend) -> Result<RingReply, Rejection> {
        let document = coordinator.ring.document();
        let reply = probe_new_url(coordinator, node).await?;
        let incarnation = reply.status.incarnation;
        let is_it = |member: &&Member| self.incarnation_of(&member.name) == Some(incarnation);
        if let Some(member) = document.ring.nodes.iter().find(is_it) {
            return Err(Obstacle::SameNode(Arc::clone(&member.name), Arc::clone(&node.name)).into());
        }
        let is_behind = match (&reply.document, reply.status.epoch) {
            (Some(own), _) if own.cluster == document.cluster => own.number < document.number,
            (Some(own), _) if is_released_by(own, &reply.status) => false,
            (None, None) => false,
            (None, Some(epoch)) if epoch == document.epoch => false,
            (None, Some(epoch)) if epoch == document.origin => true,
            _ => return Err(reject_node(node, NodeProblem::OtherCluster)),
        };
        if !is_behind {
            return Ok(reply);
        }
        let reply = query(coordinator, node, Some(&node.name)).await?;
        match &reply.rejected {
            Some(AdoptionError::OtherName { own, .. }) if !document.has_member(own) => {
                query(coordinator, node, Some(own)).await
            }
            _ => Ok(reply),
        }
    }
}

/// Whether the other cluster whose document a node holds has removed it. Unlike for `IdentityReport::has_left`, being unused is not enough:
/// while the document lists the node, that cluster may still count on it.
fn is_released_by(document: &Document, status: &NodeStatus) -> bool {
    status.peers.is_empty() && document.peers.iter().all(|peer| peer.incarnation != status.incarnation)
}

/// Whether the node responded under this document. Document 1 is never sent, so a blank node has no epoch under it.
fn is_under(document: &Document, reply: &RingReply) -> bool {
    let is_ours = reply.status.epoch.map_or(document.number == 1, |epoch| epoch == document.epoch);
    is_ours && reply.rejected.is_none()
}

/// The first call to a new URL. An open node accepts any key, and would then serve its part of a closed cluster's data to anyone.
async fn probe_new_url(coordinator: &Coordinator, node: &Backend) -> Result<RingReply, Rejection> {
    let reply = query(coordinator, node, None).await?;
    match coordinator.transport.lacks_protection(node).await {
        Ok(false) => Ok(reply),
        Ok(true) => Err(reject_node(node, NodeProblem::Open)),
        Err(error) => Err(reject_node(node, problem(coordinator, error))),
    }
}

/// Probes a node. With `adopt_as`, it also receives this coordinator's ring document under that name.
async fn query(coordinator: &Coordinator, node: &Backend, adopt_as: Option<&str>) -> Result<RingReply, Rejection> {
    let adoption = adopt_as.and_then(|name| coordinator.ring.adoption_for(name));
    let reply = coordinator.transport.probe(node, adoption).await;
    reply.map_err(|error| reject_node(node, problem(coordinator, error)))
}

fn problem(coordinator: &Coordinator, error: RingCallError) -> NodeProblem {
    match error {
        RingCallError::NoReport => NodeProblem::Rejects(error.to_string()),
        RingCallError::Refused(reason) => NodeProblem::Rejects(reason),
        RingCallError::Failed(reason) if coordinator.transport.uses_tls() => NodeProblem::SilentOverTls(reason),
        RingCallError::Failed(reason) => NodeProblem::Silent(reason),
    }
}

fn reject_node(node: &Backend, problem: NodeProblem) -> Rejection {
    Rejection::Node { node: node.clone(), problem }
}
