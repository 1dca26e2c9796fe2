//! The audit log: what was changed, and when.

use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::destination::DestinationStatus;
use crate::schema::Date;
use crate::tenant::Tenant;
use crate::values::{DeliveryId, LIMIT_DEFAULT, LIMIT_MAX};

#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub struct AuditQuery {
    #[schemars(with = "Option<Date>")]
    pub from_date: Option<String>,
    #[schemars(with = "Option<Date>")]
    pub to_date: Option<String>,
    #[schemars(range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_DEFAULT))]
    pub limit: Option<i64>,
    #[schemars(range(min = 0))]
    pub offset: Option<i64>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AuditLog {
    pub entries: Vec<AuditEntry>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AuditEntry {
    pub at: Timestamp,
    // The log is kept for years and shared with other releases, so an entry is shown as it is stored, even if this one cannot type it.
    #[schemars(with = "AuditAction")]
    pub action: String,
    #[schemars(with = "ResourceType")]
    pub resource_type: String,
    pub resource_id: String,
    /// Null if the stored details cannot be read.
    #[schemars(with = "Option<AuditDetails>")]
    pub details: serde_json::Value,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AuditAction {
    Submit,
    Cancel,
    Replay,
    Register,
    Update,
    Rename,
    Delete,
    RotateSecret,
    Subscribe,
    Add,
    Erase,
    Suspend,
    Resume,
    /// A tenant has returned to the defaults.
    Reset,
    /// A destination keeps failing.
    Fail,
    /// A message has arrived again.
    Recover,
    /// The receiver answered 410, so the destination became inactive.
    Disable,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ResourceType {
    Distribution,
    Destination,
    Subscription,
    Rule,
    #[serde(rename = "callback_secret")]
    CallbackSecret,
    Person,
    Tenant,
    #[serde(rename = "data_type")]
    DataType,
}

/// Its fields depend on the action.
// Stored as JSON, with the keys in alphabetical order.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum AuditDetails {
    Submission { data_type: String, destinations: usize },
    Destination { name: String, status: DestinationStatus },
    Subscription { subscription_id: String },
    Rename { from: String, to: String },
    RenamedDestination { destination: String, previous_name: String },
    Health { message: String, name: String },
    Replay { replayed: u64 },
    Resend { webhook_id: DeliveryId },
    Erasure { distributions: usize },
    Tenant { tenant: Box<Tenant> },
    Empty {},
}
