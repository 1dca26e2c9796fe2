//! Gives items the values of their parent.

use std::sync::Arc;

use db::{DbError, Transaction};
use expr::Json;

use super::context::Engine;
use super::scope_cache::Entry;
use crate::model::children::messages::ParentLink;
use crate::model::state::State;

impl Engine {
    /// Lets the expressions of an item read its parent's values, and gives a new item its key prefix. Other workflows are left as they are.
    pub(super) fn attach_scope(&self, tx: &mut dyn Transaction, state: &mut State) -> Result<(), DbError> {
        if let Some((entry, index)) = self.scope_of(tx, state)? {
            state.outer = entry.scope.outer(&entry.values, index);
            if let Some(list) = state.parent.as_mut().and_then(|link| link.list_prefix.take()) {
                let prefixes = entry.prefixes.get_or_init(|| list.of_items(&entry.scope.list));
                state.derived_prefix = Some(prefixes[index].clone());
            }
        }
        Ok(())
    }

    /// The values of `input` and `item` in the expressions of a workflow.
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
        Ok(Some((self.scopes.get(tx, &self.vault, link)?, index)))
    }
}
