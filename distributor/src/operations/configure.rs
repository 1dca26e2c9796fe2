//! Stores destinations, rules and subscriptions, with their jobs and their entries in the audit log.

use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::rule::Rule;
use distributor_api::subscription::Subscription;
use distributor_api::{Creator, DestinationId};
use error::{Error, Result};
use jobs::{NEVER, NewTask, Priority, queue};

use super::context::Context;
use super::notices;
use super::references::lock_named;
use crate::model::destinations::configuration::EndpointCheck;
use crate::model::destinations::destination::Destination;
use crate::model::events::generation::Generation;
use crate::model::reports::due;
use crate::model::routing::rule::{self, RULES_MAX};
use crate::model::routing::subscription;
use crate::model::routing::subscription::StoredSubscription;
use crate::model::task::Task;
use crate::model::tenants::all_tenants;
use crate::model::tenants::caller::{Caller, assign_creator};
use crate::store::audit::Resource;
use crate::store::{destinations, rules, subscriptions};

/// Inserts or updates a destination, and schedules or removes its health check.
pub(crate) fn save_destination(cx: &mut Context<'_>, destination: &Destination, action: AuditAction) -> Result<()> {
    destinations::save(cx.tx, destination)?;
    let details = AuditDetails::Destination { name: destination.name.clone(), status: destination.status };
    cx.audit(&destination.owner, action, Resource::Destination(destination), details)?;
    if action == AuditAction::Register {
        notices::after_registration(cx, destination)?;
    } else {
        notices::after_update(cx, &destination.id)?;
    }
    let id = &health_check_job(&destination.id);
    if destination.health_check.is_none() {
        queue::delete(cx.tx, id)?;
        return Ok(());
    }
    let job = NewTask {
        id,
        task: &Task::Check(destination.id.clone()),
        // Checks have their own lane, so they run while the destination's lane is paused.
        lane: id,
        priority: Priority::Normal,
        due_at: cx.now,
        expires_at: NEVER,
    };
    Ok(job.enqueue_again(cx.tx)?)
}

/// The id of the job that runs a destination's health check.
pub(super) fn health_check_job(id: &DestinationId) -> String {
    format!("check-{id}")
}

/// Adds a rule, or with [`AuditAction::Update`] replaces the one with its name.
pub(crate) fn save_rule(cx: &mut Context<'_>, caller: &Caller, rule: &Rule, action: AuditAction) -> Result<()> {
    let name = &rule.name;
    lock_named(cx, &caller.tenant, &rule.actions.destinations)?;
    rule::check(rule, &destinations::subscribers(cx.tx, &caller.tenant)?)?;
    let known = rules::versions(cx.tx, &caller.tenant)?;
    match (action == AuditAction::Add, known.iter().find(|known| known.name == *name)) {
        // This is a retry after a commit whose reply was lost.
        (true, Some(same)) if same.updated_at == cx.now => return Ok(()),
        (true, Some(_)) => return Err(Error::conflict(format!("there is a rule {name:?} already"))),
        (false, None) => return Err(Error::not_found(format!("no rule {name:?}"))),
        (true, None) if known.len() >= RULES_MAX => {
            let message = format!("there are {} rules already; at most {RULES_MAX} are allowed", known.len());
            return Err(Error::conflict(message));
        }
        _ => {}
    }
    rules::save(cx.tx, caller, rule, cx.now)?;
    cx.audit(&caller.tenant, action, Resource::Rule(name), AuditDetails::Empty {})
}

/// Inserts or replaces a subscription, and schedules its reports. Returns its creator, and whether it is new.
///
/// With [`AuditAction::Update`] the caller holds the locks, and addresses that stay the same are not checked again. So a
/// subscription whose address is no longer allowed can still be paused.
pub(crate) fn save_subscription(
    cx: &mut Context<'_>,
    caller: &Caller,
    spec: &Subscription,
    requested_creator: Option<Creator>,
    action: AuditAction,
    endpoints: &dyn EndpointCheck,
) -> Result<(Creator, bool)> {
    let owner = &caller.tenant;
    if action == AuditAction::Subscribe {
        lock_named(cx, owner, spec.delivery_preferences.notification_settings.values())?;
    }
    let old = subscriptions::find_by_name(cx.tx, cx.vault, owner, &spec.subscription_id)?;
    let is_redirected = old.as_ref().is_none_or(|old| !subscription::has_same_addresses(spec, &old.spec));
    let creator =
        assign_creator(caller.creator, old.as_ref().map(|old| old.creator), requested_creator, is_redirected)?;
    all_tenants::check(spec, caller, creator)?;
    let has_other_scope = |old: &StoredSubscription| old.creator != creator || old.spec.all_tenants != spec.all_tenants;
    if action == AuditAction::Subscribe || is_redirected || old.as_ref().is_some_and(has_other_scope) {
        subscription::check_addresses(spec, creator, endpoints)?;
        let registered = destinations::subscribers(cx.tx, owner)?;
        for channel in &spec.delivery_preferences.channels {
            subscription::receiver(spec, *channel, creator, &registered, cx.vault)?;
        }
    }

    let same = old.filter(|old| old.spec.filters.events == spec.filters.events);
    let generation = Generation::assign(same.map(|old| old.generation), caller.creator, creator);
    let (id, is_new) = subscriptions::save(cx.tx, cx.vault, caller, spec, creator, generation, cx.now)?;
    let details = AuditDetails::Subscription { subscription_id: spec.subscription_id.clone() };
    cx.audit(owner, action, Resource::Subscription(&id, creator), details)?;
    match due::first(spec, cx.now)? {
        Some(at) => subscriptions::enqueue(cx.tx, &id, at, true)?,
        // Keep the job, so that a triggered report is still sent. Resume it, so that an old schedule does not delay it.
        None if subscription::follows_orders(spec) => {
            // A job that was given up would block all later ones.
            queue::replay(cx.tx, &id, cx.now, NEVER)?;
            queue::resume(cx.tx, &id, cx.now)?;
        }
        None => drop(queue::delete(cx.tx, &id)?),
    }
    Ok((creator, is_new))
}
