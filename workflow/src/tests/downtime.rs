//! Runs generated workflows twice on virtual time, with and without a downtime. The same timers must win.
//!
//! Due jobs are claimed together and recorded in a random order, as workers do.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use db::{Database, Transaction};
use error::{Error, ErrorKind};
use expr::Json;
use jobs::claim::claim;
use jobs::{Job, SettleError, TaskHandler};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use workflow_api::{StepStatus, WorkflowId, WorkflowStatus};
use workflow_document::definition::Definition;

use super::crashes::worker;
use crate::engine::transition::LockedWorkflow;
use crate::engine::{Engine, events, start, timeline, versions};
use crate::model::attempt::AttemptResult;
use crate::model::event::Event;
use crate::model::external_event::ExternalEvent;
use crate::model::start_request::StartRequest;
use crate::store::queue::Task;
use crate::store::testing;
use crate::worker::{Attempt, Worker};

/// An event or an approval that a case sends to its workflow.
#[derive(Debug, Clone)]
enum Input {
    Event(String),
    Approval(String),
}

#[derive(Debug, Clone, Default)]
struct Case {
    document: Value,
    /// The documents of child workflows.
    children: Vec<Value>,
    inputs: BTreeMap<u64, Input>,
    /// From when a poll's condition holds.
    paid_at: Option<u64>,
}

#[derive(Debug, PartialEq)]
struct Outcome {
    status: WorkflowStatus,
    steps: BTreeMap<String, StepStatus>,
    /// The paths of the calls that were made, other than polls.
    calls: Vec<String>,
}

struct World {
    db: Database,
    worker: Arc<Worker>,
    rng: StdRng,
    /// Each run has a tenant of its own.
    runs: usize,
}

fn at(sec: u64) -> Timestamp {
    Timestamp::EPOCH + Duration::from_secs(sec)
}

impl World {
    async fn new(db: Database) -> Self {
        let seed = std::env::var("PROPTEST_RNG_SEED").map_or_else(|_| rand::random(), |seed| seed.parse().unwrap());
        eprintln!("PROPTEST_RNG_SEED={seed}");
        Self { worker: worker(&db, Engine::for_tests()).await, db, rng: StdRng::seed_from_u64(seed), runs: 0 }
    }

    async fn write<T: Send + 'static>(
        &self,
        work: impl Fn(&Engine, &mut dyn Transaction) -> error::Result<T> + Send + 'static,
    ) -> error::Result<T> {
        let engine = Arc::clone(&self.worker.engine);
        self.db.write(move |tx| work(&engine, tx)).await
    }

    /// Runs a case to its end. No job runs in `downtime`, and inputs at its end come before the first one.
    async fn run(&mut self, case: &Case, downtime: (u64, u64)) -> Outcome {
        self.runs += 1;
        let owner = TenantId::new(format!("t{}", self.runs));
        let id = self.start(&owner, case).await;
        let (mut now, mut inputs, mut calls) = (at(0), case.inputs.iter().peekable(), Vec::new());
        for round in 0.. {
            assert!(round < 5_000, "it never ends: {case:?}");
            if (at(downtime.0)..at(downtime.1)).contains(&now) {
                now = at(downtime.1);
            }
            while let Some((_, input)) = inputs.peek().filter(|(sec, _)| at(**sec) <= now)
                && self.send(&owner, &id, (*input).clone(), now).await
            {
                inputs.next();
            }
            let name = format!("worker/{}/{round}", self.runs);
            let claimed = self.db.write(move |tx| claim(tx, &name, now, 50, false, &|_| 50));
            let mut claimed = claimed.await.unwrap();
            if claimed.jobs.is_empty() {
                let Some(next_job) = claimed.next_at.map(Timestamp::from_millis) else {
                    break;
                };
                let next_input = inputs.peek().map(|(sec, _)| at(**sec)).filter(|time| *time > now);
                now = next_input.map_or(next_job, |time| time.min(next_job));
            }
            claimed.jobs.shuffle(&mut self.rng);
            for job in claimed.jobs {
                self.complete(job, case, now, &mut calls).await;
                now = now + Duration::from_millis(1);
            }
        }
        let read = self.write(move |engine, tx| {
            let workflow = LockedWorkflow::lock(engine, tx, &id)?.unwrap();
            let steps = workflow.definition.steps.iter().zip(&workflow.row.state.steps);
            let steps = steps.map(|(step, state)| (step.id.to_string(), state.status));
            Ok((workflow.row.state.status, steps.collect()))
        });
        let (status, steps) = read.await.unwrap();
        Outcome { status, steps, calls }
    }

    async fn start(&self, owner: &TenantId, case: &Case) -> WorkflowId {
        let (owner, case) = (owner.clone(), case.clone());
        let started = self.write(move |engine, tx| {
            for child in case.children.iter().cloned().map(Json::from) {
                versions::add(engine, tx, &owner, &Definition::new(&child)?, &child, at(0))?;
            }
            let request = StartRequest::new(case.document.clone().into(), "once".to_owned(), Chain::default())?;
            Ok(start::requested(engine, tx, &owner, &request, at(0))?.0.workflow_id)
        });
        started.await.unwrap()
    }

    /// False if it has to be retried.
    async fn send(&self, owner: &TenantId, id: &WorkflowId, input: Input, now: Timestamp) -> bool {
        let (owner, id) = (owner.clone(), id.clone());
        let sent = self.write(move |engine, tx| match &input {
            Input::Event(name) => {
                let event = ExternalEvent {
                    id: now.as_millis().to_string().into(),
                    name: name.clone(),
                    key: String::new(),
                    data: Json::Null,
                    data_subject: None,
                };
                events::publish(tx, &engine.vault, &owner, &event, now).map(drop).map_err(Error::from)
            }
            Input::Approval(step) => {
                let workflow = timeline::lock(engine, tx, &id, now)?.unwrap();
                let approval = Event::Decided {
                    step: workflow.definition.step(step).unwrap(),
                    option: "approve".to_owned(),
                    by: "test".to_owned(),
                    data: Json::Null,
                };
                workflow.apply_events(tx, [approval], now).map(drop)
            }
        });
        if let Err(error) = sent.await {
            assert!(matches!(error.kind(), ErrorKind::Conflict | ErrorKind::Unavailable), "{error}");
            return error.kind() == ErrorKind::Conflict;
        }
        true
    }

    async fn complete(&self, job: Job, case: &Case, now: Timestamp, calls: &mut Vec<String>) {
        let task: Task = job.task().unwrap();
        let is_paid = case.paid_at.is_some_and(|sec| at(sec) <= now);
        let output = (now.as_millis() < job.expires_at).then(|| {
            if let Task::Call(call) = &task {
                calls.extend(Some(call.plan.request.path.clone()).filter(|path| path != "paid"));
            }
            Some(Attempt::from(AttemptResult::Done(is_paid.into())))
        });
        let worker = Arc::clone(&self.worker);
        let recorded = self.db.write(move |tx| worker.record(tx, &job, &task, output.as_ref(), now));
        assert!(matches!(recorded.await, Ok(_) | Err(SettleError::Lost)));
    }
}

/// Makes workflows in which no two timers fire at the same time: each duration is another power of two.
struct Generator<'a> {
    rng: &'a mut StdRng,
    durations: Vec<u64>,
    case: Case,
    /// The inputs that some step waits for.
    awaited: Vec<Input>,
}

impl Generator<'_> {
    /// Durations are multiples of this. Inputs and downtimes lie between those, and so more than a second from any timer.
    const UNIT: u64 = 8;
    const TIMERS: u32 = 12;

    fn generate(rng: &mut StdRng) -> (Case, (u64, u64)) {
        let mut durations = Vec::from_iter((0..Self::TIMERS).map(|power| Self::UNIT << power));
        durations.shuffle(rng);
        let (case, awaited) = Default::default();
        let mut this = Generator { rng, durations, case, awaited };
        let (timeout, steps) = (this.timeout(), this.steps(6, true));
        let Generator { rng, mut case, awaited, .. } = this;
        case.document = json!({ "id": "root", "timeout": timeout, "steps": steps });
        let time = |rng: &mut StdRng| {
            let most = 2 << rng.random_range(0..Self::TIMERS);
            rng.random_range(0..most) * Self::UNIT
        };
        let begin = time(rng) + 2;
        let end = begin + time(rng) + 2;
        for input in awaited {
            let sec = if rng.random_bool(0.3) { end } else { time(rng) + 6 };
            if rng.random_bool(0.6) && !(begin..end).contains(&sec) {
                case.inputs.insert(sec, input);
            }
        }
        (case, (begin, end))
    }

    fn timeout(&mut self) -> u64 {
        let short = self.durations.pop_if(|_| self.rng.random_bool(0.3));
        short.unwrap_or(10_000_000)
    }

    fn steps(&mut self, most: usize, is_root: bool) -> Vec<Value> {
        let (mut steps, prefix) = (Vec::new(), if is_root { "s" } else { "inner" });
        for number in 0..self.rng.random_range(most.div_ceil(2)..=most) {
            let Some(sec) = self.durations.pop() else { break };
            let (id, name) = (format!("{prefix}{number}"), format!("e{sec}"));
            let mut step = match self.rng.random_range(0..10) {
                0..2 => {
                    self.awaited.push(Input::Event(name.clone()));
                    json!({ "type": "event_wait", "event": name, "timeout": sec })
                }
                2 => {
                    self.awaited.extend(is_root.then(|| Input::Approval(id.clone())));
                    json!({ "type": "human_task", "timeout": sec })
                }
                3 if is_root => {
                    self.durations.push(sec);
                    let list = vec![0; self.rng.random_range(1..3)];
                    let steps = self.steps(2, false);
                    json!({ "for_each": list, "max_parallel": list.len(), "timeout": self.timeout(), "steps": steps })
                }
                4 if is_root => {
                    self.durations.push(sec);
                    let child = json!({ "id": format!("c{number}"), "steps": self.steps(2, false) });
                    self.case.children.push(child);
                    json!({ "type": "workflow", "workflow": format!("c{number}"), "timeout": self.timeout() })
                }
                // Its condition never holds, so its `within` is a timer. A child that begins with a call begins anew.
                5 if is_root => {
                    json!({ "service": "shop", "action": "GET paid", "until": "result", "every": 5_000, "within": sec })
                }
                _ => json!({ "type": "wait", "for": sec }),
            };
            let parents = (0..number).filter(|_| self.rng.random_bool(0.4));
            step["depends_on"] = parents.map(|parent| format!("{prefix}{parent}")).collect();
            step["join"] = if self.rng.random_bool(0.6) { "any" } else { "all" }.into();
            step["on_failure"] = if self.rng.random_bool(0.5) { "continue" } else { "fail" }.into();
            step["id"] = id.into();
            steps.push(step);
        }
        steps
    }
}

async fn the_same_timers_win(db: Database, cases: usize) {
    let mut world = World::new(db).await;
    let mut statuses = BTreeMap::new();
    for _ in 0..cases {
        let (case, downtime) = Generator::generate(&mut world.rng);
        let expected = world.run(&case, (0, 0)).await;
        let (document, children, inputs) = (&case.document, json!(case.children), &case.inputs);
        assert_eq!(world.run(&case, downtime).await, expected, "{document} {children} {inputs:?} {downtime:?}");
        *statuses.entry(expected.status.to_string()).or_insert(0) += 1;
    }
    assert!(statuses.keys().eq(["completed", "failed"]), "{statuses:?}");
    check_documented_races(&mut world).await;
}

/// A step races with a wait of 90 s, and the winner ships. The service is down from second 10 to second 200.
async fn check_documented_races(world: &mut World) {
    use WorkflowStatus::{Completed, Failed};
    let event = |timeout: u64| json!({ "type": "event_wait", "event": "paid", "timeout": timeout });
    let poll =
        |action: &str| json!({ "service": "shop", "action": action, "until": "result", "every": 20, "within": 60 });
    let approval = json!({ "type": "human_task", "timeout": 60 });
    let (paid, approved) = (Input::Event("paid".to_owned()), Input::Approval("first".to_owned()));
    for (first, timeout, input, paid_at, status, winner) in [
        (event(60), 999, None, None, Failed, None),
        (event(60), 999, Some(paid.clone()), None, Failed, None),
        (approval, 999, Some(approved), None, Failed, None),
        (event(120), 999, Some(paid), None, Completed, Some("wait")),
        // The wait has ended in time, but the call would be made after the workflow's timeout.
        (event(120), 100, None, None, Failed, Some("wait")),
        (event(120), 80, None, None, Failed, None),
        // A GET gets its last attempt before a later timer fires.
        (poll("GET paid"), 999, None, Some(30), Completed, Some("first")),
        (poll("GET paid"), 999, None, None, Failed, None),
        (poll("POST paid"), 999, None, Some(30), Failed, None),
    ] {
        let mut steps = json!([first, { "id": "wait", "type": "wait", "for": 90 },
            { "id": "ship", "service": "shop", "action": "ship", "depends_on": ["first", "wait"], "join": "any" }]);
        steps[0]["id"] = "first".into();
        let case = Case {
            document: json!({ "id": "root", "timeout": timeout, "steps": steps }),
            inputs: input.into_iter().map(|input| (200, input)).collect(),
            paid_at,
            ..Case::default()
        };
        for _ in 0..5 {
            let outcome = world.run(&case, (10, 200)).await;
            let won = ["first", "wait"].into_iter().find(|id| outcome.steps[*id] == StepStatus::Completed);
            let expected = (status, winner, usize::from(status == Completed));
            assert_eq!((outcome.status, won, outcome.calls.len()), expected, "{case:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_after_an_overdue_wait_is_made_if_its_limits_allow() {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::new(testing::database(Some(dir.path())).await).await;
    let ship = json!({ "id": "ship", "service": "shop", "action": "ship" });
    let mut ship_later = ship.clone();
    ship_later["depends_on"] = json!(["pause"]);
    let pause = json!({ "id": "pause", "type": "wait", "for": 40 });
    for (mut then, status, calls) in [
        (json!({ "for_each": [1], "timeout": 30, "steps": [ship] }), WorkflowStatus::Completed, 1),
        (json!({ "for_each": [1], "timeout": 30, "steps": [pause, ship_later] }), WorkflowStatus::Failed, 0),
        (json!({ "for_each": [1], "timeout": 300, "steps": [pause, ship_later] }), WorkflowStatus::Completed, 1),
        (
            json!({ "service": "shop", "action": "GET paid", "until": "result", "within": 30 }),
            WorkflowStatus::Completed,
            0,
        ),
        (
            json!({ "service": "shop", "action": "POST paid", "until": "result", "within": 30 }),
            WorkflowStatus::Completed,
            0,
        ),
    ] {
        (then["id"], then["depends_on"]) = (json!("then"), json!(["wait"]));
        let case = Case {
            document: json!({ "id": "root", "steps": [{ "id": "wait", "type": "wait", "for": 20 }, then] }),
            paid_at: Some(0),
            ..Case::default()
        };
        let outcome = world.run(&case, (10, 200)).await;
        assert_eq!((outcome.status, outcome.calls.len()), (status, calls), "{case:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_timers_win_after_a_downtime() {
    let dir = tempfile::tempdir().unwrap();
    let cases = std::env::var("PROPTEST_CASES").map_or(200, |cases| cases.parse().unwrap());
    the_same_timers_win(testing::database(Some(dir.path())).await, cases).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_same_timers_win_after_a_downtime_on_postgres() {
    the_same_timers_win(testing::database(None).await, 40).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_migration_puts_waiting_jobs_on_their_timelines() {
    let dir = tempfile::tempdir().unwrap();
    let world = World::new(testing::database(Some(dir.path())).await).await;
    let steps = json!([
        { "id": "poll", "service": "shop", "action": "GET paid", "until": "result", "within": 60 },
        { "id": "q", "service": "shop", "action": "ship" },
        { "id": "each", "for_each": [1, 2], "steps": [{ "id": "wait", "type": "wait", "for": 90 }] },
    ]);
    let case = Case { document: json!({ "id": "root", "steps": steps }), ..Case::default() };
    world.start(&"t".into(), &case).await;
    let first_order = world.db.write(|tx| claim(tx, "w", at(0), 1, false, &|lane| usize::from(lane == "children")));
    world.complete(first_order.await.unwrap().jobs.remove(0), &case, at(0), &mut Vec::new()).await;
    let before = world.db.read(testing::timeline).await.unwrap();
    // The timeout and the poll of the root, the timeout and the wait of one item, and the order for the other.
    assert_eq!(before.len(), 5, "{before:?}");
    world.db.write(testing::migrate_timeline).await.unwrap();
    assert_eq!(world.db.read(testing::timeline).await.unwrap(), before);
}
