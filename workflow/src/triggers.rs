//! Workflows that an event starts.
//!
//! Nobody waits for the response to such a start. So one that cannot run is stored as a failed workflow, with the reason.

use expr::{Json, Values};
use jobs::queue::{self, NewJob};
use jobs::{DbError, Priority, Transaction};
use requests::Refusal;
use requests::chain::Chain;
use requests::stored::text;
use serde::{Deserialize, Serialize};

use crate::core::event::Event;
use crate::core::state::{State, Status};
use crate::definitions;
use crate::engine::Engine;
use crate::external_events::{self, ExternalEvent};
use crate::job_kinds::START;
use crate::starts::{self, Start};

/// The lane of jobs that start workflows.
const LANE: &str = START;

/// The body of a job that starts a workflow because of an event.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StartBody {
    owner: String,
    start: Start,
    /// When the event arrived.
    #[serde(default)]
    triggered_at: Option<i64>,
}

/// Starts the workflows that an event triggers, each once, in jobs of their own.
pub(crate) fn enqueue(
    tx: &mut dyn Transaction,
    owner: &str,
    event: &ExternalEvent,
    cause: &Chain,
    follows: bool,
    now: i64,
) -> Result<(), DbError> {
    for (id, version, document_hash) in definitions::triggered(tx, owner, &event.name)? {
        let key = format!("trigger {} {} {id}", event.name, event.id);
        let start = Start {
            key: key.clone(),
            body_hash: String::new(),
            id,
            version,
            document_hash,
            input: Json::object([
                ("id", event.id.as_str().into()),
                ("event", event.name.as_str().into()),
                ("key", event.key.as_str().into()),
                ("data", event.data.clone()),
            ]),
            follows,
            cause: cause.clone(),
        };
        let triggered = StartBody {
            owner: owner.to_owned(),
            start,
            triggered_at: Some(now),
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

impl StartBody {
    /// Starts the workflow, if its trigger's condition holds. Returns its state if it is new.
    ///
    /// # Errors
    /// Those of the database.
    pub(crate) fn start(&self, engine: &Engine, tx: &mut dyn Transaction, now: i64) -> Result<Option<State>, Refusal> {
        let (start, owner) = (&self.start, self.owner.as_str());
        let definition = engine.definition(tx, &start.document_hash)?;
        let mut warnings = Vec::new();
        if let Some(condition) = definition
            .trigger
            .as_ref()
            .and_then(|trigger| trigger.condition.as_ref())
        {
            let evaluated = condition.evaluate(&Values::object([("input", Values::from_json(&start.input))]));
            let described = evaluated.warnings.iter();
            warnings.extend(described.map(|warning| format!("trigger.condition: {warning}")));
            match evaluated.result {
                Ok(true) => {}
                Ok(false) => {
                    for warning in warnings {
                        tracing::warn!(owner, definition = start.id, warning, "an event started no workflow");
                    }
                    return Ok(None);
                }
                Err(error) => return self.fail(engine, tx, &format!("trigger.condition: {error}"), now),
            }
        }
        if starts::find(tx, owner, &start.key)?.is_some() {
            return Ok(None);
        }
        let mut state = start.new_state(engine, tx)?;
        state.chain = match start.link(owner, &state.id).admit(tx, now)? {
            Ok(chain) => chain,
            Err(limit) => return self.fail(engine, tx, &limit.report(&start.cause, &start.id), now),
        };
        state.triggered_at = self.triggered_at;
        self.insert(tx, &state, now)?;
        let events = [Event::Begun]
            .into_iter()
            .chain(warnings.into_iter().map(Event::Warned));
        Ok(Some(engine.open(tx, &state.id)?.happen(tx, events, now)?.state))
    }

    /// Stores the workflow as failed before its first step. Its end is no event, because that could continue a chain.
    ///
    /// # Errors
    /// Those of the database.
    pub(crate) fn fail(
        &self,
        engine: &Engine,
        tx: &mut dyn Transaction,
        reason: &str,
        now: i64,
    ) -> Result<Option<State>, Refusal> {
        if starts::find(tx, &self.owner, &self.start.key)?.is_some() {
            return Ok(None);
        }
        let mut state = self.start.new_state(engine, tx)?;
        (state.status, state.reason) = (Status::Failed, Some(format!("it was not run: {reason}")));
        (state.started_at, state.ended_at) = (now, Some(now));
        self.insert(tx, &state, now)?;
        Ok(Some(state))
    }

    /// Stores the workflow. It has consumed its trigger, so a step that waits for the same name gets the next event.
    fn insert(&self, tx: &mut dyn Transaction, state: &State, now: i64) -> Result<(), DbError> {
        self.start.insert(tx, &self.owner, state, now)?;
        let field = |name: &str| self.start.input[name].as_str().unwrap_or_default();
        external_events::take(tx, &state.id, field("event"), field("id")).map(drop)
    }
}
