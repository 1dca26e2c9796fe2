//! What a change of the ring has to know about a new node, besides its answer.

use std::sync::Arc;

use http_client::Credentials;

use super::{RingCallError, RingCaller, Transport};
use crate::ring::Backend;

impl Transport {
    /// Whether this kvfront is closed, and the node at this address takes a call without a key.
    ///
    /// # Errors
    /// It did not answer.
    pub(crate) async fn lacks_protection(&self, backend: &Backend) -> Result<bool, RingCallError> {
        if self.pool.credentials.authorization.is_none() {
            return Ok(false);
        }
        let keyless = Credentials {
            authorization: None,
            tls: self.pool.credentials.tls.clone(),
        };
        let caller = RingCaller::new(backend.clone(), keyless, Arc::clone(&self.clocks));
        match caller.call(self.ring.epoch(), None).await {
            Ok(_) => Ok(true),
            Err(RingCallError::Refused(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Whether nodes are reached over TLS.
    pub(crate) fn uses_tls(&self) -> bool {
        self.pool.credentials.tls.is_mutual()
    }

    /// Whether the node rejected the last document that it was told, as one of another cluster does.
    pub(crate) fn has_rejected(&self, node: usize) -> bool {
        self.nodes[node].ring_calls.rejection().is_some()
    }
}
