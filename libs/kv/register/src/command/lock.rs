//! Distributed locks: leases with fencing tokens.
//!
//! A lock is a register whose value names its holder. Acquiring it is a [compare-and-swap](super::cas) from "absent", so only one of
//! several contenders succeeds. The winner gets a secret *token*, with which it renews and releases the lock.
//!
//! A holder may crash, so the lock is a *lease*: it expires unless it is renewed. A holder may also just pause, and then act after its
//! lease has expired. So each acquisition gets a higher [fence](super::fence), by which the protected data rejects former holders.

use std::sync::Arc;

use super::context::Context;
use super::holder::{LockHolder, StoredHolder};
use super::{Answer, Applied};
use crate::mutants::Mutant;
use crate::state::State;

impl Context<'_> {
    pub(super) fn acquire(&self, token: &Arc<str>, owner: Option<&Arc<str>>, ttl_ms: u64) -> Applied {
        if self.live.is_some() {
            return self.unchanged(rejected(self.live, self.now_ms, false));
        }
        let expires_at_ms = self.now_ms.saturating_add(ttl_ms);
        let fence = next_fence(self.current.map_or(0, |state| state.fence), self.now_ms);
        let holder = StoredHolder { token: Arc::clone(token), owner: owner.cloned(), fence: Some(fence) };
        let mut next = self.next(Some(holder.to_json()), Some(expires_at_ms));
        next.fence = fence;
        let answer = Answer::Locked { token: Arc::clone(token), fence, expires_at_ms, expires_in_ms: ttl_ms };
        Applied { next: Some(next), answer }
    }

    pub(super) fn release(&self, token: Option<&str>) -> Applied {
        let Some(holder) = self.holder() else {
            return self.unchanged(Answer::Released(true));
        };
        let may = token.map_or(holder.owner.is_none(), |token| *holder.token == *token);
        if may {
            Applied { next: Some(self.next(None, None)), answer: Answer::Released(true) }
        } else {
            self.unchanged(Answer::Released(false))
        }
    }

    pub(super) fn renew(&self, token: &str, ttl_ms: u64) -> Applied {
        let Some(held) = self.live.filter(|_| self.is_held_by(token)) else {
            return self.unchanged(Answer::NotRenewed);
        };
        let expires_at_ms = self.now_ms.saturating_add(ttl_ms);
        let mut next = held.clone();
        next.expires_at_ms = Some(expires_at_ms);
        next.lineage.push(self.ballot, self.request);
        Applied { next: Some(next), answer: Answer::Renewed { expires_at_ms, expires_in_ms: ttl_ms } }
    }

    pub(super) fn is_held_by(&self, token: &str) -> bool {
        self.holder().is_some_and(|holder| *holder.token == *token)
    }

    fn holder(&self) -> Option<StoredHolder> {
        StoredHolder::of(self.live?)
    }
}

/// The response to an inspection. `live` is the lock's state while it is held.
pub(super) fn inspected(live: Option<&State>, now_ms: u64) -> Answer {
    let holder = live.and_then(LockHolder::of);
    let expires_at_ms = holder.as_ref().map_or(now_ms, |holder| holder.expires_at_ms);
    Answer::Inspected { holder, expires_in_ms: expires_at_ms.saturating_sub(now_ms) }
}

/// The response to an acquisition that does not hold the lock. `live` is the lock's state while it is held.
pub(super) fn rejected(live: Option<&State>, now_ms: u64, was_granted: bool) -> Answer {
    let holder = live.and_then(LockHolder::of);
    let expires_at_ms = holder.as_ref().map_or(now_ms, |holder| holder.expires_at_ms);
    Answer::LockHeld {
        was_granted,
        fence: holder.as_ref().map(|holder| holder.fence),
        owner: holder.and_then(|holder| holder.owner),
        expires_at_ms,
        expires_in_ms: expires_at_ms.saturating_sub(now_ms),
    }
}

/// Rule: each acquisition of a lock gets a higher fence, which is at least the current time in milliseconds. Otherwise a key could not tell
/// an earlier holder from the current one, and the fences would start over once the lock's tombstone is collected.
fn next_fence(last: u64, now_ms: u64) -> u64 {
    if Mutant::FenceStandsStill.is_active() {
        return last;
    }
    last.saturating_add(1).max(now_ms)
}
