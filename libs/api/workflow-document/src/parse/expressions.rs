//! Compiles the expressions of a step, and finds those that read a value that is never there, or only by chance.

use expr::{Condition, Json, Path, Template};
use workflow_api::StepStatus;
use workflow_api::document::StepType;

use super::compile::{self, Site};
use super::fields::{Fields, quoted, suggestion};
use super::findings::Result;
use super::outline::Outline;
use crate::inputs::OF_EVENT;
use crate::read::Pointer;

/// The fields of `steps.ID`, and of the result of a human task.
const OF_STEP: &[&str] = &["result", "output", "status", "error"];
const OF_DECISION: &[&str] = &["decision", "by", "data"];

/// When an expression is evaluated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    /// Before the step has a result.
    Start,
    /// With the step's result, before the step ends.
    Result,
    /// After all steps have ended, so any of them may be read.
    Undo,
    /// When the workflow completes. `result` is not that of a step.
    End,
}

/// The expressions in some fields of a step.
pub(super) struct Expressions<'a> {
    pub(super) fields: &'a Fields<'a>,
    pub(super) outline: &'a Outline<'a>,
    pub(super) step: usize,
    pub(super) moment: Moment,
}

impl Expressions<'_> {
    fn names(&self) -> Vec<&str> {
        let skipped = usize::from(self.moment == Moment::Start);
        self.outline.names.iter().skip(skipped).map(String::as_str).collect()
    }

    pub(super) fn condition(&self, field: &str) -> Result<Option<Condition>> {
        let check_path = |site: &Site<'_>, path: &Path| self.check_path(site, path);
        let condition = compile::condition(self.fields, field, &self.names(), &check_path);
        let text = self.fields.get(field).and_then(Json::as_str).unwrap_or_default();
        let known: Vec<&str> = StepStatus::ALL.iter().map(|status| status.name()).collect();
        for status in compared_statuses(text).filter(|status| !known.contains(status)) {
            let hint = suggestion(status, &known);
            let issue = format!("compares with {}, which is never the status of a step{hint}", quoted(status));
            self.fields.pointing(Pointer::word(status)).warn(field, issue);
        }
        condition
    }

    pub(super) fn template(&self, field: &str, json: &Json) -> Result<Template> {
        let check_path = |site: &Site<'_>, path: &Path| self.check_path(site, path);
        let template = compile::template(self.fields, field, json, &self.names(), &check_path)?;
        if let Some(text) = unfilled(json) {
            let issue = format!("has {}, which is sent literally; only ${{…}} in a value is filled in", quoted(text));
            self.fields.warn(field, issue);
        }
        Ok(template)
    }

    /// Reads a template of a text. A number is treated as its digits.
    pub(super) fn text(&self, field: &str) -> Result<Option<Template>> {
        let text = self.fields.typed(field, "a text", |json| match json {
            Json::String(text) if !text.is_empty() => Some(text.as_str()),
            Json::Number(number) => Some(number.as_str()),
            _ => None,
        })?;
        text.map(|text| self.template(field, &text.into())).transpose()
    }

    fn check_path(&self, site: &Site<'_>, path: &Path) {
        let all = path.segments();
        let segments: Vec<&str> = all.iter().map(String::as_str).collect();
        let issue = match segments.as_slice() {
            ["input", ..] => return check_input(site, path, self.outline.has_trigger),
            ["item", ..] => return check_item(site, all),
            ["steps", id, rest @ ..] => return self.check_step(site, all, id, rest),
            ["result", ..] if self.moment == Moment::End => None,
            ["workflow", name, ..] => unknown_field("workflow", name, &["id", "scheduled_at"]),
            ["result", name, ..] if self.outline.types[self.step] == Some(StepType::HumanTask) => {
                unknown_field("result", name, OF_DECISION)
            }
            _ => None,
        };
        if let Some(issue) = issue {
            site.reject(&all[..2], issue);
        }
    }

    /// Checks a path that begins with `steps.ID` and continues with `rest`.
    fn check_step(&self, site: &Site<'_>, path: &[String], id: &str, rest: &[&str]) {
        let Outline { ids, types, graph, .. } = self.outline;
        let reject = |length: usize, issue: String| site.reject(&path[..length], issue);
        let Some(other) = ids.iter().position(|known| *known == id) else {
            if let Some((outline, step)) = self.outline.outer {
                let (fields, moment) = (self.fields, Moment::Start);
                let outer = Expressions { fields, outline, step, moment };
                return outer.check_step_from_item(site, path, id, rest);
            }
            let (id, hint) = (quoted(id), suggestion(id, ids));
            return reject(2, format!("reads the step {id}, which does not exist{hint}"));
        };
        let misspelt = match (rest, types[other]) {
            (["result" | "output", name, ..], _) if self.outline.has_items[other] => {
                let issue = format!("reads the field {} of the result of {id:?}, which is a list", quoted(name));
                name.parse::<i64>().is_err().then_some((4, issue))
            }
            (["result" | "output", name, ..], Some(StepType::HumanTask)) => {
                unknown_field(&format!("steps.{id}.result"), name, OF_DECISION).map(|issue| (4, issue))
            }
            (["result" | "output", ..], Some(StepType::Wait)) => {
                Some((3, format!("reads the result of {id:?}, but a wait has none")))
            }
            ([name @ ("status" | "error"), _, ..], _) => {
                Some((4, format!("reads a field of steps.{id}.{name}, which is a text")))
            }
            ([name, ..], _) => unknown_field(&format!("steps.{id}"), name, OF_STEP).map(|issue| (3, issue)),
            ([], _) => None,
        };
        if let Some((length, issue)) = misspelt {
            return reject(length, issue);
        }
        if matches!(self.moment, Moment::Undo | Moment::End) || graph.depends(self.step, other) {
            return;
        }
        if other == self.step {
            let issue =
                format!("reads steps.{id} before that step has ended; until and expect have its result as \"result\"");
            return reject(2, issue);
        }
        if !self.outline.knows_ancestors(self.step) {
            return;
        }
        if graph.depends(other, self.step) {
            return reject(2, format!("reads the step {id:?}, which runs only after this one"));
        }
        let issue = format!("reads the step {id:?}, which may not have ended by then; add it to depends_on");
        site.warn(&path[..2], issue);
    }

    /// Checks a path that an item of this step reads. Items see the outer steps as they were when their `for_each` started.
    fn check_step_from_item(&self, site: &Site<'_>, path: &[String], id: &str, rest: &[&str]) {
        let other = self.outline.ids.iter().position(|known| *known == id);
        let is_unseen = other.is_some_and(|other| !self.outline.graph.depends(self.step, other));
        if is_unseen && self.outline.knows_ancestors(self.step) {
            let issue = format!("reads the step {id:?}, but items see only the steps that their for_each depends on");
            return site.reject(&path[..2], issue);
        }
        self.check_step(site, path, id, rest);
    }
}

/// Checks a path that begins with `input`.
pub(super) fn check_input(site: &Site<'_>, path: &Path, has_trigger: bool) {
    let (context, segments) = (site.fields.context, path.segments());
    context.input_paths.borrow_mut().insert(path.clone());
    if let Some(shape) = context.input.get() {
        let is_of_event = has_trigger && segments.get(1).is_some_and(|name| OF_EVENT.contains(&name.as_str()));
        match shape.follow(segments) {
            Err((wrong, issue)) if wrong > 1 || !is_of_event => site.reject(&segments[..=wrong], issue),
            _ => {}
        }
    } else if let Some(issue) = check_event_input(segments).filter(|_| has_trigger) {
        // A request may start the definition too, with any input.
        site.warn(&segments[..2], format!("{issue}, as long as the trigger starts the workflow"));
    }
}

fn check_item(site: &Site<'_>, path: &[String]) {
    let item = site.fields.context.item.borrow();
    if let Some(Err((wrong, issue))) = item.as_ref().map(|shape| shape.follow(path)) {
        site.reject(&path[..=wrong], issue);
    }
}

/// Checks a path in the condition of a trigger, whose input is the event without defaults.
pub(super) fn check_trigger_path(site: &Site<'_>, path: &Path) {
    match check_event_input(path.segments()) {
        Some(issue) => site.reject(&path.segments()[..2], issue),
        None => check_input(site, path, true),
    }
}

/// The texts in `steps.ID.status == '…'` and `steps.ID.status != '…'`. Other forms of comparison are not found.
fn compared_statuses(condition: &str) -> impl Iterator<Item = &str> {
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    condition.match_indices("steps.").filter_map(move |(at, root)| {
        if condition[..at].ends_with(|letter: char| letter == '.' || is_in_name(letter)) {
            return None;
        }
        let rest = condition[at + root.len()..].trim_start_matches(is_in_name);
        let rest = rest.strip_prefix(".status")?.trim_start();
        let rest = rest.strip_prefix("==").or_else(|| rest.strip_prefix("!="))?.trim_start();
        let quote = rest.chars().next().filter(|letter| matches!(letter, '\'' | '"'))?;
        rest[1..].split(quote).next()
    })
}

/// What is wrong with a path, if the input is an event.
fn check_event_input(segments: &[String]) -> Option<String> {
    match segments {
        [input, name, ..] if input == "input" => unknown_field("input", name, OF_EVENT),
        _ => None,
    }
}

/// What is wrong with reading `name` of an object that has only the `known` fields.
fn unknown_field(object: &str, name: &str, known: &[&str]) -> Option<String> {
    if known.contains(&name) {
        return None;
    }
    let (path, hint) = (quoted(&format!("{object}.{name}")), suggestion(name, known));
    Some(format!("reads {path}, but {object} has only {}{hint}", known.join(", ")))
}

/// The first text that looks like an expression but is none: a name with `${`, or a value in another syntax.
fn unfilled(json: &Json) -> Option<&str> {
    match json {
        Json::String(text) => {
            let fixed = fixed_text(text);
            let is_marked = |root: &&str| {
                let mut before = fixed.match_indices(root).map(|(at, _)| fixed[..at].trim_end());
                before.any(|before| ["{", "$", "$(", "$."].iter().any(|mark| before.ends_with(mark)))
            };
            let is_meant =
                fixed.starts_with("steps.") || ["input.", "steps.", "result.", "workflow."].iter().any(is_marked);
            is_meant.then_some(text.as_str())
        }
        Json::Array(items) => items.iter().find_map(unfilled),
        Json::Object(fields) => {
            let name = fields.keys().map(String::as_str).find(|name| name.contains("${"));
            name.or_else(|| fields.values().find_map(unfilled))
        }
        _ => None,
    }
}

/// A template's text with `_` in place of each `${…}`.
pub(super) fn fixed_text(text: &str) -> String {
    let (mut fixed, mut rest) = (String::new(), text);
    for (written, _) in compile::placeholders(text) {
        let (before, after) = rest.split_once(written).unwrap_or_default();
        fixed.extend([before, "_"]);
        rest = after;
    }
    fixed + rest
}
