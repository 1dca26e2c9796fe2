//! Crash tests of schedules: the program dies between any two transactions. Each tick must start exactly one workflow.

use std::sync::Arc;
use std::time::Duration;

use clock::Timestamp;
use db::faults::{Died, Fault, Transactions};
use db::{Database, Transaction};
use jobs::claim::claim;
use jobs::{Job, SettleError};
use serde_json::json;
use workflow_document::definition::Definition;

use crate::engine::schedules::{self, LockedSchedule};
use crate::engine::{Engine, versions};
use crate::store::queue::{Task, TickTask};
use crate::store::{self, MIGRATIONS, testing};

/// The minutes that a run covers, each of which has a tick.
const MINUTES: u32 = 4;
/// The minute in which a new version is stored while the tick is due.
const NEW_VERSION_AT: u32 = 2;

/// Deliberate bugs that this test has to find. Without a crash, they do no harm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mutant {
    None,
    /// The cursor moves in one transaction, and the workflow starts in the next.
    StartsAfterCommit,
    /// The program computes the next tick when it starts, as one that keeps its schedules in memory would.
    ForgetsCursor,
}

fn at(minute: u32) -> Timestamp {
    Timestamp::EPOCH + Duration::from_mins(minute.into())
}

struct Program<'a> {
    transactions: Transactions<'a>,
    engine: Arc<Engine>,
    mutant: Mutant,
    /// The time continues across crashes.
    minute: &'a mut u32,
}

impl Program<'_> {
    async fn write<T: Send + 'static>(
        &mut self,
        work: impl Fn(&Engine, &mut dyn Transaction, Timestamp) -> Result<T, SettleError> + Clone + Send + 'static,
    ) -> Result<Option<T>, Died> {
        let (engine, now) = (Arc::clone(&self.engine), at(*self.minute));
        match self.transactions.write(move |tx| work(&engine, tx, now)).await? {
            Ok(result) => Ok(Some(result)),
            // This is expected if the first try of the transaction committed, but its reply was lost.
            Err(SettleError::Lost) => Ok(None),
            Err(error) => panic!("{error}"),
        }
    }

    async fn run(&mut self) -> Result<(), Died> {
        if self.mutant == Mutant::ForgetsCursor {
            self.write(forget_cursor).await?;
        }
        while *self.minute <= MINUTES {
            if [0, NEW_VERSION_AT].contains(self.minute) {
                self.write(store_version).await?;
            }
            // This also returns a job whose claim committed, but got no reply.
            self.write(|_, tx, _| Ok(testing::requeue_running(tx)?)).await?;
            let name = format!("worker/{self:p}/{}", self.minute);
            let claimed = self.write(move |_, tx, now| Ok(claim(tx, &name, now, 9, false, &|_| 9)?.jobs));
            for job in claimed.await?.unwrap() {
                if let Task::Tick(task) = job.task().unwrap() {
                    self.tick(Arc::new((job, task.0))).await?;
                }
            }
            let (db, now) = (self.transactions.db, at(*self.minute));
            let rows = db.read(|tx| store::schedules::list(tx, &"o".into(), None)).await;
            if rows.unwrap()[0].next_at > Some(now) {
                *self.minute += 1;
            }
        }
        Ok(())
    }

    async fn tick(&mut self, claimed: Arc<(Job, TickTask)>) -> Result<(), Died> {
        if self.mutant != Mutant::StartsAfterCommit {
            let ticked =
                self.write(move |engine, tx, now| schedules::tick(engine, tx, &claimed.0, &claimed.1, None, now));
            return ticked.await.map(drop);
        }
        let advanced = self.write(move |engine, tx, now| lock(engine, tx, now)?.advance(engine, tx, &claimed.0));
        if let Some((_, Some(tick))) = advanced.await? {
            self.write(move |engine, tx, now| Ok(lock(engine, tx, now)?.start(engine, tx, tick)?)).await?;
        }
        Ok(())
    }
}

fn lock(engine: &Engine, tx: &mut dyn Transaction, now: Timestamp) -> error::Result<LockedSchedule> {
    LockedSchedule::lock(engine, tx, &"o".into(), &"patrol".into(), now)
}

fn store_version(engine: &Engine, tx: &mut dyn Transaction, now: Timestamp) -> Result<(), SettleError> {
    let step = json!({ "id": "a", "type": "wait", "for": "1d" });
    let document =
        json!({ "id": "patrol", "version": now.as_millis(), "schedule": { "cron": "* * * * *" }, "steps": [step] });
    let document = document.into();
    versions::add(engine, tx, &"o".into(), &Definition::new(&document)?, &document, now)?;
    Ok(())
}

fn forget_cursor(engine: &Engine, tx: &mut dyn Transaction, now: Timestamp) -> Result<(), SettleError> {
    let mut row = store::schedules::lock(tx, &"o".into(), &"patrol".into())?;
    row.next_at = None;
    store::schedules::update(tx, &row)?;
    Ok(schedules::follow(engine, tx, &row.owner, &row.definition_id, "", now)?)
}

/// Injects `fault` into transaction `number`, then lets a second program finish. Returns whether each tick has started one workflow,
/// or `None` if the first program ended before it reached the fault.
async fn is_exact_after(fault: Option<Fault>, number: usize, mutant: Mutant) -> Option<bool> {
    let dir = tempfile::tempdir().unwrap();
    let db = Database::sqlite(&dir.path().join("a.db"), MIGRATIONS).await.unwrap();
    let mut minute = 0;
    for fault in [fault, None] {
        let mut program = Program {
            transactions: Transactions { db: &db, left: number, fault },
            engine: Arc::new(Engine::for_tests()),
            mutant,
            minute: &mut minute,
        };
        if program.run().await.is_ok() && program.transactions.fault.is_some() {
            return None;
        }
    }
    let (engine, mut started) = (Engine::for_tests(), Vec::new());
    let log = db.read(move |tx| store::trigger_log::list(tx, &engine.vault, &"o".into(), &"patrol".into()));
    for entry in log.await.unwrap().into_iter().rev() {
        started.extend(entry.workflow_id.and(entry.scheduled_at));
    }
    let workflows = db.read(testing::statuses).await.unwrap().len();
    Some(started == (1..=MINUTES).map(at).collect::<Vec<_>>() && workflows == started.len())
}

/// The transactions at which `fault` makes a tick start no workflow or several.
async fn failures(fault: Fault, mutant: Mutant) -> Vec<usize> {
    let (mut failures, mut number) = (Vec::new(), 0);
    while let Some(is_exact) = is_exact_after(Some(fault), number, mutant).await {
        failures.extend((!is_exact).then_some(number));
        number += 1;
    }
    assert!(number > 10, "{number}");
    failures
}

#[tokio::test(flavor = "multi_thread")]
async fn each_tick_starts_one_workflow_wherever_the_program_dies() {
    for fault in [Fault::DiesBefore, Fault::DiesAfter, Fault::AnswerLost] {
        assert_eq!(failures(fault, Mutant::None).await, [0; 0], "{fault:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn this_test_finds_engines_that_lose_a_tick_in_a_crash() {
    for mutant in [Mutant::StartsAfterCommit, Mutant::ForgetsCursor] {
        assert_eq!(is_exact_after(None, 0, mutant).await, Some(true), "{mutant:?}");
        assert!(!failures(Fault::DiesBefore, mutant).await.is_empty(), "{mutant:?}");
    }
}
