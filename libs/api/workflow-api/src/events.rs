//! What other systems report to workflows (events and callbacks), and what workflows report to them.

use api_common::checks::{ITEMS_MAX, KEY_MAX, NAME_MAX};
use expr::Json;
use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::approvals::HumanTask;
use crate::ids::{DefinitionId, EventId, LINE_PATTERN, StepId, WorkflowId};
use crate::search_key::SearchKey;
use crate::status::WorkflowStatus;

/// The names of the events with which workflows end begin with this.
pub const END_PREFIX: &str = "workflow_";

/// An event. A webhook message of the distributor is one too: its `type` is the name.
#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(rename = "Event", extend("examples" = [{"event": "paid"}]))]
pub struct NewEvent {
    /// The same id again changes nothing.
    #[schemars(length(min = 1, max = KEY_MAX), pattern(LINE_PATTERN))]
    pub id: Option<EventId>,
    #[schemars(required, length(min = 1, max = KEY_MAX), pattern(LINE_PATTERN))]
    pub event: Option<String>,
    #[schemars(skip)]
    pub r#type: Option<String>,
    /// What the event is about; by default `data.id`.
    #[schemars(with = "Option<EventKey>")]
    pub key: Option<Json>,
    #[serde(default)]
    pub data: Json,
    /// The person whose export includes the event, and whose erasure deletes it.
    #[serde(default)]
    #[schemars(with = "Option<SearchKey>")]
    pub data_subject: Json,
    /// Every webhook message has one, but an event counts from its arrival.
    #[schemars(skip)]
    pub timestamp: Option<IgnoredAny>,
    /// Like `timestamp`.
    #[schemars(skip)]
    pub timestamp_ms: Option<IgnoredAny>,
    /// The webhook messages of orders have one.
    #[schemars(skip)]
    pub sequence: Option<IgnoredAny>,
}

#[derive(Debug, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
#[expect(dead_code, reason = "it only gives a schema")]
enum EventKey {
    Text(#[schemars(length(max = KEY_MAX), pattern(r"^[^\u0000-\u001f\u007f-\u009f]*$"))] String),
    Number(f64),
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum ReceiptStatus {
    Accepted,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct EventReceipt {
    pub id: EventId,
    pub status: ReceiptStatus,
}

/// The result of a call that the service accepted earlier.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Callback {
    pub status: CallbackStatus,
    #[serde(default)]
    pub result: Json,
    pub error: Option<String>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum CallbackStatus {
    Completed,
    Failed,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CallbackReceipt {
    pub status: ReceiptStatus,
}

/// Subscribes a URL to notifications about workflows.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Webhook {
    #[schemars(example = &"https://shop.example/hooks")]
    pub url: String,
    /// Patterns of event names; `*` matches any text.
    #[serde(default = "all_workflow_events")]
    #[schemars(length(max = ITEMS_MAX), inner(length(min = 1, max = NAME_MAX), pattern(LINE_PATTERN)))]
    pub events: Vec<String>,
}

fn all_workflow_events() -> Vec<String> {
    vec!["workflow_*".to_owned()]
}

/// The data of a notification: a workflow has ended, or one of its steps needs a person.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Notification {
    pub id: WorkflowId,
    pub workflow: DefinitionId,
    pub status: WorkflowStatus,
    pub step: Option<StepId>,
    pub reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub business_key: Option<String>,
    /// Only in `workflow_approval`.
    #[serde(flatten)]
    pub task: Option<HumanTask>,
}
