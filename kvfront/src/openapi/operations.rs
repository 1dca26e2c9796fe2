//! What can be asked for, and what comes back.

use kv_api::{
    DEFAULT_LOCK_TTL_SEC, DEFAULT_SCAN_LIMIT, MAX_KEY_BYTES, MAX_OWNER_BYTES, MAX_SCAN_LIMIT, REQUEST_ATTEMPT_HEADER,
    REQUEST_ID_HEADER,
};
use serde_json::{Value, json};
use service::http::openapi::{Operation, SERVICE_TAG, named};

use super::schemas::{self, fence, request_id, ttl_sec, version};
use crate::watch::MAX_WATCHERS;

pub(super) fn paths() -> Value {
    json!({
        "/kv": {"get": scan()},
        "/kv/{key}": {"get": get(), "put": put(), "delete": delete()},
        "/kv/cas": {"post": cas()},
        "/kv/batch": {"post": batch()},
        "/watch": {"get": watch()},
        "/export": {"get": Operation::new("exportKeys", "keys", "All keys with their expiry and fence, for backups")
            .with(optional("after", "The `next` of the page before", beginning()))
            .json(200, "A page", named("Export"))
            .done(&[422])},
        "/lock/acquire/{key}": {"post": acquire()},
        "/lock/renew/{key}": {"post": renew()},
        "/lock/release/{key}": {"post": release()},
        "/cluster": {"get": Operation::new("getCluster", "cluster", "The nodes and the upkeep, as this kvfront sees them")
            .json(200, "The cluster", named("Cluster"))
            .done(&[])},
        "/ring": {"get": Operation::new("getRing", "cluster", "Which nodes the keys of which partitions live on")
            .json(200, "The ring", named("Ring"))
            .done(&[404])},
        "/explain/{key}": {"get": Operation::new("explainKey", "cluster", "What each node of a key's list has of it")
            .about("A look at what the nodes hold, no read: what fewer than `quorum` nodes hold may still come to nothing.")
            .with(key())
            .with(json!({"name": "values", "in": "query", "description": "Show each copy's value", "schema": {"type": "boolean", "default": false}}))
            .json(200, "The key's journey", named("Explained"))
            .done(&[404, 422])},
        "/health": {"get": Operation::new("getHealth", SERVICE_TAG, "Whether the process answers")
            .json(200, "It does", named("Health"))
            .done(&[])},
    })
}

fn get() -> Value {
    let mut get = conditional(Operation::new("getKey", "keys", "The value of a key"))
        .with(key())
        .with(consistency())
        .json(200, "The value", named("Item"))
        .header(200, "ETag", "The version")
        .done(&[404, 412, 422]);
    get["responses"]["304"] = json!({"description": "The version is among those of `If-None-Match`"});
    get
}

fn put() -> Value {
    conditional(named_change(Operation::new("putKey", "keys", "Write a value")))
        .with(key())
        .with(consistency())
        .takes(named("Put"))
        .json(
            200,
            "Written; or refused by its fence, with `ok` false",
            named("PutAnswer"),
        )
        .header(200, "ETag", "The version")
        .done(&[412, 413, 415, 422])
}

fn delete() -> Value {
    let only = optional(
        "version",
        "Deletes only while the value still has this version",
        version(),
    );
    conditional(named_change(Operation::new("deleteKey", "keys", "Delete a key")))
        .with(key())
        .with(only)
        .with(optional("fence", "Refused when lower than the key has seen", fence()))
        .json(
            200,
            "It is gone, or was not there; or refused, with `ok` false",
            named("CasAnswer"),
        )
        .done(&[412, 422])
}

fn cas() -> Value {
    named_change(Operation::new(
        "compareAndSwap",
        "keys",
        "Write a value if the present one is as expected",
    ))
    .takes(named("Cas"))
    .json(
        200,
        "Swapped; or refused, with `ok` false and the present value",
        named("CasAnswer"),
    )
    .done(&[413, 415, 422])
}

fn batch() -> Value {
    Operation::new("runBatch", "keys", "Many operations in one call")
        .about(
            "Operations on one key run in their order, others in parallel; each takes effect on its own. With `ordered` they run one after the \
             other and stop at the first that fails or is refused.",
        )
        .takes(named("Batch"))
        .json(200, "An answer per operation, in their order", named("BatchAnswer"))
        .done(&[413, 415, 422])
}

fn scan() -> Value {
    let limit = json!({"type": "integer", "minimum": 1, "maximum": MAX_SCAN_LIMIT, "default": DEFAULT_SCAN_LIMIT});
    Operation::new("scanKeys", "keys", "Keys and values in the order of the keys' bytes")
        .with(prefix())
        .with(optional("after", "The `next` of the page before", beginning()))
        .with(optional(
            "limit",
            "Most items; there may be fewer and still a `next`",
            limit,
        ))
        .with(optional(
            "reverse",
            "From the last key to the first",
            json!({"type": "boolean", "default": false}),
        ))
        .json(200, "A page", named("Items"))
        .done(&[422])
}

fn watch() -> Value {
    let after = "The id of the last event that was got; from now on when not given";
    let last =
        json!({"name": "Last-Event-ID", "in": "header", "description": "As `after`", "schema": {"type": "string"}});
    Operation::new("watchKeys", "keys", "Changes as they happen")
        .about(&format!(
            "Server-Sent Events: `change` (`key`, `value`, `version`, `deleted`, `conflated`), `position` (a sign of life) and `gap` (`reason`: changes \
             may have been missed). {MAX_WATCHERS} watchers at a time, then 503."
        ))
        .with(prefix())
        .with(optional("after", after, json!({"type": "string"})))
        .with(last)
        .body(200, "Events without end", "text/event-stream", json!({"type": "string"}))
        .done(&[422])
}

fn acquire() -> Value {
    named_change(Operation::new("acquireLock", "locks", "Take a lock"))
        .with(key())
        .with(lock_ttl())
        .with(optional(
            "owner",
            "Who wants it. With an owner, only the token releases it",
            short_text(),
        ))
        .json(
            200,
            "Taken; or held by somebody else, with `ok` false",
            named("LockAnswer"),
        )
        .done(&[422])
}

fn renew() -> Value {
    let token = json!({"name": "token", "in": "query", "required": true, "description": "The holder's", "schema": short_text()});
    named_change(Operation::new("renewLock", "locks", "Hold a lock for longer"))
        .with(key())
        .with(token)
        .with(lock_ttl())
        .json(
            200,
            "Renewed; or not held by that token any more, with `ok` false",
            named("LockAnswer"),
        )
        .done(&[422])
}

fn release() -> Value {
    named_change(Operation::new("releaseLock", "locks", "Free a lock"))
        .with(key())
        .with(optional(
            "token",
            "The holder's; without it only a lock without an owner is freed",
            short_text(),
        ))
        .json(
            200,
            "It is free; or held by somebody else, with `ok` false",
            named("Ok"),
        )
        .done(&[422])
}

/// With the conditions on the version.
fn conditional(operation: Operation) -> Operation {
    operation.about(
        "The headers `If-Match` and `If-None-Match` take a list of versions as in `ETag`, or `*` for any version. The call is made only \
         if the key has one of those of `If-Match`, and none of those of `If-None-Match`.",
    )
}

/// With the headers that make a change safe to repeat.
fn named_change(operation: Operation) -> Operation {
    let id = json!({
        "name": REQUEST_ID_HEADER,
        "in": "header",
        "description": "Names the change",
        "schema": request_id(),
    });
    let attempt = json!({
        "name": REQUEST_ATTEMPT_HEADER,
        "in": "header",
        "description": "The number of the attempt; 1 says that there was none before",
        "schema": {"type": "string", "pattern": "^[1-9][0-9]{0,8}$"},
    });
    operation.with(id).with(attempt)
}

fn key() -> Value {
    json!({
        "name": "key",
        "in": "path",
        "required": true,
        "schema": schemas::key(),
        "example": "greeting",
    })
}

fn prefix() -> Value {
    optional("prefix", "Only keys that start with this", beginning())
}

/// Any text that a key could begin with.
fn beginning() -> Value {
    json!({"type": "string", "maxLength": MAX_KEY_BYTES})
}

fn consistency() -> Value {
    let schema = json!({"type": "string", "enum": ["one", "quorum"]});
    optional(
        "consistency",
        "`one` is content with one copy: faster, possibly stale",
        schema,
    )
}

fn lock_ttl() -> Value {
    let mut schema = ttl_sec();
    schema["default"] = json!(DEFAULT_LOCK_TTL_SEC);
    optional("ttl_sec", "Seconds until the lock frees itself", schema)
}

fn short_text() -> Value {
    json!({"type": "string", "maxLength": MAX_OWNER_BYTES})
}

/// A parameter of the query.
fn optional(name: &str, description: &str, schema: Value) -> Value {
    let mut parameter = json!({"name": name, "in": "query", "description": description});
    parameter["schema"] = schema;
    parameter
}
