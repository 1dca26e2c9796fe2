//! Executes the commands of parents and children. Only one of the two is locked; the other gets a job.

use clock::Timestamp;
use db::Transaction;
use error::{Error, Result};
use expr::Json;
use workflow_api::WorkflowId;
use workflow_document::definition::{ChildWorkflow, Definition, Kind};
use workflow_document::inputs::Prepared;

use super::chains::{self, Link};
use super::context::{Engine, item_document_key};
use super::initial_state::new_state;
use super::{definitions, trees};
use crate::model::children::messages::{
    Action, ChildCommand, ChildEvent, ChildState, Order, ParentLink, Report, StartedChild,
};
use crate::model::children::scope::Scope;
use crate::model::key_prefix::KeyPrefix;
use crate::model::start_request::StartPlan;
use crate::model::state::State;
use crate::store::chains::predates_tree_limits;
use crate::store::children::{self, Siblings};
use crate::store::queue::{OrderTask, ReportTask, Task};
use crate::store::timeline;
use crate::store::workflows::{self, WorkflowRow};

/// A locked workflow while one of its commands is executed.
pub(super) struct ChildCommandExecutor<'a> {
    pub(super) engine: &'a Engine,
    pub(super) row: &'a WorkflowRow,
    pub(super) definition: &'a Definition,
    pub(super) now: Timestamp,
}

/// The outcome of a command.
#[derive(Default)]
pub(super) struct Executed {
    pub(super) reply: Option<ChildEvent>,
    /// The id of the job that was stored.
    pub(super) job: Option<String>,
}

impl ChildCommandExecutor<'_> {
    pub(super) fn execute(&self, tx: &mut dyn Transaction, command: ChildCommand) -> Result<Executed> {
        let run = |turn| Order { turn, action: Action::Run };
        let mut executed = Executed::default();
        match command {
            ChildCommand::StoreScope { step, scope } => {
                executed.reply = Some(self.store_scope(tx, step, &scope)?);
            }
            ChildCommand::StartItem { step, index, turn } => {
                let child = match self.find(tx, step, index)? {
                    Some(child) => child,
                    None => self.create_item(tx, step, index)?,
                };
                executed.job = Some(self.send_order(tx, child, run(turn))?);
            }
            ChildCommand::StartWorkflow { step, input, turn } => {
                let reply = match self.find(tx, step, 0)? {
                    Some(id) => {
                        let warnings = Vec::new();
                        ChildEvent::WorkflowStarted(step, Ok(StartedChild { id, warnings }))
                    }
                    None => self.create_workflow(tx, step, input)?,
                };
                if let ChildEvent::WorkflowStarted(_, Ok(child)) = &reply {
                    executed.job = Some(self.send_order(tx, child.id.clone(), run(turn))?);
                }
                executed.reply = Some(reply);
            }
            ChildCommand::Order { step, index, order } => {
                // A child workflow that was rejected earlier in this transaction does not exist.
                let child = self.find(tx, step, index)?;
                executed.job = child.map(|child| self.send_order(tx, child, order)).transpose()?;
            }
            ChildCommand::Collect { step } => {
                let siblings = Siblings {
                    parent: &self.row.state.id,
                    step: &self.definition.steps[step].id,
                    run: self.row.state.steps[step].run,
                };
                executed.reply = Some(ChildEvent::Collected(step, siblings.results(tx, &self.engine.vault)?));
            }
            ChildCommand::Report { report, result } => executed.job = Some(self.send_report(tx, report, &result)?),
        }
        Ok(executed)
    }

    /// The idempotency key of a child. It cannot collide with a request's key, which has no spaces.
    fn key(&self, step: usize, index: usize) -> String {
        let state = &self.row.state;
        format!("child {} {step} {} {index}", state.id, state.steps[step].run)
    }

    fn find(&self, tx: &mut dyn Transaction, step: usize, index: usize) -> Result<Option<WorkflowId>> {
        let found = workflows::find_by_key(tx, &self.row.owner, &self.key(step, index))?;
        Ok(found.map(|child| child.id))
    }

    fn root(&self) -> &WorkflowId {
        self.row.state.root()
    }

    fn key_prefix(&self, step: usize) -> KeyPrefix {
        let state = &self.row.state;
        state.key_prefix().of_step(&self.definition.steps[step].id, state.steps[step].run)
    }

    /// The event for a step that has reached a limit of its tree. If an earlier release stored the root's document, the event comes from
    /// `failure`, and fails only the step.
    fn reject_step(
        &self,
        tx: &mut dyn Transaction,
        step: usize,
        reason: String,
        failure: impl FnOnce(String) -> ChildEvent,
    ) -> Result<ChildEvent> {
        trees::log_limit(tx, &self.row.owner, self.root(), &reason)?;
        Ok(if predates_tree_limits(tx, self.root())? { failure(reason) } else { ChildEvent::Rejected(step, reason) })
    }

    /// Returns the number of items, or why they may not start.
    fn store_scope(&self, tx: &mut dyn Transaction, step: usize, scope: &Scope) -> Result<ChildEvent> {
        let (state, total) = (&self.row.state, scope.list.len());
        if let Err(limit) = chains::grow_tree(tx, &self.row.owner, self.root(), total, self.now)? {
            return self.reject_step(tx, step, limit.to_string(), |error| ChildEvent::ScopeStored(step, Err(error)));
        }
        children::insert_scope(tx, &self.engine.vault, &state.id, step, state.steps[step].run, scope)?;
        Ok(ChildEvent::ScopeStored(step, Ok(total)))
    }

    /// An item is a part of its parent: it has the same definition id and the same place in a chain.
    fn create_item(&self, tx: &mut dyn Transaction, step: usize, index: usize) -> Result<WorkflowId> {
        let document_key = item_document_key(&self.row.document_hash, &self.definition.steps[step].id);
        let definition = self.engine.definition(tx, &document_key)?;
        let plan = self.plan(&definition, document_key, Json::Null, self.key(step, index));
        let mut state = new_state(&plan, &definition);
        state.chain = self.row.state.chain.clone();
        state.triggered_at = Some(self.row.state.events_since(self.definition, step));
        self.insert(tx, &plan, state, &self.link(step, Some(index)))
    }

    /// Returns the new workflow, or why it may not start.
    fn create_workflow(&self, tx: &mut dyn Transaction, step: usize, input: Json) -> Result<ChildEvent> {
        let failure = |error| ChildEvent::WorkflowStarted(step, Err(error));
        let Kind::Workflow(child) = &self.definition.steps[step].kind else {
            return Err(Error::internal("a step whose type is not workflow has started a child workflow"));
        };
        let (owner, ChildWorkflow { id, version, timeout, .. }) = (&self.row.owner, &**child);
        let stored = match definitions::lookup(tx, owner, id, version.as_deref())? {
            Ok(stored) => stored,
            Err(issue) => return Ok(failure(issue)),
        };
        let definition = self.engine.definition(tx, &stored.document_hash)?;
        let Prepared { input, mut warnings } = match definition.prepare_input(input) {
            Ok(prepared) => prepared,
            Err(error) => return Ok(failure(error.to_string())),
        };
        let plan = self.plan(&definition, stored.document_hash, input, self.key(step, 0));
        let mut state = new_state(&plan, &definition);
        state.derived_prefix = Some(self.key_prefix(step));
        warnings.extend(state.override_keys(&definition));
        let link = Link { owner, cause: &plan.cause, workflow: &state.id, definition: id };
        state.chain = match link.admit_child(tx, self.root(), self.now)? {
            Ok(chain) => chain,
            Err(limit) => return self.reject_step(tx, step, limit.reason(&plan.cause), failure),
        };
        let link = ParentLink {
            timeout_ms: timeout.and_then(|timeout| timeout.as_millis().try_into().ok()),
            ..self.link(step, None)
        };
        let id = self.insert(tx, &plan, state, &link)?;
        Ok(ChildEvent::WorkflowStarted(step, Ok(StartedChild { id, warnings })))
    }

    fn plan(&self, definition: &Definition, document_hash: String, input: Json, key: String) -> StartPlan {
        StartPlan {
            definition_id: definition.id.clone(),
            version: definition.version.clone(),
            document_hash,
            input,
            key,
            body_hash: String::new(),
            follows: self.row.state.follows,
            cause: self.row.state.chain.clone(),
            keys: self.row.state.keys.clone(),
        }
    }

    fn link(&self, step: usize, index: Option<usize>) -> ParentLink {
        ParentLink {
            workflow: self.row.state.id.clone(),
            root: self.root().clone(),
            step,
            step_id: self.definition.steps[step].id.clone(),
            run: self.row.state.steps[step].run,
            index,
            timeout_ms: None,
            turn: 0,
            list_prefix: index.map(|_| self.key_prefix(step)),
        }
    }

    /// Stores a child as pending. It begins in a transaction of its own, so that starting many does not hold up others.
    fn insert(
        &self,
        tx: &mut dyn Transaction,
        plan: &StartPlan,
        mut state: State,
        link: &ParentLink,
    ) -> Result<WorkflowId> {
        let id = state.id.clone();
        (state.started_at, state.parent) = (self.now, Some(Box::new(link.clone())));
        workflows::insert(tx, &self.engine.vault, &self.row.owner, plan, state, self.now)?;
        children::link(tx, &id, link)?;
        Ok(id)
    }

    /// Each order has a job of its own. Sharing one would deadlock with the child, which holds it while it writes its report.
    fn send_order(&self, tx: &mut dyn Transaction, workflow: WorkflowId, order: Order) -> Result<String> {
        let id = format!("{workflow}.order.{}.{}", order.turn, self.row.log_length);
        self.send(tx, id, &Task::Order(db::Json(OrderTask { workflow, order })))
    }

    /// All reports of a child share one job, so that an earlier one cannot arrive after a later one.
    fn send_report(&self, tx: &mut dyn Transaction, report: Report, result: &Json) -> Result<String> {
        let (state, vault) = (&self.row.state, &self.engine.vault);
        let parent = state.parent.as_ref();
        let parent = parent.ok_or_else(|| Error::internal("a workflow has a report for its parent, but no parent"))?;
        if !matches!(report.standing, ChildState::Open { .. }) {
            let reason = state.possible_effects.prepend_to(state.reason.as_deref());
            children::put_outcome(tx, vault, &state.id, result, &reason)?;
        }
        let (id, workflow) = (format!("{}.report", state.id), parent.workflow.clone());
        self.send(tx, id, &Task::Report(db::Json(ReportTask { workflow, report })))
    }

    fn send(&self, tx: &mut dyn Transaction, id: String, message: &Task) -> Result<String> {
        message.enqueue(tx, &self.engine.vault, &id, self.now)?;
        timeline::add(tx, &id, self.root(), self.row.state.due_at.unwrap_or(self.now))?;
        Ok(id)
    }
}
