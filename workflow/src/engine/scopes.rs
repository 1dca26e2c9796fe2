//! Gives items the values of their parent. All items of a step share one stored scope, which is parsed once and then cached.

use std::sync::{Arc, Mutex, PoisonError};

use db::{DbError, Transaction};
use expr::{Json, Values};
use lru::LruCache;
use workflow_api::WorkflowId;

use super::context::Engine;
use crate::model::children::messages::ParentLink;
use crate::model::children::scope::Scope;
use crate::model::state::State;
use crate::store;

/// Most memory for cached scopes, in bytes. The one that was used last is kept whatever its size.
const CACHE_MAX_BYTES: usize = 64 * 1024 * 1024;

#[derive(Debug)]
struct Entry {
    scope: Scope,
    values: Values,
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
}

impl Engine {
    /// Lets the expressions of an item read its surroundings. Other workflows are left as they are.
    pub(super) fn attach_scope(&self, tx: &mut dyn Transaction, state: &mut State) -> Result<(), DbError> {
        if let Some((entry, index)) = self.scope_of(tx, state)? {
            state.outer = entry.scope.outer(&entry.values, index);
        }
        Ok(())
    }

    /// What `input` and `item` are in the expressions of a workflow.
    pub(crate) fn input_and_item(
        &self,
        tx: &mut dyn Transaction,
        state: &State,
    ) -> Result<(Json, Option<Json>), DbError> {
        Ok(match self.scope_of(tx, state)? {
            Some((entry, index)) => (entry.scope.input.clone(), Some(entry.scope.list[index].clone())),
            None => (state.input().clone(), None),
        })
    }

    fn scope_of(&self, tx: &mut dyn Transaction, state: &State) -> Result<Option<(Arc<Entry>, usize)>, DbError> {
        let Some(link @ &ParentLink { index: Some(index), .. }) = state.parent.as_deref() else {
            return Ok(None);
        };
        let cache = || self.scopes.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (link.workflow.clone(), link.step, link.run);
        if let Some(entry) = cache().entries.get(&key) {
            return Ok(Some((Arc::clone(entry), index)));
        }
        let scope = store::children::scope(tx, &self.vault, link)?;
        // It is there twice: as JSON, and as values.
        let (values, bytes) = (scope.values(&link.workflow), 2 * scope.memory_bytes());
        let entry = Arc::new(Entry { scope, values, bytes });
        let mut cache = cache();
        let replaced = cache.entries.put(key, Arc::clone(&entry));
        cache.bytes = cache.bytes + bytes - replaced.map_or(0, |entry| entry.bytes);
        while cache.bytes > CACHE_MAX_BYTES && cache.entries.len() > 1 {
            let evicted = cache.entries.pop_lru();
            cache.bytes -= evicted.map_or(0, |(_, entry)| entry.bytes);
        }
        Ok(Some((entry, index)))
    }
}
