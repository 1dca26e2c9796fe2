//! Security and identity checks of a node before a ring change.

use std::sync::Arc;

use http_client::Credentials;

use crate::ring::Backend;
use crate::transport::{Endpoint, RingCallError, Transport};

impl Transport {
    /// Whether this kvfront uses an API key, but the node at this address accepts a call without one.
    ///
    /// # Errors
    /// It did not respond.
    pub(crate) async fn lacks_protection(&self, backend: &Backend) -> Result<bool, RingCallError> {
        if self.pool.own.credentials.authorization.is_none() {
            return Ok(false);
        }
        let keyless = Credentials { authorization: None, tls: self.pool.own.credentials.tls.clone() };
        let endpoint = Endpoint::new(backend.clone(), keyless, Arc::clone(&self.clocks));
        match endpoint.identify().await {
            Ok(_) => Ok(true),
            Err(RingCallError::Refused(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Whether nodes are reached over TLS.
    pub(crate) fn uses_tls(&self) -> bool {
        self.pool.own.credentials.tls.is_mutual()
    }
}
