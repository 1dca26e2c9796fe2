//! `GET /workflows/approvals`: the human tasks that wait for a decision.

use api_common::TenantId;
use db::Transaction;
use error::Result;
use service::auth::Principal;
use service::http::{Json, Query, Warnings};
use workflow_api::approvals::{APPROVALS_MAX, Approval, ApprovalList, ApprovalQuery};
use workflow_document::size::memory_bytes;

use super::app::{AppState, JsonResult};
use super::manual_actions::right_to_decide;
use super::paging::{Cursor, page_size};
use super::workflows::load;
use crate::engine::{self, Engine};
use crate::model::approval::human_task;
use crate::store::approvals;

/// A page ends once the inputs and results that were read for it take this much memory, in bytes.
const PAGE_BYTES: usize = 2 * 1024 * 1024;

/// Only staff may list tasks. A workflow does not record which customer it is for, and its id is enough to decide it.
pub(super) async fn list(
    app: AppState,
    principal: Principal,
    warnings: Warnings,
    Query(query): Query<ApprovalQuery>,
) -> JsonResult<ApprovalList> {
    let limit = page_size(query.limit, APPROVALS_MAX, APPROVALS_MAX)?;
    let after = Cursor::read(query.after)?;
    // The sweep reads the backlog too, but this request may come first.
    if app.read(|_, tx| Ok(!approvals::backlog(tx)?.is_empty())).await? {
        let has_more = app.write(|engine, tx, now| Ok(engine::approvals::read_backlog(engine, tx, now)?));
        if has_more.await? {
            warnings.add("tasks from before the upgrade are still being added to this list; repeat the request");
        }
    }
    let list = app.read(move |engine, tx| page(engine, tx, &principal, &after, limit));
    list.await.map(Json)
}

fn page(
    engine: &Engine,
    tx: &mut dyn Transaction,
    principal: &Principal,
    after: &Cursor,
    limit: usize,
) -> Result<ApprovalList> {
    let owner = TenantId::new(&principal.tenant);
    let waiting = approvals::oldest(tx, &owner, (after.at, &after.id, &after.name), limit + 1)?;
    let (mut items, mut bytes, mut read) = (Vec::new(), 0, 0);
    for approval in waiting.iter().take(limit) {
        if bytes > PAGE_BYTES {
            break;
        }
        read += 1;
        let (row, definition) = load(engine, tx, &owner, &approval.workflow_id)?;
        let step = definition.step(&approval.step);
        let Some((step, task)) = step.and_then(|step| Some((step, human_task(&definition, &row.state, step)?))) else {
            continue;
        };
        let (input, item) = engine.input_and_item(tx, &row.state)?;
        let results = row.state.steps.iter().map(|step| &step.result);
        bytes += results.chain([&input]).chain(&item).map(memory_bytes).sum::<usize>();
        items.push(Approval {
            workflow_id: approval.workflow_id.clone(),
            step: approval.step.clone(),
            definition: row.definition_id,
            business_key: row.state.keys.business_key,
            parent: approval.parent(),
            task,
            may_decide: principal.may(right_to_decide(&definition.steps[step].kind)),
            input,
            item,
            since: approval.since,
            expires_at: approval.expires_at,
        });
    }
    let last = waiting[..read].last().filter(|_| read < waiting.len());
    Ok(ApprovalList {
        count: items.len(),
        total: approvals::count(tx, &owner)?,
        items,
        next: last.map(|last| Cursor::new(last.since, &last.workflow_id, &last.step).to_string()),
    })
}
