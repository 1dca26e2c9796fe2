//! The states of a workflow's steps. Every change passes through [`Steps`], so the cost of an event depends only on the steps
//! that it touches: only those are stored, reported, converted for expressions and counted again.

use std::cell::{Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::{Deref, Index, IndexMut};

use expr::Values;
use serde::{Deserialize, Serialize};
use workflow_document::definition::Definition;

use super::step_state::StepState;
use super::summary::Summary;

/// The steps in the order of the document. It reads like a slice, and records each step that is borrowed mutably.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Steps {
    states: Vec<StepState>,
    /// The states of the touched steps at the last [`Self::take_changes`].
    #[serde(skip)]
    before: BTreeMap<usize, StepState>,
    #[serde(skip)]
    summary: Derived<Summary>,
    #[serde(skip)]
    values: Derived<Values>,
}

/// The numbers of the steps that have changed, each with its earlier state.
pub(crate) type Changes = Vec<(usize, StepState)>;

impl Steps {
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut StepState> {
        (0..self.len()).for_each(|number| self.touch(number));
        self.states.iter_mut()
    }

    /// The steps that differ from what they were at the last [`Self::take_changes`].
    pub(crate) fn changed(&self) -> impl Iterator<Item = usize> {
        let touched = self.before.iter();
        touched.filter_map(|(&number, before)| (*before != self[number]).then_some(number))
    }

    /// Whether a step has ended, or was reset, since the last [`Self::take_changes`].
    pub(crate) fn has_progressed(&self) -> bool {
        let mut touched = self.before.iter();
        touched.any(|(&number, before)| before.status.has_ended() != self[number].status.has_ended())
    }

    /// Returns the changes, and counts further ones from the present state.
    pub(crate) fn take_changes(&mut self) -> Changes {
        let touched = take(&mut self.before).into_iter();
        touched.filter(|(number, before)| *before != self[*number]).collect()
    }

    pub(super) fn summary(&self, definition: &Definition) -> Ref<'_, Summary> {
        let update = |summary: &mut Summary, stale| summary.update(definition, self, stale);
        self.summary.get(self.len(), || Summary::new(definition), update)
    }

    /// The value of `steps` in expressions.
    pub(super) fn values(&self, definition: &Definition) -> Values {
        let update = |values: &mut Values, stale: BTreeSet<usize>| {
            for number in stale {
                values.insert(&definition.steps[number].id, self[number].values());
            }
        };
        let empty = || Values::object::<String>([]);
        self.values.get(self.len(), empty, update).clone()
    }

    fn touch(&mut self, number: usize) {
        self.before.entry(number).or_insert_with(|| self.states[number].clone());
        self.summary.mark_stale(number);
        self.values.mark_stale(number);
    }
}

impl Deref for Steps {
    type Target = [StepState];

    fn deref(&self) -> &[StepState] {
        &self.states
    }
}

impl Index<usize> for Steps {
    type Output = StepState;

    fn index(&self, number: usize) -> &StepState {
        &self.states[number]
    }
}

impl IndexMut<usize> for Steps {
    fn index_mut(&mut self, number: usize) -> &mut StepState {
        self.touch(number);
        &mut self.states[number]
    }
}

impl PartialEq for Steps {
    fn eq(&self, other: &Self) -> bool {
        self.states == other.states
    }
}

impl FromIterator<StepState> for Steps {
    fn from_iter<T: IntoIterator<Item = StepState>>(states: T) -> Self {
        Self { states: Vec::from_iter(states), ..Self::default() }
    }
}

impl IntoIterator for Steps {
    type Item = StepState;
    type IntoIter = std::vec::IntoIter<StepState>;

    fn into_iter(self) -> Self::IntoIter {
        self.states.into_iter()
    }
}

impl<'a> IntoIterator for &'a Steps {
    type Item = &'a StepState;
    type IntoIter = std::slice::Iter<'a, StepState>;

    fn into_iter(self) -> Self::IntoIter {
        self.states.iter()
    }
}

/// A function of all steps. It is computed when it is first read, and afterwards only for the steps that were touched.
#[derive(Debug, Clone)]
struct Derived<T> {
    value: RefCell<Option<T>>,
    stale: RefCell<BTreeSet<usize>>,
}

impl<T> Default for Derived<T> {
    fn default() -> Self {
        Self { value: RefCell::new(None), stale: RefCell::default() }
    }
}

impl<T> Derived<T> {
    fn mark_stale(&mut self, number: usize) {
        self.stale.get_mut().insert(number);
    }

    /// A step becomes stale only through `&mut self`, so no earlier `Ref` exists when the value is written.
    fn get(&self, count: usize, empty: impl FnOnce() -> T, update: impl FnOnce(&mut T, BTreeSet<usize>)) -> Ref<'_, T> {
        let is_new = self.value.borrow().is_none();
        let mut stale = self.stale.take();
        if is_new {
            stale = (0..count).collect();
        }
        if is_new || !stale.is_empty() {
            update(self.value.borrow_mut().get_or_insert_with(empty), stale);
        }
        Ref::map(self.value.borrow(), |value| value.as_ref().expect("it was computed above"))
    }
}
