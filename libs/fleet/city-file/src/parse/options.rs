//! Rejects a member at the top of a document that is meant as an option. Ignoring it could replace all zones.

use api_common::restriction;

use super::json::{Object, normalise};
use super::own::FIELDS;
use crate::REQUEST_BODY;
use crate::error::Reason;
use crate::place::Place;

/// Members that only other formats have.
const FOREIGN: [&str; 5] = ["value", "features", "UASZoneList", "type", "geometry"];
/// Our options that keep zones, and other words for them.
const EDITS: [&str; 7] = ["add", "ad", "remove", "except", "append", "merge", "mode"];
/// The beginnings of the names of members that hold options.
const WRAPPERS: [&str; 2] = ["opt", "param"];
/// The beginnings of names that describe a document.
#[rustfmt::skip]
const ANNOTATIONS: [&str; 10] = ["$", "_", "comment", "note", "description", "title", "source", "author", "licen", "meta"];

pub(super) fn check(object: &Object<'_>, place: &Place) -> Result<(), Reason> {
    let is_foreign = object.any(&FOREIGN).is_some();
    let known: &[&str] = match object.get("document") {
        Some(_) => &["file", "role", "document"],
        None if is_foreign => &[],
        None => &FIELDS,
    };
    // Files and whole cities have third-party properties. A request that changes part of the city has none.
    let is_strict = place.file.split('[').next() == Some(REQUEST_BODY)
        && !is_foreign
        && object.any(&["bounds", "bbox", "area"]).is_none();
    for (field, _) in object.unknown(known) {
        let expected = if restriction::is_field(&field) || asks_for_dry_run(object, &field) {
            "a dry run as ?dry_run=true or --dry-run, and a condition as If-Match"
        } else if is_edit(&field) || has_option(object, &field, is_edit) {
            r#"add, remove or except in a document of its own: [{"add": true}, ZONES]"#
        } else if is_strict && !ANNOTATIONS.iter().any(|start| field.starts_with(start)) {
            "a field of `GET /zones`, add, remove, except, replace or comment"
        } else {
            continue;
        };
        let got = "unknown here".to_owned();
        return Err(Reason::Value { field, got, expected });
    }
    Ok(())
}

/// Finds `"preview": true` and `"options": {"dry_run": …}`. With other values, such members are third-party properties.
fn asks_for_dry_run(object: &Object<'_>, field: &str) -> bool {
    object.get(field).is_some_and(|value| value.is_true() && restriction::is_parameter(field))
        || has_option(object, field, restriction::is_field)
}

fn is_edit(name: &str) -> bool {
    EDITS.contains(&normalise(name).as_str())
}

/// Whether the member `field` has such an option: with any value if its name says that it holds options, and otherwise as `true`.
fn has_option(object: &Object<'_>, field: &str, is_option: fn(&str) -> bool) -> bool {
    let Some(inner) = object.get(field).and_then(|value| value.object().ok()) else {
        return false;
    };
    let holds_options = WRAPPERS.iter().any(|start| normalise(field).starts_with(start));
    let is_set =
        |name: &str| holds_options || field != "properties" && inner.get(name).is_some_and(|value| value.is_true());
    inner.unknown(&[]).iter().any(|(name, _)| is_option(name) && is_set(name))
}
