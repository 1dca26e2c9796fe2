//! Numbered steps that create and change the tables of a database.
//!
//! A released step never changes. A program runs the steps that its database does not have yet, and refuses a database
//! that has more steps than it knows.

use super::{DbError, Transaction, Value};

/// The migration steps of a service, numbered from 1. A step is split into statements at every semicolon, so it must have no others.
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
    pub(super) fn run(self, tx: &mut dyn Transaction) -> Result<(), MigrationError> {
        tx.execute(
            "CREATE TABLE IF NOT EXISTS schema_version (version BIGINT NOT NULL)",
            &[],
        )?;
        let rows = tx.query("SELECT version FROM schema_version", &[])?;
        let found: i64 = rows.first().map_or(Ok(0), |row| row.get(0))?;
        let known = i64::try_from(self.0.len()).unwrap_or(i64::MAX);
        if found > known {
            return Err(MigrationError::Newer { found, known });
        }
        if found == known {
            return Ok(());
        }
        let missing = self.0.iter().skip(usize::try_from(found).unwrap_or(0));
        for statement in missing
            .flat_map(|step| step.split(';'))
            .filter(|text| !text.trim().is_empty())
        {
            tx.execute(statement, &[])?;
        }
        tx.execute("DELETE FROM schema_version", &[])?;
        tx.execute("INSERT INTO schema_version VALUES ($1)", &[Value::from(known)])?;
        Ok(())
    }
}
