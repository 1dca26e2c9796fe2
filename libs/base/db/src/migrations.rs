//! Numbered steps that create and change the tables of a database.
//!
//! A released step never changes. A program runs the steps that its database does not have yet, and rejects a database
//! that has more steps than it knows.
//!
//! A step that a library supplies keeps its number among the service's steps, so the library cannot add another. Its later
//! changes follow in the same text, each after a line `-- upgrade: TABLE`. They run after the service's steps, and `TABLE` has
//! their version.

use crate::error::DbError;
use crate::params;
use crate::replica_identity::provide_replica_identities;
use crate::transaction::Transaction;

/// The table with the number of the service's steps.
const SERVICE_VERSION: &str = "schema_version";
/// Begins a later change to the tables of a library.
const UPGRADE: &str = "\n-- upgrade: ";

/// The migration steps of a service, numbered from 1. Each is the text of an `.sql` file: statements and comments.
#[derive(Debug, Clone, Copy)]
pub struct Migrations(pub &'static [&'static str]);

/// Why the tables cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// A newer program has changed the tables.
    #[error("the tables have version {found}, and this program knows {known}; use the newer program")]
    Newer {
        /// The version of the tables.
        found: i64,
        /// The newest version that this program knows.
        known: i64,
    },
    /// The database failed.
    #[error(transparent)]
    Db(#[from] DbError),
}

impl Migrations {
    /// Runs the missing steps. The caller ensures that nobody else does so at the same time.
    ///
    /// # Errors
    /// The tables are newer than this program, or a step failed.
    pub fn run(self, tx: &mut dyn Transaction) -> Result<(), MigrationError> {
        let found = self.of_service().run_missing(tx)?;
        for upgrades in self.of_libraries() {
            if found == 0 {
                // The library's tables were just created, whatever version an earlier set of them had.
                tx.execute(&format!("DROP TABLE IF EXISTS {}", upgrades.version_table), &[])?;
            }
            upgrades.run_missing(tx)?;
        }
        Ok(provide_replica_identities(tx)?)
    }

    /// The statements of all steps, without comments.
    pub fn statements(self) -> impl Iterator<Item = String> {
        self.0.iter().flat_map(|step| statements(step))
    }

    /// Whether no step is missing. It only reads, and fails if there are no tables yet.
    pub(crate) fn are_done(self, tx: &mut dyn Transaction) -> Result<bool, DbError> {
        for series in std::iter::once(self.of_service()).chain(self.of_libraries()) {
            if series.version(tx)? != series.newest_version() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn of_service(self) -> Series {
        Series {
            version_table: SERVICE_VERSION,
            steps: self.0.iter().filter_map(|step| step.split(UPGRADE).next()).collect(),
        }
    }

    fn of_libraries(self) -> impl Iterator<Item = Series> {
        self.0.iter().filter_map(|step| {
            let upgrades = step.split(UPGRADE).skip(1).filter_map(|text| text.split_once('\n'));
            let (tables, steps): (Vec<_>, _) = upgrades.unzip();
            let version_table = *tables.first()?;
            Some(Series { version_table, steps })
        })
    }
}

/// Steps with a version of their own.
struct Series {
    version_table: &'static str,
    steps: Vec<&'static str>,
}

impl Series {
    fn newest_version(&self) -> i64 {
        i64::try_from(self.steps.len()).unwrap_or(i64::MAX)
    }

    fn version(&self, tx: &mut dyn Transaction) -> Result<i64, DbError> {
        let sql = format!("SELECT version FROM {}", self.version_table);
        Ok(tx.query_opt(&sql, &[])?.unwrap_or(0))
    }

    /// Runs the steps after the stored version, and returns that version.
    fn run_missing(&self, tx: &mut dyn Transaction) -> Result<i64, MigrationError> {
        let table = self.version_table;
        let create = format!("CREATE TABLE IF NOT EXISTS {table} (version BIGINT NOT NULL)");
        tx.execute(&create, &[])?;
        let (found, known) = (self.version(tx)?, self.newest_version());
        if found > known {
            return Err(MigrationError::Newer { found, known });
        }
        if found == known {
            return Ok(found);
        }
        let missing = self.steps.iter().skip(usize::try_from(found).unwrap_or(0));
        let forget_version = format!("DELETE FROM {table}");
        for statement in missing.flat_map(|step| statements(step)).chain([forget_version]) {
            if statement.contains("UPDATE") || statement.contains("DELETE") {
                provide_replica_identities(tx)?;
            }
            tx.execute(&statement, &[])?;
        }
        tx.execute(&format!("INSERT INTO {table} VALUES ($1)"), params![known])?;
        Ok(found)
    }
}

/// Splits SQL at the semicolons outside quotes and comments, and removes the comments.
fn statements(mut rest: &str) -> Vec<String> {
    let (mut all, mut statement) = (Vec::new(), String::new());
    while let Some(next) = rest.chars().next() {
        // The length of what begins here with `open` bytes and ends with `close`.
        let through =
            |open: usize, close: &str| rest[open..].find(close).map_or(rest.len(), |at| open + at + close.len());
        let (length, replacement) = match next {
            '-' if rest.starts_with("--") => (through(2, "\n"), Some("\n")),
            '/' if rest.starts_with("/*") => (through(2, "*/"), Some(" ")),
            '\'' | '"' => (through(1, &rest[..1]), None),
            ';' => {
                all.push(std::mem::take(&mut statement));
                (1, Some(""))
            }
            _ => (next.len_utf8(), None),
        };
        statement += replacement.unwrap_or(&rest[..length]);
        rest = &rest[length..];
    }
    all.push(statement);
    all.retain(|statement| !statement.trim().is_empty());
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_quotes_do_not_end_a_statement() {
        let sql = "-- it's a table; é\nCREATE TABLE \"a;b\" (c /* ; ' */ TEXT);\nSELECT 'it''s; -- no', 2 - 1; -- end;";
        assert_eq!(statements(sql), ["\nCREATE TABLE \"a;b\" (c   TEXT)", "\nSELECT 'it''s; -- no', 2 - 1"]);
    }
}
