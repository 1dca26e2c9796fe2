//! Histories as they were known at an earlier moment.

use crate::history::{Entry, NEVER, Op, Time};
use crate::model::changes_nothing;

/// The part of `history` that was known at `time`, with each operation's index in `history`. Later calls are left out, and operations that
/// had not returned by then are pending.
///
/// If the whole history is linearizable, this part is too. Take an order that explains the whole history, and cut it after the last
/// operation that had returned by `time`. This prefix contains every operation that had returned by then. It contains none that was called
/// later, because such an operation would stand before one that had returned before it was called. So if the part is not linearizable,
/// neither is the whole history.
pub(crate) fn known_at(history: &[Entry], time: Time) -> impl Iterator<Item = (usize, Entry)> {
    let called = history.iter().enumerate().filter(move |(_, entry)| entry.called <= time);
    called.filter_map(move |(position, entry)| {
        if entry.returned <= time { Some((position, *entry)) } else { forgotten(*entry).map(|entry| (position, entry)) }
    })
}

/// The operation without its response; `None` if the response says that it changed nothing.
fn forgotten(mut entry: Entry) -> Option<Entry> {
    if changes_nothing(&entry) {
        return None;
    }
    entry.returned = NEVER;
    match &mut entry.op {
        Op::Cas { swapped: outcome, .. } | Op::Acquire { took: outcome, .. } | Op::Release { freed: outcome, .. } => {
            *outcome = None;
        }
        Op::Incr { result, .. } => *result = None,
        Op::Read(_)
        | Op::Write(_)
        | Op::CasMissed { .. }
        | Op::AcquireMissed(_)
        | Op::Inspect(_)
        | Op::Renew { .. }
        | Op::End(_) => {}
    }
    Some(entry)
}
