//! Reads and checks workflow documents as users write them.
//!
//! Nothing in a document is ignored in silence. What has no effect is rejected if the workflow would then do more than its author
//! meant, or fail to undo something; otherwise it is a warning. A stored document always loads: what would be rejected becomes a
//! warning, and an expression that does not compile fails its step.
//!
//! - `fields`: typed access to the fields of an object, with errors that name step and field
//! - `names`: which fields exist, and which misspellings are rejected
//! - `outline`: the ids, types and dependencies of all steps
//! - `step`, `action`, `events`: the parts of a document
//! - `expressions`: compiles them, and checks what they read

mod action;
mod events;
mod expressions;
mod fields;
mod names;
mod outline;
mod step;
#[cfg(test)]
mod tests;

use api_common::checks::{is_line, is_short};
use error::Result;
use expr::Json;
use workflow_api::document::{DESCRIPTION_MAX, VERSION_MAX};

use self::fields::{Fields, Findings};
use self::outline::{Outline, step_fields};
use super::definition::{Definition, Source};
use super::size::{DOCUMENT_MAX, check_size};

impl Definition {
    /// Reads a document that is to be stored as a definition, also one inside `{"workflow": …}`.
    pub fn new(document: &Json) -> Result<Self> {
        parse(document, Source::Definition)
    }

    /// Reads the document in a request to start a workflow.
    pub fn inline(document: &Json) -> Result<Self> {
        parse(document, Source::Inline)
    }

    /// Reads a document from the database.
    ///
    /// # Errors
    /// No release would have stored it.
    pub fn stored(document: &Json) -> Result<Self> {
        parse(document, Source::Stored)
    }
}

fn parse(document: &Json, source: Source) -> Result<Definition> {
    let findings = Findings::new(source);
    let wrapped = document.get("workflow");
    if source != Source::Stored {
        check_size("document", wrapped.unwrap_or(document), DOCUMENT_MAX)?;
    }
    let outer = Fields::root(document, &findings)?;
    let fields = match wrapped {
        Some(inner) => {
            names::check_wrapper(&outer)?;
            outer.nested("workflow", inner)?
        }
        None => outer,
    };
    names::check_document(&fields, wrapped.is_some())?;
    let label = fields.string("name")?;
    let id = fields.string("id")?.or(label);
    let id = fields.name("id", id.ok_or_else(|| fields.missing("id", "a name"))?)?;
    let version = match fields.get("version") {
        None => "1".to_owned(),
        Some(Json::String(version)) if is_line(version, VERSION_MAX) => version.clone(),
        Some(Json::Number(number)) if is_line(number.as_str(), VERSION_MAX) => number.to_string(),
        Some(other) => return Err(fields.unexpected("version", other, "a text such as 1.0")),
    };
    if !is_short(fields.string("description")?.unwrap_or_default(), DESCRIPTION_MAX) {
        return Err(fields.invalid("description", format!("it has more than {DESCRIPTION_MAX} characters")));
    }
    let step_fields = step_fields(&fields)?;
    let outline = Outline::new(&fields, &step_fields)?;
    let steps = step_fields.iter().enumerate();
    let steps = steps.map(|(number, fields)| step::parse(fields, &outline, number));
    let steps = steps.collect::<Result<_>>()?;
    let trigger = fields.object("trigger")?.map(|trigger| events::trigger(&trigger));
    let trigger = trigger.transpose()?;
    if trigger.is_some() && source == Source::Inline {
        fields.warn(
            "trigger",
            "has no effect unless the document is stored with POST /workflow-definitions",
        );
    }
    Ok(Definition {
        id: id.into(),
        version,
        timeout: outline.timeout,
        steps,
        sorted: outline.graph.sorted,
        trigger,
        warnings: findings.warnings(),
    })
}
