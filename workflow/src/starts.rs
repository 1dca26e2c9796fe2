//! How workflows start: by a request, by an event, or after the end of another one.

use expr::Values;
use jobs::queue::{self, NewJob};
use jobs::{Priority, Transaction};
use requests::Refusal;
use requests::checks::{check_json, hash_of};
use requests::stored::text;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::core::document::Definition;
use crate::core::event::Event;
use crate::core::state::State;
use crate::definitions;
use crate::engine::{Engine, Transition};
use crate::external_events::ExternalEvent;
use crate::job_kinds::START;
use crate::services::ConfiguredServices;

/// Longest input, in bytes.
pub(crate) const INPUT_MAX: usize = 256 * 1024;
/// The lane of jobs that start workflows.
const LANE: &str = START;

/// A request to start a workflow, from a named definition or from the document in the request.
#[derive(Debug)]
pub(crate) struct StartRequest {
    named: Option<String>,
    version: Option<String>,
    document: Value,
    /// The id and version of the document in the request, if there is one.
    own: Option<(String, String)>,
    input: Value,
    key: String,
    body_hash: String,
}

/// A workflow that has started.
#[derive(Debug)]
pub(crate) struct StartReceipt {
    pub(crate) id: String,
    pub(crate) status: String,
    pub(crate) warnings: Vec<String>,
    /// `None` if the workflow was started earlier under the same key.
    pub(crate) state: Option<State>,
}

impl StartRequest {
    /// Reads a request. The same key again gives the same workflow.
    ///
    /// # Errors
    /// [`Refusal::Invalid`]
    pub(crate) fn new(mut body: Value, key: String) -> Result<Self, Refusal> {
        let body_hash = hash_of(&body);
        let input = body.get_mut("input").map(Value::take).unwrap_or_default();
        check_json("input", &input, INPUT_MAX)?;
        if let Some(fields) = body.as_object_mut() {
            fields.remove("input");
        }
        let text = |name: &str| match body.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(other) => Err(Refusal::invalid(name, format!("{other}; expected a text"))),
        };
        let named = text("workflow_definition_id")?;
        let (version, own) = if named.is_some() {
            (text("version")?, None)
        } else {
            let definition = Definition::inline(&(&body).into())?;
            (None, Some((definition.id, definition.version)))
        };
        Ok(Self {
            named,
            version,
            document: body,
            own,
            input,
            key,
            body_hash,
        })
    }

    /// Starts the workflow.
    ///
    /// # Errors
    /// [`Refusal::NotFound`], [`Refusal::OtherBody`]
    pub(crate) fn start(
        &self,
        engine: &Engine,
        configured: &ConfiguredServices,
        tx: &mut dyn Transaction,
        owner: &str,
        now: i64,
    ) -> Result<StartReceipt, Refusal> {
        let (id, version, document_hash) = match (&self.own, &self.named) {
            (Some((id, version)), _) => (
                id.clone(),
                version.clone(),
                definitions::keep(tx, &(&self.document).into(), now)?,
            ),
            (None, named) => {
                let id = named.clone().unwrap_or_default();
                let (version, hash) = definitions::find(tx, owner, &id, self.version.as_deref())?;
                (id, version, hash)
            }
        };
        let definition = engine.definition(tx, &document_hash)?;
        let warnings = definitions::warnings(tx, configured, owner, &definition)?;
        let start = Start {
            id,
            version,
            document_hash,
            input: self.input.clone(),
            key: self.key.clone(),
            body_hash: self.body_hash.clone(),
            follows: false,
        };
        Ok(StartReceipt {
            warnings,
            ..start.start(engine, tx, owner, now)?
        })
    }
}

/// A workflow that is to be started.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Start {
    pub(crate) id: String,
    pub(crate) version: String,
    pub(crate) document_hash: String,
    pub(crate) input: Value,
    pub(crate) key: String,
    /// Detects reuse of the key with a different body.
    pub(crate) body_hash: String,
    /// Whether the end of another workflow triggers this one.
    pub(crate) follows: bool,
}

impl Start {
    /// Stores the workflow and begins it.
    ///
    /// # Errors
    /// [`Refusal::OtherBody`]
    pub(crate) fn start(
        self,
        engine: &Engine,
        tx: &mut dyn Transaction,
        owner: &str,
        now: i64,
    ) -> Result<StartReceipt, Refusal> {
        let known = tx.query(
            "SELECT id, status, body_hash FROM workflows WHERE owner = $1 AND idempotency_key = $2",
            &[owner.into(), (&self.key).into()],
        )?;
        if let Some(row) = known.first() {
            let id: String = row.get(0)?;
            if row.get::<String>(2)? != self.body_hash {
                return Err(Refusal::OtherBody(format!("workflow {id}")));
            }
            return Ok(StartReceipt {
                id,
                status: row.get(1)?,
                warnings: Vec::new(),
                state: None,
            });
        }
        let id = Uuid::now_v7().to_string();
        let definition = engine.definition(tx, &self.document_hash)?;
        let mut state = State::new(&id, &definition, self.input.into());
        state.follows = self.follows;
        tx.execute(
            "INSERT INTO workflows (id, owner, idempotency_key, body_hash, definition_id, version, document_hash, status,
                 needs_decision, is_waiting, started_at, progressed_at, log_length, state)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, 0, 0, $9, $9, 0, $10)",
            &[
                (&id).into(),
                owner.into(),
                self.key.into(),
                self.body_hash.into(),
                self.id.into(),
                self.version.into(),
                self.document_hash.into(),
                state.status.name().into(),
                now.into(),
                text(&state).into(),
            ],
        )?;
        let Transition { state, .. } = engine.open(tx, &id)?.happen(tx, [Event::Begun], now)?;
        Ok(StartReceipt {
            id,
            status: state.status.name().to_owned(),
            warnings: Vec::new(),
            state: Some(state),
        })
    }
}

/// The body of a job that starts a workflow because of an event.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StartBody {
    owner: String,
    start: Start,
}

impl StartBody {
    /// Starts the workflow, if its trigger's condition holds.
    ///
    /// # Errors
    /// Those of the database.
    pub(crate) fn start(self, engine: &Engine, tx: &mut dyn Transaction, now: i64) -> Result<Option<State>, Refusal> {
        let definition = engine.definition(tx, &self.start.document_hash)?;
        let trigger = definition.trigger.as_ref();
        let values = Values::new(&json!({ "input": self.start.input }));
        let condition = trigger.and_then(|trigger| trigger.condition.as_ref());
        if !condition.is_none_or(|condition| condition.holds(&values)) {
            return Ok(None);
        }
        Ok(self.start.start(engine, tx, &self.owner, now)?.state)
    }
}

/// Starts the workflows that an event triggers, each once, in jobs of their own.
pub(crate) fn trigger(
    tx: &mut dyn Transaction,
    owner: &str,
    event: &ExternalEvent,
    follows: bool,
    now: i64,
) -> Result<(), Refusal> {
    for (id, version, document_hash) in definitions::triggered(tx, owner, &event.name)? {
        let key = format!("trigger {} {} {id}", event.name, event.id);
        let start = Start {
            key: key.clone(),
            body_hash: String::new(),
            id,
            version,
            document_hash,
            input: json!({ "id": event.id, "event": event.name, "key": event.key, "data": event.data.to_value() }),
            follows,
        };
        let triggered = StartBody {
            owner: owner.to_owned(),
            start,
        };
        let job = NewJob {
            id: &format!("{owner} {key}"),
            kind: START,
            body: &text(&triggered),
            lane: LANE,
            priority: Priority::Normal,
            due_at: now,
            expires_at: i64::MAX,
        };
        queue::enqueue_new(tx, &job)?;
    }
    Ok(())
}
