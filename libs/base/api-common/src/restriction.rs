//! Recognizes the names by which a sender asks for a dry run or sets a condition.

use crate::suggest::{letters, nearest};

/// The names of a dry run in other APIs. All names here are in lower case and without separators.
const DRY_RUNS: [&str; 4] = ["validateonly", "checkonly", "whatif", "noop"];

/// The beginnings of the names of conditions.
#[rustfmt::skip]
const CONDITIONS: [&str; 10] = [
    "ifmatch", "ifnone", "ifnot", "ifversion", "onlyif", "unless", "precondition", "expectedversion", "expectedrev", "expectedstat",
];

/// These count only in a query. In a body they are often data, or copied from a response.
#[rustfmt::skip]
const PARAMETERS: [&str; 13] = [
    "preview", "simulate", "check", "validate", "version", "rev", "revision", "etag", "fence", "when", "where", "acquire", "release",
];

/// Whether `name` is `dry_run` in any spelling, or another API's word for it.
#[must_use]
pub fn is_dry_run(name: &str) -> bool {
    let name = letters(name);
    let is_typo = name.starts_with('d') && nearest(&name, &["dry_run"]).is_some();
    is_typo || name.contains("dryrun") || DRY_RUNS.contains(&name.as_str())
}

/// Whether a field of this name asks for a dry run or sets a condition.
#[must_use]
pub fn is_field(name: &str) -> bool {
    let plain = letters(name);
    let begins_with_if = plain.starts_with("if") && !name.chars().nth(2).is_some_and(char::is_lowercase);
    begins_with_if
        || matches!(plain.as_str(), "cas" | "condition" | "conditions" | "expected")
        || CONDITIONS.iter().any(|start| plain.starts_with(start))
        || is_dry_run(name)
}

/// The same for a query parameter.
#[must_use]
pub fn is_parameter(name: &str) -> bool {
    let plain = letters(name);
    is_field(name) || plain.starts_with("expect") || PARAMETERS.contains(&plain.as_str())
}

/// The same for a header's name in lower case. It does not allocate, because every header of every write passes it.
#[must_use]
pub fn is_header(name: &str) -> bool {
    let name = name.strip_prefix("x-").unwrap_or(name);
    name.starts_with("if-") || name.starts_with("dry") || matches!(name, "if" | "fence" | "range")
}
