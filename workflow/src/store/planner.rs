//! Keeps both databases on the index that a query was written for.

use db::{DbError, Transaction};

fn is_sqlite(tx: &dyn Transaction) -> bool {
    tx.for_update().is_empty()
}

/// The table `workflows` for a `FROM` clause. SQLite has no statistics, so it cannot choose between similar indexes.
pub(super) fn workflows_by(tx: &dyn Transaction, index: &str) -> String {
    if is_sqlite(tx) { format!("workflows INDEXED BY {index}") } else { "workflows".to_owned() }
}

/// Makes PostgreSQL follow indexes for the rest of the transaction. Its statistics are outdated after a burst or a restore.
pub(super) fn prefer_indexes(tx: &mut dyn Transaction) -> Result<(), DbError> {
    if is_sqlite(tx) {
        return Ok(());
    }
    let sql = "SELECT set_config(name, 'off', true) FROM pg_settings
         WHERE name IN ('enable_seqscan', 'enable_bitmapscan', 'enable_hashjoin', 'enable_mergejoin', 'enable_sort', 'jit')";
    tx.send(sql, &[])
}
