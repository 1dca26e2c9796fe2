//! Starts definitions on their schedules.
//!
//! Each scheduled definition has one row with its cursor, and one job that is due at the next tick. A single transaction moves both and
//! starts the workflow. So a tick starts once, however many instances run and wherever they crash. The row is locked before the job.

use std::sync::Arc;
use std::time::Duration;

use api_common::TenantId;
use clock::Timestamp;
use db::{Json, Transaction};
use error::Result;
use jobs::queue::{self, settle};
use jobs::{Job, Outcome, SettleError, Settled};
use workflow_api::DefinitionId;
use workflow_api::triggers::TriggerOutcome;
use workflow_document::definition::Definition;

use super::context::Engine;
use super::start;
use super::trigger_log::NewEntry;
use crate::model::schedule::{Cursor, Tick};
use crate::store::definitions::VersionRow;
use crate::store::queue::{Task, TickTask};
use crate::store::schedules::{self, ScheduleRow};
use crate::store::{self, trigger_log};

/// How often a tick checks whether a full database has room again.
const FULL_RETRY: Duration = Duration::from_secs(10);

/// The schedule of a definition whose row this transaction has locked.
#[derive(Debug)]
pub(crate) struct LockedSchedule {
    row: ScheduleRow,
    /// The default version, if it has a schedule.
    scheduled: Option<(VersionRow, Arc<Definition>)>,
    cursor: Cursor,
    now: Timestamp,
}

/// Makes the schedule follow the default version. Call it after any change of a definition's versions.
pub(crate) fn follow(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &DefinitionId,
    changed_version: &str,
    now: Timestamp,
) -> Result<()> {
    let mut locked = LockedSchedule::lock(engine, tx, owner, id, now)?;
    let schedule = locked.scheduled.as_ref().and_then(|(_, definition)| definition.schedule.as_deref());
    if let Some(tick) = locked.cursor.reschedule(schedule, now) {
        let entry = NewEntry::of_tick(&locked.row, changed_version, tick, now);
        let entry = entry.reason("the schedule was switched off before this tick could start");
        entry.record(engine, tx, TriggerOutcome::Missed)?;
    }
    locked.row.cron = schedule.map(|schedule| schedule.times.pattern().to_owned());
    locked.row.timezone = schedule.map(|schedule| schedule.timezone.clone());
    locked.save(tx)?;
    let job_id = format!("{owner} schedule {id}");
    let Some(next_at) = locked.cursor.next_at else {
        queue::delete(tx, &job_id)?;
        return Ok(schedules::delete_if_unused(tx, owner, id)?);
    };
    let (owner, definition) = (owner.clone(), id.clone());
    Ok(Task::Tick(Json(TickTask { owner, definition })).enqueue(tx, &engine.vault, &job_id, next_at)?)
}

/// Runs the job of a schedule. With a `failure`, which is why the queue has abandoned the job, its tick is logged as an error and starts
/// nothing.
pub(crate) fn tick(
    engine: &Engine,
    tx: &mut dyn Transaction,
    job: &Job,
    task: &TickTask,
    failure: Option<&str>,
    now: Timestamp,
) -> Result<Settled, SettleError> {
    let mut locked = LockedSchedule::lock(engine, tx, &task.owner, &task.definition, now)?;
    if !*engine.has_room.borrow() && locked.postpone(engine, tx)? {
        return settle(tx, job, &Outcome::Later((now + FULL_RETRY).as_millis()), now);
    }
    let (settled, tick) = locked.advance(engine, tx, job)?;
    match (tick, failure) {
        (Some(tick), None) => locked.start(engine, tx, tick)?,
        (Some(tick), Some(failure)) => locked.entry(tick).reason(failure).record(engine, tx, TriggerOutcome::Error)?,
        (None, _) => {}
    }
    Ok(settled)
}

impl LockedSchedule {
    pub(crate) fn lock(
        engine: &Engine,
        tx: &mut dyn Transaction,
        owner: &TenantId,
        id: &DefinitionId,
        now: Timestamp,
    ) -> Result<Self> {
        // The version is read after the lock, so that of two concurrent changes one sees the other.
        let row = schedules::lock(tx, owner, id)?;
        let scheduled = match store::definitions::find(tx, owner, id, "")? {
            Some(version) => Some((engine.definition(tx, &version.document_hash)?, version)),
            None => None,
        };
        let scheduled = scheduled.filter(|(definition, _)| definition.schedule.is_some());
        Ok(Self {
            cursor: Cursor { next_at: row.next_at, last_at: row.last_at },
            row,
            scheduled: scheduled.map(|(definition, version)| (version, definition)),
            now,
        })
    }

    fn save(&mut self, tx: &mut dyn Transaction) -> Result<()> {
        (self.row.next_at, self.row.last_at) = (self.cursor.next_at, self.cursor.last_at);
        Ok(schedules::update(tx, &self.row)?)
    }

    fn entry(&self, tick: Timestamp) -> NewEntry<'_> {
        let version = self.scheduled.as_ref().map_or("", |(version, _)| &version.version);
        NewEntry::of_tick(&self.row, version, tick, self.now)
    }

    /// Records, once per tick, that it waits for room in the database. False if no tick is due.
    fn postpone(&self, engine: &Engine, tx: &mut dyn Transaction) -> Result<bool> {
        let (Some(tick), id) = (self.cursor.due(self.now), &self.row.definition_id) else {
            return Ok(false);
        };
        let problems = trigger_log::latest_problems(tx, &engine.vault, &self.row.owner, Some(id))?;
        if problems.get(id).is_none_or(|known| known.scheduled_at != Some(tick)) {
            let reason =
                "the database has reached KEEP_MAX_GB; the schedule waits for room, as if the service were down";
            self.entry(tick).reason(reason).record(engine, tx, TriggerOutcome::Error)?;
        }
        Ok(true)
    }

    /// Moves the cursor and the job on, and records the ticks that do not start. Returns the one that does.
    pub(crate) fn advance(
        &mut self,
        engine: &Engine,
        tx: &mut dyn Transaction,
        job: &Job,
    ) -> Result<(Settled, Option<Timestamp>), SettleError> {
        let Some(schedule) = self.scheduled.as_ref().and_then(|(_, definition)| definition.schedule.as_deref()) else {
            return Ok((settle(tx, job, &Outcome::Done, self.now)?, None));
        };
        let previous = self.row.last_workflow.as_ref();
        let is_open = previous.map(|id| schedules::is_open(tx, id)).transpose()? == Some(true);
        let handled = self.cursor.advance(schedule, is_open, self.now);
        let outcome = self.cursor.next_at.map_or(Outcome::Done, |at| Outcome::Later(at.as_millis()));
        let settled = settle(tx, job, &outcome, self.now)?;
        self.save(tx)?;
        if let Some((first, last)) = handled.missed.map(std::ops::RangeInclusive::into_inner) {
            let reason = if first == last {
                format!("the tick of {first} was more than a minute late")
            } else {
                format!("the ticks from {first} to {last} were more than a minute late")
            };
            self.entry(first).reason(&reason).record(engine, tx, TriggerOutcome::Missed)?;
        }
        match (handled.tick, &self.row.last_workflow) {
            (Some(Tick::Start(tick)), _) => return Ok((settled, Some(tick))),
            (Some(Tick::Skip(tick)), Some(open)) => {
                let entry = self.entry(tick).reason(&format!("workflow {open} was still open"));
                entry.record(engine, tx, TriggerOutcome::Skipped)?;
            }
            _ => {}
        }
        Ok((settled, None))
    }

    /// Starts the workflow of a tick.
    pub(crate) fn start(&mut self, engine: &Engine, tx: &mut dyn Transaction, tick: Timestamp) -> Result<()> {
        let Some((version, definition)) = &self.scheduled else {
            return Ok(());
        };
        let input = definition.schedule.as_ref().map(|schedule| schedule.input.clone());
        let input = match definition.prepare_input(input.unwrap_or_default()) {
            Ok(prepared) => prepared.input,
            Err(error) => {
                let entry = self.entry(tick).reason(&format!("schedule.{}", error.message()));
                return entry.record(engine, tx, TriggerOutcome::Error);
            }
        };
        let Some((id, warnings)) = start::scheduled(engine, tx, &self.row.owner, version, input, tick, self.now)?
        else {
            return Ok(());
        };
        let entry = self.entry(tick).workflow(&id).warnings(&warnings);
        entry.record(engine, tx, TriggerOutcome::Started)?;
        self.row.last_workflow = Some(id);
        self.save(tx)
    }
}
