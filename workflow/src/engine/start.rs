//! Starts workflows, at most once per key: on request, because of an event, or on a schedule.
//!
//! Nobody waits for the response to a triggered start. So one that cannot run is stored as a failed workflow, with the reason.

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use db::Transaction;
use error::{Error, Result};
use expr::Values;
use workflow_api::triggers::TriggerOutcome;
use workflow_api::workflows::Started;
use workflow_api::{WorkflowId, WorkflowStatus};

use super::chains::Link;
use super::context::Engine;
use super::definitions;
use super::initial_state::new_state;
use super::transition::LockedWorkflow;
use super::trigger_log::NewEntry;
use crate::model::event::Event;
use crate::model::key_prefix::KeyPrefix;
use crate::model::keys::Keys;
use crate::model::start_request::{StartPlan, StartRequest, Target};
use crate::model::state::State;
use crate::store;
use crate::store::definitions::VersionRow;
use crate::store::privacy::Person;
use crate::store::queue::StartTask;
use crate::store::workflows::{self, WorkflowRow};

/// Starts the workflow of a request. The flag is false if it was started earlier under the same key.
///
/// # Errors
/// There is no such definition, the key was used with another body, or the chain has reached a limit.
pub(crate) fn requested(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    request: &StartRequest,
    now: Timestamp,
) -> Result<(Started, bool)> {
    workflows::prefetch_by_key(tx, owner, &request.key)?;
    let (version, document_hash, mut warnings) = match &request.target {
        Target::Inline { document, definition } => {
            let hash = store::definitions::put_document(tx, &engine.vault, document, now)?;
            let warnings = definitions::warnings(engine, tx, owner, definition, None, now)?;
            (definition.version.clone(), hash, warnings)
        }
        Target::Named { id, version, .. } => {
            let stored = definitions::find(tx, owner, id, version.as_deref())?;
            let definition = engine.definition(tx, &stored.document_hash)?;
            let warnings = definitions::warnings(engine, tx, owner, &definition, Some(&stored), now)?;
            (stored.version, stored.document_hash, warnings)
        }
    };
    let definition = engine.definition(tx, &document_hash)?;
    let prepared = definition.prepare_input(request.input.clone());
    warnings.extend(prepared.iter().flat_map(|prepared| prepared.warnings.clone()));
    if let Some(existing) = workflows::find_by_key(tx, owner, &request.key)? {
        if !request.has_body(&existing.body_hash) {
            return Err(Error::key_reused(format!("workflow {}", existing.id)));
        }
        warnings.extend(existing.warning);
        let (workflow_id, status) = (existing.id, existing.status);
        return Ok((Started { workflow_id, status, warnings }, false));
    }
    let plan = request.plan(definition.id.clone(), version, document_hash, prepared?.input);
    let mut state = new_state(&plan, &definition);
    let workflow_id = state.id.clone();
    let about_keys = state.fill_keys(&definition);
    warnings.extend_from_slice(&about_keys);
    state.chain = link(owner, &plan, &state).admit_or_reject(tx, now)?;
    let row = workflows::insert(tx, &engine.vault, owner, &plan, state, now)?;
    let mut workflow = LockedWorkflow::new(engine, row, definition);
    workflow.actor.clone_from(&request.actor);
    let events = [Event::Started].into_iter().chain(about_keys.into_iter().map(Event::Warned));
    let status = workflow.apply_events(tx, events, now)?.status;
    Ok((Started { workflow_id, status, warnings }, true))
}

/// Starts the workflow that an event has triggered, if the trigger's condition holds.
pub(crate) fn triggered(engine: &Engine, tx: &mut dyn Transaction, task: &StartTask, now: Timestamp) -> Result<()> {
    let (plan, owner) = (&task.plan, &task.owner);
    let definition = engine.definition(tx, &plan.document_hash)?;
    let mut warnings = Vec::new();
    if let Some(condition) = definition.trigger.as_ref().and_then(|trigger| trigger.condition.as_ref()) {
        let evaluated = condition.evaluate(
            &Values::object([("input", Values::from_json(&plan.input))])
                .at(task.triggered_at.unwrap_or(now).as_millis()),
        );
        warnings.extend(evaluated.warnings.iter().map(|warning| format!("trigger.condition: {warning}")));
        match evaluated.result {
            Ok(true) => {}
            Ok(false) => {
                let (owner, definition) = (owner.as_str(), plan.definition_id.as_str());
                for warning in &warnings {
                    tracing::warn!(owner, definition, warning, "an event did not start its workflow");
                }
                let entry = NewEntry::of_event(task, now).warnings(&warnings);
                return entry.record(engine, tx, TriggerOutcome::ConditionFalse);
            }
            Err(error) => return fail_triggered(engine, tx, task, &format!("trigger.condition: {error}"), now),
        }
    }
    if workflows::find_by_key(tx, owner, &plan.key)?.is_some() {
        return Ok(());
    }
    let prepared = match definition.prepare_input(plan.input.clone()) {
        Ok(prepared) => prepared,
        Err(error) => return fail_triggered(engine, tx, task, error.message(), now),
    };
    warnings.extend(prepared.warnings);
    let plan = &StartPlan { input: prepared.input, ..plan.clone() };
    let mut state = new_state(plan, &definition);
    state.chain = match link(owner, plan, &state).admit(tx, now)? {
        Ok(chain) => chain,
        Err(limit) => return fail_triggered(engine, tx, task, &limit.report(&plan.cause, &plan.definition_id), now),
    };
    state.triggered_at = task.triggered_at;
    warnings.extend(state.override_keys(&definition));
    let entry = NewEntry::of_event(task, now).workflow(&state.id).warnings(&warnings);
    let row = insert_triggered(engine, tx, task, state, now)?;
    LockedWorkflow::new(engine, row, definition).apply_events(tx, started_with(&warnings), now)?;
    entry.record(engine, tx, TriggerOutcome::Started)
}

/// Starts the workflow of a tick, and returns it with its warnings. `None` if a deleted definition of the same id has done that.
pub(super) fn scheduled(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    version: &VersionRow,
    input: expr::Json,
    tick: Timestamp,
    now: Timestamp,
) -> Result<Option<(WorkflowId, Vec<String>)>> {
    let plan = StartPlan {
        definition_id: version.id.clone(),
        version: version.version.clone(),
        document_hash: version.document_hash.clone(),
        input,
        key: format!("schedule {} {tick}", version.id),
        body_hash: String::new(),
        follows: false,
        cause: Chain::default(),
        keys: Keys::default(),
    };
    if workflows::find_by_key(tx, owner, &plan.key)?.is_some() {
        return Ok(None);
    }
    let definition = engine.definition(tx, &plan.document_hash)?;
    let mut state = new_state(&plan, &definition);
    state.chain = link(owner, &plan, &state).admit_or_reject(tx, now)?;
    state.scheduled_at = Some(tick);
    state.derived_prefix = Some(KeyPrefix::of_start(&engine.installation, owner, &plan.key));
    let (id, warnings) = (state.id.clone(), state.fill_keys(&definition));
    let row = workflows::insert(tx, &engine.vault, owner, &plan, state, now)?;
    LockedWorkflow::new(engine, row, definition).apply_events(tx, started_with(&warnings), now)?;
    Ok(Some((id, warnings)))
}

/// The first events of a workflow whose warnings nobody gets in a response.
fn started_with(warnings: &[String]) -> impl Iterator<Item = Event> {
    [Event::Started].into_iter().chain(warnings.iter().cloned().map(Event::Warned))
}

/// Stores a triggered workflow as failed before its first step. Its end is no event, because that could continue a chain.
pub(crate) fn fail_triggered(
    engine: &Engine,
    tx: &mut dyn Transaction,
    task: &StartTask,
    reason: &str,
    now: Timestamp,
) -> Result<()> {
    if workflows::find_by_key(tx, &task.owner, &task.plan.key)?.is_some() {
        return Ok(());
    }
    let definition = engine.definition(tx, &task.plan.document_hash)?;
    // A retry needs the defaults. It rejects an input that does not match.
    let prepared = definition.prepare_input(task.plan.input.clone());
    let plan = StartPlan {
        input: prepared.map_or_else(|_| task.plan.input.clone(), |prepared| prepared.input),
        ..task.plan.clone()
    };
    let mut state = new_state(&plan, &definition);
    state.override_keys(&definition);
    (state.status, state.reason) = (WorkflowStatus::Failed, Some(format!("it was not run: {reason}")));
    (state.started_at, state.ended_at) = (now, Some(now));
    engine.metrics.count_end(tx, &state, now);
    let row = insert_triggered(engine, tx, task, state, now)?;
    let entry = NewEntry::of_event(task, now).workflow(&row.state.id).reason(reason);
    entry.record(engine, tx, TriggerOutcome::Error)
}

/// Stores a triggered workflow. It has consumed its trigger, so a step that waits for the same name gets the next event.
fn insert_triggered(
    engine: &Engine,
    tx: &mut dyn Transaction,
    task: &StartTask,
    mut state: State,
    now: Timestamp,
) -> Result<WorkflowRow> {
    let cause = task.lasting_key.as_ref().unwrap_or(&task.plan.key);
    state.derived_prefix = Some(KeyPrefix::of_start(&engine.installation, &task.owner, cause));
    let row = workflows::insert(tx, &engine.vault, &task.owner, &task.plan, state, now)?;
    let field = |name: &str| task.plan.input[name].as_str().unwrap_or_default();
    store::events::consume(tx, &row.state.id, field("event"), field("id"))?;
    if let Some(data_subject) = row.state.keys.data_subject.clone() {
        let owner = task.owner.clone();
        store::privacy::tag_event(tx, &Person { owner, data_subject }, field("event"), field("id"))?;
    }
    Ok(row)
}

fn link<'a>(owner: &'a TenantId, plan: &'a StartPlan, state: &'a State) -> Link<'a> {
    Link { owner, cause: &plan.cause, workflow: &state.id, definition: &plan.definition_id }
}
