//! Reads and checks workflow documents as users write them.
//!
//! Nothing in a document is ignored in silence. What has no effect is rejected if the workflow would then do more than its author
//! meant, or fail to undo something; otherwise it is a warning. A stored document always loads: what would be rejected becomes a
//! warning, and an expression that does not compile fails its step.
//!
//! - `fields`: typed access to the fields of an object, with errors that name step and field
//! - `findings`: collects errors and warnings
//! - `names`: which fields exist, and which misspellings are rejected
//! - `outline`: the ids, types and dependencies of all steps
//! - `step`, `action`, `events`, `inputs`, `keys`, `children`, `schedule`: the parts of a document
//! - `compile`: compiles expressions; `expressions`: checks what they read

mod action;
mod children;
mod compile;
mod events;
mod expressions;
mod fields;
mod findings;
mod headers;
mod inputs;
mod keys;
mod names;
mod outline;
mod retry;
mod schedule;
mod step;
mod synonyms;
#[cfg(test)]
mod tests;

use api_common::checks::{is_line, is_short};
use expr::Json;
use workflow_api::DefinitionStatus;
use workflow_api::document::{DESCRIPTION_MAX, VERSION_MAX};

use self::fields::{Context, Fields};
use self::findings::{Findings, Result, all};
use self::outline::{Outline, step_fields};
pub use self::synonyms::meant_field;
use crate::definition::{Definition, Reference, Source};
use crate::inputs::Inputs;
use crate::level::Level;
use crate::size::{DOCUMENT_MAX, check_size};

/// What is known about a document, with or without errors.
pub(crate) struct Parsed {
    /// Only if there is no error. Its warnings are not filled in yet.
    pub(crate) definition: Option<Definition>,
    pub(crate) inputs: Inputs,
    pub(crate) references: Vec<Reference>,
    pub(crate) errors: Findings,
    pub(crate) warnings: Findings,
}

pub(crate) fn parse(document: &Json, source: Source, level: Level) -> Parsed {
    let context = Context::new(source, level);
    let definition = definition(document, &context).ok();
    let inputs = known_inputs(document, &context);
    let (errors, references) = (context.errors.into_inner(), context.references.into_inner());
    Parsed {
        definition: definition.filter(|_| errors.count() == 0).map(|definition| Definition {
            inputs: inputs.clone(),
            references: references.clone(),
            ..definition
        }),
        inputs,
        references,
        errors,
        warnings: context.warnings.into_inner(),
    }
}

/// The inputs that the document declares, and those that its expressions so far read.
fn known_inputs(document: &Json, context: &Context) -> Inputs {
    Inputs {
        declared: context.input.get().cloned(),
        read: context.input_paths.borrow().clone(),
        has_trigger: !document.get("workflow").unwrap_or(document)["trigger"].is_null(),
    }
}

fn definition(document: &Json, context: &Context) -> Result<Definition> {
    let outer = Fields::root(document, context)?;
    let wrapped = document.get("workflow");
    if outer.source() != Source::Stored {
        check_document_size(wrapped.unwrap_or(document)).map_err(|error| outer.locate(error))?;
    }
    let fields = match wrapped {
        Some(inner) => {
            names::check_wrapper(&outer);
            outer.nested("workflow", inner)?
        }
        None => outer.clone(),
    };
    names::check_document(&fields, wrapped.is_some());
    let (id, version, status) = (id(&fields), version(&fields), status(&outer, &fields));
    if fields.source() != Source::Stored {
        // Only editors read it, so only its type is checked.
        _ = fields.string("$schema");
    }
    if let Ok(Some(description)) = fields.string("description")
        && !is_short(description, DESCRIPTION_MAX)
    {
        fields.invalid("description", format!("it has more than {DESCRIPTION_MAX} characters"));
    }
    if let Some(shape) = inputs::declared(&fields) {
        context.input.get_or_init(|| shape);
    }
    let step_fields = step_fields(&fields);
    let mut outline = Outline::new(&fields, step_fields.as_deref().unwrap_or_default());
    outline.definition = (id.clone().unwrap_or_default(), version.clone().unwrap_or_default());
    let steps = step_fields.and_then(|step_fields| {
        children::check_step_count(&fields, &step_fields)?;
        let steps = step_fields.iter().enumerate();
        all(steps.map(|(number, fields)| step::parse(fields, &outline, number)))
    });
    let output = children::output(&fields, &outline);
    let trigger = fields.object("trigger");
    let trigger = trigger.and_then(|trigger| trigger.as_ref().map(events::trigger).transpose());
    if fields.source() == Source::Inline {
        for name in ["trigger", "schedule", "status"].into_iter().filter(|name| fields.is_set(name)) {
            fields.warn(name, "has no effect unless the document is stored with POST /workflow-definitions");
        }
    }
    let [business_key, data_subject] = ["business_key", "data_subject"].map(|field| keys::template(&fields, field));
    let schedule = fields.object("schedule").and_then(|schedule| {
        let parse = |schedule| schedule::parse(&schedule, &known_inputs(document, context));
        schedule.map_or(Ok(None), parse)
    });
    Ok(Definition {
        id: id?.into(),
        version: version?,
        status: status?,
        timeout: outline.timeout,
        inputs: Inputs::default(),
        references: Vec::new(),
        steps: steps?,
        output: output?,
        item: None,
        sorted: outline.graph.sorted,
        trigger: trigger?,
        schedule: schedule?,
        business_key: business_key?,
        data_subject: data_subject?,
        warnings: Vec::new(),
    })
}

/// An `input` among the fields of the document has its own limit.
fn check_document_size(document: &Json) -> error::Result<()> {
    if document.get("input").is_none() {
        return check_size("document", document, DOCUMENT_MAX);
    }
    let own = document.as_object().into_iter().flatten().filter(|(name, _)| *name != "input");
    let own = Json::object(own.map(|(name, value)| (name.as_str(), value.clone())));
    check_size("document", &own, DOCUMENT_MAX)
}

fn id(fields: &Fields<'_>) -> Result<String> {
    let (label, id) = (fields.string("name"), fields.string("id"));
    let id = id?.or(label?);
    fields.name("id", id.ok_or_else(|| fields.missing("id", "a name"))?)
}

fn version(fields: &Fields<'_>) -> Result<String> {
    match fields.get("version") {
        None => Ok("1".to_owned()),
        Some(Json::String(version)) if is_line(version, VERSION_MAX) => Ok(version.clone()),
        Some(Json::Number(number)) if is_line(number.as_str(), VERSION_MAX) => Ok(number.to_string()),
        Some(other) => Err(fields.unexpected("version", other, "a text such as 1.0")),
    }
}

/// The status stands in the document, or beside `workflow`.
fn status(outer: &Fields<'_>, fields: &Fields<'_>) -> Result<Option<DefinitionStatus>> {
    let read = |fields: &Fields<'_>| fields.choice("status", DefinitionStatus::ALL, DefinitionStatus::name).map(Some);
    match (outer.get("status"), fields.get("status")) {
        (Some(beside), Some(inside)) if beside != inside => {
            Err(outer.invalid("status", "differs from the status inside \"workflow\""))
        }
        (Some(_), _) => read(outer),
        (None, Some(_)) => read(fields),
        (None, None) => Ok(None),
    }
}
