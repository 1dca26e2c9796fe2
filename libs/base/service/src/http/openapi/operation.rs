//! The description of one operation.

use http::StatusCode;
use serde_json::{Map, Value, json};

/// A builder for the description of an operation.
#[derive(Debug, Clone)]
pub struct Operation(Value);

impl Operation {
    /// Starts a description. `id` is the operation's name in generated clients.
    #[must_use]
    pub fn new(id: &str, tag: &str, summary: &str) -> Self {
        Self(json!({"operationId": id, "tags": [tag], "summary": summary, "responses": Map::new()}))
    }

    /// Adds a longer description, in Markdown.
    #[must_use]
    pub fn about(mut self, description: &str) -> Self {
        self.0["description"] = json!(description);
        self
    }

    /// Adds a parameter of the path, the query or the headers.
    #[must_use]
    pub fn with(mut self, parameter: Value) -> Self {
        match self.0["parameters"].as_array_mut() {
            Some(parameters) => parameters.push(parameter),
            None => self.0["parameters"] = json!([parameter]),
        }
        self
    }

    /// Adds a required body of this shape.
    #[must_use]
    pub(crate) fn takes(mut self, schema: Value) -> Self {
        let mut body = json!({"required": true, "content": {"application/json": {}}});
        body["content"]["application/json"]["schema"] = schema;
        self.0["requestBody"] = body;
        self
    }

    /// Adds a response in JSON.
    #[must_use]
    pub(crate) fn json(self, status: u16, description: &str, schema: Value) -> Self {
        self.body(status, description, "application/json", schema)
    }

    /// Adds a response.
    #[must_use]
    pub(crate) fn body(mut self, status: u16, description: &str, media_type: &str, schema: Value) -> Self {
        let mut response = json!({"description": description, "content": {media_type: {}}});
        response["content"][media_type]["schema"] = schema;
        self.0["responses"][status.to_string()] = response;
        self
    }

    pub(super) fn empty(mut self, status: u16, description: &str) -> Self {
        self.0["responses"][status.to_string()] = json!({"description": description});
        self
    }

    /// Adds a header to a response that was added before.
    #[must_use]
    pub fn header(mut self, status: u16, name: &str, description: &str) -> Self {
        self.0["responses"][status.to_string()]["headers"][name] =
            json!({"description": description, "schema": {"type": "string"}});
        self
    }

    /// Finishes the description with the errors that this operation may return.
    #[must_use]
    pub(crate) fn done(mut self, errors: &[u16]) -> Value {
        for &status in errors {
            add_error(&mut self.0, status);
        }
        self.0
    }
}

/// Adds an error response, unless that status is described already.
pub(super) fn add_error(operation: &mut Value, status: u16) {
    let response = &mut operation["responses"][status.to_string()];
    if response.is_null() {
        *response = json!({"$ref": format!("#/components/responses/{}", response_name(status))});
    }
}

/// The name of an error response in the document, such as `TooManyRequests`.
pub(super) fn response_name(status: u16) -> String {
    let reason = StatusCode::from_u16(status).ok().and_then(|status| status.canonical_reason());
    reason.unwrap_or("Error").replace(' ', "")
}
