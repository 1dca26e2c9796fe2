//! Describes `/keys`, `/session` and `/audit` for the OpenAPI documents of gateway and kvfront.

use serde_json::{Value, json};
use service::http::openapi::{Operation, merged, named, object};

use crate::api::keys::{LIFETIME_MAX_SEC, NAME_MAX_CHARS, OVERLAP_SEC, ROLES_MAX};
use crate::api::{AUDIT_LIMIT, AUDIT_LIMIT_MAX};

/// The tag of these calls, and its description.
pub const TAG: (&str, &str) = ("access", "Keys, sessions and the audit log; 404 without `SECURE=1`");

/// A document's own paths, and these.
#[must_use]
pub fn with_paths(own: Value) -> Value {
    let call =
        |id, summary, status, answer, schema| Operation::new(id, TAG.0, summary).json(status, answer, named(schema));
    let id = || json!({"name": "id", "in": "path", "required": true, "schema": {"type": "string", "minLength": 1}});
    let query = |name: &str, about: &str, schema: Value| json!({"name": name, "in": "query", "description": about, "schema": schema});
    let overlap = json!({"type": "integer", "minimum": 0, "maximum": LIFETIME_MAX_SEC, "default": OVERLAP_SEC});
    let limit = json!({"type": "integer", "minimum": 1, "maximum": AUDIT_LIMIT_MAX, "default": AUDIT_LIMIT});
    let paths = json!({
        "/keys": {
            "get": call("listKeys", "All API keys", 200, "Without their secrets", "ApiKeys").done(&[404]),
            "post": call("createKey", "Make an API key", 201, "With `key`, which is shown only here", "ApiKey")
                .takes(named("NewApiKey"))
                .done(&[404, 409, 413, 415, 422]),
        },
        "/keys/{id}": {"delete": call("revokeKey", "Revoke an API key", 200, "All servers refuse it within 2 s", "ApiKey")
            .with(id())
            .done(&[404])},
        "/keys/{id}/rotate": {"post": call("rotateKey", "Give an API key a new secret", 200, "With the new `key`", "ApiKey")
            .with(id())
            .with(query("overlap_sec", "How long the old one still counts", overlap))
            .done(&[404, 409, 422])},
        "/session": {
            "get": call("getSession", "Who sends this request", 200, "The sender", "Identity").done(&[404]),
            "post": call("logIn", "Exchange the request's key for a cookie", 200, "The sender", "Identity")
                .header(200, "Set-Cookie", "The session, for at most 12 hours")
                .done(&[404]),
            "delete": call("logOut", "End the session", 200, "Whose it was", "Identity").done(&[404]),
        },
        "/audit": {"get": call("getAudit", "The audit log, newest first", 200, "Some entries", "AuditLog")
            .with(query("limit", "Most entries", limit))
            .with(query("after", "The `next` of the list before", json!({"type": "string"})))
            .done(&[404, 422])},
    });
    merged(own, paths)
}

/// A document's own schemas, and those of these calls.
#[must_use]
pub fn with_schemas(own: Value) -> Value {
    let (text, number) = (json!({"type": "string"}), json!({"type": "integer"}));
    let (maybe_text, maybe_time) = (
        json!({"type": ["string", "null"]}),
        json!({"type": ["integer", "null"]}),
    );
    let list = |items: &Value| json!({"type": "array", "items": items});
    let identity = json!({"id": text, "name": text, "tenant": text, "roles": list(&text)});
    let times = json!({"created_at": number, "expires_at": maybe_time, "previous_expires_at": maybe_time});
    let mut key = object(merged(identity.clone(), times));
    key["properties"]["key"] = text.clone();
    let role = json!({"type": "string", "pattern": "^(customer|viewer|operator|metrics|admin|drone:.+|kv:.*)$"});
    let schemas = json!({
        "Identity": object(identity),
        "ApiKey": key,
        "ApiKeys": object(json!({"count": number, "items": list(&named("ApiKey"))})),
        "NewApiKey": {"type": "object", "required": ["name", "roles"], "additionalProperties": false, "properties": {
            "name": {"type": "string", "minLength": 1, "maxLength": NAME_MAX_CHARS},
            "roles": {"type": "array", "minItems": 1, "maxItems": ROLES_MAX, "items": role},
            "tenant": {"type": "string", "default": "default"},
            "expires_in_sec": {"type": "integer", "minimum": 1, "maximum": LIFETIME_MAX_SEC},
        }},
        "AuditEntry": object(json!({
            "id": text, "at": number, "event": text, "service": text, "who": text, "key_id": text, "tenant": text,
            "from": maybe_text, "what": text, "status": number, "request_id": maybe_text,
        })),
        "AuditLog": object(json!({"count": number, "items": list(&named("AuditEntry")), "next": maybe_text})),
    });
    merged(own, schemas)
}
