//! Transactions and migrations.

use db::{Database, DbError, Migrations, Transaction, Value};
use service::{Shutdown, Tasks};

use super::{Fresh, TABLES, eventually, on_each_kind, open, open_with, postgres, results};

fn add(tx: &mut dyn Transaction, job: &str) -> Result<(), DbError> {
    tx.execute("INSERT INTO results VALUES ($1, $2)", &[job.into(), 1.into()]).map(drop)
}

async fn a_transaction_that_fails_changes_nothing(fresh: Fresh) {
    let db = fresh.db;
    let refused: Result<(), DbError> = db
        .write(|tx| {
            add(tx, "undone")?;
            Err(DbError::Unexpected("on purpose".to_owned()))
        })
        .await;
    refused.unwrap_err();
    let refused: Result<(), DbError> = db
        .write(|tx| {
            add(tx, "undone")?;
            tx.execute("INSERT INTO nowhere VALUES (1)", &[]).map(drop)
        })
        .await;
    assert!(matches!(refused, Err(DbError::Unexpected(_))), "{refused:?}");
    db.write(|tx| add(tx, "kept")).await.unwrap();
    assert_eq!(db.read(results).await.unwrap(), [("kept".to_owned(), 1)]);
}

async fn statements_without_an_answer_count_as_much_as_others(fresh: Fresh) {
    const INSERT: &str = "INSERT INTO results VALUES ($1, $2)";
    let db = fresh.db;
    let refused: Result<(), DbError> = db
        .write(|tx| {
            tx.send(INSERT, &["undone".into(), 1.into()])?;
            // Nothing that follows could report its error.
            tx.send(INSERT, &["no number".into(), Value::Null])
        })
        .await;
    refused.unwrap_err();
    assert_eq!(db.read(results).await.unwrap(), []);
    let seen: Result<usize, DbError> = db
        .write(|tx| {
            for number in 0..100 {
                tx.send(INSERT, &["kept".into(), number.into()])?;
            }
            results(tx).map(|found| found.len())
        })
        .await;
    assert_eq!(seen, Ok(100));
    assert_eq!(db.read(results).await.unwrap().len(), 100);
}

async fn values_return_as_they_were_stored(fresh: Fresh) {
    let text = "quotes ' \" and \\, é, \u{1F681}, $1";
    let row = fresh
        .db
        .write(move |tx| {
            tx.execute("CREATE TABLE kinds (t TEXT, n BIGINT, r DOUBLE PRECISION, gap TEXT)", &[])?;
            // The parameters stand in another order than their numbers say.
            let values: [Value; 4] = [i64::MIN.into(), text.into(), 0.1.into(), None::<String>.into()];
            tx.execute("INSERT INTO kinds VALUES ($2, $1, $3, $4)", &values)?;
            tx.query("SELECT t, n, r, gap FROM kinds WHERE n = $1", &[i64::MIN.into()])
        })
        .await
        .unwrap()
        .remove(0);
    assert_eq!(row.by_name::<String>("t").unwrap(), text);
    assert_eq!((row.by_name::<i64>("n").unwrap(), row.by_name::<f64>("r").unwrap()), (i64::MIN, 0.1));
    assert_eq!(row.by_name::<Option<String>>("gap").unwrap(), None);
    row.by_name::<i64>("t").unwrap_err();
}

/// Two callers that both look for a row before they store it: the second one finds it.
async fn who_comes_second_sees_what_the_first_has_stored(fresh: Fresh) {
    let db = fresh.db;
    db.write(|tx| tx.execute("CREATE TABLE keys (key TEXT PRIMARY KEY, owner BIGINT)", &[])).await.unwrap();
    let claim = |owner: i64| {
        let db = db.clone();
        tokio::spawn(async move {
            db.write(move |tx| {
                if let Some(first) = tx.query_opt("SELECT owner FROM keys WHERE key = 'k'", &[])? {
                    return Ok(first);
                }
                tx.execute("INSERT INTO keys VALUES ('k', $1)", &[owner.into()])?;
                Ok::<i64, DbError>(owner)
            })
            .await
            .unwrap()
        })
    };
    let mut owners = Vec::new();
    for claimed in (0..20).map(claim).collect::<Vec<_>>() {
        owners.push(claimed.await.unwrap());
    }
    assert!(owners.iter().all(|owner| *owner == owners[0]), "{owners:?}");
}

async fn tables_grow_with_the_program_and_newer_ones_are_refused(fresh: Fresh) {
    const NEXT: Migrations = Migrations(&[TABLES.0[0], TABLES.0[1], "ALTER TABLE results ADD COLUMN note TEXT"]);
    fresh.db.write(|tx| add(tx, "old")).await.unwrap();
    fresh.db.close().await;
    let db = open_with(&fresh.address, NEXT).await.unwrap();
    let notes = db.read(|tx| tx.query("SELECT job FROM results WHERE note IS NULL", &[])).await.unwrap();
    assert_eq!(notes.len(), 1, "the old row is there");
    db.close().await;
    let error = open_with(&fresh.address, TABLES).await.unwrap_err().to_string();
    assert!(error.contains("version 3") && error.contains("newer program"), "{error}");
}

#[tokio::test]
async fn files_that_are_not_ours_are_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("jobs.db");
    let open = || Database::sqlite(&path, TABLES);
    std::fs::write(&path, "Dear diary, this is no database at all.").unwrap();
    let error = open().await.unwrap_err().to_string();
    assert!(error.contains("jobs.db") && error.contains("move it away"), "{error}");
    assert!(std::fs::read_to_string(&path).unwrap().starts_with("Dear diary"));

    std::fs::remove_file(&path).unwrap();
    let db = open().await.unwrap();
    let error = open().await.unwrap_err().to_string();
    assert!(error.contains("another program uses it"), "{error}");
    drop(db);

    let missing = dir.path().join("nowhere/jobs.db");
    let error = Database::sqlite(&missing, TABLES).await.unwrap_err().to_string();
    assert!(error.contains("folder must exist"), "{error}");
    let error = postgres("host", TABLES).await.unwrap_err().to_string();
    assert!(error.contains("DATABASE_URL") && error.contains("postgres://"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_database_is_whole_in_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let [file, log, copy] = ["jobs.db", "jobs.db-wal", "copy.db"].map(|name| dir.path().join(name));
    let db = Database::sqlite(&file, TABLES).await.unwrap();
    db.write(|tx| add(tx, "kept")).await.unwrap();
    assert_eq!(db.read(results).await.unwrap().len(), 1, "a reader is open too");
    db.close().await;
    assert!(db.read(results).await.unwrap_err().is_transient());
    assert!(db.write(|tx| add(tx, "late")).await.unwrap_err().is_transient());
    assert!(!log.exists());
    std::fs::copy(&file, &copy).unwrap();
    for path in [file, copy] {
        let db = open(path.to_str().unwrap()).await;
        assert_eq!(db.read(results).await.unwrap(), [("kept".to_owned(), 1)]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scrub_that_fails_has_an_unknown_outcome() {
    let dir = tempfile::tempdir().unwrap();
    let db = Database::sqlite(&dir.path().join("jobs.db"), TABLES).await.unwrap();
    db.close().await;
    assert!(matches!(db.scrub().await, Err(DbError::OutcomeUnknown(_))));
}

async fn a_stuck_write_shows_in_the_readiness(fresh: Fresh) {
    let (db, tasks) = (fresh.db.clone(), Tasks::new(Shutdown::new()));
    db.watch(&tasks);
    eventually("ready", async || tasks.readiness().is_ready()).await;
    let (release, released) = std::sync::mpsc::channel::<()>();
    let stuck = tokio::spawn(async move { db.write::<_, DbError>(move |_| Ok(released.recv())).await });
    let is_reported = async || {
        let report = &tasks.readiness().checks["database"];
        !report.ok && report.error.as_ref().is_some_and(|error| error.contains("stuck"))
    };
    eventually("not ready", is_reported).await;
    drop(release);
    stuck.await.unwrap().unwrap().unwrap_err();
    eventually("ready again", async || tasks.readiness().is_ready()).await;
    tasks.stop().await;
}

on_each_kind!(
    a_transaction_that_fails_changes_nothing,
    statements_without_an_answer_count_as_much_as_others,
    values_return_as_they_were_stored,
    who_comes_second_sees_what_the_first_has_stored,
    tables_grow_with_the_program_and_newer_ones_are_refused,
    a_stuck_write_shows_in_the_readiness,
);
