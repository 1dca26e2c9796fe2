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
use crate::transport::{RingCallError, Transport};

impl Node {
    /// The identity that a request must name.
    pub(in crate::transport) async fn addressee(&self) -> Result<Option<HeaderValue>, PostError> {
        if *self.identity_state.borrow() == IdentityState::Pending {
            let mut identity_state = self.identity_state.subscribe();
            let decided = identity_state.wait_for(|identity_state| *identity_state != IdentityState::Pending);
            // Boxed: it is rare, and the future of every message would be larger for it.
            drop(Box::pin(timeout(REQUEST_TIMEOUT, decided)).await);
        }
        match &*self.identity_state.borrow() {
            IdentityState::Pending => Err(PostError::unsent("no answer to the identity request")),
            // The probes' error is newer.
            IdentityState::Unreached(reason) => Err(PostError::unsent(
                self.health().status().error.unwrap_or_else(|| reason.to_string()),
            )),
            IdentityState::Denied(reason) => Err(PostError::rejected(&**reason)),
            IdentityState::Granted(addressee) => Ok(addressee.clone()),
        }
    }

    /// Binds this kvfront to a new cluster as soon as the node votes. The next survey may come too late for that.
    pub(in crate::transport) fn join_cluster(&self) {
        let status = self.health().status();
        if status.standing == Some(Standing::Voting)
            && let Some(incarnation) = status.incarnation
            && let IdentityState::Granted(Some(addressee)) = &*self.identity_state.borrow()
        {
            let mut report = IdentityReport::default();
            report.status.incarnation = incarnation;
            report.identity = addressee.to_str().ok().and_then(|text| text.parse().ok());
            self.own.join(&report);
        }
    }

    /// Returns whether the state has changed.
    fn set_identity_state(&self, identity_state: &IdentityState) -> bool {
        self.identity_state.send_replace(identity_state.clone()) != *identity_state
    }
}

impl Transport {
    /// Requests the identity of the node at a member's URL.
    pub(crate) async fn identity_report(&self, node: usize) -> Result<IdentityReport, RingCallError> {
        // Warms the DNS cache. With slow DNS, the first new connection after a quiet time would fail otherwise.
        drop(http_client::lookup(&self.nodes[node].backend.authority, Duration::ZERO).await);
        self.nodes[node].identify().await
    }

    /// Whether this kvfront has seen that its cluster exists, so that it [creates no other](register::membership::may_set_up).
    pub(crate) fn knows_cluster(&self) -> bool {
        self.ring.document().number > 1
            || (0..self.len()).any(|node| self.is_clock_known(node))
            || self.own_cluster().known().iter().any(|node| node.status.has_data())
    }

    /// Assigns an identity. Returns false if the node has changed since its report.
    pub(crate) async fn assign(&self, node: usize, assignment: &Assignment) -> Result<bool, RingCallError> {
        let node = &self.nodes[node];
        node.endpoint.call(Some(node), Route::Assign, assignment, true).await
    }

    /// Lets requests for this identity go to the node.
    pub(crate) fn grant(&self, node: usize, identity: Option<&Identity>) {
        let identity_state = match identity.map(|own| HeaderValue::try_from(own.to_string())).transpose() {
            Ok(addressee) => IdentityState::Granted(addressee),
            Err(_) => IdentityState::Denied("its name cannot be sent in a header".into()),
        };
        if self.nodes[node].set_identity_state(&identity_state) {
            self.pool.updates.send_replace(());
        }
    }

    /// Stops all requests to the node. True if the reason is new.
    pub(crate) fn deny(&self, node: usize, reason: &str) -> bool {
        // Any node responds to the identity request, so no error would close a connection to a wrong one.
        self.nodes[node].endpoint.disconnect();
        self.nodes[node].health().suspect(reason);
        self.nodes[node].set_identity_state(&IdentityState::Denied(reason.into()))
    }

    /// Records that the identity request failed. An earlier grant stays valid.
    pub(crate) fn record_unreachable(&self, node: usize, error: &RingCallError) {
        let node = &self.nodes[node];
        if !matches!(*node.identity_state.borrow(), IdentityState::Granted(_)) {
            node.set_identity_state(&IdentityState::Unreached(error.to_string().into()));
        }
    }

    /// Whether requests to the node name its identity.
    pub(crate) fn is_identified(&self, node: usize) -> bool {
        matches!(
            *self.nodes[node].identity_state.borrow(),
            IdentityState::Granted(Some(_))
        )
    }
}
