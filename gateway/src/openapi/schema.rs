//! Renders JSON schemas as HTML. A reference becomes a link and is never followed, so types may be recursive.

use serde_json::Value;
use service::http::openapi::fields;

use super::html::{code, items, markdown, row, text};
use crate::dashboard::page::escaped;

/// The keywords that are shown after a type, and their labels.
const CONSTRAINTS: [(&str, &str); 14] = [
    ("format", "format"),
    ("minimum", "min"),
    ("exclusiveMinimum", "above"),
    ("maximum", "max"),
    ("exclusiveMaximum", "below"),
    ("minLength", "min length"),
    ("maxLength", "max length"),
    ("minItems", "min items"),
    ("maxItems", "max items"),
    ("uniqueItems", "unique"),
    ("minProperties", "min fields"),
    ("maxProperties", "max fields"),
    ("pattern", "pattern"),
    ("default", "default"),
];
/// The keywords that combine schemas, and the words between those.
const COMBINATIONS: [(&str, &str); 3] = [("oneOf", " or "), ("anyOf", " or "), ("allOf", " and ")];

/// The type in a few words, with its constraints. `prefix` begins the anchors of the schema's document.
pub(super) fn kind(schema: &Value, prefix: &str) -> String {
    let constraints =
        CONSTRAINTS.iter().filter_map(|(keyword, label)| Some(format!("{label} {}", code(schema.get(keyword)?))));
    let nested = [("propertyNames", "keys:"), ("not", "not")].into_iter();
    // A rule about several fields does not fit into a few words.
    let nested = nested.filter(|(keyword, _)| schema[keyword]["properties"].is_null());
    let nested = nested.filter_map(|(keyword, label)| Some(format!("{label} {}", kind(schema.get(keyword)?, prefix))));
    match constraints.chain(nested).collect::<Vec<_>>().join(", ") {
        none if none.is_empty() => bare_kind(schema, prefix),
        constraints => format!("{} <small>({constraints})</small>", bare_kind(schema, prefix)),
    }
}

fn bare_kind(schema: &Value, prefix: &str) -> String {
    let kind = |schema| kind(schema, prefix);
    let joined = |mut kinds: Vec<String>, word| {
        kinds.dedup();
        kinds.join(word)
    };
    if let Some(name) = referenced(schema) {
        return format!("<a href=\"#{prefix}{0}\">{0}</a>", escaped(name));
    }
    if let Some(value) = schema.get("const") {
        return code(value);
    }
    if let Some(values) = schema["enum"].as_array() {
        return joined(values.iter().map(code).collect(), ", ");
    }
    let named = |name: &Value| match name.as_str() {
        Some("array") => match schema["prefixItems"].as_array() {
            Some(tuple) => format!("[{}]", tuple.iter().map(kind).collect::<Vec<_>>().join(", ")),
            None => format!("array of {}", kind(&schema["items"])),
        },
        Some("object") if schema["additionalProperties"].is_object() && schema["properties"].is_null() => {
            format!("map of {}", kind(&schema["additionalProperties"]))
        }
        _ => text(name),
    };
    match &schema["type"] {
        // Without the comma, null would seem to belong to the items.
        Value::Array(names) if schema.get("items").or(schema.get("additionalProperties")).is_some() => {
            joined(names.iter().map(named).collect(), ", or ")
        }
        Value::Array(names) => joined(names.iter().map(named).collect(), " or "),
        Value::Null => match COMBINATIONS.iter().find(|(keyword, _)| schema[keyword].is_array()) {
            Some((keyword, word)) => joined(items(&schema[keyword]).iter().map(kind).collect(), word),
            None if schema == false => "nothing".to_owned(),
            None => "any".to_owned(),
        },
        name => named(name),
    }
}

/// The description and the examples of a schema or a parameter.
pub(super) fn notes(schema: &Value) -> String {
    let examples = items(&schema["examples"]).iter().chain(schema.get("example"));
    let examples = examples.map(|example| format!("<p>Example: {}</p>", code(example)));
    markdown(&schema["description"]) + &examples.collect::<String>()
}

/// A table row for each field and each variant, also of nested schemas that have no name. `path` leads to `schema`.
pub(super) fn rows(schema: &Value, path: &str, prefix: &str) -> String {
    let mut out = String::new();
    let child = |name: &str| format!("{path}{}{}", if path.is_empty() { "" } else { "." }, escaped(name));
    let is_optional = |name: &str| !items(&schema["required"]).iter().any(|required| required == name);
    let mut properties: Vec<_> = fields(&schema["properties"]).collect();
    properties.sort_by_key(|(name, _)| is_optional(name));
    for (name, field) in properties {
        let optional = if is_optional(name) { " <small>optional</small>" } else { "" };
        let path = child(name);
        out += &row(&format!("<code>{path}</code>{optional}"), &kind(field, prefix), &notes(field));
        out += &rows(field, &path, prefix);
    }
    for (keyword, path) in [("items", format!("{path}[]")), ("additionalProperties", child("*"))] {
        out.extend(schema.get(keyword).map(|inner| rows(inner, &path, prefix)));
    }
    for (keyword, _) in COMBINATIONS {
        let variants: Vec<_> = items(&schema[keyword]).iter().filter(|it| it["type"] != "null").collect();
        let has_details = |variant: &&Value| !(notes(variant).is_empty() && rows(variant, path, prefix).is_empty());
        let is_choice = keyword != "allOf" && variants.len() > 1 && variants.iter().any(has_details);
        for (number, variant) in (1..).zip(&variants) {
            if is_choice {
                let name = format!("<code>{path}</code> <strong>variant {number} of {}</strong>", variants.len());
                out += &row(&name, &kind(variant, prefix), &notes(variant));
            }
            out += &rows(variant, path, prefix);
        }
    }
    out
}

/// The name of the component that `value` refers to.
pub(super) fn referenced(value: &Value) -> Option<&str> {
    value["$ref"].as_str()?.rsplit('/').next()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use schemars::{JsonSchema, schema_for};

    use super::*;

    #[derive(JsonSchema)]
    #[expect(dead_code, reason = "only its schema is used")]
    struct Tree {
        /// At most <9>.
        #[schemars(range(min = 1, max = 9))]
        depth: Option<f64>,
        children: BTreeMap<String, Vec<Node>>,
        root: Option<Node>,
        pair: (bool, Value),
        shape: Shape,
    }

    #[derive(JsonSchema)]
    #[expect(dead_code, reason = "only its schema is used")]
    struct Node(Option<Box<Node>>);

    #[derive(JsonSchema)]
    #[schemars(inline, tag = "type")]
    #[expect(dead_code, reason = "only its schema is used")]
    enum Shape {
        /// No extent.
        Dot,
        Circle {
            filled: bool,
        },
    }

    #[test]
    fn generated_schemas_are_rendered() {
        let html = rows(schema_for!(Tree).as_value(), "", "kv-");
        assert!(html.contains(r##"<a href="#kv-Node">Node</a>"##), "{html}");
        let html = html.replace("</td><td>", " | ");
        let text: String = html.split('<').filter_map(|part| Some(part.split_once('>')?.1)).collect();
        for line in [
            "children | map of array of Node | ",
            "depth optional | number or null (format double, min 1, max 9) | At most &lt;9&gt;.",
            "root optional | Node or null | ",
            "pair | [boolean, any] (min items 2, max items 2) | ",
            "shape variant 1 of 2 | object | No extent.",
            "shape.type | Circle | ",
            "shape.filled | boolean | ",
        ] {
            assert!(text.lines().any(|it| it == line), "{line} in {text}");
        }
    }
}
