//! The job that sends a subscription's due reports.
//!
//! The transaction that settles the job also stores the reports, so each due time gives one report, whatever crashes in between.

use std::time::Duration;

use api_common::chain::Chain;
use clock::Timestamp;
use error::Result;
use jobs::queue::settle;
use jobs::{Job, Outcome, SettleError, Settled};

use super::generator::Generator;
use crate::model::messages::terms::NO_TERMS;
use crate::model::reports::due;
use crate::model::reports::report::Report;
use crate::model::routing::diagnostics::Diagnostics;
use crate::model::task::SubscriptionKey;
use crate::operations::{Context, Storage, reports};
use crate::store::subscriptions;
use crate::store::warnings::{self, Subject};

/// Pause after an error of the KV or the database.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// The due reports of a subscription.
#[derive(Debug)]
pub(crate) struct Generated {
    subscription: SubscriptionKey,
    /// What led to the event that triggered them.
    chain: Chain,
    /// The end of their period.
    until: Timestamp,
    /// Those that are worth sending.
    reports: Vec<Report>,
    diagnostics: Diagnostics,
}

/// Generates the due reports. If that is not possible, the error is the job's outcome.
pub(crate) async fn generate_due(
    storage: &Storage,
    generator: &Generator,
    id: &SubscriptionKey,
) -> Result<Box<Generated>, Outcome> {
    let later = || Outcome::Later((storage.clock.timestamp() + RETRY_PAUSE).as_millis());
    let (now, key) = (storage.clock.timestamp(), id.clone());
    let found = storage.read(move |cx| subscriptions::find(cx.tx, cx.vault, &key)).await;
    let found = found.map_err(|error| {
        tracing::warn!(subscription = id.as_str(), %error, "report postponed: cannot read its subscription");
        later()
    })?;
    let stored = found.ok_or(Outcome::Done)?;
    let period = due::period(&stored, now);
    let (mut reports, diagnostics) = match &period {
        None => Default::default(),
        Some(period) => {
            let generated = generator.generate(&stored, &due::generated_types(&stored.spec), period).await;
            generated.map_err(|error| {
                tracing::warn!(subscription = stored.spec.subscription_id, %error, "report postponed");
                later()
            })?
        }
    };
    reports.retain(|report| !report.is_empty());
    Ok(Box::new(Generated {
        subscription: stored.id,
        chain: stored.chain,
        until: period.map_or(stored.reported_until, |period| period.end),
        reports,
        diagnostics,
    }))
}

/// Stores the reports, and schedules the next ones.
pub(crate) fn record(cx: &mut Context<'_>, job: &Job, generated: &Generated) -> Result<Settled, SettleError> {
    let id = &generated.subscription;
    // Lock the row and read it again: an event may have triggered the next report meanwhile.
    subscriptions::set_reported(cx.tx, id, generated.until)?;
    let Some(stored) = subscriptions::find(cx.tx, cx.vault, id)? else {
        return settle(cx.tx, job, &Outcome::Done, cx.now);
    };
    warnings::record(cx.tx, cx.vault, Subject::Subscription(id), &generated.diagnostics, cx.now)?;
    let next = due::next(&stored, !generated.reports.is_empty(), cx.now)?;
    let outcome = next.map_or(Outcome::Done, |at| Outcome::Later(at.as_millis()));
    let settled = settle(cx.tx, job, &outcome, cx.now)?;
    // The subscription may have been handed to a customer while they were generated.
    let is_allowed = |report: &&Report| !report.all_tenants || stored.presentation().all_tenants;
    for report in generated.reports.iter().filter(is_allowed) {
        let key = format!("{id}-{}-{}", cx.now.as_millis(), report.kind);
        reports::send(cx, &stored, report, &key, &generated.chain, &NO_TERMS)?;
    }
    Ok(settled)
}

/// Warns the subscription's owner that the worker has given its job up. It decrypts and evaluates nothing.
pub(crate) fn abandon(cx: &mut Context<'_>, id: &SubscriptionKey, reason: &str) -> Result<()> {
    let mut diagnostics = Diagnostics::default();
    diagnostics.add_final(format!("no reports are made until the subscription is sent again: {reason}"));
    Ok(warnings::record(cx.tx, cx.vault, Subject::Subscription(id), &diagnostics, cx.now)?)
}
