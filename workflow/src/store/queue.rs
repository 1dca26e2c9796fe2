//! The jobs of the service. The serialized names of the variants and fields are stored.

use std::time::Duration;

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use db::{DbError, Json, Transaction, params, select};
use db_service::vault::Vault;
use jobs::queue::{self, NewJob};
use jobs::{JobState, NEVER, Priority};
use serde::{Deserialize, Serialize};
use workflow_api::{DefinitionId, EventId, WorkflowId};

use crate::model::children::messages::{Order, Report};
use crate::model::event::{CallPlan, JobKey, Purpose};
use crate::model::key_prefix::KeyPrefix;
use crate::model::start_request::StartPlan;

/// The stored kind of [`Task::Arrival`].
pub(super) const ARRIVAL_KIND: &str = "arrival";
/// A notification is retried for this long.
const NOTIFY_TIMEOUT: Duration = Duration::from_hours(24);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Task {
    /// Calls a service.
    Call(Json<CallTask>),
    /// The timer of a step.
    #[serde(rename = "wake")]
    Timer(Json<TimerTask>),
    /// The timeout of a workflow.
    Deadline(Json<TimerTask>),
    /// Gives an event to the step that waits for it.
    Arrival(Json<ArrivalTask>),
    /// Starts a workflow that an event has triggered.
    Start(Json<StartTask>),
    /// Handles the next tick of a definition's schedule.
    Tick(Json<TickTask>),
    /// Sends this owner's batch of starts and steps to the distributor. The job's id names the batch.
    Publish(TenantId),
    /// Submits a notification to the distributor.
    #[serde(rename = "tell")]
    Notify(Json<NotifyTask>),
    /// Gives a child an order of its parent.
    Order(Json<OrderTask>),
    /// Gives a parent a report of its child.
    Report(Json<ReportTask>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OrderTask {
    /// The child.
    pub(crate) workflow: WorkflowId,
    pub(crate) order: Order,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReportTask {
    /// The parent.
    pub(crate) workflow: WorkflowId,
    pub(crate) report: Report,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CallTask {
    pub(crate) workflow: WorkflowId,
    pub(crate) owner: TenantId,
    #[serde(rename = "order")]
    pub(crate) plan: CallPlan,
    /// The workflows that led to the call.
    #[serde(default, skip_serializing_if = "Chain::is_empty")]
    pub(crate) chain: Chain,
    /// The prefix that replaces the workflow's id in its idempotency key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) derived_prefix: Option<KeyPrefix>,
}

impl CallTask {
    /// The id under which the called service knows this job.
    pub(crate) fn public_id(&self, job_id: &str) -> String {
        match &self.derived_prefix {
            Some(prefix) => job_id.replacen(self.workflow.as_str(), prefix.as_str(), 1),
            None => job_id.to_owned(),
        }
    }

    /// The idempotency key of an attempt. Each poll has its own, so that it gets a fresh response.
    pub(crate) fn idempotency_key(&self, job_id: &str, attempt: i64) -> String {
        let id = self.public_id(job_id);
        match self.plan.job.purpose {
            Purpose::Poll => format!("{id}{attempt}"),
            _ => id,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TimerTask {
    pub(crate) workflow: WorkflowId,
    /// `None` for the workflow's deadline.
    pub(crate) job: Option<JobKey>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ArrivalTask {
    pub(crate) workflow: WorkflowId,
    pub(crate) job: JobKey,
    pub(crate) owner: TenantId,
    pub(crate) name: String,
    pub(crate) event: EventId,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StartTask {
    pub(crate) owner: TenantId,
    #[serde(rename = "start")]
    pub(crate) plan: StartPlan,
    /// When the event arrived.
    #[serde(default, with = "clock::millis::option")]
    pub(crate) triggered_at: Option<Timestamp>,
    /// The value from which the workflow's idempotency keys are derived. `None` stands for the plan's key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lasting_key: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TickTask {
    pub(crate) owner: TenantId,
    pub(crate) definition: DefinitionId,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NotifyTask {
    pub(crate) owner: TenantId,
    /// The body of the request to the distributor.
    pub(crate) message: expr::Json,
    #[serde(default)]
    pub(crate) chain: Chain,
}

/// The lane of an owner's calls to a service. The prefix keeps it distinct from other lanes.
pub(crate) fn call_lane(owner: &TenantId, service: &str) -> String {
    format!("call/{owner}/{service}")
}

impl Task {
    /// Stores the job. That of a step or deadline replaces any job with the same id; a start is stored only once.
    pub(crate) fn enqueue(
        &self,
        tx: &mut dyn Transaction,
        vault: &Vault,
        id: &str,
        due_at: Timestamp,
    ) -> Result<(), DbError> {
        let (kind, body) = db::to_variant(self)?;
        let body = match self {
            Self::Call(_) | Self::Start(_) | Self::Notify(_) | Self::Report(_) => {
                vault.seal_payload(body)?.into_column()
            }
            // These hold only ids and names.
            Self::Timer(_)
            | Self::Deadline(_)
            | Self::Arrival(_)
            | Self::Order(_)
            | Self::Tick(_)
            | Self::Publish(_) => body,
        };
        let job = |lane, priority, expires_at: Timestamp| NewJob {
            id,
            kind,
            body: &body,
            lane,
            priority,
            due_at: due_at.as_millis(),
            expires_at: expires_at.as_millis(),
        };
        match self {
            Self::Call(call) => {
                let lane = call_lane(&call.owner, &call.plan.request.service);
                queue::enqueue_again(tx, &job(&lane, Priority::Normal, call.plan.expires_at))
            }
            Self::Timer(_) | Self::Deadline(_) | Self::Arrival(_) => {
                queue::enqueue_again(tx, &job("wake", Priority::Normal, NEVER))
            }
            Self::Order(_) | Self::Report(_) => queue::enqueue_again(tx, &job("children", Priority::Normal, NEVER)),
            Self::Tick(_) => queue::enqueue_again(tx, &job("schedule", Priority::High, NEVER)),
            Self::Start(_) => queue::enqueue_new(tx, &job("start", Priority::Normal, NEVER)).map(drop),
            // It has its own lane, so that a backlog of it delays no notification.
            Self::Publish(owner) => {
                queue::enqueue(tx, &job(&format!("progress/{owner}"), Priority::Low, due_at + NOTIFY_TIMEOUT))
            }
            Self::Notify(notify) => {
                let lane = format!("tell/{}", notify.owner);
                queue::enqueue_again(tx, &job(&lane, Priority::Low, due_at + NOTIFY_TIMEOUT))
            }
        }
    }
}

/// Deletes a job in any state, without a round trip.
pub(crate) fn discard(tx: &mut dyn Transaction, id: &str) -> Result<(), DbError> {
    tx.send("DELETE FROM jobs WHERE id = $1", params![id])
}

/// Renews a batch of the notifications that expired during a downtime. True if there were any.
pub(crate) fn extend_notifications(tx: &mut dyn Transaction, now: Timestamp) -> Result<bool, DbError> {
    Ok(!jobs::renewal::extend(tx, "kind IN ('tell', 'publish')", now, NOTIFY_TIMEOUT)?.is_empty())
}

/// The job with this id, if it is an arrival. The body of another job is not read, because it may be large or damaged.
pub(crate) fn find_arrival(tx: &mut dyn Transaction, id: &str) -> Result<Option<ArrivalTask>, DbError> {
    let found = tx.query_opt("SELECT body FROM jobs WHERE id = $1 AND kind = $2", params![id, ARRIVAL_KIND])?;
    Ok(found.map(|Json(arrival)| arrival))
}

/// The progress of a job.
#[derive(Debug, Deserialize)]
pub(crate) struct JobProgress {
    pub(crate) state: JobState,
    run: u32,
    pub(crate) due_at: Timestamp,
    /// The error of the last run. It may be encrypted.
    pub(crate) error: Option<String>,
    /// The end of the pause of its lane.
    pub(crate) paused_until: Option<Timestamp>,
}

impl JobProgress {
    pub(crate) fn ended_runs(&self) -> u32 {
        self.run.saturating_sub(u32::from(self.state == JobState::Running))
    }
}

pub(crate) fn find_progress(tx: &mut dyn Transaction, id: &str) -> Result<Option<JobProgress>, DbError> {
    let sql = select!(JobProgress, "FROM jobs LEFT JOIN lanes ON lanes.lane = jobs.lane WHERE id = $1");
    tx.query_opt(sql, params![id])
}

/// The job with this id, if it is a call.
pub(crate) fn find_call(tx: &mut dyn Transaction, vault: &Vault, id: &str) -> Result<Option<CallTask>, DbError> {
    let found = tx.query_opt("SELECT body FROM jobs WHERE id = $1 AND kind = 'call'", params![id])?;
    found.map(|body| vault.open_json(body)).transpose()
}
