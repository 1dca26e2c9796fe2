//! Crash tests: the program dies between any two transactions. The final effects on services must equal those of a run without faults.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use api_common::chain::Chain;
use clock::{Clock, Timestamp};
use db::faults::{Died, Fault, Transactions};
use db::{Database, Transaction};
use error::{Error, Result};
use expr::Json;
use jobs::claim::claim;
use jobs::{SettleError, TaskHandler};
use outbound::{Outbound, Rules};
use serde_json::json;
use workflow_api::WorkflowStatus;

use crate::callbacks::CallbackTokens;
use crate::client::ServiceClient;
use crate::engine::{Engine, start};
use crate::model::attempt::AttemptResult;
use crate::model::event::Purpose;
use crate::model::start_request::StartRequest;
use crate::store::queue::{CallTask, Task};
use crate::store::{MIGRATIONS, testing};
use crate::worker::{Attempt, Worker};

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
    fn call(&mut self, key: &str, body: &CallTask) -> AttemptResult {
        let request = &body.plan.request;
        let is_new = !self.done.contains_key(key);
        if request.path == "ship" {
            return AttemptResult::Rejected("no drone".to_owned());
        }
        let is_undo = matches!(body.plan.job.purpose, Purpose::Undo(_));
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
    worker: Arc<Worker>,
    services: &'a mut Shop,
    mistake: Mistake,
    /// The time continues across crashes.
    now: &'a mut Timestamp,
}

impl Program<'_> {
    /// Starts the workflow, unless that was done, and carries it out.
    async fn run(&mut self) -> Result<(), Died> {
        self.transactions.write(testing::requeue_running).await?.unwrap();
        let engine = Arc::clone(&self.worker.engine);
        let start = move |tx: &mut dyn Transaction| start(&engine, tx);
        if self.mistake == Mistake::CallsTooEarly {
            self.call_before(start.clone()).await;
        }
        self.transactions.write(start).await?.unwrap();
        for claims in 0.. {
            *self.now = *self.now + Duration::from_mins(10);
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
                let task: Task = job.task().unwrap();
                let result = match &task {
                    Task::Call(call) => Some(match self.services.call(&job.id, call) {
                        AttemptResult::Unclear(error) if self.mistake == Mistake::UndoesTooEarly => {
                            AttemptResult::Rejected(error)
                        }
                        result => result,
                    }),
                    _ => None,
                };
                let (worker, run) = (Arc::clone(&self.worker), Arc::new((task, result.map(Attempt::from))));
                let record = move |tx: &mut dyn Transaction| worker.record(tx, &job, &run.0, Some(&run.1), now);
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
    async fn call_before(&mut self, start: impl Fn(&mut dyn Transaction) -> Result<bool> + Send + 'static) {
        let (planned, calls) = mpsc::channel();
        let rolled_back = self.transactions.db.write::<(), Error>(move |tx| {
            if start(tx)? {
                planned.send(testing::queued_calls(tx)?).unwrap();
            }
            Err(Error::conflict("roll back"))
        });
        rolled_back.await.unwrap_err();
        for call in calls.try_iter().flatten() {
            self.services.call(&call.id, &call.body);
        }
    }
}

/// Starts the workflow under one key. True if it is new.
fn start(engine: &Engine, tx: &mut dyn Transaction) -> Result<bool> {
    let step = |id: &str, before: &[&str]| {
        json!({ "id": id, "service": "shop", "action": id, "depends_on": before, "retry": { "max_attempts": 1 },
            "compensate": { "action": format!("undo-{id}") } })
    };
    let document =
        json!({ "id": "buy", "steps": [step("reserve", &[]), step("pay", &["reserve"]), step("ship", &["pay"])] });
    let request = StartRequest::new(document.into(), "once".to_owned(), Chain::default())?;
    let (_, is_new) = start::requested(engine, tx, &"o".into(), &request, Timestamp::EPOCH)?;
    Ok(is_new)
}

/// Injects `fault` into transaction `at`, then lets a second program finish. Returns the services' ledger, and whether the first
/// program ended before it reached the fault.
async fn ledger_after(fault: Option<Fault>, at: usize, mistake: Mistake) -> (BTreeMap<(String, bool), usize>, bool) {
    let dir = tempfile::tempdir().unwrap();
    let db = Database::sqlite(&dir.path().join("a.db"), MIGRATIONS).await.unwrap();
    let mut services = Shop::default();
    let http = Outbound::new(Rules::default(), None).unwrap();
    let worker = Arc::new(Worker {
        client: ServiceClient::new(db.clone(), http, &access::Access::default(), Arc::default()),
        engine: Arc::new(Engine::for_tests()),
        tokens: CallbackTokens::open(&db).await.unwrap(),
        clock: Clock::system(),
    });
    let (mut reached_the_end, mut now) = (false, Timestamp::EPOCH);
    for fault in [fault, None] {
        let mut program = Program {
            transactions: Transactions {
                db: &db,
                left: at,
                fault,
            },
            worker: Arc::clone(&worker),
            services: &mut services,
            mistake,
            now: &mut now,
        };
        let ended = program.run().await.is_ok();
        reached_the_end |= fault.is_some() && ended && program.transactions.fault.is_some();
        assert!(fault.is_some() || ended);
    }
    let statuses = db.read(testing::statuses).await.unwrap();
    assert_eq!(statuses, [WorkflowStatus::Failed], "{fault:?} {at}");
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
