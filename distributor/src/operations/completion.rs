//! Keeps the status of a distribution up to date. Its first end sends its callback, announces its report and advances its batches.

use distributor_api::destination::Protocol;
use distributor_api::distribution::DistributionStatus;
use distributor_api::submission::RETRIES_DEFAULT;
use distributor_api::tenant::Tenant;
use distributor_api::{BatchId, Creator, DistributionId, Priority};
use error::Result;

use super::callbacks::{BATCH_COMPLETED, DISTRIBUTION_COMPLETED};
use super::context::Context;
use super::routing::Router;
use crate::model::destinations::configuration::Configuration;
use crate::model::destinations::transform::without_quotes;
use crate::model::events::event::{Event, REPORT_DISTRIBUTED};
use crate::model::messages::distribution::{NewDistribution, Receiver, status_of};
use crate::model::messages::terms::Terms;
use crate::model::reports::report::{EventRouting, ReportData, ReportDistributed, ReportMetadata, SOURCE_SERVICE};
use crate::model::reports::report_file::ANY_SUBSCRIPTION;
use crate::model::secrets::vault::SealedText;
use crate::model::stored::{new_id, payload_json};
use crate::store::distributions::{self, Watchers};
use crate::store::{batches, callback_secrets, deliveries, listings, subscriptions, tenants};

/// Recomputes a distribution's status. Call it after every change to its deliveries.
pub(crate) fn refresh(cx: &mut Context<'_>, id: &DistributionId) -> Result<()> {
    let batches = refresh_alone(cx, id)?;
    advance_batches(cx, batches)
}

/// Like [`refresh`], but returns the batches to advance instead of advancing them.
pub(super) fn refresh_alone(cx: &mut Context<'_>, id: &DistributionId) -> Result<Vec<BatchId>> {
    let (statuses, watchers) = distributions::lock(cx.tx, id)?;
    let status = status_of(&statuses);
    distributions::set_status(cx.tx, id, status, cx.now)?;
    let Some(watchers) = watchers.filter(|_| status.has_ended()) else {
        return Ok(Vec::new());
    };
    let mut batches = if watchers.is_repeated { batches::repeating(cx.tx, id)? } else { Vec::new() };
    if !watchers.is_notified {
        notify(cx, id, status, &watchers)?;
        batches.extend(watchers.batch_id);
    }
    Ok(batches)
}

/// Reports the first end of a distribution.
fn notify(cx: &mut Context<'_>, id: &DistributionId, status: DistributionStatus, watchers: &Watchers) -> Result<()> {
    // A report that has failed or was cancelled is announced when a replay delivers it.
    let delivered_report = watchers.subscription_id.as_ref().filter(|_| status == DistributionStatus::Completed);
    if watchers.callback_url.is_none() && delivered_report.is_none() && watchers.batch_id.is_none() {
        return Ok(());
    }
    distributions::mark_notified(cx.tx, id)?;
    if let Some(url) = &watchers.callback_url {
        let distribution = distributions::get(cx.tx, &watchers.owner, Creator::Staff, id)?;
        let mut deliveries = listings::deliveries(cx.tx, id, cx.now)?;
        for error in deliveries.iter_mut().filter_map(|delivery| delivery.error_message.as_mut()) {
            *error = without_quotes(error).to_owned();
        }
        let payload = payload_json(&distribution.details(deliveries, Terms::default()))?;
        // A file belongs to the customer who gets it, but its callback to the staff who sent it.
        let creator = if watchers.subscription_id.is_some() { Creator::Staff } else { watchers.creator };
        let event = Event::new(DISTRIBUTION_COMPLETED, cx.now, &payload, creator, &watchers.chain);
        let callback =
            NewDistribution { tenant_id: &watchers.tenant_id, ..NewDistribution::new(&watchers.owner, &event, cx.now) };
        send_callback(cx, id, url, callback)?;
    }
    if let Some(subscription_id) = delivered_report {
        announce_report(cx, id, subscription_id, watchers)?;
    }
    Ok(())
}

/// Advances batches, and then those that have repeated an item which one of them has cancelled.
pub(super) fn advance_batches(cx: &mut Context<'_>, mut ids: Vec<BatchId>) -> Result<()> {
    while let Some(id) = ids.pop() {
        advance_batch(cx, &id, &mut ids)?;
    }
    Ok(())
}

/// Starts the next distribution of a batch, or ends it. Called when it is submitted, and whenever one of its items ends.
///
/// An item that an earlier request has stored counts with its status, but only that request starts or cancels it.
fn advance_batch(cx: &mut Context<'_>, id: &BatchId, others: &mut Vec<BatchId>) -> Result<()> {
    let Some(batch) = batches::lock_open(cx.tx, id)? else {
        return Ok(());
    };
    let mut items = batches::items(cx.tx, id)?;
    // In a sequence, a failure counts when its turn has come.
    let mut reached = items.iter().take_while(|item| !(batch.is_sequential && item.is_open));
    if batch.fails_fast && reached.any(|item| item.status == DistributionStatus::Failed) {
        for open in items.iter().filter(|item| item.is_open && item.is_own) {
            deliveries::cancel_waiting(cx.tx, &open.id, cx.now)?;
            others.extend(refresh_alone(cx, &open.id)?.into_iter().filter(|other| other != id));
        }
        items = batches::items(cx.tx, id)?;
    }
    if let Some(next) = items.iter().find(|item| item.is_open) {
        if batch.is_sequential && next.is_own {
            deliveries::release(cx.tx, &next.id, cx.now)?;
        }
        return Ok(());
    }
    batches::mark_ended(cx.tx, id)?;
    let Some(url) = &batch.callback_url else { return Ok(()) };
    let payload = payload_json(&listings::batch(cx.tx, &batch)?)?;
    let event = Event::new(BATCH_COMPLETED, cx.now, &payload, batch.creator, &batch.chain);
    send_callback(cx, id, url, NewDistribution::new(&batch.owner, &event, cx.now))
}

/// Stores the callback that reports the end of the distribution or batch `of`.
fn send_callback(cx: &mut Context<'_>, of: &str, url: &SealedText, callback: NewDistribution<'_>) -> Result<()> {
    callback_secrets::ensure(cx.tx, cx.vault, callback.owner)?;
    let configuration = Configuration::new(Protocol::Rest, &cx.vault.open_text(url)?);
    let receiver = Receiver::inline("callback", &configuration, callback.creator, cx.vault)?;
    let callback = NewDistribution { callback_of: Some(of), ..callback };
    distributions::insert(cx.tx, cx.vault, callback, &[receiver], cx.now)?;
    Ok(())
}

/// Publishes `report_distributed` for a delivered report. That message is not a report, so its own delivery publishes nothing.
fn announce_report(
    cx: &mut Context<'_>,
    id: &DistributionId,
    subscription_id: &str,
    watchers: &Watchers,
) -> Result<()> {
    let subscription = subscriptions::find_by_name(cx.tx, cx.vault, &watchers.owner, subscription_id)?;
    let spec = subscription.as_ref().map(|subscription| &subscription.spec);
    let report = distributions::content(cx.tx, id)?;
    let Some(report) = report.filter(|_| spec.is_some() || subscription_id == ANY_SUBSCRIPTION) else {
        return Ok(());
    };
    let content = cx.vault.open_payload(report.payload)?;
    let terms = distributions::terms(cx.tx, cx.vault, id)?;
    let most_days = Tenant::from(tenants::get(cx.tx, &watchers.owner)?).retention_days;
    let payload = payload_json(&ReportDistributed {
        event_id: new_id(),
        timestamp: cx.now,
        distribution: EventRouting::new(&report.data_type, spec, &terms),
        report_data: ReportData {
            portfolio_id: terms.portfolio(),
            ..ReportData::new(id, &report.data_type, &content, spec)
        },
        metadata: ReportMetadata {
            source_service: terms.metadata.get("source_service").unwrap_or_else(|| SOURCE_SERVICE.to_owned()),
            subscription_id,
            delivery_priority: match watchers.priority {
                Priority::Critical => 1,
                Priority::High => 2,
                Priority::Normal => 3,
                Priority::Low => 4,
            },
            encryption_required: terms.requires_encryption(),
            retention_days: terms.retention_days().map_or(most_days, |days| days.min(most_days)),
        },
    })?;
    let event = Event::new(REPORT_DISTRIBUTED, cx.now, &payload, watchers.creator, &watchers.chain);
    Router::load(cx, &watchers.owner, true)?.publish(cx, &event, Some(RETRIES_DEFAULT))
}
