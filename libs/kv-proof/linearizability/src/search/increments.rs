//! When increments with an unknown outcome are worth trying.
//!
//! They commute, so none of them notices another, although a later operation may need their sum. Take an order with the fewest optional
//! operations, in which an optional operation is followed by one or more optional increments and then by an operation X. X can come next
//! already, because optional operations never return. X is no blind write: at most one of those before it would be needed then, for its
//! fence. So X has to be possible at a number that the increments can reach.

use crate::history::{Entry, Op};
use crate::model::State;

/// Whether optional increments that follow `state` may lead to a state that one of the other operations in `next` needs. `next` are the
/// operations that can come next.
pub(super) fn may_reach_needed_state<'a>(state: State, next: impl Iterator<Item = &'a Entry> + Clone) -> bool {
    let added = |entry: &Entry| match entry.op {
        Op::Incr { by, .. } if entry.is_open_increment() => u64::from(by.get()),
        _ => 0,
    };
    let from = u64::from(state.value.unwrap_or(0));
    let reachable = from + 1..=from + next.clone().map(added).sum::<u64>();
    let is_reachable = |value: Option<u32>| value.is_some_and(|value| reachable.contains(&u64::from(value)));
    next.into_iter().any(|entry| match entry.op {
        _ if entry.refused_below.is_some() => true,
        Op::Write(_) => false,
        Op::Read(value) | Op::CasMissed { found: value, .. } => is_reachable(value),
        Op::Cas { expected, swapped: None | Some(true), .. } => is_reachable(expected),
        Op::Incr { .. } => is_reachable(entry.op.counted_from()),
        Op::End(value) if !entry.is_certain() => is_reachable(Some(value)),
        // These are possible at almost any number.
        _ => true,
    })
}
