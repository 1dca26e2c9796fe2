//! PostgreSQL as it is run in production: with failovers, restricted users, poolers and connections that break.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use db::testing::Server;
use db::{Database, DbError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UnixStream};

use super::typed::Committed;
use super::worker::{Actor, HOUR_MS, add, start_with, wait_for};
use super::{TABLES, eventually, execute, open, postgres, results, value};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_primary_that_turns_read_only_is_left() {
    let [old, new] = [(); 2].map(|()| Server::separate().expect("PostgreSQL must be installed"));
    let (old_url, new_url) = (old.new_database(), new.new_database());
    let on_new = open(&new_url).await;
    let old_host = old_url.rsplit_once('/').unwrap().0;
    let db = open(&format!("{old_host},{}", new_url.split_once('@').unwrap().1)).await;
    let only_old = open(&old_url).await;
    execute(&db, "INSERT INTO results VALUES ('before', 1)").await;

    old.administer(&old_url, "ALTER SYSTEM SET default_transaction_read_only TO on");
    old.administer(&old_url, "SELECT pg_reload_conf()");
    let is_read_only = async || old.administer(&old_url, "SHOW transaction_read_only") == "on";
    eventually("the old primary is read-only", is_read_only).await;
    // A session may take a moment longer to load the setting.
    let has_moved = async || {
        execute(&db, "INSERT INTO results VALUES ('after', 1)").await;
        !on_new.read(results).await.unwrap().is_empty()
    };
    eventually("writes reach the new primary", has_moved).await;
    assert_eq!(db.read(results).await.unwrap(), [("after".to_owned(), 1)]);

    let refused = only_old.write(|tx| tx.execute("DELETE FROM results", &[])).await;
    assert!(matches!(refused, Err(DbError::Unavailable(_))), "{refused:?}");
    assert!(!only_old.read(results).await.unwrap().is_empty(), "reads go on");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_restricted_user_starts_in_the_schema_that_an_administrator_made() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let admin = server.new_database();
    server.administer(&admin, "CREATE ROLE restricted LOGIN");
    let url = admin.replace("//test@", "//restricted@");
    let error = postgres(&url, TABLES).await.unwrap_err().to_string();
    assert!(error.contains("CREATE SCHEMA shop AUTHORIZATION"), "{error}");
    server.administer(&admin, "CREATE SCHEMA shop");
    let error = postgres(&url, TABLES).await.unwrap_err().to_string();
    assert!(error.contains("GRANT USAGE, CREATE ON SCHEMA shop"), "{error}");
    server.administer(&admin, "GRANT USAGE, CREATE ON SCHEMA shop TO restricted");
    execute(&open(&url).await, "INSERT INTO results VALUES ('kept', 1)").await;
    server.administer(&admin, "REVOKE CREATE ON SCHEMA shop FROM restricted");
    let db = open(&url).await;
    assert_eq!(db.read(results).await.unwrap().len(), 1, "current tables need no CREATE");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn jobs_run_behind_pgbouncer_and_leave_nothing_in_its_sessions() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    for settings in ["", "ignore_startup_parameters = options"] {
        // The sessions take turns, so consecutive transactions get different ones.
        let pooler = server
            .pooler(&format!("default_pool_size = 3\nserver_round_robin = 1\n{settings}"))
            .expect("PgBouncer must be installed");
        let url = pooler.url(&server.new_database());
        let (db, other) = (open(&url).await, open(&url).await);
        let workers = [&db, &other].map(|db| start_with(db, Arc::<Actor>::default()));
        let hold = other.hold_results(Duration::from_mins(1)).await.unwrap();
        for n in 0..20 {
            add(&db, n, "work", HOUR_MS).await;
            workers[n % 2].1.notify_one();
        }
        assert_eq!(db.snapshot(results).await.unwrap(), []);
        hold.release().await.unwrap();
        wait_for(&db, 20).await;
        let invalid = db.write(|tx| tx.send("INSERT INTO results VALUES ('no run', NULL)", &[])).await;
        assert!(matches!(invalid, Err(DbError::Unexpected(_))), "{invalid:?}");
        assert_eq!(value::<String>(&db, "SHOW statement_timeout").await, "10s");
        for (tasks, _) in workers {
            tasks.stop().await;
        }
        let session = "SELECT current_setting('search_path'), current_setting('statement_timeout'), count(*) FROM pg_prepared_statements";
        for _ in 0..6 {
            assert_eq!(server.administer(&url, session), r#""$user", public|0|0"#);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_error_that_the_work_ignores_is_not_reported_as_a_commit() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let db = open(&server.new_database()).await;
    let ignored = db.write::<_, DbError>(|tx| {
        tx.execute("INSERT INTO results VALUES ('undone', 1)", &[])?;
        tx.execute("INSERT INTO nowhere VALUES (1)", &[]).unwrap_err();
        Ok(())
    });
    assert!(matches!(ignored.await, Err(DbError::Unexpected(_))));
    // This value cannot be encoded, so the commit behind it is never sent.
    let mistyped = db.write(|tx| {
        tx.execute("INSERT INTO results VALUES ('undone', 2)", &[])?;
        tx.send("INSERT INTO results VALUES ('undone', $1)", &["text".into()])
    });
    mistyped.await.unwrap_err();
    execute(&db, "INSERT INTO results VALUES ('kept', 1)").await;
    assert_eq!(db.read(results).await.unwrap(), [("kept".to_owned(), 1)]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_lost_commit_reply_gives_an_unknown_outcome_unless_the_retry_succeeds() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let direct = server.new_database();
    let db = behind_lossy_proxy(server.socket(), direct.rsplit('/').next().unwrap()).await;
    let committed = Committed::default();
    let insert_once = |job: &'static str, if_present: Result<(), DbError>| {
        let (committed, mut attempt) = (committed.clone(), 0);
        db.write(move |tx| {
            attempt += 1;
            committed.note(tx, attempt);
            if !tx.query("SELECT job FROM results WHERE job = $1", &[job.into()])?.is_empty() {
                return if_present.clone();
            }
            tx.execute("INSERT INTO results VALUES ($1, 1)", &[job.into()])?;
            tx.execute("SELECT 'lose the reply'", &[]).map(drop)
        })
    };
    assert_eq!(insert_once("repeatable", Ok(())).await, Ok(()));
    let rejected = insert_once("single", Err(DbError::Conflict("it exists".to_owned()))).await;
    assert!(matches!(rejected, Err(DbError::OutcomeUnknown(_))), "{rejected:?}");
    assert_eq!(db.read(results).await.unwrap().len(), 2);
    assert_eq!(committed.numbers(), [2], "only a confirmed commit runs its actions");
}

/// The database behind a proxy that drops the reply to the commit of each transaction that says "lose the reply".
async fn behind_lossy_proxy(socket: PathBuf, database: &str) -> Database {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("postgres://test@{}/{database}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        loop {
            let (client, _) = listener.accept().await.unwrap();
            tokio::spawn(relay(client, UnixStream::connect(&socket).await.unwrap()));
        }
    });
    open(&url).await
}

async fn relay(mut client: TcpStream, mut server: UnixStream) -> std::io::Result<()> {
    let contains = |bytes: &[u8], text: &str| bytes.windows(text.len()).any(|part| part == text.as_bytes());
    let (mut request, mut reply, mut loses) = (vec![0; 65_536], vec![0; 65_536], false);
    loop {
        tokio::select! {
            read = client.read(&mut request) => {
                let bytes = &request[..read?];
                if bytes.is_empty() {
                    return Ok(());
                }
                loses |= contains(bytes, "lose the reply");
                server.write_all(bytes).await?;
            }
            read = server.read(&mut reply) => {
                let bytes = &reply[..read?];
                if bytes.is_empty() || (loses && contains(bytes, "COMMIT")) {
                    return Ok(());
                }
                client.write_all(bytes).await?;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_long_write_that_makes_progress_is_not_stuck() {
    let db = super::Fresh::postgres().await.db;
    let (watched, tasks) = (db.clone(), service::Tasks::new(service::Shutdown::new()));
    let long = db.write::<_, DbError>(move |tx| {
        let mut work = || tx.execute("SELECT pg_sleep(0.1)", &[]).map(drop);
        (0..60).try_for_each(|_| work())?;
        watched.watch(&tasks);
        loop {
            work()?;
            let check = &tasks.readiness().checks["database"];
            if check.ok || check.error.is_some() {
                return Ok(check.error.clone());
            }
        }
    });
    assert_eq!(long.await, Ok(None));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn prefetched_statements_run_once_and_in_order() {
    let db = super::Fresh::postgres().await.db;
    let insert = "INSERT INTO results VALUES ($1, (SELECT count(*) FROM results)) RETURNING run";
    let lists: Vec<_> = (0..700).map(|n| [(n % 300).to_string().into()]).collect();
    let runs = db.write(move |tx| tx.query_each::<i64>(insert, &lists)).await;
    assert_eq!(runs.unwrap().concat(), Vec::from_iter(0..700));
    assert_eq!(db.read(results).await.unwrap().len(), 700);
}
