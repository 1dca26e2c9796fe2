//! Brings external events to the steps that wait for them and to the definitions that they trigger.
//!
//! A workflow consumes each event at most once.

use std::ops::Range;
use std::time::Duration;

use api_common::TenantId;
use api_common::chain::Chain;
use api_common::checks::hash_of;
use clock::Timestamp;
use db::{DbError, Json, Transaction};
use db_service::vault::Vault;
use workflow_api::EventId;

use crate::model::external_event::ExternalEvent;
use crate::model::keys::Keys;
use crate::model::start_request::StartPlan;
use crate::model::state::State;
use crate::store;
use crate::store::events::{self, NewWait, WaitRow};
use crate::store::queue::{ArrivalTask, StartTask, Task};

/// An event stamped up to this long before a workflow started may still be meant for it.
pub(crate) const CLOCK_SKEW_MAX: Duration = Duration::from_secs(1);

/// Consumes the oldest matching event of a period, and returns its data. If there is none, registers the wait.
///
/// A step that starts late was due at `due_at`. An event that arrived after that time is put on the timeline, so that earlier timers fire
/// first.
pub(super) fn begin_wait(
    tx: &mut dyn Transaction,
    vault: &Vault,
    wait: &NewWait<'_>,
    period: Range<Timestamp>,
    due_at: Option<Timestamp>,
) -> Result<Option<expr::Json>, DbError> {
    events::lock_name(tx, wait.owner, wait.name, Some(wait.key).filter(|key| !key.is_empty()))?;
    let oldest = events::oldest_match(tx, vault, wait, period.start - CLOCK_SKEW_MAX)?;
    let Some(event) = oldest.filter(|event| due_at.is_none() || event.created_at < period.end) else {
        events::insert_wait(tx, wait)?;
        return Ok(None);
    };
    events::consume(tx, wait.workflow_id, wait.name, &event.id)?;
    if due_at.is_none_or(|at| event.created_at <= at) {
        return Ok(Some(event.data));
    }
    let row = WaitRow { job_id: wait.job_id.to_owned(), workflow_id: wait.workflow_id.clone(), job: Json(wait.job.0) };
    enqueue_arrival(tx, vault, row, wait.owner, wait.name, event.id, event.created_at)?;
    Ok(None)
}

/// Replaces the job of a step's timeout with the arrival of an event that its workflow has consumed.
fn enqueue_arrival(
    tx: &mut dyn Transaction,
    vault: &Vault,
    wait: WaitRow,
    owner: &TenantId,
    name: &str,
    event: EventId,
    at: Timestamp,
) -> Result<(), DbError> {
    let arrival =
        ArrivalTask { workflow: wait.workflow_id, job: wait.job.0, owner: owner.clone(), name: name.to_owned(), event };
    Task::Arrival(Json(arrival)).enqueue(tx, vault, &wait.job_id, at)?;
    store::timeline::move_to(tx, &wait.job_id, at)
}

/// Ends a step's wait. An event that was on its way to the step is released, so that a retry finds it.
pub(super) fn end_wait(tx: &mut dyn Transaction, job_id: &str) -> Result<(), DbError> {
    events::delete_wait(tx, job_id)?;
    match store::queue::find_arrival(tx, job_id)? {
        Some(arrival) => events::release(tx, &arrival.workflow, &arrival.name, &arrival.event),
        None => Ok(()),
    }
}

/// Stores an event once. Each step that waits for it gets it in a job of its own. False if it was stored before.
pub(crate) fn publish(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    event: &ExternalEvent,
    now: Timestamp,
) -> Result<bool, DbError> {
    events::lock_name(tx, owner, &event.name, Some(&event.key))?;
    if !events::insert(tx, vault, owner, event, now)? {
        return Ok(false);
    }
    for wait in events::waits_for(tx, owner, event, now)? {
        // Two steps of one workflow do not get the same event.
        if events::consume(tx, &wait.workflow_id, &event.name, &event.id)? {
            events::delete_wait(tx, &wait.job_id)?;
            enqueue_arrival(tx, vault, wait, owner, &event.name, event.id.clone(), now)?;
        }
    }
    Ok(true)
}

/// Enqueues a start for each definition that an event triggers. `ended`: the workflow whose end the event is.
pub(crate) fn trigger(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    event: &ExternalEvent,
    cause: &Chain,
    ended: Option<&State>,
    now: Timestamp,
) -> Result<(), DbError> {
    for triggered in store::definitions::triggered_by(tx, owner, &event.name)? {
        let key = format!("trigger {} {} {}", event.name, event.id, triggered.id);
        let job_id = format!("{owner} {key}");
        let lasting_key = lasting_key(event, cause, ended, &triggered.id);
        let plan = StartPlan {
            definition_id: triggered.id,
            version: triggered.version,
            document_hash: triggered.document_hash,
            input: event.to_input(),
            key,
            body_hash: String::new(),
            follows: ended.is_some(),
            cause: cause.clone(),
            keys: Keys { business_key: None, data_subject: event.data_subject.clone() },
        };
        let start = StartTask { owner: owner.clone(), plan, triggered_at: Some(now), lasting_key };
        Task::Start(Json(start)).enqueue(tx, vault, &job_id, now)?;
    }
    Ok(())
}

/// The value from which the idempotency keys of a triggered workflow are derived. `None`: the event's name and id, as in the key of the
/// start.
///
/// The document is no part of it, because a restore can bring back an earlier version.
fn lasting_key(event: &ExternalEvent, cause: &Chain, ended: Option<&State>, definition: &str) -> Option<String> {
    if let Some(state) = ended {
        // The event of an end has another id after a restore.
        let (name, prefix, restarts) = (&event.name, state.key_prefix(), state.restarts);
        return Some(format!("end {name} {} {restarts} {definition}", prefix.as_str()));
    }
    // A client may use the id of an erased or expired event for another one. But workflows and the distributor make the same
    // event anew after a restore, with other times and ids in its data.
    cause.is_empty().then(|| format!("event {} {definition}", hash_of(&event.to_input())))
}
