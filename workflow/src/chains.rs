//! Bounds the workflows that cause one another.
//!
//! A [`Chain`] bounds its own length, but a loop in which each workflow starts two would still start a million. So the workflows
//! of all branches are counted in one row. Loops get a small budget; large batches without a loop get a large one.
//!
//! A recurring job, which waits and then starts itself again, is no runaway loop. So a workflow that has run long enough may hand its
//! place to one successor, which is not counted. Further successors are, and so the number of such jobs stays bounded.

use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::chain::{Chain, ChainTooLong};
use requests::stored::text;

use crate::engine::{Engine, missing};

/// Most workflows of a chain that start after a definition has occurred a second time.
const LOOPING_MAX: i64 = 200;
/// Most workflows below the first one's direct children. Those are not counted, because its document bounds them.
const DESCENDANTS_MAX: i64 = 10_000;
/// How long a workflow must have run to hand its place on.
const RECURRING_MIN_MS: i64 = 60_000;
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
        if self.takes_over(tx, now)? {
            return Ok(Ok(self.cause.replacing_last(self.workflow)));
        }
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

    /// Whether the workflow is the one successor of a recurring job. If so, that job can have no other.
    fn takes_over(&self, tx: &mut dyn Transaction, now: i64) -> Result<bool, DbError> {
        let Some(predecessor) = self.cause.last_of(self.definition) else {
            return Ok(false);
        };
        let handed_on = tx.execute(
            "UPDATE workflows SET has_successor = 1
             WHERE id = $1 AND owner = $2 AND has_successor = 0 AND coalesce(ended_at, $3) - started_at >= $4",
            &[
                predecessor.into(),
                self.owner.into(),
                now.into(),
                RECURRING_MIN_MS.into(),
            ],
        )?;
        Ok(handed_on > 0)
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
    use expr::Json;
    use jobs::Database;
    use serde_json::json;

    use super::*;
    use crate::definitions;
    use crate::starts::Start;
    use crate::tables::TABLES;

    /// Every `period_ms`, each workflow starts `successors` of its own definition. Returns how many start in each round.
    async fn rounds(count: i64, period_ms: i64, successors: usize) -> Vec<usize> {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::sqlite(&dir.path().join("a.db"), TABLES).await.unwrap();
        let sizes = db.write::<_, Refusal>(move |tx| {
            let document = json!({ "id": "job", "steps": [{ "id": "a", "type": "wait", "for": "1d" }] });
            let (engine, hash) = (Engine::default(), definitions::keep(tx, &document.into(), 1)?);
            let (mut causes, mut sizes) = (vec![Chain::default()], Vec::new());
            for round in 1..=count {
                let mut started = Vec::new();
                for (number, cause) in causes.into_iter().enumerate() {
                    let start = Start {
                        id: "job".to_owned(),
                        version: "1".to_owned(),
                        document_hash: hash.clone(),
                        input: Json::Null,
                        key: format!("{round}.{number}"),
                        body_hash: String::new(),
                        follows: false,
                        cause,
                    };
                    match start.start(&engine, tx, "a", round * period_ms) {
                        Ok(receipt) => started.extend(receipt.state.map(|state| state.chain)),
                        Err(Refusal::Invalid { .. }) => {}
                        Err(error) => return Err(error),
                    }
                }
                sizes.push(started.len());
                causes = started.into_iter().flat_map(|chain| vec![chain; successors]).collect();
            }
            Ok(sizes)
        });
        sizes.await.unwrap()
    }

    #[tokio::test]
    async fn a_recurring_job_goes_on_but_cannot_multiply() {
        assert_eq!(rounds(250, RECURRING_MIN_MS, 1).await, [1; 250]);
        assert_eq!(rounds(30, RECURRING_MIN_MS - 1, 1).await.iter().sum::<usize>(), 20);
        assert_eq!(rounds(11, RECURRING_MIN_MS, 2).await[7..], [128, 201, 201, 201]);
    }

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
