//! The tables of a service, as the catalog of its database lists them.

use db::{DbError, Migrations, Transaction};
use serde::Deserialize;

/// The heartbeats of running processes. They are not saved, so that the jobs of those processes run again at once after a restore.
pub(crate) const WORKERS: &str = "workers";
/// The queue's tables that can have rows without any job.
const QUEUE_STATE: [&str; 2] = [WORKERS, "lanes"];

const SQLITE_CATALOG: &str = "SELECT t.name AS table_name, c.name AS column_name
     FROM sqlite_schema AS t, pragma_table_info(t.name) AS c WHERE t.type = 'table' ORDER BY t.name, c.cid";
const POSTGRES_CATALOG: &str = "SELECT table_name::text, column_name::text FROM information_schema.columns
     WHERE table_schema = current_schema() ORDER BY table_name, ordinal_position";

/// What a service says about its tables.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Schema {
    pub(crate) migrations: Migrations,
    pub(crate) self_filled: &'static [&'static str],
    pub(crate) is_postgres: bool,
}

#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) name: String,
    pub(crate) columns: Vec<String>,
}

#[derive(Deserialize)]
struct CatalogRow {
    table_name: String,
    column_name: String,
}

impl Schema {
    /// The newest version of the tables that this program knows.
    pub(crate) fn newest_version(self) -> usize {
        self.migrations.0.len()
    }

    /// All tables, including those that an administrator has put beside the service's.
    pub(crate) fn catalog(self, tx: &mut dyn Transaction) -> Result<Vec<Table>, DbError> {
        let sql = if self.is_postgres { POSTGRES_CATALOG } else { SQLITE_CATALOG };
        let mut tables: Vec<Table> = Vec::new();
        for row in tx.query_as::<CatalogRow>(sql, &[])? {
            let (name, column) = (row.table_name, row.column_name);
            match tables.last_mut() {
                Some(table) if table.name == name => table.columns.push(column),
                _ => tables.push(Table { name, columns: vec![column] }),
            }
        }
        Ok(tables)
    }

    /// The tables that the migrations have made, oldest first.
    pub(crate) fn tables(self, tx: &mut dyn Transaction) -> Result<Vec<Table>, DbError> {
        let names = table_names(self.migrations);
        let position = |table: &Table| names.iter().position(|name| name.eq_ignore_ascii_case(&table.name));
        let mut tables = self.catalog(tx)?;
        tables.retain(|table| position(table).is_some());
        tables.sort_by_key(position);
        Ok(tables)
    }

    /// Whether the database has nothing that users have stored.
    pub(crate) fn is_empty(self, tx: &mut dyn Transaction) -> Result<bool, DbError> {
        for Table { name, .. } in self.tables(tx)? {
            let counts = !QUEUE_STATE.contains(&name.as_str()) && !self.self_filled.contains(&name.as_str());
            if counts && !tx.query(&format!("SELECT 1 FROM \"{name}\" LIMIT 1"), &[])?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The version that the tables have: the number of migrations that have run.
pub(crate) fn stored_version(tx: &mut dyn Transaction) -> Result<usize, DbError> {
    Ok(tx.query_opt("SELECT version FROM schema_version", &[])?.unwrap_or(0))
}

/// Column names as a list in SQL.
pub(crate) fn quoted(columns: &[String]) -> String {
    format!("\"{}\"", columns.join("\", \""))
}

/// The words after `TABLE`, `IF NOT EXISTS` and `RENAME TO`. They include the name of every table that the migrations make.
fn table_names(migrations: Migrations) -> Vec<String> {
    let sql = migrations.statements().collect::<Vec<_>>().join(" ");
    let words = sql.split(|c: char| !c.is_alphanumeric() && c != '_');
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    let precedes_name = |word: &str| ["TABLE", "EXISTS", "TO"].iter().any(|key| word.eq_ignore_ascii_case(key));
    let pairs = words.windows(2).filter(|pair| precedes_name(pair[0]));
    pairs.map(|pair| pair[1].to_owned()).collect()
}
