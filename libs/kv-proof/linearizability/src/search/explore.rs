//! Wing & Gong's search with Lowe's cache, for one key.
//!
//! A *configuration* is a set of placed operations and the state they led to. An operation may be placed next if none of the remaining ones
//! had returned before it was called. An operation is *certain* if it has returned with a known outcome, and *optional* otherwise. The
//! search goes deeper until every certain operation is placed, and backtracks where nothing fits. It remembers the configurations that led
//! nowhere, so it tries each only once.
//!
//! Four rules keep the search short. Each is justified where it is applied: operations that change nothing are placed as soon as they fit;
//! optional ones are placed only if the next operation notices; of equal operations only one is tried; a value that is still needed is not
//! replaced.

use std::collections::HashSet;

use foldhash::fast::FixedState;

use super::increments;
use super::steps::{Step, Steps};
use crate::history::{NEVER, Op, Time};
use crate::model::{State, after};

/// The result of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchResult {
    /// There is an order that explains every response.
    Order,
    /// There is none.
    NoOrder,
    /// The budget was used up.
    OverBudget,
}

/// A configuration. Its set is represented as in [`Steps::placed`].
#[derive(Debug, PartialEq, Eq, Hash)]
struct Configuration {
    placed: u128,
    state: State,
}

/// A configuration on the current path, and its choices.
#[derive(Debug)]
struct Node {
    state: State,
    /// The number of placed operations to go back to if nothing fits here.
    trail: usize,
    /// The index of its first choice. Its choices end where those of the next node begin.
    choices: usize,
}

/// An operation to place next.
#[derive(Debug, Clone, Copy)]
enum Choice {
    One {
        step: u32,
        to: State,
    },
    /// All unseen writes that can come next; see [`Steps`]' `mark_unseen`.
    Unseen,
}

impl Choice {
    fn returns(self, steps: &Steps) -> Time {
        match self {
            Self::One { step, .. } => steps.all[step as usize].entry.returned,
            Self::Unseen => 0,
        }
    }
}

/// The memory of the search. It is reused for the next key.
#[derive(Debug, Default)]
pub(super) struct Explorer {
    /// The placed operations, in order.
    trail: Vec<u32>,
    nodes: Vec<Node>,
    choices: Vec<Choice>,
    /// The certain operations that can come next.
    open: Vec<u32>,
    dead_ends: HashSet<Configuration, FixedState>,
    /// The longest trail that led nowhere.
    longest: Vec<u32>,
    pub(super) steps: u64,
}

/// A larger cache of dead ends is freed before the next search, because clearing it would take longer than a small search.
const DEAD_ENDS_KEPT: usize = 4_096;

impl Explorer {
    /// Searches until it has found an order, tried all of them, or tried `budget_steps` operations.
    pub(super) fn run(&mut self, steps: &mut Steps, budget_steps: u64) -> SearchResult {
        self.clear();
        if steps.lack_a_value() {
            return SearchResult::NoOrder;
        }
        if self.arrive(steps, State::default(), 0) {
            return SearchResult::Order;
        }
        while let Some(node) = self.nodes.last() {
            let (from, trail, choices) = (node.state, node.trail, node.choices);
            if self.choices.len() == choices {
                let placed = steps.placed();
                self.dead_ends.insert(Configuration { placed, state: from });
                self.nodes.pop();
                self.backtrack(steps, trail);
                continue;
            }
            if self.steps >= budget_steps {
                return SearchResult::OverBudget;
            }
            let Some(choice) = self.choices.pop() else { continue };
            let trail = self.trail.len();
            let to = self.take(steps, choice, from);
            if self.arrive(steps, to, trail) {
                return SearchResult::Order;
            }
        }
        SearchResult::NoOrder
    }

    /// The placed operations as indices in the history: the complete order after [`SearchResult::Order`], otherwise the longest attempt.
    pub(super) fn order(&self, steps: &Steps, found: SearchResult) -> Vec<usize> {
        let order = if found == SearchResult::Order { &self.trail } else { &self.longest };
        order.iter().map(|&step| steps.all[step as usize].position as usize).collect()
    }

    fn clear(&mut self) {
        self.trail.clear();
        self.nodes.clear();
        self.choices.clear();
        self.longest.clear();
        self.steps = 0;
        if self.dead_ends.capacity() > DEAD_ENDS_KEPT {
            self.dead_ends = HashSet::default();
        }
        self.dead_ends.clear();
    }

    /// Places the chosen operations. Returns the state that they lead to.
    fn take(&mut self, steps: &mut Steps, choice: Choice, from: State) -> State {
        match choice {
            Choice::One { step, to } => {
                self.place(steps, step as usize);
                to
            }
            Choice::Unseen => {
                let mut to = from;
                let (mut step, mut first_return) = (steps.following(steps.certain_head()), NEVER);
                while step != steps.certain_head() && steps.all[step].entry.called <= first_return {
                    let next = steps.following(step);
                    let Step { entry, unseen, .. } = steps.all[step];
                    // An unseen write has no fence, so it is possible in every state.
                    if let (true, Some(after)) = (unseen, after(&entry, to)) {
                        to = after;
                        self.place(steps, step);
                    } else {
                        first_return = first_return.min(entry.returned);
                    }
                    step = next;
                }
                to
            }
        }
    }

    fn place(&mut self, steps: &mut Steps, step: usize) {
        self.steps += 1;
        steps.place(step);
        #[expect(clippy::cast_possible_truncation, reason = "there are fewer steps than that, see `Steps::link`")]
        self.trail.push(step as u32);
    }

    /// Goes back to the configuration with `trail` placed operations.
    fn backtrack(&mut self, steps: &mut Steps, trail: usize) {
        if self.trail.len() > self.longest.len() {
            self.longest.clone_from(&self.trail);
        }
        for step in self.trail.drain(trail..).rev() {
            steps.put_back(step as usize);
        }
    }

    /// Enters a new configuration. Returns true if all certain operations are placed. `trail` says how far to go back from here.
    fn arrive(&mut self, steps: &mut Steps, state: State, trail: usize) -> bool {
        let is_dead_end = self.place_idle_steps(steps, state);
        if steps.following(steps.certain_head()) == steps.certain_head() {
            return true;
        }
        let seen = || {
            let placed = steps.placed();
            !self.dead_ends.is_empty() && self.dead_ends.contains(&Configuration { placed, state })
        };
        if is_dead_end || seen() {
            self.backtrack(steps, trail);
            return false;
        }
        let choices = self.choices.len();
        self.choose(steps, state);
        self.nodes.push(Node { state, trail, choices });
        false
    }

    /// Places the operations that fit here and can never change the state. Collects in `open` the other certain operations that can come
    /// next. Returns true if one of those can no longer be explained.
    ///
    /// Placing these operations at once loses nothing. Take an order that places one of them later, and move it to here. The states stay
    /// the same, and no operation that it passes had returned before it was called.
    fn place_idle_steps(&mut self, steps: &mut Steps, state: State) -> bool {
        self.open.clear();
        let (mut step, mut first_return) = (steps.following(steps.certain_head()), NEVER);
        while step != steps.certain_head() {
            let next = steps.following(step);
            let Step { entry, pure, .. } = &steps.all[step];
            if entry.called > first_return {
                break;
            }
            let idle = *pure || steps.is_spent(step, state);
            if idle && after(entry, state) == Some(state) {
                self.place(steps, step);
            } else {
                if is_too_late(&steps.all[step], state) {
                    return true;
                }
                first_return = first_return.min(entry.returned);
                #[expect(clippy::cast_possible_truncation, reason = "as in `place`")]
                self.open.push(step as u32);
            }
            step = next;
        }
        false
    }

    /// Collects the choices. The best one comes last, because the last one is tried first.
    fn choose(&mut self, steps: &Steps, state: State) {
        let open = self.open.iter().map(|&step| &steps.all[step as usize]);
        let first_return = open.map(|step| step.entry.returned).min().unwrap_or(NEVER);
        let unseen = self.open.iter().find(|&&step| steps.all[step as usize].unseen).copied();
        // Unseen writes can be placed just before any blind write. So while one can come next, no other blind write needs to be tried.
        let blind_too = unseen.is_none();
        self.choose_optional(steps, state, first_return, blind_too);
        self.choose_certain(steps, state, first_return, blind_too);
        if let Some(step) = unseen
            && let Some(to) = after(&steps.all[step as usize].entry, state)
            && !steps.blocks_remaining(step as usize, state, to)
        {
            self.choices.push(Choice::Unseen);
        }
    }

    fn choose_certain(&mut self, steps: &Steps, state: State, first_return: Time, blind_too: bool) {
        let first = self.choices.len();
        for i in 0..self.open.len() {
            let step = self.open[i];
            let of = &steps.all[step as usize];
            // A response that names a holder may determine its fence.
            if (!of.pure || of.entry.op.holder().is_some())
                && (blind_too || !is_blind(of))
                && let Some(to) = after(&of.entry, state)
                && !steps.blocks_remaining(step as usize, state, to)
            {
                self.offer(steps, (first, first_return), step, to);
            }
        }
        // The operation that returned first is most likely to come first.
        self.choices[first..].sort_unstable_by_key(|choice| std::cmp::Reverse(choice.returns(steps)));
    }

    /// Adds a choice, unless there is an equivalent one since `first`. Of two equivalent operations that can both come next, the one that
    /// returned first can always take the earlier place: swapping them changes no response, and leaves fewer restrictions.
    fn offer(&mut self, steps: &Steps, (first, first_return): (usize, Time), step: u32, to: State) {
        let returned = steps.all[step as usize].entry.returned;
        for choice in &mut self.choices[first..] {
            if let Choice::One { step: other, .. } = *choice
                && steps.are_equivalent(other, step, first_return)
            {
                if returned < steps.all[other as usize].entry.returned {
                    *choice = Choice::One { step, to };
                }
                return;
            }
        }
        self.choices.push(Choice::One { step, to });
    }

    /// Adds the optional operations that the next operation would notice.
    ///
    /// Consider the orders that explain the remaining operations with the fewest optional ones. Take one that places the optional ones as
    /// late as possible. Assume that it begins with an optional operation P. Some operation X follows directly, otherwise P would not be
    /// needed. Without P, X would be impossible or would lead to a worse state, and swapping P and X would give another result. Otherwise P
    /// could be left out or come later. X can also come next already, because P never returned and so cannot be a required predecessor of
    /// X. So P has to be tried only if there is such an X.
    fn choose_optional(&mut self, steps: &Steps, state: State, first_return: Time, blind_too: bool) {
        let first = self.choices.len();
        let mut step = steps.following(steps.optional_head());
        while step != steps.optional_head() && steps.all[step].entry.called <= first_return {
            let of = &steps.all[step];
            if (blind_too || !is_blind(of))
                && let Some(to) = after(&of.entry, state).filter(|to| *to != state)
                && !steps.blocks_remaining(step, state, to)
                && self.is_observed(steps, step, state, to, first_return)
            {
                #[expect(clippy::cast_possible_truncation, reason = "as in `place`")]
                self.offer(steps, (first, first_return), step as u32, to);
            }
            step = steps.following(step);
        }
    }

    /// Whether some operation that can come next notices that the optional `step` led from `from` to `to`.
    fn is_observed(&self, steps: &Steps, step: usize, from: State, to: State, first_return: Time) -> bool {
        let notices = |other: usize| {
            let entry = &steps.all[other].entry;
            let Some(both) = after(entry, to) else { return false };
            let Some(without) = after(entry, from) else { return true };
            let swapped = || after(&steps.all[step].entry, without);
            !steps.is_as_good(without, both) && swapped() != Some(both)
        };
        if self.open.iter().any(|&other| notices(other as usize)) {
            return true;
        }
        let optional = steps.optional_until(first_return).filter(|&other| other != step);
        let mut may_count_on = false;
        for other in optional.clone() {
            if steps.all[other].entry.is_open_increment() {
                may_count_on = true;
            } else if notices(other) {
                return true;
            }
        }
        let next = self.open.iter().map(|&other| other as usize).chain(optional);
        may_count_on && increments::may_reach_needed_state(to, next.map(|other| &steps.all[other].entry))
    }
}

/// True for a write that is possible in every state, as far as its fence allows.
fn is_blind(step: &Step) -> bool {
    matches!(step.entry.op, Op::Write(_)) && step.entry.refused_below.is_none()
}

/// True if the key's fence has already passed the fence of this operation. Fences only grow, so its response is no longer possible.
fn is_too_late(step: &Step, state: State) -> bool {
    let failed = step.pure && matches!(step.entry.op, Op::Cas { .. } | Op::CasMissed { .. });
    failed && step.entry.refused_below.is_none() && step.entry.fence.is_some_and(|fence| fence < state.fence)
}
