//! Whether a node may be sent anything: only after it was [identified](register::identity), and only requests that name its identity.

use std::time::Duration;

use http::HeaderValue;
use register::identity::{Assignment, Card, Identity};
use tokio::time::timeout;

use super::state::Clearance;
use crate::transport::connection::{PostError, REQUEST_TIMEOUT};
use crate::transport::node::Node;
use crate::transport::{RingCallError, Transport};

impl Node {
    /// The identity that a request must name.
    pub(in crate::transport) async fn addressee(&self) -> Result<Option<HeaderValue>, PostError> {
        if *self.clearance.borrow() == Clearance::Pending {
            let mut clearance = self.clearance.subscribe();
            let decided = clearance.wait_for(|clearance| *clearance != Clearance::Pending);
            // Boxed: it is rare, and the future of every message would be larger for it.
            drop(Box::pin(timeout(REQUEST_TIMEOUT, decided)).await);
        }
        match &*self.clearance.borrow() {
            Clearance::Pending => Err(PostError::unsent("no answer to the identity request")),
            // The probes' error is newer.
            Clearance::Unreached(reason) => Err(PostError::unsent(
                self.health.status().error.unwrap_or_else(|| reason.to_string()),
            )),
            Clearance::Denied(reason) => Err(PostError::refused(&**reason)),
            Clearance::Granted(addressee) => Ok(addressee.clone()),
        }
    }

    /// True if that is a change.
    fn set_clearance(&self, clearance: &Clearance) -> bool {
        self.clearance.send_replace(clearance.clone()) != *clearance
    }
}

impl Transport {
    /// Asks the node at a member's URL who it is.
    pub(crate) async fn card_of(&self, node: usize) -> Result<Card, RingCallError> {
        // Keeps a recent result at hand. With slow DNS, the first new connection after a quiet time would fail otherwise.
        drop(http_client::lookup(&self.nodes[node].backend.authority, Duration::ZERO).await);
        self.nodes[node].ring_calls.card().await
    }

    /// False if the node has changed since it was asked.
    pub(crate) async fn assign(&self, node: usize, assignment: &Assignment) -> Result<bool, RingCallError> {
        self.nodes[node].ring_calls.assign(assignment).await
    }

    /// Lets requests for this identity go to the node.
    pub(crate) fn grant(&self, node: usize, identity: Option<&Identity>) {
        let clearance = match identity.map(|own| HeaderValue::try_from(own.to_string())).transpose() {
            Ok(addressee) => Clearance::Granted(addressee),
            Err(_) => Clearance::Denied("its name cannot be sent in a header".into()),
        };
        if self.nodes[node].set_clearance(&clearance) {
            self.pool.news.send_replace(());
        }
    }

    /// Stops all requests to the node. True if the reason is new.
    pub(crate) fn deny(&self, node: usize, reason: &str) -> bool {
        // Any node responds to the identity request, so no error would close a connection to a wrong one.
        self.nodes[node].ring_calls.disconnect();
        self.nodes[node].health.suspect(reason);
        self.nodes[node].set_clearance(&Clearance::Denied(reason.into()))
    }

    /// Notes that the node has not said who it is. That revokes nothing.
    pub(crate) fn note_unreached(&self, node: usize, error: &RingCallError) {
        let node = &self.nodes[node];
        if !matches!(*node.clearance.borrow(), Clearance::Granted(_)) {
            node.set_clearance(&Clearance::Unreached(error.to_string().into()));
        }
    }

    /// Whether requests to the node name its identity.
    pub(crate) fn is_identified(&self, node: usize) -> bool {
        matches!(*self.nodes[node].clearance.borrow(), Clearance::Granted(Some(_)))
    }
}
