//! The list of workflows.
//!
//! A page is merged from a few index ranges, each of which is sorted by id. Only the rows of the page are read from the table.

use std::time::Duration;

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction, Value, params, to_value};
use serde::Deserialize;
use workflow_api::children::Parent;
use workflow_api::workflows::{ListQuery, WorkflowSummary};
use workflow_api::{DefinitionId, StatusFilter, StepId, WorkflowId, WorkflowStatus};

use super::planner::{prefer_indexes, workflows_by};

/// A workflow that does not wait by design is stuck if no step ends for this long.
pub(super) const STUCK_AFTER: Duration = Duration::from_mins(30);
/// The rows of the index `workflows_deciding`. An item that needs a decision makes its parent need one.
pub(super) const DECIDING: &str = "needs_decision = 1 AND item IS NULL";
/// The rows of the index `workflows_busy`. It has items too, because their parent only waits.
pub(super) const BUSY: &str = "ended_at IS NULL AND is_waiting = 0 AND needs_decision = 0";

#[derive(Deserialize)]
struct SummaryRow {
    id: WorkflowId,
    definition_id: DefinitionId,
    version: String,
    status: WorkflowStatus,
    needs_decision: bool,
    started_at: Timestamp,
    ended_at: Option<Timestamp>,
    business_key: Option<String>,
    parent_id: Option<WorkflowId>,
    parent_step: Option<StepId>,
    item: Option<usize>,
    warning: Option<String>,
}

impl From<SummaryRow> for WorkflowSummary {
    fn from(row: SummaryRow) -> Self {
        Self {
            workflow_id: row.id,
            definition: row.definition_id,
            version: row.version,
            status: row.status,
            needs_decision: row.needs_decision,
            started_at: row.started_at,
            completed_at: row.ended_at,
            business_key: row.business_key,
            parent: parent(row.parent_id, row.parent_step, row.item),
            warning: row.warning,
        }
    }
}

/// The parent that the columns `parent_id`, `parent_step` and `item` describe.
pub(super) fn parent(id: Option<WorkflowId>, step: Option<StepId>, index: Option<usize>) -> Option<Parent> {
    Some(Parent { workflow_id: id?, step: step?, index })
}

/// The newest workflows that match `query`. `status` and `limit` are its checked values.
pub(crate) fn workflows(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    query: &ListQuery,
    status: Option<StatusFilter>,
    limit: usize,
    now: Timestamp,
) -> Result<Vec<WorkflowSummary>, DbError> {
    let mut values = params![owner, limit].to_vec();
    // The index of children has no owner. The outer query checks it.
    let mut filters = vec![if query.parent.is_some() { "TRUE" } else { "owner = $1" }.to_owned()];
    for (test, value) in [
        ("definition_id =", query.definition.as_deref()),
        ("business_key =", query.business_key.as_deref()),
        ("parent_id =", query.parent.as_deref()),
        ("parent_step =", query.step.as_deref()),
        ("id <", query.after.as_deref()),
    ] {
        if let Some(value) = value {
            values.push(Value::from(value));
            filters.push(format!("{test} ${}", values.len()));
        }
    }
    if status == Some(StatusFilter::Stuck) {
        values.push(to_value(&(now - STUCK_AFTER))?);
    }
    let stalled = format!("{BUSY} AND progressed_at < ${}", values.len());
    let filters = filters.join(" AND ");
    let select = |(index, condition): (&str, String)| {
        let table = workflows_by(tx, index);
        format!(
            "SELECT id FROM (SELECT id FROM {table} WHERE {filters} AND {condition} ORDER BY id DESC LIMIT $2) AS part"
        )
    };
    let parts: Vec<String> = ranges(query, status, &stalled).into_iter().map(select).collect();
    let sql = format!(
        "SELECT {} FROM (SELECT id AS found FROM ({}) AS parts ORDER BY id DESC LIMIT $2) AS page
         CROSS JOIN workflows WHERE id = found AND owner || '' = $1 ORDER BY found DESC",
        db::columns::<SummaryRow>(),
        parts.join(" UNION ALL ")
    );
    prefer_indexes(tx)?;
    let rows: Vec<SummaryRow> = tx.query_as(&sql, &values)?;
    Ok(rows.into_iter().map(WorkflowSummary::from).collect())
}

/// The index and the condition of each range. No workflow is in two of them. The migration explains the conditions on `id`.
fn ranges(query: &ListQuery, status: Option<StatusFilter>, stalled: &str) -> Vec<(&'static str, String)> {
    let (index, condition) = if query.parent.is_some() {
        ("workflows_children", "TRUE")
    } else if query.business_key.is_some() {
        ("workflows_business_key", "item IS NULL")
    } else if query.definition.is_some() {
        ("workflows_definition", "item IS NULL AND length(id) > 0")
    } else {
        ("workflows_status", "item IS NULL AND id <> ''")
    };
    let by_status = |statuses: &[WorkflowStatus], condition: &str| {
        let range = |status: &WorkflowStatus| (index, format!("status = '{status}' AND {condition}"));
        statuses.iter().map(range).collect()
    };
    let open = [WorkflowStatus::Pending, WorkflowStatus::Running, WorkflowStatus::Compensating];
    let deciding = ("workflows_deciding", DECIDING.to_owned());
    match (status, query.parent.is_some()) {
        (None, _) => by_status(WorkflowStatus::ALL, condition),
        (Some(StatusFilter::Status(status)), _) => by_status(&[status], condition),
        (Some(StatusFilter::NeedsDecision), true) => by_status(&open, "needs_decision = 1"),
        (Some(StatusFilter::Stuck), true) => by_status(&open, &format!("(needs_decision = 1 OR ({stalled}))")),
        (Some(StatusFilter::NeedsDecision), false) => vec![deciding],
        (Some(StatusFilter::Stuck), false) => vec![deciding, ("workflows_busy", stalled.to_owned())],
    }
}
