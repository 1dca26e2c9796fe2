//! The levels of the language. A stored document keeps the meaning that it had when it was accepted.
//!
//! An unknown field is only a warning, so a stored document may have a field whose name a later level defines. The parser does not
//! see such a field. To add fields after a release, add a level and list the names of the released one here.

/// The fields that a document was read with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    First,
    /// Adds declared inputs, loops, child workflows and schedules, among others.
    Second,
}

/// What the key of a document of the second level begins with. That of the first level is only the hash.
const SECOND_PREFIX: &str = "2:";

const FIRST_OF_DOCUMENT: &[&str] = &[
    "workflow",
    "id",
    "name",
    "version",
    "description",
    "timeout",
    "trigger",
    "steps",
    "input",
];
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
    pub const CURRENT: Self = Self::Second;

    /// The key under which a document with this hash is stored. The same text has another key at each level.
    #[must_use]
    pub fn key(self, hash: &str) -> String {
        match self {
            Self::First => hash.to_owned(),
            Self::Second => format!("{SECOND_PREFIX}{hash}"),
        }
    }

    /// The level of the document that is stored under this key.
    #[must_use]
    pub fn of_key(key: &str) -> Self {
        if key.starts_with(SECOND_PREFIX) {
            Self::Second
        } else {
            Self::First
        }
    }

    /// The only names that the object in the field `part` has at this level. `None` if it has all of today's.
    pub(crate) fn names_in(self, part: &str) -> Option<&'static [&'static str]> {
        (self == Self::First).then(|| match part {
            "retry" => &["max_attempts", "backoff"][..],
            "compensate" => &["service", "action", "parameters", "condition"],
            "trigger" => &["event", "condition"],
            "document" | "workflow" => FIRST_OF_DOCUMENT,
            _ => FIRST_OF_STEP,
        })
    }
}
