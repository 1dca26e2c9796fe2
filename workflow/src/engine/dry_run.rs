//! Finds out how a workflow would begin. It only reads.

use api_common::TenantId;
use clock::Timestamp;
use db::Transaction;
use error::Result;
use uuid::Uuid;
use workflow_api::StepStatus;
use workflow_api::checks::{DryRun, PlannedOutcome, PlannedRequest, PlannedStep};
use workflow_document::definition::Definition;

use super::context::Engine;
use super::definitions;
use crate::model::apply::apply;
use crate::model::event::{Command, Event};
use crate::model::start_request::{StartRequest, Target};
use crate::model::state::State;

/// # Errors
/// There is no such definition, or the input does not match its `inputs`.
pub(crate) fn start(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    request: &StartRequest,
    now: Timestamp,
) -> Result<DryRun> {
    match &request.target {
        Target::Inline { definition, .. } => {
            let warnings = definitions::warnings(engine, tx, owner, definition, None, now)?;
            simulate(definition, request, warnings, now)
        }
        Target::Named { id, version, .. } => {
            let stored = definitions::find(tx, owner, id, version.as_deref())?;
            let definition = engine.definition(tx, &stored.document_hash)?;
            let warnings = definitions::warnings(engine, tx, owner, &definition, Some(&stored), now)?;
            simulate(&definition, request, warnings, now)
        }
    }
}

/// Applies the first event as a real start does, and reports the commands in place of executing them.
fn simulate(
    definition: &Definition,
    request: &StartRequest,
    mut warnings: Vec<String>,
    now: Timestamp,
) -> Result<DryRun> {
    let prepared = definition.prepare_input(request.input.clone())?;
    warnings.extend(prepared.warnings);
    let mut state = State::new(Uuid::nil().to_string().into(), definition, prepared.input.clone());
    let commands = apply(definition, &mut state, Event::Started, now)?;
    let steps = definition.steps.iter().zip(&state.steps);
    let mut steps: Vec<PlannedStep> = steps
        .map(|(step, state)| PlannedStep {
            id: step.id.clone(),
            outcome: outcome(state.status),
            request: None,
            error: state.error.clone(),
        })
        .collect();
    for command in commands {
        match command {
            Command::Call(plan) => {
                steps[plan.job.step].request = Some(PlannedRequest {
                    service: plan.request.service,
                    method: plan.request.method,
                    path: plan.request.path,
                    body: plan.request.parameters.unwrap_or_default(),
                });
            }
            Command::Warn { step, text } => warnings.push(format!("{text} (step {:?})", steps[step].id)),
            _ => {}
        }
    }
    Ok(DryRun {
        dry_run: true,
        definition: definition.id.clone(),
        version: definition.version.clone(),
        input: prepared.input,
        steps,
        warnings,
    })
}

fn outcome(status: StepStatus) -> PlannedOutcome {
    match status {
        StepStatus::Pending => PlannedOutcome::Later,
        StepStatus::Skipped | StepStatus::Cancelled => PlannedOutcome::Skipped,
        StepStatus::Failed => PlannedOutcome::Fails,
        StepStatus::Running | StepStatus::Completed | StepStatus::Compensated => PlannedOutcome::Starts,
    }
}
