//! A document, and the parts that all servers share.

use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::derive::describe;
use super::operation::{self, response_name};
use super::schemas::Schemas;
use super::{SERVICE_TAG, fields};
use crate::http::route;
use crate::http::table::{Routes, Table};
use crate::metrics::Metrics;
use crate::{Shutdown, Tasks};

/// Errors that any route to any server may return.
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
    /// A description that applies to all routes.
    pub description: &'a str,
    /// Groups of routes, with a description. [`SERVICE_TAG`] is added automatically.
    pub tags: &'a [(&'a str, &'a str)],
    /// Errors that any route may return, in addition to those of every server.
    pub errors: &'a [u16],
}

/// A server's document.
#[derive(Debug)]
pub struct Document {
    pub(super) json: Value,
    pub(super) text: String,
}

impl Document {
    /// Derives the document from a server's routes. Adds `/ready`, `/metrics`, `/openapi.json`, and the errors that any
    /// route may return. `E` is the body of errors, and has the schema name `Error`.
    ///
    /// # Panics
    /// If a route is neither described nor hidden, or if two types have the same schema name.
    #[must_use]
    pub fn derive<E: JsonSchema>(about: &About<'_>, tables: impl IntoIterator<Item = Table>) -> Self {
        let tables = [common_routes()].into_iter().chain(tables);
        let mut schemas = Schemas::new();
        schemas.response(SchemaGenerator::subschema_for::<E>);
        let (mut paths, schemas) = describe(&Table(tables.flat_map(|table| table.0).collect()), schemas);
        let mut common_errors = [&ERRORS, about.errors].concat();
        common_errors.sort();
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
                "schemas": schemas,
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
pub(crate) fn named(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

fn common_routes() -> Table {
    let routes = [
        route::ready("/ready", Tasks::new(Shutdown::new())),
        route::metrics("/metrics", Metrics::new("any")),
        route::document("/openapi.json", ""),
    ];
    Routes::<()>::new().group(SERVICE_TAG, routes).table()
}

/// The description of an error response, which all operations refer to.
fn error_response(status: u16) -> Value {
    let mut response = json!({
        "description": meaning(status),
        "content": {"application/json": {"schema": named("Error")}},
    });
    let seconds = |what: &str| json!({"description": what, "schema": {"type": "integer", "minimum": 0}});
    let retry_after = seconds("Seconds to wait before a retry");
    match status {
        429 => {
            response["headers"] = json!({
                "Retry-After": retry_after,
                "RateLimit-Limit": seconds("Requests allowed in one burst"),
                "RateLimit-Remaining": seconds("Requests left"),
                "RateLimit-Reset": seconds("Seconds until a full burst is allowed again"),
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
        400 => "The request is malformed or invalid",
        401 => "With `SECURE=1`: the key is missing or invalid",
        403 => "The key lacks the role, or a browser sent the request for a page of another site",
        404 => "Not found",
        408 => "The request was not received in time",
        409 => "The request conflicts with the current state",
        412 => "The state is not the one that the sender saw",
        413 => "The body is too large",
        414 => "The path and query are too long",
        415 => "The body has an unsupported compression, or is not text",
        417 => "`Expect` is not `100-continue`",
        421 => "The host name is not one of this server's",
        422 => "A value has the wrong type or is out of range, or an idempotency key was reused",
        429 => "The rate limit or the connection limit is exceeded",
        431 => "The headers are too large or too many",
        500 => "An internal error. With `outcome`, the request may have taken effect",
        501 => "An upgrade request has a body",
        502 => "No gateway was reachable, or the connection broke. With `outcome`, the request may have taken effect",
        503 => "Temporarily unavailable. With `outcome`, the request may have taken effect",
        504 => "No gateway responded in time. With `outcome`, the request may have taken effect",
        _ => "Rejected",
    }
}

fn values_mut(object: &mut Value) -> impl Iterator<Item = &mut Value> {
    object.as_object_mut().into_iter().flat_map(Map::values_mut)
}
