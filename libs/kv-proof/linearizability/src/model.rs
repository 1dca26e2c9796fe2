//! The two specifications: the effect of an operation on a state, if its response is possible there.

use std::fmt;

use crate::history::{Entry, Holder, Op, shown};

/// The state of a single register or lock. The value of a lock is its holder's token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct State {
    pub(crate) value: Option<u32>,
    /// The lock has an owner.
    pub(crate) owned: bool,
    /// Register: the highest fence of a write. Lock: the fence of the last acquisition.
    pub(crate) fence: u64,
    /// The lock is held, and no response has named its fence yet. `fence` is then the lowest possible one.
    pub(crate) fence_is_open: bool,
}

impl State {
    fn freed(self) -> Self {
        Self { fence: self.fence, ..Self::default() }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&shown(self.value))?;
        if self.fence > 0 {
            write!(f, " with fence {}", self.fence)?;
        }
        Ok(())
    }
}

/// The state after `entry` took effect in `state`; `None` if its response is impossible there.
///
/// If the outcome is unknown, the state determines it.
#[inline]
pub(crate) fn after(entry: &Entry, state: State) -> Option<State> {
    match entry.op {
        Op::Acquire { token, owned, took } => acquire(entry.fence, token, owned, took, state),
        Op::Release { token, freed } => release(token, freed, state),
        Op::Renew { token, held } => held.is_none_or(|held| held == (state.value == Some(token))).then_some(state),
        Op::Inspect(None) => state.value.is_none().then_some(state),
        Op::Inspect(Some(holder)) | Op::AcquireMissed(holder) => held_by(holder, state),
        Op::Read(seen) => (seen == state.value).then_some(state),
        Op::End(ending) if state.value == Some(ending) => Some(state.freed()),
        // The value is already gone. A certain expiry then changes nothing, and an optional one is not placed here.
        Op::End(_) => entry.is_certain().then_some(state),
        Op::Write(_) | Op::Cas { .. } | Op::CasMissed { .. } | Op::Incr { .. } => change(entry, state),
    }
}

fn change(entry: &Entry, state: State) -> Option<State> {
    if let Some(seen) = entry.refused_below {
        let rejected = entry.fence.is_some_and(|fence| fence < seen) && state.fence == seen;
        return rejected.then_some(state);
    }
    if entry.fence.is_some_and(|fence| fence < state.fence) {
        return None;
    }
    let put = |value| State { value, fence: entry.fence.unwrap_or(state.fence), ..state };
    match entry.op {
        Op::Write(new) => Some(put(new)),
        Op::Cas { expected, new, swapped } => {
            let swaps = expected == state.value;
            swapped.is_none_or(|swapped| swapped == swaps).then(|| if swaps { put(new) } else { state })
        }
        Op::CasMissed { expected, found } => (found != expected && found == state.value).then_some(state),
        Op::Incr { by, result } => {
            let sum = state.value.unwrap_or(0).checked_add(by.get())?;
            result.is_none_or(|result| result == sum).then(|| put(Some(sum)))
        }
        _ => None,
    }
}

/// The first response that names an open fence determines it.
fn held_by(holder: Holder, state: State) -> Option<State> {
    let token = state.value?;
    let fence_fits = holder.fence == state.fence || state.fence_is_open && holder.fence > state.fence;
    (fence_fits && holder.owner == state.owned.then_some(token)).then_some(State {
        fence: holder.fence,
        fence_is_open: false,
        ..state
    })
}

fn acquire(fence: Option<u64>, token: u32, owned: bool, took: Option<bool>, state: State) -> Option<State> {
    let takes = state.value.is_none();
    if took.is_some_and(|took| took != takes) {
        return None;
    }
    if !takes {
        return Some(state);
    }
    // If the client never learned its fence, assume the lowest possible one. The real fence may have been higher, but then later ones were
    // higher still.
    let fence_is_open = fence.is_none();
    let fence = fence.unwrap_or(state.fence.saturating_add(1));
    (fence > state.fence).then_some(State { value: Some(token), owned, fence, fence_is_open })
}

fn release(token: Option<u32>, freed: Option<bool>, state: State) -> Option<State> {
    let frees = match (state.value, token) {
        (None, _) => true,
        (Some(_), None) => !state.owned,
        (holder, token) => holder == token,
    };
    if freed.is_some_and(|freed| freed != frees) {
        return None;
    }
    if frees {
        return Some(state.freed());
    }
    Some(state)
}

/// True for an operation that leaves every state unchanged, given its response. One that names a holder may still determine an open fence,
/// which only restricts what can follow.
pub(crate) fn changes_nothing(entry: &Entry) -> bool {
    entry.refused_below.is_some()
        || matches!(
            entry.op,
            Op::Read(_)
                | Op::CasMissed { .. }
                | Op::AcquireMissed(_)
                | Op::Inspect(_)
                | Op::Renew { .. }
                | Op::Cas { swapped: Some(false), .. }
                | Op::Acquire { took: Some(false), .. }
                | Op::Release { freed: Some(false), .. }
        )
}
