//! Notifies a destination's owner and the operators when it keeps failing, recovers or is switched off.

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::destination::DestinationStatus;
use distributor_api::{Creator, DestinationId};
use error::Result;
use service::auth::DEFAULT_TENANT;

use super::context::Context;
use super::routing::Router;
use crate::model::destinations::delivery_health::{Change, HealthRow, Reported};
use crate::model::destinations::destination::Destination;
use crate::model::events::event::Event;
use crate::model::messages::distribution::Receiver;
use crate::model::stored::payload_json;
use crate::store::audit::Resource;
use crate::store::delivery_health;

/// Reports failures that began by `failing_by`, or a recovery.
pub(crate) fn after_attempts(cx: &mut Context<'_>, id: &DestinationId, failing_by: Timestamp) -> Result<()> {
    report(cx, id, failing_by, false)
}

/// A destination that is registered as inactive was never switched off, so nobody is notified, now or at its next change.
pub(crate) fn after_registration(cx: &mut Context<'_>, destination: &Destination) -> Result<()> {
    if destination.status == DestinationStatus::Inactive {
        delivery_health::set_reported(cx.tx, &destination.id, Some(Reported::Disabled))?;
    }
    Ok(())
}

/// Reports that a request has switched the destination off, if it has.
pub(crate) fn after_update(cx: &mut Context<'_>, id: &DestinationId) -> Result<()> {
    report(cx, id, Timestamp::EPOCH, false)
}

/// Reports that the destination was switched off because its receiver answered 410.
pub(crate) fn after_gone(cx: &mut Context<'_>, id: &DestinationId) -> Result<()> {
    report(cx, id, Timestamp::EPOCH, true)
}

fn report(cx: &mut Context<'_>, id: &DestinationId, failing_by: Timestamp, is_gone: bool) -> Result<()> {
    let Some(row) = delivery_health::lock(cx.tx, id)? else {
        return Ok(());
    };
    let (reported, change) = row.next_report(failing_by);
    if reported != row.reported_as {
        delivery_health::set_reported(cx.tx, id, reported)?;
    }
    let Some(change) = change else { return Ok(()) };
    let notice = row.notice(change, is_gone);
    publish(cx, &row, change, &payload_json(&notice)?)?;
    let action = match change {
        Change::Failing => AuditAction::Fail,
        Change::Recovered => AuditAction::Recover,
        Change::Disabled if is_gone => AuditAction::Disable,
        // The request has its own entry.
        Change::Disabled => return Ok(()),
    };
    let details = AuditDetails::Health { message: notice.message.clone(), name: notice.name.clone() };
    cx.audit(&row.owner, action, Resource::DestinationOf(id, row.creator), details)?;
    cx.tx.on_commit(move || {
        let (tenant, destination, why) = (notice.tenant.as_str(), notice.name, notice.message);
        match change {
            Change::Recovered => tracing::info!(tenant, destination, "a destination has recovered"),
            Change::Failing => tracing::warn!(tenant, destination, why, "a destination keeps failing"),
            Change::Disabled => tracing::warn!(tenant, destination, why, "a destination is switched off"),
        }
    });
    Ok(())
}

/// Publishes the event in the owner's tenant, and to the staff of the tenant that runs the installation.
fn publish(cx: &mut Context<'_>, about: &HealthRow, change: Change, payload: &str) -> Result<()> {
    let (operators, chain) = (TenantId::from(DEFAULT_TENANT), Chain::default());
    let others = (about.owner != operators).then_some((&operators, Creator::Staff));
    for (tenant, creator) in [(&about.owner, about.creator)].into_iter().chain(others) {
        let event = Event::new(change.event(), cx.now, payload, creator, &chain);
        // Not even a rule sends it to somebody who may not see the destination.
        let may_get = |to: &Receiver| to.creator.sees(creator) && to.destination_id() != Some(&about.id);
        Router::load(cx, tenant, true)?.publish_to(cx, &event, None, may_get)?;
    }
    Ok(())
}
