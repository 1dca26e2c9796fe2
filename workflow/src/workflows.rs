//! Workflows as the API starts, shows and changes them.

use std::collections::BTreeMap;

use expr::Json;
use jobs::db::{Row, Value as Column};
use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::{show_time, time};
use requests::stored::json;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use service::auth::Right;

use crate::core::document::{Definition, Kind};
use crate::core::event::Event;
use crate::core::state::{State, Status, StepState, StepStatus};
use crate::engine::{Engine, Transition, missing};

/// A workflow is stuck if no step ends for this long.
const STUCK_MS: i64 = 30 * 60_000;
/// The largest and the default page size of a list.
pub(crate) const LIMIT_MAX: i64 = 1_000;
pub(crate) const LIMIT_DEFAULT: i64 = 100;
/// Most lines of a log.
const LOG_MAX: i64 = 1_000;
/// Status filters that are derived, and are not values of [`Status`].
pub(crate) const SPECIAL: [&str; 2] = ["stuck", "needs_decision"];

/// The state of a workflow of `owner`, with the hash of its document.
///
/// # Errors
/// [`Refusal::NotFound`]
fn find(tx: &mut dyn Transaction, owner: &str, id: &str) -> Result<(State, String), Refusal> {
    let rows = tx.query(
        "SELECT state, document_hash FROM workflows WHERE id = $1 AND owner = $2",
        &[id.into(), owner.into()],
    )?;
    let row = rows.first().ok_or_else(|| missing(id))?;
    Ok((json(&row.get::<String>(0)?)?, row.get(1)?))
}

/// The index of a step.
///
/// # Errors
/// [`Refusal::NotFound`]
fn step(definition: &Definition, name: &str) -> Result<usize, Refusal> {
    let found = definition.step(name);
    found.ok_or_else(|| Refusal::NotFound(format!("no step {name:?}")))
}

/// The right that a person needs to decide at a step.
pub(crate) fn decider(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &str,
    id: &str,
    name: &str,
) -> Result<Right, Refusal> {
    let (_, hash) = find(tx, owner, id)?;
    let definition = engine.definition(tx, &hash)?;
    Ok(match &definition.steps[step(&definition, name)?].kind {
        Kind::Person { right, .. } => *right,
        _ => Right::Operate,
    })
}

/// Applies an event to a workflow of `owner`. `event` gets the index of the step `name`, if any. Returns the API response and state.
pub(crate) fn change(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &str,
    id: &str,
    name: Option<&str>,
    event: impl Fn(usize) -> Event,
    now: i64,
) -> Result<(Value, State), Refusal> {
    let workflow = engine.open(tx, id)?;
    if workflow.owner != owner {
        return Err(missing(id));
    }
    let number = name.map_or(Ok(0), |name| step(&workflow.definition, name))?;
    let Transition { state, .. } = workflow.happen(tx, [event(number)], now)?;
    Ok((json!({ "workflow_id": id, "status": state.status }), state))
}

/// The response to `GET /workflows/{id}/status`.
#[derive(Debug, Serialize)]
pub(crate) struct StatusResponse {
    workflow_id: String,
    status: Status,
    /// The share of the steps that have ended.
    progress: f64,
    current_step: Option<String>,
    started_at: String,
    completed_at: Option<String>,
    estimated_completion: Option<String>,
    reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    steps: Option<BTreeMap<String, StepResponse>>,
}

impl StatusResponse {
    pub(crate) fn without_steps(self) -> Self {
        Self { steps: None, ..self }
    }
}

#[derive(Debug, Serialize)]
struct StepResponse {
    status: StepStatus,
    started_at: Option<String>,
    completed_at: Option<String>,
    #[serde(skip_serializing_if = "Json::is_null")]
    result: Json,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    needs_decision: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl From<&StepState> for StepResponse {
    fn from(step: &StepState) -> Self {
        Self {
            status: step.status,
            started_at: step.started_at.map(show_time),
            completed_at: step.ended_at.map(show_time),
            result: step.result.clone(),
            error: step.error.clone(),
            needs_decision: step.needs.clone(),
            warnings: step.warnings.clone(),
        }
    }
}

/// How far a workflow has come.
pub(crate) fn status(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &str,
    id: &str,
) -> Result<StatusResponse, Refusal> {
    let (state, hash) = find(tx, owner, id)?;
    let definition = engine.definition(tx, &hash)?;
    Ok(show(tx, owner, &definition, &state)?)
}

fn show(
    tx: &mut dyn Transaction,
    owner: &str,
    definition: &Definition,
    state: &State,
) -> Result<StatusResponse, DbError> {
    let steps = || definition.steps.iter().zip(&state.steps);
    let ended = state.steps.iter().filter(|step| step.status.has_ended()).count();
    let current = steps().find(|(_, known)| known.status == StepStatus::Running || known.is_undoing);
    Ok(StatusResponse {
        workflow_id: state.id.clone(),
        status: state.status,
        progress: (100 * ended / state.steps.len().max(1)) as f64 / 100.0,
        current_step: current.map(|(step, _)| step.id.clone()),
        started_at: show_time(state.started_at),
        completed_at: state.ended_at.map(show_time),
        estimated_completion: estimate(tx, owner, state)?,
        reason: state.reason.clone(),
        steps: Some(steps().map(|(step, known)| (step.id.clone(), known.into())).collect()),
    })
}

/// Estimates when a running workflow will end, from recent completed runs of its definition.
fn estimate(tx: &mut dyn Transaction, owner: &str, state: &State) -> Result<Option<String>, DbError> {
    if state.status != Status::Running {
        return Ok(None);
    }
    let took = tx.query(
        "SELECT CAST(avg(ended_at - started_at) AS BIGINT) FROM (
             SELECT status, ended_at, started_at FROM workflows
             WHERE owner = $1 AND definition_id = (SELECT definition_id FROM workflows WHERE id = $2)
             ORDER BY id DESC LIMIT 50) AS last WHERE status = 'completed'",
        &[owner.into(), (&state.id).into()],
    )?;
    let took: Option<i64> = took.first().map_or(Ok(None), |row| row.get(0))?;
    Ok(took.map(|took| show_time(state.started_at + took)))
}

/// The response to `GET /workflows/{id}`.
#[derive(Debug, Serialize)]
pub(crate) struct DetailsResponse {
    #[serde(flatten)]
    status: StatusResponse,
    document: Json,
    /// Probable mistakes in the document.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    input: Json,
    log: Vec<LogLine>,
}

#[derive(Debug, Serialize)]
struct LogLine {
    at: String,
    event: String,
    step: Option<String>,
    details: Option<String>,
}

/// The status of a workflow with its document, its input, and what happened.
pub(crate) fn details(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &str,
    id: &str,
) -> Result<DetailsResponse, Refusal> {
    let (state, hash) = find(tx, owner, id)?;
    let definition = engine.definition(tx, &hash)?;
    let document = tx.query(
        "SELECT document FROM workflow_documents WHERE hash = $1",
        &[(&hash).into()],
    )?;
    let log = tx.query(
        "SELECT at, event, step, details FROM workflow_log WHERE workflow_id = $1 ORDER BY number DESC LIMIT $2",
        &[id.into(), LOG_MAX.into()],
    )?;
    let line = |row: &Row| {
        Ok(LogLine {
            at: show_time(row.get(0)?),
            event: row.get(1)?,
            step: row.get(2)?,
            details: row.get(3)?,
        })
    };
    Ok(DetailsResponse {
        status: show(tx, owner, &definition, &state)?,
        document: document
            .first()
            .map_or(Ok(Json::Null), |row| json(&row.get::<String>(0)?))?,
        warnings: definition.warnings.clone(),
        input: state.input,
        log: log.iter().rev().map(line).collect::<Result<_, DbError>>()?,
    })
}

/// The query of `GET /workflows`.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Filter {
    pub(crate) status: Option<String>,
    definition: Option<String>,
    limit: Option<i64>,
    /// The last workflow of the page before.
    pub(crate) after: Option<String>,
}

/// The answer of `GET /workflows`, newest first.
pub(crate) fn list(tx: &mut dyn Transaction, owner: &str, filter: &Filter, now: i64) -> Result<Value, Refusal> {
    let limit = filter.limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(Refusal::invalid("limit", format!("{limit}; expected 1 to {LIMIT_MAX}")));
    }
    let mut values: Vec<Column> = vec![
        owner.into(),
        filter.definition.clone().unwrap_or_default().into(),
        filter.after.clone().unwrap_or_default().into(),
        (limit + 1).into(),
    ];
    let condition = match filter.status.as_deref() {
        None => "TRUE",
        Some("needs_decision") => "needs_decision = 1",
        Some("stuck") => {
            values.push((now - STUCK_MS).into());
            "(needs_decision = 1 OR (ended_at IS NULL AND is_waiting = 0 AND progressed_at < $5))"
        }
        Some(status) if Status::ALL.iter().any(|known| known.name() == status) => {
            values.push(status.into());
            "status = $5"
        }
        Some(other) => {
            let names: Vec<&str> = Status::ALL.iter().map(|status| status.name()).chain(SPECIAL).collect();
            return Err(Refusal::invalid(
                "status",
                format!("{other:?}; expected {}", names.join(", ")),
            ));
        }
    };
    let rows = tx.query(
        &format!(
            "SELECT id, definition_id, version, status, needs_decision, started_at, ended_at FROM workflows
             WHERE owner = $1 AND {condition} AND ($2 = '' OR definition_id = $2) AND ($3 = '' OR id < $3)
             ORDER BY id DESC LIMIT $4"
        ),
        &values,
    )?;
    let item = |row: &Row| {
        Ok(json!({
            "workflow_id": row.get::<String>(0)?,
            "definition": row.get::<String>(1)?,
            "version": row.get::<String>(2)?,
            "status": row.get::<String>(3)?,
            "needs_decision": row.get::<i64>(4)? != 0,
            "started_at": time(row, 5)?,
            "completed_at": time(row, 6)?,
        }))
    };
    let shown = usize::try_from(limit).unwrap_or(usize::MAX);
    let items = rows
        .iter()
        .take(shown)
        .map(item)
        .collect::<Result<Vec<Value>, DbError>>()?;
    let next = items
        .last()
        .filter(|_| rows.len() > shown)
        .map(|last| last["workflow_id"].clone());
    Ok(json!({ "count": items.len(), "items": items, "next": next }))
}

/// Counts stuck workflows: a person has to decide, or no step has ended for a while and the workflow is not waiting by design.
pub(crate) fn count_stuck(tx: &mut dyn Transaction, now: i64) -> Result<i64, DbError> {
    let rows = tx.query(
        "SELECT (SELECT count(*) FROM workflows WHERE needs_decision = 1)
             + (SELECT count(*) FROM workflows
                WHERE ended_at IS NULL AND progressed_at < $1 AND is_waiting = 0 AND needs_decision = 0)",
        &[(now - STUCK_MS).into()],
    )?;
    rows.first().map_or(Ok(0), |row| row.get(0))
}
