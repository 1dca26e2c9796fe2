//! The request and response types of the workflow service, shared by the server, the command line and tests.
//!
//! `docs/workflow-openapi.json` is derived from them, and their doc comments are its descriptions. Users' own JSON is an
//! [`expr::Json`], which keeps the digits of numbers.

#![allow(missing_docs, reason = "a comment that repeats a field's name would only clutter the API document")]

pub mod approvals;
pub mod attempts;
pub mod bulk;
pub mod checks;
pub mod children;
pub mod definitions;
pub mod document;
pub mod events;
mod ids;
pub mod inputs;
mod page;
pub mod privacy;
pub mod progress;
mod retry;
mod search_key;
pub mod services;
pub mod statistics;
mod status;
pub mod triggers;
pub mod workflows;

pub use ids::{DefinitionId, EventId, ServiceName, StepId, WorkflowId};
pub use status::{DefinitionStatus, StatusFilter, StepStatus, WorkflowStatus};
