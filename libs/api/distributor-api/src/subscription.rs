//! Subscriptions: who gets which reports, when, and over which channels.

use std::collections::BTreeMap;

use api_common::object::object;
use api_common::{Pagination, named_enum};
use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::distribution::DeliveryStatus;
use crate::rule::{Filters, Listed};
use crate::schema::{Address, Name};
use crate::submission::Acceptance;
use crate::values::{Creator, DeliveryId, DistributionId};

/// When reports are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum SubscriptionType {
    /// Submissions, order events and alerts are sent immediately.
    RealTime,
    /// Reports at the times of the schedule.
    Scheduled,
    /// Reports when somebody asks for them.
    OnDemand,
    /// Reports when an event meets the filters.
    Triggered,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SubscriptionStatus {
    #[default]
    Active,
    Paused,
}

named_enum! {
    pub enum ReportType {
        /// How many orders there were, and how long they took.
        Performance = "PERFORMANCE_REPORT",
        /// Orders that failed, were cancelled or came late.
        Risk = "RISK_REPORT",
        /// The audit log.
        Compliance = "COMPLIANCE_REPORT",
        /// The objectives that are missed.
        Alert = "ALERT_REPORT",
        /// What happened to orders, step by step.
        Collected = "SCHEDULED_REPORT",
        /// What a program submits under this type.
        Generated = "GENERATED_REPORT",
    }
}

named_enum! {
    /// How reports reach the subscriber. `DASHBOARD_NOTIFICATION` is the stream. The address of `SFTP` or `S3` names a registered
    /// destination, which has the server and the login.
    // With doc comments on the variants, the schema of a map would not list its keys.
    pub enum Channel {
        Email = "EMAIL",
        ApiWebhook = "API_WEBHOOK",
        SlackIntegration = "SLACK_INTEGRATION",
        Sftp = "SFTP",
        DashboardNotification = "DASHBOARD_NOTIFICATION",
        MobilePush = "MOBILE_PUSH",
        S3 = "S3",
    }
}

/// A format of reports. An e-mail has plain text and all listed formats. SFTP and S3 get the first, or else JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    /// Plain text.
    Text,
    /// A page with figures and tables.
    Html,
    /// A table with one row per order.
    Csv,
    /// The message that a webhook gets.
    Json,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{
    "subscription_id": "daily", "subscriber_id": "ops", "subscription_type": "SCHEDULED",
    "report_types": ["PERFORMANCE_REPORT"], "filters": {}, "status": "active",
    "delivery_preferences": {
        "channels": ["API_WEBHOOK"], "notification_settings": {"API_WEBHOOK": "https://shop.example/reports"},
        "schedule": "0 7 * * *", "timezone": "Europe/Rome", "format_preferences": []
    }
}]))]
pub struct Subscription {
    /// A name of your choice. Subscribing with the same name again changes the subscription.
    #[schemars(with = "Name")]
    pub subscription_id: String,
    #[schemars(with = "Name")]
    pub subscriber_id: String,
    /// The default is `SCHEDULED` if there is a `schedule`, otherwise `REAL_TIME`.
    pub subscription_type: Option<SubscriptionType>,
    #[schemars(length(min = 1))]
    pub report_types: Vec<ReportType>,
    #[serde(deserialize_with = "object")]
    pub delivery_preferences: DeliveryPreferences,
    #[serde(default, deserialize_with = "object")]
    pub filters: Filters,
    #[serde(default)]
    pub status: SubscriptionStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creator: Option<Creator>,
    /// Its reports count the orders of all tenants. Only for staff of the tenant `default`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_tenants: bool,
    /// In CSV, an apostrophe precedes text that a spreadsheet would turn into a number or a date, such as `00123`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub csv_for_spreadsheets: Option<bool>,
}

impl Subscription {
    /// `subscription_type`, or its default.
    pub fn kind(&self) -> SubscriptionType {
        self.subscription_type.unwrap_or(match self.delivery_preferences.schedule {
            Some(_) => SubscriptionType::Scheduled,
            None => SubscriptionType::RealTime,
        })
    }

    pub fn is_paused(&self) -> bool {
        self.status == SubscriptionStatus::Paused
    }

    /// Whether its type reacts to events as they happen.
    pub fn is_event_driven(&self) -> bool {
        matches!(self.kind(), SubscriptionType::RealTime | SubscriptionType::Triggered)
    }

    pub fn has_channel(&self, channel: Channel) -> bool {
        self.delivery_preferences.channels.contains(&channel)
    }
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryPreferences {
    #[schemars(length(min = 1))]
    pub channels: Vec<Channel>,
    /// Minute, hour, day, month and weekday, as in cron. With six fields, the first one is the second.
    #[schemars(example = &"0 7 * * *")]
    pub schedule: Option<String>,
    #[serde(default = "utc")]
    #[schemars(example = &"Europe/Rome")]
    pub timezone: String,
    #[serde(default)]
    pub format_preferences: Vec<Format>,
    /// The address of each channel: e-mail addresses with commas between them, a URL, or the name of a registered destination.
    /// `DASHBOARD_NOTIFICATION` needs none, and ignores one with a warning.
    #[serde(default)]
    #[schemars(with = "BTreeMap<Channel, Address>")]
    pub notification_settings: BTreeMap<Channel, String>,
}

fn utc() -> String {
    "UTC".to_owned()
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct SubscriptionList {
    pub subscriptions: Vec<Listed<Subscription>>,
    pub pagination: Pagination,
}

/// Asks for a report now.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Demand")]
pub struct ReportRequest {
    #[schemars(with = "Name")]
    pub subscription_id: String,
    pub report_type: ReportType,
    /// A month or a day in the subscription's time zone. The default is the last 24 hours.
    #[schemars(example = &"2026-12", example = &"2026-12-01")]
    pub report_period: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AcceptedReport {
    /// The first of `delivery_ids`.
    pub delivery_id: Option<DeliveryId>,
    /// One for each channel except the stream.
    pub delivery_ids: Vec<DeliveryId>,
    pub report_id: DistributionId,
    pub status: Acceptance,
}

/// A report on one channel.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ReportDelivery {
    pub delivery_id: DeliveryId,
    /// `*` for a submitted file that names no subscription.
    pub subscription_id: String,
    pub report_id: DistributionId,
    /// The channel, or the name of the destination that is its address.
    pub channel: String,
    pub status: DeliveryStatus,
    pub delivery_time: Option<Timestamp>,
    pub retry_count: u64,
    pub error_details: Option<String>,
}
