//! Shortens wrong histories without changing the reason why they are wrong.
//!
//! One cannot simply remove any operation: without the write of 7, a read of 7 would be wrong for a new reason. Every step here keeps a
//! linearizable history linearizable. So if the shortened history is wrong, the whole one is.

#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::ops::Range;

use crate::cut::known_at;
use crate::history::{Entry, Holder, ModelKind, NEVER, Op, Time};
use crate::model::changes_nothing;
use crate::search::Checker;
use crate::violation::ViolationKind;

/// Operations tried per attempt. An attempt that takes longer is not worth it.
const ATTEMPT_BUDGET_STEPS: u64 = 1_000_000;

/// A short history of one key that is also wrong, and that proves the whole history wrong.
///
/// It consists of operations of `history`, but some are weakened: an operation whose answer came after the mistake is pending, and a CAS
/// or an increment may have become a plain write of its new value. A history that is correct or could not be decided is returned unchanged.
#[must_use]
pub fn shrink(history: &[Entry]) -> Vec<Entry> {
    let mut checker = Checker::with_budget(ATTEMPT_BUDGET_STEPS);
    let violation = match checker.check(history) {
        Err(violation) if violation.kind == ViolationKind::NotLinearizable => violation,
        _ => return history.to_vec(),
    };
    let model = violation.model.unwrap_or(ModelKind::Register);
    let mistake = violation
        .stuck
        .iter()
        .map(|&place| violation.history[place].returned)
        .max();
    let mut shrinking = Shrinking {
        checker,
        model,
        shortest: violation.history,
    };
    shrinking.try_replace(
        known_at(&shrinking.shortest, mistake.unwrap_or(NEVER))
            .map(|(_, entry)| entry)
            .collect(),
    );
    loop {
        let before = shrinking.shortest.len();
        shrinking.leave_out();
        shrinking.relax();
        if shrinking.shortest.len() == before {
            return shrinking.shortest;
        }
    }
}

struct Shrinking {
    checker: Checker,
    model: ModelKind,
    /// The shortest wrong history so far.
    shortest: Vec<Entry>,
}

impl Shrinking {
    fn is_wrong(&mut self, history: &[Entry]) -> bool {
        let verdict = self.checker.check(history);
        verdict.is_err_and(|violation| violation.kind == ViolationKind::NotLinearizable)
    }

    fn try_replace(&mut self, other: Vec<Entry>) -> bool {
        let wrong = self.is_wrong(&other);
        if wrong {
            self.shortest = other;
        }
        wrong
    }

    /// Removes as many operations as possible, in smaller and smaller pieces.
    fn leave_out(&mut self) {
        let mut piece = self.shortest.len();
        while piece > 0 {
            let mut end = self.shortest.len();
            while end > 0 {
                let start = end.saturating_sub(piece);
                let shorter = without(&self.shortest, start..end, self.model);
                if shorter.len() < self.shortest.len() {
                    self.try_replace(shorter);
                }
                end = start.min(self.shortest.len());
            }
            piece /= 2;
        }
    }

    /// Turns each successful CAS and increment into a plain write of its new value. The value before is then no longer needed, so the write
    /// of that value can be removed.
    fn relax(&mut self) {
        for place in 0..self.shortest.len() {
            if let Op::Cas {
                new,
                swapped: Some(true),
                ..
            }
            | Op::Incr {
                result: new @ Some(_), ..
            } = self.shortest[place].op
            {
                let mut other = self.shortest.clone();
                other[place].op = Op::Write(new);
                self.try_replace(other);
            }
        }
    }
}

/// The history without those operations in `range` that can be removed safely.
///
/// Operations that change nothing can always be removed. So can operations whose value no other operation names: nobody can have noticed
/// them (see `Steps::drop_useless_options`), unless an operation failed while the value was there and did not say what it found. In the
/// history of a lock, all operations that name the same token are removed together. For everybody else the lock is then free where it was
/// held. Only a client that was refused the lock at that time would notice.
fn without(history: &[Entry], range: Range<usize>, model: ModelKind) -> Vec<Entry> {
    let mut left: Vec<(usize, Entry)> = history.iter().copied().enumerate().collect();
    left.retain(|(place, entry)| !(range.contains(place) && changes_nothing(entry)));
    loop {
        let before = left.len();
        match model {
            ModelKind::Register => leave_out_unnamed(&mut left, &range),
            ModelKind::Lock => leave_out_tokens(&mut left, &range),
        }
        if left.len() == before {
            return left.into_iter().map(|(_, entry)| entry).collect();
        }
    }
}

fn leave_out_unnamed(left: &mut Vec<(usize, Entry)>, range: &Range<usize>) {
    let (mut names, mut makers, mut refusals) = (HashSet::new(), HashSet::new(), HashSet::new());
    for (_, entry) in left.iter() {
        if let Some(seen) = entry.refused_below {
            refusals.insert(seen);
            continue;
        }
        if let Op::Read(named) | Op::CasMissed { found: named, .. } | Op::Cas { expected: named, .. } = entry.op {
            names.insert(named);
        }
        if let Op::End(named) = entry.op {
            names.insert(Some(named));
        }
        if let Some(found) = entry.op.counted_from() {
            names.extend([Some(found), (found > 0).then_some(found)]);
        }
        if let Op::Write(made) | Op::Cas { new: made, .. } | Op::Incr { result: made, .. } = entry.op {
            makers.insert(made);
        }
    }
    let vague_failures = vague_failures(left);
    let may_make_any = left.iter().any(|(_, entry)| entry.is_open_increment());
    let blind: Vec<Entry> = left.iter().map(|(_, entry)| *entry).filter(overwrites).collect();
    let removable = |entry: &Entry| match entry.op {
        _ if entry.fence.is_some_and(|fence| refusals.contains(&fence)) => false,
        Op::Write(made)
        | Op::Cas { new: made, .. }
        | Op::Incr {
            result: made @ Some(_), ..
        } => !names.contains(&made) && !is_noticed(entry.called, gone_by(entry, &blind), &vague_failures),
        // An expiry can be removed if nothing wrote its value, or if no operation would notice that the value is gone.
        Op::End(value) => {
            let looked = names.contains(&None) || is_noticed(entry.called, NEVER, &vague_failures);
            !may_make_any && !makers.contains(&Some(value)) || !looked
        }
        _ => false,
    };
    // Remove one at a time if there are vague failures: another removable operation may be the one that replaced its value.
    if let Some(place) = left
        .iter()
        .position(|(place, entry)| range.contains(place) && removable(entry))
    {
        if vague_failures.is_empty() {
            left.retain(|(place, entry)| !(range.contains(place) && removable(entry)));
        } else {
            left.remove(place);
        }
    }
}

fn overwrites(entry: &Entry) -> bool {
    matches!(entry.op, Op::Write(_)) && entry.refused_below.is_none() && entry.is_certain()
}

/// The time by which the operation has taken effect, if it does at all. An answer that leaves the outcome unknown sets no limit.
fn done_by(entry: &Entry) -> Time {
    if entry.is_certain() { entry.returned } else { NEVER }
}

/// The time by which the value written by `entry` was certainly replaced.
fn gone_by(entry: &Entry, blind: &[Entry]) -> Time {
    let later = blind.iter().filter(|later| later.called > done_by(entry));
    later.map(|later| later.returned).min().unwrap_or(NEVER)
}

/// The times of the vague failures: operations that failed without saying what they found. An increment with an unknown outcome and an
/// answer that names a holder without owner count too, because they also depend on a value that they do not name.
fn vague_failures(left: &[(usize, Entry)]) -> Vec<(Time, Time)> {
    let is_vague = |entry: &Entry| {
        entry.refused_below.is_none()
            && matches!(
                entry.op,
                Op::Cas {
                    swapped: Some(false),
                    ..
                } | Op::Acquire { took: Some(false), .. }
                    | Op::Release { freed: Some(false), .. }
                    | Op::AcquireMissed(Holder { owner: None, .. })
                    | Op::Inspect(Some(Holder { owner: None, .. }))
            )
    };
    let times = |(_, entry): &(usize, Entry)| {
        if entry.is_open_increment() {
            return Some((entry.called, NEVER));
        }
        (entry.is_certain() && is_vague(entry)).then_some((entry.called, entry.returned))
    };
    left.iter().filter_map(times).collect()
}

fn is_noticed(from: Time, until: Time, vague_failures: &[(Time, Time)]) -> bool {
    vague_failures
        .iter()
        .any(|&(called, returned)| called <= until && from <= returned)
}

fn leave_out_tokens(left: &mut Vec<(usize, Entry)>, range: &Range<usize>) {
    let vague_failures = vague_failures(left);
    let mut removable: Vec<u32> = Vec::new();
    for (_, entry) in left.iter().filter(|(place, _)| range.contains(place)) {
        if let Some(token) = token_of(entry)
            && !removable.contains(&token)
        {
            let (from, until) = held(left, token);
            if !is_noticed(from, until, &vague_failures) {
                removable.push(token);
            }
        }
    }
    left.retain(|(_, entry)| token_of(entry).is_none_or(|token| !removable.contains(&token)));
}

fn token_of(entry: &Entry) -> Option<u32> {
    match entry.op {
        Op::Acquire { token, .. } | Op::Renew { token, .. } | Op::End(token) => Some(token),
        Op::Release { token, .. } => token,
        other => other.holder()?.owner,
    }
}

/// The time from which and until which `token` may have held the lock.
fn held(left: &[(usize, Entry)], token: u32) -> (Time, Time) {
    let of_token = || {
        left.iter()
            .map(|(_, entry)| entry)
            .filter(|entry| token_of(entry) == Some(token))
    };
    let acquires = || of_token().filter(|entry| matches!(entry.op, Op::Acquire { .. }));
    let from = acquires().map(|entry| entry.called).min().unwrap_or(NEVER);
    let taken = acquires().map(done_by).max().unwrap_or(0);
    let released =
        of_token().filter(|entry| matches!(entry.op, Op::Release { freed: Some(true), .. }) && entry.called > taken);
    (from, released.map(|entry| entry.returned).min().unwrap_or(NEVER))
}
