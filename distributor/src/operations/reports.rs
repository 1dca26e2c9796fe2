//! Sends a report to a subscription.

use api_common::chain::Chain;
use distributor_api::DistributionId;
use error::Result;

use super::completion::refresh;
use super::context::Context;
use super::routing::route_to_subscription;
use crate::model::events::event::Event;
use crate::model::messages::distribution::NewDistribution;
use crate::model::messages::presentation::Source;
use crate::model::messages::terms::Terms;
use crate::model::reports::report::Report;
use crate::model::routing::rule::Routing;
use crate::model::routing::subscription::StoredSubscription;
use crate::model::stored::{new_id, payload_json};
use crate::store::{destinations, distributions, report_files, streams};

/// Stores a report with its deliveries, once for each `key`. Returns its id.
pub(crate) fn send(
    cx: &mut Context<'_>,
    to: &StoredSubscription,
    report: &Report,
    key: &str,
    chain: &Chain,
    terms: &Terms,
) -> Result<DistributionId> {
    // A retry after a commit whose reply was lost finds the report here.
    if let Some(earlier) = distributions::find_by_key(cx.tx, &to.owner, key)? {
        return Ok(earlier.id);
    }
    let (id, payload) = (new_id(), payload_json(report)?);
    let event = Event::new(report.kind.name(), cx.now, &payload, to.creator, chain).submitted(&id, terms);
    let registered = destinations::subscribers(cx.tx, &to.owner)?;
    let mut routing = Routing::default();
    route_to_subscription(cx, to, &event, &registered, &mut routing)?;
    let mut receivers = routing.receivers;
    for presentation in receivers.iter_mut().filter_map(|receiver| receiver.presentation.as_mut()) {
        (presentation.source, presentation.all_tenants) = (Source::Report, report.all_tenants);
    }
    if streams::open_since(cx.tx, &to.owner, cx.now)?.is_some() {
        streams::add(cx.tx, cx.vault, &to.owner, None, &event, cx.now)?;
    }
    let distribution = NewDistribution {
        idempotency_key: Some(key),
        body_hash: Some(""),
        max_retries: None,
        subscription_id: Some(&to.spec.subscription_id),
        ..NewDistribution::new(&to.owner, &event, cx.now)
    };
    distributions::insert(cx.tx, cx.vault, distribution, &receivers, cx.now)?;
    if let Some(table) = &report.table {
        report_files::insert(cx.tx, cx.vault, &id, table)?;
    }
    if receivers.is_empty() {
        refresh(cx, &id)?;
    }
    Ok(id)
}
