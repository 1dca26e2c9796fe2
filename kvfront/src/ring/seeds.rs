//! Determines the cluster by a majority of the seed nodes (`BACKENDS`), while this kvfront has no stored ring document.
//!
//! One node's report is not enough: a node that was removed may serve another cluster by now, and still be named in `BACKENDS`.

use std::time::Duration;

use register::Epoch;
use register::identity::IdentityReport;
use register::reconfiguration::Document;

use super::backend::Backend;

/// How long a starting kvfront waits for nodes that do not respond, if they could outvote the others.
pub(crate) const SEEDS_TIMEOUT: Duration = Duration::from_secs(5);

/// The state of the request to one seed node.
#[derive(Debug, Clone)]
pub(crate) enum SeedResponse {
    /// The call is in progress.
    Pending,
    /// The call failed, and the node is still waited for.
    Silent,
    /// It is not waited for any more.
    Absent,
    Reply(Box<IdentityReport>),
}

impl SeedResponse {
    pub(crate) fn reply(&self) -> Option<&IdentityReport> {
        match self {
            Self::Reply(reply) => Some(reply),
            _ => None,
        }
    }
}

/// The newest document of the cluster that has a majority of the seeds, however the pending ones respond, and the node that has it.
/// `responses` is in the order of `seeds`. Nodes of no cluster do not count.
/// `settings` is the epoch of document 1, if the settings describe one.
pub(crate) fn elect<'a>(
    seeds: &[Backend],
    settings: Option<Epoch>,
    responses: &'a [SeedResponse],
) -> Option<(&'a IdentityReport, &'a Document)> {
    let replies = || responses.iter().filter_map(SeedResponse::reply);
    let under_first = replies().filter(|reply| reply.document.is_none() && reply.status.epoch.is_some());
    let may_be_removed_nodes = 2 * under_first.count() <= seeds.len();
    let is_elected = |(holder, document): &(&IdentityReport, &Document)| {
        let vote = |(seed, response)| vote(holder, document, seed, response, may_be_removed_nodes);
        let (votes_for, votes_against): (Vec<_>, Vec<_>) =
            seeds.iter().zip(responses).filter_map(vote).partition(|is_for| *is_for);
        let has_member = replies().any(|report| !report.status.is_unused() && report.is_related_to(holder));
        votes_for.len() > votes_against.len()
            && (has_member || are_former_settings(holder, document, settings, seeds, responses))
    };
    let documents = replies().filter_map(|report| Some((report, report.document.as_ref()?)));
    documents.filter(is_elected).max_by_key(|(report, document)| (document.number, !report.has_left()))
}

/// Only removed nodes lead to this document. They may be part of a new cluster now, so the other entries must fit the old one too.
fn are_former_settings(
    holder: &IdentityReport,
    document: &Document,
    settings: Option<Epoch>,
    seeds: &[Backend],
    responses: &[SeedResponse],
) -> bool {
    let listed = || document.members().into_iter().chain(&document.left);
    let is_match = |seed: &Backend, response: &SeedResponse| {
        let stored_name = response.reply().filter(|report| report.is_related_to(holder)).and_then(IdentityReport::name);
        match (stored_name, listed().find(|node| node.name == seed.name)) {
            (Some(name), _) => *name == seed.name,
            (None, Some(node)) => node.url == seed.url,
            // A document lists only the nodes that its last change removed.
            (None, None) => settings == Some(document.origin),
        }
    };
    let mismatched: Vec<_> = seeds.iter().zip(responses).filter(|(seed, response)| !is_match(seed, response)).collect();
    2 * mismatched.len() < seeds.len()
        && mismatched.iter().all(|(_, response)| matches!(response, SeedResponse::Absent))
}

/// Whether a node counts for the document's cluster or against it. `None` if it does not count.
fn vote(
    holder: &IdentityReport,
    document: &Document,
    seed: &Backend,
    response: &SeedResponse,
    may_be_removed_nodes: bool,
) -> Option<bool> {
    let reply = match response {
        SeedResponse::Pending => return Some(false),
        // By URL, because clusters with the same settings have the same names.
        SeedResponse::Silent => {
            let mut listed = document.members().into_iter().chain(&document.left);
            return (!listed.any(|node| node.url == seed.url)).then_some(false);
        }
        SeedResponse::Absent => return None,
        SeedResponse::Reply(reply) => reply,
    };
    if reply.status.epoch.is_some() && reply.is_separated_from(holder) {
        return Some(false);
    }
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
    // It may have been removed long ago, without being notified.
    let is_removed = may_be_removed_nodes && peers().all(|peer| peer.name != seed.name);
    (!is_removed).then_some(false)
}
