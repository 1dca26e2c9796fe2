//! Reads the steps that start workflows of their own: `for_each`, and `type: workflow`.

use std::sync::Arc;

use api_common::checks::is_line;
use expr::{Condition, Json, Template};
use workflow_api::DefinitionId;
use workflow_api::document::{ITEMS_MAX, PARALLEL_DEFAULT, PARALLEL_MAX, STEPS_MAX, VERSION_MAX};

use super::expressions::{Expressions, Moment, fixed_text};
use super::fields::Fields;
use super::findings::{Reported, Result, all};
use super::outline::{Outline, step_fields};
use super::{inputs, step};
use crate::definition::{ChildWorkflow, Definition, ForEach, Item, Kind, Referent, Step};
use crate::inputs::Inputs;

/// The names that only the expressions of an item have.
pub(super) const ITEM_NAMES: [&str; 2] = ["item", "index"];

/// Reads a step with `for_each`.
pub(super) fn for_each(fields: &Fields<'_>, outline: &Outline<'_>, number: usize) -> Result<Kind> {
    if outline.outer.is_some() {
        let issue = "cannot stand inside another for_each; put it into a workflow, and start that with type: workflow";
        return Err(fields.invalid("for_each", issue));
    }
    let list = list(fields, outline, number);
    fields.context.item.replace(inputs::item(fields));
    let max_parallel = fields.typed("max_parallel", &format!("a number from 1 to {PARALLEL_MAX}"), |json| {
        let count = usize::try_from(json.as_u64()?).ok()?;
        (1..=PARALLEL_MAX).contains(&count).then_some(count)
    });
    let condition = condition(fields, outline, number, true);
    let is_one_step = fields.get("steps").is_none();
    let (inner, steps): (_, Result<Vec<Step>>) = if is_one_step {
        let inner = outline.of_repeated_step(number);
        let step = step::repeated(fields, &inner);
        (inner, all([step]))
    } else {
        let nested = step_fields(fields)?;
        let inner = Outline::of_items(fields, &nested, outline, number);
        let steps = nested.iter().enumerate();
        let steps = all(steps.map(|(number, fields)| step::parse(fields, &inner, number)));
        (inner, steps)
    };
    let output = output(fields, &inner);
    let body = Definition {
        id: inner.definition.0.into(),
        version: inner.definition.1,
        status: None,
        timeout: inner.timeout,
        inputs: Inputs::default(),
        steps: steps?,
        output: output?,
        item: Some(Item {
            condition: condition?,
            is_one_step,
        }),
        sorted: inner.graph.sorted,
        references: Vec::new(),
        trigger: None,
        schedule: None,
        business_key: None,
        data_subject: None,
        warnings: Vec::new(),
    };
    Ok(Kind::ForEach(Box::new(ForEach {
        list: list?,
        max_parallel: max_parallel?.unwrap_or(PARALLEL_DEFAULT),
        body: Arc::new(body),
    })))
}

/// The condition of a step with `for_each`: that of each item if it reads the item, or else that of the whole step.
pub(super) fn condition(
    fields: &Fields<'_>,
    outline: &Outline<'_>,
    step: usize,
    of_item: bool,
) -> Result<Option<Condition>> {
    let expressions = Expressions {
        fields,
        outline: &outline.with_item_names(),
        step,
        moment: Moment::Start,
    };
    let condition = expressions.condition("condition")?;
    Ok(condition.filter(|condition| reads_item(condition) == of_item))
}

fn list(fields: &Fields<'_>, outline: &Outline<'_>, step: usize) -> Result<Template> {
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
        other => return Err(fields.unexpected("for_each", other, expected)),
    }
    let expressions = Expressions {
        fields,
        outline,
        step,
        moment: Moment::Start,
    };
    expressions.template("for_each", json)
}

fn reads_item(condition: &Condition) -> bool {
    let is_of_item = |name: &String| ITEM_NAMES.contains(&name.as_str());
    let paths = condition.paths();
    paths.iter().any(|path| path.segments().first().is_some_and(is_of_item))
}

/// Reads the `output` of a document or of an item, whose steps are those of `outline`.
pub(super) fn output(fields: &Fields<'_>, outline: &Outline<'_>) -> Result<Option<Template>> {
    let expressions = Expressions {
        fields,
        outline,
        step: 0,
        moment: Moment::End,
    };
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
    Ok(Kind::Workflow(Box::new(ChildWorkflow {
        id,
        version,
        input: input?,
        timeout: timeout?,
    })))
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
