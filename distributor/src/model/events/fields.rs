//! Whether a payload, a template's result or a schema has a field.
//!
//! A path is written like a mask, without `data.` in front.

use expr::{Json, Path};
use serde_json::Value;

/// Most subschemas that one search visits. References can form circles.
const VISITS_MAX: usize = 500;

/// The fields of the payload among the paths that an expression reads. The payload itself has no names.
pub(crate) fn in_payload(paths: &[Path]) -> impl Iterator<Item = &[String]> {
    let split = paths.iter().filter_map(|path| path.segments().split_first());
    split.filter_map(|(root, names)| matches!(root.as_str(), "data" | "payload").then_some(names))
}

/// The texts with expressions in a template.
pub(crate) fn expressions(template: &mut Json) -> Vec<&mut Json> {
    match template {
        Json::Object(fields) => fields.values_mut().flat_map(expressions).collect(),
        Json::Array(items) => items.iter_mut().flat_map(expressions).collect(),
        text if text.as_str().is_some_and(|text| text.contains("${")) => vec![text],
        _ => Vec::new(),
    }
}

fn split(path: &str) -> (&str, &str) {
    path.split_once('.').unwrap_or((path, ""))
}

/// What is left of a path inside the field `name`, which may contain dots.
fn in_field<'a>(path: &'a str, name: &str) -> Option<&'a str> {
    match (split(path), path.strip_prefix(name)) {
        (("*", rest), _) | (_, Some(rest @ "")) => Some(rest),
        (_, rest) => rest?.strip_prefix('.'),
    }
}

/// What is left of a path inside an item of a list.
fn in_item(path: &str) -> &str {
    match split(path) {
        (first, rest) if first == "*" || first.parse::<i64>().is_ok() => rest,
        _ => path,
    }
}

/// Whether a payload has a value at `path`. In a template, an expression can yield any value.
pub(crate) fn json_has(json: &Json, path: &str) -> bool {
    match json {
        _ if path.is_empty() => true,
        Json::Object(fields) => {
            fields.iter().any(|(name, value)| in_field(path, name).is_some_and(|rest| json_has(value, rest)))
        }
        Json::Array(items) => items.iter().any(|item| json_has(item, in_item(path))),
        Json::String(text) => text.starts_with("${") && text.ends_with('}'),
        _ => false,
    }
}

/// The subschemas that describe the same value as `schema`.
pub(super) fn alternatives<'a>(root: &'a Value, schema: &'a Value) -> impl Iterator<Item = &'a Value> {
    let target = schema["$ref"].as_str().and_then(|to| root.pointer(to.strip_prefix('#')?));
    let lists = ["allOf", "anyOf", "oneOf"].map(|keyword| schema[keyword].as_array());
    let branches = ["then", "else"].map(|keyword| schema.get(keyword));
    let listed = lists.into_iter().flatten().flatten();
    target.into_iter().chain(listed).chain(branches.into_iter().flatten())
}

/// A schema's type. Of several, it is the first that is not null.
pub(super) fn type_of(schema: &Value) -> Option<&str> {
    match &schema["type"] {
        Value::Array(names) => names.iter().filter_map(Value::as_str).find(|name| *name != "null"),
        name => name.as_str(),
    }
}

/// Whether a schema names a value at `path`, or leaves that part undescribed.
pub(crate) fn schema_has(root: &Value, path: &str) -> bool {
    let mut open = vec![(root, path)];
    for _ in 0..VISITS_MAX {
        let Some((schema, path)) = open.pop() else { return false };
        if *schema == false {
            continue;
        }
        let before = open.len();
        open.extend(alternatives(root, schema).map(|each| (each, path)));
        open.extend(schema.get("items").map(|items| (items, in_item(path))));
        let patterned = schema["patternProperties"].as_object().into_iter().flatten();
        let others = patterned.map(|(_, each)| each).chain(schema.get("additionalProperties"));
        open.extend(others.map(|each| (each, split(path).1)));
        let properties = schema["properties"].as_object();
        let is_container = matches!(type_of(schema), None | Some("object" | "array"));
        if path.is_empty() || (is_container && properties.is_none() && open.len() == before) {
            return true;
        }
        let named = properties.into_iter().flatten();
        open.extend(named.filter_map(|(name, each)| Some((each, in_field(path, name)?))));
    }
    true
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn schemas_and_templates_agree_on_their_fields() {
        let schema = json!({
            "properties": { "any": {}, "a.b": { "type": "string" }, "lines": { "items": { "$ref": "#/$defs/line" } } },
            "$defs": { "line": { "anyOf": [{ "properties": { "price": { "type": "number" } } }, { "type": "null" }] } },
        });
        let template = json!({ "any": "${data.x}", "a.b": "No. ${data.x}", "lines": [{ "price": 1 }] }).into();
        for (paths, expected) in [
            (["any.x.y", "a.b", "lines.price", "lines.0.price", "lines.*.price"], true),
            (["a", "a.b.c", "price", "lines.cost", "lines.price.net"], false),
        ] {
            for path in paths {
                assert_eq!([schema_has(&schema, path), json_has(&template, path)], [expected; 2], "{path}");
            }
        }
        assert!(schema_has(&json!({ "$ref": "#" }), "a"));
    }
}
