//! The record that each dispatcher stores about itself, so that operators see how many run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A record is kept this long after its last renewal, in seconds, so that a dispatcher that is gone stays listed for a while.
pub const PRESENCE_KEPT_SEC: u64 = 600;

/// The record of one dispatcher, renewed every second.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DispatcherPresence {
    /// The name of its machine or container.
    pub host: String,
    /// The address that it listens on.
    pub address: String,
    /// When it started, Unix seconds.
    pub started_at: f64,
    /// When it last renewed this record, Unix seconds.
    pub seen_at: f64,
    /// Whether it has shut down in order.
    pub stopped: bool,
}
