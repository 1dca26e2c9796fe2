//! Reads triggers, and checks the names of the events that triggers and steps wait for.

use api_common::checks::{KEY_MAX, is_line};
use api_common::nearest;
use expr::Json;
use workflow_api::{WorkflowStatus, document};

use super::compile;
use super::expressions::{check_trigger_path, fixed_text};
use super::fields::{Fields, quoted};
use super::findings::Result;
use super::names::check_part;
use crate::definition::Trigger;
use workflow_api::events::END_PREFIX;

/// The endings of the names of the gateway's events about deliveries.
const DELIVERY_EVENTS: [&str; 7] =
    ["pending", "assigned", "in_flight", "picked_up", "completed", "cancelled", "failed"];

pub(super) fn trigger(fields: &Fields<'_>) -> Result<Trigger> {
    check_part::<document::Trigger>(fields);
    if fields.is_written("key") {
        fields.reject("key", "has no effect in a trigger; compare input.key in its condition");
    }
    let event = trigger_event(fields);
    let condition = compile::condition(fields, "condition", &["input", expr::NOW], &check_trigger_path);
    Ok(Trigger { event: event?.to_owned(), condition: condition? })
}

fn trigger_event<'a>(fields: &Fields<'a>) -> Result<&'a str> {
    let event = fields.required("event", "the name of an event")?;
    if !is_line(event, KEY_MAX) {
        return Err(fields.invalid("event", format!("{}; expected the name of an event", quoted(event))));
    }
    if event.contains("${") {
        fields.reject("event", format!("{} is not filled in; expected a fixed name", quoted(event)));
    }
    check_name(fields, event);
    Ok(event)
}

/// Checks `event` and `key` of an `event_wait`.
pub(super) fn check_wait(fields: &Fields<'_>) {
    if let Some(event) = fields.get("event").and_then(Json::as_str) {
        check_name(fields, event);
    }
    if let Some(key) = fields.get("key").and_then(Json::as_str) {
        if fixed_text(key).contains('*') {
            fields.warn("key", format!("{} is compared literally; without a key, any key matches", quoted(key)));
        } else if key.starts_with("input.") || key == "workflow.id" {
            fields.warn("key", format!("{} is a fixed text; write an expression as ${{…}}", quoted(key)));
        }
    }
}

/// Finds names that no event will have.
fn check_name(fields: &Fields<'_>, event: &str) {
    let (fixed, shown) = (fixed_text(event), quoted(event));
    if fixed.contains('*') {
        return fields.reject("event", format!("{shown} is a pattern; expected the exact name of one event"));
    }
    if fixed.contains([',', '|']) || fixed.trim() != fixed {
        fields.warn("event", format!("{shown} is taken as the exact name of one event"));
        return;
    }
    let ends = WorkflowStatus::ENDED.map(WorkflowStatus::name);
    for (prefix, endings) in [("delivery_", &DELIVERY_EVENTS[..]), (END_PREFIX, &ends)] {
        let normal = event.to_lowercase().replace(['.', '-', ' '], "_");
        let Some(ending) = normal.strip_prefix(prefix).filter(|_| fixed == event) else {
            continue;
        };
        if normal != event || !endings.contains(&ending) {
            let hint = match nearest(ending, endings) {
                Some(near) => format!("did you mean \"{prefix}{near}\"?"),
                None => format!("those are {prefix}{}", endings.join(&format!(", {prefix}"))),
            };
            fields
                .warn("event", format!("{shown} is not among the events that the platform gives to workflows; {hint}"));
        }
    }
}
