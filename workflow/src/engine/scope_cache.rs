//! All items of a step share one stored scope, which never changes. So it is parsed once, and then cached.

use std::sync::{Arc, OnceLock};

use db::{DbError, Transaction};
use db_service::vault::Vault;
use expr::Values;
use lru::LruCache;
use parking_lot::Mutex;
use service::memory::scaled;
use workflow_api::WorkflowId;

use crate::model::children::messages::ParentLink;
use crate::model::children::scope::Scope;
use crate::model::key_prefix::KeyPrefix;
use crate::store;

/// Most memory for cached scopes, in bytes. The one that was used last is kept whatever its size.
const CACHE_MAX_BYTES: usize = 64 * 1024 * 1024;
/// The memory of an item's key prefix, in bytes.
const PREFIX_BYTES: usize = 64;

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) scope: Scope,
    pub(super) values: Values,
    /// The key prefixes of the items, computed when the first item needs its own.
    pub(super) prefixes: OnceLock<Vec<KeyPrefix>>,
    bytes: usize,
}

#[derive(Debug)]
struct Cache {
    /// By workflow, step and run.
    entries: LruCache<(WorkflowId, usize, u32), Arc<Entry>>,
    bytes: usize,
}

#[derive(Debug)]
pub(super) struct ScopeCache(Mutex<Cache>);

impl ScopeCache {
    pub(super) fn new() -> Self {
        let entries = LruCache::unbounded();
        Self(Mutex::new(Cache { entries, bytes: 0 }))
    }

    /// The scope of the step that has started an item.
    pub(super) fn get(
        &self,
        tx: &mut dyn Transaction,
        vault: &Vault,
        link: &ParentLink,
    ) -> Result<Arc<Entry>, DbError> {
        let cache = || self.0.lock();
        let key = (link.workflow.clone(), link.step, link.run);
        if let Some(entry) = cache().entries.get(&key) {
            return Ok(Arc::clone(entry));
        }
        let scope = store::children::scope(tx, vault, link)?;
        // The scope is in memory twice: as JSON, and as values.
        let (values, bytes) =
            (scope.values(&link.workflow), 2 * scope.memory_bytes() + scope.list.len() * PREFIX_BYTES);
        let entry = Arc::new(Entry { scope, values, prefixes: OnceLock::new(), bytes });
        let mut cache = cache();
        let replaced = cache.entries.put(key, Arc::clone(&entry));
        cache.bytes = cache.bytes + bytes - replaced.map_or(0, |entry| entry.bytes);
        while cache.bytes > scaled(CACHE_MAX_BYTES) && cache.entries.len() > 1 {
            let evicted = cache.entries.pop_lru();
            cache.bytes -= evicted.map_or(0, |(_, entry)| entry.bytes);
        }
        Ok(entry)
    }
}
