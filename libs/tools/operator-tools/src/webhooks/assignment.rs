//! Applies one `--set` to a request's body.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use expr::Json;

/// Its names are paths themselves, so their dots separate nothing.
const MAPPING: &str = "transform_config.field_mapping";
/// The objects that `PATCH` replaces whole, as it does lists.
const REPLACED_WHOLE: [&str; 3] = ["actions.template", "transform_config.template", MAPPING];

/// Sets the field at `path`. If that is inside a value which is replaced whole, the body gets the rest of it from `stored`.
pub(super) fn assign(body: &mut Json, mut stored: &Json, path: &str, value: Json) -> anyhow::Result<()> {
    let (mut field, mut rest) = (body, path);
    while !rest.is_empty() {
        let parent = path[..path.len() - rest.len()].trim_end_matches('.');
        if field.is_null() {
            *field = if rest.starts_with('[') { Json::Array(Vec::new()) } else { BTreeMap::new().into() };
        }
        field = match field {
            Json::Object(fields) if parent == MAPPING && value.is_null() => {
                return fields.remove(rest).map(drop).with_context(|| format!("{parent} has no field {rest:?}"));
            }
            Json::Object(fields) => {
                let name = if parent == MAPPING { rest } else { first_name(rest, fields) };
                rest = &rest[name.len()..];
                stored = &stored[name];
                let is_whole = stored.is_array() || REPLACED_WHOLE.contains(&&path[..path.len() - rest.len()]);
                // What an earlier flag has left out of such a value stays out.
                let kept = is_whole.then(|| std::mem::replace(&mut stored, &Json::Null).clone());
                fields.entry(name.to_owned()).or_insert(kept.unwrap_or_default())
            }
            Json::Array(items) => {
                let (name, count) = (first_name(rest, &BTreeMap::new()), items.len());
                rest = &rest[name.len()..];
                let index = name.trim_matches(['[', ']']).parse().ok().filter(|index| *index <= count);
                let index: usize = index.with_context(|| {
                    format!("{parent} is a list; an index from 0 to {count} is expected, not {name:?}")
                })?;
                items.resize(count.max(index + 1), Json::Null);
                &mut items[index]
            }
            _ => bail!("{parent} is neither an object nor a list; set it whole"),
        };
        rest = rest.strip_prefix('.').unwrap_or(rest);
    }
    *field = value;
    Ok(())
}

/// The name with which a path begins. That of an existing field may contain dots, as `show` prints it.
fn first_name<'a>(path: &'a str, fields: &BTreeMap<String, Json>) -> &'a str {
    let is_index = |at: usize| at > 0 && path[at + 1..].starts_with(|first: char| first.is_ascii_digit());
    let ends = path.match_indices(['.', '[']).filter(|(at, mark)| *mark == "." || is_index(*at));
    let names: Vec<&str> = ends.map(|(at, _)| &path[..at]).chain([path]).collect();
    names.iter().rfind(|name| fields.contains_key(**name)).unwrap_or(&names[0])
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn body(assignments: &[(&str, Value)]) -> anyhow::Result<Json> {
        let stored = Json::from(json!({
            "tags": ["a", "b"], "rate_limit": { "requests": 1, "window_seconds": 60 },
            "actions": { "drop": false, "template": { "a.b": 1, "list": [{ "x": 1, "y": 1 }] } },
            "transform_config": { "template": "${data}", "field_mapping": { "data": "d", "data.a": "a" } },
        }));
        let mut body = Json::Null;
        for (path, value) in assignments {
            assign(&mut body, &stored, path, value.into())?;
        }
        Ok(body)
    }

    #[test]
    fn only_what_is_replaced_whole_is_sent_whole() {
        let template = |template: Value| json!({ "actions": { "template": template } });
        let mapping = |mapping: Value| json!({ "transform_config": { "field_mapping": mapping } });
        for (assignments, expected) in [
            (&[("rate_limit.requests", json!(2))][..], json!({ "rate_limit": { "requests": 2 } })),
            (&[("tags.0", json!("c")), ("tags[2]", json!("d"))], json!({ "tags": ["c", "b", "d"] })),
            (
                &[("actions.template.a.b", json!(2)), ("actions.template.list[0].x", json!(null))],
                template(json!({ "a.b": 2, "list": [{ "x": null, "y": 1 }] })),
            ),
            (
                &[("actions.template", json!({})), ("actions.template.list.é", json!(2))],
                template(json!({ "list": { "é": 2 } })),
            ),
            (
                &[
                    ("transform_config.field_mapping.data.b", json!("b")),
                    ("transform_config.field_mapping.data.a", json!(null)),
                ],
                mapping(json!({ "data": "d", "data.b": "b" })),
            ),
        ] {
            assert_eq!(body(assignments).unwrap(), expected);
        }
    }

    #[test]
    fn a_path_that_leads_nowhere_is_rejected() {
        for path in
            ["tags.3", "actions.template.list.x", "transform_config.template.x", "transform_config.field_mapping.x"]
        {
            assert!(body(&[(path, Value::Null)]).is_err(), "{path}");
        }
    }
}
