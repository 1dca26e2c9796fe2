//! What can be done in a transaction.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::decode::Names;
use crate::encode::{Fields, to_fields};
use crate::error::DbError;
use crate::sql::{Verb, Write};
use crate::value::{Row, Value};

/// Something that is done after a commit.
pub type CommitAction = Box<dyn FnOnce() + Send>;

/// An open transaction.
pub trait Transaction {
    /// Runs one statement and returns its rows.
    ///
    /// # Errors
    /// The statement failed. The work returns the error, and all its changes are undone.
    fn query(&mut self, sql: &str, values: &[Value]) -> Result<Vec<Row>, DbError>;

    /// Runs one statement and returns the number of rows that it changed.
    ///
    /// # Errors
    /// As for [`query`](Self::query).
    fn execute(&mut self, sql: &str, values: &[Value]) -> Result<u64, DbError>;

    /// Runs a statement whose result nobody needs. Its error may come with the next statement, or with the commit.
    ///
    /// # Errors
    /// As for [`query`](Self::query).
    fn send(&mut self, sql: &str, values: &[Value]) -> Result<(), DbError> {
        self.execute(sql, values).map(drop)
    }

    /// Announces a [`query`](Self::query) with the same arguments, so that it can share the round trip of an earlier statement.
    /// PostgreSQL runs it here and SQLite there, so the work must be correct either way.
    fn prefetch(&mut self, _sql: &str, _values: &[Value]) -> Result<(), DbError> {
        Ok(())
    }

    /// The `SELECT` suffix that locks the selected rows and skips rows that others have locked. Empty on SQLite, where one
    /// transaction writes at a time.
    fn skip_locked(&self) -> &'static str {
        ""
    }

    /// The `SELECT` suffix that locks the selected rows until the commit. Empty on SQLite, which has a single writer.
    fn for_update(&self) -> &'static str {
        ""
    }

    /// Bytes in use on SQLite, without free pages. `None` on PostgreSQL, whose operator monitors the disk.
    ///
    /// # Errors
    /// As for [`query`](Self::query).
    fn used_bytes(&mut self) -> Result<Option<i64>, DbError> {
        Ok(None)
    }

    /// The actions that `on_commit` has collected.
    fn commit_actions(&mut self) -> &mut Vec<CommitAction>;
}

/// Rows as structs. Each method fails like [`Transaction::query`], and if a field does not fit its column.
impl dyn Transaction + '_ {
    /// All rows, each as a struct, or as a single value if there is one column.
    pub fn query_as<T: DeserializeOwned>(&mut self, sql: &str, values: &[Value]) -> Result<Vec<T>, DbError> {
        self.query(sql, values)?.into_iter().map(Row::into_parsed).collect()
    }

    /// The first row, if there is one.
    pub fn query_opt<T: DeserializeOwned>(&mut self, sql: &str, values: &[Value]) -> Result<Option<T>, DbError> {
        let first = self.query(sql, values)?.into_iter().next();
        first.map(Row::into_parsed).transpose()
    }

    /// The first row, which must exist.
    pub fn query_one<T: DeserializeOwned>(&mut self, sql: &str, values: &[Value]) -> Result<T, DbError> {
        let first = self.query_opt(sql, values)?;
        first.ok_or_else(|| DbError::Unexpected(format!("expected a row, but this query returned none: {sql}")))
    }

    /// Like `query_opt`, and no other transaction can change or lock the selected rows until this one ends.
    pub fn lock<T: DeserializeOwned>(&mut self, select: &str, values: &[Value]) -> Result<Option<T>, DbError> {
        match self.for_update() {
            "" => self.query_opt(select, values),
            suffix => self.query_opt(&[select, suffix].join(" "), values),
        }
    }

    /// Like `lock`, for rows that are not needed. It costs no round trip.
    pub fn send_lock(&mut self, select: &str, values: &[Value]) -> Result<(), DbError> {
        match self.for_update() {
            "" => Ok(()),
            suffix => self.send(&[select, suffix].join(" "), values),
        }
    }

    /// Like `query_as` for each list of values, in shared round trips.
    pub fn query_each<T: DeserializeOwned>(
        &mut self,
        sql: &str,
        lists: &[impl AsRef<[Value]>],
    ) -> Result<Vec<Vec<T>>, DbError> {
        lists.iter().try_for_each(|values| self.prefetch(sql, values.as_ref()))?;
        lists.iter().map(|values| self.query_as(sql, values.as_ref())).collect()
    }

    /// Inserts a row. As with [`Transaction::send`], the error may come later.
    pub fn insert(&mut self, table: &'static str, row: &impl Serialize) -> Result<(), DbError> {
        self.send_fields(Verb::Insert, table, to_fields(row)?)
    }

    /// Inserts a row, unless that would violate a unique key. True if it was inserted.
    pub fn insert_new(&mut self, table: &'static str, row: &impl Serialize) -> Result<bool, DbError> {
        let (verb, Fields { names: columns, values }) = (Verb::InsertNew, to_fields(row)?);
        Ok(self.execute(&Write { verb, table, columns }.sql(), &values)? > 0)
    }

    /// Inserts a row, or updates the one with the same unique `key`. The error may come later.
    pub fn upsert(&mut self, table: &'static str, key: Names, row: &impl Serialize) -> Result<(), DbError> {
        self.upsert_except(table, key, &[], row)
    }

    /// Like `upsert`, but an existing row keeps its values in the columns `keep`.
    pub fn upsert_except(
        &mut self,
        table: &'static str,
        key: Names,
        keep: Names,
        row: &impl Serialize,
    ) -> Result<(), DbError> {
        self.send_fields(Verb::Upsert { key, keep }, table, to_fields(row)?)
    }

    /// Writes the other fields to the rows that match the fields in `key`. The error may come later.
    pub fn update(&mut self, table: &'static str, key: Names, row: &impl Serialize) -> Result<(), DbError> {
        self.send_fields(Verb::Update { key }, table, to_fields(row)?)
    }

    fn send_fields(&mut self, verb: Verb, table: &'static str, fields: Fields) -> Result<(), DbError> {
        let Fields { names: columns, values } = fields;
        self.send(&Write { verb, table, columns }.sql(), &values)
    }

    /// Runs `action` after the commit and before the caller gets the result, even if the caller has given up. It does not run for
    /// an attempt that is rolled back or repeated, nor for one whose commit was not confirmed. It holds up other transactions,
    /// so it must be short, such as counting a metric or waking a task.
    pub fn on_commit(&mut self, action: impl FnOnce() + Send + 'static) {
        self.commit_actions().push(Box::new(action));
    }
}
