//! Applies a command to a state: expiry, retried requests, and the dispatch to each kind of command.

use std::sync::Arc;

use super::context::Context;
use super::holder::LockHolder;
use super::{Answer, Applied, Command, counter, lock};
use crate::paxos::ballot::Ballot;
use crate::state::{RequestId, State};

/// Applies `command` to `current` at `ballot`.
#[must_use]
pub fn apply(command: &Command, current: Option<&State>, ballot: Ballot, request: RequestId) -> Applied {
    let now_ms = ballot.time.unix_ms();
    let expired = current.filter(|state| state.is_expired(now_ms));
    // An expired value counts as absent. Reporting that requires a committed tombstone, even if the command itself changes nothing.
    let live = current.filter(|state| state.value.is_some() && expired.is_none());
    let context = Context { current, live, ballot, now_ms, request };
    let mut applied = context.apply(command);
    if applied.next.is_none() && expired.is_some() {
        // The lineage must not record the id of a command that changed nothing itself.
        let request = if applied.answer.reports_change() { request } else { RequestId::NOBODY };
        applied.next = Some(Context { request, ..context }.next(None, None));
    }
    applied
}

impl Context<'_> {
    pub(super) fn apply(&self, command: &Command) -> Applied {
        match command {
            Command::Get | Command::Inspect => self.unchanged(read(command, self.live, self.now_ms)),
            Command::Put { value, ttl_ms, fence } => self.fenced(*fence, || self.put(value, *ttl_ms)),
            Command::Delete { version, fence } => self.fenced(*fence, || match version {
                Some(expected) => self.delete_if(*expected),
                None => self.delete(),
            }),
            Command::Cas { expect, new, fence } => self.fenced(*fence, || self.write_if(expect, Some(new), None)),
            Command::WriteIf { expect, new, ttl_ms, fence } => {
                self.fenced(*fence, || self.write_if(expect, new.as_ref(), *ttl_ms))
            }
            Command::Acquire { token, owner, ttl_ms } => self.acquire(token, owner.as_ref(), *ttl_ms),
            Command::Release { token } => self.release(token.as_deref()),
            Command::Renew { token, ttl_ms } => self.renew(token, *ttl_ms),
            Command::Increment { by, ttl_ms, fence } => self.fenced(*fence, || self.increment(*by, *ttl_ms)),
        }
    }
}

/// The response to a [read](Command::is_read) at `now_ms`. `live` is the state, unless it has expired.
pub(crate) fn read(command: &Command, live: Option<&State>, now_ms: u64) -> Answer {
    if *command == Command::Inspect {
        return lock::inspected(live, now_ms);
    }
    match live.and_then(|state| Some((state.value.clone()?, state.version))) {
        Some((value, version)) => Answer::Value { value, version },
        None => Answer::Absent,
    }
}

/// The rejection that `command` gets on this state at any time. None if the command is not rejected, if the command or the state depends on
/// time, or if this request is already in the state's lineage.
#[must_use]
pub(crate) fn timeless_rejection(command: &Command, state: &State, request: RequestId) -> Option<Answer> {
    let timeless = command.is_timeless_change() && state.expires_at_ms.is_none();
    if !timeless || state.lineage.made_by(request).is_some() {
        return None;
    }
    // A rejection does not depend on the ballot.
    let Applied { next, answer } = apply(command, Some(state), state.version, request);
    (next.is_none() && !answer.reports_change()).then_some(answer)
}

/// The response to a client whose change is part of `current` already: an earlier attempt made it at `made`. Nothing changes, except that
/// an expired value gets its tombstone. The response is based on `current`, evaluated at `ballot`, as a rejection does.
///
/// For a lock, the current state counts. An acquisition returns [`Answer::Locked`], and a renewal [`Answer::Renewed`], only while the
/// command's token still holds the lock. Otherwise an acquisition returns [`Answer::LockHeld`], with the current holder and its remaining
/// time if there is one. The client may then try again under a new id.
///
/// An increment returns the value that it produced, whatever the value is now.
#[must_use]
pub fn repeated(command: &Command, current: &State, made: Ballot, ballot: Ballot) -> Applied {
    let now_ms = ballot.time.unix_ms();
    let expired = current.is_expired(now_ms);
    let live = (current.value.is_some() && !expired).then_some(current);
    let context = Context { current: Some(current), live, ballot, now_ms, request: RequestId::NOBODY };
    let expires_at_ms = live.map_or(now_ms, |held| held.expires_at_ms.unwrap_or(u64::MAX));
    let expires_in_ms = expires_at_ms.saturating_sub(now_ms);
    let answer = match command {
        // A read changes nothing, and is in no lineage.
        Command::Get | Command::Inspect => read(command, live, now_ms),
        Command::Put { .. } | Command::Delete { .. } => Answer::Written { version: made },
        Command::Cas { .. } | Command::WriteIf { .. } => Answer::Swapped { version: made },
        Command::Acquire { token, .. } if context.is_held_by(token) => Answer::Locked {
            token: Arc::clone(token),
            fence: LockHolder::of(current).map_or(current.fence, |holder| holder.fence),
            expires_at_ms,
            expires_in_ms,
        },
        Command::Acquire { .. } => lock::rejected(live, now_ms, true),
        Command::Release { .. } => Answer::Released(true),
        Command::Renew { token, .. } if context.is_held_by(token) => Answer::Renewed { expires_at_ms, expires_in_ms },
        Command::Renew { .. } => Answer::NotRenewed,
        Command::Increment { .. } => counter::repeated(current, made),
    };
    let next = expired.then(|| context.next(None, None));
    Applied { next, answer }
}
