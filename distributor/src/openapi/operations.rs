//! The operations of the OpenAPI document.

use requests::checks::KEY_MAX;
use serde_json::{Value, json};
use service::http::openapi::{Operation, SERVICE_TAG, named};

use crate::channels::Protocol;
use crate::stats::{HOURS_DEFAULT, HOURS_MAX};
use crate::status::{LIMIT_DEFAULT, LIMIT_MAX, STATUSES};

/// All paths. Those for operators appear both with and without `/api/v1`.
pub(super) fn paths() -> Value {
    let mut paths = json!({
        "/health": {"get": Operation::new("getHealth", SERVICE_TAG, "Whether the process answers")
            .json(200, "It does", named("Health"))
            .done(&[])},
        "/api/v1/metrics": {"get": Operation::new("getMetricsThroughLb", SERVICE_TAG, "As `/metrics`")
            .body(200, "The metrics", "application/openmetrics-text", json!({"type": "string"}))
            .done(&[])},
        "/api/v1/openapi.json": {"get": Operation::new("getOpenapiThroughLb", SERVICE_TAG, "This document")
            .json(200, "OpenAPI 3.1", json!({"type": "object"}))
            .done(&[])},
        "/api/v1/distribution/submit": {"post": submit()},
        "/api/v1/distribution/bulk-submit": {"post": submit_batch()},
        "/api/v1/distribution/batch/{id}/status": {"get": about_one("getBatchStatus", "distributions", "What became of a batch")
            .json(200, "Its distributions", named("BatchStatus"))
            .done(&[404])},
        "/api/v1/distribution/list": {"get": list()},
        "/api/v1/distribution/audit": {"get": audit()},
        "/api/v1/distribution/stats": {"get": Operation::new("getStats", "distributions", "How much was sent, and how it went")
            .with(query("hours", json!({"type": "integer", "minimum": 1, "maximum": HOURS_MAX, "default": HOURS_DEFAULT})))
            .json(200, "Figures by type and by destination", named("Stats"))
            .done(&[])},
        "/api/v1/distribution/rules": {
            "get": Operation::new("listRules", "rules", "All rules, the first one first")
                .json(200, "The rules", json!({"type": "object", "required": ["rules"], "properties": {"rules": {"type": "array", "items": named("ListedRule")}}}))
                .done(&[]),
            "post": Operation::new("addRule", "rules", "Add a rule")
                .takes(named("Rule"))
                .json(201, "Added", named("Rule"))
                .done(&[409, 413, 415]),
            "put": Operation::new("changeRule", "rules", "Change the rule with this name")
                .takes(named("Rule"))
                .json(200, "Changed", named("Rule"))
                .done(&[404, 413, 415]),
        },
        "/api/v1/distribution/without-creator": {"get": Operation::new("listWithoutCreator", "destinations", "What was stored without a creator")
            .json(200, "The rows of the key's tenant; for the tenant `default` those of all tenants", named("WithoutCreator"))
            .done(&[])},
        "/api/v1/distribution/export": {"post": Operation::new("exportPerson", "people", "Hand over what is stored about a person")
            .takes(named("Person"))
            .json(200, "A part of it, oldest first. If `next` is no null, there is more", named("Export"))
            .done(&[413, 415])},
        "/api/v1/distribution/erase": {"post": Operation::new("erasePerson", "people", "Delete what is stored about a person")
            .takes(named("Person"))
            .json(200, "How many distributions there were", count("erased"))
            .done(&[413, 415])},
        "/api/v1/distribution/{id}/status": {"get": about_one("getStatus", "distributions", "What became of a distribution")
            .json(200, "Its deliveries", named("Status"))
            .done(&[404])},
        "/api/v1/distribution/{id}/attempts": {"get": about_one("listAttempts", "distributions", "Every attempt to deliver, with its answer")
            .json(200, "The attempts, oldest first", named("Attempts"))
            .done(&[404])},
        "/api/v1/distribution/{id}/cancel": {"post": about_one("cancelDistribution", "distributions", "Cancel what has not arrived")
            .json(200, "How many deliveries were cancelled", count("cancelled"))
            .done(&[404, 409])},
        "/api/v1/distribution/{id}/replay": {"post": about_one("replayDistribution", "distributions", "Try again what has failed")
            .json(200, "How many deliveries are tried again", count("replayed"))
            .done(&[404, 409])},
        "/api/v1/destinations/register": {"post": Operation::new("registerDestination", "destinations", "Register a receiver")
            .takes(named("NewDestination"))
            .json(201, "Registered. The secret signs what it gets, and is shown only here", named("DestinationWithSecret"))
            .done(&[409, 413, 415])},
        "/api/v1/destinations/list": {"get": list_destinations()},
        "/api/v1/destinations/{id}": {"put": about_one("changeDestination", "destinations", "Change the fields that are named")
            .takes(named("DestinationChange"))
            .json(200, "The destination", named("Destination"))
            .done(&[404, 409, 413, 415])},
        "/api/v1/destinations/{id}/rotate-secret": {"post": about_one("rotateSecret", "destinations", "Get a new secret; for 24 hours both sign")
            .json(200, "The new secret", named("DestinationWithSecret"))
            .done(&[404])},
        "/api/v1/destinations/{id}/replay": {"post": about_one("replayDestination", "destinations", "Try again what has failed in a period")
            .takes(json!({"type": "object", "required": ["from"], "properties": {"from": date(), "to": or_null(date())}}))
            .json(200, "How many deliveries are tried again", count("replayed"))
            .done(&[404, 413, 415])},
        "/api/v1/destinations/{id}/test": {"post": about_one("testDestination", "destinations", "Send a message of the type `test`")
            .json(200, "Where to see what became of it", json!({"type": "object", "required": ["distribution_id", "tracking_url"],
                "properties": {"distribution_id": {"type": "string"}, "tracking_url": {"type": "string"}}}))
            .done(&[404])},
        "/api/v1/reporting/subscribe": {"post": Operation::new("subscribe", "reports", "Subscribe to reports, or change a subscription")
            .takes(named("Subscription"))
            .json(201, "Subscribed", named("Subscription"))
            .json(200, "Changed", named("Subscription"))
            .done(&[409, 413, 415])},
        "/api/v1/reporting/subscriptions/{subscriber_id}": {"get": Operation::new("listSubscriptions", "reports", "The subscriptions of a subscriber")
            .with(json!({"name": "subscriber_id", "in": "path", "required": true, "schema": {"type": "string", "minLength": 1}, "example": "ops"}))
            .json(200, "The subscriptions", json!({"type": "array", "items": named("ListedSubscription")}))
            .done(&[])},
        "/api/v1/reporting/deliver": {"post": Operation::new("deliverReport", "reports", "Make and send a report now")
            .takes(named("Demand"))
            .json(202, "Stored", named("AcceptedReport"))
            .done(&[404, 413, 415])},
        "/api/v1/reporting/delivery/{id}/status": {"get": about_one("getReportDelivery", "reports", "What became of a report on one channel")
            .json(200, "Its status", named("ReportDelivery"))
            .done(&[404])},
        "/api/v1/reporting/stream": {"get": stream()},
    });
    for (path, id, summary, schema) in [
        ("/health/live", "getLiveness", "Whether the process answers", "Health"),
        ("/health/ready", "getReadiness", "As `/ready`", "Readiness"),
        (
            "/health/detailed",
            "getDetails",
            "Whether it can do its work, and how much there is",
            "Details",
        ),
    ] {
        for (prefix, end) in [("", ""), ("/api/v1", "ThroughLb")] {
            let mut operation =
                Operation::new(&format!("{id}{end}"), SERVICE_TAG, summary).json(200, "It can", named(schema));
            if schema != "Health" {
                operation = operation.json(503, "It cannot", named(schema));
            }
            paths[format!("{prefix}{path}")] = json!({"get": operation.done(&[])});
        }
    }
    paths
}

fn stream() -> Value {
    Operation::new("stream", "reports", "Events as they happen, as Server-Sent Events or over a WebSocket")
        .with(query("subscription_id", json!({"type": "string", "description": "Without it, everything is streamed"})))
        .with(query("report_types", json!({"type": "string", "description": "Names of events, separated by commas; `*` stands for any text", "examples": ["delivery_*"]})))
        .with(query("after", json!({"type": "integer", "minimum": 0, "maximum": i64::MAX, "description": "The last `event_id` that was seen, as the header `Last-Event-ID`"})))
        .body(200, "Each event's `data` is a `StreamEvent`", "text/event-stream", json!({"type": "string"}))
        .done(&[404, 409])
}

fn submit() -> Value {
    Operation::new("submitDistribution", "distributions", "Send something")
        .with(idempotency_key())
        .takes(named("Submission"))
        .json(202, "Stored", named("Accepted"))
        .json(200, "Had been submitted before under this key", named("Accepted"))
        .done(&[413, 415, 422])
}

fn submit_batch() -> Value {
    Operation::new(
        "submitBatch",
        "distributions",
        "Send much at once: all of it is accepted, or nothing",
    )
    .with(idempotency_key())
    .takes(named("Batch"))
    .json(202, "Stored", named("AcceptedBatch"))
    .json(200, "Had been submitted before under this key", named("AcceptedBatch"))
    .done(&[413, 415, 422])
}

fn list() -> Value {
    let label = |name: &str| query(name, json!({"type": "string"}));
    paged(Operation::new(
        "listDistributions",
        "distributions",
        "Distributions, newest first",
    ))
    .with(query("status", json!({"type": "string", "enum": STATUSES})))
    .with(label("data_type"))
    .with(label("tenant_id"))
    .json(200, "Some of them, and sums of all", named("Distributions"))
    .done(&[])
}

fn audit() -> Value {
    let entry = json!({"type": "object", "required": ["at", "action", "resource_type", "resource_id", "details"], "properties": {
        "at": {"type": "string"},
        "action": {"type": "string", "examples": ["submit"]},
        "resource_type": {"enum": ["distribution", "destination", "subscription", "rule", "person"]},
        "resource_id": {"type": "string"},
        "details": {"type": "object"},
    }});
    let answer = json!({"type": "object", "required": ["entries"], "properties": {"entries": {"type": "array", "items": entry}}});
    paged(Operation::new(
        "listAudit",
        "distributions",
        "Who changed what, newest first",
    ))
    .json(200, "The entries", answer)
    .done(&[])
}

fn list_destinations() -> Value {
    let statuses = json!({"type": "string", "enum": ["active", "inactive", "maintenance", "deprecated"]});
    Operation::new("listDestinations", "destinations", "All receivers")
        .with(query("status", statuses))
        .with(query(
            "protocol",
            json!({"type": "string", "enum": Protocol::ALL.map(Protocol::name)}),
        ))
        .json(200, "The receivers", named("Destinations"))
        .done(&[])
}

/// An operation with an `id` path parameter.
fn about_one(id: &str, tag: &str, summary: &str) -> Operation {
    let schema = json!({"type": "string", "minLength": 1});
    let example = "01a1fcdb-cf0a-747f-8ff7-325d53dafb5d";
    Operation::new(id, tag, summary)
        .with(json!({"name": "id", "in": "path", "required": true, "schema": schema, "example": example}))
}

fn paged(operation: Operation) -> Operation {
    let limit = json!({"type": "integer", "minimum": 1, "maximum": LIMIT_MAX, "default": LIMIT_DEFAULT});
    operation
        .with(query("from_date", date()))
        .with(query("to_date", date()))
        .with(query("limit", limit))
        .with(query(
            "offset",
            json!({"type": "integer", "minimum": 0, "maximum": i64::MAX}),
        ))
}

fn idempotency_key() -> Value {
    json!({
        "name": "Idempotency-Key",
        "in": "header",
        "description": "As `options.idempotency_key`. The same key again gets 200 and the same id; with another body, 422",
        "schema": {"type": "string", "minLength": 1, "maxLength": KEY_MAX, "pattern": "^[!-~]+$"},
    })
}

fn query(name: &str, schema: Value) -> Value {
    let mut parameter = json!({"name": name, "in": "query"});
    parameter["schema"] = schema;
    parameter
}

/// A day, or a time with its zone.
pub(super) fn date() -> Value {
    json!({"type": "string", "description": "A day in UTC, or a time with its zone. A day as the end of a period includes that day",
        "examples": ["2026-12-01", "2026-12-01T09:30:00Z"],
        "pattern": r"^[2-9][0-9]{3}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])(T([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]Z)?$"})
}

/// Makes a schema nullable.
pub(super) fn or_null(schema: Value) -> Value {
    let either = [schema, json!({"type": "null"})];
    json!({"anyOf": either})
}

fn count(name: &str) -> Value {
    json!({"type": "object", "required": [name], "properties": {name: {"type": "integer", "minimum": 0}}})
}
