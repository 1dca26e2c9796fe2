//! Turns a route table into the operations of a document.

use http::StatusCode;
use serde_json::{Value, json};

use super::operation::Operation;
use super::schemas::{self, Schemas};
use crate::http::route::spec::{Content, Entry, ResponseSpec, Spec};
use crate::http::table::Table;
use crate::http::warnings::Effect;

/// The `paths` of these routes, and the schemas that they refer to.
pub(super) fn describe(table: &Table, mut schemas: Schemas) -> (Value, Value) {
    let mut paths = json!({});
    for entry in table.0.iter().filter(|entry| !entry.spec.is_hidden) {
        let (path, method) = (entry.path.replace("{*", "{"), entry.method.as_str().to_lowercase());
        paths[path][method] = operation(entry, &mut schemas);
    }
    let schemas = schemas.finish(&mut paths);
    (paths, schemas)
}

fn operation(entry: &Entry, schemas: &mut Schemas) -> Value {
    let (spec, route) = (&entry.spec, format!("{} {}", entry.method, entry.path));
    assert!(!spec.id.is_empty(), "{route} is not described; use `doc` or `hidden`");
    let mut operation = Operation::new(&spec.id, &spec.tag, &spec.summary);
    let rule = match spec.effect {
        Effect::Bulk => Some("An unknown parameter, field, body or condition is rejected."),
        Effect::Stop => Some("An unknown parameter, field or condition only causes a warning, even `dry_run`."),
        Effect::Route | Effect::Send => {
            Some("An unknown parameter or field that would limit the recipients is rejected.")
        }
        Effect::Read | Effect::Change | Effect::Create => None,
    };
    let description: Vec<&str> = spec.description.as_deref().into_iter().chain(rule).collect();
    if !description.is_empty() {
        operation = operation.about(&description.join(" "));
    }
    operation = parameters(entry).into_iter().fold(operation, Operation::with);
    if let Some(body) = spec.body {
        let mut schema = schemas.request(body);
        if spec.effect == Effect::Bulk && schemas.has_open_fields(&schema) {
            // Beside the reference, because other routes may take the same type and only warn.
            schema["unevaluatedProperties"] = json!(false);
        }
        operation = operation.takes(schema);
    }
    let responses = responses(spec);
    assert!(!responses.is_empty(), "{route} has no response; use `response` or `content`");
    for response in responses {
        let (status, description) = (response.status, &response.description);
        operation = match response.content {
            Content::Output => {
                let (_, schema) = spec.output.unwrap_or_else(|| panic!("{route} returns no typed body"));
                operation.json(status, description, schemas.response(schema))
            }
            Content::Json(schema) => operation.json(status, description, schemas.response(schema)),
            Content::Text(media_type) => operation.body(status, description, &media_type, json!({"type": "string"})),
            Content::Empty => operation.empty(status, description),
        };
    }
    for (status, header) in &spec.response_headers {
        operation = operation.header(*status, &header.name, &header.description);
    }
    for &component in &spec.components {
        schemas.response(component);
    }
    let mut operation = operation.done(&spec.errors);
    if spec.is_body_optional {
        operation["requestBody"]["required"] = json!(false);
    }
    operation
}

/// The declared responses, and that of the return type unless they cover it.
fn responses(spec: &Spec) -> Vec<ResponseSpec> {
    let mut responses = spec.responses.clone();
    if let Some((status, _)) = spec.output
        && !(responses.iter()).any(|it| it.status == status || matches!(it.content, Content::Output))
    {
        let reason = StatusCode::from_u16(status).ok().and_then(|it| it.canonical_reason());
        responses.push(ResponseSpec {
            status,
            description: reason.unwrap_or_default().to_owned(),
            content: Content::Output,
        });
    }
    responses
}

fn parameters(Entry { path, spec, .. }: &Entry) -> Vec<Value> {
    let mut all = Vec::new();
    let types = spec.path.map(schemas::inlined).unwrap_or_default();
    let names = path.split('/').filter_map(|it| it.strip_prefix('{')?.strip_suffix('}'));
    for (index, name) in names.map(|name| name.trim_start_matches('*')).enumerate() {
        let mut schema = match types["type"].as_str() {
            Some("object") => types["properties"][name].clone(),
            Some("array") => types["prefixItems"][index].clone(),
            Some(_) => types.clone(),
            None => json!({"type": "string"}),
        };
        if schema["type"] == "string" && schema["minLength"].is_null() {
            schema["minLength"] = json!(1);
        }
        all.push(parameter(name, "path", true, schema));
    }
    for query in spec.queries.iter().copied().map(schemas::inlined) {
        for (name, schema) in query["properties"].as_object().into_iter().flatten() {
            let is_required = query["required"].as_array().is_some_and(|it| it.contains(&json!(name)));
            all.retain(|other| other["name"] != *name || other["in"] != "query");
            all.push(parameter(name, "query", is_required, schema.clone()));
        }
    }
    for header in &spec.headers {
        let mut schema = schemas::inlined(header.schema);
        schema["description"] = json!(header.description);
        all.retain(|other| other["name"] != header.name || other["in"] != "header");
        all.push(parameter(&header.name, "header", header.is_required, schema));
    }
    for (name, example) in &spec.examples {
        let parameter = all.iter_mut().find(|parameter| parameter["name"] == *name);
        parameter.unwrap_or_else(|| panic!("{path} has no parameter {name}"))["example"] = json!(example);
    }
    all
}

/// Tools show the description and the example of the parameter, not those of its schema.
fn parameter(name: &str, location: &str, is_required: bool, mut schema: Value) -> Value {
    let mut parameter = json!({"name": name, "in": location});
    if is_required {
        parameter["required"] = json!(true);
    }
    if let Some(description) = schema.as_object_mut().and_then(|it| it.remove("description")) {
        parameter["description"] = description;
    }
    if let Some(example) = schema["examples"].get(0) {
        parameter["example"] = example.clone();
    }
    parameter["schema"] = schema;
    parameter
}
