//! Which fields each part of a document has, and what becomes of the others.

use api_common::nearest;
use error::Result;
use serde::de::DeserializeOwned;
use workflow_api::DefinitionStatus;
use workflow_api::document::{CommonFields, Document, StepType, field_names};

use super::fields::Fields;
use crate::definition::Source;

/// Without one of these fields a step starts too early, accepts too much, or is not undone. So a misspelling is rejected.
const GUARDS: &[&str] = &[
    "type",
    "depends_on",
    "condition",
    "expect",
    "until",
    "compensate",
    "callback",
    "parameters",
    "key",
    "role",
    "options",
];

/// Fields that would hold a step back or undo it. On a type of step that does not have them, they are rejected.
const HOLDS: &[&str] = &["expect", "until", "compensate", "event", "for", "at", "role"];

/// What other workflow languages call a field, and its name here.
const SYNONYMS: &[(&str, &str)] = &[
    ("after", "depends_on"),
    ("dependencies", "depends_on"),
    ("needs", "depends_on"),
    ("requires", "depends_on"),
    ("if", "condition"),
    ("when", "condition"),
    ("filter", "condition"),
    ("compensation", "compensate"),
    ("rollback", "compensate"),
    ("undo", "compensate"),
    ("body", "parameters"),
    ("params", "parameters"),
    ("payload", "parameters"),
    ("query", "parameters"),
    ("retries", "retry"),
    ("attempts", "max_attempts"),
    ("interval", "every"),
    ("duration", "for"),
];

/// The fields of the document itself. `input` stands among them, but belongs to the request.
fn document_fields() -> Vec<&'static str> {
    let names = field_names::<Document>().iter().copied();
    names.filter(|name| *name != "input").collect()
}

/// Checks the fields beside `workflow`.
pub(super) fn check_wrapper(fields: &Fields<'_>) -> Result<()> {
    for name in fields.names().filter(|name| *name != "workflow") {
        if document_fields().contains(&name) {
            fields.warn(name, "has no effect beside \"workflow\"; put it inside");
        } else {
            check_top_level(fields, name, false)?;
        }
    }
    Ok(())
}

/// Checks the fields of the document itself.
pub(super) fn check_document(fields: &Fields<'_>, is_wrapped: bool) -> Result<()> {
    let known = document_fields();
    let mut unknown = fields.names().filter(|name| !known.contains(name));
    unknown.try_for_each(|name| check_top_level(fields, name, is_wrapped))
}

/// Handles a field that is not the document's, but may be meant for the request.
fn check_top_level(fields: &Fields<'_>, name: &str, is_wrapped: bool) -> Result<()> {
    let is_inactive = || {
        let status = fields.get(name).and_then(|status| status.as_str());
        status
            .and_then(DefinitionStatus::from_name)
            .is_some_and(|status| status != DefinitionStatus::Active)
    };
    match (fields.source(), name) {
        (Source::Inline, "input") if is_wrapped => {
            fields.reject(name, "has no effect inside \"workflow\"; put it beside")
        }
        (Source::Inline, "input") => Ok(()),
        // Without its input, a workflow would skip the steps whose conditions read it, such as an approval.
        (Source::Inline, _) => check_unknown(fields, name, field_names::<Document>(), &["input"]),
        (_, "input") => {
            fields.warn(name, "has no effect in a definition; give it when a workflow starts");
            Ok(())
        }
        (Source::Definition, "status") if is_inactive() => fields.reject(
            name,
            "has no effect, so the version would be active; set it with PUT /workflow-definitions/{id}/{version}",
        ),
        _ => check_unknown(fields, name, &document_fields(), &[]),
    }
}

/// Checks that a step has only the fields of its type.
pub(super) fn check_step(fields: &Fields<'_>, step_type: StepType) -> Result<()> {
    let known = [field_names::<CommonFields>(), step_type.fields()].concat();
    for name in fields.names().filter(|name| !known.contains(name)) {
        let owners = StepType::ALL
            .iter()
            .copied()
            .filter(|other| other.fields().contains(&name));
        let owners: Vec<&str> = owners.map(StepType::name).collect();
        if owners.is_empty() {
            check_unknown(fields, name, &known, GUARDS)?;
        } else if fields.is_set(name) {
            let (own, owners) = (step_type.name(), owners.join(" or "));
            let issue = format!("has no effect in a step of type {own}; it belongs to {owners}");
            if HOLDS.contains(&name) {
                fields.reject(name, issue)?;
            } else {
                fields.warn(name, issue);
            }
        }
    }
    Ok(())
}

/// Checks that a part of a step, or the trigger, has only the fields of `T`.
pub(super) fn check_part<T: DeserializeOwned>(fields: &Fields<'_>) -> Result<()> {
    let known = field_names::<T>();
    let mut unknown = fields.names().filter(|name| !known.contains(name));
    unknown.try_for_each(|name| check_unknown(fields, name, known, GUARDS))
}

/// Warns of an unknown field. Rejects it if it stands for one of `guards`.
fn check_unknown(fields: &Fields<'_>, name: &str, known: &[&str], guards: &[&str]) -> Result<()> {
    let synonym = SYNONYMS
        .iter()
        .find(|(other, own)| *other == name && known.contains(own));
    let Some(meant) = synonym.map(|(_, own)| *own).or_else(|| nearest(name, known)) else {
        fields.warn(name, "is unknown and ignored");
        return Ok(());
    };
    // Beside the real field, a similar name is a note. But dependencies and conditions add up, so one would be lost.
    let is_lost = fields.get(meant).is_none() || matches!(meant, "depends_on" | "condition");
    if guards.contains(&meant) && is_lost && fields.is_set(name) {
        return fields.reject(name, format!("is unknown; did you mean {meant:?}?"));
    }
    fields.warn(name, format!("is unknown and ignored; did you mean {meant:?}?"));
    Ok(())
}
