//! Table `segments`: the heap's files, each with its valid length.

use rusqlite::Connection;

use super::manifest;
use crate::storage::database::checksums::Table;
use crate::storage::database::rows::unsigned;
use crate::storage::error::damaged;

/// The number of a segment, and its length in bytes.
pub(crate) type Extent = (u64, u64);

/// The segments as of the last heap checkpoint, the oldest first.
pub(crate) fn read_extents(connection: &Connection) -> rusqlite::Result<Vec<Extent>> {
    Table::Segments.verify(connection)?;
    let mut statement = connection.prepare("SELECT number, bytes FROM segments ORDER BY number")?;
    statement.query_map([], |row| Ok((unsigned(row, 0)?, unsigned(row, 1)?)))?.collect()
}

/// Stores new lengths, and removes the segments that are `emptied`.
pub(crate) fn write_extents(
    connection: &Connection,
    grown: impl Iterator<Item = Extent>,
    emptied: impl Iterator<Item = u64>,
) -> rusqlite::Result<()> {
    let sql = "INSERT INTO segments (number, bytes) VALUES (?1, ?2) ON CONFLICT DO UPDATE SET bytes = ?2";
    let mut store = connection.prepare_cached(sql)?;
    let mut delete = connection.prepare_cached("DELETE FROM segments WHERE number = ?")?;
    Table::Segments.change(connection, || {
        for (number, bytes) in grown {
            store.execute([number.cast_signed(), bytes.cast_signed()])?;
        }
        for number in emptied {
            delete.execute([number.cast_signed()])?;
            manifest::delete(connection, number)?;
        }
        Ok(())
    })
}

/// Checks that every segment has an intact manifest.
pub(crate) fn verify_manifest(connection: &Connection) -> rusqlite::Result<()> {
    for (number, bytes) in read_extents(connection)? {
        if manifest::read(connection, number, bytes)?.is_none() {
            return Err(damaged(format!("table manifest: the checksum of segment {number} is wrong")));
        }
    }
    Ok(())
}
