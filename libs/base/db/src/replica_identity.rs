//! Keeps tables without a primary key writable under logical replication.
//!
//! Once a publication includes a table, as `FOR ALL TABLES` does, PostgreSQL rejects updates and deletes unless it can name their rows.
//! This follows the catalogue and changes no version, so it covers future tables.

use crate::error::DbError;
use crate::transaction::Transaction;

/// The tables beside `schema_version` that need an identity, and that this user may alter. An identity that an operator chose stays.
const WITHOUT_IDENTITY: &str = "
    SELECT c.oid::regclass::text FROM pg_catalog.pg_class c
    WHERE c.relnamespace = (SELECT relnamespace FROM pg_catalog.pg_class WHERE oid = to_regclass('schema_version'))
        AND c.relkind = 'r' AND c.relreplident = 'd' AND pg_has_role(c.relowner, 'USAGE')
        AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_index WHERE indrelid = c.oid AND indisprimary)
    ORDER BY c.oid";

/// Makes the whole row the identity of each such table. It does nothing on SQLite.
///
/// # Errors
/// A statement has failed.
pub fn provide_replica_identities(tx: &mut dyn Transaction) -> Result<(), DbError> {
    if tx.for_update().is_empty() {
        return Ok(());
    }
    for table in tx.query_as::<String>(WITHOUT_IDENTITY, &[])? {
        tx.execute(&format!("ALTER TABLE {table} REPLICA IDENTITY FULL"), &[])?;
    }
    Ok(())
}
