//! The links between parents and children, the scopes of items, and the outcomes of children.

use db::{DbError, Transaction, params};
use db_service::vault::{StoredJson, Vault};
use expr::Json;
use serde::Deserialize;
use workflow_api::children::ItemSummary;
use workflow_api::{StepId, WorkflowId, WorkflowStatus};

use crate::model::children::messages::ParentLink;
use crate::model::children::scope::Scope;

/// The children of one run of a step.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Siblings<'a> {
    pub(crate) parent: &'a WorkflowId,
    pub(crate) step: &'a StepId,
    pub(crate) run: u32,
}

/// Selects items for a list.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ItemFilter {
    pub(crate) status: Option<WorkflowStatus>,
    pub(crate) only_deciding: bool,
    /// The lowest index.
    pub(crate) from: usize,
    pub(crate) limit: usize,
}

/// Fills in the columns by which a new child is found.
pub(crate) fn link(tx: &mut dyn Transaction, child: &WorkflowId, link: &ParentLink) -> Result<(), DbError> {
    tx.send(
        "UPDATE workflows SET parent_id = $2, parent_step = $3, parent_run = $4, item = $5, root_id = $6 WHERE id = $1",
        params![child, link.workflow, link.step_id, link.run, link.index, link.root],
    )
}

pub(crate) fn insert_scope(
    tx: &mut dyn Transaction,
    vault: &Vault,
    parent: &WorkflowId,
    step: usize,
    run: u32,
    scope: &Scope,
) -> Result<(), DbError> {
    tx.send(
        "INSERT INTO workflow_scopes (workflow_id, step, run, scope) VALUES ($1, $2, $3, $4)",
        params![parent, step, run, vault.seal_json(scope)?],
    )
}

pub(crate) fn scope(tx: &mut dyn Transaction, vault: &Vault, link: &ParentLink) -> Result<Scope, DbError> {
    let sql = "SELECT scope FROM workflow_scopes WHERE workflow_id = $1 AND step = $2 AND run = $3";
    vault.open_json(tx.query_one(sql, params![link.workflow, link.step, link.run])?)
}

pub(crate) fn put_outcome(
    tx: &mut dyn Transaction,
    vault: &Vault,
    child: &WorkflowId,
    result: &Json,
    reason: &Option<String>,
) -> Result<(), DbError> {
    tx.send(
        "INSERT INTO workflow_outcomes (workflow_id, result, reason) VALUES ($1, $2, $3)
         ON CONFLICT (workflow_id) DO UPDATE SET result = excluded.result, reason = excluded.reason",
        params![child, vault.seal_json(result)?, vault.seal_json(reason)?],
    )
}

impl Siblings<'_> {
    /// The results in the order of the list. All children must have ended.
    pub(crate) fn results(self, tx: &mut dyn Transaction, vault: &Vault) -> Result<Vec<Json>, DbError> {
        let results: Vec<StoredJson<Json>> = tx.query_as(
            "SELECT result FROM workflows JOIN workflow_outcomes ON workflow_id = id
             WHERE parent_id = $1 AND parent_step = $2 AND parent_run = $3 ORDER BY item",
            params![self.parent, self.step, self.run],
        )?;
        results.into_iter().map(|result| vault.open_json(result)).collect()
    }

    pub(crate) fn items(
        self,
        tx: &mut dyn Transaction,
        vault: &Vault,
        filter: ItemFilter,
    ) -> Result<Vec<ItemSummary>, DbError> {
        #[derive(Deserialize)]
        struct Row {
            id: WorkflowId,
            item: usize,
            status: WorkflowStatus,
            needs_decision: bool,
            reason: Option<StoredJson<Option<String>>>,
            warning: Option<String>,
        }
        let status = filter.status.map_or("", WorkflowStatus::name);
        let (only_deciding, from, limit) = (filter.only_deciding, filter.from, filter.limit);
        let rows: Vec<Row> = tx.query_as(
            "SELECT id, item, status, needs_decision, reason, warning
             FROM workflows LEFT JOIN workflow_outcomes ON workflow_id = id AND ended_at IS NOT NULL
             WHERE parent_id = $1 AND parent_step = $2 AND parent_run = $3 AND item >= $4
                 AND ($5 = '' OR status = $5) AND needs_decision >= $6
             ORDER BY item LIMIT $7",
            params![self.parent, self.step, self.run, from, status, only_deciding, limit],
        )?;
        let summary = |row: Row| {
            Ok(ItemSummary {
                index: row.item,
                workflow_id: row.id,
                status: row.status,
                needs_decision: row.needs_decision,
                reason: row.reason.map(|reason| vault.open_json(reason)).transpose()?.flatten().or(row.warning),
            })
        };
        rows.into_iter().map(summary).collect()
    }
}
