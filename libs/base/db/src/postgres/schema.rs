//! Creates the schema and migrates its tables, asking for no privilege that is not needed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::{anyhow, bail};

use super::charset::Charset;
use super::connection::Connection;
use super::connector::{Connector, LOCK_CLASS};
use crate::call::Access;
use crate::error::DbError;
use crate::migrations::Migrations;
use crate::replica_identity::provide_replica_identities;
use crate::transaction::Transaction;

/// While a statement waits to alter a table, all other users of that table wait behind it.
const BRIEF_LOCK_WAIT: &str = "SET LOCAL lock_timeout TO '1s'";

/// Brings the tables up to date. Call it only on a blocking thread.
pub(super) fn migrate(connector: &Connector, tables: Migrations) -> anyhow::Result<()> {
    let mut connection = connector.connect(Access::Write)?;
    // Without advisory locks, one of two programs that start together fails and tries again.
    let has_locks = match connection.batch("SELECT pg_try_advisory_xact_lock(0)") {
        Err(error) if error.is_transient() => return Err(error.into()),
        probed => probed.is_ok(),
    };
    connector.has_advisory_locks.store(has_locks, Ordering::Relaxed);
    check_encoding(connector, &mut connection)?;

    let mut open = connection.begin(Access::Read);
    let are_done = tables.are_done(&mut open) == Ok(true);
    if open.end(false).is_ok() && are_done {
        // Only a publication needs this, so a long reader such as pg_dump must not prevent the start.
        let mut open = connection.begin(Access::Write);
        let provided = open.batch(BRIEF_LOCK_WAIT).and_then(|()| provide_replica_identities(&mut open));
        if let Err(error) = open.end(provided.is_ok()).and(provided) {
            let schema = connector.schema;
            tracing::warn!(schema, %error, "cannot give the tables a replica identity; the next start tries again");
        }
        return Ok(());
    }

    let mut open = connection.begin(Access::Write);
    // A step may take long, and another program may start at the same time.
    open.lift_timeouts()?;
    if has_locks {
        open.batch(&format!("SELECT pg_advisory_xact_lock({LOCK_CLASS})"))?;
    }
    provide_schema(&mut open, connector.schema)?;
    tables.run(&mut open)?;
    open.end(true)?;
    Ok(())
}

/// Warns of an encoding that lacks characters, and learns which it has. It is no error: a database that is in use must still open.
fn check_encoding(connector: &Connector, connection: &mut Connection) -> Result<(), DbError> {
    let encoding = read_text(connection, "SELECT current_setting('server_encoding')")?;
    // SQL_ASCII stores any bytes unconverted.
    if matches!(encoding.as_str(), "UTF8" | "SQL_ASCII") {
        return Ok(());
    }
    tracing::warn!(
        schema = connector.schema,
        "the database's encoding is {encoding}, so texts with other characters cannot be stored; \
         move the data to a database made with `CREATE DATABASE <name> ENCODING 'UTF8' LOCALE 'C' TEMPLATE template0`"
    );
    let mut letters = BTreeSet::new();
    for byte in 0x80..=u8::MAX {
        match read_text(connection, &format!("SELECT chr({byte})")) {
            Ok(letter) => letters.extend(letter.chars()),
            // The encoding does not use this byte.
            Err(DbError::NotEncodable(_)) => {}
            Err(error) if error.is_transient() => return Err(error),
            // `chr` cannot list a multi-byte encoding.
            Err(_) => return Ok(()),
        }
    }
    connector.charset.get_or_init(|| Arc::new(Charset(letters)));
    Ok(())
}

fn read_text(connection: &mut Connection, sql: &str) -> Result<String, DbError> {
    let mut open = connection.begin(Access::Read);
    let text = <dyn Transaction>::query_one(&mut open, sql, &[]);
    open.end(false).and(text)
}

/// Creates the schema if it is missing. `CREATE SCHEMA IF NOT EXISTS` would need a privilege on the database even if it exists.
fn provide_schema(tx: &mut dyn Transaction, schema: &str) -> anyhow::Result<()> {
    let may_create = tx.query_opt(
        "SELECT (has_schema_privilege(oid, 'USAGE') AND has_schema_privilege(oid, 'CREATE'))::int
         FROM pg_catalog.pg_namespace WHERE nspname::text = $1",
        &[schema.into()],
    )?;
    match may_create {
        Some(true) => Ok(()),
        Some(false) => bail!(
            "this user may not create tables in the schema {schema}; \
             an administrator can run `GRANT USAGE, CREATE ON SCHEMA {schema} TO <user>`"
        ),
        None => tx.execute(&format!("CREATE SCHEMA {schema}"), &[]).map(drop).map_err(|error| {
            anyhow!(
                "cannot create the schema {schema}: {error}; \
                 an administrator can run `CREATE SCHEMA {schema} AUTHORIZATION <user>`"
            )
        }),
    }
}
