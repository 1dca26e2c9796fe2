//! Workflows and their logs.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction, params, select};
use db_service::vault::{StoredJson, StoredPayload, Vault};
use serde::{Deserialize, Serialize};
use workflow_api::workflows::{LogEntry, LogEvent};
use workflow_api::{DefinitionId, StepId, WorkflowId, WorkflowStatus};
use workflow_document::definition::Definition;

use super::parts::{Loaded, Parts};
use crate::model::key_prefix::KeyPrefix;
use crate::model::start_request::StartPlan;
use crate::model::state::State;
use crate::model::steps::Changes;

/// Most entries of a log that are read.
const LOG_MAX: usize = 1_000;

#[derive(Debug, Deserialize)]
pub(crate) struct WorkflowRow<S = State> {
    pub(crate) owner: TenantId,
    pub(crate) definition_id: DefinitionId,
    pub(crate) document_hash: String,
    pub(crate) state: S,
    pub(crate) log_length: i64,
    /// When a step last ended, or the status changed.
    pub(crate) progressed_at: Timestamp,
    /// The column as it was read.
    parts_sum: Option<i64>,
    #[serde(skip)]
    parts: Parts,
}

impl WorkflowRow {
    /// Takes the input and steps out of a large state whose steps are all stored, for a later [`lock`].
    pub(crate) fn unload(&mut self) -> Option<Loaded> {
        Loaded::take(&mut self.state, &mut self.parts)
    }
}

type StoredWorkflow = WorkflowRow<StoredJson<State>>;

impl StoredWorkflow {
    fn open(self, tx: &mut dyn Transaction, vault: &Vault, earlier: Option<Loaded>) -> Result<WorkflowRow, DbError> {
        let (mut state, mut parts) = (vault.open_json(self.state)?, Parts::default());
        if let Some(sum) = self.parts_sum {
            let loaded = Loaded::read(tx, vault, &state.id, sum, earlier)?;
            state.replace_body(loaded.body);
            parts = loaded.parts;
        }
        Ok(WorkflowRow {
            owner: self.owner,
            definition_id: self.definition_id,
            document_hash: self.document_hash,
            state,
            log_length: self.log_length,
            progressed_at: self.progressed_at,
            parts_sum: self.parts_sum,
            parts,
        })
    }
}

/// A workflow that was started under an idempotency key.
#[derive(Debug, Deserialize)]
pub(crate) struct KeyedWorkflow {
    pub(crate) id: WorkflowId,
    pub(crate) status: WorkflowStatus,
    pub(crate) body_hash: String,
    pub(crate) warning: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct NewLogEntry<'a> {
    pub(crate) workflow_id: &'a WorkflowId,
    pub(crate) number: i64,
    pub(crate) at: Timestamp,
    pub(crate) event: LogEvent,
    pub(crate) step: Option<&'a StepId>,
    pub(crate) details: Option<StoredPayload>,
    pub(crate) actor: Option<String>,
}

pub(crate) fn insert(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    plan: &StartPlan,
    mut state: State,
    now: Timestamp,
) -> Result<WorkflowRow, DbError> {
    #[derive(Serialize)]
    struct Row<'a> {
        id: &'a WorkflowId,
        owner: &'a TenantId,
        idempotency_key: &'a str,
        body_hash: &'a str,
        definition_id: &'a DefinitionId,
        version: &'a str,
        document_hash: &'a str,
        business_key: Option<&'a str>,
        data_subject: Option<&'a str>,
        status: WorkflowStatus,
        needs_decision: bool,
        is_waiting: bool,
        started_at: Timestamp,
        progressed_at: Timestamp,
        ended_at: Option<Timestamp>,
        log_length: i64,
        state: StoredPayload,
        parts_sum: Option<i64>,
    }
    let mut parts = Parts::default();
    let stored = parts.write(tx, vault, &mut state)?;
    let row = Row {
        id: &state.id,
        owner,
        idempotency_key: &plan.key,
        body_hash: &plan.body_hash,
        definition_id: &plan.definition_id,
        version: &plan.version,
        document_hash: &plan.document_hash,
        business_key: state.keys.business_key.as_deref(),
        data_subject: state.keys.data_subject.as_deref(),
        status: state.status,
        needs_decision: false,
        is_waiting: false,
        started_at: now,
        progressed_at: now,
        ended_at: state.ended_at,
        log_length: 0,
        state: stored,
        parts_sum: parts.sum(),
    };
    tx.insert("workflows", &row)?;
    Ok(WorkflowRow {
        owner: owner.clone(),
        definition_id: plan.definition_id.clone(),
        document_hash: plan.document_hash.clone(),
        state,
        log_length: 0,
        progressed_at: now,
        parts_sum: None,
        parts,
    })
}

/// Writes what has changed in the state, and the columns that are derived from it. Returns the steps that have changed.
pub(crate) fn update(
    tx: &mut dyn Transaction,
    vault: &Vault,
    workflow: &mut WorkflowRow,
    definition: &Definition,
) -> Result<Changes, DbError> {
    #[derive(Serialize)]
    struct Row<'a> {
        id: &'a WorkflowId,
        status: WorkflowStatus,
        needs_decision: bool,
        is_waiting: bool,
        started_at: Timestamp,
        progressed_at: Timestamp,
        ended_at: Option<Timestamp>,
        log_length: i64,
        state: StoredPayload,
        parts_sum: Option<i64>,
        warning: Option<String>,
        events_since: Option<Timestamp>,
    }
    let stored = workflow.parts.write(tx, vault, &mut workflow.state)?;
    let state = &workflow.state;
    let row = Row {
        id: &state.id,
        status: state.status,
        needs_decision: state.needs_decision(definition),
        is_waiting: state.is_waiting(definition),
        started_at: state.started_at,
        progressed_at: workflow.progressed_at,
        ended_at: state.ended_at,
        log_length: workflow.log_length,
        state: stored,
        parts_sum: workflow.parts.sum(),
        warning: state.possible_effects.warning(),
        events_since: state.needs_events_since(definition),
    };
    tx.update("workflows", &["id"], &row)?;
    Ok(workflow.state.steps.take_changes())
}

fn lock_query(tx: &dyn Transaction) -> String {
    [select!(StoredWorkflow, "FROM workflows WHERE id = $1"), tx.for_update()].join(" ")
}

/// Locks a workflow ahead of the next statement, and in its round trip. [`lock`] then reads it.
pub(crate) fn prefetch_lock(tx: &mut dyn Transaction, id: &WorkflowId) -> Result<(), DbError> {
    tx.prefetch(&lock_query(tx), params![id])
}

/// Reads a workflow of any owner, and locks it until the commit. `earlier` supplies what [`WorkflowRow::unload`] has left of it.
pub(crate) fn lock(
    tx: &mut dyn Transaction,
    vault: &Vault,
    id: &WorkflowId,
    earlier: impl FnOnce() -> Option<Loaded>,
) -> Result<Option<WorkflowRow>, DbError> {
    let found = tx.query_opt::<StoredWorkflow>(&lock_query(tx), params![id])?;
    found.map(|row| row.open(tx, vault, earlier())).transpose()
}

/// Reads a workflow without a lock. Only a read transaction is sure to see all parts of a large state at the same moment.
pub(crate) fn find(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    id: &WorkflowId,
) -> Result<Option<WorkflowRow>, DbError> {
    let found = tx.query_opt::<StoredWorkflow>(
        select!(StoredWorkflow, "FROM workflows WHERE id = $1 AND owner = $2"),
        params![id, owner],
    )?;
    found.map(|row| row.open(tx, vault, None)).transpose()
}

/// Finds a workflow's document without reading its state.
pub(crate) fn document_hash(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &WorkflowId,
) -> Result<Option<String>, DbError> {
    let sql = "SELECT document_hash FROM workflows WHERE id = $1 AND owner = $2";
    tx.query_opt(sql, params![id, owner])
}

fn key_query() -> &'static str {
    select!(KeyedWorkflow, "FROM workflows WHERE owner = $1 AND idempotency_key = $2")
}

/// Lets [`find_by_key`] share the next round trip.
pub(crate) fn prefetch_by_key(tx: &mut dyn Transaction, owner: &TenantId, key: &str) -> Result<(), DbError> {
    tx.prefetch(key_query(), params![owner, key])
}

pub(crate) fn find_by_key(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    key: &str,
) -> Result<Option<KeyedWorkflow>, DbError> {
    tx.query_opt(key_query(), params![owner, key])
}

/// Lets [`find_by_callback`] find a workflow.
pub(crate) fn set_callback_prefix(
    tx: &mut dyn Transaction,
    id: &WorkflowId,
    prefix: &KeyPrefix,
) -> Result<(), DbError> {
    let sql = "UPDATE workflows SET callback_prefix = $2 WHERE id = $1 AND callback_prefix IS NULL";
    tx.send(sql, params![id, prefix])
}

/// The workflow whose callback URLs have this prefix. The items of a deleted workflow may still have it too, but are older.
pub(crate) fn find_by_callback(tx: &mut dyn Transaction, prefix: &str) -> Result<Option<WorkflowId>, DbError> {
    let found: Vec<WorkflowId> = tx.query_as("SELECT id FROM workflows WHERE callback_prefix = $1", params![prefix])?;
    Ok(found.into_iter().max())
}

pub(crate) fn append_log(tx: &mut dyn Transaction, entry: &NewLogEntry<'_>) -> Result<(), DbError> {
    tx.insert("workflow_log", entry)
}

/// The latest entries of a workflow's log, oldest first.
pub(crate) fn log(tx: &mut dyn Transaction, vault: &Vault, id: &WorkflowId) -> Result<Vec<LogEntry>, DbError> {
    let sql = select!(LogEntry, "FROM workflow_log WHERE workflow_id = $1 ORDER BY number DESC LIMIT {LOG_MAX}");
    let open = |mut entry: LogEntry| {
        let stored = entry.details.map(StoredPayload::from_column);
        entry.details = stored.map(|details| vault.open_payload(details)).transpose()?;
        Ok(entry)
    };
    tx.query_as(sql, params![id])?.into_iter().rev().map(open).collect()
}
