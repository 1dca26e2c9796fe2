//! The values that expire, by time: SQLite's index `expiring`, merged with the records that only the commit log has.

use std::ops::ControlFlow;

use rusqlite::params;

use crate::storage::database::rows::{signed_ms, unsigned};
use crate::storage::read::pages::RecordSnapshot;

/// Entries from a time up to a [`Position`], the latest first.
pub(crate) const WALK_SQL: &str = "SELECT ends_at_ms, key FROM keys
    WHERE ends_at_ms >= ?1 AND (ends_at_ms, key) < (?2, ?3) ORDER BY ends_at_ms DESC, key DESC";
/// The first expiry after a time.
pub(crate) const NEXT_SQL: &str = "SELECT ends_at_ms FROM keys WHERE ends_at_ms > ?1 ORDER BY ends_at_ms LIMIT 1";

/// A position in the order of the index: by expiry, then by key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) at_ms: u64,
    /// The text form of a key.
    pub(super) key: String,
}

impl Position {
    /// Below all entries of this time, and above all earlier ones.
    pub(super) fn start_of(at_ms: u64) -> Self {
        let key = String::new();
        Self { at_ms, key }
    }
}

/// The expiries of a node's values.
pub(super) trait ExpiryIndex {
    /// Calls `each` with the expiry and key of the entries from `from_ms` to just below `below`, the latest first, until it breaks.
    fn walk(
        &self,
        from_ms: u64,
        below: &Position,
        each: impl FnMut(u64, &str) -> ControlFlow<()>,
    ) -> rusqlite::Result<ControlFlow<()>>;

    /// A time after `now_ms` that is not after the next expiry. `None` if no value expires later.
    fn next_after(&self, now_ms: u64) -> rusqlite::Result<Option<u64>>;
}

impl ExpiryIndex for RecordSnapshot<'_> {
    fn walk(
        &self,
        from_ms: u64,
        below: &Position,
        mut each: impl FnMut(u64, &str) -> ControlFlow<()>,
    ) -> rusqlite::Result<ControlFlow<()>> {
        let logged = self.unapplied().expiring().range(..(below.at_ms, below.key.as_str().into()));
        let logged = logged.rev().map(|(at_ms, key)| (*at_ms, &**key));
        let mut logged = logged.take_while(|(at_ms, _)| *at_ms >= from_ms).peekable();
        let mut visit = |(at_ms, key): (u64, &str)| self.is_in_partition(key) && each(at_ms, key).is_break();
        let mut statement = self.connection().prepare_cached(WALK_SQL)?;
        let mut rows = statement.query(params![signed_ms(from_ms), signed_ms(below.at_ms), below.key])?;
        loop {
            let row = match rows.next()? {
                Some(row) => Some((unsigned(row, 0)?, row.get_ref(1)?.as_str()?)),
                None => None,
            };
            while let Some(entry) = logged.next_if(|entry| row.is_none_or(|row| *entry > row)) {
                if visit(entry) {
                    return Ok(ControlFlow::Break(()));
                }
            }
            let Some(row) = row else {
                return Ok(ControlFlow::Continue(()));
            };
            // The row of a key in the commit log is out of date.
            if !self.unapplied().records().contains_key(row.1) && visit(row) {
                return Ok(ControlFlow::Break(()));
            }
        }
    }

    fn next_after(&self, now_ms: u64) -> rusqlite::Result<Option<u64>> {
        let mut statement = self.connection().prepare_cached(NEXT_SQL)?;
        // A row that is out of date only causes one needless poll.
        let mut rows = statement.query_map([signed_ms(now_ms)], |row| unsigned(row, 0))?;
        let mut logged = self.unapplied().expiring().range((now_ms.saturating_add(1), "".into())..);
        let logged = logged.next().map(|(at_ms, _)| *at_ms);
        Ok(logged.into_iter().chain(rows.next().transpose()?).min())
    }
}
