//! Deletes destinations, rules and subscriptions, with their jobs. The messages that were sent for them stay.

use distributor_api::DestinationId;
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::destination::DeletedDestination;
use error::Result;
use jobs::queue;

use super::configure::health_check_job;
use super::context::Context;
use super::references::require_unused;
use crate::model::tenants::caller::Caller;
use crate::store::audit::Resource;
use crate::store::{destinations, rules, subscriptions};

/// Deletes a destination that nothing names. Its waiting messages fail.
pub(crate) fn delete_destination(
    cx: &mut Context<'_>,
    caller: &Caller,
    id: &DestinationId,
) -> Result<DeletedDestination> {
    let destination = destinations::lock(cx.tx, caller, id)?;
    require_unused(cx, &destination, caller.creator)?;
    destinations::delete(cx.tx, id, cx.now)?;
    queue::delete(cx.tx, &health_check_job(id))?;
    // The worker fails each message when it finds no destination, and sends its callback. Doing that here would make the
    // transaction as long as the backlog.
    let failed_messages = destinations::count_waiting(cx.tx, id)?;
    queue::resume(cx.tx, id, cx.now)?;
    let details = AuditDetails::Destination { name: destination.name.clone(), status: destination.status };
    cx.audit(&caller.tenant, AuditAction::Delete, Resource::Destination(&destination), details)?;
    Ok(DeletedDestination { destination_id: destination.id, name: destination.name, failed_messages })
}

pub(crate) fn delete_rule(cx: &mut Context<'_>, caller: &Caller, name: &str) -> Result<()> {
    let stored = rules::lock(cx.tx, caller, name)?;
    rules::delete(cx.tx, &stored.id)?;
    cx.audit(&caller.tenant, AuditAction::Delete, Resource::Rule(name), AuditDetails::Empty {})
}

/// Deletes a subscription. Reports that were generated before are still delivered.
pub(crate) fn delete_subscription(cx: &mut Context<'_>, caller: &Caller, name: &str) -> Result<()> {
    let stored = subscriptions::lock(cx.tx, cx.vault, caller, name)?;
    subscriptions::delete(cx.tx, &stored.id)?;
    queue::delete(cx.tx, &stored.id)?;
    let details = AuditDetails::Subscription { subscription_id: name.to_owned() };
    let resource = Resource::Subscription(&stored.id, stored.creator);
    cx.audit(&caller.tenant, AuditAction::Delete, resource, details)
}
