//! Stores a new workflow and begins it, at most once per key.

use expr::Json;
use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::chain::Chain;
use requests::stored::text;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::chains::Link;
use crate::core::event::Event;
use crate::core::state::State;
use crate::engine::Engine;

/// Longest input, in bytes.
pub(crate) const INPUT_MAX: usize = 256 * 1024;

/// A workflow that is to be started.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Start {
    pub(crate) id: String,
    pub(crate) version: String,
    pub(crate) document_hash: String,
    pub(crate) input: Json,
    pub(crate) key: String,
    /// Detects reuse of the key with a different body.
    pub(crate) body_hash: String,
    /// Whether the end of another workflow triggers this one.
    pub(crate) follows: bool,
    /// What led to this start.
    #[serde(default)]
    pub(crate) cause: Chain,
}

/// A workflow that has started.
#[derive(Debug)]
pub(crate) struct StartReceipt {
    pub(crate) id: String,
    pub(crate) status: String,
    /// `None` if the workflow was started earlier under the same key.
    pub(crate) state: Option<State>,
}

/// A workflow that was started earlier under the same key.
pub(crate) struct Existing {
    pub(crate) receipt: StartReceipt,
    pub(crate) body_hash: String,
}

/// The workflow that was started under a key.
pub(crate) fn find(tx: &mut dyn Transaction, owner: &str, key: &str) -> Result<Option<Existing>, DbError> {
    let rows = tx.query(
        "SELECT id, status, body_hash FROM workflows WHERE owner = $1 AND idempotency_key = $2",
        &[owner.into(), key.into()],
    )?;
    let Some(row) = rows.first() else { return Ok(None) };
    Ok(Some(Existing {
        receipt: StartReceipt {
            id: row.get(0)?,
            status: row.get(1)?,
            state: None,
        },
        body_hash: row.get(2)?,
    }))
}

impl Start {
    /// Stores the workflow and begins it, unless its key has been used.
    ///
    /// # Errors
    /// [`Refusal::OtherBody`], or [`Refusal::Invalid`] if its chain has reached a limit.
    pub(crate) fn start(
        self,
        engine: &Engine,
        tx: &mut dyn Transaction,
        owner: &str,
        now: i64,
    ) -> Result<StartReceipt, Refusal> {
        if let Some(Existing { receipt, body_hash }) = find(tx, owner, &self.key)? {
            if body_hash != self.body_hash {
                return Err(Refusal::OtherBody(format!("workflow {}", receipt.id)));
            }
            return Ok(receipt);
        }
        let mut state = self.new_state(engine, tx)?;
        state.chain = self.link(owner, &state.id).admit_or_reject(tx, now)?;
        self.insert(tx, owner, &state, now)?;
        let state = engine.open(tx, &state.id)?.happen(tx, [Event::Begun], now)?.state;
        Ok(StartReceipt {
            id: state.id.clone(),
            status: state.status.name().to_owned(),
            state: Some(state),
        })
    }

    /// The state of the workflow before it begins, with a new id.
    pub(crate) fn new_state(&self, engine: &Engine, tx: &mut dyn Transaction) -> Result<State, Refusal> {
        let definition = engine.definition(tx, &self.document_hash)?;
        let mut state = State::new(&Uuid::now_v7().to_string(), &definition, self.input.clone());
        state.follows = self.follows;
        Ok(state)
    }

    pub(crate) fn link<'a>(&'a self, owner: &'a str, workflow: &'a str) -> Link<'a> {
        Link {
            owner,
            cause: &self.cause,
            workflow,
            definition: &self.id,
        }
    }

    pub(crate) fn insert(&self, tx: &mut dyn Transaction, owner: &str, state: &State, now: i64) -> Result<(), DbError> {
        tx.execute(
            "INSERT INTO workflows (id, owner, idempotency_key, body_hash, definition_id, version, document_hash, status,
                 needs_decision, is_waiting, started_at, progressed_at, ended_at, log_length, state)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, 0, 0, $9, $9, $10, 0, $11)",
            &[
                (&state.id).into(),
                owner.into(),
                (&self.key).into(),
                (&self.body_hash).into(),
                (&self.id).into(),
                (&self.version).into(),
                (&self.document_hash).into(),
                state.status.name().into(),
                now.into(),
                state.ended_at.into(),
                text(state).into(),
            ],
        )?;
        Ok(())
    }
}
