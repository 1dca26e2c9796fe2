//! The schemas of request and response bodies.

use requests::checks::{ITEMS_MAX, KEY_MAX, NAME_MAX};
use serde_json::{Value, json};
use service::http::openapi::{named, object};

use super::operations::or_null;
use crate::batch::DISTRIBUTIONS_MAX;
use crate::channels::Protocol;
use crate::destination::TEXT_MAX;
use crate::distribution::RETRIES;
use crate::health::{INTERVAL_SEC, TIMEOUT_SEC};
use crate::reporting::{ReportType, SubscriptionType};
use crate::status::STATUSES;
use crate::submission::{DESTINATIONS_MAX, LABEL_MAX, RETRIES_MAX, TIMEOUT_MAX_SEC};

pub(super) fn all() -> Value {
    json!({
        "Health": object(json!({"status": {"const": "ok"}})),
        "Details": details(),
        "Submission": submission(),
        "Accepted": accepted(),
        "Batch": batch(),
        "AcceptedBatch": accepted_batch(),
        "Status": status(),
        "BatchStatus": batch_status(),
        "Row": row(),
        "Distributions": distributions(),
        "Attempts": attempts(),
        "NewDestination": new_destination(),
        "DestinationChange": destination(),
        "Destination": shown_destination(),
        "Destinations": object(json!({"destinations": list_of(named("Destination")), "pagination": pagination()})),
        "DestinationWithSecret": destination_with_secret(),
        "Subscription": subscription(),
        "ListedSubscription": listed("Subscription"),
        "Demand": demand(),
        "AcceptedReport": object(json!({"delivery_id": text_or_null(), "delivery_ids": list_of(text()), "report_id": text(), "status": {"const": "accepted"}})),
        "ReportDelivery": object(json!({
            "delivery_id": text(),
            "subscription_id": text(),
            "report_id": text(),
            "channel": text(),
            "status": text(),
            "delivery_time": text_or_null(),
            "retry_count": number(),
            "error_details": text_or_null(),
        })),
        "StreamEvent": object(json!({
            "event_id": text(),
            "timestamp": text(),
            "data_type": text(),
            "report_data": {},
            "routing": {"type": "object"},
            "metadata": {"type": "object"},
        })),
        "Rule": rule(),
        "ListedRule": listed("Rule"),
        "Stats": stats(),
        "Person": json!({"type": "object", "required": ["data_subject"], "properties": {"data_subject": label(KEY_MAX), "after": text_or_null()},
            "description": "`after` is the `next` of the part before"}),
        "Export": object(json!({
            "data_subject": text(),
            "distributions": list_of(object(json!({"distribution_id": text(), "data_type": text(), "submitted_at": text(), "payload": {}}))),
            "next": text_or_null(),
        })),
        "WithoutCreator": without_creator(),
        "Error": error(),
    })
}

fn list_of(items: Value) -> Value {
    let mut list = json!({"type": "array"});
    list["items"] = items;
    list
}

fn number() -> Value {
    json!({"type": "integer", "minimum": 0})
}

fn number_or_null() -> Value {
    json!({"type": ["integer", "null"]})
}

fn text() -> Value {
    json!({"type": "string"})
}

fn text_or_null() -> Value {
    json!({"type": ["string", "null"]})
}

fn status_name() -> Value {
    json!({"type": "string", "enum": STATUSES})
}

/// One line of text.
fn label(max: usize) -> Value {
    json!({"type": "string", "minLength": 1, "maxLength": max, "pattern": r"^[^\u0000-\u001f\u007f-\u009f]+$",
        "description": format!("One line of at most {max} characters")})
}

fn name() -> Value {
    json!({"type": "string", "maxLength": NAME_MAX, "pattern": "^[A-Za-z0-9_-]+$", "examples": ["my-shop"]})
}

fn url() -> Value {
    json!({"type": "string", "maxLength": TEXT_MAX, "pattern": "^https?://[^/]+", "examples": ["https://shop.example/hook"],
        "description": "With `http`, and to internal addresses, only where the settings allow it"})
}

fn headers() -> Value {
    json!({"type": "object", "maxProperties": ITEMS_MAX, "propertyNames": {"pattern": "^[A-Za-z0-9_-]+$"},
        "additionalProperties": {"type": "string", "pattern": r"^[^\u0000-\u0008\u000a-\u001f\u007f]*$"},
        "description": "Headers of your own, not those that describe the message"})
}

fn protocol() -> Value {
    json!({"type": "string", "enum": Protocol::ALL.map(Protocol::name)})
}

fn creator() -> Value {
    json!({"enum": ["customer", "staff", "unknown", null],
        "description": "Customers see and receive only what is not the staff's. Staff may assign it; `unknown` changes nothing"})
}

/// A rule or subscription in a listing.
fn listed(name: &str) -> Value {
    json!({"allOf": [named(name), {"type": "object", "properties": {
        "warnings": {"type": "array", "items": text(), "description": "What went wrong when it was evaluated, newest first"},
        "warned_at": text(),
    }}]})
}

fn without_creator() -> Value {
    let rows = list_of(object(json!({"tenant": text(), "id": text(), "name": text()})));
    object(json!({"destinations": rows, "subscriptions": rows, "rules": rows}))
}

fn method() -> Value {
    json!({"type": ["string", "null"], "enum": ["POST", "PUT", "PATCH", null], "description": "POST, unless another one was chosen"})
}

fn submission() -> Value {
    let destination = json!({"type": "object", "required": ["name"], "properties": {
        "name": name(),
        "protocol": or_null(protocol()),
        "endpoint": {"anyOf": [url(), {"type": "null"}], "description": "Unless the name is that of a registered destination"},
        "method": method(),
        "headers": headers(),
    }});
    json!({"type": "object", "required": ["data_type", "payload"], "properties": {
        "tenant_id": or_null(label(LABEL_MAX)),
        "data_type": label(LABEL_MAX),
        "priority": {"type": "string", "enum": ["low", "normal", "high", "critical"], "default": "normal"},
        "payload": {"description": "Any JSON"},
        "destinations": {"type": "array", "maxItems": DESTINATIONS_MAX, "items": destination,
            "description": "Missing or empty: all that want this `data_type`. Each name once"},
        "metadata": {"type": "object", "properties": {"data_subject": or_null(label(KEY_MAX))}, "description": "`data_subject`: the person whom the payload is about"},
        "options": {"type": "object", "properties": {
            "callback_url": or_null(url()),
            "timeout_seconds": {"type": ["integer", "null"], "minimum": 1, "maximum": TIMEOUT_MAX_SEC},
            "max_retries": {"type": ["integer", "null"], "minimum": 0, "maximum": RETRIES_MAX, "default": RETRIES},
            "idempotency_key": or_null(label(KEY_MAX)),
        }},
    }, "examples": [{"data_type": "fleet_report", "payload": {"orders": 120}}]})
}

fn accepted() -> Value {
    object(json!({
        "distribution_id": text(),
        "status": {"const": "accepted"},
        "estimated_completion": {"type": "null"},
        "destinations_count": number(),
        "tracking_url": text(),
        "callback_registered": {"type": "boolean"},
    }))
}

fn batch() -> Value {
    json!({"type": "object", "required": ["distributions"], "properties": {
        "tenant_id": or_null(label(LABEL_MAX)),
        "distributions": {"type": "array", "minItems": 1, "maxItems": DISTRIBUTIONS_MAX, "items": {"allOf": [named("Submission")]},
            "description": "Without idempotency keys of their own"},
        "options": {"type": "object", "properties": {
            "idempotency_key": or_null(label(KEY_MAX)),
            "parallel_execution": {"type": ["boolean", "null"], "default": true, "description": "False: one after the other"},
            "fail_fast": {"type": ["boolean", "null"], "default": false, "description": "A failure cancels what waits"},
            "callback_url": or_null(url()),
        }},
    }, "examples": [{"distributions": [{"data_type": "fleet_report", "payload": {"orders": 120}}]}]})
}

fn accepted_batch() -> Value {
    object(json!({
        "batch_id": text(),
        "status": {"const": "accepted"},
        "total_distributions": number(),
        "accepted_distributions": number(),
        "distribution_ids": list_of(text()),
        "tracking_url": text(),
    }))
}

fn status() -> Value {
    let destination = object(json!({
        "name": text(),
        "status": {"enum": ["pending", "processing", "retry", "success", "failed", "cancelled"]},
        "attempts": number(),
        "started_at": text_or_null(),
        "completed_at": text_or_null(),
        "response_time_ms": number_or_null(),
        "response_status": number_or_null(),
        "error_message": text_or_null(),
    }));
    let metrics = object(json!({
        "total_latency_ms": number_or_null(),
        "average_response_time_ms": number_or_null(),
        "success_rate": number(),
        "retry_count": number(),
    }));
    object(json!({
        "distribution_id": text(),
        "tenant_id": text(),
        "status": status_name(),
        "priority": text(),
        "submitted_at": text(),
        "started_at": text_or_null(),
        "completed_at": text_or_null(),
        "progress_percentage": number(),
        "destinations": list_of(destination),
        "metrics": metrics,
    }))
}

fn batch_status() -> Value {
    let summary = object(json!({
        "total_destinations": number(),
        "successful_destinations": number(),
        "failed_destinations": number(),
        "average_completion_time_ms": number_or_null(),
    }));
    object(json!({
        "batch_id": text(),
        "status": status_name(),
        "total_distributions": number(),
        "completed_distributions": number(),
        "failed_distributions": number(),
        "submitted_at": text(),
        "completed_at": text_or_null(),
        "distributions": list_of(named("Row")),
        "summary": summary,
    }))
}

fn row() -> Value {
    object(json!({
        "distribution_id": text(),
        "tenant_id": text(),
        "status": status_name(),
        "data_type": text(),
        "submitted_at": text(),
        "completed_at": text_or_null(),
        "destinations_count": number(),
        "success_count": number(),
        "failure_count": number(),
    }))
}

fn pagination() -> Value {
    object(json!({"total_count": number(), "limit": number(), "offset": number(), "has_more": {"type": "boolean"}}))
}

fn distributions() -> Value {
    let summary = object(json!({
        "total_distributions": number(),
        "completed_distributions": number(),
        "failed_distributions": number(),
        "success_rate": number(),
    }));
    object(json!({"distributions": list_of(named("Row")), "pagination": pagination(), "summary": summary}))
}

fn attempts() -> Value {
    let attempt = object(json!({
        "webhook_id": text(),
        "destination": text(),
        "attempt_number": number(),
        "status": text(),
        "started_at": text(),
        "response_time_ms": number(),
        "response_status": number_or_null(),
        "response_body": text_or_null(),
        "error_message": text_or_null(),
    }));
    object(json!({"attempts": list_of(attempt)}))
}

fn texts() -> Value {
    or_null(json!({"type": "array", "maxItems": ITEMS_MAX, "items": label(NAME_MAX)}))
}

fn configuration() -> Value {
    let mut events = texts();
    events["description"] = json!("What it hears of; `*` stands for any text");
    events["examples"] = json!([["delivery_*"]]);
    json!({"type": "object", "properties": {
        "endpoint": or_null(url()),
        "method": method(),
        "headers": or_null(headers()),
        "events": events,
        "region": text_or_null(),
        "access_key": text_or_null(),
        "secret_key": text_or_null(),
        "host_key": text_or_null(),
        "password": text_or_null(),
        "private_key": text_or_null(),
    }, "description": "`region`, `access_key` and `secret_key` are for S3; `host_key`, and `password` or `private_key`, for SFTP"})
}

fn new_destination() -> Value {
    let mut schema = destination();
    schema["required"] = json!(["name", "protocol", "configuration"]);
    let fields = &mut schema["properties"];
    (fields["name"], fields["protocol"]) = (name(), protocol());
    fields["configuration"] = configuration();
    fields["configuration"]["required"] = json!(["endpoint"]);
    fields["configuration"]["properties"]["endpoint"] = url();
    schema
}

/// A change of a destination, which names only the fields that change.
fn destination() -> Value {
    let check = json!({"type": "object", "required": ["endpoint"], "properties": {
        "endpoint": url(),
        "interval_seconds": {"type": "integer", "minimum": INTERVAL_SEC.start(), "maximum": INTERVAL_SEC.end(), "default": 60},
        "timeout_seconds": {"type": "integer", "minimum": TIMEOUT_SEC.start(), "maximum": TIMEOUT_SEC.end(), "default": 10},
    }});
    let mapping = json!({"type": "object", "maxProperties": ITEMS_MAX / 2, "propertyNames": label(NAME_MAX),
        "additionalProperties": label(NAME_MAX)});
    json!({"type": "object", "properties": {
        "name": or_null(name()),
        "description": {"type": ["string", "null"], "maxLength": TEXT_MAX, "pattern": r"^[^\u0000]*$"},
        "protocol": or_null(protocol()),
        "configuration": or_null(configuration()),
        "transform_config": or_null(json!({"type": "object", "properties": {"field_mapping": mapping}})),
        "health_check": or_null(check),
        "tags": texts(),
        "creator": creator(),
        "status": {"enum": ["active", "inactive", "maintenance", "deprecated", null], "description": "A new one is `active`"},
    }})
}

fn shown_destination() -> Value {
    object(json!({
        "destination_id": text(),
        "name": text(),
        "description": text(),
        "protocol": text(),
        "status": text(),
        "health_status": {"enum": ["healthy", "unhealthy", "unknown"]},
        "last_health_check": text_or_null(),
        "last_used": text_or_null(),
        "usage_count": number(),
        "tags": list_of(text()),
        "creator": creator(),
    }))
}

fn destination_with_secret() -> Value {
    object(json!({
        "destination_id": text(),
        "name": text(),
        "status": text(),
        "registered_at": text(),
        "last_health_check": text_or_null(),
        "health_status": text(),
        "secret": {"type": "string", "pattern": "^whsec_"},
    }))
}

fn subscription() -> Value {
    let address = json!({"type": "string", "maxLength": TEXT_MAX, "description": "An e-mail address, a URL, or the name of a registered destination"});
    let preferences = json!({"type": "object", "required": ["channels"], "properties": {
        "channels": {"type": "array", "minItems": 1, "items": {"enum": ["EMAIL", "API_WEBHOOK", "SLACK_INTEGRATION", "SFTP", "DASHBOARD_NOTIFICATION"]}},
        "notification_settings": {"type": "object", "description": "The address of each channel but `DASHBOARD_NOTIFICATION`",
            "properties": {"EMAIL": address, "API_WEBHOOK": address, "SLACK_INTEGRATION": address, "SFTP": address}, "additionalProperties": false},
        "schedule": {"type": ["string", "null"], "description": "Minute, hour, day, month and weekday, as in cron", "examples": ["0 7 * * *"]},
        "timezone": {"type": "string", "default": "UTC", "examples": ["Europe/Rome"]},
        "format_preferences": {"type": "array", "items": {"enum": ["TEXT", "HTML", "CSV"]}, "description": "What an e-mail has besides its text"},
    }});
    json!({"type": "object", "required": ["subscription_id", "subscriber_id", "report_types", "delivery_preferences"], "properties": {
        "subscription_id": name(),
        "subscriber_id": name(),
        "subscription_type": {"anyOf": [{"enum": SubscriptionType::ALL}, {"type": "null"}], "description": "If missing: `SCHEDULED` when there is a `schedule`, otherwise `REAL_TIME`"},
        "report_types": {"type": "array", "minItems": 1, "items": {"enum": ReportType::ALL.map(ReportType::name)}},
        "delivery_preferences": preferences,
        "filters": filters(),
        "creator": creator(),
        "status": {"enum": ["active", "paused"], "default": "active"},
    }, "examples": [{
        "subscription_id": "daily", "subscriber_id": "ops", "report_types": ["PERFORMANCE_REPORT"], "delivery_preferences": {
            "channels": ["API_WEBHOOK"], "notification_settings": {"API_WEBHOOK": "https://shop.example/reports"}, "schedule": "0 7 * * *",
            "timezone": "Europe/Rome"}}]})
}

fn filters() -> Value {
    json!({"type": "object", "properties": {
        "events": {"type": "array", "maxItems": ITEMS_MAX, "items": label(NAME_MAX), "description": "Names of events; `*` stands for any text"},
        "when": {"type": ["string", "null"], "maxLength": expr::LENGTH_MAX, "description": "An expression about `type`, `timestamp` and `data`", "examples": ["data.weight > 5"]},
    }, "examples": [{"events": ["delivery_failed"], "when": "data.weight > 5"}]})
}

fn rule() -> Value {
    json!({"type": "object", "required": ["name", "actions"], "properties": {
        "name": name(),
        "description": {"type": "string", "maxLength": TEXT_MAX},
        "priority": {"type": "integer", "minimum": i32::MIN, "maximum": i32::MAX, "default": 0, "description": "Rules with higher numbers run first"},
        "enabled": {"type": "boolean", "default": true},
        "conditions": filters(),
        "actions": {"type": "object", "properties": {
            "drop": {"type": "boolean", "default": false},
            "destinations": {"type": "array", "items": name()},
            "priority": {"type": ["string", "null"], "enum": ["low", "normal", "high", "critical", null]},
            "template": {"description": "Takes the place of the payload; `${data.weight}` stands for a value"},
        }},
    }, "examples": [{"name": "failures-first", "conditions": {"events": ["delivery_failed"]}, "actions": {"priority": "high"}}]})
}

fn stats() -> Value {
    let line = |name: &str, time: &str| {
        let mut line = json!({"total": number(), "succeeded": number(), "failed": number(), "success_rate": number()});
        (line[name], line[time]) = (text(), number_or_null());
        list_of(object(line))
    };
    object(json!({
        "hours": number(),
        "data_types": line("data_type", "average_completion_time_ms"),
        "destinations": line("name", "average_response_time_ms"),
    }))
}

fn demand() -> Value {
    json!({"type": "object", "required": ["subscription_id", "report_type"], "properties": {
        "subscription_id": name(),
        "report_type": {"enum": ReportType::ALL.map(ReportType::name)},
        "report_period": {"type": ["string", "null"], "description": "A month or a day in the subscription's time zone; otherwise the last 24 hours", "examples": ["2026-12", "2026-12-01"]},
    }})
}

fn details() -> Value {
    json!({"allOf": [named("Readiness"), object(json!({
        "version": text(),
        "waiting_jobs": number_or_null(),
        "paused_receivers": number_or_null(),
    }))]})
}

fn error() -> Value {
    let mut error = object(json!({
        "error": {"type": "string", "examples": ["VALIDATION_ERROR"]},
        "message": text(),
        "detail": {"type": "string", "description": "As `message`"},
        "details": {"type": "object", "properties": {"field": text(), "issue": text()}},
        "request_id": text_or_null(),
        "timestamp": text(),
    }));
    error["properties"]["outcome"] = json!({"enum": ["unknown"], "description": "The request may have taken effect"});
    error
}
