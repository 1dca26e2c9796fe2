//! Runs delivery attempts, health checks and report jobs, and records their results.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use http::header::RETRY_AFTER;
use jobs::queue::{Outcome, SettleError, Settled, resume, settle};
use jobs::{Clock, Database, DbError, Handler, Job, Transaction};
use outbound::{Reply, SendError};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use requests::stored::json;
use service::metrics::Metrics;

use crate::channels::{Channels, Message, Protocol};
use crate::destination::{self, DestinationStatus};
use crate::distribution::refresh;
use crate::health::{self, CheckResult};
use crate::reporting::{self, DueReports, Source};
use crate::vault::Vault;
use crate::webhook;

/// How often one delivery checks whether its destination's maintenance is over. An update through the API resumes it at once.
const MAINTENANCE_PAUSE: Duration = Duration::from_mins(1);
/// Pause after an error of the database.
const DATABASE_PAUSE_MS: i64 = 5_000;
/// Characters of an answer that are kept.
const KEPT_CHARACTERS: usize = 1_000;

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
    outcome: Outcome,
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
        let nothing = |outcome| Attempt {
            outcome,
            sent: None,
            is_gone: false,
        };
        match self.db.read(move |tx| load(tx, &vault, &id, now)).await {
            Ok(Lookup::Message(message, retries)) => self.send(&message, retries).await,
            Ok(Lookup::Nothing(outcome)) => nothing(outcome),
            Err(error) => {
                tracing::warn!(delivery = job.id, %error, "a delivery waits: it cannot be read");
                nothing(Outcome::Later(now + DATABASE_PAUSE_MS))
            }
        }
    }

    async fn check_health(&self, job: &Job) -> Option<CheckResult> {
        let (id, vault, now) = (job.body.clone(), Arc::clone(&self.vault), self.clock.now());
        let destination = self.db.read(move |tx| destination::find(tx, &vault, &id)).await;
        match destination {
            Ok(destination) => Some(destination?.health_check?.ask(&self.channels.http, now).await),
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
            body: reply.map(|reply| {
                String::from_utf8_lossy(&reply.body)
                    .chars()
                    .take(KEPT_CHARACTERS)
                    .collect()
            }),
        };
        Attempt {
            outcome: outcome_of(&result, retries),
            is_gone: sent.status == Some(410),
            sent: Some(sent),
        }
    }
}

/// Maps a reply or send error to the job's outcome.
fn outcome_of(result: &Result<Reply, SendError>, retries: Option<i64>) -> Outcome {
    let reply = match result {
        Ok(reply) if reply.status.is_success() => return Outcome::Done,
        Ok(reply) => reply,
        Err(SendError::Unusable(error)) => return Outcome::Dead { error: error.clone() },
        Err(SendError::NoConnection(error)) => {
            return Outcome::Unavailable {
                error: format!("no connection: {error}"),
                retry_after: None,
            };
        }
        Err(SendError::NoAnswer(error)) => {
            return Outcome::Failed {
                error: error.clone(),
                repeats_max: retries,
                pause: None,
            };
        }
    };
    let error = format!("the receiver answered {}", reply.status);
    match reply.status.as_u16() {
        410 => Outcome::Dead { error },
        // Proxies answer 502 and 504 while their upstream is down.
        429 | 502 | 503 | 504 => Outcome::Unavailable {
            error,
            retry_after: retry_after(&reply.headers),
        },
        _ => Outcome::Failed {
            error,
            repeats_max: retries,
            pause: None,
        },
    }
}

/// `Retry-After` in seconds. A date is ignored; the usual pause follows.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    text.trim().parse().ok().map(Duration::from_secs)
}

fn load(tx: &mut dyn Transaction, vault: &Vault, id: &str, now: i64) -> Result<Lookup, DbError> {
    let rows = tx.query(
        "SELECT destination_id, target, data_type, created_at, max_retries, payload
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
    let (configuration, secrets, renamed) = match row.get::<Option<String>>(0)? {
        None => {
            let target = vault.open_text(&row.get::<String>(1)?)?;
            (json(&target)?, Vec::new(), BTreeMap::new())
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
            (destination.configuration, secrets, destination.field_mapping)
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
        let expired = Outcome::Dead {
            error: "it expired before it arrived".to_owned(),
        };
        let (mut outcome, at_once) = (result.map_or(&expired, |attempt| &attempt.outcome), Outcome::Later(now));
        let was_sent = result.is_some_and(|attempt| attempt.sent.is_some());
        if !was_sent && matches!(outcome, Outcome::Unavailable { .. }) && !is_in_maintenance(tx, job)? {
            // The maintenance has ended since the attempt.
            outcome = &at_once;
        }
        let settled = settle(tx, job, outcome, now)?;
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

#[cfg(test)]
mod tests {
    use http::{HeaderValue, StatusCode};

    use super::*;

    #[test]
    fn answers_mean_what_the_documentation_says() {
        let reply = |status: u16| {
            Ok(Reply {
                status: StatusCode::from_u16(status).unwrap(),
                headers: HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from_static("7"))]),
                body: bytes::Bytes::new(),
                took: Duration::ZERO,
            })
        };
        for status in [200, 204] {
            assert_eq!(outcome_of(&reply(status), None), Outcome::Done);
        }
        for status in [429, 502, 503, 504] {
            let outcome = outcome_of(&reply(status), Some(0));
            assert!(matches!(outcome, Outcome::Unavailable { retry_after: Some(pause), .. } if pause.as_secs() == 7));
        }
        for status in [301, 400, 404, 500] {
            let outcome = outcome_of(&reply(status), Some(3));
            assert!(
                matches!(
                    outcome,
                    Outcome::Failed {
                        repeats_max: Some(3),
                        ..
                    }
                ),
                "{outcome:?}"
            );
        }
        assert!(matches!(outcome_of(&reply(410), None), Outcome::Dead { .. }));
        let away = outcome_of(&Err(SendError::NoConnection("refused".to_owned())), Some(0));
        assert!(matches!(away, Outcome::Unavailable { .. }));
        let silent = outcome_of(&Err(SendError::NoAnswer("30 s".to_owned())), Some(0));
        assert!(matches!(silent, Outcome::Failed { .. }));
        let internal = outcome_of(&Err(SendError::Unusable("internal".to_owned())), None);
        assert!(matches!(internal, Outcome::Dead { .. }));
    }
}
