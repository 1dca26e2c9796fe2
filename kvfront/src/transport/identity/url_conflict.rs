//! Decides which node is a member when `BACKENDS` and the ring document give different URLs for its name.
//!
//! An empty node accepts any name. If `BACKENDS` is out of date, that would create a second node of the name, and two kvfronts would count
//! different nodes in their quorums. So both URLs are queried before either receives a document.

use std::sync::Arc;

use register::identity::IdentityReport;
use register::reconfiguration::Document;
use tokio::time::timeout;

use super::state::Confirmed;
use crate::ring::{Backend, Ring};
use crate::transport::link::{REQUEST_TIMEOUT, SUSPECT_AFTER};
use crate::transport::node::Node;
use crate::transport::post_error::PostError;
use crate::transport::ring_results::RingCallError;
use crate::transport::route::Route;
use crate::transport::state::Event;

impl Node {
    /// The member of this name as a stored document has it, if that is at another URL.
    fn stored_elsewhere(&self, document: &Document) -> Option<Backend> {
        let name = &self.backend().name;
        let in_next = document.next_ring().and_then(|next| next.member(name));
        let member = in_next.or_else(|| document.ring.member(name))?;
        (document.number > 1 && member.url != self.backend().url).then(|| Backend::of(member))
    }

    /// Whether the document gives another URL, and the node at this one has not taken its name yet.
    pub(in crate::transport) fn is_unconfirmed(&self, document: &Document) -> bool {
        self.stored_elsewhere(document).is_some_and(|stored| {
            let state = self.state();
            state.confirmed.as_ref().is_none_or(|own| own.instead_of != stored.url)
        })
    }

    /// `Ok` if this node may receive the document under its name, with the confirmation to store once it accepts. If the name belongs to
    /// the node at the document's URL, that URL is used from now on.
    pub(in crate::transport) async fn confirm_name(&self, ring: &Ring) -> Result<Option<Confirmed>, RingCallError> {
        let (document, name) = (ring.document(), &*self.backend().name);
        let Some(stored) = self.stored_elsewhere(document) else {
            return Ok(None);
        };
        let own = self.identify().await?;
        let confirmed = Some(Confirmed { incarnation: own.status.incarnation, instead_of: Arc::clone(&stored.url) });
        if self.state().confirmed == confirmed {
            return Ok(confirmed);
        }
        let own_claim = claim(document, name, &own);
        // Operations may be waiting for a known node, and this kvfront may have no route to the document's URL.
        let max_wait = own_claim.map_or(REQUEST_TIMEOUT, |_| SUSPECT_AFTER);
        if let Ok(Ok(other)) = timeout(max_wait, self.own.endpoint(&stored).identify()).await {
            let is_other_better = if other.status.incarnation == own.status.incarnation {
                // One node never goes back to an older document. So this one is the disk that a moved node left behind.
                number_of(&own) < number_of(&other) && number_of(&self.identify().await?) < number_of(&other)
            } else {
                // A tie goes to the document's URL, on which all kvfronts agree.
                claim(document, name, &other) >= own_claim
            };
            // It rejects the name if it is another member, or serves another cluster.
            if is_other_better
                && self.own.check_url(&stored, &other).await.is_ok()
                && self
                    .own
                    .endpoint(&stored)
                    .ring_call(None, Route::Ring, ring.epoch(), ring.adoption_for(name))
                    .await?
                    .0
                    .rejected
                    .is_none()
            {
                self.apply(Event::NameConfirmed(None));
                self.newest.drop_override(self.backend());
                let reason = format!("it is not {name}, which is at {}", stored.url);
                return Err(RingCallError::Refused(reason));
            }
        }
        Ok(confirmed)
    }

    /// `Ok` if messages may be sent. Another node of this cluster would take them, count twice in a quorum, and look like a lost disk.
    pub(in crate::transport) async fn check_name(&self) -> Result<(), PostError> {
        if self.rejection().is_none() {
            let ring = self.newest.get();
            if self.is_unconfirmed(ring.document()) {
                let reply = self.fetch_ring(&ring, true).await;
                reply.map_err(|error| PostError::unsent(error.to_string()))?;
            }
        }
        self.rejection().map(PostError::rejected).map_or(Ok(()), Err)
    }
}

/// The node's generation, if the document remembers it under this name, or it was admitted or filled since the document's peers were noted.
fn claim(document: &Document, name: &str, reply: &IdentityReport) -> Option<u64> {
    let status = &reply.status;
    let is_known = match document.peers.iter().find(|peer| peer.incarnation == status.incarnation) {
        Some(peer) => *peer.name == *name,
        None => reply.document.as_ref().is_some_and(|own| {
            let is_recent = own.number >= document.number || own.peers == document.peers;
            status.generation > 0 && own.cluster == document.cluster && is_recent
        }),
    };
    is_known.then_some(status.generation)
}

fn number_of(reply: &IdentityReport) -> u64 {
    reply.document.as_ref().map_or(1, |document| document.number)
}
