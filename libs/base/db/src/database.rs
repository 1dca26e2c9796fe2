//! A database of either kind, and the kinds of transactions on it.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use rustls::ClientConfig;
use tokio::sync::RwLock;

use crate::call::{Access, Call, Outcome, Work, erased, typed};
use crate::error::DbError;
use crate::migrations::Migrations;
use crate::postgres::Postgres;
use crate::sqlite::Sqlite;
use crate::transaction::Transaction;
use crate::under_way::UnderWay;

/// How long [`Database::scrub`] waits for readers to release the write-ahead log, and the pause between its tries.
const SCRUB_TIMEOUT: Duration = Duration::from_secs(30);
const SCRUB_PAUSE: Duration = Duration::from_millis(20);
/// How long [`Database::close`] waits for transactions and for the copy of the log.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A database. Clones share it.
#[derive(Debug, Clone)]
pub struct Database {
    pub(crate) engine: Engine,
    /// Locked shared while this process records a result, and exclusively by a [`Hold`](crate::Hold).
    pub(crate) results: Arc<RwLock<()>>,
}

#[derive(Debug, Clone)]
pub(crate) enum Engine {
    Sqlite(Sqlite),
    Postgres(Postgres),
}

impl Database {
    fn new(engine: Engine) -> Self {
        Self { engine, results: Arc::default() }
    }

    /// Opens an SQLite file, and creates it if it is missing. Only one process may use it.
    ///
    /// # Errors
    /// What is wrong with the file, and what to do.
    pub async fn sqlite(path: &Path, tables: Migrations) -> anyhow::Result<Self> {
        let path = path.to_owned();
        let opened = tokio::task::spawn_blocking(move || Sqlite::open(&path, tables)).await??;
        Ok(Self::new(Engine::Sqlite(opened)))
    }

    /// Uses a PostgreSQL server, which any number of processes may share. The tables are in the schema `schema`. [`URL_FORM`](crate::URL_FORM)
    /// describes the URL. Unless it has an `sslrootcert`, an encrypted connection needs a certificate that `tls` trusts.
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
        Ok(Self::new(Engine::Postgres(server)))
    }

    /// Runs `work` in one transaction, and again after a conflict or a broken connection. So `work` must have no effect
    /// outside the transaction, except through `on_commit`.
    ///
    /// If the connection breaks during a commit, the transaction may have taken effect or not:
    /// `work` must therefore first check whether its own rows already exist.
    ///
    /// # Errors
    /// The error of `work`, after which nothing is changed, or the error of the database. If a commit may have taken effect
    /// and no retry succeeded, the error is [`DbError::OutcomeUnknown`].
    pub async fn write<T, E>(
        &self,
        work: impl FnMut(&mut dyn Transaction) -> Result<T, E> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<DbError> + Send + 'static,
    {
        typed(self.run(erased(work), Access::Write).await)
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
        typed(self.run(erased(work), Access::Read).await)
    }

    /// Like [`read`](Self::read), for work that takes long or has effects elsewhere, such as a backup. It runs once and has no
    /// timeout. What it sees is fixed before it starts.
    ///
    /// # Errors
    /// The error of `work` or of the database.
    pub async fn snapshot<T, E>(
        &self,
        work: impl FnOnce(&mut dyn Transaction) -> Result<T, E> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<DbError> + Send + 'static,
    {
        let mut work = Some(work);
        let once = move |tx: &mut dyn Transaction| {
            // Both databases take their snapshot at the first read.
            tx.query("SELECT version FROM schema_version", &[])?;
            work.take().expect("a snapshot is never retried")(tx)
        };
        typed(self.run(erased(once), Access::Snapshot).await)
    }

    /// Like [`write`](Self::write), for the result of a call to another service: it waits while results are on [`Hold`](crate::Hold).
    ///
    /// # Errors
    /// As for [`write`](Self::write).
    pub async fn record<T, E>(
        &self,
        work: impl FnMut(&mut dyn Transaction) -> Result<T, E> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<DbError> + Send + 'static,
    {
        typed(self.run(erased(work), Access::Record).await)
    }

    fn run(&self, work: Work, access: Access) -> BoxFuture<'_, Outcome> {
        Box::pin(async move {
            let _recording = match access {
                Access::Record => Some(self.results.read().await),
                _ => None,
            };
            let (call, outcome) = Call::new(work);
            let _counted = UnderWay::begin();
            match &self.engine {
                Engine::Sqlite(sqlite) => sqlite.start(call, access).await,
                Engine::Postgres(postgres) => postgres.start(call, access).await,
            }
            outcome.await.unwrap_or_else(|_| Err(DbError::closed()))
        })
    }

    /// Overwrites what was deleted, so that it cannot be found in the files any more. It does nothing with PostgreSQL, whose
    /// files only its administrator can rewrite.
    ///
    /// # Errors
    /// [`DbError::OutcomeUnknown`] if the database failed, or readers held the write-ahead log for too long to empty it: the
    /// rows are deleted, but their content may still be in the files.
    pub async fn scrub(&self) -> Result<(), DbError> {
        let Engine::Sqlite(sqlite) = &self.engine else {
            return Ok(());
        };
        let unfinished = |why: &dyn std::fmt::Display| {
            DbError::OutcomeUnknown(format!("deleted data may still be in the write-ahead log: {why}"))
        };
        sqlite.empty_log();
        let begun = Instant::now();
        while sqlite.has_to_empty_log() {
            if begun.elapsed() > SCRUB_TIMEOUT {
                return Err(unfinished(&"a reader is using it"));
            }
            // The log is emptied after a commit.
            let committed = self.write::<_, DbError>(|_| Ok(())).await;
            committed.map_err(|error| unfinished(&error))?;
            tokio::time::sleep(SCRUB_PAUSE).await;
        }
        Ok(())
    }

    /// Closes an SQLite database for all clones, and leaves all its data in its one file. A failure is logged and loses nothing:
    /// the `-wal` file then stays beside it. PostgreSQL needs no closing.
    pub async fn close(&self) {
        let Engine::Sqlite(sqlite) = &self.engine else { return };
        let closed = tokio::time::timeout(CLOSE_TIMEOUT, sqlite.close()).await;
        let in_use = |_| Err(DbError::Unavailable("a transaction has not ended".to_owned()));
        if let Err(error) = closed.unwrap_or_else(in_use) {
            tracing::error!(%error, "the database was not closed; keep its -wal file, which holds part of the data");
        }
    }

    /// Whether other processes may use the same tables.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        matches!(self.engine, Engine::Postgres(_))
    }
}
