//! The settings and caches that all transactions of a process share.

use std::num::NonZeroUsize;
use std::sync::Arc;

use db::{DbError, Transaction};
use db_service::vault::Vault;
use error::Result;
use expr::Json;
use lru::LruCache;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use workflow_api::StepId;
use workflow_document::Level;
use workflow_document::definition::{Definition, Kind};
use workflow_document::item::item_document;

use super::scope_cache::ScopeCache;
use super::state_cache::StateCache;
use crate::metrics::WorkflowMetrics;
use crate::model::services::ConfiguredServices;
use crate::store;
use crate::store::workflows::WorkflowRow;

/// Capacity of the cache of parsed documents.
const CACHE_MAX: NonZeroUsize = NonZeroUsize::new(1_000).unwrap();
/// Most data of a workflow together with its items and children, in bytes.
const TREE_MAX_BYTES: i64 = 256 * 1024 * 1024;

/// The value that an item stores in place of a document hash: its parent's hash and the id of the step.
pub(super) fn item_document_key(hash: &str, step: &StepId) -> String {
    format!("{hash}#{step}")
}

#[derive(Debug)]
pub(crate) struct Engine {
    pub(crate) configured: Arc<ConfiguredServices>,
    pub(crate) metrics: Arc<WorkflowMetrics>,
    pub(crate) vault: Vault,
    /// Identifies this installation in derived idempotency keys.
    pub(super) installation: String,
    /// [`TREE_MAX_BYTES`], which tests lower.
    pub(crate) tree_max_bytes: i64,
    /// False while the database is full.
    pub(crate) has_room: watch::Receiver<bool>,
    /// Parsed documents by hash.
    cache: Mutex<LruCache<String, Arc<Definition>>>,
    states: Mutex<StateCache>,
    pub(super) scopes: ScopeCache,
}

impl Engine {
    pub(crate) fn new(
        configured: Arc<ConfiguredServices>,
        metrics: Arc<WorkflowMetrics>,
        vault: Vault,
        installation: String,
    ) -> Self {
        let cache = Mutex::new(LruCache::new(CACHE_MAX));
        Self {
            configured,
            metrics,
            vault,
            installation,
            tree_max_bytes: TREE_MAX_BYTES,
            has_room: watch::channel(true).1,
            cache,
            states: Mutex::new(StateCache::new()),
            scopes: ScopeCache::new(),
        }
    }

    #[cfg(test)]
    pub(crate) fn for_tests() -> Self {
        let metrics = WorkflowMetrics::new(&service::metrics::Metrics::new("test"));
        Self::new(Arc::default(), Arc::new(metrics), Vault::default(), "test".to_owned())
    }

    pub(super) fn states(&self) -> MutexGuard<'_, StateCache> {
        self.states.lock()
    }

    /// The document of a workflow as its author wrote it. For an item, the part that it runs.
    pub(crate) fn document(&self, tx: &mut dyn Transaction, row: &WorkflowRow) -> Result<Json> {
        let hash = row.document_hash.split('#').next().unwrap_or_default();
        let document = store::definitions::document(tx, &self.vault, hash)?.unwrap_or_default();
        Ok(match &row.state.parent {
            Some(parent) if row.state.is_item() => item_document(&document, parent.step),
            _ => document,
        })
    }

    /// The document with this hash, or the steps of an item.
    pub(crate) fn definition(&self, tx: &mut dyn Transaction, hash: &str) -> Result<Arc<Definition>> {
        if let Some((hash, step)) = hash.split_once('#') {
            let whole = self.definition(tx, hash)?;
            return match whole.step(step).map(|step| &whole.steps[step].kind) {
                Some(Kind::ForEach(each)) => Ok(Arc::clone(&each.body)),
                _ => Err(DbError::Unexpected("the parent step of an item has no for_each".to_owned()).into()),
            };
        }
        let cache = || self.cache.lock();
        if let Some(definition) = cache().get(hash) {
            return Ok(Arc::clone(definition));
        }
        let document = store::definitions::document(tx, &self.vault, hash)?;
        let document =
            document.ok_or_else(|| DbError::Unexpected("the stored document of a workflow is missing".to_owned()))?;
        let definition = Arc::new(Definition::stored(&document, Level::of_key(hash))?);
        cache().put(hash.to_owned(), Arc::clone(&definition));
        Ok(definition)
    }
}
