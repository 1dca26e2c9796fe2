//! Crash tests: the program dies between any two transactions. The final effects on services must equal those of a run without faults.

use std::collections::BTreeMap;
use std::sync::Arc;

use expr::Json;
use jobs::claim::claim;
use jobs::faults::{Died, Fault, Transactions};
use jobs::queue::SettleError;
use jobs::{Clock, Database, DbError, Handler, Transaction};
use outbound::{Outbound, Rules};
use requests::Refusal;
use requests::chain::Chain;
use requests::stored::json;
use serde_json::json;
use service::metrics::Metrics;

use crate::callbacks::Callbacks;
use crate::caller::{Attempt, Caller};
use crate::core::attempt::AttemptResult;
use crate::core::document::Definition;
use crate::core::event::Purpose;
use crate::definitions;
use crate::engine::{CallBody, Engine};
use crate::job_kinds::CALL;
use crate::metrics::WorkflowMetrics;
use crate::sending::Services;
use crate::starts::Start;
use crate::tables::TABLES;

/// Mistakes that this test has to find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mistake {
    None,
    /// Services are called before the call is committed.
    CallsTooEarly,
    /// A call without an answer counts as one that did nothing.
    UndoesTooEarly,
}

/// The calls that took effect, by idempotency key: the step, and whether the call was an undo.
#[derive(Debug, Default)]
struct Shop {
    done: BTreeMap<String, (String, bool)>,
}

impl Shop {
    /// How often each step was done and undone.
    fn ledger(&self) -> BTreeMap<(String, bool), usize> {
        let mut ledger = BTreeMap::new();
        for what in self.done.values() {
            *ledger.entry(what.clone()).or_default() += 1;
        }
        ledger
    }

    /// `pay` is done without an answer at first, and `ship` is refused.
    fn call(&mut self, key: &str, body: &CallBody) -> AttemptResult {
        let request = &body.order.request;
        let is_new = !self.done.contains_key(key);
        if request.path == "ship" {
            return AttemptResult::Refused("no drone".to_owned());
        }
        let is_undo = matches!(body.order.job.purpose, Purpose::Undo(_));
        let step = request.path.trim_start_matches("undo-").to_owned();
        self.done.insert(key.to_owned(), (step, is_undo));
        if is_new && request.path == "pay" {
            AttemptResult::Unclear("no answer".to_owned())
        } else {
            AttemptResult::Done(Json::Null)
        }
    }
}

struct Program<'a> {
    transactions: Transactions<'a>,
    caller: Arc<Caller>,
    services: &'a mut Shop,
    mistake: Mistake,
    /// The time in Unix milliseconds. It continues across crashes.
    now: &'a mut i64,
}

impl Program<'_> {
    /// Starts the workflow, unless that was done, and carries it out.
    async fn run(&mut self) -> Result<(), Died> {
        self.transactions
            .write(|tx| tx.execute("UPDATE jobs SET state = 'waiting' WHERE state = 'running'", &[]))
            .await?
            .unwrap();
        let engine = Arc::clone(&self.caller.engine);
        let start = move |tx: &mut dyn Transaction| start(&engine, tx);
        if self.mistake == Mistake::CallsTooEarly {
            self.call_before(start.clone()).await;
        }
        self.transactions.write(start).await?.unwrap();
        for claims in 0.. {
            *self.now += 600_000;
            let now = *self.now;
            let name = format!("worker/{:p}/{claims}/{}", self, self.transactions.left);
            let claimed = self
                .transactions
                .write(move |tx| claim(tx, &name, now, 2, false, &|_| 2))
                .await?
                .unwrap();
            if claimed.jobs.is_empty() && claimed.next_at.is_none() {
                return Ok(());
            }
            for job in claimed.jobs {
                let tried = (job.kind == CALL).then(|| match self.services.call(&job.id, &json(&job.body).unwrap()) {
                    AttemptResult::Unclear(error) if self.mistake == Mistake::UndoesTooEarly => {
                        AttemptResult::Refused(error)
                    }
                    tried => tried,
                });
                let (caller, tried) = (Arc::clone(&self.caller), Arc::new(tried.map(Attempt::from)));
                let record = move |tx: &mut dyn Transaction| caller.record(tx, &job, Some(&tried), now);
                match self.transactions.write(record).await? {
                    // `Lost` is right when the first, unanswered try took effect.
                    Ok(_) | Err(SettleError::Lost) => {}
                    Err(error) => panic!("{error}"),
                }
            }
        }
        Ok(())
    }

    /// Makes the first calls of a workflow that is not stored yet.
    async fn call_before(&mut self, start: impl Fn(&mut dyn Transaction) -> Result<bool, Refusal> + Send + 'static) {
        let planned = self.transactions.db.write::<(), Refusal>(move |tx| {
            if !start(tx)? {
                return Ok(());
            }
            let jobs = tx.query("SELECT id, body FROM jobs WHERE kind = 'call'", &[])?;
            let jobs: Result<Vec<(String, String)>, DbError> =
                jobs.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect();
            // The error rolls back the transaction and carries the jobs out.
            Err(Refusal::Failed(serde_json::to_string(&jobs?).unwrap()))
        });
        if let Err(Refusal::Failed(jobs)) = planned.await {
            for (id, body) in serde_json::from_str::<Vec<(String, String)>>(&jobs).unwrap() {
                self.services.call(&id, &json(&body).unwrap());
            }
        }
    }
}

/// Starts the workflow under one key. True if it is new.
fn start(engine: &Engine, tx: &mut dyn Transaction) -> Result<bool, Refusal> {
    let step = |id: &str, before: &[&str]| {
        json!({ "id": id, "service": "shop", "action": id, "depends_on": before, "retry": { "max_attempts": 1 },
            "compensate": { "action": format!("undo-{id}") } })
    };
    let document =
        json!({ "id": "buy", "steps": [step("reserve", &[]), step("pay", &["reserve"]), step("ship", &["pay"])] });
    let document = Json::from(document);
    let definition = Definition::new(&document)?;
    let start = Start {
        id: definition.id,
        version: definition.version,
        document_hash: definitions::keep(tx, &document, 1)?,
        input: Json::Null,
        key: "once".to_owned(),
        body_hash: String::new(),
        follows: false,
        cause: Chain::default(),
    };
    Ok(start.start(engine, tx, "o", 1)?.state.is_some())
}

/// Injects `fault` into transaction `at`, then lets a second program finish. Returns the services' ledger, and whether the first
/// program ended before it reached the fault.
async fn ledger_after(fault: Option<Fault>, at: usize, mistake: Mistake) -> (BTreeMap<(String, bool), usize>, bool) {
    let dir = tempfile::tempdir().unwrap();
    let db = Database::sqlite(&dir.path().join("a.db"), TABLES).await.unwrap();
    let mut services = Shop::default();
    let http = Outbound::new(Rules::default(), None).unwrap();
    let caller = Arc::new(Caller {
        services: Services::new(db.clone(), http, &access::Access::default(), Arc::default()),
        engine: Arc::default(),
        callbacks: Arc::new(Callbacks::open(&db).await.unwrap()),
        clock: Clock::system(),
        metrics: WorkflowMetrics::new(&Metrics::new("test")),
    });
    let (mut reached_the_end, mut now) = (false, 1);
    for fault in [fault, None] {
        let mut program = Program {
            transactions: Transactions {
                db: &db,
                left: at,
                fault,
            },
            caller: Arc::clone(&caller),
            services: &mut services,
            mistake,
            now: &mut now,
        };
        let ended = program.run().await.is_ok();
        reached_the_end |= fault.is_some() && ended && program.transactions.fault.is_some();
        assert!(fault.is_some() || ended);
    }
    let ended = "SELECT status FROM workflows";
    let status = db.read::<_, DbError>(move |tx| tx.query(ended, &[])).await.unwrap();
    let statuses: Vec<String> = status.iter().map(|row| row.get(0).unwrap()).collect();
    assert_eq!(statuses, ["failed"], "{fault:?} {at}");
    (services.ledger(), reached_the_end)
}

#[tokio::test(flavor = "multi_thread")]
async fn services_have_done_the_same_wherever_the_program_dies() {
    let (expected, _) = ledger_after(None, 0, Mistake::None).await;
    let once = |step: &str| [((step.to_owned(), false), 1), ((step.to_owned(), true), 1)];
    assert_eq!(expected, once("reserve").into_iter().chain(once("pay")).collect());
    for fault in [Fault::DiesBefore, Fault::DiesAfter, Fault::AnswerLost] {
        for at in 0.. {
            let (ledger, reached_the_end) = ledger_after(Some(fault), at, Mistake::None).await;
            assert_eq!(ledger, expected, "{fault:?} {at}");
            if reached_the_end {
                assert!(at > 10, "{at}");
                break;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn this_test_finds_engines_that_call_or_undo_too_early() {
    let (expected, _) = ledger_after(None, 0, Mistake::None).await;
    for mistake in [Mistake::CallsTooEarly, Mistake::UndoesTooEarly] {
        let mut is_found = false;
        for at in 0..20 {
            is_found |= ledger_after(Some(Fault::DiesBefore), at, mistake).await.0 != expected;
        }
        assert!(is_found, "{mistake:?}");
    }
}
