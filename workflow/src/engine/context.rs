//! What all transactions of a process share.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use db::{DbError, Transaction};
use db_service::vault::Vault;
use error::Result;
use lru::LruCache;

use super::cache::StateCache;
use crate::metrics::WorkflowMetrics;
use crate::model::services::ConfiguredServices;
use crate::store;
use workflow_document::Level;
use workflow_document::definition::Definition;

/// Capacity of the cache of parsed documents.
const CACHE_MAX: NonZeroUsize = NonZeroUsize::new(1_000).unwrap();

#[derive(Debug)]
pub(crate) struct Engine {
    pub(crate) configured: Arc<ConfiguredServices>,
    pub(crate) metrics: Arc<WorkflowMetrics>,
    pub(crate) vault: Vault,
    /// Parsed documents by hash.
    cache: Mutex<LruCache<String, Arc<Definition>>>,
    states: Mutex<StateCache>,
}

impl Engine {
    pub(crate) fn new(configured: Arc<ConfiguredServices>, metrics: Arc<WorkflowMetrics>, vault: Vault) -> Self {
        let cache = Mutex::new(LruCache::new(CACHE_MAX));
        Self {
            configured,
            metrics,
            vault,
            cache,
            states: Mutex::new(StateCache::new()),
        }
    }

    #[cfg(test)]
    pub(crate) fn for_tests() -> Self {
        let metrics = WorkflowMetrics::new(&service::metrics::Metrics::new("test"));
        Self::new(Arc::default(), Arc::new(metrics), Vault::default())
    }

    pub(super) fn states(&self) -> MutexGuard<'_, StateCache> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The document with this hash.
    pub(crate) fn definition(&self, tx: &mut dyn Transaction, hash: &str) -> Result<Arc<Definition>> {
        let cache = || self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(definition) = cache().get(hash) {
            return Ok(Arc::clone(definition));
        }
        let document = store::definitions::document(tx, &self.vault, hash)?;
        let document = document.ok_or_else(|| DbError::Unexpected("a document is missing".to_owned()))?;
        let definition = Arc::new(Definition::stored(&document, Level::of_key(hash))?);
        cache().put(hash.to_owned(), Arc::clone(&definition));
        Ok(definition)
    }
}
