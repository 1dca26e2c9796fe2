//! The first pass over a document: the ids, types and dependencies of its steps.

use std::time::Duration;

use error::Result;
use expr::Json;
use workflow_api::document::{STEP_ID_MAX, STEPS_MAX, StepType};

use super::fields::{Fields, quoted, suggestion};
use super::names::check_step;
use crate::graph::{Cycle, Graph};

/// The default timeout of a workflow, and of a wait for an event or a person.
pub(super) const TIMEOUT_DEFAULT: Duration = Duration::from_hours(30 * 24);

/// What the parts of a document need to know about the whole.
pub(super) struct Outline<'a> {
    pub(super) ids: Vec<&'a str>,
    pub(super) types: Vec<StepType>,
    pub(super) depends_on: Vec<Vec<usize>>,
    pub(super) graph: Graph,
    /// The names that expressions may use. The first is `result`, which exists only once a step has one.
    pub(super) names: Vec<String>,
    pub(super) timeout: Duration,
    /// Whether an event starts the workflow, and is its input.
    pub(super) has_trigger: bool,
}

/// The fields of each step. Its id is valid and unique.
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
        let mut step = document.nested(&format!("steps[{number}]"), item)?;
        let expected = format!("1 to {STEP_ID_MAX} letters, digits and _");
        let id = step.required("id", &expected)?;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
        if id.is_empty() || id.len() > STEP_ID_MAX || !id.bytes().all(is_plain) {
            return Err(step.invalid("id", format!("{}; expected {expected}", quoted(id))));
        }
        if steps.iter().any(|other| other.step == Some(id)) {
            return Err(step.invalid("id", format!("{id:?} is there twice")));
        }
        step.step = Some(id);
        steps.push(step);
    }
    Ok(steps)
}

impl<'a> Outline<'a> {
    pub(super) fn new(document: &Fields<'a>, steps: &[Fields<'a>]) -> Result<Self> {
        let ids: Vec<&str> = steps.iter().filter_map(|step| step.step).collect();
        let (mut types, mut depends_on) = (Vec::new(), Vec::new());
        for step in steps {
            let step_type = step.choice("type", StepType::ALL, StepType::name)?;
            check_step(step, step_type)?;
            types.push(step_type);
            depends_on.push(dependencies(step, &ids)?);
        }
        let graph = Graph::new(&depends_on)
            .map_err(|Cycle(step)| steps[step].invalid("depends_on", format!("{:?} waits for itself", ids[step])))?;
        let names = ["result", "input", "workflow"].map(str::to_owned).into_iter();
        Ok(Self {
            names: names.chain(ids.iter().map(|id| format!("steps.{id}"))).collect(),
            ids,
            types,
            depends_on,
            graph,
            timeout: document.duration("timeout")?.unwrap_or(TIMEOUT_DEFAULT),
            has_trigger: document.get("trigger").is_some(),
        })
    }
}

/// The indexes of the steps that a step depends on.
fn dependencies(step: &Fields<'_>, ids: &[&str]) -> Result<Vec<usize>> {
    let mut parents = Vec::new();
    for name in step.strings("depends_on", "a list of step ids")?.unwrap_or_default() {
        let Some(parent) = ids.iter().position(|id| *id == name) else {
            let issue = format!("there is no step {}{}", quoted(name), suggestion(name, ids));
            return Err(step.invalid("depends_on", issue));
        };
        if !parents.contains(&parent) {
            parents.push(parent);
        }
    }
    Ok(parents)
}
