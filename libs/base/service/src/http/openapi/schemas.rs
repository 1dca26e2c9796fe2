//! Generates the schemas of one document.
//!
//! A request is described as serde deserializes it, and a response as serde serializes it. A type that occurs in both
//! has one schema if the two are equal. Otherwise the response's is named with [`OUTPUT_SUFFIX`].

use std::collections::BTreeSet;

use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use crate::http::route::spec::SchemaFn;

const COMPONENTS: &str = "#/components/schemas/";
/// Where the references in responses point until their final names are known.
const OUTPUTS: &str = "#/outputs/";
const OUTPUT_SUFFIX: &str = "Output";

pub(super) struct Schemas {
    requests: SchemaGenerator,
    responses: SchemaGenerator,
    /// The types of both directions under one contract, to detect two with one name.
    seen: Map<String, Value>,
}

impl Schemas {
    pub(super) fn new() -> Self {
        let below = |path: &'static str| SchemaSettings::draft2020_12().with(|it| it.definitions_path = path.into());
        Self {
            requests: below(COMPONENTS).for_deserialize().into_generator(),
            responses: below(OUTPUTS).for_serialize().into_generator(),
            seen: Map::new(),
        }
    }

    pub(super) fn request(&mut self, schema: SchemaFn) -> Value {
        self.claim_names(schema);
        let schema = schema(&mut self.requests).to_value();
        transformed(schema, &[tidy, add_integer_bounds, remove_number_format])
    }

    pub(super) fn response(&mut self, schema: SchemaFn) -> Value {
        self.claim_names(schema);
        let schema = schema(&mut self.responses).to_value();
        transformed(schema, &[tidy, allow_more_fields, remove_number_format])
    }

    /// Whether the schema of a request lists its fields, and allows others.
    pub(super) fn has_open_fields(&self, schema: &Value) -> bool {
        let name = schema["$ref"].as_str().and_then(|path| path.strip_prefix(COMPONENTS));
        let schema = name.and_then(|name| self.requests.definitions().get(name)).unwrap_or(schema);
        schema["properties"].is_object() && schema["additionalProperties"].is_null()
    }

    fn claim_names(&mut self, schema: SchemaFn) {
        let mut generator = SchemaGenerator::default();
        schema(&mut generator);
        let definitions = generator.definitions();
        for (name, definition) in definitions {
            let earlier = self.seen.insert(name.clone(), definition.clone());
            // Within one schema, schemars numbers the second type of a name.
            let is_taken = earlier.is_some_and(|it| it != *definition) || definitions.contains_key(&format!("{name}2"));
            assert!(!is_taken, "two types claim the schema name {name}; use #[schemars(rename)]");
        }
    }

    /// The named schemas. Also gives the references in `paths` their final names.
    pub(super) fn finish(mut self, paths: &mut Value) -> Value {
        let requests = definitions(&mut self.requests, &[tidy]);
        let responses = definitions(&mut self.responses, &[tidy, allow_more_fields]);

        // A schema also differs if it refers to one that differs.
        let mut differing = BTreeSet::new();
        while let Some(name) = responses.keys().find(|&name| {
            let mut response = responses[name].clone();
            resolve(&mut response, &differing);
            !differing.contains(name) && requests.get(name).is_some_and(|request| *request != response)
        }) {
            let renamed = format!("{name}{OUTPUT_SUFFIX}");
            assert!(!self.seen.contains_key(&renamed), "two types claim the schema name {renamed}");
            differing.insert(name.clone());
        }

        let responses = responses.into_iter();
        let responses = responses.map(|(name, schema)| (output_name(&name, &differing), schema));
        let requests = requests.into_iter();
        let requests = requests.map(|(name, schema)| (name, transformed(schema, &[add_integer_bounds])));
        let mut schemas = responses
            .chain(requests)
            .map(|(name, schema)| (name, transformed(schema, &[remove_number_format])))
            .collect();
        resolve(&mut schemas, &differing);
        resolve(paths, &differing);
        schemas
    }
}

/// A schema for parameters: without references, and without nulls, which a URL or a header cannot express.
pub(super) fn inlined(schema: SchemaFn) -> Value {
    let settings = SchemaSettings::draft2020_12().with(|it| it.inline_subschemas = true);
    let schema = schema(&mut settings.into_generator()).to_value();
    transformed(schema, &[remove_null, tidy, add_integer_bounds, remove_number_format])
}

fn definitions(generator: &mut SchemaGenerator, steps: &[fn(&mut Schema)]) -> Map<String, Value> {
    let all = generator.take_definitions(false).into_iter();
    all.map(|(name, schema)| (name, transformed(schema, steps))).collect()
}

fn transformed(schema: Value, steps: &[fn(&mut Schema)]) -> Value {
    let mut schema = Schema::try_from(schema).expect("schemars made it");
    for step in steps {
        RecursiveTransform(step).transform(&mut schema);
    }
    schema.to_value()
}

fn output_name(name: &str, differing: &BTreeSet<String>) -> String {
    let suffix = if differing.contains(name) { OUTPUT_SUFFIX } else { "" };
    format!("{name}{suffix}")
}

/// Points the references of responses at the components.
fn resolve(value: &mut Value, differing: &BTreeSet<String>) {
    match value {
        Value::String(text) => {
            if let Some(name) = text.strip_prefix(OUTPUTS) {
                *text = format!("{COMPONENTS}{}", output_name(name, differing));
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| resolve(item, differing)),
        Value::Object(fields) => fields.values_mut().for_each(|field| resolve(field, differing)),
        _ => {}
    }
}

/// Rewrites what readers and client generators stumble over.
fn tidy(schema: &mut Schema) {
    if schema.as_bool() == Some(true) {
        schema.ensure_object();
    }
    for (keyword, implied) in [("default", Value::Null), ("additionalProperties", Value::Bool(true))] {
        if schema.get(keyword) == Some(&implied) {
            schema.remove(keyword);
        }
    }
    flatten_enum(schema);
    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = without_links(&unwrapped(description));
    }
}

/// schemars writes an enum with documented variants as a `oneOf` of constants.
fn flatten_enum(schema: &mut Schema) {
    let Some(Value::Array(variants)) = schema.get("oneOf") else {
        return;
    };
    let description = schema.get("description").and_then(Value::as_str);
    let mut description = description.unwrap_or_default().to_owned() + "\n";
    let mut names = Vec::new();
    for variant in variants {
        match (&variant["const"], &variant["enum"]) {
            (Value::String(name), _) => {
                names.push(json!(name));
                if let Some(meaning) = variant["description"].as_str() {
                    description += &format!("\n- `{name}`: {meaning}");
                }
            }
            (_, Value::Array(more)) if variant["type"] == "string" => names.extend(more.iter().cloned()),
            _ => return,
        }
    }
    schema.remove("oneOf");
    schema.insert("type".into(), "string".into());
    schema.insert("enum".into(), names.into());
    if !description.trim().is_empty() {
        schema.insert("description".into(), description.trim().into());
    }
}

/// Joins the lines of each paragraph and list item.
fn unwrapped(comment: &str) -> String {
    let mut text = String::new();
    let mut is_code = false;
    for line in comment.lines() {
        let is_fence = line.starts_with("```");
        let is_continued = !(text.is_empty() || text.ends_with('\n') || is_code || is_fence);
        if is_continued && !line.is_empty() && !line.starts_with(['-', '|']) {
            text = text + " " + line.trim_start();
        } else {
            text = text + "\n" + line;
        }
        is_code ^= is_fence;
    }
    text.trim().to_owned()
}

/// Replaces rustdoc's links, ``[`Name`]`` and `[text](path::Name)`, by their text. Links to the web stay.
fn without_links(mut rest: &str) -> String {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once('[')
        && let Some((label, after)) = after.split_once(']')
    {
        text += before;
        rest = after;
        let is_code = text.matches('`').count() % 2 == 1;
        match after.strip_prefix('(').and_then(|after| after.split_once(')')) {
            Some((target, after)) if !is_code && !target.contains('/') => (text, rest) = (text + label, after),
            None if !is_code && label.starts_with('`') => text += label,
            _ => text += &format!("[{label}]"),
        }
    }
    text + rest
}

/// Any response may get the field `warnings`, and more fields in a later version.
fn allow_more_fields(schema: &mut Schema) {
    for keyword in ["additionalProperties", "unevaluatedProperties"] {
        if schema.get(keyword) == Some(&Value::Bool(false)) {
            schema.remove(keyword);
        }
    }
}

/// serde rejects an integer that its type cannot hold. schemars gives the bounds of the smaller types only.
fn add_integer_bounds(schema: &mut Schema) {
    let (min, max) = match schema.get("format").and_then(Value::as_str) {
        Some("int32") => (json!(i32::MIN), json!(i32::MAX)),
        Some("int64" | "int") => (json!(i64::MIN), json!(i64::MAX)),
        Some("uint32") => (json!(0), json!(u32::MAX)),
        Some("uint64" | "uint") => (json!(0), json!(u64::MAX)),
        _ => return,
    };
    schema.ensure_object().entry("minimum").or_insert(min);
    schema.ensure_object().entry("maximum").or_insert(max);
}

/// The width of a Rust number is no part of the API.
fn remove_number_format(schema: &mut Schema) {
    let format = schema.get("format").and_then(Value::as_str).unwrap_or_default();
    if ["int", "uint", "float", "double"].iter().any(|it| format.starts_with(it)) {
        schema.remove("format");
    }
}

fn remove_null(schema: &mut Schema) {
    let Some(fields) = schema.as_object_mut() else { return };
    if let Some([Value::Object(inner), null]) = fields.get("anyOf").and_then(Value::as_array).map(Vec::as_slice)
        && null["type"] == "null"
    {
        let inner = inner.clone();
        let outer = std::mem::replace(fields, inner);
        fields.extend(outer.into_iter().filter(|(keyword, _)| keyword != "anyOf"));
    }
    if let Some(Value::Array(values)) = fields.get_mut("enum") {
        values.retain(|value| !value.is_null());
    }
    if let Some([kind, null]) = fields.get("type").and_then(Value::as_array).map(Vec::as_slice)
        && null == "null"
    {
        fields.insert("type".into(), kind.clone());
    }
}
