//! Snapshots and restores over HTTP, on SQLite and on PostgreSQL.

#![allow(clippy::unwrap_used, reason = "a panic here is the report")]

use access::Access;
use db::testing::Server;
use db::{Database, DbError, Migrations, Row, Value};
use http_client::{Credentials, StatusCode};
use outbound::tls::client_config;
use service::Shutdown;
use snapshot::client::{Client, Error};
use snapshot::protocol::{BackupId, Begin, Cell, Finish, Head, Page, Rows};
use snapshot::{Service, Snapshots};
use tempfile::TempDir;
use tokio::net::TcpListener;

const FIRST: &str = "
    CREATE TABLE notes (id BIGINT PRIMARY KEY, text TEXT, weight DOUBLE PRECISION);
    CREATE TABLE head (position BIGINT NOT NULL);
    INSERT INTO head VALUES (0)";
const SECOND: &str = "
    ALTER TABLE notes ADD COLUMN doubled BIGINT;
    UPDATE notes SET doubled = 2 * id;
    CREATE TABLE tags (name TEXT PRIMARY KEY)";
const OLD: Migrations = Migrations(&[jobs::queue::TABLES, FIRST]);
const NEW: Migrations = Migrations(&[jobs::queue::TABLES, FIRST, SECOND]);
/// Enough for several pages.
const NOTES: i64 = 300;

#[derive(Debug, Clone, Copy)]
enum Engine {
    Sqlite,
    Postgres(&'static Server),
}

impl Engine {
    fn postgres() -> Self {
        Self::Postgres(Server::shared().expect("PostgreSQL must be installed"))
    }
}

/// Makes two tests of each function that takes an [`Engine`]: one on SQLite, one on PostgreSQL.
macro_rules! on_each_engine {
    ($($test:ident),* $(,)?) => {$(
        mod $test {
            #[tokio::test]
            async fn on_sqlite() {
                super::$test(crate::Engine::Sqlite).await;
            }

            #[tokio::test]
            #[ignore = "needs PostgreSQL"]
            async fn on_postgresql() {
                super::$test(crate::Engine::postgres()).await;
            }
        }
    )*};
}

/// A service that accepts restores, with an empty database.
struct Running {
    db: Database,
    snapshots: Snapshots,
    url: String,
    client: Client,
    _dir: TempDir,
}

impl Running {
    async fn start(engine: Engine, tables: Migrations) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let db = match engine {
            Engine::Sqlite => Database::sqlite(&dir.path().join("a.db"), tables).await,
            Engine::Postgres(server) => {
                // Under a publication, PostgreSQL rejects changes to a table that has no replica identity.
                let url = server.new_database();
                server.administer(&url, db::testing::PUBLISH);
                Database::postgres(&url, "shop", tables, client_config(None).unwrap()).await
            }
        };
        let db = db.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let snapshots = Snapshots::new(Service::Workflow, db.clone(), tables, &["head"]);
        let served = snapshots.clone();
        tokio::spawn(async move {
            let access = Access::default();
            served.serve_restore(listener, &access, Shutdown::new()).await;
        });
        Self { db, snapshots, client: Client::new(Service::Workflow, &url, &Credentials::default()), url, _dir: dir }
    }

    async fn with_notes(engine: Engine, tables: Migrations) -> Self {
        let running = Self::start(engine, tables).await;
        let filled = running.db.write::<_, DbError>(|tx| {
            let insert = "INSERT INTO notes (id, text, weight) VALUES ($1, $2, $3)";
            for id in 1..NOTES {
                tx.execute(insert, &[id.into(), "ü\"\n".repeat(1_000).into(), 2.0.into()])?;
            }
            tx.execute(insert, &[(-(1 << 61) - 1_i64).into(), Value::Null, 0.1.into()])?;
            tx.execute("UPDATE head SET position = 7", &[])
        });
        filled.await.unwrap();
        running
    }

    async fn execute(&self, sql: &'static str) {
        self.db.write(move |tx| tx.execute(sql, &[])).await.unwrap();
    }

    async fn query(&self, sql: &'static str) -> Vec<Row> {
        self.db.read(move |tx| tx.query(sql, &[])).await.unwrap()
    }

    async fn save(&self) -> Saved {
        let mut snapshot = self.client.snapshot().await.unwrap();
        let (mut pages, mut rows) = (Vec::new(), 0);
        while let Some(page) = snapshot.next().await.unwrap() {
            let offset = rows;
            rows += page.rows.len() as u64;
            pages.push(Rows { backup: id(), offset, page });
        }
        let Head { version, .. } = snapshot.head;
        Saved { begin: Begin { backup: id(), version }, pages, finish: Finish { backup: id(), rows } }
    }

    async fn restore(&self, saved: &Saved) -> Result<(), Error> {
        self.client.begin(&saved.begin).await?;
        for page in &saved.pages {
            self.client.add(page).await?;
        }
        self.client.finish(&saved.finish).await
    }
}

/// The requests that restore a snapshot.
struct Saved {
    begin: Begin,
    pages: Vec<Rows>,
    finish: Finish,
}

fn id() -> BackupId {
    BackupId("one".to_owned())
}

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, Error>, expected: StatusCode, words: &str) {
    match result {
        Err(Error::Rejected { status, detail }) if status == expected && detail.contains(words) => {}
        other => panic!("expected {expected} with {words:?}: {other:?}"),
    }
}

#[tokio::test]
async fn an_older_snapshot_is_restored_and_migrated() {
    restores_between(&[Engine::Sqlite]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_older_snapshot_of_either_engine_restores_into_either_and_is_migrated() {
    restores_between(&[Engine::Sqlite, Engine::postgres()]).await;
}

async fn restores_between(engines: &[Engine]) {
    const ALL: &str = "SELECT id, text, weight FROM notes ORDER BY id";
    for &from in engines {
        let old = Running::with_notes(from, OLD).await;
        old.execute("CREATE TABLE of_an_administrator (flag BOOLEAN)").await;
        old.execute("INSERT INTO of_an_administrator VALUES (TRUE)").await;
        let saved = old.save().await;
        assert!(saved.pages.len() > 3);
        for &to in engines {
            let new = Running::start(to, NEW).await;
            new.restore(&saved).await.unwrap();
            assert!(new.query(ALL).await == old.query(ALL).await, "{from:?} to {to:?}");
            let migrated = new.query("SELECT id FROM notes WHERE doubled = 2 * id").await;
            assert_eq!(i64::try_from(migrated.len()), Ok(NOTES));
            let head = "SELECT position FROM head";
            assert_eq!(new.query(head).await, old.query(head).await);
            assert!(!new.snapshots.is_half_restored().await.unwrap());
            assert_eq!(new.save().await.begin.version, NEW.0.len());
        }
    }
}

async fn a_snapshot_has_the_rows_of_its_first_moment(engine: Engine) {
    let running = Running::with_notes(engine, NEW).await;
    let hold = running.client.hold().await.unwrap();
    let mut snapshot = running.client.snapshot().await.unwrap();
    hold.release().await.unwrap();
    running.execute("DELETE FROM notes").await;
    running.execute("INSERT INTO tags VALUES ('later')").await;
    let mut rows = 0;
    while let Some(page) = snapshot.next().await.unwrap() {
        assert_ne!(page.table, "tags");
        rows += page.rows.len();
    }
    assert_eq!(i64::try_from(rows), Ok(NOTES + 1));
    // A second hold would fail if the first one had outlived its connection.
    running.client.hold().await.unwrap().release().await.unwrap();
}

async fn a_restore_can_be_repeated_until_it_has_finished_and_never_overwrites_data(engine: Engine) {
    let old = Running::with_notes(engine, NEW).await;
    let saved = old.save().await;
    assert_rejected(old.restore(&saved).await, StatusCode::CONFLICT, "has data");

    let new = Running::start(engine, NEW).await;
    assert!(new.client.status().await.unwrap().is_empty);
    new.client.begin(&saved.begin).await.unwrap();
    for _ in 0..2 {
        new.client.add(&saved.pages[0]).await.unwrap();
    }
    assert!(new.snapshots.is_half_restored().await.unwrap());
    assert_rejected(new.client.add(&saved.pages[2]).await, StatusCode::CONFLICT, "expected");
    assert_rejected(new.client.finish(&saved.finish).await, StatusCode::CONFLICT, "expected");
    assert_rejected(new.client.snapshot().await, StatusCode::CONFLICT, "only a part");
    let http = http_client::Client::new(
        &Credentials::default(),
        http_client::Options::new(std::time::Duration::from_secs(60), std::time::Duration::from_secs(60)),
    );
    for path in ["/ready", "/api/v1/workflows"] {
        let response = http.get(format!("{}{path}", new.url)).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE, "{path}");
    }

    new.restore(&saved).await.unwrap();
    new.client.finish(&saved.finish).await.unwrap();
    new.execute("UPDATE notes SET text = 'newer'").await;
    assert_rejected(new.restore(&saved).await, StatusCode::CONFLICT, "has data");
    let newer = new.query("SELECT id FROM notes WHERE text = 'newer'").await;
    assert_eq!(i64::try_from(newer.len()), Ok(NOTES));
}

async fn unknown_versions_tables_and_columns_are_rejected(engine: Engine) {
    let running = Running::start(engine, OLD).await;
    let begin = |version| Begin { backup: id(), version };
    for version in [0, NEW.0.len()] {
        let begun = running.client.begin(&begin(version)).await;
        assert_rejected(begun, StatusCode::BAD_REQUEST, "version");
    }
    running.client.begin(&begin(OLD.0.len())).await.unwrap();
    for (table, column, cells, field) in [
        ("schema_version", "version", 1, "page.table"),
        ("notes", "id\", \"text", 1, "page.columns"),
        ("notes", "id", 2, "page.rows[0]"),
    ] {
        let page = Page {
            table: table.to_owned(),
            columns: vec![column.to_owned()],
            rows: vec![vec![Cell::Integer(1); cells]],
        };
        let rows = Rows { backup: id(), offset: 0, page };
        assert_rejected(running.client.add(&rows).await, StatusCode::BAD_REQUEST, field);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_shared_database_is_not_restored_under_a_running_worker() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let running = Running::start(Engine::Postgres(server), NEW).await;
    running.execute("INSERT INTO workers (name, beat) VALUES ('a', 1)").await;
    let begin = Begin { backup: id(), version: NEW.0.len() };
    // The loop is not cancelled: its last update could commit during the second request.
    let is_alive = std::cell::Cell::new(true);
    let beating = async {
        while is_alive.get() {
            running.execute("UPDATE workers SET beat = beat + 1").await;
        }
    };
    let rejected = async {
        assert_rejected(running.client.begin(&begin).await, StatusCode::CONFLICT, "another workflow");
        is_alive.set(false);
    };
    tokio::join!(beating, rejected);
    running.client.begin(&begin).await.unwrap();
}

on_each_engine!(
    a_snapshot_has_the_rows_of_its_first_moment,
    a_restore_can_be_repeated_until_it_has_finished_and_never_overwrites_data,
    unknown_versions_tables_and_columns_are_rejected,
);
