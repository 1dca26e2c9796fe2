//! Reads the fields of steps that start workflows of their own: `for_each`, and `type: workflow`.

use api_common::checks::is_line;
use expr::{Condition, Json, Template};
use workflow_api::DefinitionId;
use workflow_api::document::{ITEMS_MAX, STEPS_MAX, VERSION_MAX};

use super::expressions::{Expressions, Moment, fixed_text};
use super::fields::Fields;
use super::findings::{Reported, Result};
use super::outline::{ITEM_NAMES, Outline};
use crate::definition::{ChildWorkflow, Kind, Referent};
use crate::wording::padded;

/// The condition of a step with `for_each`: that of each item if it reads the item, or else that of the whole step.
pub(super) fn condition(
    fields: &Fields<'_>,
    outline: &Outline<'_>,
    step: usize,
    of_item: bool,
) -> Result<Option<Condition>> {
    let expressions = Expressions { fields, outline: &outline.with_item_names(), step, moment: Moment::Start };
    let condition = expressions.condition("condition")?;
    Ok(condition.filter(|condition| reads_item(condition) == of_item))
}

pub(super) fn list(fields: &Fields<'_>, outline: &Outline<'_>, step: usize) -> Result<Template> {
    let expected = "a list, or an expression such as ${input.parcels}";
    // If it is missing, its misspelling has been reported.
    let json = fields.get("for_each").ok_or(Reported)?;
    match json {
        Json::Array(items) if items.len() > ITEMS_MAX => {
            let issue = format!("{} items; expected at most {ITEMS_MAX}", items.len());
            return Err(fields.invalid("for_each", issue));
        }
        Json::Array(_) => {}
        Json::String(text) if text.starts_with("${") && fixed_text(text) == "_" => {}
        Json::String(text) if text.contains("${") && fixed_text(text).trim() == "_" => {
            return Err(fields.invalid("for_each", padded(text)));
        }
        other => return Err(fields.unexpected("for_each", other, expected)),
    }
    let expressions = Expressions { fields, outline, step, moment: Moment::Start };
    expressions.template("for_each", json)
}

fn reads_item(condition: &Condition) -> bool {
    let is_of_item = |name: &String| ITEM_NAMES.contains(&name.as_str());
    let paths = condition.paths();
    paths.iter().any(|path| path.segments().first().is_some_and(is_of_item))
}

/// Reads the `output` of a document or of an item, whose steps are those of `outline`.
pub(super) fn output(fields: &Fields<'_>, outline: &Outline<'_>) -> Result<Option<Template>> {
    let expressions = Expressions { fields, outline, step: 0, moment: Moment::End };
    let json = fields.get("output");
    json.map(|json| expressions.template("output", json)).transpose()
}

pub(super) fn workflow(expressions: &Expressions<'_>) -> Result<Kind> {
    let fields = expressions.fields;
    let id = fields.required("workflow", "the id of a stored definition");
    let id = id.and_then(|id| fields.name("workflow", id));
    let version = fields.typed("version", "a fixed text such as 1.0", |json| {
        let text = match json {
            Json::Number(number) => number.as_str(),
            other => other.as_str()?,
        };
        (is_line(text, VERSION_MAX) && !text.contains("${")).then(|| text.to_owned())
    });
    let input = expressions.template("input", fields.get("input").unwrap_or(&Json::Null));
    let timeout = fields.duration("timeout");
    let (id, version) = (DefinitionId::from(id?), version?);
    fields.refer("workflow", Referent::Workflow(id.clone(), version.clone()));
    Ok(Kind::Workflow(Box::new(ChildWorkflow { id, version, input: input?, timeout: timeout? })))
}

/// The steps inside a `for_each` count towards the limit of their document.
pub(super) fn check_step_count(document: &Fields<'_>, steps: &[Fields<'_>]) -> Result<()> {
    let nested = steps.iter().filter_map(|step| step.get("steps")?.as_array());
    let count = steps.len() + nested.map(|steps| steps.len()).sum::<usize>();
    if count > STEPS_MAX {
        let issue = format!("{count} steps with those inside for_each; expected 1 to {STEPS_MAX}");
        return Err(document.invalid("steps", issue));
    }
    Ok(())
}
