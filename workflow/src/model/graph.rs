//! The dependency graph: finds the steps that can start, and those that the workflow needs. A change spreads along the dependencies only as
//! far as it has an effect.
//!
//! - A step is *ready* when all its parents are settled. For a `join: any`, one settled parent that has passed is enough.
//! - It is *settled* when it is ready and has ended. After a retry, an ancestor of a completed step may run again.
//! - It is *needed* if no step depends on it, or one that is needed and is not a `join: any` that has started.

use std::collections::BTreeSet;
use std::mem::replace;

use workflow_api::StepStatus;
use workflow_document::definition::Definition;

use super::step_set::StepSet;
use super::step_state::StepState;

#[derive(Debug, Clone, Default)]
pub(super) struct Graph {
    nodes: Vec<Node>,
    /// The pending steps that are ready, in dependency order.
    pub(super) ready: StepSet<usize>,
    /// The steps that are not needed and have not ended, in dependency order.
    pub(super) losers: StepSet<usize>,
    /// The needed steps whose failure is not tolerated.
    pub(super) failed: StepSet,
}

/// The flags that a step has propagated to its parents and dependents, and the counts of the flags that they have propagated to it.
#[derive(Debug, Clone, Default)]
struct Node {
    /// Its index in [`Definition::sorted`].
    position: usize,
    dependents: Vec<usize>,
    is_settled: bool,
    has_won: bool,
    needs_parents: bool,
    settled_parents: usize,
    winning_parents: usize,
    needing_dependents: usize,
}

impl Graph {
    /// A graph that has yet to be updated with every step.
    pub(super) fn new(definition: &Definition) -> Self {
        let mut nodes = vec![Node::default(); definition.steps.len()];
        for (position, &number) in definition.sorted.iter().enumerate() {
            nodes[number].position = position;
            for &parent in &definition.steps[number].depends_on {
                nodes[parent].dependents.push(number);
            }
        }
        Self { nodes, ..Self::default() }
    }

    pub(super) fn is_needed(&self, number: usize) -> bool {
        let node = &self.nodes[number];
        node.dependents.is_empty() || node.needing_dependents > 0
    }

    pub(super) fn update(&mut self, definition: &Definition, states: &[StepState], stale: BTreeSet<usize>) {
        let positions: BTreeSet<usize> = stale.into_iter().map(|number| self.nodes[number].position).collect();
        self.update_ready(definition, states, positions.clone());
        self.update_needed(definition, states, positions);
    }

    /// Goes from parents to their dependents.
    fn update_ready(&mut self, definition: &Definition, states: &[StepState], mut positions: BTreeSet<usize>) {
        while let Some(position) = positions.pop_first() {
            let number = definition.sorted[position];
            let (step, state, node) = (&definition.steps[number], &states[number], &mut self.nodes[number]);
            let is_ready =
                node.settled_parents == step.depends_on.len() || (step.joins_any && node.winning_parents > 0);
            let can_start = is_ready && state.status == StepStatus::Pending;
            self.ready.set(number, can_start.then_some(position));

            let is_settled = is_ready && state.status.has_ended();
            let has_won = is_settled && state.has_passed();
            let was_settled = replace(&mut node.is_settled, is_settled);
            let had_won = replace(&mut node.has_won, has_won);
            if (was_settled, had_won) == (is_settled, has_won) {
                continue;
            }
            for dependent in node.dependents.clone() {
                let dependent = &mut self.nodes[dependent];
                recount(&mut dependent.settled_parents, was_settled, is_settled);
                recount(&mut dependent.winning_parents, had_won, has_won);
                positions.insert(dependent.position);
            }
        }
    }

    /// Goes from dependents to their parents.
    fn update_needed(&mut self, definition: &Definition, states: &[StepState], mut positions: BTreeSet<usize>) {
        while let Some(position) = positions.pop_last() {
            let number = definition.sorted[position];
            let (step, state, is_needed) = (&definition.steps[number], &states[number], self.is_needed(number));
            let is_loser = !is_needed && !state.status.has_ended();
            self.losers.set(number, is_loser.then_some(position));
            self.failed.include(number, is_needed && state.has_failed(step));

            let is_decided = step.joins_any && state.status != StepStatus::Pending;
            let needs_parents = is_needed && !is_decided;
            let needed_parents = replace(&mut self.nodes[number].needs_parents, needs_parents);
            if needed_parents == needs_parents {
                continue;
            }
            for &parent in &step.depends_on {
                let parent = &mut self.nodes[parent];
                recount(&mut parent.needing_dependents, needed_parents, needs_parents);
                positions.insert(parent.position);
            }
        }
    }
}

fn recount(count: &mut usize, was_counted: bool, is_counted: bool) {
    *count = *count + usize::from(is_counted) - usize::from(was_counted);
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::any;
    use proptest::sample::select;
    use proptest::{prop_assert_eq, proptest};
    use serde_json::json;
    use workflow_api::StepStatus::{Completed, Failed, Pending, Running};

    use super::*;

    const STEPS: usize = 7;

    /// A naive implementation of the definitions at the top of this file.
    struct Rules<'a>(&'a Definition, &'a [StepState]);

    impl Rules<'_> {
        fn is_ready(&self, number: usize) -> bool {
            let step = &self.0.steps[number];
            let is_settled = |parent: &usize| self.is_ready(*parent) && self.1[*parent].status.has_ended();
            let has_won = |parent: &usize| is_settled(parent) && self.1[*parent].status == Completed;
            step.depends_on.iter().all(is_settled) || (step.joins_any && step.depends_on.iter().any(has_won))
        }

        fn is_needed(&self, number: usize) -> bool {
            let depends = |other: &usize| self.0.steps[*other].depends_on.contains(&number);
            let is_decided = |other: usize| self.0.steps[other].joins_any && self.1[other].status != Pending;
            let mut dependents = (0..STEPS).filter(depends).peekable();
            dependents.peek().is_none() || dependents.any(|other| self.is_needed(other) && !is_decided(other))
        }

        fn those(&self, holds: impl Fn(usize, StepStatus) -> bool) -> Vec<usize> {
            let sorted = self.0.sorted.iter().copied();
            sorted.filter(|&number| holds(number, self.1[number].status)).collect()
        }
    }

    proptest! {
        #[test]
        fn incremental_updates_match_the_definitions(
            shape in vec((any::<u8>(), any::<bool>()), STEPS),
            rounds in vec(vec((0..STEPS, select(vec![Pending, Running, Completed, Failed])), 0..5), 1..20),
        ) {
            let steps = shape.iter().enumerate().map(|(number, (parents, joins_any))| {
                let parents = (number + 1..STEPS).filter(|parent| (parents >> parent) & 1 == 1);
                json!({ "id": format!("s{number}"), "type": "wait", "for": 1, "join": if *joins_any { "any" } else { "all" },
                    "depends_on": parents.map(|parent| format!("s{parent}")).collect::<Vec<_>>() })
            });
            let definition = Definition::new(&json!({ "id": "x", "steps": steps.collect::<Vec<_>>() }).into()).unwrap();
            let (mut graph, mut states) = (Graph::new(&definition), vec![StepState::default(); STEPS]);
            graph.update(&definition, &states, (0..STEPS).collect());
            for changes in rounds {
                for &(number, status) in &changes {
                    states[number].status = status;
                }
                graph.update(&definition, &states, changes.iter().map(|change| change.0).collect());
                let rules = Rules(&definition, &states);
                let ready = rules.those(|number, status| rules.is_ready(number) && status == Pending);
                let losers = rules.those(|number, status| !rules.is_needed(number) && !status.has_ended());
                let failed = rules.those(|number, status| rules.is_needed(number) && status == Failed);
                prop_assert_eq!(graph.ready.iter().collect::<Vec<_>>(), ready);
                prop_assert_eq!(graph.losers.iter().collect::<Vec<_>>(), losers);
                prop_assert_eq!(graph.failed.first(), failed.into_iter().min());
            }
        }
    }
}
