//! The messages of `docs/reporting.proto`, which describes their fields.
//!
//! They are derived by hand, so that a build needs no `protoc`. `tests/channels/test_grpc.py` checks them with a client that
//! is generated from that file. With serde, they read and write the JSON of the HTTP API.

use std::collections::BTreeMap;

use prost::{Message, Oneof};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Message)]
pub(super) struct StreamRequest {
    #[prost(string, tag = "1")]
    pub(super) subscription_id: String,
    #[prost(string, repeated, tag = "2")]
    pub(super) report_types: Vec<String>,
    #[prost(string, tag = "3")]
    pub(super) after: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ReportMessage {
    #[prost(string, tag = "1")]
    pub(super) event_id: String,
    #[prost(message, optional, tag = "2")]
    pub(super) timestamp: Option<Timestamp>,
    #[prost(string, tag = "3")]
    pub(super) data_type: String,
    #[prost(string, tag = "4")]
    pub(super) report_data: String,
    #[prost(message, optional, tag = "5")]
    pub(super) routing: Option<DistributionRouting>,
    #[prost(message, optional, tag = "6")]
    pub(super) metadata: Option<DistributionMetadata>,
    #[prost(uint32, optional, tag = "7")]
    pub(super) sequence: Option<u32>,
}

#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default)]
pub(super) struct DistributionRouting {
    #[prost(string, tag = "1")]
    topic: String,
    #[prost(string, tag = "2")]
    routing_key: String,
    #[prost(string, repeated, tag = "3")]
    target_subscribers: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    delivery_channels: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct DistributionMetadata {
    #[prost(string, tag = "1")]
    pub(super) source_service: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SubscriptionRequest {
    #[prost(oneof = "Action", tags = "1, 2, 3, 4, 5")]
    pub(super) action: Option<Action>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Action {
    #[prost(message, tag = "1")]
    Subscribe(ReportSubscription),
    #[prost(string, tag = "2")]
    Get(String),
    #[prost(message, tag = "3")]
    List(SubscriptionQuery),
    #[prost(message, tag = "4")]
    Update(SubscriptionUpdate),
    #[prost(string, tag = "5")]
    Delete(String),
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SubscriptionQuery {
    #[prost(string, tag = "1")]
    pub(super) subscriber_id: String,
    #[prost(bool, tag = "2")]
    pub(super) all_tenants: bool,
    #[prost(uint64, tag = "3")]
    pub(super) offset: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SubscriptionUpdate {
    #[prost(message, optional, tag = "1")]
    pub(super) subscription: Option<ReportSubscription>,
    #[prost(message, optional, tag = "2")]
    pub(super) update_mask: Option<FieldMask>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SubscriptionResponse {
    #[prost(message, repeated, tag = "1")]
    pub(super) subscriptions: Vec<ReportSubscription>,
    #[prost(bool, tag = "2")]
    pub(super) created: bool,
    #[prost(string, repeated, tag = "3")]
    pub(super) warnings: Vec<String>,
    #[prost(uint64, tag = "4")]
    pub(super) next_offset: u64,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ReportSubscription {
    #[prost(string, tag = "1")]
    pub(super) subscription_id: String,
    #[prost(string, tag = "2")]
    pub(super) subscriber_id: String,
    #[prost(string, tag = "3")]
    pub(super) subscription_type: String,
    #[prost(string, repeated, tag = "4")]
    pub(super) report_types: Vec<String>,
    #[prost(message, optional, tag = "5")]
    pub(super) delivery_preferences: Option<DeliveryPreferences>,
    #[prost(message, optional, tag = "6")]
    pub(super) filters: Option<SubscriptionFilters>,
    #[prost(string, tag = "7")]
    pub(super) status: String,
    #[prost(string, tag = "8")]
    pub(super) creator: String,
    #[prost(string, repeated, tag = "9")]
    #[serde(skip_serializing)]
    pub(super) warnings: Vec<String>,
    #[prost(message, optional, tag = "10")]
    #[serde(skip_serializing)]
    pub(super) warned_at: Option<Timestamp>,
    #[prost(string, tag = "11")]
    #[serde(skip_serializing)]
    pub(super) tenant: String,
    #[prost(message, optional, tag = "12")]
    #[serde(skip_serializing)]
    pub(super) created_by: Option<Key>,
    #[prost(bool, tag = "13")]
    all_tenants: bool,
    #[prost(bool, tag = "14")]
    csv_for_spreadsheets: bool,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct DeliveryPreferences {
    #[prost(string, repeated, tag = "1")]
    channels: Vec<String>,
    #[prost(string, tag = "2")]
    schedule: String,
    #[prost(string, tag = "3")]
    pub(super) timezone: String,
    #[prost(string, repeated, tag = "4")]
    format_preferences: Vec<String>,
    #[prost(btree_map = "string, string", tag = "5")]
    pub(super) notification_settings: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SubscriptionFilters {
    #[prost(string, repeated, tag = "1")]
    events: Vec<String>,
    #[prost(string, tag = "2")]
    when: String,
}

#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default)]
pub(super) struct Key {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(string, tag = "2")]
    name: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct DeliveryStatusRequest {
    #[prost(string, tag = "1")]
    pub(super) delivery_id: String,
}

#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default)]
pub(super) struct DeliveryStatus {
    #[prost(string, tag = "1")]
    delivery_id: String,
    #[prost(string, tag = "2")]
    subscription_id: String,
    #[prost(string, tag = "3")]
    report_id: String,
    #[prost(string, tag = "4")]
    channel: String,
    #[prost(string, tag = "5")]
    status: String,
    #[prost(message, optional, tag = "6")]
    delivery_time: Option<Timestamp>,
    #[prost(uint64, tag = "7")]
    retry_count: u64,
    #[prost(string, tag = "8")]
    error_details: String,
}

/// `google.protobuf.FieldMask`
#[derive(Clone, PartialEq, Message)]
pub(super) struct FieldMask {
    #[prost(string, repeated, tag = "1")]
    pub(super) paths: Vec<String>,
}

/// `google.protobuf.Timestamp`
#[derive(Clone, Copy, PartialEq, Message, Deserialize)]
#[serde(from = "clock::Timestamp")]
pub(super) struct Timestamp {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int32, tag = "2")]
    nanos: i32,
}

impl From<clock::Timestamp> for Timestamp {
    fn from(time: clock::Timestamp) -> Self {
        let nanos = time.as_millis().rem_euclid(1_000) * 1_000_000;
        Self { seconds: time.as_millis().div_euclid(1_000), nanos: nanos.try_into().expect("it is less than a second") }
    }
}
