//! The operations of one key, prepared for the search. The remaining ones are in linked lists, so that removing and restoring one is cheap.

use super::fences::{FenceUse, Fences};
use super::fingerprint::fingerprint;
use super::values::{ABSENT, NO_VALUE, Values};
use crate::history::{Entry, Holder, ModelKind, NEVER, Op, Time};
use crate::model::{State, changes_nothing};

/// A set of up to this many operations is represented exactly, with one bit each. A larger one is represented by a fingerprint of as many
/// bits.
const EXACT_SET: usize = u128::BITS as usize;

/// One operation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Step {
    pub(super) entry: Entry,
    /// Its index in the key's history.
    pub(super) position: u32,
    /// It leaves every state unchanged, given its response.
    pub(super) pure: bool,
    /// A certain blind write that no other operation notices; see [`Steps::mark_unseen`].
    pub(super) unseen: bool,
    /// No other operation names the value that it writes. All such values are equivalent.
    anonymous: bool,
    /// The earliest time at which the value that it writes may expire.
    ends: Time,
    /// The value that must be there before it, if this is certain.
    needs: u32,
    /// The value that it may write.
    makes: u32,
    /// The value that it removes, if it is a certain expiry or a release by token. If that value is not there, it changes nothing.
    removes: u32,
    /// How it depends on the key's fence, if it does.
    fence_use: Option<FenceUse>,
    /// Its bits in the representation of a set of operations.
    mark: u128,
}

/// All operations of one key and which of them are still to be placed. The certain ones come before the optional ones; both groups are
/// sorted by call.
#[derive(Debug, Default)]
pub(super) struct Steps {
    pub(super) all: Vec<Step>,
    /// Doubly linked lists of the remaining steps. The heads of the two lists come after the steps.
    next: Vec<u32>,
    previous: Vec<u32>,
    /// Number of certain steps.
    certain: usize,
    values: Values,
    /// For each value: how many remaining certain steps need it.
    needed: Vec<u32>,
    /// For each value: how many remaining steps may write it.
    writers: Vec<u32>,
    /// For each value: how many operations name it other than by writing it.
    named: Vec<u32>,
    /// For each value: the earliest time at which it may expire.
    ends: Vec<Time>,
    fences: Fences,
    /// An increment may have made any value, so the counts of `writers` prove nothing.
    has_open_increments: bool,
    /// A response names the fence of a holder.
    names_holders: bool,
    /// The set of placed steps.
    placed: u128,
}

impl Steps {
    /// Prepares the history of one key, which is sorted by call.
    pub(super) fn load(&mut self, history: &[Entry], model: ModelKind) {
        self.clear();
        let numbers = self.values.load(history);
        self.needed.resize(numbers, 0);
        self.writers.resize(numbers, 0);
        self.named.resize(numbers, 0);
        self.ends.resize(numbers, NEVER);
        for certain in [true, false] {
            for (position, entry) in (0_u32..).zip(history) {
                // Skip pending operations that cannot change the state: they give no information.
                if entry.is_certain() == certain && (certain || !changes_nothing(entry)) {
                    self.push(position, entry);
                }
            }
            if certain {
                self.certain = self.all.len();
            }
        }
        self.fences.load(history, model);
        self.has_open_increments = history.iter().any(Entry::is_open_increment);
        self.names_holders = history.iter().any(|entry| entry.op.holder().is_some());
        self.count_names();
        if model == ModelKind::Register && !self.has_opaque_failure() {
            self.drop_unobserved_optional_steps();
            self.mark_unseen();
        }
        self.link();
    }

    fn clear(&mut self) {
        self.all.clear();
        self.needed.clear();
        self.writers.clear();
        self.named.clear();
        self.ends.clear();
        self.placed = 0;
        self.certain = 0;
    }

    fn push(&mut self, position: u32, entry: &Entry) {
        let rejected = entry.refused_below.is_some();
        let needs = match entry.op {
            _ if rejected || !entry.is_certain() => NO_VALUE,
            Op::Read(value) | Op::CasMissed { found: value, .. } => self.values.number_of(value),
            Op::Cas { expected, swapped: Some(true), .. } => self.values.number_of(expected),
            Op::Renew { token, held: Some(true) }
            | Op::AcquireMissed(Holder { owner: Some(token), .. })
            | Op::Inspect(Some(Holder { owner: Some(token), .. })) => self.values.number_of(Some(token)),
            Op::Inspect(None) => ABSENT,
            // Either of two values counts as 0.
            Op::Incr { .. } => match entry.op.counted_from() {
                None | Some(0) => NO_VALUE,
                found => self.values.number_of(found),
            },
            _ => NO_VALUE,
        };
        let makes = match entry.op {
            _ if changes_nothing(entry) => NO_VALUE,
            Op::Write(new) | Op::Cas { new, .. } => self.values.number_of(new),
            Op::Incr { result: Some(made), .. } => self.values.number_of(Some(made)),
            Op::Acquire { token, .. } => self.values.number_of(Some(token)),
            Op::End(_) | Op::Release { .. } => ABSENT,
            _ => NO_VALUE,
        };
        let removes = match entry.op {
            _ if changes_nothing(entry) || !entry.is_certain() => NO_VALUE,
            Op::End(value) | Op::Release { token: Some(value), .. } => self.values.number_of(Some(value)),
            _ => NO_VALUE,
        };
        self.all.push(Step {
            entry: *entry,
            position,
            pure: changes_nothing(entry),
            unseen: false,
            anonymous: false,
            ends: NEVER,
            needs,
            makes,
            removes,
            fence_use: FenceUse::of(entry).map(|(fence_use, _)| fence_use),
            mark: 0,
        });
    }

    /// Counts for each value how many operations name it other than by writing it, and finds out when it may expire. Marks the operations
    /// that write a value which no operation names.
    fn count_names(&mut self) {
        for i in 0..self.all.len() {
            let entry = self.all[i].entry;
            let named = match entry.op {
                _ if entry.refused_below.is_some() => continue,
                Op::Read(value) | Op::CasMissed { found: value, .. } => value,
                Op::Cas { expected, .. } => expected,
                Op::Release { token: Some(value), .. } | Op::Renew { token: value, .. } => Some(value),
                Op::End(value) => {
                    let number = self.values.number_of(Some(value)) as usize;
                    if !entry.is_certain() && self.ends[number] == NEVER {
                        self.ends[number] = entry.called;
                        continue;
                    }
                    Some(value)
                }
                Op::Incr { .. } => entry.op.counted_from(),
                Op::AcquireMissed(_) | Op::Inspect(_) => entry.op.holder().and_then(|holder| holder.owner),
                Op::Write(_) | Op::Acquire { .. } | Op::Release { token: None, .. } => continue,
            };
            let number = self.values.number_of(named) as usize;
            self.named[number] += 1;
        }
        for step in &self.all {
            if let Some(count) = self.writers.get_mut(step.makes as usize) {
                *count += 1;
            }
        }
        for step in &mut self.all {
            let makes = step.makes as usize;
            // An increment with an unknown result may have built on any value.
            let unreferenced =
                makes != ABSENT as usize && self.named.get(makes) == Some(&0) && !self.has_open_increments;
            step.ends = self.ends.get(makes).copied().unwrap_or(NEVER);
            // If two operations write the same expiring value, they share one expiry. So they are not equivalent to those with an expiry of
            // their own.
            step.anonymous = unreferenced && (step.ends == NEVER || self.writers[makes] == 1);
        }
        self.writers.fill(0);
    }

    /// True if there is a failed CAS that did not report the current value. Such an opaque failure is possible with every value but the
    /// expected one.
    fn has_opaque_failure(&self) -> bool {
        self.all.iter().any(|step| {
            step.entry.refused_below.is_none() && matches!(step.entry.op, Op::Cas { swapped: Some(false), .. })
        })
    }

    /// Whether no operation needs the value that this step writes, not even an expiry.
    fn is_unwanted(step: &Step) -> bool {
        step.anonymous && step.ends == NEVER
    }

    /// Removes optional operations that no other operation can have noticed.
    ///
    /// Take an order that explains the history and contains such an operation P, which wrote the value v. No operation needs v, and there
    /// are no opaque failures. So between P and the next change there are only rejections. That change is blind, or it is a certain expiry,
    /// which may also find nothing to do. If no rejection names P's fence, all rejections after P are due to a later fence. So the order
    /// without P explains the history too: each of these operations finds what it found before, or a lower fence, which it also passes.
    fn drop_unobserved_optional_steps(&mut self) {
        let fences = &self.fences;
        let mut position = 0;
        self.all.retain(|step| {
            position += 1;
            let rejects = |fence| fences.caused_rejection(fence);
            position <= self.certain || !Self::is_unwanted(step) || step.entry.fence.is_some_and(rejects)
        });
    }

    /// Marks the writes that can be placed as soon as any other blind write can.
    ///
    /// Let u be a certain write without a fence, of a value that no operation needs, in a history without opaque failures. Take an order
    /// that explains the history, and that places a blind write w at a moment when u could be placed. Then u can be moved to just before w:
    /// no operation noticed u at its old place, for the reasons given at [`Self::drop_unobserved_optional_steps`], and nothing is between u
    /// and w at the new one.
    fn mark_unseen(&mut self) {
        for step in &mut self.all[..self.certain] {
            step.unseen =
                Self::is_unwanted(step) && step.entry.fence.is_none() && matches!(step.entry.op, Op::Write(_));
        }
    }

    fn link(&mut self) {
        let exact = self.all.len() <= EXACT_SET;
        for (i, step) in self.all.iter_mut().enumerate() {
            step.mark = if exact { 1 << i } else { fingerprint(i as u64) };
            if let Some(count) = self.needed.get_mut(step.needs as usize) {
                *count += 1;
            }
            if let Some(count) = self.writers.get_mut(step.makes as usize) {
                *count += 1;
            }
        }
        // There are fewer than 2^32 entries; more would not fit into memory.
        #[expect(clippy::cast_possible_truncation, reason = "see above")]
        let (certain, all) = (self.certain as u32, self.all.len() as u32);
        self.next.clear();
        self.previous.clear();
        self.next.extend(1..=all + 2);
        self.previous.push(0);
        self.previous.extend(0..=all);
        self.close(all, 0, certain);
        self.close(all + 1, certain, all);
    }

    /// Links the steps `from..to` and `head` into a ring.
    fn close(&mut self, head: u32, from: u32, to: u32) {
        let (first, last) = if from == to { (head, head) } else { (from, to - 1) };
        self.join(head, first);
        self.join(last, head);
    }

    fn join(&mut self, a: u32, b: u32) {
        self.next[a as usize] = b;
        self.previous[b as usize] = a;
    }

    /// The head of the list of certain steps. [`Self::following`] gives the first step.
    pub(super) fn certain_head(&self) -> usize {
        self.all.len()
    }

    /// The head of the list of optional steps.
    pub(super) fn optional_head(&self) -> usize {
        self.all.len() + 1
    }

    /// The next remaining step after this step or head.
    #[inline]
    pub(super) fn following(&self, step: usize) -> usize {
        self.next[step] as usize
    }

    /// The remaining optional steps that were called by `time`.
    pub(super) fn optional_until(&self, time: Time) -> impl Iterator<Item = usize> + Clone {
        let head = self.optional_head();
        std::iter::successors(Some(self.following(head)), |&step| Some(self.following(step)))
            .take_while(move |&step| step != head && self.all[step].entry.called <= time)
    }

    /// The set of placed steps. It is exact for up to [`EXACT_SET`] operations.
    pub(super) fn placed(&self) -> u128 {
        self.placed
    }

    /// Removes a step from its list.
    pub(super) fn place(&mut self, step: usize) {
        let Step { needs, makes, fence_use, mark, .. } = self.all[step];
        self.join(self.previous[step], self.next[step]);
        if let Some(fence_use) = fence_use {
            self.fences.place(fence_use);
        }
        self.placed ^= mark;
        if let Some(count) = self.needed.get_mut(needs as usize) {
            *count -= 1;
        }
        if let Some(count) = self.writers.get_mut(makes as usize) {
            *count -= 1;
        }
    }

    /// Restores the step that was placed last.
    pub(super) fn put_back(&mut self, step: usize) {
        let Step { needs, makes, fence_use, mark, .. } = self.all[step];
        if let Some(fence_use) = fence_use {
            self.fences.put_back(fence_use);
        }
        let (before, behind) = (self.previous[step], self.next[step]);
        // All steps placed later are restored already, so its neighbours are the same as when it was removed.
        #[expect(clippy::cast_possible_truncation, reason = "as in `link`")]
        let step = step as u32;
        self.join(before, step);
        self.join(step, behind);
        self.placed ^= mark;
        if let Some(count) = self.needed.get_mut(needs as usize) {
            *count += 1;
        }
        if let Some(count) = self.writers.get_mut(makes as usize) {
            *count += 1;
        }
    }

    /// True if placing `step`, which changes the state from `from` to `to`, makes a remaining operation impossible.
    pub(super) fn blocks_remaining(&self, step: usize, from: State, to: State) -> bool {
        self.loses_a_needed_value(step, from, to) || self.fences.are_passed(self.all[step].fence_use, to.fence)
    }

    /// True if `step` would replace a value that a remaining certain operation needs and that no remaining operation can write again.
    fn loses_a_needed_value(&self, step: usize, from: State, to: State) -> bool {
        if from.value == to.value || self.has_open_increments {
            return false;
        }
        let Step { needs, makes, .. } = self.all[step];
        let value = self.values.number_of(from.value);
        let left = |counts: &[u32], own: u32| counts[value as usize] - u32::from(own == value);
        left(&self.needed, needs) > 0 && left(&self.writers, makes) == 0
    }

    /// True if a certain operation needs a value that no operation may have written.
    pub(super) fn lack_a_value(&self) -> bool {
        let made = |(needed, writers): (&u32, &u32)| *needed == 0 || *writers > 0;
        // The first value is the absent one, which is there at the start.
        !self.has_open_increments && !self.needed.iter().zip(&self.writers).skip(1).all(made)
    }

    /// True if the step has nothing left to remove: its value is not in `state`, and no remaining operation can write it again.
    pub(super) fn is_spent(&self, step: usize, state: State) -> bool {
        let removes = self.all[step].removes;
        removes != NO_VALUE
            && !self.has_open_increments
            && self.writers[removes as usize] == 0
            && self.values.number_of(state.value) != removes
    }

    /// True if two steps that can both come next are interchangeable in every order from here on. They must be equal, or differ only in
    /// values that no operation names. Such values must have the same earliest expiry time, or both times must be at or before
    /// `first_return`. No remaining operation returns before `first_return`.
    pub(super) fn are_equivalent(&self, a: u32, b: u32, first_return: Time) -> bool {
        let (a, b) = (&self.all[a as usize], &self.all[b as usize]);
        let same_expiry = a.ends == b.ends || a.ends.max(b.ends) <= first_return;
        let is_equivalent = a.entry.op == b.entry.op
            || a.anonymous && b.anonymous && same_expiry && same_but_for_value(a.entry.op, b.entry.op);
        is_equivalent && a.entry.fence == b.entry.fence
    }

    /// True if everything that can follow `worse` can also follow `better`: the states are equal, or `better` has a lower fence and no
    /// rejection names the higher one. Where responses name a holder's fence, the lower one must also be open.
    pub(super) fn is_as_good(&self, better: State, worse: State) -> bool {
        if self.names_holders && better.value.is_some() && !better.fence_is_open {
            return better == worse;
        }
        better.value == worse.value
            && better.owned == worse.owned
            && (better.fence == worse.fence || better.fence < worse.fence && !self.fences.caused_rejection(worse.fence))
    }
}

fn same_but_for_value(a: Op, b: Op) -> bool {
    let without = |mut op: Op| {
        match &mut op {
            Op::Write(value) | Op::Cas { new: value, .. } => *value = None,
            Op::Acquire { token, .. } => *token = 0,
            _ => {}
        }
        op
    };
    without(a) == without(b)
}
