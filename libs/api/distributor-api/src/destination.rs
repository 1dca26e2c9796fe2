//! Destinations: registered receivers.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use api_common::object::object_or_null;
use api_common::{Pagination, TenantId, named_enum};
use clock::Timestamp;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::health::DeliveryHealth;
use crate::options::{
    PEM_MAX, RateLimit, RateLimitChange, TransformConfig, not_null, null_as_empty, removable, removable_object,
};
use crate::ownership::CreatedBy;
use crate::schema::{Date, Endpoint, FurtherUrls, HeadersChange, Lines, Method, Name, Url, WebhookSecret};
use crate::values::{Creator, DestinationId, DistributionId, LIMIT_MAX, TEXT_MAX};

/// The range of a health check's `interval_seconds`.
pub const INTERVAL_SEC: RangeInclusive<u32> = 10..=86_400;
/// The range of a health check's `timeout_seconds`.
pub const TIMEOUT_SEC: RangeInclusive<u32> = 1..=60;

named_enum! {
    /// How a receiver is reached.
    #[derive(Default)]
    pub enum Protocol {
        /// A signed request over HTTP.
        #[default]
        Rest = "REST",
        /// An incoming webhook of Slack, which gets a text.
        Slack = "SLACK",
        /// A text by e-mail.
        Email = "EMAIL",
        /// A message on the operator's RabbitMQ.
        Amqp = "AMQP",
        /// An object in a bucket.
        S3 = "S3",
        /// A file on a server.
        Sftp = "SFTP",
        /// A record in a Kafka topic.
        Kafka = "KAFKA",
        /// A row in a PostgreSQL table.
        Jdbc = "JDBC",
        /// A notification through an ntfy server.
        MobilePush = "MOBILE_PUSH",
    }
}

/// Whether and how a destination is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DestinationStatus {
    /// It receives deliveries.
    Active,
    /// Its deliveries fail at once.
    Inactive,
    /// Its deliveries wait.
    Maintenance,
    /// It receives what was submitted before, and nothing new.
    Deprecated,
}

/// `unhealthy` if the last attempt or the last health check failed, and `unknown` without either.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum HealthStatus {
    Healthy,
    Unhealthy,
    Unknown,
}

/// A destination to register.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(transform = require_basics)]
pub struct NewDestination(#[schemars(schema_with = "with_secret")] pub DestinationChange);

/// Adds the field that only a registration takes.
fn with_secret(generator: &mut SchemaGenerator) -> Schema {
    let mut destination = Value::from(DestinationChange::json_schema(generator));
    destination["properties"]["secret"] = generator.subschema_for::<Option<WebhookSecret>>().into();
    destination.try_into().expect("it is still an object")
}

// Describes the body of `PATCH`, whose `health_check` and `rate_limit` may have single fields.
#[derive(Debug, JsonSchema)]
pub struct DestinationPatch(#[schemars(schema_with = "with_partial_settings")] pub DestinationChange);

fn with_partial_settings(generator: &mut SchemaGenerator) -> Schema {
    let mut destination = Value::from(DestinationChange::json_schema(generator));
    destination["properties"]["health_check"] = generator.subschema_for::<Option<HealthCheckChange>>().into();
    destination["properties"]["rate_limit"]["anyOf"][0] = generator.subschema_for::<RateLimitChange>().into();
    destination.try_into().expect("it is still an object")
}

/// Marks the fields that a registration needs. They are optional in the type, so that the server can name a missing one.
fn require_basics(schema: &mut Schema) {
    fn require(object: &mut Value, fields: &[&str]) {
        object["required"] = fields.into();
        for field in fields {
            let field = &mut object["properties"][field];
            if let Some(not_null) = field.pointer("/anyOf/0").cloned() {
                *field = not_null;
            } else if let Some(not_null) = field.pointer("/type/0").cloned() {
                field["type"] = not_null;
            }
        }
    }
    let mut destination = Value::from(std::mem::take(schema));
    require(&mut destination, &["name", "protocol", "configuration"]);
    require(&mut destination["properties"]["configuration"], &["endpoint"]);
    *schema = destination.try_into().expect("it is still an object");
}

/// The fields to change. Those that are missing or null stay as they are, except where null is said to remove something.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct DestinationChange {
    #[schemars(with = "Option<Name>")]
    pub name: Option<String>,
    #[schemars(length(max = TEXT_MAX), pattern(r"^[^\u0000]*$"))]
    pub description: Option<String>,
    pub protocol: Option<Protocol>,
    #[serde(default, deserialize_with = "object_or_null")]
    pub configuration: Option<ConfigurationChange>,
    #[serde(default, deserialize_with = "object_or_null")]
    pub transform_config: Option<TransformConfig>,
    /// `null` ends the checks.
    #[serde(default, deserialize_with = "removable_object", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<HealthCheck>")]
    pub health_check: Option<Option<HealthCheckChange>>,
    #[schemars(with = "Option<Lines>")]
    pub tags: Option<Vec<String>>,
    /// A destination starts as `active`.
    pub status: Option<DestinationStatus>,
    pub creator: Option<Creator>,
    /// The signing secret, at registration. The default is a random one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub secret: Option<String>,
    /// An expression about `type`, `timestamp` and `data` that selects among its `events`. `null` removes it.
    #[serde(default, deserialize_with = "removable", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = expr::LENGTH_MAX), example = &"data.weight > 5")]
    pub filter: Option<Option<String>>,
    /// `null` removes the limit.
    #[serde(default, deserialize_with = "removable_object", skip_serializing_if = "Option::is_none")]
    pub rate_limit: Option<Option<RateLimit>>,
    /// Whether an event of an order waits until the earlier ones of that order have ended. The default is false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ordered: Option<bool>,
}

/// Where and how to send. Responses show secrets as `********`, which in a request keeps the stored one. With `PATCH`, an empty
/// text removes a key or password.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ConfigurationChange {
    #[schemars(with = "Option<Endpoint>")]
    pub endpoint: Option<String>,
    #[schemars(with = "Option<Method>")]
    pub method: Option<String>,
    #[schemars(with = "Option<HeadersChange>")]
    pub headers: Option<BTreeMap<String, Option<String>>>,
    /// The events that it receives; `*` stands for any text.
    #[schemars(with = "Option<Lines>", example = ["delivery_*"])]
    pub events: Option<Vec<String>>,
    /// For S3. The default is `us-east-1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// For S3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_key: Option<String>,
    /// For S3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_key: Option<String>,
    /// For S3, with temporary keys. A new `access_key` without it, or an empty text, removes it.
    pub session_token: Option<String>,
    /// For SFTP: the server's public keys, as `ssh-keyscan` prints them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_key: Option<String>,
    /// For SFTP, Kafka and JDBC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// For SFTP, instead of a password, in OpenSSH's format or PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private_key: Option<String>,
    /// For REST: further URLs that share the load with `endpoint`. `null` removes them.
    #[serde(default, deserialize_with = "null_as_empty", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<FurtherUrls>")]
    pub endpoints: Option<Vec<String>>,
    /// For mutual TLS: a certificate in PEM format, followed by any intermediate ones. `null` removes it and its key.
    #[serde(default, deserialize_with = "removable", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = PEM_MAX))]
    pub client_certificate: Option<Option<String>>,
    /// The certificate's private key in PEM format: RSA, ECDSA or Ed25519, without a passphrase.
    #[serde(default, deserialize_with = "removable", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = PEM_MAX))]
    pub client_key: Option<Option<String>>,
}

/// Polls a URL. Any 2xx response means that the receiver is healthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HealthCheck {
    #[schemars(with = "Url")]
    pub endpoint: String,
    #[serde(default = "default_interval_sec")]
    #[schemars(range(min = *INTERVAL_SEC.start(), max = *INTERVAL_SEC.end()))]
    pub interval_seconds: u32,
    #[serde(default = "default_timeout_sec")]
    #[schemars(range(min = *TIMEOUT_SEC.start(), max = *TIMEOUT_SEC.end()))]
    pub timeout_seconds: u32,
}

impl HealthCheck {
    /// The defaults for this URL.
    pub fn new(endpoint: String) -> Self {
        Self { endpoint, interval_seconds: default_interval_sec(), timeout_seconds: default_timeout_sec() }
    }
}

/// The fields of a health check to change. A new check needs `endpoint`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct HealthCheckChange {
    #[serde(default, deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Url")]
    pub endpoint: Option<String>,
    #[serde(default, deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32", range(min = *INTERVAL_SEC.start(), max = *INTERVAL_SEC.end()))]
    pub interval_seconds: Option<u32>,
    #[serde(default, deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32", range(min = *TIMEOUT_SEC.start(), max = *TIMEOUT_SEC.end()))]
    pub timeout_seconds: Option<u32>,
}

fn default_interval_sec() -> u32 {
    60
}

fn default_timeout_sec() -> u32 {
    10
}

/// A destination in a list.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Destination")]
pub struct DestinationSummary {
    pub destination_id: DestinationId,
    pub name: String,
    pub description: String,
    pub protocol: Protocol,
    /// With `********` in place of its secrets.
    #[serde(default)]
    pub endpoint: String,
    #[serde(default)]
    pub events: Vec<String>,
    pub status: DestinationStatus,
    pub health_status: HealthStatus,
    pub last_health_check: Option<Timestamp>,
    #[serde(default)]
    pub delivery_health: DeliveryHealth,
    pub last_used: Option<Timestamp>,
    /// Deliveries that arrived.
    pub usage_count: u64,
    pub tags: Vec<String>,
    pub creator: Creator,
    pub tenant: TenantId,
    /// Null in an open installation, for rows of older releases, and for a customer if the key is the staff's.
    pub created_by: Option<CreatedBy>,
    /// Event types that match its `events` but are not sent, because they were added later. Changing `events` includes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excluded_events: Vec<String>,
    /// What went wrong with its filter, its template or one of several endpoints since it was last changed, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub delivery_warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warned_at: Option<Timestamp>,
}

/// A destination with its settings. `PATCH` and `PUT` take it back as it is.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DestinationDetails {
    #[serde(flatten)]
    pub summary: DestinationSummary,
    pub configuration: ConfigurationChange,
    pub transform_config: TransformConfig,
    pub health_check: Option<HealthCheck>,
    pub filter: Option<String>,
    pub rate_limit: Option<RateLimit>,
    pub ordered: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DeletedDestination {
    pub destination_id: DestinationId,
    pub name: String,
    /// The messages that were waiting for it. They fail, and stay in the history.
    pub failed_messages: u64,
}

/// The only response that contains the secret.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DestinationWithSecret {
    pub destination_id: DestinationId,
    pub name: String,
    pub status: DestinationStatus,
    pub registered_at: Timestamp,
    pub last_health_check: Option<Timestamp>,
    pub health_status: HealthStatus,
    /// Signs the webhooks as [Standard Webhooks](https://www.standardwebhooks.com) specifies. To verify one, join the headers
    /// `webhook-id` and `webhook-timestamp` and the raw body with dots, and compute the HMAC-SHA256 of that. Its key is the
    /// base64-decoded text after `whsec_`. `v1,` followed by the result in base64 must be among the space-separated values of the
    /// header `webhook-signature`.
    #[schemars(pattern("^whsec_"))]
    pub secret: String,
}

#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub struct DestinationQuery {
    pub status: Option<DestinationStatus>,
    pub protocol: Option<Protocol>,
    /// Lists those of all tenants. Only for staff of the tenant `default`.
    pub all_tenants: Option<bool>,
    /// The default is the key's tenant. Only staff of the tenant `default` can read another one.
    pub tenant: Option<TenantId>,
    #[schemars(range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_MAX))]
    pub limit: Option<i64>,
    #[schemars(range(min = 0))]
    pub offset: Option<i64>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Destinations")]
pub struct DestinationList {
    pub destinations: Vec<DestinationSummary>,
    pub pagination: Pagination,
}

/// The period in which the deliveries failed.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ReplayPeriod {
    #[schemars(with = "Date")]
    pub from: String,
    #[schemars(with = "Option<Date>")]
    pub to: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AcceptedTest {
    pub distribution_id: DistributionId,
    pub tracking_url: String,
}

/// What a release stored that did not record creators, so that an operator can assign it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct WithoutCreator {
    pub destinations: Vec<Unassigned>,
    pub subscriptions: Vec<Unassigned>,
    pub rules: Vec<Unassigned>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Unassigned {
    pub tenant: TenantId,
    /// What the API identifies it by.
    pub id: String,
    pub name: String,
}
