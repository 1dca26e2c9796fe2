//! Which cluster the nodes of `BACKENDS` belong to, when the settings are not those that the cluster began with.
//!
//! One node's word is not enough: a node that was removed may serve another cluster by now, and still be named in `BACKENDS`.

use register::Epoch;
use register::message::RingReply;
use register::ring::Document;

/// The newest document of the cluster that more nodes belong to than to all others together, whatever the `pending` nodes will answer.
/// Nodes that belong to no cluster do not count.
pub(crate) fn elect(replies: &[RingReply], pending: usize) -> Option<&Document> {
    let in_any = replies.iter().filter(|reply| reply.status.epoch.is_some()).count();
    let documents = replies.iter().filter_map(|reply| reply.document.as_ref());
    let elected = documents.filter(|document| {
        let own = replies
            .iter()
            .filter(|reply| belongs_to(reply, document.cluster, document.origin));
        2 * own.count() > in_any + pending
    });
    elected.max_by_key(|document| document.number)
}

fn belongs_to(reply: &RingReply, cluster: Option<Epoch>, origin: Epoch) -> bool {
    match &reply.document {
        Some(document) => document.cluster == cluster,
        None => reply.status.epoch == Some(origin),
    }
}
