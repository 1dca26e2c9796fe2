//! Checksums of the tables. SQLite has none: it returns a damaged row as long as the page around it is well formed.
//!
//! A small table has one checksum of all its rows, so that a missing row shows too. Table `keys` is too large for that. Its checksum is
//! the [sum](KeySum) of its keys' hashes, which each commit updates along with the number of records.

use register::hash::stable_hash;
use rusqlite::Connection;
use rusqlite::types::ValueRef;
use serde::{Deserialize, Serialize};

use crate::storage::error::damaged;

/// A table with a row in table `checksums`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Table {
    Node,
    Peers,
    Segments,
    Identity,
}

impl Table {
    pub(crate) const ALL: [Self; 4] = [Self::Node, Self::Peers, Self::Segments, Self::Identity];

    fn name(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Peers => "peers",
            Self::Segments => "segments",
            Self::Identity => "identity",
        }
    }

    /// Changes the table in the open transaction. It is verified first, or the new checksum would hide older damage.
    pub(crate) fn change<T>(
        self,
        connection: &Connection,
        write: impl FnOnce() -> rusqlite::Result<T>,
    ) -> rusqlite::Result<()> {
        self.verify(connection)?;
        write()?;
        self.store_checksum(connection)
    }

    pub(crate) fn verify(self, connection: &Connection) -> rusqlite::Result<()> {
        let mut stored = connection.prepare_cached("SELECT 1 FROM checksums WHERE name = ? AND checksum = ?")?;
        if stored.exists((self.name(), self.checksum(connection)?))? {
            return Ok(());
        }
        Err(damaged(format!("table {}: the checksum is wrong", self.name())))
    }

    pub(crate) fn store_checksum(self, connection: &Connection) -> rusqlite::Result<()> {
        let mut store = connection.prepare_cached("REPLACE INTO checksums (name, checksum) VALUES (?, ?)")?;
        store.execute((self.name(), self.checksum(connection)?)).map(drop)
    }

    fn checksum(self, connection: &Connection) -> rusqlite::Result<u32> {
        let mut statement = connection.prepare_cached(&format!("SELECT * FROM {} ORDER BY 1", self.name()))?;
        let (mut rows, mut content) = (statement.query([])?, Vec::new());
        let mut add = |kind: u8, bytes: &[u8]| {
            content.push(kind);
            content.extend((bytes.len() as u64).to_le_bytes());
            content.extend(bytes);
        };
        while let Some(row) = rows.next()? {
            for column in 0..row.as_ref().column_count() {
                match row.get_ref(column)? {
                    ValueRef::Null => add(0, &[]),
                    ValueRef::Integer(number) => add(1, &number.to_le_bytes()),
                    ValueRef::Real(number) => add(2, &number.to_le_bytes()),
                    ValueRef::Text(bytes) => add(3, bytes),
                    ValueRef::Blob(bytes) => add(4, bytes),
                }
            }
        }
        Ok(crc32fast::hash(&content))
    }
}

/// The checksum of bytes that belong at one position, so that intact bytes at another one do not pass.
pub(crate) fn at_position(position: u64, bytes: &[u8]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&position.to_le_bytes());
    hasher.update(bytes);
    hasher.finalize().to_le_bytes()
}

/// The checksum of a set of keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct KeySum(pub(crate) u64);

impl KeySum {
    /// The checksum of one key, given in its text form.
    pub(crate) fn of(key: &str) -> Self {
        Self(stable_hash(key.as_bytes()))
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self(self.0.wrapping_add(other.0))
    }

    pub(crate) fn minus(self, other: Self) -> Self {
        Self(self.0.wrapping_sub(other.0))
    }

    /// Adds a key that is new, or removes one that is gone.
    pub(crate) fn change(&mut self, key: &str, existed: bool, exists: bool) {
        match (existed, exists) {
            (false, true) => *self = self.plus(Self::of(key)),
            (true, false) => *self = self.minus(Self::of(key)),
            _ => {}
        }
    }

    pub(crate) fn verify(self, expected: Self) -> rusqlite::Result<()> {
        if self == expected {
            return Ok(());
        }
        Err(damaged("table keys: the checksum is wrong"))
    }
}

/// Calls `each` with every key of table `keys`, and returns their sum.
pub(crate) fn sum_keys(connection: &Connection, mut each: impl FnMut(&str)) -> rusqlite::Result<KeySum> {
    let mut statement = connection.prepare_cached("SELECT key FROM keys")?;
    let (mut rows, mut sum) = (statement.query([])?, KeySum::default());
    while let Some(row) = rows.next()? {
        let key = row.get_ref(0)?.as_str()?;
        sum = sum.plus(KeySum::of(key));
        each(key);
    }
    Ok(sum)
}
