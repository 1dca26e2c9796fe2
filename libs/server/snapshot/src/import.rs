//! Writes a snapshot into an empty database, one transaction for each page.
//!
//! The tables are made again as they were at the snapshot's version, and the later migrations run after the last row. So the rows of
//! an older program are migrated exactly as its database would be.
//!
//! The table `restore_progress` changes in the same transactions. It exists only in databases that were restored.

use db::{DbError, MigrationError, Migrations, Transaction, Value, params, select};
use error::Error;
use serde::Deserialize;

use crate::protocol::{BackupId, Begin, Finish, Page, Restore, Rows};
use crate::tables::{Schema, quoted, stored_version};

const PROGRESS: &str = "restore_progress";

/// The one row of [`PROGRESS`].
#[derive(Deserialize)]
pub(crate) struct Progress {
    backup: BackupId,
    is_finished: bool,
    version: usize,
    loaded_rows: u64,
}

impl From<Progress> for Restore {
    fn from(Progress { backup, is_finished, .. }: Progress) -> Self {
        Self { backup, is_finished }
    }
}

/// The last restore into this database, if there was one.
pub(crate) fn progress(tx: &mut dyn Transaction, schema: Schema) -> Result<Option<Progress>, DbError> {
    if !schema.catalog(tx)?.iter().any(|table| table.name == PROGRESS) {
        return Ok(None);
    }
    tx.query_opt(select!(Progress, "FROM {PROGRESS}"), &[])
}

pub(crate) fn is_unfinished(tx: &mut dyn Transaction, schema: Schema) -> Result<bool, DbError> {
    Ok(progress(tx, schema)?.is_some_and(|progress| !progress.is_finished))
}

pub(crate) fn begin(tx: &mut dyn Transaction, schema: Schema, begin: &Begin) -> Result<(), Error> {
    lift_server_timeouts(tx, schema)?;
    let steps = schema.migrations.0.get(..begin.version);
    let steps = steps.filter(|steps| !steps.is_empty()).ok_or_else(|| {
        let (version, newest) = (begin.version, schema.newest_version());
        Error::invalid(
            "version",
            format!("it is {version}, and this program knows 1 to {newest}; use the program that made the backup"),
        )
    })?;
    // The rows of an unfinished restore are all from a backup, because the service does not run on them.
    if !is_unfinished(tx, schema)? && !schema.is_empty(tx)? {
        return Err(Error::conflict("the database has data; expected an empty one"));
    }
    for table in schema.tables(tx)?.iter().rev() {
        tx.execute(&format!("DROP TABLE \"{}\"", table.name), &[])?;
    }
    tx.execute("DELETE FROM schema_version", &[])?;
    migrate(tx, schema, Migrations(steps))?;
    // The snapshot has its own copy of the rows that migrations insert.
    for table in schema.tables(tx)?.iter().rev() {
        tx.execute(&format!("DELETE FROM \"{}\"", table.name), &[])?;
    }
    let columns =
        "backup TEXT NOT NULL, is_finished BIGINT NOT NULL, version BIGINT NOT NULL, loaded_rows BIGINT NOT NULL";
    tx.execute(&format!("CREATE TABLE IF NOT EXISTS {PROGRESS} ({columns})"), &[])?;
    db::provide_replica_identities(tx)?;
    tx.execute(&format!("DELETE FROM {PROGRESS}"), &[])?;
    tx.execute(&format!("INSERT INTO {PROGRESS} SELECT $1, 0, version, 0 FROM schema_version"), params![begin.backup])?;
    Ok(())
}

pub(crate) fn add(tx: &mut dyn Transaction, schema: Schema, rows: &Rows) -> Result<(), Error> {
    lift_server_timeouts(tx, schema)?;
    let progress = progress_of(tx, schema, &rows.backup)?;
    let end = rows.offset.saturating_add(rows.page.rows.len() as u64);
    if end <= progress.loaded_rows {
        // The response to an earlier request was lost.
        return Ok(());
    }
    check_next(tx, &progress, rows.offset)?;
    // The condition lets only one of two concurrent requests through.
    let advanced = tx.execute(
        &format!("UPDATE {PROGRESS} SET loaded_rows = $1 WHERE loaded_rows = $2"),
        params![end, rows.offset],
    )?;
    if advanced == 0 {
        return Ok(());
    }
    insert(tx, schema, &rows.page)
}

pub(crate) fn finish(tx: &mut dyn Transaction, schema: Schema, finish: &Finish) -> Result<(), Error> {
    lift_server_timeouts(tx, schema)?;
    let progress = progress_of(tx, schema, &finish.backup)?;
    if progress.is_finished {
        return Ok(());
    }
    check_next(tx, &progress, finish.rows)?;
    tx.execute(&format!("UPDATE {PROGRESS} SET is_finished = 1"), &[])?;
    migrate(tx, schema, schema.migrations)
}

fn progress_of(tx: &mut dyn Transaction, schema: Schema, backup: &BackupId) -> Result<Progress, Error> {
    let progress = progress(tx, schema)?.filter(|progress| progress.backup == *backup);
    progress.ok_or_else(|| Error::conflict(format!("no restore of the backup {:?} has begun", backup.0)))
}

/// Checks that the restore has stopped exactly where the client continues.
fn check_next(tx: &mut dyn Transaction, progress: &Progress, sent: u64) -> Result<(), Error> {
    let why = if progress.is_finished {
        "the restore has finished".to_owned()
    } else if progress.loaded_rows != sent {
        format!("{} rows have arrived; expected {sent}", progress.loaded_rows)
    } else if stored_version(tx)? != progress.version {
        "the service was restarted and has migrated its tables".to_owned()
    } else {
        return Ok(());
    };
    Err(Error::conflict(why))
}

fn insert(tx: &mut dyn Transaction, schema: Schema, page: &Page) -> Result<(), Error> {
    // The names become a part of SQL, so only those of the catalog are accepted.
    let tables = schema.tables(tx)?;
    let table = tables.iter().find(|table| table.name == page.table);
    let table = table.ok_or_else(|| Error::invalid("page.table", format!("there is no table {:?}", page.table)))?;
    // The queue's tables are always at their newest version, so an older snapshot may lack columns there.
    if page.columns.is_empty() || !page.columns.iter().all(|column| table.columns.contains(column)) {
        let issue = format!("got {:?}; expected some of {:?}", page.columns, table.columns);
        return Err(Error::invalid("page.columns", issue));
    }
    let width = page.columns.len();
    let places: Vec<_> = (1..=width).map(|number| format!("${number}")).collect();
    let (name, columns, places) = (&table.name, quoted(&page.columns), places.join(", "));
    let sql = format!("INSERT INTO \"{name}\" ({columns}) VALUES ({places})");
    for (index, row) in page.rows.iter().enumerate() {
        if row.len() != width {
            let issue = format!("it has {} values; expected {width}", row.len());
            return Err(Error::invalid(format!("page.rows[{index}]"), issue));
        }
        tx.send(&sql, &row.iter().map(Value::from).collect::<Vec<_>>())?;
    }
    Ok(())
}

fn lift_server_timeouts(tx: &mut dyn Transaction, schema: Schema) -> Result<(), DbError> {
    if schema.is_postgres {
        tx.execute(db::LIFT_SERVER_TIMEOUTS, &[])?;
    }
    Ok(())
}

fn migrate(tx: &mut dyn Transaction, schema: Schema, migrations: Migrations) -> Result<(), Error> {
    if schema.is_postgres {
        // A step may take long on full tables.
        tx.execute("SET LOCAL statement_timeout TO 0", &[])?;
    }
    migrations.run(tx).map_err(|error| match error {
        MigrationError::Db(error) => error.into(),
        other => Error::conflict(other.to_string()),
    })
}
