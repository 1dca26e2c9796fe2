//! Which fields each part of a document has, and what becomes of the others.

use serde::de::DeserializeOwned;
use workflow_api::DefinitionStatus;
use workflow_api::document::{CommonFields, Document, ForEachFields, StepType, field_names};

use super::fields::Fields;
use super::synonyms::meant_field;
use crate::definition::Source;
use crate::level::SECOND_OF_SCHEDULE;

/// Most unknown names of a document that are compared with the known ones.
const UNKNOWN_MAX: usize = 1_000;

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
    "for_each",
    "max_parallel",
    "headers",
    "input",
    "version",
];

/// The same for the document: without one of these fields it would run against its author's will, or lose its input or its person.
const DOCUMENT_GUARDS: &[&str] = &["dry_run", "input", "inputs", "data_subject"];

/// Fields that stand among those of the document, but belong to the request.
const OF_REQUEST: &[&str] = &["input", "dry_run"];

/// Fields that would hold a step back or undo it. On a type of step that does not have them, they are rejected.
const HOLDS: &[&str] = &["expect", "until", "compensate", "event", "for", "at", "role", "workflow"];

/// Checks the fields beside `workflow`.
pub(super) fn check_wrapper(fields: &Fields<'_>) {
    for name in fields.names() {
        let is_known = field_names::<Document>().contains(&name) && fields.level_has(name);
        match name {
            "workflow" => {}
            "status" | "$schema" if is_known => {}
            // They are fields of a request to start, too.
            "business_key" | "data_subject" if is_known && fields.source() != Source::Definition => {}
            _ if is_known && !OF_REQUEST.contains(&name) => {
                fields.warn(name, "has no effect beside \"workflow\"; put it inside");
            }
            _ => check_top_level(fields, name, false),
        }
    }
}

/// Checks the fields of the document itself.
pub(super) fn check_document(fields: &Fields<'_>, is_wrapped: bool) {
    let is_own =
        |name: &&str| field_names::<Document>().contains(name) && fields.level_has(name) && !OF_REQUEST.contains(name);
    for name in fields.names().filter(|name| !is_own(name)) {
        check_top_level(fields, name, is_wrapped);
    }
}

/// Handles a field that is not the document's, but may be meant for the request.
fn check_top_level(fields: &Fields<'_>, name: &str, is_wrapped: bool) {
    match (fields.source(), name) {
        (Source::Definition | Source::Stored, "input") => {
            let issue = "has no effect in a definition; give it when a workflow starts, and declare it in \"inputs\"";
            fields.warn(name, issue);
        }
        (_, "input" | "dry_run") if is_wrapped => {
            fields.reject(name, "has no effect inside \"workflow\"; put it beside");
        }
        (_, "input") => {}
        (Source::Definition | Source::Inline | Source::Check, "dry_run") => {
            _ = fields.typed(name, "true or false", expr::Json::as_bool);
        }
        // A place for YAML anchors.
        _ if name.starts_with("x-") => {}
        _ => {
            // Without its status a draft would be active. But `state` may also be a note.
            let status = fields.written(name).and_then(|value| DefinitionStatus::from_name(value.as_str()?));
            let may_be_status = status.is_some() || name == "draft";
            let guards = [DOCUMENT_GUARDS, if may_be_status { &["status"] } else { &[] }].concat();
            check_unknown(fields, name, field_names::<Document>(), &guards);
        }
    }
}

/// The fields of steps of all types.
fn step_names() -> Vec<&'static str> {
    let of_types = StepType::ALL.iter().flat_map(|step_type| step_type.fields());
    common_names().iter().chain(of_types).copied().collect()
}

/// The fields that a step of any type may have.
fn common_names() -> Vec<&'static str> {
    [field_names::<CommonFields>(), field_names::<ForEachFields>()].concat()
}

/// Whether a new step has an unknown field that stands for `field`.
pub(super) fn misspells(fields: &Fields<'_>, field: &str) -> bool {
    let known = step_names();
    let mut unknown = fields.names().filter(|name| !known.contains(name) && fields.is_written(name));
    let is_examined =
        fields.source() != Source::Stored && fields.context.unknown_names.get() + fields.names().count() < UNKNOWN_MAX;
    is_examined && unknown.any(|name| meant_field(name, &known) == Some(field))
}

/// Checks that a step has only the fields of its type, and returns the type. `None` if it has `steps`, or an error leaves it in doubt.
pub(super) fn check_step(fields: &Fields<'_>) -> Option<StepType> {
    // Its missing id has been reported.
    fields.names().next()?;
    if fields.get("for_each").is_none() && !misspells(fields, "for_each") {
        if fields.get("steps").is_some() {
            fields.invalid("steps", "has no effect without for_each");
        }
        for name in ["max_parallel", "output"].into_iter().filter(|name| fields.is_set(name)) {
            fields.warn(name, "has no effect without for_each");
        }
    }
    if fields.get("steps").is_some() || (fields.get("for_each").is_some() && misspells(fields, "steps")) {
        check_group(fields);
        return None;
    }
    let has_type = fields.get("type").is_some();
    let step_type = fields.choice("type", StepType::ALL, StepType::name).ok();
    let Some(step_type) = step_type.filter(|_| has_type || !misspells(fields, "type")) else {
        check_names(fields, &step_names(), GUARDS);
        return None;
    };
    let known = [&common_names(), step_type.fields()].concat();
    let lacks_type = !has_type && !fields.is_set("service") && !fields.is_set("action");
    for name in fields.names().filter(|name| !known.contains(name) || !fields.level_has(name)) {
        let owners = StepType::ALL.iter().filter(|other| other.fields().contains(&name));
        let owners: Vec<&str> = owners.map(|other| other.name()).collect();
        if owners.is_empty() || !fields.level_has(name) {
            check_unknown(fields, name, &known, GUARDS);
        } else if fields.is_set(name) {
            let (own, owners) = (step_type.name(), owners.join(" or "));
            let issue = format!("has no effect in a step of type {own}; it belongs to {owners}");
            if lacks_type {
                fields.invalid(name, format!("{issue}, so add \"type\""));
                return None;
            } else if HOLDS.contains(&name) {
                fields.reject(name, issue);
            } else {
                fields.warn(name, issue);
            }
        }
    }
    Some(step_type)
}

/// Checks a `for_each` with `steps`, which does nothing but run them.
fn check_group(fields: &Fields<'_>) {
    let known = [&common_names()[..], &["timeout"]].concat();
    for name in fields.names().filter(|name| *name == "type" || !known.contains(name)) {
        if !step_names().contains(&name) {
            check_unknown(fields, name, &known, &[GUARDS, &["steps"]].concat());
        } else if fields.is_set(name) {
            fields.reject(name, "has no effect beside steps; give it to one of them");
        }
    }
}

/// Checks that a part of a step, or the trigger, has only the fields of `T`.
pub(super) fn check_part<T: DeserializeOwned>(fields: &Fields<'_>) {
    check_names(fields, field_names::<T>(), GUARDS);
}

/// Checks that the schedule has only its own fields. Without any one of them, it would start something else or at other times.
pub(super) fn check_schedule(fields: &Fields<'_>) {
    let known = field_names::<workflow_api::document::Schedule>();
    // Documents with a misspelt `enabled` were valid before it existed, so that stays a warning.
    check_names(fields, known, SECOND_OF_SCHEDULE);
}

fn check_names(fields: &Fields<'_>, known: &[&str], guards: &[&str]) {
    for name in fields.names().filter(|name| !known.contains(name) || !fields.level_has(name)) {
        check_unknown(fields, name, known, guards);
    }
}

/// Warns of an unknown field. Rejects it if it stands for one of `guards`.
fn check_unknown(fields: &Fields<'_>, name: &str, known: &[&str], guards: &[&str]) {
    // Its author may have meant to switch the part off, with whatever word.
    let ignored = match fields.part() {
        part @ ("trigger" | "schedule") => &format!("is unknown and ignored, and the {part} still runs"),
        _ => "is unknown and ignored",
    };
    if known.contains(&name) {
        return fields.warn(name, format!("{ignored}; the release that stored this document did not have it"));
    }
    let earlier = fields.context.unknown_names.replace(fields.context.unknown_names.get() + 1);
    if earlier == UNKNOWN_MAX {
        // One of the others may be a misspelt guard.
        fields.reject(name, format!("is unknown, like {UNKNOWN_MAX} fields before it"));
    }
    if earlier >= UNKNOWN_MAX {
        return;
    }
    let known: Vec<&str> = known.iter().copied().filter(|known| fields.level_has(known)).collect();
    let Some(meant) = meant_field(name, &known) else {
        return fields.warn(name, ignored);
    };
    // Beside the real field, a similar name is a note. But dependencies and conditions add up, so one would be lost.
    let is_lost = fields.get(meant).is_none() || matches!(meant, "depends_on" | "condition" | "dry_run");
    if guards.contains(&meant) && is_lost && fields.is_written(name) {
        return fields.reject(name, format!("is unknown; did you mean {meant:?}?"));
    }
    fields.warn(name, format!("{ignored}; did you mean {meant:?}?"));
}
