//! Reads the declaration of a document's inputs.

use std::collections::BTreeMap;

use api_common::checks::{is_line, is_short};
use expr::Json;
use workflow_api::document::{DESCRIPTION_MAX, STEP_ID_MAX};
use workflow_api::inputs::{INPUTS_MAX, InputDeclaration, InputType};

use super::fields::Fields;
use super::findings::Result;
use super::names::check_part;
use crate::definition::Source;
use crate::inputs::{OF_EVENT, Shape};
use crate::wording::{shortened, suggestion};

/// What other languages call a type, and its name here.
const SYNONYMS: &[(&str, InputType)] = &[
    ("text", InputType::String),
    ("float", InputType::Number),
    ("double", InputType::Number),
    ("list", InputType::Array),
    ("map", InputType::Object),
    ("dict", InputType::Object),
    ("json", InputType::Any),
];

/// The shape of the whole input, if it is declared. A declaration with an error allows any value, so that it causes no further errors.
pub(super) fn declared(document: &Fields<'_>) -> Option<Shape> {
    let properties = properties(document, "inputs").ok()??;
    if document.is_set("trigger") {
        let required = properties.iter().filter(|(_, shape)| shape.is_required);
        for (name, _) in required.filter(|(name, _)| !OF_EVENT.contains(&name.as_str())) {
            let issue = format!("is required, but a trigger gives only {}; add a default", OF_EVENT.join(", "));
            document.reject(&format!("inputs.{name}"), issue);
        }
    }
    Some(Shape { properties: Some(properties), ..Shape::of(InputType::Object) })
}

/// The declared shape of the items of a step whose `for_each` is only a path, such as `${input.parcels}`.
pub(super) fn item(step: &Fields<'_>) -> Option<Shape> {
    let text = step.get("for_each")?.as_str()?;
    let path = text.strip_prefix("${")?.strip_suffix('}')?.trim();
    let segments: Vec<String> = path.split('.').map(str::to_owned).collect();
    let input = step.context.input.get().filter(|_| segments[0] == "input")?;
    let list = input.follow(&segments).ok()??;
    if !matches!(list.kind, InputType::Array | InputType::Any) {
        step.invalid("for_each", format!("{path} has the type {}; expected an array", list.kind));
    }
    list.items.as_deref().cloned()
}

fn properties(parent: &Fields<'_>, field: &str) -> Result<Option<BTreeMap<String, Shape>>> {
    parent.typed(field, "names with their types, such as {\"weight\": \"number\"}", Json::as_object)?;
    let Some(fields) = parent.object(field)? else {
        return Ok(None);
    };
    let count = fields.names().count();
    if count > INPUTS_MAX {
        return Err(parent.invalid(field, format!("{count} names; expected at most {INPUTS_MAX}")));
    }
    let property = |name: &str| {
        if !is_line(name, STEP_ID_MAX) {
            fields.reject(name, format!("expected a name of 1 to {STEP_ID_MAX} characters"));
        }
        let lenient = Shape { is_required: false, ..Shape::of(InputType::Any) };
        (name.to_owned(), shape(&fields, name).unwrap_or(lenient))
    };
    Ok(Some(fields.names().map(property).collect()))
}

fn shape(parent: &Fields<'_>, field: &str) -> Result<Shape> {
    let Some(json @ Json::Object(_)) = parent.get(field) else {
        return kind(parent, field).map(Shape::of);
    };
    let fields = parent.nested(field, json)?;
    check_part::<InputDeclaration>(&fields);
    if let Ok(Some(description)) = fields.string("description")
        && !is_short(description, DESCRIPTION_MAX)
    {
        fields.reject("description", format!("it has more than {DESCRIPTION_MAX} characters"));
    }
    let is_required = fields.typed("required", "true or false", Json::as_bool);
    let properties = properties(&fields, "properties");
    let items = fields.get("items").map(|_| shape(&fields, "items")).transpose();
    let kind = match fields.get("type") {
        Some(_) => kind(&fields, "type")?,
        None if fields.is_set("properties") => InputType::Object,
        None if fields.is_set("items") => InputType::Array,
        None => InputType::Any,
    };
    for (part, owner) in [("properties", InputType::Object), ("items", InputType::Array)] {
        if fields.is_set(part) && kind != owner {
            fields.reject(part, format!("has no effect in an input of type {kind}; it belongs to {owner}"));
        }
    }
    let mut shape = Shape { properties: properties?, items: items?.map(Box::new), ..Shape::of(kind) };
    shape.default = fields.get("default").map(|json| default(&fields, &shape, json));
    if shape.default.is_some() && matches!(is_required, Ok(Some(true))) {
        fields.warn("required", "has no effect beside default");
    }
    // `default: null` says that the input may be missing.
    shape.is_required =
        shape.default.is_none() && is_required?.unwrap_or(!fields.names().any(|name| name == "default"));
    Ok(shape)
}

fn default(fields: &Fields<'_>, shape: &Shape, json: &Json) -> Json {
    let checked = shape.check("default", json.clone());
    for error in checked.errors {
        fields.reject(&error.field, &error.message[error.field.len() + ": ".len()..]);
    }
    if json.to_string().contains("${") {
        fields.warn("default", "has ${…}, which is not filled in: a default is a fixed value");
    }
    checked.input
}

fn kind(fields: &Fields<'_>, field: &str) -> Result<InputType> {
    let given = fields.get(field).unwrap_or(&Json::Null);
    let word = given.as_str().unwrap_or_default();
    InputType::from_name(word).ok_or_else(|| {
        let names: Vec<&str> = InputType::ALL.iter().map(|kind| kind.name()).collect();
        let synonym = SYNONYMS.iter().find(|(other, _)| other.eq_ignore_ascii_case(word));
        let mut hint = suggestion(synonym.map_or(word, |(_, own)| own.name()), &names);
        if hint.is_empty() && fields.source() != Source::Definition {
            "; the values of a start belong in \"input\"".clone_into(&mut hint);
        }
        let (given, names) = (shortened(&given.to_string()), names.join(", "));
        fields.invalid(field, format!("{given}; expected one of the types {names}{hint}"))
    })
}
