//! External events: what happened elsewhere, including the ends of other workflows.

use api_common::checks::{KEY_MAX, is_line};
use error::{Error, Result};
use expr::Json;
use workflow_api::{EventId, WorkflowStatus};

pub(crate) use workflow_api::events::END_PREFIX;
use workflow_document::size::{INPUT_MAX, check_size};

/// The name of the event with which a workflow ends.
pub(crate) fn end_event_name(status: WorkflowStatus) -> String {
    format!("{END_PREFIX}{status}")
}

#[derive(Debug)]
pub(crate) struct ExternalEvent {
    pub(crate) id: EventId,
    pub(crate) name: String,
    /// The subject of the event, such as an order's id. It may be empty.
    pub(crate) key: String,
    pub(crate) data: Json,
    pub(crate) data_subject: Option<String>,
}

impl ExternalEvent {
    pub(crate) fn check(&self) -> Result<()> {
        let key = (!self.key.is_empty()).then_some(("key", self.key.as_str()));
        for (field, value) in [("id", self.id.as_str()), ("event", &self.name)].into_iter().chain(key) {
            if !is_line(value, KEY_MAX) {
                return Err(Error::invalid(field, format!("expected 1 to {KEY_MAX} characters in one line")));
            }
        }
        check_size("data", &self.data, INPUT_MAX)
    }

    /// The input of a workflow that the event triggers.
    pub(crate) fn to_input(&self) -> Json {
        Json::object([
            ("id", self.id.as_str().into()),
            ("event", self.name.as_str().into()),
            ("key", self.key.as_str().into()),
            ("data", self.data.clone()),
        ])
    }
}
