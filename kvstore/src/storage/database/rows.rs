//! The rows of table `keys`. SQLite finds keys there in key order, and some of them also in commit order.
//!
//! Most keys are *plain*: they have a value without a TTL, and their row contains nothing that changes with it. So changing a plain record
//! writes no page of this table. Hints, and records with no value or with a TTL, are also listed in indexes by commit number or by expiry.
//!
//! Ballots are stored as 16-byte big-endian blobs, which sort like ballots; zero is NULL. Unsigned 64-bit numbers are stored bit for bit in
//! SQLite's signed integers.

use std::sync::Arc;

use register::{Ballot, Key, Record};
use rusqlite::{Connection, Row, params};

use crate::storage::error::damaged;

/// A record as stored, with the number of the commit that wrote it last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// The record.
    pub record: Record,
    /// The number of the change that wrote it last.
    pub commit: u64,
    /// The digest of the accepted state, see [`Record::digest`]; 0 if there is none.
    pub(crate) digest: u64,
}

/// The digest of a record that is damaged.
pub(crate) const DAMAGED: u64 = u64::MAX;

impl Stored {
    /// The record as written by the change with this number.
    #[must_use]
    pub fn new(record: Record, commit: u64) -> Self {
        let digest = record.digest().unwrap_or_default();
        Self { record, commit, digest }
    }

    /// A marker that replaces a lost record in the heap. Reading it fails, so the node abstains for its key.
    pub(crate) fn placeholder(commit: u64) -> Self {
        Self { record: Record::empty(Ballot::ZERO), commit, digest: DAMAGED }
    }

    pub(crate) fn is_placeholder(&self) -> bool {
        self.digest == DAMAGED
    }
}

/// The row of a key in table `keys`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum KeyRow {
    /// There is no row.
    #[default]
    Missing,
    /// A row that says only that the key has a record.
    Plain,
    /// A row with the columns that the indexes need.
    Listed,
}

impl KeyRow {
    /// The row that belongs to this record.
    pub(crate) fn of(stored: Option<&Stored>) -> Self {
        match stored {
            None => Self::Missing,
            Some(stored) if is_hint(stored) || may_end(&stored.record) => Self::Listed,
            Some(_) => Self::Plain,
        }
    }

    /// Whether the key has a record.
    pub(crate) fn exists(self) -> bool {
        self != Self::Missing
    }
}

/// Whether the record is stored as a hint for another node.
pub(crate) fn is_hint(stored: &Stored) -> bool {
    stored.record.hint_for.is_some()
}

/// Whether a record has no value, or one that expires.
pub(crate) fn may_end(record: &Record) -> bool {
    let state = record.state.as_ref();
    state.is_none_or(|state| state.value.is_none() || state.expires_at_ms.is_some())
}

/// When its value expires, if it does.
pub(crate) fn ends_at_ms(record: &Record) -> Option<u64> {
    let state = record.state.as_ref()?;
    state.expires_at_ms.filter(|_| state.value.is_some())
}

/// The record of a key during a batch.
#[derive(Debug)]
pub(crate) struct KeyChange {
    /// The key's row in table `keys` before the batch.
    pub(crate) was: KeyRow,
    pub(crate) was_hint: bool,
    /// The ballot accepted before the batch.
    pub(crate) was_accepted: Ballot,
    /// Set if the record could not be read: a bound on its ballots. `was_hint` and `was_accepted` are then unknown.
    pub(crate) was_damaged: Option<Ballot>,
    pub(crate) now: Option<Arc<Stored>>,
    /// False if the batch has only read it.
    pub(crate) changed: bool,
    /// Its last change was a [copy](register::Request::Copy).
    pub(crate) is_copy: bool,
}

impl KeyChange {
    /// A key whose record cannot be read.
    pub(crate) fn damaged(above: Ballot) -> Self {
        Self {
            // Whatever the row is, this makes a change rewrite it.
            was: KeyRow::Listed,
            was_hint: false,
            was_accepted: Ballot::ZERO,
            was_damaged: Some(above),
            now: None,
            changed: false,
            is_copy: false,
        }
    }

    pub(crate) fn replaced_by(self, now: Arc<Stored>) -> Self {
        Self { now: Some(now), changed: true, ..self }
    }

    /// The bound on the record's ballots, while it is damaged.
    pub(crate) fn damage(&self) -> Option<Ballot> {
        self.was_damaged.filter(|_| !self.changed)
    }

    /// The record to cache, if any. Copies from other replicas come in bulk, and would evict the records that are in use.
    pub(crate) fn to_cache(&self) -> Option<Arc<Stored>> {
        self.now.as_ref().filter(|_| !self.is_copy).cloned()
    }
}

/// A record's row in table `keys`. It is enough to drop the record without reading it.
#[derive(Debug)]
pub(crate) struct ListedRow {
    pub(crate) key: Key,
    pub(crate) is_hint: bool,
}

impl ListedRow {
    /// From the columns `key, hint_commit`.
    pub(crate) fn of(row: &Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self { key: key_of(row.get_ref(0)?.as_str()?)?, is_hint: row.get::<_, Option<i64>>(1)?.is_some() })
    }
}

/// The rows of the ring's own keys.
pub(crate) fn ring_keys(connection: &Connection) -> rusqlite::Result<Vec<ListedRow>> {
    let sql = "SELECT key, hint_commit FROM keys WHERE key >= ?1 AND key < char(unicode(?1) + 1)";
    let mut statement = connection.prepare(sql)?;
    statement.query_map([Key::RING.to_string()], ListedRow::of)?.collect()
}

pub(crate) fn count_hints(connection: &Connection) -> rusqlite::Result<u64> {
    let sql = "SELECT count(*) FROM keys WHERE hint_commit IS NOT NULL";
    connection.query_row(sql, [], |row| unsigned(row, 0))
}

#[cfg(test)]
impl KeyChange {
    /// A change of a record that existed.
    pub(crate) fn changed_to(now: Arc<Stored>) -> Self {
        Self {
            was: KeyRow::of(Some(&now)),
            was_hint: false,
            was_accepted: Ballot::ZERO,
            was_damaged: None,
            now: Some(now),
            changed: true,
            is_copy: false,
        }
    }
}

/// The key with this text form.
pub(crate) fn key_of(text: &str) -> rusqlite::Result<Key> {
    Key::from_text(text).ok_or_else(|| damaged(format!("key {text:?} is in no known namespace")))
}

/// Updates the row of a key, which is currently `before`.
pub(crate) fn write_key(
    connection: &Connection,
    key: &Key,
    stored: Option<&Stored>,
    before: KeyRow,
) -> rusqlite::Result<()> {
    match (stored, KeyRow::of(stored)) {
        (None, _) if before == KeyRow::Missing => Ok(()),
        (None, _) => delete_key(connection, key),
        (Some(_), KeyRow::Plain) if before == KeyRow::Plain => Ok(()),
        (Some(stored), _) => put_key(connection, key, stored),
    }
}

/// Writes the row of a key, whatever was there.
pub(crate) fn put_key(connection: &Connection, key: &Key, stored: &Stored) -> rusqlite::Result<()> {
    let sql = "INSERT OR REPLACE INTO keys (key, hint_commit, ended_commit, ends_at_ms) VALUES (?, ?, ?, ?)";
    let commit = stored.commit.cast_signed();
    connection.prepare_cached(sql)?.execute(params![
        key.as_text(),
        is_hint(stored).then_some(commit),
        // A placeholder may share its commit number, and lists resume by that number.
        (may_end(&stored.record) && !stored.is_placeholder()).then_some(commit),
        ends_at_ms(&stored.record).map(signed_ms),
    ])?;
    Ok(())
}

/// Deletes the row of a key.
pub(crate) fn delete_key(connection: &Connection, key: &Key) -> rusqlite::Result<()> {
    let mut delete = connection.prepare_cached("DELETE FROM keys WHERE key = ?")?;
    delete.execute([key.as_text()])?;
    Ok(())
}

/// A time as SQLite compares it.
pub(crate) fn signed_ms(unix_ms: u64) -> i64 {
    i64::try_from(unix_ms).unwrap_or(i64::MAX)
}

pub(crate) fn unsigned(row: &Row<'_>, column: usize) -> rusqlite::Result<u64> {
    row.get::<_, i64>(column).map(i64::cast_unsigned)
}

/// A ballot as 16 bytes that sort like ballots; none for zero.
pub(crate) fn ballot_to_sql(ballot: Ballot) -> Option<[u8; 16]> {
    (!ballot.is_zero()).then(|| ballot.to_bytes())
}

pub(crate) fn ballot_from_sql(row: &Row<'_>, column: usize) -> rusqlite::Result<Ballot> {
    let Some(blob) = row.get_ref(column)?.as_blob_or_null()? else {
        return Ok(Ballot::ZERO);
    };
    let bytes = blob.try_into().map_err(|_| damaged(format!("a ballot has 16 bytes, found {}", blob.len())))?;
    Ok(Ballot::from_bytes(bytes))
}
