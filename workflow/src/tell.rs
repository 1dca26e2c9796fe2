//! Notifications about workflows.

use jobs::queue::{self, NewJob};
use jobs::{Priority, Transaction};
use requests::Refusal;
use requests::chain::Chain;
use requests::stored::text;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::core::document::Kind;
use crate::core::state::{State, StepStatus};
use crate::engine::LockedWorkflow;
use crate::external_events::ExternalEvent;
use crate::job_kinds::TELL;
use crate::triggers;

/// A message is tried for a day.
const PATIENCE_MS: i64 = 86_400_000;

/// The body of a job that notifies the distributor.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TellBody {
    pub(crate) owner: String,
    pub(crate) message: expr::Json,
    #[serde(default)]
    pub(crate) chain: Chain,
}

impl LockedWorkflow {
    /// Notifies the distributor when a workflow ends or a step needs a person. An end is also an event for other workflows.
    pub(crate) fn tell(&mut self, tx: &mut dyn Transaction, before: &State, now: i64) -> Result<(), Refusal> {
        let state = &self.state;
        let mut told = Vec::new();
        // A retry can fail again within one transition, which changes only the time.
        if state.status.has_ended() && (state.status, state.ended_at) != (before.status, before.ended_at) {
            told.push((format!("workflow_{}", state.status.name()), None));
        }
        for (step, (old, new)) in before.steps.iter().zip(&state.steps).enumerate() {
            let is_person = matches!(self.definition.steps[step].kind, Kind::Person { .. });
            if is_person && new.status == StepStatus::Running && old.status != StepStatus::Running {
                told.push(("workflow_approval".to_owned(), Some(step)));
            }
            if new.needs.is_some() && old.needs.is_none() {
                told.push(("workflow_needs_decision".to_owned(), Some(step)));
            }
        }
        for (index, (name, step)) in told.into_iter().enumerate() {
            let data = json!({
                "id": state.id,
                "workflow": self.definition_id,
                "status": state.status.name(),
                "step": step.map(|step| self.definition.steps[step].id.as_str()),
                "reason": step.map_or(state.reason.clone(), |step| state.steps[step].needs.clone()),
            });
            let id = format!("{}.tell.{}.{index}", state.id, self.log_length);
            let body = TellBody {
                owner: self.owner.clone(),
                message: json!({ "data_type": name, "payload": data }).into(),
                chain: state.chain.clone(),
            };
            let job = NewJob {
                id: &id,
                kind: TELL,
                body: &text(&body),
                lane: &format!("{TELL}/{}", self.owner),
                priority: Priority::Low,
                due_at: now,
                expires_at: now + PATIENCE_MS,
            };
            queue::enqueue(tx, &job)?;
            self.next.has_others = true;
            if step.is_none() {
                let (key, data) = (state.id.clone(), data.into());
                let event = ExternalEvent { id, name, key, data };
                if event.happen(tx, &self.owner, now)? && !state.follows {
                    triggers::enqueue(tx, &self.owner, &event, &state.chain, true, now)?;
                }
            }
        }
        Ok(())
    }
}
