//! The first pass over a document: the ids, types and dependencies of its steps.

use std::time::Duration;

use expr::Json;
use workflow_api::document::{STEP_ID_MAX, STEPS_MAX, StepType};

use super::fields::{Fields, quoted, suggestion};
use super::findings::Result;
use super::names::{check_step, misspells};
use crate::graph::Graph;
use crate::read::Pointer;

/// Stands in for a step that is not an object.
static NO_STEP: Json = Json::Object(std::collections::BTreeMap::new());
/// Most steps of a cycle that an error names.
const CYCLE_SHOWN_MAX: usize = 10;
/// The default timeout of a workflow, and of a wait for an event or a person.
pub(super) const TIMEOUT_DEFAULT: Duration = Duration::from_hours(30 * 24);
/// The names that only the expressions of an item have.
pub(super) const ITEM_NAMES: [&str; 2] = ["item", "index"];

/// What the parts of a document need to know about the whole.
#[derive(Clone)]
pub(super) struct Outline<'a> {
    /// The id and version of the document.
    pub(super) definition: (String, String),
    pub(super) ids: Vec<&'a str>,
    /// `None` if it has `steps`, or if an error about it has been recorded.
    pub(super) types: Vec<Option<StepType>>,
    pub(super) depends_on: Vec<Vec<usize>>,
    /// The steps whose dependencies have an error.
    doubtful: Vec<usize>,
    pub(super) graph: Graph,
    /// The names that expressions may use. The first is `result`, which exists only once a step has one.
    pub(super) names: Vec<String>,
    pub(super) timeout: Duration,
    /// Whether an event starts the workflow, and is its input.
    pub(super) has_trigger: bool,
    /// For each step, whether it has `for_each`.
    pub(super) has_items: Vec<bool>,
    /// For the steps of an item: the outline around them, and the index of their `for_each` in it.
    pub(super) outer: Option<(&'a Outline<'a>, usize)>,
}

/// The fields of each step, with its id if it has one.
pub(super) fn step_fields<'a>(document: &Fields<'a>) -> Result<Vec<Fields<'a>>> {
    let items = match document.get("steps") {
        Some(Json::Array(items)) => items,
        Some(other) => return Err(document.unexpected("steps", other, "a list of steps")),
        None => return Err(document.missing("steps", "a list of steps")),
    };
    if !(1..=STEPS_MAX).contains(&items.len()) {
        return Err(document.invalid("steps", format!("{} steps; expected 1 to {STEPS_MAX}", items.len())));
    }
    let mut steps: Vec<Fields<'a>> = Vec::with_capacity(items.len());
    for (number, item) in items.iter().enumerate() {
        let field = format!("steps[{number}]");
        let Ok(mut step) = document.nested(&field, item) else {
            steps.push(document.nested(&field, &NO_STEP)?);
            continue;
        };
        let expected = format!("1 to {STEP_ID_MAX} letters, digits and _");
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
        if let Ok(id) = step.required("id", &expected) {
            if id.is_empty() || id.len() > STEP_ID_MAX || !id.bytes().all(is_plain) {
                step.invalid("id", format!("{}; expected {expected}", quoted(id)));
            } else if steps.iter().any(|other| other.step == Some(id)) {
                step.invalid("id", format!("{id:?} appears twice"));
            }
            step.step = Some(id).filter(|id| id.len() <= STEP_ID_MAX);
        }
        steps.push(step);
    }
    Ok(steps)
}

impl<'a> Outline<'a> {
    pub(super) fn new(document: &Fields<'a>, steps: &[Fields<'a>]) -> Self {
        let ids: Vec<&str> = steps.iter().map(|step| step.step.unwrap_or_default()).collect();
        let (mut types, mut depends_on, mut doubtful) = (Vec::new(), Vec::new(), Vec::new());
        for (number, step) in steps.iter().enumerate() {
            types.push(check_step(step));
            let errors_before = step.error_count();
            depends_on.push(dependencies(step, &ids));
            if step.error_count() > errors_before || misspells(step, "depends_on") {
                doubtful.push(number);
            }
        }
        let (graph, cycles) = Graph::new(&depends_on);
        for cycle in cycles {
            let shown = cycle.iter().skip(1).take(CYCLE_SHOWN_MAX);
            let through: Vec<String> = shown.map(|step| quoted(ids[*step])).collect();
            let joint = if through.is_empty() { "" } else { " through " };
            let issue = format!("{:?} waits for itself{joint}{}", ids[cycle[0]], through.join(", "));
            steps[cycle[0]].invalid("depends_on", issue);
            doubtful.extend(cycle);
        }
        let names = ["result", "input", "workflow", expr::NOW].map(str::to_owned).into_iter();
        let named = steps.iter().filter_map(|step| step.step);
        Self {
            names: names.chain(named.map(|id| format!("steps.{id}"))).collect(),
            ids,
            types,
            depends_on,
            doubtful,
            graph,
            timeout: document.duration("timeout").ok().flatten().unwrap_or(TIMEOUT_DEFAULT),
            has_trigger: document.get("trigger").is_some(),
            has_items: steps.iter().map(|step| step.get("for_each").is_some() || misspells(step, "for_each")).collect(),
            outer: None,
            definition: Default::default(),
        }
    }

    /// False if an error hides which steps come before this one. Findings about the order would then only repeat that error.
    pub(super) fn knows_ancestors(&self, step: usize) -> bool {
        let affects = |other: &usize| *other == step || self.graph.depends(step, *other);
        !self.doubtful.iter().any(affects)
    }

    /// The outline of the `steps` in `fields`, which are those of the step `number` of `outer`.
    pub(super) fn of_items(fields: &Fields<'a>, steps: &[Fields<'a>], outer: &'a Self, number: usize) -> Self {
        let inner = Self::new(fields, steps);
        for (step, id) in steps.iter().zip(&inner.ids) {
            if !id.is_empty() && outer.ids.contains(id) {
                step.invalid("id", format!("{id:?} appears twice, inside and outside this for_each"));
            }
        }
        let mut names = outer.with_item_names().names;
        names.extend(inner.ids.iter().map(|id| format!("steps.{id}")));
        Self {
            definition: outer.definition.clone(),
            names,
            timeout: fields.get("timeout").map_or(outer.timeout, |_| inner.timeout),
            has_trigger: outer.has_trigger,
            outer: Some((outer, number)),
            ..inner
        }
    }

    /// The outline of an item that runs only the step `number`.
    pub(super) fn of_repeated_step(&'a self, number: usize) -> Self {
        Self {
            ids: vec![self.ids[number]],
            types: vec![self.types[number]],
            depends_on: vec![Vec::new()],
            doubtful: Vec::new(),
            graph: Graph::single(),
            has_items: vec![false],
            outer: Some((self, number)),
            ..self.with_item_names()
        }
    }

    pub(super) fn with_item_names(&self) -> Self {
        let mut outline = self.clone();
        outline.names.splice(1..1, ITEM_NAMES.map(str::to_owned));
        outline
    }
}

/// The indexes of the steps that a step depends on, as far as they exist.
fn dependencies(step: &Fields<'_>, ids: &[&str]) -> Vec<usize> {
    let mut parents = Vec::new();
    let names = step.strings("depends_on", "a list of step ids").ok().flatten();
    for name in names.into_iter().flatten().take_while(|_| !step.has_enough_errors()) {
        match ids.iter().position(|id| *id == name) {
            Some(parent) if parents.contains(&parent) => {}
            Some(parent) => parents.push(parent),
            None => {
                let issue = format!("there is no step {}{}", quoted(name), suggestion(name, ids));
                step.pointing(Pointer::word(name)).invalid("depends_on", issue);
            }
        }
    }
    parents
}
