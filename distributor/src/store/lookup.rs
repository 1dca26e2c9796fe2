//! Reads that must use indexes, however large the tables are.

use db::{Row, Transaction, Value};

use super::Result;

/// Ids in one statement. The number is fixed, so that the statement is prepared once.
const IDS: usize = 100;

/// The parameters of [`by_ids`], for `IN (…)`.
pub(super) fn id_list() -> String {
    let parameters: Vec<_> = (1..=IDS).map(|number| format!("${number}")).collect();
    parameters.join(", ")
}

/// Runs a query that contains the [`id_list`] for all ids.
pub(super) fn by_ids(tx: &mut dyn Transaction, sql: &str, ids: &[&str]) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for chunk in ids.chunks(IDS) {
        let mut values: Vec<Value> = chunk.iter().map(|&id| id.into()).collect();
        values.resize(IDS, Value::Null);
        rows.extend(tx.query(sql, &values)?);
    }
    Ok(rows)
}

/// Makes PostgreSQL follow indexes for the rest of the transaction, as SQLite does. Its statistics are missing after a restore and
/// outdated after a burst, and it then reads a million rows to find a hundred.
pub(super) fn prefer_indexes(tx: &mut dyn Transaction) -> Result<()> {
    let is_sqlite = tx.for_update().is_empty();
    if is_sqlite {
        return Ok(());
    }
    // Compatible databases may lack some of the settings.
    tx.send(
        "SELECT set_config(name, 'off', true) FROM pg_settings
         WHERE name IN ('enable_seqscan', 'enable_bitmapscan', 'enable_hashjoin', 'enable_mergejoin', 'enable_sort', 'jit')",
        &[],
    )
}
