//! Builds the OpenAPI document from the code's constants.

use requests::checks::{ITEMS_MAX, KEY_MAX, NAME_MAX};
use serde_json::{Value, json};
use service::http::openapi::{About, Document, Operation, SERVICE_TAG, named, object};

use crate::api::MANY_MAX;
use crate::core::document::STEPS_MAX;
use crate::core::state::Status;
use crate::workflows::{LIMIT_DEFAULT, LIMIT_MAX, SPECIAL};

pub(super) fn document() -> Document {
    let about = About {
        title: "DroneDispatch workflows",
        version: env!("CARGO_PKG_VERSION"),
        summary: "Calls services in order, waits, asks people, and undoes what was done when a later step fails.",
        description: "Bodies are JSON. Unknown fields and parameters are named in `warnings`, and times are RFC 3339.",
        tags: &[
            ("workflows", "Starting, watching and changing them"),
            ("definitions", "Documents in versions"),
            ("services", "What workflows may call"),
        ],
        errors: &[],
    };
    Document::new(&about, paths(), schemas())
}

fn text() -> Value {
    json!({"type": "string"})
}

/// One line of text
fn line(max: usize) -> Value {
    json!({"type": "string", "minLength": 1, "maxLength": max, "pattern": "^[^\\u0000-\\u001f\\u007f-\\u009f]+$"})
}

fn text_or_null() -> Value {
    json!({"type": ["string", "null"]})
}

fn name() -> Value {
    json!({"type": "string", "maxLength": NAME_MAX, "pattern": "^[A-Za-z0-9_-]+$", "examples": ["two-legs"]})
}

fn in_path(operation: Operation, name: &str, example: &str) -> Operation {
    let schema = json!({"type": "string", "minLength": 1});
    operation.with(json!({"name": name, "in": "path", "required": true, "schema": schema, "example": example}))
}

fn query(operation: Operation, name: &str, schema: &Value) -> Operation {
    operation.with(json!({"name": name, "in": "query", "schema": schema}))
}

fn about_one(id: &str, summary: &str) -> Operation {
    in_path(
        Operation::new(id, "workflows", summary),
        "id",
        "01a1fcdb-cf0a-747f-8ff7-325d53dafb5d",
    )
}

fn about_a_step(id: &str, summary: &str) -> Operation {
    in_path(about_one(id, summary), "step", "order").json(200, "Done", named("Changed"))
}

fn paths() -> Value {
    let statuses: Vec<&str> = Status::ALL.iter().map(|status| status.name()).chain(SPECIAL).collect();
    let mut list = Operation::new("listWorkflows", "workflows", "Workflows, newest first");
    for (name, schema) in [
        ("status", json!({"type": "string", "enum": statuses})),
        ("definition", text()),
        (
            "limit",
            json!({"type": "integer", "minimum": 1, "maximum": LIMIT_MAX, "default": LIMIT_DEFAULT}),
        ),
        (
            "after",
            json!({"type": "string", "description": "The `next` of the page before"}),
        ),
    ] {
        list = query(list, name, &schema);
    }
    let key = json!({"name": "Idempotency-Key", "in": "header",
        "description": "The same key again gets 200 and the same workflow; with another body, 422",
        "schema": {"type": "string", "minLength": 1, "maxLength": KEY_MAX, "pattern": "^[!-~]+$"}});
    let definition = |id: &str, summary: &str| in_path(Operation::new(id, "definitions", summary), "id", "two-legs");
    let service = |id: &str, summary: &str| in_path(Operation::new(id, "services", summary), "name", "payments");
    let document = || json!({"type": "object"});
    let ids = || {
        json!({"type": "object", "required": ["workflow_ids"], "properties": {
        "workflow_ids": {"type": "array", "minItems": 1, "maxItems": MANY_MAX, "items": text()}, "reason": text_or_null()}})
    };
    let mut paths = json!({
        "/health": {"get": Operation::new("getHealth", SERVICE_TAG, "Whether the process answers")
            .json(200, "It does", json!({"type": "object", "required": ["status"], "properties": {"status": {"const": "ok"}}}))
            .done(&[])},
        "/openapi.json": {"get": Operation::new("getOpenapi", SERVICE_TAG, "This document").json(200, "OpenAPI 3.1", document()).done(&[])},
        "/api/v1/workflows/openapi.json": {"get": Operation::new("getOpenapiThroughLb", SERVICE_TAG, "This document")
            .json(200, "OpenAPI 3.1", document()).done(&[])},
        "/api/v1/workflow-definitions": {
            "get": Operation::new("listDefinitions", "definitions", "All versions").json(200, "Without their documents", json!({
                "type": "object", "required": ["definitions"], "properties": {"definitions": {"type": "array", "items": named("Version")}}})).done(&[]),
            "post": Operation::new("addDefinition", "definitions", "Add a version of a workflow")
                .takes(named("Definition"))
                .json(201, "Added", named("Added"))
                .json(200, "It was there already", named("Added"))
                .done(&[409, 413, 415]),
        },
        "/api/v1/workflow-definitions/{id}": {"get": definition("getDefinition", "The versions of a workflow, with their documents")
            .json(200, "Newest first", json!({"type": "object", "required": ["id", "versions"], "properties": {
                "id": text(), "versions": {"type": "array", "items": named("Version")}}}))
            .done(&[404])},
        "/api/v1/workflow-definitions/{id}/{version}": {"put": in_path(definition("setDefinitionStatus", "Change whether a version is used"), "version", "1")
            .takes(json!({"type": "object", "required": ["status"], "properties": {"status": {"enum": ["draft", "active", "deprecated", "archived"]}}}))
            .json(200, "Changed", document())
            .done(&[404, 413, 415])},
        "/api/v1/workflows": {
            "get": list.json(200, "A page", named("Workflows")).done(&[]),
            "post": Operation::new("startWorkflow", "workflows", "Start a workflow")
                .with(key.clone())
                .takes(json!({"anyOf": [named("Start"), named("Definition")]}))
                .json(201, "Started", named("Started"))
                .json(200, "Had been started before under this key", named("Started"))
                .done(&[404, 413, 415, 422]),
        },
        "/api/v1/workflows/slow": {"get": Operation::new("listSlow", "workflows", "Open for longer than 95 % of the last runs")
            .json(200, "The workflows", json!({"type": "object", "required": ["count", "items"]})).done(&[])},
        "/api/v1/workflows/bulk/start": {"post": Operation::new("startMany", "workflows", "Start many workflows")
            .with(key)
            .takes(json!({"type": "object", "required": ["workflows"], "properties": {"workflows": {
                "type": "array", "minItems": 1, "maxItems": MANY_MAX, "items": {"anyOf": [named("Start"), named("Definition")]}}}}))
            .json(200, "An answer for each", named("Results"))
            .done(&[413, 415])},
        "/api/v1/workflows/bulk/status": {"post": Operation::new("getManyStatuses", "workflows", "How far many workflows have come")
            .takes(ids()).json(200, "An answer for each", named("Results")).done(&[413, 415])},
        "/api/v1/workflows/bulk/cancel": {"post": Operation::new("cancelMany", "workflows", "Cancel many workflows")
            .takes(ids()).json(200, "An answer for each", named("Results")).done(&[413, 415])},
        "/api/v1/workflows/callbacks/{call}/{token}": {"post":
            in_path(in_path(Operation::new("callBack", "services", "Tell the result of a call that was accepted"), "call", "workflow.step.1"), "token", "0a1b")
            .takes(json!({"type": "object", "required": ["status"], "properties": {
                "status": {"enum": ["completed", "failed"]}, "result": {}, "error": text_or_null()}}))
            .json(200, "Taken", document())
            .done(&[404, 409, 413, 415])},
        "/api/v1/workflows/{id}": {"get": about_one("getWorkflow", "Also its document, its input and what happened")
            .json(200, "The workflow", named("Status")).done(&[404])},
        "/api/v1/workflows/{id}/status": {"get": about_one("getStatus", "How far a workflow has come").json(200, "Its steps", named("Status")).done(&[404])},
        "/api/v1/workflows/{id}/cancel": {"post": about_one("cancelWorkflow", "Cancel it and undo what it did")
            .takes(json!({"type": "object", "properties": {"reason": text_or_null()}}))
            .json(200, "It turns back", named("Changed"))
            .done(&[404, 409, 413])},
        "/api/v1/workflows/{id}/retry": {"post": about_one("retryWorkflow", "Run failed and undone steps again").json(200, "It runs", named("Changed")).done(&[404, 409])},
        "/api/v1/workflows/{id}/steps/{step}/retry": {"post": about_a_step("retryStep", "Try again what needs a decision").done(&[404, 409])},
        "/api/v1/workflows/{id}/steps/{step}/skip": {"post": about_a_step("skipStep", "Do without a step that needs a decision").done(&[404, 409])},
        "/api/v1/workflows/{id}/steps/{step}/decide": {"post": about_a_step("decide", "Decide what a step asks")
            .takes(json!({"type": "object", "required": ["decision"], "properties": {"decision": {"type": "string", "examples": ["approve"]}, "data": {}}}))
            .done(&[404, 409, 413, 415])},
        "/api/v1/events": {"post": Operation::new("sendEvent", "workflows", "Tell workflows what happened elsewhere")
            .takes(named("Event"))
            .json(202, "Stored", json!({"type": "object", "required": ["id", "status"], "properties": {"id": text(), "status": {"const": "accepted"}}}))
            .done(&[413, 415])},
        "/api/v1/services": {"get": Operation::new("listServices", "services", "All services").json(200, "The services", json!({
            "type": "object", "required": ["services"], "properties": {"services": {"type": "array", "items": named("Service")}}})).done(&[])},
        "/api/v1/services/{name}": {
            "get": service("getService", "Where a service is").json(200, "The service", named("Service")).done(&[404]),
            "put": service("registerService", "Register a service, or change it")
                .takes(json!({"type": "object", "required": ["url"], "properties": {"url": {"type": "string", "examples": ["http://payments:9100"]},
                    "token_env": {"type": ["string", "null"], "maxLength": 100, "pattern": "^[A-Z0-9_]*_TOKEN$"}}}))
                .json(200, "Registered", named("Service"))
                .done(&[413, 415]),
            "delete": service("removeService", "Remove a registered service").json(200, "Removed", document()).done(&[404]),
        },
    });
    // These are served in two places.
    for (place, suffix) in [("/api/v1", ""), ("/api/v1/workflows", "ThroughLb")] {
        let operation = |id: &str, tag, summary| Operation::new(&format!("{id}{suffix}"), tag, summary);
        paths[format!("{place}/metrics/performance")] = json!({
            "get": operation("getPerformance", "workflows", "How the workflows of the last day did, by definition")
                .json(200, "Their figures", document()).done(&[])});
        paths[format!("{place}/admin/workflows/cleanup")] = json!({
            "post": operation("cleanUp", "workflows", "Delete workflows that ended long ago")
                .takes(json!({"type": "object", "required": ["older_than_days"], "properties": {
                    "older_than_days": {"type": "number", "minimum": 0, "maximum": 36_600},
                    "status_filter": {"type": ["array", "null"], "items": {"enum": Status::ENDED.map(Status::name)}},
                    "dry_run": {"type": "boolean", "default": false}}}))
                .json(200, "How many", json!({"type": "object", "required": ["matched", "deleted"]}))
                .done(&[413, 415])});
        paths[format!("{place}/webhooks")] = json!({
            "post": operation("addWebhook", "services", "Let a URL hear what becomes of workflows")
                .takes(json!({"type": "object", "required": ["url"], "properties": {
                    "url": {"type": "string", "examples": ["https://shop.example/hooks"]}, "events": {"type": "array", "maxItems": ITEMS_MAX, "items": line(NAME_MAX)}}}))
                .json(201, "The distributor's answer, with the secret of the signatures", document())
                .done(&[409, 413, 415])});
    }
    paths
}

fn schemas() -> Value {
    let step = json!({"type": "object", "required": ["id"], "properties": {
        "id": {"type": "string", "maxLength": 100, "pattern": "^[A-Za-z0-9_]+$"},
        "type": {"enum": ["service_call", "wait", "event_wait", "human_task", null]},
        "service": {"anyOf": [name(), {"type": "null"}]},
        "action": {"type": ["string", "null"], "examples": ["POST deliveries"]},
        "parameters": {},
        "depends_on": {"type": ["array", "null"], "items": text()},
    }, "description": "More fields: docs/workflows.md"});
    let example = json!({"id": "hello", "steps": [{"id": "look", "service": "gateway", "action": "GET stats"}]});
    let status = json!({"enum": Status::ALL.map(Status::name)});
    json!({
        "Definition": {"type": "object", "required": ["id", "steps"], "properties": {
            "id": name(), "version": {"anyOf": [line(50), {"type": ["number", "null"]}]}, "description": text_or_null(), "timeout": {"type": ["string", "number", "null"], "examples": ["30d"]},
            "steps": {"type": "array", "minItems": 1, "maxItems": STEPS_MAX, "items": step}, "input": {},
        }, "examples": [example]},
        "Start": {"type": "object", "required": ["workflow_definition_id"], "properties": {
            "workflow_definition_id": name(), "version": text_or_null(), "input": {}}},
        "Added": object(json!({"id": text(), "version": text(), "warnings": {"type": "array", "items": text()}})),
        "Version": {"type": "object", "required": ["id", "version", "status", "created_at"], "properties": {
            "id": text(), "version": text(), "status": text(), "created_at": text(), "document": {"type": "object"}}},
        "Started": object(json!({"workflow_id": text(), "status": status, "warnings": {"type": "array", "items": text()}})),
        "Changed": object(json!({"workflow_id": text(), "status": status})),
        "Status": object(json!({"workflow_id": text(), "status": status, "progress": {"type": "number", "minimum": 0, "maximum": 1},
            "current_step": text_or_null(), "started_at": text(), "completed_at": text_or_null(), "estimated_completion": text_or_null(),
            "reason": text_or_null(), "steps": {"type": "object"}})),
        "Workflows": object(json!({"count": {"type": "integer"}, "next": text_or_null(), "items": {"type": "array", "items": {"type": "object"}}})),
        "Results": object(json!({"results": {"type": "array", "items": {"type": "object"}}})),
        "Event": {"type": "object", "required": ["event"], "properties": {
            "id": {"anyOf": [line(KEY_MAX), {"type": "null"}], "description": "The same id again changes nothing"}, "event": line(KEY_MAX),
            "key": {"type": ["string", "number", "null"], "maxLength": KEY_MAX, "pattern": "^[^\\u0000-\\u001f\\u007f-\\u009f]*$", "description": "What it is about"}, "data": {}}, "examples": [{"event": "paid"}]},
        "Service": object(json!({"name": text(), "url": text(), "token_env": text_or_null()})),
        "Error": object(json!({"error": text(), "message": text(), "detail": text(), "details": {"type": "object"}, "request_id": text_or_null(), "timestamp": text()})),
    })
}
