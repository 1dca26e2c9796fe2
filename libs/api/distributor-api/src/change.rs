//! Partial changes of rules and subscriptions. A missing field stays as it is, and `null` removes an optional one.

use std::collections::BTreeMap;

use api_common::object::object_or_null;
use expr::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::schema::{Address, Line, Lines, Name};
use crate::subscription::{Channel, Format, ReportType, SubscriptionStatus, SubscriptionType};
use crate::values::{Creator, LABEL_MAX, Priority, TEXT_MAX};

/// Tells `null` from a missing field.
pub(crate) fn keep_null<'a, D: Deserializer<'a>, T: Deserialize<'a>>(field: D) -> Result<Option<Option<T>>, D::Error> {
    Option::deserialize(field).map(Some)
}

/// The fields of a rule to change. The others stay as they are, also inside `conditions` and `actions`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{"enabled": false}]))]
pub struct RuleChange {
    /// Renames the rule.
    #[schemars(with = "Option<Name>")]
    pub name: Option<String>,
    #[schemars(length(max = TEXT_MAX))]
    pub description: Option<String>,
    #[schemars(range(min = i32::MIN, max = i32::MAX))]
    pub priority: Option<i32>,
    pub enabled: Option<bool>,
    #[serde(default, deserialize_with = "object_or_null")]
    pub conditions: Option<FiltersChange>,
    #[serde(default, deserialize_with = "object_or_null")]
    pub actions: Option<ActionsChange>,
    /// `null` removes it.
    #[serde(default, deserialize_with = "keep_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Line<LABEL_MAX>>")]
    pub tenant_id: Option<Option<String>>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FiltersChange {
    /// Replaces the list.
    #[schemars(with = "Option<Lines>")]
    pub events: Option<Vec<String>>,
    /// `null` removes the condition.
    #[serde(default, deserialize_with = "keep_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>", length(max = expr::LENGTH_MAX), example = &"data.weight > 5")]
    pub when: Option<Option<String>>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ActionsChange {
    pub drop: Option<bool>,
    /// Replaces the list.
    #[schemars(with = "Option<Vec<Name>>")]
    pub destinations: Option<Vec<String>>,
    /// `null` removes it.
    #[serde(default, deserialize_with = "keep_null", skip_serializing_if = "Option::is_none")]
    pub priority: Option<Option<Priority>>,
    /// Replaces the whole template. `null` removes it.
    #[serde(default, deserialize_with = "keep_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    pub template: Option<Option<Json>>,
}

/// The fields of a subscription to change. The others stay as they are, also inside `delivery_preferences` and `filters`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{"status": "paused"}]))]
pub struct SubscriptionChange {
    /// It cannot be changed, because reports name their subscription by it.
    #[schemars(with = "Option<Name>")]
    pub subscription_id: Option<String>,
    #[schemars(with = "Option<Name>")]
    pub subscriber_id: Option<String>,
    /// With `null` it follows from the `schedule`.
    #[serde(default, deserialize_with = "keep_null", skip_serializing_if = "Option::is_none")]
    pub subscription_type: Option<Option<SubscriptionType>>,
    #[schemars(length(min = 1))]
    pub report_types: Option<Vec<ReportType>>,
    #[serde(default, deserialize_with = "object_or_null")]
    pub delivery_preferences: Option<DeliveryPreferencesChange>,
    #[serde(default, deserialize_with = "object_or_null")]
    pub filters: Option<FiltersChange>,
    pub status: Option<SubscriptionStatus>,
    pub creator: Option<Creator>,
    pub all_tenants: Option<bool>,
    /// In CSV, an apostrophe precedes text that a spreadsheet would turn into a number or a date, such as `00123`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub csv_for_spreadsheets: Option<bool>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryPreferencesChange {
    #[schemars(length(min = 1))]
    pub channels: Option<Vec<Channel>>,
    /// `null` removes the schedule.
    #[serde(default, deserialize_with = "keep_null", skip_serializing_if = "Option::is_none")]
    #[schemars(example = &"0 7 * * *")]
    pub schedule: Option<Option<String>>,
    #[schemars(example = &"Europe/Rome")]
    pub timezone: Option<String>,
    pub format_preferences: Option<Vec<Format>>,
    /// The addresses to change. `null` removes one, and `********` in a URL keeps the stored secret.
    #[schemars(with = "Option<BTreeMap<Channel, Option<Address>>>")]
    pub notification_settings: Option<BTreeMap<Channel, Option<String>>>,
}
