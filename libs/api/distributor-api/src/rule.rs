//! Rules for published events, and the filters that they share with subscriptions.

use api_common::object::object;
use api_common::{Pagination, TenantId};
use clock::Timestamp;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ownership::CreatedBy;
use crate::schema::{Line, Lines, Name};
use crate::values::{LABEL_MAX, Priority, TEXT_MAX};

/// Drops, routes, prioritises or transforms order events, and submissions that name no destinations.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{
    "name": "failures-first", "description": "", "priority": 0, "enabled": true,
    "conditions": {"events": ["delivery_failed"]}, "actions": {"drop": false, "destinations": [], "priority": "high"}
}]))]
pub struct Rule {
    #[schemars(with = "Name")]
    pub name: String,
    #[serde(default)]
    #[schemars(length(max = TEXT_MAX))]
    pub description: String,
    /// Rules with higher numbers run first. Where several rules set the same thing, the first one counts.
    #[serde(default)]
    #[schemars(range(min = i32::MIN, max = i32::MAX))]
    pub priority: i32,
    #[serde(default = "enabled_by_default")]
    pub enabled: bool,
    #[serde(default, deserialize_with = "object")]
    pub conditions: Filters,
    #[serde(deserialize_with = "object")]
    pub actions: Actions,
    /// The rule applies only to messages with this `tenant_id`, and never to those of another key's tenant.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Line<LABEL_MAX>>")]
    pub tenant_id: Option<String>,
}

fn enabled_by_default() -> bool {
    true
}

/// Selects events.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("examples" = [{"events": ["delivery_failed"], "when": "data.weight > 5"}]))]
pub struct Filters {
    /// Names of events; `*` stands for any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Lines")]
    pub events: Vec<String>,
    /// An expression about `type`, `timestamp` and `data` that must be true.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = expr::LENGTH_MAX), example = &"data.weight > 5")]
    pub when: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Actions {
    /// Discards the event.
    #[serde(default)]
    pub drop: bool,
    /// Additional destinations, by name.
    #[serde(default)]
    #[schemars(with = "Vec<Name>")]
    pub destinations: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<Priority>,
    /// Replaces the payload. `${data.weight}` stands for the value of an expression.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    pub template: Option<Json>,
}

/// A stored rule or subscription.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Listed{T}", transform = without_examples)]
pub struct Listed<T> {
    #[serde(flatten)]
    pub item: T,
    pub tenant: TenantId,
    /// Null in an open installation, for rows of older releases, and for a customer if the key is the staff's.
    pub created_by: Option<CreatedBy>,
    /// What went wrong when it was evaluated, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warned_at: Option<Timestamp>,
}

/// The examples of a flattened request lack the fields of the response.
fn without_examples(schema: &mut schemars::Schema) {
    schema.remove("examples");
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct RuleList {
    pub rules: Vec<Listed<Rule>>,
    pub pagination: Pagination,
}
