//! The payloads of reports, and of the event that announces a delivered one.

use std::collections::BTreeMap;
use std::ops::{AddAssign, Range};

use clock::Timestamp;
use distributor_api::DistributionId;
use distributor_api::audit::AuditEntry;
use distributor_api::subscription::{Channel, ReportType, Subscription};
use domain::delivery::DeliveryStatus;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::period::month_or_day;
use super::report_file::{Description, File};
use crate::model::messages::presentation::zone_or_utc;
use crate::model::messages::terms::Terms;

/// The `source_service` in the metadata of events.
pub(crate) const SOURCE_SERVICE: &str = "distributor";

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Report<C = Content> {
    #[serde(skip)]
    pub(crate) kind: ReportType,
    #[serde(flatten)]
    pub(crate) content: C,
    pub(crate) period: Period,
    /// From evaluating the filter.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) all_tenants: bool,
    /// Its orders as CSV, if the subscription wants that.
    #[serde(skip)]
    pub(crate) table: Option<File>,
}

impl Report {
    /// Whether it is not worth sending unless somebody has asked for it.
    pub(crate) fn is_empty(&self) -> bool {
        match &self.content {
            Content::Alert(alert) => alert.missed.is_empty(),
            Content::Steps(steps) => steps.count == 0,
            _ => false,
        }
    }
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Period {
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum Content {
    Performance(Performance),
    Risk(Risks),
    Alert(Missed),
    Steps(Steps),
    Compliance(Audit),
    Empty {},
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Missed {
    pub(crate) missed: Vec<Objective>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Audit {
    pub(crate) entries: Vec<AuditLine>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct AuditLine {
    #[serde(flatten)]
    pub(crate) entry: AuditEntry,
    /// Only in a report over all tenants, like the `tenant` of orders and steps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tenant: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Performance {
    pub(crate) orders: OrderCounts,
    pub(crate) minutes_to_a_drone: Percentiles,
    pub(crate) minutes_to_the_customer: Percentiles,
    pub(crate) objectives: Vec<Objective>,
    /// Their number by status.
    pub(crate) drones: BTreeMap<String, usize>,
    /// Only in a report over all tenants.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tenants: BTreeMap<String, OrderCounts>,
    /// False if orders may be missing.
    pub(crate) complete: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct OrderCounts {
    pub(crate) placed: usize,
    pub(crate) delivered: usize,
    pub(crate) failed: usize,
    pub(crate) cancelled: usize,
    pub(crate) late: usize,
    pub(crate) open: usize,
}

impl AddAssign for OrderCounts {
    fn add_assign(&mut self, other: Self) {
        self.placed += other.placed;
        self.delivered += other.delivered;
        self.failed += other.failed;
        self.cancelled += other.cancelled;
        self.late += other.late;
        self.open += other.open;
    }
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Percentiles {
    #[serde(rename = "half_within")]
    pub(crate) p50: Option<f64>,
    #[serde(rename = "95_percent_within")]
    pub(crate) p95: Option<f64>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Objective {
    pub(crate) name: String,
    pub(crate) orders: u64,
    pub(crate) good_percent: Option<f64>,
    pub(crate) target_percent: f64,
    pub(crate) verdict: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Risks {
    /// The number of orders that failed, were cancelled, came late or are overdue. `orders` has the first of them.
    pub(crate) at_risk: usize,
    pub(crate) orders: Vec<OrderAtRisk>,
    pub(crate) lost_drones: Vec<String>,
    pub(crate) complete: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct OrderAtRisk {
    pub(crate) id: String,
    pub(crate) reference: Option<String>,
    pub(crate) status: DeliveryStatus,
    pub(crate) reason: Option<String>,
    pub(crate) late: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tenant: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Steps {
    /// The number of steps in the period. `events` has some of them.
    pub(crate) count: usize,
    pub(crate) events: Vec<Step>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Step {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) timestamp: Timestamp,
    pub(crate) id: String,
    pub(crate) reference: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tenant: Option<String>,
}

/// The recipients of an event. Streams store it, so the keys stay in alphabetical order.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct EventRouting<'a> {
    pub(crate) delivery_channels: Vec<Channel>,
    pub(crate) routing_key: &'a str,
    pub(crate) target_subscribers: &'a [String],
    pub(crate) topic: &'a str,
}

impl<'a> EventRouting<'a> {
    /// The routing of an event of this type. One subscription does not learn who else gets it.
    pub(crate) fn new(kind: &'a str, to: Option<&'a Subscription>, terms: &'a Terms) -> Self {
        let (subscribers, channels) = match to {
            Some(to) => (std::slice::from_ref(&to.subscriber_id), &to.delivery_preferences.channels[..]),
            None => (terms.subscribers().unwrap_or_default(), terms.channels().unwrap_or_default()),
        };
        let is_used = |channel: &Channel| terms.channels().is_none_or(|only| only.contains(channel));
        let given = terms.routing.as_ref();
        Self {
            delivery_channels: channels.iter().copied().filter(is_used).collect(),
            routing_key: given.and_then(|given| given.routing_key.as_deref()).unwrap_or(kind),
            target_subscribers: subscribers,
            topic: given.and_then(|given| given.topic.as_deref()).unwrap_or(kind),
        }
    }
}

/// The payload of the event `report_distributed`.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ReportDistributed<'a> {
    pub(crate) event_id: String,
    pub(crate) timestamp: Timestamp,
    pub(crate) distribution: EventRouting<'a>,
    pub(crate) report_data: ReportData<'a>,
    pub(crate) metadata: ReportMetadata<'a>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ReportData<'a> {
    pub(crate) report_id: &'a DistributionId,
    pub(crate) report_type: &'a str,
    pub(crate) report_period: Option<Period>,
    pub(crate) file_size_bytes: usize,
    /// Where a submitted file can be downloaded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) file_path: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) portfolio_id: Option<String>,
}

impl<'a> ReportData<'a> {
    /// Describes the report that has this payload.
    pub(crate) fn new(id: &'a DistributionId, kind: &'a str, payload: &str, to: Option<&Subscription>) -> Self {
        let mut data = Self {
            report_id: id,
            report_type: kind,
            report_period: period_of(payload),
            file_size_bytes: payload.len(),
            file_path: None,
            portfolio_id: None,
        };
        if let Ok(file) = serde_json::from_str::<Description>(payload) {
            let zone = zone_or_utc(to.map_or("UTC", |to| &to.delivery_preferences.timezone));
            let period = file.report_period.and_then(|period| month_or_day(&period, &zone).ok());
            data.report_period = period.map(|Range { start, end }| Period { from: start, to: end });
            (data.file_size_bytes, data.file_path) = (file.size_bytes, Some(file.download_url));
        }
        data
    }
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ReportMetadata<'a> {
    pub(crate) source_service: String,
    pub(crate) subscription_id: &'a str,
    /// From 1 for `critical` to 4 for `low`.
    pub(crate) delivery_priority: u8,
    pub(crate) encryption_required: bool,
    /// How long the report is kept.
    pub(crate) retention_days: u32,
}

/// The period in the payload of a report.
fn period_of(payload: &str) -> Option<Period> {
    #[derive(Deserialize)]
    struct Dated {
        period: Period,
    }
    Some(serde_json::from_str::<Dated>(payload).ok()?.period)
}
