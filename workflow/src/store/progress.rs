//! The outbox of starts and steps that are still to be published.

use api_common::TenantId;
use db::{DbError, Transaction, params};
use db_service::vault::{StoredJson, Vault};
use serde::Deserialize;
use workflow_api::WorkflowId;
use workflow_api::progress::ProgressEvent;

use crate::model::services::{ConfiguredServices, DISTRIBUTOR};

/// Most rows that one transaction takes.
pub(crate) const TAKEN_MAX: usize = 1_000;

/// The events of one transition. `number` is the length of the workflow's log after it.
#[derive(Debug)]
pub(crate) struct NewProgress<'a> {
    pub(crate) workflow_id: &'a WorkflowId,
    pub(crate) number: i64,
    pub(crate) owner: &'a TenantId,
    pub(crate) events: Vec<ProgressEvent>,
}

/// Stores the events, unless their owner has no distributor.
pub(crate) fn insert(
    tx: &mut dyn Transaction,
    vault: &Vault,
    configured: &ConfiguredServices,
    new: &NewProgress<'_>,
) -> Result<(), DbError> {
    let (events, is_configured) = (vault.seal_json(&new.events)?, configured.get(DISTRIBUTOR).is_some());
    tx.send(
        "INSERT INTO progress_outbox (workflow_id, number, owner, events)
         SELECT CAST($1 AS TEXT), CAST($2 AS BIGINT), CAST($3 AS TEXT), CAST($4 AS TEXT)
         WHERE CAST($5 AS BIGINT) = 1 OR EXISTS (SELECT 1 FROM services WHERE owner = $3 AND name = $6)",
        params![
            new.workflow_id,
            new.number,
            new.owner,
            events,
            is_configured,
            DISTRIBUTOR
        ],
    )
}

pub(crate) fn is_empty(tx: &mut dyn Transaction) -> Result<bool, DbError> {
    Ok(tx.query("SELECT 1 FROM progress_outbox LIMIT 1", &[])?.is_empty())
}

#[derive(Debug, Deserialize)]
pub(crate) struct TakenProgress {
    pub(crate) owner: TenantId,
    pub(crate) events: StoredJson<Vec<ProgressEvent>>,
}

/// Deletes and returns rows. Each goes to only one of several concurrent transactions.
pub(crate) fn take(tx: &mut dyn Transaction) -> Result<Vec<TakenProgress>, DbError> {
    let sql = format!(
        "DELETE FROM progress_outbox WHERE (workflow_id, number) IN (
             SELECT workflow_id, number FROM progress_outbox ORDER BY workflow_id, number LIMIT $1 {})
         RETURNING owner, events",
        tx.skip_locked()
    );
    tx.query_as(&sql, params![TAKEN_MAX])
}
