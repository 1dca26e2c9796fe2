//! Keeps large states between their transitions, so that an event does not read the input and all results again.
//!
//! An entry may be outdated or come from a transaction that was rolled back: `store::parts` checks it against the locked row.

use lru::LruCache;
use service::memory::scaled;
use workflow_api::WorkflowId;

use crate::store::parts::Loaded;

/// Most memory for all entries, in bytes. It holds hundreds of workflows of 200 steps, or several with the largest data.
const MEMORY_MAX: usize = 128 * 1024 * 1024;

#[derive(Debug)]
pub(super) struct StateCache {
    entries: LruCache<WorkflowId, Loaded>,
    memory_bytes: usize,
}

impl StateCache {
    pub(super) fn new() -> Self {
        Self { entries: LruCache::unbounded(), memory_bytes: 0 }
    }

    /// Removes the entry, so that a transition can change it without a copy.
    pub(super) fn take(&mut self, id: &WorkflowId) -> Option<Loaded> {
        let loaded = self.entries.pop(id)?;
        self.memory_bytes -= loaded.memory_bytes();
        Some(loaded)
    }

    pub(super) fn put(&mut self, id: WorkflowId, loaded: Loaded) {
        self.take(&id);
        self.memory_bytes += loaded.memory_bytes();
        while self.memory_bytes > scaled(MEMORY_MAX)
            && let Some((_, oldest)) = self.entries.pop_lru()
        {
            self.memory_bytes -= oldest.memory_bytes();
        }
        self.entries.put(id, loaded);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api_common::chain::Chain;
    use clock::Timestamp;
    use db::{CommitAction, Database, DbError, Row, Transaction, Value, params};
    use db_service::vault::{Vault, new_key};
    use error::{Error, Result};
    use serde_json::json;
    use workflow_api::{WorkflowId, WorkflowStatus};

    use crate::engine::transition::LockedWorkflow;
    use crate::engine::{Engine, start};
    use crate::model::event::{Event, JobKey, Purpose};
    use crate::model::start_request::StartRequest;
    use crate::model::state::State;
    use crate::store::{MIGRATIONS, retention, workflows};

    /// Counts the text that goes to and from the database.
    struct Metered<'a>(&'a mut dyn Transaction, usize);

    impl Transaction for Metered<'_> {
        fn query(&mut self, sql: &str, values: &[Value]) -> Result<Vec<Row>, DbError> {
            let rows = self.0.query(sql, values)?;
            self.1 += format!("{values:?}{rows:?}").len();
            Ok(rows)
        }

        fn execute(&mut self, sql: &str, values: &[Value]) -> Result<u64, DbError> {
            self.1 += format!("{values:?}").len();
            self.0.execute(sql, values)
        }

        fn commit_actions(&mut self) -> &mut Vec<CommitAction> {
            self.0.commit_actions()
        }
    }

    /// A chain of waits for events with a large input. Each step checks the data of the one before it.
    struct Run {
        db: Database,
        /// Services that share the database.
        engines: Arc<[Engine; 2]>,
        id: WorkflowId,
        _dir: tempfile::TempDir,
    }

    impl Run {
        async fn start(steps: usize) -> Self {
            let (dir, key) = (tempfile::tempdir().unwrap(), new_key().unwrap());
            let db = Database::sqlite(&dir.path().join("a.db"), MIGRATIONS).await.unwrap();
            let engines = Arc::new([(); 2].map(|()| {
                let mut engine = Engine::for_tests();
                engine.vault = Vault::new(&key).unwrap().encrypting_payloads(true);
                engine
            }));
            let step = |number: usize| match number.checked_sub(1) {
                None => json!({ "id": "s0", "type": "event_wait", "event": "a" }),
                Some(last) => json!({ "id": format!("s{number}"), "type": "event_wait", "event": "a",
                    "depends_on": [format!("s{last}")], "expect": format!("steps.s{last}.result.kept == input[7]") }),
            };
            let steps: Vec<_> = (0..steps).map(step).collect();
            let body = json!({ "id": "x", "steps": steps, "input": vec!["secret"; 2_000] });
            let request = StartRequest::new(body.into(), "key".to_owned(), Chain::default()).unwrap();
            let shared = Arc::clone(&engines);
            let started = db.write(move |tx| start::requested(&shared[0], tx, &"o".into(), &request, Timestamp::EPOCH));
            let id = started.await.unwrap().0.workflow_id;
            Self { db, engines, id, _dir: dir }
        }

        /// Ends a step on one of the engines. Returns the bytes of its statements, if it commits.
        async fn end(&self, step: usize, engine: usize, commits: bool) -> Result<usize> {
            let (engines, id) = (Arc::clone(&self.engines), self.id.clone());
            let work = move |tx: &mut dyn Transaction| {
                let (mut tx, run, purpose) = (Metered(tx, 0), 1, Purpose::Timer);
                let data = json!({ "kept": if commits { "secret" } else { "lost" }, "filling": "x".repeat(500) });
                // A lock without an event, as after a poll, must not evict the entry.
                LockedWorkflow::lock(&engines[engine], &mut tx, &id)?;
                let workflow = LockedWorkflow::lock(&engines[engine], &mut tx, &id)?.unwrap();
                let event = Event::Arrived(JobKey { step, run, purpose }, data.into());
                workflow.apply_events(&mut tx, [event], Timestamp::EPOCH)?;
                commits.then_some(tx.1).ok_or_else(|| Error::conflict("roll back"))
            };
            self.db.write(work).await
        }

        async fn stored(&self) -> State {
            let (engines, id) = (Arc::clone(&self.engines), self.id.clone());
            let found = self.db.read(move |tx| workflows::find(tx, &engines[0].vault, &"o".into(), &id));
            found.await.unwrap().unwrap().state
        }

        async fn parts(&self) -> Vec<String> {
            let sql = "SELECT state FROM workflow_parts";
            self.db.read(|tx| tx.query_as(sql, &[])).await.unwrap()
        }
    }

    #[tokio::test]
    async fn a_step_reads_and_writes_neither_input_nor_earlier_results_on_any_service() {
        let run = Run::start(60).await;
        for step in 0..60 {
            let bytes = run.end(step, step % 2, true).await.unwrap();
            // The input has 18,000 bytes, and the results grow to 30,000. The second engine has to load them once.
            assert!(bytes < 8_000 || step == 1, "step {step}: {bytes}");
        }
        assert_eq!(run.stored().await.status, WorkflowStatus::Completed);
        let parts = run.parts().await;
        assert!(parts.len() == 61 && parts.iter().all(|part| part.starts_with("sealed:")));
        let deleted = run.db.write(|tx| retention::delete_workflows(tx, Timestamp::MAX));
        assert_eq!((deleted.await.unwrap(), run.parts().await.len()), (1, 0));
    }

    #[tokio::test]
    async fn a_state_that_was_rolled_back_is_never_used() {
        let run = Run::start(16).await;
        for step in 0..16 {
            // The engine that rolls back may or may not be the one that commits this step, or the next.
            run.end(step, step / 2 % 2, false).await.unwrap_err();
            run.end(step, step / 3 % 2, true).await.unwrap();
            let state = run.stored().await;
            assert_eq!(state.ended_steps(), step + 1);
            assert_eq!(state.steps[step].result["kept"].as_str(), Some("secret"));
        }
        assert_eq!(run.stored().await.status, WorkflowStatus::Completed);
    }

    #[tokio::test]
    async fn a_large_state_that_an_earlier_release_stored_whole_goes_on() {
        let run = Run::start(3).await;
        run.end(0, 0, true).await.unwrap();
        let whole = serde_json::to_string(&run.stored().await).unwrap();
        let stored = run.db.write(move |tx| {
            tx.execute("DELETE FROM workflow_parts", &[])?;
            tx.execute("UPDATE workflows SET parts_sum = NULL, state = $1", params![whole])
        });
        stored.await.unwrap();
        for step in 1..3 {
            run.end(step, 0, true).await.unwrap();
        }
        let state = run.stored().await;
        assert_eq!(state.status, WorkflowStatus::Completed);
        assert_eq!(state.input().as_array().unwrap().len(), 2_000);
    }
}
