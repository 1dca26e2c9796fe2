//! Which cluster the nodes of `BACKENDS` belong to, while this kvfront has no stored document.
//!
//! One node's word is not enough: a node that was removed may serve another cluster by now, and still be named in `BACKENDS`.

use std::time::Duration;

use register::message::RingReply;
use register::ring::Document;

use super::backend::Backend;

/// How long a starting kvfront waits for nodes that do not answer, if they could outvote the others.
pub(crate) const SEEDS_TIMEOUT: Duration = Duration::from_secs(5);

/// What a node of `BACKENDS` has said.
#[derive(Debug, Clone)]
pub(crate) enum Heard {
    /// The call is under way.
    Pending,
    /// The call failed, and the node is still waited for.
    Silent,
    /// It is not waited for any more.
    Absent,
    Reply(Box<RingReply>),
}

impl Heard {
    fn reply(&self) -> Option<&RingReply> {
        match self {
            Self::Reply(reply) => Some(reply),
            _ => None,
        }
    }
}

/// The newest document of the cluster that more nodes belong to than to all others together, whatever the awaited nodes will answer.
/// `heard` is in the order of `seeds`. Nodes that belong to no cluster do not count.
pub(crate) fn elect<'a>(seeds: &[Backend], heard: &'a [Heard]) -> Option<&'a Document> {
    let replies = || heard.iter().filter_map(Heard::reply);
    let under_first = replies().filter(|reply| reply.document.is_none() && reply.status.epoch.is_some());
    let may_be_leftovers = 2 * under_first.count() <= seeds.len();
    let is_elected = |document: &&Document| {
        let vote = |(seed, heard)| vote(document, seed, heard, may_be_leftovers);
        let (ayes, noes): (Vec<_>, Vec<_>) = seeds.iter().zip(heard).filter_map(vote).partition(|aye| *aye);
        ayes.len() > noes.len()
    };
    let documents = replies().filter_map(|reply| reply.document.as_ref());
    documents.filter(is_elected).max_by_key(|document| document.number)
}

/// Whether a node counts for the document's cluster or against it. `None` if it does not count.
fn vote(document: &Document, seed: &Backend, heard: &Heard, may_be_leftovers: bool) -> Option<bool> {
    let reply = match heard {
        Heard::Pending => return Some(false),
        // By URL, because clusters with the same settings have the same names.
        Heard::Silent => {
            let mut listed = document.members().into_iter().chain(&document.left);
            return (!listed.any(|node| node.url == seed.url)).then_some(false);
        }
        Heard::Absent => return None,
        Heard::Reply(reply) => reply,
    };
    if let Some(own) = &reply.document {
        return Some(own.cluster == document.cluster);
    }
    if reply.status.epoch? != document.origin {
        return Some(false);
    }
    // Clusters with the same settings share document 1, so only the incarnation says which one the node belongs to.
    let peers = || document.peers.iter();
    if peers().any(|peer| peer.incarnation == reply.status.incarnation) {
        return Some(true);
    }
    // It may have been removed long ago, without hearing of it.
    let is_leftover = may_be_leftovers && peers().all(|peer| peer.name != seed.name);
    (!is_leftover).then_some(false)
}
