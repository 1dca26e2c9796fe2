//! One result of `doctor`: what was checked, its state, and what to do.

use serde::Serialize;

/// How serious a finding is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// As it should be.
    Ok,
    /// Worth knowing.
    Hint,
    /// It must be fixed.
    Ill,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    /// The subject of the check, such as a service or the disk.
    pub what: String,
    /// Its state.
    pub state: State,
    /// The observation.
    pub found: String,
    /// The remedy. Empty if there is nothing to do.
    pub advice: String,
}

impl Finding {
    pub(crate) fn ok(what: impl Into<String>, found: impl Into<String>) -> Self {
        Self { what: what.into(), state: State::Ok, found: found.into(), advice: String::new() }
    }

    pub(crate) fn hint(what: impl Into<String>, found: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { what: what.into(), state: State::Hint, found: found.into(), advice: advice.into() }
    }

    pub(crate) fn ill(what: impl Into<String>, found: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { what: what.into(), state: State::Ill, found: found.into(), advice: advice.into() }
    }
}
