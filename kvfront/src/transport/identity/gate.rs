//! Blocks requests to a node until it is [identified](register::identity). Each request then names the identity that it is meant for.

use std::time::Duration;

use http::HeaderValue;
use register::Standing;
use register::identity::{Assignment, Identity, IdentityReport};
use tokio::time::timeout;

use super::state::IdentityState;
use crate::transport::link::REQUEST_TIMEOUT;
use crate::transport::node::Node;
use crate::transport::post_error::PostError;
use crate::transport::route::Route;
use crate::transport::state::Event;
use crate::transport::{RingCallError, Transport};

impl Node {
    /// The identity that a request must name.
    pub(in crate::transport) async fn addressee(&self) -> Result<Option<HeaderValue>, PostError> {
        let mut identity = self.state().identity.clone();
        if identity == IdentityState::Pending {
            let mut updates = self.identity_updates.subscribe();
            let decided = updates.wait_for(|()| self.state().identity != IdentityState::Pending);
            // Boxed: it is rare, and the future of every message would be larger for it.
            drop(Box::pin(timeout(REQUEST_TIMEOUT, decided)).await);
            identity = self.state().identity.clone();
        }
        match identity {
            IdentityState::Pending => Err(PostError::unsent("no answer to the identity request")),
            // The probes' error is newer.
            IdentityState::Unreached(reason) => {
                Err(PostError::unsent(self.state().error().unwrap_or_else(|| reason.to_string())))
            }
            IdentityState::Denied(reason) => Err(PostError::rejected(&*reason)),
            IdentityState::Granted(addressee) => Ok(Some(addressee)),
            IdentityState::Trusted => Ok(None),
        }
    }

    /// Binds this kvfront to a new cluster as soon as the node votes. The next survey may come too late for that.
    pub(in crate::transport) fn join_cluster(&self) {
        let state = self.state().clone();
        if let Some(last) = state.last_report.filter(|last| last.standing == Standing::Voting)
            && let IdentityState::Granted(addressee) = state.identity
        {
            let mut report = IdentityReport::default();
            report.status.incarnation = last.incarnation;
            report.identity = addressee.to_str().ok().and_then(|text| text.parse().ok());
            self.own.join(&report);
        }
    }
}

impl Transport {
    /// Requests the identity of the node at a member's URL.
    pub(crate) async fn identity_report(&self, node: usize) -> Result<IdentityReport, RingCallError> {
        // Warms the DNS cache. With slow DNS, the first new connection after a quiet time would fail otherwise.
        drop(http_client::lookup(&self.nodes[node].backend().authority, Duration::ZERO).await);
        self.nodes[node].identify().await
    }

    /// Whether this kvfront has seen that its cluster exists, so that it [creates no other](register::membership::may_set_up).
    pub(crate) fn knows_cluster(&self) -> bool {
        self.ring.document().number > 1
            || self.nodes.iter().any(|node| node.state().is_clock_known)
            || self.own_cluster().known().iter().any(|node| node.status.has_data())
    }

    /// Assigns an identity. Returns false if the node has changed since its report.
    pub(crate) async fn assign(&self, node: usize, assignment: &Assignment) -> Result<bool, RingCallError> {
        let node = &self.nodes[node];
        node.endpoint.call(Some(node), Route::Assign, assignment, true).await
    }

    /// Lets requests for this identity go to the node.
    pub(crate) fn grant(&self, node: usize, identity: &Identity) {
        let identity = match HeaderValue::try_from(identity.to_string()) {
            Ok(addressee) => IdentityState::Granted(addressee),
            Err(_) => IdentityState::Denied("its name cannot be sent in a header".into()),
        };
        self.nodes[node].apply(Event::Identified(identity));
    }

    /// Stops all requests to the node. True if the reason is new.
    pub(crate) fn deny(&self, node: usize, reason: &str) -> bool {
        let (node, denied) = (&self.nodes[node], IdentityState::Denied(reason.into()));
        // Any node responds to the identity request, so no error would close a connection to a wrong one.
        node.endpoint.disconnect();
        let is_new = node.state().identity != denied;
        node.apply(Event::Identified(denied));
        is_new
    }

    /// Records that the identity request failed.
    pub(crate) fn record_unreachable(&self, node: usize, error: &RingCallError) {
        let unreached = IdentityState::Unreached(error.to_string().into());
        self.nodes[node].apply(Event::Identified(unreached));
    }
}
