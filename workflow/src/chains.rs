//! Bounds the workflows that cause one another.
//!
//! A [`Chain`] bounds its own length, but a loop in which each workflow starts two would still start a million. So the workflows
//! of all branches are counted in one row. Loops get a small budget; large batches without a loop get a large one.

use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::chain::{Chain, ChainTooLong};
use requests::stored::text;

use crate::engine::{Engine, missing};

/// Most workflows of a chain that start after a definition has occurred a second time.
const LOOPING_MAX: i64 = 200;
/// Most workflows below the first one's direct children. Those are not counted, because its document bounds them.
const DESCENDANTS_MAX: i64 = 10_000;
/// The counts of a chain are deleted when it has started nothing for this long. Its length stays bounded.
const IDLE_MS: i64 = 30 * 86_400_000;

/// Why a chain may not start another workflow.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChainLimit {
    #[error(transparent)]
    Length(#[from] ChainTooLong),
    #[error("the chain is too large: it has started {LOOPING_MAX} workflows in a loop, which is the limit")]
    Looping,
    #[error("the chain is too large: it has started {DESCENDANTS_MAX} workflows, which is the limit")]
    Descendants,
}

impl ChainLimit {
    /// Logs that a workflow was stopped, and returns the reason for users.
    pub(crate) fn report(&self, cause: &Chain, definition: &str) -> String {
        let origin = cause.origin().unwrap_or_default();
        tracing::warn!(definition, origin, "a workflow was not run: {self}");
        format!("{self}; it began with workflow {origin}")
    }
}

/// A workflow that is about to run because of `cause`.
pub(crate) struct Link<'a> {
    pub(crate) owner: &'a str,
    pub(crate) cause: &'a Chain,
    pub(crate) workflow: &'a str,
    pub(crate) definition: &'a str,
}

impl Link<'_> {
    /// Counts the workflow, and returns its own chain or the limit that forbids it.
    pub(crate) fn admit(&self, tx: &mut dyn Transaction, now: i64) -> Result<Result<Chain, ChainLimit>, DbError> {
        let chain = match self.cause.through_workflow(self.workflow, self.definition) {
            Ok(chain) => chain,
            Err(error) => return Ok(Err(error.into())),
        };
        let (is_descendant, has_loop) = (chain.depth() > 2, chain.has_loop());
        if !is_descendant && !has_loop {
            return Ok(Ok(chain));
        }
        let rows = tx.query(
            "INSERT INTO chains (owner, origin, descendants, looping, used_at) VALUES ($1, $2, $3, $4, $5)
             ON CONFLICT (owner, origin) DO UPDATE SET descendants = chains.descendants + excluded.descendants,
                 looping = chains.looping + excluded.looping, used_at = excluded.used_at
             RETURNING descendants, looping",
            &[
                self.owner.into(),
                chain.origin().unwrap_or_default().into(),
                is_descendant.into(),
                has_loop.into(),
                now.into(),
            ],
        )?;
        let counts = rows
            .first()
            .ok_or_else(|| DbError::Unexpected("a chain was not counted".to_owned()))?;
        Ok(if has_loop && counts.get::<i64>(1)? > LOOPING_MAX {
            Err(ChainLimit::Looping)
        } else if is_descendant && counts.get::<i64>(0)? > DESCENDANTS_MAX {
            Err(ChainLimit::Descendants)
        } else {
            Ok(chain)
        })
    }

    /// Like [`Self::admit`], for a request.
    ///
    /// # Errors
    /// [`Refusal::Invalid`] at a limit.
    pub(crate) fn admit_or_reject(&self, tx: &mut dyn Transaction, now: i64) -> Result<Chain, Refusal> {
        let admitted = self.admit(tx, now)?;
        admitted.map_err(|limit| Refusal::invalid("chain", limit.report(self.cause, self.definition)))
    }
}

/// Makes a workflow that is being retried the next link of `cause`. Otherwise a workflow that retries whatever fails would never
/// lengthen a chain. A person's retry has an empty cause, and so begins a new chain.
///
/// # Errors
/// [`Refusal::NotFound`], or [`Refusal::Invalid`] at a limit.
pub(crate) fn relink(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &str,
    id: &str,
    cause: &Chain,
    now: i64,
) -> Result<(), Refusal> {
    let mut workflow = engine.open(tx, id)?;
    if workflow.owner != owner {
        return Err(missing(id));
    }
    if cause.is_empty() {
        tx.execute(
            "DELETE FROM chains WHERE owner = $1 AND origin = $2",
            &[owner.into(), id.into()],
        )?;
    }
    let link = Link {
        owner,
        cause,
        workflow: id,
        definition: &workflow.definition_id,
    };
    workflow.state.chain = link.admit_or_reject(tx, now)?;
    tx.execute(
        "UPDATE workflows SET state = $2 WHERE id = $1",
        &[id.into(), text(&workflow.state).into()],
    )?;
    Ok(())
}

/// Deletes the counts of chains that have come to rest.
pub(crate) fn delete_idle(tx: &mut dyn Transaction, now: i64) -> Result<(), DbError> {
    tx.execute("DELETE FROM chains WHERE used_at < $1", &[(now - IDLE_MS).into()])?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use jobs::Database;

    use super::*;
    use crate::tables::TABLES;

    #[tokio::test]
    async fn a_batch_without_a_loop_has_the_large_budget() {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::sqlite(&dir.path().join("a.db"), TABLES).await.unwrap();
        let parent = Chain::default().through_workflow("first", "parent").unwrap();
        let child = parent.through_workflow("second", "child").unwrap();
        let admitted = db.write::<_, DbError>(move |tx| {
            let mut count = |owner: &str, cause: &Chain, definition: &str| {
                let link = Link {
                    owner,
                    cause,
                    workflow: "next",
                    definition,
                };
                let tries = 0..=DESCENDANTS_MAX;
                tries.take_while(|_| link.admit(tx, 1).unwrap().is_ok()).count() as i64
            };
            Ok([
                count("a", &child, "grandchild"),
                count("a", &parent, "child"),
                count("b", &child, "parent"),
            ])
        });
        assert_eq!(
            admitted.await.unwrap(),
            [DESCENDANTS_MAX, DESCENDANTS_MAX + 1, LOOPING_MAX]
        );
    }
}
