//! Derives `docs/workflow.schema.json`, the JSON Schema for editors: `UPDATE_GOLDEN=1 cargo test -p workflow-document schema`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};
use workflow_api::document::{Document, StepType};

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path)
}

/// Draft 7 is the one that editors support fully.
fn schema() -> Value {
    let generator = SchemaSettings::draft07().into_generator();
    let mut document = generator.into_root_schema_for::<Document>().to_value();
    let fields = document.as_object_mut().unwrap();
    let (dialect, mut definitions) = (fields.remove("$schema"), fields.remove("definitions").unwrap());
    fields.remove("title");
    document["required"] = json!(["steps"]);
    document["anyOf"] = json!([{ "required": ["id"] }, { "required": ["name"] }]);
    document["properties"]["name"] = json!({ "type": "string", "description": "Stands for `id` if that is missing." });
    document["patternProperties"] = json!({ "^x-": { "description": "Ignored: a place for YAML anchors." } });
    let beside = ["$schema", "status", "input", "dry_run", "business_key", "data_subject"]
        .map(|name| (name.to_owned(), document["properties"][name].clone()));
    let mut wrapper =
        json!({ "properties": Map::from_iter(beside), "patternProperties": document["patternProperties"] });
    wrapper["properties"]["workflow"] =
        json!({ "description": "The document.", "allOf": [{ "$ref": "#/definitions/Document" }] });
    definitions["Step"]["allOf"] = StepType::ALL.iter().copied().map(fields_of_other_types).collect();
    // The server only warns of another value, as of an unknown field. An editor marks both.
    definitions["Schedule"]["properties"]["enabled"]["type"] = json!(["boolean", "null"]);
    (definitions["Document"], definitions["Wrapper"]) = (document, wrapper);
    for definition in definitions.as_object_mut().unwrap().values_mut() {
        if definition.get("properties").is_some() {
            definition["additionalProperties"] = false.into();
        }
    }
    json!({
        "$schema": dialect,
        "title": "DroneDispatch workflow",
        "type": "object",
        "if": { "required": ["workflow"] },
        "then": { "$ref": "#/definitions/Wrapper" },
        "else": { "$ref": "#/definitions/Document" },
        "definitions": definitions,
    })
}

/// A rule that forbids, in a step of this type, the fields that only other types have.
fn fields_of_other_types(step_type: StepType) -> Value {
    let all = StepType::ALL.iter().flat_map(|other| other.fields());
    let foreign: BTreeSet<_> = all.filter(|name| !step_type.fields().contains(name)).collect();
    let forbidden: Map<_, _> = foreign.into_iter().map(|name| ((*name).to_owned(), false.into())).collect();
    let required: &[&str] = if step_type == StepType::ALL[0] { &[] } else { &["type"] };
    json!({
        "if": { "properties": { "type": { "const": step_type.name() } }, "required": required },
        "then": { "properties": forbidden },
    })
}

#[test]
fn the_schema_is_what_the_code_says() {
    let (file, text) = (in_repository("docs/workflow.schema.json"), format!("{:#}\n", schema()));
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(&file, &text).unwrap();
    }
    let is_current = std::fs::read_to_string(file).unwrap() == text;
    assert!(is_current, "regenerate docs/workflow.schema.json with UPDATE_GOLDEN=1");
}

#[test]
fn each_field_has_a_description() {
    let schema = schema();
    let mut bare = Vec::new();
    for (owner, definition) in schema["definitions"].as_object().unwrap() {
        let fields = definition["properties"].as_object().into_iter().flatten();
        let without = fields.filter(|(_, field)| field.get("description").is_none());
        bare.extend(without.map(|(name, _)| format!("{owner}.{name}")));
    }
    assert_eq!(bare, [""; 0]);
}

#[test]
fn examples_match_the_schema_and_mistakes_do_not() {
    let validator = jsonschema::validator_for(&schema()).unwrap();
    let errors = |text: &str| -> Vec<String> {
        let document = crate::read(text).unwrap().json.to_value();
        validator.iter_errors(&document).map(|error| error.to_string()).collect()
    };
    let files = std::fs::read_dir(in_repository("workflow/examples")).unwrap();
    let examples = files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap());
    let examples: Vec<String> = examples.filter(|text| text.contains("steps")).collect();
    assert!(examples.len() >= 3);
    let others = [
        "{$schema: s.json, name: x, version: 1.10, x-shared: 1, steps: [{id: a, type: wait, for: 5}]}",
        "{id: x, steps: [{id: a, for_each: [1], timeout: 1h, steps: [{id: b, type: workflow, workflow: y, version: 2}]}]}",
        "{workflow: {id: x, inputs: {n: {default: 1}}, steps: [{id: a, type: human_task}]}, input: {}}",
    ];
    for text in examples.iter().map(String::as_str).chain(others) {
        assert_eq!(errors(text), [""; 0], "{text}");
        let report = crate::check(text, None);
        assert!(report.valid && report.warnings.is_empty(), "{report:?}");
    }
    for wrong in [
        "{steps: [{id: a, type: human_task}]}",
        "{id: x, timout: 5, steps: [{id: a, type: human_task}]}",
        "{id: x, schedule: {cron: '@daily', enabled: 0}, steps: [{id: a, type: human_task}]}",
        "{id: x, inputs: {n: float}, steps: [{id: a, type: human_task}]}",
        "{id: x, steps: [{id: a, type: human_task, depend_on: []}]}",
        "{id: x, steps: [{id: a, service: s, action: a, for: 5m}]}",
        "{workflow: {id: x, steps: [{id: a, service: s, action: a, retry: {attempts: 1}}]}}",
    ] {
        assert!(!errors(wrong).is_empty(), "{wrong}");
    }
}
