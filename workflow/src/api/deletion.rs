//! `DELETE /workflows/{id}` and `POST /workflows/erase`

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use db::Transaction;
use error::Error;
use service::http::{ApiError, Json, Path, Warnings, detached};
use workflow_api::WorkflowId;
use workflow_api::privacy::{DeletedWorkflow, EraseRequest, Erased};

use super::app::{App, AppState, JsonResult, Owner, no_workflow};
use crate::model::keys::key;
use crate::store::deletion::{self, BATCH, Cause};
use crate::store::privacy::{self, Person};

/// Most running workflows that the response of an erasure names.
const RUNNING_IDS_MAX: usize = 1_000;

pub(super) async fn delete(
    State(app): AppState,
    Owner(owner): Owner,
    Path(id): Path<WorkflowId>,
) -> JsonResult<DeletedWorkflow> {
    let deleted = app.write(move |_, tx, _| {
        let workflow = deletion::lock(tx, &owner, &id)?.ok_or_else(|| no_workflow(&id))?;
        if let Some(root) = &workflow.root_id {
            let issue = format!("it is part of workflow {root}, and is deleted only with it");
            return Err(Error::conflict(issue));
        }
        if !workflow.status.has_ended() {
            let status = workflow.status;
            let issue = format!("it is {status}; only a workflow that has ended can be deleted, so cancel it or wait");
            return Err(Error::conflict(issue));
        }
        deletion::delete_roots(tx, &[workflow], Cause::Request)?;
        let (owner, deleted) = (owner.clone(), id.clone());
        tx.on_commit(move || tracing::info!(%owner, workflow = %deleted, "a workflow was deleted"));
        Ok(id.clone())
    });
    let deleted = deleted.await?;
    delete_descendants(&app, Cause::Request).await?;
    Ok(Json(DeletedWorkflow { deleted }))
}

/// Deletes the items and child workflows of deleted workflows. If the request ends early, the sweep does the rest.
pub(super) async fn delete_descendants(app: &App, cause: Cause) -> Result<(), ApiError> {
    while app.write(move |_, tx, _| Ok(deletion::delete_descendants(tx, cause)?)).await? {}
    Ok(())
}

pub(super) async fn erase(
    State(app): AppState,
    Owner(owner): Owner,
    warnings: Warnings,
    Json(body): Json<EraseRequest>,
) -> JsonResult<Erased> {
    let data_subject = key("data_subject", &body.data_subject)?;
    let erasure = Erasure { person: Person { owner, data_subject }, is_dry_run: body.dry_run };
    let erased = detached(erasure.run(app)).await?;
    if erased.running > 0 {
        warnings.add(format!(
            "the workflows that have not ended ({}) keep the person's data; cancel them or wait, and repeat the request",
            erased.running
        ));
    }
    Ok(Json(erased))
}

#[derive(Debug, Clone)]
struct Erasure {
    person: Person,
    is_dry_run: bool,
}

/// The roots of the workflows about a person.
#[derive(Debug, Default)]
struct Roots {
    ended: BTreeSet<WorkflowId>,
    running: BTreeSet<WorkflowId>,
}

impl Erasure {
    async fn run(self, app: Arc<App>) -> Result<Erased, ApiError> {
        let mut roots = Roots::default();
        let events = self.erase_all(&app, &mut roots).await;
        let erased = if self.is_dry_run { 0 } else { roots.ended.len() };
        let events = events.map_err(|cause| {
            if self.is_dry_run {
                return cause;
            }
            let detail = format!(
                "{erased} workflows were erased, but data may remain; repeat the request. The cause: {}",
                cause.detail
            );
            ApiError::outcome_unknown(detail).retry_after_sec(1)
        })?;
        let running: Vec<WorkflowId> = roots.running.difference(&roots.ended).cloned().collect();
        if !self.is_dry_run {
            // The log outlives the erasure, so it does not name the person.
            tracing::info!(owner = %self.person.owner, erased, events, "a person's data was erased");
        }
        Ok(Erased {
            matched: roots.ended.len() + running.len(),
            erased,
            running: running.len(),
            running_ids: running.into_iter().take(RUNNING_IDS_MAX).collect(),
            events,
        })
    }

    /// Erases in several transactions, and then removes the traces from the database's files. Returns the number of events.
    async fn erase_all(&self, app: &App, roots: &mut Roots) -> Result<usize, ApiError> {
        let person = self.person.clone();
        let events = app.read(move |_, tx| Ok(privacy::count_events(tx, &person)?)).await?;
        // Events are deleted first, so that none can trigger a workflow that the search below would miss.
        let mut has_events = !self.is_dry_run;
        while has_events {
            let person = self.person.clone();
            let deleted = app.write(move |_, tx, _| Ok(privacy::delete_events(tx, &person, BATCH)?));
            has_events = deleted.await? == BATCH;
        }
        let mut next = Some(WorkflowId::new(""));
        while let Some(after) = next {
            let erasure = self.clone();
            let (batch, last) = app.write(move |_, tx, _| erasure.erase_batch(tx, &after)).await?;
            roots.ended.extend(batch.ended);
            roots.running.extend(batch.running);
            next = last;
        }
        if !self.is_dry_run {
            delete_descendants(app, Cause::Erasure).await?;
            app.store.db.scrub().await.map_err(Error::from)?;
        }
        Ok(events)
    }

    /// Erases the trees of a batch of workflows: a parent holds the input and result of its child. Also returns the id after which the next
    /// batch starts.
    fn erase_batch(&self, tx: &mut dyn Transaction, after: &str) -> error::Result<(Roots, Option<WorkflowId>)> {
        let person_workflows = privacy::person_workflows(tx, &self.person, after, BATCH)?;
        let last = person_workflows.get(BATCH - 1).map(|last| last.id.clone());
        let ids = person_workflows.into_iter().map(|found| found.root_id.unwrap_or(found.id));
        let (mut roots, mut ended) = (Roots::default(), Vec::new());
        for id in ids.collect::<BTreeSet<_>>() {
            match deletion::lock(tx, &self.person.owner, &id)? {
                Some(root) if root.status.has_ended() => ended.push(root),
                Some(root) => _ = roots.running.insert(root.id),
                None => {}
            }
        }
        if !self.is_dry_run {
            deletion::delete_roots(tx, &ended, Cause::Erasure)?;
        }
        roots.ended.extend(ended.into_iter().map(|root| root.id));
        Ok((roots, last))
    }
}
