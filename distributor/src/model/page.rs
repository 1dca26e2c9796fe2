//! The part of a list that a request asks for.

use distributor_api::{LIMIT_DEFAULT, LIMIT_MAX};
use error::{Error, Result};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Page {
    pub(crate) limit: u64,
    pub(crate) offset: u64,
}

impl Page {
    /// The first page, as long as a page may be.
    pub(crate) const LARGEST: Self = Self { limit: LIMIT_MAX.unsigned_abs(), offset: 0 };

    /// Validates the parameters `limit` and `offset`.
    pub(crate) fn new(limit: Option<i64>, offset: Option<i64>) -> Result<Self> {
        let (limit, offset) = (limit.unwrap_or(LIMIT_DEFAULT), offset.unwrap_or(0));
        if !(1..=LIMIT_MAX).contains(&limit) {
            return Err(Error::invalid("limit", format!("{limit}; expected 1 to {LIMIT_MAX}")));
        }
        if offset < 0 {
            return Err(Error::invalid("offset", format!("{offset}; expected 0 or more")));
        }
        Ok(Self { limit: limit.unsigned_abs(), offset: offset.unsigned_abs() })
    }

    /// The `limit`, as a length.
    pub(crate) fn rows(self) -> usize {
        self.limit.try_into().unwrap_or(usize::MAX)
    }
}
