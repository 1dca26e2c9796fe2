//! Ids and names.

/// Matches a name that is used in URLs.
pub(crate) const NAME_PATTERN: &str = "^[A-Za-z0-9_-]+$";
/// Matches one line of text.
pub(crate) const LINE_PATTERN: &str = r"^[^\u0000-\u001f\u007f-\u009f]+$";

api_common::id! { pub struct WorkflowId; }
api_common::id! { pub struct DefinitionId; }
api_common::id! { pub struct StepId; }
api_common::id! { pub struct EventId; }
api_common::id! { pub struct ServiceName; }
