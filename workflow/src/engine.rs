//! Applies events to stored workflows, and stores what has to be done next.
//!
//! Everything that an event changes is one transaction: the state, the log, and the jobs for calls and times. So no workflow
//! waits for a call that does not exist.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};

use jobs::queue::{self, NewJob};
use jobs::{DbError, Next, Priority, Transaction};
use lru::LruCache;
use requests::Refusal;
use requests::chain::Chain;
use requests::stored::{json, text};
use serde::{Deserialize, Serialize};

use crate::core::apply::apply;
use crate::core::attempt::KEYS_KNOWN_MS;
use crate::core::document::Definition;
use crate::core::event::{Command, Event, Job, Order, Purpose};
use crate::core::state::{State, StepStatus};
use crate::external_events;
use crate::job_kinds::{CALL, DEADLINE, WAKE};
use crate::log::Line;

/// Capacity of the cache of parsed documents.
const READY_MAX: NonZeroUsize = NonZeroUsize::new(1_000).unwrap();

/// The body of a job that calls a service.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CallBody {
    pub(crate) workflow: String,
    pub(crate) owner: String,
    pub(crate) order: Order,
    /// The workflows that led to the call.
    #[serde(default, skip_serializing_if = "Chain::is_empty")]
    pub(crate) chain: Chain,
}

/// The body of a timer job. `job` is `None` for the workflow's deadline.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct WakeBody {
    pub(crate) workflow: String,
    pub(crate) job: Option<Job>,
}

/// Opens stored workflows, and caches their parsed documents by hash.
#[derive(Debug)]
pub(crate) struct Engine {
    ready: Mutex<LruCache<String, Arc<Definition>>>,
}

impl Default for Engine {
    fn default() -> Self {
        Self {
            ready: Mutex::new(LruCache::new(READY_MAX)),
        }
    }
}

/// The id of a job. For a call it is also the idempotency key that the service gets; each poll appends its number.
pub(crate) fn id_of(workflow: &str, definition: &Definition, job: Job) -> String {
    let step = format!("{workflow}.{}.{}", definition.steps[job.step].id, job.run);
    match job.purpose {
        Purpose::Work => step,
        Purpose::Question => format!("{step}.q"),
        Purpose::Undo(0) => format!("{step}.undo"),
        Purpose::Undo(refused) => format!("{step}.undo{}", refused + 1),
        Purpose::Wake => format!("{step}.wake"),
    }
}

/// The error for a workflow that does not exist or belongs to another owner.
pub(crate) fn missing(id: &str) -> Refusal {
    Refusal::NotFound(format!("no workflow {id:?}"))
}

/// The lane for an owner's calls to a service. The prefix keeps it distinct from other lanes.
pub(crate) fn lane_of(owner: &str, service: &str) -> String {
    format!("{CALL}/{owner}/{service}")
}

/// A workflow whose row is locked until the commit.
#[derive(Debug)]
pub(crate) struct LockedWorkflow {
    pub(crate) id: String,
    pub(crate) owner: String,
    pub(crate) definition_id: String,
    pub(crate) definition: Arc<Definition>,
    pub(crate) state: State,
    pub(crate) log_length: i64,
    progressed_at: i64,
    /// The jobs stored since the workflow was locked.
    pub(crate) next: Next,
}

/// The result of applying events to a workflow.
#[derive(Debug)]
pub(crate) struct Transition {
    pub(crate) state: State,
    /// Jobs that follow.
    pub(crate) next: Next,
}

impl Engine {
    /// The document with this hash.
    pub(crate) fn definition(&self, tx: &mut dyn Transaction, hash: &str) -> Result<Arc<Definition>, Refusal> {
        let ready = || self.ready.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(definition) = ready().get(hash) {
            return Ok(Arc::clone(definition));
        }
        let rows = tx.query(
            "SELECT document FROM workflow_documents WHERE hash = $1",
            &[hash.into()],
        )?;
        let row = rows
            .first()
            .ok_or_else(|| DbError::Unexpected("a document is missing".to_owned()))?;
        let definition = Arc::new(Definition::stored(&json(&row.get::<String>(0)?)?)?);
        ready().put(hash.to_owned(), Arc::clone(&definition));
        Ok(definition)
    }

    /// Loads and locks a workflow of any owner.
    ///
    /// # Errors
    /// [`Refusal::NotFound`]
    pub(crate) fn open(&self, tx: &mut dyn Transaction, id: &str) -> Result<LockedWorkflow, Refusal> {
        let rows = tx.query(
            &format!(
                "SELECT owner, document_hash, state, log_length, progressed_at, definition_id FROM workflows WHERE id = $1 {}",
                tx.for_update()
            ),
            &[id.into()],
        )?;
        let row = rows.first().ok_or_else(|| missing(id))?;
        Ok(LockedWorkflow {
            id: id.to_owned(),
            owner: row.get(0)?,
            definition: self.definition(tx, &row.get::<String>(1)?)?,
            state: json(&row.get::<String>(2)?)?,
            log_length: row.get(3)?,
            progressed_at: row.get(4)?,
            definition_id: row.get(5)?,
            next: Next::default(),
        })
    }
}

impl LockedWorkflow {
    /// Applies events, and stores what they change.
    ///
    /// # Errors
    /// The workflow's state does not allow the first event.
    pub(crate) fn happen(
        mut self,
        tx: &mut dyn Transaction,
        events: impl IntoIterator<Item = Event>,
        now: i64,
    ) -> Result<Transition, Refusal> {
        let (before, ended_steps) = (self.state.clone(), count_ended(&self.state));
        let mut events: VecDeque<Event> = events.into_iter().collect();
        while let Some(event) = events.pop_front() {
            let line = Line::about(&event);
            let commands = apply(&self.definition, &mut self.state, event, now)?;
            if let Some(line) = line {
                line.store(tx, &self.id, &self.definition, self.log_length, now)?;
            }
            // Events without a line count too, because the ids of notifications are made of this number.
            self.log_length += 1;
            for command in commands {
                events.extend(self.carry_out(tx, command, now)?);
            }
        }
        let state = &self.state;
        if count_ended(state) != ended_steps || state.status != before.status {
            self.progressed_at = now;
        }
        tx.send(
            "UPDATE workflows SET status = $2, needs_decision = $3, is_waiting = $4, started_at = $5, progressed_at = $6,
                 ended_at = $7, log_length = $8, state = $9 WHERE id = $1",
            &[
                (&self.id).into(),
                state.status.name().into(),
                state.needs_decision().into(),
                is_waiting(&self.definition, state).into(),
                state.started_at.into(),
                self.progressed_at.into(),
                state.ended_at.into(),
                self.log_length.into(),
                text(state).into(),
            ],
        )?;
        self.tell(tx, &before, now)?;
        Ok(Transition {
            state: self.state,
            next: self.next,
        })
    }

    /// Carries out a command. Returns the resulting event if the command completes at once.
    fn carry_out(&mut self, tx: &mut dyn Transaction, command: Command, now: i64) -> Result<Option<Event>, Refusal> {
        let id_of = |job: Job| id_of(&self.id, &self.definition, job);
        let wake = |tx: &mut dyn Transaction, job_id: &str, kind: &str, job: Option<Job>, at: i64| {
            let body = WakeBody {
                workflow: self.id.clone(),
                job,
            };
            let new = NewJob {
                id: job_id,
                kind,
                body: &text(&body),
                lane: WAKE,
                priority: Priority::Normal,
                due_at: at,
                expires_at: i64::MAX,
            };
            queue::enqueue_again(tx, &new)
        };
        match command {
            Command::Call(order) => {
                let (job_id, expires_at) = (id_of(order.job), order.expires_at);
                let lane = lane_of(&self.owner, &order.request.service);
                let body = CallBody {
                    workflow: self.id.clone(),
                    owner: self.owner.clone(),
                    order,
                    chain: self.state.chain.clone(),
                };
                let job = NewJob {
                    id: &job_id,
                    kind: CALL,
                    body: &text(&body),
                    lane: &lane,
                    priority: Priority::Normal,
                    due_at: now,
                    expires_at,
                };
                queue::enqueue_again(tx, &job)?;
                if self.next.id.is_none() {
                    self.next.id = Some(job_id);
                } else {
                    self.next.has_others = true;
                }
            }
            Command::Repeat(job) => {
                queue::replay(tx, &id_of(job), now, now + KEYS_KNOWN_MS)?;
                self.next.has_others = true;
            }
            Command::Withdraw(job) => {
                if queue::cancel(tx, &id_of(job))? {
                    return Ok(Some(Event::Withdrawn(job)));
                }
            }
            Command::Wake(job, at) => {
                wake(tx, &id_of(job), WAKE, Some(job), at)?;
                self.next.has_others = true;
            }
            Command::Deadline(at) => {
                wake(tx, &self.deadline(), DEADLINE, None, at)?;
                self.next.has_others = true;
            }
            Command::NoDeadline => drop(queue::delete(tx, &self.deadline())?),
            Command::Forget(job) => {
                let job_id = id_of(job);
                external_events::abandon(tx, &job_id)?;
                queue::delete(tx, &job_id)?;
            }
            Command::Warn { step, text } => {
                Line::warning(step, text).store(tx, &self.id, &self.definition, self.log_length, now)?;
                self.log_length += 1;
            }
            Command::Await { job, name, key, since } => {
                let wait = external_events::Wait {
                    job_id: &id_of(job),
                    workflow: &self.id,
                    job,
                    owner: &self.owner,
                    name: &name,
                    key: key.as_deref(),
                    since,
                };
                return Ok(wait.begin(tx)?.map(|data| Event::Arrived(job, data)));
            }
        }
        Ok(None)
    }

    fn deadline(&self) -> String {
        format!("{}.deadline", self.id)
    }
}

fn count_ended(state: &State) -> usize {
    state.steps.iter().filter(|step| step.status.has_ended()).count()
}

/// Whether all running steps wait by design: for a time, an event, a person or a polled condition.
fn is_waiting(definition: &Definition, state: &State) -> bool {
    let running = || (0..state.steps.len()).filter(|step| state.steps[*step].status == StepStatus::Running);
    let waits = |step: usize| definition.steps[step].kind.is_wait();
    running().next().is_some() && running().all(waits)
}
