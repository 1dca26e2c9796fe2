//! Reports that are due.
//!
//! A subscription's reports are made by one job, which has the subscription's id. The transaction that settles the job also
//! stores the reports, so each time gives one report, whatever crashes in between.

use std::ops::Range;

use jiff::tz::TimeZone;
use jobs::queue::{self, NewJob, Outcome, SettleError, Settled, settle};
use jobs::{DbError, Job, Priority, Transaction};
use requests::Refusal;
use requests::chain::Chain;
use serde_json::Value;
use service::http::Warnings;

use super::period::month_or_day;
use super::report::{DAY_MS, ReportType, Reports, Source};
use super::stored::StoredSubscription;
use super::subscription::{Subscription, SubscriptionType};
use super::{find, report};
use crate::diagnostics::{Diagnostics, Subject};
use crate::stored_chain;
use crate::vault::Vault;

/// The kind of these jobs. Their body is the subscription's own id.
pub(crate) const KIND: &str = "report";
/// Events may be stored a little late, so each period ends this long before now.
const SETTLED_MS: i64 = 5_000;
/// After an event, its report is made as soon as the period contains the event.
const TRIGGER_DELAY_MS: i64 = SETTLED_MS + 1_000;
/// Minimum time between two triggered reports.
const TRIGGER_PAUSE_MS: i64 = 10 * 60_000;
/// How often the objectives are checked, and the period that each check covers.
const ALERT_EVERY_MS: i64 = 5 * 60_000;
const ALERT_PERIOD_MS: i64 = 3_600_000;
/// The pause after an alert was sent.
const ALERT_PAUSE_MS: i64 = 3_600_000;
/// Pause after an error of the KV or the database.
const RETRY_PAUSE_MS: i64 = 30_000;

/// The result of generating a subscription's due reports.
#[derive(Debug)]
pub(crate) enum DueReports {
    /// The subscription, its reports and the end of their period. Empty reports are not sent.
    Made(Box<StoredSubscription>, Reports, i64),
    /// The KV or the database does not answer.
    Waits,
}

/// The job that makes the reports of a subscription at this time.
pub(super) fn job(id: &str, at: i64) -> NewJob<'_> {
    NewJob {
        id,
        kind: KIND,
        body: id,
        lane: id,
        priority: Priority::Normal,
        due_at: at,
        expires_at: i64::MAX,
    }
}

/// When the first reports of a new or changed subscription are due. None if it is paused or waits for an event or a request.
pub(super) fn first(subscription: &Subscription, now: i64) -> Result<Option<i64>, Refusal> {
    if subscription.is_paused() {
        return Ok(None);
    }
    Ok(match subscription.kind() {
        SubscriptionType::Scheduled => subscription.schedule()?.and_then(|schedule| schedule.next(now)),
        SubscriptionType::RealTime if !subscription.own_reports().is_empty() => Some(now),
        _ => None,
    })
}

/// Records a triggering event. The report follows shortly, or when the pause since the last one ends.
pub(super) fn trigger(id: &str, chain: &Chain, tx: &mut dyn Transaction, now: i64) -> Result<(), DbError> {
    tx.execute(
        "UPDATE report_subscriptions SET triggered_at = $2, chain = $3 WHERE id = $1",
        &[id.into(), now.into(), stored_chain::column(chain)],
    )?;
    queue::enqueue_new(tx, &job(id, now + TRIGGER_DELAY_MS))?;
    Ok(())
}

impl StoredSubscription {
    /// The time that the next reports cover.
    fn period(&self, now: i64) -> Range<i64> {
        let end = now - SETTLED_MS;
        match self.subscription.kind() {
            SubscriptionType::RealTime => end - ALERT_PERIOD_MS..end,
            // After a quiet period, the report covers at most the last day.
            SubscriptionType::Triggered => self.told_until.max(end - DAY_MS)..self.told_until.max(end),
            _ => self.told_until..self.told_until.max(end),
        }
    }

    /// The period of a report on demand: a month or a day in the subscription's time zone.
    pub(crate) fn named_period(&self, text: &str, now: i64, warnings: &Warnings) -> Result<Range<i64>, Refusal> {
        // Older subscriptions without a schedule may have any text as their zone.
        let zone = self.subscription.zone().unwrap_or_else(|error| {
            warnings.add(format!(
                "report_period is read in UTC, because of the subscription's {error}"
            ));
            TimeZone::UTC
        });
        let period = month_or_day(text, &zone)?;
        if period.start > now {
            warnings.add(format!(
                "report_period: {text:?} is in the future, so the report is empty"
            ));
        }
        Ok(period)
    }

    /// Generates one report on demand.
    pub(crate) async fn report(
        &self,
        source: &Source,
        kind: ReportType,
        period: Range<i64>,
        warnings: &Warnings,
    ) -> Result<Value, Refusal> {
        if self.subscription.is_paused() {
            return Err(Refusal::Conflict("the subscription is paused".to_owned()));
        }
        if kind == ReportType::Generated || !self.subscription.report_types.contains(&kind) {
            let issue = format!(
                "{}; expected one that the subscription names, and that is made here",
                kind.name()
            );
            return Err(Refusal::invalid("report_type", issue));
        }
        let filter = self.subscription.filter();
        let reports = source
            .reports(&[kind], &self.owner, self.creator, &filter, period)
            .await;
        let reports = reports.map_err(|error| Refusal::Db(DbError::Unavailable(error.to_string())))?;
        reports
            .diagnostics
            .warnings()
            .iter()
            .for_each(|warning| warnings.add(warning));
        Ok(reports
            .contents
            .into_iter()
            .map(|(_, report)| report)
            .next()
            .unwrap_or_default())
    }

    /// Makes the reports that are due.
    pub(crate) async fn reports(self, source: &Source, now: i64) -> DueReports {
        let period = self.period(now);
        if self.subscription.kind() == SubscriptionType::Triggered && self.triggered_at <= self.told_until {
            // The pause is over, and nothing happened in it.
            let until = self.told_until;
            return DueReports::Made(Box::new(self), Reports::default(), until);
        }
        let filter = self.subscription.filter();
        let kinds = self.subscription.own_reports();
        match source
            .reports(&kinds, &self.owner, self.creator, &filter, period.clone())
            .await
        {
            Ok(reports) => DueReports::Made(Box::new(self), reports, period.end),
            Err(error) => self.waits(&error),
        }
    }

    fn waits(&self, error: &dyn std::fmt::Display) -> DueReports {
        tracing::warn!(subscription = self.subscription.subscription_id, %error, "a report waits");
        DueReports::Waits
    }

    /// When the next reports are due, after some were made.
    fn next(&self, has_sent: bool, until: i64, now: i64) -> Result<Outcome, Refusal> {
        let next = match self.subscription.kind() {
            SubscriptionType::Scheduled => self.subscription.schedule()?.and_then(|schedule| schedule.next(now)),
            SubscriptionType::RealTime if self.subscription.own_reports().is_empty() => None,
            SubscriptionType::RealTime if has_sent => Some(now + ALERT_PAUSE_MS),
            SubscriptionType::RealTime => Some(now + ALERT_EVERY_MS),
            // The job stays queued during the pause, so that new events do not schedule another one.
            SubscriptionType::Triggered if has_sent => Some(now + TRIGGER_PAUSE_MS),
            SubscriptionType::Triggered if self.triggered_at > until => Some(now + TRIGGER_DELAY_MS),
            SubscriptionType::Triggered | SubscriptionType::OnDemand => None,
        };
        Ok(next.map_or(Outcome::Done, Outcome::Later))
    }
}

/// Stores the reports that were due, and plans the next ones. None: the subscription was deleted.
pub(crate) fn record(
    tx: &mut dyn Transaction,
    vault: &Vault,
    job: &Job,
    due: Option<&DueReports>,
    now: i64,
) -> Result<Settled, SettleError> {
    let (made, reports, until) = match due {
        None => return settle(tx, job, &Outcome::Done, now),
        Some(DueReports::Waits) => return settle(tx, job, &Outcome::Later(now + RETRY_PAUSE_MS), now),
        Some(DueReports::Made(stored, reports, until)) => (stored, reports, *until),
    };
    // Lock the row and read it again: an event may have triggered the next report meanwhile.
    tx.execute(
        "UPDATE report_subscriptions SET told_until = $2 WHERE id = $1",
        &[(&made.id).into(), until.into()],
    )?;
    let Some(stored) = find(tx, vault, &made.id)? else {
        return settle(tx, job, &Outcome::Done, now);
    };
    reports.diagnostics.record(Subject::Subscription(&stored.id), tx, now)?;
    let worth_sending: Vec<_> = reports
        .contents
        .iter()
        .filter(|(kind, content)| report::says_something(*kind, content))
        .collect();
    let next = stored
        .next(!worth_sending.is_empty(), until, now)
        .map_err(DbError::from)?;
    let settled = settle(tx, job, &next, now)?;
    for (kind, content) in worth_sending {
        let key = format!("{}-{now}-{}", job.id, kind.name());
        stored
            .send(&key, (*kind, content), &made.chain, tx, vault, now)
            .map_err(DbError::from)?;
    }
    Ok(settled)
}

/// Ends a job that the worker has given up, and tells the subscription's owner. It decrypts and evaluates nothing.
pub(crate) fn abandon(tx: &mut dyn Transaction, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError> {
    let settled = settle(
        tx,
        job,
        &Outcome::Dead {
            error: reason.to_owned(),
        },
        now,
    )?;
    let mut diagnostics = Diagnostics::default();
    diagnostics.add_final(format!(
        "no reports are made until the subscription is sent again: {reason}"
    ));
    diagnostics.record(Subject::Subscription(&job.body), tx, now)?;
    Ok(settled)
}
