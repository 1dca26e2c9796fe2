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

use std::time::{Duration, Instant};

use jobs::db::Migrations;
use jobs::testing::Server;
use jobs::{Database, DbError, Transaction};
use outbound::tls::client_config;
use serde::de::DeserializeOwned;
use tempfile::TempDir;

/// The queue's tables, and one for results. Nothing keeps a result from being recorded twice but the queue.
const TABLES: Migrations = Migrations(&[
    jobs::queue::TABLES,
    "CREATE TABLE results (job TEXT NOT NULL, run BIGINT NOT NULL)",
]);

/// How long a test waits for a condition.
const DEADLINE: Duration = Duration::from_secs(90);

/// An empty database for one test.
struct Fresh {
    db: Database,
    /// The path of the file, or the URL.
    address: String,
    /// Deleted with the test.
    _dir: TempDir,
}

/// An empty database of each kind.
async fn each_kind() -> Vec<Fresh> {
    let dir = tempfile::tempdir().unwrap();
    let address = dir.path().join("jobs.db").to_str().unwrap().to_owned();
    let mut fresh = vec![Fresh {
        db: open(&address).await,
        address,
        _dir: dir,
    }];
    if let Some(server) = Server::shared() {
        let url = server.new_database();
        fresh.push(Fresh {
            db: open(&url).await,
            address: url,
            _dir: tempfile::tempdir().unwrap(),
        });
    }
    fresh
}

/// Opens the database at a [`Fresh::address`].
async fn open(address: &str) -> Database {
    if address.starts_with("postgres://") {
        postgres(address, TABLES).await.unwrap()
    } else {
        Database::sqlite(address.as_ref(), TABLES).await.unwrap()
    }
}

async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let begun = Instant::now();
    while !holds().await {
        assert!(begun.elapsed() < DEADLINE, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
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
    rows.iter()
        .map(|row| Ok((row.by_name("job")?, row.by_name("run")?)))
        .collect()
}
