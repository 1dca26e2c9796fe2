//! Runs statements on a connection, and converts their values and errors.

use std::sync::Arc;

use rusqlite::types::{Assign, ValueRef};
use rusqlite::{Connection, ErrorCode, ToSql};

use crate::error::DbError;
use crate::transaction::{CommitAction, Transaction};
use crate::value::{Row, Value};

pub(super) fn db_error(error: &rusqlite::Error) -> DbError {
    let text = error.to_string();
    match error.sqlite_error_code() {
        Some(ErrorCode::ConstraintViolation) => DbError::Conflict(text),
        Some(
            ErrorCode::DiskFull
            | ErrorCode::SystemIoFailure
            | ErrorCode::DatabaseBusy
            | ErrorCode::DatabaseLocked
            | ErrorCode::CannotOpen
            | ErrorCode::ReadOnly
            | ErrorCode::OutOfMemory,
        ) => DbError::Unavailable(text),
        _ => DbError::Unexpected(text),
    }
}

/// A connection with an open transaction.
pub(super) struct Open<'a> {
    connection: &'a Connection,
    actions: Vec<CommitAction>,
}

impl<'a> Open<'a> {
    pub(super) fn new(connection: &'a Connection) -> Self {
        let actions = Vec::new();
        Self { connection, actions }
    }

    /// Prepares a statement and binds its values. SQLite numbers `$2` and `$1` in the order in which they occur, so they
    /// are bound by name.
    fn bound(&self, sql: &str, values: &[Value]) -> rusqlite::Result<rusqlite::CachedStatement<'_>> {
        let mut statement = self.connection.prepare_cached(sql)?;
        for index in 1..=statement.parameter_count() {
            let number = statement.parameter_name(index).and_then(|name| name.strip_prefix('$')?.parse::<usize>().ok());
            let value = number.and_then(|number| values.get(number.checked_sub(1)?));
            let value = value.ok_or(rusqlite::Error::InvalidParameterCount(index, values.len()))?;
            statement.raw_bind_parameter(index, value)?;
        }
        Ok(statement)
    }
}

impl Transaction for Open<'_> {
    fn query(&mut self, sql: &str, values: &[Value]) -> Result<Vec<Row>, DbError> {
        let query = || {
            let mut statement = self.bound(sql, values)?;
            let mut rows = statement.raw_query();
            let (mut found, mut names) = (Vec::new(), None::<Arc<[String]>>);
            while let Some(row) = rows.next()? {
                let names = names.get_or_insert_with(|| row.as_ref().column_names().map(String::from).collect());
                let values = (0..names.len()).map(|column| row.get_ref(column).map(value));
                found.push(Row { columns: Arc::clone(names), values: values.collect::<rusqlite::Result<_>>()? });
            }
            Ok(found)
        };
        query().map_err(|error| db_error(&error))
    }

    fn execute(&mut self, sql: &str, values: &[Value]) -> Result<u64, DbError> {
        let changed = self.bound(sql, values).and_then(|mut statement| statement.raw_execute());
        changed.map(|rows| rows as u64).map_err(|error| db_error(&error))
    }

    fn used_bytes(&mut self) -> Result<Option<i64>, DbError> {
        let pages = "SELECT (page_count - freelist_count) * page_size
                     FROM pragma_page_count(), pragma_freelist_count(), pragma_page_size()";
        self.query(pages, &[])?.first().map(|row| row.get(0)).transpose()
    }

    fn commit_actions(&mut self) -> &mut Vec<CommitAction> {
        &mut self.actions
    }
}

impl ToSql for Value {
    fn to_sql(&self, assign: Assign<'_>) -> rusqlite::Result<()> {
        let value = match self {
            Self::Null => ValueRef::Null,
            Self::Integer(value) => ValueRef::Integer(*value),
            Self::Real(value) => ValueRef::Real(*value),
            Self::Text(value) => ValueRef::Text(value.as_bytes()),
        };
        value.to_sql(assign)
    }
}

fn value(found: ValueRef<'_>) -> Value {
    match found {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(value) => Value::Integer(value),
        ValueRef::Real(value) => Value::Real(value),
        ValueRef::Text(value) | ValueRef::Blob(value) => Value::Text(String::from_utf8_lossy(value).into_owned()),
    }
}
