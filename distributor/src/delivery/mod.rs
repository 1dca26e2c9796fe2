//! Runs delivery attempts, health checks and report jobs, and records their results.

mod verdict;

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use jobs::queue::{Outcome, SettleError, Settled, resume, settle, settle_with_lane};
use jobs::{Clock, Database, DbError, Handler, Job, Transaction};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use requests::stored::json;
use service::metrics::Metrics;

use self::verdict::{Verdict, failed};
use crate::channels::{Channels, Message, Protocol, excerpt};
use crate::creator::Creator;
use crate::destination::{self, DestinationStatus};
use crate::distribution::refresh;
use crate::health::{self, CheckResult};
use crate::reporting::{self, DueReports, Source};
use crate::stored_chain;
use crate::vault::Vault;
use crate::webhook;

/// How often one delivery checks whether its destination's maintenance is over. An update through the API resumes it at once.
const MAINTENANCE_PAUSE: Duration = Duration::from_mins(1);
/// Pause after an error of the database.
const DATABASE_PAUSE_MS: i64 = 5_000;

/// Attempt counters, labelled by result.
type Results = Family<[(&'static str, &'static str); 1], Counter>;

/// The job handler for deliveries, health checks and reports.
#[derive(Debug)]
pub(crate) struct Deliverer {
    db: Database,
    vault: Arc<Vault>,
    channels: Channels,
    reports: Source,
    clock: Clock,
    attempts: Results,
}

/// The result of loading a delivery from the database.
enum Lookup {
    /// The message to send, and its `max_retries`.
    Message(Box<Message>, Option<i64>),
    /// Nothing is sent now.
    Nothing(Outcome),
}

/// The result of an attempt.
#[derive(Debug)]
pub(crate) struct Attempt {
    verdict: Verdict,
    /// None if nothing was sent.
    sent: Option<Exchange>,
    /// The receiver answered 410 Gone, which deactivates its destination.
    is_gone: bool,
}

/// The result of one run of a job.
#[derive(Debug)]
pub(crate) enum JobResult {
    Delivery(Attempt),
    /// None if the destination has no health check any more.
    Check(Option<CheckResult>),
    /// None if there is no such subscription any more.
    Reports(Option<DueReports>),
}

#[derive(Debug)]
struct Exchange {
    at: i64,
    took_ms: i64,
    status: Option<u16>,
    body: Option<String>,
}

impl Deliverer {
    pub(crate) fn new(
        db: Database,
        vault: Arc<Vault>,
        channels: Channels,
        reports: Source,
        clock: Clock,
        metrics: &Metrics,
    ) -> Self {
        let attempts: Results = metrics.register("attempts", "Attempts to deliver, by result", Family::default());
        for result in ["delivered", "repeated", "failed"] {
            // Start each counter at 0, so that monitoring sees its first increase.
            drop(attempts.get_or_create(&[("result", result)]));
        }
        Self {
            db,
            vault,
            channels,
            reports,
            clock,
            attempts,
        }
    }

    async fn try_to_deliver(&self, job: &Job) -> Attempt {
        let (id, vault, now) = (job.id.clone(), Arc::clone(&self.vault), self.clock.now());
        let nothing = |outcome: Outcome| Attempt {
            verdict: outcome.into(),
            sent: None,
            is_gone: false,
        };
        match self.db.read(move |tx| load(tx, &vault, &id, now)).await {
            Ok(Lookup::Message(message, retries)) => self.send(&message, retries).await,
            Ok(Lookup::Nothing(outcome)) => nothing(outcome),
            Err(error) if error.is_transient() => {
                tracing::warn!(delivery = job.id, %error, "a delivery waits: it cannot be read");
                nothing(Outcome::Later(now + DATABASE_PAUSE_MS))
            }
            Err(error) => {
                tracing::error!(delivery = job.id, %error, "a delivery cannot be read");
                // It is retried, because the operator may repair the row or the key.
                let error = "the stored message cannot be read; the distributor's log says why";
                nothing(failed(error.to_owned(), None))
            }
        }
    }

    async fn check_health(&self, job: &Job) -> Option<CheckResult> {
        let (id, vault, now) = (job.body.clone(), Arc::clone(&self.vault), self.clock.now());
        let destination = self.db.read(move |tx| destination::find(tx, &vault, &id)).await;
        match destination {
            Ok(destination) => {
                let destination = destination?;
                let channels = self.channels.for_creator(destination.creator);
                Some(destination.health_check?.ask(&channels.http, now).await)
            }
            Err(error) => {
                tracing::warn!(destination = job.body, %error, "a health check waits: its destination cannot be read");
                Some(CheckResult::unknown(now + DATABASE_PAUSE_MS))
            }
        }
    }

    async fn make_reports(&self, job: &Job) -> Option<DueReports> {
        let (id, vault, now) = (job.body.clone(), Arc::clone(&self.vault), self.clock.now());
        match self.db.read(move |tx| reporting::find(tx, &vault, &id)).await {
            Ok(subscription) => Some(subscription?.reports(&self.reports, now).await),
            Err(error) => {
                tracing::warn!(subscription = job.body, %error, "a report waits: its subscription cannot be read");
                Some(DueReports::Waits)
            }
        }
    }

    async fn send(&self, message: &Message, retries: Option<i64>) -> Attempt {
        let at = self.clock.now();
        let result = self.channels.send(message, at).await;
        let reply = result.as_ref().ok();
        let sent = Exchange {
            at,
            took_ms: (self.clock.now() - at).max(0),
            status: reply.map(|reply| reply.status.as_u16()),
            body: reply.map(|reply| excerpt(&reply.body)),
        };
        Attempt {
            verdict: Verdict::of(&result, retries),
            is_gone: sent.status == Some(410),
            sent: Some(sent),
        }
    }
}

fn load(tx: &mut dyn Transaction, vault: &Vault, id: &str, now: i64) -> Result<Lookup, DbError> {
    let rows = tx.query(
        "SELECT destination_id, target, data_type, created_at, max_retries, payload, distribution_deliveries.creator, chain
         FROM distribution_deliveries
         JOIN distribution_jobs ON distribution_jobs.id = distribution_deliveries.distribution_id
         JOIN distribution_payloads ON distribution_payloads.distribution_id = distribution_jobs.id
         WHERE distribution_deliveries.id = $1",
        &[id.into()],
    )?;
    let dead = |error: &str| {
        Ok(Lookup::Nothing(Outcome::Dead {
            error: error.to_owned(),
        }))
    };
    let Some(row) = rows.first() else {
        return dead("the distribution was deleted");
    };
    let (configuration, secrets, renamed, creator) = match row.get::<Option<String>>(0)? {
        None => {
            let target = vault.open_text(&row.get::<String>(1)?)?;
            (json(&target)?, Vec::new(), BTreeMap::new(), Creator::read(row, 6)?)
        }
        Some(id) => {
            let Some(destination) = destination::find(tx, vault, &id)? else {
                return dead("the destination was deleted");
            };
            match destination.status {
                DestinationStatus::Inactive => return dead("the destination is inactive"),
                // This pauses the lane, so the destination's other deliveries are not loaded.
                DestinationStatus::Maintenance => {
                    return Ok(Lookup::Nothing(Outcome::Unavailable {
                        error: "the destination is in maintenance".to_owned(),
                        retry_after: Some(MAINTENANCE_PAUSE),
                    }));
                }
                DestinationStatus::Active | DestinationStatus::Deprecated => {}
            }
            let secrets = destination.secrets(now);
            (
                destination.configuration,
                secrets,
                destination.field_mapping,
                destination.creator,
            )
        }
    };
    let (data_type, payload): (String, String) = (row.get(2)?, row.get(5)?);
    let body = match webhook::body(&data_type, row.get(3)?, &payload, &renamed) {
        Ok(body) => body,
        Err(error) => return dead(&format!("no fields of the payload can be renamed: {error}")),
    };
    let is_signed = configuration.protocol == Protocol::Rest;
    let message = Message {
        id: id.to_owned(),
        kind: data_type,
        body,
        configuration,
        secrets: if is_signed { secrets } else { Vec::new() },
        creator,
        chain: stored_chain::read(row, 7)?,
    };
    Ok(Lookup::Message(Box::new(message), row.get(4)?))
}

impl Handler for Deliverer {
    type Result = JobResult;

    fn attempt<'a>(&'a self, job: &'a Job) -> Pin<Box<dyn Future<Output = JobResult> + Send + 'a>> {
        Box::pin(async move {
            match job.kind.as_str() {
                health::KIND => JobResult::Check(self.check_health(job).await),
                reporting::KIND => JobResult::Reports(self.make_reports(job).await),
                _ => JobResult::Delivery(self.try_to_deliver(job).await),
            }
        })
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        result: Option<&JobResult>,
        now: i64,
    ) -> Result<Settled, SettleError> {
        let result = match result {
            Some(JobResult::Check(checked)) => return health::record(tx, job, checked.as_ref(), now),
            Some(JobResult::Reports(due)) => return reporting::record(tx, &self.vault, job, due.as_ref(), now),
            Some(JobResult::Delivery(attempt)) => Some(attempt),
            None => None,
        };
        let expired = Verdict::from(Outcome::Dead {
            error: "it expired before it arrived".to_owned(),
        });
        let at_once = Verdict::from(Outcome::Later(now));
        let mut verdict = result.map_or(&expired, |attempt| &attempt.verdict);
        let was_sent = result.is_some_and(|attempt| attempt.sent.is_some());
        if !was_sent && matches!(verdict.outcome, Outcome::Unavailable { .. }) && !is_in_maintenance(tx, job)? {
            // The maintenance has ended since the attempt.
            verdict = &at_once;
        }
        let outcome = &verdict.outcome;
        let settled = settle_with_lane(tx, job, outcome, verdict.lane, now)?;
        let (status, label) = match settled {
            Settled::Done => ("success", "delivered"),
            Settled::Again(_) => ("retry", "repeated"),
            Settled::Dead => ("failed", "failed"),
        };
        if matches!(outcome, Outcome::Later(_)) {
            return Ok(settled);
        }
        self.attempts.get_or_create(&[("result", label)]).inc();
        let sent = result.and_then(|attempt| attempt.sent.as_ref());
        if let Some(sent) = sent {
            record_attempt(tx, job, sent, status, outcome.error())?;
        }
        let rows = tx.query(
            "UPDATE distribution_deliveries SET status = $2, attempts = attempts + $3, started_at = coalesce(started_at, $4),
                 completed_at = $5, response_time_ms = coalesce($6, response_time_ms), response_status = coalesce($7, response_status),
                 error_message = $8
             WHERE id = $1 RETURNING distribution_id, destination_id",
            &[
                (&job.id).into(),
                status.into(),
                i64::from(sent.is_some()).into(),
                sent.map(|sent| sent.at).into(),
                (!matches!(settled, Settled::Again(_))).then_some(now).into(),
                sent.map(|sent| sent.took_ms).into(),
                sent.and_then(|sent| sent.status).map(i64::from).into(),
                outcome.error().into(),
            ],
        )?;
        let Some(row) = rows.first() else { return Ok(settled) };
        if let Some(destination) = row.get::<Option<String>>(1)? {
            let is_gone = result.is_some_and(|attempt| attempt.is_gone);
            note_use(tx, &destination, settled, is_gone, now)?;
        }
        refresh(tx, &self.vault, &row.get::<String>(0)?, now).map_err(DbError::from)?;
        Ok(settled)
    }

    fn abandon(&self, tx: &mut dyn Transaction, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError> {
        match job.kind.as_str() {
            health::KIND => health::abandon(tx, job, reason, now),
            reporting::KIND => reporting::abandon(tx, job, reason, now),
            _ => {
                self.attempts.get_or_create(&[("result", "failed")]).inc();
                abandon(tx, &self.vault, job, reason, now)
            }
        }
    }
}

/// Fails a delivery that crashes the process or whose result cannot be recorded. It can be replayed.
fn abandon(tx: &mut dyn Transaction, vault: &Vault, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError> {
    let error = reason.to_owned();
    let settled = settle(tx, job, &Outcome::Dead { error }, now)?;
    let rows = tx.query(
        "UPDATE distribution_deliveries SET status = 'failed', completed_at = $2, error_message = $3
         WHERE id = $1 RETURNING distribution_id",
        &[(&job.id).into(), now.into(), reason.into()],
    )?;
    let Some(row) = rows.first() else { return Ok(settled) };
    match refresh(tx, vault, &row.get::<String>(0)?, now).map_err(DbError::from) {
        // The callback may be what could not be stored. The statuses are written before it, and must not be rolled back.
        Err(error) if !error.is_transient() => {
            tracing::error!(delivery = job.id, %error, "the end of a distribution is not reported");
        }
        refreshed => refreshed?,
    }
    Ok(settled)
}

/// Whether a delivery's destination is in maintenance. Locks the destination's row until the commit.
fn is_in_maintenance(tx: &mut dyn Transaction, job: &Job) -> Result<bool, DbError> {
    let status = tx.query(
        "UPDATE destinations SET id = id WHERE id = (SELECT destination_id FROM distribution_deliveries WHERE id = $1)
         RETURNING status",
        &[(&job.id).into()],
    )?;
    let status: Option<String> = status.first().map(|row| row.get(0)).transpose()?;
    Ok(status.as_deref() == Some(DestinationStatus::Maintenance.name()))
}

fn record_attempt(
    tx: &mut dyn Transaction,
    job: &Job,
    sent: &Exchange,
    status: &str,
    error: Option<&str>,
) -> Result<(), DbError> {
    tx.execute(
        "INSERT INTO distribution_attempts (delivery_id, attempt_number, status, started_at, response_time_ms,
             response_status_code, response_body, error_message)
         VALUES ($1, $2, $3, $4, $5, $6, $7, $8)",
        &[
            (&job.id).into(),
            job.run.into(),
            status.into(),
            sent.at.into(),
            sent.took_ms.into(),
            sent.status.map(i64::from).into(),
            sent.body.as_ref().into(),
            error.into(),
        ],
    )?;
    Ok(())
}

fn note_use(
    tx: &mut dyn Transaction,
    destination: &str,
    settled: Settled,
    is_gone: bool,
    now: i64,
) -> Result<(), DbError> {
    if settled == Settled::Done {
        tx.execute(
            "UPDATE destinations SET last_used = $2, usage_count = usage_count + 1 WHERE id = $1",
            &[destination.into(), now.into()],
        )?;
    }
    if is_gone {
        // Resume the lane, so that its waiting deliveries fail now instead of one per pause.
        resume(tx, destination, now)?;
        tx.execute(
            "UPDATE destinations SET status = 'inactive' WHERE id = $1",
            &[destination.into()],
        )?;
    }
    Ok(())
}
