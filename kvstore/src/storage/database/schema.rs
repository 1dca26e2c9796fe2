//! The tables of the database.

use rusqlite::{Connection, TransactionBehavior};

use super::checksums::{Table, sum_keys};
use super::node_row::NodeRow;

/// `PRAGMA application_id` of our files: "DDKV".
pub(crate) const APPLICATION_ID: i32 = 0x4444_4B56;
/// `PRAGMA user_version`: the schema of a new database. A change needs a tested migration, and a version above
/// [`BARRED_VERSION`](super::node_row::BARRED_VERSION).
pub(crate) const SCHEMA_VERSION: i32 = 7;
/// The oldest schema that [`migrate`] takes: that of commit e4a77e0.
pub(crate) const OLDEST_VERSION: i32 = 4;

/// - `keys`: the records' keys; all else of a record lies in the heap ([`crate::storage::heap`]). Its partial indexes cost nothing for a
///   value without a TTL. `hints` lists hints by commit; for the others see [`END_INDEXES`].
/// - `segments`: the heap's files, each with its valid length.
/// - `log`: the commit log ([`crate::storage::commit_log`]).
/// - `node`: one row with the node's own state. `place` ([`crate::storage::cluster::placement`]) is NULL until the ring changes.
/// - `peers`: the other nodes of its ring as it last knew them.
const TABLES: &str = "
    CREATE TABLE keys (
        key TEXT NOT NULL PRIMARY KEY,
        hint_commit INTEGER,
        ended_commit INTEGER,
        ends_at_ms INTEGER
    ) WITHOUT ROWID, STRICT;
    CREATE INDEX hints ON keys (hint_commit) WHERE hint_commit IS NOT NULL;
    CREATE TABLE segments (
        number INTEGER NOT NULL PRIMARY KEY,
        bytes INTEGER NOT NULL
    ) STRICT;
    CREATE TABLE log (
        slot INTEGER NOT NULL PRIMARY KEY,
        bytes BLOB NOT NULL
    ) STRICT;
    CREATE TABLE node (
        id INTEGER NOT NULL PRIMARY KEY CHECK (id = 0),
        incarnation INTEGER NOT NULL,
        floor BLOB,
        commit_number INTEGER NOT NULL,
        clock INTEGER NOT NULL,
        records INTEGER NOT NULL,
        hints INTEGER NOT NULL,
        generation INTEGER NOT NULL DEFAULT 0,
        standing INTEGER NOT NULL DEFAULT 0,
        filling_above BLOB,
        returned_commit INTEGER NOT NULL DEFAULT 0,
        epoch INTEGER,
        log_start INTEGER NOT NULL DEFAULT 0,
        log_fresh INTEGER NOT NULL DEFAULT 0,
        turn INTEGER NOT NULL DEFAULT 0,
        place TEXT
    ) STRICT;
    CREATE TABLE peers (
        name TEXT NOT NULL PRIMARY KEY,
        generation INTEGER NOT NULL,
        incarnation INTEGER NOT NULL,
        commit_number INTEGER NOT NULL
    ) WITHOUT ROWID, STRICT;
";

/// `ended` lists the records without a value by commit, and `expiring` the values with a TTL by expiry. No record is in both.
const END_INDEXES: &str = "
    CREATE INDEX ended ON keys (ended_commit) WHERE ended_commit IS NOT NULL AND ends_at_ms IS NULL;
    CREATE INDEX expiring ON keys (ends_at_ms) WHERE ends_at_ms IS NOT NULL;
";

/// The additions of schema 7.
///
/// - `manifest`: the entries of each segment ([`crate::storage::heap::manifest`]).
/// - `checksums`: those of the small tables ([`super::checksums`]).
/// - `identity`: the node's cluster and name, once it has them. In schema 6 the table was created with its row.
const CHECKSUM_TABLES: &str = "
    ALTER TABLE node ADD COLUMN key_sum INTEGER NOT NULL DEFAULT 0;
    ALTER TABLE node ADD COLUMN is_salvaged INTEGER NOT NULL DEFAULT 0;
    CREATE TABLE manifest (id INTEGER NOT NULL PRIMARY KEY, items BLOB NOT NULL) STRICT;
    CREATE TABLE checksums (name TEXT NOT NULL PRIMARY KEY, checksum INTEGER NOT NULL) WITHOUT ROWID, STRICT;
    CREATE TABLE IF NOT EXISTS identity (id INTEGER NOT NULL PRIMARY KEY CHECK (id = 0), cluster TEXT NOT NULL, name TEXT) STRICT;
";

/// Creates the tables, the version pragmas and a blank node's row in one transaction. A crash leaves an empty or a complete database.
pub(crate) fn create(connection: &mut Connection, incarnation: u64) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    transaction.execute_batch(TABLES)?;
    transaction.execute_batch(END_INDEXES)?;
    transaction.execute_batch(CHECKSUM_TABLES)?;
    NodeRow::blank(incarnation).create(&transaction)?;
    transaction.pragma_update(None, "user_version", SCHEMA_VERSION)?;
    transaction.pragma_update(None, "application_id", APPLICATION_ID)?;
    transaction.commit()
}

/// Brings a database of [`OLDEST_VERSION`] or later to [`SCHEMA_VERSION`] in one transaction. A crash leaves one version or the other.
/// Records in the commit log enter the new indexes when the log is replayed afterwards. Opening the heap fills the manifest.
pub(crate) fn migrate(connection: &mut Connection) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let from: i32 = transaction.pragma_query_value(None, "user_version", |row| row.get(0))?;
    if from < 5 {
        transaction.execute_batch("ALTER TABLE node ADD COLUMN place TEXT")?;
    }
    if from < 6 {
        transaction.execute_batch("DROP INDEX ended")?;
        transaction.execute_batch(END_INDEXES)?;
    }
    transaction.execute_batch(CHECKSUM_TABLES)?;
    let key_sum = sum_keys(&transaction, |_| {})?;
    transaction.execute("UPDATE node SET key_sum = ?", [key_sum.0.cast_signed()])?;
    Table::ALL.iter().try_for_each(|table| table.store_checksum(&transaction))?;
    transaction.pragma_update(None, "user_version", SCHEMA_VERSION)?;
    transaction.commit()?;
    tracing::info!(from, to = SCHEMA_VERSION, "the database was migrated");
    Ok(())
}
