//! The levels of the language. A stored document keeps the meaning that it had when it was accepted.
//!
//! An unknown field is only a warning, so a stored document may have a field whose name a later level defines. The parser does not
//! see such a field. To add fields after a release, add a level and list the names of the released one here.

use expr::Json;

/// The fields that a document was read with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    First,
    /// Adds declared inputs, loops, child workflows and schedules, among others.
    Second,
    /// Adds `schedule.enabled`.
    Third,
}

/// What the key of a document of the second level begins with. That of the first level is only the hash.
const SECOND_PREFIX: &str = "2:";
const THIRD_PREFIX: &str = "3:";

pub(crate) const SECOND_OF_SCHEDULE: &[&str] = &["cron", "timezone", "input", "missed", "overlap"];

const FIRST_OF_DOCUMENT: &[&str] =
    &["workflow", "id", "name", "version", "description", "timeout", "trigger", "steps", "input"];
const FIRST_OF_STEP: &[&str] = &[
    "id",
    "type",
    "depends_on",
    "join",
    "condition",
    "on_failure",
    "service",
    "action",
    "parameters",
    "timeout",
    "retry",
    "callback",
    "until",
    "every",
    "within",
    "expect",
    "compensate",
    "for",
    "at",
    "event",
    "key",
    "role",
    "options",
];

impl Level {
    /// The level of new documents.
    pub(crate) const CURRENT: Self = Self::Third;

    /// The level at which a new document is stored. Without a field of the third level it means the same at the second, so it keeps
    /// the key that it has there.
    #[must_use]
    pub fn of_new(document: &Json) -> Self {
        match document.get("workflow").unwrap_or(document)["schedule"].get("enabled") {
            Some(_) => Self::Third,
            None => Self::Second,
        }
    }

    /// The key under which a document with this hash is stored. The same text has another key at each level.
    #[must_use]
    pub fn key(self, hash: &str) -> String {
        match self {
            Self::First => hash.to_owned(),
            Self::Second => format!("{SECOND_PREFIX}{hash}"),
            Self::Third => format!("{THIRD_PREFIX}{hash}"),
        }
    }

    /// The level of the document that is stored under this key.
    #[must_use]
    pub fn of_key(key: &str) -> Self {
        if key.starts_with(THIRD_PREFIX) {
            Self::Third
        } else if key.starts_with(SECOND_PREFIX) {
            Self::Second
        } else {
            Self::First
        }
    }

    /// The only names that the object at `path` has at this level. `None` if it has all of today's.
    pub(crate) fn names_in(self, path: &str) -> Option<&'static [&'static str]> {
        match self {
            Self::First => Some(match path.rsplit('.').next().unwrap_or(path) {
                "retry" => &["max_attempts", "backoff"][..],
                "compensate" => &["service", "action", "parameters", "condition"],
                "trigger" => &["event", "condition"],
                "document" | "workflow" => FIRST_OF_DOCUMENT,
                _ => FIRST_OF_STEP,
            }),
            Self::Second => matches!(path, "schedule" | "workflow.schedule").then_some(SECOND_OF_SCHEDULE),
            Self::Third => None,
        }
    }
}
