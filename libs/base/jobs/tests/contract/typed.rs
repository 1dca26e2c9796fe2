//! Rows as structs, row locks, actions after a commit, and jobs as an enum.

use std::sync::{Arc, Mutex, mpsc};

use clock::Timestamp;
use db::{DbError, Json, Transaction, params, select};
use futures_util::future::{join_all, try_join_all};
use jobs::queue::settle;
use jobs::{Job, NEVER, NewTask, Next, Outcome, Priority, SettleError, Settled, TaskHandler};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::worker::{start_with, wait_for};
use super::{Fresh, eventually, execute, on_each_kind, results, value};

const SHOPS: &str = "CREATE TABLE shops (id TEXT PRIMARY KEY, status TEXT, orders BIGINT, is_open BIGINT,
     rating DOUBLE PRECISION, tags TEXT, created_at BIGINT)";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct ShopId(String);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Status {
    Active,
    InMaintenance,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Shop {
    id: ShopId,
    status: Status,
    #[serde(rename = "orders")]
    order_count: u16,
    is_open: Option<bool>,
    rating: f64,
    tags: Option<Json<Vec<String>>>,
    created_at: Timestamp,
}

fn shop(id: &str) -> Shop {
    Shop {
        id: ShopId(id.to_owned()),
        status: Status::InMaintenance,
        order_count: 7,
        is_open: Some(true),
        rating: 4.5,
        tags: Some(Json(vec!["é".to_owned()])),
        created_at: Timestamp::from_millis(1_234),
    }
}

async fn structs_are_written_and_read_by_column_name(fresh: Fresh) {
    #[derive(Serialize)]
    struct Change<'a> {
        status: Status,
        id: &'a str,
    }
    execute(&fresh.db, SHOPS).await;
    let checked = fresh.db.write::<_, DbError>(|tx| {
        tx.insert("shops", &shop("a"))?;
        let stored = "SELECT status || orders || is_open || tags || created_at FROM shops";
        assert_eq!(tx.query_one::<String>(stored, &[])?, r#"in_maintenance71["é"]1234"#);
        let raw: Json<Box<RawValue>> = tx.query_one("SELECT $1 || ''", params!["[1e400, 1.0]"])?;
        assert_eq!(raw.get(), "[1e400, 1.0]");

        let changed = |id, created_at| Shop {
            is_open: None,
            tags: None,
            created_at: Timestamp::from_millis(created_at),
            ..shop(id)
        };
        assert!(!tx.insert_new("shops", &changed("a", 5))?);
        assert!(tx.insert_new("shops", &shop("b"))?);
        tx.upsert("shops", &["id"], &shop("c"))?;
        tx.upsert("shops", &["id"], &changed("c", 5))?;
        tx.upsert_except("shops", &["id"], &["created_at"], &changed("b", 5))?;
        let reordered =
            "SELECT 1 AS extra, created_at, tags, rating, is_open, orders, status, id FROM shops ORDER BY id";
        assert_eq!(tx.query_as::<Shop>(reordered, &[])?, [shop("a"), changed("b", 1_234), changed("c", 5)]);

        let (status, id) = (Status::Active, "b");
        tx.update("shops", &["id"], &Change { status, id })?;
        let active = tx.query(select!(Shop, "FROM shops WHERE status = $1"), params![Status::Active])?;
        assert_eq!((active.len(), active[0].parse::<Shop>()?.id.0.as_str()), (1, "b"));
        assert_eq!(tx.query_opt::<ShopId>("SELECT id FROM shops WHERE id = 'z'", &[])?, None);
        Ok(())
    });
    checked.await.unwrap();
}

async fn a_mismatch_names_the_column_and_the_type(fresh: Fresh) {
    execute(&fresh.db, SHOPS).await;
    fresh.db.write(|tx| tx.insert("shops", &shop("a"))).await.unwrap();
    for (columns, expected) in [
        ("status", "no column `id`"),
        ("id, status, orders", "no column `is_open`"),
        ("id, 'gone' AS status", "column `status`: unknown variant `gone`"),
        ("id, status, -1 AS orders", "column `orders`: invalid value: integer `-1`, expected u16"),
        ("nullif(id, id) AS id", "column `id`: invalid type: NULL, expected a string"),
        ("id, status, orders, is_open, rating, '[' AS tags", "column `tags`: EOF"),
    ] {
        let read = fresh.db.read(move |tx| tx.query_one::<Shop>(&format!("SELECT {columns} FROM shops"), &[]));
        let error = read.await.unwrap_err().to_string();
        assert!(error.contains("typed::Shop") && error.contains(expected), "{error}");
    }
    let pair = fresh.db.read(|tx| tx.query_one::<(String, i64)>("SELECT id, orders FROM shops", &[]));
    assert!(pair.await.unwrap_err().to_string().contains("need a struct"));
    assert!(db::to_value(&u64::MAX).unwrap_err().to_string().contains("too large"));
    assert!(db::to_value(&["a"]).unwrap_err().to_string().contains("`Json`"));
}

async fn a_locked_row_loses_no_update(fresh: Fresh) {
    execute(&fresh.db, SHOPS).await;
    fresh.db.write(|tx| tx.insert("shops", &shop("a"))).await.unwrap();
    let increment = |tx: &mut dyn Transaction| {
        let mut shop: Shop = tx.lock(select!(Shop, "FROM shops WHERE id = $1"), params!["a"])?.unwrap();
        shop.order_count += 1;
        tx.update("shops", &["id"], &shop)
    };
    try_join_all((0..50).map(|_| fresh.db.write(increment))).await.unwrap();
    assert_eq!(value::<i64>(&fresh.db, "SELECT orders FROM shops").await, 57);
}

/// The numbers of the actions that have run after a commit.
#[derive(Clone, Default)]
pub(super) struct Committed(Arc<Mutex<Vec<u32>>>);

impl Committed {
    pub(super) fn note(&self, tx: &mut dyn Transaction, number: u32) {
        let numbers = Arc::clone(&self.0);
        tx.on_commit(move || numbers.lock().unwrap().push(number));
    }

    pub(super) fn numbers(&self) -> Vec<u32> {
        let mut numbers = self.0.lock().unwrap().clone();
        numbers.sort_unstable();
        numbers
    }
}

async fn only_committed_transactions_run_their_actions_also_in_a_shared_commit(fresh: Fresh) {
    let (db, committed) = (&fresh.db, Committed::default());
    // While SQLite's writer waits for this one, the others queue up, and then share a commit.
    let (release, released) = mpsc::channel::<()>();
    let first = db.write::<_, DbError>(move |_| Ok(released.recv()));
    let others = join_all((0..6).map(|number| {
        let committed = committed.clone();
        db.write(move |tx| {
            tx.on_commit(|| panic!("on purpose"));
            committed.note(tx, number);
            match number % 3 {
                0 => Err(DbError::Unexpected("on purpose".to_owned())),
                1 => tx.send("INSERT INTO results VALUES ('kept', 1)", &[]),
                _ => tx.send("INSERT INTO results VALUES ('no run', NULL)", &[]),
            }
        })
    }));
    let (_, written, ()) = tokio::join!(biased; first, others, async { drop(release) });
    assert_eq!(written.iter().flatten().count(), 2);
    assert_eq!(committed.numbers(), [1, 4]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_repeated_transaction_runs_only_the_actions_of_its_last_attempt() {
    // SQLite repeats no transaction.
    let fresh = Fresh::postgres().await;
    execute(&fresh.db, SHOPS).await;
    fresh.db.write(|tx| tx.insert("shops", &shop("a"))).await.unwrap();
    let (committed, mut attempt) = (Committed::default(), 0);
    let noted = committed.clone();
    let written = fresh.db.write(move |tx| {
        attempt += 1;
        noted.note(tx, attempt);
        // The conflict is reported with the commit, after the work has succeeded.
        tx.insert("shops", &shop(if attempt < 3 { "a" } else { "b" }))
    });
    written.await.unwrap();
    assert_eq!(committed.numbers(), [3]);
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Task {
    Deliver,
    HealthCheck(ShopId),
    Call(Json<Vec<u32>>),
}

/// Records each task in `results`, with `run` 0 if it has expired.
struct Recorder;

impl TaskHandler for Recorder {
    type Task = Task;
    type Output = i64;

    async fn attempt(&self, job: &Job, _: &Task) -> i64 {
        job.run
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        task: &Task,
        run: Option<&i64>,
        now: Timestamp,
    ) -> Result<(Settled, Next), SettleError> {
        tx.send("INSERT INTO results VALUES ($1, $2)", params![format!("{task:?}"), run.unwrap_or(&0)])?;
        Ok((settle(tx, job, &Outcome::Done, now)?, Next::default()))
    }

    fn abandon(
        &self,
        _: &mut dyn Transaction,
        _: &Job,
        task: &Task,
        _: &str,
        _: Timestamp,
    ) -> Result<Settled, SettleError> {
        panic!("{task:?} was abandoned")
    }
}

async fn a_task_is_stored_as_kind_and_body_and_an_unreadable_one_dies(fresh: Fresh) {
    let stored = fresh.db.write(|tx| {
        for (id, task, expires_at) in [
            ("1", Task::Deliver, NEVER),
            ("2", Task::HealthCheck(ShopId("a\"".to_owned())), NEVER),
            ("3", Task::Call(Json(vec![1])), Timestamp::EPOCH),
            ("4", Task::Deliver, NEVER),
        ] {
            let job =
                NewTask { id, task: &task, lane: id, priority: Priority::Normal, due_at: Timestamp::EPOCH, expires_at };
            job.enqueue(tx)?;
        }
        tx.send("UPDATE jobs SET kind = 'unknown' WHERE id = '4'", &[])?;
        tx.query_as::<String>("SELECT kind || ':' || body FROM jobs ORDER BY id", &[])
    });
    assert_eq!(stored.await.unwrap(), ["deliver:", "health_check:a\"", "call:[1]", "unknown:"]);
    let (tasks, _) = start_with(&fresh.db, Arc::new(Recorder));
    wait_for(&fresh.db, 3).await;
    let runs = [("Call(Json([1]))", 0), ("Deliver", 1), (r#"HealthCheck(ShopId("a\""))"#, 1)];
    assert_eq!(fresh.db.read(results).await.unwrap(), runs.map(|(task, run)| (task.to_owned(), run)));
    let is_dead = async || value::<String>(&fresh.db, "SELECT state FROM jobs").await == "dead";
    eventually("the unreadable job is dead", is_dead).await;
    tasks.stop().await;
}

on_each_kind!(
    structs_are_written_and_read_by_column_name,
    a_mismatch_names_the_column_and_the_type,
    a_locked_row_loses_no_update,
    only_committed_transactions_run_their_actions_also_in_a_shared_commit,
    a_task_is_stored_as_kind_and_body_and_an_unreadable_one_dies,
);
