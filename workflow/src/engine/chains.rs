//! Bounds the workflows that cause one another.
//!
//! A [`Chain`] bounds its own length, but a loop in which each workflow starts two would still start a million. So the workflows
//! of all branches are counted in one row. Loops get a small budget; large batches without a loop get a large one.
//!
//! A recurring job, which waits and then starts itself again, is no runaway loop. So one successor of a workflow that has run long enough
//! replaces it in the chain, and is not counted. Further successors are counted, so the number of such jobs stays bounded.

use std::time::Duration;

use api_common::TenantId;
use api_common::chain::{Chain, ChainTooLong};
use clock::Timestamp;
use db::{DbError, Transaction};
use error::{Error, Result};

use crate::store::chains::{self, Counts};
use crate::store::workflows::WorkflowRow;

/// Most workflows of a chain that start after a definition has occurred a second time.
const LOOPING_MAX: i64 = 200;
/// Most workflows below the first one's direct children. Those are not counted, because its document bounds them.
const DESCENDANTS_MAX: i64 = 10_000;
/// Most items and child workflows below one workflow, at all depths. They are stored, and deleted, together.
const TREE_MAX: i64 = 50_000;
/// How long a workflow must have run before a successor may replace it in its chain.
const RECURRING_MIN: Duration = Duration::from_mins(1);

/// Why a chain may not start another workflow.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ChainLimit {
    #[error(transparent)]
    Length(#[from] ChainTooLong),
    #[error("the chain is too large: it has started {LOOPING_MAX} workflows in a loop, which is the limit")]
    Looping,
    #[error("the chain is too large: it has started {DESCENDANTS_MAX} workflows, which is the limit")]
    Descendants,
    #[error("its workflow would have more than {TREE_MAX} items and child workflows in all, which is the limit")]
    Tree,
}

impl ChainLimit {
    /// Logs that a workflow was stopped, and returns the reason for users.
    pub(super) fn report(&self, cause: &Chain, definition: &str) -> String {
        let origin = cause.origin().unwrap_or_default();
        tracing::warn!(definition, origin, "a workflow was not run: {self}");
        self.reason(cause)
    }

    pub(super) fn reason(&self, cause: &Chain) -> String {
        format!("{self}; it began with workflow {}", cause.origin().unwrap_or_default())
    }
}

/// A workflow that is about to run because of `cause`.
pub(super) struct Link<'a> {
    pub(super) owner: &'a TenantId,
    pub(super) cause: &'a Chain,
    pub(super) workflow: &'a str,
    pub(super) definition: &'a str,
}

impl Link<'_> {
    /// Counts the workflow, and returns its own chain or the limit that forbids it.
    pub(super) fn admit(&self, tx: &mut dyn Transaction, now: Timestamp) -> Result<Result<Chain, ChainLimit>, DbError> {
        if self.is_recurrence(tx, now)? {
            return Ok(Ok(self.cause.replacing_last(self.workflow)));
        }
        self.extend_chain(tx, now)
    }

    /// Like [`Self::admit`], for a child below `root`. It never takes its parent's place, because the parent waits for it.
    pub(super) fn admit_child(
        &self,
        tx: &mut dyn Transaction,
        root: &str,
        now: Timestamp,
    ) -> Result<Result<Chain, ChainLimit>, DbError> {
        match grow_tree(tx, self.owner, root, 1, now)? {
            Ok(()) => self.extend_chain(tx, now),
            Err(limit) => Ok(Err(limit)),
        }
    }

    fn extend_chain(&self, tx: &mut dyn Transaction, now: Timestamp) -> Result<Result<Chain, ChainLimit>, DbError> {
        let chain = match self.cause.through_workflow(self.workflow, self.definition) {
            Ok(chain) => chain,
            Err(error) => return Ok(Err(error.into())),
        };
        let (is_descendant, has_loop) = (chain.depth() > 2, chain.has_loop());
        if !is_descendant && !has_loop {
            return Ok(Ok(chain));
        }
        let added = Counts { descendants: is_descendant.into(), looping: has_loop.into() };
        let counts = chains::add(tx, self.owner, chain.origin().unwrap_or_default(), &added, now)?;
        Ok(if has_loop && counts.looping > LOOPING_MAX {
            Err(ChainLimit::Looping)
        } else if is_descendant && counts.descendants > DESCENDANTS_MAX {
            Err(ChainLimit::Descendants)
        } else {
            Ok(chain)
        })
    }

    /// Whether the workflow is the one uncounted successor of a recurring job. If so, this call records it, and the job gets no other.
    fn is_recurrence(&self, tx: &mut dyn Transaction, now: Timestamp) -> Result<bool, DbError> {
        let Some(predecessor) = self.cause.last_of(self.definition) else {
            return Ok(false);
        };
        chains::claim_successor(tx, self.owner, predecessor, RECURRING_MIN, now)
    }

    /// Like [`Self::admit`], for a request: a limit is an error.
    pub(super) fn admit_or_reject(&self, tx: &mut dyn Transaction, now: Timestamp) -> Result<Chain> {
        let admitted = self.admit(tx, now)?;
        admitted.map_err(|limit| Error::invalid("chain", limit.report(self.cause, self.definition)))
    }
}

/// Counts further items or child workflows below `root`, unless they exceed the limit.
pub(super) fn grow_tree(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    root: &str,
    count: usize,
    now: Timestamp,
) -> Result<Result<(), ChainLimit>, DbError> {
    let (origin, count) = (chains::tree_origin(root), i64::try_from(count).unwrap_or(TREE_MAX + 1));
    let mut add = |descendants| chains::add(tx, owner, &origin, &Counts { descendants, looping: 0 }, now);
    if add(count)?.descendants <= TREE_MAX {
        return Ok(Ok(()));
    }
    add(-count)?;
    Ok(Err(ChainLimit::Tree))
}

/// Makes a workflow that is being retried the next link of `cause`. Otherwise a workflow that retries whatever fails would never
/// lengthen a chain. A person's retry has an empty cause, and so begins a new chain.
pub(crate) fn relink(tx: &mut dyn Transaction, row: &mut WorkflowRow, cause: &Chain, now: Timestamp) -> Result<()> {
    // A child gets its chain from its parent, and runs again only with it.
    if row.state.parent.is_some() {
        return Ok(());
    }
    if cause.is_empty() {
        chains::reset(tx, &row.owner, &row.state.id)?;
    }
    let link = Link { owner: &row.owner, cause, workflow: &row.state.id, definition: &row.definition_id };
    row.state.chain = link.admit_or_reject(tx, now)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use db::Database;
    use serde_json::json;

    use super::*;
    use crate::engine::{Engine, start};
    use crate::model::start_request::StartRequest;
    use crate::store::{MIGRATIONS, workflows};

    /// Every `period`, each workflow starts `successors` of its own definition. Returns how many start in each round.
    async fn rounds(count: u32, period: Duration, successors: usize) -> Vec<usize> {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::sqlite(&dir.path().join("a.db"), MIGRATIONS).await.unwrap();
        let sizes = db.write::<_, Error>(move |tx| {
            let document = json!({ "id": "job", "steps": [{ "id": "a", "type": "wait", "for": "1d" }] });
            let (engine, owner) = (Engine::for_tests(), TenantId::new("a"));
            let (mut causes, mut sizes) = (vec![Chain::default()], Vec::new());
            for round in 1..=count {
                let mut chains = Vec::new();
                for (number, cause) in causes.into_iter().enumerate() {
                    let request = StartRequest::new((&document).into(), format!("{round}.{number}"), cause)?;
                    match start::requested(&engine, tx, &owner, &request, Timestamp::EPOCH + period * round) {
                        Ok((started, _)) => chains.push(
                            workflows::find(tx, &engine.vault, &owner, &started.workflow_id)?.unwrap().state.chain,
                        ),
                        Err(error) => assert_eq!(error.field(), Some("chain"), "{error}"),
                    }
                }
                sizes.push(chains.len());
                causes = chains.into_iter().flat_map(|chain| vec![chain; successors]).collect();
            }
            Ok(sizes)
        });
        sizes.await.unwrap()
    }

    #[tokio::test]
    async fn a_recurring_job_goes_on_but_cannot_multiply() {
        assert_eq!(rounds(250, RECURRING_MIN, 1).await, [1; 250]);
        assert_eq!(rounds(30, RECURRING_MIN - Duration::from_millis(1), 1).await.iter().sum::<usize>(), 20);
        assert_eq!(rounds(11, RECURRING_MIN, 2).await[7..], [128, 201, 201, 201]);
    }

    #[tokio::test]
    async fn a_batch_without_a_loop_has_the_large_budget() {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::sqlite(&dir.path().join("a.db"), MIGRATIONS).await.unwrap();
        let parent = Chain::default().through_workflow("first", "parent").unwrap();
        let child = parent.through_workflow("second", "child").unwrap();
        let admitted = db.write::<_, DbError>(move |tx| {
            let mut count = |owner: &str, cause: &Chain, definition: &str| {
                let link = Link { owner: &owner.into(), cause, workflow: "next", definition };
                let tries = 0..=DESCENDANTS_MAX;
                tries.take_while(|_| link.admit(tx, Timestamp::EPOCH).unwrap().is_ok()).count() as i64
            };
            Ok([count("a", &child, "grandchild"), count("a", &parent, "child"), count("b", &child, "parent")])
        });
        assert_eq!(admitted.await.unwrap(), [DESCENDANTS_MAX, DESCENDANTS_MAX + 1, LOOPING_MAX]);
    }
}
