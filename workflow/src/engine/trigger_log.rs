//! Records the outcome of each event and tick that could start a definition, and adds the latest problem to its listed versions.

use std::collections::{HashMap, HashSet};

use api_common::TenantId;
use clock::Timestamp;
use db::Transaction;
use error::Result;
use workflow_api::definitions::DefinitionVersion;
use workflow_api::triggers::{ActiveSchedule, TriggerEntry, TriggerOutcome};
use workflow_api::{DefinitionId, DefinitionStatus, WorkflowId};

use super::context::Engine;
use crate::model::log::storable;
use crate::store::queue::StartTask;
use crate::store::{schedules, trigger_log};

/// An entry that is about to be recorded.
#[derive(Debug)]
pub(super) struct NewEntry<'a> {
    owner: &'a TenantId,
    definition: &'a DefinitionId,
    entry: TriggerEntry,
}

impl<'a> NewEntry<'a> {
    fn new(owner: &'a TenantId, definition: &'a DefinitionId, version: &str, now: Timestamp) -> Self {
        let entry = TriggerEntry {
            at: now,
            version: version.to_owned(),
            outcome: TriggerOutcome::Started,
            event: None,
            event_id: None,
            scheduled_at: None,
            workflow_id: None,
            reason: None,
            is_problem: false,
        };
        Self { owner, definition, entry }
    }

    pub(super) fn of_event(task: &'a StartTask, now: Timestamp) -> Self {
        let mut new = Self::new(&task.owner, &task.plan.definition_id, &task.plan.version, now);
        new.entry.event = task.plan.input["event"].as_str().map(Into::into);
        new.entry.event_id = task.plan.input["id"].as_str().map(Into::into);
        new
    }

    pub(super) fn of_tick(row: &'a schedules::ScheduleRow, version: &str, tick: Timestamp, now: Timestamp) -> Self {
        let mut new = Self::new(&row.owner, &row.definition_id, version, now);
        new.entry.scheduled_at = Some(tick);
        new
    }

    pub(super) fn workflow(mut self, id: &WorkflowId) -> Self {
        self.entry.workflow_id = Some(id.clone());
        self
    }

    pub(super) fn reason(mut self, reason: &str) -> Self {
        self.entry.reason = Some(storable(reason));
        self
    }

    /// Any warning makes the entry a problem.
    pub(super) fn warnings(mut self, warnings: &[String]) -> Self {
        if warnings.is_empty() {
            return self;
        }
        self.entry.is_problem = true;
        self.reason(&warnings.join(". "))
    }

    pub(super) fn record(mut self, engine: &Engine, tx: &mut dyn Transaction, outcome: TriggerOutcome) -> Result<()> {
        self.entry.outcome = outcome;
        self.entry.is_problem |= matches!(outcome, TriggerOutcome::Error | TriggerOutcome::Missed);
        engine.metrics.count_trigger(tx, outcome);
        Ok(trigger_log::append(tx, &engine.vault, self.owner, self.definition, &self.entry)?)
    }
}

/// Gives each default version its schedule and its latest problem, and removes the trigger from the other versions, where it has no effect.
/// The versions of a definition are sorted newest first. `only` names the definition if all are of one.
pub(crate) fn annotate(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    only: Option<&str>,
    versions: &mut [DefinitionVersion],
) -> Result<()> {
    let problems = trigger_log::latest_problems(tx, &engine.vault, owner, only)?;
    let rows = schedules::list(tx, owner, only)?.into_iter();
    let mut schedules: HashMap<_, _> = rows.map(|row| (row.definition_id.clone(), row)).collect();
    let mut with_default = HashSet::new();
    for version in versions {
        if version.status != DefinitionStatus::Active || !with_default.insert(version.id.clone()) {
            version.trigger = None;
            continue;
        }
        version.schedule = schedules
            .remove(&version.id)
            .and_then(|row| Some(ActiveSchedule { cron: row.cron?, timezone: row.timezone?, next_at: row.next_at }));
        let is_own = |problem: &&TriggerEntry| problem.version == version.version && problem.at >= version.created_at;
        let problem = problems.get(&version.id).filter(is_own).map(warning);
        version.warnings.extend(problem);
    }
    Ok(())
}

fn warning(problem: &TriggerEntry) -> String {
    let cause = match &problem.event {
        Some(event) => format!("the event {event:?}"),
        None => "the schedule".to_owned(),
    };
    let effect = match problem.outcome {
        TriggerOutcome::Started => "started a workflow with a warning",
        _ => "started nothing",
    };
    let reason = problem.reason.as_deref().unwrap_or_default();
    format!("at {}, {cause} {effect}: {reason}", problem.at)
}
