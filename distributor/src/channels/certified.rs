//! The clients of destinations that have a client certificate. They are cached, so that their connections are reused.

use std::num::NonZeroUsize;
use std::sync::Arc;

use api_common::checks::hash_of;
use distributor_api::Creator;
use error::Result;
use lru::LruCache;
use outbound::Outbound;
use parking_lot::Mutex;

use crate::model::destinations::client_certificate;
use crate::model::destinations::configuration::Configuration;

/// Most clients that are kept. One that was evicted is built again on its next use.
const CLIENTS_MAX: NonZeroUsize = NonZeroUsize::new(256).unwrap();

/// Clients by a hash of their certificate, key and address policy. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct CertifiedClients(Arc<Mutex<LruCache<String, Outbound>>>);

impl Default for CertifiedClients {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(LruCache::new(CLIENTS_MAX))))
    }
}

impl CertifiedClients {
    /// A client like `plain`, which is that of `creator`, that presents the configuration's certificate. None if there is no certificate.
    pub(super) fn get(
        &self,
        plain: &Outbound,
        configuration: &Configuration,
        creator: Creator,
    ) -> Result<Option<Outbound>> {
        let Some(certificate) = &configuration.client_certificate else {
            return Ok(None);
        };
        let name = hash_of(&(certificate, &configuration.client_key, creator.is_customer()));
        if let Some(client) = self.0.lock().get(&name) {
            return Ok(Some(client.clone()));
        }
        let Some(certificate) = client_certificate::parse(Some(certificate), configuration.client_key.as_deref())?
        else {
            return Ok(None);
        };
        let client = plain.with_certificate(certificate);
        Ok(Some(self.0.lock().get_or_insert(name, || client).clone()))
    }
}
