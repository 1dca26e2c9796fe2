//! Transactions in SQLite or PostgreSQL.
//!
//! Both databases get the same SQL. Columns are `TEXT`, `BIGINT` or `DOUBLE PRECISION`, JSON is text, times are Unix
//! milliseconds, and parameters are `$1`, `$2` and so on.
//!
//! The work of a transaction is an ordinary function, not async. So no transaction can stay open while somebody waits
//! for the network.

mod call;
mod migrations;
mod postgres;
mod sqlite;
mod value;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::ClientConfig;
use tokio::sync::Semaphore;

use self::call::{Call, call};
pub use self::migrations::{MigrationError, Migrations};
use self::postgres::Postgres;
pub use self::postgres::{URL_FORM, check_url};
use self::sqlite::Sqlite;
pub use self::value::{Column, Row, Value};

/// How long [`Database::scrub`] waits for readers to release the write-ahead log, and the pause between its tries.
const SCRUB_TIMEOUT: Duration = Duration::from_secs(30);
const SCRUB_PAUSE: Duration = Duration::from_millis(20);

/// Why a transaction failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DbError {
    /// The transaction conflicted with another one, or a row with the same key exists.
    #[error("another transaction was in the way: {0}")]
    Conflict(String),
    /// The database cannot be used now: it cannot be reached, or its disk is full.
    #[error("the database cannot be used: {0}")]
    Unavailable(String),
    /// The database refused a statement, or its answer was not understood.
    #[error("unexpected answer of the database: {0}")]
    Unexpected(String),
}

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
}

/// What a transaction may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    Read,
    Write,
}

/// Runs `work` on a blocking thread once a permit is free. The work holds the permit until it ends, even if the caller gives up.
async fn block(places: &Arc<Semaphore>, work: impl FnOnce() + Send + 'static) {
    let Ok(place) = Arc::clone(places).acquire_owned().await else {
        return;
    };
    let run = move || {
        work();
        drop(place);
    };
    drop(tokio::task::spawn_blocking(run).await);
}

/// A database. Clones share it.
#[derive(Debug, Clone)]
pub struct Database(Engine);

#[derive(Debug, Clone)]
enum Engine {
    Sqlite(Sqlite),
    Postgres(Postgres),
}

impl Database {
    /// Opens an SQLite file, and creates it if it is missing. Only one process may use it.
    ///
    /// # Errors
    /// What is wrong with the file, and what to do.
    pub async fn sqlite(path: &Path, tables: Migrations) -> anyhow::Result<Self> {
        let path = path.to_owned();
        let opened = tokio::task::spawn_blocking(move || Sqlite::open(&path, tables)).await??;
        Ok(Self(Engine::Sqlite(opened)))
    }

    /// Uses a PostgreSQL server, which any number of processes may share. The tables are in the schema `schema`. With
    /// `?sslmode=require` in the URL, connections are encrypted, and the server needs a certificate that `tls` trusts.
    ///
    /// # Errors
    /// The URL cannot be used, the server cannot be reached, or its tables are newer than this program.
    pub async fn postgres(
        url: &str,
        schema: &'static str,
        tables: Migrations,
        tls: ClientConfig,
    ) -> anyhow::Result<Self> {
        let server = Postgres::new(url, schema, tls)?;
        let migrating = server.clone();
        tokio::task::spawn_blocking(move || migrating.migrate(tables)).await??;
        Ok(Self(Engine::Postgres(server)))
    }

    /// Runs `work` in one transaction, and again after a conflict or a broken connection. So `work` must have no effect
    /// outside the transaction. If the connection breaks during a commit, the transaction may have taken effect or not:
    /// `work` must therefore first check whether its own rows already exist.
    ///
    /// # Errors
    /// The error of `work`, after which nothing is changed, or the error of the database.
    pub async fn write<T, E>(
        &self,
        work: impl FnMut(&mut dyn Transaction) -> Result<T, E> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<DbError> + Send + 'static,
    {
        self.run(work, Access::Write).await
    }

    /// Runs `work`, which only reads. It sees all rows as they were at one moment, and no writer waits for it.
    ///
    /// # Errors
    /// The error of `work` or of the database.
    pub async fn read<T, E>(
        &self,
        work: impl FnMut(&mut dyn Transaction) -> Result<T, E> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<DbError> + Send + 'static,
    {
        self.run(work, Access::Read).await
    }

    async fn run<T, E>(
        &self,
        work: impl FnMut(&mut dyn Transaction) -> Result<T, E> + Send + 'static,
        access: Access,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<DbError> + Send + 'static,
    {
        let (call, result) = call(work);
        self.start(call, access).await;
        result
            .await
            .unwrap_or_else(|_| Err(DbError::Unavailable("it is closed".to_owned()).into()))
    }

    async fn start(&self, call: Box<dyn Call>, access: Access) {
        match &self.0 {
            Engine::Sqlite(sqlite) => sqlite.start(call, access).await,
            Engine::Postgres(postgres) => postgres.start(call, access).await,
        }
    }

    /// Overwrites what was deleted, so that it cannot be found in the files any more. It does nothing with PostgreSQL, whose
    /// files only its administrator can rewrite.
    ///
    /// # Errors
    /// The database failed, or readers held the write-ahead log for too long to empty it.
    pub async fn scrub(&self) -> Result<(), DbError> {
        let Engine::Sqlite(sqlite) = &self.0 else { return Ok(()) };
        sqlite.empty_log();
        let begun = Instant::now();
        while sqlite.has_to_empty_log() {
            if begun.elapsed() > SCRUB_TIMEOUT {
                return Err(DbError::Unavailable("its log still has what was deleted".to_owned()));
            }
            // The log is emptied after a commit.
            self.write::<_, DbError>(|_| Ok(())).await?;
            tokio::time::sleep(SCRUB_PAUSE).await;
        }
        Ok(())
    }

    /// Whether other processes may use the same tables.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        matches!(self.0, Engine::Postgres(_))
    }
}
