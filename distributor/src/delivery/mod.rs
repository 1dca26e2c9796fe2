//! Runs one attempt of a delivery, and records its result.

mod failover;
mod verdict;

use std::collections::BTreeMap;
use std::time::Duration;

use clock::Timestamp;
use db::DbError;
use distributor_api::DeliveryId;
use distributor_api::destination::{DestinationStatus, Protocol};
use distributor_api::distribution::DeliveryStatus;
use error::{Error, Result};
use http::StatusCode;
use jobs::queue::{resume, settle_with_lane};
use jobs::{Job, Outcome, SettleError, Settled};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use service::metrics::Metrics;

use self::verdict::{Verdict, classify, failed, redirect_warning};
use crate::channels::{Channels, Failure, Message, Presented, excerpt, storable};
use crate::model::destinations::placement::Placement;
use crate::model::destinations::transform::{Transform, without_quotes};
use crate::model::messages::gate::{Candidate, Exit, Form, Rejection};
use crate::model::messages::webhook::Envelope;
use crate::model::routing::diagnostics::Diagnostics;
use crate::operations::completion::refresh;
use crate::operations::{Context, Storage, callbacks, notices};
use crate::store::deliveries::{self, Exchange};
use crate::store::warnings::{self, Subject};
use crate::store::{delivery_health, destinations, report_files};

/// How often one delivery checks whether its destination's maintenance is over. An update through the API resumes it at once.
const MAINTENANCE_PAUSE: Duration = Duration::from_mins(1);
/// Pause after an error of the database.
const DATABASE_PAUSE: Duration = Duration::from_secs(5);
/// The outcome for a delivery of a suspended tenant.
const SUSPENDED: Outcome = Outcome::Later(jobs::queue::HELD);

/// Counts attempts by their result.
#[derive(Debug)]
pub(crate) struct AttemptCounters {
    delivered: Counter,
    repeated: Counter,
    failed: Counter,
}

impl AttemptCounters {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let family: Family<[(&str, &str); 1], Counter> =
            metrics.register("attempts", "Attempts to deliver, by result", Family::default());
        let [delivered, repeated, failed] =
            ["delivered", "repeated", "failed"].map(|result| family.get_or_create(&[("result", result)]).clone());
        Self { delivered, repeated, failed }
    }
}

fn count_on_commit(cx: &mut Context<'_>, counter: &Counter) {
    let counter = counter.clone();
    cx.tx.on_commit(move || {
        counter.inc();
    });
}

/// The result of an attempt.
#[derive(Debug)]
pub(crate) struct Attempt {
    verdict: Verdict,
    /// None if nothing was sent.
    sent: Option<Exchange>,
    /// The destination's own settings kept the message from being sent. That counts against its health.
    is_misconfigured: bool,
    /// The recipients that have the mail, so later attempts skip them. None if that has not changed.
    reached: Option<Vec<String>>,
    /// Warnings for its destination.
    diagnostics: Diagnostics,
}

impl Attempt {
    fn unsent(outcome: Outcome) -> Self {
        Self {
            verdict: outcome.into(),
            sent: None,
            is_misconfigured: false,
            reached: None,
            diagnostics: Diagnostics::default(),
        }
    }

    /// Nothing was sent, because the tenant is suspended.
    pub(crate) fn is_suspended(&self) -> bool {
        self.verdict.outcome == SUSPENDED
    }

    pub(crate) fn expired() -> Self {
        Self::unsent(dead("it expired before it arrived"))
    }
}

fn dead(error: impl Into<String>) -> Outcome {
    Outcome::Dead { error: error.into() }
}

/// A delivery as it is loaded from the database.
enum Loaded {
    Ready {
        message: Box<Message>,
        max_retries: Option<i64>,
        extended_at: Option<Timestamp>,
        diagnostics: Diagnostics,
    },
    /// Nothing is sent now.
    Skipped(Outcome),
    /// The receiver's settings do not allow this message, for this reason.
    Misconfigured(String),
}

/// Loads the delivery that has the job's id, and sends it.
pub(crate) async fn attempt(storage: &Storage, channels: &Channels, job: &Job) -> Attempt {
    let (id, known) = (DeliveryId::new(&job.id), channels.clone());
    let loaded = storage.read(move |cx| load(cx, &known, &id)).await;
    let (mut message, max_retries, extended_at, mut diagnostics) = match loaded {
        Ok(Loaded::Ready { message, max_retries, extended_at, diagnostics }) => {
            (message, max_retries, extended_at, diagnostics)
        }
        Ok(Loaded::Skipped(outcome)) => return Attempt::unsent(outcome),
        Ok(Loaded::Misconfigured(why)) => {
            return Attempt { is_misconfigured: true, ..Attempt::unsent(dead(why)) };
        }
        Err(error) if is_transient(&error) => {
            tracing::warn!(delivery = job.id, %error, "unreadable delivery postponed");
            let later = storage.clock.timestamp() + DATABASE_PAUSE;
            return Attempt::unsent(Outcome::Later(later.as_millis()));
        }
        Err(error) => {
            tracing::error!(delivery = job.id, %error, "a delivery cannot be read");
            // It is retried, because the operator may repair the row or the key.
            let error = "the stored message cannot be read; the distributor's log says why";
            return Attempt::unsent(failed(error.to_owned(), None));
        }
    };
    let started_at = storage.clock.timestamp();
    let result = if message.configuration.endpoints.is_empty() {
        channels.send(&message, started_at).await
    } else {
        // Boxed, so that the attempts of other destinations stay small. The lane is the destination's id.
        Box::pin(failover::send_to_any(channels, &job.lane, &mut message, &storage.clock, &mut diagnostics)).await
    };
    let reply = result.as_ref().ok();
    if let Some(warning) = reply.and_then(redirect_warning) {
        diagnostics.add(warning);
    }
    let sent = Exchange {
        started_at,
        response_time_ms: (storage.clock.timestamp().as_millis() - started_at.as_millis()).max(0),
        response_status: reply.map(|reply| reply.status.as_u16()),
        response_body: reply.and_then(|reply| storage.vault.seal_payload(excerpt(&reply.body)).ok()),
    };
    let mut verdict = classify(&result, max_retries);
    if let Some(at) = extended_at {
        verdict.make_final(started_at.since(at), reply);
    }
    Attempt {
        verdict,
        sent: Some(sent),
        is_misconfigured: false,
        reached: match &result {
            Err(Failure::Partial { reached, .. }) => Some([&message.reached[..], reached].concat()),
            // If it is sent again on request, all get it.
            Ok(_) if !message.reached.is_empty() => Some(Vec::new()),
            _ => None,
        },
        diagnostics,
    }
}

fn is_transient(error: &Error) -> bool {
    error.cause_as().is_some_and(DbError::is_transient)
}

fn load(cx: &mut Context<'_>, channels: &Channels, id: &DeliveryId) -> Result<Loaded> {
    destinations::prefetch_for_sending(cx.tx, id)?;
    let Some(mut delivery) = deliveries::outgoing(cx.tx, id)? else {
        return Ok(Loaded::Skipped(dead("the distribution was deleted")));
    };
    if delivery.suspended_at.is_some() {
        return Ok(Loaded::Skipped(SUSPENDED));
    }
    let terms = delivery.terms.take().map(|terms| cx.vault.open_json(terms)).transpose()?.unwrap_or_default();
    let (mut transform, mut renamed) = (Transform::default(), BTreeMap::new());
    let mut paused = None;
    let (configuration, secrets, creator) = match (&delivery.destination_id, &delivery.target) {
        (None, None) => return Err(Error::internal("the delivery has neither a destination nor a target")),
        (None, Some(target)) => {
            let secrets = callbacks::secrets_of(cx, id, &delivery.data_type)?;
            (cx.vault.open(target)?, secrets, delivery.creator)
        }
        (Some(_), _) => {
            let Some(destination) = destinations::find_for_sending(cx.tx, id)? else {
                return Ok(Loaded::Skipped(dead("the destination was deleted")));
            };
            // A test shows whether an inactive destination can be switched on again.
            let is_probe = delivery.is_test && destination.status == DestinationStatus::Inactive;
            paused = outcome_of_status(destination.status).filter(|_| !is_probe);
            let secrets = destination.secrets(cx.vault, cx.now)?;
            let configuration = cx.vault.open(&destination.configuration)?;
            (transform, renamed) = (destination.transform.unwrap_or_default().0, destination.field_mapping.0);
            (configuration, secrets, destination.creator)
        }
    };
    let candidate = Candidate {
        presentation: delivery.presentation.as_deref(),
        has_file: delivery.has_file,
        ..Candidate::new(&delivery.data_type, &terms)
    };
    let exit =
        Exit::Address { configuration: &configuration, creator, masked_fields: &transform.masked_fields, channels };
    let form = match (candidate.admit(exit, cx.now), paused) {
        // A replay, a suspension and the wait in a batch all extend the job's own expiry.
        (Err(why @ Rejection::Expired(_)), _) | (Err(why @ Rejection::Unencrypted(_)), None) => {
            return Ok(Loaded::Skipped(dead(why.to_string())));
        }
        (_, Some(outcome)) => return Ok(Loaded::Skipped(outcome)),
        (Err(why), None) => return Ok(Loaded::Misconfigured(why.to_string())),
        (Ok(form), None) => form,
    };
    let (mut payload, mut file) = (cx.vault.open_payload(delivery.payload)?, None);
    if candidate.carries_file(configuration.protocol) {
        file = report_files::find(cx.tx, cx.vault, &delivery.distribution_id)?;
    }
    if let Some(file) = file.as_ref().filter(|_| configuration.protocol == Protocol::Rest) {
        payload = file.added_to(&payload)?;
    }
    let presented = delivery.presentation.map(|db::Json(presentation)| Box::new(Presented { presentation, file }));
    let envelope = Envelope {
        kind: &delivery.data_type,
        at: delivery.created_at,
        sequence: delivery.sequence,
        is_for_people: matches!(configuration.protocol, Protocol::Email | Protocol::Slack | Protocol::MobilePush),
    };
    let placement = match configuration.protocol {
        Protocol::Kafka => Placement::new(&delivery.data_type, delivery.order_id, &payload),
        _ => Placement::default(),
    };
    let mut diagnostics = Diagnostics::default();
    let rule_input = delivery.rule_input.filter(|_| form != Form::Whole);
    let rule_input = rule_input.map(|input| cx.vault.open_json(input)).transpose()?;
    let body = match transform.body(&form, envelope, payload, rule_input, &renamed, &mut diagnostics) {
        Ok(body) => body,
        // The fault may be the sample's, so it does not count against the destination's health.
        Err(error) if delivery.is_test => return Ok(Loaded::Skipped(dead(storable(&error.to_string())))),
        Err(error) => return Ok(Loaded::Misconfigured(storable(&error.to_string()))),
    };
    let message = Box::new(Message {
        id: id.clone(),
        created_at: delivery.created_at,
        priority: delivery.priority,
        placement,
        kind: delivery.data_type,
        body,
        configuration,
        secrets,
        creator,
        chain: delivery.chain,
        presented,
        requires_encryption: terms.requires_encryption(),
        reached: delivery.reached.map(|reached| reached.0).unwrap_or_default(),
    });
    Ok(Loaded::Ready { message, max_retries: delivery.max_retries, extended_at: delivery.extended_at, diagnostics })
}

/// What becomes of a delivery to a destination that takes none now.
fn outcome_of_status(status: DestinationStatus) -> Option<Outcome> {
    match status {
        DestinationStatus::Inactive => Some(dead("the destination is inactive")),
        // This pauses the lane, so the destination's other deliveries are not loaded.
        DestinationStatus::Maintenance => Some(Outcome::Unavailable {
            error: "the destination is in maintenance".to_owned(),
            retry_after: Some(MAINTENANCE_PAUSE),
        }),
        DestinationStatus::Active | DestinationStatus::Deprecated => None,
    }
}

/// Settles the job, and updates the delivery, its destination and its distribution.
pub(crate) fn record(
    cx: &mut Context<'_>,
    job: &Job,
    attempt: &Attempt,
    counters: &AttemptCounters,
) -> Result<Settled, SettleError> {
    let (id, sent) = (DeliveryId::new(&job.id), attempt.sent.as_ref());
    let has_maintenance_ended = sent.is_none()
        && matches!(attempt.verdict.outcome, Outcome::Unavailable { .. })
        && destinations::lock_status(cx.tx, &id)? != Some(DestinationStatus::Maintenance);
    let at_once = Verdict::from(Outcome::Later(cx.now.as_millis()));
    let Verdict { outcome, lane } = if has_maintenance_ended { &at_once } else { &attempt.verdict };
    let settled = settle_with_lane(cx.tx, job, outcome, *lane, cx.now)?;
    if matches!(outcome, Outcome::Later(_)) {
        return Ok(settled);
    }
    let (status, counter) = match settled {
        Settled::Done => (DeliveryStatus::Success, &counters.delivered),
        Settled::Again(_) => (DeliveryStatus::Retry, &counters.repeated),
        Settled::Dead => (DeliveryStatus::Failed, &counters.failed),
    };
    count_on_commit(cx, counter);
    if let Some(reached) = &attempt.reached {
        deliveries::set_reached(cx.tx, &id, reached)?;
    }
    let numbered = sent.map(|sent| (job.run, sent));
    let Some(parents) = deliveries::record(cx.tx, &id, status, numbered, outcome.error(), cx.now)? else {
        return Ok(settled);
    };
    refresh(cx, &parents.distribution_id)?;
    // All messages of a destination update its row. As the last statement, that travels with the commit, so the lock is short.
    if let Some(destination) = &parents.destination_id {
        warnings::record(cx.tx, cx.vault, Subject::Destination(destination), &attempt.diagnostics, cx.now)?;
        if status == DeliveryStatus::Success {
            delivery_health::count_success(cx.tx, destination, cx.now)?;
        } else if let Some(error) = outcome.error().filter(|_| sent.is_some() || attempt.is_misconfigured) {
            delivery_health::count_failure(cx.tx, destination, without_quotes(error), cx.now)?;
        }
        if sent.and_then(|sent| sent.response_status) == Some(StatusCode::GONE.as_u16()) {
            // Resume the lane, so that its waiting deliveries fail now instead of one per pause.
            resume(cx.tx, destination, cx.now)?;
            destinations::set_status(cx.tx, destination, DestinationStatus::Inactive)?;
            notices::after_gone(cx, destination)?;
        }
    }
    Ok(settled)
}

/// Fails a delivery that crashes the process or whose result cannot be recorded. It can be replayed.
pub(crate) fn abandon(cx: &mut Context<'_>, id: &DeliveryId, reason: &str, counters: &AttemptCounters) -> Result<()> {
    count_on_commit(cx, &counters.failed);
    let Some(parents) = deliveries::record(cx.tx, id, DeliveryStatus::Failed, None, Some(reason), cx.now)? else {
        return Ok(());
    };
    match refresh(cx, &parents.distribution_id) {
        // The callback may be what could not be stored. The statuses are written before it, and must not be rolled back.
        Err(error) if !is_transient(&error) => {
            tracing::error!(delivery = id.as_str(), %error, "cannot report the end of a distribution");
            Ok(())
        }
        refreshed => refreshed,
    }
}
