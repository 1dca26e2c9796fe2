//! Tests of the limits that a workflow shares with its items and children. The limit of data is lowered.

use std::sync::Arc;

use api_common::chain::Chain;
use clock::Timestamp;
use error::Error;
use expr::Json;
use jobs::claim::claim;
use jobs::{SettleError, TaskHandler};
use serde_json::{Value, json};
use workflow_api::WorkflowStatus;

use super::crashes::{define, send_event, worker};
use crate::engine::{Engine, start};
use crate::model::attempt::AttemptResult;
use crate::model::start_request::StartRequest;
use crate::model::state::State;
use crate::store::{testing, workflows};

/// Room for three copies of the input.
const MAX_BYTES: i64 = 200_000;
const INPUT_BYTES: usize = 50_000;

/// Runs a loop with `on_failure: continue` and these further fields to its end. Returns its state, and the bytes that are stored.
async fn run(fields: &Value, is_postgres: bool, is_old: bool) -> (State, i64) {
    let dir = tempfile::tempdir().unwrap();
    let db = testing::database((!is_postgres).then(|| dir.path())).await;
    let mut engine = Engine::for_tests();
    engine.tree_max_bytes = MAX_BYTES;
    let (worker, now) = (worker(&db, engine).await, Timestamp::EPOCH);
    let mut step = json!({ "id": "each", "for_each": "${range(15)}", "max_parallel": 15, "on_failure": "continue" });
    step.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    let engine = Arc::clone(&worker.engine);
    let started = db.write::<_, Error>(move |tx| {
        define(&engine, tx, json!({ "id": "leaf", "steps": [{ "id": "a", "service": "shop", "action": "a" }] }))?;
        define(&engine, tx, json!({ "id": "root", "steps": [step] }))?;
        if is_old {
            testing::age_documents(tx)?;
        }
        let text = "x".repeat(INPUT_BYTES);
        send_event(&engine, tx, text.as_str().into())?;
        let body = json!({ "workflow_definition_id": "root", "input": { "text": text } });
        let request = StartRequest::new(body.into(), "once".to_owned(), Chain::default())?;
        start::requested(&engine, tx, &"o".into(), &request, now)
    });
    let id = started.await.unwrap().0.workflow_id;
    let engine = Arc::clone(&worker.engine);
    let run_jobs = move |tx: &mut dyn db::Transaction| {
        let jobs = claim(tx, "worker", now, 99, false, &|_| 99)?.jobs;
        for job in &jobs {
            let done = Some(AttemptResult::Done(Json::Null).into());
            match worker.record(tx, job, &job.task().unwrap(), Some(&done), now) {
                // An earlier job has replaced it.
                Ok(_) | Err(SettleError::Lost) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(jobs.len())
    };
    while db.write(run_jobs.clone()).await.unwrap() > 0 {}
    assert!(db.read(testing::statuses).await.unwrap().iter().all(|status| status.has_ended()), "{fields}");
    let root = db.read(move |tx| workflows::find(tx, &engine.vault, &"o".into(), &id)).await;
    (root.unwrap().unwrap().state, db.read(testing::stored_bytes).await.unwrap())
}

async fn limits_apply_to_the_whole_run(is_postgres: bool) {
    let children = json!({ "type": "workflow", "workflow": "leaf", "input": "${input}" });
    let mut requests = json!({ "service": "shop", "action": "a", "parameters": "${input}" });
    let too_large = "more than 200000 bytes with its items";
    for (fields, why) in [
        (&children, too_large),
        (&requests, too_large),
        (&json!({ "service": "shop", "action": "a", "output": "${input}" }), too_large),
        (&json!({ "type": "event_wait", "event": "due", "output": "${index}" }), too_large),
        (&json!({ "type": "human_task", "for_each": "${range(10000)}" }), too_large),
        (&json!({ "type": "workflow", "workflow": "root", "max_parallel": 1 }), "the chain is too long"),
    ] {
        let (root, bytes) = run(fields, is_postgres, false).await;
        assert_eq!(root.status, WorkflowStatus::Failed, "{fields}");
        assert!(root.reason.as_ref().unwrap().contains(why), "{:?}", root.reason);
        assert!(bytes < 2 * MAX_BYTES, "{fields}: {bytes}");
    }
    // A request that has ended makes room for the next, and documents of earlier releases have no limit.
    (requests["max_parallel"], requests["for_each"]) = (json!(1), json!("${range(8)}"));
    for (fields, is_old) in [(&requests, false), (&children, true)] {
        let (root, _) = run(fields, is_postgres, is_old).await;
        assert_eq!((root.status, &root.steps[0].error), (WorkflowStatus::Completed, &None));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_apply_to_the_whole_run_on_sqlite() {
    limits_apply_to_the_whole_run(false).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn limits_apply_to_the_whole_run_on_postgres() {
    limits_apply_to_the_whole_run(true).await;
}
