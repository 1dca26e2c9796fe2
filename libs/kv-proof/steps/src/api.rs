//! `POST /scenarios/run`, apart from HTTP.

use std::time::Duration;

use scenario::{Switch, Trace};
use schemars::JsonSchema;
use serde::Deserialize;

/// Runs at a time, so that a class of students takes at most one core.
pub const MAX_RUNNING: usize = 1;
/// The longest wait for other runs to finish.
pub const QUEUE_TIMEOUT: Duration = Duration::from_secs(3);
/// The error message after that wait.
pub const BUSY: &str = "too many scenarios are running; retry in a moment";
/// An error quotes at most this much of an unknown name.
const MAX_QUOTED_CHARS: usize = 40;

/// A scenario to run.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct ScenarioRequest {
    /// One instruction per line, at most 16 KiB.
    #[schemars(example = &"ann put x 1\nrun")]
    script: String,
    /// The name of a rule to remove for this run: one that has a `lesson`.
    #[schemars(example = &"write-back")]
    without: Option<String>,
}

/// A field of the request is invalid.
#[derive(Debug, thiserror::Error)]
#[error("{field}: {issue}")]
pub struct InvalidField {
    /// The field's name.
    pub field: &'static str,
    issue: String,
}

impl ScenarioRequest {
    /// Runs the scenario on this thread.
    ///
    /// # Errors
    /// If the rule is unknown, or the script is rejected.
    pub fn run(&self) -> Result<Trace, InvalidField> {
        let without = self.without.as_deref().map(switch).transpose()?;
        scenario::run(&self.script, without).map_err(|error| InvalidField { field: "script", issue: error.to_string() })
    }
}

fn switch(name: &str) -> Result<Switch, InvalidField> {
    let found = text::shorten::to_chars(name, MAX_QUOTED_CHARS);
    name.parse().map_err(|expected| InvalidField { field: "without", issue: format!("{expected}, found {found:?}") })
}
