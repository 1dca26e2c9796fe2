//! What both databases promise, and what the queue promises on each of them.

#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "a panic here is the report")]

mod crashes;
mod database;
mod holds;
mod limits;
mod poison;
mod postgres;
mod queue;
mod tls;
mod typed;
mod worker;

use std::time::Duration;

use db::testing::Server;
use db::{Database, DbError, Migrations, Transaction};
use outbound::tls::client_config;
use serde::de::DeserializeOwned;
use tempfile::TempDir;

/// The queue's tables, and one for results. Nothing keeps a result from being recorded twice but the queue.
const TABLES: Migrations =
    Migrations(&[jobs::queue::TABLES, "CREATE TABLE results (job TEXT NOT NULL, run BIGINT NOT NULL)"]);

/// How long a test waits for a condition.
const DEADLINE: Duration = Duration::from_secs(90);

/// An empty database for one test.
struct Fresh {
    db: Database,
    /// The path of the file, or the URL.
    address: String,
    /// Deleted with the test.
    _dir: Option<TempDir>,
}

impl Fresh {
    async fn sqlite() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let address = dir.path().join("jobs.db").to_str().unwrap().to_owned();
        Self { db: open(&address).await, address, _dir: Some(dir) }
    }

    async fn postgres() -> Self {
        let address = Server::shared().expect("PostgreSQL must be installed").new_database();
        Self { db: open(&address).await, address, _dir: None }
    }
}

/// Makes two tests of each function that takes a [`Fresh`]: one on SQLite, one on PostgreSQL.
macro_rules! on_each_kind {
    ($($test:ident),* $(,)?) => {$(
        mod $test {
            #[tokio::test(flavor = "multi_thread")]
            async fn on_sqlite() {
                super::$test(crate::Fresh::sqlite().await).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs PostgreSQL"]
            async fn on_postgresql() {
                super::$test(crate::Fresh::postgres().await).await;
            }
        }
    )*};
}
use on_each_kind;
use test_support::Wait;

/// Opens the database at a [`Fresh::address`].
async fn open(address: &str) -> Database {
    open_with(address, TABLES).await.unwrap()
}

async fn open_with(address: &str, tables: Migrations) -> anyhow::Result<Database> {
    if address.starts_with("postgres://") {
        postgres(address, tables).await
    } else {
        Database::sqlite(address.as_ref(), tables).await
    }
}

async fn eventually(what: &str, holds: impl AsyncFnMut() -> bool) {
    Wait::up_to(DEADLINE).until(what, holds).await;
}

async fn execute(db: &Database, sql: &'static str) {
    db.write(move |tx| tx.execute(sql, &[])).await.unwrap();
}

/// The only value of a query.
async fn value<T: DeserializeOwned + Send + 'static>(db: &Database, sql: &'static str) -> T {
    db.read(move |tx| tx.query_one(sql, &[])).await.unwrap()
}

/// The tables in a PostgreSQL database. Certificates are those that browsers trust.
async fn postgres(url: &str, tables: Migrations) -> anyhow::Result<Database> {
    Database::postgres(url, "shop", tables, client_config(None).unwrap()).await
}

/// The runs that recorded a result, by job.
fn results(tx: &mut dyn Transaction) -> Result<Vec<(String, i64)>, DbError> {
    let rows = tx.query("SELECT job, run FROM results ORDER BY job, run", &[])?;
    rows.iter().map(|row| Ok((row.by_name("job")?, row.by_name("run")?))).collect()
}
