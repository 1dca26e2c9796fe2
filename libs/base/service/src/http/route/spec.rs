//! What the route table records about a route.

#![cfg_attr(not(feature = "testing"), allow(dead_code, reason = "only tests generate documents"))]

use http::Method;
use schemars::{JsonSchema, Schema, SchemaGenerator};

use crate::auth::Right;
use crate::http::warnings::Effect;

/// Generates the schema of one type.
pub(crate) type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

/// Servers embed their finished documents, so only builds for tests contain the code of the schemas.
pub(crate) fn schema_of<T: JsonSchema + ?Sized>() -> SchemaFn {
    if cfg!(feature = "testing") { SchemaGenerator::subschema_for::<T> } else { |_| Schema::default() }
}

/// A row of the route table.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) right: Right,
    pub(crate) spec: Spec,
}

/// The description of an operation.
#[derive(Debug, Clone, Default)]
pub(crate) struct Spec {
    pub(crate) is_hidden: bool,
    pub(crate) effect: Effect,
    /// Otherwise the handler applies the effect's check.
    pub(crate) is_checked_by_server: bool,
    pub(crate) id: String,
    pub(crate) tag: String,
    pub(crate) summary: String,
    pub(crate) description: Option<String>,
    pub(crate) path: Option<SchemaFn>,
    pub(crate) queries: Vec<SchemaFn>,
    pub(crate) headers: Vec<Header>,
    /// Values by the name of their parameter.
    pub(crate) examples: Vec<(String, String)>,
    pub(crate) body: Option<SchemaFn>,
    pub(crate) is_body_optional: bool,
    /// The status and the body that the handler's return type implies.
    pub(crate) output: Option<(u16, SchemaFn)>,
    pub(crate) responses: Vec<ResponseSpec>,
    pub(crate) response_headers: Vec<(u16, Header)>,
    pub(crate) errors: Vec<u16>,
    pub(crate) components: Vec<SchemaFn>,
}

#[derive(Debug, Clone)]
pub(crate) struct Header {
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) schema: SchemaFn,
    pub(crate) is_required: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct ResponseSpec {
    pub(crate) status: u16,
    pub(crate) description: String,
    pub(crate) content: Content,
}

#[derive(Debug, Clone)]
pub(crate) enum Content {
    /// The JSON of [`Spec::output`].
    Output,
    Json(SchemaFn),
    /// Text of this media type.
    Text(String),
    Empty,
}

impl Header {
    pub(crate) fn new(name: &str, description: &str, schema: SchemaFn, is_required: bool) -> Self {
        Self { name: name.to_owned(), description: description.to_owned(), schema, is_required }
    }
}
