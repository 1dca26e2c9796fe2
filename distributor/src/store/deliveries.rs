//! The tables `distribution_deliveries` and `distribution_attempts`. A delivery and its job have the same id.

use std::ops::Range;

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use db::{Json, Transaction, params, sql};
use distributor_api::distribution::DeliveryStatus;
use distributor_api::{Creator, DeliveryId, DestinationId, DistributionId, Priority};
use jobs::{NewTask, ON_HOLD, queue};
use serde::{Deserialize, Serialize};

use super::{Result, ordering};
use crate::model::destinations::configuration::Configuration;
use crate::model::messages::distribution::{Address, NewDistribution, Receiver, TIMEOUT_DEFAULT};
use crate::model::messages::presentation::Presentation;
use crate::model::messages::terms::Terms;
use crate::model::routing::rule_input::RuleInput;
use crate::model::secrets::vault::{Sealed, StoredJson, StoredPayload};
use crate::model::stored::{new_id, null_as_default};
use crate::model::task::Task;

/// Failed deliveries that are read at a time. Each has its terms, which can be large.
const PAGE: u32 = 200;
/// Selects `has_file` for a delivery `d`.
const HAS_FILE: &str =
    "(SELECT count(*) FROM report_files AS f WHERE f.distribution_id = d.distribution_id) AS has_file";

#[derive(Debug, Serialize)]
struct NewDelivery<'a> {
    id: &'a DeliveryId,
    distribution_id: &'a DistributionId,
    destination_id: Option<&'a DestinationId>,
    destination_name: &'a str,
    target: Option<&'a Sealed<Configuration>>,
    status: DeliveryStatus,
    attempts: u32,
    presentation: Option<Json<&'a Presentation>>,
    #[serde(with = "null_as_default")]
    creator: Creator,
    ordering_key: Option<&'a str>,
}

/// Stores a delivery and its job.
pub(super) fn insert(tx: &mut dyn Transaction, of: &NewDistribution<'_>, to: &Receiver, now: Timestamp) -> Result<()> {
    let (target, lane) = match &to.address {
        Address::Registered(id) => (None, id.as_str()),
        Address::Inline { target, lane } => (Some(target), &*inline_lane(of.owner, lane)),
    };
    let (derived, fresh) = (of.derived_id(to), new_id());
    let mut delivery = NewDelivery {
        id: derived.as_ref().unwrap_or(&fresh),
        distribution_id: &of.id,
        destination_id: to.destination_id(),
        destination_name: &to.name,
        target,
        status: DeliveryStatus::Pending,
        attempts: 0,
        presentation: to.presentation.as_ref().map(Json),
        creator: to.creator,
        ordering_key: of.order_id.filter(|_| to.is_ordered && of.sequence.is_some()),
    };
    // A derived id can be taken, for example by another subscription with the same address.
    if derived.is_none() || !tx.insert_new("distribution_deliveries", &delivery)? {
        delivery.id = &fresh;
        tx.insert("distribution_deliveries", &delivery)?;
    }
    let job = NewTask {
        id: delivery.id,
        task: &Task::Deliver,
        lane,
        priority: job_priority(of.priority),
        due_at: if of.is_held { ON_HOLD } else { now },
        expires_at: if of.is_held { ON_HOLD } else { of.expires_at },
    };
    // The delivery's row has shown that the id is new, and this form costs no round trip.
    job.enqueue_again(tx)?;
    ordering::advance(tx, delivery.destination_id.zip(delivery.ordering_key), now)
}

/// The lane of a receiver that is not registered. An outage pauses it, and must not hold up other tenants who use the same address.
pub(crate) fn inline_lane(owner: &TenantId, address: &str) -> String {
    format!("{owner} {address}")
}

fn job_priority(priority: Priority) -> jobs::Priority {
    match priority {
        Priority::Low => jobs::Priority::Low,
        Priority::Normal => jobs::Priority::Normal,
        Priority::High => jobs::Priority::High,
        Priority::Critical => jobs::Priority::Critical,
    }
}

/// What an attempt needs of a delivery and its distribution.
#[derive(Debug, Deserialize)]
pub(crate) struct Outgoing {
    pub(crate) distribution_id: DistributionId,
    pub(crate) presentation: Option<Json<Presentation>>,
    pub(crate) has_file: bool,
    pub(crate) reached: Option<Json<Vec<String>>>,
    pub(crate) destination_id: Option<DestinationId>,
    pub(crate) target: Option<Sealed<Configuration>>,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    #[serde(with = "null_as_default")]
    pub(crate) is_test: bool,
    pub(crate) data_type: String,
    pub(crate) priority: Priority,
    pub(crate) order_id: Option<String>,
    pub(crate) created_at: Timestamp,
    pub(crate) sequence: Option<u32>,
    pub(crate) max_retries: Option<i64>,
    #[serde(with = "null_as_default")]
    pub(crate) chain: Chain,
    pub(crate) payload: StoredPayload,
    pub(crate) rule_input: Option<StoredJson<RuleInput>>,
    pub(crate) terms: Option<StoredJson<Terms>>,
    /// Set if this is its last attempt, after a downtime.
    pub(crate) extended_at: Option<Timestamp>,
    /// Of its tenant.
    pub(crate) suspended_at: Option<Timestamp>,
}

pub(crate) fn outgoing(tx: &mut dyn Transaction, id: &DeliveryId) -> Result<Option<Outgoing>> {
    tx.query_opt(
        sql!("SELECT destination_id, target, d.creator, is_test, data_type, created_at, sequence, max_retries, chain, payload,
             j.priority, order_id, d.distribution_id, presentation, reached, rule_input, terms, extended_at, {HAS_FILE},
             (SELECT suspended_at FROM tenant_settings WHERE tenant = j.owner) AS suspended_at
         FROM distribution_deliveries AS d
         JOIN distribution_jobs AS j ON j.id = d.distribution_id
         JOIN distribution_payloads AS p ON p.distribution_id = j.id
         WHERE d.id = $1"),
        params![id],
    )
}

/// Grants a last attempt to a batch of the deliveries whose default expiry passed during a downtime. True if there were any.
pub(crate) fn extend(tx: &mut dyn Transaction, now: Timestamp) -> Result<bool> {
    // A suspension stops the clock by itself.
    let has_default_expiry = "(SELECT j.has_own_expiry IS NULL AND s.suspended_at IS NULL
         FROM distribution_deliveries AS d JOIN distribution_jobs AS j ON j.id = d.distribution_id
         LEFT JOIN tenant_settings AS s ON s.tenant = j.owner WHERE d.id = jobs.id)";
    let ids = jobs::renewal::extend(tx, has_default_expiry, now, TIMEOUT_DEFAULT)?;
    for id in &ids {
        tx.send("UPDATE distribution_deliveries SET extended_at = $2 WHERE id = $1", params![id, now])?;
    }
    Ok(!ids.is_empty())
}

/// A message that was sent, and what came back.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) started_at: Timestamp,
    pub(crate) response_time_ms: i64,
    pub(crate) response_status: Option<u16>,
    pub(crate) response_body: Option<StoredPayload>,
}

/// What a delivery belongs to.
#[derive(Debug, Deserialize)]
pub(crate) struct Parents {
    pub(crate) distribution_id: DistributionId,
    pub(crate) destination_id: Option<DestinationId>,
    ordering_key: Option<String>,
}

/// Stores the result of a run. `attempt` is the number of the run and its exchange, if something was sent.
pub(crate) fn record(
    tx: &mut dyn Transaction,
    id: &DeliveryId,
    status: DeliveryStatus,
    attempt: Option<(i64, &Exchange)>,
    error: Option<&str>,
    now: Timestamp,
) -> Result<Option<Parents>> {
    let sent = attempt.map(|(_, sent)| sent);
    let (started_at, time_ms) = (sent.map(|sent| sent.started_at), sent.map(|sent| sent.response_time_ms));
    let response_status = sent.and_then(|sent| sent.response_status);
    if let Some((run, sent)) = attempt {
        // Some runs send nothing, so only the first has the number of its attempt.
        let number = if run == 1 { 1 } else { last_attempt(tx, id)? + 1 };
        tx.send(
            "INSERT INTO distribution_attempts (delivery_id, attempt_number, status, started_at, response_time_ms,
                 response_status_code, response_body, error_message)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8)",
            params![id, number, status, started_at, time_ms, response_status, sent.response_body, error],
        )?;
    }
    let completed_at = status.has_ended().then_some(now);
    let parents: Option<Parents> = tx.query_opt(
        "UPDATE distribution_deliveries SET status = $2, attempts = attempts + $3, started_at = coalesce(started_at, $4),
             completed_at = $5, response_time_ms = coalesce($6, response_time_ms),
             response_status = CASE WHEN $6 IS NULL THEN response_status ELSE $7 END, error_message = $8
         WHERE id = $1 RETURNING distribution_id, destination_id, ordering_key",
        params![id, status, sent.is_some(), started_at, completed_at, time_ms, response_status, error],
    )?;
    if let Some(parents) = &parents {
        ordering::advance(tx, parents.destination_id.as_ref().zip(parents.ordering_key.as_deref()), now)?;
    }
    Ok(parents)
}

/// The number of a delivery's last attempt, whose row may have been deleted. Earlier releases skipped numbers.
fn last_attempt(tx: &mut dyn Transaction, id: &DeliveryId) -> Result<i64> {
    tx.query_one(
        "SELECT coalesce(max(number), 0) FROM (
             SELECT max(attempt_number) AS number FROM distribution_attempts WHERE delivery_id = $1
             UNION ALL SELECT attempts FROM distribution_deliveries WHERE id = $1) AS numbers",
        params![id],
    )
}

/// Stores which recipients have a mail that others still lack.
pub(crate) fn set_reached(tx: &mut dyn Transaction, id: &DeliveryId, recipients: &[String]) -> Result<()> {
    let recipients = (!recipients.is_empty()).then_some(Json(recipients));
    tx.send("UPDATE distribution_deliveries SET reached = $2 WHERE id = $1", params![id, recipients])
}

/// The deliveries of a distribution, by id.
pub(crate) fn ids(tx: &mut dyn Transaction, of: &DistributionId) -> Result<Vec<DeliveryId>> {
    tx.query_as("SELECT id FROM distribution_deliveries WHERE distribution_id = $1 ORDER BY id", params![of])
}

/// The statuses of a distribution's deliveries. They are few, and `DISTINCT` would cost SQLite a temporary table.
pub(crate) fn statuses(tx: &mut dyn Transaction, of: &DistributionId) -> Result<Vec<DeliveryStatus>> {
    tx.query_as("SELECT status FROM distribution_deliveries WHERE distribution_id = $1", params![of])
}

/// Cancels the waiting deliveries of a distribution and returns their number. Attempts in flight continue, because they may arrive.
pub(crate) fn cancel_waiting(tx: &mut dyn Transaction, of: &DistributionId, now: Timestamp) -> Result<u64> {
    let all = ids(tx, of)?;
    cancel(tx, of, &all, now)
}

/// Like [`cancel_waiting`], for some of its deliveries.
pub(crate) fn cancel(tx: &mut dyn Transaction, of: &DistributionId, ids: &[DeliveryId], now: Timestamp) -> Result<u64> {
    let mut cancelled = 0;
    for id in ids {
        if queue::cancel(tx, id)? {
            let update = "UPDATE distribution_deliveries SET status = $2, completed_at = $3 WHERE id = $1";
            cancelled += tx.execute(update, params![id, DeliveryStatus::Cancelled, now])?;
        }
    }
    ordering::advance_after(tx, of, now)?;
    Ok(cancelled)
}

/// Releases the deliveries of a distribution that was held in a sequential batch. Its timeout starts now.
pub(crate) fn release(tx: &mut dyn Transaction, of: &DistributionId, now: Timestamp) -> Result<()> {
    #[derive(Deserialize)]
    struct Held {
        id: DeliveryId,
        created_at: Timestamp,
        expires_at: Timestamp,
    }
    let query = "SELECT d.id, created_at, expires_at
         FROM distribution_deliveries AS d JOIN distribution_jobs AS j ON j.id = distribution_id WHERE distribution_id = $1";
    for held in tx.query_as::<Held>(query, params![of])? {
        queue::release(tx, &held.id, now, now + held.expires_at.since(held.created_at))?;
    }
    Ok(())
}

/// What decides whether a delivery can be sent again.
#[derive(Debug, Deserialize)]
pub(crate) struct Ended {
    pub(crate) id: DeliveryId,
    pub(crate) distribution_id: DistributionId,
    pub(crate) destination_id: Option<DestinationId>,
    pub(crate) destination_name: String,
    pub(crate) target: Option<Sealed<Configuration>>,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    pub(crate) presentation: Option<Json<Presentation>>,
    pub(crate) completed_at: Option<Timestamp>,
    pub(crate) priority: Priority,
    pub(crate) data_type: String,
    pub(crate) has_file: bool,
    pub(crate) is_erased: bool,
    pub(crate) terms: Option<StoredJson<Terms>>,
}

fn ended_query() -> &'static str {
    sql!(
        "SELECT d.id, d.distribution_id, destination_id, destination_name, target, d.creator, presentation, d.completed_at, priority,
             data_type, {HAS_FILE}, CASE WHEN p.distribution_id IS NULL THEN 1 ELSE 0 END AS is_erased, terms
         FROM distribution_deliveries AS d JOIN distribution_jobs AS j ON j.id = d.distribution_id
         LEFT JOIN distribution_payloads AS p ON p.distribution_id = j.id"
    )
}

pub(crate) fn ended(tx: &mut dyn Transaction, id: &DeliveryId) -> Result<Ended> {
    tx.query_one(sql!("{} WHERE d.id = $1", ended_query()), params![id])
}

pub(crate) fn failed_of(tx: &mut dyn Transaction, of: &DistributionId) -> Result<Vec<Ended>> {
    let query = sql!("{} WHERE d.distribution_id = $1 AND d.status = $2 ORDER BY d.id", ended_query());
    tx.query_as(query, params![of, DeliveryStatus::Failed])
}

/// A page of the deliveries to a destination that failed in a period, oldest first. Of those at its start, it has the ones whose
/// ids follow `after`. Erased ones have no job, and are left out.
pub(crate) fn failed_to(
    tx: &mut dyn Transaction,
    to: &DestinationId,
    period: &Range<Timestamp>,
    after: &str,
) -> Result<Vec<Ended>> {
    // The partial index applies only if the status is a literal.
    let query = sql!(
        "{} WHERE d.id IN (
             SELECT id FROM distribution_deliveries AS failed
             WHERE destination_id = $1 AND status = 'failed' AND completed_at >= $2 AND completed_at < $3
                 AND (completed_at > $2 OR id > $4) AND EXISTS (SELECT 1 FROM jobs WHERE jobs.id = failed.id)
             ORDER BY completed_at, id LIMIT {PAGE})
         ORDER BY d.completed_at, d.id",
        ended_query()
    );
    tx.query_as(query, params![to, period.start, period.end, after])
}

/// Queues failed deliveries again. Returns their ids, without those for which another replay was faster.
pub(crate) fn replay(tx: &mut dyn Transaction, ids: &[&str], now: Timestamp) -> Result<Vec<String>> {
    let replayed = jobs::renewal::replay_all(tx, ids, now.as_millis(), (now + TIMEOUT_DEFAULT).as_millis())?;
    for id in &replayed {
        let update =
            "UPDATE distribution_deliveries SET status = $2, completed_at = NULL, extended_at = NULL WHERE id = $1";
        tx.send(update, params![id, DeliveryStatus::Retry])?;
    }
    ordering::rejoin(tx, replayed.iter().map(String::as_str), now)?;
    Ok(replayed)
}

/// Queues a delivery that has ended in any way. False if another request was faster.
pub(crate) fn resend(
    tx: &mut dyn Transaction,
    id: &DeliveryId,
    lane: &str,
    priority: Priority,
    now: Timestamp,
) -> Result<bool> {
    let job = NewTask {
        id,
        task: &Task::Deliver,
        lane,
        priority: job_priority(priority),
        due_at: now,
        expires_at: now + TIMEOUT_DEFAULT,
    };
    // Only a failed delivery still has a job. The others get one back. Its runs are counted on from the time, which is above
    // all earlier ones, so that a worker that was taken over long ago cannot record a result.
    if job.enqueue_new(tx)? {
        tx.send("UPDATE jobs SET state = 'dead', run = $2 WHERE id = $1", params![id, now])?;
    }
    Ok(!replay(tx, &[id], now)?.is_empty())
}
