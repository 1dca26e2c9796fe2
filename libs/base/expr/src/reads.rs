//! The data that an evaluation relied on.

use crate::Path;

/// One access to data. An absent value is listed only if the expression does not provide for that, as with `|default`, `or`, `if`
/// or `is defined`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Read {
    /// The constant beginning of the access.
    pub path: Path,
    /// The kind of value that it found.
    pub presence: Presence,
}

/// Whether data has a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// There is no such field or item.
    Missing,
    /// Null, or an empty string.
    Empty,
    /// Any other value.
    Present,
}
