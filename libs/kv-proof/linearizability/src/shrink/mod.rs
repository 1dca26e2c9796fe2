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
/// It consists of operations of `history`, but some are weakened: an operation whose response came after the mistake is pending, and a CAS
/// or an increment may have become a plain write of its new value. A history that is correct or could not be decided is returned unchanged.
#[must_use]
pub fn shrink(history: &[Entry]) -> Vec<Entry> {
    let mut checker = Checker::with_budget(ATTEMPT_BUDGET_STEPS);
    let violation = match checker.check(history) {
        Err(violation) if violation.kind == ViolationKind::NotLinearizable => violation,
        _ => return history.to_vec(),
    };
    let model = violation.model.unwrap_or(ModelKind::Register);
    let mistake = violation.stuck.iter().map(|&position| violation.history[position].returned).max();
    let mut shrinking = Shrinking { checker, model, shortest: violation.history };
    shrinking.try_replace(known_at(&shrinking.shortest, mistake.unwrap_or(NEVER)).map(|(_, entry)| entry).collect());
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
        let mut chunk = self.shortest.len();
        while chunk > 0 {
            let mut end = self.shortest.len();
            while end > 0 {
                let start = end.saturating_sub(chunk);
                let shorter = without(&self.shortest, start..end, self.model);
                if shorter.len() < self.shortest.len() {
                    self.try_replace(shorter);
                }
                end = start.min(self.shortest.len());
            }
            chunk /= 2;
        }
    }

    /// Turns each successful CAS and increment into a plain write of its new value. The value before is then no longer needed, so the write
    /// of that value can be removed.
    fn relax(&mut self) {
        for position in 0..self.shortest.len() {
            if let Op::Cas { new, swapped: Some(true), .. } | Op::Incr { result: new @ Some(_), .. } =
                self.shortest[position].op
            {
                let mut other = self.shortest.clone();
                other[position].op = Op::Write(new);
                self.try_replace(other);
            }
        }
    }
}

/// The history without those operations in `range` that can be removed safely.
///
/// Operations that change nothing can always be removed. So can operations whose value no other operation names: nobody can have noticed
/// them (see `Steps::drop_unobserved_optional_steps`), unless an operation failed while the value was there and did not report the current
/// value. In the history of a lock, all operations that name the same token are removed together. For everybody else the lock is then free
/// where it was held. Only a client that was denied the lock at that time would notice.
fn without(history: &[Entry], range: Range<usize>, model: ModelKind) -> Vec<Entry> {
    let mut left: Vec<(usize, Entry)> = history.iter().copied().enumerate().collect();
    left.retain(|(position, entry)| !(range.contains(position) && changes_nothing(entry)));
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
    let (mut names, mut writers, mut rejections) = (HashSet::new(), HashSet::new(), HashSet::new());
    for (_, entry) in left.iter() {
        if let Some(seen) = entry.refused_below {
            rejections.insert(seen);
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
            writers.insert(made);
        }
    }
    let opaque_failures = opaque_failures(left);
    let may_make_any = left.iter().any(|(_, entry)| entry.is_open_increment());
    let blind: Vec<Entry> = left.iter().map(|(_, entry)| *entry).filter(overwrites).collect();
    let removable = |entry: &Entry| match entry.op {
        _ if entry.fence.is_some_and(|fence| rejections.contains(&fence)) => false,
        Op::Write(made) | Op::Cas { new: made, .. } | Op::Incr { result: made @ Some(_), .. } => {
            !names.contains(&made) && !is_observed(entry.called, replaced_by(entry, &blind), &opaque_failures)
        }
        // An expiry can be removed if nothing wrote its value, or if no operation would notice that the value is gone.
        Op::End(value) => {
            let may_be_observed = names.contains(&None) || is_observed(entry.called, NEVER, &opaque_failures);
            !may_make_any && !writers.contains(&Some(value)) || !may_be_observed
        }
        _ => false,
    };
    // Remove one at a time if there are opaque failures: another removable operation may be the one that replaced its value.
    if let Some(position) = left.iter().position(|(position, entry)| range.contains(position) && removable(entry)) {
        if opaque_failures.is_empty() {
            left.retain(|(position, entry)| !(range.contains(position) && removable(entry)));
        } else {
            left.remove(position);
        }
    }
}

fn overwrites(entry: &Entry) -> bool {
    matches!(entry.op, Op::Write(_)) && entry.refused_below.is_none() && entry.is_certain()
}

/// The time by which the operation has taken effect, if it does at all. A response that leaves the outcome unknown sets no limit.
fn done_by(entry: &Entry) -> Time {
    if entry.is_certain() { entry.returned } else { NEVER }
}

/// The time by which the value written by `entry` was certainly replaced.
fn replaced_by(entry: &Entry, blind: &[Entry]) -> Time {
    let later = blind.iter().filter(|later| later.called > done_by(entry));
    later.map(|later| later.returned).min().unwrap_or(NEVER)
}

/// The times of the opaque failures: operations that failed without reporting the current value. An increment with an unknown outcome and
/// a response that names a holder without owner count too, because they also depend on a value that they do not name.
fn opaque_failures(left: &[(usize, Entry)]) -> Vec<(Time, Time)> {
    let is_opaque = |entry: &Entry| {
        entry.refused_below.is_none()
            && matches!(
                entry.op,
                Op::Cas { swapped: Some(false), .. }
                    | Op::Acquire { took: Some(false), .. }
                    | Op::Release { freed: Some(false), .. }
                    | Op::AcquireMissed(Holder { owner: None, .. })
                    | Op::Inspect(Some(Holder { owner: None, .. }))
            )
    };
    let times = |(_, entry): &(usize, Entry)| {
        if entry.is_open_increment() {
            return Some((entry.called, NEVER));
        }
        (entry.is_certain() && is_opaque(entry)).then_some((entry.called, entry.returned))
    };
    left.iter().filter_map(times).collect()
}

fn is_observed(from: Time, until: Time, opaque_failures: &[(Time, Time)]) -> bool {
    opaque_failures.iter().any(|&(called, returned)| called <= until && from <= returned)
}

fn leave_out_tokens(left: &mut Vec<(usize, Entry)>, range: &Range<usize>) {
    let opaque_failures = opaque_failures(left);
    let mut removable: Vec<u32> = Vec::new();
    for (_, entry) in left.iter().filter(|(position, _)| range.contains(position)) {
        if let Some(token) = token_of(entry)
            && !removable.contains(&token)
        {
            let (from, until) = held(left, token);
            if !is_observed(from, until, &opaque_failures) {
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
    let of_token = || left.iter().map(|(_, entry)| entry).filter(|entry| token_of(entry) == Some(token));
    let acquires = || of_token().filter(|entry| matches!(entry.op, Op::Acquire { .. }));
    let from = acquires().map(|entry| entry.called).min().unwrap_or(NEVER);
    let taken = acquires().map(done_by).max().unwrap_or(0);
    let released =
        of_token().filter(|entry| matches!(entry.op, Op::Release { freed: Some(true), .. }) && entry.called > taken);
    (from, released.map(|entry| entry.returned).min().unwrap_or(NEVER))
}
