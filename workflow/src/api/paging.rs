//! The parameters `limit` and `after` of lists.

use std::fmt;

use api_common::checks::{KEY_MAX, is_line};
use clock::Timestamp;
use error::{Error, Result};

/// Most characters of a value that a message quotes.
pub(super) const QUOTED_MAX: usize = 100;

pub(super) fn page_size(given: Option<i64>, default: usize, max: usize) -> Result<usize> {
    let Some(given) = given else { return Ok(default) };
    let size = usize::try_from(given).ok().filter(|size| (1..=max).contains(size));
    size.ok_or_else(|| Error::invalid("limit", format!("{given}; expected 1 to {max}")))
}

/// The error for an `after` that no page has returned.
pub(super) fn unknown_cursor(after: &str) -> Error {
    let shown: String = after.chars().take(QUOTED_MAX).collect();
    Error::invalid("after", format!("{shown:?}; expected the value of `next` from the previous page"))
}

/// A position in a list that is sorted by a time, a workflow and a name. It stays valid when that workflow is deleted.
#[derive(Debug, Clone)]
pub(super) struct Cursor {
    pub(super) at: Timestamp,
    pub(super) id: String,
    pub(super) name: String,
}

impl Cursor {
    pub(super) fn new(at: Timestamp, id: &str, name: &str) -> Self {
        let (id, name) = (id.to_owned(), name.to_owned());
        Self { at, id, name }
    }

    /// Without a value, the position before the first entry.
    pub(super) fn read(after: Option<String>) -> Result<Self> {
        let Some(after) = after.filter(|after| !after.is_empty()) else {
            return Ok(Self::new(Timestamp::EPOCH, "", ""));
        };
        let parse = || {
            let (at, rest) = after.split_once('.').filter(|_| is_line(&after, 2 * KEY_MAX))?;
            let (id, name) = rest.split_once('.')?;
            Some(Self::new(Timestamp::from_millis(at.parse().ok()?), id, name))
        };
        parse().ok_or_else(|| unknown_cursor(&after))
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}.{}", self.at.as_millis(), self.id, self.name)
    }
}
