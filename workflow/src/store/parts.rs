//! How a state is stored. A small one is the column `state` of its workflow.
//!
//! When it outgrows that, it is written to `workflow_parts` once, as the *base*. From then on, each step that changes is a part
//! that overrides the base, and the column has only the fields beside input and steps.
//!
//! A process may keep the parts that it has read or written. Each write has a random token, and the workflow's row has the sum
//! of the tokens of its parts. So a copy is current exactly if its sum is the same, whatever was rolled back or restored.

use std::collections::BTreeMap;

use db::{DbError, Transaction, params, select, to_value};
use db_service::vault::{StoredPayload, Vault};
use error::Error;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use workflow_api::WorkflowId;
use workflow_document::size::memory_bytes;

use crate::model::state::{Body, State, StepState};

/// Longest state that is stored whole, in bytes. Up to here, rewriting it is cheaper than another statement.
const WHOLE_MAX: usize = 4 * 1024;
/// The number of the base. The other parts have the numbers of their steps.
const BASE: i64 = -1;
/// Most parts in one statement. Each count is a prepared statement of its own.
const BATCH_MAX: usize = 8;
/// The approximate memory of a step without its result, in bytes.
const STEP_BYTES: usize = 1536;

/// The parts that a state in memory consists of. A state that is stored whole has none.
#[derive(Debug, Default)]
pub(crate) struct Parts {
    known: BTreeMap<i64, KnownPart>,
    /// The number of the latest write.
    version: i64,
    token_sum: i64,
    memory_bytes: usize,
}

#[derive(Debug, Default)]
struct KnownPart {
    token: i64,
    memory_bytes: usize,
}

/// The input and steps of a large state, and the parts that hold them.
#[derive(Debug, Default)]
pub(crate) struct Loaded {
    pub(super) body: Body,
    pub(super) parts: Parts,
}

/// One write of parts.
#[derive(Debug, Clone, Copy)]
struct Stamp {
    version: i64,
    token: i64,
}

#[derive(Deserialize)]
struct PartRow {
    number: i64,
    version: i64,
    token: i64,
    state: StoredPayload,
}

impl Parts {
    /// The value of the column `parts_sum`.
    pub(super) fn sum(&self) -> Option<i64> {
        (!self.known.is_empty()).then_some(self.token_sum)
    }

    /// Returns the column `state`, and writes the parts that have changed.
    pub(super) fn write(
        &mut self,
        tx: &mut dyn Transaction,
        vault: &Vault,
        state: &mut State,
    ) -> Result<StoredPayload, DbError> {
        let stamp = Stamp { version: self.version + 1, token: Uuid::new_v4().as_u64_pair().1.cast_signed() };
        let mut rows = Vec::new();
        if self.known.is_empty() {
            let whole = to_json(state)?;
            if whole.len() <= WHOLE_MAX {
                return vault.seal_payload(whole);
            }
            self.note(BASE, stamp, base_bytes(state.input(), &state.steps));
            rows.push((BASE, vault.seal_payload(whole)?));
        } else {
            for step in state.steps.changed() {
                let number = i64::try_from(step).map_err(Error::internal)?;
                self.note(number, stamp, result_bytes(&state.steps[step]));
                rows.push((number, vault.seal_payload(to_json(&state.steps[step])?)?));
            }
        }
        for batch in rows.chunks(BATCH_MAX) {
            upsert(tx, &state.id, stamp, batch)?;
        }
        let body = state.replace_body(Body::default());
        let head = to_json(state);
        state.replace_body(body);
        vault.seal_payload(head?)
    }

    fn note(&mut self, number: i64, Stamp { version, token }: Stamp, memory_bytes: usize) {
        let old = self.known.insert(number, KnownPart { token, memory_bytes });
        let old = old.unwrap_or_default();
        self.version = self.version.max(version);
        self.token_sum = self.token_sum.wrapping_sub(old.token).wrapping_add(token);
        self.memory_bytes = self.memory_bytes + memory_bytes - old.memory_bytes;
    }
}

impl Loaded {
    /// Takes the input and steps out of a state that has parts and no unsaved step.
    pub(crate) fn take(state: &mut State, parts: &mut Parts) -> Option<Self> {
        (parts.sum().is_some() && state.steps.changed().next().is_none())
            .then(|| Self { body: state.replace_body(Body::default()), parts: std::mem::take(parts) })
    }

    /// The parts whose tokens add up to `sum`. With an `earlier` copy, it reads only the parts that another process has written since.
    pub(super) fn read(
        tx: &mut dyn Transaction,
        vault: &Vault,
        id: &WorkflowId,
        sum: i64,
        earlier: Option<Self>,
    ) -> Result<Self, DbError> {
        if let Some(mut copy) = earlier {
            if copy.parts.token_sum != sum {
                copy.catch_up(tx, vault, id)?;
            }
            if copy.parts.token_sum == sum {
                return Ok(copy);
            }
        }
        let mut loaded = Self::default();
        loaded.catch_up(tx, vault, id)?;
        if !loaded.parts.known.contains_key(&BASE) {
            return Err(DbError::Unexpected(format!("the state of workflow {id} is missing")));
        }
        Ok(loaded)
    }

    /// An estimate.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.parts.memory_bytes
    }

    fn catch_up(&mut self, tx: &mut dyn Transaction, vault: &Vault, id: &WorkflowId) -> Result<(), DbError> {
        let sql = select!(PartRow, "FROM workflow_parts WHERE workflow_id = $1 AND version > $2 ORDER BY number");
        for row in tx.query_as::<PartRow>(sql, params![id, self.parts.version])? {
            let bytes = if row.number == BASE {
                self.body = open(vault, row.state)?;
                base_bytes(self.body.input(), &self.body.steps)
            } else {
                let step = usize::try_from(row.number).ok();
                let step = step.filter(|step| *step < self.body.steps.len());
                let step =
                    step.ok_or_else(|| DbError::Unexpected(format!("workflow {id} has no step {}", row.number)))?;
                self.body.steps[step] = open(vault, row.state)?;
                result_bytes(&self.body.steps[step])
            };
            let (version, token) = (row.version, row.token);
            self.parts.note(row.number, Stamp { version, token }, bytes);
        }
        self.body.steps.take_changes();
        Ok(())
    }
}

fn upsert(
    tx: &mut dyn Transaction,
    id: &WorkflowId,
    stamp: Stamp,
    parts: &[(i64, StoredPayload)],
) -> Result<(), DbError> {
    let (mut values, mut rows) = (params![id, stamp.version, stamp.token].to_vec(), Vec::new());
    for (number, state) in parts {
        values.extend([to_value(number)?, to_value(state)?]);
        rows.push(format!("($1, $2, $3, ${}, ${})", values.len() - 1, values.len()));
    }
    let sql = format!(
        "INSERT INTO workflow_parts (workflow_id, version, token, number, state) VALUES {}
         ON CONFLICT (workflow_id, number) DO UPDATE SET version = excluded.version, token = excluded.token, state = excluded.state",
        rows.join(", ")
    );
    tx.send(&sql, &values)
}

fn to_json(value: &impl Serialize) -> Result<String, DbError> {
    Ok(serde_json::to_string(value).map_err(Error::internal)?)
}

fn open<T: DeserializeOwned>(vault: &Vault, stored: StoredPayload) -> Result<T, DbError> {
    let unreadable = |error| DbError::Unexpected(format!("cannot read a part of a workflow's state: {error}"));
    serde_json::from_str(&vault.open_payload(stored)?).map_err(unreadable)
}

/// Input and results are in memory twice: as JSON, and as the values of expressions.
fn base_bytes(input: &expr::Json, steps: &[StepState]) -> usize {
    2 * memory_bytes(input) + steps.len() * STEP_BYTES + steps.iter().map(result_bytes).sum::<usize>()
}

fn result_bytes(step: &StepState) -> usize {
    2 * memory_bytes(&step.result)
}
