//! A document, and the parts that all servers share.

use serde_json::{Map, Value, json};

use super::fields;
use super::operation::{self, Operation, response_name};

/// The tag of the calls that every server has.
pub const SERVICE_TAG: &str = "service";

/// Errors that any call to any server may return.
const ERRORS: [u16; 9] = [400, 401, 403, 408, 414, 421, 431, 500, 503];

/// The general part of a document.
#[derive(Debug, Clone, Copy)]
pub struct About<'a> {
    /// Its name.
    pub title: &'a str,
    /// Its version.
    pub version: &'a str,
    /// What it is for, in a sentence.
    pub summary: &'a str,
    /// A description that applies to all calls.
    pub description: &'a str,
    /// Groups of calls, with a description. [`SERVICE_TAG`] is added automatically.
    pub tags: &'a [(&'a str, &'a str)],
    /// Errors that any call may return, in addition to those of every server.
    pub errors: &'a [u16],
}

/// A server's document.
#[derive(Debug)]
pub struct Document {
    pub(super) json: Value,
    pub(super) text: String,
}

impl Document {
    /// Builds the document from the server's own paths and schemas. `schemas` need an `Error`, made with [`error`].
    #[must_use]
    pub fn new(about: &About<'_>, paths: Value, schemas: Value) -> Self {
        let mut paths = merged(common_paths(), paths);
        let mut common_errors = [&ERRORS, about.errors].concat();
        common_errors.sort_unstable();
        let mut responses = Map::new();
        for operation in values_mut(&mut paths).flat_map(values_mut) {
            for &status in &common_errors {
                operation::add_error(operation, status);
            }
            for (status, response) in fields(&operation["responses"]) {
                if let (Some(_), Ok(status)) = (response.get("$ref"), status.parse()) {
                    responses.insert(response_name(status), error_response(status));
                }
            }
        }
        let tags = about.tags.iter().copied();
        let tags = tags.chain([(SERVICE_TAG, "Health, metrics, and this document")]);
        let json = json!({
            "openapi": "3.1.0",
            "info": {
                "title": about.title,
                "version": about.version,
                "summary": about.summary,
                "description": about.description,
                "license": {"name": "MIT OR Apache-2.0", "identifier": "MIT OR Apache-2.0"},
            },
            "servers": [{"url": "/"}],
            // The empty requirement stands for an open installation.
            "security": [{}, {"bearer": []}, {"apiKey": []}],
            "tags": tags.map(|(name, description)| json!({"name": name, "description": description})).collect::<Vec<_>>(),
            "paths": paths,
            "components": {
                "schemas": merged(json!({"Readiness": readiness()}), schemas),
                "responses": responses,
                "securitySchemes": {
                    "bearer": {"type": "http", "scheme": "bearer", "description": "With `SECURE=1`: an API key or a JWT"},
                    "apiKey": {"type": "apiKey", "in": "header", "name": "X-API-Key"},
                },
            },
        });
        // Texts and finite numbers can always be serialized.
        let text = serde_json::to_string_pretty(&json).unwrap_or_default() + "\n";
        Self { json, text }
    }
}

/// A reference to one of the document's schemas.
#[must_use]
pub fn named(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

/// The schema of an object that always has all of these fields.
#[must_use]
pub fn object(properties: Value) -> Value {
    let names: Vec<&String> = fields(&properties).map(|(name, _)| name).collect();
    let mut object = json!({"type": "object", "required": names});
    object["properties"] = properties;
    object
}

/// The schema of an error answer, with the additional fields of this server.
#[must_use]
pub fn error(own_fields: Value) -> Value {
    let common = json!({
        "detail": {"type": "string", "description": "The field, the value, what was expected"},
        "field": {"type": "string", "description": "The path of the field", "examples": ["origin.lat"]},
        "outcome": {"type": "string", "enum": ["unknown"], "description": "Something may have been changed all the same"},
    });
    json!({"type": "object", "required": ["detail"], "properties": merged(common, own_fields)})
}

fn common_paths() -> Value {
    json!({
        "/ready": {"get": Operation::new("getReady", SERVICE_TAG, "Whether it can do its work")
            .json(200, "It can", named("Readiness"))
            .json(503, "It cannot", named("Readiness"))
            .done(&[])},
        "/metrics": {"get": Operation::new("getMetrics", SERVICE_TAG, "Metrics for Prometheus")
            .body(200, "The metrics", "application/openmetrics-text", json!({"type": "string"}))
            .done(&[])},
        "/openapi.json": {"get": Operation::new("getOpenapi", SERVICE_TAG, "This document")
            .json(200, "OpenAPI 3.1", json!({"type": "object"}))
            .done(&[])},
    })
}

fn readiness() -> Value {
    json!({
        "type": "object",
        "description": "With `SECURE=1`, only the roles `metrics` and `admin` get `checks`",
        "required": ["status"],
        "properties": {
            "status": {"type": "string", "enum": ["ready", "not ready", "stopping"]},
            "checks": {"type": "object", "additionalProperties": {
                "type": "object",
                "required": ["ok", "last_success_sec_ago", "error"],
                "properties": {
                    "ok": {"type": "boolean"},
                    "last_success_sec_ago": {"type": ["number", "null"]},
                    "error": {"type": ["string", "null"]},
                },
            }},
        },
    })
}

/// The description of an error answer, which all operations refer to.
fn error_response(status: u16) -> Value {
    let mut response = json!({
        "description": meaning(status),
        "content": {"application/json": {"schema": named("Error")}},
    });
    let seconds = |what: &str| json!({"description": what, "schema": {"type": "integer", "minimum": 0}});
    let retry_after = seconds("Seconds after which trying again makes sense");
    match status {
        429 => {
            response["headers"] = json!({
                "Retry-After": retry_after,
                "RateLimit-Limit": seconds("Requests that may come at once"),
                "RateLimit-Remaining": seconds("Requests left"),
                "RateLimit-Reset": seconds("Seconds until all of them may come at once again"),
            });
        }
        503 => response["headers"] = json!({"Retry-After": retry_after}),
        _ => {}
    }
    response
}

/// The meaning of an error status in all servers.
fn meaning(status: u16) -> &'static str {
    match status {
        400 => "Cannot be read",
        401 => "With `SECURE=1`: the key is missing or not valid",
        403 => "The key lacks the role, or a browser asks on behalf of a page of another site",
        404 => "There is no such thing",
        408 => "The request did not come to its end in time",
        409 => "Does not fit the present state",
        413 => "The body is too large",
        414 => "The path and query are too long",
        415 => "Compressed in a way that is not read here, or no text",
        417 => "An `Expect` other than `100-continue`",
        421 => "The name in the URL is not known here",
        422 => "Of the wrong shape, or out of range",
        429 => "Over the rate limit, or too many connections",
        431 => "The headers are too large, or too many",
        500 => "The server's fault; with `outcome` something may have been changed",
        501 => "An upgrade together with a body",
        502 => "No gateway could be reached, or it broke off; with `outcome` something may have been changed",
        503 => "Not now; with `outcome` it may have taken effect all the same",
        504 => "No gateway answered in time; with `outcome` something may have been changed",
        _ => "Refused",
    }
}

fn values_mut(object: &mut Value) -> impl Iterator<Item = &mut Value> {
    object.as_object_mut().into_iter().flat_map(Map::values_mut)
}

/// Merges the fields of two objects.
#[must_use]
pub fn merged(mut one: Value, other: Value) -> Value {
    if let (Value::Object(one), Value::Object(other)) = (&mut one, other) {
        one.extend(other);
    }
    one
}
