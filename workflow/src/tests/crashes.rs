//! Crash tests: the program dies between any two transactions. The final effects on services must equal those of a run without faults.
//! The same holds if a snapshot from between any two transactions is restored later.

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
use jobs::{NEVER, SettleError, TaskHandler, queue};
use outbound::{Outbound, Rules};
use serde_json::json;
use workflow_api::WorkflowStatus;
use workflow_document::definition::Definition;

use crate::callbacks::CallbackTokens;
use crate::client::ServiceClient;
use crate::engine::{Engine, events, start, versions};
use crate::model::attempt::AttemptResult;
use crate::model::event::Purpose;
use crate::model::external_event::ExternalEvent;
use crate::model::start_request::StartRequest;
use crate::store::queue::{CallTask, Task};
use crate::store::testing;
use crate::worker::{Attempt, Worker};

/// Deliberate bugs that this test has to find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mutant {
    None,
    /// Services are called before the call is committed.
    CallsTooEarly,
    /// A call without a response counts as one that did nothing.
    UndoesTooEarly,
    /// The jobs of this kind, orders or reports, are queued only in a transaction after the one that causes them.
    SendsLater(&'static str),
}

/// The work that a workflow does before its last step is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scenario {
    Calls,
    Items,
    Child,
    /// No request starts it, but a tick and an event do. Their ends trigger a third document, and nothing is rejected.
    Triggers,
}

/// How often each step was done and undone, and the statuses of the workflows, the root first.
type Outcome = (BTreeMap<(String, bool), usize>, Vec<WorkflowStatus>);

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

    /// The first call of `pay` takes effect but gets no response, and `ship` is rejected.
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
            AttemptResult::Unclear("no response".to_owned())
        } else {
            AttemptResult::Done(Json::Null)
        }
    }
}

struct Program<'a> {
    transactions: Transactions<'a>,
    worker: Arc<Worker>,
    services: &'a mut Shop,
    scenario: Scenario,
    mutant: Mutant,
    /// The time continues across crashes.
    now: &'a mut Timestamp,
}

impl Program<'_> {
    /// Starts the workflow, unless that was done, and carries it out.
    async fn run(&mut self) -> Result<(), Died> {
        self.transactions.write(testing::requeue_running).await?.unwrap();
        let (engine, scenario) = (Arc::clone(&self.worker.engine), self.scenario);
        let start = move |tx: &mut dyn Transaction| start(&engine, tx, scenario);
        if self.mutant == Mutant::CallsTooEarly {
            self.call_before(start.clone()).await;
        }
        self.transactions.write(start).await?.unwrap();
        for claims in 0.. {
            *self.now = *self.now + Duration::from_mins(10);
            let now = *self.now;
            let name = format!("worker/{:p}/{claims}/{}", self, self.transactions.left);
            let claimed = self.transactions.write(move |tx| claim(tx, &name, now, 2, false, &|_| 2)).await?.unwrap();
            if claimed.jobs.is_empty() && claimed.next_at.is_none() {
                return Ok(());
            }
            for job in claimed.jobs {
                let task: Task = job.task().unwrap();
                let result = match &task {
                    Task::Call(call) => Some(match self.services.call(&call.idempotency_key(&job.id, job.run), call) {
                        AttemptResult::Unclear(error) if self.mutant == Mutant::UndoesTooEarly => {
                            AttemptResult::Rejected(error)
                        }
                        result => result,
                    }),
                    _ => None,
                };
                let (worker, run) = (Arc::clone(&self.worker), Arc::new((task, result.map(Attempt::from))));
                let mutant = self.mutant;
                let record = move |tx: &mut dyn Transaction| {
                    worker.record(tx, &job, &run.0, Some(&run.1), now)?;
                    match mutant {
                        Mutant::SendsLater(kind) => Ok(testing::withhold(tx, kind)?),
                        _ => Ok(Vec::new()),
                    }
                };
                match self.transactions.write(record).await? {
                    Ok(withheld) => {
                        for id in withheld {
                            let send = move |tx: &mut dyn Transaction| queue::replay(tx, &id, now, NEVER);
                            self.transactions.write(send).await?.unwrap();
                        }
                    }
                    // `Lost` is expected if the first try of the transaction committed, but its reply was lost.
                    Err(SettleError::Lost) => {}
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
fn start(engine: &Engine, tx: &mut dyn Transaction, scenario: Scenario) -> Result<bool> {
    let step = |id: &str, before: &[&str]| {
        json!({ "id": id, "service": "shop", "action": id, "depends_on": before, "retry": { "max_attempts": 1 },
            "compensate": { "action": format!("undo-{id}") } })
    };
    let steps = match scenario {
        Scenario::Calls => json!([step("reserve", &[]), step("pay", &["reserve"]), step("ship", &["pay"])]),
        Scenario::Items => {
            let each = json!({ "id": "each", "for_each": ["a", "b", "c"], "max_parallel": 2, "service": "shop",
                "action": "${item}", "compensate": { "action": "undo-${item}" } });
            json!([each, step("ship", &["each"])])
        }
        Scenario::Triggers => {
            let (schedule, trigger) = (json!({ "cron": "0 5 0 1 1 * 1970" }), |event| json!({ "event": event }));
            define(
                engine,
                tx,
                json!({ "id": "a", "schedule": schedule, "steps": [{ "id": "pay", "service": "shop", "action": "pay" }] }),
            )?;
            define(engine, tx, json!({ "id": "b", "trigger": trigger("due"), "steps": [step("b", &[])] }))?;
            define(
                engine,
                tx,
                json!({ "id": "c", "trigger": trigger("workflow_completed"), "steps": [step("c", &[])] }),
            )?;
            return send_event(engine, tx, Json::Null);
        }
        Scenario::Child => {
            define(engine, tx, json!({ "id": "child", "steps": [step("a", &[]), step("b", &["a"])] }))?;
            json!([{ "id": "child", "type": "workflow", "workflow": "child" }, step("ship", &["child"])])
        }
    };
    let document = json!({ "id": "buy", "timeout": "2d", "steps": steps });
    let request = StartRequest::new(document.into(), "once".to_owned(), Chain::default())?;
    let (_, is_new) = start::requested(engine, tx, &"o".into(), &request, Timestamp::EPOCH)?;
    Ok(is_new)
}

pub(crate) fn define(engine: &Engine, tx: &mut dyn Transaction, document: serde_json::Value) -> Result<()> {
    let document = document.into();
    versions::add(engine, tx, &"o".into(), &Definition::new(&document)?, &document, Timestamp::EPOCH).map(drop)
}

/// Sends the event `due` under one id. True if it is new.
pub(crate) fn send_event(engine: &Engine, tx: &mut dyn Transaction, data: Json) -> Result<bool> {
    let event = ExternalEvent { id: "1".into(), name: "due".to_owned(), key: String::new(), data, data_subject: None };
    let (owner, now) = ("o".into(), Timestamp::EPOCH);
    let is_new = events::publish(tx, &engine.vault, &owner, &event, now)?;
    if is_new {
        events::trigger(tx, &engine.vault, &owner, &event, &Chain::default(), None, now)?;
    }
    Ok(is_new)
}

pub(crate) async fn worker(db: &Database, engine: Engine) -> Arc<Worker> {
    let http = Outbound::new(Rules::default(), None).unwrap();
    Arc::new(Worker {
        client: ServiceClient::new(db.clone(), http, &access::Access::default(), Arc::default()),
        engine: Arc::new(engine),
        tokens: CallbackTokens::open(db).await.unwrap(),
        clock: Clock::system(),
    })
}

/// Injects `fault` into transaction `at`, then lets a second program finish. Returns the outcome, and whether the first
/// program ended before it reached the fault.
async fn outcome_after(scenario: Scenario, fault: Option<Fault>, at: usize, mutant: Mutant) -> (Outcome, bool) {
    let dir = tempfile::tempdir().unwrap();
    let db = testing::database(Some(dir.path())).await;
    let mut services = Shop::default();
    let worker = worker(&db, Engine::for_tests()).await;
    let (mut reached_the_end, mut now) = (false, Timestamp::EPOCH);
    for fault in [fault, None] {
        let mut program = Program {
            transactions: Transactions { db: &db, left: at, fault },
            worker: Arc::clone(&worker),
            services: &mut services,
            scenario,
            mutant,
            now: &mut now,
        };
        let ended = program.run().await.is_ok();
        reached_the_end |= fault.is_some() && ended && program.transactions.fault.is_some();
        assert!(fault.is_some() || ended);
    }
    let statuses = db.read(testing::statuses).await.unwrap();
    ((services.ledger(), statuses), reached_the_end)
}

/// Checks that each of `steps` is done and undone once, and each of the `children` ends cancelled, wherever the program dies.
async fn survives_each_crash(scenario: Scenario, steps: &[&str], children: usize) {
    let ledger = steps.iter().flat_map(|&step| [false, true].map(|is_undo| ((step.to_owned(), is_undo), 1)));
    let statuses = [vec![WorkflowStatus::Failed], vec![WorkflowStatus::Cancelled; children]];
    let expected: Outcome = (ledger.collect(), statuses.concat());
    for fault in [Fault::DiesBefore, Fault::DiesAfter, Fault::AnswerLost] {
        for at in 0.. {
            let (outcome, reached_the_end) = outcome_after(scenario, Some(fault), at, Mutant::None).await;
            assert_eq!(outcome, expected, "{fault:?} {at}");
            if reached_the_end {
                assert!(at > 10, "{at}");
                break;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn services_have_done_the_same_wherever_the_program_dies() {
    survives_each_crash(Scenario::Calls, &["reserve", "pay"], 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn items_have_done_the_same_wherever_the_program_dies() {
    survives_each_crash(Scenario::Items, &["a", "b", "c"], 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_child_has_done_the_same_wherever_the_program_dies() {
    survives_each_crash(Scenario::Child, &["a", "b"], 1).await;
}

/// Takes a snapshot after each job, lets the program finish, and restores the snapshot. The services remember all of that.
async fn survives_each_restore(is_postgres: bool) {
    for (scenario, effects) in
        [(Scenario::Calls, 4), (Scenario::Items, 6), (Scenario::Child, 4), (Scenario::Triggers, 4)]
    {
        let dir = tempfile::tempdir().unwrap();
        let db = testing::database((!is_postgres).then(|| dir.path())).await;
        let (mut services, mut saved_at) = (Shop::default(), Timestamp::EPOCH);
        let worker = worker(&db, Engine::for_tests()).await;
        for snapshot in 0.. {
            let mut now = saved_at;
            // Two transactions begin a run, and two more claim and record a job.
            let (left, fault) = (if snapshot == 0 { 2 } else { 4 }, Some(Fault::DiesBefore));
            let mut program = Program {
                transactions: Transactions { db: &db, left, fault },
                worker: Arc::clone(&worker),
                services: &mut services,
                scenario,
                mutant: Mutant::None,
                now: &mut now,
            };
            if program.run().await.is_ok() {
                assert!(snapshot > 4, "{scenario:?} {snapshot}");
                break;
            }
            saved_at = *program.now;
            db.write(|tx| testing::copy_tables(tx, "", "saved_")).await.unwrap();
            program.run().await.unwrap();
            assert_eq!(services.done.len(), effects, "{scenario:?} {snapshot}: {services:?}");
            db.write(|tx| testing::copy_tables(tx, "saved_", "")).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_effect_has_one_key_whichever_snapshot_is_restored() {
    survives_each_restore(false).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn each_effect_has_one_key_whichever_snapshot_is_restored_on_postgres() {
    survives_each_restore(true).await;
}

/// Whether a crash in one of the first transactions exposes a mutant.
async fn finds(scenario: Scenario, mutant: Mutant) -> bool {
    let (expected, _) = outcome_after(scenario, None, 0, Mutant::None).await;
    if matches!(mutant, Mutant::SendsLater(_)) {
        let (outcome, _) = outcome_after(scenario, None, 0, mutant).await;
        assert_eq!(outcome, expected, "only a crash shows it");
    }
    for at in 0..40 {
        if outcome_after(scenario, Some(Fault::DiesBefore), at, mutant).await.0 != expected {
            return true;
        }
    }
    false
}

#[tokio::test(flavor = "multi_thread")]
async fn this_test_finds_engines_that_call_or_undo_too_early_or_send_too_late() {
    for (scenario, mutant) in [
        (Scenario::Calls, Mutant::CallsTooEarly),
        (Scenario::Calls, Mutant::UndoesTooEarly),
        (Scenario::Items, Mutant::SendsLater("report")),
        (Scenario::Child, Mutant::SendsLater("order")),
    ] {
        assert!(finds(scenario, mutant).await, "{scenario:?} {mutant:?}");
    }
}
