//! Numbered steps that create and change the tables of a database.
//!
//! A released step never changes. A program runs the steps that its database does not have yet, and refuses a database
//! that has more steps than it knows. The queue's tables have steps and a version of their own, which follow those of the service.

use super::{DbError, Transaction, Value};
use crate::tables::{TABLES, UPGRADES};

/// The table with the number of the service's steps.
const SERVICE_VERSION: &str = "schema_version";
/// The table with the number of the queue's steps.
const QUEUE_VERSION: &str = "jobs_version";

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
    ///
    /// # Errors
    /// The tables are newer than this program, or a step failed.
    pub fn run(self, tx: &mut dyn Transaction) -> Result<(), MigrationError> {
        let found = self.run_missing(tx, SERVICE_VERSION)?;
        if self.has_queue() {
            if found == 0 {
                // The queue's tables were just created, whatever version an earlier set of them had.
                tx.execute(&format!("DROP TABLE IF EXISTS {QUEUE_VERSION}"), &[])?;
            }
            UPGRADES.run_missing(tx, QUEUE_VERSION)?;
        }
        Ok(())
    }

    /// Whether no step is missing. It only reads, and fails if there are no tables yet.
    pub(super) fn are_done(self, tx: &mut dyn Transaction) -> Result<bool, DbError> {
        Ok(version(tx, SERVICE_VERSION)? == self.count()
            && (!self.has_queue() || version(tx, QUEUE_VERSION)? == UPGRADES.count()))
    }

    fn has_queue(self) -> bool {
        self.0.contains(&TABLES)
    }

    fn count(self) -> i64 {
        i64::try_from(self.0.len()).unwrap_or(i64::MAX)
    }

    /// Runs the steps after the version in `table`, and returns that version.
    fn run_missing(self, tx: &mut dyn Transaction, table: &str) -> Result<i64, MigrationError> {
        tx.execute(
            &format!("CREATE TABLE IF NOT EXISTS {table} (version BIGINT NOT NULL)"),
            &[],
        )?;
        let (found, known) = (version(tx, table)?, self.count());
        if found > known {
            return Err(MigrationError::Newer { found, known });
        }
        if found == known {
            return Ok(found);
        }
        let missing = self.0.iter().skip(usize::try_from(found).unwrap_or(0));
        for statement in missing
            .flat_map(|step| step.split(';'))
            .filter(|text| !text.trim().is_empty())
        {
            tx.execute(statement, &[])?;
        }
        tx.execute(&format!("DELETE FROM {table}"), &[])?;
        tx.execute(&format!("INSERT INTO {table} VALUES ($1)"), &[Value::from(known)])?;
        Ok(found)
    }
}

fn version(tx: &mut dyn Transaction, table: &str) -> Result<i64, DbError> {
    let rows = tx.query(&format!("SELECT version FROM {table}"), &[])?;
    rows.first().map_or(Ok(0), |row| row.get(0))
}
