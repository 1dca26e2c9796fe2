//! Health checks: one recurring job for each destination that has a check.

use std::time::Duration;

use http::{HeaderMap, Method};
use jobs::queue::{self, NewJob, Outcome, SettleError, Settled, resume, settle};
use jobs::{DbError, Job, Priority, Transaction};
use outbound::{Outbound, Request, SHORT_REPLY_BYTES};
use requests::Refusal;
use serde::{Deserialize, Serialize};

use crate::destination::Destination;

/// The kind of these jobs. Their body is the destination's id.
pub(crate) const KIND: &str = "check";
pub(crate) const INTERVAL_SEC: std::ops::RangeInclusive<u32> = 10..=86_400;
pub(crate) const TIMEOUT_SEC: std::ops::RangeInclusive<u32> = 1..=60;

/// Polls a URL. Any 2xx response means that the receiver is healthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HealthCheck {
    endpoint: String,
    #[serde(default = "usual_interval")]
    interval_seconds: u32,
    #[serde(default = "usual_timeout")]
    timeout_seconds: u32,
}

fn usual_interval() -> u32 {
    60
}

fn usual_timeout() -> u32 {
    10
}

/// The result of a check, and the time of the next one.
#[derive(Debug)]
pub(crate) struct CheckResult {
    /// None if no request was sent.
    is_healthy: Option<bool>,
    next_at: i64,
}

impl CheckResult {
    /// No result; the check runs again at `next_at`.
    pub(crate) fn unknown(next_at: i64) -> Self {
        Self {
            is_healthy: None,
            next_at,
        }
    }
}

impl HealthCheck {
    pub(crate) fn check(&self, outbound: &Outbound) -> Result<(), Refusal> {
        if let Err(error) = outbound.check(&self.endpoint) {
            return Err(Refusal::invalid("health_check.endpoint", error.to_string()));
        }
        for (field, value, allowed) in [
            ("interval_seconds", self.interval_seconds, INTERVAL_SEC),
            ("timeout_seconds", self.timeout_seconds, TIMEOUT_SEC),
        ] {
            if !allowed.contains(&value) {
                let issue = format!("{value}; expected {} to {}", allowed.start(), allowed.end());
                return Err(Refusal::invalid(format!("health_check.{field}"), issue));
            }
        }
        Ok(())
    }

    /// Runs the check once.
    pub(crate) async fn ask(&self, outbound: &Outbound, now: i64) -> CheckResult {
        let request = Request {
            method: Method::GET,
            url: &self.endpoint,
            headers: HeaderMap::new(),
            body: bytes::Bytes::new(),
            timeout: Duration::from_secs(self.timeout_seconds.into()),
            reply_max_bytes: SHORT_REPLY_BYTES,
        };
        let reply = outbound.send(request).await;
        CheckResult {
            is_healthy: Some(reply.is_ok_and(|reply| reply.status.is_success())),
            next_at: now + i64::from(self.interval_seconds) * 1_000,
        }
    }
}

/// Schedules, reschedules or removes the check job of a destination.
pub(crate) fn plan(tx: &mut dyn Transaction, destination: &Destination, now: i64) -> Result<(), DbError> {
    let id = format!("check-{}", destination.id);
    if destination.health_check.is_none() {
        queue::delete(tx, &id)?;
        return Ok(());
    }
    let job = NewJob {
        id: &id,
        kind: KIND,
        body: &destination.id,
        // Checks have their own lane, so they run while the destination's lane is paused.
        lane: &id,
        priority: Priority::Normal,
        due_at: now,
        expires_at: i64::MAX,
    };
    queue::enqueue_again(tx, &job)
}

/// Records what a check has found. None: the destination has no check any more.
pub(crate) fn record(
    tx: &mut dyn Transaction,
    job: &Job,
    checked: Option<&CheckResult>,
    now: i64,
) -> Result<Settled, SettleError> {
    let Some(checked) = checked else {
        return settle(tx, job, &Outcome::Done, now);
    };
    let settled = settle(tx, job, &Outcome::Later(checked.next_at), now)?;
    let Some(is_healthy) = checked.is_healthy else {
        return Ok(settled);
    };
    let known = tx.query(
        "SELECT is_healthy FROM destinations WHERE id = $1",
        &[(&job.body).into()],
    )?;
    let was_healthy: Option<i64> = known.first().map_or(Ok(None), |row| row.get(0))?;
    tx.execute(
        "UPDATE destinations SET is_healthy = $2, checked_at = $3 WHERE id = $1",
        &[(&job.body).into(), is_healthy.into(), now.into()],
    )?;
    if was_healthy == Some(0) && is_healthy {
        // The destination has recovered, so end the pause of its deliveries.
        resume(tx, &job.body, now)?;
    }
    Ok(settled)
}

/// Ends a check that crashes the process or cannot be recorded. The health is unknown until the destination is updated.
pub(crate) fn abandon(tx: &mut dyn Transaction, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError> {
    tracing::error!(
        destination = job.body,
        reason,
        "health checks end until the destination is updated"
    );
    tx.execute(
        "UPDATE destinations SET is_healthy = NULL WHERE id = $1",
        &[(&job.body).into()],
    )?;
    let error = reason.to_owned();
    settle(tx, job, &Outcome::Dead { error }, now)
}
