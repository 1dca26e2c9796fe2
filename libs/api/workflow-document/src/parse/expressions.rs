//! Compiles the expressions of a step, and finds those that read a value that is never there, or only by chance.

use error::Result;
use expr::{Condition, Json, Path, Template};
use workflow_api::StepStatus;
use workflow_api::document::StepType;

use super::fields::{Fields, quoted, suggestion};
use super::outline::Outline;
use crate::definition::Source;

/// The fields of `steps.ID`, of the result of a human task, and of the input that a trigger gives.
const OF_STEP: &[&str] = &["result", "output", "status"];
const OF_DECISION: &[&str] = &["decision", "by", "data"];
const OF_EVENT: &[&str] = &["id", "event", "key", "data"];

/// When an expression is evaluated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    /// Before the step has a result.
    Start,
    /// With the step's result, before the step ends.
    Result,
    /// After all steps have ended, so any of them may be read.
    Undo,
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
        let condition = compile_condition(self.fields, field, &self.names())?;
        for path in condition.iter().flat_map(Condition::paths) {
            self.check_path(field, &path)?;
        }
        let text = self.fields.get(field).and_then(Json::as_str).unwrap_or_default();
        let known: Vec<&str> = StepStatus::ALL.iter().map(|status| status.name()).collect();
        for status in compared_statuses(text).filter(|status| !known.contains(status)) {
            let (hint, status) = (suggestion(status, &known), quoted(status));
            self.fields.warn(
                field,
                format!("compares with {status}, which is never the status of a step{hint}"),
            );
        }
        Ok(condition)
    }

    pub(super) fn template(&self, field: &str, json: &Json) -> Result<Template> {
        let template = match self.fields.source() {
            Source::Stored => Template::stored(json),
            _ => Template::from_json(json, &self.names()).map_err(|error| self.fields.invalid(field, error))?,
        };
        if let Some(defect) = template.defect() {
            self.fields.warn(field, format!("cannot be evaluated: {defect}"));
        }
        for path in template.paths() {
            self.check_path(field, &path)?;
        }
        if let Some(text) = unfilled(json) {
            let issue = format!(
                "has {}, which is sent as it stands; only ${{…}} in a value is filled in",
                quoted(text)
            );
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

    fn check_path(&self, field: &str, path: &Path) -> Result<()> {
        let segments: Vec<&str> = path.segments().iter().map(String::as_str).collect();
        let issue = match segments.as_slice() {
            ["steps", id, rest @ ..] => return self.check_step(field, id, rest),
            ["workflow", name, ..] => unknown_field("workflow", name, &["id"]),
            ["result", name, ..] if self.outline.types[self.step] == StepType::HumanTask => {
                unknown_field("result", name, OF_DECISION)
            }
            _ => None,
        };
        // A request may start the definition too, with any input.
        if let Some(issue) = check_event_input(path.segments()).filter(|_| self.outline.has_trigger) {
            self.fields
                .warn(field, format!("{issue}, as long as the trigger starts the workflow"));
        }
        issue.map_or(Ok(()), |issue| self.fields.reject(field, issue))
    }

    /// Checks a path that begins with `steps.ID` and continues with `rest`.
    fn check_step(&self, field: &str, id: &str, rest: &[&str]) -> Result<()> {
        let Outline { ids, types, graph, .. } = self.outline;
        let Some(other) = ids.iter().position(|known| *known == id) else {
            let issue = format!(
                "reads the step {}, which does not exist{}",
                quoted(id),
                suggestion(id, ids)
            );
            return self.fields.reject(field, issue);
        };
        let misspelt = match (rest, types[other]) {
            (["result" | "output", name, ..], StepType::HumanTask) => {
                unknown_field(&format!("steps.{id}.result"), name, OF_DECISION)
            }
            (["result" | "output", ..], StepType::Wait) => {
                Some(format!("reads the result of {id:?}, but a wait has none"))
            }
            (["status", _, ..], _) => Some(format!("reads a field of steps.{id}.status, which is a text")),
            ([name, ..], _) => unknown_field(&format!("steps.{id}"), name, OF_STEP),
            ([], _) => None,
        };
        if let Some(issue) = misspelt {
            return self.fields.reject(field, issue);
        }
        if self.moment == Moment::Undo || graph.depends(self.step, other) {
            return Ok(());
        }
        if other == self.step {
            let issue =
                format!("reads steps.{id} before that step has ended; until and expect have its result as \"result\"");
            return self.fields.reject(field, issue);
        }
        if graph.depends(other, self.step) {
            return self
                .fields
                .reject(field, format!("reads the step {id:?}, which runs only after this one"));
        }
        let issue = format!("reads the step {id:?}, which may not have ended by then; add it to depends_on");
        self.fields.warn(field, issue);
        Ok(())
    }
}

/// Compiles the condition in `field`, which may use `names`.
pub(super) fn compile_condition(fields: &Fields<'_>, field: &str, names: &[&str]) -> Result<Option<Condition>> {
    let Some(text) = fields.typed(field, "an expression in a text", Json::as_str)? else {
        return Ok(None);
    };
    let condition = match fields.source() {
        Source::Stored => Condition::stored(text),
        _ => {
            Condition::new(text, names).map_err(|error| fields.invalid(field, format!("{}: {error}", quoted(text))))?
        }
    };
    if let Some(defect) = condition.defect() {
        fields.warn(field, format!("cannot be evaluated: {defect}"));
    } else if text.contains("${") {
        fields.warn(
            field,
            "has ${…}, which is not filled in here; write the expression without it",
        );
    }
    Ok(Some(condition))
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
        let rest = rest
            .strip_prefix("==")
            .or_else(|| rest.strip_prefix("!="))?
            .trim_start();
        let quote = rest.chars().next().filter(|letter| matches!(letter, '\'' | '"'))?;
        rest[1..].split(quote).next()
    })
}

/// What is wrong with a path, if the input is an event.
pub(super) fn check_event_input(segments: &[String]) -> Option<String> {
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
    Some(format!(
        "reads {path}, but {object} has only {}{hint}",
        known.join(", ")
    ))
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
    let (mut fixed, mut depth) = (String::new(), 0_usize);
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '$' if depth == 0 && letters.next_if_eq(&'{').is_some() => {
                fixed.push('_');
                depth = 1;
            }
            _ if depth == 0 => fixed.push(letter),
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
    }
    fixed
}
