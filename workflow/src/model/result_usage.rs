//! Finds the expressions of a document that read a step's result.

use clock::Timestamp;
use expr::{Condition, Path, Presence, Template};
use workflow_document::definition::{Call, Definition, Kind, Step, Time};

use super::state::State;

/// Whether the workflow, or perhaps its parent, cannot go on without a step's result.
pub(super) fn is_result_needed(definition: &Definition, state: &State, number: usize) -> bool {
    // Such a child returns all results, and does not know which its parent reads.
    (state.parent.is_some() && definition.output.is_none()) || is_result_read(definition, number)
}

/// Whether the document reads a step's result. The step's own undo does not count, because it may never run.
pub(super) fn is_result_read(definition: &Definition, number: usize) -> bool {
    let step = &definition.steps[number];
    let others = definition.steps.iter().filter(|other| other.id != step.id);
    let is_one_step = definition.item.as_ref().is_some_and(|item| item.is_one_step);
    let is_in_output = definition.output.iter().flat_map(Template::paths).any(|path| match path.segments() {
        // Here `result` holds the results of all steps, by id.
        [name, id, ..] if name == "result" && !is_one_step => id == step.id.as_str(),
        _ => is_own_result(&path, step),
    });
    let mut expected = step.expect.iter().flat_map(Condition::paths);
    is_in_output
        || expected.any(|path| is_own_result(&path, step))
        || others.flat_map(paths).any(|path| is_result_of(&path, step))
}

/// A value that a step's undo takes from any result, and that is empty. It may be why the service finds nothing to undo.
pub(super) fn empty_undo_value(definition: &Definition, state: &State, number: usize, now: Timestamp) -> Option<Path> {
    let (step, progress) = (&definition.steps[number], &state.steps[number]);
    let call = &step.kind.compensation()?.call;
    // A default may stand in for a value that the service did return.
    let mut paths = templates_of(call).flat_map(Template::paths);
    if progress.has_lost_result
        && let Some(path) = paths.find(|path| is_own_result(path, step))
    {
        return Some(path);
    }
    let values = state.values(definition).at(now.as_millis()).with("result", &progress.result);
    templates_of(call)
        .flat_map(|template| template.reads(&values).result.unwrap_or_default())
        .filter(|read| read.presence != Presence::Present)
        .map(|read| read.path)
        .find(|path| is_own_result(path, step) || definition.steps.iter().any(|other| is_result_of(path, other)))
}

/// Whether a path in one of the step's own expressions may lead into its result.
pub(super) fn is_own_result(path: &Path, step: &Step) -> bool {
    path.segments()[0] == "result" || is_result_of(path, step)
}

/// Whether a path may lead into `steps.ID.result`.
fn is_result_of(path: &Path, step: &Step) -> bool {
    let segment = |index: usize| path.segments().get(index).map(String::as_str);
    segment(0) == Some("steps")
        && segment(1).is_none_or(|id| id == step.id.as_str())
        && matches!(segment(2), None | Some("result" | "output"))
}

/// The templates of a request.
pub(super) fn templates_of(call: &Call) -> impl Iterator<Item = &Template> {
    let headers = call.headers.iter().map(|(_, template)| template);
    [&call.path].into_iter().chain(&call.parameters).chain(headers)
}

/// All data that a step reads.
fn paths(step: &Step) -> Vec<Path> {
    let mut conditions: Vec<&Condition> = step.condition.iter().chain(&step.expect).collect();
    let (mut templates, mut found) = (Vec::<&Template>::new(), Vec::new());
    match &step.kind {
        Kind::Call(work) => {
            templates.extend(templates_of(&work.call));
            conditions.extend(work.until.iter().map(|until| &until.condition));
            if let Some(undo) = &work.compensate {
                templates.extend(templates_of(&undo.call));
                conditions.extend(&undo.condition);
            }
        }
        Kind::Wait(Time::After(_)) => {}
        Kind::Wait(Time::AfterComputed(time) | Time::At { at: time, .. }) => templates.push(time),
        Kind::Event { name, key, .. } => templates.extend(key.iter().chain([name])),
        Kind::HumanTask { question, .. } => templates.extend(question),
        Kind::Workflow(child) => templates.push(&child.input),
        Kind::ForEach(each) => {
            templates.extend(each.body.output.iter().chain([&each.list]));
            conditions.extend(each.body.item.iter().flat_map(|item| &item.condition));
            found.extend(each.body.steps.iter().flat_map(paths));
        }
    }
    found.extend(conditions.into_iter().flat_map(Condition::paths));
    found.extend(templates.into_iter().flat_map(Template::paths));
    found
}
