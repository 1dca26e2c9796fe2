//! Increments of an integer value.
//!
//! An increment's result depends on the previous state, so the state's list of recent changes (its lineage) keeps it for retries. For the
//! same reason increments are not pipelined as blind writes are: each needs the state that the previous one committed.

use std::sync::Arc;

use super::context::Context;
use super::{Answer, Applied};
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::state::State;

impl Context<'_> {
    pub(super) fn increment(&self, by: i64, ttl_ms: Option<u64>) -> Applied {
        let current = match self.value() {
            None => 0,
            Some((text, _)) => match text.parse::<i64>() {
                Ok(current) => current,
                Err(_) => return self.unchanged(Answer::NotAnInteger { current: text }),
            },
        };
        let Some(value) = current.checked_add(by) else {
            return self.unchanged(Answer::Overflow { current, by });
        };
        let expires_at_ms = match self.live {
            Some(state) => state.expires_at_ms,
            None => ttl_ms.map(|ttl| self.now_ms.saturating_add(ttl)),
        };
        let mut next = self.next(Some(Arc::from(value.to_string())), expires_at_ms);
        next.lineage.set_last_result(value);
        Applied { next: Some(next), answer: Answer::Incremented { value, version: self.ballot } }
    }
}

/// The response that the increment at `made`, which is part of `current`, was given.
pub(super) fn repeated(current: &State, made: Ballot) -> Answer {
    original_result(current, made).map_or(Answer::ResultForgotten, |value| Answer::Incremented { value, version: made })
}

/// Rule: a retried increment returns the count that its first attempt produced, not the current one. Otherwise it could return the result
/// of another client's increment, and two clients would get the same number.
fn original_result(current: &State, made: Ballot) -> Option<i64> {
    if Mutant::RetryReturnsCurrentCount.is_active() {
        return current.value.as_ref()?.parse().ok();
    }
    current.lineage.result_of(made)
}
